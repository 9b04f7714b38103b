"""Background jobs of the analytics service.

They copy totals and move closed days to the links database, add up the clicks for tags, delete expired data, reload
locations and report missing events.
"""

import asyncio
import contextlib
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import date, datetime, timedelta

from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive, Retention
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.link_groups import LinkGroups
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.repository import AnalyticsRepository, Gap
from urlshortener.errors import StoreUnavailable, Unavailable
from urlshortener.telemetry import COUNTS_MISSING, LOG

_CLEAN_UP_SECONDS = 300.0
_ARCHIVE_SECONDS = 3600.0
_FIRST_SUM_SECONDS = 30.0  # right after the start, filling the link cache is more urgent
_SUM_SECONDS = 3600.0
_RETRY_SUM_SECONDS = 60.0  # without the sums, the page of a large tag takes up to a second
_PAUSE_BETWEEN_TAGS_SECONDS = 0.05
_SAVE_SECONDS = 60.0
_MAX_LAST_SAVE_SECONDS = 1.0  # at shutdown
_LINKS_PER_STEP = 500  # a step of this size blocks other tasks for a few milliseconds
_STEPS_PER_RUN = 20
_PURGE_SECONDS = 60.0
_LATE_EVENTS = timedelta(days=10)  # how long events of a purged link may arrive; spools send events for 7 days
_RELOAD_SECONDS = 60.0
_REPORT_SECONDS = 15.0
_MAX_LABELLED_GAPS = 50  # the metric shows the latest gaps separately, and the sum of all older gaps as "others"

_MissingByHour = Mapping[tuple[str, str], int]  # (host, hour) -> number of events


async def clean_up_regularly(repository: AnalyticsRepository, now: Callable[[], datetime]) -> None:
    """Regularly delete data that is no longer needed, until cancelled."""
    while True:
        try:
            await repository.clean_up(now())
        except StoreUnavailable:
            LOG.info("tidy_postponed")
        await asyncio.sleep(_CLEAN_UP_SECONDS)


async def archive_days_regularly(repository: AnalyticsRepository, archive: DayArchive, calendar: Calendar) -> None:
    """Every hour, move the records of closed days to the archive, and delete expired records, until cancelled.

    A day is closed when it can no longer receive events. Several replicas may do this at the same time.
    """
    while True:
        try:
            calendar.merged_until = await archive.merged_until()
            await archive_days(repository, archive, calendar.today, calendar.retention)
        except Unavailable:
            LOG.info("tidy_postponed")
        await asyncio.sleep(_ARCHIVE_SECONDS)


async def archive_days(repository: AnalyticsRepository, archive: DayArchive, today: date, retention: Retention) -> None:
    """Move closed days to the archive, and clean it up. SQLite keeps a day until a part of its record expires."""
    oldest = day_number(today - min(retention.days, retention.quarter_hours))
    # Move records a day early. If an interrupted move were repeated after the merge, they would be counted twice.
    await repository.move_closed_days(archive.save, may_keep_from=oldest + 1)
    await archive.clean_up(today, retention)


async def store_tag_sums_regularly(groups: LinkGroups, calendar: Calendar) -> None:
    """Every hour, update the stored sums of the tags with many links, until cancelled."""
    await asyncio.sleep(_FIRST_SUM_SECONDS)
    while True:
        try:
            await store_tag_sums(groups, calendar)
        except Unavailable:
            LOG.info("tag_sums_postponed")
            await asyncio.sleep(_RETRY_SUM_SECONDS)
        else:
            await asyncio.sleep(_SUM_SECONDS)


async def store_tag_sums(groups: LinkGroups, calendar: Calendar) -> None:
    """Update the stored sums. If this fails for one tag, continue with the next one."""
    started, tags = time.monotonic(), await groups.choose_stored_tags()
    for tag in tags:
        try:
            await groups.store(tag, day_number(calendar.first_single_day), day_number(calendar.today))
        except Unavailable:
            LOG.info("tag_sums_postponed")
        await asyncio.sleep(_PAUSE_BETWEEN_TAGS_SECONDS)
    if tags:
        LOG.info("tag_sums_updated", extra={"tags": len(tags), "seconds": round(time.monotonic() - started, 1)})


async def save_clicks_regularly(
    repository: AnalyticsRepository, link_clicks: LinkClicks, counted_codes: set[str]
) -> None:
    """Every minute, copy the totals of recently followed links to the links database, until cancelled.

    `counted_codes` contains the codes of these links. A code is removed from the set when its totals are saved.
    When cancelled, it tries for one more second to save the remaining ones.

    A process may be killed before it has saved its totals. So each run also checks another 10,000 links, sorted by
    their access counts. After the last link, it starts over. Several replicas may do this at the same time.
    """
    offset = 0
    try:
        while True:
            try:
                await _save_counted(repository, link_clicks, counted_codes)
                offset = await _save_next(repository, link_clicks, offset)
            except Unavailable:
                LOG.warning("clicks_not_saved")
            await asyncio.sleep(_SAVE_SECONDS)
    finally:
        try:
            with contextlib.suppress(TimeoutError, Unavailable):
                async with asyncio.timeout(_MAX_LAST_SAVE_SECONDS):
                    await _save_counted(repository, link_clicks, counted_codes)
        finally:  # in a cancelled task, Python 3.11.2 raises CancelledError instead of TimeoutError
            if counted_codes:
                LOG.warning("clicks_not_saved", extra={"links": len(counted_codes)})


async def _save_counted(repository: AnalyticsRepository, link_clicks: LinkClicks, counted_codes: set[str]) -> None:
    codes = list(counted_codes)
    for start in range(0, len(codes), _LINKS_PER_STEP):
        step = codes[start : start + _LINKS_PER_STEP]
        counted_codes.difference_update(step)  # before saving: a click that is counted meanwhile adds its code again
        try:
            await link_clicks.save(await repository.get_many(step))
        except (Unavailable, asyncio.CancelledError):
            counted_codes.update(step)
            raise


async def _save_next(repository: AnalyticsRepository, link_clicks: LinkClicks, offset: int) -> int:
    """Save the totals of the next links, from this offset on. Return the offset for the next run.

    Links are ordered by their accesses. If a link moves up between two runs, this function may skip it. But a link
    moves up only if it is followed, and its code is then in `counted_codes`.
    """
    for _ in range(_STEPS_PER_RUN):
        page = await repository.top(_LINKS_PER_STEP, offset)
        await link_clicks.save(page.items)
        offset += _LINKS_PER_STEP
        if offset >= page.total:
            return 0
    return offset


async def delete_purged_clicks_regularly(
    find_purged: Callable[[datetime], Awaitable[Sequence[str]]],
    stores: tuple[AnalyticsRepository, DayArchive, LinkClicks],
    now: Callable[[], datetime],
) -> None:
    """Every minute, delete the clicks of purged links from all stores, until cancelled.

    `find_purged` returns the codes of the links that were purged since a time. Their clicks are deleted repeatedly for
    10 days, because events may arrive late, and another replica may be copying clicks from one store to the next.
    """
    while True:
        try:
            codes = await find_purged(now() - _LATE_EVENTS)
            for start in range(0, len(codes), _LINKS_PER_STEP):
                for store in stores:
                    await store.delete(codes[start : start + _LINKS_PER_STEP])
        except Unavailable:
            LOG.info("tidy_postponed")
        await asyncio.sleep(_PURGE_SECONDS)


async def reload_locations_regularly(locations: Locations) -> None:
    """Reload the location database when its file changes, until cancelled."""
    while True:
        await asyncio.to_thread(locations.reload)
        await asyncio.sleep(_RELOAD_SECONDS)


async def report_gaps_regularly(repository: AnalyticsRepository) -> None:
    """Publish the number of missing events as a metric every few seconds, until cancelled.

    Every replica reports the same numbers. While the store is unavailable, the metric keeps its last values.
    """
    reported: _MissingByHour = {}
    while True:
        with contextlib.suppress(StoreUnavailable):
            missing = _missing_by_hour(await repository.find_gaps())
            _update_metric(missing)
            if missing != reported:
                hours = [f"{host} {hour}: {count}" for (host, hour), count in missing.items()]
                LOG.warning("counts_missing", extra={"missing": sum(missing.values()), "hours": hours})
            reported = missing
        await asyncio.sleep(_REPORT_SECONDS)


def _missing_by_hour(gaps: Sequence[Gap]) -> _MissingByHour:
    """Sum the missing events by shortener and hour. All except the latest gaps are summed as "others"."""
    missing: Counter[tuple[str, str]] = Counter()
    for position, gap in enumerate(sorted(gaps, key=lambda gap: gap.hour, reverse=True)):
        labels = (gap.host, f"{gap.hour:%Y-%m-%dT%H}") if position < _MAX_LABELLED_GAPS else ("others", "others")
        missing[labels] += gap.missing
    return dict(missing)


def _update_metric(missing: _MissingByHour) -> None:
    COUNTS_MISSING.clear()
    for (host, hour), count in missing.items():
        COUNTS_MISSING.labels(host, hour).set(count)
