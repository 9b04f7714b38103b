"""Undoes everything that a person or an API key has done to links since some time, for example after a key was stolen.

Their earlier changes are trusted. What somebody else has changed afterwards is kept.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from urlshortener.errors import InvalidRequest
from urlshortener.links.bulk_change import BulkChange, ChangedLinks
from urlshortener.links.history import ChangeCursor, LinkChange, LinkHistory
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import find_invalid_fields, parse_value
from urlshortener.links.selection import LinkFilter, PageCursor
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal

_CHANGES_IN_A_STEP = 100


@dataclass(frozen=True, slots=True)
class UndoScope:
    """Whose actions are undone. `since` is inclusive."""

    author: str
    since: datetime

    @property
    def created_links(self) -> LinkFilter:
        return LinkFilter(created_by=self.author, created_after=self.since)


@dataclass(frozen=True, slots=True)
class UndoPlan:
    """How to return one link to its earlier state."""

    link: Link
    first_changed_at: datetime  # by the author, since the start of the scope
    fields: Mapping[str, tuple[Any, Any]]  # the earlier and the current values, as in LinkChange
    change: Change  # sets the earlier values, except for those that are no longer valid
    needs_review: bool  # whether a part cannot be undone automatically

    @property
    def is_deleted_afterwards(self) -> bool:
        return self.link.is_deleted != ("deleted_at" in self.fields)


@dataclass(frozen=True, slots=True)
class UndoStep:
    """The plans for some links. `next` is the cursor of the next step, or None after the last one."""

    plans: Sequence[UndoPlan]
    next: ChangeCursor | None


def plan_undo(link: Link, history: LinkHistory, scope: UndoScope, now: datetime) -> UndoPlan | None:
    """Return the plan for a link, or None if there is nothing to undo.

    There is no plan for a link that the author has created since then, or that somebody else has deleted.
    """
    if history.created_by == scope.author and history.created_at >= scope.since:
        return None
    changes = [change for change in history.changes if change.changed_at >= scope.since]
    first = min((change.changed_at for change in changes if change.changed_by == scope.author), default=scope.since)
    if history.next is not None and len(changes) == len(history.changes):  # the earlier values may be on the next page
        return UndoPlan(link, first, {}, NO_CHANGE, needs_review=True)
    fields = _net_changes(link, changes, scope.author)
    if not fields or (link.is_deleted and "deleted_at" not in fields):
        return None
    values = {name: parse_value(name, old) for name, (old, _) in fields.items() if name != "deleted_at"}
    invalid = find_invalid_fields(values, link, now)
    change = Change(**{name: values[name] for name in values.keys() - invalid})
    return UndoPlan(link, first, fields, change, needs_review=bool(invalid))


def _net_changes(link: Link, changes: Sequence[LinkChange], author: str) -> dict[str, tuple[Any, Any]]:
    """Combine the changes that the author has made to each field after anybody else. `changes` are newest first."""
    parts: dict[tuple[str, str], tuple[Any, Any]] = {}
    changed_by_others = set()
    for change in changes:
        for key, old, new in _parts_of(change):
            if change.changed_by != author:
                changed_by_others.add(key)
            elif key not in changed_by_others:
                parts[key] = old, parts.get(key, (old, new))[1]
    fields = {name: (old, new) for (name, _), (old, new) in parts.items() if name != "tags" and old != new}
    had_tag = dict.fromkeys(link.tags, True) | {tag: old for (name, tag), (old, _) in parts.items() if name == "tags"}
    if (tags := tuple(sorted(filter(had_tag.get, had_tag)))) != tuple(sorted(link.tags)):
        fields["tags"] = tags, link.tags
    return fields


def _parts_of(change: LinkChange) -> Iterator[tuple[tuple[str, str], Any, Any]]:
    """Return a key and the old and new value for each field. Each tag counts as a field that is true or false."""
    for name, (old, new) in change.fields.items():
        if name == "tags":
            yield from (((name, tag), tag in old, tag in new) for tag in set(old).symmetric_difference(new))
        elif name == "deleted_at":
            yield (name, ""), bool(old), bool(new)
        else:
            yield (name, ""), old, new


class BulkUndo:
    """Works in short steps, each of which can be repeated. Raises the errors of LinkService."""

    def __init__(self, links: LinkService, now: Callable[[], datetime]) -> None:
        self._links = links
        self._now = now

    async def plan_step(self, principal: Principal, scope: UndoScope, before: ChangeCursor | None = None) -> UndoStep:
        """Return the plans for the links of the next 100 changes, newest first. Nothing is changed."""
        found = await self._links.activity(principal, scope.author, _CHANGES_IN_A_STEP + 1, before)
        entries = [entry for entry in found if entry.change.changed_at >= scope.since]
        codes = dict.fromkeys(entry.code for entry in entries[:_CHANGES_IN_A_STEP])
        links, histories = await self._links.get_many(principal, codes), await self._links.histories(principal, codes)
        known = (code for code in codes if code in links and code in histories)
        plans = filter(None, (plan_undo(links[code], histories[code], scope, self._now()) for code in known))
        return UndoStep(list(plans), entries[-2].cursor if len(entries) > _CHANGES_IN_A_STEP else None)

    async def apply(self, principal: Principal, plan: UndoPlan, own_hosts: OwnHosts) -> bool:
        """Change a link. Return whether everything was undone. An old value may be refused, such as a blocked URL."""
        code = plan.link.code
        try:
            if plan.link.is_deleted:
                if plan.needs_review:  # for example, it would be restored without its end
                    return False
                await self._links.restore(principal, code, plan.change, own_hosts)
                return True
            if plan.change != NO_CHANGE:
                await self._links.update(principal, code, plan.change, own_hosts)
            if plan.is_deleted_afterwards:
                await self._links.delete(principal, code)
        except InvalidRequest:
            return False
        return not plan.needs_review

    async def disable_created(
        self, principal: Principal, scope: UndoScope, own_hosts: OwnHosts, after: PageCursor | None = None
    ) -> ChangedLinks:
        """Disable up to 1,000 of the links that the author has created since then."""
        return await self._links.change_many(
            principal, scope.created_links, BulkChange(enabled=False), own_hosts, after
        )
