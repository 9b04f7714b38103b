"""Undoes the changes that somebody made to one field of many links in a time range, such as a mistaken bulk change.

Unlike `bulk_undo.py`, it keeps what the same person or key did later, and it never changes a URL.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from urlshortener.errors import InvalidRequest
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkChange, LinkHistory
from urlshortener.links.link import NO_CHANGE, Link, added_redirects
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import find_earlier_urls, is_undone, plan_reversal, was_changed_again
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal

FIELDS = frozenset({"enabled", "deleted_at", "expires_at", "tags", "title"})

_CHANGES_PER_STEP = 50
_SEARCHED_CHANGES = 30  # of each link


@dataclass(frozen=True, slots=True)
class ChangeRange:
    """The changes by `author` that set only `field`, which is one of FIELDS. Both times are inclusive."""

    author: str
    field: str
    since: datetime
    until: datetime


@dataclass(frozen=True, slots=True)
class RangeStep:
    """The codes of the links in one step. `next` is the cursor of the next step, or None after the last one."""

    undone: Sequence[str]
    skipped: Sequence[str]
    next: ChangeCursor | None


@dataclass(frozen=True, slots=True)
class RangeUndo:
    """Works in short steps, each of which can be repeated. Raises the Forbidden and Unavailable errors of LinkService.

    A link is skipped if the field was changed again, if its old value is no longer allowed, or if it would redirect to
    a URL that the author may have set. Admins are trusted with their own URLs.
    """

    links: LinkService
    admin: Principal
    own_hosts: OwnHosts
    now: datetime

    async def step(self, changes: ChangeRange, before: ChangeCursor | None = None) -> RangeStep:
        """Undo up to 50 changes, newest first."""
        selection = ActivityFilter(changes.author, changes.since)
        before = before or ChangeCursor(changes.until + timedelta.resolution, "", 0)
        found = await self.links.activity(self.admin, selection, _CHANGES_PER_STEP + 1, before)
        entries = found[:_CHANGES_PER_STEP]
        results = {
            entry.code: await self._try_undo(entry)
            for entry in entries
            if entry.change.fields.keys() == {changes.field}
        }
        return RangeStep(
            [code for code, has_succeeded in results.items() if has_succeeded],
            [code for code, has_succeeded in results.items() if not has_succeeded],
            entries[-1].cursor if len(found) > len(entries) else None,
        )

    async def _try_undo(self, entry: ActivityEntry) -> bool:
        """Return whether the field has its old value afterwards."""
        try:
            link = (await self.links.get_many(self.admin, [entry.code])).get(entry.code)
            history = await self.links.history(self.admin, entry.code, _SEARCHED_CHANGES)
            undo = self._undo_deletion_or_restore if "deleted_at" in entry.change.fields else self._undo_edit
            return link is not None and await undo(entry.change, link, history)
        except InvalidRequest:  # for example, the link has just been changed or purged
            return False

    async def _undo_edit(self, change: LinkChange, link: Link, history: LinkHistory) -> bool:
        if is_undone(change, link, history):
            return True
        reversal = plan_reversal(change, link, history, self.now)
        if not reversal.is_possible or not _is_latest(change, history):
            return False
        if not self._is_safe(link, replace(link, **reversal.change.values), history, change.changed_by):
            return False
        await self.links.update(self.admin, link.code, reversal.change, self.own_hosts, version=link.version)
        return True

    async def _undo_deletion_or_restore(self, change: LinkChange, link: Link, history: LinkHistory) -> bool:
        was_deleted = change.fields["deleted_at"][0] is not None
        if link.is_deleted == was_deleted:
            return True
        if was_deleted:
            if link.version != change.version:  # somebody is using the restored link
                return False
            await self.links.delete(self.admin, link.code, version=link.version)
            return True
        if not _is_latest(change, history) or self.links.would_reach_blocked_domain(link, NO_CHANGE):
            return False
        if not self._is_safe(link, replace(link, deleted_at=None), history, change.changed_by):
            return False
        await self.links.restore(self.admin, link.code, NO_CHANGE, self.own_hosts, version=link.version)
        return True

    def _is_safe(self, before: Link, after: Link, history: LinkHistory, author: str) -> bool:
        """Return False if a link would redirect again to a URL that the author may have hijacked."""
        if author == self.admin.name or not added_redirects(before, after, self.now):
            return True
        return find_earlier_urls(before, history, author) == {}


def _is_latest(change: LinkChange, history: LinkHistory) -> bool:
    """Whether the field is known not to have been changed again."""
    return history.find(change.version) is not None and not was_changed_again(change, history)
