"""The period "All time" of a link or a small tag includes the months whose days have been merged."""

from dataclasses import replace
from datetime import date, timedelta
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.web.conftest import RETENTION, Clock, access_event
from tests.web.dashboard.pages import figures, follow, shorten, text_of
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.sqlite.repository import SqliteAnalytics

ALL_TIME = "/ui/tags/pets?period=all"
MONTHS = ["\ufeffmonth,clicks", "2026-07,6", "2026-08,0", "2026-09,3", "2026-10,0", "2026-11,1"]


@pytest.fixture(autouse=True)
async def _pets(browser: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock) -> None:
    """Two links that were created in July, with ten clicks by people since then."""
    today = clock.at
    clock.at = today.replace(month=7, day=10)
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code, tags="pets", title=code)
    clock.at = today
    for month, day in ((7, 10), (7, 20), (9, 5)):
        records = {"cat": {"8c": 3, "8b": 1, "0Google": 2}, "dog": {"8c": 1, "940": 1, "0Bing": 1}}
        await archive.save(day_number(date(2026, month, day)), records)
    await stats.record([access_event("dog", 1, today - timedelta(hours=1))])


async def clicks_by_month(browser: httpx.AsyncClient) -> list[str]:
    return (await browser.get(follow(await browser.get(ALL_TIME), "Clicks by month"))).text.split()


@pytest.mark.parametrize("is_merged", [False, True])
async def test_it_has_a_graph_and_breakdowns(
    browser: httpx.AsyncClient, archive: DayArchive, clock: Clock, is_merged: bool
) -> None:
    if is_merged:
        await archive.clean_up(clock.at.date(), RETENTION)
    page = await browser.get(ALL_TIME)
    assert figures(page)["Clicks by people"] == "10" and "Previous period" not in figures(page)
    assert "/cat6 60% /dog4 40%" in text_of(page) and "Google6" in text_of(page)
    assert await clicks_by_month(browser) == MONTHS
    assert figures(await browser.get(f"{ALL_TIME}&source=Bing"))["Clicks by people"] == "3"
    await browser.post("/ui/links/cat", data={"delete": "yes"})
    assert figures(await browser.get(ALL_TIME))["Clicks by people"] == "4"


async def test_months_before_the_first_click_are_left_out(browser: httpx.AsyncClient, archive: DayArchive) -> None:
    await archive.delete(["cat", "dog"])
    page = await browser.get(ALL_TIME)
    days = (await browser.get(follow(page, "Clicks by day"))).text.split()
    assert (days[1], days[-1], figures(page)["Clicks by people"]) == ("2026-11-01,0", "2026-11-23,1", "1")


async def test_the_list_of_tags_leads_to_it(browser: httpx.AsyncClient) -> None:
    assert follow(await browser.get("/ui/tags"), "pets") == ALL_TIME


@pytest.mark.parametrize("is_merged", [False, True])
async def test_a_link_has_the_same_clicks_as_on_the_page_of_its_tag(
    browser: httpx.AsyncClient, archive: DayArchive, clock: Clock, is_merged: bool
) -> None:
    if is_merged:
        await archive.clean_up(clock.at.date(), RETENTION)
    tag = await browser.get(ALL_TIME)
    page = await browser.get(follow(tag, "/dog"))
    assert "/dog4" in text_of(tag) and "Bing3" in text_of(page)
    assert "Jul 1" in text_of(page) and "Previous period" not in figures(page)
    assert figures(page)["Clicks by people"] == "4"


async def test_a_link_whose_first_counts_were_deleted_shows_12_months_instead(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    today = clock.at
    clock.at = today.replace(year=2006)
    await shorten(browser, "https://example.com/", code="old")
    clock.at = today
    page = await browser.get("/ui/links/old?period=all")
    assert 'aria-current="true">12 months' in page.text and "period=all" not in page.text


async def test_it_leads_to_the_days_that_have_not_been_merged(browser: httpx.AsyncClient) -> None:
    page = await browser.get(ALL_TIME)
    assert "daily counts for tags start on Sep 1, 2026." in text_of(page)
    days = await browser.get(follow(page, "Show daily clicks from this date"))
    assert "2026-09-05,3" in (await browser.get(follow(days, "Clicks by day"))).text


async def test_it_stays_the_same_when_another_month_is_merged(
    browser: httpx.AsyncClient, archive: DayArchive, clock: Clock
) -> None:
    assert await clicks_by_month(browser) == MONTHS
    clock.advance(days=7)  # September now ended more than 60 days ago
    assert await clicks_by_month(browser) == MONTHS
    await archive.clean_up(clock.at.date(), RETENTION)
    assert await archive.merged_until() == date(2026, 10, 1)
    assert await clicks_by_month(browser) == MONTHS


@pytest.mark.parametrize("zone", ["America/New_York", "Asia/Tokyo"])
async def test_its_months_begin_in_the_time_zone_of_the_service(
    browser: httpx.AsyncClient, archive: DayArchive, calendar: Calendar, zone: str
) -> None:
    calendar.zone = ZoneInfo(zone)
    await archive.clean_up(calendar.today, RETENTION)
    assert await clicks_by_month(browser) == MONTHS


async def test_months_stay_merged_if_the_retention_of_days_is_raised(
    browser: httpx.AsyncClient, archive: DayArchive, calendar: Calendar
) -> None:
    await archive.clean_up(calendar.today, RETENTION)
    calendar.retention = replace(RETENTION, days=timedelta(days=365))
    calendar.merged_until = await archive.merged_until()
    assert figures(await browser.get(ALL_TIME))["Clicks by people"] == "10"
    assert await clicks_by_month(browser) == MONTHS
