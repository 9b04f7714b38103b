"""Clicks are downloaded as CSV files: by day, by link and by tag."""

import asyncio
import csv
import html
import io
import re
from datetime import date

import httpx
import pytest

from tests.web.conftest import RETENTION, Clock, access_event
from tests.web.dashboard.pages import figures, follow, shorten
from urlshortener.analytics import link_groups
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.day_record import TOP_LINKS
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.links import sql_tags
from urlshortener.web.dashboard.clicks import group_pages, reader, tables


async def download_tags(browser: httpx.AsyncClient, query: str) -> list[str]:
    """Return the lines of the file that the list of tags offers."""
    file = await browser.get(follow(await browser.get(f"/ui/tags?{query}"), "Download[a-z ]* CSV"))
    return file.content.decode("utf-8-sig").splitlines()


@pytest.mark.parametrize(
    ("query", "lines"),
    [
        ("", ["tag,links,clicks", "pets,1,0", "spring sale,2,0"]),  # no totals are saved yet
        ("period=7d&sort=clicks", ["tag,links,clicks,previous_clicks", "spring sale,2,21,6", "pets,1,14,4"]),
        ("from=2026-11-20&to=2026-11-22&start=s", ["tag,links,clicks,previous_clicks", "spring sale,2,9,9"]),
    ],
)
async def test_the_list_of_tags_can_be_downloaded(campaign: httpx.AsyncClient, query: str, lines: list[str]) -> None:
    assert await download_tags(campaign, query) == lines


@pytest.mark.parametrize("query", ["", "period=7d"])
async def test_the_download_of_tags_marks_incomplete_numbers(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, query: str
) -> None:
    monkeypatch.setattr(link_groups, "MAX_LINKS", 1)
    monkeypatch.setattr(sql_tags, "_MAX_LINKS_PER_TAG", 1)
    heading, pets, sale = [line.rpartition(",")[2] for line in await download_tags(campaign, query)]
    assert heading == "note" and sale and not pets


@pytest.mark.parametrize("query", ["/pets?total=1", "/pets?csv=links", "?period=7d&csv=tags"])
async def test_totals_and_downloads_have_a_time_limit(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch, query: str
) -> None:
    monkeypatch.setattr(reader, "_MAX_SECONDS", 0.01)
    monkeypatch.setattr(group_pages, "MAX_DOWNLOAD_SECONDS", 0.01)
    monkeypatch.setattr(stats, "records_by_day", lambda *_: asyncio.Event().wait())
    assert (await campaign.get(f"/ui/tags{query}")).status_code == 503


async def test_the_name_of_a_filtered_download_contains_the_filter(campaign: httpx.AsyncClient) -> None:
    for content, name in {"clicks": "all_source_direct_clicks_", "country": "all_country_"}.items():
        response = await campaign.get(f"/ui/clicks?source=direct&csv={content}")
        assert f"''{name}2026" in response.headers["Content-Disposition"]


async def test_links_can_be_exported_from_the_import_page(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get("/ui/import")
    urls = {name: html.unescape(url) for name, url in re.findall(r'<h3>(.*?)</h3> <a [^>]*href="(.*?)"', page.text)}
    links = await campaign.get(urls["All links"])
    assert sorted(row.partition(",")[0] for row in links.text.splitlines()[1:]) == ["cat", "dog", "fox"]


@pytest.mark.parametrize("content", ["clicks", "links"])
async def test_the_export_has_the_same_periods_and_files_as_the_report(
    campaign: httpx.AsyncClient, content: str
) -> None:
    export, report = await campaign.get("/ui/import"), await campaign.get("/ui/clicks")
    names = {label: name for name, label in re.findall(r'<option value="(\w+)"[^>]*>(.*?)</option>', export.text)}
    menu = report.text.partition('<nav class="periods"')[2].partition("</nav>")[0]
    urls = {label: html.unescape(url) for url, label in re.findall(r'href="(.*?)"[^>]*>(.*?)</a>', menu)}
    assert "Last month" in urls and f'name="csv" value="{content}"' in export.text
    for label, url in urls.items():
        file = await campaign.get("/ui/clicks", params={"period": names[label], "csv": content})
        expected = await campaign.get(f"{url}&csv={content}")
        assert (file.headers["Content-Disposition"], file.text) == (
            expected.headers["Content-Disposition"],
            expected.text,
        )


async def test_clicks_on_a_group_of_links_can_be_filtered_and_downloaded(campaign: httpx.AsyncClient) -> None:
    for path, clicks_today in {"/ui/clicks": "6", "/ui/tags/spring%20sale": "3"}.items():
        page = await campaign.get(f"{path}?period=today&source=direct")
        assert figures(page)["Clicks by people"] == clicks_today
        table = await campaign.get(f"{path}?period=today&csv=source")
        assert table.text.splitlines() == ["\ufeffsource,clicks", f"direct,{clicks_today}"]


async def download_by_link(browser: httpx.AsyncClient, path: str) -> list[dict[str, str]]:
    table = await browser.get(follow(await browser.get(path), "Clicks by link[^<]*"))
    return list(csv.DictReader(io.StringIO(table.content.decode("utf-8-sig"))))


@pytest.mark.parametrize(
    ("path", "codes"), [("/ui/clicks", ["fox", "dog", "cat"]), ("/ui/tags/spring%20sale", ["dog", "cat"])]
)
async def test_clicks_can_be_downloaded_by_link_and_day(
    campaign: httpx.AsyncClient,
    stats: SqliteAnalytics,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
    path: str,
    codes: list[str],
) -> None:
    monkeypatch.setattr(tables, "_LINKS_PER_STEP", 1)
    await stats.record(
        [access_event("dog", 500, clock.at, via="qr"), access_event("dog", 501, clock.at, user_agent="curl/8")]
    )
    path += "?from=2026-11-22&to=2026-11-23"
    rows = await download_by_link(campaign, path)
    assert [row["code"] for row in rows] == codes
    dog = {"code": "dog", "title": "The dog", "url": "https://example.com/", "tags": "pets,spring sale"}
    dog |= dict.fromkeys(("utm_source", "utm_medium", "utm_campaign"), "")
    assert rows[-2] == {**dog, "clicks": "5", "previous_clicks": "4", "2026-11-22": "2", "2026-11-23": "3"}
    assert str(sum(int(row["clicks"]) for row in rows)) == figures(await campaign.get(path))["Clicks by people"]
    filtered = await download_by_link(campaign, f"{path}&source=QR+code")
    assert filtered == [{**dog, "clicks": "1", "previous_clicks": "", "2026-11-22": "0", "2026-11-23": "1"}]


async def test_the_download_by_link_has_a_column_for_each_merged_month(
    campaign: httpx.AsyncClient, archive: DayArchive, clock: Clock
) -> None:
    for day in (date(2026, 3, 5), date(2026, 3, 9), date(2026, 10, 2)):
        await archive.save(day_number(day), {"cat": {"8c": 20}, TOP_LINKS: {"7cat": 20}})
    await archive.clean_up(clock.at.date(), RETENTION)
    cat = (await download_by_link(campaign, "/ui/clicks?period=12m"))[0]
    assert (cat["clicks"], cat["2026-03"], cat["2026-04"], cat["2026-10-02"]) == ("69", "40", "0", "20")


async def test_the_download_by_link_has_no_formulas_and_no_details_of_deleted_links(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(campaign, "https://example.com/", code="owl", title="=1+1", tags="@sum")
    await stats.record([access_event("owl", 500, clock.at)])
    await campaign.post("/ui/links/fox", data={"delete": "yes"})
    fox, *_, owl = await download_by_link(campaign, "/ui/clicks")
    assert (owl["title"], owl["tags"]) == ("'=1+1", "'@sum")
    assert (fox["code"], fox["title"], fox["url"], fox["clicks"]) == ("fox", "", "", "27")


@pytest.mark.parametrize(("content", "name"), [("links", "by_link"), ("utm_source", "by_utm_source")])
async def test_the_name_of_a_download_says_how_clicks_are_grouped(
    campaign: httpx.AsyncClient, content: str, name: str
) -> None:
    response = await campaign.get(f"/ui/clicks?period=today&csv={content}")
    assert f"''all_clicks_{name}_2026-" in response.headers["Content-Disposition"]


async def test_the_name_of_a_download_contains_a_japanese_tag(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", tags="春")
    response = await browser.get("/ui/tags/春?period=today&csv=clicks")
    assert response.headers["Content-Disposition"].startswith("attachment; filename*=UTF-8''%E6%98%A5_clicks_")
