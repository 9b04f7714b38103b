"""Moves counts between analytics stores, in every combination of back ends."""

from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest

from tests.analytics.accesses import NOON, RETENTION, event
from tests.local_servers.redis import Redis
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_record import ALL_LINKS, TOP_LINKS
from urlshortener.analytics.redis.connection import RedisClient, RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.clock import utc_now
from urlshortener.errors import InvalidRequest

BOT = "Googlebot/2.1 (+http://www.google.com/bot.html)"
CODES = ["cat", "dog", ALL_LINKS, TOP_LINKS]


def _open(kind: str, request: pytest.FixtureRequest, path: Path) -> AnalyticsRepository:
    if kind == "sqlite":
        return SqliteAnalytics(path, retention=RETENTION)
    server: Redis = request.getfixturevalue("redis_server")
    address = RedisServer(server.host, server.port, server.password, database=server.fresh_database())
    return RedisAnalytics(RedisClient(address), retention=RETENTION)


@pytest.fixture(params=["sqlite to sqlite", "sqlite to redis", "redis to sqlite", "redis to redis"])
async def stores(
    request: pytest.FixtureRequest, tmp_path: Path
) -> AsyncIterator[tuple[AnalyticsRepository, AnalyticsRepository]]:
    kinds = request.param.split(" to ")
    source, target = [_open(kind, request, tmp_path / f"{number}.db") for number, kind in enumerate(kinds)]
    yield source, target
    await source.close()
    await target.close()


async def _move(source: AnalyticsRepository, target: AnalyticsRepository) -> None:
    await target.begin_load()
    exported = await source.export([*CODES, "without clicks"])
    await target.load(exported)
    await target.load(exported)  # loading again changes nothing
    await target.end_load()


async def test_all_counts_are_moved(stores: tuple[AnalyticsRepository, AnalyticsRepository]) -> None:
    source, target = stores
    await source.record(
        [
            event(0, "cat", visitor="ann", address="2.247.240.0", referrer="https://news.example/"),
            event(1, "cat", visitor="bob", at=NOON - timedelta(days=2)),
            event(2, "cat", user_agent=BOT),
            event(3, "dog", visitor="ann", at=NOON - timedelta(hours=1)),
        ]
    )
    await _move(source, target)
    assert await target.top(10, 0) == await source.top(10, 0)
    days = day_number(NOON) - 5, day_number(NOON) + 1
    for code in CODES:
        expected = await source.days(code, *days)
        assert expected
        assert await target.days(code, *days) == expected

    def in_order(links: object) -> list[object]:
        return sorted(links, key=lambda link: link.code)  # type: ignore[call-overload,no-any-return]

    assert in_order(await target.export(CODES)) == in_order(await source.export(CODES))


async def test_counting_continues_after_a_move(stores: tuple[AnalyticsRepository, AnalyticsRepository]) -> None:
    source, target = stores
    await source.record([event(0, visitor="ann", at=utc_now()), event(1, visitor="bob", at=utc_now())])
    await _move(source, target)
    await target.record([event(0, epoch="next", visitor="eve", at=utc_now())])
    counts = await target.get("cat")
    assert counts
    assert (counts.access_count, counts.visitors) == (3, 3)


async def test_returning_visitors_are_recognised_if_the_source_is_sqlite(
    stores: tuple[AnalyticsRepository, AnalyticsRepository],
) -> None:
    source, target = stores
    if not isinstance(source, SqliteAnalytics):
        return
    await source.record([event(0, visitor="ann", at=utc_now()), event(1, visitor="bob", at=utc_now())])
    await _move(source, target)
    await target.record([event(0, epoch="next", visitor="ann", at=utc_now())])
    counts = await target.get("cat")
    assert counts
    assert (counts.access_count, counts.visitors) == (3, 2)


async def test_an_interrupted_load_is_repeated_from_the_start(
    stores: tuple[AnalyticsRepository, AnalyticsRepository],
) -> None:
    source, target = stores
    await source.record([event(0, "cat"), event(1, "dog")])
    await target.begin_load()
    await target.load(await source.export(["cat", "dog"]))
    await source.delete(["dog"])
    await _move(source, target)
    assert (await target.top(10, 0)).total == 1


async def test_a_store_in_use_is_not_changed(stores: tuple[AnalyticsRepository, AnalyticsRepository]) -> None:
    _, target = stores
    await target.record([event(0)])
    with pytest.raises(InvalidRequest, match="1 links"):
        await target.begin_load()
    assert (await target.top(10, 0)).total == 1
