"""Counts in SQLite: durability, versions of the file, and when data is deleted. test_repository*.py test the counts."""

import asyncio
import os
import signal
import sqlite3
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.analytics.accesses import access
from urlshortener.analytics.access_record import Access, to_microseconds
from urlshortener.analytics.sqlite import repository as sqlite_repository
from urlshortener.analytics.sqlite import schema as sqlite_schema
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.analytics.sqlite.schema import LAYOUT
from urlshortener.errors import ConfigError, StoreUnavailable
from urlshortener.events.event import EventId

NOON = datetime(2026, 6, 1, 12, tzinfo=UTC)
HOUR, DAY = timedelta(hours=1), timedelta(days=1)


class Clock:
    """A clock that only tests change."""

    now = NOON

    def __call__(self) -> datetime:
        return self.now


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "stats.db"


@pytest.fixture
async def stats(path: Path, clock: Clock) -> AsyncIterator[SqliteAnalytics]:
    store = SqliteAnalytics(path, retention=30 * DAY, clock=clock)
    yield store
    await store.close()


def event(
    seq: int | str, code: str = "cat", *, at: datetime = NOON, epoch: str = "epoch", visitor: str | None = None
) -> Access:
    return access(seq if isinstance(seq, str) else EventId(epoch, seq), code, at, visitor=visitor)


async def counted(stats: SqliteAnalytics, code: str = "cat") -> int:
    of_link = await stats.get(code)
    return of_link.access_count if of_link else 0


def query(path: Path, statement: str, *values: object) -> list[tuple[object, ...]]:
    """Execute a statement on a separate connection."""
    connection = sqlite3.connect(path)
    try:
        with connection:
            return connection.execute(statement, values).fetchall()
    finally:
        connection.close()


# ---- transactions


async def test_a_batch_that_fails_halfway_is_rolled_back(stats: SqliteAnalytics, path: Path) -> None:
    await stats.record([event(0)])
    query(
        path,
        "CREATE TRIGGER no BEFORE INSERT ON day_values WHEN new.code = 'dog' "
        "BEGIN SELECT RAISE(ABORT, 'own words'); END",
    )
    batch = [event(1), event("foreign"), event(2, "dog", visitor="ann")]
    with pytest.raises(StoreUnavailable) as failure:
        await stats.record(batch)
    assert "own words" not in failure.value.detail
    assert (await counted(stats), await counted(stats, "dog"), (await stats.top(1, 0)).total) == (1, 0, 1)

    query(path, "DROP TRIGGER no")
    recorded = await stats.record(batch)
    assert (recorded.counted, recorded.duplicates) == (3, 0)
    assert (await counted(stats), await counted(stats, "dog"), (await stats.top(1, 0)).total) == (3, 1, 2)


async def test_recorded_events_survive_a_kill(path: Path) -> None:
    dying = f"""
import asyncio, os, signal
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tests.analytics.accesses import access
from urlshortener.events.event import EventId
from urlshortener.analytics.sqlite.repository import SqliteAnalytics

async def main():
    stats = SqliteAnalytics(Path({str(path)!r}), retention=timedelta(days=1))
    for first in range(0, 100, 10):
        await stats.record([access(EventId("epoch", first + n), "cat", datetime.now(UTC)) for n in range(10)])
    os.kill(os.getpid(), signal.SIGKILL)

asyncio.run(main())
"""
    died = subprocess.run([sys.executable, "-c", dying], env={**os.environ, "PYTHONPATH": "src:."}, check=False)
    assert died.returncode == -signal.SIGKILL
    stats = SqliteAnalytics(path, retention=DAY)
    assert await counted(stats) == 100
    assert (await stats.record([event(n) for n in range(101)])).counted == 1
    await stats.close()


async def test_commits_are_durable(stats: SqliteAnalytics) -> None:
    (journal,) = stats._writer.execute("PRAGMA journal_mode").fetchone()
    (synchronous,) = stats._writer.execute("PRAGMA synchronous").fetchone()
    assert (journal, synchronous) == ("wal", 2)


async def test_a_batch_is_recorded_completely_if_the_caller_is_cancelled(stats: SqliteAnalytics) -> None:
    batch = [event(seq, visitor=f"visitor {seq}") for seq in range(500)]
    for pauses in range(4):
        caller = asyncio.create_task(stats.record(batch))
        for _ in range(pauses):
            await asyncio.sleep(0)
        caller.cancel()
        with pytest.raises(asyncio.CancelledError):
            await caller
    recorded = await stats.record(batch)
    assert recorded.counted in (0, 500)
    of_link = await stats.get("cat")
    assert of_link and (of_link.access_count, of_link.visitors) == (500, 500)


async def test_counts_are_kept_when_the_file_is_reopened(path: Path) -> None:
    for _ in range(2):
        stats = SqliteAnalytics(path, retention=DAY)
        await stats.record([event(0), event("foreign")])
        assert await counted(stats) == 2
        await stats.close()


async def test_reads_work_and_writes_fail_while_another_process_locks_the_file(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite_schema, "_LOCK_SECONDS", 0.3)
    stats = SqliteAnalytics(path, retention=DAY)
    await stats.record([event(0)])
    other = sqlite3.connect(path, isolation_level=None)
    other.execute("BEGIN EXCLUSIVE")
    recording = asyncio.create_task(stats.record([event(1)]))
    assert await asyncio.wait_for(counted(stats), 1) == 1
    with pytest.raises(StoreUnavailable):
        await recording
    with pytest.raises(StoreUnavailable):
        await stats.ping()
    other.execute("ROLLBACK")
    other.close()
    await stats.ping()
    assert (await stats.record([event(1)])).counted == 1
    await stats.close()


# ---- versions of the file, and invalid files


async def test_the_file_contains_the_version_of_its_layout(stats: SqliteAnalytics, path: Path) -> None:
    ((version,),) = query(path, "PRAGMA user_version")
    assert isinstance(version, int)
    assert (version // 1000, version % 1000) == (LAYOUT, 1)


async def test_a_file_of_a_newer_compatible_version_can_be_used(path: Path) -> None:
    await SqliteAnalytics(path, retention=DAY).close()
    query(path, "ALTER TABLE links ADD COLUMN later TEXT")
    query(path, f"PRAGMA user_version = {1000 * (LAYOUT + 1) + LAYOUT}")
    stats = SqliteAnalytics(path, retention=DAY)
    assert (await stats.record([event(0)])).counted == 1
    await stats.close()


async def test_a_file_of_the_first_layout_is_upgraded_and_keeps_its_counts(path: Path) -> None:
    stats = SqliteAnalytics(path, retention=DAY)
    await stats.record([event(0)])
    await stats.close()
    for later in ("requests", "progress", "day_values"):
        query(path, f"DROP TABLE {later}")
    query(path, "PRAGMA user_version = 1001")
    stats = SqliteAnalytics(path, retention=DAY)
    assert (await stats.record([event(0), event(1)])).counted == 1
    await stats.close()
    assert query(path, "PRAGMA user_version") == [(3001,)]


async def test_a_file_of_a_newer_incompatible_version_is_rejected(path: Path) -> None:
    await SqliteAnalytics(path, retention=DAY).close()
    query(path, f"PRAGMA user_version = {1001 * (LAYOUT + 1)}")
    with pytest.raises(ConfigError, match=r"STATS_URL.*newer version"):
        SqliteAnalytics(path, retention=DAY)


def test_the_database_of_another_program_is_rejected_and_not_changed(path: Path) -> None:
    query(path, "CREATE TABLE links (id TEXT)")
    before = path.read_bytes()
    with pytest.raises(ConfigError, match=r"STATS_URL.*separate file"):
        SqliteAnalytics(path, retention=DAY)
    assert path.read_bytes() == before


def test_a_file_that_is_not_a_database_is_rejected_and_not_changed(path: Path) -> None:
    path.write_bytes(b"Dear diary, " * 1000)
    with pytest.raises(ConfigError, match="STATS_URL"):
        SqliteAnalytics(path, retention=DAY)
    assert path.read_bytes() == b"Dear diary, " * 1000


def test_a_file_in_a_missing_folder_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="STATS_URL"):
        SqliteAnalytics(tmp_path / "nowhere" / "stats.db", retention=DAY)


# ---- deleting expired data


async def test_quarter_hours_of_earlier_versions_can_be_read_until_they_expire(
    stats: SqliteAnalytics, path: Path
) -> None:
    noon = to_microseconds(NOON) // 900_000_000
    for back in (29, 32):
        query(path, "INSERT INTO quarters VALUES (?, 'cat', ?, 5)", noon // 96 - back, noon - 96 * back)
    assert await stats.earlier_quarter_hours("cat", range(noon - 96 * 40, noon)) == {
        noon - 96 * 32: 5,
        noon - 96 * 29: 5,
    }
    await stats.clean_up(NOON)
    assert await stats.earlier_quarter_hours("cat", range(noon - 96 * 40, noon)) == {noon - 96 * 29: 5}


async def test_ids_of_other_publishers_are_remembered_for_a_day(stats: SqliteAnalytics, clock: Clock) -> None:
    await stats.record([event("foreign")])
    await stats.clean_up(NOON + 24 * HOUR)
    assert (await stats.record([event("foreign")])).duplicates == 1
    await stats.clean_up(NOON + 24 * HOUR + timedelta(microseconds=1))
    assert (await stats.record([event("foreign")])).counted == 1


async def test_an_epoch_is_remembered_for_14_days_after_its_last_event(stats: SqliteAnalytics, clock: Clock) -> None:
    await stats.record([event(0, epoch="quiet"), event(0, epoch="busy")])
    clock.now = NOON + 10 * DAY
    await stats.record([event(1, epoch="busy")])
    await stats.clean_up(NOON + 14 * DAY)
    assert (await stats.record([event(0, epoch="quiet"), event(0, epoch="busy")])).duplicates == 2

    await stats.clean_up(NOON + 24 * DAY)
    assert (await stats.record([event(0, epoch="quiet"), event(0, epoch="busy")])).duplicates == 2
    await stats.clean_up(NOON + 25 * DAY)
    assert (await stats.record([event(0, epoch="quiet"), event(1, epoch="busy")])).counted == 2


async def test_all_blocks_of_an_epoch_are_deleted_with_it(stats: SqliteAnalytics, path: Path) -> None:
    await stats.record([event(seq, epoch=f"epoch {seq % 50}") for seq in range(100)])
    await stats.clean_up(NOON + 15 * DAY)
    assert query(path, "SELECT count(*) FROM epochs") == query(path, "SELECT count(*) FROM blocks") == [(0,)]


async def test_clean_up_deletes_everything_about_old_events_except_totals(stats: SqliteAnalytics, path: Path) -> None:
    async def save(*_: object) -> None:
        """Save nothing. test_day_archive.py tests what is saved."""

    await stats.record([event(0, visitor="ann"), event("foreign", visitor="bob")])
    await stats.clean_up(NOON + 40 * DAY)
    await stats.move_closed_days(save)
    left = {str(table): query(path, f"SELECT count(*) FROM {table}") for (table,) in query(path, TABLES)}
    assert {table for table, rows in left.items() if rows != [(0,)]} == {"links", "summary"}


TABLES = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'"


async def test_each_clean_up_deletes_a_limited_number_of_rows(
    stats: SqliteAnalytics, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite_repository, "_STEP_ROWS", 10)
    monkeypatch.setattr(sqlite_repository, "_MAX_STEPS", 3)
    await stats.record([event(seq, visitor=f"visitor {seq}") for seq in range(100)])
    left = []
    for _ in range(4):
        await stats.clean_up(NOON + 10 * DAY)
        left += query(path, "SELECT count(*) FROM visitors")
    assert left == [(70,), (40,), (10,), (0,)]


async def test_request_ids_are_kept_when_the_file_is_reopened(path: Path, clock: Clock) -> None:
    for number, retries in enumerate((0, 1, 1)):
        stats = SqliteAnalytics(path, retention=DAY, clock=clock)
        assert (await stats.record([event_with_request(number, "r1")])).retries == retries
        await stats.close()
        clock.now += timedelta(minutes=4)
    stats = SqliteAnalytics(path, retention=DAY, clock=clock)
    assert (await stats.record([event_with_request(3, "r1")])).counted == 1, (
        "the request id was first seen 12 minutes earlier, and the window is 10 minutes"
    )
    await stats.close()


async def test_request_ids_are_deleted_from_memory_and_file_after_the_window(
    stats: SqliteAnalytics, path: Path, clock: Clock
) -> None:
    await stats.record([event_with_request(seq, f"r{seq}") for seq in range(100)])
    clock.now += timedelta(minutes=10)
    await stats.record([event_with_request(100, "r100")])
    assert sum(map(len, stats._counted_requests._buckets.values())) == 8
    await stats.clean_up(clock.now)
    assert query(path, "SELECT length(ids) FROM requests") == [(8,)]


async def test_the_request_ids_of_a_failed_batch_are_not_stored(stats: SqliteAnalytics, path: Path) -> None:
    query(path, "CREATE TRIGGER no BEFORE INSERT ON day_values BEGIN SELECT RAISE(ABORT, 'no'); END")
    with pytest.raises(StoreUnavailable):
        await stats.record([event_with_request(0, "r1")])
    query(path, "DROP TRIGGER no")
    assert (await stats.record([event_with_request(0, "r1")])).counted == 1


def event_with_request(seq: int, request: str) -> Access:
    return access(EventId("epoch", seq), "cat", NOON, request_id=request)


# ---- size and speed


async def test_a_full_block_is_stored_without_bits(stats: SqliteAnalytics, path: Path) -> None:
    await stats.record([event(seq) for seq in range(3 * 4096 + 10)])
    assert query(path, "SELECT block, length(bits) FROM blocks ORDER BY block") == [
        (0, None),
        (1, None),
        (2, None),
        (3, 512),
    ]


async def test_reading_does_not_become_slower_after_ten_years_of_events(stats: SqliteAnalytics, path: Path) -> None:
    await stats.record([event(0), event(1, "dog")])
    young = _steps(path, sqlite_repository._LINK, "cat"), _steps(path, sqlite_repository._TOP, 2, 0)
    past = [NOON - n * DAY for n in range(3650)]
    await stats.record([event(2 + n, at=at, visitor="ann") for n, at in enumerate(past)])
    await stats.record([event(10_000 + n, f"code {n % 2000}") for n in range(2000)])
    assert (_steps(path, sqlite_repository._LINK, "cat"), _steps(path, sqlite_repository._TOP, 2, 0)) == young


def _steps(path: Path, query: str, *values: object) -> int:
    """Return how many instructions SQLite's virtual machine executes for the query."""
    steps = 0

    def count_step() -> int:
        nonlocal steps
        steps += 1
        return 0

    connection = sqlite3.connect(path)
    connection.set_progress_handler(count_step, 1)
    rows: Sequence[object] = connection.execute(query, values).fetchall()
    connection.close()
    assert rows
    return steps
