"""Dead letters: messages that could not be read as events. An operator can list them and send them again.

With RabbitMQ, they are stored in the queue `access_logs.dead` (events/amqp/dead_letters.py). With `in-process://`, they
are stored in a file in the spool folder.
"""

import json
import os
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from urlshortener.events.event import EventId, InvalidEvent, decode
from urlshortener.events.spool.epoch_queue import EPOCH_NAME, Epoch
from urlshortener.events.spool.lock import EpochLocked
from urlshortener.events.spool.segment import Frame

_SEGMENT_BYTES = 8 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class DeadLetter:
    """A rejected message, and the reason for it."""

    reason: str
    at: datetime | None  # when it was rejected, or None if unknown
    body: bytes

    @property
    def is_valid_event(self) -> bool:
        """Whether this version can read the message. If so, it was rejected by an older version or by the broker."""
        try:
            return bool(decode(self.body))
        except InvalidEvent:
            return False


@dataclass(frozen=True, slots=True)
class ReplayResult:
    """How many dead letters were sent again, and how many remain."""

    sent: int
    remaining: int


class DeadLetters(Protocol):
    """The stored dead letters. If a dead letter is sent again, it is deleted only after the new message is stored."""

    async def first(self, limit: int) -> Sequence[DeadLetter]:
        """Return the oldest dead letters, without removing them."""
        ...

    async def replay(self, limit: int, *, include_invalid: bool, progress: Callable[[int], None]) -> ReplayResult:
        """Send dead letters again, but only those that this version can read. With `include_invalid`, send all.

        `progress` is called with the number of dead letters sent so far.
        """
        ...


class SpoolDeadLetters:
    """The dead letters of `in-process://`, stored as lines of JSON in a file in the spool folder.

    `replay` writes the events to a new folder for their original epoch (the run of the process that created them). A
    running process adopts this folder, like the folder of a crashed process. If the epoch still has a folder, for
    example because its process is running, its dead letters remain.
    """

    def __init__(self, folder: Path, clock: Callable[[], float] = time.time) -> None:
        self._folder = folder
        self._file = folder / "dead-letters.jsonl"
        self._replaying = folder / "dead-letters.replaying"
        self._clock = clock

    async def first(self, limit: int) -> Sequence[DeadLetter]:
        lines = [*_lines(self._replaying), *_lines(self._file)]
        return [_parse(line) for line in lines[:limit]]

    async def replay(self, limit: int, *, include_invalid: bool, progress: Callable[[int], None]) -> ReplayResult:
        """`include_invalid` has no effect here, because the spool contains only valid events."""
        if not self._replaying.exists() and self._file.exists():
            self._file.rename(self._replaying)  # new dead letters go to a new file
        lines = list(_lines(self._replaying))
        epochs: dict[str, list[tuple[bytes, Frame]]] = {}
        for line in lines[:limit]:
            if found := self._frame(_parse(line)):
                epoch, frame = found
                epochs.setdefault(epoch, []).append((line, frame))
        sent: set[bytes] = set()
        for epoch, letters in epochs.items():
            if self._write_epoch(epoch, [frame for _, frame in letters]):
                sent.update(line for line, _ in letters)
                progress(len(sent))
        remaining = [line for line in lines if line not in sent]
        if remaining:
            with self._file.open("ab") as file:
                file.writelines(line + b"\n" for line in remaining)
                file.flush()
                os.fsync(file.fileno())
        self._replaying.unlink(missing_ok=True)
        return ReplayResult(len(sent), len(remaining))

    def _frame(self, letter: DeadLetter) -> tuple[str, Frame] | None:
        """Return the epoch of the events, and a frame with their original numbers, or None if they are invalid."""
        try:
            events = decode(letter.body)
        except InvalidEvent:
            return None
        first = events[0].id if events else ""
        if not isinstance(first, EventId) or not EPOCH_NAME.fullmatch(first.epoch):
            return None
        payload = letter.body.strip().removeprefix(b"[").removesuffix(b"]")
        return first.epoch, Frame(first.seq, len(events), int(self._clock() * 1000), payload)

    def _write_epoch(self, name: str, frames: list[Frame]) -> bool:
        """Write frames to a new folder for the epoch. Return False if the epoch already has a folder."""
        try:
            (self._folder / name).mkdir()
            epoch = Epoch(self._folder / name, self._folder / "quarantine")
        except (FileExistsError, FileNotFoundError, EpochLocked):
            return False
        try:
            epoch.append(frames, _SEGMENT_BYTES)
        finally:
            epoch.release()
        return True


def _lines(path: Path) -> Iterator[bytes]:
    if path.exists():
        yield from path.read_bytes().splitlines()


def _parse(line: bytes) -> DeadLetter:
    try:
        letter = json.loads(line)
        at = datetime.fromisoformat(letter["at"]) if "at" in letter else None
        return DeadLetter(str(letter["reason"]), at and at.astimezone(UTC), str(letter["body"]).encode())
    except (ValueError, KeyError, TypeError):
        return DeadLetter("the line itself cannot be read", None, line)
