"""The page that shows how many clicks are answered, counted and waiting."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import httpx
import pytest

from tests.links.stores import migrated_database
from tests.web.conftest import Clock, access_event
from tests.web.test_dashboard import text_of
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.delayed_clicks import DelayedClicks
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.web.dashboard import live_page


async def test_the_page_shows_clicks_and_systems_also_during_an_outage(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_page, "_KEPT_SECONDS", -1)
    await stats.record([access_event("cat", number, clock.at) for number in range(3)])
    assert "Redirects today3 Counted3 Waiting to be counted0" in text_of(await browser.get("/ui/live"))

    async def fail(*_: Any) -> None:
        raise StoreUnavailable("Redis does not answer.")

    monkeypatch.setattr(stats, "days", fail)
    page = text_of(await browser.get("/ui/live"))
    assert "Redirects todayunknown Counted3" in page
    assert "The counts cannot be read at the moment. These are from" in page
    assert "Redisok" in page
    monkeypatch.undo()
    page = text_of(await browser.get("/ui/live"))
    assert "the number of waiting clicks is unknown" in page


async def test_the_page_shows_the_clicks_that_were_counted_while_it_was_open(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_page, "_KEPT_SECONDS", -1)
    await stats.record([access_event("cat", 0, clock.at)])
    assert "Open a short link" in text_of(await browser.get("/ui/live"))
    await stats.record([access_event("cat", number, clock.at) for number in (1, 2)])
    assert "2 clicks were counted in" in text_of(await browser.get("/ui/live"))
    clock.advance(hours=15)  # past midnight
    page = text_of(await browser.get("/ui/live"))
    assert "Counted0" in page and "2 clicks were counted in" in page


def test_clicks_are_spread_over_the_seconds_without_samples() -> None:
    page = live_page.LivePage(Mock(), Mock(), {}, Mock())
    page._samples.extend(live_page._Sample(at, counted, 0) for at, counted in ((100, 50), (104, 59), (105, 60)))
    assert page._counted_by_second(105)[-6:] == [0, 2, 2, 2, 3, 1]


async def test_only_the_systems_are_shown_while_sessions_cannot_be_checked(
    browser: httpx.AsyncClient, sessions: Sessions, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any) -> None:
        raise StoreUnavailable("PostgreSQL does not answer.")

    assert "Counted" in text_of(await browser.get("/ui/live"))
    monkeypatch.setattr(sessions, "find", fail)
    page = text_of(await browser.get("/ui/live"))
    assert "PostgreSQLunavailable Redisok" in page
    assert "Counted" not in page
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
