"""The page that compares the clicks on several links."""

import csv
import html
import re
from collections import Counter
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from urllib.parse import urlencode
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.web.conftest import RETENTION, Clock, access_event
from tests.web.dashboard.pages import REFRESH, change, figures, follow, shorten, sign_in, text_of
from urlshortener.accounts.people import People
from urlshortener.analytics.access_record import day_number, first_quarter_hour
from urlshortener.analytics.calendar import Calendar, Period
from urlshortener.analytics.day_archive import DayArchive, may_be_archived
from urlshortener.analytics.day_record import ALL_LINKS, BOTS, CLICKS, quarter_hour_keys
from urlshortener.analytics.repository import LinkCounts
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import Role
from urlshortener.web.dashboard.clicks.comparison import MAX_LINKS_WITH_PREVIOUS, format_late_start

CAT_AND_DOG = "/ui/clicks/compare?code=cat&code=dog"
NOVEMBER_10 = day_number(date(2026, 11, 10))


@pytest.fixture(autouse=True)
async def _pets(browser: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock) -> None:
    """People clicked /cat twice on November 10 and once today. They clicked /dog four times today, and /eel never."""
    for code in ("cat", "dog", "eel"):
        await shorten(browser, "https://example.com/", code=code, tags="pets", title=code)
    await archive.save(NOVEMBER_10, {"cat": {"8c": 3, "8b": 1}})
    codes = ["cat", "dog", "dog", "dog", "dog"]
    await stats.record([access_event(code, number, clock.at - timedelta(hours=1)) for number, code in enumerate(codes)])


def data_table(page: httpx.Response) -> dict[str, list[str]]:
    """Return the rows by their first cell. Rows with only zeros are left out."""
    table = page.text.partition('id="numbers"')[2].partition("</table>")[0]
    rows = (re.findall(r"<t[hd](?: [^>]*)?>([^<\n]*)", row) for row in table.split("<tr>")[1:])
    return {first: others for first, *others in rows if set(others) != {"0"}}


async def create_on(browser: httpx.AsyncClient, clock: Clock, code: str, day: date) -> None:
    now = clock.at
    clock.at = datetime.combine(day, now.timetz())
    await shorten(browser, "https://example.com/", code=code)
    clock.at = now


def with_suggestion(page: httpx.Response, code: str) -> str:
    """Return the URL that the button for a suggested link opens."""
    form = page.text.partition('<form class="card"')[2].partition("</form>")[0]
    assert f'name="code" value="{code}">+' in form
    return "/ui/clicks/compare?" + urlencode(
        [*re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form), ("code", code)]
    )


def labelled(page: httpx.Response, label: str) -> str:
    [url] = re.findall(f'href="([^"]+)" aria-label="{label}"', page.text)
    return html.unescape(str(url))


async def test_each_link_has_its_own_daily_clicks_without_bots(browser: httpx.AsyncClient) -> None:
    page = await browser.get(f"{CAT_AND_DOG}&code=cat")
    assert data_table(page) == {"Day": ["/cat", "/dog"], "Tue, Nov 10": ["2", "0"], "Mon, Nov 23": ["1", "4"]}
    assert "/dog4 57% /cat3 43%" in text_of(page)
    assert figures(page) == {"Clicks by people": "7", "/cat": "3", "/dog": "4"}
    assert "still being counted" in page.text


@pytest.mark.parametrize(
    ("period", "days_ago", "row"),
    [
        ("period=today", 1, "/dog4 20 -80%"),
        ("period=7d", 7, "/dog4 20 no trend yet"),  # the first half of that period has no clicks
        ("period=30d", 30, "/dog4 20 no trend yet"),
        ("from=2026-11-22&to=2026-11-22", 2, "/dog0 25 -100%"),
    ],
)
async def test_each_link_is_compared_with_the_same_part_of_the_previous_period(
    browser: httpx.AsyncClient,
    stats: SqliteAnalytics,
    archive: DayArchive,
    clock: Clock,
    *,
    period: str,
    days_ago: int,
    row: str,
) -> None:
    # People clicked 20 times at 9:00 and 5 times at 11:00. A bot clicked at 9:00. It is 10:00 now.
    day = day_number(clock.at.date()) - days_ago
    early, late = 96 * day + 36, 96 * day + 44
    keys = [*quarter_hour_keys(early, day, is_bot=False) * 20, *quarter_hour_keys(early, day, is_bot=True)]
    record = Counter([*keys, *quarter_hour_keys(late, day, is_bot=False) * 5])
    records = {CLICKS: 26, BOTS: 1, **record}
    if may_be_archived(day, day + days_ago):
        await archive.save(day, {"dog": records})
    else:
        await stats.load([LinkCounts("dog", None, {day: records})])
    page = await browser.get(f"{CAT_AND_DOG}&{period}")
    assert row in text_of(page)
    previous = figures(await browser.get(f"/ui/links/dog?{period}"))["Previous period"].split()[0]
    file = (await browser.get(f"{CAT_AND_DOG}&{period}&csv=links")).text.removeprefix("\ufeff")
    assert {each["code"]: each["previous_clicks"] for each in csv.DictReader(file.splitlines())}["dog"] == previous


@pytest.mark.parametrize("path", ["/ui/tags/pets", "/ui/clicks"])
async def test_the_ranking_links_to_a_comparison_with_the_previous_period(
    browser: httpx.AsyncClient, archive: DayArchive, path: str
) -> None:
    record = {CLICKS: 2, **Counter(quarter_hour_keys(96 * NOVEMBER_10, NOVEMBER_10, is_bot=False) * 2)}
    await archive.save(NOVEMBER_10, {"cat": record, ALL_LINKS: record})
    page = await browser.get(follow(await browser.get(f"{path}?period=7d"), "Compare these links"))
    assert "/dog4 0 new /cat1 2 –" in text_of(page)
    assert "Compare these links" not in (await browser.get(f"{path}?period=today")).text


async def test_only_the_csv_file_has_the_previous_period_for_many_links(browser: httpx.AsyncClient) -> None:
    codes = [f"link{number}" for number in range(MAX_LINKS_WITH_PREVIOUS)]
    for code in codes:
        await shorten(browser, "https://example.com/", code=code)
    page = await browser.get("/ui/clicks/compare", params={"code": ["cat", *codes], "period": "7d"})
    assert "/cat1 100%" in text_of(page) and "To see the previous period" in page.text
    assert ",pets,,,,1,2," in (await browser.get(follow(page, "Clicks by link and day"))).text


async def test_many_links_without_clicks_still_have_the_csv_file(browser: httpx.AsyncClient) -> None:
    codes = [f"link{number}" for number in range(MAX_LINKS_WITH_PREVIOUS + 1)]
    for code in codes:
        await shorten(browser, "https://example.com/", code=code)
    page = await browser.get("/ui/clicks/compare", params={"code": codes, "period": "7d"})
    assert "No clicks by people" in page.text and "download the CSV file" in page.text
    assert "previous_clicks" in (await browser.get(follow(page, "Clicks by link and day"))).text


async def test_no_comparison_is_offered_if_the_previous_days_have_been_merged(
    browser: httpx.AsyncClient, archive: DayArchive
) -> None:
    day = day_number(date(2026, 9, 20))
    await archive.save(day, {ALL_LINKS: {CLICKS: 1, **Counter(quarter_hour_keys(96 * day, day, is_bot=False))}})
    page = await browser.get("/ui/clicks?from=2026-10-01&to=2026-11-23")  # compared with August and September
    assert figures(page)["Previous period"] == "1" and "Most clicked links" in page.text
    assert "Compare these links" not in page.text


async def test_the_page_says_if_the_previous_period_has_no_clicks(browser: httpx.AsyncClient) -> None:
    notice = "There were no clicks in the previous period"
    today = await browser.get(f"{CAT_AND_DOG}&period=today")
    assert f"{notice}: Nov 22, 2026, until\u00a010:15." in today.text
    assert f"{notice}: Nov 21, 2026." in (await browser.get(f"{CAT_AND_DOG}&from=2026-11-22&to=2026-11-22")).text
    assert notice not in (await browser.get(f"{CAT_AND_DOG}&period=7d")).text


async def test_the_page_gives_each_reason_for_a_missing_trend(
    browser: httpx.AsyncClient, archive: DayArchive, clock: Clock
) -> None:
    for code in ("late", "rare"):
        await create_on(browser, clock, code, date(2026, 10, 9))  # the last day of the previous period's first half
    await archive.save(day_number(date(2026, 10, 20)), {"late": {CLICKS: 25}})
    reasons = {"dog": "New links have no trend", "late": "first clicks late", "rare": "too few clicks"}
    for codes in (["late"], ["dog", "late"], ["late", "rare"], ["dog", "late", "rare"]):
        page = await browser.get("/ui/clicks/compare", params={"code": codes, "period": "30d"})
        assert [code for code, reason in reasons.items() if reason in page.text] == codes
    assert "/dog4 0 new /late" in text_of(page) and "0 25 no trend yet /rare" in text_of(page)
    assert "last 7 days" not in page.text, "that period has no trend either"


async def test_a_link_is_not_new_in_a_period_before_its_creation(browser: httpx.AsyncClient) -> None:
    assert "/cat0 2 –" in text_of(await browser.get(f"{CAT_AND_DOG}&from=2026-11-11&to=2026-11-11"))


@pytest.mark.parametrize(("previous", "row"), [(0, "/dog24 89% /cat"), (5000, "/dog24 5,000 no trend yet /cat3 0 new")])
async def test_the_last_7_days_are_suggested_if_they_give_a_link_its_only_trend(
    browser: httpx.AsyncClient, archive: DayArchive, previous: int, row: str
) -> None:
    await archive.save(day_number(date(2026, 10, 20)), {"dog": {CLICKS: previous}})
    await archive.save(NOVEMBER_10 + 1, {"dog": {CLICKS: 20}})
    month = await browser.get(f"{CAT_AND_DOG}&period=30d")
    assert row in text_of(month)
    week = text_of(await browser.get(follow(month, "Show trends for the last 7 days")))
    assert "/dog4 20 -80% /cat1 2 –" in week and "Show trends" not in week


async def test_the_legend_has_the_trend_of_each_link(browser: httpx.AsyncClient, archive: DayArchive) -> None:
    await archive.save(day_number(date(2026, 10, 1)), {"dog": {CLICKS: 40}})
    assert "/cat3 (new link) /dog4 -90%" in text_of(await browser.get(f"{CAT_AND_DOG}&period=30d"))


@pytest.mark.parametrize("calendar", [Calendar(Clock(), RETENTION, ZoneInfo("Europe/Berlin"))])
@pytest.mark.parametrize(("hour", "minute", "previous"), [(0, 10, 2), (0, 20, 3), (23, 10, 3), (23, 40, 4)])
async def test_after_a_clock_change_the_previous_period_ends_at_the_current_time_of_day(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, calendar: Calendar, *, hour: int, minute: int, previous: int
) -> None:
    # The previous week had an extra hour. Its last day is October 27.
    calendar.now = lambda: datetime(2026, 11, 3, hour, minute, tzinfo=calendar.zone).astimezone(UTC)
    for day, times in ((26, [(22, 30), (23, 30)]), (27, [(0, 15), (23, 30)])):
        number = day_number(date(2026, 10, day))
        quarters = (first_quarter_hour(datetime(2026, 10, day, *time, tzinfo=calendar.zone)) for time in times)
        keys = [key for quarter in quarters for key in quarter_hour_keys(quarter, number, is_bot=False)]
        await stats.load([LinkCounts("eel", None, {number: {CLICKS: 2, **Counter(keys)}})])
    for path in ("/ui/links/eel", "/ui/tags/pets"):
        assert figures(await browser.get(f"{path}?period=7d"))["Previous period"] == str(previous)
    assert f"/eel0 {previous} " in text_of(await browser.get("/ui/clicks/compare?code=eel&period=7d"))


@pytest.mark.parametrize(("today", "expected"), [(date(2026, 1, 2), "Oct 5"), (date(2026, 11, 23), "Oct 5, 2025")])
def test_a_late_start_has_a_year_only_if_it_would_be_ambiguous(today: date, expected: str) -> None:
    assert format_late_start([0, 30], Period(date(2025, 10, 4), date(2025, 10, 6)), today) == expected


async def test_a_single_day_is_shown_by_hour(browser: httpx.AsyncClient, clock: Clock) -> None:
    page = await browser.get(follow(await browser.get(CAT_AND_DOG), "Today"))
    assert data_table(page) == {"Hour": ["/cat", "/dog"], f"{clock.at.hour - 1:02}:00": ["1", "4"]}


@pytest.mark.parametrize("calendar", [Calendar(Clock(), replace(RETENTION, quarter_hours=timedelta(days=7)))])
async def test_a_day_whose_hours_were_deleted_still_has_its_clicks(browser: httpx.AsyncClient) -> None:
    page = await browser.get(f"{CAT_AND_DOG}&from=2026-11-10&to=2026-11-10")
    assert data_table(page) == {"Day": ["/cat", "/dog"], "Tue, Nov 10": ["2", "0"]} and "<figure>" not in page.text


async def test_chosen_dates_keep_the_links(browser: httpx.AsyncClient) -> None:
    page = await browser.get(f"{CAT_AND_DOG}&from=2026-11-09&to=2026-11-11")
    assert data_table(page) == {"Day": ["/cat", "/dog"], "Tue, Nov 10": ["2", "0"]}
    assert "still being counted" not in page.text
    form = page.text.partition('<form class="dates"')[2].partition("</form>")[0]
    assert re.findall('name="code" value="(\\w+)"', form) == ["cat", "dog"]


@pytest.mark.parametrize("period", ["from=2026-01-01&to=2026-11-23", "period=12m", "period=all"])
async def test_a_period_without_daily_counts_is_replaced(browser: httpx.AsyncClient, clock: Clock, period: str) -> None:
    await create_on(browser, clock, "old", date(2026, 7, 1))
    page = await browser.get(f"{CAT_AND_DOG}&code=old&{period}")
    assert "All time" not in page.text
    assert "a more recent period is shown" in page.text and figures(page)["Clicks by people"] == "7"


async def test_all_time_begins_when_the_first_link_was_created(browser: httpx.AsyncClient, clock: Clock) -> None:
    await create_on(browser, clock, "old", date(2026, 10, 2))
    page = await browser.get(follow(await browser.get(f"{CAT_AND_DOG}&code=old"), "All time"))
    assert "Oct 2 – Nov 23, 2026" in text_of(page) and figures(page)["Clicks by people"] == "7"


async def test_the_graph_has_the_five_most_clicked_links_and_the_table_has_all(browser: httpx.AsyncClient) -> None:
    for code in ("fox", "gnu", "hen"):
        await shorten(browser, "https://example.com/", code=code, title=code)
    page = await browser.get("/ui/clicks/compare", params={"code": ["eel", "fox", "gnu", "hen", "cat", "dog"]})
    assert data_table(page)["Day"] == ["/eel", "/fox", "/gnu", "/cat", "/dog"]
    assert "/hen0" in text_of(page) and "The graph shows the 5 links with the most clicks." in page.text


async def test_a_few_search_results_can_be_compared(browser: httpx.AsyncClient) -> None:
    page = await browser.get(follow(await browser.get("/ui?q=pets&period=7d"), "Compare"))
    assert sorted(page.url.params.get_list("code")) == ["cat", "dog", "eel"] and page.url.params["period"] == "7d"
    for query in ("", "q=cat"):
        assert ">Compare</a>" not in (await browser.get(f"/ui?{query}")).text
    for number in range(MAX_LINKS_WITH_PREVIOUS - 2):
        await shorten(browser, "https://example.com/", code=f"link{number}", tags="pets")
    assert ">Compare</a>" not in (await browser.get("/ui?q=pets")).text


async def test_links_are_added_and_removed(browser: httpx.AsyncClient) -> None:
    page = await browser.get(follow(await browser.get("/ui/links/cat?period=7d"), "Compare links"))
    assert "/eel</button>" in page.text and "/cat</button>" not in page.text
    page = await browser.get(with_suggestion(page, "dog"))
    assert "/eel</button>" not in page.text, "two links need no suggestions"
    page = await browser.get(page.url.copy_add_param("q", "/eel"))
    page = await browser.get(with_suggestion(page, "eel"))
    assert labelled(page, "Remove /dog from the comparison") == "/ui/clicks/compare?period=7d&code=cat&code=eel"
    assert "No other links match" in (await browser.get(f"{CAT_AND_DOG}&q=dog")).text


async def test_links_with_the_same_tag_are_suggested_before_newer_ones(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    await create_on(browser, clock, "newest", clock.at.date() + timedelta(days=1))
    *pets, last = re.findall(r">\+&nbsp;/(\w+)</button>", (await browser.get("/ui/clicks/compare?code=cat")).text)
    assert (set(pets), last) == ({"dog", "eel"}, "newest")


@pytest.mark.parametrize("code", ["dog", "unknown", "%00", ""])
async def test_deleted_and_unknown_links_are_left_out(browser: httpx.AsyncClient, code: str) -> None:
    await browser.post("/ui/links/dog", data={"delete": "yes"})
    page = await browser.get(f"/ui/clicks/compare?code=cat&code={code}")
    assert "Some links are not shown" in page.text and data_table(page)["Day"] == ["/cat"]
    assert "Some links are not shown" in (await browser.get(page.url, headers=REFRESH)).text


async def test_the_file_also_has_the_links_without_clicks(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/clicks/compare?code=eel&code=cat&from=2026-11-10&to=2026-11-11")
    assert (await browser.get(follow(page, "Clicks by link and day"))).text.split() == [
        "\ufeffcode,title,url,tags,utm_source,utm_medium,utm_campaign,clicks,previous_clicks,2026-11-10,2026-11-11",
        "cat,cat,https://example.com/,pets,,,,2,0,2,0",
        "eel,eel,https://example.com/,pets,,,,0,0,0,0",
    ]


async def test_the_list_compares_selected_or_matching_links(browser: httpx.AsyncClient) -> None:
    selected = await change(browser, "/ui/change?period=7d", action="compare", code=["dog", "cat"])
    assert selected.headers["Location"] == "/ui/clicks/compare?period=7d&code=dog&code=cat"
    matching = await change(browser, "/ui/change?q=eel", action="compare", all="yes", code=["cat"])
    assert matching.headers["Location"] == "/ui/clicks/compare?code=eel"


async def test_at_most_25_links_are_compared(browser: httpx.AsyncClient) -> None:
    codes = [f"link{number}" for number in range(26)]
    for code in codes:
        await shorten(browser, "https://example.com/", code=code)
    full = await browser.get("/ui/clicks/compare", params={"code": codes[:25], "q": "link"})
    assert full.status_code == 200 and "a link to add" not in full.text
    too_many = await browser.get("/ui/clicks/compare", params={"code": codes})
    assert too_many.status_code == 422
    for page in (full, too_many, await change(browser, action="compare", all="yes")):
        assert "At most 25 links can be compared." in page.text


@pytest.mark.parametrize("path", ["/ui/clicks", "/ui/tags/pets"])
async def test_a_viewer_compares_the_most_clicked_links(browser: httpx.AsyncClient, people: People, path: str) -> None:
    await sign_in(browser, people, Role.VIEWER)
    page = await browser.get(follow(await browser.get(f"{path}?period=7d"), "Compare links"))
    assert "Invite a colleague" not in page.text
    assert data_table(page)["Day"][:2] == ["/dog", "/cat"] and figures(page)["/dog"] == "4 (new link)"


async def test_an_admin_who_shares_the_page_can_invite_a_colleague(browser: httpx.AsyncClient) -> None:
    form = await browser.get(follow(await browser.get(CAT_AND_DOG), "Invite a colleague"))
    assert re.findall(r'<option value="(\w+)" selected', form.text.partition('name="email"')[2])[0] == "viewer"


async def test_a_refresh_sends_the_clicks_only_if_they_have_changed(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    [version] = re.findall(r'name="shown" value="(\w+)"', (await browser.get(CAT_AND_DOG)).text)
    url = f"{CAT_AND_DOG}&shown={version}"
    assert (await browser.get(url, headers=REFRESH)).status_code == 204
    await stats.record([access_event("cat", 99, clock.at)])
    assert figures(await browser.get(url, headers=REFRESH))["Clicks by people"] == "8"


@pytest.mark.parametrize(("search", "suggested"), [("pets", ["eel"]), ("zebra", []), ("", [])])
async def test_typing_a_search_loads_only_the_suggestions(
    browser: httpx.AsyncClient, search: str, suggested: list[str]
) -> None:
    part = (await browser.get(f"{CAT_AND_DOG}&q={search}", headers=REFRESH)).text
    assert re.findall(r'<button [^>]*value="(\w+)"', part) == suggested
    assert "Clicks by people" not in part


async def test_the_page_opens_while_the_clicks_cannot_be_read(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object) -> None:
        raise StoreUnavailable("down")

    monkeypatch.setattr(stats, "clicks_by_day", fail)
    page = await browser.get(CAT_AND_DOG)
    assert page.status_code == 200 and "The counts cannot be read at the moment." in page.text


async def test_the_source_is_shown_if_it_is_also_in_the_directory_that_phones_omit(browser: httpx.AsyncClient) -> None:
    url = "https://example.com/campaigns/newsletter/2026/november/customer-story?utm_source=newsletter"
    await shorten(browser, url, code="fox")
    assert "/fox newsletter · example.com" in text_of(await browser.get(f"{CAT_AND_DOG}&code=fox"))
