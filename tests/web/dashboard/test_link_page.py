"""The clicks and the QR code on the page of a link."""

import re
from datetime import timedelta
from typing import Any

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, access_event
from tests.web.dashboard import pages
from tests.web.dashboard.pages import figures, shorten, sign_in, text_of
from tests.web.qr_reader import read_png, read_svg
from urlshortener.accounts.people import People
from urlshortener.analytics.service import AnalyticsService, Series
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.principal import Role

GERMAN, LOCAL = "84.200.1.0", "127.0.0.0"


async def follow(stats: SqliteAnalytics, clock: Clock, *addresses: str) -> None:
    """Follow the link `cat` today, from these addresses."""
    await stats.record([access_event("cat", n, clock.at, ip_address=address) for n, address in enumerate(addresses)])


async def test_the_page_of_a_link_shows_its_clicks(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", number, clock.at, visitor=str(number)) for number in range(3)])
    page = await browser.get("/ui/links/cat")
    assert figures(page)["Clicks by people"] == "3"
    assert re.search(r'class="bars current" d="M[\d.]+ 100v-75h', page.text), "a bar on a scale from 0 to 4"
    assert "Total clicks 3 " in text_of(await browser.get("/ui"))
    await stats.record([access_event("cat", number, clock.at) for number in range(3, 6)])
    assert re.search(r'class="dot" d="M[\d.]+ 0h.001"', (await browser.get("/ui/links/cat")).text), "a line"


async def test_the_target_is_shortened_only_on_the_screens_of_editors(
    browser: httpx.AsyncClient, people: People
) -> None:
    url = "https://www.example.com/sale?utm_source=mail&utm_campaign=sale"
    await shorten(browser, url, code="cat")
    page = await browser.get("/ui/links/cat")
    assert f"leads to example.com/sale mail, sale leads to {url}" in text_of(page)
    assert 'class="printed">leads to https://' in page.text
    await sign_in(browser, people, Role.VIEWER)
    page = await browser.get("/ui/links/cat")
    assert "<span>leads to https://" in page.text and re.findall(r"leads to (\S+)", text_of(page)) == [url]


async def test_the_header_has_repeated_utm_values_and_no_invisible_characters(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/x?utm_source=a&utm_source=b&utm_term=%E2%80%AEevil", code="cat")
    assert "leads to example.com/x a, b, %E2%80%AEevil " in text_of(await browser.get("/ui/links/cat"))


async def test_bots_are_counted_apart(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    agents = ("curl/8.0", None, "Googlebot/2.1")
    await stats.record([access_event("cat", n, clock.at, user_agent=agent) for n, agent in enumerate(agents)])
    for period in ("today", "week", "7d"):
        shown = figures(await browser.get("/ui/links/cat", params={"period": period}))
        assert (shown["Clicks by people"], shown["Bots (not included)"]) == ("1", "2")
    assert "Total clicks 1 " in text_of(await browser.get("/ui"))


async def test_the_page_of_a_link_leads_to_its_printable_qr_code(browser: httpx.AsyncClient) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)
    [url] = re.findall('href="([^"]+)">Print<', (await browser.get("/ui/links/cat?tab=qr")).text)
    assert re.findall('class="unbroken">(.*?)<', (await browser.get(url)).text) == ["cat"]


async def test_an_unknown_link_has_no_page(browser: httpx.AsyncClient) -> None:
    assert (await browser.get("/ui/links/unknown")).status_code == 404
    assert (await browser.post("/ui/links/unknown", data={"url": "https://example.com/"})).status_code == 404


async def test_a_value_in_a_breakdown_links_to_the_graph_of_its_clicks(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await follow(stats, clock, GERMAN, GERMAN, LOCAL)
    page = await browser.get("/ui/links/cat?period=30d")
    address = re.search(r'<a href="([^"]*country=DE[^"]*)"', page.text)
    assert address is not None
    filtered = await browser.get(page.url.join(address[1].replace("&amp;", "&")))
    assert figures(filtered)["Clicks by people"] == "2"
    assert "Oct 25 – Nov 23, 2026" in text_of(filtered)
    assert 'href="/ui/links/cat?period=30d" aria-label="Remove the filter Country: Germany"' in filtered.text


@pytest.fixture
async def german_clicks(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    """Clicks on `cat` from Germany (5 today, 30 yesterday, 9 a week ago, 20 twelve days ago), and a local one."""
    await shorten(browser, "https://example.com/", code="cat")
    times = [clock.at - timedelta(days=age) for age in [0] * 5 + [1] * 30 + [7] * 9 + [12] * 20]
    await stats.record([access_event("cat", n, at, ip_address=GERMAN) for n, at in enumerate(times)])
    await stats.record([access_event("cat", len(times), times[-1], ip_address=LOCAL)])


@pytest.mark.usefixtures("german_clicks")
@pytest.mark.parametrize(
    ("period", "expected"),
    [
        ("period=7d", {"Clicks by people": "35", "Trend up to yesterday": "+50%"}),
        ("from=2026-11-16&to=2026-11-22", {"Clicks by people": "39 +95%", "Previous period": "20"}),
        ("period=today", {"Clicks by people": "5"}),
    ],
)
async def test_a_filtered_page_compares_only_whole_days(
    browser: httpx.AsyncClient, period: str, expected: dict[str, str]
) -> None:
    page = await browser.get(f"/ui/links/cat?country=DE&{period}")
    assert figures(page) == expected
    assert ('class="previous"' in page.text) == (len(expected) > 1)


@pytest.mark.usefixtures("german_clicks")
async def test_a_filtered_page_and_its_download_name_the_compared_days(browser: httpx.AsyncClient) -> None:
    text = text_of(await browser.get("/ui/links/cat?country=DE&period=7d"))
    assert "Previous period: Nov 10 – 15, 2026" in text and "the comparison leaves out today" in text
    assert "Clicks up to yesterday: 30. In the previous period: 20." in text
    rows = (await browser.get("/ui/links/cat?country=DE&period=7d&csv=clicks")).text.splitlines()
    assert rows[-2:] == ["2026-11-22,30,0,2026-11-15", "2026-11-23,5,,"]


@pytest.mark.usefixtures("german_clicks")
async def test_a_filtered_comparison_is_correct_if_midnight_passes_while_it_is_read(
    browser: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = AnalyticsService.value_series

    async def read_slowly(*arguments: Any, **options: Any) -> Series:
        series = await read(*arguments, **options)
        clock.advance(days=1)
        return series

    monkeypatch.setattr(AnalyticsService, "value_series", read_slowly)
    page = await browser.get("/ui/links/cat?country=DE&period=7d")
    assert figures(page)["Trend up to yesterday"] == "+50%"


async def test_the_previous_period_is_shown(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=n // 20)) for n in range(44)])
    shown = figures(await browser.get("/ui/links/cat?period=today"))
    assert (shown["Clicks by people"], shown["Previous period"]) == ("20 0%", "20")
    week = figures(await browser.get("/ui/links/cat?period=7d"))
    assert (week["Clicks by people"], week["Previous period"]) == ("44", "0")


@pytest.mark.parametrize(("days_ago", "is_drawn"), [(12, True), (9, False)])
async def test_the_previous_period_is_drawn_only_if_its_first_half_has_clicks(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, *, days_ago: int, is_drawn: bool
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=days_ago)) for n in range(30)])
    page = await browser.get("/ui/links/cat?period=7d")
    assert ('class="previous"' in page.text) == is_drawn
    assert "Previous period: Nov 10 – 16, 2026, until 10:15" in text_of(page)
    assert ("It had no clicks before Nov 14, so there is no trend." in text_of(page)) != is_drawn
    assert figures(page)["Previous period"] == ("30" if is_drawn else "30 (first click on Nov 14)")


async def test_a_previous_period_that_is_not_drawn_does_not_affect_the_scale(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    async def graph() -> list[str]:
        return re.findall('<path class="complete" d="([^"]+)"', (await browser.get("/ui/links/cat?period=7d")).text)

    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=1)) for n in range(10)])
    before = await graph()
    await stats.record([access_event("cat", n, clock.at - timedelta(days=9)) for n in range(10, 110)])
    assert before and await graph() == before


@pytest.mark.parametrize(("days_ago", "expected"), [(8, "0"), (12, "0 -100%")])
async def test_there_is_no_percentage_if_clicks_began_late_in_the_previous_period(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, *, days_ago: int, expected: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=days_ago)) for n in range(30)])
    shown = figures(await browser.get("/ui/links/cat?period=7d"))
    assert (shown["Clicks by people"], shown["Previous period"].split()[0]) == (expected, "30")
    explained = text_of(await browser.get("/ui/links/cat?period=7d&why=1"))
    assert explained.count("no trend") == (0 if "%" in expected else 1)


async def test_clicks_that_came_later_in_the_period_before_are_not_compared(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    hours_ago = (1, 25, 26, 23, 22, 20, 7 * 24 + 1, 7 * 24 - 1)  # it is 10:00 on a Monday
    await stats.record([access_event("cat", n, clock.at - timedelta(hours=back)) for n, back in enumerate(hours_ago)])
    today = figures(await browser.get("/ui/links/cat?period=today"))
    assert (today["Clicks by people"], today["Previous period"]) == ("1", "2")
    week = figures(await browser.get("/ui/links/cat?period=week"))
    assert (week["Clicks by people"], week["Previous period"]) == ("1", "1")
    note = "compared with the same part of the previous period"
    assert note in text_of(await browser.get("/ui/links/cat?period=today&why=1"))
    assert note not in text_of(await browser.get("/ui/links/cat?from=2026-11-17&to=2026-11-17&why=1"))


@pytest.mark.parametrize(("age", "days"), [(0, 7), (44, 7), (45, 30)])
async def test_all_time_leads_to_a_comparison_that_fits_the_age_of_the_link(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, age: int, days: int
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await follow(stats, clock, GERMAN)
    clock.advance(days=age, minutes=1)
    await browser.post("/ui/sign-in", data={"key": API_KEY})
    comparison = pages.follow(await browser.get("/ui/links/cat?period=all"), f"Compare the last {days} days.*?")
    assert "Previous period" in figures(await browser.get(comparison))


async def test_any_dates_can_be_chosen(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=n)) for n in range(10)])
    page = await browser.get("/ui/links/cat?from=2026-11-15&to=2026-11-18")
    assert figures(page)["Clicks by people"] == "4"
    assert "Nov 15 – 18, 2026" in text_of(page)
    today = text_of(await browser.get("/ui/links/cat?from=2026-11-18&to=soon"))
    assert "Nov 23, 2026 Clicks by people" in today and " – " not in today
    assert (await browser.get("/ui/links/cat?from=2027-11-18&to=2027-11-19")).status_code == 422


async def test_the_page_explains_the_count_on_request(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await follow(stats, clock, GERMAN)
    explanation = "Counting is up to date."
    page = (await browser.get("/ui/links/cat")).text
    assert explanation not in page
    assert "why=1" in page
    assert explanation in (await browser.get("/ui/links/cat?why=1")).text


async def test_tables_can_be_downloaded(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert (await browser.get("/ui/links/cat?csv=country")).text.splitlines() == ["\ufeffcountry,clicks,name"]
    await follow(stats, clock, GERMAN, LOCAL, GERMAN)
    countries = await browser.get("/ui/links/cat?csv=country")
    assert countries.headers["content-disposition"].endswith("''cat_country_2026-11-23_2026-11-23_UTC.csv")
    assert countries.text.splitlines() == ["\ufeffcountry,clicks,name", "DE,2,Germany", "unknown,1,unknown"]
    clock.advance(minutes=8)
    hours = (await browser.get("/ui/links/cat?period=today&csv=clicks")).text.splitlines()
    assert (hours[0], hours[10]) == ("\ufeffhour,clicks,previous_clicks,note", "2026-11-23 09:00,0,0,")
    note = "Partial: counted up to 10:08 (UTC). The previous period is counted up to 10:15 (UTC)."
    assert hours[11] == f"2026-11-23 10:00,3,0,{note}"
    assert (await browser.get("/ui/links/cat?csv=colour")).status_code == 404
    assert (await browser.get("/ui/links/unknown?csv=clicks")).status_code == 404


async def test_the_page_of_a_link_shows_its_qr_code(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = (await browser.get("/ui/links/cat?tab=qr")).text
    (picture,) = re.findall(r'<img src="(/ui/qr/[^"]*)"', page)
    assert read_svg((await browser.get(picture)).text).text == "http://s.example/cat?qr"
    vector, pixels = [await browser.get(url) for url in re.findall(r'href="([^"]*)" download>', page)]
    assert vector.headers["content-disposition"] == 'inline; filename="cat.svg"'
    assert read_png(pixels.content).text == "http://s.example/cat?qr"
    for path in ("/ui/qr/cat.gif", "/ui/qr/unknown1.svg"):
        assert (await browser.get(path)).status_code == 404
