"""Detection of gaps: events whose numbers were assigned but which were not counted. Tested with every back end."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from itertools import count
from random import Random

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.analytics.accesses import DAY, NOON, event
from tests.local_servers.redis import Redis
from urlshortener.analytics.access_record import Access
from urlshortener.analytics.gaps import EpochProgress, EpochUpdate
from urlshortener.analytics.redis.connection import RedisClient, RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository, Gap
from urlshortener.analytics.sqlite.progress import read_epochs
from urlshortener.events.event import Progress

NOW = timedelta(0)
HOUR = timedelta(hours=1)


async def record(
    stats: AnalyticsRepository,
    numbers: Sequence[int],
    highest_seq: int | None = None,
    *,
    is_last: bool = False,
    epoch: str = "epoch",
    hour: int = 0,
) -> None:
    """Record events with these numbers. `highest_seq` is the highest number that the publisher has assigned so far."""
    batch: list[Access] = [event(seq, epoch=epoch, at=NOON + hour * HOUR) for seq in numbers]
    progress = Progress(epoch, "pod-1", max(numbers) if highest_seq is None else highest_seq, is_last)
    await stats.record(batch, [progress])


async def missing(stats: AnalyticsRepository, older_than: timedelta = NOW) -> list[tuple[str, int, int]]:
    """Return the gaps: epoch, hours after NOON, and number of missing events."""
    gaps: Sequence[Gap] = await stats.find_gaps(older_than)
    assert all(gap.host == "pod-1" for gap in gaps)
    return sorted((gap.epoch, (gap.hour - NOON) // HOUR, gap.missing) for gap in gaps)


async def epochs(stats: AnalyticsRepository) -> dict[str, EpochProgress]:
    if isinstance(stats, RedisAnalytics):
        return (await stats._epochs())[0]
    return await stats._read(read_epochs)  # type: ignore[attr-defined, no-any-return]


async def test_consecutive_events_have_no_gap(stats: AnalyticsRepository) -> None:
    await record(stats, range(100))
    await record(stats, range(50, 200))
    assert await missing(stats) == []


async def test_skipped_events_are_a_gap_until_they_are_counted(stats: AnalyticsRepository) -> None:
    await record(stats, range(10))
    await record(stats, range(20, 30))
    assert await missing(stats) == [("epoch", 0, 10)]
    await record(stats, range(10, 20))
    assert await missing(stats) == []


async def test_recent_events_are_not_missing_yet(stats: AnalyticsRepository) -> None:
    await record(stats, range(10), highest_seq=99)
    assert await missing(stats, timedelta(seconds=60)) == []
    assert await missing(stats) == [("epoch", 0, 90)]


async def test_a_gap_has_the_hour_of_the_next_event(stats: AnalyticsRepository) -> None:
    await record(stats, range(10), hour=0)
    await record(stats, range(15, 20), hour=1)
    await record(stats, range(30, 40), hour=3)
    await record(stats, [], highest_seq=44, is_last=True)
    assert await missing(stats) == [("epoch", 1, 5), ("epoch", 3, 15)]


async def test_the_progress_of_a_complete_epoch_is_deleted(stats: AnalyticsRepository) -> None:
    await record(stats, range(10), highest_seq=19, epoch="incomplete")
    await record(stats, [], highest_seq=19, is_last=True, epoch="incomplete")
    await record(stats, range(10), is_last=True, epoch="complete")
    await record(stats, range(10), epoch="running")
    await stats.clean_up(NOON + DAY)
    assert (await epochs(stats)).keys() == {"incomplete", "running"}
    assert await missing(stats) == [("incomplete", 0, 10)]
    await record(stats, range(10, 20), highest_seq=19, epoch="incomplete")
    await stats.clean_up(NOON + DAY)
    assert (await epochs(stats)).keys() == {"running"}
    await record(stats, [], highest_seq=9, is_last=True, epoch="running")
    await stats.clean_up(NOON + DAY)
    assert (await epochs(stats), await missing(stats)) == ({}, [])


async def test_a_redelivery_after_the_end_of_an_epoch_is_not_a_gap(stats: AnalyticsRepository) -> None:
    await record(stats, range(10), is_last=True)
    await stats.clean_up(NOON + DAY)
    await record(stats, range(5), highest_seq=7)
    assert await missing(stats) == []


async def test_the_numbers_of_complete_hours_are_not_checked_again(stats: AnalyticsRepository) -> None:
    for hour in range(20):
        await record(stats, range(10 * hour, 10 * hour + 10), hour=hour)
        await stats.clean_up(NOON + DAY)
    (progress,) = (await epochs(stats)).values()
    assert progress.counted_below == 200
    assert [highest_seq for _, highest_seq in progress.hours] == [199]
    await record(stats, range(205, 210), hour=20)
    assert await missing(stats) == [("epoch", 20, 5)]


async def test_single_missing_events_are_found_at_all_block_boundaries(stats: AnalyticsRepository) -> None:
    lost = {0, 4095, 4096, 65_535, 65_536, 70_000, 139_999}
    numbers = [number for number in range(140_000) if number not in lost]
    for first in range(0, len(numbers), 10_000):
        await record(stats, numbers[first : first + 10_000], 139_999)
    assert await missing(stats) == [("epoch", 0, len(lost))]
    await record(stats, sorted(lost - {70_000}))
    assert await missing(stats) == [("epoch", 0, 1)]


async def test_there_are_no_gaps_if_the_publisher_does_not_send_its_highest_number(stats: AnalyticsRepository) -> None:
    await stats.record([event(7), event(99, epoch="two"), event("foreign")])
    assert await missing(stats) == []


async def test_the_largest_sequence_number_can_be_checked(stats: AnalyticsRepository) -> None:
    await record(stats, range(10), highest_seq=2**48 - 1)
    assert await missing(stats) == [("epoch", 0, 2**48 - 10)]


async def test_gaps_are_immediately_visible_to_other_processes(stats: AnalyticsRepository) -> None:
    await record(stats, range(10), highest_seq=19)
    if isinstance(stats, RedisAnalytics):
        other = RedisAnalytics(RedisClient(stats._client.address), retention=DAY)
        assert await missing(other) == [("epoch", 0, 10)]
        await other.close()
    else:
        pytest.skip("only one process may use a SQLite file")


EXAMPLE = count()


@settings(max_examples=30, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    batches=st.lists(st.lists(st.integers(0, 60), max_size=10), max_size=8),
    hours=st.lists(st.integers(0, 3), min_size=8, max_size=8),
    random=st.randoms(use_true_random=False),
)
async def test_exactly_the_numbers_that_were_not_recorded_are_missing(
    stats: AnalyticsRepository,
    batches: list[list[int]],
    hours: list[int],
    random: Random,
) -> None:
    """This is true for any order of the events, and whenever clean_up runs."""
    epoch = f"e{next(EXAMPLE)}"
    recorded: set[int] = set()
    highest_seq = -1
    for numbers, hour in zip(batches, hours, strict=False):
        highest_seq = max([highest_seq, *numbers])
        recorded.update(numbers)
        await record(stats, numbers, highest_seq, epoch=epoch, hour=hour)
        if random.random() < 0.3:
            await stats.clean_up(NOON + DAY)
        sizes = [size for name, _, size in await missing(stats) if name == epoch]
        assert sum(sizes) == highest_seq + 1 - len(recorded)


UPDATES = st.builds(
    EpochUpdate,
    st.just(""),
    st.sampled_from(["pod-1", "pod-2"]),
    st.integers(-1, 300),
    st.integers(0, 1),
    st.integers(-1, 3),
    st.integers(-1, 300),
)


@given(st.lists(st.tuples(UPDATES, st.integers(0, 200)), max_size=12))
def test_progress_can_be_packed_and_unpacked(steps: list[tuple[EpochUpdate, int]]) -> None:
    progress, now = EpochProgress("pod-1"), 1_000
    for update, seconds in steps:
        now += seconds
        progress = progress.updated(update, now)
        assert EpochProgress.unpack(progress.pack()) == progress
        assert progress.highest_seq_at(now) == progress.highest_seq
        assert progress.highest_seq_at(now - 60) <= progress.highest_seq_at(now)


def test_the_highest_number_of_a_minute_ago_is_at_most_a_minute_older() -> None:
    progress = EpochProgress("pod-1")
    for second in range(1_000, 1_500):
        progress = progress.updated(EpochUpdate("e", "pod-1", second, 0, 0, second), second)
        if second >= 1_120:
            assert second - 120 <= progress.highest_seq_at(second - 60) <= second - 60


@pytest.mark.parametrize("snapshot_age", [30, 90])
@pytest.mark.parametrize("hour", [-1, 500_000, 500_001])
async def test_the_redis_function_updates_progress_like_the_python_code(
    redis_server: Redis, redis_database: int, snapshot_age: int, hour: int
) -> None:
    address = RedisServer(redis_server.host, redis_server.port, redis_server.password, database=redis_database)
    client = RedisClient(address)
    repository = RedisAnalytics(client, retention=DAY)

    async def server_time() -> int:
        return int((await client.read(("TIME",)))[0][0])

    start = await server_time()
    progress = EpochProgress(
        "pod-1", 50, False, start - 10, 40, start - snapshot_age, 30, start - 200, 7, ((500_000, 50),)
    )
    await client.read(("HSET", "us:progress", "epoch", progress.pack()))
    at = datetime.fromtimestamp(hour * 3600, UTC)
    batch = [] if hour < 0 else [event(60, at=at)]
    await repository.record(batch, [Progress("epoch", "pod-2", 70, is_last=True)])
    update = EpochUpdate("epoch", "pod-2", 70, 1, hour, 60 if batch else -1)
    expected = [progress.updated(update, second) for second in range(start, await server_time() + 1)]
    assert (await epochs(repository))["epoch"] in expected
    await repository.close()
