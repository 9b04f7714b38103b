"""The sums of the clicks on many links, with real SQLite files."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.analytics.accesses import access
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.link_groups import Detail, LinkGroup, LinkGroups
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database import sqlite

NOW = datetime(2026, 11, 23, 10, tzinfo=UTC)
TODAY = day_number(NOW)
PETS = LinkGroup(("cat", "dog"))


async def test_sums_are_the_same_before_and_after_days_are_archived(tmp_path: Path) -> None:
    await sqlite.migrate(tmp_path / "links.db")
    database = sqlite.SqliteDatabase(tmp_path / "links.db")
    archive, now, seconds = DayArchive(database), NOW, 0.0
    stats = SqliteAnalytics(tmp_path / "stats.db", retention=timedelta(days=400), clock=lambda: now)
    groups = LinkGroups(stats, archive, lambda: seconds)

    async def clicks(detail: Detail = Detail.VALUES) -> list[tuple[int, int, int, int]]:
        """Return the clicks, those on `dog`, and those from 10:00 to 10:15, for each day with clicks."""
        days = await groups.days(PETS, range(TODAY - 1, TODAY + 1), day_number(now), detail)
        return [(day, sums["8c"], sums["7dog"], sums.get("940", 0)) for day, sums in days.items() if sums.get("8c")]

    try:
        codes = ["cat", "dog", "dog", "fox"]
        await stats.record([access(f"{n}", code, NOW) for n, code in enumerate(codes)])
        assert await clicks() == [(TODAY, 3, 2, 3)]
        await stats.record([access("late", "dog", NOW)])
        assert await clicks() == [(TODAY, 3, 2, 3)], "the sums are kept for 2 seconds"
        seconds += 3
        assert await clicks() == [(TODAY, 4, 3, 4)]
        now += timedelta(days=20)
        await stats.clean_up(now)
        await stats.move_closed_days(archive.save)
        groups = LinkGroups(stats, archive, lambda: seconds)
        totals = await groups.days(PETS, range(TODAY - 1, TODAY + 1), day_number(now), Detail.TOTALS)
        assert totals == {TODAY - 1: {"8c": 0, "8b": 0}, TODAY: {"8c": 4, "8b": 0}}
        assert await clicks(Detail.QUARTER_HOURS) == [(TODAY, 4, 3, 4)]
    finally:
        await stats.close()
        await database.close()
