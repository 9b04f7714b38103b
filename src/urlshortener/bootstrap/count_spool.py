"""Counts the events that are left in a spool, while no service is running."""

import asyncio
from contextlib import suppress

from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.consumer import AccessConsumer
from urlshortener.analytics.locations import Locations
from urlshortener.bootstrap import backends
from urlshortener.clock import utc_now
from urlshortener.errors import StoreUnavailable
from urlshortener.settings import Settings

_MAX_SECONDS = 600.0


async def count_spool(settings: Settings) -> None:
    """Count the events in SPOOL_DIR, and store the counts in STATS_URL. Events that are already counted are skipped.

    Raises StoreUnavailable if this takes more than 10 minutes.
    """
    database = backends.open_database(settings, is_shared=True)
    try:
        spaces, find_spaces = backends.open_link_spaces(database), None
        with suppress(StoreUnavailable):  # a backup may have a schema from before API keys and spaces
            find_spaces = spaces.of_events if await spaces.has_other_spaces() else None
        await _count(settings, AccessReader(Locations(settings.geo_database), settings.timezone, find_spaces))
    finally:
        await database.close()


async def _count(settings: Settings, reader: AccessReader) -> None:
    spool = backends.open_spool(settings)
    analytics = backends.open_analytics(settings)
    consumer = AccessConsumer(backends.open_source(settings, spool), analytics, reader, utc_now)
    counting = asyncio.create_task(consumer.run())
    try:
        async with asyncio.timeout(_MAX_SECONDS):
            while spool.unsent:  # noqa: ASYNC110 (polling is good enough here)
                await asyncio.sleep(0.02)
    except TimeoutError:
        raise StoreUnavailable(f"The events in {settings.spool_dir} could not be counted in time.") from None
    finally:
        counting.cancel()
        await asyncio.gather(counting, return_exceptions=True)
        spool.close()
        await analytics.close()
