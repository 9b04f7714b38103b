"""The filter for links without clicks, on the pages and in the API."""

import csv
from datetime import timedelta

import httpx
import pytest

from tests.web.conftest import Clock
from tests.web.dashboard.pages import follow, found, shorten, text_of
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats


@pytest.mark.parametrize("filters", [{}, {"tag": "sale"}, {"q": "example"}, {"sort": "clicks"}, {"sort": "changed"}])
async def test_links_without_clicks_are_listed_and_exported(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock, filters: dict[str, str]
) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, "https://example.com/", code=code, tags="sale")
        clock.at += timedelta(seconds=1)
    if filters.keys() & {"tag", "q"}:
        await shorten(browser, "https://other.test/", code="other")
    totals, query = LinkClicks(sessions._database), {"state": "unclicked", **filters}
    await totals.save([LinkStats("ant", 5, 5, 1, clock.at), LinkStats("cat", 1, 0, 1, clock.at)])  # only bots for `ant`
    assert await found(browser, **query) == ["bee", "ant"]
    export = await browser.get(follow(await browser.get("/ui", params=query), "Export"))
    assert [row[0] for row in csv.reader(export.text.splitlines()[1:])] == ["bee", "ant"]
    await totals.save([LinkStats(code, 6, 5, 1, clock.at) for code in ("ant", "bee")])
    assert "No link matches all filters." in text_of(await browser.get("/ui", params=query))


@pytest.mark.parametrize("sort", ["created", "clicks", "last_click"])
async def test_the_api_lists_and_changes_links_without_clicks(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, sessions: Sessions, clock: Clock, sort: str
) -> None:
    for code in ("bee", "cat", "ant"):
        await shorten(browser, "https://example.com/", code=code)
        clock.at += timedelta(seconds=1)
    await LinkClicks(sessions._database).save([LinkStats("cat", 1, 0, 1, clock.at)])
    path = f"/api/v1/urls?state=unclicked&sort={sort}&limit=1&total=true"
    first = (await shortener.get(path)).json()
    second = (await shortener.get(f"{path}&cursor={first['next_cursor']}")).json()
    assert [link["code"] for link in first["items"] + second["items"]] == ["ant", "bee"]
    assert (first["total"], second["next_cursor"]) == (2, None)
    body = {"filter": {"state": "unclicked"}, "change": {"delete": True}}
    assert (await shortener.post("/api/v1/urls/changes", json=body)).json()["changed"] == 2
    assert await found(browser) == ["cat"]


async def test_all_links_without_clicks_can_be_disabled(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, "https://example.com/", code=code)
    await LinkClicks(sessions._database).save([LinkStats("cat", 1, 0, 1, clock.at)])
    form = {"action": "disable", "all": "yes"}
    question = text_of(await browser.post("/ui/change?state=unclicked", data=form))
    assert "Disable 2 links?" in question and "Without clicks" in question
    assert "first click in the last minute" in question
    await browser.post("/ui/change?state=unclicked", data={**form, "total": "2"})
    assert await found(browser, state="active") == ["cat"]
