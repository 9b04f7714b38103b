"""Fixtures that run a test with every back end of AnalyticsRepository, or with Redis only."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.analytics.accesses import RETENTION
from tests.analytics.redis_stores import OpenRepository, address_of
from tests.analytics.stores import open_redis, open_sqlite
from tests.local_servers.redis import Redis
from urlshortener.analytics.redis.connection import RedisClient, RedisServer, Sentinels
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository


@pytest.fixture(params=["sqlite", "redis"])
async def stats(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[AnalyticsRepository]:
    store: AnalyticsRepository = open_redis(request) if request.param == "redis" else open_sqlite(tmp_path)
    yield store
    await store.close()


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


@pytest.fixture
async def client(redis_server: Redis, redis_database: int) -> AsyncIterator[RedisClient]:
    connection = RedisClient(address_of(redis_server, redis_database))
    yield connection
    await connection.close()


@pytest.fixture
def store(open_repository: OpenRepository, redis_server: Redis, redis_database: int) -> RedisAnalytics:
    return open_repository(address_of(redis_server, redis_database))
