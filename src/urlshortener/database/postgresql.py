"""The links database in PostgreSQL, with automatic failover.

The primary may crash, hang, become a standby or be replaced by another host at any time. So the role of the host is
checked for each new connection, and after a connection is lost, all older connections of the pool are replaced.

If a transaction takes too long, its connection is closed. The server is never asked to cancel the statement, because a
commit that is waiting for a standby would then report success (see shielded_tasks.py).
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from typing import Any, NoReturn, TypeVar
from weakref import WeakSet

from sqlalchemy import (
    BindParameter,
    ColumnElement,
    Select,
    Table,
    Text,
    any_,
    bindparam,
    func,
    literal,
    literal_column,
    select,
    text,
    type_coerce,
)
from sqlalchemy.dialects import postgresql
from sqlalchemy.event import listen as on
from sqlalchemy.exc import DisconnectionError
from sqlalchemy.exc import TimeoutError as PoolTimeout
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, create_async_engine
from sqlalchemy.pool import ConnectionPoolEntry, QueuePool
from sqlalchemy.types import TypeEngine

from urlshortener.backoff import Backoff
from urlshortener.database import migrations
from urlshortener.database.base import ChangeListener, RowRefused, columns_of
from urlshortener.database.migrations import MigrationOutcome
from urlshortener.database.postgresql_connect import (
    CONNECTION_ERRORS,
    DRIVER_ERRORS,
    Connector,
    Driver,
    HostRole,
    NoServer,
    Servers,
    sqlstate,
)
from urlshortener.database.postgresql_listen import CHANNEL, NotificationListener
from urlshortener.database.postgresql_search import PostgresqlSearch
from urlshortener.database.schema import UtcTime
from urlshortener.database.search import LinkSearch
from urlshortener.database.shielded_tasks import ShieldedTasks
from urlshortener.database.tracing import trace_statements
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.messages import Message
from urlshortener.telemetry import (
    DATABASE_CONNECTIONS_MAX,
    DATABASE_CONNECTIONS_USED,
    DATABASE_FAILOVERS,
    DATABASE_RETRIES,
    LOG,
    is_tracing,
    record_statement,
)

Item = TypeVar("Item")
T = TypeVar("T")

PREPARE_SECONDS = 1.5  # time limit for the statements that SQLAlchemy sends on each new connection
ACQUIRE_SECONDS = 1.0
READ_SECONDS = 0.9
# During a failover, a commit may have to wait for a standby. A shorter timeout would only cause more retries. A longer
# one would exceed the 8 s within which clients get a response.
WRITE_SECONDS = 6.0
WRITE_ANSWER_SECONDS = 7.0
LONG_TRANSACTION_SECONDS = 86_400.0
FIND_PRIMARY_SECONDS = 3.0
SETTLE_SECONDS = 10.0
MIGRATE_SECONDS = 60
MIGRATE_PAUSE_SECONDS = 2.0  # between two attempts, so that queries that were blocked by the first attempt can run
TABLE_LOCK_SECONDS = 0.5

WRITE_CONNECTIONS = 4  # if this many commits hang, other writes have to wait
READ_CONNECTIONS = 6  # in each of two pools: one for the primary, and one for replicas
MAX_CONNECTIONS = WRITE_CONNECTIONS + 2 * READ_CONNECTIONS + 3  # one each for slow reads, scans and notifications
# After this time, a connection for reading from replicas is replaced. It may be connected to the primary, if no replica
# was available when it was opened.
REPLICA_CONNECTION_SECONDS = 300
READ_SETTINGS = {"statement_timeout": "900ms", "default_transaction_read_only": "on"}
SLOW_READ_SECONDS = 4.0
SLOW_READ_SETTINGS = {
    **READ_SETTINGS,
    "statement_timeout": "4s",
    "plan_cache_mode": "force_custom_plan",  # the best plan for a list depends on the values in its filter
    "jit": "off",  # compiling a plan takes longer than it saves
    "work_mem": "32MB",  # if the result of a lookup does not fit, PostgreSQL computes the trigrams of each link again
}

# The position in the write-ahead log (WAL) up to which this replica has applied changes. The result has no row if the
# server is not a replica (for example, a former primary that does not know about the failover), or if it does not
# receive the WAL (for example, because it has changes that the new primary does not have).
_REPLAYED = text(
    "SELECT pg_last_wal_replay_lsn() - '0/0'::pg_lsn WHERE pg_is_in_recovery() AND EXISTS (TABLE pg_stat_wal_receiver)"
)

MIGRATION_LOCK = 7_263_016_405_511_870  # an arbitrary number, which must be the same in all versions

# SQLSTATE codes of PostgreSQL.
_MOVED = ("25006", "57P01", "57P02", "57P03")  # the server is read-only, was stopped, has crashed, or is starting
_CONFLICT = ("40001", "40P01")  # serialization failure, deadlock
_LOCK_TIMEOUT = "55P03"
_REFUSED_CLASSES = ("22", "23")  # the first two digits: invalid value, violated constraint

# Engines by pool name, for metrics. There can be several, because health checks open their own.
_ENGINES: defaultdict[str, WeakSet[AsyncEngine]] = defaultdict(WeakSet)


async def migrate(servers: Servers) -> MigrationOutcome:
    """Create or upgrade the tables. Several processes can do this at the same time: they wait for each other.

    While a migration waits for a table lock, it blocks all later queries on that table. So it waits only briefly. If it
    does not get the lock, for example because a backup is reading the table, it is retried for up to a minute.
    """
    pool = _Pool("migrate", servers, HostRole.PRIMARY, 1, {"lock_timeout": f"{MIGRATE_SECONDS}s"})
    clock = asyncio.get_running_loop().time
    started_at = clock()
    first: MigrationOutcome | None = None
    try:
        while True:
            try:
                outcome = await pool.migrate()
                first = first or outcome
                if outcome.is_complete:
                    return replace(outcome, before=first.before)
                started_at = clock()  # building an index may have taken longer than the time for retries
                continue
            except _Retry as error:
                retry_seconds = MIGRATE_SECONDS if error.reason == "table locked" else FIND_PRIMARY_SECONDS
                if clock() > started_at + retry_seconds:
                    raise StoreUnavailable(
                        Message("The links database cannot be used: %(reason)s.", reason=error.reason)
                    ) from error
            await asyncio.sleep(MIGRATE_PAUSE_SECONDS)
    finally:
        await pool.close()


class PostgresqlDatabase:
    """Implements Database (base.py) with PostgreSQL. It connects on first use.

    There are separate connection pools for writes, reads and replicas, so that commits that hang never block reads.
    """

    search: LinkSearch = PostgresqlSearch()

    def __init__(self, servers: Servers, read_servers: Servers | None = None) -> None:
        self.has_replica = read_servers is not None
        limits = {"statement_timeout": "5s", "lock_timeout": "3s", "idle_in_transaction_session_timeout": "10s"}
        self._writers = _Pool("write", servers, HostRole.PRIMARY, WRITE_CONNECTIONS, limits)
        self._readers = _Pool("read", servers, HostRole.PRIMARY, READ_CONNECTIONS, READ_SETTINGS, autocommit=True)
        self._slow_reader = _slow_pool("slow_read", servers)
        self._scanner = _slow_pool("scan", servers)
        self._replicas = self._readers
        if read_servers is not None:
            # Without autocommit, `is_current` and the query are in one transaction. A pooler such as PgBouncer could
            # otherwise send them to different servers.
            self._replicas = _Pool("replica", read_servers, HostRole.REPLICA_IF_ANY, READ_CONNECTIONS, READ_SETTINGS)
        self._servers = servers
        self._tasks = ShieldedTasks()
        self._notifications = NotificationListener(servers)

    def insert(self, table: Table, columns: Sequence[str]) -> postgresql.Insert:
        # The rows are sent as one array for each column, so that the statement is the same for any number of rows.
        arrays = [
            bindparam(f"all_{name}", type_=postgresql.ARRAY(_sent_type(table.c[name]), dimensions=1))
            for name in columns
        ]
        new = func.unnest(*arrays).table_valued(*columns, name="new").render_derived()
        return postgresql.insert(table).from_select(list(columns), select(*new.c))

    def parameters(self, rows: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
        return {f"all_{name}": [row[name] for row in rows] for name in rows[0]}

    def any_of(self, column: ColumnElement[Any], values: Collection[Any] | BindParameter[Any]) -> ColumnElement[bool]:
        # The statement is the same for any number of values, so it is prepared once.
        array = values if isinstance(values, BindParameter) else list(values)
        return column == any_(type_coerce(array, postgresql.ARRAY(column.type)))

    def for_large_join(self, column: ColumnElement[str]) -> ColumnElement[str]:
        return column.concat(literal_column("''"))  # no index has this expression, so PostgreSQL uses a hash join

    def likely(self, condition: ColumnElement[bool]) -> ColumnElement[bool]:
        return condition  # PostgreSQL has statistics

    async def find(
        self,
        connection: AsyncConnection,
        item: type[Item],
        table: Table,
        key: ColumnElement[str],
        values: Collection[str],
    ) -> Iterable[Item]:
        statement = _select(item, table, key)  # type: ignore[arg-type]  # types can be hashed
        rows = await connection.execute(statement, {"values": list(values)})
        return [item(*row) for row in rows]

    async def write(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        error = OutcomeUnknown(Message("The links database did not answer in time: the outcome is unknown."))
        writing = _with_retries(self._writers, work, WRITE_SECONDS, FIND_PRIMARY_SECONDS)
        return await self._tasks.run(writing, timeout_seconds=WRITE_ANSWER_SECONDS, timeout_error=error)

    async def long_transaction(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        pool = _Pool("long_transaction", self._servers, HostRole.PRIMARY, 1, {"lock_timeout": "3s"})
        try:
            return await pool.attempt(work, LONG_TRANSACTION_SECONDS)
        except _Retry as error:
            raise StoreUnavailable(
                Message("The links database cannot be used: %(reason)s.", reason=error.reason)
            ) from error
        finally:
            await pool.close()

    async def read(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._readers, work)

    async def read_slowly(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._slow_reader, work, SLOW_READ_SECONDS)

    async def scan(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._scanner, work, SLOW_READ_SECONDS)

    async def read_replica(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        return await self._read(self._replicas, work)

    async def _read(
        self, pool: "_Pool", work: Callable[[AsyncConnection], Awaitable[T]], seconds: float = READ_SECONDS
    ) -> T:
        error = StoreUnavailable(Message("The links database did not answer in time."))
        reading = _with_retries(pool, work, seconds, READ_SECONDS)
        return await self._tasks.run(reading, timeout_seconds=seconds, timeout_error=error)

    async def is_current(self, connection: AsyncConnection) -> bool:
        if not self.has_replica:
            return True
        notified = self._notifications.position
        if notified is None:
            return False
        # Callers read their rows after this query, so the rows are at least as recent as the position.
        replayed = (await connection.execute(_REPLAYED)).scalar()
        return replayed is not None and replayed >= notified

    async def notify(self, connection: AsyncConnection, keys: Sequence[str]) -> None:
        each_key = func.unnest(literal(list(keys), postgresql.ARRAY(Text)))
        await connection.execute(select(func.pg_notify(CHANNEL, each_key)))

    async def listen(self, listener: ChangeListener) -> None:
        await self._notifications.run(listener)

    async def close(self) -> None:
        await self._tasks.settle(SETTLE_SECONDS)
        for pool in {self._writers, self._readers, self._slow_reader, self._scanner, self._replicas}:
            await pool.close()


def _slow_pool(name: str, servers: Servers) -> "_Pool":
    return _Pool(
        name, servers, HostRole.PRIMARY, 1, SLOW_READ_SETTINGS, autocommit=True, acquire_seconds=SLOW_READ_SECONDS
    )


@lru_cache
def _select(item: type, table: Table, key: ColumnElement[str]) -> Select[Any]:
    values = bindparam("values", type_=postgresql.ARRAY(key.type))
    return select(*columns_of(item, table)).where(key == any_(values))


def _sent_type(column: ColumnElement[Any]) -> TypeEngine[Any]:
    """Return the type for sending values of a column. Times are not converted: the driver accepts any time zone."""
    return postgresql.TIMESTAMP(timezone=True) if isinstance(column.type, UtcTime) else column.type


class _Retry(Exception):
    """Nothing was written, and another attempt may succeed."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


async def _with_retries(
    pool: "_Pool", work: Callable[[AsyncConnection], Awaitable[T]], attempt_seconds: float, retry_seconds: float
) -> T:
    """Run `work`. If it fails before anything is written, retry on another connection for up to `retry_seconds`."""
    clock = asyncio.get_running_loop().time
    give_up_at = clock() + retry_seconds
    backoff = Backoff(first_seconds=0.01, max_seconds=0.25)
    while True:
        try:
            return await pool.attempt(work, attempt_seconds)
        except _Retry as error:
            delay_seconds = backoff.next_seconds()
            if clock() + delay_seconds >= give_up_at:
                raise StoreUnavailable(Message("The links database cannot be reached.")) from error
            DATABASE_RETRIES.labels(error.reason).inc()
        await asyncio.sleep(delay_seconds)


class _Pool:
    """A pool of connections to hosts with the same role."""

    def __init__(
        self,
        name: str,
        servers: Servers,
        role: HostRole,
        size: int,
        settings: dict[str, str],
        *,
        autocommit: bool = False,
        acquire_seconds: float = ACQUIRE_SECONDS,
    ) -> None:
        self._name = name
        self._connector = Connector(servers, role, settings)
        self._generation = 0  # incremented after a lost connection, so that older connections are replaced
        self._preparing: dict[Driver, asyncio.TimerHandle] = {}
        self._unconfirmed: set[Driver] = set()
        recycle_seconds = REPLICA_CONNECTION_SECONDS if role is HostRole.REPLICA_IF_ANY else -1
        options: dict[str, Any] = {"isolation_level": "AUTOCOMMIT"} if autocommit else {}
        self._engine = self._make_engine(size, pool_timeout=acquire_seconds, pool_recycle=recycle_seconds, **options)

    def _make_engine(self, size: int, **options: Any) -> AsyncEngine:
        engine = create_async_engine(
            "postgresql+asyncpg://",
            async_creator=self._connect,
            pool_size=size,
            max_overflow=0,
            **options,
        )
        trace_statements(engine, "postgresql")
        DATABASE_CONNECTIONS_MAX.labels(self._name).set(size)
        _ENGINES[self._name].add(engine)
        DATABASE_CONNECTIONS_USED.labels(self._name).set_function(partial(_count_used_connections, self._name))
        on(engine.sync_engine, "connect", self._connected)
        on(engine.sync_engine, "checkout", self._checked_out)
        return engine

    async def _connect(self) -> Driver:
        driver = await self._connector.connect()
        driver.add_log_listener(self._notice_received)
        if is_tracing():
            driver.add_query_logger(_trace_query)  # for BEGIN and COMMIT, which SQLAlchemy's engine does not report
        self._preparing[driver] = asyncio.get_running_loop().call_later(
            PREPARE_SECONDS, self._preparation_timed_out, driver
        )
        return driver

    def _preparation_timed_out(self, driver: Driver) -> None:
        del self._preparing[driver]
        driver.terminate()

    def _connected(self, connection: Any, entry: ConnectionPoolEntry) -> None:
        entry.info["generation"] = self._generation

    def _checked_out(self, connection: Any, entry: ConnectionPoolEntry, _: object) -> None:
        driver: Driver = connection.driver_connection
        if timer := self._preparing.pop(driver, None):
            timer.cancel()
        if driver.is_closed() or entry.info["generation"] != self._generation:
            driver.terminate()
            raise DisconnectionError

    def _notice_received(self, driver: Any, message: Any) -> None:
        # If a commit stops waiting for a standby, PostgreSQL sends a warning with this code, and then reports success.
        if message.sqlstate == "01000":
            self._unconfirmed.add(driver)

    def _drop_generation(self, generation: int) -> None:
        """Mark all connections of this generation, so that they are replaced when they are next used."""
        if generation == self._generation:
            self._generation += 1
            DATABASE_FAILOVERS.labels(self._name).inc()

    async def attempt(self, work: Callable[[AsyncConnection], Awaitable[T]], seconds: float) -> T:
        """Run `work` once, in a transaction.

        Raises _Retry if nothing was written and a retry may succeed, or else OutcomeUnknown, StoreUnavailable or
        RowRefused.
        """
        connection, driver = await self._acquire()
        generation = self._generation
        limit = asyncio.get_running_loop().call_later(seconds, driver.terminate)
        is_committing = False
        try:
            result = await work(connection)
            is_committing = True
            self._unconfirmed.discard(driver)
            await connection.commit()
            if driver in self._unconfirmed:
                raise OutcomeUnknown(Message("The standby did not confirm: the outcome is unknown."))
            return result
        except DRIVER_ERRORS as error:
            self._raise_translated(error, driver, generation, is_committing)
        finally:
            self._unconfirmed.discard(driver)
            await _release(connection, driver)
            limit.cancel()

    async def _acquire(self) -> tuple[AsyncConnection, Driver]:
        try:
            connection = await self._engine.connect()
        except PoolTimeout as error:
            raise StoreUnavailable(Message("The links database is too busy.")) from error
        except (NoServer, *DRIVER_ERRORS) as error:
            raise _Retry("unreachable") from error
        driver = (await connection.get_raw_connection()).driver_connection
        assert driver is not None
        return connection, driver

    def _raise_translated(self, error: Exception, driver: Driver, generation: int, is_committing: bool) -> NoReturn:
        """Convert an error of the driver to one of our own, and raise it."""
        state = sqlstate(error)
        if driver.is_closed() or state in _MOVED or state.startswith("08") or isinstance(error, CONNECTION_ERRORS):
            self._drop_generation(generation)
            driver.terminate()
            if is_committing:
                raise OutcomeUnknown(
                    Message("The connection was lost during a commit: the outcome is unknown.")
                ) from error
            raise _Retry("moved" if state in _MOVED else "connection lost") from error
        if state in _CONFLICT:
            raise _Retry("deadlock") from error
        if state.startswith(_REFUSED_CLASSES):
            raise RowRefused from error
        LOG.error("database_refused", extra={"sqlstate": state or "none"})
        raise StoreUnavailable(Message("The links database answered with an unexpected error.")) from error

    async def migrate(self) -> MigrationOutcome:
        connection, driver = await self._acquire()
        try:
            await connection.execute(select(func.pg_advisory_xact_lock(MIGRATION_LOCK)))
            await connection.execute(text(f"SET LOCAL lock_timeout = '{TABLE_LOCK_SECONDS}s'"))
            outcome = await connection.run_sync(migrations.upgrade)
            await connection.commit()
            return outcome
        except DRIVER_ERRORS as error:
            if sqlstate(error) == _LOCK_TIMEOUT:
                raise _Retry("table locked") from error
            self._raise_translated(error, driver, self._generation, is_committing=False)
        finally:
            await _release(connection, driver)

    async def close(self) -> None:
        await self._engine.dispose()


def _trace_query(query: Any) -> None:
    record_statement("postgresql", query.query, query.elapsed, query.exception)


def _count_used_connections(pool_name: str) -> int:
    return sum(engine.pool.checkedout() for engine in _ENGINES[pool_name] if isinstance(engine.pool, QueuePool))


async def _release(connection: AsyncConnection, driver: Driver) -> None:
    try:
        if not driver.is_closed():
            await connection.rollback()
    except DRIVER_ERRORS:
        driver.terminate()
    if driver.is_closed():
        await connection.invalidate()
    await connection.close()
