"""The analytics API: counts, series, breakdowns, and which parameters are rejected."""

import sqlite3
from collections.abc import Collection
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import RETENTION, Clock, access_event, client_for, open_analytics
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.server.readiness import Readiness


async def no_database(_: str) -> None:
    raise StoreUnavailable("The link database does not answer.")


async def test_counts_are_returned_without_the_links_database(
    stats: SqliteAnalytics, archive: DayArchive, clock: Clock, readiness: Readiness
) -> None:
    at = clock.at - timedelta(minutes=5)
    await stats.record([access_event("cat", number, at, visitor=f"{number % 2:032x}") for number in range(3)])
    app = open_analytics(stats, archive, no_database, clock).app(readiness)
    async with client_for(app) as client:
        answer = await client.get("/api/v1/analytics/cat")
    assert answer.status_code == 200
    shown = answer.json()
    assert (shown["code"], shown["access_count"], shown["visitors"]) == ("cat", 3, 2)
    assert shown["last_accessed_at"] == "2026-11-23T09:55:00.123456Z"
    assert set(shown) == {"code", "access_count", "last_accessed_at", "bots", "visitors"}


async def test_a_link_without_clicks_has_a_count_of_zero(
    analytics: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    await created(shortener, code="cat")
    answer = await analytics.get("/api/v1/analytics/cat")
    expected = {"code": "cat", "access_count": 0, "last_accessed_at": None, "bots": 0, "visitors": 0}
    assert (answer.status_code, answer.json()) == (200, expected)


@pytest.mark.parametrize("path", ["unknown", "%00", "%ff", "x" * 65, "unknown/series", "%00/series"])
async def test_an_unknown_code_gets_a_404(analytics: httpx.AsyncClient, path: str) -> None:
    assert problem(await analytics.get(f"/api/v1/analytics/{path}"))[:2] == (404, "NOT_FOUND")


@pytest.mark.parametrize(
    ("path", "name", "meant"),
    [
        ("/api/v1/analytics", "limt", "limit"),
        ("/api/v1/analytics", "skip", "offset"),
        ("/api/v1/analytics/cat", "interval", "start, end"),
        ("/api/v1/analytics/cat/series", "tz", "timezone"),
        ("/api/v1/analytics/cat/series", "startDate", "start"),
        ("/api/v1/analytics/cat/series", "until", "end"),
        ("/api/v1/analytics/cat/series", "xyz", "interval, start, end, timezone"),
    ],
)
async def test_an_unknown_parameter_is_rejected_with_the_nearest_known_name(
    analytics: httpx.AsyncClient, path: str, name: str, meant: str
) -> None:
    answer = await analytics.get(path, params={name: "5"})
    assert problem(answer) == (422, "INVALID_PARAMETER", name)
    assert f" {meant}" in answer.json()["detail"]


async def test_a_code_without_counts_gets_a_503_while_the_link_database_is_down(
    stats: SqliteAnalytics, archive: DayArchive, clock: Clock, readiness: Readiness
) -> None:
    app = open_analytics(stats, archive, no_database, clock).app(readiness)
    async with client_for(app) as client:
        answer = await client.get("/api/v1/analytics/cat")
    assert problem(answer)[:2] == (503, "STORE_UNAVAILABLE")
    assert answer.headers["retry-after"] == "1"


async def test_a_deleted_link_keeps_its_counts(
    analytics: httpx.AsyncClient, shortener: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await created(shortener, code="cat")
    await stats.record([access_event("cat", 1, clock.at)])
    await shortener.delete("/api/v1/urls/cat")
    assert (await analytics.get("/api/v1/analytics/cat")).json()["access_count"] == 1


async def test_a_purged_link_is_not_found_or_listed(
    analytics: httpx.AsyncClient,
    shortener: httpx.AsyncClient,
    stats: SqliteAnalytics,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("urlshortener.links.resolver.STALE_SECONDS", 10)  # a slow read must not count as an outage
    for number, code in enumerate(("cat", "dog")):
        await created(shortener, code=code)
        await stats.record([access_event(code, number, clock.at)])
    await shortener.delete("/api/v1/urls/cat?purge=true")
    await stats.delete(["cat"])
    assert problem(await analytics.get("/api/v1/analytics/cat"))[0] == 404
    for query in ("", "?start=2026-11-23"):
        page = (await analytics.get(f"/api/v1/analytics{query}")).json()
        assert [item["code"] for item in page["items"]] == ["dog"]


async def test_links_are_listed_by_number_of_clicks(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record(
        [access_event(code, number, clock.at) for number, code in enumerate(["a", "b", "b", "c", "c", "c"])]
    )
    page = (await analytics.get("/api/v1/analytics?limit=2")).json()
    assert [(item["code"], item["access_count"]) for item in page["items"]] == [("c", 3), ("b", 2)]
    assert page["total"] == 3
    rest = (await analytics.get("/api/v1/analytics?limit=2&offset=2")).json()
    assert [item["code"] for item in rest["items"]] == ["a"]


@pytest.mark.parametrize(
    ("query", "field"), [("limit=0", "limit"), ("limit=101", "limit"), ("offset=-1", "offset"), ("offset=x", "offset")]
)
async def test_an_invalid_limit_or_offset_is_rejected(analytics: httpx.AsyncClient, query: str, field: str) -> None:
    assert problem(await analytics.get(f"/api/v1/analytics?{query}")) == (422, "INVALID_PARAMETER", field)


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


async def test_the_error_for_an_empty_period_says_that_its_end_is_not_included(analytics: httpx.AsyncClient) -> None:
    response = await analytics.get("/api/v1/analytics/summary?start=2026-11-22&end=2026-11-22")
    assert response.status_code == 422
    assert "end is not included" in response.json()["detail"]


@pytest.mark.parametrize(
    ("zone", "status"), [("Z", 200), ("%2B00:00", 200), ("-08:00", 422), (".000%2B0900", 422), (",0\u221200:30", 422)]
)
async def test_the_offset_of_a_day_is_not_ignored(analytics: httpx.AsyncClient, zone: str, status: int) -> None:
    for name in ("start", "end"):
        response = await analytics.get(f"/api/v1/analytics/summary?{name}=2026-11-22T00:00:00{zone}")
        assert response.status_code == status
        assert status == 200 or response.json()["detail"] == f"{name} must be a date, such as 2030-01-31."


async def test_counts_of_a_period_include_those_of_the_previous_period(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    days = (0, 0, 1, 2, 3)
    await stats.record([access_event("cat", n, clock.at - timedelta(days=back)) for n, back in enumerate(days)])
    answer = await analytics.get("/api/v1/analytics/cat", params={"start": "2026-11-22"})
    totals = {"access_count": 3, "bots": 0, "visitors": 0}
    previous = {"start": "2026-11-20", "end": "2026-11-22", **totals, "access_count": 2}
    last = "2026-11-23T10:00:00.123456Z"
    expected = {"code": "cat", **totals, "last_accessed_at": last, "start": "2026-11-22", "end": "2026-11-24"}
    assert answer.json() == {**expected, "previous": previous}


async def test_a_period_in_an_old_month_is_extended_to_the_whole_month(
    analytics: httpx.AsyncClient, archive: DayArchive, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", 1, clock.at)])
    for day in (date(2026, 3, 1), date(2026, 3, 31), date(2026, 10, 5)):
        await archive.save(day_number(day), {"cat": {"0Google": 1, "8c": 1}})
    await archive.clean_up(clock.at.date(), RETENTION)
    query = {"start": "2026-03-20", "end": "2026-03-25"}
    found = (await analytics.get("/api/v1/analytics/cat", params=query)).json()
    assert (found["start"], found["end"], found["access_count"]) == ("2026-03-01", "2026-04-01", 2)
    breakdown = await analytics.get("/api/v1/analytics/cat/breakdown", params={"by": "source", "start": "2026-03-20"})
    assert breakdown.json()["items"] == [{"value": "Google", "count": 3}, {"value": "direct", "count": 1}]


async def test_links_are_listed_by_number_of_clicks_within_the_period(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    codes = ["old", "old", "old", "new", "new", "other"]
    at = {"old": clock.at - timedelta(days=4)}
    await stats.record([access_event(code, n, at.get(code, clock.at)) for n, code in enumerate(codes)])
    page = (await analytics.get("/api/v1/analytics?start=2026-11-22")).json()
    assert [(item["code"], item["access_count"]) for item in page["items"]] == [("new", 2), ("other", 1)]
    assert page["total"] == 2


async def test_up_to_100_links_can_be_requested_at_once(
    analytics: httpx.AsyncClient, shortener: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await created(shortener, code="unused")
    await stats.record([access_event("cat", 1, clock.at)])
    page = (await analytics.get("/api/v1/analytics?code=unused&code=unknown&code=cat")).json()
    assert [(item["code"], item["access_count"]) for item in page["items"]] == [("unused", 0), ("cat", 1)]
    many = "&".join(f"code=link{number}" for number in range(101))
    assert problem(await analytics.get(f"/api/v1/analytics?{many}"))[0] == 422


async def test_the_summary_adds_the_clicks_of_all_links(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event(f"link{n}", n, clock.at, ip_address="84.200.1.0") for n in range(3)])
    summary = (await analytics.get("/api/v1/analytics/summary")).json()
    assert (summary["access_count"], summary["end"]) == (3, "2026-11-24")
    series = (await analytics.get("/api/v1/analytics/summary/series")).json()
    assert sum(item["count"] for item in series["items"]) == 3
    countries = (await analytics.get("/api/v1/analytics/summary/breakdown?by=country")).json()
    assert countries["items"] == [{"value": "DE", "count": 3}]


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


async def test_the_previous_period_of_whole_months_is_as_many_whole_months(analytics: httpx.AsyncClient) -> None:
    for start, end, before in (("2026-03-01", "2026-04-01", "2026-02-01"), ("2026-04-01", "2026-07-01", "2026-01-01")):
        found = (await analytics.get("/api/v1/analytics/summary", params={"start": start, "end": end})).json()
        assert (found["start"], found["end"]) == (start, end)
        assert (found["previous"]["start"], found["previous"]["end"]) == (before, start)


async def test_a_page_of_links_is_counted_with_one_archive_query_per_period(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Redirects share the archive's database connections, so a query for each link could delay them."""
    await stats.record([access_event(f"link{n}", n, clock.at) for n in range(50)])
    find, reads = DayArchive.find, []

    async def count_reads(archive: DayArchive, codes: Collection[str], first: int, last: int) -> Any:
        reads.append(len(codes))
        return await find(archive, codes, first, last)

    monkeypatch.setattr(DayArchive, "find", count_reads)
    page = (await analytics.get("/api/v1/analytics?start=2026-11-01&limit=50")).json()
    assert len(page["items"]) == 50
    # The first query finds the links with the most clicks. Then one query counts their clicks in the period, and one
    # those in the previous period.
    assert reads == [1, 50, 50]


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


async def test_counts_can_be_read_as_csv(analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    sources = ("https://a.example/", "android-app://com.example", None)
    await stats.record([access_event("=1+1", n, clock.at, referer=source) for n, source in enumerate(sources)])
    headers = {"Accept": "text/csv"}
    answer = await analytics.get("/api/v1/analytics/%3D1+1/breakdown?by=source", headers=headers)
    assert answer.headers["content-type"] == "text/csv; charset=utf-8"
    rows = [f"{source},1,2026-10-25,2026-11-24" for source in ("a.example", "com.example", "direct")]
    assert answer.text.splitlines() == ["value,count,start,end", *rows]
    links = (await analytics.get("/api/v1/analytics", headers=headers)).text.splitlines()
    assert links[1].startswith("'=1+1,3,"), "spreadsheets must not see a formula"
    assert (await analytics.get("/api/v1/analytics/unknown", headers=headers)).status_code == 404
    cities = await analytics.get("/api/v1/analytics/%3D1+1/breakdown?by=city", headers=headers)
    assert cities.text.splitlines() == ["value,count,start,end"]
    refused = await analytics.get("/api/v1/analytics", headers={"Accept": "text/csv;q=0, */*"})
    assert refused.headers["content-type"] == "application/json"


async def test_explain_compares_answered_and_counted_clicks(
    analytics: httpx.AsyncClient, shortener: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await created(shortener, code="cat")
    await stats.record([access_event("cat", 1, clock.at)])
    await shortener.patch("/api/v1/urls/cat", json={"enabled": False})
    found = (await analytics.get("/api/v1/analytics/cat/explain")).json()
    assert (found["answered"], found["counted"], found["waiting"], found["missing"]) == (1, 1, 0, 0)
    assert "The link is disabled or deleted, so there are no new clicks." in found["notes"]


@pytest.mark.parametrize(("clicks", "start"), [(1, "The only click"), (2, "Of the 2 clicks")])
async def test_explain_says_how_many_clicks_came_from_bots(
    analytics: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, clicks: int, start: str
) -> None:
    events = [access_event("cat", number + 1, clock.at, user_agent="curl/8.0") for number in range(clicks)]
    await stats.record(events)
    notes = (await analytics.get("/api/v1/analytics/cat/explain")).json()["notes"]
    assert any(note.startswith(start) for note in notes)


async def test_a_count_is_explained_without_the_links_database(
    stats: SqliteAnalytics, archive: DayArchive, clock: Clock, readiness: Readiness
) -> None:
    await stats.record([access_event("cat", 1, clock.at)])
    async with client_for(open_analytics(stats, archive, no_database, clock).app(readiness)) as client:
        answer = await client.get("/api/v1/analytics/cat/explain")
    assert (answer.status_code, answer.json()["counted"]) == (200, 1)
    assert answer.json()["stores"] == {"links": "unavailable", "stats": "ok"}


async def test_a_count_is_explained_without_the_database_of_counts(
    analytics: httpx.AsyncClient,
    shortener: httpx.AsyncClient,
    browser: httpx.AsyncClient,
    stats: SqliteAnalytics,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    await created(shortener, code="cat")
    monkeypatch.setattr(stats, "_read", no_database)
    found = (await analytics.get("/api/v1/analytics/cat/explain")).json()
    assert [found[name] for name in ("answered", "counted", "bots", "missing")] == [None] * 4
    assert (found["waiting"], found["stores"]) == (0, {"stats": "unavailable"})
    assert (await analytics.get("/api/v1/analytics/unknown/explain")).status_code == 404
    for path in ("/ui/links/cat", "/ui/clicks"):
        assert "why=1" in (await browser.get(path)).text
        assert "The database of counts is unavailable." in (await browser.get(f"{path}?why=1")).text


async def test_an_explanation_does_not_blame_the_broker_if_counts_can_be_read_but_not_written(
    stats: SqliteAnalytics, archive: DayArchive, clock: Clock
) -> None:
    async def unknown() -> None:
        """The consumer disconnects from the broker while it cannot count."""

    service = open_analytics(stats, archive, no_database, clock).service
    stores = {"events": "unavailable", "stats": "unavailable"}
    explainer = CountExplainer(service, stats, no_database, waiting=unknown, stores=lambda: stores, now=clock)
    notes = " ".join(await explainer.describe(None))
    assert ("will be counted when the database of counts is back" in notes, "broker" in notes) == (True, False)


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
