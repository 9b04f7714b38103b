"""The clicks of purged links are deleted, even if they arrive late."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest

from tests.analytics.accesses import access
from tests.analytics.jobs import running
from tests.analytics.stored_clicks import find, saved, totals
from tests.links.stores import draft, migrated_database
from urlshortener.analytics import maintenance
from urlshortener.analytics.day_archive import DayArchive, Retention
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database.base import Database
from urlshortener.links.sql_repository import SqlLinkRepository

NOW = datetime(2026, 11, 23, 10, tzinfo=UTC)
DAY = timedelta(days=1)


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Database]:
    made = await migrated_database(request.param, request, tmp_path)
    yield made
    await made.close()


@pytest.fixture
async def stats(tmp_path: Path) -> AsyncIterator[SqliteAnalytics]:
    repository = SqliteAnalytics(tmp_path / "stats.db", retention=400 * DAY, clock=lambda: NOW)
    yield repository
    await repository.close()


async def purge(database: Database, code: str, at: datetime) -> None:
    links = SqlLinkRepository(database)
    await links.add_many([draft(code)])
    assert await links.purge(code, at)


async def save_clicks(database: Database, *codes: str) -> None:
    """Store a total, two days and a month for each link in the links database."""
    await LinkClicks(database).save([totals(code, 1) for code in codes])
    archive = DayArchive(database)
    for day in (20_000, 20_100):
        await archive.save(day, {code: {"8c": 1, "948": 1} for code in codes})
    await archive.clean_up(date(2025, 2, 1), Retention(4000 * DAY, days=60 * DAY, months=4000 * DAY))


async def codes_with_clicks(database: Database, *codes: str) -> set[str]:
    archive = DayArchive(database)
    in_archive = {
        code
        for code in codes
        if await find(archive, code, 0, 30_000) or await archive.find_quarter_hours([code], 0, 30_000)
    }
    return in_archive | (await saved(database)).keys()


async def test_clicks_are_deleted_from_all_tables(database: Database) -> None:
    await save_clicks(database, "cat", "dog", "eel")
    assert len(await find(DayArchive(database), "cat", 0, 30_000)) == 2
    for store in (DayArchive(database), LinkClicks(database)):
        await store.delete(["cat", "eel"])
    assert await codes_with_clicks(database, "cat", "dog", "eel") == {"dog"}


async def test_only_recently_purged_links_are_found(database: Database) -> None:
    await SqlLinkRepository(database).add_many([draft("deleted")])
    await SqlLinkRepository(database).delete("deleted", NOW)
    await purge(database, "old", NOW - 2 * DAY)
    await purge(database, "new", NOW)
    assert await SqlLinkRepository(database).find_purged(NOW - DAY) == ["new"]


async def test_clicks_that_arrive_after_the_purge_are_deleted_too(
    database: Database, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "_PURGE_SECONDS", 0.01)
    await stats.record([access("other", "dog", NOW)])
    await save_clicks(database, "dog")
    await purge(database, "cat", NOW - 9 * DAY)
    find_purged = SqlLinkRepository(database).find_purged
    stores = (stats, DayArchive(database), LinkClicks(database))
    async with running(maintenance.delete_purged_clicks_regularly(find_purged, stores, lambda: NOW)):
        for number in range(2):
            await stats.record([access(f"late {number}", "cat", NOW)])
            await save_clicks(database, "cat")
            async with asyncio.timeout(10):
                while await stats.get("cat") or "cat" in await codes_with_clicks(database, "cat"):
                    await asyncio.sleep(0.01)
    assert await stats.get("dog")
    assert await codes_with_clicks(database, "cat", "dog") == {"dog"}
