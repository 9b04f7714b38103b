"""The list of tags, and the page that shows the clicks on the links with a tag."""

import html
import re
from datetime import timedelta
from pathlib import Path
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.conftest import Clock, access_event
from tests.web.dashboard.pages import REFRESH, figures, follow, hidden_fields, shorten, text_of
from urlshortener.analytics import link_groups
from urlshortener.analytics.day_archive import Retention
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.errors import StoreUnavailable
from urlshortener.links import sql_tags
from urlshortener.links.service import LinkService
from urlshortener.web.dashboard.clicks import group_pages


async def test_the_page_of_a_tag_adds_up_the_clicks_on_its_links(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get("/ui/tags/spring%20sale?period=7d")
    assert "2 links" in text_of(page)
    assert figures(page) == {
        "Clicks by people": "21",
        "Previous period": "6",
        "Bots (not included)": "0",
        "All time": "27",
        "Last click": "today, 09:00",
    }
    links = re.findall(r'href="/ui/links/(\w+)\?period=7d">.*?"hint"> ([^<]*).*?<td>(\d+)', page.text)
    assert links == [("dog", "The dog", "14"), ("cat", "The cat", "7")]
    today = figures(await campaign.get("/ui/tags/spring%20sale?period=today"))
    assert (today["Clicks by people"], today["Previous period"]) == ("3", "3")
    unknown = await campaign.get("/ui/tags/unknown")
    assert (unknown.status_code, follow(unknown, "All tags")) == (404, "/ui/tags")
    assert "It may have been renamed or deleted." in text_of(unknown)


async def test_the_list_of_tags_leads_to_their_clicks_and_to_renaming(campaign: httpx.AsyncClient) -> None:
    tag_page = await campaign.get(follow(await campaign.get("/ui/tags?period=30d"), "spring sale"))
    assert figures(tag_page)["Clicks by people"] == "27"
    [action] = re.findall('<form class="actions" method="post" action="([^"]+)"', tag_page.text)
    question = await campaign.post(action, data={**hidden_fields(tag_page), "action": "rename_tag", "tag": "Easter"})
    assert follow(question, "Cancel") == "/ui/tags/spring%20sale?period=30d"
    renamed = await campaign.post(action, data=hidden_fields(question), follow_redirects=True)
    assert renamed.url.path == "/ui/tags/easter" and "Renamed the tag on 2 links." in text_of(renamed)
    assert figures(renamed)["Clicks by people"] == "27"
    assert "easter 2 links 0 pets 1 link 0 Edit About these numbers" in text_of(await campaign.get("/ui/tags"))


async def test_deleting_a_tag_on_its_page_leads_to_the_remaining_tags(campaign: httpx.AsyncClient) -> None:
    form = {**hidden_fields(await campaign.get("/ui/tags/pets")), "action": "delete_tag"}
    question = await campaign.post("/ui/change?tag=pets", data=form)
    page = await campaign.post("/ui/change?tag=pets", data=hidden_fields(question), follow_redirects=True)
    assert page.url.path == "/ui/tags" and "Deleted the tag from 1 link." in text_of(page)
    assert "spring sale" in page.text and "pets" not in page.text


async def test_the_list_of_tags_says_if_a_tag_has_no_numbers(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    page = text_of(await campaign.get("/ui/tags"))
    assert "pets 1 link 0 spring sale 2 links 0" in page and "left out" not in page  # no totals are saved yet
    monkeypatch.setattr(sql_tags, "_MAX_LINKS_PER_TAG", 1)
    page = text_of(await campaign.get("/ui/tags"))
    assert "spring sale – –" in page and "numbers are left out" in page


async def test_the_list_of_tags_has_pages(browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch) -> None:
    def names(page: httpx.Response) -> list[str]:
        return [html.unescape(name) for name in re.findall('"row"><a [^>]*href="/ui/tags/[^"]+">([^<]+)', page.text)]

    assert "No link has a tag yet." in text_of(await browser.get("/ui/tags"))
    monkeypatch.setattr(group_pages, "_TAGS_ON_A_PAGE", 2)
    await shorten(browser, "https://example.com/", tags="a, b, c&d #1, 福袋")
    first = await browser.get("/ui/tags")
    second = await browser.get(follow(first, "More tags"))
    assert (names(first), names(second)) == (["a", "b"], ["c&d #1", "福袋"])
    assert "More tags" not in second.text
    assert names(await browser.get(follow(second, "7 days"))) == names(second)
    assert names(await browser.get(follow(second, "First page"))) == names(first)
    assert names(await browser.get("/ui/tags?start=+B")) == ["b", "c&d #1"]
    assert "There are no tags from “龍” onwards." in text_of(await browser.get("/ui/tags?start=龍"))
    assert names(await browser.get("/ui/tags?start=a,%00%ff")) == ["b", "c&d #1"]


async def test_the_period_is_kept_while_tags_are_compared(campaign: httpx.AsyncClient) -> None:
    first = await campaign.get("/ui/tags/pets?from=2026-11-20&to=2026-11-22")
    tags = await campaign.get(follow(first, "All tags"))
    assert figures(await campaign.get(follow(tags, "spring sale")))["Clicks by people"] == "9"


async def test_the_list_of_tags_loads_the_clicks_of_a_period(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    await stats.record([access_event("cat", 500 + n, clock.at - timedelta(days=10)) for n in range(36)])
    tags = await campaign.get("/ui/tags")
    urls = re.findall('hx-get="([^"]+)"', (await campaign.get(follow(tags, "7 days"))).text)
    pets, sale = [(await campaign.get(html.unescape(url), headers=REFRESH)).text for url in urls]
    assert ">14</data>" in pets and ">no trend yet <br>(4 before)<" in pets  # too few clicks for a percentage
    assert ">21</data>" in sale and ">-50%<" in sale and 'width="50%"' in sale
    monkeypatch.setattr(link_groups, "MAX_LINKS", 1)
    assert ">at least " in (await campaign.get(html.unescape(urls[1]))).text


@pytest.mark.parametrize("query", ["from=2026-03-01&to=2026-03-05", "period=12m"])
async def test_the_list_of_tags_shows_30_days_instead_of_older_ones(campaign: httpx.AsyncClient, query: str) -> None:
    all_links = await campaign.get(f"/ui/clicks?{query}")
    tags = await campaign.get(follow(all_links, "Clicks by tag or campaign"))
    assert "Oct 25 – Nov 23, 2026" in text_of(tags)
    assert "a more recent period is shown" in tags.text


async def test_an_old_bookmark_of_a_tag_shows_a_recent_period(campaign: httpx.AsyncClient) -> None:
    path = "/ui/tags/pets?from=2026-03-01&to=2026-03-05"
    text = text_of(await campaign.get(path))
    assert "a more recent period is shown" in text and "Oct 25 – Nov 23, 2026" in text
    assert "a more recent period is shown" not in (await campaign.get("/ui/tags/pets?period=all")).text
    assert (await campaign.get(f"{path}&csv=clicks")).status_code == 422


async def test_all_time_of_a_new_tag_begins_with_its_first_link(campaign: httpx.AsyncClient, clock: Clock) -> None:
    clock.advance(days=2)
    page = await campaign.get("/ui/tags/pets?period=all")
    table = (await campaign.get(follow(page, "Clicks by day"))).text.split()
    assert table[1:] == ["2026-11-23,2", "2026-11-24,0", "2026-11-25,0"]


async def test_a_page_says_if_a_tag_has_too_many_links(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "Only the" not in text_of(await campaign.get("/ui/tags/spring%20sale"))
    monkeypatch.setattr(link_groups, "MAX_LINKS", 1)
    response = await campaign.get("/ui/tags/spring%20sale")
    assert "More than 1 links" in text_of(response)
    assert "Only the 1 links with the most clicks are included" in text_of(response)
    assert figures(response)["Clicks by people"] == "18"


async def test_a_refresh_includes_links_that_got_the_tag_after_the_page_was_opened(campaign: httpx.AsyncClient) -> None:
    path = "/ui/tags/pets?period=today"
    assert figures(await campaign.get(path))["Clicks by people"] == "2"
    await campaign.post("/ui/change", data={"action": "add_tag", "tag": "pets", "code": "fox"})
    assert figures(await campaign.get(path, headers=REFRESH))["Clicks by people"] == "5"


@pytest.mark.parametrize("period", ["30d", "all"])
async def test_the_page_of_a_tag_mentions_its_deleted_links_before_the_numbers(
    campaign: httpx.AsyncClient, period: str
) -> None:
    path = f"/ui/tags/spring sale?period={period}"
    await campaign.post("/ui/links/fox", data={"delete": "yes"})  # it does not have this tag
    text = text_of(await campaign.get(path))
    assert "deleted link" not in text.lower() and "are not included" not in text
    await campaign.post("/ui/links/cat", data={"delete": "yes"})
    page = await campaign.get(path)
    assert "1 deleted link is not included." in text_of(page).partition("Clicks by people")[0]
    assert 'aria-label="Restore cat"' in (await campaign.get(follow(page, "Show it"))).text


async def test_a_tag_whose_links_are_all_deleted_leads_to_them(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    await browser.post("/ui/links/cat", data={"delete": "yes"})
    deleted = await browser.get(follow(await browser.get("/ui/tags/pets"), "Search deleted links"))
    assert 'aria-label="Restore cat"' in deleted.text


async def test_the_page_of_a_tag_gives_no_number_for_many_deleted_links(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(group_pages, "_MAX_DELETED_LINKS", 1)
    await campaign.post("/ui/links/cat", data={"delete": "yes"})
    assert "Deleted links are not included." in text_of(await campaign.get("/ui/tags/spring sale"))


@pytest.mark.parametrize("error", [StoreUnavailable("No answer."), TimeoutError()])
async def test_the_page_of_a_tag_works_if_its_deleted_links_cannot_be_counted(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    monkeypatch.setattr(LinkService, "count", AsyncMock(side_effect=error))
    page = await campaign.get("/ui/tags/spring sale?period=7d")
    assert "Deleted links are not included." in text_of(page)
    assert figures(page)["Clicks by people"] == "21"


async def test_a_tag_on_the_page_of_a_link_leads_to_the_report_of_the_tag(campaign: httpx.AsyncClient) -> None:
    report = await campaign.get(follow(await campaign.get("/ui/links/cat"), "spring sale"))
    assert "Tag “spring sale”" in text_of(report)


async def test_the_page_of_a_tag_offers_no_period_whose_days_have_been_merged(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Retention, "first_single_day", lambda _, today: today.replace(day=1))
    page = await campaign.get("/ui/tags/pets")
    assert figures(page)["Clicks by people"] == "14"
    assert "period=30d" not in page.text
    reason = "daily clicks of the previous period are no longer stored"
    assert reason in text_of(await campaign.get("/ui/tags/pets?from=2026-11-01&to=2026-11-22&why=1"))
    assert reason not in text_of(await campaign.get("/ui/tags/pets?period=7d&why=1"))


async def test_the_order_of_the_tags_is_in_the_url(campaign: httpx.AsyncClient, tmp_path: Path, clock: Clock) -> None:
    database = SqliteDatabase(tmp_path / "links.db", is_shared=True)
    await LinkClicks(database).save([LinkStats("cat", 5, 0, 5, clock.at), LinkStats("dog", 1, 0, 1, clock.at)])
    await database.close()
    by_clicks = await campaign.get(follow(await campaign.get("/ui/tags"), "Total clicks"))
    assert re.findall('<th scope="row"><a [^>]*>([^<]+)', by_clicks.text) == ["spring sale", "pets"]
    assert "sort=clicks" in follow(by_clicks, "7 days")
    by_name = await campaign.get(follow(by_clicks, "Tag"))
    assert re.findall('<th scope="row"><a [^>]*>([^<]+)', by_name.text) == ["pets", "spring sale"]


async def test_the_list_of_tags_loads_a_total_only_if_the_stored_one_is_zero(
    campaign: httpx.AsyncClient, tmp_path: Path, clock: Clock
) -> None:
    database = SqliteDatabase(tmp_path / "links.db", is_shared=True)
    await LinkClicks(database).save([LinkStats("cat", 5, 0, 5, clock.at)])
    await database.close()
    [pets] = re.findall('hx-get="([^"]+)"', (await campaign.get("/ui/tags")).text)
    assert ">18</data>" in (await campaign.get(html.unescape(pets), headers=REFRESH)).text


async def test_a_tag_without_clicks_lists_its_links(browser: httpx.AsyncClient) -> None:
    await shorten(browser, url="https://example.com/", code="poster", tags="new")
    assert "Most clicked links /poster example.com" in text_of(await browser.get("/ui/tags/new"))
