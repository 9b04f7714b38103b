"""`urlshortener backup`: write all data of `urlshortener run` to a file, while the service is running."""

import argparse
import os
import re
import sys
from datetime import timedelta
from pathlib import Path

from urlshortener.bootstrap.backup import back_up, record_backup
from urlshortener.clock import utc_now
from urlshortener.server.listener import raise_descriptor_limit
from urlshortener.settings import Settings

_NAME = re.compile(r"urlshortener-\d{8}T\d{6}Z\.tar\.gz")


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
    time = utc_now()
    while os.path.exists(file := path / f"urlshortener-{time:%Y%m%dT%H%M%SZ}.tar.gz"):  # noqa: PTH110
        time += timedelta(seconds=1)  # the previous backup may have begun in the same second
    return file


def _delete_old(new: Path, keep: int) -> None:
    """Delete the oldest backups, so that at most `keep` remain.

    The new backup is always kept, even if a wrong clock gave other backups later timestamps.
    """
    others = [path for path in new.parent.iterdir() if _NAME.fullmatch(path.name) and path != new]
    for path in sorted(others, reverse=True)[keep - 1 :]:
        path.unlink()
        print(f"{path} was deleted.")
