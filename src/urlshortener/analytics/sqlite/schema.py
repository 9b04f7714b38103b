"""Creates, upgrades and opens the SQLite file with access counts."""

import sqlite3
from pathlib import Path

from urlshortener.analytics.sqlite.deduplication import REQUESTS_TABLE
from urlshortener.analytics.sqlite.progress import PROGRESS_TABLE
from urlshortener.errors import ConfigError

_LOCK_SECONDS = 2.0  # how long to wait while another process locks the file
_WRITER_PRAGMAS = (
    "journal_mode = WAL",  # stored in the file, so it applies to the readers as well
    "synchronous = FULL",  # a commit is on disk when it returns
    "wal_autocheckpoint = 8192",  # copy the log to the file every 32 MiB: a page that changes often is copied once
    "cache_size = -4096",  # 4 MiB, because a batch with many codes changes many pages
    "temp_store = MEMORY",
)

# PRAGMA user_version is 1000 * layout + compatible_layout. A release can use the file if its own LAYOUT is at least
# compatible_layout. If a new layout only adds tables or columns, compatible_layout stays the same, so that the file can
# be used after a rollback to an earlier release.
LAYOUT = 3
_SCHEMA = """
BEGIN IMMEDIATE;

CREATE TABLE links (
    code TEXT PRIMARY KEY,
    access_count INTEGER NOT NULL,
    bots INTEGER NOT NULL,
    visitors INTEGER NOT NULL,  -- increases with each new row in the table visitors
    last_us INTEGER NOT NULL
) WITHOUT ROWID;
CREATE INDEX most_followed ON links (access_count DESC, code);

-- In the keys of quarters and visitors, the day comes first. So current rows are close together, and expired rows are a
-- single range. Releases with the third layout write clicks to day_values, and only read quarters.
CREATE TABLE quarters (
    day INTEGER, code TEXT, quarter INTEGER, access_count INTEGER NOT NULL,
    PRIMARY KEY (day, code, quarter)
) WITHOUT ROWID;
CREATE TABLE visitors (
    day INTEGER, code TEXT, visitor INTEGER,
    PRIMARY KEY (day, code, visitor)
) WITHOUT ROWID;

-- Which events are counted: one bit for each event number of an epoch. If bits is NULL, the whole block is counted.
-- An epoch is one run of a process that writes events. Events of other programs have an id instead (foreign_ids).
CREATE TABLE epochs (id INTEGER PRIMARY KEY AUTOINCREMENT, epoch TEXT NOT NULL UNIQUE, last_us INTEGER NOT NULL);
CREATE INDEX epochs_by_age ON epochs (last_us);
CREATE TABLE blocks (epoch_id INTEGER, block INTEGER, bits BLOB, PRIMARY KEY (epoch_id, block)) WITHOUT ROWID;
CREATE TABLE foreign_ids (id TEXT PRIMARY KEY, counted_us INTEGER NOT NULL) WITHOUT ROWID;
CREATE INDEX foreign_ids_by_age ON foreign_ids (counted_us);

CREATE TABLE summary (total INTEGER NOT NULL, first_open_day INTEGER NOT NULL);
INSERT INTO summary VALUES (0, 0);
CREATE TRIGGER count_links AFTER INSERT ON links BEGIN UPDATE summary SET total = total + 1; END;

PRAGMA user_version = 1001;
COMMIT;
"""
_SECOND_LAYOUT = f"""
BEGIN IMMEDIATE;
{REQUESTS_TABLE};
{PROGRESS_TABLE};
PRAGMA user_version = 2001;
COMMIT;
"""

_THIRD_LAYOUT = """
BEGIN IMMEDIATE;
-- DayRecords of analytics/day_record.py as JSON.
CREATE TABLE day_values (day INTEGER, code TEXT, clicks TEXT NOT NULL, PRIMARY KEY (day, code)) WITHOUT ROWID;
PRAGMA user_version = 3001;
COMMIT;
"""


def open_file(path: Path, reader_count: int) -> tuple[sqlite3.Connection, list[sqlite3.Connection]]:
    """Open the file, and create or upgrade it if necessary. Raises ConfigError if the file cannot be used.

    Returns one connection for writing, and `reader_count` connections for reading.
    """
    try:
        writer = _connect(path)
        _upgrade_layout(writer, path)  # first, so that an unrelated file is rejected before it is changed
        _set_pragmas(writer, *_WRITER_PRAGMAS)
        readers = [_connect(path) for _ in range(reader_count)]
        for reader in readers:
            _set_pragmas(reader, "query_only = ON", "cache_size = -256")  # in KiB; every write invalidates this cache
    except sqlite3.Error as error:
        raise ConfigError(f"STATS_URL: {path} cannot be opened as a SQLite file: {error}.") from error
    return writer, readers


def _connect(path: Path) -> sqlite3.Connection:
    return sqlite3.connect(path, timeout=_LOCK_SECONDS, isolation_level=None, check_same_thread=False)


def _set_pragmas(connection: sqlite3.Connection, *pragmas: str) -> None:
    for pragma in pragmas:
        connection.execute(f"PRAGMA {pragma}")


def _upgrade_layout(connection: sqlite3.Connection, path: Path) -> None:
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    if version == 0:
        if connection.execute("SELECT 1 FROM sqlite_schema").fetchone():
            raise ConfigError(f"STATS_URL: {path} contains other data. Use a separate file for analytics.")
        connection.executescript(_SCHEMA)
        version = 1001
    if version == 1001:
        connection.executescript(_SECOND_LAYOUT)
    if version // 1000 < LAYOUT:
        connection.executescript(_THIRD_LAYOUT)
    elif version % 1000 > LAYOUT:
        raise ConfigError(
            f"STATS_URL: {path} was written by a newer version of urlshortener. Upgrade, or use another file."
        )
