"""Undoes the changes that somebody made to one field of many links in a time range, such as a mistaken bulk change.

Unlike `bulk_undo.py`, it keeps what the same person or key did later. It has no preview, so it restores only some
old targets (see RangeUndo).
"""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto

from urlshortener.errors import InvalidRequest
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkChange, LinkHistory
from urlshortener.links.link import NO_CHANGE, Change, Link, added_redirects
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES, find_earlier_urls, is_undone, plan_reversal
from urlshortener.links.service import LinkService
from urlshortener.links.url_parameters import split_origin
from urlshortener.principal import Principal

_FIELDS = frozenset({"enabled", "deleted_at", "expires_at", "tags", "target", "title"})
_CHANGES_PER_STEP = 50


class _Result(Enum):
    UNDONE = auto()
    ALREADY_UNDONE = auto()
    SKIPPED = auto()


class _Blocked(Exception):
    """The undo would make a link redirect to blocked domains."""

    def __init__(self, domains: Sequence[str]) -> None:
        self.domains = domains


@dataclass(frozen=True, slots=True)
class ChangeRange:
    """The changes by `author` that set only `field`. Both times are inclusive."""

    author: str
    field: str
    since: datetime
    until: datetime
    origins: Sequence[str] = ()  # an old target is restored only if it has one of these origins

    @property
    def can_be_undone(self) -> bool:
        """False for targets without origins. Also false for an undo, whose reversal could enable harmful links."""
        if self.field == "target" and not self.origins:
            return False
        return self.field in _FIELDS and bool(self.author) and not self.author.startswith(UNDO_NAME_PREFIX)

    def includes(self, change: LinkChange) -> bool:
        is_in_time = self.since <= change.changed_at <= self.until
        return is_in_time and change.changed_by == self.author and change.fields.keys() == {self.field}


@dataclass(frozen=True, slots=True)
class RangeStep:
    """The codes of the links in one step, except those that already had their old value.

    `blocked_domains` are the domains that caused links to be skipped. `next` is the cursor of the next step, or None
    after the last one.
    """

    undone: Sequence[str]
    skipped: Sequence[str]
    blocked_domains: Sequence[str]
    next: ChangeCursor | None


@dataclass(frozen=True, slots=True)
class RangeUndo:
    """Undoes a ChangeRange in short steps, each of which can be repeated. Raises Forbidden or Unavailable.

    A link is skipped if the field was changed again, if its old value is no longer allowed, or if it would redirect
    again after the author has changed its URL. Admins are trusted with their own changes of URLs.

    An old target is restored only if its origin is in `change_range.origins`. It must also be the link's first target,
    or one that the admin or an undo has set.
    """

    links: LinkService
    admin: Principal
    change_range: ChangeRange  # `can_be_undone` must be true
    own_hosts: OwnHosts
    now: datetime

    async def step(self, before: ChangeCursor | None = None) -> RangeStep:
        """Undo the changes to up to 50 links, newest first."""
        selection = ActivityFilter(self.change_range.author, self.change_range.since)
        before = before or ChangeCursor(self.change_range.until + timedelta.resolution, "", 0)
        found = await self.links.activity(self.admin, selection, _CHANGES_PER_STEP + 1, before)
        entries = [entry for entry in found[:_CHANGES_PER_STEP] if self.change_range.includes(entry.change)]
        newest = {entry.code: entry for entry in reversed(entries)}
        links = await self.links.get_many(self.admin, newest)
        histories = await self.links.histories(self.admin, newest, SEARCHED_CHANGES)
        results = defaultdict[_Result, list[str]](list)
        blocked_domains = set[str]()
        for entry in newest.values():
            link, history = links.get(entry.code), histories.get(entry.code)
            if link and history and self._is_newest(entry, history):  # otherwise, it was purged or in an earlier step
                try:
                    results[await self._try_undo(link, history)].append(entry.code)
                except _Blocked as blocked:
                    results[_Result.SKIPPED].append(entry.code)
                    blocked_domains.update(blocked.domains)
        cursor = found[_CHANGES_PER_STEP - 1].cursor if len(found) > _CHANGES_PER_STEP else None
        return RangeStep(results[_Result.UNDONE], results[_Result.SKIPPED], sorted(blocked_domains), cursor)

    def _is_newest(self, entry: ActivityEntry, history: LinkHistory) -> bool:
        return not any(
            each.version > entry.change.version and self.change_range.includes(each) for each in history.changes
        )

    async def _try_undo(self, link: Link, history: LinkHistory) -> _Result:
        """Restore the value that the field had before the range. Raises _Blocked."""
        if history.next is not None and history.changes[-1].changed_at >= self.change_range.since:
            return _Result.SKIPPED  # too many changes to know that value
        field, in_range = self.change_range.field, list(filter(self.change_range.includes, history.changes))
        newest, oldest = in_range[0], in_range[-1]
        change = replace(newest, fields={field: (oldest.fields[field][0], newest.fields[field][1])})
        if _has_old_value(change, link, history):
            return _Result.ALREADY_UNDONE
        others = [each for each in history.changes if each.version > oldest.version and each not in in_range]
        if not any(_conflicts(change, each) for each in others):
            with suppress(InvalidRequest):
                return _Result.UNDONE if await self._write(change, link, history) else _Result.SKIPPED
        # A concurrent undo, such as a second click on the button, may have changed the link since it was read.
        current = (await self.links.get_many(self.admin, [link.code])).get(link.code)
        return _Result.ALREADY_UNDONE if current and _has_old_value(change, current, history) else _Result.SKIPPED

    async def _write(self, change: LinkChange, link: Link, history: LinkHistory) -> bool:
        """Write the old value. Return False if the link must be skipped instead. Raises _Blocked."""
        if self.change_range.field != "deleted_at":
            undo = self._plan(change, link, history)
            if not link.is_deleted:
                self._check_domains(link, undo)
            if undo == NO_CHANGE or self._may_reactivate_hijack(link, replace(link, **undo.values), history):
                return False
            await self.links.update(self._writer, link.code, undo, self.own_hosts, version=link.version)
        elif link.is_deleted:
            self._check_domains(link, NO_CHANGE)
            if self._may_reactivate_hijack(link, replace(link, deleted_at=None), history):
                return False
            await self.links.restore(self.admin, link.code, NO_CHANGE, self.own_hosts, version=link.version)
        else:  # this fails if somebody has edited the link since it was restored
            await self.links.delete(self.admin, link.code, version=change.version)
        return True

    def _plan(self, change: LinkChange, link: Link, history: LinkHistory) -> Change:
        if self.change_range.field != "target":
            return plan_reversal(change, link, history, self.now).change
        old = change.fields["target"][0]
        is_trusted = split_origin(old)[0] in self.change_range.origins and not self._may_be_earlier_hijack(history)
        return Change(target=old) if is_trusted else NO_CHANGE

    def _may_be_earlier_hijack(self, history: LinkHistory) -> bool:
        """Whether the target before the range may have been set by somebody other than the admin or an undo."""
        since = self.change_range.since
        earlier = next((each for each in history.changes if "target" in each.fields and each.changed_at < since), None)
        if earlier is None:
            return history.next is not None
        return earlier.changed_by != self.admin.name and not earlier.changed_by.startswith(UNDO_NAME_PREFIX)

    @property
    def _writer(self) -> Principal:
        """The author of the writes. Restored targets are marked as an undo for "Activity" and `bulk_undo.py`."""
        is_target = self.change_range.field == "target"
        return replace(self.admin, name=UNDO_NAME_PREFIX + self.admin.name) if is_target else self.admin

    def _check_domains(self, link: Link, undo: Change) -> None:
        if domains := self.links.blocked_domains_added_by(link, undo):
            raise _Blocked(domains)

    def _may_reactivate_hijack(self, before: Link, after: Link, history: LinkHistory) -> bool:
        if self.change_range.field == "target":  # `_plan` has already checked it
            return False
        if self.change_range.author == self.admin.name or not added_redirects(before, after, self.now):
            return False
        earlier_urls = find_earlier_urls(before, history, self.change_range.author)
        return earlier_urls is None or bool(earlier_urls)


def _has_old_value(change: LinkChange, link: Link, history: LinkHistory) -> bool:
    if "deleted_at" in change.fields:
        return link.is_deleted == bool(change.fields["deleted_at"][0])
    return is_undone(change, link, history)


def _conflicts(change: LinkChange, other: LinkChange) -> bool:
    """Whether both changes set the same field. For tags, they must add or remove the same tag."""
    if "tags" in change.fields:
        return bool(change.changed_tags.keys() & other.changed_tags.keys())
    return bool(change.fields.keys() & other.fields.keys())
