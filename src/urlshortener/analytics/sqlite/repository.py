"""Stores access counts in a SQLite file."""

import asyncio
import sqlite3
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from operator import attrgetter, itemgetter
from pathlib import Path
from queue import SimpleQueue
from typing import Any, TypeVar

import msgspec

from urlshortener.analytics.access_record import (
    DAYS_OPEN,
    EPOCH_RETENTION,
    FOREIGN_ID_RETENTION,
    QUARTER_HOUR_US,
    Access,
    RetryDetection,
    day_number,
    from_microseconds,
    to_microseconds,
)
from urlshortener.analytics.day_record import QUARTER_HOURS_PER_DAY, DayClicks, DayRecord
from urlshortener.analytics.gaps import EpochUpdate, SequenceRange, epoch_updates, find_counted_prefixes, find_gaps
from urlshortener.analytics.repository import (
    MISSING_AFTER,
    BatchLimits,
    Gap,
    LinkCounts,
    LinkStats,
    RecordResult,
    StatsPage,
)
from urlshortener.analytics.sqlite.bulk_insert import execute_with_rows
from urlshortener.analytics.sqlite.days import (
    DayAndCode,
    count_days,
    delete_records,
    find_clicks,
    find_closed_day,
    find_days,
    find_records,
)
from urlshortener.analytics.sqlite.deduplication import CountedRequests, FirstTries, mark_counted, to_json
from urlshortener.analytics.sqlite.progress import count_in_ranges, read_epochs, shorten_epochs, update_epochs
from urlshortener.analytics.sqlite.schema import open_file
from urlshortener.analytics.sqlite.transfer import begin_load, end_load, export_links, load_links
from urlshortener.clock import utc_now
from urlshortener.errors import StoreUnavailable
from urlshortener.events.event import Progress
from urlshortener.messages import Message

Result = TypeVar("Result")

_CALL_SECONDS = 5.0
_READERS = 2
_decode_visitors = msgspec.json.Decoder(list[tuple[int, str, int]]).decode
# The result is one row. With INSERT and RETURNING, the driver would wait for the GIL after each new visitor.
_FIND_NEW_VISITORS = """
SELECT json_group_array(json_array(column1, column2, column3)) FROM ({rows})
WHERE NOT EXISTS (SELECT 1 FROM visitors WHERE day = column1 AND code = column2 AND visitor = column3)
"""
_ADD_VISITORS = "INSERT INTO visitors {rows}"
_COUNT_LINKS = """
INSERT INTO links (code, access_count, bots, visitors, last_us) {rows}
ON CONFLICT (code) DO UPDATE SET
    access_count = access_count + excluded.access_count, bots = bots + excluded.bots,
    visitors = visitors + excluded.visitors, last_us = max(last_us, excluded.last_us)
"""

_COLUMNS = "code, access_count, bots, visitors, last_us"
_LINK = f"SELECT {_COLUMNS} FROM links WHERE code = ?"  # noqa: S608
_LINKS = f"SELECT {_COLUMNS} FROM links WHERE code IN (SELECT value FROM json_each(?))"  # noqa: S608
_TOP = f"""
SELECT {_COLUMNS} FROM links
JOIN (SELECT code FROM links ORDER BY access_count DESC, code LIMIT ? OFFSET ?) USING (code)
ORDER BY access_count DESC, code
"""  # noqa: S608
_QUARTER_HOURS = """
WITH RECURSIVE days (day) AS (
    SELECT max(?, (SELECT min(day) FROM quarters)) UNION ALL
    SELECT day + 1 FROM days WHERE day < min(?, (SELECT max(day) FROM quarters))
)
SELECT quarter, access_count FROM days JOIN quarters USING (day) WHERE code = ? AND quarter >= ? AND quarter < ?
"""

_MOVED_ROWS = 500
_STEP_ROWS = 2_000  # deleting this many rows blocks other writes for a few milliseconds
_STEP_EPOCHS = 20
_MAX_STEPS = 25  # for each table in one call of clean_up


class SqliteAnalytics:
    """Stores access counts in the file at `path`, which is created if necessary. Only one process may use the file.

    One thread writes. Other threads read the last committed data, and never wait for the writing thread.
    The constructor raises ConfigError if the file has other content or was written by an incompatible version.
    """

    # A batch rewrites the rows of all its links, however many clicks each has. So a few large batches are fastest.
    batch_limits = BatchLimits(events=16_384, concurrent_batches=1, interval_seconds=0.05)
    grace_seconds = 0.0  # a commit is on disk before record() returns
    generation = 0

    def __init__(
        self,
        path: Path,
        *,
        retention: timedelta,
        retry_detection: RetryDetection = RetryDetection(),  # noqa: B008 (a frozen value)
        clock: Callable[[], datetime] = utc_now,
    ) -> None:
        self._retention = retention
        self._clock = clock
        self._writer, self._readers = open_file(path, _READERS)
        self._counted_requests = CountedRequests(retry_detection, self._writer, to_microseconds(clock()))
        self._free_readers: SimpleQueue[sqlite3.Connection] = SimpleQueue()
        for reader in self._readers:
            self._free_readers.put(reader)
        self._write_executor = ThreadPoolExecutor(1, "stats-writer")
        self._read_executor = ThreadPoolExecutor(_READERS, "stats-reader")

    async def record(self, batch: Sequence[Access], progress: Sequence[Progress] = ()) -> RecordResult:
        updates = epoch_updates(batch, progress)
        return await _run(self._write_executor, lambda: self._record(batch, updates))

    def _record(self, accesses: Sequence[Access], updates: Sequence[EpochUpdate]) -> RecordResult:
        now_us = to_microseconds(self._clock())

        def count(connection: sqlite3.Connection) -> tuple[list[Access], FirstTries]:
            update_epochs(connection, updates, now_us // 1_000_000)
            return self._count_new(connection, accesses, now_us)

        new, first_tries = _transaction(self._writer, count)
        self._counted_requests.add(first_tries.requests, now_us)
        return RecordResult(
            counted=len(first_tries.accesses),
            duplicates=len(accesses) - len(new),
            retries=len(new) - len(first_tries.accesses),
            unstored_requests=first_tries.unstored_requests,
        )

    def _count_new(
        self, connection: sqlite3.Connection, accesses: Sequence[Access], now_us: int
    ) -> tuple[list[Access], FirstTries]:
        """Count the accesses that are neither duplicates nor retries by a proxy.

        Returns two results: the accesses without duplicates, and the accesses without duplicates and retries.
        """
        new = mark_counted(connection, accesses, now_us)
        first_tries = self._counted_requests.first_tries(new, now_us)
        if first_tries.accesses:
            first_tries.write_requests(connection, now_us)
            _count(connection, first_tries.accesses, now_us)
        return new, first_tries

    async def get(self, code: str) -> LinkStats | None:
        rows = await self._query(_LINK, code)
        return _link_stats(*rows[0]) if rows else None

    async def get_many(self, codes: Collection[str]) -> Sequence[LinkStats]:
        return [_link_stats(*row) for row in await self._query(_LINKS, to_json(list(codes)))]

    async def clicks_by_day(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Mapping[int, DayClicks]]:
        return await self._read(lambda connection: find_clicks(connection, codes, first, last))

    async def top(self, limit: int, offset: int) -> StatsPage:
        return await self._read(lambda connection: _page(connection, limit, offset))

    async def days(self, code: str, first: int, last: int) -> Mapping[int, DayRecord]:
        return await self._read(lambda connection: find_days(connection, code, first, last))

    async def records_by_day(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Mapping[int, DayRecord]]:
        return await self._read(lambda connection: find_records(connection, codes, first, last))

    async def earlier_quarter_hours(self, code: str, quarter_hours: range) -> Mapping[int, int]:
        first_day, last_day = quarter_hours.start // QUARTER_HOURS_PER_DAY, quarter_hours.stop // QUARTER_HOURS_PER_DAY
        return dict(
            await self._query(_QUARTER_HOURS, first_day, last_day, code, quarter_hours.start, quarter_hours.stop)
        )

    async def move_closed_days(
        self, save: Callable[[int, Mapping[str, DayRecord]], Awaitable[None]], may_keep_from: int | None = None
    ) -> None:
        while closed := await self._read(lambda connection: find_closed_day(connection, _MOVED_ROWS, may_keep_from)):
            day, records = closed
            await save(day, records)
            await self._write(partial(delete_records, day=day, last_code=list(records)[-1]))

    async def delete(self, codes: Collection[str]) -> None:
        codes = [link.code for link in await self.get_many(codes)]
        if not codes:
            return
        today = day_number(self._clock())
        ((oldest_record,),) = await self._query("SELECT min(day) FROM day_values")
        first_day = min(oldest_record or today, today - max(self._retention, EPOCH_RETENTION).days)
        days = to_json(list(range(first_day, today + 2)))  # the clock of a shortener may be ahead
        await self._write(lambda connection: _delete_links(connection, to_json(list(codes)), days))

    async def export(self, codes: Collection[str]) -> Sequence[LinkCounts]:
        totals = {link.code: link for link in await self.get_many(codes)}
        today = day_number(self._clock())
        return await self._read(lambda connection: export_links(connection, codes, totals, today))

    async def begin_load(self) -> None:
        await self._write(begin_load)

    async def load(self, links: Sequence[LinkCounts]) -> None:
        await self._write(lambda connection: load_links(connection, links))

    async def end_load(self) -> None:
        await self._write(end_load)

    async def find_gaps(self, older_than: timedelta = MISSING_AFTER) -> Sequence[Gap]:
        now = to_microseconds(self._clock()) // 1_000_000
        return await find_gaps(await self._read(read_epochs), self._count_in_ranges, now, older_than)

    async def _count_in_ranges(self, ranges: Sequence[SequenceRange]) -> list[int]:
        return await self._read(lambda connection: count_in_ranges(connection, ranges))

    async def clean_up(self, now: datetime) -> None:
        now_us = to_microseconds(now)
        first_open_day = day_number(now.astimezone(UTC)) - DAYS_OPEN.days
        await self._write(lambda connection: _close_days(connection, first_open_day))
        await self._delete_in_steps(_delete_visitors, first_open_day)
        await self._delete_in_steps(_delete_quarter_hours, day_number(now - self._retention))
        await self._delete_in_steps(_delete_foreign_ids, to_microseconds(now - FOREIGN_ID_RETENTION))
        await self._delete_in_steps(_delete_epochs, to_microseconds(now - EPOCH_RETENTION))
        await self._write(lambda connection: self._counted_requests.delete_expired(connection, now_us))
        prefixes = await find_counted_prefixes(await self._read(read_epochs), self._count_in_ranges)
        await self._write(lambda connection: shorten_epochs(connection, prefixes, now_us // 1_000_000))

    async def ping(self) -> None:
        await self._write(_write_nothing)

    async def close(self) -> None:
        await asyncio.to_thread(self._close)

    def _close(self) -> None:
        for executor in (self._read_executor, self._write_executor):
            executor.shutdown()
        for connection in (*self._readers, self._writer):  # closing the last one merges the write-ahead log
            connection.close()

    async def _delete_in_steps(self, delete: Callable[[sqlite3.Connection, int], bool], before: int) -> None:
        """Delete expired rows in short transactions, so that batches can be recorded in between.

        If _MAX_STEPS transactions are not enough, the next clean-up deletes the rest.
        """
        for _ in range(_MAX_STEPS):
            if not await self._write(lambda connection: delete(connection, before)):
                return

    async def _write(self, work: Callable[[sqlite3.Connection], Result]) -> Result:
        """Do the work in one transaction. A transaction that has begun is completed even if the caller is cancelled."""
        return await _run(self._write_executor, lambda: _transaction(self._writer, work))

    async def _query(self, statement: str, *values: object) -> list[Any]:
        return await self._read(lambda connection: connection.execute(statement, values).fetchall())

    async def _read(self, work: Callable[[sqlite3.Connection], Result]) -> Result:
        return await _run(self._read_executor, lambda: self._with_reader(work))

    def _with_reader(self, work: Callable[[sqlite3.Connection], Result]) -> Result:
        connection = self._free_readers.get_nowait()  # there is one connection for each thread
        try:
            return work(connection)
        finally:
            self._free_readers.put(connection)


async def _run(executor: ThreadPoolExecutor, work: Callable[[], Result]) -> Result:
    """Do the work in another thread, within the time limit of a call."""
    try:
        async with asyncio.timeout(_CALL_SECONDS):
            return await asyncio.get_running_loop().run_in_executor(executor, work)
    except (sqlite3.Error, TimeoutError) as error:
        raise StoreUnavailable(Message("The analytics store is unavailable.")) from error


# ---- counting


def _transaction(connection: sqlite3.Connection, work: Callable[[sqlite3.Connection], Result]) -> Result:
    """Commit all of the work or none of it."""
    connection.execute("BEGIN IMMEDIATE")
    try:
        result = work(connection)
        connection.execute("COMMIT")
    except BaseException:
        with suppress(sqlite3.Error):  # SQLite has already rolled back after some errors
            connection.execute("ROLLBACK")
        raise
    return result


def _count(connection: sqlite3.Connection, accesses: Sequence[Access], now_us: int) -> None:
    (first_open_day,) = connection.execute("SELECT first_open_day FROM summary").fetchone()
    last_day = now_us // (QUARTER_HOURS_PER_DAY * QUARTER_HOUR_US) + 1  # the clock of a shortener may be ahead
    visitors = {
        (access.day, access.code, int.from_bytes(access.visitor, "big", signed=True))
        for access in accesses
        if access.visitor is not None and access.day >= first_open_day
    }
    new_visitors = _add_visitors(connection, sorted(visitors, key=itemgetter(1)))
    _count_links(connection, accesses, new_visitors)
    count_days(connection, [each for each in accesses if first_open_day <= each.day <= last_day], Counter(new_visitors))


def _add_visitors(connection: sqlite3.Connection, visitors: Sequence[tuple[int, str, int]]) -> Sequence[DayAndCode]:
    """Store visitors as (day, code, hash). Return the day and code of each one that was not stored before."""
    found = execute_with_rows(connection, _FIND_NEW_VISITORS, visitors)
    new = [visitor for (text,) in found for visitor in _decode_visitors(text)]
    execute_with_rows(connection, _ADD_VISITORS, new)
    return [(day, code) for day, code, _ in new]


def _count_links(
    connection: sqlite3.Connection, accesses: Sequence[Access], new_visitors: Sequence[DayAndCode]
) -> None:
    clicks = Counter([access.code for access in accesses])
    bots = Counter([access.code for access in accesses if access.is_bot])
    last_us = {access.code: access.at_us for access in sorted(accesses, key=attrgetter("at_us"))}
    visitors = Counter([code for _, code in new_visitors])
    codes = sorted(clicks)  # rows are written faster in the order of the table
    rows = [(code, clicks[code], bots.get(code, 0), visitors.get(code, 0), last_us[code]) for code in codes]
    execute_with_rows(connection, _COUNT_LINKS, rows)


# ---- reading


def _link_stats(code: str, access_count: int, bots: int, visitors: int, last_us: int) -> LinkStats:
    return LinkStats(code, access_count, bots, visitors, from_microseconds(last_us))


def _page(connection: sqlite3.Connection, limit: int, offset: int) -> StatsPage:
    rows = connection.execute(_TOP, (limit, offset)).fetchall()
    (total,) = connection.execute("SELECT total FROM summary").fetchone()
    return StatsPage([_link_stats(*row) for row in rows], total)


def _write_nothing(connection: sqlite3.Connection) -> None:
    """Execute a write that changes nothing, but fails like a real write if the disk is full."""
    connection.execute("UPDATE summary SET total = total")


def _delete_links(connection: sqlite3.Connection, codes: str, days: str) -> None:
    """Delete all counts of these links. Both arguments are JSON arrays."""
    deleted = connection.execute("DELETE FROM links WHERE code IN (SELECT value FROM json_each(?))", (codes,)).rowcount
    connection.execute("UPDATE summary SET total = total - ?", (deleted,))
    for table in ("visitors", "day_values", "quarters"):
        # The days are listed, because the primary keys of these tables begin with the day.
        is_listed = "day IN (SELECT value FROM json_each(?)) AND code IN (SELECT value FROM json_each(?))"
        connection.execute(f"DELETE FROM {table} WHERE {is_listed}", (days, codes))  # noqa: S608


# ---- deleting expired data: each _delete function does a short step, and returns True if there may be more to delete


def _close_days(connection: sqlite3.Connection, first_open_day: int) -> None:
    """Stop counting visitors of the days before `first_open_day`, so that their hashes can be deleted."""
    connection.execute(
        "UPDATE summary SET first_open_day = ? WHERE first_open_day < ?", (first_open_day, first_open_day)
    )


def _delete_visitors(connection: sqlite3.Connection, first_open_day: int) -> bool:
    return _delete_step(connection, "visitors", "(day, code, visitor)", "day < ?", first_open_day)


def _delete_quarter_hours(connection: sqlite3.Connection, first_kept_day: int) -> bool:
    return _delete_step(connection, "quarters", "(day, code, quarter)", "day < ?", first_kept_day)


def _delete_foreign_ids(connection: sqlite3.Connection, before_us: int) -> bool:
    return _delete_step(connection, "foreign_ids", "id", "counted_us < ?", before_us)


def _delete_epochs(connection: sqlite3.Connection, before_us: int) -> bool:
    """Delete whole epochs, each with the identities of all its events. An epoch is one run of a shortener."""
    expired = connection.execute(
        "SELECT id FROM epochs WHERE last_us < ? LIMIT ?", (before_us, _STEP_EPOCHS)
    ).fetchall()
    connection.executemany("DELETE FROM blocks WHERE epoch_id = ?", expired)
    connection.executemany("DELETE FROM epochs WHERE id = ?", expired)
    return len(expired) == _STEP_EPOCHS


def _delete_step(connection: sqlite3.Connection, table: str, key: str, condition: str, before: int) -> bool:
    step = f"SELECT {key.strip('()')} FROM {table} WHERE {condition} LIMIT {_STEP_ROWS}"  # noqa: S608
    return connection.execute(f"DELETE FROM {table} WHERE {key} IN ({step})", (before,)).rowcount == _STEP_ROWS  # noqa: S608
