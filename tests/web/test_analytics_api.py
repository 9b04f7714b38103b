"""The analytics API: the counts of links, their periods, and which parameters are rejected."""

from collections.abc import Collection
from datetime import date, timedelta
from typing import Any

import httpx
import pytest

from tests.web.api import created, no_database, problem
from tests.web.conftest import RETENTION, Clock, access_event, client_for, open_analytics
from tests.web.dashboard.pages import figures
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.server.readiness import Readiness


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
    assert set(shown) == {"code", "access_count", "last_accessed_at", "bots", "visitors", "clicks"}


async def test_clicks_is_the_number_that_the_dashboard_shows(
    analytics: httpx.AsyncClient, campaign: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", 1000, clock.at, user_agent="curl/8")])
    for path, page in {
        "cat": "links/cat?period=30d",
        "cat?start=2026-11-17": "links/cat?period=7d",
        "summary": "clicks?period=30d",
    }.items():
        counts = (await analytics.get(f"/api/v1/analytics/{path}")).json()
        shown = int(figures(await campaign.get(f"/ui/{page}"))["Clicks by people"])
        assert (counts["clicks"], counts["access_count"]) == (shown, shown + 1)


async def test_a_link_without_clicks_has_a_count_of_zero(
    analytics: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    await created(shortener, code="cat")
    answer = await analytics.get("/api/v1/analytics/cat")
    expected = {"code": "cat", "access_count": 0, "last_accessed_at": None, "bots": 0, "visitors": 0, "clicks": 0}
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
    totals = {"access_count": 3, "bots": 0, "visitors": 0, "clicks": 3}
    previous = {"start": "2026-11-20", "end": "2026-11-22", **totals, "access_count": 2, "clicks": 2}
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
