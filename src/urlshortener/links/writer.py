"""Creates, changes and deletes links. Writes are retried during a failover, even if the client has disconnected."""

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from typing import TypeVar

from urlshortener import telemetry
from urlshortener.backoff import Backoff
from urlshortener.errors import Incomplete, InvalidRequest, LinkChanged, OutcomeUnknown, StoreUnavailable
from urlshortener.links.batching import Batcher, DeadlineQueue, PendingItem
from urlshortener.links.bulk_change import MAX_CHANGED_LINKS, BulkChange, ChangedLinks
from urlshortener.links.cache import LinkCache, PendingRead
from urlshortener.links.link import NO_CHANGE, Change, Draft, Link
from urlshortener.links.repository import LinkRepository
from urlshortener.links.selection import LinkFilter, PageCursor
from urlshortener.messages import Message

Item = TypeVar("Item")
Result = TypeVar("Result")

ANSWER_SECONDS = 7.8  # clients get a response within 8 s, including the time for the network
SETTLE_SECONDS = 30.0  # how long a write with an unknown outcome is retried after the client got a response
FIRST_PAUSE_SECONDS = 0.15
MAX_PAUSE_SECONDS = 0.75
LAST_ATTEMPT_SECONDS = 1.0  # the last attempt begins at least this long before the client must get a response
STOP_SECONDS = 5.0
BATCHES_SECONDS = 5.0  # after this time, `change_tagged` does not begin another transaction
MAX_TAGGED_LINKS = 5_000  # how many links with a tag one query returns

MAX_BATCH_SIZE = 500
MAX_IN_FLIGHT = 2  # low, because a commit that hangs blocks a database connection
MAX_WAITING = 20_000
MAX_LISTS_IN_FLIGHT = 2  # for requests with many links: while the database writes one list, Python processes another
MAX_LISTS_WAITING = 64


class LinkWriter:
    """Writes links to the database and the cache.

    Each write runs in a task that requests cannot cancel, because a cancelled commit may still succeed. The write is
    retried until its outcome is known. Callers wait at most ANSWER_SECONDS. Then they get StoreUnavailable if nothing
    was written, or else OutcomeUnknown.

    Even after the caller has got OutcomeUnknown, creates and deletions are retried for up to SETTLE_SECONDS. Changes
    are not retried then, because a later retry could overwrite another change.
    """

    def __init__(self, store: LinkRepository, cache: LinkCache) -> None:
        self._store = store
        self._cache = cache
        self._creates: Batcher[Draft, Link] = Batcher(
            self._create_batch, max_batch_size=MAX_BATCH_SIZE, max_in_flight=MAX_IN_FLIGHT, max_waiting=MAX_WAITING
        )
        self._create_deadlines: DeadlineQueue[Draft, Link] = DeadlineQueue(
            ANSWER_SECONDS, partial(_give_up, self._creates)
        )
        self._lists: Batcher[Sequence[Draft], list[Link | InvalidRequest]] = Batcher(
            self._create_lists, max_batch_size=1, max_in_flight=MAX_LISTS_IN_FLIGHT, max_waiting=MAX_LISTS_WAITING
        )
        self._list_deadlines: DeadlineQueue[Sequence[Draft], list[Link | InvalidRequest]] = DeadlineQueue(
            ANSWER_SECONDS, partial(_give_up, self._lists)
        )
        self._alone: set[asyncio.Task[None]] = set()

    async def create(self, draft: Draft) -> Link:
        with _counting_unknown_outcomes():
            return await self._create_deadlines.wait_for_answer(self._creates.submit(draft))

    async def create_many(self, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        """Return a link or an error for each draft, in the same order. An exception applies to all drafts."""
        with _counting_unknown_outcomes():
            return await self._list_deadlines.wait_for_answer(self._lists.submit(drafts))

    async def change(
        self, code: str, change: Change, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> Link | None:
        async def attempt() -> Link | None:
            with self._cache.reading() as reading:
                link = await self._store.change(code, change, now, space=space, by=by, version=version)
                if link is not None:
                    self._cache.put_changed(link, reading)
            return link

        return await self._write(attempt, settles=False)

    async def delete(
        self, code: str, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> bool:
        async def attempt() -> bool:
            # If an earlier attempt was successful, `delete` returns False, but the link has this deletion time.
            is_deleted = await self._store.delete(code, now, space=space, by=by, version=version)
            if is_deleted or await self._was_deleted_at(code, now, space):
                self._cache.put_deleted(code)
                return True
            return False

        return await self._write(attempt, settles=True)

    async def purge(self, code: str, now: datetime, *, space: str = "") -> bool:
        async def attempt() -> bool:
            exists = await self._store.purge(code, now, space=space)
            if exists:
                self._cache.put_deleted(code)
            return exists

        return await self._write(attempt, settles=True)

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
        async def attempt() -> Link | None:
            with self._cache.reading() as reading:
                link = await self._store.restore(code, now, change, space=space, by=by, version=version)
                if link is not None:
                    self._cache.put_changed(link, reading)
            return link

        return await self._write(attempt, settles=False)

    async def change_many(
        self, codes: Collection[str], change: BulkChange, now: datetime, *, space: str = "", by: str = ""
    ) -> ChangedLinks:
        return await self._write(partial(self._change_many, codes, change, now, space, by), settles=False)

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
        async def attempt() -> ChangedLinks:
            with self._cache.reading() as reading:
                changed = await self._store.change_page(limit, after, selection, change, now, by=by)
                self._put_changed(changed.links, reading)
            return changed

        return await self._write(attempt, settles=False)

    async def change_tagged(self, tag: str, change: BulkChange, now: datetime, *, space: str = "", by: str = "") -> int:
        """Change all links that have a tag, in several transactions. The change must remove the tag.

        Return the number of changed links. Raises Incomplete if there is not enough time for all links. The next call
        then changes the remaining links.
        """
        clock = asyncio.get_running_loop().time
        stops_at = clock() + BATCHES_SECONDS
        change = dataclasses.replace(change, only_tagged=tag)
        changed = 0

        async def attempt() -> int:
            nonlocal changed
            while codes := await self._store.find_codes(LinkFilter(tag=tag, space=space), MAX_TAGGED_LINKS):
                for start in range(0, len(codes), MAX_CHANGED_LINKS):
                    if clock() > stops_at:
                        raise Incomplete(
                            Message(
                                "%(count)s links were changed so far. Repeat the request to continue.", count=changed
                            )
                        )
                    step = codes[start : start + MAX_CHANGED_LINKS]
                    changed += (await self._change_many(step, change, now, space, by)).count
            return changed

        return await self._write(attempt, settles=False)

    async def _change_many(
        self, codes: Collection[str], change: BulkChange, now: datetime, space: str, by: str
    ) -> ChangedLinks:
        with self._cache.reading() as reading:
            changed = await self._store.change_many(codes, change, now, space=space, by=by)
            self._put_changed(changed.links, reading)
        return changed

    def _put_changed(self, links: Iterable[Link], reading: PendingRead) -> None:
        for link in links:
            self._cache.put_changed(link, reading)

    async def stop(self) -> None:
        """Wait for writes in progress, but at most a few seconds."""
        if self._alone:
            await asyncio.wait(self._alone, timeout=STOP_SECONDS)
        for write in self._alone:
            write.cancel()
        await asyncio.gather(*self._alone, return_exceptions=True)
        await asyncio.gather(self._creates.finish(STOP_SECONDS), self._lists.finish(STOP_SECONDS))

    async def _create_batch(self, items: Sequence[PendingItem[Draft, Link]]) -> None:
        """Create a batch of links. After an unexpected error, retry each half, so that only the faulty draft fails."""
        drafts = [item.item for item in items]
        try:
            outcomes = await _with_retries(lambda: self._add(drafts))
        except (StoreUnavailable, OutcomeUnknown):
            raise
        except Exception as error:
            if len(items) == 1:
                raise
            telemetry.LOG.error("links_failed_together", extra={"reason": type(error).__name__})
            middle = len(items) // 2
            for half in (items[:middle], items[middle:]):
                await self._create_half(half)
            return
        for item, outcome in zip(items, outcomes, strict=True):
            if isinstance(outcome, Link):
                item.answer(outcome)
            else:
                item.fail(outcome)

    async def _create_half(self, items: Sequence[PendingItem[Draft, Link]]) -> None:
        try:
            await self._create_batch(items)
        except Exception as error:  # the other half is not affected
            for item in items:
                item.fail(error)

    async def _create_lists(self, lists: Sequence[PendingItem[Sequence[Draft], list[Link | InvalidRequest]]]) -> None:
        for drafts in lists:
            drafts.answer(await _with_retries(partial(self._add, drafts.item)))

    async def _add(self, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        with self._cache.reading() as reading:
            outcomes = await self._store.add_many(drafts)
            for outcome in outcomes:
                if isinstance(outcome, Link):
                    self._cache.put(outcome, reading, from_primary=True)
        return outcomes

    async def _was_deleted_at(self, code: str, now: datetime, space: str) -> bool:
        link = (await self._store.find_many([code])).get(code)
        return link is not None and (link.space, link.deleted_at) == (space, now)

    async def _write(self, attempt: Callable[[], Awaitable[Result]], *, settles: bool) -> Result:
        pending: PendingItem[None, Result] = PendingItem(None)
        write = asyncio.create_task(_run(pending, attempt, settles))
        self._alone.add(write)
        write.add_done_callback(self._alone.discard)
        await asyncio.wait((pending.answered,), timeout=ANSWER_SECONDS)
        if not pending.answered.done():
            raise _late()
        return pending.answered.result()


async def _run(pending: PendingItem[None, Result], attempt: Callable[[], Awaitable[Result]], settles: bool) -> None:
    try:
        pending.answer(await _with_retries(attempt, settles=settles))
    except asyncio.CancelledError:
        pending.fail(OutcomeUnknown(Message("The service stopped before the database answered.")))
        raise
    except Exception as error:  # the exception is passed on to the caller
        pending.fail(error)


def _give_up(batcher: Batcher[Item, Result], item: PendingItem[Item, Result]) -> None:
    if batcher.withdraw(item):
        item.fail(StoreUnavailable(Message("The links database is too busy. Nothing was created.")))
    else:
        item.fail(_late())


def _late() -> OutcomeUnknown:
    return OutcomeUnknown(Message("The links database did not answer in time. The request may have succeeded."))


@contextmanager
def _counting_unknown_outcomes() -> Iterator[None]:
    try:
        yield
    except OutcomeUnknown:
        telemetry.CREATES_UNKNOWN.inc()
        raise


async def _with_retries(attempt: Callable[[], Awaitable[Result]], *, settles: bool = True) -> Result:
    """Repeat a write until its outcome is known or the caller stops waiting.

    With `settles`, the write is retried for another SETTLE_SECONDS if an attempt may have succeeded.
    """
    clock = asyncio.get_running_loop().time
    started_at = clock()
    backoff = Backoff(FIRST_PAUSE_SECONDS, MAX_PAUSE_SECONDS)
    last_error: StoreUnavailable | OutcomeUnknown
    unknown: OutcomeUnknown | None = None  # set if an attempt may have succeeded
    while True:
        try:
            return await attempt()
        except OutcomeUnknown as error:
            last_error = unknown = error
        except StoreUnavailable as error:
            last_error = unknown or error
        except LinkChanged as error:
            raise unknown or error from None  # an earlier attempt may have made this change
        extra_seconds = SETTLE_SECONDS if unknown and settles else -LAST_ATTEMPT_SECONDS
        pause_seconds = backoff.next_seconds()
        if clock() + pause_seconds > started_at + ANSWER_SECONDS + extra_seconds:
            raise last_error
        await asyncio.sleep(pause_seconds)
