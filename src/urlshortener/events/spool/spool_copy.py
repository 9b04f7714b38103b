"""Copies the spool of a running process.

The process may count events and delete their segments at any time. So the segments are opened first: an open file can
still be read after it was deleted.
"""

import contextlib
import os
import shutil
from dataclasses import dataclass
from pathlib import Path

from urlshortener.events.spool.epoch_queue import EPOCH_NAME
from urlshortener.events.spool.segment import Segment

_CURSOR = "cursor"
_READ_EVENTS = 4096  # at once


@dataclass(slots=True)
class _OpenFile:
    descriptor: int
    size: int = 0


class SpoolCopy:
    """A snapshot of the events that are not done. `extend` adds the events that were written since."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._cursors: dict[str, bytes] = {}
        self._segments: dict[tuple[str, str], _OpenFile] = {}  # by epoch and file name
        for epoch in self._epochs():
            # The cursor is read first: all events before it are counted already.
            self._cursors[epoch.name] = _content(epoch / _CURSOR)
        self.extend()

    def _epochs(self) -> list[Path]:
        if not self._folder.is_dir():
            return []
        return [path for path in self._folder.iterdir() if EPOCH_NAME.fullmatch(path.name)]

    def extend(self) -> None:
        """Add all events that were written in the meantime."""
        for epoch in self._epochs():
            with contextlib.suppress(FileNotFoundError):  # all its events have just been counted
                for path in epoch.glob("*.frames"):
                    self._open(epoch.name, path)
        for segment in self._segments.values():
            segment.size = os.fstat(segment.descriptor).st_size

    def _open(self, epoch: str, path: Path) -> None:
        if (epoch, path.name) not in self._segments:
            with contextlib.suppress(FileNotFoundError):
                self._segments[epoch, path.name] = _OpenFile(os.open(path, os.O_RDONLY | os.O_CLOEXEC))

    def write_to(self, folder: Path) -> None:
        """Write a spool with these events to a new folder, which also gets the dead letters and the quarantine."""
        folder.mkdir()
        for (epoch, name), segment in self._segments.items():
            (folder / epoch).mkdir(exist_ok=True)
            _copy_segment(segment, folder / epoch / name)
            (folder / epoch / _CURSOR).write_bytes(self._cursors.get(epoch, b""))
        for path in self._folder.glob("dead-letters.*"):
            (folder / path.name).write_bytes(_content(path))
        if (self._folder / "quarantine").is_dir():
            shutil.copytree(self._folder / "quarantine", folder / "quarantine")

    def close(self) -> None:
        for segment in self._segments.values():
            os.close(segment.descriptor)
        self._segments.clear()


def _content(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""


def _copy_segment(segment: _OpenFile, path: Path) -> None:
    with open(segment.descriptor, "rb", closefd=False) as source, path.open("wb") as target:
        source.seek(0)
        shutil.copyfileobj(source, target)
        target.truncate(segment.size)
    # The last frame may be incomplete, because it was just being written. Omit it, so that the copy is not damaged.
    os.truncate(path, _end_of_frames(path))


def _end_of_frames(path: Path) -> int:
    segment = Segment.existing(path)
    offset = end = 0
    while offset < segment.end:
        read = segment.read(offset, _READ_EVENTS)
        offset = read.end
        if read.frames:
            end = offset
    segment.close()
    return end
