"""Behaviour that is specific to SQLite."""

import contextlib
import os
import signal
import sqlite3
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.stores import draft, opened, sqlite_store
from urlshortener.database import sqlite
from urlshortener.errors import ConfigError, StoreUnavailable
from urlshortener.links.link import Link

_CREATE_LINKS_UNTIL_KILLED = """
import asyncio, sys
from pathlib import Path
from tests.links.stores import draft, sqlite_store

async def main():
    store = sqlite_store(Path(sys.argv[1]))
    n = 0
    while True:
        await store.add_many([draft(f"code-{n}")])
        print(f"code-{n}", flush=True)
        n += 1

asyncio.run(main())
"""


async def test_a_file_can_be_opened_by_one_process_only(tmp_path: Path) -> None:
    path = tmp_path / "links.db"
    await sqlite.migrate(path)
    async with opened(sqlite_store(path)) as store:
        await store.add_many([draft()])
        with pytest.raises(ConfigError, match="in use"):
            sqlite_store(path)
    async with opened(sqlite_store(path)) as store:
        assert set(await store.find_many(["cat"])) == {"cat"}


async def test_a_migration_may_run_while_the_database_is_open(tmp_path: Path) -> None:
    path = tmp_path / "links.db"
    await sqlite.migrate(path)
    async with opened(sqlite_store(path)) as store:
        assert not (await sqlite.migrate(path)).database_is_newer
        (made,) = await store.add_many([draft()])
        assert isinstance(made, Link)


@pytest.mark.parametrize("written", ["2027-01-01", "2027-01-01 00:00", "2027-01-01T00:00:00Z"])
async def test_a_time_that_was_edited_by_hand_may_have_another_format(tmp_path: Path, written: str) -> None:
    path = tmp_path / "links.db"
    await sqlite.migrate(path)
    async with opened(sqlite_store(path)) as store:
        _, dog = await store.add_many([draft("cat"), draft("dog")])
        with contextlib.closing(sqlite3.connect(path)) as by_hand, by_hand:
            by_hand.execute("UPDATE links SET expires_at = ? WHERE code = 'cat'", (written,))
        found = await store.find_many(["cat", "dog"])
    assert found["cat"].expires_at == datetime(2027, 1, 1, tzinfo=UTC)
    assert found["dog"] == dog


async def test_a_folder_that_cannot_be_created_is_a_configuration_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(ConfigError, match="LINKS_URL"):
        sqlite_store(tmp_path / "file" / "links.db")
    with pytest.raises(ConfigError, match="LINKS_URL"):
        await sqlite.migrate(tmp_path / "file" / "links.db")


async def test_a_full_disk_is_named(tmp_path: Path) -> None:
    async def fill(connection: AsyncConnection) -> None:
        await connection.exec_driver_sql("PRAGMA max_page_count=1")  # SQLite reports this limit like a full disk
        await connection.exec_driver_sql("CREATE TABLE filler AS SELECT zeroblob(1000000)")

    database = sqlite.SqliteDatabase(tmp_path / "links.db")
    try:
        with pytest.raises(StoreUnavailable, match=r"disk .* is full"):
            await database.write(fill)
    finally:
        await database.close()


async def test_created_links_survive_a_kill(tmp_path: Path) -> None:
    path = tmp_path / "links.db"
    await sqlite.migrate(path)
    command = [sys.executable, "-c", _CREATE_LINKS_UNTIL_KILLED, str(path)]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        assert process.stdout is not None
        answered = [process.stdout.readline().strip() for _ in range(20)]
        process.send_signal(signal.SIGKILL)
        answered += process.stdout.read().split()
    async with opened(sqlite_store(path)) as store:
        assert set(answered) <= {link.code for link in (await store.page(10_000)).links}
