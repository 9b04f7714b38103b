"""Connects to one of the RabbitMQ hosts. After any error, the connection is closed, and the next host is tried.

The driver (aiormq) supports only one address and does not reconnect. After a reconnect, unconfirmed events are
published again, and unacknowledged events are delivered again. Each event has an id, so it is still counted only once.
"""

import asyncio
import contextlib
import logging
import re
import socket
from collections import deque
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Never
from urllib.parse import quote

import aiormq
from aiormq.abc import AbstractChannel
from aiormq.connection import TransportFactory
from aiormq.exceptions import (
    AMQPError,
    AuthenticationError,
    ChannelClosed,
    ChannelInvalidStateError,
    ChannelPreconditionFailed,
    ConnectionNotAllowed,
    DeliveryError,
    ProbableAuthenticationError,
    PublishError,
)
from yarl import URL

from urlshortener.backoff import Backoff
from urlshortener.errors import ChannelUnavailable
from urlshortener.events.amqp.topology import Topology, declare
from urlshortener.messages import Message
from urlshortener.telemetry import BROKER_CONNECTS, LOG

_CONNECT_SECONDS = 1.0
_MAX_CONNECT_SECONDS = 5.0
_DECLARE_SECONDS = 10.0  # long, because a queue does not respond while it elects a leader
_CLOSE_SECONDS = 1.0
_HEARTBEAT_SECONDS = 5  # the interval; after 18 s without data from the broker, the driver closes the connection
_UNACKNOWLEDGED_MILLISECONDS = 10_000  # TCP closes the connection if the host does not acknowledge data for this long

# The driver's own log messages are not needed: its errors become our exceptions, which are logged once.
logging.getLogger("aiormq").setLevel(logging.CRITICAL)


@dataclass(frozen=True, slots=True)
class Broker:
    """The hosts of a RabbitMQ cluster, the credentials and the virtual host."""

    hosts: Sequence[tuple[str, int]]
    user: str
    password: str
    vhost: str

    def url(self, host: str, port: int, role: str) -> URL:
        user, password, vhost = (quote(part, safe="") for part in (self.user, self.password, self.vhost))
        bracketed = f"[{host}]" if ":" in host else host
        options = f"heartbeat={_HEARTBEAT_SECONDS}&name=url-shortener%20{role}"
        return URL(f"amqp://{user}:{password}@{bracketed}:{port}/{vhost}?{options}", encoded=True)


class ConnectionLost(ChannelUnavailable):
    """The connection failed and cannot be used any more. Reconnect after a delay."""

    first_delay_seconds = 0.05  # short, because another node of the cluster is usually available immediately
    max_delay_seconds = 1.0


class MessageRefused(ConnectionLost):
    """The broker does not accept a message: the queue is full, or no queue is bound for the routing key."""

    first_delay_seconds = 0.25
    max_delay_seconds = 5.0


class TopologyMismatch(ConnectionLost):
    """The exchange or queue exists, but its arguments differ from ours.

    An operator must delete the existing exchange or queue, or configure another name.
    """

    first_delay_seconds = 5.0
    max_delay_seconds = 30.0

    def __init__(self, **difference: str) -> None:
        super().__init__("The broker's topology differs from ours.")
        self.difference = difference


class ReconnectDelays:
    """The delays before the next connection, with a separate backoff for each kind of failure."""

    def __init__(self) -> None:
        self._backoffs: dict[type[ConnectionLost], Backoff] = {}

    def seconds_after(self, failure: ConnectionLost) -> float:
        new = Backoff(failure.first_delay_seconds, failure.max_delay_seconds)
        return self._backoffs.setdefault(type(failure), new).next_seconds()

    def reset(self) -> None:
        """Start again with the shortest delays. Call this after a success."""
        self._backoffs.clear()


@contextlib.contextmanager
def translated_errors() -> Iterator[None]:
    """Convert errors of the driver to `ConnectionLost`. Raise CancelledError only if the current task was cancelled."""
    try:
        yield
    except (AMQPError, ChannelInvalidStateError, OSError, TimeoutError) as error:
        raise _translated(error) from error
    except asyncio.CancelledError:
        # When a connection closes, the driver raises CancelledError in all functions that wait for a response, although
        # the task was not cancelled. This must not end the task silently.
        if _is_cancelled():
            raise
        raise ConnectionLost(Message("The connection closed.")) from None
    # The opposite can also happen: the task was cancelled, but the driver does not raise CancelledError. It uses
    # `asyncio.wait_for`, which ignores a cancellation that arrives together with the result (before Python 3.12). The
    # code that cancelled the task would then wait forever for its end.
    if _is_cancelled():
        raise asyncio.CancelledError


def _is_cancelled() -> bool:
    task = asyncio.current_task()
    return task is None or task.cancelling() > 0


_DIFFERENCE = re.compile(r"inequivalent arg '(?P<what>[^']+)' for (?P<of>\w+ '[^']+')[^:]*: (?P<ours_and_theirs>.*)")


_REASONS: tuple[tuple[type[BaseException], type[ConnectionLost], str], ...] = (  # the first matching class is used
    (PublishError, MessageRefused, Message("No queue is bound for this routing key.")),
    (DeliveryError, MessageRefused, Message("The queue is full.")),
    (ProbableAuthenticationError, ConnectionLost, Message("The broker rejected the username or password.")),
    (AuthenticationError, ConnectionLost, Message("The broker rejected the username or password.")),
    (ConnectionNotAllowed, ConnectionLost, Message("The user has no access to this virtual host.")),
    (ChannelClosed, ConnectionLost, Message("The broker closed the channel.")),
    (TimeoutError, ConnectionLost, Message("The broker did not answer in time.")),
)


def _translated(error: BaseException) -> ConnectionLost:
    if isinstance(error, ChannelPreconditionFailed) and (found := _DIFFERENCE.search(str(error))):
        return TopologyMismatch(**found.groupdict())
    for driver_error, our_error, reason in _REASONS:
        if isinstance(error, driver_error):
            return our_error(reason)
    return ConnectionLost(Message("The connection failed."))


class Connection:
    """A connection with one channel, on which the exchange and the queues have been declared."""

    def __init__(self, driver: aiormq.Connection, channel: AbstractChannel, transport: "_Transport") -> None:
        self.channel = channel
        self._driver = driver
        self._transport = transport

    async def fail_when_lost(self) -> Never:
        """Wait until the connection or its channel is closed. Then raise ConnectionLost."""
        await asyncio.wait([self._driver.closing, self.channel.closing], return_when=asyncio.FIRST_COMPLETED)
        raise ConnectionLost(Message("The connection closed."))

    async def unblocked(self) -> None:
        """Wait until the broker accepts messages. A broker that is short of memory or disk space blocks publishers."""
        await self._driver.ready()

    async def is_blocked(self) -> bool:
        try:
            async with asyncio.timeout(0.01):
                await self._driver.ready()
        except TimeoutError:
            return True
        return False

    def abort(self) -> None:
        """Close the connection immediately, without an AMQP handshake."""
        self._transport.abort()

    async def close(self) -> None:
        await _close(self._driver, self._transport)


async def _close(driver: aiormq.Connection, transport: "_Transport") -> None:
    # The driver's `close` runs in a separate task, because it may hang, or raise CancelledError without a cancellation.
    closing = asyncio.create_task(driver.close())
    closing.add_done_callback(lambda task: task.cancelled() or task.exception())
    await asyncio.wait([closing], timeout=_CLOSE_SECONDS)
    transport.abort()


class Connector:
    """Connects to the first host that answers.

    The host of the previous connection is tried first. If that connection failed, the next host is tried first.
    """

    def __init__(self, broker: Broker, topology: Topology, role: str) -> None:
        self._broker = broker
        self._topology = topology
        self._role = role
        self._hosts = deque(broker.hosts)
        self._limit_seconds = _CONNECT_SECONDS
        self._last_warning = ""

    @contextlib.asynccontextmanager
    async def connection(self) -> AsyncIterator[Connection]:
        """Connect, or raise ConnectionLost if no host answers. The connection closes at the end of the `with` block."""
        connection = await self._connect_to_any()
        try:
            yield connection
        except (asyncio.CancelledError, GeneratorExit):
            raise
        except BaseException:
            self._hosts.rotate(-1)
            connection.abort()
            raise
        finally:
            await connection.close()

    async def _connect_to_any(self) -> Connection:
        failure = ConnectionLost(Message("The broker has no hosts."))
        for _ in range(len(self._hosts)):
            host, port = self._hosts[0]
            try:
                connection = await self._connect(host, port)
            except ConnectionLost as error:
                failure = error
                self._log_failure(host, error)
                self._hosts.rotate(-1)
            else:
                LOG.info("broker_connected", extra={"role": self._role, "host": host, "port": port})
                BROKER_CONNECTS.labels(self._role).inc()
                self._limit_seconds, self._last_warning = _CONNECT_SECONDS, ""
                return connection
        # Use a longer timeout in the next attempt, so that the connection succeeds even if the broker is slow.
        self._limit_seconds = min(self._limit_seconds + 1.0, _MAX_CONNECT_SECONDS)
        raise failure

    async def _connect(self, host: str, port: int) -> Connection:
        transport = _Transport()
        driver = aiormq.Connection(self._broker.url(host, port, self._role), transport_factory=transport)
        try:
            with translated_errors():
                async with asyncio.timeout(self._limit_seconds):
                    await driver.connect()
                async with asyncio.timeout(_DECLARE_SECONDS):
                    channel = await driver.channel(publisher_confirms=True)
                    await declare(channel, self._topology)
        except BaseException:
            transport.abort()
            await _close(driver, transport)
            raise
        return Connection(driver, channel, transport)

    def _log_failure(self, host: str, failure: ConnectionLost) -> None:
        """Log a failure, unless it is the same as the previous one."""
        warning = f"{host} {failure}"
        if warning == self._last_warning:
            return
        self._last_warning = warning
        where = {"role": self._role, "host": host}
        if isinstance(failure, TopologyMismatch):
            advice = "Drain and delete the existing queue or exchange, or configure another name."
            LOG.error("broker_topology_differs", extra={**where, **failure.difference, "what_to_do": advice})
        else:
            LOG.warning("broker_unavailable", extra={**where, "reason": str(failure)})


class _Transport(TransportFactory):
    """Opens the TCP connection for the driver. `abort` closes it immediately."""

    def __init__(self) -> None:
        self._transport: asyncio.WriteTransport | None = None

    async def create(self, url: URL, **_: Any) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        reader, writer = await asyncio.open_connection(url.host, url.port)
        self._transport = writer.transport
        peer: socket.socket = writer.get_extra_info("socket")
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _UNACKNOWLEDGED_MILLISECONDS)
        return reader, writer

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()
