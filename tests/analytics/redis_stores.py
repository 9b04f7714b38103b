"""Addresses, events and counts for the tests of RedisAnalytics."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from tests.analytics.accesses import access
from tests.local_servers.redis import Redis
from urlshortener.analytics.access_record import Access
from urlshortener.analytics.redis.connection import RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.events.event import EventId

NOW = datetime.now(UTC).replace(microsecond=123456)
DAY = timedelta(days=1)
BLOCK = 65_536

OpenRepository = Callable[..., RedisAnalytics]


def address_of(server: Redis, database: int = 0) -> RedisServer:
    return RedisServer(server.host, server.port, server.password, database=database)


def event(seq: int, code: str = "cat", when: datetime = NOW, epoch: str = "epoch", visitor: str = "v") -> Access:
    return access(EventId(epoch, seq), code, when, visitor=visitor)


async def accesses(store: RedisAnalytics, code: str = "cat") -> int:
    stats = await store.get(code)
    return stats.access_count if stats else 0
