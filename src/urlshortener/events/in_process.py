"""`in-process://`: the analytics service reads events directly from the spool of its own process, without a broker."""

import asyncio
import contextlib
import json
import os
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

from urlshortener.clock import utc_now
from urlshortener.events.event import AccessEvent, InvalidEvent, Progress, decode, split
from urlshortener.events.spool.spool import Spool, SpoolBatch
from urlshortener.events.tracing import trace_spool_batch
from urlshortener.telemetry import DEAD_LETTERS, LOG

_MAX_UNACKNOWLEDGED_EVENTS = 16_384  # limits memory use while the disk is slow; other events wait in the spool
_MAX_BATCH_EVENTS = 256
_COLLECT_SECONDS = 0.01  # the pause after catching up, so that deliveries are fewer and larger
_RETRY_SECONDS = 30.0
_HOST = os.uname().nodename


class SpoolDelivery:
    """A batch of events from the spool."""

    def __init__(self, batch: SpoolBatch, events: Sequence[AccessEvent], session: "_Session") -> None:
        self.batch = replace(batch, body=b"")  # saves memory; `Spool.done` does not need the body
        self.events = events
        self.progress = Progress(batch.epoch, _HOST, batch.highest_seq, batch.last_of_epoch)
        self.trace = trace_spool_batch(batch.body)
        self._session = session

    def acknowledge(self) -> None:
        self._session.acknowledge(self)


class InProcessSource:
    """An EventSource that reads the spool of this process, for one consumer at a time."""

    is_connected = True

    def __init__(self, spool: Spool) -> None:
        self._spool = spool

    @contextlib.asynccontextmanager
    async def deliveries(self) -> AsyncIterator[AsyncIterator[SpoolDelivery]]:
        session = _Session(self._spool)
        try:
            yield session.deliveries()
        finally:
            session.end()

    async def close(self) -> None:
        """Do nothing: the spool is closed by the service that writes to it."""


class _Session:
    """The deliveries that are not acknowledged yet.

    A redelivery always includes all unacknowledged events, the oldest first. The analytics store ignores events that it
    has already counted.
    """

    def __init__(self, spool: Spool) -> None:
        self._spool = spool
        self._unacknowledged: set[SpoolDelivery] = set()
        self._unacknowledged_events = 0
        self._below_limit = asyncio.Event()
        self._has_ended = False
        self._retry_timer: asyncio.TimerHandle | None = None

    async def deliveries(self) -> AsyncIterator[SpoolDelivery]:
        while not self._has_ended:
            await self._wait_until_below_limit()
            batch = await self._spool.take(_MAX_BATCH_EVENTS)
            try:
                events = self._decode(b"[" + batch.body + b"]", batch.epoch)
            except OSError:
                LOG.exception("dead_letter_not_kept")
                self._retry_later()  # the batch stays in the spool, and later batches are counted in the meantime
                continue
            delivery = SpoolDelivery(batch, events, self)
            self._unacknowledged.add(delivery)
            self._unacknowledged_events += batch.count
            yield delivery
            if batch.first_seq + batch.count > batch.highest_seq:  # the newest event of its epoch
                await asyncio.sleep(_COLLECT_SECONDS)

    async def _wait_until_below_limit(self) -> None:
        while self._unacknowledged_events >= _MAX_UNACKNOWLEDGED_EVENTS:
            self._below_limit.clear()
            await self._below_limit.wait()

    def _decode(self, body: bytes, epoch: str) -> list[AccessEvent]:
        """Return the valid events, and store the others as dead letters. Raises OSError if they cannot be stored."""
        try:
            return decode(body)
        except InvalidEvent as reason:
            try:
                parts = split(body)
            except InvalidEvent:
                self._add_dead_letter(body, epoch, reason)
                return []
        events = []
        for part in parts:
            try:
                events += decode(part)
            except InvalidEvent as reason:
                self._add_dead_letter(part, epoch, reason)
        return events

    def _add_dead_letter(self, body: bytes, epoch: str, reason: InvalidEvent) -> None:
        at = utc_now().isoformat(timespec="seconds")
        letter = {"at": at, "reason": str(reason), "epoch": epoch, "body": body.decode(errors="backslashreplace")}
        self._spool.add_dead_letter(json.dumps(letter).encode())
        DEAD_LETTERS.inc()
        LOG.error("dead_letter", extra={"epoch": epoch, "reason": str(reason)})

    def acknowledge(self, delivery: SpoolDelivery) -> None:
        if delivery in self._unacknowledged:
            self._unacknowledged.remove(delivery)
            self._unacknowledged_events -= delivery.batch.count
            self._below_limit.set()
            self._spool.done(delivery.batch)

    def _retry_later(self) -> None:
        if self._retry_timer is None:
            self._retry_timer = asyncio.get_running_loop().call_later(_RETRY_SECONDS, self._redeliver)

    def _redeliver(self) -> None:
        if self._retry_timer is not None:
            self._retry_timer.cancel()
            self._retry_timer = None
        self._unacknowledged.clear()
        self._unacknowledged_events = 0
        self._spool.rewind()
        self._below_limit.set()

    def end(self) -> None:
        """Return all unacknowledged deliveries to the spool. Later acknowledgements have no effect."""
        self._has_ended = True
        self._redeliver()
