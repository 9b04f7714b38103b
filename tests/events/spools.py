"""Opens, fills and reads a spool on disk."""

import asyncio
import json
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from urlshortener.events.spool.spool import Spool, SpoolBatch

AT = datetime(2026, 11, 23, 10, 0, 0, 123456, UTC)
_NO_LIMIT = 1 << 30


def fixed_clock() -> float:
    return AT.timestamp()


def open_spool(folder: Path, max_bytes: int = _NO_LIMIT, clock: Callable[[], float] = fixed_clock) -> Spool:
    return Spool(folder, max_bytes, clock)


def append_event(spool: Spool, code: str = "cat") -> "asyncio.Future[None]":
    return spool.append(code, AT, "Mozilla/5.0", "192.0.2.0", "https://example.com/", "9f2c")


def identities(batch: SpoolBatch) -> list[tuple[str, int]]:
    events = json.loads(b"[" + batch.body + b"]")
    assert [event["seq"] for event in events] == list(range(batch.first_seq, batch.first_seq + batch.count))
    return [(event["epoch"], event["seq"]) for event in events]


async def take_all(spool: Spool, max_events: int = 256) -> list[SpoolBatch]:
    """Take all batches that are available now."""
    batches = []
    while batch := spool._take(max_events):
        batches.append(batch)
    return batches


async def take_identities(spool: Spool) -> set[tuple[str, int]]:
    found = [identity for batch in await take_all(spool) for identity in identities(batch)]
    assert len(found) == len(set(found))
    return set(found)


def simulate_kill(spool: Spool) -> None:
    """Stop writing and release the locks, as if the process were killed."""
    # A timer would write to a closed file descriptor, which the next spool may have reused for another file.
    for timer in filter(None, (spool._cursor_timer, spool._disk_timer, spool._retire_timer)):
        timer.cancel()
    for epoch in spool._epochs():
        epoch.release()
    spool._is_closed = True
