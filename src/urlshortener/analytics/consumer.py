"""Receives events, records them in the analytics store, and acknowledges them when they cannot be lost any more."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import chain, groupby

from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.repository import AnalyticsRepository, RecordResult
from urlshortener.backoff import Backoff
from urlshortener.errors import StoreUnavailable
from urlshortener.events import tracing as event_tracing
from urlshortener.events.event import AccessEvent
from urlshortener.events.event_source import Delivery, EventSource
from urlshortener.telemetry import (
    EVENT_AGE_SECONDS,
    EVENTS_COUNTED,
    EVENTS_DUPLICATE,
    EVENTS_RETRIED,
    LOG,
    REQUESTS_UNREMEMBERED,
    STATS_AVAILABLE,
    observe_many,
)

_MAX_COUNTED_CODES = 100_000  # about 10 MB; the totals of links that do not fit are saved later
_CHECK_SECONDS = 0.25
_FIRST_RETRY_SECONDS = 0.1
_MAX_PING_SECONDS = 1.0  # the longest delay between pings while the store is unavailable
_MAX_RETRY_SECONDS = 30.0  # the longest delay between attempts while the store answers but accepts no batch

# Above this rate, events are collected for up to a second, because a larger batch needs less CPU time for each event.
_BUSY_EVENTS_PER_SECOND = 7_000
_BUSY_CHECK_SECONDS = 0.05
_MAX_BUSY_CHECKS = 20


@dataclass(slots=True)
class _RecordedBatch:
    """Deliveries that the store has counted, but that are not acknowledged yet."""

    deliveries: Sequence[Delivery]
    result: RecordResult
    recorded_at: float


class AccessConsumer:
    """Counts the events of a source until cancelled.

    A batch consists of the deliveries that arrived while earlier batches were being recorded. The store records a batch
    in one atomic call. Then the batch is acknowledged.

    **Acknowledgement may be delayed.** A Redis server that fails over or is killed may lose its latest counts. So a
    batch is acknowledged only if it is replicated, and if the same server process is still the master `grace_seconds`
    after it recorded the batch. Until then, the broker keeps the events. If the master has changed, the batch is
    recorded again, and the identity of each event prevents double counting. A store without a grace period never loses
    a batch, so its batches are acknowledged as soon as they are recorded.

    **While the store is unavailable, nothing is consumed.** All unacknowledged deliveries return to the source, and are
    received again when the store accepts writes. So each event is redelivered only once, even in a long outage. Too
    many redeliveries would turn an event into a dead letter. If the store answers pings but no batch can be
    acknowledged (full disk, missing permission, repeated crashes), the delay between attempts grows.
    """

    def __init__(
        self,
        source: EventSource,
        repository: AnalyticsRepository,
        reader: AccessReader,
        now: Callable[[], datetime],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._source = source
        self._repository = repository
        self._reader = reader
        self._now = now
        self._clock = clock
        self._unacknowledged: list[_RecordedBatch] = []
        self._backoff = Backoff(_FIRST_RETRY_SECONDS, _MAX_RETRY_SECONDS)
        self.is_store_available = False  # whether the last call to the store succeeded
        self.counted_codes: set[str] = set()  # links whose totals must be saved; see `save_clicks_regularly`

    async def run(self) -> None:
        while True:
            await self._wait_for_store()
            await self._consume_until_store_fails()
            delay_seconds = self._backoff.next_seconds()
            LOG.warning("counting_paused", extra={"pause_seconds": delay_seconds})
            await asyncio.sleep(delay_seconds)

    async def _wait_for_store(self) -> None:
        backoff = Backoff(_FIRST_RETRY_SECONDS, _MAX_PING_SECONDS)
        while True:
            try:
                await self._repository.ping()
            except StoreUnavailable:
                self._set_store_available(False)
                await asyncio.sleep(backoff.next_seconds())
            else:
                self._set_store_available(True)
                return

    async def _consume_until_store_fails(self) -> None:
        """Count events until a call to the store fails. Unacknowledged deliveries then return to the source."""
        self._unacknowledged = []
        try:
            async with self._source.deliveries() as deliveries, asyncio.TaskGroup() as group:
                group.create_task(self._process_all(deliveries))
                if self._repository.grace_seconds:
                    group.create_task(self._acknowledge_after_grace())
                # Wait inside the `async with` block. In Python 3.11, if a task fails while its group is exiting, the
                # parent task remains marked as cancelled.
                await asyncio.Event().wait()
        except* StoreUnavailable:
            self._set_store_available(False)
        _raise_if_cancelled()

    def _set_store_available(self, is_available: bool) -> None:
        self.is_store_available = is_available
        STATS_AVAILABLE.set(is_available)

    # ---- recording

    async def _process_all(self, deliveries: AsyncIterator[Delivery]) -> None:
        limits = self._repository.batch_limits
        free_slots = asyncio.Semaphore(limits.concurrent_batches)
        async with _buffered(deliveries) as buffer, asyncio.TaskGroup() as group:
            await free_slots.acquire()
            while True:
                processing = group.create_task(self._process(await buffer.next_batch(limits.events)))
                processing.add_done_callback(lambda _: free_slots.release())
                started = self._clock()
                await free_slots.acquire()
                if limits.interval_seconds:
                    await self._collect_batch(buffer, started)

    async def _collect_batch(self, buffer: "_DeliveryBuffer", started: float) -> None:
        """Wait until the next batch is due or full. The previous batch began at `started`."""
        limits = self._repository.batch_limits
        await buffer.wait_for_events(limits.events, started + limits.interval_seconds - self._clock())
        seconds = max(limits.interval_seconds, self._clock() - started)
        # Check the rate first, because `wait_while_busy` would delay every batch.
        if buffer.event_count >= _BUSY_EVENTS_PER_SECOND * seconds:
            await buffer.wait_while_busy(limits.events)

    async def _process(self, deliveries: Sequence[Delivery]) -> None:
        batch = await self._record(deliveries)
        self._update_metrics(batch)
        if self._repository.grace_seconds:
            self._unacknowledged.append(batch)
        else:
            self._acknowledge(batch)

    async def _record(self, deliveries: Sequence[Delivery]) -> _RecordedBatch:
        accesses = await self._reader.read_all(_events(deliveries))
        progress = [delivery.progress for delivery in deliveries if delivery.progress]
        with event_tracing.trace_counting(deliveries):
            result = await self._repository.record(accesses, progress)
        if len(self.counted_codes) < _MAX_COUNTED_CODES:
            # Include duplicates: the process that counted them may have been killed before it saved the links' totals.
            self.counted_codes.update(access.code for access in accesses)
        return _RecordedBatch(deliveries, result, self._clock())

    def _update_metrics(self, batch: _RecordedBatch) -> None:
        EVENTS_COUNTED.inc(batch.result.counted)
        EVENTS_DUPLICATE.inc(batch.result.duplicates)
        EVENTS_RETRIED.inc(batch.result.retries)
        REQUESTS_UNREMEMBERED.inc(batch.result.unstored_requests)
        now = self._now()
        # Events that were written to the spool together have the same time, so their age is recorded in one step.
        for at, same in groupby([event.at for event in _events(batch.deliveries)]):
            observe_many(EVENT_AGE_SECONDS, (now - at).total_seconds(), len(list(same)))

    # ---- acknowledging

    def _acknowledge(self, batch: _RecordedBatch) -> None:
        for delivery in batch.deliveries:
            delivery.acknowledge()
        self._backoff.reset()  # only now, so that the delays grow if the store crashes after every batch

    async def _acknowledge_after_grace(self) -> None:
        while True:
            await asyncio.sleep(_CHECK_SECONDS)
            if self._unacknowledged:
                await self._check_unacknowledged(self._clock() - self._repository.grace_seconds)

    async def _check_unacknowledged(self, last_safe_time: float) -> None:
        """Acknowledge the batches that are safe in the store, and count the others again if they may be lost.

        Lost batches are recorded again even during their grace period, so that their counts are missing only for a
        moment. Batches that were recorded after `last_safe_time` are still in their grace period. The caller computes
        this time before the ping, because the store must answer once more after the grace period.
        """
        await self._repository.ping()  # updates the generation
        batches, self._unacknowledged = self._unacknowledged, []
        lost: list[Delivery] = []
        for batch in batches:
            if batch.result.generation != self._repository.generation:
                lost += batch.deliveries
            elif batch.recorded_at > last_safe_time:
                self._unacknowledged.append(batch)
            elif batch.result.replicated:
                self._acknowledge(batch)
            else:
                lost += batch.deliveries
        await self._record_again(lost)

    async def _record_again(self, deliveries: list[Delivery]) -> None:
        """Record the deliveries again in large batches, because each call may have to wait for a missing replica."""
        if deliveries:
            LOG.info("counted_again", extra={"deliveries": len(deliveries)})
        while deliveries:
            batch, deliveries = _split_batch(deliveries, self._repository.batch_limits.events)
            self._unacknowledged.append(await self._record(batch))


class _DeliveryBuffer:
    """Collects deliveries while earlier ones are being recorded."""

    def __init__(self) -> None:
        self._deliveries: list[Delivery] = []
        self.event_count = 0
        self._has_deliveries = asyncio.Event()

    async def collect(self, deliveries: AsyncIterator[Delivery]) -> None:
        async for delivery in deliveries:
            self._deliveries.append(delivery)
            self.event_count += len(delivery.events)
            self._has_deliveries.set()

    async def wait_for_events(self, count: int, max_seconds: float) -> None:
        """Wait until this many events have been collected, or until the time is up."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(max_seconds):
                while self.event_count < count:
                    self._has_deliveries.clear()
                    await self._has_deliveries.wait()

    async def wait_while_busy(self, count: int) -> None:
        """Wait briefly, and keep collecting while events arrive fast. Stop at `count` events or after one second."""
        for _ in range(_MAX_BUSY_CHECKS):
            before = self.event_count
            await self.wait_for_events(count, _BUSY_CHECK_SECONDS)
            if self.event_count - before < _BUSY_EVENTS_PER_SECOND * _BUSY_CHECK_SECONDS:
                return

    async def next_batch(self, max_events: int) -> list[Delivery]:
        """Wait for deliveries, and return the oldest ones as a batch of about `max_events` events or fewer."""
        while not self._deliveries:
            self._has_deliveries.clear()
            await self._has_deliveries.wait()
        batch, self._deliveries = _split_batch(self._deliveries, max_events)
        self.event_count -= sum(len(delivery.events) for delivery in batch)
        return batch


@contextlib.asynccontextmanager
async def _buffered(deliveries: AsyncIterator[Delivery]) -> AsyncIterator[_DeliveryBuffer]:
    buffer = _DeliveryBuffer()
    async with asyncio.TaskGroup() as group:
        collecting = group.create_task(buffer.collect(deliveries))
        yield buffer
        collecting.cancel()


def _split_batch(deliveries: list[Delivery], max_events: int) -> tuple[list[Delivery], list[Delivery]]:
    """Return the next batch and the remaining deliveries. A batch ends when it reaches `max_events`."""
    events, size = 0, 0
    while size < len(deliveries) and events < max_events:
        events += len(deliveries[size].events)
        size += 1
    return deliveries[:size], deliveries[size:]


def _events(deliveries: Sequence[Delivery]) -> list[AccessEvent]:
    return list(chain.from_iterable(delivery.events for delivery in deliveries))


def _raise_if_cancelled() -> None:
    """Raise CancelledError if the current task has been cancelled.

    In Python 3.11, a TaskGroup swallows the cancellation if one of its tasks fails at the same time.
    """
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError
