"""`urlshortener move` rejects mistakes. tests/end_to_end/test_move.py has a successful move."""

import argparse
import contextlib
import sqlite3
from pathlib import Path

import pytest

from tests.local_servers.postgresql import Postgresql
from tests.local_servers.redis import Redis
from urlshortener.bootstrap import backends
from urlshortener.cli import move
from urlshortener.errors import ConfigError, InvalidRequest, StoreUnavailable
from urlshortener.settings import Settings


async def _move(folder: Path, line: str = "") -> None:
    """Move the data in `folder` to a subfolder. `line` is added to the new settings."""
    (folder / "new.env").write_text(f"DATA_DIR={folder}/new\n{line}")
    await move.run(Settings.read({"DATA_DIR": str(folder)}), argparse.Namespace(to=folder / "new.env"))


@pytest.mark.parametrize(("existing", "missing"), [("links.db", "stats.db"), ("stats.db", "links.db")])
async def test_a_missing_database_is_not_moved_as_an_empty_one(tmp_path: Path, existing: str, missing: str) -> None:
    (tmp_path / existing).touch()
    with pytest.raises(ConfigError, match=f"no database at .*{missing}"):
        await _move(tmp_path)


async def test_the_target_must_differ_from_the_source(tmp_path: Path) -> None:
    with pytest.raises(InvalidRequest, match="current links database"):
        await _move(tmp_path, f"DATA_DIR={tmp_path}")


async def test_a_setting_in_shell_syntax_is_not_ignored(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="line 2"):
        await _move(tmp_path, "export STATS_URL=redis://127.0.0.1:9")


async def test_a_target_folder_that_cannot_be_used_is_named(tmp_path: Path) -> None:
    for name in ("links.db", "stats.db", "new"):
        (tmp_path / name).touch()
    with pytest.raises(ConfigError, match="new is not a folder"):
        await _move(tmp_path)


async def test_a_server_that_rejects_the_password_is_named(
    tmp_path: Path, postgresql: Postgresql, redis_server: Redis
) -> None:
    for name in ("links.db", "stats.db"):
        (tmp_path / name).touch()
    address = f"{postgresql.host}:{postgresql.port}"
    with pytest.raises(StoreUnavailable, match=f"PostgreSQL {address} .*password"):
        await _move(tmp_path, f"LINKS_URL=postgresql://{postgresql.user}:wrong@{address}/postgres")
    address = f"{redis_server.host}:{redis_server.port}"
    with pytest.raises(StoreUnavailable, match=f"Redis {address} .*password"):
        await _move(tmp_path, f"STATS_URL=redis://:wrong@{address}")


async def test_a_database_of_a_newer_version_is_not_moved(tmp_path: Path) -> None:
    await backends.migrate_links(Settings.read({"DATA_DIR": str(tmp_path)}))
    (tmp_path / "stats.db").touch()
    with contextlib.closing(sqlite3.connect(tmp_path / "links.db")) as connection:
        connection.executescript("UPDATE alembic_version SET version_num = '9999'")
    with pytest.raises(InvalidRequest, match="newer version"):
        await _move(tmp_path)
