"""`urlshortener backup`: write all data of `urlshortener run` to a file, while the service is running."""

import argparse
import os
import re
import sys
from datetime import datetime, timedelta
from pathlib import Path

from urlshortener.bootstrap.backup import back_up, record_backup
from urlshortener.clock import utc_now
from urlshortener.server.listener import raise_descriptor_limit
from urlshortener.settings import Settings

_NAME = re.compile(r"urlshortener-\d{8}T\d{6}Z\.tar\.gz")
_SECOND = timedelta(seconds=1)


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Write the backup, print its path, and delete old backups."""
    raise_descriptor_limit()
    path = _file(arguments.path, is_folder=arguments.keep is not None)
    await back_up(settings, path)
    print(f"{path} is complete and was checked. It contains secrets, so keep it private.")
    try:
        record_backup(settings, utc_now())
    except OSError as error:
        print(f"`urlshortener doctor` will not report this backup: {error}", file=sys.stderr)
    if arguments.keep:
        _delete_old(path, arguments.keep)
    return 0


def _file(path: Path, *, is_folder: bool) -> Path:
    """Return the path of the new backup. If it cannot be used, `back_up` reports the error."""
    if not is_folder and not os.path.isdir(path):  # noqa: PTH112  # unlike Path, os.path ignores all errors
        return path
    # Backups that begin in the same second get timestamps in the future. The new one must sort after them.
    now = utc_now()
    next_minute = (now + seconds * _SECOND for seconds in range(60))
    time = max((time for time in next_minute if _exists(path, time)), default=now)
    while _exists(path, time):
        time += _SECOND
    return path / _name(time)


def _name(time: datetime) -> str:
    return f"urlshortener-{time:%Y%m%dT%H%M%SZ}.tar.gz"


def _exists(folder: Path, time: datetime) -> bool:
    return os.path.exists(folder / _name(time))  # noqa: PTH110


def _delete_old(new: Path, keep: int) -> None:
    """Delete the oldest backups, so that at most `keep` remain.

    The new backup is always kept, even if a wrong clock gave other backups later timestamps.
    """
    others = [path for path in new.parent.iterdir() if _NAME.fullmatch(path.name) and path != new]
    for path in sorted(others, reverse=True)[keep - 1 :]:
        path.unlink()
        print(f"{path} was deleted.")
