"""The sums of the clicks on many links, with real SQLite files."""

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch
from uuid import uuid4

import pytest

from tests.analytics.accesses import access
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.link_groups import Detail, LinkGroup, LinkGroups
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database import sqlite

NOW = datetime(2026, 11, 23, 10, tzinfo=UTC)
TODAY = day_number(NOW)
DAYS = range(TODAY - 5, TODAY + 2)
DAY = timedelta(days=1)
PETS = LinkGroup(("cat", "dog"))


class Counts:
    """An analytics store, an archive, and their clock."""

    def __init__(self, path: Path, archive: DayArchive) -> None:
        self.now = NOW
        self.archive = archive
        self.stats = SqliteAnalytics(path, retention=400 * DAY, clock=lambda: self.now)
        self.groups = LinkGroups(self.stats, archive, self._seconds)

    def _seconds(self) -> float:
        return self.now.timestamp()

    async def follow(self, *codes: str, at: datetime = NOW) -> None:
        await self.stats.record([access(str(uuid4()), code, at) for code in codes])

    async def clicks_on_pets(self) -> dict[int, int]:
        days = await self.groups.days(PETS, DAYS, day_number(self.now), Detail.VALUES)
        return {day: record["8c"] for day, record in days.items() if record.get("8c")}


@pytest.fixture
async def counts(tmp_path: Path) -> AsyncIterator[Counts]:
    await sqlite.migrate(tmp_path / "links.db")
    database = sqlite.SqliteDatabase(tmp_path / "links.db")
    counts = Counts(tmp_path / "stats.db", DayArchive(database))
    yield counts
    await counts.stats.close()
    await database.close()


@pytest.mark.parametrize("is_archived", [False, True])
async def test_sums_are_the_same_before_and_after_days_are_archived(counts: Counts, is_archived: bool) -> None:
    await counts.follow("cat", "dog", "dog", "fox")
    if is_archived:
        counts.now += 20 * DAY
        await counts.stats.clean_up(counts.now)
        await counts.stats.move_closed_days(counts.archive.save)
    days, today = range(TODAY - 1, TODAY + 1), day_number(counts.now)
    totals = await counts.groups.days(PETS, days, today, Detail.TOTALS)
    assert totals == {TODAY - 1: {"8c": 0, "8b": 0}, TODAY: {"8c": 3, "8b": 0}}
    record = (await counts.groups.days(PETS, days, today, Detail.QUARTER_HOURS))[TODAY]
    assert (record["8c"], record["7dog"], record["940"]) == (3, 2, 3)


async def test_new_and_late_clicks_appear_after_two_seconds(counts: Counts) -> None:
    await counts.follow("cat")
    assert await counts.clicks_on_pets() == {TODAY: 1}
    await counts.follow("dog")
    await counts.follow("dog", at=NOW - 3 * DAY)
    assert await counts.clicks_on_pets() == {TODAY: 1}
    counts.now += timedelta(seconds=2)
    assert await counts.clicks_on_pets() == {TODAY - 3: 1, TODAY: 2}


async def test_only_days_with_new_clicks_are_read_again(counts: Counts) -> None:
    await counts.follow("cat", at=NOW - DAY)
    await counts.clicks_on_pets()
    await counts.follow("cat")
    counts.now += timedelta(hours=1)
    with patch.object(counts.stats, "records_by_day", wraps=counts.stats.records_by_day) as read:
        assert await counts.clicks_on_pets() == {TODAY - 1: 1, TODAY: 1}
    read.assert_called_once_with(PETS.codes, TODAY, TODAY)


async def test_a_day_that_was_closed_between_two_views_has_all_its_clicks(counts: Counts) -> None:
    await counts.follow("cat")
    assert await counts.clicks_on_pets() == {TODAY: 1}
    counts.now += DAY
    await counts.follow("cat")
    await counts.follow("dog", at=counts.now)
    counts.now += 20 * DAY
    assert await counts.clicks_on_pets() == {TODAY: 2, TODAY + 1: 1}
