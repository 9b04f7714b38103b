"""Redis counts every event once, despite lost replies, restarts and failovers."""

import asyncio
import contextlib
import time
from collections.abc import Sequence
from typing import Any

import pytest

from tests.analytics.redis_stores import OpenRepository, accesses, address_of, event
from tests.local_servers.redis import Redis, RedisSentinel
from urlshortener.analytics.access_record import Access
from urlshortener.analytics.redis.connection import RedisServer, Sentinels
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import RecordResult
from urlshortener.errors import StoreUnavailable

pytestmark = pytest.mark.slow


def sentinels_of(group: RedisSentinel) -> Sentinels:
    return Sentinels(group.hosts, group.master_name, group.password)


async def record_until_counted(store: RedisAnalytics, batch: Sequence[Access], within_seconds: float) -> RecordResult:
    """Repeat the batch until it is recorded, like the consumer does."""
    end = time.monotonic() + within_seconds
    while True:
        with contextlib.suppress(StoreUnavailable):
            return await store.record(batch)
        assert time.monotonic() < end, f"not counted within {within_seconds} s"
        await asyncio.sleep(0.01)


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
