"""Copies all tables between SQLite and PostgreSQL. The tables come from the schema, so new ones are tested too."""

import json
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    Integer,
    LargeBinary,
    Table,
    Text,
    Uuid,
    insert,
    inspect,
    select,
)
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.stores import migrated_database
from urlshortener.database.base import Database
from urlshortener.database.copy_tables import check_unused, copy_tables, is_empty
from urlshortener.database.schema import TextList, UtcTime, link_tags_by_change, links, metadata, unclicked_links
from urlshortener.errors import InvalidRequest

_ROWS = 3
_FIRST = datetime(2026, 11, 23, 10, 0, 0, 123456, tzinfo=UTC)


def value(column: Column[Any], row: int) -> Any:
    """Return a value that is different in each row. In the last row, it is null where possible."""
    if column.nullable and row == _ROWS - 1:
        return None
    match column.type:
        case UtcTime():
            return _FIRST - timedelta(days=row)
        case TextList():
            return ("tag", f"ünïcode '{row}")
        case Uuid():
            return UUID(int=row)
        case Boolean():
            return bool(row % 2)
        case BigInteger() | Integer():
            return row + 1
        case LargeBinary():
            return bytes([0, 255, row])
        case Text():
            return json.dumps({column.name: f"ünïcode {row}"}, ensure_ascii=False)
    raise AssertionError(f"add an example of {column.type} for {column}")


async def fill(database: Database) -> None:
    async def work(connection: AsyncConnection) -> None:
        for table in metadata.sorted_tables:
            rows = [{column.key: value(column, row) for column in table.columns} for row in range(_ROWS)]
            for row in rows:
                await connection.execute(insert(table).values(row))

    await database.write(work)


async def rows_of(database: Database, table: Table) -> list[Any]:
    async def work(connection: AsyncConnection) -> list[Any]:
        return sorted(map(repr, await connection.execute(select(table))))

    return await database.read(work)


@pytest.fixture(params=["sqlite to postgresql", "postgresql to sqlite"])
async def databases(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[tuple[Database, Database]]:
    source, target = [await migrated_database(kind, request, tmp_path) for kind in request.param.split(" to ")]
    await fill(source)
    yield source, target
    await source.close()
    await target.close()


async def test_every_column_of_every_table_is_copied(databases: tuple[Database, Database]) -> None:
    source, target = databases
    assert await is_empty(target)
    progress: dict[str, int] = {}
    copied = await copy_tables(source, target, progress.__setitem__)
    assert copied == progress == dict.fromkeys(metadata.tables, _ROWS)
    for table in (*metadata.sorted_tables, link_tags_by_change, unclicked_links):
        assert await rows_of(target, table) == await rows_of(source, table)
    assert not await is_empty(target)


async def test_the_schema_lists_every_table_of_the_database(databases: tuple[Database, Database]) -> None:
    async def work(connection: AsyncConnection) -> set[str]:
        return set(await connection.run_sync(lambda sync: inspect(sync).get_table_names()))

    for database in databases:
        own = {name for name in await database.long_transaction(work) if not name.startswith("links_search")}
        filled_by_triggers = {"link_tags", "link_tags_by_change", "unclicked_links"}
        assert own == {*metadata.tables, "alembic_version", *filled_by_triggers}


async def test_a_database_in_use_is_not_changed(databases: tuple[Database, Database]) -> None:
    source, target = databases
    await check_unused(target)
    await copy_tables(source, target, lambda *_: None)
    with pytest.raises(InvalidRequest, match="already in use"):
        await check_unused(target)
    with pytest.raises(InvalidRequest, match="already in use"):
        await copy_tables(source, target, lambda *_: None)
    assert await rows_of(target, links) == await rows_of(source, links)


async def test_an_interrupted_copy_leaves_the_target_empty(databases: tuple[Database, Database]) -> None:
    source, target = databases

    def interrupt(table: str, _: int) -> None:
        if table == "people":
            raise KeyError

    with pytest.raises(KeyError):
        await copy_tables(source, target, interrupt)
    assert await is_empty(target)
    await copy_tables(source, target, lambda *_: None)


async def test_a_difference_is_detected(databases: tuple[Database, Database], monkeypatch: pytest.MonkeyPatch) -> None:
    source, target = databases
    insert_rows = target.insert

    def insert_too_little(table: Table, columns: list[str]) -> Any:
        return insert_rows(table, [name for name in columns if name != "note"])

    monkeypatch.setattr(target, "insert", insert_too_little)
    parameters = target.parameters
    monkeypatch.setattr(
        target, "parameters", lambda rows: parameters([{k: v for k, v in row.items() if k != "note"} for row in rows])
    )
    with pytest.raises(InvalidRequest, match="links has changed"):
        await copy_tables(source, target, lambda *_: None)
    assert await is_empty(target)
