"""Connections to Redis: how calls share them, what happens after errors, and how Sentinels are asked for the master."""

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest

from tests.analytics.redis_stores import address_of
from tests.local_servers.redis import Redis, RedisSentinel
from urlshortener.analytics.redis.connection import Command, RedisClient, RedisServer, Sentinels
from urlshortener.errors import StoreUnavailable

pytestmark = pytest.mark.slow

Connect = Callable[..., RedisClient]


@pytest.fixture
async def connect() -> AsyncIterator[Connect]:
    """Creates clients, and closes them after the test."""
    clients: list[RedisClient] = []

    def make_client(address: RedisServer | Sentinels) -> RedisClient:
        clients.append(RedisClient(address))
        return clients[-1]

    yield make_client
    for client in clients:
        await client.close()


class FakeServer:
    """Answers each Redis command with a fixed reply."""

    def __init__(self, **replies: bytes) -> None:
        self._replies = {
            "ROLE": b"*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n",
            "INFO": bulk(b"# Server\r\nrun_id:fake\r\nrole:master\r\nconnected_slaves:0\r\n"),
            "CONFIG": b"*2\r\n$16\r\nmaxmemory-policy\r\n$10\r\nnoeviction\r\n",
            "CLIENT": b"+OK\r\n",
            **replies,
        }
        self.connections = 0
        self.port = 0
        self._received: set[str] = set()

    async def __aenter__(self) -> "FakeServer":
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                name = (await _command(reader))[0].decode().upper()
                self._received.add(name)
                writer.write(self._replies[name])
        writer.close()

    async def has_received(self, name: str) -> bool:
        return name in self._received


def bulk(text: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(text), text)


async def _command(reader: asyncio.StreamReader) -> list[bytes]:
    parts = []
    for _ in range(int((await reader.readuntil())[1:])):
        length = int((await reader.readuntil())[1:])
        parts.append((await reader.readexactly(length + 2))[:-2])
    return parts


def fake_sentinel(port: int) -> FakeServer:
    return FakeServer(SENTINEL=b"*2\r\n" + bulk(b"127.0.0.1") + bulk(b"%d" % port))


async def wait_until(condition: Callable[[], Awaitable[bool]], within_seconds: float = 5) -> None:
    end = time.monotonic() + within_seconds
    while not await condition():
        assert time.monotonic() < end, f"not within {within_seconds} s"
        await asyncio.sleep(0.02)


async def answers(client: RedisClient) -> bool:
    with contextlib.suppress(StoreUnavailable):
        return await client.read(("ECHO", "here")) == [b"here"]
    return False


async def test_many_concurrent_calls_share_a_few_connections(connect: Connect, own_redis: Redis) -> None:
    client = connect(address_of(own_redis))
    echoes = await asyncio.gather(*(client.read(("ECHO", f"{n}")) for n in range(200)))
    assert echoes == [[b"%d" % n] for n in range(200)]
    assert int(own_redis.ask("INFO", "clients")["connected_clients"]) <= 9  # including the connection of this command


async def test_a_call_never_receives_the_reply_to_a_cancelled_call(connect: Connect) -> None:
    async with FakeServer(SLOW=b"+slow", ECHO=bulk(b"next")) as server:  # the reply to SLOW is incomplete
        client = connect(RedisServer("127.0.0.1", server.port))
        slow = asyncio.ensure_future(client.read(("SLOW",)))
        await wait_until(lambda: server.has_received("SLOW"))
        slow.cancel()
        assert await client.read(("ECHO", "next")) == [b"next"]


@pytest.mark.parametrize("is_connected", [False, True])
async def test_a_call_can_be_cancelled_at_any_moment(connect: Connect, is_connected: bool) -> None:
    async with FakeServer(ECHO=bulk(b"next")) as server:
        for iterations in range(40):
            client = connect(RedisServer("127.0.0.1", server.port))
            if is_connected:
                await client.read(("ECHO", "next"))
            call = asyncio.ensure_future(client.read(("ECHO", "next")))
            for _ in range(iterations):
                await asyncio.sleep(0)
            was_running = call.cancel()
            await asyncio.wait([call])
            assert call.cancelled() == was_running, f"after {iterations} iterations of the event loop"
            await client.close()


FAILOVER_ERRORS = {
    "READONLY": b"-READONLY You can't write against a read only replica.\r\n",
    "LOADING": b"-LOADING Redis is loading the dataset in memory\r\n",
    "NOREPLICAS": b"-NOREPLICAS Not enough good replicas to write.\r\n",
    "MASTERDOWN": b"-MASTERDOWN Link with MASTER is down\r\n",
    "UNBLOCKED": b"-UNBLOCKED force unblock from blocking operation, instance state changed\r\n",
    "OOM": b"-OOM command not allowed when used memory > 'maxmemory'.\r\n",
    "NOPERM": b"-NOPERM this user has no permissions to run the 'incr' command\r\n",
}


@pytest.mark.parametrize("error", FAILOVER_ERRORS)
async def test_errors_during_a_failover_raise_store_unavailable_and_close_the_connection(
    connect: Connect, error: str
) -> None:
    async with FakeServer(INCR=FAILOVER_ERRORS[error], PING=b"+PONG\r\n") as server:
        client = connect(RedisServer("127.0.0.1", server.port))
        assert await client.read(("PING",)) == [b"PONG"]
        assert server.connections == 1
        with pytest.raises(StoreUnavailable, match=r"^The analytics store is unavailable\.$"):
            await client.read(("INCR", "secret"), ("PING",))
        assert await client.read(("PING",)) == [b"PONG"]
        assert server.connections == 2


async def test_the_client_reconnects_when_a_killed_server_is_back(connect: Connect, own_redis: Redis) -> None:
    client = connect(address_of(own_redis))
    assert await answers(client)
    await asyncio.to_thread(own_redis.kill)
    for _ in range(3):
        assert not await answers(client)
    await asyncio.to_thread(own_redis.start)
    await wait_until(lambda: answers(client), within_seconds=3)
    assert client.generation == 1, "a restarted server may have lost the latest counts, so the generation increases"


async def test_idle_connections_closed_by_a_restart_cause_no_error(connect: Connect, own_redis: Redis) -> None:
    client = connect(address_of(own_redis))
    assert await answers(client)
    await asyncio.to_thread(own_redis.kill)
    await asyncio.to_thread(own_redis.start)
    assert await answers(client)


async def test_calls_to_a_hanging_server_fail_within_seconds(connect: Connect, own_redis: Redis) -> None:
    client = connect(address_of(own_redis))
    assert await answers(client)
    own_redis.pause()
    begin = time.monotonic()
    assert await asyncio.gather(*(answers(client) for _ in range(20))) == [False] * 20
    assert time.monotonic() - begin < 4
    own_redis.resume()
    await wait_until(lambda: answers(client))
    assert client.generation == 0, "the same server process still has all counts"


async def test_a_wrong_password_is_not_in_errors_or_logs(
    connect: Connect, redis_server: Redis, caplog: pytest.LogCaptureFixture
) -> None:
    client = connect(RedisServer(redis_server.host, redis_server.port, "a wrong password"))
    with pytest.raises(StoreUnavailable) as refused:
        await client.read(("PING",))
    assert "wrong" not in f"{refused.value!r}{caplog.text}{client.address!r}"


async def test_an_eviction_policy_that_may_delete_counts_is_logged_as_an_error(
    connect: Connect, own_redis: Redis, caplog: pytest.LogCaptureFixture
) -> None:
    own_redis.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    assert await answers(connect(address_of(own_redis)))
    (record,) = [record for record in caplog.records if record.levelno == logging.ERROR]
    assert record.message == "counts_may_be_evicted"


async def test_an_unreadable_eviction_policy_is_logged(connect: Connect, caplog: pytest.LogCaptureFixture) -> None:
    async with FakeServer(CONFIG=b"-NOPERM this user has no permissions\r\n", ECHO=bulk(b"here")) as server:
        assert await answers(connect(RedisServer("127.0.0.1", server.port)))
    assert "counts_policy_unknown" in caplog.text


async def test_nothing_is_logged_if_the_eviction_policy_is_correct(
    connect: Connect, redis_server: Redis, caplog: pytest.LogCaptureFixture
) -> None:
    assert await answers(connect(address_of(redis_server)))
    assert not caplog.records


async def test_the_master_is_found_if_at_least_one_sentinel_knows_it(connect: Connect, redis_server: Redis) -> None:
    replica = FakeServer(ROLE=b"*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:1\r\n$9\r\nconnected\r\n:0\r\n")
    async with (
        replica,
        fake_sentinel(replica.port) as stale,
        fake_sentinel(replica.port) as stale_too,
        fake_sentinel(redis_server.port) as right,
    ):
        hosts = [("127.0.0.1", sentinel.port) for sentinel in (stale, stale_too, right)]
        assert await answers(connect(Sentinels(hosts, "mymaster", redis_server.password)))
        assert replica.connections == 1


async def test_one_working_sentinel_is_enough(connect: Connect, redis_server: Redis) -> None:
    async with (
        FakeServer(SENTINEL=b"") as hangs,
        FakeServer(SENTINEL=b"*-1\r\n") as ignorant,
        fake_sentinel(redis_server.port) as right,
    ):
        hosts = [("127.0.0.1", port) for port in (hangs.port, ignorant.port, 1, right.port)]
        begin = time.monotonic()
        assert await answers(connect(Sentinels(hosts, "mymaster", redis_server.password)))
        assert time.monotonic() - begin < 1


async def test_a_replica_is_never_used_as_the_master(connect: Connect) -> None:
    replica = FakeServer(ROLE=b"*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:1\r\n$9\r\nconnected\r\n:0\r\n")
    async with replica, fake_sentinel(replica.port) as sentinel:
        assert not await answers(connect(Sentinels([("127.0.0.1", sentinel.port)], "mymaster")))


async def test_a_new_master_is_found_within_seconds(connect: Connect, own_redis_sentinel: RedisSentinel) -> None:
    group = own_redis_sentinel
    client = connect(Sentinels(group.hosts, group.master_name, group.password))
    assert await answers(client)
    former, run_id = group.master(), client.run_id
    await asyncio.to_thread(former.kill)
    await wait_until(lambda: answers(client), within_seconds=5)
    assert (client.run_id != run_id, client.generation) == (True, 1)


async def test_a_write_does_not_wait_for_the_replication_of_another(
    connect: Connect, redis_sentinel: RedisSentinel
) -> None:
    client = connect(Sentinels(redis_sentinel.hosts, redis_sentinel.master_name, redis_sentinel.password))

    async def write(*commands: Command) -> float:
        async with client.write_connection() as connection:
            await connection.execute(*commands)
        return time.monotonic()

    waited, written = await asyncio.gather(write(("INCR", "a"), ("WAIT", 9, 500)), write(("INCR", "b")))
    assert written < waited - 0.1


async def test_the_number_of_replicas_is_updated(connect: Connect, own_redis_sentinel: RedisSentinel) -> None:
    group = own_redis_sentinel
    client = connect(Sentinels(group.hosts, group.master_name, group.password))

    async def replicas() -> int:
        async with client.write_connection() as connection:
            await connection.refresh_replicas()
            return connection.replicas

    async def is_one() -> bool:
        return await replicas() == 1

    assert await replicas() == 2
    await asyncio.to_thread(group.replicas()[0].kill)
    await wait_until(is_one)
