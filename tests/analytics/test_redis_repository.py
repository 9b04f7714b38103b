"""Counts in Redis: replication, failover, the function library, and when data is deleted.

test_repository*.py test the counts themselves.
"""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
import pytest

from tests.analytics.accesses import access
from tests.local_servers.redis import Redis, RedisSentinel
from urlshortener.analytics.access_record import Access, day_number, to_microseconds
from urlshortener.analytics.redis.connection import RedisClient, RedisServer, Sentinels, parse_info
from urlshortener.analytics.redis.repository import LIBRARY, RedisAnalytics
from urlshortener.analytics.repository import RecordResult
from urlshortener.errors import StoreUnavailable
from urlshortener.events.event import EventId

NOW = datetime.now(UTC).replace(microsecond=123456)
DAY = timedelta(days=1)
RETENTION = timedelta(days=400)
BLOCK = 65_536

OpenRepository = Callable[..., RedisAnalytics]


@pytest.fixture
async def open_repository() -> AsyncIterator[OpenRepository]:
    """Opens repositories, and closes them after the test."""
    opened_repositories: list[RedisAnalytics] = []

    def open_one(address: RedisServer | Sentinels) -> RedisAnalytics:
        opened_repositories.append(RedisAnalytics(RedisClient(address), retention=RETENTION))
        return opened_repositories[-1]

    yield open_one
    for store in opened_repositories:
        await store.close()


def address_of(server: Redis, database: int = 0) -> RedisServer:
    return RedisServer(server.host, server.port, server.password, database=database)


def sentinels_of(group: RedisSentinel) -> Sentinels:
    return Sentinels(group.hosts, group.master_name, group.password)


def event(seq: int, code: str = "cat", when: datetime = NOW, epoch: str = "epoch", visitor: str = "v") -> Access:
    return access(EventId(epoch, seq), code, when, visitor=visitor)


async def record_until_counted(store: RedisAnalytics, batch: Sequence[Access], within_seconds: float) -> RecordResult:
    """Repeat the batch until it is recorded, like the consumer does."""
    end = time.monotonic() + within_seconds
    while True:
        with contextlib.suppress(StoreUnavailable):
            return await store.record(batch)
        assert time.monotonic() < end, f"not counted within {within_seconds} s"
        await asyncio.sleep(0.01)


async def accesses(store: RedisAnalytics, code: str = "cat") -> int:
    stats = await store.get(code)
    return stats.access_count if stats else 0


class CuttingProxy:
    """A proxy that closes a connection to Redis after it has forwarded a given number of bytes of the replies."""

    def __init__(self, server: Redis) -> None:
        self._to = server
        self.bytes_until_cut: int | None = None  # None: never
        self.was_cut = False

    async def __aenter__(self) -> "CuttingProxy":
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_server, to_server = await asyncio.open_connection(self._to.host, self._to.port)
        forwarding = asyncio.create_task(self._forward(reader, to_server, cut=False))
        await self._forward(from_server, writer, cut=True)
        await forwarding

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, cut: bool) -> None:
        with contextlib.suppress(ConnectionError):
            while data := await reader.read(65_536):
                if cut and self.bytes_until_cut is not None:
                    data, left = data[: self.bytes_until_cut], self.bytes_until_cut - len(data)
                    self.bytes_until_cut = left if left > 0 else None
                    if left <= 0:
                        self.was_cut = True
                        writer.write(data)
                        break
                writer.write(data)
        writer.close()


# ---- every event is counted once


@pytest.mark.parametrize(
    ("known", "answer_bytes"),
    [
        ([], len(b"*1\r\n:0\r\n:0\r\n")),
        ([0], len(b"*3\r\n*4\r\n$5\r\nepoch\r\n:0\r\n:0\r\n$1\r\n-\r\n*0\r\n*0\r\n:0\r\n*1\r\n:0\r\n:0\r\n")),
    ],
    ids=["the whole batch is new", "a part is known"],
)
async def test_a_batch_is_counted_once_if_the_reply_is_cut_off_at_any_byte(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int, known: list[int], answer_bytes: int
) -> None:
    async with CuttingProxy(redis_server) as proxy:
        store = open_repository(RedisServer("127.0.0.1", proxy.port, redis_server.password, database=redis_database))
        await store.record([event(0)])
        for cut_after in range(1, answer_bytes + 1):
            batch = [event(seq) for seq in (*known, 10 + cut_after)]
            proxy.was_cut, proxy.bytes_until_cut = False, cut_after
            with pytest.raises(StoreUnavailable):
                await store.record(batch)
                await store.ping()  # if the connection was closed after the last byte of the reply, the next call fails
            assert proxy.was_cut
            await store.record(batch)
            assert (await store.record(batch)).counted == 0
            assert await accesses(store) == 1 + cut_after


async def test_no_event_is_lost_or_counted_twice_when_redis_is_killed(
    open_repository: OpenRepository, own_redis: Redis
) -> None:
    store = open_repository(address_of(own_redis))
    own_redis.ask("CONFIG", "SET", "appendfsync", "always")
    batches = [[event(first + n, code=f"c{n % 7}") for n in range(50)] for first in range(0, 5000, 50)]
    failures = 0

    async def record_all() -> None:
        nonlocal failures
        for batch in batches:
            while True:
                try:
                    await store.record(batch)
                except StoreUnavailable:
                    failures += 1
                else:
                    break

    recording = asyncio.create_task(record_all())
    while await accesses(store, "c0") < 100:
        assert not recording.done()
    await asyncio.to_thread(own_redis.kill)
    await asyncio.to_thread(own_redis.start)
    await asyncio.wait_for(recording, 20)
    assert failures > 0
    assert store.generation == 1
    assert sum(stats.access_count for stats in (await store.top(100, 0)).items) == 5000
    assert [(await store.record(batch)).counted for batch in batches] == [0] * len(batches)


async def test_events_are_recorded_again_if_a_failover_lost_them(
    open_repository: OpenRepository, own_redis: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = open_repository(address_of(own_redis))
    await store.record([event(0)])
    count = store._count

    async def count_and_fail_over(packed: bytes) -> Any:
        answer, *rest = await count(packed)
        if len(answer) > 1:  # the reply lists known events
            own_redis.ask("FLUSHALL")
            own_redis.kill()
            own_redis.start()
            with contextlib.suppress(StoreUnavailable):
                await store.ping()  # this call detects the failover before `record` continues
        return answer, *rest

    monkeypatch.setattr(store, "_count", count_and_fail_over)
    recorded = await store.record([event(0), event(1)])
    assert (recorded.counted, recorded.duplicates) == (1, 1)
    assert recorded.generation < store.generation, "so that the consumer records both again"
    monkeypatch.undo()
    assert (await store.record([event(0), event(1)])).counted == 1
    assert await accesses(store) == 2


async def until_replicated(store: RedisAnalytics, batch: list[Access]) -> None:
    """Record the batch until it is replicated. On a busy machine, this can take longer than one WAIT command."""
    end = time.monotonic() + 10
    while not (await store.record(batch)).replicated:
        assert time.monotonic() < end, "not replicated within 10 s"


async def test_counts_are_exact_after_a_failover(
    open_repository: OpenRepository, own_redis_sentinel: RedisSentinel
) -> None:
    group = own_redis_sentinel
    store = open_repository(sentinels_of(group))
    before = [event(n) for n in range(300)]
    assert (await store.record(before)).counted == 300
    await until_replicated(store, before)
    await asyncio.to_thread(group.master().kill)
    after = [event(n) for n in range(300, 400)]
    recorded = await record_until_counted(store, after, within_seconds=5)
    assert recorded.generation == store.generation == 1
    assert (await store.record(before)).counted == 0, "replicated events are known to the new master"
    await store.record(after)
    assert await accesses(store) == 400


async def test_a_failover_is_noticed_while_the_former_master_still_accepts_writes(
    open_repository: OpenRepository, own_redis_sentinel: RedisSentinel
) -> None:
    group = own_redis_sentinel
    store = open_repository(sentinels_of(group))
    await until_replicated(store, [event(0)])
    await asyncio.gather(*(accesses(store) for _ in range(4)))  # leaves idle connections to the former master
    promoted, _ = group.replicas()  # the other replica misses the failover
    promoted.ask("REPLICAOF", "NO", "ONE")
    for sentinel in group.sentinels:
        sentinel.ask("SENTINEL", "REMOVE", group.master_name)
        sentinel.ask("SENTINEL", "MONITOR", group.master_name, promoted.host, str(promoted.port), "2")
    lost = await store.record([event(1)])
    await store.ping()
    assert lost.generation < store.generation, "so that the consumer records the event again"
    assert await asyncio.gather(*(accesses(store) for _ in range(4))) == [1] * 4
    assert (await store.record([event(1)])).counted == 1


async def test_a_batch_without_enough_replicas_is_reported_as_not_replicated(
    open_repository: OpenRepository, own_redis_sentinel: RedisSentinel
) -> None:
    group = own_redis_sentinel
    store = open_repository(sentinels_of(group))
    await until_replicated(store, [event(0)])
    for replica in group.replicas():
        replica.pause()
    recorded = await store.record([event(1)])
    assert (recorded.counted, recorded.replicated) == (1, False)
    for member in group.members:
        member.resume()
    await until_replicated(store, [event(1)])  # WAIT also works if the batch has only duplicates
    assert await accesses(store) == 2


async def test_a_redis_without_replicas_is_logged_once(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int, caplog: pytest.LogCaptureFixture
) -> None:
    store = open_repository(address_of(redis_server, redis_database))
    assert (await store.record([event(0)])).replicated
    assert (await store.record([event(1)])).replicated
    assert caplog.text.count("counts_on_one_disk") == 1


# ---- the function library


async def test_the_store_is_unavailable_if_the_library_is_missing_after_loading_it(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def load_into_previous_master(connection: RedisClient, library: str) -> None:
        """Do nothing, as if another server had become master in the meantime."""

    monkeypatch.setattr(RedisClient, "load_library", load_into_previous_master)
    monkeypatch.setattr("urlshortener.analytics.redis.repository._VERSION", "v0")
    store = open_repository(address_of(redis_server, redis_database))
    with pytest.raises(StoreUnavailable):
        await store.record([event(0)])
    with pytest.raises(StoreUnavailable):
        await store.top(1, 0)


async def test_a_library_is_not_replaced_by_another_of_the_same_version(
    open_repository: OpenRepository, own_redis: Redis
) -> None:
    """Otherwise, two releases whose library differs only in comments would replace each other's library repeatedly."""

    def loaded_code() -> object:
        return own_redis.ask("FUNCTION", "LIST", "WITHCODE")[0]["library_code"]

    other_release = f"{LIBRARY}\n-- another comment"
    own_redis.ask("FUNCTION", "LOAD", other_release)
    repository = open_repository(address_of(own_redis))
    assert (await repository.record([event(0)])).counted == 1
    assert loaded_code() == other_release
    await repository._client.load_library(LIBRARY)  # a second process may also load the library because it was missing
    assert loaded_code() == other_release


async def test_two_versions_of_the_library_can_be_used_at_the_same_time(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int
) -> None:
    store = open_repository(address_of(redis_server, redis_database))
    await store.record([event(0)])
    newer = LIBRARY.replace("_v6", "_v9")
    redis_server.ask("FUNCTION", "LOAD", "REPLACE", newer)
    assert (await store.record([event(0), event(1)])).duplicates == 1
    both = redis_server.ask("FUNCTION", "LIST", "LIBRARYNAME", "shortener_counting_v*")
    assert len(both) == 2
    redis_server.ask("FUNCTION", "DELETE", "shortener_counting_v9")


async def test_the_library_is_loaded_again_if_the_server_lost_it(
    open_repository: OpenRepository, own_redis: Redis
) -> None:
    store = open_repository(address_of(own_redis))
    await store.record([event(0)])
    own_redis.ask("FUNCTION", "FLUSH")
    assert (await store.top(10, 0)).total == 1
    own_redis.ask("FUNCTION", "FLUSH")
    assert await store.record([event(0), event(1)]) == RecordResult(1, 1)


# The format is described in functions/batch.lua.
VALID_BATCH: list[Any] = [
    [["epoch", 0, 7, 7]],
    ["foreign"],
    [["1:2", "1:2", ["request"]]],
    [[9, 0, "", {"1DE": 1}, "cat", 1, 0, 1, ",visitor", {"1DE": 1}]],
    [["epoch", "host", 7, 0, 1, 7]],
    [600, 1000],
]


def with_element(number: int, part: object) -> list[object]:
    return [*VALID_BATCH[:number], part, *VALID_BATCH[number + 1 :]]


@pytest.mark.parametrize(
    "batch",
    [
        "no batch",
        VALID_BATCH[:5],
        with_element(0, "epoch"),
        with_element(0, [["", 0, 7, 7]]),
        with_element(0, [["epoch", -1, 7, 7]]),
        with_element(0, [["epoch", 2**32, 7, 7]]),
        with_element(0, [["epoch", 0, 7]]),
        with_element(0, [["epoch", 0, 7, 6]]),
        with_element(0, [["epoch", 0, 7, 7], ["epoch", 1, 0.5, 7]]),
        with_element(0, [["epoch", 0, 7, BLOCK]]),
        with_element(1, [""]),
        with_element(1, [5]),
        with_element(2, [["1:2", "1:2"]]),
        with_element(2, [["1:2", "1:2", ["request", ""]]]),
        with_element(2, [["1:2", "1:2", [5]]]),
        with_element(2, [["1:2", "", ["request"]]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1]]),
        with_element(3, [[9, -1, "", {}]]),
        with_element(3, [[9, 0, "", "1DE"]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, ""]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "", "1DE"]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "", {"": 1}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "", {"1DE": -1}]]),
        with_element(3, [[-9, 0, "", {}, "cat", 1, 0, 1, ""]]),
        with_element(3, [[9, 0, "", {}, "", 1, 0, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", "one", 0, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1.5, 0, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, -1, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 2**52, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "visitor", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, 5, {}]]),
        with_element(3, [[9, 0, {}, {}]]),
        with_element(4, ["far"]),
        with_element(4, [["epoch", "host", 7, 2, 1, 7]]),
        with_element(5, [600]),
        with_element(5, [600, -1]),
    ],
)
async def test_an_invalid_batch_changes_nothing(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int, batch: object
) -> None:
    store = open_repository(address_of(redis_server, redis_database))
    await store.record([])
    connection = RedisClient(address_of(redis_server, redis_database))
    packed = msgspec.msgpack.encode(batch)
    try:
        with pytest.raises(StoreUnavailable):
            await connection.read(("FCALL", "shortener_count_v6", 0, packed))
        assert await connection.read(("DBSIZE",)) == [1], "the only key is the counter that every batch increases"
        good = ("FCALL", "shortener_count_v6", 0, msgspec.msgpack.encode(VALID_BATCH))
        known = [[b"epoch", 7, 7, b"\x01"], [b"foreign"], [b"request"]]
        assert await connection.read(good, good) == [[0], known]
    finally:
        await connection.close()


async def test_request_ids_are_stored_for_the_window(store: RedisAnalytics, client: RedisClient) -> None:
    await store.record([access(EventId("epoch", n), "cat", NOW, request_id=f"r{n}") for n in range(1000)])
    (keys,) = await client.read(("KEYS", "us:x:*"))
    assert len(keys) == 64 + 1, "64 small sets and a counter"
    assert all(590 < left <= 600 for left in await client.read(*(("TTL", key) for key in keys)))


# ---- what is stored, and for how long


@pytest.fixture
async def client(redis_server: Redis, redis_database: int) -> AsyncIterator[RedisClient]:
    connection = RedisClient(address_of(redis_server, redis_database))
    yield connection
    await connection.close()


@pytest.fixture
def store(open_repository: OpenRepository, redis_server: Redis, redis_database: int) -> RedisAnalytics:
    return open_repository(address_of(redis_server, redis_database))


async def test_the_bitmap_of_a_full_block_is_deleted(store: RedisAnalytics, client: RedisClient) -> None:
    for first in range(0, BLOCK, 8192):
        await store.record([event(n) for n in range(first, first + 8192)])
    assert await client.read(("EXISTS", "us:b:epoch:0"), ("HGET", "us:e:epoch", "0")) == [0, b"full"]
    assert await store.record([event(0), event(BLOCK - 1), event(BLOCK)]) == RecordResult(1, 2)
    assert await accesses(store) == BLOCK + 1


async def test_all_blocks_of_an_epoch_are_kept_for_14_days_after_its_last_event(
    store: RedisAnalytics, client: RedisClient
) -> None:
    keys = ("us:e:epoch", "us:b:epoch:0", "us:b:epoch:3")
    await store.record([event(0), event(3 * BLOCK)])
    await client.read(*(("EXPIRE", key, 60) for key in keys))
    await store.record([event(3 * BLOCK + 1)])
    assert all(14 * 86400 <= left <= 14 * 86400 + 3600 for left in await client.read(*(("TTL", key) for key in keys)))


async def test_the_id_of_another_publisher_is_remembered_for_a_day(store: RedisAnalytics, client: RedisClient) -> None:
    event = access("a-foreign-id", "cat", NOW)
    assert await store.record([event, event]) == RecordResult(1, 1)
    (left,) = await client.read(("TTL", "us:i:a-foreign-id"))
    assert 86_390 <= left <= 86_400


async def test_quarter_hours_of_the_previous_version_can_be_read(store: RedisAnalytics, client: RedisClient) -> None:
    now = to_microseconds(NOW) // 900_000_000
    day = now // 96 - 40
    record = msgspec.msgpack.encode([7, to_microseconds(NOW), 0, 0, now, 2, 0, 0, ""])
    await client.read(
        ("SET", "us:r:cat", record),
        ("HSET", f"us:q:cat:{day // 32}", day % 32, msgspec.msgpack.encode({1: 2, 49: 3})),
    )
    expected = {96 * day: 2, 96 * day + 48: 3, now: 2}
    assert await store.earlier_quarter_hours("cat", range(96 * day, now + 1)) == expected
    await store.record([event(0)])
    assert await store.earlier_quarter_hours("cat", range(96 * day, now + 1)) == expected, "new clicks are in records"
    assert await accesses(store) == 8


async def test_a_closed_day_keeps_only_the_number_of_its_visitors(store: RedisAnalytics, client: RedisClient) -> None:
    now = datetime.now(UTC)  # Redis uses its own clock, and midnight may have passed since NOW
    first = now - 30 * DAY
    for day in range(31):
        await store.record([event(3 * day + n, when=first + day * DAY, visitor=f"v{n}") for n in range(3)])
    stats = await store.get("cat")
    assert stats is not None
    assert stats.visitors == 31 * 3
    (record,) = await client.read(("GET", "us:r:cat"))
    assert len(msgspec.msgpack.decode(record)) == 9 + 2 * 8, "nine days are open"
    (sketches,) = await client.read(("KEYS", "us:v:*"))
    assert all(0 < left <= 10 * 86_400 for left in await client.read(*(("TTL", key) for key in sketches)))


async def test_clean_up_deletes_the_visitors_of_links_that_are_no_longer_followed(
    store: RedisAnalytics, client: RedisClient
) -> None:
    now = datetime.now(UTC)  # Redis uses its own clock, and midnight may have passed since NOW
    codes = {"today": 0, "open": 8, "over": 9, "long over": 100}
    for number, (code, days) in enumerate(codes.items()):
        await store.record([event(number, code=code, when=now - days * DAY, visitor="ann")])
    await store.clean_up(now)
    records = await client.read(*(("GET", f"us:r:{code}") for code in codes))
    assert [bool(_listed_visitors(record)) for record in records] == [True, True, False, False]
    await store.record([event(9, code="over", when=now - 9 * DAY, visitor="bob")])
    assert [of_code.visitors for of_code in (await store.top(10, 0)).items] == [1, 1, 1, 1]


async def test_an_evicted_record_does_not_affect_other_links(store: RedisAnalytics, client: RedisClient) -> None:
    await store.record([event(0, code="cat"), event(1, code="dog")])
    await client.read(("DEL", "us:r:cat"))
    await store.clean_up(NOW)
    assert [link.code for link in (await store.top(10, 0)).items] == ["dog"]


async def test_repeated_clean_up_reaches_all_links(store: RedisAnalytics, client: RedisClient) -> None:
    count, old = 25_000, NOW - 9 * DAY  # more links than one call checks
    for first in range(0, count, 5000):
        await store.record([event(n, code=f"c{n}", when=old) for n in range(first, first + 5000)])
    for _ in range(4):
        await store.clean_up(NOW)
    records = await client.read(("MGET", *(f"us:r:c{n}" for n in range(count))))
    assert not any(map(_listed_visitors, records[0]))


def _listed_visitors(record: bytes) -> str:
    """The field LISTED of a Record, see functions/layout.lua."""
    visitors: str = msgspec.msgpack.decode(record)[8]
    return visitors


async def test_returning_visitors_are_counted_once_a_day(store: RedisAnalytics) -> None:
    """The test alternates between two days, so that visitors are also added to a day that is not the latest."""
    for seq in range(180):
        when, visitor = NOW - (seq % 2) * DAY, seq // 2 % 30
        await store.record([event(seq, when=when, visitor=f"v{visitor}")])
        stats = await store.get("cat")
        assert stats is not None
        met = {(n % 2, n // 2 % 30) for n in range(seq + 1)}
        assert stats.visitors == len(met)


async def test_an_event_from_the_future_does_not_close_the_current_day(store: RedisAnalytics) -> None:
    await store.record([event(0, visitor="early")])
    await store.record([event(1, when=NOW + 90 * DAY)])
    await store.record([event(2, visitor="late")])
    stats = await store.get("cat")
    assert stats is not None
    assert stats.visitors == 3


@pytest.mark.parametrize("visitors", [10, 16, 17, 100, 1000, 20_000])
async def test_the_number_of_visitors_is_accurate_to_two_percent(store: RedisAnalytics, visitors: int) -> None:
    events = [event(n, visitor=f"visitor {n % visitors}") for n in range(2 * visitors)]
    for first in range(0, len(events), 2000):
        await store.record(events[first : first + 2000])
    stats = await store.get("cat")
    assert stats is not None
    assert abs(stats.visitors - visitors) <= 0.02 * visitors


async def test_a_link_takes_less_than_350_bytes(store: RedisAnalytics, client: RedisClient) -> None:
    async def used_bytes() -> int:
        (text,) = await client.read(("INFO", "memory"))
        return int(text.partition(b"used_memory_dataset:")[2].split()[0])

    await store.record([event(0, code="warm")])
    before = await used_bytes()
    codes = 2000
    for repetition in range(2):
        for first in range(0, codes, 500):
            numbers = range(repetition * codes + first, repetition * codes + first + 500)
            await store.record([event(n, code=f"c{n % codes:07}", visitor=f"v{n}") for n in numbers])
    assert (await used_bytes() - before) / codes < 350


async def test_breakdowns_are_paused_before_redis_is_full(store: RedisAnalytics, client: RedisClient) -> None:
    """A full Redis refuses every write. So if it is nearly full, clicks are only added to totals, not to breakdowns."""
    today = day_number(NOW)

    async def devices_after(seq: int, share: float) -> int:
        """Record a click while this share of the memory is used. Return how many clicks were counted by device."""
        (memory,) = await client.read(("INFO", "memory"))
        await client.read(("CONFIG", "SET", "maxmemory", int(int(parse_info(memory)["used_memory"]) / share)))
        await store.clean_up(NOW)
        await store.record([access(EventId("epoch", seq), "cat", NOW)])
        return (await store.days("cat", today, today))[today].get("4other", 0)

    try:
        assert [await devices_after(seq, share) for seq, share in enumerate((0.5, 0.89, 0.97, 0.5))] == [1, 1, 0, 1]
        (memory,) = await client.read(("INFO", "memory"))
        await client.read(("CONFIG", "SET", "maxmemory", int(parse_info(memory)["used_memory"]) // 2))
        with contextlib.suppress(StoreUnavailable):  # Redis refuses writes except those that free memory
            await store.clean_up(NOW)
        assert "4other" not in (await store.days("cat", today, today))[today]
    finally:
        await client.read(("CONFIG", "SET", "maxmemory", 0))
    stats = await store.get("cat")
    assert stats is not None
    assert stats.access_count == 4


async def test_no_key_of_a_deleted_link_remains(store: RedisAnalytics, client: RedisClient) -> None:
    visitors = [
        event(n, when=NOW - day * DAY, visitor=f"v{n}") for day in range(8) for n in range(day * 20, day * 20 + 20)
    ]
    await store.record(visitors)
    await client.read(*(("HSET", f"us:q:cat:{(day_number(NOW) - back) // 32}", 1, "") for back in (0, 40, 390)))
    assert len((await client.read(("KEYS", "us:*:cat*")))[0]) > 10
    await store.delete(["cat"])
    assert await client.read(("KEYS", "us:*:cat*"), ("ZCARD", "us:top")) == [[], 0]
