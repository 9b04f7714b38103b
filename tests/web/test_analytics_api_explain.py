"""The analytics API explains the count of a link, even during an outage."""

import httpx
import pytest

from tests.web.api import created, no_database
from tests.web.conftest import Clock, access_event, client_for, open_analytics
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.server.readiness import Readiness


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
