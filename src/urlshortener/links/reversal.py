"""Works out how to undo a change of a link.

The change may come from a misused account. So an old URL is restored only if somebody else had set it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, fields
from datetime import datetime
from typing import Any

from urlshortener.links.history import LinkChange, LinkHistory
from urlshortener.links.link import Change, Link

URL_FIELDS = frozenset({"target", "expired_url"})

_FIELDS = frozenset(field.name for field in fields(Change))
_DATES = ("starts_at", "expires_at")


@dataclass(frozen=True, slots=True)
class Reversal:
    """What is left to undo of a change."""

    change: Change  # restores the old values, as far as that is safe and possible
    remaining: frozenset[str]  # the fields that `change` does not restore, although they should be

    @property
    def is_possible(self) -> bool:
        return self.change != Change()


def plan_reversal(change: LinkChange, link: Link, history: LinkHistory | None, now: datetime) -> Reversal:
    """Return how to undo a change of a link that is not deleted. Later changes by others are kept.

    `history` has the latest changes of the link. It may be None if the change has none of URL_FIELDS.
    """
    values = {}
    for name in _FIELDS.intersection(change.fields):
        value = _value_without(change, name, link, history)
        if value != getattr(link, name):
            values[name] = value
    unsafe = {name for name in URL_FIELDS if values.get(name) and not _is_old_url_trusted(change, name, history)}
    remaining = frozenset(unsafe.union(_invalid_dates(values, link, now)))
    return Reversal(Change(**{name: value for name, value in values.items() if name not in remaining}), remaining)


def find_retargeting(history: LinkHistory, name: str) -> LinkChange | None:
    """If `name` has set the current target, return their change that replaced the last target of somebody else."""
    for change in _changes_of(history, "target"):
        if change.changed_by != name:
            break
        if _is_old_url_trusted(change, "target", history):
            return change
    return None


def _value_without(change: LinkChange, name: str, link: Link, history: LinkHistory | None) -> Any:
    """Return the value that a field should have after the change is undone."""
    (old, new), current = change.fields[name], getattr(link, name)
    if name == "tags":
        return tuple(sorted(set(current) - (set(new) - set(old)) | (set(old) - set(new))))
    if name in _DATES:
        old, new = (value and datetime.fromisoformat(value) for value in (old, new))
    latest = _changes_of(history, name)[:1] if history and name in URL_FIELDS else ()
    is_set_by_same = any(each.changed_by == change.changed_by for each in latest)
    return old if current == new or is_set_by_same else current


def _is_old_url_trusted(change: LinkChange, name: str, history: LinkHistory | None) -> bool:
    """Whether somebody else is known to have set the URL that a change has replaced."""
    if history is None:
        return False
    for earlier in _changes_of(history, name):
        if earlier.version < change.version:
            return earlier.changed_by != change.changed_by
    return history.next is None and history.created_by != change.changed_by


def _invalid_dates(values: dict[str, Any], link: Link, now: datetime) -> Sequence[str]:
    """Return the dates that cannot be set, because the end has passed or would not be after the start."""
    start, end = (values.get(name, getattr(link, name)) for name in _DATES)
    has_passed = values.get("expires_at") and end <= now
    return [name for name in _DATES if name in values] if has_passed or (start and end and start >= end) else []


def _changes_of(history: LinkHistory, name: str) -> Sequence[LinkChange]:
    return [change for change in history.changes if name in change.fields]
