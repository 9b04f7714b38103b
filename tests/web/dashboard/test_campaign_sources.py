"""The table that adds up the clicks on links by the `utm_source` of their targets."""

import csv
import re
from collections.abc import Mapping
from datetime import date, timedelta
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.conftest import Clock, access_event
from tests.web.dashboard.imports import check
from tests.web.dashboard.pages import figures, follow, shorten, text_of
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.day_record import CLICKS
from urlshortener.analytics.service import MAX_RANKED_LINKS, AnalyticsService
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.web.dashboard.clicks.comparison import MAX_LINKS_WITH_PREVIOUS


async def create_clicked_links(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, clicks_by_query: Mapping[str, int]
) -> None:
    codes = []
    for number, (query, clicks) in enumerate(clicks_by_query.items()):
        await shorten(browser, f"https://example.com/?{query}", code=f"link{number}", tags="sale")
        codes += [f"link{number}"] * clicks
    await stats.record([access_event(code, number, clock.at) for number, code in enumerate(codes)])


def sources(page: httpx.Response) -> list[tuple[str, str]]:
    table = page.text.partition("Campaign source (UTM)")[2].partition("</table>")[0]
    return re.findall(r'<th scope="row">([^<]*).*?<td>(\d+)', table)


@pytest.mark.parametrize("path", ["/ui/clicks", "/ui/tags/sale"])
async def test_links_with_the_same_source_are_added_up(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str
) -> None:
    clicks = {"utm_source=radio": 3, "utm_source=e%20mail": 3, "a=1&utm_source=E+Mail": 1, "utm_medium=print": 5}
    await create_clicked_links(browser, stats, clock, clicks)
    page = await browser.get(path)
    assert sources(page) == [("e mail", "4"), ("radio", "3"), ("Without a source", "5")]
    assert "most clicked links are included" not in text_of(page)


async def test_the_source_of_a_deleted_link_is_unknown(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_source=radio": 3, "utm_source=mail": 2})
    await browser.post("/ui/links/link0", data={"delete": "yes"})
    assert sources(await browser.get("/ui/clicks")) == [("mail", "2"), ("Other", "3")]


async def test_the_table_is_left_out_if_no_link_has_a_source(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_medium=print": 1})
    page = text_of(await browser.get("/ui/clicks"))
    assert "Most clicked links" in page and "Campaign source" not in page


async def test_the_table_says_if_it_has_only_the_most_clicked_links(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await create_clicked_links(browser, stats, clock, {f"utm_source=s{n}": 1 for n in range(MAX_RANKED_LINKS + 1)})
    page = await browser.get("/ui/tags/sale")
    assert sources(page)[8:] == [("Other", str(MAX_RANKED_LINKS - 8))]
    assert f"Only the {MAX_RANKED_LINKS} most clicked links are included." in text_of(page)


@pytest.mark.parametrize("path", ["/ui/clicks", "/ui/tags/sale"])
@pytest.mark.parametrize("count", [MAX_RANKED_LINKS, MAX_RANKED_LINKS + 1])
async def test_a_filtered_ranking_mentions_its_limit_only_if_clicks_are_missing(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str, count: int
) -> None:
    await create_clicked_links(browser, stats, clock, {f"n={n}": 1 for n in range(count)})
    page = text_of(await browser.get(path, params={"source": "direct"}))
    assert "Most clicked links" in page
    assert ("The filter is applied only to" in page) == (count > MAX_RANKED_LINKS)


@pytest.mark.parametrize(("path", "previous"), [("/ui/clicks", ["", "", ""]), ("/ui/tags/sale", ["2", "0", "0"])])
async def test_the_download_has_more_links_than_the_table(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str, previous: list[str]
) -> None:
    clicks = {f"utm_source=mail&n={n}": 1 for n in range(MAX_RANKED_LINKS)} | {"utm_source==1": 3, "utm_medium=x": 2}
    await create_clicked_links(browser, stats, clock, clicks)
    await stats.record([access_event(f"link{n}", 100 + n, clock.at - timedelta(hours=25)) for n in range(2)])
    page = await browser.get(path, params={"period": "today"})
    table = await browser.get(follow(page, "Clicks by campaign source, in total and by day"))
    assert list(csv.reader(table.text.removeprefix("\ufeff").splitlines())) == [
        ["utm_source", "clicks", "previous_clicks", "2026-11-23"],
        ["mail", str(MAX_RANKED_LINKS), previous[0], str(MAX_RANKED_LINKS)],
        ["'=1", "3", previous[1], "3"],
        ["", "2", previous[2], "2"],
    ]


async def test_a_source_without_clicks_is_listed(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_source=radio": 0})
    await shorten(browser, "https://example.com/?utm_source=mail", code="mail", tags="sale")
    await stats.record([access_event("mail", 1, clock.at)])
    page = await browser.get("/ui/tags/sale")
    assert sources(page) == [("mail", "1"), ("radio", "0")]
    assert "radio0 0%" in text_of(page)
    assert "\nradio,0," in (await browser.get("/ui/tags/sale?csv=utm_source")).text


async def test_a_large_tag_has_totals_that_include_clicks_too_old_for_a_period(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.web.dashboard.clicks.group_pages.MAX_LINKS_FOR_GRAPH", 2)
    await create_clicked_links(browser, stats, clock, {"utm_source=tv": 0, "utm_source=mail": 2, "utm_source=radio": 1})
    await stats.record([access_event("link2", 10 + n, clock.at - timedelta(days=400)) for n in range(3)])
    await stats.record([access_event("link1", 20, clock.at, user_agent="curl/8.0")])
    page = await browser.get(follow(await browser.get("/ui/tags/sale"), "All time"))
    assert figures(page) == {"Clicks by people": "6"}
    assert follow(page, "/link2") == "/ui/links/link2?period=all"
    assert (await browser.get("/ui/tags/sale?period=all&csv=country")).status_code == 404
    assert sources(page) == [("radio", "4"), ("mail", "2"), ("tv", "0")]
    table = await browser.get(follow(page, "Clicks by campaign source"))
    assert table.text.split() == ["\ufeffutm_source,clicks,previous_clicks", "radio,4,", "mail,2,", "tv,0,"]
    table = await browser.get(follow(page, "Clicks by link"))
    assert table.text.split()[1] == "link2,,https://example.com/?utm_source=radio,sale,radio,,,4,"


async def test_the_page_of_a_campaign_leads_to_its_links_without_the_tag(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/?utm_campaign=sale", code="untagged")
    await shorten(browser, "https://example.com/sale", code="unrelated", tags="shop")
    await create_clicked_links(browser, stats, clock, {"utm_campaign=Sale": 1})
    found = await browser.get(follow(await browser.get("/ui/tags/sale"), "Search for links with this UTM campaign"))
    assert "untagged" in found.text and "unrelated" not in found.text
    assert "this UTM campaign" not in (await browser.get("/ui/tags/shop")).text


@pytest.mark.parametrize(("query", "is_explained"), [("utm_source=radio", True), ("utm_medium=print", False)])
async def test_referrers_are_explained_only_beside_campaign_sources(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, query: str, is_explained: bool
) -> None:
    await create_clicked_links(browser, stats, clock, {query: 1})
    page = text_of(await browser.get("/ui/clicks"))
    assert "Referrer" in page
    assert ("the site that visitors came from" in page) == is_explained


async def test_the_export_of_links_has_their_channels_and_an_import_ignores_them(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/?utm_source=e%20mail&utm_campaign==1#utm_medium=no", code="cat")
    exported = (await browser.get("/ui/links.csv")).text.removeprefix("\ufeff")
    [row] = csv.DictReader(exported.splitlines())
    assert [row[f"utm_{name}_in_url"] for name in ("source", "medium", "campaign")] == ["e mail", "", "'=1"]
    edited = exported.replace("e%20mail", "radio").replace("cat,", "dog,")
    page = await check(browser, edited)
    assert "utm_source=radio" in page.text and "e mail" not in page.text and "_in_url" not in page.text


@pytest.mark.parametrize("path", ["/ui/clicks?csv=links", "/ui/clicks?csv=utm_source", "/api/v1/urls.csv"])
async def test_control_characters_in_a_source_stay_encoded_in_exports(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str
) -> None:
    await shorten(browser, "https://example.com/?utm_source=%C3%BC%00%1B%C2%9B%0A", code="cat")
    await stats.record([access_event("cat", 1, clock.at)])
    file = await (browser if path.startswith("/ui") else shortener).get(path)
    assert "ü%00%1B%C2%9B," in file.text


async def create_last_weeks_clicks(stats: SqliteAnalytics, clock: Clock, *clicks: int) -> None:
    codes = [f"link{number}" for number, count in enumerate(clicks) for _ in range(count)]
    at = clock.at - timedelta(days=12)
    await stats.record([access_event(code, 1_000 + number, at) for number, code in enumerate(codes)])


async def test_the_trend_of_a_source_includes_all_its_links(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    clicks = {"utm_source=radio": 25, "utm_source=mail": 20, "utm_source=Mail": 10, "a&utm_source=mail": 0, "a": 1}
    await create_clicked_links(browser, stats, clock, clicks)
    await create_last_weeks_clicks(stats, clock, 50, 5, 5, 10, 2)
    tag = await browser.get("/ui/tags/sale?period=7d")
    for page in (tag, await browser.get(follow(tag, "Show the trend of each link"))):
        assert sources(page) == [("mail", "30"), ("radio", "25"), ("Without a source", "1")]
        assert "mail30 20 +50% radio25 50 -50% Without a source1 2 –" in text_of(page)


@pytest.mark.parametrize(("path", "count"), [("/ui/tags/sale", MAX_LINKS_WITH_PREVIOUS + 1), ("/ui/clicks", 2)])
async def test_trends_of_sources_are_not_shown_if_they_could_leave_out_links(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str, count: int
) -> None:
    await create_clicked_links(browser, stats, clock, {f"utm_source={number}": 1 for number in range(count)})
    await create_last_weeks_clicks(stats, clock, 20)
    page = await browser.get(path, params={"period": "7d"})
    text = text_of(page)
    assert "Campaign source (UTM)" in text and "by-source" not in page.text
    assert ("Show the trend of each link" if count == 2 else "Show the trends of these 10 links") in text


async def test_sources_with_one_link_each_have_trends_only_on_the_page_of_the_tag(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_source=mail": 2, "utm_source=radio": 1})
    await create_last_weeks_clicks(stats, clock, 1, 1)
    page = await browser.get("/ui/tags/sale?period=7d")
    assert "SourceClicksPrevious mail2 1 radio1 1" in text_of(page)
    text = text_of(await browser.get(follow(page, "Compare these links")))
    assert "radio" in text and "Campaign source" not in text


@pytest.mark.parametrize(("last_week", "is_suggested"), [(40, True), (30, False)])
async def test_after_a_late_start_the_last_7_days_are_suggested_if_a_source_has_a_trend_there(
    browser: httpx.AsyncClient,
    stats: SqliteAnalytics,
    archive: DayArchive,
    clock: Clock,
    *,
    last_week: int,
    is_suggested: bool,
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_source=mail": 2, "utm_source=radio": 1})
    await create_last_weeks_clicks(stats, clock, last_week // 2, last_week // 2)
    await archive.save(day_number(date(2026, 10, 20)), {"link0": {CLICKS: 25}})
    month = await browser.get("/ui/tags/sale?period=30d")
    assert "SourceClicksPrevious mail" in text_of(month) and "Compare these links" in month.text
    assert ("Show trends for the last 7 days" in month.text) == is_suggested
    if is_suggested:
        week = text_of(await browser.get(follow(month, "Show trends for the last 7 days")))
        assert "mail2 20 -90%" in week and "Show trends" not in week


async def test_sources_have_no_trends_with_a_filter_or_if_reading_them_fails(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_source=mail": 2, "utm_source=radio": 1})
    await create_last_weeks_clicks(stats, clock, 1, 1)
    filtered = await browser.get("/ui/tags/sale?period=7d&source=direct")
    monkeypatch.setattr(AnalyticsService, "previous_clicks", AsyncMock(side_effect=TimeoutError))
    for page in (filtered, await browser.get("/ui/tags/sale?period=7d")):
        assert sources(page) == [("mail", "2"), ("radio", "1")] and "by-source" not in page.text


async def test_a_single_source_has_no_table_of_trends(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await create_clicked_links(browser, stats, clock, {"utm_source=mail": 1, "a&utm_source=mail": 1})
    await create_last_weeks_clicks(stats, clock, 1)
    page = await browser.get("/ui/tags/sale?period=7d")
    assert "by-source" not in page.text
    assert "Campaign source" not in text_of(await browser.get(follow(page, "Compare these links")))


async def test_a_tag_in_the_url_of_all_clicks_opens_the_page_of_this_tag(browser: httpx.AsyncClient) -> None:
    assert (await browser.get("/ui/clicks?tag=A/b&period=7d")).headers["Location"] == "/ui/tags/a%2Fb?period=7d"
    assert (await browser.get("/ui/clicks?tag=")).status_code == 200
