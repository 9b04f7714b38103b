"""Finds the PostgreSQL host with the required role (primary or replica), and connects to it."""

import asyncio
import random
import socket
from collections.abc import Awaitable
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, TypeVar

import asyncpg
from sqlalchemy.exc import DBAPIError

from urlshortener.telemetry import LOG

T = TypeVar("T")
if TYPE_CHECKING:
    Driver = asyncpg.Connection[asyncpg.Record]
else:
    Driver = asyncpg.Connection

CONNECT_SECONDS = 0.8  # for each host

# Timeouts are included: TimeoutError (since Python 3.11, also asyncio.TimeoutError) is a subclass of OSError.
# asyncpg raises InternalClientError if the server has ended the session, but the socket is not closed yet.
CONNECTION_ERRORS = (OSError, asyncpg.InternalClientError)
DRIVER_ERRORS = (*CONNECTION_ERRORS, DBAPIError, asyncpg.PostgresError, asyncpg.InterfaceError)


class HostRole(Enum):
    """The server role that a connection requires."""

    PRIMARY = "primary"
    REPLICA_IF_ANY = "replica"


@dataclass(frozen=True, slots=True)
class Servers:
    """The hosts of a PostgreSQL cluster, the credentials and the name of the database."""

    hosts: tuple[tuple[str, int], ...]
    user: str
    password: str = field(repr=False)
    database: str


class NoServer(Exception):
    """No reachable host has the required role."""


class Connector:
    """Connects to a host with the required role."""

    def __init__(self, servers: Servers, role: HostRole, settings: dict[str, str]) -> None:
        self._servers = servers
        self._role = role
        self._settings = {
            "application_name": "urlshortener links",
            "default_transaction_isolation": "read committed",
            **settings,
        }
        self._last_good: tuple[str, int] | None = None
        self._logged_reasons: dict[tuple[str, int], str] = {}

    async def connect(self) -> Driver:
        """Connect to a host with the required role, or raise NoServer. The timeout for each host is CONNECT_SECONDS."""
        async with AsyncExitStack() as others:
            spare: Driver | None = None  # a connection to a host with the other role
            for host in self._ordered_hosts():
                driver = await self._try_host(host)
                if driver is None:
                    continue
                if await _is_primary(driver) == (self._role is HostRole.PRIMARY):
                    self._last_good = host
                    return driver
                others.callback(driver.terminate)
                spare = spare or driver
            if spare is not None and self._role is HostRole.REPLICA_IF_ANY:
                others.pop_all()
                return spare
        raise NoServer

    def _ordered_hosts(self) -> list[tuple[str, int]]:
        hosts = list(self._servers.hosts)
        if self._role is HostRole.REPLICA_IF_ANY:
            random.shuffle(hosts)
        return sorted(hosts, key=lambda host: host != self._last_good or self._role is not HostRole.PRIMARY)

    async def _try_host(self, host: tuple[str, int]) -> Driver | None:
        try:
            driver = await asyncpg.connect(
                host=host[0],
                port=host[1],
                user=self._servers.user,
                password=self._servers.password,
                database=self._servers.database,
                timeout=CONNECT_SECONDS,
                statement_cache_size=0,  # SQLAlchemy has its own cache
                server_settings=self._settings,
            )
        except DRIVER_ERRORS as error:
            self._log_once(host, sqlstate(error) or type(error).__name__)
            return None
        _detect_dead_peers(driver)
        self._logged_reasons.pop(host, None)
        return driver

    def _log_once(self, host: tuple[str, int], reason: str) -> None:
        if self._logged_reasons.get(host) != reason:
            self._logged_reasons[host] = reason
            LOG.warning("database_unavailable", extra={"host": host[0], "port": host[1], "reason": reason})


async def _is_primary(driver: Driver) -> bool:
    status = getattr(driver.get_settings(), "in_hot_standby", None)  # reported by PostgreSQL 14 and newer
    if status is not None:
        return bool(status == "off")
    return not await statement_within(driver, driver.fetchval("SELECT pg_is_in_recovery()"), CONNECT_SECONDS)


def _detect_dead_peers(driver: Driver) -> None:
    """Make TCP detect within 3 to 5 s that the host no longer responds, for example after a power failure.

    By default, Linux detects this only after about 15 minutes if data was sent, and never on an idle connection.
    """
    transport: asyncio.Transport = driver._transport  # type: ignore[attr-defined]  # asyncpg has no public access to it
    peer = transport.get_extra_info("socket")
    if peer is None or peer.family == socket.AF_UNIX:
        return
    peer.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2)
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 3000)


async def statement_within(driver: Driver, statement: Awaitable[T], seconds: float) -> T:
    """Run a statement on a connection that is not in a pool. On a timeout or cancellation, close the connection."""
    task = asyncio.ensure_future(statement)
    try:
        await asyncio.wait({task}, timeout=seconds)
    finally:
        if not task.done():
            driver.terminate()
            await asyncio.wait({task})
            task.cancelled() or task.exception()  # so that asyncio does not log the exception
    return task.result()


def sqlstate(error: BaseException | None) -> str:
    """Return the SQLSTATE code of an error or of its cause, or an empty string."""
    while error is not None:
        state = getattr(error, "sqlstate", None) or getattr(getattr(error, "orig", None), "sqlstate", None)
        if isinstance(state, str):
            return state
        error = error.__cause__
    return ""
