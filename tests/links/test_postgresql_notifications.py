"""PostgreSQL notifies listeners of changed links, and a replica is current once it has replayed these changes."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from datetime import timedelta

import pytest
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.stores import (
    NOW,
    codes_in_order,
    draft,
    later,
    listening,
    migrated,
    opened,
    postgresql_store,
    retry_outages,
    servers,
)
from tests.local_servers.postgresql import Postgresql, PostgresqlPair
from urlshortener.database import postgresql_listen
from urlshortener.database.postgresql import PostgresqlDatabase
from urlshortener.database.postgresql_connect import Servers
from urlshortener.links.link import Change
from urlshortener.links.sql_repository import SqlLinkRepository

pytestmark = pytest.mark.slow


async def next_notification(notifications: "asyncio.Queue[str]", seconds: float) -> str:
    async with asyncio.timeout(seconds):
        return await notifications.get()


async def test_a_change_by_one_process_is_notified_to_another_within_a_second(
    postgresql: Postgresql, database: str
) -> None:
    address = await migrated(database, postgresql)
    async with (
        opened(postgresql_store(address, codes_in_order())) as one,
        opened(postgresql_store(address, codes_in_order())) as other,
    ):
        await one.add_many([draft("cat")])
        async with listening(other) as notifications:
            assert await next_notification(notifications, 5) == "connected"
            await one.change("cat", Change(enabled=False), later())
            assert await next_notification(notifications, 1) == "cat"
            await one.delete("cat", NOW)
            assert await next_notification(notifications, 1) == "cat"


async def test_a_listener_is_notified_when_the_connection_is_lost_and_when_it_is_back(
    own_postgresql: Postgresql,
) -> None:
    address = await migrated(own_postgresql.fresh_database(), own_postgresql)
    async with opened(postgresql_store(address)) as store, listening(store) as notifications:
        await store.add_many([draft("cat")])
        assert await next_notification(notifications, 5) == "connected"
        await asyncio.to_thread(own_postgresql.kill)
        assert await next_notification(notifications, 1) == "lost"
        await asyncio.to_thread(own_postgresql.start)
        assert await next_notification(notifications, 5) == "connected, missed "
        await asyncio.to_thread(own_postgresql.pause)
        assert await next_notification(notifications, 2.5) == "lost"
        await asyncio.to_thread(own_postgresql.resume)
        assert await next_notification(notifications, 10) == "connected, missed "
        await retry_outages(lambda: store.change("cat", Change(enabled=False), later()))
        assert await next_notification(notifications, 2) == "cat"


async def test_a_reconnected_listener_gets_the_links_that_changed_while_it_was_disconnected(
    postgresql: Postgresql, database: str
) -> None:
    """The database's clock decides which links have changed, not the clocks of the processes that write them."""
    address = await migrated(database, postgresql)
    with_slow_clock = SqlLinkRepository(PostgresqlDatabase(address), now=lambda: NOW - timedelta(days=3))
    async with opened(with_slow_clock) as store, listening(store) as notifications:
        assert await next_notification(notifications, 5) == "connected"
        changed, *others = (draft(code) for code in ("changed", "deleted", "changed-long-ago", "never-changed"))
        await store.add_many([changed, *others])
        await store.change("changed", Change(enabled=False), NOW)
        await store.add_many([changed])
        await store.delete("deleted", NOW)
        await store.change("changed-long-ago", Change(enabled=False), NOW)
        postgresql.run_sql(
            "UPDATE links SET touched_at = now() - interval '20 minutes' WHERE code = 'changed-long-ago'",
            database=database,
        )
        assert [await next_notification(notifications, 2) for _ in range(3)] == [
            "changed",
            "deleted",
            "changed-long-ago",
        ]
        _end_listening(postgresql, database)
        assert await next_notification(notifications, 2) == "lost"
        assert await next_notification(notifications, 5) == "connected, missed changed,deleted"


async def test_a_frozen_process_gets_the_links_that_changed_since_its_last_heartbeat(
    postgresql: Postgresql, database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(postgresql_listen, "MARGIN", timedelta(0))
    address = await migrated(database, postgresql)
    async with opened(postgresql_store(address)) as store, listening(store) as notifications:
        assert await next_notification(notifications, 5) == "connected"
        await store.add_many([draft("cat")])
        # This blocks the event loop, so the listener sends no heartbeats.
        postgresql.run_sql(
            "SELECT pg_sleep(0.1)",
            "UPDATE links SET version = 2, touched_at = now() WHERE code = 'cat'",
            database=database,
        )
        _end_listening(postgresql, database)
        time.sleep(1.5)
        assert await next_notification(notifications, 2) == "lost"
        assert await next_notification(notifications, 5) == "connected, missed cat"


async def test_a_reconnected_listener_gets_no_list_of_changes_if_there_were_too_many(
    postgresql: Postgresql, database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(postgresql_listen, "MAX_CHANGED", 1)
    address = await migrated(database, postgresql)
    async with opened(postgresql_store(address)) as store, listening(store) as notifications:
        assert await next_notification(notifications, 5) == "connected"
        for code in ("cat", "dog"):
            await store.add_many([draft(code)])
            _end_listening(postgresql, database)
            assert await next_notification(notifications, 2) == "lost"
            assert await next_notification(notifications, 5) == "connected, missed "
        for code, expected in (("cat", "connected, missed cat"), ("dog", "connected")):
            await store.change(code, Change(enabled=False), NOW)
            assert await next_notification(notifications, 2) == code
            _end_listening(postgresql, database)
            assert await next_notification(notifications, 2) == "lost"
            assert await next_notification(notifications, 5) == expected


async def migrated_and_replicated(pair: PostgresqlPair) -> tuple[Servers, Servers]:
    """Create a database, and return its addresses on the primary and on the replica."""
    database = pair.primary.fresh_database()
    address = await migrated(database, pair.primary)
    pair.wait_until_replicating()
    return address, servers(database, pair.replica)


async def test_a_replica_is_current_if_it_has_replayed_all_notified_changes(
    postgresql_pair: PostgresqlPair,
) -> None:
    pair = postgresql_pair
    address, read_address = await migrated_and_replicated(pair)

    async def is_current() -> bool:
        return (await store.find_many_on_replica(["cat"]))["cat"].is_current

    async with opened(postgresql_store(address, read_servers=read_address)) as store:
        await store.add_many([draft("cat")])
        await retry_outages(lambda: store.find_many_on_replica(["cat"]))
        assert not await is_current(), "no listener is connected"
        async with listening(store) as notifications:
            assert await next_notification(notifications, 5) == "connected"
            await until_true(is_current)
            pair.replica.run_sql("SELECT pg_wal_replay_pause()")
            try:
                await store.change("cat", Change(enabled=False), NOW)
                await until_true(is_current, False)
            finally:
                pair.replica.run_sql("SELECT pg_wal_replay_resume()")
            await until_true(is_current)
        await until_true(is_current, False)


async def test_the_wal_position_of_a_replica_is_read_before_its_rows(
    postgresql_pair: PostgresqlPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise rows that were read before the replica caught up would count as current."""
    pair = postgresql_pair
    address, read_address = await migrated_and_replicated(pair)
    is_current = PostgresqlDatabase.is_current

    async def catch_up_first(self: PostgresqlDatabase, connection: AsyncConnection) -> bool:
        pair.replica.run_sql("SELECT pg_wal_replay_resume()")
        await asyncio.to_thread(pair.wait_until_replicating)
        return await is_current(self, connection)

    async with opened(postgresql_store(address, read_servers=read_address)) as store, listening(store) as notifications:
        assert await next_notification(notifications, 5) == "connected"
        await store.add_many([draft("cat")])
        await asyncio.to_thread(pair.wait_until_replicating)
        await retry_outages(lambda: store.find_many_on_replica(["cat"]))
        pair.replica.run_sql("SELECT pg_wal_replay_pause()")
        try:
            await store.change("cat", Change(enabled=False), NOW)
            monkeypatch.setattr(PostgresqlDatabase, "is_current", catch_up_first)
            found = (await store.find_many_on_replica(["cat"]))["cat"]
        finally:
            pair.replica.run_sql("SELECT pg_wal_replay_resume()")
        assert not found.link.enabled


async def until_true(ask: Callable[[], Awaitable[bool]], expected: bool = True) -> None:
    async with asyncio.timeout(5):
        while await ask() is not expected:
            await asyncio.sleep(0.02)


def _end_listening(server: Postgresql, database: str) -> None:
    server.run_sql(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{database}'")


async def test_the_query_for_changed_links_uses_its_index(postgresql: Postgresql, database: str) -> None:
    """Most links never change, so the index is much smaller than the table."""
    await migrated(database, postgresql)
    postgresql.run_sql(
        "INSERT INTO links (id, code, target, created_at, updated_at, touched_at, version)"
        " SELECT gen_random_uuid(), 'code' || n, 'https://x.example/', now(), now(), now(), 1 + (n % 1000 = 0)::int"
        " FROM generate_series(1, 20000) AS n; ANALYZE links",
        database=database,
    )
    statement = postgresql_listen.CHANGED.replace("$1", "now() - interval '10 minutes'").replace("$2", "10001")
    plan = postgresql.run_sql(f"EXPLAIN {statement}", database=database)
    assert "links_changed" in plan
    assert "Seq Scan" not in plan
