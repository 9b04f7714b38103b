"""The analytics API groups clicks by a dimension, such as their source."""

import sqlite3
from contextlib import closing
from datetime import date
from pathlib import Path

import httpx
import pytest

from tests.web.conftest import Clock, access_event
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.sqlite.repository import SqliteAnalytics


async def test_clicks_are_broken_down_by_dimension(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    sources = ("https://www.google.com/search", "https://google.de/", "https://news.example/a?token=secret", None)
    await stats.record([access_event("cat", n, clock.at, referer=source) for n, source in enumerate(sources)])
    answer = await analytics.get("/api/v1/analytics/cat/breakdown", params={"by": "source", "end": "2026-11-24"})
    assert answer.json() == {
        "by": "source",
        "start": "2026-10-25",
        "end": "2026-11-24",
        "items": [
            {"value": "Google", "count": 2},
            {"value": "news.example", "count": 1},
            {"value": "direct", "count": 1},
        ],
        "other": 0,
        "total": 4,
        "incomplete_days": [],
    }


@pytest.mark.parametrize(
    "query",
    ["", "by=colour", "by=source&start=2026-11-24&end=2026-11-24", "by=source&end=soon", "by=source&end=0001-01-02"],
)
async def test_an_invalid_breakdown_parameter_gets_a_422(analytics: httpx.AsyncClient, query: str) -> None:
    assert (await analytics.get(f"/api/v1/analytics/cat/breakdown?{query}")).status_code == 422


async def test_only_days_with_clicks_that_have_no_source_are_incomplete(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock, tmp_path: Path
) -> None:
    await stats.record([access_event("cat", 1, clock.at)])
    day = day_number(date(2026, 11, 1))
    await archive.save(day, {"cat": {"8c": 3, "0direct": 2}})  # Redis was almost full
    await archive.save(day + 1, {"cat": {"0direct": 2}})  # the previous version stored the total separately
    with closing(sqlite3.connect(tmp_path / "stats.db")) as file, file:
        file.execute("INSERT INTO quarters VALUES (?, 'cat', ?, 2)", (day + 1, 96 * (day + 1)))
    found = (await analytics.get("/api/v1/analytics/cat/breakdown?by=source")).json()
    assert (found["total"], found["incomplete_days"]) == (6, ["2026-11-01"])
