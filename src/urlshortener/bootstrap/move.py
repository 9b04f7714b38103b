"""Copies links, people, keys and counts to other databases: from SQLite to PostgreSQL and Redis, or back."""

import contextlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from urlshortener.analytics.day_record import ALL_LINKS, TOP_LINKS, in_space
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.bootstrap import backends
from urlshortener.bootstrap.backup import finish_interrupted_restore
from urlshortener.bootstrap.count_spool import count_spool
from urlshortener.clock import utc_now
from urlshortener.database.base import Database
from urlshortener.database.copy_tables import check_known_schema, check_unused, copy_tables, is_empty
from urlshortener.errors import InvalidRequest, StoreUnavailable, Unavailable
from urlshortener.events.spool.diagnostics import inspect
from urlshortener.links.repository import LinkRepository
from urlshortener.messages import Message
from urlshortener.settings import Settings
from urlshortener.telemetry import LOG

UNUSED_LINKS_ADVICE = Message("To copy them to LINKS_URL, stop the service and run `urlshortener move`.")

_LINKS_AT_ONCE = 500

Progress = Callable[[str, int], None]
"""Receives the name of what is being copied, and the number of items copied so far."""


async def move(source: Settings, target: Settings, progress: Progress) -> Mapping[str, int]:
    """Copy all data and compare the copy. Return the number of rows in each table, and of links with clicks.

    The source keeps its data. The links are committed at the end, in one transaction. So after an interruption, the
    target has no links, and the move can be repeated. Raises InvalidRequest if the target is already in use.
    """
    await _prepare(source, target)
    async with contextlib.AsyncExitStack() as stack:
        old_links = _opened(stack, source)
        new_links = _opened(stack, target)
        await check_known_schema(old_links)
        await check_unused(new_links)
        await _count_waiting_events(source)
        if source.stats_url == target.stats_url:
            return await copy_tables(old_links, new_links, progress)
        old, new = backends.open_analytics(source), backends.open_analytics(target)
        stack.push_async_callback(old.close)
        stack.push_async_callback(new.close)
        await _archive_closed_days(old, old_links)
        spaces = await backends.open_link_spaces(old_links).names()
        sums = [in_space(name, space) for space in spaces for name in (ALL_LINKS, TOP_LINKS)]
        await new.begin_load()
        await _copy_counts(old, new, sums, progress)
        counted = await _compare_counts(old, new, sums)
        rows = await copy_tables(old_links, new_links, progress)
        await new.end_load()
        return {**rows, "links with clicks": counted}


async def _prepare(source: Settings, target: Settings) -> None:
    """Check the settings, and migrate both links databases."""
    if source.links_url == target.links_url:
        raise InvalidRequest("The new settings refer to the current links database. Change LINKS_URL or DATA_DIR.")
    for settings in (source, target):
        backends.check_urls("move", settings)
        finish_interrupted_restore(settings)
    backends.check_databases_exist(source)
    backends.check_folders("move", target)
    for settings in (source, target):
        await backends.migrate_links(settings)


def _opened(stack: contextlib.AsyncExitStack, settings: Settings) -> Database:
    """Open a links database, which `stack` will close. Raises ConfigError if a service is using its SQLite file."""
    database = backends.open_database(settings)
    stack.push_async_callback(database.close)
    return database


async def _count_waiting_events(settings: Settings) -> None:
    """Count the events in the spool. Raise InvalidRequest if any event waits there or in RabbitMQ afterwards."""
    if settings.events_url.scheme == "in-process":
        await count_spool(settings)
    else:
        hosts = [host for host in await backends.inspect_brokers(settings) if not host.away]
        if not hosts:
            raise StoreUnavailable("RabbitMQ does not answer.")
        if waiting := max(host.messages for host in hosts):
            raise InvalidRequest(f"{waiting} messages wait in RabbitMQ. Run analytics-service until all are counted.")
    if inspect(settings.spool_dir).epochs:
        advice = "Stop the service. If it is not running, run `urlshortener doctor`."
        raise InvalidRequest(f"{settings.spool_dir} has events that are not counted. {advice}")


async def _archive_closed_days(analytics: AnalyticsRepository, database: Database) -> None:
    """Move the records of closed days to the links database. Only open days are then copied between the stores."""
    await analytics.clean_up(utc_now())
    await analytics.move_closed_days(backends.open_day_archive(database).save)


async def _copy_counts(
    source: AnalyticsRepository, target: AnalyticsRepository, sums: Sequence[str], progress: Progress
) -> None:
    await target.load(await source.export(sums))
    offset = 0
    while codes := await _codes(source, offset):
        await target.load(await source.export(codes))
        offset += len(codes)
        progress("links with clicks", offset)


async def _compare_counts(source: AnalyticsRepository, target: AnalyticsRepository, sums: Sequence[str]) -> int:
    """Return the number of links with clicks. Raise InvalidRequest if a count differs."""
    codes = sums
    offset = 0
    while codes:
        expected, found = await source.export(codes), await target.export(codes)
        if sorted(expected, key=lambda link: link.code) != sorted(found, key=lambda link: link.code):
            raise InvalidRequest("The counts have changed during the move. Stop all services, and try again.")
        codes = await _codes(source, offset)
        offset += len(codes)
    if (await target.top(1, 0)).total != offset:
        raise InvalidRequest("The counts have changed during the move. Stop all services, and try again.")
    return offset


async def _codes(analytics: AnalyticsRepository, offset: int) -> Sequence[str]:
    page = await analytics.top(_LINKS_AT_ONCE, offset)
    if len(page.items) < min(_LINKS_AT_ONCE, page.total - offset):
        raise InvalidRequest("Redis has evicted the counts of some links. Restore them from a backup, and try again.")
    return [link.code for link in page.items]


def find_different_secrets(source: Settings, target: Settings) -> Mapping[str, str]:
    """Return the name of each secret that differs between source and target, with the effect of the difference."""
    effects = {
        "VISITOR_SECRET": "visitors who return today are counted again",
        "ADMIN_TOKEN": "programs that use the first API key are rejected",
    }
    return {name: effect for name, effect in effects.items() if _secret(source, name) != _secret(target, name)}


def _secret(settings: Settings, name: str) -> str:
    """Return a secret from the settings, or from the file that `run` has created."""
    path: Path = settings.data_dir / name.lower().replace("_", "-")
    return getattr(settings, name.lower()) or (path.read_text().strip() if path.exists() else "")


async def warn_about_unused_links(settings: Settings, links: LinkRepository) -> None:
    """Log an error if a service starts without links, while DATA_DIR has a SQLite file with links."""
    if path := await find_unused_links(settings, links):
        LOG.error("links_not_used", extra={"path": str(path), "hint": UNUSED_LINKS_ADVICE})


async def find_unused_links(settings: Settings, links: LinkRepository) -> Path | None:
    """Return the SQLite file in DATA_DIR if it has links, while the database in LINKS_URL has none."""
    path = settings.data_dir / "links.db"
    if settings.links_url.scheme == "sqlite" or not path.exists():
        return None
    from urlshortener.database.sqlite import SqliteDatabase  # noqa: PLC0415 (only needed in this rare case)

    with contextlib.suppress(Unavailable):
        if (await links.page(1)).links:
            return None
        unused = SqliteDatabase(path, is_shared=True)
        try:
            return None if await is_empty(unused) else path.absolute()
        finally:
            await unused.close()
    return None
