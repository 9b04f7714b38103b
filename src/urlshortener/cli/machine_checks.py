"""The checks of `urlshortener doctor` that concern this machine: its disk, its backups and its clock."""

import asyncio
import ctypes
import shutil
from datetime import timedelta
from pathlib import Path

from urlshortener.bootstrap import backends, folder_checks
from urlshortener.bootstrap.backup import last_backup, suggest_command
from urlshortener.clock import utc_now
from urlshortener.errors import ConfigError
from urlshortener.findings import BACKUP, Finding, error, format_size, note, ok
from urlshortener.messages import Message
from urlshortener.settings import Settings

_MIN_FREE_BYTES = 512 * 1024 * 1024
_MAX_BACKUP_AGE = timedelta(days=8)  # allows for weekly backups
_TIMEX_BYTES = 512  # more than the kernel's `struct timex` has
_TIME_ERROR = 5  # returned by adjtimex if the clock is not synchronised


async def check_disk(settings: Settings) -> list[Finding]:
    """Write a temporary file to each folder with data, and check the free space of those with SQLite files."""
    return await asyncio.to_thread(_check_folders, settings)


def _check_folders(settings: Settings) -> list[Finding]:
    urls = (settings.links_url, settings.stats_url)
    databases = {Path(url.path).absolute().parent for url in urls if url.scheme == "sqlite"}
    return [
        _check_folder(folder, _MIN_FREE_BYTES if folder in databases else 0)
        for folder in sorted(databases | {settings.spool_dir.absolute()})
        if folder.is_dir()
    ]


def _check_folder(folder: Path, min_free_bytes: int) -> Finding:
    subject = Message("folder %(folder)s", folder=folder)
    try:
        folder_checks.try_to_write(folder)
    except ConfigError as problem:
        return error(subject, problem.message)
    free = shutil.disk_usage(folder).free
    if free < min_free_bytes:
        advice = Message(
            "Free some space, or enlarge the disk. When it is full, links cannot be created, and clicks are lost."
        )
        return error(subject, Message("only %(free)s free", free=format_size(free)), advice)
    return ok(subject, Message("writable, %(free)s free", free=format_size(free)))


async def check_backup(settings: Settings) -> list[Finding]:
    """Report when `urlshortener backup` last succeeded. Report nothing unless both databases are SQLite."""
    command = suggest_command(settings)
    if command is None or not backends.links_exist(settings):
        return []
    time = await asyncio.to_thread(last_backup, settings)
    advice = Message(
        "Make a backup every day, and copy it to another machine. "
        "The file docs/backups.md in the source code has examples for systemd and Docker. "
        "To make a backup now, run this as the user that runs the service: `%(command)s` "
        "To repeat it every night, run `crontab -e` and add this line: `%(line)s`",
        command=command,
        line="0 3 * * * " + command.replace("%", r"\%"),  # cron would end the command at a percent sign
    )
    if time is None:
        description = Message("no backup has been made with `urlshortener backup` yet (other tools are not detected)")
        return [note(BACKUP, description, advice)]
    age = utc_now() - time
    if age > _MAX_BACKUP_AGE:
        return [note(BACKUP, Message("the last one is %(days)s days old", days=age.days), advice)]
    # Still show the crontab line, because this backup may have been made by hand.
    return [ok(BACKUP, Message("the last one was made on %(time)s UTC", time=time), advice)]


async def check_clock(_: Settings) -> list[Finding]:
    """Check whether an NTP client has told the kernel that the clock is synchronised."""
    match _clock_state():
        case None | -1:
            return [note(Message("clock"), Message("this system does not tell whether it is synchronised"))]
        case state if state == _TIME_ERROR:
            advice = Message(
                "Install an NTP client, such as Debian's package systemd-timesyncd. `timedatectl` shows its state."
            )
            description = Message("the system clock is not synchronised, so expiry and click times may be incorrect")
            return [note(Message("clock"), description, advice)]
        case _:
            return [ok(Message("clock"), Message("synchronised"))]


def _clock_state() -> int | None:
    """Return the clock state from adjtimex, or None if the system lacks this call. The clock is not changed."""
    try:
        return int(ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES)))
    except AttributeError:
        return None
