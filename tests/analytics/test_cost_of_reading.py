"""The time to read counts does not grow with the age of a link, its number of clicks or the number of links.

The tests count operations, because times depend on the machine: the instructions of SQLite's virtual machine, and all
commands that Redis executes, including those within functions.
"""

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any, Protocol

import pytest

from tests.analytics.accesses import DAY, NOON, RETENTION, TODAY, event
from tests.local_servers.redis import Redis
from urlshortener.analytics.access_record import Access
from urlshortener.analytics.redis.connection import RedisClient, RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.sqlite.repository import SqliteAnalytics

_QUARTER = DAY / 96
Read = Callable[[], Awaitable[Any]]


class Meter(Protocol):
    """Counts the operations that a read causes in a repository."""

    @property
    def stats(self) -> AnalyticsRepository: ...

    async def cost_of(self, read: Read) -> dict[str, int]: ...


class SqliteMeter:
    def __init__(self, folder: Path) -> None:
        self.stats = SqliteAnalytics(folder / "stats.db", retention=RETENTION)
        self._steps = 0
        for reader in self.stats._readers:
            reader.set_progress_handler(self._step, 1)

    def _step(self) -> int:
        self._steps += 1
        return 0

    async def cost_of(self, read: Read) -> dict[str, int]:
        for _ in self.stats._readers:  # the first read on each connection also reads the schema
            await read()
        before = self._steps
        await read()
        return {"steps": self._steps - before}


class RedisMeter:
    def __init__(self, server: Redis, database: int) -> None:
        self._server = server
        address = RedisServer(server.host, server.port, server.password, database=database)
        self.stats = RedisAnalytics(RedisClient(address), retention=RETENTION)

    def _calls(self) -> Counter[str]:
        commands = self._server.ask("INFO", "commandstats")
        return Counter({name: command["calls"] for name, command in commands.items()})

    async def cost_of(self, read: Read) -> dict[str, int]:
        before = self._calls()
        await read()
        cost = self._calls() - before
        return {name.removeprefix("cmdstat_"): calls for name, calls in cost.items() if name != "cmdstat_info"}


@pytest.fixture(params=["sqlite", "redis"])
async def meter(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Meter]:
    made: Meter
    if request.param == "sqlite":
        made = SqliteMeter(tmp_path)
    else:
        made = RedisMeter(request.getfixturevalue("redis_server"), request.getfixturevalue("redis_database"))
    await made.stats.top(1, 0)  # the first call also loads the Redis functions
    yield made
    await made.stats.close()


async def record(stats: AnalyticsRepository, events: list[Access]) -> None:
    for first in range(0, len(events), 500):
        await stats.record(events[first : first + 500])


async def test_reading_a_link_needs_the_same_operations_after_years_and_many_clicks(meter: Meter) -> None:
    async def read() -> None:
        assert await meter.stats.get("cat")

    await record(meter.stats, [event(0, visitor="v")])
    cost = await meter.cost_of(read)
    years = [event(1 + n, at=NOON - n * 30 * DAY, visitor=f"v{n}") for n in range(120)]
    visits = [event(1000 + n, at=NOON + n * _QUARTER / 1000, visitor=f"v{n}") for n in range(1000)]
    await record(meter.stats, years + visits)
    assert await meter.cost_of(read) == cost
    assert sum(cost.values()) < 50


async def test_the_operations_for_a_time_series_depend_only_on_its_number_of_days(meter: Meter) -> None:
    async def read() -> None:
        assert len(await meter.stats.days("cat", TODAY - 5, TODAY)) == 6

    await record(meter.stats, [event(n, at=NOON - n * DAY) for n in range(6)])
    cost = await meter.cost_of(read)
    years = [event(100 + n, at=NOON - 8 * DAY - n * 30 * DAY) for n in range(1, 120)]
    visits = [event(1000 + n, at=NOON - (n % 6) * DAY) for n in range(1000)]
    others = [event(2000 + n, f"dog{n}", at=NOON - (n % 6) * DAY) for n in range(1000)]
    await record(meter.stats, years + visits + others)
    cost_now = await meter.cost_of(read)
    assert cost_now.keys() == cost.keys()
    # SQLite needs one more instruction for each day, because its row is now followed by another
    assert all(calls <= cost[name] + 8 * (name == "steps") for name, calls in cost_now.items())


async def test_the_operations_for_a_page_do_not_depend_on_the_number_of_links(meter: Meter) -> None:
    async def read() -> None:
        assert len((await meter.stats.top(20, 10)).items) == 20

    await record(meter.stats, [event(n, f"code{n}") for n in range(40)])
    cost = await meter.cost_of(read)
    await record(meter.stats, [event(100 + n, f"code{n % 4000}") for n in range(5000)])
    assert await meter.cost_of(read) == cost
    assert all(calls <= 20 for name, calls in cost.items() if name != "steps")  # at most one command for each link
