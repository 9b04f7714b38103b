"""Backs up and restores the data of `urlshortener run`: the files in DATA_DIR.

A backup contains all events up to the time it was taken. Events that were still in the spool are added to the backup's
counts.
"""

import contextlib
import dataclasses
import os
import shlex
import shutil
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import quote

from urlshortener.bootstrap import backends, backup_format, folder_checks
from urlshortener.bootstrap.count_spool import count_spool
from urlshortener.database import sqlite
from urlshortener.database.sqlite_copy import Snapshot, check_integrity
from urlshortener.errors import ConfigError, InvalidRequest, StoreUnavailable
from urlshortener.events.spool.lock import EpochLocked, acquire_lock
from urlshortener.events.spool.spool_copy import SpoolCopy
from urlshortener.settings import BackendUrl, Settings

_LINKS, _STATS, _SPOOL = "links.db", "stats.db", "spool"
_SECRETS = ("admin-token", "visitor-secret")
_LAST_BACKUP = "last-backup"  # a file in DATA_DIR that contains the time of the last backup
_UNFINISHED_BACKUP = ".unfinished-backup"
_UNFINISHED_RESTORE = ".unfinished-restore"
_RESTORED, _REPLACED = "restored-", "replaced-"  # folders in DATA_DIR, followed by a time
_RESTORED_PATTERN = f"{_RESTORED}????????T??????Z"  # does not match an operator's own files, such as restored-copy


async def back_up(settings: Settings, path: Path) -> None:
    """Write a backup to a new file. The service may be running.

    The file appears when it is complete and checked. Raises InvalidRequest or StoreUnavailable if that is not possible.
    """
    backends.check_urls("backup", settings)
    folder_checks.check_files(Path(settings.links_url.path))
    finish_interrupted_restore(settings)
    _check_new(path)
    backends.check_databases_exist(settings)
    with _disk_errors(path.parent), _work_folder(path.parent / _UNFINISHED_BACKUP) as folder:
        content = folder / "content"
        content.mkdir()
        _copy(settings, content)
        await count_spool(_settings_for(settings, content))
        check_integrity(content / _STATS)
        backup_format.pack(content, folder / "archive")
        (folder / "archive").rename(path)
        backup_format.sync_folder(path.parent)


def suggest_command(settings: Settings) -> str | None:
    """Return a shell command for a backup, or None unless both databases are SQLite.

    The command sets variables, because cron lacks the service's environment.
    """
    if {settings.links_url.scheme, settings.stats_url.scheme} != {"sqlite"}:
        return None
    data_dir = str(settings.data_dir.absolute())
    defaults = _backup_variables(Settings.read({"DATA_DIR": data_dir}))
    changed = {name: value for name, value in _backup_variables(settings).items() if value != defaults[name]}
    variables = " ".join(f"{name}={shlex.quote(value)}" for name, value in {"DATA_DIR": data_dir, **changed}.items())
    command = shlex.join([sys.executable, "-m", "urlshortener", "backup", "--keep", "14", _suggest_folder(settings)])
    return f"{variables} {command}"


def absolute_sqlite_url(url: BackendUrl) -> str:
    """Return a URL for the same file that does not depend on the working directory."""
    return f"sqlite:///{quote(str(Path(url.path).absolute()))}"


def _backup_variables(settings: Settings) -> dict[str, str]:
    """Return the settings that locate the data, and those that are needed to count the events in the spool."""
    return {
        "LINKS_URL": absolute_sqlite_url(settings.links_url),
        "STATS_URL": absolute_sqlite_url(settings.stats_url),
        "SPOOL_DIR": str(settings.spool_dir.absolute()),
        "TIMEZONE": str(settings.timezone),
        "GEO_DATABASE": str(settings.geo_database.absolute() if settings.geo_database else ""),
    }


def _suggest_folder(settings: Settings) -> str:
    """Return a folder for backups: in the home folder if that is writable, or else in DATA_DIR, as in a container."""
    # The result has no `~`, because with `sudo -u`, the shell would insert the home folder of another user.
    home = Path(os.path.expanduser("~"))  # noqa: PTH111  # Path.home raises an error if there is no home folder
    folder = home / "urlshortener-backups" if os.access(home, os.W_OK) else settings.data_dir / "backups"
    return str(folder.absolute())


def record_backup(settings: Settings, now: datetime) -> None:
    """Store the time of a successful backup in DATA_DIR. Raises OSError."""
    path = settings.data_dir / _LAST_BACKUP
    path.unlink(missing_ok=True)  # it belongs to root if root made the previous backup
    with path.open("x") as file:
        os.fchmod(file.fileno(), 0o644)  # the service may run as another user
        file.write(f"{now.isoformat()}\n")


def last_backup(settings: Settings) -> datetime | None:
    """Return the time that `record_backup` has stored, or None if it is missing or unreadable."""
    try:
        return datetime.fromisoformat((settings.data_dir / _LAST_BACKUP).read_text().strip()).astimezone(UTC)
    except (OSError, ValueError):
        return None


def _check_new(path: Path) -> None:
    with _disk_errors(path):
        if path.exists():
            raise InvalidRequest(f"{path} already exists. Choose another name.")


def _copy(settings: Settings, folder: Path) -> None:
    """Copy a consistent snapshot of the data.

    The order (spool, counts, links) matters, because data moves in this direction. An event that leaves the spool
    during the backup is in the copy of the counts. A day that moves to the links database is in at least one copy. And
    the copy of the links includes every link that has clicks.
    """
    with contextlib.ExitStack() as stack:
        spool = stack.enter_context(contextlib.closing(SpoolCopy(settings.spool_dir)))
        stats = stack.enter_context(contextlib.closing(Snapshot(Path(settings.stats_url.path))))
        spool.extend()
        links = stack.enter_context(contextlib.closing(Snapshot(Path(settings.links_url.path))))
        spool.write_to(folder / _SPOOL)
        stats.copy_to(folder / _STATS)
        links.copy_to(folder / _LINKS)
    for name in _SECRETS:
        if (settings.data_dir / name).exists():
            shutil.copyfile(settings.data_dir / name, folder / name)


def _settings_for(settings: Settings, folder: Path) -> Settings:
    """Return settings that use the files in this folder."""
    return dataclasses.replace(
        settings,
        data_dir=folder,
        links_url=BackendUrl("sqlite", (), "", "", str(folder / _LINKS)),
        stats_url=BackendUrl("sqlite", (), "", "", str(folder / _STATS)),
        events_url=BackendUrl("in-process", (), "", "", ""),
        spool_dir=folder / _SPOOL,
    )


def restore(settings: Settings, backup: Path, now: datetime, *, replace: bool) -> Path | None:
    """Restore a backup to DATA_DIR. With `replace`, move any existing data to a subfolder, and return its path.

    If the process is killed, either nothing has changed, or the next start of the service finishes the restore.
    """
    folder = settings.data_dir
    _check_locations(settings)
    with _disk_errors(folder), _locked(folder):
        finish_restore(folder)
        if not replace and any((folder / name).exists() for name in (_LINKS, _STATS)):
            raise InvalidRequest(f"{folder} already has data. Add --replace to move it to a subfolder.")
        unfinished = folder / _UNFINISHED_RESTORE
        _unpack(backup, unfinished)
        time = f"{now:%Y%m%dT%H%M%SZ}"
        unfinished.rename(folder / (_RESTORED + time))
        backup_format.sync_folder(folder)
        finish_restore(folder)
    replaced = folder / (_REPLACED + time)
    return replaced if replaced.exists() else None


def _unpack(backup: Path, folder: Path) -> None:
    """Write the files of a backup to a new folder, and check them. Delete the folder if they are damaged."""
    shutil.rmtree(folder, ignore_errors=True)
    try:
        backup_format.unpack(backup, folder)
        names = {path.name for path in folder.iterdir()}
        if not {_LINKS, _STATS} <= names <= {_LINKS, _STATS, _SPOOL, *_SECRETS}:
            raise InvalidRequest(f"{backup} was not created by `urlshortener backup`, or by a newer version.")
        for name in (_LINKS, _STATS):
            check_integrity(folder / name)
    except BaseException:
        shutil.rmtree(folder, ignore_errors=True)
        raise
    (folder / _SPOOL).mkdir(exist_ok=True)  # so that the current spool is replaced even if the new one is empty
    backup_format.sync_folder(folder)


def finish_restore(folder: Path) -> None:
    """Put restored files in place, and move the previous ones to a subfolder. This can be interrupted and repeated."""
    for restored in folder.glob(_RESTORED_PATTERN):
        replaced = folder / restored.name.replace(_RESTORED, _REPLACED)
        for new in sorted(restored.iterdir()):
            for name in (new.name, f"{new.name}-wal", f"{new.name}-shm"):
                if (folder / name).exists():
                    replaced.mkdir(exist_ok=True)
                    (folder / name).rename(replaced / name)
            new.rename(folder / new.name)
        backup_format.sync_folder(folder)
        restored.rmdir()


def finish_interrupted_restore(settings: Settings) -> None:
    """If a restore was killed after the backup had been checked, finish it. Call this before opening the databases."""
    if any(settings.data_dir.glob(_RESTORED_PATTERN)):
        with _locked(settings.data_dir):
            finish_restore(settings.data_dir)


def _check_locations(settings: Settings) -> None:
    folder = settings.data_dir.absolute()
    used = {
        "LINKS_URL": (settings.links_url.scheme, Path(settings.links_url.path).absolute(), folder / _LINKS),
        "STATS_URL": (settings.stats_url.scheme, Path(settings.stats_url.path).absolute(), folder / _STATS),
        "SPOOL_DIR": ("sqlite", settings.spool_dir.absolute(), folder / _SPOOL),
    }
    for name, (scheme, path, expected) in used.items():
        if scheme != "sqlite" or path != expected:
            raise ConfigError(
                f"{name}: `urlshortener restore` writes all data to DATA_DIR, but this setting refers to another place."
                " Remove the setting, or unpack the backup with tar."
            )


@contextlib.contextmanager
def _locked(folder: Path) -> Iterator[None]:
    """Lock the links database. Raises ConfigError if a service is using it."""
    folder.mkdir(parents=True, exist_ok=True)
    lock = sqlite.lock_file(folder / _LINKS)
    try:
        yield
    finally:
        os.close(lock)


@contextlib.contextmanager
def _work_folder(folder: Path) -> Iterator[Path]:
    """Create an empty folder, and delete it at the end. A killed process may have left files in it."""
    folder.mkdir(0o700, parents=True, exist_ok=True)
    if folder.is_symlink() or folder.stat().st_uid != os.geteuid():  # another user may have created it, as in /tmp
        raise StoreUnavailable(f"{folder} belongs to another user. Write the backup to a folder of your own.")
    try:
        lock = acquire_lock(folder)
    except (EpochLocked, FileNotFoundError):
        raise StoreUnavailable(f"Another backup to {folder.parent} is still running.") from None
    try:
        for path in folder.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            elif path.name != "lock":
                path.unlink()
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)
        os.close(lock)


@contextlib.contextmanager
def _disk_errors(folder: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StoreUnavailable(f"{error.filename or folder} cannot be used: {error.strerror}.") from error
