"""The pages that show clicks: periods, graphs, filters, rankings and refreshes."""

import asyncio
import csv
import html
import io
import re
from datetime import UTC, date, datetime, timedelta

import httpx
import pytest

from tests.web.conftest import API_KEY, RETENTION, Clock, access_event
from tests.web.dashboard.pages import REFRESH, figures, follow, shorten, text_of
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.day_record import ALL_LINKS
from urlshortener.analytics.repository import LinkCounts, LinkStats
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.web.dashboard.clicks import reader, view


async def test_a_filtered_page_labels_the_tables_that_the_filter_does_not_apply_to(campaign: httpx.AsyncClient) -> None:
    filtered = await campaign.get("/ui/clicks?source=direct")
    assert "Referrer without the filter" in text_of(filtered) and "Country without the filter" in text_of(filtered)
    assert "Most clicked links without the filter" not in text_of(filtered)
    shown_at_once = filtered.text.partition('<details id="unfiltered">')[0]
    assert re.findall("<caption>([^<]+)", shown_at_once) == ["Most clicked links", "Referrer"]
    assert "cannot be filtered" in filtered.text.partition("<caption>")[0]
    [url] = re.findall('href="([^"]*)" aria-label="Remove the filter', filtered.text)
    unfiltered = await campaign.get(html.unescape(url))
    assert "Country" in text_of(unfiltered) and "Country without the filter" not in text_of(unfiltered)


@pytest.mark.parametrize(("path", "expected"), [("/ui/clicks", ["cat", "fox"]), ("/ui/tags/spring%20sale", ["cat"])])
async def test_a_filter_applies_to_the_most_clicked_links(
    campaign: httpx.AsyncClient,
    stats: SqliteAnalytics,
    archive: DayArchive,
    clock: Clock,
    path: str,
    expected: list[str],
) -> None:
    await stats.record(
        [access_event(code, 500 + n, clock.at, via="qr") for n, code in enumerate(["cat", "fox", "fox"])]
    )
    await archive.save(day_number(clock.at.date()) - 20, {"cat": {"8c": 3, "0QR code": 3}})
    page = await campaign.get(f"{path}?source=QR+code")
    assert re.findall(r'href="/ui/links/(\w+)', page.text) == expected
    assert "The cat4" in text_of(page)
    assert figures(await campaign.get(follow(page, "/cat"))) == {"Clicks by people": "4"}
    assert "No clicks match this filter" in text_of(await campaign.get(f"{path}?source=Google"))


async def test_a_most_clicked_link_without_a_title_is_shown_with_its_target(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, f"https://example.com/{'long' * 20}?utm_source=mail", code="cat")
    await stats.record([access_event("cat", 1, clock.at)])
    assert f"/cat mail · example.com/{'long' * 8}lon..." in text_of(await browser.get("/ui/clicks"))


@pytest.mark.parametrize(
    ("first", "last", "is_extended"),
    [("03-05", "03-31", True), ("03-01", "03-30", True), ("03-01", "03-31", False), ("11-05", "12-31", False)],
)
async def test_a_page_says_if_it_has_extended_the_chosen_dates(
    campaign: httpx.AsyncClient, first: str, last: str, is_extended: bool
) -> None:
    page = await campaign.get(f"/ui/clicks?from=2026-{first}&to=2026-{last}")
    assert ("extended to whole months" in page.text) == is_extended


async def test_the_page_names_the_days_of_the_previous_period(campaign: httpx.AsyncClient) -> None:
    ended = text_of(await campaign.get("/ui/clicks?from=2026-11-20&to=2026-11-22"))
    assert "Previous period: Nov 17 – 19, 2026" in ended
    assert ", until" not in ended
    today = text_of(await campaign.get("/ui/clicks?period=today"))
    assert "Previous period: Nov 22, 2026, until 10:15" in today


@pytest.mark.parametrize(
    ("minutes", "query", "end"),
    [
        (20, "", ", until 10:30."),
        (13 * 60 + 50, "", "."),
        (0, "&zone=Asia/Tokyo", ", until 19:15 (Asia/Tokyo)."),
    ],
)
async def test_the_previous_period_ends_with_the_current_quarter_hour(
    campaign: httpx.AsyncClient, clock: Clock, minutes: int, query: str, end: str
) -> None:
    clock.advance(minutes=minutes)
    page = await campaign.get(f"/ui/links/cat?period=30d{query}")
    assert f"no clicks in the previous period: Sep 25 – Oct 24, 2026{end}" in text_of(page)


async def test_the_explanation_names_the_clicks_that_are_in_neither_period(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get(follow(await campaign.get("/ui/clicks?period=today"), r"Why is it this number\?"))
    assert "Later clicks on Nov 22, 2026 are in neither period." in text_of(page)
    ended = await campaign.get("/ui/clicks?from=2026-11-20&to=2026-11-22")
    assert "neither period" not in (await campaign.get(follow(ended, r"Why is it this number\?"))).text


async def test_the_explanation_derives_the_number_of_the_period(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await stats.record([access_event("cat", number, clock.at, user_agent="curl/8.0") for number in (100, 101)])
    page = await campaign.get("/ui/links/cat?period=7d&why=1")
    assert "in this period9 Bots, such as link previews and curl− 2 Clicks by people= 7" in text_of(page)
    assert page.text.count("curl") == 1


async def test_the_explanation_leaves_out_points_that_do_not_apply(campaign: httpx.AsyncClient) -> None:
    await shorten(campaign, "https://example.com/", code="new")
    text = text_of(await campaign.get("/ui/links/new?why=1"))
    assert "curl" in text and "Repeated clicks" not in text and "no trend" not in text
    assert "Repeated clicks" in text_of(await campaign.get("/ui/links/cat?period=7d&why=1"))


async def test_a_link_that_was_never_clicked_has_only_one_figure(campaign: httpx.AsyncClient) -> None:
    await shorten(campaign, "https://example.com/", code="new")
    assert "Clicks by people0 Why is it this number?" in text_of(await campaign.get("/ui/links/new"))
    assert "Bots (not included)0" in text_of(await campaign.get("/ui/links/cat?from=2026-10-01&to=2026-10-02"))


async def test_a_period_without_clicks_has_advice_instead_of_a_graph(campaign: httpx.AsyncClient) -> None:
    await shorten(campaign, "https://example.com/", code="new")
    for path, advice in (
        ("/ui/links/new", "No clicks yet"),
        ("/ui/links/cat?from=2026-10-01&to=2026-10-02", "another"),
    ):
        page = await campaign.get(path)
        assert advice in text_of(page) and "<figure>" not in page.text and "Data table" not in page.text


async def test_a_link_without_clicks_can_be_tried_unless_it_is_disabled(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="new")
    assert follow(await browser.get("/ui/links/new"), "Open the short link").endswith("/new")
    await browser.post("/ui/links/new", data={"action": "disable"})
    assert "Open the short link" not in (await browser.get("/ui/links/new")).text


async def test_the_graph_marks_the_hour_that_has_not_ended(campaign: httpx.AsyncClient) -> None:
    today = await campaign.get("/ui/clicks?period=today")  # it is 10:00
    assert re.search(r'class="current" d="M9.5 [\d.]+L10.5 [\d.]+h.001"', today.text)
    assert "This hour so far" in today.text
    ended = await campaign.get("/ui/clicks?from=2026-11-20&to=2026-11-22")
    assert 'class="current"' not in ended.text and "so far" not in ended.text


@pytest.mark.parametrize("name", ["complete", "previous"])
async def test_solid_lines_end_at_the_last_complete_point(campaign: httpx.AsyncClient, name: str) -> None:
    async def points(query: str) -> int:
        [line] = re.findall(f'class="{name}" d="([^"]+)"', (await campaign.get(f"/ui/clicks?{query}")).text)
        return len(line.split("L"))

    assert await points("from=2026-11-20&to=2026-11-22") == 3
    assert await points("from=2026-11-21&to=2026-11-23") == 2
    assert await points("period=today") == 10  # it is 10:00


async def test_calendar_periods_are_offered_as_dates(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get("/ui/clicks?source=direct")
    assert follow(page, "Last week") == "/ui/clicks?from=2026-11-16&to=2026-11-22&source=direct"
    expected = {"Yesterday": "6", "Last week": "42", "This month": "54", "Last month": "0"}
    pages = {label: await campaign.get(follow(page, label)) for label in expected}
    assert {label: figures(each)["Clicks by people"] for label, each in pages.items()} == expected


@pytest.mark.parametrize(
    ("now", "dates", "days_before"),
    [
        (datetime(2026, 12, 1, 0, 30, tzinfo=UTC), "from=2026-11-01&to=2026-11-30", 31),
        (datetime(2026, 11, 9, 12, tzinfo=UTC), "from=2026-10-01&to=2026-10-31", 30),
        (datetime(2026, 11, 9, 12, tzinfo=UTC), "from=2026-11-01&to=2026-11-09", 9),
        (datetime(2026, 11, 30, 12, tzinfo=UTC), "from=2026-11-01&to=2026-11-30", 30),
        (datetime(2027, 3, 30, 12, tzinfo=UTC), "from=2027-03-01&to=2027-03-30", 28),
    ],
)
async def test_a_month_is_compared_with_the_month_before(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, now: datetime, dates: str, days_before: int
) -> None:
    clock.at = now
    await browser.post("/ui/sign-in", data={"key": API_KEY})
    await shorten(browser, "https://example.com/", code="cat")
    first = day_number((date.fromisoformat(dates[5:15]) - timedelta(days=1)).replace(day=1))
    days = {day: {"8c": 1, "940": 1} for day in range(first, day_number(now.date()))}  # one click at 10:00
    await stats.load([LinkCounts("cat", LinkStats("cat", len(days), 0, 0, None), days)])
    page = await browser.get(f"/ui/links/cat?{dates}")
    assert figures(page)["Previous period"] == str(days_before)
    assert re.search(r"Previous period: \w+ 1\D", text_of(page))
    assert ("Rest of the previous period" in page.text) == (days_before == 31)
    table = csv.DictReader(io.StringIO((await browser.get(f"/ui/links/cat?{dates}&csv=clicks")).text))
    assert sum(int(row["previous_clicks"] or 0) for row in table) == days_before


async def test_the_form_for_other_dates_begins_with_the_shown_period(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get("/ui/clicks?period=7d")
    assert re.findall('type="date"[^>]* value="([^"]*)"', page.text) == ["2026-11-17", "2026-11-23"]


def test_calendar_periods_cross_the_new_year_and_leave_out_deleted_days() -> None:
    today = date(2027, 1, 3)  # a Sunday
    periods = view.calendar_periods(date(2026, 12, 1), today)
    assert periods["Last week"] == (date(2026, 12, 21), date(2026, 12, 27))
    assert periods["Last month"] == (date(2026, 12, 1), date(2026, 12, 31))
    assert list(view.calendar_periods(date(2027, 1, 1), today)) == ["Yesterday", "This month"]


@pytest.mark.parametrize(
    ("period", "language", "label"),
    [("7d", "en", "Mon 23"), ("7d", "de", "Mo. 23."), ("7d", "ja", "23日(月)"), ("30d", "en", "Nov 23")],
)
async def test_the_graph_of_a_week_is_labelled_with_weekdays(
    campaign: httpx.AsyncClient, period: str, language: str, label: str
) -> None:
    page = await campaign.get(f"/ui/clicks?period={period}", headers={"Accept-Language": language})
    assert re.findall("<text[^>]*>([^<]+)", page.text)[-1] == label


async def test_hours_are_shown_in_the_time_zone_of_the_reader(campaign: httpx.AsyncClient) -> None:
    assert "your time zone" not in text_of(await campaign.get("/ui/clicks"))
    campaign.cookies["timezone"] = "America/New_York"
    today = await campaign.get("/ui/clicks?period=today")
    assert re.findall('<th scope="row">([^<]+)', today.text)[:2] == ["19:00", "20:00"]
    assert "Days begin at midnight (UTC). That is 19:00 in your time zone (America/New_York)." in text_of(today)
    assert "Nov 23, 2026 (UTC)" in text_of(today)
    assert "That is 19:00 in your time zone" in text_of(await campaign.get("/ui/live"))
    assert "2026-11-22 19:00," in (await campaign.get("/ui/clicks?period=today&csv=clicks")).text
    days = await campaign.get("/ui/clicks?period=7d")
    assert re.findall('<th scope="row">([^<]+)', days.text)[6] == "Mon, Nov 23"


@pytest.mark.parametrize(("path", "status"), [("/ui/links/cat", 422), ("/ui/clicks", 422), ("/ui/tags/pets", 200)])
async def test_the_date_fields_offer_only_days_that_can_be_shown(
    campaign: httpx.AsyncClient, path: str, status: int
) -> None:
    [(first, last)] = re.findall('id="from"[^>]* min="([^"]+)" max="([^"]+)"', (await campaign.get(path)).text)
    page = await campaign.get(f"{path}?from={first}&to={last}")
    assert page.status_code == 200 and "a more recent period is shown" not in page.text
    earlier = date.fromisoformat(first) - timedelta(days=1)
    page = await campaign.get(f"{path}?from={earlier}&to={last}")
    assert page.status_code == status
    assert ("a more recent period is shown" in page.text) == (status == 200)


async def test_the_page_of_all_links_shows_those_with_the_most_clicks(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get("/ui/clicks?period=week&why=1")
    assert figures(page)["Clicks by people"] == "6"
    assert re.findall(r'href="/ui/links/(\w+)[^"]*">', page.text) == ["fox", "dog", "cat"]
    assert "Counting is up to date." in text_of(page)


async def test_among_many_links_a_link_enters_the_ranking_within_a_minute(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    async def most_clicked() -> tuple[str, str]:
        page = await campaign.get("/ui/clicks?period=today")
        code, count = re.findall(r'href="/ui/links/(\w+)[^"]*">[^<]*</a>.*?<td>(\d+)', page.text)[0]
        return code, count

    await shorten(campaign, "https://example.com/", code="new")
    await stats.record([access_event(f"link{n}", 1000 + n, clock.at) for n in range(300)])
    assert await most_clicked() == ("fox", "3")
    await stats.record([access_event(code, 2000 + n, clock.at) for n, code in enumerate(["fox", *["new"] * 9])])
    assert await most_clicked() == ("fox", "4")
    clock.at += timedelta(minutes=1)
    assert await most_clicked() == ("new", "9")


@pytest.mark.parametrize("path", ["/ui/links/cat", "/ui/clicks"])
async def test_a_period_includes_the_clicks_that_are_too_old_for_the_graph(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock, path: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", 1, clock.at)])
    record = {"0Google": 5, "8c": 5, "948": 5}
    await archive.save(day_number(date(2025, 3, 10)), {"cat": record, ALL_LINKS: record})
    await archive.clean_up(clock.at.date(), RETENTION)
    for last_day, shown, expected in [("2025-03-31", " – 31, 2025", "5"), ("2026-11-23", ", 2025 – Nov 23, 2026", "6")]:
        page = await browser.get(f"{path}?from=2025-03-01&to={last_day}")
        assert figures(page)["Clicks by people"] == expected
        assert f"Mar 1{shown}" in text_of(page)
        assert "The graph has no clicks before" in text_of(page)
        table = await browser.get(f"{path}?from=2025-03-01&to={last_day}&csv=clicks")
        assert "2025-03-10" not in table.text, "a deleted count must not appear as 0"
        assert ("csv=clicks" in page.text) == table.is_success == (last_day == "2026-11-23")
        filtered = await browser.get(f"{path}?from=2025-03-01&to={last_day}&source=Google")
        assert figures(filtered)["Clicks by people"] == "5"
        assert "The graph has no clicks before Sep 1, 2026" in text_of(filtered)
    table = await browser.get(f"{path}?from=2025-03-01&to=2026-11-23&source=Google&csv=clicks")
    assert table.headers["Content-Disposition"].endswith("_2026-09-01_2026-11-23_UTC.csv")
    assert "The graph has no clicks before" not in text_of(await browser.get(path))


@pytest.mark.parametrize("path", ["/ui/links/cat", "/ui/tags/spring%20sale", "/ui/clicks"])
async def test_a_refresh_sends_the_clicks_only_if_they_have_changed(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock, path: str
) -> None:
    page = await campaign.get(path)
    shown = re.search(r'name="shown" value="(\w+)"', page.text)
    assert shown is not None
    assert (await campaign.get(path, params={"shown": shown[1]}, headers=REFRESH)).status_code == 204
    await stats.record([access_event("cat", 1_000, clock.at)])
    await asyncio.sleep(2.1)  # the sums of a tag are kept for 2 seconds
    refreshed = await campaign.get(path, params={"shown": shown[1]}, headers=REFRESH)
    assert int(figures(refreshed)["Clicks by people"]) == int(figures(page)["Clicks by people"]) + 1
    assert "<html" not in refreshed.text and "<form" not in refreshed.text


async def test_a_deleted_link_among_the_most_clicked_is_marked_and_not_linked(campaign: httpx.AsyncClient) -> None:
    await campaign.post("/ui/change", data={"action": "delete", "code": "fox"})
    page = await campaign.get("/ui/clicks")
    assert "fox (deleted)" in text_of(page)
    assert ("/ui/links/fox" in page.text, "/ui/links/dog" in page.text) == (False, True)


async def test_the_form_for_other_dates_keeps_the_filter(campaign: httpx.AsyncClient) -> None:
    page = await campaign.get("/ui/clicks?period=7d&source=direct")
    assert '<input type="hidden" name="source" value="direct">' in page.text


async def test_pages_appear_while_the_counts_are_slow(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def hang(*_: object) -> None:
        await asyncio.Event().wait()

    monkeypatch.setattr(SqliteAnalytics, "days", hang)
    monkeypatch.setattr(reader, "_MAX_SECONDS", 0.1)
    async with asyncio.timeout(5):
        assert "No clicks are lost" in text_of(await campaign.get("/ui/links/cat"))


async def test_pages_have_at_most_60_kb(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    sources = [f"https://a-rather-long-host-name-{n}.example/" for n in range(300)]
    await stats.record([access_event("cat", n, clock.at, referer=source) for n, source in enumerate(sources)])
    page = await browser.get("/ui/links/cat?period=12m")
    assert len(page.content) < 60_000
    assert '<th scope="row">Nov 2026<td>300\n' in page.text, "a long period is shown by month"


async def test_an_unknown_country_is_explained(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    for number, (code, address) in enumerate({"public": "8.8.8.0", "private": "10.0.0.0"}.items()):
        await shorten(browser, "https://example.com/", code=code)
        await stats.record([access_event(code, number, clock.at, ip_address=address)])
    public, private, both = [
        text_of(await browser.get(f"/ui/{path}")) for path in ("links/public", "links/private", "clicks")
    ]
    assert "no known country" not in public
    assert "no known country" in private and "reverse proxy" in private
    assert "no known country" in both and "reverse proxy" not in both


async def test_an_error_page_names_the_cause_and_leads_back_to_the_links(campaign: httpx.AsyncClient) -> None:
    path = "/ui/clicks?from=2027-11-18&to=2027-11-19"
    detail = (await campaign.get(path)).json()["detail"]
    page = await campaign.get(path, headers={"Accept": "text/html"})
    assert f"{detail} All links" in text_of(page)
    assert 'href="/ui"' in page.text


async def test_the_page_explains_why_a_test_with_curl_is_not_in_the_graph(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert "curl" not in text_of(await browser.get("/ui/links/cat"))
    await stats.record([access_event("cat", 0, clock.at, user_agent="curl/8.14.1")])
    assert "programs such as curl" in text_of(await browser.get("/ui/links/cat"))


async def test_the_most_clicked_links_show_their_campaign_source(
    browser: httpx.AsyncClient, archive: DayArchive, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/?utm_source=radio", code="cat", title="Sale", tags="sale")
    await archive.save(day_number(clock.at.date()) - 20, {"cat": {"8c": 4}})
    assert "/cat Sale · radio" in text_of(await browser.get("/ui/tags/sale"))


async def test_a_breakdown_shows_the_share_of_each_value(
    browser: httpx.AsyncClient, archive: DayArchive, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    record = {"8c": 400, "1DE": 299, "1FR": 1, "1other": 100}
    await archive.save(day_number(clock.at.date()) - 20, {"cat": record})
    page = text_of(await browser.get("/ui/links/cat?period=30d"))
    assert "Germany299 75% France1 <1% Other100 25%" in page
    assert re.findall('data-flag="(.*?)"', (await browser.get("/ui/links/cat?period=30d")).text) == ["🇩🇪", "🇫🇷"]


async def test_the_most_clicked_links_show_their_share_of_all_clicks(campaign: httpx.AsyncClient) -> None:
    page = (await campaign.get("/ui/tags/spring%20sale?period=7d")).text
    ranking = page.partition("Most clicked links")[2].partition("</table>")[0]
    assert re.findall(r"<td>(\d+)\s*<td>(\d+)%", ranking) == [("14", "67"), ("7", "33")]
