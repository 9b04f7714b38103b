"""The page that shows how many clicks are answered, counted and waiting."""

import re
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
from msgspec.structs import replace

from tests.links.stores import migrated_database
from tests.web.conftest import Clock, access_event
from tests.web.dashboard.pages import shorten, text_of
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.delayed_clicks import DelayedClicks
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import Role, admin_of
from urlshortener.web.dashboard import live_page
from urlshortener.web.dashboard.live_history import LiveHistory, RecentLinks


async def test_the_page_shows_clicks_and_systems_also_during_an_outage(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_page, "_KEPT_SECONDS", -1)
    await stats.record([access_event("cat", number, clock.at) for number in range(3)])
    page = text_of(await browser.get("/ui/live"))
    assert "Counting is up to date" in page and "Clicks today3" in page
    assert "Redirected 3 Waiting to be counted 0 Counted 3 Redis ok" in page
    assert "Last 24 hours3 " in page

    assert "data-problem" not in (await browser.get("/ui/live")).text

    async def fail(*_: Any) -> None:
        raise StoreUnavailable("Redis does not answer.")

    monkeypatch.setattr(stats, "days", fail)
    page = text_of(await browser.get("/ui/live"))
    assert "Redirected unknown Waiting to be counted unknown Counted 3 Redis ok" in page
    assert "Counting is up to date" not in page
    assert "Recently clicked No links can be shown" in page
    assert " open data-problem" in (await browser.get("/ui/live")).text
    assert "The counts cannot be read at the moment. These are from" in page
    monkeypatch.undo()
    page = text_of(await browser.get("/ui/live"))
    assert "the number of waiting clicks is unknown" in page


async def test_the_page_shows_the_clicks_that_were_counted_while_it_was_open(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_page, "_KEPT_SECONDS", -1)
    await stats.record([access_event("cat", 0, clock.at)])
    assert "last minute shows 0 clicks" in text_of(await browser.get("/ui/live"))
    await stats.record([access_event("cat", number, clock.at) for number in (1, 2)])
    clock.advance(seconds=1)
    page = text_of(await browser.get("/ui/live"))
    assert "last minute shows 2 clicks" in page
    clock.advance(hours=15)  # past midnight
    page = text_of(await browser.get("/ui/live"))
    assert "Counted 0" in page and "shows 2 clicks" in page
    assert '<path class="earlier" d="M' in (await browser.get("/ui/live")).text


async def test_the_hours_are_labelled_in_the_time_zone_of_the_reader(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", 0, clock.at)])  # at 10:00 UTC
    browser.cookies["timezone"] = "Asia/Kolkata"
    assert "16:30 22:30 04:30 10:30 now" in text_of(await browser.get("/ui/live"))


async def test_the_hours_include_all_spaces(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, sessions: Sessions, clock: Clock
) -> None:
    await ApiKeys(sessions._database, clock).create(admin_of("team"), "a key", Role.VIEWER)
    earlier = replace(access_event("dog", 1, clock.at - timedelta(hours=3)), space="team")
    await stats.record([access_event("cat", 0, clock.at), earlier])
    page = await browser.get("/ui/live")
    assert "Counted 2" in text_of(page) and "These numbers include all spaces." in page.text
    assert re.findall(r"M(\d+)\.", page.text.partition("card today")[2].partition("</svg>")[0]) == ["20", "23"]


async def test_the_page_names_the_links_that_were_just_clicked(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_page, "_KEPT_SECONDS", -1)
    for code in ("cat", "dog", "fox"):
        await shorten(browser, "https://example.com/", code=code, title=code)
    assert "Recently clicked Open a short link" in text_of(await browser.get("/ui/live"))
    await stats.record([access_event("cat", 0, clock.at), access_event("dog", 1, clock.at)])
    clock.advance(minutes=14)
    page = text_of(await browser.get("/ui/live"))
    assert "Last click14 minutes ago" in page and "/dog14 minutes ago" in page and "/dog1 " in page
    await stats.record([access_event("cat", 2, clock.at, user_agent="curl/8.0")])
    page = text_of(await browser.get("/ui/live"))
    assert "Recently clicked (including bots)" in page
    assert "Last click /catjust now /dog14 minutes ago Most clicked today LinkClicks today /cat1 /dog1" in page
    await browser.post("/ui/links/cat", data={"delete": "yes"})
    assert "/cat" not in text_of(await browser.get("/ui/live"))


async def test_bots_are_shown_separately_as_on_the_other_pages(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code, title=code)
    earlier = clock.at - timedelta(hours=3)
    await stats.record([access_event("cat", number, earlier, user_agent="curl/8.0") for number in range(5)])
    await stats.record([access_event("dog", 5, clock.at)])
    page = await browser.get("/ui/live")
    assert "Clicks today1 Last 24 hours1 Bots today (not included)5" in text_of(page) and "Counted 6" in text_of(page)
    assert re.findall(r"/[a-z]+\d", text_of(page).partition("Most clicked today")[2]) == ["/dog1"]
    assert re.findall(r"M(\d+)\.", page.text.partition("card today")[2].partition("</svg>")[0]) == ["23"]


async def test_the_last_click_is_shown_even_if_it_was_before_today(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, sessions: Sessions, clock: Clock
) -> None:
    for code in ("cat", *(f"new{number}" for number in range(6))):
        await shorten(browser, "https://example.com/", code=code, title=code)
    await stats.record([access_event("cat", 0, clock.at)])
    await LinkClicks(sessions._database).save([LinkStats("cat", 1, 0, 1, clock.at)])
    clock.advance(days=2)
    assert "/cat2 days ago Most clicked today The links that people" in text_of(await browser.get("/ui/live"))


def test_a_link_is_recent_for_a_minute_after_its_click() -> None:
    recent = RecentLinks()
    for at, clicks in ((0, {}), (1, {"cat": 1}), (40, {"cat": 1, "dog": 2}), (62, {"cat": 1, "dog": 2})):
        recent.add(at, clicks)
    assert recent.latest() == ["dog"]
    assert not recent.needs_restart(122) and recent.needs_restart(123)


def test_the_links_of_the_first_sample_are_ordered_by_their_last_click() -> None:
    recent, clicks = RecentLinks(), {"cat": 1, "dog": 9, "fox": 5}
    recent.restart(100, clicks, {"cat": 2, "dog": 30, "fox": 61})
    assert recent.latest() == ["dog", "cat"]
    recent.add(101, {**clicks, "owl": 1})
    assert recent.latest() == ["dog", "cat", "owl"]


def test_a_new_click_replaces_the_link_that_was_clicked_longest_ago() -> None:
    recent = RecentLinks()
    for count in range(27):
        recent.add(count, {f"link-{number}": 100 - number for number in range(count)})
    assert recent.latest() == [f"link-{number}" for number in range(1, 26)]


async def test_links_that_were_clicked_just_before_the_page_was_opened_are_shown(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    codes = [f"link{number}" for number in range(30)]
    for code in [*codes, *(f"unused{number}" for number in range(5))]:
        await shorten(browser, "https://example.com/", code=code, title=code)
    clicked = [*codes[5:], *codes[5:], *codes[:5]]
    times = [clock.at - timedelta(milliseconds=60 - number) for number in range(len(clicked))]
    await stats.record([access_event(code, n, times[n], user_agent="curl/8.0") for n, code in enumerate(clicked)])
    latest = text_of(await browser.get("/ui/live")).partition("Most clicked today")[0]
    assert re.findall(r"/link(\d+)just now", latest) == ["4", "3", "2", "1", "0"]


async def test_links_that_were_clicked_between_two_updates_are_sorted_by_their_last_click(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_page, "_KEPT_SECONDS", -1)
    codes = [f"link{number}" for number in range(12)]
    for code in codes:
        await shorten(browser, "https://example.com/", code=code, title=code)
    await browser.get("/ui/live")
    clicked = [*codes[6:], *codes[6:], *codes[:6]]  # the latest links have the fewest clicks
    times = [clock.at - timedelta(milliseconds=20 - number) for number in range(len(clicked))]
    await stats.record([access_event(code, number, times[number]) for number, code in enumerate(clicked)])
    latest = text_of(await browser.get("/ui/live")).partition("Most clicked today")[0]
    assert re.findall(r"/link(\d+)just now", latest) == ["5", "4", "3", "2", "1"]


@pytest.mark.parametrize("interval", [1.0, 1.08, 6.0])
def test_constant_traffic_has_a_constant_graph_without_delays(interval: float) -> None:
    history = LiveHistory()
    for number in range(100):
        history.add(number * interval, round(100 * number * interval), waiting=5)
    assert set(history.counted_by_second()[1:]) == {100}
    assert not history.has_delays


def test_the_clicks_of_a_long_outage_appear_when_it_ends() -> None:
    history = LiveHistory()
    history.add(0, counted=1_000, waiting=7)
    for second in range(1, 70):
        history.repeat_last(second)
    assert not history.is_keeping_up
    history.add(70, counted=1_700, waiting=0)
    assert history.counted_by_second() == [0] * 59 + [700]
    assert history.waiting_by_second() == [7] * 59 + [0]
    assert history.has_delays and history.is_keeping_up


async def test_only_the_systems_are_shown_while_sessions_cannot_be_checked(
    browser: httpx.AsyncClient, sessions: Sessions, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any) -> None:
        raise StoreUnavailable("PostgreSQL does not answer.")

    assert "Counted 0" in text_of(await browser.get("/ui/live"))
    monkeypatch.setattr(sessions, "find", fail)
    page = text_of(await browser.get("/ui/live"))
    assert "Redirected unknown PostgreSQL unavailable Waiting to be counted unknown Counted unknown Redis ok" in page
    assert "today" not in page
    unavailable = await browser.post("/ui", headers={"Accept": "text/html"})
    assert unavailable.status_code == 503
    assert "Reload this page in a moment" in text_of(unavailable)


@pytest.mark.parametrize("backend", ["sqlite", "postgresql"])
async def test_the_reports_of_processes_are_added_until_they_are_outdated(
    backend: str, request: pytest.FixtureRequest, tmp_path: Path, clock: Clock
) -> None:
    database = await migrated_database(backend, request, tmp_path)
    clicks = DelayedClicks(database, clock)
    assert await clicks.total() == 0
    for epoch, number in (("a", 5), ("b", 2), ("a", 7)):
        await clicks.report(epoch, number)
    assert await clicks.total() == 9
    await clicks.report("a", 0)
    assert await clicks.total() == 2
    clock.advance(seconds=11)
    assert await clicks.total() == 0
    await database.close()
