"""Decides whether and how a change in the history of a link can be undone."""

from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from enum import Enum, auto

from urlshortener.errors import LinkChanged, Unavailable
from urlshortener.links.history import LinkChange, LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.reversal import is_undone, plan_reversal, values_to_restore, was_changed_again
from urlshortener.links.service import LinkService
from urlshortener.web.dashboard.scheduled_changes import was_removed_after_use


class UndoState(Enum):
    """Whether a change can be undone. Each state has its own label or button."""

    UNDONE = auto()
    DIRECT = auto()  # one click restores all old values
    REVIEW = auto()  # the settings are filled in with the old values that were not changed again
    OLD_TARGET = auto()  # the settings are filled in with the old target
    BLOCKED = auto()  # the link would redirect to a blocked domain
    CHANGED_AGAIN = auto()
    IMPOSSIBLE = auto()


def undo_state(change: LinkChange, link: Link, history: LinkHistory, now: datetime) -> UndoState:
    """Return the state of a change in `history`. An old URL may be harmful, so it always needs a review."""
    is_edit = "deleted_at" not in change.fields
    if is_edit and is_undone(change, link, history):
        return UndoState.CHANGED_AGAIN if was_removed_after_use(change, link, history) else UndoState.UNDONE
    is_outdated = is_edit and was_changed_again(change, history)
    if is_edit and not is_outdated and not plan_reversal(change, link, None, now).manual_fields:
        return UndoState.DIRECT
    if values_to_restore(change, link, history).keys() - {"target"}:
        return UndoState.REVIEW
    if "target" in change.fields and change.effective_fields["target"][0] != link.target:
        return UndoState.OLD_TARGET
    return UndoState.CHANGED_AGAIN if is_outdated else UndoState.IMPOSSIBLE


def shown_undo_state(
    links: LinkService, change: LinkChange, link: Link, history: LinkHistory, now: datetime
) -> UndoState:
    """Like `undo_state`, but BLOCKED if the undo would be refused because of a blocked domain."""
    state = undo_state(change, link, history, now)
    if state is UndoState.OLD_TARGET:
        with_old_target = replace(link, target=change.effective_fields["target"][0], expires_at=None)
        return UndoState.BLOCKED if links.blocked_domains_of(with_old_target) else state
    if state is UndoState.DIRECT:
        with suppress(Unavailable):  # the undo itself checks the domain again
            if links.blocked_domains_added_by(link, Change(**values_to_restore(change, link, history))):
                return UndoState.BLOCKED
    return state


def plan_direct_undo(version: int, link: Link, history: LinkHistory, now: datetime) -> Change | None:
    """Return how to undo the change that created a version, or None if it is already undone.

    Raises LinkChanged if it cannot be undone without a review.
    """
    if change := history.find(version):
        state = undo_state(change, link, history, now)
        if state is UndoState.DIRECT:
            return Change(**values_to_restore(change, link, history))
        if state is UndoState.UNDONE:
            return None
    raise LinkChanged
