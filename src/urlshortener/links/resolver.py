"""Finds the targets of short codes, in the cache or in the database."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import timedelta

from urlshortener import telemetry
from urlshortener.database.base import ChangeListener
from urlshortener.errors import StoreUnavailable, Unavailable
from urlshortener.links.batching import Batcher, PendingItem
from urlshortener.links.cache import LISTENER_GRACE_SECONDS, CachedLink, ExpiringSet, LinkCache, PendingRead
from urlshortener.links.link import PURGED_TARGET, Destination, Link
from urlshortener.links.repository import LinkRepository, StoredLink
from urlshortener.links.selection import PageCursor
from urlshortener.messages import Message

# How long a redirect waits for a lookup if no cached link can be served. This leaves 0.3 s for everything else, so that
# visitors get a response within a second.
COLD_SECONDS = 0.7
STALE_SECONDS = 0.1  # how long a redirect waits for a lookup if a stale cached link can be served instead
FIND_SECONDS = 5.0
PAGE_SECONDS = 7.8
REPLICA_TIMEOUT_SECONDS = 0.3  # if a replica does not answer within this time, the primary is queried
PRIMARY_SECONDS = 2.0
PROBE_SECONDS = 1.0  # during an outage, how often a lookup in the background tests whether the database is back
OUTAGE_SECONDS = 2.0  # longer than PROBE_SECONDS, so that the outage is not considered over before the next test
ABSENT_SECONDS = 5.0  # after a code was not found, it is looked up only in the primary for this long
START_SECONDS = 2.0
WARM_PAGE = 1_000

MAX_BATCH_SIZE = 500
MAX_IN_FLIGHT = 4
MAX_WAITING = 20_000
MAX_ABSENT = 10_000

_FRESH = telemetry.CACHE_LOOKUPS.labels("fresh")
_STALE = telemetry.CACHE_LOOKUPS.labels("expired")
_ABSENT = telemetry.CACHE_LOOKUPS.labels("absent")
_REPLICA_TIME = telemetry.LOOKUP_SECONDS.labels("replica")
_PRIMARY_TIME = telemetry.LOOKUP_SECONDS.labels("primary")


@dataclass(frozen=True, slots=True)
class LookupResult:
    """The result of a lookup.

    Reads from the primary are numbered, beginning with 1. `primary_read` is the number of the read that returned this
    result, or 0 if the result is from a replica.
    """

    link: Link | None
    primary_read: int


Lookup = PendingItem[str, LookupResult]


class LinkResolver:
    """Finds the targets of short codes. Redirects first call `known`, which is fast, and then `resolve`.

    `resolve` tries these steps in order:

    1. If the cache contains a fresh entry (see `LinkCache`), return it.
    2. Look up the link in the database. All lookups of one event-loop iteration share a query. If there is a replica,
       it is queried first, and then the primary if the replica does not have the link or is behind. If a link has
       changed or was missing recently, only the primary is queried. A code is only reported as unknown if the primary
       did not have it in a query that began after the request arrived.
    3. If the lookup fails or takes longer than 100 ms, return a stale cache entry, if it was up to date within the last
       `stale_max`. During an outage, stale entries are returned immediately, and a lookup in the background tests once
       a second whether the database is back. If the code is not cached, a cached code that differs only in case is
       used.
    4. Otherwise, raise StoreUnavailable within a second.
    """

    def __init__(
        self,
        repository: LinkRepository,
        *,
        cache_max_bytes: int,
        warm_links: int,
        stale_max: timedelta,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._repository = repository
        self._clock = clock
        self._warm_links = warm_links
        self._stale_max_seconds = stale_max.total_seconds()
        self.cache = LinkCache(cache_max_bytes, clock)
        self._recently_absent = ExpiringSet(ABSENT_SECONDS, MAX_ABSENT, clock)  # codes without a link
        self._replica = _batcher(self._read_replica)
        self._primary = _batcher(self._read_primary)
        self._primary_reads = 0
        self._case_variants: Collection[str] | None = None  # None until they are read
        self._lookups: dict[str, Lookup] = {}
        self._outage_until = self._probe_at = clock()
        self._connected_once = asyncio.Event()
        self._expiry_timer: asyncio.TimerHandle | None = None
        self._tasks: list[asyncio.Task[None]] = []
        self._hits_reported = 0
        self.known: Callable[[str], Destination | None] = self.cache.known
        """known(code): return the destination if the cache has a fresh entry, otherwise None."""
        self.live_location: Callable[[bytes, bytes, int], bytes | None] = self.cache.live_location
        """live_location(code, query, now): the fastest lookup, see LinkCache."""
        self.code_of_alias: Callable[[bytes], bytes | None] = self.cache.code_of_alias

    @property
    def is_listening(self) -> bool:
        """Whether the database notifies this process of changes."""
        return self.cache.is_listening

    async def start(self) -> None:
        """Start to listen for changes, and load the newest links into the cache. Return after at most 2 s."""
        telemetry.CACHE_BYTES.set_function(lambda: self.cache.bytes)
        telemetry.CACHE_LINKS.set_function(lambda: len(self.cache))
        telemetry.LISTENER_CONNECTED.set_function(lambda: self.is_listening)
        warming = asyncio.create_task(self._warm())
        variants = asyncio.create_task(self._load_case_variants())
        self._tasks += [asyncio.create_task(self._listen()), asyncio.create_task(self._report()), warming, variants]
        await asyncio.wait((warming, variants), timeout=START_SECONDS)

    async def stop(self) -> None:
        """Stop all background tasks. The repository stays open."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._replica.finish(0)
        await self._primary.finish(0)
        self._on_lost()
        self._cancel_expiry()
        self._report_hits()

    async def resolve(self, code: str) -> Destination | None:
        """Return the destination of a link, even if it is deleted or expired, or None if it never existed.

        If no link has exactly this code, a link whose code differs only in case is returned.

        Raises StoreUnavailable within a second if the link is not cached and no database answers.
        """
        known = self.known(code)
        if known is not None:
            return known
        held = self.cache.get(code)
        if held is None and self._is_in_outage():
            held = self._cached_in_other_case(code)
        if held is None:
            _ABSENT.inc()
            return await self._resolve_uncached(code)
        _STALE.inc()
        if not self._may_be_served(held):
            return await self._wait_for_link(code, COLD_SECONDS)
        if self._is_in_outage():
            self._probe(code)
            return _stale(held)
        try:
            return await self._wait_for_link(code, STALE_SECONDS)
        except Exception:  # a cached link must redirect, whatever the error is
            return _stale(held)

    async def resolve_exactly(self, code: str) -> Destination | None:
        """Like `resolve`, but return None if the link was purged, or if its code differs in case."""
        link = await self.resolve(code)
        return link if link is not None and link.code == code and link.target != PURGED_TARGET else None

    async def find(self, code: str) -> Link | None:
        """Read the link with exactly this code from the primary, or return None if there is none or it was deleted."""
        lookup = self._primary.submit(code)
        await asyncio.wait((lookup.answered,), timeout=FIND_SECONDS)
        link = _result(lookup).link
        return None if link is None or link.code != code or link.is_deleted else link

    # Lookups

    async def _resolve_uncached(self, code: str) -> Destination | None:
        """Look up a code. Other spellings are only searched after a failure, so that lookups do not become slower."""
        try:
            return await self._wait_for_link(code, COLD_SECONDS)
        except StoreUnavailable:
            held = self._cached_in_other_case(code)
            if held is None or not self._may_be_served(held):
                raise
            return _stale(held)

    async def _wait_for_link(self, code: str, timeout_seconds: float) -> Destination | None:
        reads_at_arrival = self._primary_reads
        deadline = asyncio.get_running_loop().time() + timeout_seconds
        while True:
            lookup = self._pending_lookup(code)
            left = deadline - asyncio.get_running_loop().time()
            await asyncio.wait((lookup.answered,), timeout=max(0, left))
            if not lookup.answered.done():
                self._begin_outage()
            result = _result(lookup)
            _trace_found_in("primary" if result.primary_read else "replica")
            if result.link is not None or result.primary_read > reads_at_arrival:
                return None if result.link is None else result.link.destination

    def _pending_lookup(self, code: str) -> Lookup:
        """Return the lookup of this code that is already in progress, or start one."""
        lookup = self._lookups.get(code)
        if lookup is None:
            replica_may_have_it = (
                self._repository.has_replica
                and code not in self._recently_absent
                and not self.cache.changed_recently(code)
            )
            lookup = (self._replica if replica_may_have_it else self._primary).submit(code)
            self._lookups[code] = lookup
            lookup.answered.add_done_callback(lambda answered: self._on_answered(code, answered))
        return lookup

    def _on_answered(self, code: str, answered: asyncio.Future[LookupResult]) -> None:
        del self._lookups[code]
        error = answered.exception()
        if error is None:
            self._end_outage()
            return
        self._begin_outage()
        if not isinstance(error, Unavailable):
            telemetry.LOG.error("lookup_failed", extra={"reason": type(error).__name__})

    async def _read_replica(self, lookups: Sequence[Lookup]) -> None:
        """Answer lookups from the replica. Lookups that the replica cannot answer are passed on to the primary."""
        codes = {lookup.item for lookup in lookups}
        with self.cache.reading() as reading:
            try:
                with _REPLICA_TIME.time():
                    async with asyncio.timeout(REPLICA_TIMEOUT_SECONDS):
                        found = await self._repository.find_many_on_replica(codes)
            except (TimeoutError, StoreUnavailable):
                found = {}
            for lookup in lookups:
                stored = found.get(lookup.item)
                if stored is not None and self._accept_from_replica(lookup.item, stored, reading):
                    lookup.answer(LookupResult(stored.link, 0))
                else:
                    self._primary.requeue(lookup)

    def _accept_from_replica(self, code: str, stored: StoredLink, reading: PendingRead) -> bool:
        """Cache a link from a replica and return True, or return False if the replica is behind.

        While the listener is disconnected, it is unknown whether the replica is behind, so every result is accepted.
        But only the primary can confirm that no link has exactly this code.
        """
        if (self.is_listening and not stored.is_current) or stored.link.code != code:
            return False
        return self.cache.put(stored.link, reading, from_primary=False, is_current=stored.is_current)

    async def _read_primary(self, lookups: Sequence[Lookup]) -> None:
        """Answer lookups from the primary. Links that have changed in the meantime are read again."""
        self._primary_reads += 1
        number = self._primary_reads
        codes = {lookup.item for lookup in lookups}
        with self.cache.reading() as reading:
            with _PRIMARY_TIME.time(), timeout_as_unavailable():
                async with asyncio.timeout(PRIMARY_SECONDS):
                    found = await self._repository.find_many(codes)
            for lookup in lookups:
                if self._accept_from_primary(lookup.item, found.get(lookup.item), reading):
                    lookup.answer(LookupResult(found.get(lookup.item), number))
                else:
                    self._primary.requeue(lookup)

    def _accept_from_primary(self, code: str, link: Link | None, reading: PendingRead) -> bool:
        if link is not None:
            is_current = self.cache.put(link, reading, from_primary=True)
            if is_current and link.code != code:
                self.cache.put_alias(code, link.code, reading)
            return is_current
        if code in reading.changed:
            return False
        self.cache.remove(code)
        self._recently_absent.add(code)
        return True

    # Outages of the database

    def _cached_in_other_case(self, code: str) -> CachedLink | None:
        """Return the cached link that the database would find for this spelling, if that is certain."""
        variants = self._case_variants
        if variants is None or code in variants:
            return None
        return next((held for held in self.cache.get_in_any_case(code) if held.destination.code not in variants), None)

    async def _load_case_variants(self) -> None:
        while self._case_variants is None:
            try:
                self._case_variants = await self._repository.find_case_variants()
            except Unavailable:
                await asyncio.sleep(PROBE_SECONDS)

    def _may_be_served(self, held: CachedLink) -> bool:
        return self._clock() - held.last_up_to_date_at <= self._stale_max_seconds

    def _is_in_outage(self) -> bool:
        return self._clock() < self._outage_until

    def _begin_outage(self) -> None:
        self._outage_until = self._clock() + OUTAGE_SECONDS
        self._probe_at = self._clock() + PROBE_SECONDS

    def _end_outage(self) -> None:
        self._outage_until = self._clock()

    def _probe(self, code: str) -> None:
        """Look up a code in the background to test whether the database is back, at most once per PROBE_SECONDS."""
        if self._clock() < self._probe_at:
            return
        self._begin_outage()  # the outage is not over until the lookup succeeds
        with suppress(StoreUnavailable):  # too many lookups are waiting already, and they also test the database
            self._pending_lookup(code)

    # Notifications of changes

    async def _listen(self) -> None:
        listener = ChangeListener(connected=self._on_connected, lost=self._on_lost, changed=self.cache.changed)
        while True:
            try:
                await self._repository.listen(listener)
            except Exception as error:  # this is a bug, because the repository handles lost connections; try again
                telemetry.LOG.error("listening_failed", extra={"reason": type(error).__name__})
            self._on_lost()
            await asyncio.sleep(1)

    def _on_connected(self, missed_changes: Collection[str] | None) -> None:
        self.cache.connected(missed_changes)
        self._cancel_expiry()
        self._end_outage()
        self._connected_once.set()

    def _on_lost(self, silent_seconds: float = 0.0) -> None:
        if self.cache.is_listening:
            self.cache.lost(silent_seconds)
            left = LISTENER_GRACE_SECONDS - silent_seconds
            if left > 0:
                self._expiry_timer = asyncio.get_running_loop().call_later(left, self.cache.expire_if_disconnected)
            else:
                self.cache.expire_if_disconnected()

    def _cancel_expiry(self) -> None:
        if self._expiry_timer is not None:
            self._expiry_timer.cancel()

    # Warming the cache

    async def _warm(self) -> None:
        """Load the newest links into the cache. Wait briefly for the listener, so that entries stay fresh longer."""
        with suppress(TimeoutError):
            async with asyncio.timeout(START_SECONDS / 2):
                await self._connected_once.wait()
        while not await self._load_newest():  # noqa: ASYNC110 - nothing signals that the database is back
            await asyncio.sleep(1)

    async def _load_newest(self) -> bool:
        loaded = 0
        after: PageCursor | None = None
        while loaded < self._warm_links and not self.cache.is_full:
            with self.cache.reading() as reading:
                try:
                    with timeout_as_unavailable():
                        async with asyncio.timeout(PAGE_SECONDS):
                            page = await self._repository.page(min(WARM_PAGE, self._warm_links - loaded), after)
                except Unavailable:
                    return False
                for link in page.links:
                    if not self.cache.is_full:
                        self.cache.put(link, reading, from_primary=True)
            if page.next is None:
                break
            loaded += len(page.links)
            after = page.next
        return True

    # Metrics

    async def _report(self) -> None:
        while True:
            await asyncio.sleep(1)
            self._report_hits()

    def _report_hits(self) -> None:
        """Update the metric. This is done once a second, because updating it for each redirect would be slow."""
        _FRESH.inc(self.cache.hits - self._hits_reported)
        self._hits_reported = self.cache.hits


@contextmanager
def timeout_as_unavailable() -> Iterator[None]:
    """Convert a TimeoutError to StoreUnavailable."""
    try:
        yield
    except TimeoutError:
        raise StoreUnavailable(Message("The links database did not answer in time.")) from None


def _batcher(answer_all: Callable[[Sequence[Lookup]], Awaitable[None]]) -> Batcher[str, LookupResult]:
    return Batcher(answer_all, max_batch_size=MAX_BATCH_SIZE, max_in_flight=MAX_IN_FLIGHT, max_waiting=MAX_WAITING)


def _trace_found_in(place: str) -> None:
    if (span := telemetry.current_span()) is not None:
        span.set_attribute(telemetry.FOUND_IN, place)


def _stale(held: CachedLink) -> Destination:
    telemetry.STALE_SERVED.inc()
    _trace_found_in("stale memory")
    return held.destination


def _result(lookup: Lookup) -> LookupResult:
    if not lookup.answered.done():
        raise StoreUnavailable(Message("The links database did not answer in time."))
    return lookup.answered.result()
