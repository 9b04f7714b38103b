"""Receives notifications about changed links (LISTEN/NOTIFY) on a separate connection to the primary.

Twice a second, a heartbeat checks that notifications arrive. After a lost connection, the listener reconnects, and
reads which links have changed in the meantime. So a cache has to look up only the changed links again.
"""

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Collection
from contextlib import asynccontextmanager, suppress
from datetime import datetime, timedelta
from decimal import Decimal
from typing import NamedTuple, TypeVar

from urlshortener.backoff import Backoff
from urlshortener.database.base import ChangeListener
from urlshortener.database.postgresql_connect import (
    DRIVER_ERRORS,
    Connector,
    Driver,
    HostRole,
    NoServer,
    Servers,
    statement_within,
)

T = TypeVar("T")

CHANNEL = "link_changed"
HEARTBEAT_SECONDS = 0.5
HEARTBEAT_LIMIT_SECONDS = 1.0
# After a reconnect, the listener reads the changes since the connection was lost, and those of the 10 minutes before.
# Otherwise, it could miss changes: the timestamp of a change is the start of its transaction, the
# clocks of two servers may differ, and there may have been a new primary before the connection to the old one was lost.
MARGIN = timedelta(minutes=10)
MAX_CHANGED = 2_000  # if more links have changed, the listener reports that the changes are unknown

_STATE = "SELECT pg_current_wal_lsn() - '0/0'::pg_lsn AS position, now() AS at"
CHANGED = "SELECT code FROM links WHERE version > 1 AND touched_at >= $1 LIMIT $2"


class NotificationListener:
    """Forwards notifications from the current primary to a ChangeListener (base.py)."""

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._heartbeat: _Heartbeat | None = None

    @property
    def position(self) -> Decimal | None:
        """The position in the primary's write-ahead log (WAL) up to which the listener was notified of every change.

        It is None while there is no connection.
        """
        return None if self._heartbeat is None else self._heartbeat.last.position

    async def run(self, listener: ChangeListener) -> None:
        """Forward notifications until cancelled."""
        backoff = Backoff(first_seconds=0.05, max_seconds=1.0)
        last: _Beat | None = None
        while True:
            with suppress(NoServer, *DRIVER_ERRORS):
                async with _listening(self._servers, listener) as heartbeat:
                    # `last` stays None if reading the missed changes fails. The next attempt then reports them as
                    # unknown.
                    previous, last = last, None
                    listener.connected(None if previous is None else await heartbeat.changed_since(previous.at))
                    self._heartbeat = heartbeat
                    backoff.reset()
                    try:
                        await heartbeat.run_until_lost()
                    finally:
                        self._heartbeat = None
                        last = heartbeat.last
                        listener.lost(time.monotonic() - last.sent_at)
            await asyncio.sleep(backoff.next_seconds())


@asynccontextmanager
async def _listening(servers: Servers, listener: ChangeListener) -> AsyncIterator["_Heartbeat"]:
    """Connect to the primary, and wait until a first notification has arrived."""
    driver = await Connector(servers, HostRole.PRIMARY, {"statement_timeout": "1s"}).connect()
    try:
        heartbeat = _Heartbeat(driver)
        driver.add_termination_listener(heartbeat.terminated)
        await statement_within(driver, driver.add_listener(CHANNEL, lambda *args: listener.changed(str(args[-1]))), 1)
        await statement_within(driver, driver.add_listener(heartbeat.channel, heartbeat.received), 1)
        await heartbeat.beat()
        yield heartbeat
    finally:
        driver.terminate()


class _Beat(NamedTuple):
    """The state of the primary just before a successful heartbeat."""

    position: Decimal  # in its write-ahead log
    at: datetime  # by its clock
    sent_at: float  # by time.monotonic


class _Heartbeat:
    """Checks twice a second that notifications arrive, by sending one on its own channel."""

    def __init__(self, driver: Driver) -> None:
        self.channel = f"heartbeat_{secrets.token_hex(8)}"
        self._driver = driver
        self.last: _Beat  # set by the first beat
        self._received = asyncio.Event()
        self._terminated = asyncio.Event()

    def received(self, *_: object) -> None:
        self._received.set()

    def terminated(self, *_: object) -> None:
        self._terminated.set()
        self._received.set()

    async def beat(self) -> None:
        """Send a notification and wait for it. Raises TimeoutError or the driver's error."""
        async with asyncio.timeout(HEARTBEAT_LIMIT_SECONDS):
            self._received.clear()
            sent_at = time.monotonic()
            state = await self._run(self._driver.fetchrow(_STATE))
            assert state is not None
            await self._run(self._driver.execute(f"NOTIFY {self.channel}"))
            await self._received.wait()
            self.last = _Beat(state["position"], state["at"], sent_at)

    async def changed_since(self, at: datetime) -> Collection[str] | None:
        """Return the keys of links that have changed since this time minus MARGIN, or None if there are too many."""
        rows = await self._run(self._driver.fetch(CHANGED, at - MARGIN, MAX_CHANGED + 1))
        return {row["code"] for row in rows} if len(rows) <= MAX_CHANGED else None

    async def run_until_lost(self) -> None:
        while not self._terminated.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(HEARTBEAT_SECONDS):
                    await self._terminated.wait()
                return
            await self.beat()

    async def _run(self, statement: Awaitable[T]) -> T:
        return await statement_within(self._driver, statement, HEARTBEAT_LIMIT_SECONDS)
