"""The links database in a SQLite file. Only one process can use it at a time.

The file is in WAL mode, so one connection can write while others read. A write returns after the commit is on disk.
"""

import asyncio
import contextlib
import fcntl
import os
import sqlite3
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from typing import Any, TypeVar

import msgspec
from sqlalchemy import (
    URL,
    BindParameter,
    Boolean,
    Column,
    ColumnElement,
    Connection,
    Table,
    TextClause,
    event,
    func,
    select,
    text,
)
from sqlalchemy.dialects import sqlite
from sqlalchemy.exc import DataError, DBAPIError, IntegrityError, InterfaceError, ProgrammingError
from sqlalchemy.exc import TimeoutError as PoolTimeout
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, create_async_engine
from sqlalchemy.pool import ConnectionPoolEntry

from urlshortener.database import migrations
from urlshortener.database.base import ChangeListener, RowRefused, columns_of
from urlshortener.database.migrations import MigrationOutcome
from urlshortener.database.schema import TextList, UtcTime
from urlshortener.database.search import LinkSearch
from urlshortener.database.shielded_tasks import ShieldedTasks
from urlshortener.database.sqlite_search import SqliteSearch
from urlshortener.database.tracing import trace_statements
from urlshortener.errors import ConfigError, OutcomeUnknown, StoreUnavailable
from urlshortener.messages import Message
from urlshortener.telemetry import LOG

Item = TypeVar("Item")
T = TypeVar("T")

READERS = 4
_SMALL_CACHE = "PRAGMA cache_size=-512"  # in KiB, for each reader; the operating system caches the file too
ACQUIRE_SECONDS = 2.0
BUSY_SECONDS = 2.0
MIGRATE_BUSY_SECONDS = 30.0
READ_SECONDS = 4.0
WRITE_SECONDS = 6.0
SETTLE_SECONDS = 10.0


async def migrate(path: Path) -> MigrationOutcome:
    """Create the file and its tables, or upgrade them. Several processes can do this at the same time."""
    _make_folder(path)
    engine = _engine(path, 1, MIGRATE_BUSY_SECONDS)
    _lock_at_begin(engine)
    try:
        async with engine.begin() as connection:
            first = outcome = await connection.run_sync(migrations.upgrade)
            while not outcome.is_complete:
                outcome = await connection.run_sync(migrations.upgrade)
            return replace(outcome, before=first.before)
    except DBAPIError as error:
        _raise_if_damaged(path, error)
        raise _unavailable(error) from error
    finally:
        await engine.dispose()


async def find_schema(path: Path) -> str | None:
    """Return the schema revision of the file, or None if it has no tables. Raises ConfigError if it is unusable."""
    engine = _read_engine(path, 1)
    try:
        async with engine.connect() as connection:
            return await connection.run_sync(migrations.check)
    except DBAPIError as error:
        _raise_if_damaged(path, error)
        raise _unavailable(error) from error
    finally:
        await engine.dispose()


def _raise_if_damaged(path: Path, error: DBAPIError) -> None:
    if getattr(error.orig, "sqlite_errorcode", None) in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
        raise ConfigError(f"{path} is damaged, or not a SQLite database. Restore a backup.") from None


class SqliteDatabase:
    """Implements Database (base.py) with a SQLite file. Run `migrate` first.

    Raises ConfigError if another process is using the file. `is_shared` allows this, but then neither process is
    notified when the other changes a link.
    """

    has_replica = False
    search: LinkSearch = SqliteSearch()

    def __init__(self, path: Path, *, is_shared: bool = False) -> None:
        _make_folder(path)
        self._lock = None if is_shared else lock_file(path)
        self._writer = _engine(path, 1, BUSY_SECONDS)
        _lock_at_begin(self._writer)
        self._readers = _read_engine(path, READERS, _SMALL_CACHE)
        self._slow_reader = _slow_engine(path)
        self._scanner = _slow_engine(path)
        self._tasks = ShieldedTasks()
        self._listeners: list[ChangeListener] = []

    def insert(self, table: Table, columns: Sequence[str]) -> sqlite.Insert:
        return sqlite.insert(table)  # the columns are those of the parameters

    def parameters(self, rows: Sequence[Mapping[str, Any]]) -> Sequence[Mapping[str, Any]]:
        return rows

    def any_of(self, column: ColumnElement[Any], values: Collection[Any] | BindParameter[Any]) -> ColumnElement[bool]:
        return column.in_(values)

    def for_large_join(self, column: ColumnElement[str]) -> ColumnElement[str]:
        return column  # SQLite has only one kind of join

    def likely(self, condition: ColumnElement[bool]) -> ColumnElement[bool]:
        return func.likely(condition)

    async def find(
        self,
        connection: AsyncConnection,
        item: type[Item],
        table: Table,
        key: ColumnElement[str],
        values: Collection[str],
    ) -> Iterable[Item]:
        statement, decode = _json_select(item, table, key)  # type: ignore[arg-type]  # types can be hashed
        parameters = {"values": msgspec.json.encode(values).decode()}
        try:
            return decode((await connection.execute(statement, parameters)).scalar_one())
        except msgspec.ValidationError:
            # Another program may have written a time in a different format. SQLAlchemy reads more formats.
            rows = await connection.execute(select(*columns_of(item, table)).where(key.in_(values)))
            return [item(*row) for row in rows]

    async def write(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        error = OutcomeUnknown(Message("The disk did not answer in time: the outcome is unknown."))
        return await self._tasks.run(self._write(work), timeout_seconds=WRITE_SECONDS, timeout_error=error)

    async def long_transaction(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._write(work)

    async def _write(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        try:
            async with self._writer.connect() as connection:
                result = await work(connection)
                changed: list[str] = connection.info.pop("changed", [])
                await connection.commit()
        except (
            DataError,
            IntegrityError,
            InterfaceError,
            ProgrammingError,
            UnicodeEncodeError,
            OverflowError,
        ) as error:
            raise RowRefused from error
        except (DBAPIError, PoolTimeout) as error:
            raise _unavailable(error) from error
        for key in changed:
            for listener in self._listeners:
                listener.changed(key)
        return result

    async def read(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._readers, work)

    async def read_slowly(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._slow_reader, work)

    async def scan(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._scanner, work)

    async def _read(self, engine: AsyncEngine, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        error = StoreUnavailable(Message("The links database did not answer in time."))
        return await self._tasks.run(_with_connection(engine, work), timeout_seconds=READ_SECONDS, timeout_error=error)

    async def read_replica(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self.read(work)

    async def is_current(self, connection: AsyncConnection) -> bool:
        return True

    async def notify(self, connection: AsyncConnection, keys: Sequence[str]) -> None:
        connection.info.setdefault("changed", []).extend(keys)

    async def listen(self, listener: ChangeListener) -> None:
        self._listeners.append(listener)
        listener.connected(None)
        try:
            await asyncio.Event().wait()  # never ends: all changes are made by this process, so none can be missed
        finally:
            self._listeners.remove(listener)

    async def close(self) -> None:
        await self._tasks.settle(SETTLE_SECONDS)
        for engine in (self._writer, self._readers, self._slow_reader, self._scanner):
            await engine.dispose()
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None


async def _with_connection(engine: AsyncEngine, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
    try:
        async with engine.connect() as connection:
            return await work(connection)
    except (DBAPIError, PoolTimeout) as error:
        raise _unavailable(error) from error


@lru_cache
def _json_select(
    item: type[Item], table: Table, key: ColumnElement[str]
) -> tuple[TextClause, Callable[[str], list[Item]]]:
    """Return a query whose result is one JSON array with all rows, and the decoder for it.

    This is faster than separate rows: for each row, the driver would release Python's global lock (GIL) and acquire it
    again. The text of the query is the same for any number of values.
    """
    fields = ", ".join(f"'{each.key}', {_json_value(each)}" for each in columns_of(item, table))
    statement = text(
        f"SELECT json_group_array(json_object({fields}))"  # noqa: S608 - names from our schema
        f" FROM {table.name} WHERE {key.compile(dialect=sqlite.dialect())} IN (SELECT value FROM json_each(:values))"
    )
    return statement, msgspec.json.Decoder(list[item]).decode  # type: ignore[valid-type]


def _json_value(column: Column[Any]) -> str:
    if isinstance(column.type, UtcTime):
        return f"{column.name} || 'Z'"
    if isinstance(column.type, TextList):
        return f"json({column.name})"
    if isinstance(column.type, Boolean):
        return f"json(CASE WHEN {column.name} THEN 'true' WHEN NOT {column.name} THEN 'false' END)"
    return column.name


def _make_folder(path: Path) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise ConfigError(f"LINKS_URL: the folder {path.parent} cannot be created ({type(error).__name__}).") from None


def lock_file(path: Path) -> int:
    """Lock the database for this process, because another process would not be notified of changes.

    Returns a file descriptor. Closing it releases the lock. Raises ConfigError if another process holds the lock.
    """
    try:
        lock = os.open(path.with_name(path.name + ".lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise ConfigError(f"LINKS_URL: {path.parent} is not writable ({error.strerror}).") from None
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        owner = os.pread(lock, 20, 0).decode(errors="replace").strip() or "unknown"
        os.close(lock)
        raise ConfigError(
            f"{path} is in use by another `urlshortener run` (process {owner}). Stop it first, or set "
            "DATA_DIR to another folder."
        ) from None
    with contextlib.suppress(OSError):  # the number is only for the message above
        os.ftruncate(lock, 0)
        os.pwrite(lock, str(os.getpid()).encode(), 0)
    return lock


def _read_engine(path: Path, size: int, *pragmas: str) -> AsyncEngine:
    """Return a read-only engine. It skips rollbacks, each of which would be another call to the driver's thread."""
    options = {"isolation_level": "AUTOCOMMIT", "skip_autocommit_rollback": True}
    return _engine(path, size, BUSY_SECONDS, "PRAGMA query_only=ON", *pragmas, **options)


def _engine(path: Path, size: int, busy_seconds: float, *pragmas: str, **options: Any) -> AsyncEngine:
    engine = create_async_engine(
        URL.create("sqlite+aiosqlite", database=str(path)),
        connect_args={"isolation_level": None, "timeout": busy_seconds},  # None: the driver starts no transactions
        pool_size=size,
        max_overflow=0,
        pool_timeout=ACQUIRE_SECONDS,
        **options,
    )

    def prepare(connection: Any, _: ConnectionPoolEntry) -> None:
        cursor = connection.cursor()
        _enable_wal(cursor)
        for pragma in ("PRAGMA synchronous=FULL", *pragmas):
            cursor.execute(pragma)
        cursor.close()

    event.listen(engine.sync_engine, "connect", prepare)
    trace_statements(engine, "sqlite")
    return engine


def _slow_engine(path: Path) -> AsyncEngine:
    """Return a read-only engine with one connection. It interrupts each statement after READ_SECONDS."""
    engine, end = _read_engine(path, 1), 0.0

    def begin(*_: object) -> None:
        nonlocal end
        end = time.monotonic() + READ_SECONDS

    def prepare(connection: Any, _: ConnectionPoolEntry) -> None:
        connection.run_async(lambda driver: driver.set_progress_handler(lambda: time.monotonic() > end, 100_000))

    event.listen(engine.sync_engine, "connect", prepare)
    event.listen(engine.sync_engine, "before_cursor_execute", begin)
    return engine


def _enable_wal(cursor: Any) -> None:
    """Switch to WAL mode. If the file is locked, retry for 2 s, because SQLite's busy timeout does not apply here."""
    for _ in range(200):
        try:
            cursor.execute("PRAGMA journal_mode=WAL")
            return
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY:
                raise
            time.sleep(0.01)
    cursor.execute("PRAGMA journal_mode=WAL")


def _lock_at_begin(engine: AsyncEngine) -> None:
    """Acquire the write lock when a transaction begins. After a read, SQLite would not wait for the lock."""

    def begin(connection: Connection) -> None:
        connection.exec_driver_sql("BEGIN IMMEDIATE")

    event.listen(engine.sync_engine, "begin", begin)


def _unavailable(error: Exception) -> StoreUnavailable:
    reason = error.orig if isinstance(error, DBAPIError) else error
    name = getattr(reason, "sqlite_errorname", type(reason).__name__)
    LOG.error("database_unavailable", extra={"reason": name})
    if name == "SQLITE_FULL":
        return StoreUnavailable(Message("The disk of the links database is full."))
    return StoreUnavailable(Message("The links database does not answer."))
