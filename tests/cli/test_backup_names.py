"""`urlshortener backup` chooses a name for a backup in a folder."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from urlshortener.cli import backup


def test_backups_in_the_same_second_get_different_names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backup, "utc_now", lambda: datetime(2026, 1, 2, 3, 4, 59, tzinfo=UTC))
    for time in ("030459", "030500", "030501"):
        path = backup._file(tmp_path, is_folder=True)
        assert path == tmp_path / f"urlshortener-20260102T{time}Z.tar.gz"
        path.touch()


def test_the_name_of_a_deleted_backup_is_not_reused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backup, "utc_now", lambda: datetime(2026, 1, 2, 3, 4, 59, tzinfo=UTC))
    for _ in range(5):
        path = backup._file(tmp_path, is_folder=True)
        path.touch()
        backup._delete_old(path, keep=2)
        assert max(tmp_path.iterdir()) == path
