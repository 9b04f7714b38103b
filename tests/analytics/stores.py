"""Opens an AnalyticsRepository with each back end, records accesses in it, and reads their counts."""

from datetime import datetime
from pathlib import Path

import pytest

from tests.analytics.accesses import RETENTION, TODAY
from tests.local_servers.redis import Redis
from urlshortener.analytics.access_record import Access, RetryDetection, to_microseconds
from urlshortener.analytics.day_record import quarter_hours
from urlshortener.analytics.redis.connection import RedisClient, RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.sqlite.repository import SqliteAnalytics


def open_sqlite(folder: Path, retry_detection: RetryDetection = RetryDetection()) -> SqliteAnalytics:  # noqa: B008
    return SqliteAnalytics(folder / "stats.db", retention=RETENTION, retry_detection=retry_detection)


def open_redis(request: pytest.FixtureRequest, retry_detection: RetryDetection = RetryDetection()) -> RedisAnalytics:  # noqa: B008
    server: Redis = request.getfixturevalue("redis_server")
    database: int = request.getfixturevalue("redis_database")
    address = RedisServer(server.host, server.port, server.password, database=database)
    return RedisAnalytics(RedisClient(address), retention=RETENTION, retry_detection=retry_detection)


async def record(stats: AnalyticsRepository, *events: Access) -> tuple[int, int]:
    recorded = await stats.record(events)
    return recorded.counted, recorded.duplicates


async def counted(stats: AnalyticsRepository, code: str = "cat") -> int:
    of_link = await stats.get(code)
    return of_link.access_count if of_link else 0


def quarter_hour(at: datetime) -> int:
    return to_microseconds(at) // 900_000_000


async def clicks_by_quarter_hour(stats: AnalyticsRepository, code: str = "cat") -> dict[int, int]:
    counts: dict[int, int] = {}
    for day, of_day in (await stats.days(code, TODAY - 30, TODAY + 1)).items():
        counts |= quarter_hours(of_day, day)
    return counts


async def record_of_day(stats: AnalyticsRepository, code: str = "cat") -> dict[str, int]:
    """Return the record of the day of NOON, without the entries that count the distinct values of a dimension."""
    days = await stats.days(code, TODAY, TODAY)
    return {key: number for key, number in days.get(TODAY, {}).items() if len(key) > 1}
