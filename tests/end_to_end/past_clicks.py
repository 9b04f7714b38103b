"""Adds clicks on earlier days to the data of `urlshortener run`."""

import asyncio
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby
from pathlib import Path

from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.bootstrap.backends import open_database, open_link_clicks
from urlshortener.events.event import AccessEvent
from urlshortener.settings import Settings


def replace_clicks(folder: Path, events: Iterable[AccessEvent], locations: Locations) -> None:
    """Replace all counts in a data folder with those of these events. The service must be stopped."""
    with ThreadPoolExecutor() as threads:  # Playwright may be running an event loop in this thread
        threads.submit(asyncio.run, _replace_clicks(folder, events, locations)).result()


async def _replace_clicks(folder: Path, events: Iterable[AccessEvent], locations: Locations) -> None:
    settings, reader = Settings.read({"DATA_DIR": str(folder)}), AccessReader(locations)
    in_order = sorted(events, key=lambda event: event.at)
    # A store ignores the sources and times of late clicks. So use a new one, whose clock follows the events.
    (folder / "stats.db").unlink()
    now = in_order[0].at
    analytics = SqliteAnalytics(folder / "stats.db", retention=settings.series_retention, clock=lambda: now)
    for _, group in groupby(in_order, lambda event: event.at.date()):
        of_day = list(group)
        now = of_day[-1].at
        await analytics.record([reader.read(event) for event in of_day])
    database = open_database(settings)
    await open_link_clicks(database).save(await analytics.get_many(sorted({event.code for event in in_order})))
    await analytics.close()
    await database.close()
