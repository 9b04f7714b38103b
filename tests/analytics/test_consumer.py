"""The consumer counts events in batches, and acknowledges them when the counts are safe, even after a failover."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import cast

import pytest

from tests.analytics.accesses import READER
from tests.analytics.jobs import until
from urlshortener.analytics import consumer as analytics_consumer
from urlshortener.analytics.access_record import Access
from urlshortener.analytics.consumer import AccessConsumer
from urlshortener.analytics.repository import AnalyticsRepository, BatchLimits, RecordResult
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.events.event import AccessEvent, EventId, InvalidEvent, Progress, decode, encode
from urlshortener.events.event_source import EventSource

NOW = datetime(2026, 11, 23, 10, tzinfo=UTC)


def accesses(*numbers: int, code: str = "cat") -> list[AccessEvent]:
    return [AccessEvent(EventId("epoch", number), code, NOW - timedelta(seconds=1)) for number in numbers]


@dataclass(eq=False)
class FakeDelivery:
    events: Sequence[AccessEvent]
    progress: Progress | None = None
    is_acknowledged: bool = False
    trace: None = None

    def acknowledge(self) -> None:
        assert not self.is_acknowledged, "acknowledged twice"
        self.is_acknowledged = True


class FakeSource:
    """Delivers the events that a test sends. A new consumer receives all unacknowledged deliveries again."""

    is_connected = True

    def __init__(self) -> None:
        self.sent: list[FakeDelivery] = []
        self.times_left = 0
        self.is_open = False
        self._has_new = asyncio.Event()

    def send(self, *events: AccessEvent) -> FakeDelivery:
        delivery = FakeDelivery(events)
        self.sent.append(delivery)
        self._has_new.set()
        return delivery

    @contextlib.asynccontextmanager
    async def deliveries(self) -> AsyncIterator[AsyncIterator[FakeDelivery]]:
        assert not self.is_open
        self.is_open = True
        try:
            yield self._deliver()
        finally:
            self.is_open = False
            self.times_left += 1

    async def _deliver(self) -> AsyncIterator[FakeDelivery]:
        position = 0
        while True:
            while position < len(self.sent):
                delivery = self.sent[position]
                position += 1
                if not delivery.is_acknowledged:
                    yield delivery
            self._has_new.clear()
            await self._has_new.wait()

    async def close(self) -> None: ...


@dataclass
class FakeRepository:
    """Counts events in memory. Tests can make it fail in several ways."""

    batch_limits = BatchLimits(events=2048, concurrent_batches=4)
    grace_seconds: float = 3.0
    generation: int = 1
    is_unavailable: bool = False  # all calls fail
    rejects_batches: bool = False  # only `record` fails
    replicates: bool = True
    counted: set[object] = field(default_factory=set)
    batch_sizes: list[int] = field(default_factory=list)
    pings: int = 0
    progress: list[Progress] = field(default_factory=list)
    running_calls: int = 0
    max_running_calls: int = 0
    may_continue: asyncio.Event | None = None  # if set, `record` waits for it
    error_when_cancelled: Exception | None = None

    async def record(self, batch: Sequence[Access], progress: Sequence[Progress] = ()) -> RecordResult:
        self.progress += progress
        self.running_calls += 1
        self.max_running_calls = max(self.max_running_calls, self.running_calls)
        self.batch_sizes.append(len(batch))
        try:
            if self.may_continue is not None:
                await self.may_continue.wait()
        except asyncio.CancelledError:
            raise self.error_when_cancelled or asyncio.CancelledError from None
        finally:
            self.running_calls -= 1
        if self.is_unavailable or self.rejects_batches:
            raise StoreUnavailable("unavailable")
        new = {event.id for event in batch} - self.counted
        self.counted |= new
        return RecordResult(len(new), len(batch) - len(new), replicated=self.replicates, generation=self.generation)

    async def ping(self) -> None:
        self.pings += 1
        if self.is_unavailable:
            raise StoreUnavailable("unavailable")


class MonotonicClock:
    def __init__(self) -> None:
        self.seconds = 100.0

    def __call__(self) -> float:
        return self.seconds


@pytest.fixture
def source() -> FakeSource:
    return FakeSource()


@pytest.fixture
def repository() -> FakeRepository:
    return FakeRepository()


@pytest.fixture
def clock() -> MonotonicClock:
    return MonotonicClock()


@pytest.fixture(autouse=True)
def _short_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(analytics_consumer, "_CHECK_SECONDS", 0.0)
    monkeypatch.setattr(analytics_consumer, "_FIRST_RETRY_SECONDS", 0.001)


@contextlib.asynccontextmanager
async def running(source: FakeSource, repository: object, clock: Callable[[], float]) -> AsyncIterator[AccessConsumer]:
    consumer = AccessConsumer(
        cast(EventSource, source), cast(AnalyticsRepository, repository), READER, lambda: NOW, clock
    )
    task = asyncio.create_task(consumer.run())
    try:
        yield consumer
    finally:
        if task.done():
            task.result()
        task.cancel()
        await asyncio.wait([task], timeout=5)
        assert task.cancelled()
        assert not source.is_open


@contextlib.asynccontextmanager
async def sqlite_repository(folder: Path) -> AsyncIterator[SqliteAnalytics]:
    repository = SqliteAnalytics(folder / "stats.db", retention=timedelta(days=1), clock=lambda: NOW)
    try:
        yield repository
    finally:
        await repository.close()


async def let_tasks_run(iterations: int = 200) -> None:
    """Run other tasks for a while. The test then checks that they have not done something too early."""
    for _ in range(iterations):
        await asyncio.sleep(0)


# ---- counting


async def test_events_are_acknowledged_after_sqlite_has_counted_them(
    source: FakeSource, clock: MonotonicClock, tmp_path: Path
) -> None:
    async with sqlite_repository(tmp_path) as repository, running(source, repository, clock):
        first = source.send(*accesses(1, 2))
        second = source.send(*accesses(2, 3), *accesses(4, code="dog"))
        await until(lambda: first.is_acknowledged and second.is_acknowledged)
        cat, dog = await repository.get("cat"), await repository.get("dog")
        assert (cat and cat.access_count, dog and dog.access_count) == (3, 1)


async def test_every_valid_event_can_be_counted(source: FakeSource, clock: MonotonicClock, tmp_path: Path) -> None:
    extremes = [
        *decode(encoded(2**48 - 1)),
        *decode(encoded(0, at=datetime(1970, 1, 1, tzinfo=UTC))),
        *decode(encoded(1, at=datetime(2099, 12, 31, 23, 59, 59, tzinfo=UTC))),
    ]
    async with sqlite_repository(tmp_path) as repository, running(source, repository, clock):
        delivery = source.send(*extremes)
        await until(lambda: delivery.is_acknowledged)
        cat = await repository.get("cat")
        assert cat and cat.access_count == 3


@pytest.mark.parametrize("seq", [2**48, 2**53, 2**64])
def test_a_sequence_number_that_is_too_large_for_the_stores_is_invalid(seq: int) -> None:
    with pytest.raises(InvalidEvent):
        decode(encoded(0).replace(b'"seq":0', b'"seq":%d' % seq))


def encoded(seq: int, at: datetime = NOW) -> bytes:
    return encode("epoch", seq, "event", "cat", at, None, None, None, None)


async def test_the_progress_of_epochs_is_recorded_with_the_events(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    progress = Progress("epoch", "pod-1", 9, is_last=False)
    source.send(*accesses(1)).progress = progress
    async with running(source, repository, clock):
        await until(lambda: repository.progress == [progress])


async def test_up_to_four_batches_are_counted_at_the_same_time(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    repository.may_continue = asyncio.Event()
    repository.grace_seconds = 0
    async with running(source, repository, clock):
        deliveries = []
        for number in range(4):
            deliveries.append(source.send(*accesses(number)))
            await until(lambda: len(repository.batch_sizes) == number + 1)  # noqa: B023 (awaited at once)
        deliveries += [source.send(*accesses(number)) for number in range(4, 10)]
        await let_tasks_run()
        assert (repository.running_calls, len(repository.batch_sizes)) == (4, 4)
        repository.may_continue.set()
        await until(lambda: all(delivery.is_acknowledged for delivery in deliveries))
        assert repository.max_running_calls == 4
        assert repository.batch_sizes == [1, 1, 1, 1, 6], (
            "deliveries that arrive while four batches are running are combined"
        )


async def test_the_next_batch_waits_for_the_interval_of_the_store_unless_it_is_full(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    repository.batch_limits = BatchLimits(events=2048, concurrent_batches=1, interval_seconds=3600)
    repository.grace_seconds = 0
    async with running(source, repository, clock):
        first = source.send(*accesses(1))
        await until(lambda: first.is_acknowledged)
        source.send(*accesses(2))
        await let_tasks_run()
        assert repository.batch_sizes == [1]
        full = source.send(*accesses(*range(3, 2050)))
        await until(lambda: full.is_acknowledged)
        assert repository.batch_sizes == [1, 2048]
        source.send(*accesses(2050))
        await let_tasks_run()
        assert repository.batch_sizes == [1, 2048], "counted events do not fill the next batch"


@pytest.mark.parametrize(
    ("events_in_each_step", "batch_sizes"),
    [
        pytest.param([250, 250], [250, 250], id="5,000 a second"),
        pytest.param([500, 500, 500, 10, 1], [1510, 1], id="10,000 a second, then few"),
        pytest.param([500] * 22, [10_500, 500], id="10,000 a second, for more than a second"),
    ],
)
async def test_a_batch_is_collected_for_longer_while_events_arrive_fast(
    source: FakeSource,
    repository: FakeRepository,
    clock: MonotonicClock,
    monkeypatch: pytest.MonkeyPatch,
    events_in_each_step: list[int],
    batch_sizes: list[int],
) -> None:
    steps = iter(events_in_each_step)

    async def receive_one_step(_buffer: object, _count: int, max_seconds: float) -> None:
        if max_seconds > 0 and (count := next(steps, 0)):
            source.send(*accesses(*range(count)))
            await let_tasks_run()

    monkeypatch.setattr(analytics_consumer._DeliveryBuffer, "wait_for_events", receive_one_step)
    repository.batch_limits = BatchLimits(events=20_000, concurrent_batches=1, interval_seconds=0.05)
    repository.grace_seconds = 0
    source.send(*accesses(0))
    async with running(source, repository, clock):
        await until(lambda: sum(repository.batch_sizes) == 1 + sum(events_in_each_step))
        assert repository.batch_sizes == [1, *batch_sizes]


async def test_a_batch_has_at_most_2048_events(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    repository.grace_seconds = 0
    for first in range(0, 25_600, 256):
        source.send(*accesses(*range(first, first + 256)))
    async with running(source, repository, clock):
        await until(lambda: all(delivery.is_acknowledged for delivery in source.sent))
        assert len(repository.counted) == 25_600
        assert max(repository.batch_sizes) == 2048


async def test_the_codes_of_counted_links_are_remembered(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(analytics_consumer, "_MAX_COUNTED_CODES", 2)
    repository.grace_seconds = 0
    repository.counted = {EventId("epoch", 1)}  # by a process that was killed before it acknowledged the event
    async with running(source, repository, clock) as consumer:
        for number, code in enumerate(["cat", "dog", "too many"], 1):
            delivery = source.send(*accesses(number, code=code))
            await until(lambda: delivery.is_acknowledged)  # noqa: B023 (awaited at once)
        assert consumer.counted_codes == {"cat", "dog"}


# ---- delayed acknowledgement


async def test_a_batch_is_acknowledged_after_the_grace_period(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    async with running(source, repository, clock):
        delivery = source.send(*accesses(1))
        await until(lambda: repository.batch_sizes == [1])
        clock.seconds += 2.9
        await let_tasks_run()
        assert not delivery.is_acknowledged
        clock.seconds += 0.2
        await until(lambda: delivery.is_acknowledged)
        assert repository.batch_sizes == [1]


async def test_a_batch_is_recorded_again_until_it_is_replicated(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    repository.replicates = False
    async with running(source, repository, clock):
        delivery = source.send(*accesses(1))
        await until(lambda: repository.batch_sizes == [1])
        clock.seconds += 4
        await until(lambda: repository.batch_sizes == [1, 1])
        repository.replicates = True
        clock.seconds += 4
        await until(lambda: repository.batch_sizes == [1, 1, 1])
        await let_tasks_run()
        assert not delivery.is_acknowledged, "the grace period begins when the batch is replicated"
        clock.seconds += 4
        await until(lambda: delivery.is_acknowledged)


async def test_unacknowledged_batches_are_recorded_again_immediately_after_a_failover(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    async with running(source, repository, clock):
        delivery = source.send(*accesses(1, 2))
        await until(lambda: repository.batch_sizes == [2])
        repository.generation, repository.counted = 2, set()  # the new master does not have the latest counts
        await until(lambda: repository.counted == {EventId("epoch", 1), EventId("epoch", 2)})
        await let_tasks_run()
        assert not delivery.is_acknowledged
        clock.seconds += 4
        await until(lambda: delivery.is_acknowledged)
        assert repository.batch_sizes == [2, 2]


async def test_small_batches_are_merged_when_they_are_recorded_again(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    async with running(source, repository, clock):
        for number in range(20):
            source.send(*accesses(number))
            await until(lambda: len(repository.counted) == number + 1)  # noqa: B023 (awaited at once)
        repository.generation = 2
        clock.seconds += 4
        await until(lambda: repository.batch_sizes[20:] == [20])


async def test_a_batch_that_is_not_replicated_does_not_delay_others(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    async with running(source, repository, clock):
        replicated = source.send(*accesses(1))
        await until(lambda: repository.batch_sizes == [1])
        repository.replicates = False
        source.send(*accesses(2))
        await until(lambda: repository.batch_sizes == [1, 1])
        clock.seconds += 4
        await until(lambda: replicated.is_acknowledged)


async def test_each_batch_has_its_own_grace_period(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    async with running(source, repository, clock):
        older = source.send(*accesses(1))
        await until(lambda: repository.batch_sizes == [1])
        clock.seconds += 2
        newer = source.send(*accesses(2))
        await until(lambda: repository.batch_sizes == [1, 1])
        clock.seconds += 2
        await until(lambda: older.is_acknowledged)
        await let_tasks_run()
        assert not newer.is_acknowledged
        clock.seconds += 2
        await until(lambda: newer.is_acknowledged)


async def test_a_batch_is_acknowledged_only_if_the_store_answers_after_the_grace_period(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running(source, repository, clock):
        delivery = source.send(*accesses(1))
        await until(lambda: repository.batch_sizes == [1])
        pings, may_answer = 0, asyncio.Semaphore(0)

        async def ping() -> None:
            nonlocal pings
            pings += 1
            await may_answer.acquire()

        monkeypatch.setattr(repository, "ping", ping)
        await until(lambda: pings == 1)
        clock.seconds += 4  # the grace period ends after the first ping was sent
        may_answer.release()
        await until(lambda: pings == 2)
        assert not delivery.is_acknowledged
        may_answer.release()
        await until(lambda: delivery.is_acknowledged)


# ---- outages of the store


async def test_events_are_redelivered_and_counted_after_an_outage_of_the_store(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(analytics_consumer, "_MAX_PING_SECONDS", 0.001)
    repository.grace_seconds = 0
    async with running(source, repository, clock) as consumer:
        await until(lambda: source.is_open)
        assert consumer.is_store_available
        repository.is_unavailable = True
        delivery = source.send(*accesses(1))
        await until(lambda: source.times_left == 1)
        pings = repository.pings
        await until(lambda: repository.pings >= pings + 10)
        await until(lambda: not consumer.is_store_available)
        assert (source.times_left, source.is_open, len(repository.batch_sizes)) == (1, False, 1)
        repository.is_unavailable = False
        await until(lambda: delivery.is_acknowledged)
        assert repository.batch_sizes == [1, 1]
        assert consumer.is_store_available


async def test_counting_resumes_after_every_outage(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock
) -> None:
    repository.grace_seconds = 0
    async with running(source, repository, clock):
        for outage in range(1, 4):
            await until(lambda: source.is_open)
            repository.is_unavailable = True
            delivery = source.send(*accesses(outage))
            await until(lambda: source.times_left == outage)  # noqa: B023 (awaited at once)
            repository.is_unavailable = False
            await until(lambda: delivery.is_acknowledged)  # noqa: B023


async def test_the_delay_between_retries_grows_while_the_store_rejects_batches(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(analytics_consumer, "_FIRST_RETRY_SECONDS", 0.1)
    delays: list[float] = []
    sleep = asyncio.sleep

    async def record_delay(seconds: float) -> None:
        if seconds:
            delays.append(seconds)
        await sleep(0)

    monkeypatch.setattr(asyncio, "sleep", record_delay)
    repository.grace_seconds, repository.rejects_batches = 0, True
    async with running(source, repository, clock):
        delivery = source.send(*accesses(1))
        await until(lambda: len(delays) == 12)
        assert_backoff(delays, [0.1 * 2**attempt for attempt in range(9)] + [30.0, 30.0, 30.0])
        repository.rejects_batches = False
        await until(lambda: delivery.is_acknowledged)
        repository.rejects_batches = True
        del delays[:]
        source.send(*accesses(2))
        await until(lambda: delays)
        assert_backoff(delays[:1], [0.1])


async def test_the_delay_between_retries_grows_while_the_store_crashes_repeatedly(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock, caplog: pytest.LogCaptureFixture
) -> None:
    def delays() -> list[float]:
        return [vars(record)["pause_seconds"] for record in caplog.records if record.msg == "counting_paused"]

    async def crash() -> None:
        times = source.times_left
        repository.is_unavailable = True
        await until(lambda: source.times_left == times + 1)
        repository.is_unavailable = False

    async with running(source, repository, clock):
        delivery = source.send(*accesses(1))
        for _ in range(4):
            batches = len(repository.batch_sizes)
            await until(lambda: len(repository.batch_sizes) > batches)  # noqa: B023 (awaited at once)
            await crash()
        batches = len(repository.batch_sizes)
        await until(lambda: len(repository.batch_sizes) > batches)
        assert_backoff(delays(), [0.001 * 2**attempt for attempt in range(4)])
        clock.seconds += 4
        await until(lambda: delivery.is_acknowledged)
        source.send(*accesses(2))
        await until(lambda: len(repository.batch_sizes) > batches + 1)
        await crash()
        await until(lambda: len(delays()) == 5)
        assert_backoff(delays()[4:], [0.001])


def assert_backoff(delays: Sequence[float], expected: Sequence[float]) -> None:
    """Check that each delay is between half of the expected value and the expected value."""
    assert len(delays) == len(expected)
    assert all(limit / 2 <= delay <= limit for delay, limit in zip(delays, expected, strict=True)), delays


# ---- stopping


@pytest.mark.parametrize("error", [None, StoreUnavailable("unavailable")])
async def test_events_are_not_acknowledged_if_the_consumer_stops_while_counting_them(
    source: FakeSource, repository: FakeRepository, clock: MonotonicClock, error: Exception | None
) -> None:
    """This must work even if the cancelled call raises another error, for example because the connection was lost."""
    repository.may_continue, repository.error_when_cancelled = asyncio.Event(), error
    tasks_before = asyncio.all_tasks()
    async with running(source, repository, clock):
        delivery = source.send(*accesses(1))
        await until(lambda: repository.running_calls)
    assert not delivery.is_acknowledged
    assert (source.times_left, repository.running_calls) == (1, 0)
    assert asyncio.all_tasks() == tasks_before


async def test_an_unexpected_error_of_the_source_stops_the_consumer(
    repository: FakeRepository, clock: MonotonicClock
) -> None:
    class BrokenSource(FakeSource):
        async def _deliver(self) -> AsyncIterator[FakeDelivery]:
            async for delivery in super()._deliver():
                yield delivery
                raise RuntimeError("a defect")

    source = BrokenSource()
    source.send(*accesses(1))
    consumer = AccessConsumer(
        cast(EventSource, source), cast(AnalyticsRepository, repository), READER, lambda: NOW, clock
    )
    with pytest.raises(ExceptionGroup):
        await asyncio.wait_for(consumer.run(), 5)
