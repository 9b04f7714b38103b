"""Migrations of SQLite and PostgreSQL. They may run concurrently, and older code can use a newer schema."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, TypeVar

import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.stores import NOW, draft, later, migrated_copy, opened, servers
from urlshortener.database import migrations, postgresql, sqlite
from urlshortener.database.base import Database
from urlshortener.database.migrations import MigrationOutcome, newest
from urlshortener.database.postgresql_connect import Servers
from urlshortener.database.schema import link_clicks, links, metadata
from urlshortener.errors import StoreUnavailable
from urlshortener.links.link import Link
from urlshortener.links.selection import CHANGED, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.tags import TagSummary

T = TypeVar("T")
NEWEST = newest()


class EmptyDatabase:
    """An empty database that can be migrated and opened."""

    def __init__(self, migrate: Callable[[], Awaitable[MigrationOutcome]], connect: Callable[[], Database]) -> None:
        self.migrate = migrate
        self.connect = connect

    async def do(self, work: Callable[[AsyncConnection], Awaitable[T]]) -> T:
        connections = self.connect()
        try:
            return await connections.write(work)
        finally:
            await connections.close()


@pytest.fixture(params=["sqlite", "postgresql"])
def empty_database(request: pytest.FixtureRequest, tmp_path: Path) -> EmptyDatabase:
    if request.param == "sqlite":
        path = tmp_path / "new folder" / "links.db"
        return EmptyDatabase(lambda: sqlite.migrate(path), lambda: sqlite.SqliteDatabase(path))
    address = servers(request.getfixturevalue("database"), request.getfixturevalue("postgresql"))
    return EmptyDatabase(lambda: postgresql.migrate(address), lambda: postgresql.PostgresqlDatabase(address))


def test_the_name_of_each_script_begins_with_its_revision() -> None:
    scripts = list(ScriptDirectory(str(Path(migrations.__file__).parent)).walk_revisions())
    assert scripts[0].revision == NEWEST
    assert [Path(script.path).name[:5] for script in scripts] == [f"{script.revision}_" for script in scripts]


async def test_an_empty_database_gets_the_newest_schema_once(empty_database: EmptyDatabase) -> None:
    first = await empty_database.migrate()
    assert first == MigrationOutcome(None, NEWEST)
    assert str(first) == f"The links database was created with schema {NEWEST}."
    second = await empty_database.migrate()
    assert second == MigrationOutcome(NEWEST, NEWEST)
    assert str(second) == f"The links database is up to date (schema {NEWEST})."


async def test_only_one_of_several_concurrent_migrations_changes_the_database(empty_database: EmptyDatabase) -> None:
    outcomes = await asyncio.gather(*(empty_database.migrate() for _ in range(3)))
    assert sorted(outcome.before or "" for outcome in outcomes) == ["", NEWEST, NEWEST]


async def test_a_database_with_a_newer_schema_is_not_changed_and_can_be_used(empty_database: EmptyDatabase) -> None:
    await empty_database.migrate()

    async def upgrade_to_a_newer_schema(connection: AsyncConnection) -> None:
        await connection.execute(sa.text("UPDATE alembic_version SET version_num = '9999'"))
        await connection.execute(sa.text("ALTER TABLE links ADD COLUMN colour TEXT NOT NULL DEFAULT 'red'"))

    await empty_database.do(upgrade_to_a_newer_schema)
    outcome = await empty_database.migrate()
    assert outcome.database_is_newer
    assert "newer than this version" in str(outcome)
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        (made,) = await store.add_many([draft()])
        assert isinstance(made, Link)
        assert await store.find_many(["cat"]) == {"cat": made}


@pytest.mark.filterwarnings("ignore:Skipped unsupported reflection of expression-based index")
async def test_the_migrations_create_the_tables_that_schema_py_defines(empty_database: EmptyDatabase) -> None:
    await empty_database.migrate()

    def differences(connection: sa.Connection) -> list[Any]:
        options = {"compare_type": True, "compare_server_default": True, "include_object": _is_comparable}
        return list(compare_metadata(MigrationContext.configure(connection, opts=options), metadata))

    assert await empty_database.do(lambda connection: connection.run_sync(differences)) == []


def _is_comparable(_: object, name: str | None, *__: object) -> bool:
    """Exclude the tables that triggers fill, and indexes of expressions, which Alembic cannot compare."""
    return not (name or "").startswith(("links_lookup_code", "links_search", "link_tags", "unclicked_links"))


async def test_existing_codes_that_differ_only_in_case_keep_their_links(empty_database: EmptyDatabase) -> None:
    """Earlier versions allowed such codes. In any other case, the one in lower case is found, or else the oldest."""

    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0008")
        for code, age in (("CAT", 1), ("cat", 2), ("Cat", 3), ("DOG", 2), ("Dog", 1)):
            new = draft(code, created_at=later(-age))
            values = {"id": new.id, "code": code, "target": new.target, "created_at": new.created_at}
            await connection.execute(sa.insert(links).values(**values, updated_at=NOW, touched_at=NOW))

    await empty_database.do(create)
    assert (await empty_database.migrate()).after == NEWEST
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        requested = ["cat", "CAT", "Cat", "cAT", "DOG", "Dog", "dog"]
        found = {code: (await store.find_many([code]))[code].code for code in requested}
        assert found == {**dict(zip(requested, requested, strict=True)), "cAT": "cat", "dog": "DOG"}
        together = await store.find_many(requested)
        assert {code: link.code for code, link in together.items()} == found
        assert await store.find_case_variants() == {"CAT", "Cat", "Dog"}
        assert await store.delete("Dog", later())


async def test_existing_links_are_added_to_the_index_of_tags(empty_database: EmptyDatabase) -> None:
    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0019")
        for code, tags in (("cat", ("pet", 'größe "7"')), ("dog", ("pet",)), ("fox", ())):
            values = {"id": draft().id, "code": code, "target": "https://example.com/", "tags": tags}
            await connection.execute(sa.insert(links).values(**values, created_at=NOW, updated_at=NOW, touched_at=NOW))

    await empty_database.do(create)
    await empty_database.migrate()
    indexed = await empty_database.do(
        lambda connection: connection.scalars(sa.text("SELECT tag FROM links_search_tags"))
    )
    assert sorted(indexed) == ['größe "7"', "pet", "pet"]


async def test_existing_links_are_found_by_a_search_after_an_upgrade(empty_database: EmptyDatabase) -> None:
    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0023")
        values = {"id": draft().id, "code": "cat", "target": "https://example.com/", "title": "Größe 🐈 7"}
        await connection.execute(sa.insert(links).values(**values, created_at=NOW, updated_at=NOW, touched_at=NOW))

    await empty_database.do(create)
    await empty_database.migrate()
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        for text in ("ÖßE 🐈", "🐈", "m/"):
            assert await store.find_codes(LinkFilter(text, created_after=NOW), 5) == ["cat"]


@pytest.mark.parametrize("empty_database", ["postgresql"], indirect=True)
async def test_the_index_of_tags_is_rebuilt_after_an_older_dump_was_restored(empty_database: EmptyDatabase) -> None:
    """`pg_restore --clean` replaces the table `links` and its triggers, but keeps tables that the dump lacks."""

    async def restore(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0023")
        for trigger in ("links_search_tags_insert", "links_search_tags_change"):
            await connection.execute(sa.text(f"DROP TRIGGER {trigger} ON links"))
        await connection.execute(sa.text("INSERT INTO links_search_tags VALUES ('stale', now(), gen_random_uuid())"))
        await connection.execute(sa.text("UPDATE alembic_version SET version_num = '0022'"))

    await empty_database.do(restore)
    assert (await empty_database.migrate()).after == NEWEST
    assert await empty_database.do(lambda connection: connection.scalar(sa.text("TABLE links_search_tags"))) is None


async def test_derived_tables_are_rebuilt_after_an_older_dump_was_restored(request: pytest.FixtureRequest) -> None:
    server = request.getfixturevalue("postgresql")
    source, target = request.getfixturevalue("database"), await migrated_copy(server, request)
    for name, tag in ((source, "restored"), (target, "stale")):
        database = postgresql.PostgresqlDatabase(servers(name, server))
        async with opened(SqlLinkRepository(database)) as store:
            if name == source:
                await database.long_transaction(lambda connection: connection.run_sync(migrations.upgrade_to, "0034"))
            await store.add_many([draft(tags=(tag,))])
    server.dump_and_restore(source, target, "--clean", "--if-exists")
    assert await postgresql.migrate(servers(target, server)) == MigrationOutcome("0034", NEWEST)
    assert server.run_sql("SELECT tag FROM link_tags_by_change", database=target) == "restored"
    assert server.run_sql("SELECT id FROM unclicked_links", database=target) == server.run_sql(
        "SELECT id FROM links", database=source
    )


@pytest.mark.parametrize("options", [["--clean", "--if-exists"], ["--data-only", "--table=links"]], ids=["all", "rows"])
async def test_links_are_found_after_a_dump_was_restored(request: pytest.FixtureRequest, options: list[str]) -> None:
    """pg_restore empties the search path, so functions must not rely on it."""
    server = request.getfixturevalue("postgresql")
    source, target = await migrated_copy(server, request), await migrated_copy(server, request)
    async with opened(SqlLinkRepository(postgresql.PostgresqlDatabase(servers(source, server)))) as store:
        await store.add_many([draft("cat", title="Größe", tags=("pet",))])
    server.dump_and_restore(source, target, *options)
    async with opened(SqlLinkRepository(postgresql.PostgresqlDatabase(servers(target, server)))) as store:
        assert await store.find_codes(LinkFilter("ÖßE", created_after=NOW), 5) == ["cat"]
    for table in ("links_search_tags", "link_tags_by_change"):
        assert server.run_sql(f"SELECT tag FROM {table}", database=target) == "pet"


async def test_a_link_with_an_empty_expired_url_is_repaired(empty_database: EmptyDatabase) -> None:
    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0018")
        new = draft("cat")
        values = {"id": new.id, "code": new.code, "target": new.target, "expired_url": ""}
        await connection.execute(sa.insert(links).values(**values, created_at=NOW, updated_at=NOW, touched_at=NOW))

    await empty_database.do(create)
    await empty_database.migrate()
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        assert (await store.find_many(["cat"]))["cat"].expired_url is None


async def test_existing_links_are_found_by_their_tags(empty_database: EmptyDatabase) -> None:
    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0018")
        new = draft()
        values = {"id": new.id, "code": new.code, "target": new.target, "tags": ("sale", '7" größe')}
        await connection.execute(sa.insert(links).values(**values, created_at=NOW, updated_at=NOW, touched_at=NOW))

    await empty_database.do(create)
    await empty_database.migrate()
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        assert [await store.find_codes(LinkFilter(tag=tag), 10) for tag in ("sale", '7" größe', "sal")] == [
            ["cat"],
            ["cat"],
            [],
        ]


async def test_existing_links_and_clicks_are_added_up_by_tag(empty_database: EmptyDatabase) -> None:
    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0032")
        times = {"created_at": NOW, "updated_at": NOW, "touched_at": NOW}
        for code, tags, deleted_at in (("cat", ("a", "b"), None), ("dog", ("a",), None), ("fox", ("a", "c"), NOW)):
            values = {"id": draft().id, "code": code, "target": "https://example.com/", "tags": tags}
            await connection.execute(sa.insert(links).values(**values, **times, deleted_at=deleted_at))
        await connection.execute(sa.insert(link_clicks).values(code="dog", clicks=7, last_click_at=NOW))

    await empty_database.do(create)
    await empty_database.migrate()
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        assert await store.tag_summaries("", 10) == [TagSummary("a", 2, 7), TagSummary("b", 1, 0)]


async def test_existing_links_of_a_tag_are_sorted_by_their_last_change(empty_database: EmptyDatabase) -> None:
    async def create(connection: AsyncConnection) -> None:
        await connection.run_sync(migrations.upgrade_to, "0034")
        for code, age, deleted_at in (("cat", 2, None), ("dog", 1, None), ("eel", 3, None), ("fox", 0, NOW)):
            values = {"id": draft().id, "code": code, "target": "https://example.com/", "tags": ("a", "b")}
            times = {"created_at": later(-9), "updated_at": later(-age), "touched_at": NOW, "deleted_at": deleted_at}
            await connection.execute(sa.insert(links).values(**values, **times))

    await empty_database.do(create)
    await empty_database.migrate()
    async with opened(SqlLinkRepository(empty_database.connect())) as store:
        assert await store.find_codes(LinkFilter(tag="b", space=""), 5, CHANGED) == ["dog", "cat", "eel"]


async def test_a_migration_fails_if_the_database_is_unreachable() -> None:
    unreachable = Servers((("127.0.0.1", 1),), "app", "secret", "links")
    with pytest.raises(StoreUnavailable):
        await postgresql.migrate(unreachable)


async def test_a_migration_that_waits_for_a_table_does_not_block_other_reads(request: pytest.FixtureRequest) -> None:
    """The migration has to wait for a transaction that reads the table, for example a backup that takes minutes."""
    address = servers(request.getfixturevalue("database"), request.getfixturevalue("postgresql"))
    released = asyncio.Event()

    async def read_for_long(connection: AsyncConnection) -> None:
        await connection.execute(sa.text("SELECT count(*) FROM links"))
        await released.wait()

    async def read(connection: AsyncConnection) -> None:
        await connection.execute(sa.text("SELECT count(*) FROM links"))

    database = postgresql.PostgresqlDatabase(address)
    try:
        await database.write(lambda connection: connection.run_sync(migrations.upgrade_to, "0002"))
        reading = asyncio.create_task(database.write(read_for_long))
        migrating = asyncio.create_task(postgresql.migrate(address))
        for _ in range(20):
            await database.read(read)
            await asyncio.sleep(0.1)
        assert not migrating.done()
        released.set()
        await reading
        assert (await migrating).after == NEWEST
    finally:
        await database.close()


async def test_a_locked_table_is_retried_even_after_a_long_migration(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = iter(["long", "locked", "last"])

    async def attempt(_: object) -> MigrationOutcome:
        kind = next(attempts)
        if kind == "locked":
            raise postgresql._Retry("table locked")
        if kind == "long":
            await asyncio.sleep(1.1)
        return MigrationOutcome("0001", NEWEST if kind == "last" else "0002")

    monkeypatch.setattr(postgresql._Pool, "migrate", attempt)
    monkeypatch.setattr(postgresql, "MIGRATE_SECONDS", 1)
    monkeypatch.setattr(postgresql, "MIGRATE_PAUSE_SECONDS", 0)
    assert (await postgresql.migrate(Servers((("127.0.0.1", 1),), "user", "", "links"))).after == NEWEST
