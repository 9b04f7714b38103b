"""Backups of DATA_DIR, without a running service. tests/end_to_end/test_backup.py has a running one."""

import argparse
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.analytics.accesses import READER
from urlshortener.bootstrap import backends, backup, backup_format
from urlshortener.cli import backup as backup_command
from urlshortener.clock import utc_now
from urlshortener.errors import ConfigError, InvalidRequest, StoreUnavailable
from urlshortener.events.event import decode
from urlshortener.events.spool.spool import Spool
from urlshortener.settings import Settings

NOW = datetime(2026, 12, 24, 20, 0, tzinfo=UTC)


def settings_in(folder: Path) -> Settings:
    return Settings.read({"DATA_DIR": str(folder)})


async def add_clicks(spool: Spool, count: int) -> None:
    for _ in range(count):
        written = spool.append("cat", utc_now(), None, None, None, None)
    await written


async def create_data(settings: Settings, secret: str = "the first secret") -> None:
    await backends.migrate_links(settings)
    await backends.open_analytics(settings).close()
    (settings.data_dir / "visitor-secret").write_text(secret)


async def clicks(settings: Settings) -> int:
    analytics = backends.open_analytics(settings)
    try:
        stats = await analytics.get("cat")
        assert await analytics.find_gaps(older_than=NOW - NOW) == []
    finally:
        await analytics.close()
    return stats.access_count if stats else 0


async def test_each_event_is_in_the_counts_of_a_backup_once(tmp_path: Path) -> None:
    settings, restored = settings_in(tmp_path / "data"), settings_in(tmp_path / "restored")
    await create_data(settings)
    spool, analytics = backends.open_spool(settings), backends.open_analytics(settings)
    await add_clicks(spool, 3)
    await add_clicks(spool, 4)
    batch = await spool.take(3)
    await analytics.record([READER.read(event) for event in decode(b"[" + batch.body + b"]")])

    await backup.back_up(settings, tmp_path / "backup")
    await add_clicks(spool, 5)
    spool.close()
    await analytics.close()

    assert backup.restore(restored, tmp_path / "backup", NOW, replace=False) is None
    assert await clicks(restored) == 7
    assert list(restored.spool_dir.iterdir()) == []


async def test_a_backup_can_be_unpacked_and_checked_with_standard_tools(tmp_path: Path) -> None:
    settings = settings_in(tmp_path / "data")
    await create_data(settings)
    await backup.back_up(settings, tmp_path / "backup.tar.gz")
    assert (tmp_path / "backup.tar.gz").stat().st_mode & 0o077 == 0
    folder = tmp_path / "unpacked"
    folder.mkdir()
    subprocess.run(["tar", "-xzf", tmp_path / "backup.tar.gz"], cwd=folder, check=True)
    subprocess.run(["sha256sum", "--check", "--strict", "SHA256SUMS"], cwd=folder, check=True)
    assert (folder / "visitor-secret").read_text() == "the first secret"


async def test_a_backup_deletes_nothing_in_a_folder_of_another_user(tmp_path: Path) -> None:
    settings, other = settings_in(tmp_path / "data"), tmp_path / "other"
    await create_data(settings)
    other.mkdir()
    (other / "file").touch()
    (tmp_path / ".unfinished-backup").symlink_to(other)
    with pytest.raises(StoreUnavailable, match="belongs to another user"):
        await backup.back_up(settings, tmp_path / "backup")
    assert [path.name for path in other.iterdir()] == ["file"]


async def test_a_damaged_backup_is_not_restored(tmp_path: Path) -> None:
    settings, restored = settings_in(tmp_path / "data"), settings_in(tmp_path / "restored")
    await create_data(settings)
    path = tmp_path / "backup"
    await backup.back_up(settings, path)
    content = path.read_bytes()
    for damaged in (b"", content[:-3000], content[:2000] + bytes([content[2000] ^ 1]) + content[2001:], b"no archive"):
        path.write_bytes(damaged)
        with pytest.raises(InvalidRequest):
            backup.restore(restored, path, NOW, replace=False)
    assert [path.name for path in restored.data_dir.iterdir()] == ["links.db.lock"]


def test_an_archive_with_a_missing_file_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "content").mkdir()
    (tmp_path / "content" / "links.db").write_text("links")
    backup_format.pack(tmp_path / "content", tmp_path / "complete")
    (tmp_path / "content" / "links.db").unlink()
    subprocess.run(["tar", "-czf", "../incomplete", "SHA256SUMS"], cwd=tmp_path / "content", check=True)
    backup_format.check(tmp_path / "complete")
    with pytest.raises(InvalidRequest, match="not a complete backup"):
        backup_format.check(tmp_path / "incomplete")


@pytest.mark.parametrize("names", [["stats.db"], ["links.db", "stats.db", "replaced-20261224T200000Z"]])
async def test_an_archive_with_other_files_than_a_backup_is_not_restored(tmp_path: Path, names: list[str]) -> None:
    settings, content = settings_in(tmp_path / "data"), tmp_path / "content"
    await create_data(settings)
    content.mkdir()
    for name in names:
        (content / name).touch()
    backup_format.pack(content, tmp_path / "archive")
    with pytest.raises(InvalidRequest, match="was not created by `urlshortener backup`"):
        backup.restore(settings, tmp_path / "archive", NOW, replace=True)
    assert (settings.data_dir / "visitor-secret").read_text() == "the first secret"


async def test_a_restore_replaces_data_only_if_told(tmp_path: Path) -> None:
    settings = settings_in(tmp_path / "data")
    await create_data(settings)
    await backup.back_up(settings, tmp_path / "backup")
    (settings.data_dir / "visitor-secret").write_text("the second secret")
    with pytest.raises(InvalidRequest, match="--replace"):
        backup.restore(settings, tmp_path / "backup", NOW, replace=False)
    assert (settings.data_dir / "visitor-secret").read_text() == "the second secret"

    replaced = backup.restore(settings, tmp_path / "backup", NOW, replace=True)
    assert replaced == settings.data_dir / "replaced-20261224T200000Z"
    assert (replaced / "visitor-secret").read_text() == "the second secret"
    assert (settings.data_dir / "visitor-secret").read_text() == "the first secret"


async def test_a_restore_needs_all_data_in_one_folder(tmp_path: Path) -> None:
    settings = Settings.read({"DATA_DIR": str(tmp_path), "STATS_URL": "redis://localhost/0"})
    with pytest.raises(ConfigError, match="STATS_URL"):
        backup.restore(settings, tmp_path / "backup", NOW, replace=False)


async def test_a_backup_does_not_mix_the_data_from_before_and_after_an_interrupted_restore(tmp_path: Path) -> None:
    settings, restored = settings_in(tmp_path / "data"), settings_in(tmp_path / "restored")
    await create_data(settings)
    interrupted = settings.data_dir / "restored-20261224T200000Z"
    interrupted.mkdir()
    (interrupted / "visitor-secret").write_text("the second secret")
    await backup.back_up(settings, tmp_path / "backup")
    backup.restore(restored, tmp_path / "backup", NOW, replace=False)
    assert (restored.data_dir / "visitor-secret").read_text() == "the second secret"


class _Killed(BaseException):
    pass


async def test_an_interrupted_restore_changes_nothing_or_is_finished_at_the_next_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in(tmp_path / "data")
    await create_data(settings)
    await backup.back_up(settings, tmp_path / "backup")
    rename, results = Path.rename, []
    for allowed in range(20):
        names = ("links.db", "links.db-wal", "stats.db", "visitor-secret")
        for name in names:
            (settings.data_dir / name).write_text("old")
        left = iter(range(allowed))

        def rename_or_end(path: Path, target: Path, left: "Iterator[int]" = left) -> Path:
            if next(left, None) is None:
                raise _Killed
            return rename(path, target)

        monkeypatch.setattr(Path, "rename", rename_or_end)
        try:
            backup.restore(settings, tmp_path / "backup", datetime(2026, 1, 1 + allowed, tzinfo=UTC), replace=True)
            was_killed = False
        except _Killed:
            was_killed = True
        monkeypatch.setattr(Path, "rename", rename)
        backup.finish_interrupted_restore(settings)
        is_old = {
            (settings.data_dir / name).exists() and (settings.data_dir / name).read_bytes() == b"old" for name in names
        }
        assert len(is_old) == 1
        results.append((was_killed, is_old.pop()))
        if not was_killed:
            break
    assert results[0] == (True, True)
    assert set(results[1:-1]) == {(True, False)}
    assert results[-1] == (False, False)


async def test_the_new_backup_is_kept_even_if_others_are_dated_in_the_future(tmp_path: Path) -> None:
    settings = settings_in(tmp_path / "data")
    await create_data(settings)
    for year in (2998, 2999):
        (tmp_path / f"urlshortener-{year}0101T000000Z.tar.gz").touch()
    await backup_command.run(settings, argparse.Namespace(path=tmp_path, keep=2))
    new, _ = sorted(tmp_path.glob("*.tar.gz"))
    backup_format.check(new)


async def test_a_path_that_cannot_be_used_is_named(tmp_path: Path) -> None:
    with pytest.raises(StoreUnavailable, match="xxx cannot be used: File name too long"):
        await backup_command.run(settings_in(tmp_path), argparse.Namespace(path=tmp_path / ("x" * 300), keep=None))


async def test_a_backup_of_a_folder_without_data_names_the_setting(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="Set DATA_DIR"):
        await backup.back_up(settings_in(tmp_path), tmp_path / "backup")


def test_files_of_the_operator_are_not_mistaken_for_an_interrupted_restore(tmp_path: Path) -> None:
    (tmp_path / "links.db").write_text("current")
    (tmp_path / "restored-20261224T200000Z.tar.gz").touch()
    (tmp_path / "restored-copy").mkdir()
    (tmp_path / "restored-copy" / "links.db").write_text("old")
    backup.finish_interrupted_restore(settings_in(tmp_path))
    assert (tmp_path / "links.db").read_text() == "current"
