"""Creates the services and background tasks of a process, and starts and stops them in the right order."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.history import AccountHistory
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics import maintenance
from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.consumer import AccessConsumer
from urlshortener.analytics.day_archive import DayArchive, Retention
from urlshortener.analytics.day_record import ALL_LINKS
from urlshortener.analytics.delayed_clicks import DelayedClicks
from urlshortener.analytics.explanation import CountExplainer, count_waiting
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.link_groups import LinkGroups
from urlshortener.analytics.link_spaces import LinkSpaces
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.service import AnalyticsService
from urlshortener.analytics.tag_sums import TagSums
from urlshortener.backoff import Backoff
from urlshortener.blocklist.store import BlockedDomainStore
from urlshortener.bootstrap import backends
from urlshortener.bootstrap.move import warn_about_unused_links
from urlshortener.branding.store import BrandStore
from urlshortener.clock import utc_now
from urlshortener.errors import Unavailable
from urlshortener.events.event_source import EventSource
from urlshortener.events.spool.spool import Spool
from urlshortener.links import codes, idempotency_keys
from urlshortener.links.repository import LinkRepository
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.service import LinkService
from urlshortener.links.tagged_links import TaggedLinks
from urlshortener.server.loop_delay import measure_loop_delay
from urlshortener.server.readiness import Readiness
from urlshortener.settings import Settings
from urlshortener.telemetry import LOG

# The cache is small, because analytics-service looks up few links. It mainly checks whether a code without counts has a
# link (the count is 0) or not (404).
_ANALYTICS_CACHE_BYTES = 16 * 1024 * 1024
_FIRST_DELAY_SECONDS = 0.1
_MAX_DELAY_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Stores:
    """The stores that a process uses."""

    links: LinkRepository
    people: People
    sessions: Sessions
    api_keys: ApiKeys
    account_history: AccountHistory
    brands: BrandStore
    blocked_domains: BlockedDomainStore
    spool: Spool | None  # None if the process serves no redirects
    analytics: AnalyticsRepository | None  # None if the process counts no accesses
    day_archive: DayArchive
    link_clicks: LinkClicks
    link_spaces: LinkSpaces
    tag_sums: TagSums
    delayed_clicks: DelayedClicks


def open_stores(command: str, settings: Settings) -> Stores:
    """Create the stores that the command needs. They connect on first use."""
    database = backends.open_database(settings)
    return Stores(
        links=backends.open_links(settings, database),
        people=backends.open_people(database),
        sessions=backends.open_sessions(settings, database),
        api_keys=backends.open_api_keys(database),
        account_history=backends.open_account_history(database),
        brands=backends.open_brands(settings, database),
        blocked_domains=backends.open_blocked_domains(settings, database),
        spool=None if command == "analytics" else backends.open_spool(settings),
        analytics=None if command == "shortener" else backends.open_analytics(settings),
        day_archive=backends.open_day_archive(database),
        link_clicks=backends.open_link_clicks(database),
        link_spaces=backends.open_link_spaces(database),
        tag_sums=backends.open_tag_sums(database),
        delayed_clicks=backends.open_delayed_clicks(database),
    )


class Services:
    """All services and background tasks of a process.

    The stores determine whether the process publishes or counts events.
    """

    def __init__(self, stores: Stores, settings: Settings, readiness: Readiness) -> None:
        self._stores = stores
        self._settings = settings
        self._background: dict[str, Callable[[], Any]] = {
            "loop delay": measure_loop_delay,
            "api keys": stores.api_keys.last_uses.save_regularly,
            "revoked keys": stores.api_keys.forget_revoked_regularly,
            "sessions": stores.sessions.last_uses.save_regularly,
            "brand": stores.brands.reload_regularly,
            "file of blocked domains": stores.blocked_domains.current.reload_regularly,
        }
        self.resolver = _resolver(stores, settings)
        self.links = LinkService(
            stores.links,
            self.resolver,
            random_code=partial(codes.random_code, settings.code_length),
            allowed_schemes=settings.allowed_schemes,
            blocked_domains=stores.blocked_domains.current,
        )
        self.analytics: AnalyticsService | None = None
        self.explainer: CountExplainer | None = None
        self.locations = Locations(settings.geo_database if stores.analytics is not None else None)
        readiness.checks["links"] = lambda: _state(self.resolver.is_listening)
        if stores.spool is not None:
            self._background["expired keys"] = lambda: idempotency_keys.remove_expired_keys(stores.links, utc_now)
        if stores.spool is not None and settings.events_url.scheme == "amqp":
            spool = stores.spool
            publisher = backends.open_publisher(settings, spool)
            readiness.checks["broker"] = lambda: _state(publisher.is_connected)
            self._background["publisher"] = publisher.run
            self._background["delayed clicks"] = lambda: stores.delayed_clicks.report_regularly(
                spool.epoch, lambda: spool.delayed
            )
        if stores.analytics is not None:
            analytics, source = stores.analytics, backends.open_source(settings, stores.spool)
            locations, zone, archive = self.locations, settings.timezone, stores.day_archive
            calendar = Calendar(utc_now, _retention(settings), zone)
            index = TaggedLinks(stores.links)
            groups = LinkGroups(analytics, archive, index, stores.tag_sums, time.monotonic, calendar=calendar)
            self.analytics = AnalyticsService(
                analytics, archive, self.resolver.resolve_exactly, stores.link_spaces, groups, calendar=calendar
            )
            reader = AccessReader(locations, zone, stores.link_spaces.of_events)
            consumer = AccessConsumer(source, analytics, reader, utc_now)
            readiness.checks["events"] = lambda: _state(source.is_connected)
            readiness.checks["stats"] = lambda: _state(consumer.is_store_available)
            self.explainer = self._explainer(analytics, source, readiness)
            self._background |= {
                "counting": consumer.run,
                "spaces": stores.link_spaces.check_regularly,
                "locations": lambda: maintenance.reload_locations_regularly(locations),
                "archive": lambda: maintenance.archive_days_regularly(analytics, archive, calendar),
                "tag sums": lambda: maintenance.store_tag_sums_regularly(groups, calendar),
                "link clicks": lambda: maintenance.save_clicks_regularly(
                    analytics, stores.link_clicks, consumer.counted_codes
                ),
                "purged links": lambda: maintenance.delete_purged_clicks_regularly(
                    stores.links.find_purged, (analytics, archive, stores.link_clicks), utc_now
                ),
                "tidy": lambda: maintenance.clean_up_regularly(analytics, utc_now),
                "reconcile": lambda: maintenance.report_gaps_regularly(analytics),
            }

    def _explainer(self, analytics: AnalyticsRepository, source: EventSource, readiness: Readiness) -> CountExplainer:
        spool = self._stores.spool

        async def waiting() -> int | None:
            if spool is not None and "publisher" not in self._background:
                return spool.unsent
            try:
                delayed = await self._stores.delayed_clicks.total()
            except Unavailable:
                delayed = self._stores.link_spaces.waiting_events
            if not delayed and not source.is_connected:
                return None
            return max(delayed, await count_waiting(analytics))  # the same clicks may be included in both

        assert self.analytics is not None
        return CountExplainer(
            self.analytics,
            analytics,
            self.resolver.resolve_exactly,
            waiting=waiting,
            stores=readiness.dependencies,
            now=utc_now,
        )

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[Sequence[asyncio.Task[Any]]]:
        """Start the background tasks as soon as every store is available, and yield the tasks.

        On exit, wait until all events in the spool are sent, and then stop everything in reverse order.
        """
        stores = self._stores
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(stores.links.close)
            await self.resolver.start()
            stack.push_async_callback(self.resolver.stop)
            stack.push_async_callback(self.links.stop)
            await _wait_for("links", stores.blocked_domains.reload)
            # Start this before waiting for the analytics store, because links can be created without it.
            reloading = asyncio.create_task(stores.blocked_domains.reload_regularly(), name="blocked domains")
            stack.push_async_callback(_cancel, [reloading])
            await warn_about_unused_links(self._settings, stores.links)
            if stores.analytics is not None:
                stack.push_async_callback(stores.analytics.close)
                # Test with a read: a full Redis refuses writes until the background tasks have freed memory.
                await _wait_for("stats", partial(stores.analytics.get, ALL_LINKS))
            tasks = [asyncio.create_task(run(), name=name) for name, run in self._background.items()]
            if stores.spool is not None:
                stack.callback(stores.spool.close)
            stack.push_async_callback(_cancel, tasks)
            yield [reloading, *tasks]
            if stores.spool is not None:
                await _flush(stores.spool)


def _resolver(stores: Stores, settings: Settings) -> LinkResolver:
    if stores.spool is None:  # the process serves no redirects
        return LinkResolver(
            stores.links, cache_max_bytes=_ANALYTICS_CACHE_BYTES, warm_links=0, stale_max=settings.stale_max
        )
    return LinkResolver(
        stores.links,
        cache_max_bytes=settings.cache_max_bytes,
        warm_links=settings.cache_warm_links,
        stale_max=settings.stale_max,
    )


def _retention(settings: Settings) -> Retention:
    return Retention(
        quarter_hours=settings.series_retention,
        days=settings.daily_breakdown_retention,
        months=settings.monthly_breakdown_retention,
    )


async def _wait_for(name: str, ping: Callable[[], Awaitable[object]]) -> None:
    """Wait until a store is available."""
    backoff = Backoff(_FIRST_DELAY_SECONDS, _MAX_DELAY_SECONDS)
    while True:
        try:
            await ping()
        except Unavailable as error:
            LOG.warning("waiting", extra={"back_end": name, "detail": error.detail})
            await asyncio.sleep(backoff.next_seconds())
        else:
            return


async def _flush(spool: Spool) -> None:
    """Wait until all events are sent. If the shutdown times out first, the remaining events stay on disk."""
    spool.end_epoch()
    while spool.unsent:  # noqa: ASYNC110 (this only runs at shutdown, where polling is good enough)
        await asyncio.sleep(0.02)


async def _cancel(tasks: Sequence[asyncio.Task[Any]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def _state(is_ok: bool) -> str:
    return "ok" if is_ok else "unavailable"
