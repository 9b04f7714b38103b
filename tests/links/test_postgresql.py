"""The link repository while PostgreSQL is killed, paused, failed over, or disconnected during a commit."""

import asyncio
import os
import signal
import socket
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import asyncpg
import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.cut_replies import CutReplies
from tests.links.stores import (
    NOW,
    codes_in_order,
    draft,
    keyed,
    migrated,
    opened,
    postgresql_store,
    retry_outages,
    servers,
)
from tests.local_servers.cut_proxy import CutProxy
from tests.local_servers.postgresql import Postgresql, PostgresqlPair
from tests.local_servers.waiting import wait_until
from urlshortener.database.postgresql import PostgresqlDatabase
from urlshortener.database.postgresql_connect import Connector, HostRole, Servers
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.links.link import Change, Draft, Link
from urlshortener.links.sql_repository import SqlLinkRepository

pytestmark = pytest.mark.slow

WAITING_FOR_STANDBY = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


async def until(condition: Callable[[], Any], seconds: float = 10) -> None:
    async with asyncio.timeout(seconds):
        while not await asyncio.to_thread(condition):
            await asyncio.sleep(0.02)


@asynccontextmanager
async def time_limit(seconds: float) -> AsyncIterator[None]:
    begin = time.monotonic()
    yield
    assert time.monotonic() - begin < seconds


def test_the_repr_of_servers_does_not_contain_the_password() -> None:
    assert "secret" not in repr(Servers((("db", 5432),), "app", "secret", "links"))


@pytest.mark.parametrize("commit_arrives", [True, False])
@pytest.mark.parametrize("new", [draft(), keyed("k", "cat"), keyed("k", "taken", code_was_chosen=False)])
async def test_a_commit_without_a_reply_has_an_unknown_outcome_and_a_retry_creates_no_second_link(
    postgresql: Postgresql, database: str, commit_arrives: bool, new: Draft
) -> None:
    await migrated(database, postgresql)
    async with (
        CutReplies(postgresql.host, postgresql.port) as proxy,
        opened(postgresql_store(servers(database, postgresql, port=proxy.port), codes_in_order("fox", "owl"))) as store,
    ):
        await store.add_many([draft("taken")])
        proxy.cut_next_commit, proxy.commit_arrives = True, commit_arrives
        with pytest.raises(OutcomeUnknown):
            await store.add_many([new])
        assert proxy.cuts == 1
        assert (new.id in {link.id for link in (await store.page(10)).links}) is commit_arrives
        (made,) = await store.add_many([new])
        assert isinstance(made, Link)
        assert made.id == new.id
        assert [link.id for link in (await store.page(10)).links if link.code != "taken"] == [new.id]


async def test_a_create_that_is_retried_after_losing_the_connection_at_any_byte_creates_one_link(
    postgresql: Postgresql, database: str
) -> None:
    await migrated(database, postgresql)
    async with (
        CutProxy(postgresql.host, postgresql.port) as proxy,
        opened(postgresql_store(servers(database, postgresql, port=proxy.port), codes_in_order())) as store,
    ):
        await store.add_many([keyed("first", "first")])  # leaves a pooled connection with prepared statements
        wanted = []
        for reply_bytes in range(0, 2000, 3):
            wanted.append(keyed(f"key-{reply_bytes}", f"code-{reply_bytes}"))
            cuts = proxy.connections_cut
            proxy.cut_after_reply_bytes(reply_bytes)
            (made,) = await retry_outages(lambda: store.add_many(wanted[-1:]))
            assert isinstance(made, Link) and made.id == wanted[-1].id
            if proxy.connections_cut == cuts:
                break
        assert 50 < len(wanted) < 600, "replies must have been cut at every position, until one was complete"
        query = "SELECT id FROM links WHERE code LIKE 'code-%'"
        rows = await asyncio.to_thread(postgresql.run_sql, query, database=database)
        assert sorted(rows.split()) == sorted(str(one.id) for one in wanted)


async def test_a_terminated_pooled_connection_is_replaced_without_an_error(
    postgresql: Postgresql, database: str
) -> None:
    address = await migrated(database, postgresql)
    async with opened(postgresql_store(address, codes_in_order())) as store:
        await asyncio.gather(*(store.add_many([draft(f"code-{n}")]) for n in range(4)))
        end = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{database}'"
        await asyncio.to_thread(postgresql.run_sql, end)
        answers = await asyncio.gather(*(store.add_many([draft(f"more-{n}")]) for n in range(4)))
        assert all(isinstance(answer, Link) for (answer,) in answers)


async def test_a_pooled_connection_that_became_read_only_is_replaced_without_an_error(
    postgresql: Postgresql, database: str
) -> None:
    address = await migrated(database, postgresql)
    connections = PostgresqlDatabase(address)

    async def demote(connection: Any) -> None:
        await connection.execute(sa.text("SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY"))

    async with opened(SqlLinkRepository(connections)) as store:
        await connections.write(demote)
        (made,) = await store.add_many([draft()])
        assert isinstance(made, Link)


class InterruptedWrite:
    """A write that is interrupted during its first statement."""

    def __init__(self, server: Postgresql, proxy: CutProxy) -> None:
        self._server = server
        self._proxy = proxy
        self.backends: list[int] = []  # one for each attempt

    async def __call__(self, connection: AsyncConnection) -> None:
        self.backends.append((await connection.execute(sa.text("SELECT pg_backend_pid()"))).scalar_one())
        if len(self.backends) == 1:
            await connection.execute(sa.text("SELECT pg_sleep(1)"))
        await connection.execute(sa.text("UPDATE links SET version = version + 1"))

    async def interrupt(self, fault: str) -> None:
        await until(lambda: self._server.run_sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1")
        (backend,) = self.backends
        match fault:
            case "57P01":  # the server ends the connection
                await asyncio.to_thread(self._server.run_sql, f"SELECT pg_terminate_backend({backend})")
            case "57P02":  # a crash ends all connections; new ones are refused with 57P03
                os.kill(backend, signal.SIGKILL)
            case "stop fast":
                await asyncio.to_thread(self._server.stop)
                await asyncio.to_thread(self._server.start)
            case "connection cut":
                self._proxy.cut_after_reply_bytes(0)


async def backends_of(connections: PostgresqlDatabase) -> set[int]:
    """Return the ids of the server processes behind the pooled write connections."""

    async def backend(connection: AsyncConnection) -> int:
        return int((await connection.execute(sa.text("SELECT pg_backend_pid(), pg_sleep(0.2)"))).one()[0])

    return set(await asyncio.gather(*(connections.write(backend) for _ in range(4))))


@pytest.mark.parametrize("fault", ["57P01", "57P02", "stop fast", "connection cut"])
async def test_an_interrupted_write_is_done_once_on_a_new_connection_and_the_old_ones_are_dropped(
    own_postgresql: Postgresql, fault: str
) -> None:
    name = own_postgresql.fresh_database()
    await migrated(name, own_postgresql)
    async with CutProxy(own_postgresql.host, own_postgresql.port) as proxy:
        connections = PostgresqlDatabase(servers(name, own_postgresql, port=proxy.port))
        async with opened(SqlLinkRepository(connections)) as store:
            await store.add_many([draft("cat")])
            old = await backends_of(connections)
            assert len(old) == 4
            write = InterruptedWrite(own_postgresql, proxy)
            if fault in ("57P01", "connection cut"):
                await asyncio.gather(connections.write(write), write.interrupt(fault))
            else:  # the restart may take longer than the time for which a write is retried
                await asyncio.gather(retry_outages(lambda: connections.write(write)), write.interrupt(fault))
            first, *_, last = write.backends
            assert first in old
            assert last not in old
            assert (await store.find_many(["cat"]))["cat"].version == 2
            assert not old & await backends_of(connections)


async def test_all_pooled_connections_of_a_read_only_primary_are_dropped(postgresql: Postgresql, database: str) -> None:
    connections = PostgresqlDatabase(await migrated(database, postgresql))

    async def write_as_on_a_standby(connection: AsyncConnection) -> None:
        if len(seen) == 0:
            seen.append(connection)
            await connection.execute(sa.text("SET TRANSACTION READ ONLY"))
        await connection.execute(sa.text("UPDATE links SET version = version + 1"))

    seen: list[AsyncConnection] = []
    async with opened(SqlLinkRepository(connections)) as store:
        await store.add_many([draft("cat")])
        old = await backends_of(connections)
        await connections.write(write_as_on_a_standby)
        assert (await store.find_many(["cat"]))["cat"].version == 2
        assert not old & await backends_of(connections)


async def test_a_write_is_retried_until_the_primary_is_writable(
    own_postgresql: Postgresql,
) -> None:
    async with opened(postgresql_store(await migrated(own_postgresql.fresh_database(), own_postgresql))) as store:
        await store.add_many([draft("cat")])
        await asyncio.to_thread(set_read_only, own_postgresql, "on")
        with pytest.raises(StoreUnavailable):
            await store.add_many([draft("dog")])
        assert set(await store.find_many(["cat", "dog"])) == {"cat"}
        writing = asyncio.create_task(store.add_many([draft("dog")]))
        await asyncio.sleep(0.5)  # enough for several attempts
        assert not writing.done()
        await asyncio.to_thread(set_read_only, own_postgresql, "off")
        (made,) = await writing
        assert isinstance(made, Link)


def set_read_only(server: Postgresql, value: str) -> None:
    """Turn read-only mode on or off, as in a manual switchover. PostgreSQL reloads its settings in the background."""
    server.run_sql(f"ALTER SYSTEM SET default_transaction_read_only = {value}", "SELECT pg_reload_conf()")
    wait_until(lambda: server.run_sql("SHOW default_transaction_read_only") == value, "the setting is reloaded", 20)


async def test_an_interrupted_read_is_repeated_on_a_new_connection(
    own_postgresql: Postgresql,
) -> None:
    name = own_postgresql.fresh_database()
    async with opened(postgresql_store(await migrated(name, own_postgresql))) as store:
        await store.add_many([draft("cat")])
        end = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{name}'"
        for _ in range(3):
            lookups = [asyncio.create_task(store.find_many(["cat"])) for _ in range(8)]
            await asyncio.to_thread(own_postgresql.run_sql, end)
            assert all("cat" in found for found in await asyncio.gather(*lookups))


async def refusal_of(server: Postgresql) -> Exception:
    with pytest.raises((ConnectionRefusedError, asyncpg.PostgresError)) as refused:
        await asyncpg.connect(host=server.host, port=server.port, user=server.user, password=server.password)
    return refused.value


async def test_a_host_that_is_starting_does_not_delay_the_next_one(
    postgresql_pair: PostgresqlPair,
) -> None:
    starting = postgresql_pair.replica
    starting.stop()
    # Without hot_standby, the replica refuses connections with 57P03, like any server that is starting.
    starting.configuration["hot_standby"] = "off"
    await asyncio.to_thread(starting.launch)
    refusal = await refusal_of(starting)
    while isinstance(refusal, ConnectionRefusedError):
        await asyncio.sleep(0.02)
        refusal = await refusal_of(starting)
    assert isinstance(refusal, asyncpg.CannotConnectNowError)
    address = servers("postgres", starting, postgresql_pair.primary)
    async with time_limit(1):
        connection = await Connector(address, HostRole.PRIMARY, {}).connect()
    assert await connection.fetchval("SELECT pg_is_in_recovery()") is False
    await connection.close()


async def test_a_killed_server_is_unavailable_at_once_and_used_again_after_a_restart(
    own_postgresql: Postgresql,
) -> None:
    address = await migrated(own_postgresql.fresh_database(), own_postgresql)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        await store.find_many(["cat"])
        await asyncio.to_thread(own_postgresql.kill)
        async with time_limit(1.5):
            with pytest.raises(StoreUnavailable):
                await store.find_many(["cat"])
        async with time_limit(4.5):
            with pytest.raises(StoreUnavailable):
                await store.add_many([draft("dog")])
        await asyncio.to_thread(own_postgresql.start)
        async with time_limit(3):
            assert "cat" in await retry_outages(lambda: store.find_many(["cat"]))
            await retry_outages(lambda: store.add_many([draft("dog")]))


async def test_reads_from_a_hanging_server_fail_soon_and_succeed_again_when_it_continues(
    own_postgresql: Postgresql,
) -> None:
    address = await migrated(own_postgresql.fresh_database(), own_postgresql)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        await asyncio.gather(*(store.find_many(["cat"]) for _ in range(3)))
        await asyncio.to_thread(own_postgresql.pause)
        try:
            async with time_limit(1.5):
                answers = await asyncio.gather(*(store.find_many(["cat"]) for _ in range(20)), return_exceptions=True)
            assert all(isinstance(answer, StoreUnavailable) for answer in answers)
        finally:
            await asyncio.to_thread(own_postgresql.resume)
        async with time_limit(5):
            assert "cat" in await retry_outages(lambda: store.find_many(["cat"]))


async def test_writes_and_reads_follow_the_primary_to_another_host(postgresql_pair: PostgresqlPair) -> None:
    name = postgresql_pair.primary.fresh_database()
    address = await migrated(name, *postgresql_pair.members)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        await store.find_many(["cat"])
        await asyncio.to_thread(postgresql_pair.wait_until_replicating)
        await asyncio.to_thread(postgresql_pair.primary.kill)
        await asyncio.to_thread(postgresql_pair.promote_replica)
        async with time_limit(4):
            (made,) = await retry_outages(lambda: store.add_many([keyed("k", "dog")]))
            assert set(await retry_outages(lambda: store.find_many(["cat", "dog"]))) == {"cat", "dog"}
        assert isinstance(made, Link)


async def test_connections_move_from_a_demoted_primary_to_the_new_one(postgresql_pair: PostgresqlPair) -> None:
    name = postgresql_pair.primary.fresh_database()
    address = await migrated(name, *postgresql_pair.members)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        await store.find_many(["cat"])
        await asyncio.to_thread(postgresql_pair.switch_over)
        (made,) = await retry_outages(lambda: store.add_many([draft("dog")]))
        assert isinstance(made, Link)
        assert set(await retry_outages(lambda: store.find_many(["cat", "dog"]))) == {"cat", "dog"}


async def test_readers_prefer_a_replica_and_fall_back_to_the_primary(
    postgresql_pair: PostgresqlPair,
) -> None:
    address = servers("postgres", *postgresql_pair.members)
    connector = Connector(address, HostRole.REPLICA_IF_ANY, {})
    for _ in range(4):
        connection = await connector.connect()
        assert await connection.fetchval("SELECT pg_is_in_recovery()") is True
        await connection.close()
    await asyncio.to_thread(postgresql_pair.replica.kill)
    connection = await connector.connect()
    assert await connection.fetchval("SELECT pg_is_in_recovery()") is False
    await connection.close()


async def test_a_silent_host_does_not_delay_the_next_one(postgresql: Postgresql) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        hosts = (silent.getsockname(), (postgresql.host, postgresql.port))
        address = Servers(hosts, postgresql.user, postgresql.password, "postgres")
        connector = Connector(address, HostRole.PRIMARY, {})
        async with time_limit(2):
            await (await connector.connect()).close()
        async with time_limit(0.5):  # the last good host is tried first
            await (await connector.connect()).close()


async def test_connections_are_configured_so_that_the_kernel_detects_a_vanished_server(postgresql: Postgresql) -> None:
    connection = await Connector(servers("postgres", postgresql), HostRole.PRIMARY, {}).connect()
    peer = connection._transport.get_extra_info("socket")  # type: ignore[attr-defined]
    assert peer.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1
    assert peer.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) == 2
    assert peer.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 3000
    await connection.close()


async def test_cancelling_the_caller_does_not_cancel_its_commit(synchronous_postgresql_pair: PostgresqlPair) -> None:
    pair = synchronous_postgresql_pair
    address = await migrated(pair.primary.fresh_database(), *pair.members)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        await asyncio.to_thread(pair.replica.pause)
        try:
            caller = asyncio.create_task(store.add_many([draft("dog")]))
            await until(lambda: pair.primary.run_sql(WAITING_FOR_STANDBY) == "1")
            caller.cancel()
            with pytest.raises(asyncio.CancelledError):
                await caller
            for _ in range(10):  # half a second, in which a cancelled commit would become visible
                await asyncio.sleep(0.05)
                assert await store.find_many(["dog"]) == {}
            assert await asyncio.to_thread(pair.primary.run_sql, WAITING_FOR_STANDBY) == "1"
        finally:
            await asyncio.to_thread(pair.replica.resume)
        found = await retry_outages(lambda: store.find_many(["dog"]))
        while not found:
            found = await store.find_many(["dog"])
        assert "dog" in found


CANCEL_REQUEST = (80877102).to_bytes(4)  # the protocol's request to cancel a statement


async def test_neither_a_timeout_nor_a_cancelled_caller_sends_a_cancel_request(
    postgresql: Postgresql, database: str
) -> None:
    await migrated(database, postgresql)
    async with (
        CutProxy(postgresql.host, postgresql.port) as proxy,
        opened(postgresql_store(servers(database, postgresql, port=proxy.port))) as store,
    ):
        await store.add_many([draft("cat")])
        await store.find_many(["cat"])
        proxy.freeze()
        timed_out = asyncio.create_task(store.find_many(["cat"]))
        cancelled = asyncio.create_task(store.change("cat", Change(enabled=False), NOW))
        await asyncio.sleep(0.1)
        cancelled.cancel()
        with pytest.raises(StoreUnavailable):
            await timed_out
        proxy.thaw()
        assert not (await retry_outages(lambda: found_changed(store)))["cat"].enabled
        assert CANCEL_REQUEST not in proxy.requests


async def found_changed(store: SqlLinkRepository) -> Any:
    found = await store.find_many(["cat"])
    if found["cat"].enabled:
        raise StoreUnavailable("not yet")
    return found


async def test_a_commit_that_stopped_waiting_for_its_standby_has_an_unknown_outcome(
    synchronous_postgresql_pair: PostgresqlPair,
) -> None:
    pair = synchronous_postgresql_pair
    address = await migrated(pair.primary.fresh_database(), *pair.members)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        new = draft("dog")
        await asyncio.to_thread(pair.replica.pause)
        try:
            writing = asyncio.create_task(store.add_many([new]))
            await until(lambda: pair.primary.run_sql(WAITING_FOR_STANDBY) == "1")
            cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
            await asyncio.to_thread(pair.primary.run_sql, cancel)
            with pytest.raises(OutcomeUnknown):
                await writing
        finally:
            await asyncio.to_thread(pair.replica.resume)
        (made,) = await retry_outages(lambda: store.add_many([new]))
        assert made.id == new.id


async def test_hanging_commits_do_not_block_reads_and_the_next_write_fails_soon(
    synchronous_postgresql_pair: PostgresqlPair,
) -> None:
    pair = synchronous_postgresql_pair
    address = await migrated(pair.primary.fresh_database(), *pair.members)
    async with opened(postgresql_store(address)) as store:
        await store.add_many([draft("cat")])
        await asyncio.to_thread(pair.replica.pause)
        try:
            writes = [asyncio.create_task(store.add_many([draft(f"code-{n}")])) for n in range(4)]
            await until(lambda: pair.primary.run_sql(WAITING_FOR_STANDBY) == "4")
            async with time_limit(1):
                assert "cat" in await store.find_many(["cat"])
            async with time_limit(2):
                with pytest.raises(StoreUnavailable):
                    await store.add_many([draft("one-too-many")])
        finally:
            await asyncio.to_thread(pair.replica.resume)
        outcomes = await asyncio.gather(*writes, return_exceptions=True)
        assert all(isinstance(outcome, list | OutcomeUnknown) for outcome in outcomes)
