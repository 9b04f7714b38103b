"""Creates link repositories on SQLite and PostgreSQL, and drafts to add to them."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
import sqlalchemy as sa

from tests.local_servers.postgresql import Postgresql
from urlshortener.database import postgresql, sqlite
from urlshortener.database.base import ChangeListener, Database, fetch_all
from urlshortener.database.postgresql import PostgresqlDatabase
from urlshortener.database.postgresql_connect import Servers
from urlshortener.database.schema import idempotency_keys
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.links import codes
from urlshortener.links.link import Draft, Link
from urlshortener.links.sql_repository import SqlLinkRepository

NOW = datetime(2026, 11, 23, 10, 0, 0, 123456, tzinfo=UTC)


def servers(database: str, *hosts: Postgresql, port: int | None = None) -> Servers:
    """Return the address of a database on these servers. To connect through a proxy, set its `port`."""
    hosts_and_ports = tuple((host.host, port or host.port) for host in hosts)
    return Servers(hosts_and_ports, hosts[0].user, hosts[0].password, database)


def draft(code: str = "cat", target: str = "https://first.example/", **details: Any) -> Draft:
    """A draft whose code was chosen by the client, not generated, unless `details` says otherwise."""
    details = {"id": uuid4(), "created_at": NOW, "code_was_chosen": True, **details}
    return Draft(code=code, target=target, **details)


def keyed(key: str, code: str, body: bytes = b"body", **details: Any) -> Draft:
    """A draft with an idempotency key."""
    return draft(code, key=key, body_digest=body, **details)


# Migrated databases, which tests copy, because migrating takes longer than most tests.
_sqlite_template: list[bytes] = []
_postgresql_templates: dict[Postgresql, str] = {}


async def migrated_file(folder: Path) -> Path:
    """Create a SQLite file with all tables."""
    path = folder / "links.db"
    if _sqlite_template:
        path.write_bytes(_sqlite_template[0])
    else:
        await sqlite.migrate(path)
        _sqlite_template.append(path.read_bytes())
    return path


async def migrated_copy(server: Postgresql, request: pytest.FixtureRequest) -> str:
    """Create a PostgreSQL database with all tables, which is dropped after the test. Return its name."""
    if server not in _postgresql_templates:
        template = server.fresh_database()
        await postgresql.migrate(servers(template, server))
        _postgresql_templates[server] = template
    name = server.fresh_database(_postgresql_templates[server])
    request.addfinalizer(lambda: server.drop_database(name))
    return name


async def migrated_database(kind: str, request: pytest.FixtureRequest, folder: Path) -> Database:
    """Create a database with its tables, and open it. `kind` is `sqlite` or `postgresql`."""
    if kind == "sqlite":
        return SqliteDatabase(await migrated_file(folder))
    server = request.getfixturevalue("postgresql")
    return PostgresqlDatabase(servers(await migrated_copy(server, request), server))


@asynccontextmanager
async def opened(store: SqlLinkRepository) -> AsyncIterator[SqlLinkRepository]:
    try:
        yield store
    finally:
        await store.close()


@asynccontextmanager
async def listening(store: SqlLinkRepository) -> AsyncIterator["asyncio.Queue[str]"]:
    """Listen for changes. The queue receives `connected`, `lost`, or the code of a changed link."""
    notifications: asyncio.Queue[str] = asyncio.Queue()

    def connected(missed: Collection[str] | None) -> None:
        notifications.put_nowait("connected" if missed is None else f"connected, missed {','.join(sorted(missed))}")

    listener = ChangeListener(
        connected, lambda silent_seconds: notifications.put_nowait("lost"), notifications.put_nowait
    )
    task = asyncio.create_task(store.listen(listener))
    try:
        yield notifications
    finally:
        task.cancel()
        await asyncio.wait({task})


def later(seconds: float = 1) -> datetime:
    return NOW + timedelta(seconds=seconds)


def codes_in_order(*codes: str) -> Callable[[], str]:
    """Return a function that returns these codes one by one."""
    left = iter(codes)
    return lambda: next(left)


def postgresql_store(
    address: Servers, random_code: Callable[[], str] = codes.random_code, read_servers: Servers | None = None
) -> SqlLinkRepository:
    return SqlLinkRepository(PostgresqlDatabase(address, read_servers), random_code=random_code)


def sqlite_store(path: Path) -> SqlLinkRepository:
    return SqlLinkRepository(SqliteDatabase(path))


async def read(database: Database, statement: sa.Executable) -> set[tuple[Any, ...]]:
    return set(map(tuple, await database.read(partial(fetch_all, statement=statement))))


async def write(database: Database, statement: sa.Executable) -> None:
    await database.write(lambda connection: connection.execute(statement))


async def add(store: SqlLinkRepository, new: Draft) -> Link:
    (answer,) = await store.add_many([new])
    assert isinstance(answer, Link)
    return answer


async def keys_in(connections: Database) -> set[str]:
    async def work(connection: Any) -> set[str]:
        return set((await connection.execute(sa.select(idempotency_keys.c.key))).scalars())

    return await connections.read(work)


async def touched(connections: Database, table: sa.Table) -> Any:
    async def work(connection: Any) -> Any:
        return (await connection.execute(sa.select(table.c.touched_at))).scalar_one()

    return await connections.read(work)


async def migrated(database: str, *hosts: Postgresql) -> Servers:
    address = servers(database, *hosts)
    await postgresql.migrate(address)
    return address


async def retry_outages(ask: Callable[[], Awaitable[Any]], seconds: float = 15) -> Any:
    """Retry during an outage, and return the result. Other errors are raised at once."""
    async with asyncio.timeout(seconds):
        while True:
            try:
                return await ask()
            except (StoreUnavailable, OutcomeUnknown):
                await asyncio.sleep(0.05)
