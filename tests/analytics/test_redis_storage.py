"""What is stored in Redis, and for how long. test_repository*.py test the counts themselves."""

import contextlib

import msgspec

from tests.analytics.accesses import access
from tests.analytics.redis_stores import BLOCK, DAY, NOW, accesses, event
from urlshortener.analytics.access_record import day_number, to_microseconds
from urlshortener.analytics.redis.connection import RedisClient, parse_info
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import RecordResult
from urlshortener.errors import StoreUnavailable
from urlshortener.events.event import EventId


async def test_request_ids_are_stored_for_the_window(store: RedisAnalytics, client: RedisClient) -> None:
    await store.record([access(EventId("epoch", n), "cat", NOW, request_id=f"r{n}") for n in range(1000)])
    (keys,) = await client.read(("KEYS", "us:x:*"))
    assert len(keys) == 64 + 1, "64 small sets and a counter"
    assert all(590 < left <= 600 for left in await client.read(*(("TTL", key) for key in keys)))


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


async def test_an_evicted_record_does_not_affect_other_links(store: RedisAnalytics, client: RedisClient) -> None:
    await store.record([event(0, code="cat"), event(1, code="dog")])
    await client.read(("DEL", "us:r:cat"))
    await store.clean_up(NOW)
    assert [link.code for link in (await store.top(10, 0)).items] == ["dog"]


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
