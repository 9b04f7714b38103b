"""An in-memory LinkRepository that can fail, delay its answers, and simulate a replica that lags behind."""

import asyncio
import dataclasses
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import uuid4

from urlshortener.database.base import ChangeListener
from urlshortener.errors import CodeTaken, InvalidRequest, LinkChanged
from urlshortener.links.bulk_change import BulkChange, ChangedLinks, TagCount
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkHistory
from urlshortener.links.link import NO_CHANGE, PURGED_TARGET, UNCHANGED, Change, ClickTotal, Draft, Link
from urlshortener.links.repository import StoredLink
from urlshortener.links.selection import ALL, CREATED, LinkFilter, LinkPage, PageCursor
from urlshortener.links.tags import TagSummary

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


def a_link(code: str, target: str = "https://example.org/", version: int = 1) -> Link:
    return Link(uuid4(), code, target, NOON, NOON, version=version)


def a_draft(code: str, key: str | None = None) -> Draft:
    return Draft(uuid4(), code, f"https://example.org/{code}", NOON, key=key)


class FakeLinkRepository:
    """Links in memory. Tests choose which methods fail (`fail`) and which delay their answers (`hold`).

    An answer is computed before its delay, so it does not include later changes, as with a real database.
    """

    has_replica = True

    def __init__(self, *links: Link) -> None:
        self.primary = {link.code: link for link in links}
        self.replica: dict[str, Link] | None = None
        self.calls: list[tuple[str, frozenset[str]]] = []
        self.failing: dict[str, Exception] = {}
        self.failing_after_doing: dict[str, list[Exception]] = {}  # raised after the work, as if the reply was lost
        self.held: dict[str, asyncio.Event] = {}
        self.poisoned: set[str] = set()  # codes that make a whole batch fail
        self.replica_is_behind = False
        self.case_variants: set[str] = set()
        self.old_keys = 0  # the number of expired idempotency keys
        self.swept_before: list[datetime] = []
        self.busy = 0  # calls in progress
        self.most_busy = 0  # the maximum of `busy`
        self.listener: ChangeListener | None = None
        self._listened = asyncio.Event()
        self._listening: asyncio.Future[None] | None = None

    def called(self, name: str) -> list[frozenset[str]]:
        return [codes for called, codes in self.calls if called == name]

    def hold(self, *names: str) -> asyncio.Event:
        """Delay the answers of these methods until the returned event is set."""
        release = asyncio.Event()
        self.held.update(dict.fromkeys(names, release))
        return release

    def fail(self, error: Exception, *names: str) -> None:
        self.failing.update(dict.fromkeys(names, error))

    def recover(self) -> None:
        self.failing.clear()
        for release in self.held.values():
            release.set()
        self.held.clear()

    async def _called(self, name: str, codes: Collection[str] = ()) -> None:
        self.calls.append((name, frozenset(codes)))
        if name in self.failing:
            raise self.failing[name]

    async def _answered(self, name: str) -> None:
        self.busy += 1
        self.most_busy = max(self.busy, self.most_busy)
        try:
            if name in self.held:
                await self.held[name].wait()
        finally:
            self.busy -= 1
        if self.failing_after_doing.get(name):
            raise self.failing_after_doing[name].pop(0)

    async def add_many(self, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        await self._called("add_many", [draft.code for draft in drafts])
        if self.poisoned & {draft.code for draft in drafts}:
            raise RuntimeError("unexpected")
        answers = [self._add(draft) for draft in drafts]
        await self._answered("add_many")
        return answers

    def _add(self, draft: Draft) -> Link | InvalidRequest:
        held = self.primary.get(draft.code)
        if held is not None and held.id != draft.id:
            return CodeTaken(draft.code)
        link = Link(draft.id, draft.code, draft.target, draft.created_at, draft.created_at)
        return self.primary.setdefault(draft.code, link)

    async def find_many(self, codes: Collection[str]) -> Mapping[str, Link]:
        await self._called("find_many", codes)
        found = {code: self.primary[code] for code in codes if code in self.primary}
        await self._answered("find_many")
        return found

    async def find_many_on_replica(self, codes: Collection[str]) -> Mapping[str, StoredLink]:
        await self._called("find_many_on_replica", codes)
        place = self.primary if self.replica is None else self.replica
        found = {code: StoredLink(place[code], not self.replica_is_behind) for code in codes if code in place}
        await self._answered("find_many_on_replica")
        return found

    async def find_case_variants(self) -> Collection[str]:
        return self.case_variants

    def _find(self, code: str, version: int | None) -> Link | None:
        link = self.primary.get(code)
        if version is not None and (link is None or link.version != version):
            raise LinkChanged
        return link

    async def change(
        self, code: str, change: Change, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> Link | None:
        await self._called("change", [code])
        link = self._find(code, version)
        if link is not None and not link.is_deleted:
            values = _values_of(change)
            link = self.primary[code] = dataclasses.replace(link, **values, updated_at=now, version=link.version + 1)
        await self._answered("change")
        return link

    async def delete(
        self, code: str, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> bool:
        await self._called("delete", [code])
        link = self._find(code, version)
        is_there = link is not None and not link.is_deleted
        if link is not None and is_there:
            self.primary[code] = dataclasses.replace(link, deleted_at=now, version=link.version + 1)
        await self._answered("delete")
        return is_there

    async def purge(self, code: str, now: datetime, *, space: str = "") -> bool:
        await self._called("purge", [code])
        link = self.primary.get(code)
        if link is not None:
            purged = dataclasses.replace(link, target=PURGED_TARGET, deleted_at=now, version=link.version + 1)
            self.primary[code] = purged
        await self._answered("purge")
        return link is not None

    async def find_purged(self, since: datetime) -> Sequence[str]:
        raise NotImplementedError

    async def restore(
        self,
        code: str,
        now: datetime,
        change: Change = NO_CHANGE,
        *,
        space: str = "",
        by: str = "",
        version: int | None = None,
    ) -> Link | None:
        await self._called("restore", [code])
        link = self._find(code, version)
        if link is not None and link.is_deleted:
            link = dataclasses.replace(
                link, **_values_of(change), deleted_at=None, updated_at=now, version=link.version + 1
            )
            self.primary[code] = link
        await self._answered("restore")
        return link

    async def change_many(
        self, codes: Collection[str], change: BulkChange, now: datetime, *, space: str = "", by: str = ""
    ) -> ChangedLinks:
        await self._called("change_many", codes)
        found = [self.primary[code] for code in codes if code in self.primary]
        found = [link for link in found if link.is_deleted == change.restore]
        changed = [change.apply(link, now) for link in found if change.affects(link)]
        self.primary.update({link.code: link for link in changed})
        await self._answered("change_many")
        return ChangedLinks(changed)

    async def change_page(
        self,
        limit: int,
        after: PageCursor | None,
        selection: LinkFilter,
        change: BulkChange,
        now: datetime,
        *,
        by: str = "",
    ) -> ChangedLinks:
        raise NotImplementedError

    async def history(self, code: str, limit: int, before: int | None = None, *, space: str = "") -> LinkHistory | None:
        raise NotImplementedError

    async def histories(self, codes: Collection[str], limit: int, *, space: str = "") -> Mapping[str, LinkHistory]:
        raise NotImplementedError

    async def activity(
        self, selection: ActivityFilter, limit: int, before: ChangeCursor | None = None, *, space: str = ""
    ) -> Sequence[ActivityEntry]:
        raise NotImplementedError

    async def find_created(
        self, first_key: str, last_key: str, limit: int | None = None, *, space: str = ""
    ) -> Mapping[str, Link]:
        raise NotImplementedError

    async def find_by_targets(self, targets: Collection[str]) -> Sequence[Link]:
        raise NotImplementedError

    async def count_created(self, first_key: str, last_key: str, *, space: str = "") -> int:
        raise NotImplementedError

    async def find_used_keys(self, keys: Collection[str], *, space: str = "") -> Collection[str]:
        raise NotImplementedError

    async def find_codes(self, selection: LinkFilter, limit: int, sort: str | None = None) -> Sequence[str]:
        """Only filters by tag."""
        await self._called("find_codes")
        tagged = [link for link in self.primary.values() if selection.tag in link.tags]
        return [link.code for link in tagged if not link.is_deleted][:limit]

    async def tags(self, limit: int, *, space: str = "") -> Sequence[TagCount]:
        raise NotImplementedError

    async def tag_summaries(self, first: str, limit: int, *, space: str = "") -> Sequence[TagSummary]:
        raise NotImplementedError

    async def tag_sizes(self, first: str, limit: int, *, space: str = "") -> Mapping[str, int]:
        raise NotImplementedError

    async def created_tags(self, *, space: str = "") -> Sequence[str]:
        raise NotImplementedError

    async def create_tag(self, name: str, *, space: str = "") -> None:
        raise NotImplementedError

    async def rename_created_tag(self, old: str, new: str, *, space: str = "") -> None:
        """Do nothing: this repository has no tags without links."""

    async def record_tag_rename(self, old: str, new: str, *, space: str = "") -> None:
        """Do nothing: this repository does not remember previous names."""

    async def find_new_tag_name(self, old: str, *, space: str = "") -> str | None:
        raise NotImplementedError

    async def forget_tag(self, name: str, *, space: str = "") -> None:
        raise NotImplementedError

    async def page(
        self, limit: int, after: PageCursor | None = None, selection: LinkFilter = ALL, sort: str = CREATED
    ) -> LinkPage:
        assert (selection, sort) == (ALL, CREATED)
        await self._called("page")
        links = sorted(self.primary.values(), key=lambda link: (link.created_at, link.id), reverse=True)
        rest = [
            link
            for link in links
            if not link.is_deleted and (after is None or (link.created_at, link.id) < (after.value, after.link))
        ]
        await self._answered("page")
        page = rest[:limit]
        return LinkPage(page, PageCursor(page[-1].created_at, page[-1].id) if len(rest) > limit else None)

    async def count(self, selection: LinkFilter = ALL, limit: int | None = None) -> int:
        raise NotImplementedError

    async def clicks(self, codes: Collection[str]) -> Mapping[str, ClickTotal]:
        raise NotImplementedError

    async def delete_old_keys(self, expired_before: datetime, limit: int) -> int:
        await self._called("delete_old_keys")
        self.swept_before.append(expired_before)
        forgotten = min(limit, self.old_keys)
        self.old_keys -= forgotten
        return forgotten

    async def listen(self, listener: ChangeListener) -> None:
        self.listener = listener
        self._listened.set()
        self._listening = asyncio.get_running_loop().create_future()
        await self._listening

    def break_listening(self) -> None:
        """Make `listen` fail with an unexpected error."""
        assert self._listening is not None
        self._listened.clear()
        self._listening.set_exception(RuntimeError("unexpected"))

    async def close(self) -> None:
        pass

    async def wait_for_listener(self) -> ChangeListener:
        """Wait for the listener and return it."""
        async with asyncio.timeout(2):
            await self._listened.wait()
        assert self.listener is not None
        return self.listener


class ManualClock:
    """A clock that is advanced by hand."""

    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now

    def advance(self, by: timedelta | float) -> None:
        self.now += by.total_seconds() if isinstance(by, timedelta) else by


async def until(condition: Callable[[], bool], within_seconds: float = 2.0) -> None:
    """Wait until the condition is true. Raises TimeoutError if it stays false."""
    async with asyncio.timeout(within_seconds):
        while not condition():
            await asyncio.sleep(0.001)


def _values_of(change: Change) -> dict[str, Any]:
    return {name: value for name in Change.__slots__ if (value := getattr(change, name)) is not UNCHANGED}
