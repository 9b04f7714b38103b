"""Cached links with a real PostgreSQL: notifications between processes, and outages."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

import pytest

from tests.links.fake_repository import NOON, a_draft, until
from tests.local_servers.postgresql import Postgresql, PostgresqlPair
from urlshortener import telemetry
from urlshortener.database import postgresql as links_in_postgresql
from urlshortener.database.postgresql_connect import Servers
from urlshortener.errors import StoreUnavailable
from urlshortener.links import resolver as resolver_module
from urlshortener.links.link import Change, Link
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.writer import LinkWriter

MAX_WAIT_SECONDS = 0.15


def address_of(server: Postgresql, database: str) -> Servers:
    return Servers(((server.host, server.port),), server.user, server.password, database)


class ShortenerProcess(LinkResolver):
    """The resolver and the writer of one shortener process."""

    writer: LinkWriter


@asynccontextmanager
async def opened(address: Servers, read_address: Servers | None = None) -> AsyncIterator[ShortenerProcess]:
    store = SqlLinkRepository(links_in_postgresql.PostgresqlDatabase(address, read_address))
    resolver = ShortenerProcess(store, cache_max_bytes=1 << 24, warm_links=100, stale_max=timedelta(hours=1))
    resolver.writer = LinkWriter(store, resolver.cache)
    await resolver.start()
    try:
        yield resolver
    finally:
        await resolver.writer.stop()
        await resolver.stop()
        await store.close()


async def target_of(resolver: LinkResolver, code: str) -> str | None:
    link = await resolver.resolve(code)
    return link.target if link and link.is_live(NOON) else None


class Visitors:
    """Resolves cached links continuously, and records how long it takes. Every lookup must succeed."""

    def __init__(self, resolver: LinkResolver, links: list[Link]) -> None:
        self._resolver = resolver
        self._links = links
        self.waits: list[float] = []

    @asynccontextmanager
    async def visiting(self) -> AsyncIterator[None]:
        visits = asyncio.create_task(self._visit())
        try:
            yield
        finally:
            await asyncio.sleep(0)
            assert not visits.done() or visits.exception() is None, visits.exception()
            visits.cancel()
            await asyncio.gather(visits, return_exceptions=True)

    async def _visit(self) -> None:
        while True:
            await asyncio.gather(*map(self._follow, self._links))
            await asyncio.sleep(0.01)

    async def _follow(self, link: Link) -> None:
        began = time.perf_counter()
        assert await self._resolver.resolve(link.code) == link.destination
        self.waits.append(time.perf_counter() - began)


async def test_a_change_by_one_process_is_seen_by_another_within_a_second(
    postgresql: Postgresql, database: str
) -> None:
    address = address_of(postgresql, database)
    await links_in_postgresql.migrate(address)
    async with opened(address) as one, opened(address) as other:
        await until(lambda: one.is_listening and other.is_listening)
        assert await other.resolve("cat") is None
        created = await one.writer.create(a_draft("cat"))
        assert await other.resolve("cat") == created.destination, (
            "a code that was not found before must be looked up again"
        )

        await one.writer.change("cat", Change(target="https://new.example/"), NOON)
        assert await target_of(one, "cat") == "https://new.example/"
        await until(lambda: other.known("cat") is None, within_seconds=1)
        assert await target_of(other, "cat") == "https://new.example/"

        assert await other.writer.delete("cat", NOON)
        assert await target_of(other, "cat") is None
        await until(lambda: one.known("cat") is None, within_seconds=1)
        assert await target_of(one, "cat") is None
        assert await one.find("cat") is None


async def test_links_are_loaded_at_startup_and_stay_fresh(postgresql: Postgresql, database: str) -> None:
    address = address_of(postgresql, database)
    await links_in_postgresql.migrate(address)
    async with opened(address) as one:
        links = await asyncio.gather(*(one.writer.create(a_draft(f"code{number}")) for number in range(50)))
    async with opened(address) as other:
        assert [other.known(link.code) for link in links] == [link.destination for link in links]


async def test_a_link_is_found_before_it_is_on_the_replica(postgresql_pair: PostgresqlPair) -> None:
    database = postgresql_pair.primary.fresh_database()
    address = address_of(postgresql_pair.primary, database)
    await links_in_postgresql.migrate(address)
    postgresql_pair.wait_until_replicating()
    async with opened(address) as one, opened(address, address_of(postgresql_pair.replica, database)) as other:
        await until(lambda: one.is_listening and other.is_listening)
        postgresql_pair.replica.run_sql("SELECT pg_wal_replay_pause()")
        created = await one.writer.create(a_draft("cat"))
        assert await other.resolve("cat") == created.destination
        await one.writer.change("cat", Change(target="https://new.example/"), NOON)
        await until(lambda: other.known("cat") is None, within_seconds=1)
        assert await target_of(other, "cat") == "https://new.example/"
        postgresql_pair.replica.run_sql("SELECT pg_wal_replay_resume()")


@pytest.mark.parametrize(
    ("fault", "becomes_stale"),
    [("killed", False), ("killed", True), ("paused", False), ("paused", True), ("restarted", False)],
)
@pytest.mark.slow
async def test_cached_links_are_served_without_delay_while_the_database_is_down(
    own_postgresql: Postgresql, monkeypatch: pytest.MonkeyPatch, fault: str, *, becomes_stale: bool
) -> None:
    if becomes_stale:
        monkeypatch.setattr(resolver_module, "LISTENER_GRACE_SECONDS", 0.1)
    address = address_of(own_postgresql, own_postgresql.fresh_database())
    await links_in_postgresql.migrate(address)
    async with opened(address) as resolver:
        await until(lambda: resolver.is_listening)
        links = await asyncio.gather(*(resolver.writer.create(a_draft(f"code{number}")) for number in range(20)))
        visitors = Visitors(resolver, links)
        served_stale = telemetry.REGISTRY.get_sample_value("link_stale_served_total") or 0
        async with visitors.visiting():
            if fault == "restarted":
                await asyncio.to_thread(own_postgresql.stop)
                await asyncio.to_thread(own_postgresql.start)
            else:
                await asyncio.to_thread(own_postgresql.kill if fault == "killed" else own_postgresql.pause)
                await until(lambda: not resolver.is_listening, within_seconds=5)
                for attempt in range(3):
                    began = time.perf_counter()
                    with pytest.raises(StoreUnavailable):
                        await resolver.resolve(f"unknown{attempt}")
                    assert time.perf_counter() - began < 1.0
                served_stale = (telemetry.REGISTRY.get_sample_value("link_stale_served_total") or 0) - served_stale
                assert (served_stale > 0) == becomes_stale
                await asyncio.to_thread(own_postgresql.start if fault == "killed" else own_postgresql.resume)
            await until(lambda: resolver.is_listening, within_seconds=10)
            await until(lambda: all(resolver.known(link.code) for link in links), within_seconds=5)
        assert len(visitors.waits) > 100
        assert max(visitors.waits) < MAX_WAIT_SECONDS
        assert await resolver.resolve("unknown") is None
        assert (await resolver.writer.create(a_draft("new"))).destination == resolver.known("new")
