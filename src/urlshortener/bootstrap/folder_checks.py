"""Checks whether this process can use the files and folders of SQLite databases, and explains why not."""

import errno
import os
import shutil
import tempfile
from pathlib import Path

from urlshortener.errors import ConfigError
from urlshortener.messages import Message
from urlshortener.system_user import user_name

_SQLITE_SUFFIXES = ("", "-wal", "-shm", ".lock")  # .lock belongs to database/sqlite.py
_TRIAL_BYTES = 1024 * 1024


def check_files(database: Path) -> None:
    """Raise ConfigError if the database exists, but this user may not read and write it."""
    for suffix in _SQLITE_SUFFIXES:
        file = database.with_name(database.name + suffix)
        try:
            if file.exists() and not os.access(file, os.R_OK | os.W_OK):
                number = errno.EROFS if os.statvfs(file).f_flag & os.ST_RDONLY else errno.EACCES
                raise OSError(number, os.strerror(number))
        except OSError as error:
            raise ConfigError(explain_file(error, file)) from None


def try_to_write(folder: Path, size: int = _TRIAL_BYTES) -> None:
    """Create the folder if necessary, and write a temporary file of this size. Raise ConfigError if this fails."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=folder) as file:
            file.write(bytes(size))
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        raise ConfigError(explain(error, folder)) from None


def explain_file(error: OSError, file: Path) -> str:
    """Like `explain`, but describe the folder if this user cannot see the file in it."""
    return explain(error, file if os.access(file, os.F_OK) else file.parent)


def explain(error: OSError, path: Path) -> str:
    """Return why a file or folder cannot be used, and what to do."""
    path = path.absolute()
    match error.errno:
        case errno.EROFS:
            return Message(
                "%(path)s is on a read-only file system. Set DATA_DIR to a writable folder, or make this one "
                "writable (in a systemd unit: ReadWritePaths=).",
                path=path,
            )
        case errno.ENOSPC | errno.EDQUOT:
            free = shutil.disk_usage(_nearest(path)).free // 1024
            return Message(
                "The disk of %(path)s is full (%(free)s KiB free), or a quota is reached. Free some space.",
                path=path,
                free=str(free),
            )
        case errno.EACCES | errno.EPERM:
            return _explain_owner(path)
        case errno.EEXIST | errno.ENOTDIR:
            return Message("%(path)s is not a folder. Set DATA_DIR to another path.", path=path)
        case _:
            return Message(
                "%(path)s cannot be used: %(reason)s. Set DATA_DIR to another path.", path=path, reason=error.strerror
            )


def _explain_owner(path: Path) -> str:
    place = _nearest(path)
    folder = place if place.is_dir() else place.parent
    owner, user = user_name(place.stat().st_uid), user_name(os.geteuid())
    if owner == user:
        return Message(
            "%(place)s belongs to %(user)s, who may not write to it. Run `chmod -R u+rwX %(folder)s`.",
            place=place,
            user=user,
            folder=folder,
        )
    problem = Message(
        "%(place)s belongs to %(owner)s, but this process runs as %(user)s.", place=place, owner=owner, user=user
    )
    if place != path:  # the folder does not exist, or is hidden; those above it may belong to the system
        return Message(
            "%(problem)s Run `install -d -o %(user)s %(path)s` as %(owner)s, or set DATA_DIR to another folder.",
            problem=problem,
            user=user,
            path=path,
            owner=owner,
        )
    if owner == "root":
        return Message(
            "%(problem)s Change the owner with `chown -R %(user)s %(folder)s`.",
            problem=problem,
            user=user,
            folder=folder,
        )
    return Message(
        "%(problem)s Change the owner with `chown -R %(user)s %(folder)s`, or run this command as %(owner)s.",
        problem=problem,
        user=user,
        folder=folder,
        owner=owner,
    )


def _nearest(path: Path) -> Path:
    """Return the path, or the nearest folder above it that exists and that this user can see."""
    return next(place for place in (path, *path.parents) if os.access(place, os.F_OK))
