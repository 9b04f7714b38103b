"""The analytics API returns counts by hour or by day."""

from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.web.api import no_database, problem
from tests.web.conftest import Clock, access_event, client_for, open_analytics
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.server.readiness import Readiness


async def series(client: httpx.AsyncClient, **parameters: Any) -> list[tuple[str, int]]:
    answer = await client.get("/api/v1/analytics/cat/series", params=parameters)
    assert answer.status_code == 200, answer.text
    assert answer.json()["interval"] == parameters.get("interval", "hour")
    return [(item["at"], item["count"]) for item in answer.json()["items"]]


async def test_a_series_covers_the_last_24_hours_by_default(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", number, clock.at - timedelta(hours=number)) for number in (1, 2, 30)])
    items = await series(analytics)
    assert (items[0][0], items[-1][0]) == ("2026-11-22T10:00:00Z", "2026-11-23T10:00:00Z")
    assert [at for at, count in items if count] == ["2026-11-23T08:00:00Z", "2026-11-23T09:00:00Z"]
    days = await series(analytics, interval="day")
    assert len(days) == 31 and sum(count for _, count in days) == 3


async def test_days_begin_at_midnight_of_the_time_zone(analytics: httpx.AsyncClient, stats: SqliteAnalytics) -> None:
    at = datetime(2026, 11, 20, 18, 15, tzinfo=UTC)
    await stats.record([access_event("cat", 1, at - timedelta(seconds=1)), access_event("cat", 2, at)])
    asked = {"interval": "day", "start": "2026-11-20", "end": "2026-11-22", "timezone": "Asia/Kathmandu"}
    assert await series(analytics, **asked) == [("2026-11-19T18:15:00Z", 1), ("2026-11-20T18:15:00Z", 1)]


async def test_an_unescaped_plus_in_a_time_zone_offset_is_accepted(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics
) -> None:
    await stats.record([access_event("cat", 1, datetime(2026, 11, 20, 1, tzinfo=UTC))])
    query = "start=2026-11-20T05:45:00+05:45&end=2026-11-20T07:45:00+05:45"
    answer = await analytics.get(f"/api/v1/analytics/cat/series?{query}")
    assert [item["count"] for item in answer.json()["items"]] == [0, 1]


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("interval=week", "interval"),
        ("start=yesterday", "start"),
        ("start=2026-11-20T00:00:00", "start"),
        ("start=2026-02-30", "start"),
        ("start=0001-01-01", "start"),
        ("end=0001-01-01T00:00:00Z", "end"),
        ("end=9999-12-31T23:59:59-14:00", "end"),
        ("start=9999-12-31&end=9999-12-31T23:59:59Z&interval=day", "start"),
        ("start=2026-11-21&end=2026-11-20", "end"),
        ("start=2025-01-01", "start"),
        ("start=2026-01-01&interval=hour", "start"),
        ("timezone=Mars", "timezone"),
        ("timezone=../etc/passwd", "timezone"),
        ("timezone=%00", "timezone"),
        ("start=%00", "start"),
    ],
)
async def test_an_invalid_series_parameter_gets_a_422(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, query: str, field: str
) -> None:
    await stats.record([access_event("cat", 1, clock.at)])
    assert problem(await analytics.get(f"/api/v1/analytics/cat/series?{query}")) == (422, "INVALID_PARAMETER", field)


async def test_a_series_can_be_filtered_by_country(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    for n, address in enumerate(("84.200.1.0", "84.200.1.0", "127.0.0.0")):
        await stats.record([access_event("cat", n, clock.at - timedelta(days=n), ip_address=address)])
    query = {"interval": "day", "country": "DE", "start": "2026-11-21", "previous": "true"}
    series = (await analytics.get("/api/v1/analytics/cat/series", params=query)).json()
    assert [(item["count"], item["previous"]) for item in series["items"]] == [(0, 0), (1, 0), (1, 0)]
    for wrong in ({"interval": "hour"}, {"source": "X"}, {"start": "2026-08-31"}):
        answer = await analytics.get("/api/v1/analytics/cat/series", params={**query, **wrong})
        assert problem(answer)[0] == 422


@pytest.mark.parametrize(
    ("start", "has_previous"), [("2026-10-13", True), ("2026-10-12", False), ("2026-09-02", False)]
)
async def test_a_filtered_series_has_a_previous_period_only_if_all_its_days_are_kept(
    analytics: httpx.AsyncClient, start: str, has_previous: bool
) -> None:
    query = {"interval": "day", "country": "DE", "start": start, "previous": "true"}
    answer = await analytics.get("/api/v1/analytics/summary/series", params=query)
    assert {"previous" in item for item in answer.json()["items"]} == {has_previous}


@pytest.mark.parametrize(("zone", "offset"), [("America/New_York", "-05:00"), ("Asia/Tokyo", "+09:00")])
async def test_a_filtered_series_covers_the_days_in_the_time_zone_of_the_service(
    stats: SqliteAnalytics, archive: DayArchive, clock: Clock, readiness: Readiness, zone: str, offset: str
) -> None:
    analytics = open_analytics(stats, archive, no_database, clock)
    analytics.service.calendar.zone = ZoneInfo(zone)
    async with client_for(analytics.app(readiness)) as client:
        for time in ("", f"T00:00:00{offset}"):
            query = {"interval": "day", "country": "DE", "start": f"2026-11-20{time}", "end": f"2026-11-21{time}"}
            (item,) = (await client.get("/api/v1/analytics/summary/series", params=query)).json()["items"]
            assert datetime.fromisoformat(item["at"]) == datetime(2026, 11, 20, tzinfo=ZoneInfo(zone))


async def test_a_daily_series_includes_the_day_on_which_the_period_ends(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", 1, clock.at, ip_address="84.200.1.0")])
    query = {"interval": "day", "start": "2026-11-23T06:00:00Z", "end": "2026-11-23T12:00:00Z"}
    for value in ({}, {"country": "DE"}):
        series = (await analytics.get("/api/v1/analytics/cat/series", params={**query, **value})).json()
        assert [item["count"] for item in series["items"]] == [1]


@pytest.mark.parametrize("value", ["", "&country=DE"])
@pytest.mark.parametrize(
    "times",
    [
        "start=0001-01-01T00:00:00Z&timezone=America/New_York",
        "end=9999-12-31T23:59:00Z&timezone=Asia/Tokyo",
        "start=9999-12-31T20:00:00Z&end=9999-12-31T22:00:00Z",
        "start=0001-01-01&end=9999-12-31",
        "source=",
    ],
)
async def test_a_daily_series_rejects_impossible_periods_and_empty_filters(
    analytics: httpx.AsyncClient, times: str, value: str
) -> None:
    answer = await analytics.get(f"/api/v1/analytics/summary/series?interval=day&{times}{value}")
    assert problem(answer)[0] == 422


async def test_a_series_can_include_the_previous_period(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", n, clock.at - timedelta(hours=n)) for n in range(4)])
    query = {"start": "2026-11-23T09:00:00Z", "previous": "true"}
    series = (await analytics.get("/api/v1/analytics/cat/series", params=query)).json()
    assert [(item["count"], item["previous"]) for item in series["items"]] == [(1, 1), (1, 1)]


@pytest.mark.parametrize("subject", ["cat", "summary"])
@pytest.mark.parametrize(("query", "expected"), [({}, (2, 3)), ({"bots": "false"}, (1, 1))])
async def test_a_series_can_leave_out_bots(
    analytics: httpx.AsyncClient,
    stats: SqliteAnalytics,
    clock: Clock,
    *,
    subject: str,
    query: dict[str, str],
    expected: tuple[int, int],
) -> None:
    today, yesterday = clock.at - timedelta(hours=1), clock.at - timedelta(days=1)
    by_people = [access_event("cat", n, at) for n, at in enumerate((today, yesterday))]
    by_bots = [access_event("cat", n, at, user_agent="curl/8") for n, at in enumerate((today, yesterday, yesterday), 2)]
    await stats.record([*by_people, *by_bots])
    query = {**query, "interval": "day", "start": "2026-11-23", "previous": "true"}
    [item] = (await analytics.get(f"/api/v1/analytics/{subject}/series", params=query)).json()["items"]
    assert (item["count"], item["previous"]) == expected
