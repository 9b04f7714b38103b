"""The parameter `tag` of the analytics API."""

from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import timedelta
from typing import Any

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import API_KEY, Clock, Links, access_event, client_for, open_analytics
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics import link_groups
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.principal import Role, admin_of
from urlshortener.server.readiness import Readiness
from urlshortener.web.api.analytics_schemas import TAG_LIMIT
from urlshortener.web.auth import ApiKeyAuth

PATH = "/api/v1/analytics"
ROUTES = ["?", "/summary?", "/summary/series?", "/summary/breakdown?by=country&"]
FILTERED_SERIES = "/summary/series?interval=day&country=DE&"
IN_GERMANY, BOT = "84.200.1.0", "Googlebot/2.1"


@pytest.fixture
def keys(sessions: Sessions, clock: Clock) -> ApiKeys:
    return ApiKeys(sessions._database, clock)


@pytest.fixture
async def client(
    stats: SqliteAnalytics,
    archive: DayArchive,
    links: Links,
    shortener: httpx.AsyncClient,
    keys: ApiKeys,
    sessions: Sessions,
    clock: Clock,
    calendar: Calendar,
    readiness: Readiness,
) -> AsyncIterator[httpx.AsyncClient]:
    """`cat`, `dog` and `owl` have the tag `pets`. `cat` has the most clicks today, but only because of bots."""
    for code, tags in {"cat": ["pets"], "dog": ["pets"], "owl": ["pets"], "fox": ["wild"]}.items():
        await created(shortener, code=code, tags=tags)
    today, yesterday = clock.at - timedelta(hours=1), clock.at - timedelta(days=1)
    people = [("cat", today), *[("dog", today)] * 2, *[("cat", yesterday)] * 4, *[("fox", today)] * 9]
    details = {"ip_address": IN_GERMANY, "visitor": "1" * 32}
    await stats.record([access_event(code, n, at, **details) for n, (code, at) in enumerate(people)])
    await stats.record([access_event("cat", 100 + n, today, user_agent=BOT) for n in range(5)])
    analytics = open_analytics(
        stats, archive, links.resolver.resolve_exactly, clock, sessions._database, calendar=calendar
    )
    async with client_for(analytics.app(readiness, auth=ApiKeyAuth(API_KEY, keys))) as client:
        yield client


async def get(client: httpx.AsyncClient, route: str) -> Any:
    response = await client.get(PATH + route)
    assert response.status_code == 200, response.text
    return response.json()


async def test_the_summary_of_a_tag_equals_the_sum_of_its_links(client: httpx.AsyncClient) -> None:
    summary = await get(client, "/summary?tag=Pets&start=2026-11-23")
    assert (summary["access_count"], summary["bots"], summary["previous"]["access_count"]) == (8, 5, 4)
    links = (await get(client, "?code=cat&code=dog&start=2026-11-23"))["items"]
    assert summary["visitors"] == sum(link["visitors"] for link in links) > 0


@pytest.mark.parametrize(
    ("query", "counts"),
    [
        ("", [4, 8]),
        ("&bots=false", [4, 3]),
        ("&country=DE", [4, 3]),
        ("&timezone=Pacific/Honolulu", [12, 0]),  # November 23 begins at 10:00 UTC
    ],
)
async def test_the_series_of_a_tag_has_only_its_links(client: httpx.AsyncClient, query: str, counts: list[int]) -> None:
    series = await get(client, f"/summary/series?tag=pets&interval=day&start=2026-11-22{query}")
    assert [item["count"] for item in series["items"]] == counts


async def test_the_breakdown_of_a_tag_has_only_its_links(client: httpx.AsyncClient) -> None:
    assert (await get(client, "/summary/breakdown?tag=pets&by=country"))["items"] == [{"value": "DE", "count": 7}]


@pytest.mark.parametrize(
    ("query", "listed"),
    [
        ("", [("cat", 10), ("dog", 2), ("owl", 0)]),
        ("&start=2026-11-23", [("dog", 2), ("cat", 6), ("owl", 0)]),
        ("&start=2026-11-23&limit=1&offset=1", [("cat", 6)]),
    ],
)
async def test_all_links_of_a_tag_are_listed_by_their_clicks_by_people(
    client: httpx.AsyncClient, query: str, listed: list[tuple[str, int]]
) -> None:
    page = await get(client, f"?tag=pets{query}")
    assert ([(item["code"], item["access_count"]) for item in page["items"]], page["total"]) == (listed, 3)


@pytest.mark.parametrize("query", ["", "&start=2026-11-23"])
async def test_links_with_equal_clicks_are_listed_by_code(
    client: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock, query: str
) -> None:
    for code in ("bee", "elk", "ant"):
        await created(shortener, code=code, tags=["new"])
        clock.advance(seconds=1)
    assert [item["code"] for item in (await get(client, f"?tag=new{query}"))["items"]] == ["ant", "bee", "elk"]


async def test_a_deleted_link_no_longer_counts_for_its_tag(
    client: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    assert (await get(client, "/summary?tag=pets"))["access_count"] == 12
    await shortener.delete("/api/v1/urls/cat")
    assert (await get(client, "/summary?tag=pets"))["access_count"] == 2


@pytest.mark.parametrize("route", ROUTES)
async def test_unknown_and_invalid_tags_are_rejected(client: httpx.AsyncClient, route: str) -> None:
    assert problem(await client.get(f"{PATH}{route}tag=pest"))[:2] == (404, "NOT_FOUND")
    for tag in ("", "%00", "a,b", "x" * 65):
        assert problem(await client.get(f"{PATH}{route}tag={tag}")) == (422, "INVALID_PARAMETER", "tag")


async def test_tag_and_code_cannot_be_combined(client: httpx.AsyncClient) -> None:
    assert problem(await client.get(f"{PATH}?tag=pets&code=fox")) == (422, "INVALID_PARAMETER", "tag")


@pytest.mark.parametrize("route", ROUTES)
async def test_a_tag_with_too_many_links_gets_an_error_instead_of_a_partial_sum(
    client: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, route: str
) -> None:
    monkeypatch.setattr(link_groups, "MAX_LINKS", 2)
    assert problem(await client.get(f"{PATH}{route}tag=pets")) == (422, "INVALID_PARAMETER", "tag")


@pytest.mark.parametrize("route", ROUTES)
async def test_a_key_of_another_space_learns_nothing_about_a_tag(
    client: httpx.AsyncClient, keys: ApiKeys, route: str
) -> None:
    _, secret = await keys.create(admin_of("team-a"), "reports", Role.VIEWER)
    known, unknown = [
        await client.get(f"{PATH}{route}tag={tag}", headers={"X-Api-Key": secret}) for tag in ("pets", "x")
    ]
    assert problem(known) == (422, "INVALID_PARAMETER", "tag") and known.text == unknown.text


@pytest.mark.parametrize("route", ROUTES)
async def test_the_period_of_a_tag_cannot_include_merged_months(client: httpx.AsyncClient, route: str) -> None:
    query = "tag=pets&interval=day" if "series" in route else "tag=pets"
    await get(client, f"{route}{query}&start=2026-09-01")
    assert problem(await client.get(f"{PATH}{route}{query}&start=2026-08-31")) == (422, "INVALID_PARAMETER", "start")


@pytest.mark.parametrize("route", ["?", "/summary?", "/summary/breakdown?by=country&", FILTERED_SERIES])
@pytest.mark.parametrize("dates", ["start=2001-01-01", "end=2026-08-01"])
async def test_the_limit_of_a_tag_is_reported_first(client: httpx.AsyncClient, route: str, dates: str) -> None:
    response = await client.get(f"{PATH}{route}tag=pets&{dates}")
    assert "before 2026-09-01. For all-time counts, use GET /api/v1/analytics?tag=" in response.text


async def test_an_unfiltered_series_names_the_same_first_day(client: httpx.AsyncClient) -> None:
    assert "before 2026-09-01" in (await client.get(f"{PATH}/summary/series?tag=pets&start=2001-01-01")).text


@pytest.mark.parametrize("route", ROUTES)
async def test_the_description_of_start_names_the_limit_of_a_tag(client: httpx.AsyncClient, route: str) -> None:
    operation = (await client.get("/openapi.json")).json()["paths"][PATH + route.partition("?")[0]]["get"]
    [start] = [parameter for parameter in operation["parameters"] if parameter["name"] == "start"]
    assert TAG_LIMIT in start["description"]


async def test_a_previous_period_with_merged_months_is_left_out(client: httpx.AsyncClient) -> None:
    series = "/summary/series?interval=day&previous=true&start=2026-10-01"
    assert "previous" in await get(client, "/summary?start=2026-10-01")
    assert "previous" in (await get(client, series))["items"][0]
    assert "previous" not in await get(client, "/summary?start=2026-10-01&tag=pets")
    assert "previous" not in (await get(client, f"{series}&tag=pets"))["items"][0]
    assert "previous" not in await get(client, "/summary?start=2026-10-12&tag=pets")  # would begin on August 30
    assert (await get(client, "/summary?start=2026-10-13&tag=pets"))["previous"]["start"] == "2026-09-01"


@pytest.mark.parametrize("route", ["/summary?", "/summary/breakdown?by=country&"])
async def test_the_default_period_of_a_tag_is_shortened_to_the_retention_of_days(
    client: httpx.AsyncClient, calendar: Calendar, route: str
) -> None:
    calendar.retention = replace(calendar.retention, days=timedelta(days=10))
    assert (await get(client, f"{route}tag=pets"))["start"] == "2026-11-01"


async def test_requests_for_unknown_tags_do_not_evict_the_sums_of_other_tags(
    client: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    summary = await get(client, "/summary?tag=pets")
    for number in range(20):
        await client.get(f"{PATH}/summary?tag=unknown{number}")
    monkeypatch.delattr(SqliteAnalytics, "records_by_day")  # adding up the links again would need it
    assert await get(client, "/summary?tag=pets") == summary
