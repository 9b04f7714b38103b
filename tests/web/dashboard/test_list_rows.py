"""What a row in the list of links shows."""

import re
from datetime import timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links, access_event
from tests.web.dashboard.pages import change, found, save, shorten, text_of
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.web.dashboard.link_counts import sparkline


def test_a_sparkline_has_a_point_for_each_day() -> None:
    assert sparkline([0, 10, 5]) == "M-1 22V19l1 0l1-18l1 9H3V22z"
    assert sparkline([1]) == "M-1 22V15l1 0H1V22z", "few clicks stay low"
    assert sparkline([0, 0, 0, 0, 10]) == "M-1 22V19l1 0l3 0l1-18H5V22z"


async def test_the_list_says_if_only_bots_have_followed_a_link(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert "bot click" not in text_of(await browser.get("/ui"))
    await stats.record([access_event("cat", 0, clock.at, user_agent="curl/8.0")])
    assert "Total clicks 0 1 bot click" in text_of(await browser.get("/ui"))
    await stats.record([access_event("cat", 1, clock.at, user_agent="curl/8.0")])
    assert 'href="/ui/links/cat?period=all&why=1">2 bot clicks</a>' in (await browser.get("/ui")).text


@pytest.mark.parametrize(
    ("query", "shown"),
    [
        ("?utm_source=poster&utm_campaign=spring%20sale", " poster, spring sale"),
        ("?id=7&utm_source=poster&a=%20#top", "?id=7&a=%20#top poster"),
        ("?utm_source=&utm_term", ""),
        ("?id=7#utm_source=mail", "?id=7#utm_source=mail"),
        ("?utm_source=feature%2Flogin&utm_term=%2541%0A", " feature/login, %41%0A"),
        ("?utm_source=%E2%80%AEa", " %E2%80%AEa"),  # this character would reverse the text
    ],
)
async def test_the_list_shows_a_campaign_without_the_names_of_its_parameters(
    browser: httpx.AsyncClient, query: str, shown: str
) -> None:
    await shorten(browser, f"https://example.com/sale{query}")
    assert f"example.com/sale{shown} Total clicks" in text_of(await browser.get("/ui"))


async def test_the_list_shortens_targets(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://www.example.com/secure")
    await shorten(browser, "http://www.example.com/insecure")
    await shorten(browser, "https://www.com/a.b")
    page = text_of(await browser.get("/ui"))
    assert " example.com/secure" in page
    assert " www.com/a.b" in page
    assert " http://www.example.com/insecure" in page


async def test_the_list_repeats_no_campaign_value_except_the_source(browser: httpx.AsyncClient) -> None:
    await shorten(
        browser, "https://example.com/sale?utm_source=a&utm_medium=b&utm_term=c&utm_campaign=sale", tags="a, c"
    )
    assert "<span>example.com/sale</span> <span>a, b</span>" in (await browser.get("/ui")).text


async def test_the_tag_of_the_filter_comes_first_in_a_row(browser: httpx.AsyncClient) -> None:
    await shorten(browser, url="https://example.com/", tags="a, b, c, z")
    assert "z a b and 1 more" in text_of(await browser.get("/ui?tag=z"))


async def test_a_tag_that_matches_the_search_comes_first_in_a_row(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", tags="a, b, c, zebra crossing")
    assert "zebra crossing a b and 1 more" in text_of(await browser.get("/ui?q=Zebra+example"))


async def test_links_to_a_blocked_domain_are_marked(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://shop.evil.example/", code="now")
    await shorten(browser, "https://example.com/", code="later", expires_at="2030-01-15", expired_url="evil.example/x")
    await shorten(browser, "https://example.com/", code="never")
    links.blocked_domains.in_file = frozenset({"evil.example"})
    text = text_of(await browser.get("/ui"))
    assert set(re.findall(r"(now|later|never) blocked domain", text)) == {
        "later",
        "now",
    }
    assert "Target from Jan 16, 2030, 00:00: https://evil.example/x" in text
    assert text.count("blocked domain, link still enabled") == 2
    await change(browser, action="disable", code="now")
    assert "now disabled blocked domain created" in text_of(await browser.get("/ui"))


async def test_a_domain_filter_shows_the_target_after_expiry_that_it_matches(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", expired_url="evil.example/x")
    confirmation = await browser.post("/ui/change?domain=evil.example", data={"all": "yes", "action": "disable"})
    assert "Target after expiry: https://evil.example/x" in text_of(confirmation)
    page = await browser.get("/ui?domain=evil.example")
    assert "Target after expiry: https://evil.example/x" in text_of(page)
    assert "evil.example" not in text_of(await browser.get("/ui"))


async def test_an_expired_link_shows_where_it_leads_now(browser: httpx.AsyncClient, clock: Clock) -> None:
    expires_at = (clock.at + timedelta(days=1)).date().isoformat()
    await shorten(browser, "https://example.com/", expires_at=expires_at, expired_url="example.com/over")
    clock.at += timedelta(days=3)
    assert '<span class="target" title="example.com/over">' in (await browser.get("/ui")).text


async def test_the_source_is_shown_first_after_it_has_been_edited(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/?utm_id=7", code="cat", utm_source="instagram", utm_medium="social")
    await save(browser, "cat", utm_source="ig")
    assert "ig, social, 7" in text_of(await browser.get("/ui"))


@pytest.mark.parametrize(
    ("sort", "expected"), [("clicks", ["ant", "bee", "cat"]), ("last_click", ["bee", "ant", "cat"])]
)
async def test_a_page_is_sorted_by_the_clicks_that_it_shows_before_they_are_saved(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, sort: str, expected: list[str]
) -> None:
    for code in expected:
        await shorten(browser, "https://example.com/", code=code)
    earlier = clock.at - timedelta(minutes=1)
    await stats.record(
        [access_event("ant", 1, earlier), access_event("ant", 2, earlier), access_event("bee", 3, clock.at)]
    )
    assert await found(browser, sort=sort) == expected
