"""How Redis counts the visitors of a day, and when it deletes them."""

from datetime import UTC, datetime

import msgspec
import pytest

from tests.analytics.redis_stores import DAY, NOW, event
from urlshortener.analytics.redis.connection import RedisClient
from urlshortener.analytics.redis.repository import RedisAnalytics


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
