"""The interface of the links database, implemented for PostgreSQL and SQLite."""

import dataclasses
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, TypeAlias, TypeVar

from sqlalchemy import BindParameter, Column, ColumnElement, Executable, Row, Table
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.search import LinkSearch

Item = TypeVar("Item")
Result = TypeVar("Result")
Insert: TypeAlias = postgresql.Insert | sqlite.Insert
Rows: TypeAlias = Sequence[Row[*tuple[Any, ...]]]


class RowRefused(Exception):
    """The database rejected one of the rows. The transaction was rolled back."""


@dataclass(frozen=True, slots=True)
class ChangeListener:
    """Callbacks that report changes of links. They must not block.

    After a call of `connected`, `changed` is called within 1.5 s after each committed change. If notifications no
    longer arrive, `lost` is called instead, and `connected` when they arrive again. `connected` receives the keys of
    all links that may have changed in the meantime, or None if they are unknown, as on the first call.
    """

    connected: Callable[[Collection[str] | None], None]
    lost: Callable[[float], None]  # receives the seconds since the last successful heartbeat
    changed: Callable[[str], None]  # receives the key of the link


class Database(Protocol):
    """Connections to one database.

    The methods that take a function `work` call it with a connection, and return its result. They may call it again,
    for example after a lost connection. They raise StoreUnavailable, OutcomeUnknown, RowRefused, and the exceptions of
    `work`.
    """

    has_replica: bool
    """Whether `read_replica` may query a different server than `read`."""

    search: LinkSearch

    def insert(self, table: Table, columns: Sequence[str]) -> Insert:
        """Return an INSERT statement for any number of rows with these columns. Execute it with `parameters(rows)`."""
        ...

    def parameters(self, rows: Sequence[Mapping[str, Any]]) -> Any:
        """Return the parameters that insert one or more rows. All rows must have the same columns."""
        ...

    def any_of(self, column: ColumnElement[Any], values: Collection[Any] | BindParameter[Any]) -> ColumnElement[bool]:
        """Return the condition that the column has one of these values, which may be a bind parameter for a list."""
        ...

    async def find(
        self,
        connection: AsyncConnection,
        item: type[Item],
        table: Table,
        key: ColumnElement[str],
        values: Collection[str],
    ) -> Iterable[Item]:
        """Return the rows whose `key` has one of these values. The key is a column or an expression.

        `item` is a dataclass with a field for each column to read. Each row is returned as an instance of this
        dataclass. The method is optimised for redirects, and does not support binary columns.
        """
        ...

    def for_large_join(self, column: ColumnElement[str]) -> ColumnElement[str]:
        """Return an indexed column, with a hint for the query planner that it is joined to very many rows."""
        ...

    def likely(self, condition: ColumnElement[bool]) -> ColumnElement[bool]:
        """Return the condition, with a hint for the query planner that it is true for most rows."""
        ...

    async def write(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        """Run one transaction on the primary. When this method returns, the transaction is stored durably."""
        ...

    async def long_transaction(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        """Run one transaction on the primary that may take hours. It is not repeated after an error."""
        ...

    async def read(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        """Run one statement on the primary."""
        ...

    async def read_slowly(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        """Run one statement on the primary that may take up to 4 s. It does not delay redirects.

        Only one such statement runs at a time, and the others wait. Use `scan` if it usually reads many rows.
        """
        ...

    async def scan(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        """Like `read_slowly`, for a statement that may read a large part of a table. Only other scans wait for it."""
        ...

    async def read_replica(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        """Run a few read-only statements, on a replica if there is one.

        Another transaction may commit between two of these statements, so they may see different data.
        """
        ...

    async def is_current(self, connection: AsyncConnection) -> bool:
        """Return whether later reads on this connection include all changes that listeners were notified of.

        A replica may not have received these changes yet.
        """
        ...

    async def notify(self, connection: AsyncConnection, keys: Sequence[str]) -> None:
        """Notify every listener that these links have changed, as soon as the transaction is committed."""
        ...

    async def listen(self, listener: ChangeListener) -> None:
        """Notify the listener of changes until cancelled. Reconnects automatically."""
        ...

    async def close(self) -> None: ...


def columns_of(item: type, table: Table) -> list[Column[Any]]:
    """Return the columns for the fields of a dataclass, in the same order, so that `item(*row)` converts a row."""
    return [table.c[field.name] for field in dataclasses.fields(item)]


async def fetch_all(connection: AsyncConnection, statement: Executable) -> Rows:
    """Run a statement, and return all its rows."""
    return (await connection.execute(statement)).all()
