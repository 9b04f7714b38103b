"""Works out how to undo a change of a link.

The change may come from a misused account. So an old URL is restored only if somebody else had set it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields
from datetime import datetime
from itertools import takewhile
from typing import Any

from urlshortener.links.history import LinkChange, LinkHistory
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.tags import MAX_TAGS

URL_FIELDS = frozenset({"target", "expired_url"})
DATE_FIELDS = ("starts_at", "expires_at")
SEARCHED_CHANGES = 30  # how much of the history of a link is read to undo a change

_FIELDS = frozenset(field.name for field in fields(Change))


@dataclass(frozen=True, slots=True)
class Reversal:
    """A plan for undoing a change."""

    change: Change  # restores the old values, as far as that is safe and possible
    manual_fields: frozenset[str]  # should be restored too, but need a decision
    is_undone: bool  # whether every field has its old value already

    @property
    def is_possible(self) -> bool:
        return self.change != NO_CHANGE


def plan_reversal(change: LinkChange, link: Link, history: LinkHistory | None, now: datetime) -> Reversal:
    """Return how to undo a change of a link that is not deleted.

    Fields that somebody else changed later are left unchanged. `history` has the latest changes of the link.
    Without it, no URL is restored.
    """
    values = values_to_restore(change, link, history)
    manual = {name for name in URL_FIELDS if name in values and not _is_old_url_trusted(change, name, history)}
    if change.superseded_url:  # different people may have set this URL and the date on which it took effect
        manual |= values.keys() & {"target"}
    manual |= find_invalid_fields(values, link, now)
    possible = {name: value for name, value in values.items() if name not in manual}
    return Reversal(Change(**possible), frozenset(manual), is_undone(change, link, history))


def is_undone(change: LinkChange, link: Link, history: LinkHistory | None) -> bool:
    """Whether every field of a change has its old value again. Deleting and restoring are ignored."""
    return not _different_values(change, link, history)


def was_changed_again(change: LinkChange, history: LinkHistory) -> bool:
    """Whether a later change has set one of the same fields. Tags do not count, because each is undone separately."""
    names = change.fields.keys() - {"tags"}
    return any(later.version > change.version and names & later.fields.keys() for later in history.changes)


def values_to_restore(change: LinkChange, link: Link, history: LinkHistory | None) -> dict[str, Any]:
    """Return the values that would undo a change, by field. They may be unsafe or invalid."""
    different = _different_values(change, link, history)
    return {name: value for name, value in different.items() if _is_in_effect(change, name, link, history)}


def _different_values(change: LinkChange, link: Link, history: LinkHistory | None) -> dict[str, Any]:
    """Return the values from before a change that differ from the current ones."""
    old = {name: _old_value(change, name, link, history) for name in _FIELDS.intersection(change.effective_fields)}
    return {name: value for name, value in old.items() if value != getattr(link, name)}


def find_earlier_urls(link: Link, history: LinkHistory, author: str) -> dict[str, Any] | None:
    """Return the URLs from before the latest changes by `author`, by field. Unchanged fields are left out.

    Return None if `author` may have changed a URL, and no earlier URL of somebody else is known.
    """
    urls = {}
    for name in URL_FIELDS:
        changes = _changes_of(history, name)
        latest = list(takewhile(lambda each: each.changed_by == author, changes))
        trusted = next((change for change in latest if _is_old_url_trusted(change, name, history)), None)
        is_unknown = not changes and history.next is not None
        if trusted:
            urls[name] = trusted.fields[name][0]
        elif getattr(link, name) and (latest or is_unknown):
            return None
    return {name: url for name, url in urls.items() if url != getattr(link, name)}


def _old_value(change: LinkChange, name: str, link: Link, history: LinkHistory | None) -> Any:
    """Return the value of a field without the change. Tags that were added or removed later stay as they are."""
    old, new = change.effective_fields[name]
    if name == "tags":
        added = {_follow_renames(tag, change, link, history) if history else tag for tag in set(new) - set(old)}
        return tuple(sorted(set(link.tags) - added | (set(old) - set(new))))
    return parse_value(name, old)


def _follow_renames(tag: str, change: LinkChange, link: Link, history: LinkHistory) -> str | None:
    """Return the current name of an added tag, or None if it was merged with another tag of the link."""
    renamed = history.renamed_tags
    later = (each.replaced_tag for each in reversed(history.changes) if each.version > change.version)
    for old, new in filter(None, later):
        current = renamed.get(tag, tag)
        if old == tag and new and renamed.get(new, new) == current:
            tag = new
        elif not new and renamed.get(old) == current and old not in link.tags:
            return None
    return tag


def _is_in_effect(change: LinkChange, name: str, link: Link, history: LinkHistory | None) -> bool:
    """Whether a field still has the value of the change, or is a URL that only its author has changed since then."""
    if history is not None and name in URL_FIELDS:
        later = (each for each in _changes_of(history, name) if each.version > change.version)
        return all(each.changed_by == change.changed_by for each in later)
    return name == "tags" or bool(getattr(link, name) == parse_value(name, change.fields[name][1]))


def parse_value(name: str, value: Any) -> Any:
    """Convert a value in a LinkChange to the type of its field."""
    return datetime.fromisoformat(value) if value and name in DATE_FIELDS else value


def _is_old_url_trusted(change: LinkChange, name: str, history: LinkHistory | None) -> bool:
    """Whether a change has replaced no URL, or one that somebody else is known to have set."""
    if change.fields[name][0] is None:
        return True
    if history is None:
        return False
    for earlier in _changes_of(history, name):
        if earlier.version < change.version:
            return earlier.changed_by != change.changed_by
    return history.next is None and history.created_by != change.changed_by


def find_invalid_fields(values: Mapping[str, Any], link: Link, now: datetime) -> set[str]:
    """Return the fields with invalid values: too many tags, or an end that has passed or is before the start.

    If the old target after expiry had taken effect and is now the target, the old target is outdated too.
    """
    start, end = (values.get(name, getattr(link, name)) for name in DATE_FIELDS)
    has_passed = values.get("expires_at") and end <= now
    invalid = values.keys() & DATE_FIELDS if has_passed or (start and end and start >= end) else set()
    if has_passed and values.get("expired_url") == link.target:
        invalid |= values.keys() & {"target"}
    return invalid | {"tags"} if len(values.get("tags", ())) > MAX_TAGS else invalid


def _changes_of(history: LinkHistory, name: str) -> Sequence[LinkChange]:
    return [change for change in history.changes if name in change.fields]
