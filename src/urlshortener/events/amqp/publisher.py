"""Publishes the events in the spool to RabbitMQ. They stay in the spool until the broker has confirmed them."""

import asyncio
import contextlib
import os
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Never

from pamqp.commands import Basic

from urlshortener.events.amqp.connection import (
    Broker,
    Connection,
    ConnectionLost,
    Connector,
    MessageRefused,
    ReconnectDelays,
    translated_errors,
)
from urlshortener.events.amqp.topology import Topology
from urlshortener.events.spool.spool import Spool, SpoolBatch
from urlshortener.events.tracing import trace_publishing
from urlshortener.telemetry import (
    BROKER_BLOCKED,
    BROKER_CONNECTED,
    CONFIRM_SECONDS,
    EVENTS_CONFIRMED,
    LOG,
    MESSAGES_UNCONFIRMED,
)

_MAX_EVENTS = 256  # per message
_BATCH_SECONDS = 0.05
_SHORT_BATCH_SECONDS = 0.01
_MEDIUM_EVENTS = 64
_FULL_EVENTS = 128  # events in a message that is considered full; frames rarely add up to _MAX_EVENTS
_FULL_BYTES = 64 * 1024
_MAX_UNCONFIRMED_MESSAGES = 64
_MAX_UNCONFIRMED_BYTES = 1 << 20
_MAX_CONFIRM_SECONDS = 15.0  # a queue may need ten seconds to elect a new leader
_CHECK_SECONDS = 0.25
_SCHEMA = 1
_HOST = os.uname().nodename


class AmqpPublisher:
    """Sends events from the spool to the broker, and marks them as done when the broker has confirmed them.

    A message contains consecutive events of one epoch (one run of a process). Only a confirmation proves that the
    broker has stored them. After any failure, the connection is closed, and all unconfirmed events are sent again on a
    new connection. Failures are errors, rejected messages (nack), late confirmations, and returned messages, which no
    queue has received.

    The analytics service detects lost events by the headers of the messages. `first_seq` and `count` say which events a
    message contains, `highest_seq` is the highest sequence number of the epoch so far, `last_of_epoch` marks the last
    message of the epoch, and `host` is the sender. The last message is empty if all events have already been sent.
    """

    def __init__(self, broker: Broker, topology: Topology, spool: Spool) -> None:
        self._connector = Connector(broker, topology, "publish")
        self._topology = topology
        self._spool = spool
        self._delays = ReconnectDelays()
        self._progress = asyncio.Event()
        self.is_connected = False

    async def run(self) -> None:
        """Publish until cancelled. Reconnect after every failure."""
        while True:
            delay_seconds = await self._publish_over_one_connection()
            await asyncio.sleep(delay_seconds)

    async def drain(self, limit_seconds: float) -> int:
        """Wait until `run` has sent all events, but at most `limit_seconds`. Return the number of unsent events."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit_seconds):
                while self._spool.unsent:
                    self._progress.clear()
                    await self._progress.wait()
        return self._spool.unsent

    def _connection(self) -> AbstractAsyncContextManager[Connection]:
        return self._connector.connection()

    async def _publish_over_one_connection(self) -> float:
        """Publish until the connection fails. Return how long to wait before the next connection."""
        failure = ConnectionLost("The connection closed.")
        try:
            async with self._connection() as connection:
                self._set_connected(True)
                await self._publish(connection)
        except* ConnectionLost as failures:
            failure = _most_severe(failures)
        finally:
            self._spool.rewind()
            if self.is_connected:
                LOG.info("publishing_interrupted", extra={"reason": str(failure)})
            self._set_connected(False)
        return self._delays.seconds_after(failure)

    def _set_connected(self, connected: bool) -> None:
        self.is_connected = connected
        BROKER_CONNECTED.labels("publish").set(connected)
        BROKER_BLOCKED.set(0)
        MESSAGES_UNCONFIRMED.set(0)

    async def _publish(self, connection: Connection) -> Never:
        window = _Window()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(connection.fail_when_lost())
            tasks.create_task(_fail_when_late(connection, window))
            while True:
                await window.wait_until_below_limit()
                batch = await self._spool.take(_MAX_EVENTS)
                await connection.unblocked()
                window.sent(batch)
                tasks.create_task(self._send(connection, batch, window))
                await asyncio.sleep(self._batch_seconds(batch))

    def _batch_seconds(self, last: SpoolBatch) -> float:
        """Return how long to collect events for the next message. If the last message was large, the time is shorter.

        The consumer acknowledges a message only after several seconds, and receives at most a thousand unacknowledged
        messages. So at most 20 small messages are sent per second (100 in strict mode). If no event has arrived for a
        while, the next event is sent immediately.
        """
        if last.count >= _FULL_EVENTS or len(last.body) >= _FULL_BYTES:  # more events may be waiting already
            return 0.0
        if last.count >= _MEDIUM_EVENTS or self._spool.is_strict:  # in strict mode, visitors wait for the confirmation
            return _SHORT_BATCH_SECONDS
        return _BATCH_SECONDS

    async def _send(self, connection: Connection, batch: SpoolBatch, window: "_Window") -> None:
        with trace_publishing(batch.body, self._topology.exchange, self._topology.routing_key) as trace_headers:
            with translated_errors():
                answer = await connection.channel.basic_publish(
                    batch.body if batch.count == 1 else b"[%b]" % batch.body,
                    exchange=self._topology.exchange,
                    routing_key=self._topology.routing_key,
                    properties=_properties(batch, trace_headers),
                    mandatory=True,
                )
            if not isinstance(answer, Basic.Ack):
                raise MessageRefused("The message was not confirmed.")
        CONFIRM_SECONDS.observe(window.confirmed(batch))
        EVENTS_CONFIRMED.inc(batch.count)
        self._spool.done(batch)
        self._delays.reset()
        self._progress.set()


def _properties(batch: SpoolBatch, trace_headers: Mapping[str, Any] = MappingProxyType({})) -> Basic.Properties:
    return Basic.Properties(
        content_type="application/json",
        delivery_mode=2,
        message_id=f"{batch.epoch}:{batch.first_seq}",
        headers={
            "epoch": batch.epoch,
            "first_seq": batch.first_seq,
            "count": batch.count,
            "last_of_epoch": batch.last_of_epoch,
            "highest_seq": batch.highest_seq,
            "host": _HOST,
            "schema": _SCHEMA,
            **trace_headers,
        },
    )


def _most_severe(failures: BaseExceptionGroup[ConnectionLost]) -> ConnectionLost:
    """Return the failure that requires the longest delay.

    The others, such as a lost connection, are often its result.
    """
    flat = [failure for failure in failures.exceptions if isinstance(failure, ConnectionLost)]
    return max(flat, key=lambda failure: failure.max_delay_seconds, default=ConnectionLost("The connection closed."))


@dataclass(slots=True)
class _SentMessage:
    at: float
    size: int


class _Window:
    """The unconfirmed messages. Their number and total size are limited, because all are sent again after a failure."""

    def __init__(self) -> None:
        # The key includes the count, because `first_seq` is not unique. The last message of an epoch may be empty, and
        # an event that is written later then has the same `first_seq`.
        self._sent: dict[tuple[str, int, int], _SentMessage] = {}
        self._bytes = 0
        self._below_limit = asyncio.Event()
        self._below_limit.set()
        self._now = asyncio.get_running_loop().time

    async def wait_until_below_limit(self) -> None:
        await self._below_limit.wait()

    def sent(self, batch: SpoolBatch) -> None:
        self._sent[batch.epoch, batch.first_seq, batch.count] = _SentMessage(self._now(), len(batch.body))
        self._update(len(batch.body))

    def confirmed(self, batch: SpoolBatch) -> float:
        """Remove a message. Return the seconds since it was sent."""
        sent = self._sent.pop((batch.epoch, batch.first_seq, batch.count))
        self._update(-sent.size)
        return self._now() - sent.at

    def _update(self, size: int) -> None:
        self._bytes += size
        MESSAGES_UNCONFIRMED.set(len(self._sent))
        if len(self._sent) < _MAX_UNCONFIRMED_MESSAGES and self._bytes < _MAX_UNCONFIRMED_BYTES:
            self._below_limit.set()
        else:
            self._below_limit.clear()

    def oldest_seconds(self, since: float) -> float:
        """Return how long the oldest message has been unconfirmed, not counting the time before `since`."""
        oldest = next(iter(self._sent.values()), None)  # a dict keeps the order of insertion
        return 0.0 if oldest is None else self._now() - max(oldest.at, since)


async def _fail_when_late(connection: Connection, window: _Window) -> Never:
    """Raise ConnectionLost if a message is not confirmed in time.

    Time in which the broker blocks publishers does not count.
    """
    now = asyncio.get_running_loop().time
    last_blocked = 0.0
    while window.oldest_seconds(last_blocked) < _MAX_CONFIRM_SECONDS:
        await asyncio.sleep(_CHECK_SECONDS)
        blocked = await connection.is_blocked()
        BROKER_BLOCKED.set(blocked)
        if blocked:
            last_blocked = now()
    raise ConnectionLost("The broker did not confirm in time.")
