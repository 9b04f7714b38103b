"""Undoes the action that has just changed links in the list."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from starlette.requests import Request

from urlshortener.errors import InvalidRequest, Unavailable
from urlshortener.links.history import LinkChange, LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES, is_undone, parse_value, values_to_restore, was_changed_again
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE

_ITEM = re.compile("([0-9]{1,9}),(.+)")

# The actions that are undone from the history, and the fields that each of them can change.
_CHANGED_FIELDS = {
    "add_tag": {"tags"},
    "remove_tag": {"tags"},
    "set_target": {"target"},
    "update": {"target", "title", "tags"},  # by an import
    "schedule": {"target", "expires_at", "expired_url"},
    "set_end": {"expires_at"},
    "remove_end": {"expires_at"},
    "set_expired_url": {"expired_url"},
    "remove_expired_url": {"expired_url"},
    "set_expiry": {"expires_at", "expired_url"},
    "enable": {"enabled"},
    "disable": {"enabled"},
}
_CLEARING_ACTIONS = {"disable", "remove_end", "remove_expired_url"}


@dataclass(frozen=True, slots=True)
class Undo:
    """The action that has just changed links in the list, and the new version of each link by code."""

    action: str = ""
    versions: Mapping[str, int] = field(default_factory=dict)

    @classmethod
    def parse(cls, action: str, items: Iterable[str]) -> "Undo":
        """Parse items such as `3,sale`, and ignore invalid ones. An action that cannot be undone has no links."""
        if not is_undone_from_history(action):
            return cls()
        matches = list(filter(None, map(_ITEM.fullmatch, items)))
        return cls(action, {match[2]: int(match[1]) for match in matches[:LINKS_ON_A_PAGE]})

    @classmethod
    def from_url(cls, request: Request) -> "Undo":
        """Read the URL of the list after an action."""
        return cls.parse(request.query_params.get("done", ""), request.query_params.getlist("undo"))

    @property
    def items(self) -> list[str]:
        """The version and the code of each link, such as `3,sale`, for a URL or a form."""
        return [f"{version},{code}" for code, version in self.versions.items()]


def is_undone_from_history(action: str) -> bool:
    """Whether the action is undone from the history. Deleted links are restored instead."""
    return action in _CHANGED_FIELDS


async def find_undo(
    links: LinkService, principal: Principal, action: str, changed: Sequence[Link], own_hosts: OwnHosts
) -> Undo | None:
    """Return how to undo the action that has just written these links. Links that it left as they were are omitted.

    Return None if it cannot be undone, for example because all old expiry dates have passed, or a domain is blocked.
    """
    if not is_undone_from_history(action):
        return None
    try:
        histories = await links.histories(principal, [link.code for link in changed], SEARCHED_CHANGES)
        changes = [
            (link, change)
            for link in changed
            if link.code in histories and (change := _find_latest_change(link, histories[link.code], action))
        ]
        if changes and not any(_is_allowed(links, link, _old_values(change), own_hosts) for link, change in changes):
            return None
    except Unavailable:  # the action has succeeded, so this must not look like an error
        return None
    return Undo(action, {link.code: change.version for link, change in changes})


def _is_allowed(links: LinkService, link: Link, change: Change, own_hosts: OwnHosts) -> bool:
    return links.is_valid(change, own_hosts) and not links.blocked_domains_added_by(link, change)


def _find_latest_change(link: Link, history: LinkHistory, action: str) -> LinkChange | None:
    """Return the change that the action has just made to a link, or None if it left the link as it was."""
    # The version would not identify the change, because a write that is retried after it has succeeded increases it.
    at_that_time = (change for change in history.changes if change.changed_at == link.updated_at)
    return next((_part_to_undo(change, action) for change in at_that_time if is_result_of(change, action)), None)


def _part_to_undo(change: LinkChange, action: str) -> LinkChange:
    """Return the part of a change that the undo reverses.

    Scheduling replaces the target if an earlier scheduled change has taken effect. The date of that change has passed
    and cannot be restored, so the undo keeps the current target and removes only the new schedule.
    """
    if action != "schedule" or "target" not in change.fields:
        return change
    return replace(change, fields={name: (None, new) for name, (_, new) in change.fields.items() if name != "target"})


def _old_values(change: LinkChange) -> Change:
    return Change(**{name: parse_value(name, old) for name, (old, _) in change.fields.items()})


async def apply_undo(links: LinkService, principal: Principal, undo: Undo, own_hosts: OwnHosts) -> list[str]:
    """Undo an action of this principal. Return the codes of the links for which this is not possible.

    Each link is changed in a transaction of its own. After an Unavailable error, the call can be repeated.
    """
    failed = []
    for code in undo.versions:
        try:
            has_old_value = await _undo_own_change(links, principal, undo, code, own_hosts)
        except InvalidRequest:  # for example, the link was deleted, or its old expiry date has passed
            has_old_value = False
        if not has_old_value:
            failed.append(code)
    return failed


async def _undo_own_change(
    links: LinkService, principal: Principal, undo: Undo, code: str, own_hosts: OwnHosts
) -> bool:
    link = await links.get(principal, code)
    history = await links.history(principal, link.code, SEARCHED_CHANGES)
    change = history.find(undo.versions[code])
    # The codes and versions come from the browser, so the change must match the message.
    if change is None or change.changed_by != principal.name or not is_result_of(change, undo.action):
        return False
    change = _part_to_undo(change, undo.action)
    if is_undone(change, link, history):
        return True
    if was_changed_again(change, history):
        return False
    values = values_to_restore(change, link, history)
    await links.update(principal, link.code, Change(**values), own_hosts, version=link.version)
    return True


def is_result_of(change: LinkChange, action: str) -> bool:
    """Whether the action can have made this change. It must be one that is undone from the history."""
    if not change.fields.keys() <= _CHANGED_FIELDS[action]:
        return False
    if action == "update":
        return True
    if "tags" in change.fields:
        old, new = change.fields["tags"]
        return {*old} < {*new} if action == "add_tag" else {*old} > {*new}
    values = [new for _, new in change.fields.values()]
    return not any(values) if action in _CLEARING_ACTIONS else all(values)
