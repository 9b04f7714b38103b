"""PostgreSQL, RabbitMQ or Redis is killed while visitors follow links. All redirects succeed, and all are counted.

By default, the server is down for a second. To choose a longer outage and print the latencies, run for example:

    DOWN_SECONDS=600 make test ARGS="-s tests/end_to_end/test_backend_outages.py -k Redis"
"""

import asyncio
import collections
import contextlib
import itertools
import os
import statistics
import time
from collections.abc import AsyncIterator, Iterator

import asyncpg
import httpx
import pytest

from tests.conftest import installed
from tests.end_to_end.client import access_count, create_link, follow_links, wait_for_counts
from tests.end_to_end.systems import WITH_KEY, System, all_in_one, two_services
from tests.local_servers.postgresql import Postgresql
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis
from tests.local_servers.waiting import wait_until
from urlshortener.database.postgresql import WRITE_CONNECTIONS, WRITE_SECONDS

_REDIRECTS_A_SECOND = 200
_DOWN_SECONDS = float(os.environ.get("DOWN_SECONDS", "1"))

Servers = tuple[System, Postgresql, Rabbitmq, Redis]


@pytest.fixture(scope="module")
def servers(breakable_rabbitmq: Rabbitmq) -> Iterator[Servers]:
    """Two services with servers of their own. Each test restarts the server that it stops."""
    with (
        installed(),
        Postgresql("outage-postgresql") as postgresql,
        Redis("outage-redis") as redis,
    ):
        rabbitmq = breakable_rabbitmq
        for server in (postgresql, redis):
            server.start()
        system = two_services(
            postgresql, postgresql.fresh_database(), rabbitmq, rabbitmq.fresh_vhost(), redis, redis.fresh_database()
        )
        try:
            system.start()
            yield system, postgresql, rabbitmq, redis
        finally:
            system.close()


class Visitors:
    """Follows links at a fixed rate, even if responses are slow."""

    def __init__(self, system: System, codes: list[str]) -> None:
        self._system = system
        self._codes = itertools.cycle(codes)
        self.redirects: collections.Counter[str] = collections.Counter()
        self.failed: list[str] = []
        self.took_ms: list[float] = []
        self.is_stopped = False

    async def run(self) -> None:
        async with (
            httpx.AsyncClient(headers=WITH_KEY, base_url=self._system.shortener, timeout=10) as client,
            asyncio.TaskGroup() as group,
        ):
            started = time.monotonic()
            for number in itertools.count():
                await asyncio.sleep(started + number / _REDIRECTS_A_SECOND - time.monotonic())
                if self.is_stopped:
                    return
                group.create_task(self._one(client, next(self._codes)))

    @property
    def latencies(self) -> str:
        percentiles = statistics.quantiles(self.took_ms, n=1000)
        return f"p50 {percentiles[499]:.1f}, p99 {percentiles[989]:.1f}, longest {max(self.took_ms):.1f} ms"

    async def _one(self, client: httpx.AsyncClient, code: str) -> None:
        started = time.monotonic()
        try:
            response = await client.get(f"/{code}")
        except httpx.HTTPError as error:
            self.failed.append(type(error).__name__)
            return
        self.took_ms.append(1000 * (time.monotonic() - started))
        if response.status_code == 307:
            self.redirects[code] += 1
        else:
            self.failed.append(str(response.status_code))


@contextlib.asynccontextmanager
async def visiting(system: System, codes: list[str]) -> AsyncIterator[Visitors]:
    """Follow the links until one second after the end of the `with` block."""
    visitors = Visitors(system, codes)
    task = asyncio.create_task(visitors.run())
    try:
        yield visitors
        await asyncio.sleep(1)
    finally:
        visitors.is_stopped = True
        await task


@pytest.mark.timeout(120 + 3 * _DOWN_SECONDS)
@pytest.mark.parametrize("name", ["PostgreSQL", "RabbitMQ", "Redis"])
async def test_no_redirect_and_no_count_is_lost_in_an_outage(servers: Servers, name: str) -> None:
    system, *backends = servers
    backend = dict(zip(("PostgreSQL", "RabbitMQ", "Redis"), backends, strict=True))[name]
    codes = [create_link(system, f"https://example.com/{number}") for number in range(20)]
    async with visiting(system, codes) as visitors:
        await asyncio.sleep(1)
        await asyncio.to_thread(backend.kill)
        await asyncio.sleep(_DOWN_SECONDS)
        explanation = f"{system.analytics}/api/v1/analytics/{codes[0]}/explain"
        stores = (await asyncio.to_thread(httpx.get, explanation, headers=WITH_KEY, timeout=10)).json().get("stores")
        await asyncio.to_thread(backend.start)
        restarted = time.monotonic()
        await _wait_until_links_can_be_created(system)
        create_seconds = time.monotonic() - restarted
    expected = dict(visitors.redirects)
    store = {"PostgreSQL": "links", "RabbitMQ": "events", "Redis": "stats"}[name]
    assert [each for each, state in stores.items() if state == "unavailable"] == [store]
    assert not visitors.failed
    assert await wait_for_counts(system, expected, 40 + _DOWN_SECONDS) == expected
    dead_letters = await asyncio.to_thread(system.analytics_process.ask, "dead-letters", "show")
    assert dead_letters.stdout == "There are no dead letters.\n", dead_letters.stderr
    missing = await asyncio.to_thread(system.analytics_process.ask, "reconcile", "--older-than", "0")
    assert missing.returncode == 0, missing.stdout
    print(
        f"\n{name} killed for {_DOWN_SECONDS:g} s: {sum(expected.values())} redirects, {visitors.latencies};"
        f" creates worked {create_seconds:.1f} s after the restart, and all was counted after"
        f" {time.monotonic() - restarted:.1f} s"
    )


async def _wait_until_links_can_be_created(system: System) -> None:
    end = time.monotonic() + 20
    async with httpx.AsyncClient(headers=WITH_KEY, base_url=system.shortener, timeout=10) as client:
        while True:
            answer = await client.post("/api/v1/urls", json={"url": "https://example.com/"})
            if answer.status_code == 201:
                return
            assert answer.status_code == 503, answer.text
            assert time.monotonic() < end, "no link could be created within 20 s"
            await asyncio.sleep(0.1)


async def test_cached_links_redirect_while_the_database_is_down(
    servers: Servers,
) -> None:
    system, postgresql, *_ = servers
    code = create_link(system)
    assert httpx.get(f"{system.shortener}/{code}").status_code == 307
    await asyncio.to_thread(postgresql.kill)
    try:
        await _check_cached_and_other_links(system, code)
    finally:
        await asyncio.to_thread(postgresql.start)


async def _check_cached_and_other_links(system: System, code: str) -> None:
    started = time.monotonic()
    cold = httpx.get(f"{system.shortener}/unknown1")
    assert (cold.status_code, cold.json()["code"]) == (503, "STORE_UNAVAILABLE")
    assert "retry-after" in cold.headers
    assert time.monotonic() - started < 1.5
    assert httpx.get(f"{system.shortener}/{code}").status_code == 307
    assert httpx.get(f"{system.shortener}/ready").status_code == 200
    create = httpx.post(
        f"{system.shortener}/api/v1/urls", headers=WITH_KEY, json={"url": "https://example.com/"}, timeout=10
    )
    assert (create.status_code, "retry-after" in create.headers) == (503, True)
    assert await wait_for_counts(system, {code: 2}, 10) == {code: 2}  # counting needs no database


async def test_a_create_gets_a_503_within_8_s_if_the_database_hangs_and_is_completed_later(
    servers: Servers,
) -> None:
    system, postgresql, *_ = servers
    async with httpx.AsyncClient(headers=WITH_KEY, base_url=system.shortener, timeout=15) as client:
        await _pause_with_open_connections(system, postgresql)
        try:
            started = time.monotonic()
            answer = await _create(client, "waiting")
            assert time.monotonic() - started < 8
            assert (answer.status_code, answer.json()["code"]) == (503, "OUTCOME_UNKNOWN")
            assert "retry-after" in answer.headers
        finally:
            await asyncio.to_thread(postgresql.resume)
        await _wait_until_found(client, "waiting")


async def test_a_create_is_completed_after_the_client_has_disconnected(servers: Servers) -> None:
    system, postgresql, *_ = servers
    async with httpx.AsyncClient(headers=WITH_KEY, base_url=system.shortener, timeout=15) as client:
        await _pause_with_open_connections(system, postgresql)
        try:
            request = asyncio.create_task(_create(client, "cancelled"))
            await asyncio.sleep(0.5)
            request.cancel()  # closes the connection
            await asyncio.sleep(WRITE_SECONDS)  # until the first attempt times out
        finally:
            await asyncio.to_thread(postgresql.resume)
        await _wait_until_found(client, "cancelled")


def test_a_process_starts_with_a_full_redis_and_deletes_breakdowns(own_redis: Redis) -> None:
    settings = {"STATS_URL": f"redis://{own_redis.host}:{own_redis.port}/0", "STATS_PASSWORD": own_redis.password}
    with contextlib.closing(all_in_one(settings)) as system:
        system.start()
        code = create_link(system)
        follow_links(system, [code])
        wait_until(lambda: access_count(system, code) == 1, "the click is counted", within_seconds=20)
        system.analytics_process.stop()
        own_redis.ask("CONFIG", "SET", "maxmemory", "1")
        system.start()
        url = f"{system.analytics}/api/v1/analytics/{code}/breakdown?by=source"
        wait_until(
            lambda: httpx.get(url, headers=WITH_KEY).json().get("incomplete_days"),
            "the breakdown is deleted",
            within_seconds=20,
        )
        assert access_count(system, code) == 1


async def _pause_with_open_connections(system: System, postgresql: Postgresql) -> None:
    """Pause the database, so that the next create sends its statements and then waits for the response.

    Without an open connection, the create would fail to connect instead. An earlier test may have closed them, and a
    background write may take one. So all connections of the pool are opened first, by writes that wait for a lock.
    """
    paths = [f"/api/v1/urls/{create_link(system)}" for _ in range(WRITE_CONNECTIONS)]
    locker = await asyncpg.connect(system.shortener_process._settings["LINKS_URL"], password=postgresql.password)
    async with httpx.AsyncClient(headers=WITH_KEY, base_url=system.shortener) as client, asyncio.timeout(10):
        await locker.execute("BEGIN; LOCK links IN EXCLUSIVE MODE")
        try:
            writes = asyncio.gather(*(client.patch(path, json={"title": "Changed"}) for path in paths))
            while await locker.fetchval("SELECT count(*) FROM pg_locks WHERE NOT granted") < WRITE_CONNECTIONS:
                await asyncio.sleep(0.01)
        finally:
            await locker.close()
        assert {response.status_code for response in await writes} == {200}
    await asyncio.to_thread(postgresql.pause)


async def _create(client: httpx.AsyncClient, code: str) -> httpx.Response:
    return await client.post("/api/v1/urls", json={"url": "https://example.com/", "code": code})


async def _wait_until_found(client: httpx.AsyncClient, code: str) -> None:
    end = time.monotonic() + 20
    while (answer := await client.get(f"/api/v1/urls/{code}")).status_code != 200:
        assert answer.status_code in (404, 503), answer.text
        assert time.monotonic() < end, f"{code} was not created within 20 s"
        await asyncio.sleep(0.1)
