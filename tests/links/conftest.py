"""Fixtures that run a test of the repository with every kind of database."""

from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.links.stores import (
    migrated_copy,
    migrated_file,
    opened,
    servers,
)
from tests.local_servers.postgresql import PostgresqlPair
from urlshortener.database import postgresql, sqlite
from urlshortener.database.base import Database
from urlshortener.links.sql_repository import SqlLinkRepository


@dataclass
class Kind:
    """An empty database with its tables."""

    name: str
    connect: Callable[[], Database]
    catch_up: Callable[[], None] = lambda: None  # waits until the replica has everything


@pytest.fixture(scope="session")
def shared_pair() -> Iterator[PostgresqlPair]:
    """A primary and a replica, shared by all tests."""
    with PostgresqlPair() as pair:
        pair.start()
        yield pair


@pytest.fixture(params=["sqlite", "postgresql", "postgresql with a replica"])
async def kind(request: pytest.FixtureRequest, tmp_path: Path) -> Kind:
    match request.param:
        case "sqlite":
            path = await migrated_file(tmp_path)
            return Kind("sqlite", lambda: sqlite.SqliteDatabase(path))
        case "postgresql":
            server = request.getfixturevalue("postgresql")
            address = servers(await migrated_copy(server, request), server)
            return Kind("postgresql", lambda: postgresql.PostgresqlDatabase(address))
        case _:
            pair: PostgresqlPair = request.getfixturevalue("shared_pair")
            name = await migrated_copy(pair.primary, request)
            address, replica = servers(name, *pair.members), servers(name, pair.replica)
            return Kind("replica", lambda: postgresql.PostgresqlDatabase(address, replica), pair.wait_until_replicating)


@pytest.fixture
async def connections(kind: Kind) -> Database:
    return kind.connect()


@pytest.fixture
async def store(connections: Database) -> AsyncIterator[SqlLinkRepository]:
    async with opened(SqlLinkRepository(connections)) as store:
        yield store
