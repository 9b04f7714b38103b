"""The spool stores access events on disk until they are done.

An event is done when it is stored durably elsewhere: RabbitMQ has confirmed it or, without RabbitMQ, it is counted.
"""

import asyncio
import contextlib
import errno
import os
import secrets
import time
from collections.abc import Callable, Sequence
from datetime import datetime
from pathlib import Path

from urlshortener.errors import ConfigError
from urlshortener.events.event import PlainAccess, encode, encode_plain
from urlshortener.events.spool.adoption import AdoptedEpochs
from urlshortener.events.spool.epoch_queue import Epoch, SpoolBatch
from urlshortener.events.spool.event_uuids import EventUuids
from urlshortener.events.spool.lock import EpochLocked
from urlshortener.events.spool.overflow_buffer import OverflowBuffer
from urlshortener.events.spool.segment import Frame, make_frames
from urlshortener.events.spool.strict_mode import Confirmations
from urlshortener.telemetry import EVENTS_SPOOLED, EVENTS_UNSPOOLED, LOG, SPOOL_BYTES, SPOOL_OLDEST_SECONDS

__all__ = ["Spool", "SpoolBatch"]

_SEGMENT_BYTES = 8 * 1024 * 1024
_SAVE_CURSOR_SECONDS = 0.1
_RETIRE_SECONDS = 45.0  # then a new segment begins, so that events are deleted within two minutes after they are done
_DELAY_SECONDS = 1.0  # normally, events are done much sooner
_WAIT_SECONDS = 3.0  # how long take() waits for new events before it looks for epochs to adopt
_LOG_SECONDS = 10.0
_RETRY_DISK_SECONDS = 1.0
_MAX_AGE_SECONDS = 7 * 86400  # older events are not sent, because the analytics store forgets epochs after 14 days


class _SharedFuture(asyncio.Future[None]):
    """The future for all events that are written together. No request can cancel it, because others wait for it too."""

    def cancel(self, msg: object = None) -> bool:
        return False


class Spool:
    """The events of this process, and those that ended processes have left in the same folder.

    Events that are appended in one event-loop iteration are written together in the next one. Written events survive a
    crash of the process. Each run of a process is an epoch, and has its own subfolder. After the process has ended,
    another process adopts the remaining events, and sends them with their original numbers.

    If events cannot be written because the disk is full or the spool would exceed `max_bytes`, up to 4 MiB of them are
    kept in memory. They are sent before all others, and written as soon as possible. Further events are lost, and a
    metric counts them. `max_bytes` includes the quarantine and the epochs of ended processes, but not the epochs of
    other running processes.

    Events are deleted within two minutes after they are done, unless an older event is not done.

    With `strict`, an append is complete only when its events are done (see strict_mode.py).
    """

    def __init__(
        self, folder: Path, max_bytes: int, clock: Callable[[], float] = time.time, *, strict: bool = False
    ) -> None:
        self._folder = folder
        self._max_bytes = max_bytes
        self._segment_bytes = min(_SEGMENT_BYTES, max(1, max_bytes // 4))
        self._clock = clock
        self._own = self._create_epoch()
        self.epoch = self._own.name
        self._adopted = AdoptedEpochs(folder, self.epoch, clock)
        self._event_ids = EventUuids()
        self._next_seq = 0
        self._unwritten: list[bytes] = []
        self._unwritten_since = 0.0
        self._written: _SharedFuture | None = None  # completed when the unwritten events are written
        self._overflow = OverflowBuffer()
        self._has_events = asyncio.Event()
        self._confirmations = Confirmations() if strict else None
        self._cursor_timer: asyncio.TimerHandle | None = None
        self._disk_timer: asyncio.TimerHandle | None = None
        self._retire_timer: asyncio.TimerHandle | None = None
        self._logged_at = float("-inf")
        self._is_closed = False
        self._adopted.scan()
        SPOOL_BYTES.set_function(self._unsent_bytes)
        SPOOL_OLDEST_SECONDS.set_function(self._oldest_seconds)

    def _create_epoch(self) -> Epoch:
        while True:
            folder = self._folder / f"{int(self._clock() * 1000):012x}-{secrets.token_urlsafe(12)}"
            try:
                folder.mkdir(parents=True)
                return Epoch(folder, self._folder / "quarantine")
            except (EpochLocked, FileNotFoundError):
                continue  # another process adopted the folder before it was locked
            except OSError as error:
                raise ConfigError(f"SPOOL_DIR: {self._folder} cannot be written: {error.strerror}.") from None

    # Writing

    def append(  # noqa: PLR0917 (the order is that of the fields of an event)
        self,
        code: str,
        at: datetime,
        user_agent: str | None,
        ip_address: str | None,
        referer: str | None,
        visitor: str | None,
        request_id: str | None = None,
        traceparent: str | None = None,
        via: str | None = None,
    ) -> "asyncio.Future[None]":
        """Append an event with the next sequence number. Return a future that is completed when the event is written.

        All appends of one event-loop iteration **return the same future**, so one callback is enough for all of them.
        The future is never cancelled. In a strict spool, it can take seconds, and fail with ChannelUnavailable.
        Otherwise, it never fails.
        """
        written = self._written
        if written is None:
            written = self._begin_write(at)
            written.get_loop().call_soon(self._write_events)
        seq = self._next_seq
        self._next_seq = seq + 1
        event_id = self._event_ids.of(seq)
        self._unwritten.append(
            encode(
                self.epoch,
                seq,
                event_id,
                code,
                at,
                user_agent,
                ip_address,
                referer,
                visitor,
                request_id,
                traceparent,
                via,
            )
        )
        return written

    def append_plain(self, at: datetime, accesses: Sequence[PlainAccess]) -> "asyncio.Future[None]":
        """Append accesses with the same timestamp. Write them immediately, together with other unwritten events.

        The returned future is already completed, except in a strict spool.
        """
        written = self._written or self._begin_write(at)
        seq = self._next_seq
        self._next_seq = seq + len(accesses)
        self._unwritten += encode_plain(self.epoch, seq, self._event_ids.prefix, at, accesses)
        self._write_events()
        return written

    def _begin_write(self, at: datetime) -> _SharedFuture:
        self._written = _SharedFuture(loop=asyncio.get_running_loop())
        self._unwritten_since = at.timestamp()
        self._event_ids.set_time(self._unwritten_since)
        return self._written

    def _write_events(self) -> None:
        if self._written is None:
            return
        events, written = self._unwritten, self._written
        self._unwritten, self._written = [], None
        first_seq, written_ms = self._next_seq - len(events), int(self._unwritten_since * 1000)
        self._own.extend(self._next_seq - 1, written_ms)
        frames = make_frames(events, first_seq, written_ms)
        if self._confirmations is not None:
            self._confirmations.wait(written, range(first_seq, self._next_seq))
        try:
            if self._write(frames):
                EVENTS_SPOOLED.inc(len(events))
                self._write_overflow()
            else:
                self._keep_in_memory(frames)
                self._retry_disk_later()
        finally:
            if self._confirmations is None:
                written.set_result(None)
            self._has_events.set()

    def _write(self, frames: list[Frame]) -> bool:
        if self._is_closed or not frames:
            return not frames
        bytes_on_disk = self._own.bytes_on_disk + self._adopted.bytes_on_disk
        if bytes_on_disk + sum([frame.size for frame in frames]) > self._max_bytes:
            self._log_full("over SPOOL_MAX_BYTES")
            return False
        try:
            self._own.append(frames, self._segment_bytes)
        except OSError as error:
            self._log_full(error.strerror or "the write failed")
            return False
        return True

    def _keep_in_memory(self, frames: list[Frame]) -> None:
        for frame in frames:
            batch = SpoolBatch(self.epoch, frame.first_seq, frame.count, frame.payload, False, self._own.highest_seq)
            if self._is_closed or not self._overflow.add(batch):
                self._drop(frame)

    def _write_overflow(self) -> None:
        """Move events from memory to disk, until a write fails."""
        while self._overflow:
            batch = self._overflow.first
            if not self._write([Frame(batch.first_seq, batch.count, int(self._clock() * 1000), batch.body)]):
                return
            self._overflow.remove_first()
            EVENTS_SPOOLED.inc(batch.count)

    def _retry_disk_later(self) -> None:
        """Schedule a write, so that events in memory do not have to wait for the next append."""
        if self._overflow and self._disk_timer is None and not self._is_closed:
            self._disk_timer = asyncio.get_running_loop().call_later(_RETRY_DISK_SECONDS, self._retry_disk)

    def _retry_disk(self) -> None:
        self._disk_timer = None
        self._write_overflow()
        self._retry_disk_later()

    def _drop(self, frame: Frame) -> None:
        EVENTS_UNSPOOLED.inc(frame.count)
        if self._confirmations is not None:
            self._confirmations.lost(range(frame.first_seq, frame.next_seq))

    def _log_full(self, reason: str) -> None:
        if self._clock() - self._logged_at > _LOG_SECONDS:
            self._logged_at = self._clock()
            LOG.error("spool_full", extra={"why": reason})

    @property
    def is_strict(self) -> bool:
        return self._confirmations is not None

    # Sending

    async def take(self, max_events: int = 256) -> SpoolBatch:
        """Return the next batch of events that were not taken yet. If there are none, wait for them.

        Events in memory come first, then the events of the oldest epoch. A batch has at most `max_events` events. But
        if the next frame alone has more, the batch consists of this frame.
        """
        while True:
            await asyncio.sleep(0)  # so that other tasks can run while a large spool is sent
            self._has_events.clear()
            batch = self._take(max_events)
            if batch is not None:
                return batch
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_WAIT_SECONDS):
                    await self._has_events.wait()

    def _take(self, max_events: int) -> SpoolBatch | None:
        self._adopted.scan_if_due()
        if self._overflow:
            return self._overflow.take(max_events, self._own.highest_seq)
        oldest_allowed_ms = int((self._clock() - _MAX_AGE_SECONDS) * 1000)
        for epoch in self._epochs():
            try:
                batch = epoch.take(max_events, oldest_allowed_ms)
            except OSError:
                LOG.exception("spool_unreadable", extra={"epoch": epoch.name})
                if epoch is not self._own:  # never skip our own epoch, because this process writes to it
                    self._adopted.skip(epoch)
                continue
            if batch is not None:
                return batch
            self._close_if_finished(epoch)
        return None

    def _epochs(self) -> list[Epoch]:
        """Return all epochs in the order in which they are sent."""
        return [*self._adopted.epochs.values(), self._own]

    def _close_if_finished(self, epoch: Epoch) -> None:
        if epoch is not self._own:
            self._adopted.close_if_finished(epoch)

    def done(self, batch: SpoolBatch) -> None:
        """Mark a batch as done, so that its events can be deleted. Batches may be done in any order."""
        if self._is_closed:
            return  # another process may have adopted the events and sends them again, which is harmless
        if self._confirmations is not None and batch.epoch == self.epoch:
            self._confirmations.done(batch)
        if batch.epoch == self.epoch and self._overflow.done(batch):
            return
        epoch = self._own if batch.epoch == self.epoch else self._adopted.epochs.get(batch.epoch)
        if epoch is None:
            return
        epoch.done(batch)
        self._close_if_finished(epoch)
        if self._cursor_timer is None:
            self._cursor_timer = asyncio.get_running_loop().call_later(_SAVE_CURSOR_SECONDS, self._save_cursors)

    def _save_cursors(self) -> None:
        self._cursor_timer = None
        for epoch in self._epochs():
            epoch.save_cursor()
        self._retire_later()

    def _retire_later(self) -> None:
        if self._retire_timer is None and self._own.bytes_on_disk and not self._is_closed:
            self._retire_timer = asyncio.get_running_loop().call_later(_RETIRE_SECONDS, self._retire_segment)

    def _retire_segment(self) -> None:
        self._retire_timer = None
        self._own.retire_segment()
        self._retire_later()

    def rewind(self) -> None:
        """Make `take` begin again with the first event that is not done."""
        for epoch in self._epochs():
            epoch.rewind()
        self._overflow.rewind()
        self._retry_disk_later()
        self._has_events.set()

    def end_epoch(self) -> None:
        """Announce the end of the epoch in its last batch, or in an empty batch if the last one was already taken.

        If more events are appended afterwards, the end is announced again with them.
        """
        self._write_events()
        self._own.is_closed = True
        self._has_events.set()

    @property
    def unsent(self) -> int:
        """The number of events that are not done. For adopted epochs, it is an estimate.

        A closed epoch that is not finished counts as at least one event. If any epochs are still waiting for adoption,
        1 is added.
        """
        on_disk = sum(epoch.unsent for epoch in self._epochs())
        return len(self._unwritten) + self._overflow.events + self._adopted.has_more + on_disk

    @property
    def delayed(self) -> int:
        """The number of events that are not done, or 0 while events are sent without delay."""
        return self.unsent if self._oldest_seconds() > _DELAY_SECONDS else 0

    def add_dead_letter(self, line: bytes) -> None:
        """Append a line of JSON to the dead letters (events/dead_letters.py), or raise OSError and change nothing."""
        with (self._folder / "dead-letters.jsonl").open("ab", buffering=0) as file:
            end = file.tell()
            try:
                if file.write(line + b"\n") <= len(line):
                    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            except OSError:
                file.truncate(end)  # the next line would otherwise be appended to an incomplete one
                raise

    def _unsent_bytes(self) -> int:
        if self._is_closed:
            return 0
        return self._adopted.waiting_bytes + sum(epoch.bytes_after_cursor for epoch in self._epochs())

    def _oldest_seconds(self) -> float:
        if self._is_closed:
            return 0.0
        oldest = [ms for epoch in self._epochs() if (ms := epoch.oldest_ms) is not None]
        return max(0.0, self._clock() - min(oldest) / 1000) if oldest else 0.0

    def close(self) -> None:
        """Close the spool. Another process will adopt the events that are not done."""
        if self._is_closed:
            return
        self._write_events()
        self._overflow.rewind()
        self._write_overflow()  # the last attempt to store events that are only in memory
        EVENTS_UNSPOOLED.inc(self._overflow.events)
        self._overflow = OverflowBuffer()
        self._is_closed = True
        for timer in (self._cursor_timer, self._disk_timer, self._retire_timer):
            if timer is not None:
                timer.cancel()
        for epoch in self._epochs():
            epoch.close()
