"""Detects events and requests that were already counted, in SQLite."""

import sqlite3
from array import array
from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass

import msgspec

from urlshortener.analytics.access_record import REQUEST_BYTES, Access, RetryDetection
from urlshortener.events.event import EventId

# Each epoch has a bitmap of the event numbers that are counted. The bitmap is stored in blocks, one in each row. Blocks
# are small, because each write stores whole rows. A full block is stored without its bits, in about 25 bytes.
BLOCK_BITS = 4096
FULL_BLOCK = b"\xff" * (BLOCK_BITS // 8)


def mark_counted(connection: sqlite3.Connection, accesses: Sequence[Access], now_us: int) -> list[Access]:
    """Mark the events as counted, and return those that were not marked before, in any order."""
    return [
        *_mark_numbers(connection, accesses, now_us),
        *_mark_foreign_ids(connection, accesses, now_us),
    ]


def _mark_numbers(connection: sqlite3.Connection, accesses: Sequence[Access], now_us: int) -> list[Access]:
    """The part of `mark_counted` for events with an EventId."""
    blocks: dict[tuple[str, int], list[tuple[int, Access]]] = {}
    for access in accesses:
        if isinstance(access.id, EventId):
            block, bit = divmod(access.id.seq, BLOCK_BITS)
            blocks.setdefault((access.id.epoch, block), []).append((bit, access))
    epoch_ids = {epoch: _epoch_id(connection, epoch, now_us) for epoch in {epoch for epoch, _ in blocks}}
    new: list[Access] = []
    for (epoch, block), numbered in blocks.items():
        new += _mark_block(connection, epoch_ids[epoch], block, numbered)
    return new


def _epoch_id(connection: sqlite3.Connection, epoch: str, now_us: int) -> int:
    connection.execute(
        "INSERT INTO epochs (epoch, last_us) VALUES (?, ?)"
        " ON CONFLICT (epoch) DO UPDATE SET last_us = excluded.last_us",
        (epoch, now_us),
    )
    (epoch_id,) = connection.execute("SELECT id FROM epochs WHERE epoch = ?", (epoch,)).fetchone()
    return int(epoch_id)


def _mark_block(
    connection: sqlite3.Connection, epoch_id: int, block: int, numbered: Sequence[tuple[int, Access]]
) -> list[Access]:
    row = connection.execute("SELECT bits FROM blocks WHERE epoch_id = ? AND block = ?", (epoch_id, block)).fetchone()
    if row == (None,):
        return []
    bits = bytearray(row[0] if row else len(FULL_BLOCK))
    new = []
    for bit, access in numbered:
        byte, mask = bit >> 3, 1 << (bit & 7)
        if not bits[byte] & mask:
            bits[byte] |= mask
            new.append(access)
    if new:
        stored = None if bits == FULL_BLOCK else bytes(bits)
        connection.execute("REPLACE INTO blocks (epoch_id, block, bits) VALUES (?, ?, ?)", (epoch_id, block, stored))
    return new


def _mark_foreign_ids(connection: sqlite3.Connection, accesses: Sequence[Access], now_us: int) -> list[Access]:
    """The part of `mark_counted` for events that other programs published."""
    new = {access.id: access for access in accesses if isinstance(access.id, str)}
    if not new:
        return []
    known = connection.execute(
        "SELECT id FROM foreign_ids WHERE id IN (SELECT value FROM json_each(?))", (to_json(list(new)),)
    )
    for (known_id,) in known.fetchall():
        del new[known_id]
    connection.execute(
        "INSERT OR IGNORE INTO foreign_ids SELECT value, ? FROM json_each(?)", (now_us, to_json(list(new)))
    )
    return list(new.values())


def to_json(values: object) -> str:
    return msgspec.json.encode(values).decode()


# ---- requests that a proxy retried

# Each row has the request ids of a whole batch. An indexed row for each id would cost a page write per id.
REQUESTS_TABLE = "CREATE TABLE requests (counted_us INTEGER NOT NULL, ids BLOB NOT NULL)"
_BUCKETS = 1024  # more buckets would speed up searches, but fragment the heap


@dataclass(frozen=True, slots=True)
class FirstTries:
    """The accesses of a batch, without retries by a proxy."""

    accesses: Sequence[Access]
    requests: Sequence[bytes]  # request ids of these accesses; they must be stored to recognise later retries
    unstored_requests: int  # number of request ids that cannot be stored, because there are too many

    def write_requests(self, connection: sqlite3.Connection, now_us: int) -> None:
        if self.requests:
            connection.execute("INSERT INTO requests VALUES (?, ?)", (now_us, b"".join(self.requests)))


class CountedRequests:
    """The ids of recently counted requests (see RetryDetection), in memory. At startup, they are loaded from the file.

    Only the writing thread may use this object. After each commit, the caller must pass the new requests to `add`.

    A set would need about 100 bytes for each id. Instead, the ids are spread over 1,024 buckets. Each bucket is a
    `bytearray` of concatenated ids, oldest first. A search could match the end of one id and the start of the next,
    but this is very unlikely, because ids are hashes.
    """

    def __init__(self, retry_detection: RetryDetection, connection: sqlite3.Connection, now_us: int) -> None:
        self._max_requests = retry_detection.max_requests
        self._window_us = retry_detection.window_seconds * 1_000_000
        self._buckets: defaultdict[int, bytearray] = defaultdict(bytearray)
        self._count = 0
        self._by_age: deque[tuple[int, Sequence[int]]] = deque()  # the time of a batch, and the bucket of each id
        for counted_us, ids in connection.execute("SELECT counted_us, ids FROM requests ORDER BY rowid"):
            self.add([ids[start : start + REQUEST_BYTES] for start in range(0, len(ids), REQUEST_BYTES)], counted_us)
        self._remove_expired(now_us)

    def first_tries(self, accesses: Sequence[Access], now_us: int) -> FirstTries:
        """Return the accesses that are not retries of a known request or of another access in the batch."""
        self._remove_expired(now_us)
        first: list[Access] = []
        requests: dict[bytes, None] = {}
        for access in accesses:
            request = access.request if self._window_us else None
            if request is None:
                first.append(access)
            elif request not in self._buckets[hash(request) % _BUCKETS] and request not in requests:
                requests[request] = None
                first.append(access)
        has_room = self._count + len(requests) <= self._max_requests
        return FirstTries(first, list(requests) if has_room else [], 0 if has_room else len(requests))

    def add(self, requests: Sequence[bytes], counted_us: int) -> None:
        if not requests:
            return
        buckets = array("H", [hash(request) % _BUCKETS for request in requests])
        for bucket, request in zip(buckets, requests, strict=True):
            self._buckets[bucket] += request
        self._count += len(buckets)
        self._by_age.append((counted_us, buckets))

    def _remove_expired(self, now_us: int) -> None:
        while self._by_age and self._by_age[0][0] <= now_us - self._window_us:
            _, buckets = self._by_age.popleft()
            for bucket in buckets:
                del self._buckets[bucket][:REQUEST_BYTES]
            self._count -= len(buckets)

    def delete_expired(self, connection: sqlite3.Connection, now_us: int) -> None:
        """Delete expired requests from the file."""
        connection.execute("DELETE FROM requests WHERE counted_us <= ?", (now_us - self._window_us,))
