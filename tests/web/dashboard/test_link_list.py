"""The list of links in the dashboard, requested like from a browser without JavaScript."""

import asyncio
import csv
import html
import re
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any
from unittest.mock import AsyncMock
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.web.conftest import Clock, Links, access_event
from tests.web.dashboard.pages import change, created_code, follow, found, hidden_fields, shorten, text_of
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.service import AnalyticsService
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.links.selection import LinkPage
from urlshortener.links.service import LinkService
from urlshortener.principal import ADMIN
from urlshortener.web import csv_export
from urlshortener.web.dashboard import link_counts
from urlshortener.web.dashboard.link_counts import LinkCounts, sparkline
from urlshortener.web.dashboard.utm_parameters import add_parameters, split_parameters
from urlshortener.web.translation import recent_date

SALE = {"utm_source": "newsletter", "utm_medium": "e mail", "utm_campaign": "spring"}
SALE_QUERY = "utm_source=newsletter&utm_medium=e%20mail&utm_campaign=spring"


async def test_the_list_shows_the_clicks_of_each_link(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await shorten(browser, "https://example.com/", code="dog")
    events = [access_event("cat", number, clock.at - timedelta(days=number)) for number in range(3)]
    await stats.record([*events, access_event("cat", 3, clock.at, user_agent="curl/8.0")])
    await archive.save(day_number(clock.at.date()) - 20, {"cat": {"8c": 5, "8b": 1}})
    page = text_of(await browser.get("/ui"))
    assert "Last 30 days 7 Total clicks 3 Last click today, 10:00" in page
    assert "Last 7 days 3" in text_of(await browser.get("/ui?period=7d"))
    assert 'href="/ui/links/cat?period=7d"' in (await browser.get("/ui?period=7d")).text
    assert 'href="/ui/links/cat?period=all"' in (await browser.get("/ui")).text
    assert 'href="/ui/links/dog?period=all&why=1"' in (await browser.get("/ui")).text, "zero needs an explanation"
    assert "dog created today, 10:00 example.com/ Total clicks 0" in page


@pytest.mark.parametrize(
    ("created_at", "zone", "shown"),
    [
        ("2026-11-21T20:00Z", "UTC", "Nov 21"),
        ("2026-11-22T20:00Z", "UTC", "yesterday, 20:00"),
        ("2026-11-22T20:00Z", "Asia/Tokyo", "today, 05:00"),
        ("2025-12-31T20:00Z", "UTC", "Dec 31, 2025"),
        ("2025-12-31T20:00Z", "Asia/Tokyo", "Jan 1"),
    ],
)
def test_recent_dates_are_shortened_in_the_zone_of_the_reader(created_at: str, zone: str, shown: str) -> None:
    assert recent_date(datetime.fromisoformat(created_at), ZoneInfo(zone), Clock().at) == shown


@pytest.mark.parametrize("is_slow", [True, False])
async def test_the_list_appears_without_clicks_if_analytics_is_slow_or_away(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, is_slow: bool
) -> None:
    async def fail(*_: object) -> None:
        if is_slow:
            await asyncio.Event().wait()
        raise StoreUnavailable("Redis does not answer.")

    monkeypatch.setattr(link_counts, "_MAX_SECONDS", 0.01)
    monkeypatch.setattr(AnalyticsService, "recent_clicks", fail)
    await shorten(browser, "https://example.com/", code="cat")
    page = text_of(await browser.get("/ui"))
    assert "The clicks cannot be read at the moment." in page
    assert "cat" in page


def test_a_sparkline_does_not_drop_because_today_is_incomplete() -> None:
    assert LinkCounts(by_day=[8, 9, 1]).sparkline == sparkline([8, 9])
    assert LinkCounts(by_day=[0, 0, 1]).sparkline == sparkline([0, 0, 1])


@pytest.mark.parametrize(
    ("url", "result"),
    [
        ("https://a.example/", "https://a.example/?utm_source=newsletter&utm_medium=e%20mail&utm_campaign=spring"),
        (
            "a.example/?a=%20&utm_source=x#b?",
            "a.example/?a=%20&utm_source=newsletter&utm_medium=e%20mail&utm_campaign=spring#b?",
        ),
        ("", ""),
    ],
)
def test_campaign_parameters_are_added_to_a_url(url: str, result: str) -> None:
    assert add_parameters(url, {**SALE, "utm_term": "", "title": "x"}) == result
    assert add_parameters(url, {"utm_source": ""}) == url


async def test_the_parameters_of_earlier_campaigns_can_be_used_again(browser: httpx.AsyncClient) -> None:
    assert "Use again" not in text_of(await browser.get("/ui"))
    first = await created_code(await shorten(browser, "example.com/a", **SALE))
    assert "utm_campaign=spring" in (await browser.get(f"/ui/links/{first}")).text
    await shorten(browser, "https://example.com/b?utm_source=newsletter&utm_medium=e+mail&utm_campaign=spring")
    await shorten(browser, "https://example.com/c?utm_source=flyer")
    page = await browser.get("/ui")
    offered = re.findall(r'name="fill" value="([^"]*)"[^>]*>([^<]*)<', page.text)
    assert [text for _, text in offered] == ["flyer", "newsletter · e mail · spring"]
    assert '<datalist id="known-utm_source"><option>flyer<option>newsletter</datalist>' in page.text
    filled = await shorten(browser, "example.com/c", title="A title", fill=html.unescape(offered[1][0]))
    assert filled.status_code == 200
    for value in ("example.com/c", "A title", "newsletter", "e mail", "spring"):
        assert f'value="{value}"' in filled.text
    assert "The short link will lead to https://example.com/c?utm_source=newsletter" in text_of(filled)
    assert len(await found(browser)) == 3


async def test_a_form_with_an_error_keeps_the_selection_and_everything_typed(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, "https://example.com/", code=code)
    fields = {"action": "set_expiry", "expired_url": "no address", "tag": "typed", "end": "2030-01-01"}
    page = await change(browser, "/ui/change?sort=changed", **fields, code="bee")
    assert page.status_code == 200
    assert "This is not a URL" in text_of(page)
    assert re.findall(r'value="(\w+)" [^>]* checked>', page.text) == ["bee"]
    for value in ("no address", "typed", "2030-01-01"):
        assert f'value="{value}"' in page.text
    scripted = await browser.post("/ui/change", data={**fields, "code": "bee"}, headers={"HX-Request": "true"})
    assert scripted.status_code == 422


async def test_many_links_lead_elsewhere_after_their_end(browser: httpx.AsyncClient, links: Links) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, "https://example.com/", code=code, tags="sale")

    async def ends() -> list[str | None]:
        return [(await links.resolver.find(code)).expired_url for code in ("ant", "bee", "cat")]  # type: ignore[union-attr]

    await change(browser, action="set_expiry", expired_url="example.com/next", code=["ant", "bee"])
    assert await ends() == ["https://example.com/next"] * 2 + [None]
    confirmation = await change(browser, "/ui/change?tag=sale", action="set_expiry", expired_url="a.example", all="yes")
    assert "Redirect 3 links to a.example after expiry?" in text_of(confirmation)
    await change(browser, "/ui/change?tag=sale", **hidden_fields(confirmation))
    assert await ends() == ["https://a.example/"] * 3
    await change(browser, action="remove_expired_url", code="ant")
    assert (await ends())[0] is None
    own = await change(browser, action="set_expiry", expired_url="http://s.example/ant", code="ant")
    assert "leads to this URL shortener itself" in text_of(own)


async def test_one_button_saves_both_expiry_fields(browser: httpx.AsyncClient, links: Links) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, "https://example.com/", code=code, tags=code)
    fields = {"action": "set_expiry", "end": "2030-01-01", "zone": "UTC", "expired_url": "a.example"}
    await change(browser, **fields, code="ant")
    confirmation = await change(browser, "/ui/change?tag=bee", **fields, all="yes")
    assert "Set the expiry date of 1 link to Jan 1, 2030, and redirect to a.example" in text_of(confirmation)
    await change(browser, "/ui/change?tag=bee", **hidden_fields(confirmation))
    for code in ("ant", "bee"):
        link = await links.resolver.find(code)
        assert link and link.expires_at and (link.expires_at.year, link.expired_url) == (2030, "https://a.example/")


async def test_the_export_has_the_same_clicks_as_the_list(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", 0, clock.at), access_event("cat", 1, clock.at, user_agent="curl/8.0")])
    [row] = csv.DictReader((await browser.get("/ui/links.csv")).text.splitlines())
    assert row["clicks"] == "1" and "Total clicks 1 " in text_of(await browser.get("/ui"))
    assert datetime.fromisoformat(row["last_click_at"]) == clock.at


async def test_the_export_uses_the_stored_clicks_while_analytics_is_down(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, f"https://example.com/{code}", code=code)
    await LinkClicks(sessions._database).save([LinkStats(code, 7, 0, 1, clock.at) for code in ("cat", "dog")])
    get_many = AsyncMock(side_effect=StoreUnavailable("Redis does not answer."))
    monkeypatch.setattr(AnalyticsService, "get_many", get_many)
    monkeypatch.setattr(csv_export, "LINKS_PER_PAGE", 1)
    rows = csv.DictReader((await browser.get("/ui/links.csv")).text.splitlines())
    assert [row["clicks"] for row in rows] == ["7", "7"]
    assert get_many.await_count == 1, "each attempt could take a second"


async def test_selected_links_are_downloaded_with_their_clicks(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, "https://example.com/", code=code, tags="sale")
    for fields, codes in (({"code": ["ant", "cat"]}, {"ant", "cat"}), ({"all": "yes"}, {"ant", "bee", "cat"})):
        location = (await change(browser, "/ui/change?tag=sale", action="download", **fields)).headers["Location"]
        rows = list(csv.DictReader((await browser.get(location)).content.decode("utf-8-sig").splitlines()))
        assert {row["code"] for row in rows} == codes
        assert {(row["clicks"], row["last_click_at"]) for row in rows} == {("0", "")}


async def test_a_tag_with_a_quotation_mark_is_found(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="disc", tags='a 7" disc')
    await shorten(browser, "https://example.com/", code="other", tags="a 7 disc")
    assert await found(browser, q='7" disc') == await found(browser, tag='a 7" disc') == ["disc"]


async def test_single_letters_are_searched_for_as_a_phrase(browser: httpx.AsyncClient) -> None:
    for code, title in (("phrase", "Plan Q 3"), ("apart", "3 quiz plans")):
        await shorten(browser, "https://example.com/", code=code, title=title)
    for text in ("q 3", "q,  3", '"q" "3"', "q\u30003"):
        assert await found(browser, q=text) == ["phrase"], text
    assert {*await found(browser, q="plan q 3")} == {"phrase", "apart"}


async def test_an_export_is_named_after_its_filter(browser: httpx.AsyncClient) -> None:
    response = await browser.get("/ui/links.csv", params={"tag": "früh/ling"})
    assert response.headers["Content-Disposition"] == "attachment; filename*=UTF-8''links_fr%C3%BChling.csv"


async def test_a_search_with_results_offers_to_search_deleted_links(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert follow(await browser.get("/ui?q=cat"), "Search deleted links") == "/ui?q=cat&state=deleted"


async def test_a_search_with_other_results_names_a_deleted_link_with_this_code(browser: httpx.AsyncClient) -> None:
    for code in ("cat", "cat-2"):
        await shorten(browser, "https://example.com/", code=code)
    assert "has been deleted" not in text_of(await browser.get("/ui?q=cat"))
    await change(browser, action="delete", code="cat")
    page = await browser.get("/ui?q=Cat")
    assert "The link /cat has been deleted." in text_of(page) and "cat-2" in text_of(page)
    deleted = await browser.get(follow(page, "Show the deleted link"))
    assert 'aria-label="Restore cat"' in deleted.text and "has been deleted" not in deleted.text


async def test_a_search_shows_its_results_if_deleted_links_cannot_be_looked_up(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def unavailable(*_: object) -> None:
        raise StoreUnavailable("The database does not answer.")

    await shorten(browser, "https://example.com/", code="cat")
    monkeypatch.setattr(LinkService, "get_many", unavailable)
    assert 'href="/ui/links/cat"' in (await browser.get("/ui?q=cat")).text


async def test_an_empty_list_says_what_to_do_next(browser: httpx.AsyncClient) -> None:
    assert "Paste a long URL above" in text_of(await browser.get("/ui"))
    assert "There are no deleted links." in text_of(await browser.get("/ui?state=deleted"))
    page = await browser.get("/ui?q=nothing&tag=sale")
    assert "No link matches all filters. Search all links Search deleted links Show all links" in text_of(page)
    assert 'href="/ui?q=nothing"' in page.text
    assert "Notes and scheduled targets were not searched." in text_of(await browser.get("/ui?q=nothing"))


async def test_several_deleted_links_are_restored_together(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, "https://example.com/", code=code, tags="sale")
    confirmation = await change(browser, "/ui/change?tag=sale", action="delete", all="yes")
    deleted = await change(browser, "/ui/change?tag=sale", **hidden_fields(confirmation))
    page = await browser.get(deleted.headers["Location"])
    assert "Deleted /ant, /bee, /cat. Undo" in text_of(page) and "Show deleted links" in page.text
    assert "Restore the selected links" in text_of(await browser.get("/ui?state=deleted"))
    await change(browser, "/ui/change?state=deleted", action="restore", code=["ant", "cat"])
    assert {*await found(browser)} == {"ant", "cat"}


async def test_an_error_that_is_not_about_the_input_keeps_the_form(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object) -> None:
        raise StoreUnavailable("The links database does not answer.")

    monkeypatch.setattr(LinkService, "create_or_reuse", fail)
    page = await shorten(browser, "https://example.com/", title="A title")
    assert "The links database does not answer." in text_of(page)
    assert 'value="A title"' in page.text
    scripted = await browser.post("/ui", data={"url": "https://example.com/"}, headers={"HX-Request": "true"})
    assert scripted.status_code == 503


async def test_the_list_stops_counting_if_many_links_match(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.web.dashboard.links.list_page.LINKS_ON_A_PAGE", 1)
    monkeypatch.setattr("urlshortener.web.dashboard.links.list_page._MAX_TOTAL", 2)
    for _ in range(4):
        await shorten(browser, "https://example.com/")
    page = text_of(await browser.get("/ui?q=example"))
    assert "More than 2 links" in page
    assert "Select all links that match" in page


async def test_matches_are_not_counted_again_if_the_search_has_found_too_many(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await shorten(browser, "https://example.com/")
    list_links = LinkService.list

    async def with_many_matches(*arguments: Any, **options: Any) -> LinkPage:
        return replace(await list_links(*arguments, **options), total=None, min_total=1_001)

    monkeypatch.setattr(LinkService, "list", with_many_matches)
    assert "More than 1,000 links" in text_of(await browser.get("/ui?q=example"))


async def test_a_restored_link_can_be_opened_from_the_message(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await browser.post("/ui/change", data={"action": "delete", "code": "cat"})
    page = await browser.post(
        "/ui/change?state=deleted", data={"action": "restore", "code": "cat"}, follow_redirects=True
    )
    assert follow(page, "Clicks and settings") == "/ui/links/cat"


async def test_links_are_found_by_the_day_of_their_creation(browser: httpx.AsyncClient, clock: Clock) -> None:
    clock.at = clock.at.replace(hour=14)
    await shorten(browser, "https://example.com/", code="cat")
    clock.at = clock.at.replace(hour=15)  # midnight in Tokyo
    await shorten(browser, "https://example.com/", code="dog")
    assert await found(browser, since="2026-11-23", until="2026-11-23") == ["dog", "cat"]
    browser.cookies["timezone"] = "Asia/Tokyo"
    assert await found(browser, until="2026-11-23") == ["cat"]
    assert await found(browser, since="2026-11-24") == ["dog"]
    assert await found(browser, since="0001-01-01", until="9999-12-31") == ["dog", "cat"]
    assert 'href="/ui/links.csv?since=2026-11-24"' in (await browser.get("/ui?since=2026-11-24")).text
    assert "Delete 1 link?" in text_of(await change(browser, "/ui/change?since=2026-11-24", action="delete", all="yes"))


@pytest.mark.parametrize(("target", "url"), [("/?a=%201&{}#top", "/?a=%201#top"), ("/sale?{}", "/sale")])
async def test_the_form_can_be_filled_like_an_existing_link(browser: httpx.AsyncClient, target: str, url: str) -> None:
    await shorten(browser, "https://example.com" + target.format(SALE_QUERY), code="cat", title="Cat", tags="a, b")
    page = await browser.get("/ui?like=cat")
    form = page.text.partition('<form class="card shorten"')[2].partition("</form>")[0]
    fields = dict(re.findall(r'<input id="(\w+)"[^>]* value="([^"]+)"', form))
    assert fields == {"url": f"https://example.com{url}", "title": "Cat", "tags": "a, b", **SALE}
    assert (await browser.get("/ui?like=unknown")).status_code == 200


@pytest.mark.parametrize(
    "query",
    ["utm_source=caf%E9", "utm_content={{ad}}", "utm_source=a;x=1", "utm_source=a&utm_source=b", "utm_term=%20a%0Ab"],
)
def test_parameters_that_a_form_would_change_stay_in_the_url(query: str) -> None:
    url = f"https://example.com/?{query}"
    assert split_parameters(f"{url}&utm_medium=e+mail") == (url, {"utm_medium": "e mail"})


@pytest.mark.parametrize(
    ("campaign", "typed", "tags"),
    [
        ("Spring  Sale, 2027", "", ("spring sale 2027",)),
        ("x" * 70, "", ("x" * 64,)),
        ("spring", "poster", ("poster", "spring")),
        ("spring sale", "Spring Sale", ("spring sale",)),
        ("v11.0", "v1.10", ("v1.10", "v11.0")),
        (",", "", ()),
    ],
)
async def test_the_campaign_is_added_as_a_tag(
    browser: httpx.AsyncClient, links: Links, campaign: str, typed: str, tags: tuple[str, ...]
) -> None:
    await shorten(browser, "https://example.com/", code="cat", utm_campaign=campaign, tags=typed, campaign_tag="on")
    assert (await links.service.get(ADMIN, "cat")).tags == tags


@pytest.mark.parametrize(
    ("text", "codes"),
    [
        ("black friday poster", ["cat"]),
        ("poster, BLACK", ["cat"]),
        ("friday black", ["dog", "cat"]),
        ("black print", ["cat"]),
        ("black po", ["cat"]),
        ("告知\u3000福袋", ["dog"]),
        ('"friday black"', ["dog"]),
        ("“friday black”", ["dog"]),
        ("„black friday“ print", ["cat"]),
        ('福袋 "friday black"', ["dog"]),
        ('"friday black" print', []),
        ('"friday black', ["dog", "cat"]),  # while the user is still typing
        ("“po”", ["cat"]),
        ("black giraffe", []),
        ("black a b c d e f i k l", []),  # too many words to search for each
    ],
)
async def test_a_search_finds_its_words_in_any_order_and_field(
    browser: httpx.AsyncClient, text: str, codes: list[str]
) -> None:
    await shorten(browser, "https://example.com/", code="cat", title="Black Friday (poster)", tags="print")
    await shorten(browser, "https://example.com/", code="dog", title="Friday black 福袋の告知")
    assert sorted(await found(browser, q=text), reverse=True) == codes


async def test_all_links_that_match_some_words_can_be_changed(browser: httpx.AsyncClient) -> None:
    for code, title in (("cat", "Black Friday"), ("dog", "Friday in black"), ("fox", "Black")):
        await shorten(browser, "https://example.com/", code=code, title=title)
    question = await change(browser, "/ui/change?q=black+friday", action="delete", all="yes")
    assert "Delete 2 links?" in text_of(question)


@pytest.mark.parametrize(
    "text",
    [
        "https://s.example/cat1",
        "HTTP://S.Example/cat1/",
        "s.example/cat1+",
        "s.example/cat1.",
        "s.example//cat1",
        "s.example/cat1's",
        "s.example/cat1?fbclid=x",
        "s.example/%63at1#top",
    ],
)
async def test_a_pasted_short_url_finds_its_link(browser: httpx.AsyncClient, text: str) -> None:
    await shorten(browser, "https://example.com/", code="cat1")
    await shorten(browser, "https://example.com/", code="dog")
    assert await found(browser, q=text) == ["cat1"]


async def test_saving_a_link_shows_its_state(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = text_of(await browser.post("/ui/links/cat", data={"shown_enabled": "on"}, follow_redirects=True))
    assert "Saved. disabled" in page


@pytest.mark.parametrize(
    ("query", "shown"),
    [
        ("state=disabled", "Disabled"),
        ("since=2026-11-01", "Created on or after: Nov 1, 2026"),
        ("until=2020-11-01", "Created on or before: Nov 1, 2020"),
    ],
)
async def test_each_filter_is_shown_with_a_link_that_removes_it(
    browser: httpx.AsyncClient, query: str, shown: str
) -> None:
    page = await browser.get(f"/ui?q=cat&{query}")
    assert f'href="/ui?q=cat" aria-label="Remove the filter {shown}"' in page.text


@pytest.mark.parametrize(
    ("query", "urls"), [("", ["/ui/clicks?period=30d"]), ("tag=pets", ["/ui/tags/pets?period=30d"]), ("q=cat", [])]
)
async def test_the_heading_of_recent_clicks_leads_only_to_a_ranking_of_the_same_links(
    browser: httpx.AsyncClient, query: str, urls: list[str]
) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    assert re.findall('<a class="trend" href="([^"]*)"', (await browser.get(f"/ui?{query}")).text) == urls
