"""Graphs whose days begin in the time zone of the reader."""

import csv
import html
import io
import re
from collections import Counter
from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.web.conftest import Clock, access_event
from tests.web.dashboard.pages import REFRESH, figures, follow, hidden_fields, shorten, text_of
from urlshortener.analytics.sqlite.repository import SqliteAnalytics

PATHS = ["/ui/links/cat", "/ui/tags/pets", "/ui/clicks"]
SWITCH, SWITCH_BACK = "Show the graph in your time zone", "Show the graph in the service’s time zone"


@pytest.fixture
async def times(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> list[datetime]:
    """The times of the clicks by people on /cat in the last 60 days. Their intervals vary, so that the days differ."""
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    times = [clock.at - timedelta(minutes=n * 280 + n * n % 270) for n in range(300)]
    people = [access_event("cat", number, at) for number, at in enumerate(times)]
    bots = [access_event("cat", 1000 + number, at, user_agent="curl/8.0") for number, at in enumerate(times)]
    await stats.record(sorted(people + bots, key=lambda event: event.at_us))
    return times


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("name", ["Asia/Tokyo", "Asia/Kathmandu", "America/New_York", "Pacific/Kiritimati"])
async def test_each_day_has_the_clicks_from_midnight_to_midnight(
    browser: httpx.AsyncClient, times: list[datetime], clock: Clock, path: str, name: str
) -> None:
    """In New York, daylight saving time ends during this period. In Kiritimati, it is already the next day."""
    zone = ZoneInfo(name)
    response = await browser.get(path, params={"period": "30d", "zone": name, "csv": "clicks"})
    rows = list(csv.DictReader(io.StringIO(response.content.decode("utf-8-sig"))))
    expected = Counter(str(at.astimezone(zone).date()) for at in times)
    assert len(rows) == 30 and date.fromisoformat(rows[-1]["day"]) == clock.at.astimezone(zone).date()
    assert [int(row["clicks"]) for row in rows] == [expected[row["day"]] for row in rows]
    assert [int(row["previous_clicks"]) for row in rows[:-1]] == [expected[row["previous_day"]] for row in rows[:-1]]
    same_time = clock.at.astimezone(zone) - timedelta(days=30)
    earlier = [at for at in times if at.astimezone(zone).date() == same_time.date() and at < same_time]
    assert int(rows[-1]["previous_clicks"]) == len(earlier)


@pytest.mark.parametrize("path", PATHS)
async def test_a_reader_switches_to_their_zone_and_back(
    browser: httpx.AsyncClient, times: list[datetime], path: str
) -> None:
    browser.cookies["timezone"] = "Asia/Tokyo"
    in_utc = await browser.get(f"{path}?period=today")
    page = await browser.get(follow(in_utc, SWITCH))
    since_midnight = sum(at >= datetime(2026, 11, 22, 15, tzinfo=UTC) for at in times)
    assert figures(in_utc)["Clicks by people"].split()[0] != str(since_midnight)
    assert figures(page)["Clicks by people"].split()[0] == str(since_midnight)
    assert "Nov 23, 2026 (Asia/Tokyo)" in text_of(page)
    assert "<caption>" not in page.text and "Bots (not included)" not in figures(page)
    assert figures(await browser.get(follow(page, SWITCH_BACK))) == figures(in_utc)


@pytest.mark.usefixtures("times")
async def test_the_zone_is_kept_for_other_periods_updates_and_other_readers(browser: httpx.AsyncClient) -> None:
    browser.cookies["timezone"] = "Europe/Berlin"
    page = await browser.get("/ui/links/cat?period=7d&zone=Pacific/Kiritimati")
    assert "Days begin at midnight (Pacific/Kiritimati). That is 11:00 in your time zone" in text_of(page)
    assert hidden_fields(page)["zone"] == "Pacific/Kiritimati"
    assert 'hx-get="/ui/links/cat?period=7d&amp;zone=Pacific%2FKiritimati"' in page.text
    yesterday = await browser.get(follow(page, "Yesterday"), headers=REFRESH)
    assert "Nov 23, 2026 (Pacific/Kiritimati)" in text_of(yesterday)


@pytest.mark.usefixtures("times")
@pytest.mark.parametrize("path", PATHS)
async def test_all_links_work_on_a_day_that_has_not_begun_for_the_service(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str
) -> None:
    await stats.record([access_event("cat", 5000, clock.at)])
    page = await browser.get(f"{path}?from=2026-11-24&to=2026-11-24&zone=Pacific/Kiritimati")
    assert "Nov 23, 2026" in text_of(await browser.get(follow(page, SWITCH_BACK)))
    urls = set(map(html.unescape, re.findall('<a [^>]*href="(/ui/(?:links|tags|clicks)[^"]*)"', page.text)))
    assert len(urls) > 10
    assert [url for url in urls if (await browser.get(url)).status_code != 200] == []


@pytest.mark.usefixtures("times")
async def test_a_page_and_its_file_have_the_hours_of_the_zone_in_the_url(browser: httpx.AsyncClient) -> None:
    browser.cookies["timezone"] = "Europe/Berlin"
    url = "/ui/links/cat?period=today&zone=Asia/Tokyo"
    response = await browser.get(f"{url}&csv=clicks")
    assert response.headers["Content-Disposition"].endswith("_Asia-Tokyo.csv")
    assert response.text.splitlines()[1].startswith("2026-11-23 00:00,")
    assert re.findall(r'<th scope="row">(\d\d:\d\d)', (await browser.get(url)).text)[0] == "00:00"


@pytest.mark.usefixtures("times")
@pytest.mark.parametrize(
    ("query", "zone"),
    [
        ("period=today&csv=clicks", "Europe-Berlin"),
        ("period=7d&csv=clicks", "UTC"),
        ("period=today&csv=country", "UTC"),
        ("period=7d&csv=links", "UTC"),
    ],
)
async def test_a_file_name_ends_with_the_zone_of_its_rows(browser: httpx.AsyncClient, query: str, zone: str) -> None:
    browser.cookies["timezone"] = "Europe/Berlin"
    assert (await browser.get(f"/ui/clicks?{query}")).headers["Content-Disposition"].endswith(f"_{zone}.csv")


@pytest.mark.usefixtures("times")
@pytest.mark.parametrize(
    ("query", "zone"),
    [
        ("source=direct", "Asia/Tokyo"),
        ("period=all", "Asia/Tokyo"),
        ("period=12m", "Asia/Tokyo"),
        ("from=2026-09-01&to=2026-11-20", "Asia/Tokyo"),  # this day begins in a merged month
        ("from=2026-11-23&to=2026-11-23", "Pacific/Pago_Pago"),  # this day has not begun
        ("period=7d", "Mars/Olympus"),
        ("period=7d", "UTC"),
    ],
)
async def test_an_impossible_zone_is_neither_offered_nor_used(
    browser: httpx.AsyncClient, query: str, zone: str
) -> None:
    browser.cookies["timezone"] = zone
    page = await browser.get(f"/ui/links/cat?{query}&zone={zone}")
    assert SWITCH not in page.text and SWITCH_BACK not in page.text
    assert figures(page) == figures(await browser.get(f"/ui/links/cat?{query}")) != {}


@pytest.mark.usefixtures("times")
async def test_a_previous_period_that_begins_in_a_merged_month_is_left_out(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/tags/pets?from=2026-10-01&to=2026-10-31&zone=Asia/Tokyo")
    assert "(Asia/Tokyo)" in text_of(page) and "Previous period" not in figures(page)


@pytest.mark.usefixtures("times")
@pytest.mark.parametrize(("period", "is_compared"), [("7d", True), ("30d", False)])
async def test_a_large_tag_is_only_compared_with_recent_days(
    browser: httpx.AsyncClient, period: str, is_compared: bool
) -> None:
    for _ in range(29):
        await shorten(browser, "https://example.com/", tags="pets")
    page = await browser.get(f"/ui/tags/pets?period={period}&zone=Asia/Tokyo")
    assert "(Asia/Tokyo)" in text_of(page) and ("Previous period" in figures(page)) == is_compared
