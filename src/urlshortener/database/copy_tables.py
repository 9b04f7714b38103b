"""Copies all tables of a links database to another one, which can be of another kind."""

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from functools import partial
from itertools import chain

from sqlalchemy import Column, Row, Select, Table, delete, exists, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database import migrations
from urlshortener.database.base import Database, RowRefused
from urlshortener.database.schema import api_keys, links, metadata, people
from urlshortener.errors import InvalidRequest, StoreUnavailable

_ROWS = 1_000  # in one statement
_MUST_BE_EMPTY = (links, people, api_keys)  # the other tables can have rows even if nobody has used the database yet


async def is_empty(database: Database) -> bool:
    """Return whether the database has no links."""

    async def work(connection: AsyncConnection) -> bool:
        return not (await connection.execute(select(exists(select(links.c.id))))).scalar_one()

    return await database.read(work)


async def check_known_schema(database: Database) -> None:
    """Raise InvalidRequest if a migrated database has a newer schema. A copy would lack its new tables and columns."""
    schema = await database.long_transaction(lambda connection: connection.run_sync(migrations.current))
    if schema != migrations.newest():
        raise InvalidRequest(f"The links database has schema {schema} of a newer version. Move it with that version.")


async def check_unused(database: Database) -> None:
    """Raise InvalidRequest if the database has links, people or API keys."""
    for table in _MUST_BE_EMPTY:
        await database.read(partial(_check_empty, table))


async def _check_empty(table: Table, connection: AsyncConnection) -> None:
    if (await connection.execute(select(exists(select(table.c.id))))).scalar_one():
        raise InvalidRequest(f"The new links database is already in use: its table {table.name} is not empty.")


async def copy_tables(source: Database, target: Database, progress: Callable[[str, int], None]) -> Mapping[str, int]:
    """Copy all rows in one transaction, and compare them afterwards. Return the number of rows in each table.

    If this fails or is interrupted, the target is unchanged. `progress` receives the name of the table that is being
    copied, and the number of its rows so far. Raises InvalidRequest if the target has links, people or API keys, or if
    the source has changed in the meantime.
    """

    async def read(from_source: AsyncConnection) -> Mapping[str, int]:
        async def write(to_target: AsyncConnection) -> Mapping[str, int]:
            for table in _MUST_BE_EMPTY:
                await _check_empty(table, to_target)
            for table in metadata.sorted_tables:
                await to_target.execute(delete(table))
            for table in metadata.sorted_tables:
                await _copy(table, from_source, target, to_target, progress)
            return {table.name: await _compare(table, from_source, to_target) for table in metadata.sorted_tables}

        return await target.long_transaction(write)

    try:
        return await source.long_transaction(read)
    except RowRefused as error:
        raise StoreUnavailable("The new links database rejected a row.") from error


async def _copy(
    table: Table,
    source: AsyncConnection,
    database: Database,
    target: AsyncConnection,
    progress: Callable[[str, int], None],
) -> None:
    names = table.columns.keys()
    insert, count = database.insert(table, names), 0
    async for rows in _rows(table, source):
        await target.execute(insert, database.parameters([dict(zip(names, row, strict=True)) for row in rows]))
        count += len(rows)
        progress(table.name, count)


async def _compare(table: Table, source: AsyncConnection, target: AsyncConnection) -> int:
    """Return the number of rows. Raise InvalidRequest if a row differs."""
    count, copies = 0, _rows(table, target)
    async for rows in _rows(table, source):
        if list(rows) != list(await anext(copies, [])):
            raise InvalidRequest(
                f"The table {table.name} has changed during the move. Stop all services, and try again."
            )
        count += len(rows)
    if await anext(copies, None):
        raise InvalidRequest(f"The table {table.name} has changed during the move. Stop all services, and try again.")
    return count


async def _rows(table: Table, connection: AsyncConnection) -> AsyncIterator[Sequence[Row[tuple[object, ...]]]]:
    async with connection.stream(_in_order(table)) as result:
        async for rows in result.partitions(_ROWS):
            yield rows


def _in_order(table: Table) -> Select[tuple[object, ...]]:
    """Select all rows, the oldest first: in SQLite, links are numbered in the order of their creation."""
    created_at: Sequence[Column[object]] = [table.c.created_at] if "created_at" in table.c else []
    return select(table).order_by(*chain(created_at, table.primary_key.columns))
