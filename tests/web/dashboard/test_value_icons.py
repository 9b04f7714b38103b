"""The icons of the values in breakdowns."""

import re

import httpx

from tests.web.conftest import Clock
from tests.web.dashboard.pages import shorten
from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.events.event import AccessEvent, EventId
from urlshortener.web.dashboard.clicks.value_icons import VALUES_BY_ICON


async def test_known_values_have_an_icon(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    user_agent = "Mozilla/5.0 (X11; Linux x86_64; rv:145.0) Gecko/20100101 Firefox/145.0"
    for number, site in enumerate(("https://www.bing.com/", "https://blog.example/")):
        event = AccessEvent(EventId("epoch", number), "cat", clock.at, user_agent, referer=site)
        await stats.record([AccessReader(Locations()).read(event)])
    page = (await browser.get("/ui/links/cat?period=today")).text
    icons = re.findall(r'<img src="/ui/static/values.svg[^#]*#(\w+)" alt="">([^<]+)', page)
    assert icons == [("search", "Bing"), ("firefox", "Firefox"), ("linux", "Linux"), ("desktop", "Desktop")]
    assert ">blog.example<" in page


async def test_the_file_contains_exactly_the_icons_that_are_used(browser: httpx.AsyncClient) -> None:
    file = await browser.get("/ui/static/values.svg")
    assert set(re.findall(r'id="(\w+)"', file.text)) == set(VALUES_BY_ICON)
