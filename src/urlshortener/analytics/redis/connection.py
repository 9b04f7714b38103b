"""Connects to the Redis master, at a fixed address or at the address that Sentinel reports."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from redis.asyncio.connection import Connection
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff
from redis.exceptions import RedisError, ResponseError

from urlshortener.backoff import Backoff
from urlshortener.errors import StoreUnavailable
from urlshortener.messages import Message
from urlshortener.telemetry import LOG, STATS_AVAILABLE, STATS_FAILOVERS

_SENTINEL_SECONDS = 0.5
_MASTER_CHECK_SECONDS = 0.5  # must be much shorter than the grace period
_CONNECT_SECONDS = 0.5
_REPLY_SECONDS = 1.0  # for each reply; must be longer than the time limit of WAIT
_CALL_SECONDS = 3.0  # for a whole call: waiting for a connection, finding the master, connecting, all replies
_FIRST_RETRY_SECONDS = 0.05
_MAX_RETRY_SECONDS = 0.5
_WRITE_CONNECTIONS = 4
_READ_CONNECTIONS = 4
_REPLICAS_REFRESH_SECONDS = 2.0

Command = Sequence[str | bytes | int]
Reply = Any  # bytes, int, None, or a list of these


@dataclass(frozen=True, slots=True)
class RedisServer:
    """A single Redis at a fixed address."""

    host: str
    port: int
    password: str = field(default="", repr=False)
    user: str = ""
    database: int = 0


@dataclass(frozen=True, slots=True)
class Sentinels:
    """The Sentinels that know the current master. User, password and database are those of the master."""

    hosts: Sequence[tuple[str, int]]
    master: str  # its name in Sentinel's configuration
    password: str = field(default="", repr=False)
    user: str = ""
    database: int = 0


class FunctionMissing(StoreUnavailable):
    """The server does not have the function library, so no function was called.

    If this error occurs again after the library was loaded, another server has become master. Callers then treat the
    error like any other outage.
    """


class _NoMaster(RedisError):
    """None of the known servers is a master."""


class ServerConnection:
    """One connection to one server. It must not be used again after an error."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.run_id = ""
        self.generation = 0
        self.has_succeeded = False
        self.replicas = 0  # online replicas at `_replicas_updated_at`
        self._replicas_updated_at = float("-inf")

    async def pipeline(self, commands: Sequence[Command]) -> list[Reply | ResponseError]:
        """Send all commands at once and return one reply for each. Errors of commands are returned, not raised."""
        with _keeping_cancellation():
            await self._connection.send_packed_command(self._connection.pack_commands(commands), check_health=False)
        replies: list[Reply | ResponseError] = []
        for _ in commands:
            try:
                replies.append(await self._connection.read_response(disable_decoding=True))
            except ResponseError as error:
                replies.append(error)
        return replies

    async def execute(self, *commands: Command) -> list[Reply]:
        """Send all commands at once and return their replies. Raises the first error among them."""
        replies = await self.pipeline(commands)
        for reply in replies:
            if isinstance(reply, ResponseError):
                raise FunctionMissing if "Function not found" in str(reply) else reply
        return replies

    async def refresh_replicas(self) -> None:
        """Update `replicas` if the number is older than _REPLICAS_REFRESH_SECONDS."""
        now = asyncio.get_running_loop().time()
        if now - self._replicas_updated_at >= _REPLICAS_REFRESH_SECONDS:
            (text,) = await self.execute(("INFO", "replication"))
            self.update_replicas(parse_info(text))

    def update_replicas(self, info: dict[str, str]) -> None:
        """Read the number of replicas from INFO's replication section."""
        if info.get("role") != "master":
            raise _NoMaster
        self.replicas = count_online_replicas(info)
        self._replicas_updated_at = asyncio.get_running_loop().time()

    async def is_reusable(self) -> bool:
        """Whether the connection is open and has no unread data."""
        with contextlib.suppress(RedisError, OSError):
            return not await self._connection.can_read()
        return False

    async def close(self) -> None:
        with contextlib.suppress(RedisError, OSError):
            await self._connection.disconnect(nowait=True)


class RedisClient:
    """A small pool of connections to the current master. Each call uses one connection exclusively.

    The command WAIT blocks its connection. So while a batch waits for replicas, the next batch uses another connection.
    Reads and writes have separate limits for the number of connections, so reads never wait for writes.

    After any error, all idle connections are closed, and the next call looks for the master again. If this fails too,
    the delay before each further attempt grows.
    """

    def __init__(self, address: RedisServer | Sentinels) -> None:
        self.address = address
        self.run_id = ""  # of the Redis process that was used last
        self.generation = 0  # increases when the master process changes; the new one may have older data
        self._idle: list[ServerConnection] = []
        self._write_slots = asyncio.Semaphore(_WRITE_CONNECTIONS)
        self._read_slots = asyncio.Semaphore(_READ_CONNECTIONS)
        self._backoff = Backoff(_FIRST_RETRY_SECONDS, _MAX_RETRY_SECONDS)
        self._connect_delay_seconds = 0.0
        self._master: tuple[str, int] | None = None  # the address of the latest connection
        self._next_master_check_at = float("-inf")
        self._closed = False

    async def read(self, *commands: Command) -> list[Reply]:
        """Execute commands on the master in one round trip, and return the replies."""
        async with self._connection(self._read_slots) as connection:
            return await connection.execute(*commands)

    @contextlib.asynccontextmanager
    async def write_connection(self) -> AsyncIterator[ServerConnection]:
        """A connection for writes."""
        async with self._connection(self._write_slots) as connection:
            yield connection

    async def follow_sentinels(self) -> None:
        """Switch to another master if the Sentinels have promoted one. They are asked at most twice a second.

        A failover does not always cause an error: if a replica misses it, the former master accepts writes for about
        10 s. These writes are then discarded.
        """
        now = asyncio.get_running_loop().time()
        if now < self._next_master_check_at:
            return
        candidates = await self._master_candidates()
        if not candidates:
            return
        if candidates[0] != self._master:
            async with self._connection(self._write_slots, reconnect=True):
                pass  # connecting has updated the generation
        self._next_master_check_at = now + _MASTER_CHECK_SECONDS

    async def load_library(self, library: str) -> None:
        """Load a function library into the master. An existing library of the same name is never replaced.

        Redis replicates and persists libraries.
        """
        async with self._connection(self._write_slots) as connection:
            (reply,) = await connection.pipeline([("FUNCTION", "LOAD", library)])
            if isinstance(reply, ResponseError) and "already exists" not in str(reply):
                raise reply

    async def close(self) -> None:
        self._closed = True
        await self._close_idle()

    @contextlib.asynccontextmanager
    async def _connection(
        self, slots: asyncio.Semaphore, *, reconnect: bool = False
    ) -> AsyncIterator[ServerConnection]:
        connection: ServerConnection | None = None
        try:
            async with asyncio.timeout(_CALL_SECONDS), slots:
                connection = await (self._reconnect() if reconnect else self._acquire())
                yield connection
        except FunctionMissing:
            assert connection is not None  # the server has replied to all commands, so the connection can be reused
            await self._release(connection)
            raise
        except (RedisError, OSError, TimeoutError) as error:
            await self._handle_failure(connection, error)
            raise StoreUnavailable(Message("The analytics store is unavailable.")) from None
        except BaseException:  # cancelled: close the connection, because replies to this call may still arrive
            if connection is not None:
                await connection.close()
            raise
        else:
            STATS_AVAILABLE.set(1)
            self._backoff.reset()
            self._connect_delay_seconds = 0.0
            connection.has_succeeded = True
            await self._release(connection)

    async def _acquire(self) -> ServerConnection:
        while self._idle:
            connection = self._idle.pop()
            if await connection.is_reusable() and connection.generation == self.generation:
                return connection
            await connection.close()
        await asyncio.sleep(self._connect_delay_seconds)
        return await self._connect_to_master(await self._master_candidates())

    async def _reconnect(self) -> ServerConnection:
        """Connect only to the server that most Sentinels report, because any other may be a former master."""
        await self._close_idle()
        return await self._connect_to_master((await self._master_candidates())[:1])

    async def _release(self, connection: ServerConnection) -> None:
        if connection.generation == self.generation and not self._closed:
            self._idle.append(connection)
        else:
            await connection.close()

    async def _handle_failure(self, connection: ServerConnection | None, error: Exception) -> None:
        STATS_AVAILABLE.set(0)
        LOG.warning("counts_unreachable", extra={"reason": _reason(error)})
        if connection is not None:
            await connection.close()
        if connection is None or not connection.has_succeeded:
            self._connect_delay_seconds = self._backoff.next_seconds()
        await self._close_idle()

    async def _close_idle(self) -> None:
        while self._idle:
            await self._idle.pop().close()

    async def _connect_to_master(self, candidates: Sequence[tuple[str, int]]) -> ServerConnection:
        """Connect to the first candidate that reports that it is the master."""
        failure: Exception = _NoMaster()
        for host, port in candidates:
            connection = make_connection(host, port, self.address)
            try:
                await self._check_server(connection, (host, port))
            except (RedisError, OSError, TimeoutError) as error:
                await connection.close()
                failure = error
            except BaseException:
                await connection.close()
                raise
            else:
                return connection
        raise failure

    async def _master_candidates(self) -> list[tuple[str, int]]:
        match self.address:
            case RedisServer(host, port):
                return [(host, port)]
            case Sentinels(hosts, master):
                answers = await asyncio.gather(*(_ask_sentinel(host, port, master) for host, port in hosts))
                # A Sentinel may have outdated information, so begin with the address that most Sentinels report.
                return [address for address, _ in Counter(filter(None, answers)).most_common()]

    async def _check_server(self, connection: ServerConnection, address: tuple[str, int]) -> None:
        role, server, replication = await connection.execute(("ROLE",), ("INFO", "server"), ("INFO", "replication"))
        if role[0] != b"master":
            raise _NoMaster
        connection.update_replicas(parse_info(replication))
        connection.run_id = parse_info(server)["run_id"]
        has_changed = connection.run_id != self.run_id
        if has_changed:
            self._begin_generation(connection.run_id)
        # Do this before the next `await`, during which another task may connect to a different server.
        connection.generation, self._master = self.generation, address
        if has_changed:
            await _check_eviction_policy(connection)

    def _begin_generation(self, run_id: str) -> None:
        if self.run_id:
            self.generation += 1
            STATS_FAILOVERS.inc()
            LOG.warning("counts_moved", extra={"generation": self.generation})
        self.run_id = run_id


@contextlib.contextmanager
def _keeping_cancellation() -> Iterator[None]:
    """Raise CancelledError if the task was cancelled in this block, but the block has ignored the cancellation.

    redis-py sends commands with `asyncio.wait_for`. In Python 3.11, this function ignores a cancellation that arrives
    just as the command has been sent. A task with a loop would then never end, and its TaskGroup would wait forever.
    """
    task = asyncio.current_task()
    assert task is not None
    before = task.cancelling()
    yield
    if task.cancelling() > before:
        raise asyncio.CancelledError


def make_connection(host: str, port: int, credentials: RedisServer | Sentinels) -> ServerConnection:
    """Create a connection that opens when it is first used."""
    return ServerConnection(
        Connection(
            host=host,
            port=port,
            db=credentials.database,
            username=credentials.user or None,
            password=credentials.password or None,
            protocol=2,
            driver_info=None,  # otherwise, redis-py reads its version from disk for each connection
            socket_timeout=_REPLY_SECONDS,
            socket_connect_timeout=_CONNECT_SECONDS,
            # Never retry: a failed command may have been executed, and only the caller can repeat it safely.
            retry=Retry(NoBackoff(), 0),
        )
    )


async def _ask_sentinel(host: str, port: int, master: str) -> tuple[str, int] | None:
    """The master's address according to this Sentinel, or None if it does not answer in time."""
    connection = make_connection(host, port, RedisServer(host, port))
    try:
        async with asyncio.timeout(_SENTINEL_SECONDS):
            (address,) = await connection.execute(("SENTINEL", "GET-MASTER-ADDR-BY-NAME", master))
        return (address[0].decode(), int(address[1])) if address else None
    except (RedisError, OSError, TimeoutError):
        return None
    finally:
        await connection.close()


def parse_info(text: bytes) -> dict[str, str]:
    """The fields of an INFO reply."""
    return dict(line.split(":", 1) for line in text.decode().splitlines() if ":" in line)


def count_online_replicas(info: dict[str, str]) -> int:
    return sum("state=online" in value for name, value in info.items() if name.startswith("slave"))


async def _check_eviction_policy(connection: ServerConnection) -> None:
    (reply,) = await connection.pipeline([("CONFIG", "GET", "maxmemory-policy")])
    if isinstance(reply, ResponseError) or len(reply) != 2:
        LOG.warning("counts_policy_unknown")
    elif reply[1] != b"noeviction":
        LOG.error("counts_may_be_evicted", extra={"maxmemory_policy": reply[1].decode()})


def _reason(error: Exception) -> str:
    """The kind of error. The full text is omitted, because it may contain addresses and arguments."""
    if isinstance(error, ResponseError):
        word = getattr(error, "status_code", None) or str(error).partition(" ")[0]
        if word.isupper() and word.isalpha():
            return str(word)
    return type(error).__name__
