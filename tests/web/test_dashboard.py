"""The dashboard pages at /ui, requested like from a browser without JavaScript."""

import html
import re
from datetime import UTC, datetime, timedelta
from html.parser import HTMLParser
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, Links, access_event
from tests.web.test_qr_codes import read_png, read_svg
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.errors import StoreUnavailable
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import own_hosts
from urlshortener.principal import ADMIN
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import LANGUAGES
from urlshortener.web.trusted_proxies import TrustedProxies


async def shorten(browser: httpx.AsyncClient, url: str, **fields: str) -> httpx.Response:
    return await browser.post("/ui", data={"url": url, **fields})


async def created_code(response: httpx.Response) -> str:
    assert response.status_code == 303, response.text
    return response.headers["Location"].removeprefix("/ui?created=")


class _Inputs(HTMLParser):
    """The fields that a browser sends when the settings form of a link is submitted."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.fields: dict[str, str] = {}
        self._name = ""  # of the current select or textarea
        self.feed(page.partition('action="/ui/links/')[2])

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        given = dict(attributes)
        name = given.get("name") or ""
        if tag in ("select", "textarea"):
            self._name = name
            self.fields[name] = ""
        elif tag == "option" and "selected" in given:
            self.fields[self._name] = given["value"] or ""
        elif tag == "input" and name and (given.get("type") != "checkbox" or "checked" in given):
            self.fields[name] = given.get("value") or ("on" if given.get("type") == "checkbox" else "")

    def handle_data(self, data: str) -> None:
        if self.lasttag == "textarea" and self._name:
            self.fields[self._name] = data.removeprefix("\n")

    def handle_endtag(self, tag: str) -> None:
        if tag == "textarea":
            self._name = ""


async def settings_form(browser: httpx.AsyncClient, code: str, **query: str) -> dict[str, str]:
    return _Inputs((await browser.get(f"/ui/links/{code}", params={"tab": "settings", **query})).text).fields


async def save(browser: httpx.AsyncClient, code: str, **changes: str) -> httpx.Response:
    """Open the page of a link, change some fields, and save. An empty `enabled` clears the checkbox."""
    fields = {**await settings_form(browser, code), **changes}
    return await browser.post(f"/ui/links/{code}", data={k: v for k, v in fields.items() if k != "enabled" or v})


@pytest.mark.parametrize("path", ["/ui", "/ui/links/cat"])
async def test_pages_redirect_to_the_sign_in_page_without_a_session(visitor: httpx.AsyncClient, path: str) -> None:
    response = await visitor.get(path)
    assert (response.status_code, response.headers["Location"].partition("?")[0]) == (303, "/ui/sign-in")


@pytest.mark.parametrize("path", ["/ui", "/ui/links/cat"])
async def test_a_form_without_a_session_is_not_redirected(visitor: httpx.AsyncClient, path: str) -> None:
    """So the browser can send it again after signing in."""
    response = await visitor.post(path, headers={"Accept": "text/html"})
    assert response.status_code == 401
    assert "Sign in again in another tab" in text_of(response)


async def test_an_error_uses_the_labels_of_both_times(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await save(
        browser, "cat", starts_at="2031-01-01", starts_at_time="00:00", expires_at="2030-01-01", expires_at_time="00:00"
    )
    assert "The start must be before the end." in text_of(page)


async def test_a_remembered_campaign_replaces_all_parameters(browser: httpx.AsyncClient) -> None:
    page = await shorten(browser, "https://example.com/", utm_source="ads", utm_term="shoes", fill="utm_source=news")
    assert "will lead to https://example.com/?utm_source=news Shorten" in text_of(page)


async def test_a_partial_page_update_without_a_session_gets_a_401(visitor: httpx.AsyncClient) -> None:
    response = await visitor.get("/ui", headers={"HX-Request": "true"})
    assert response.status_code == 401
    assert "signed out" in response.json()["detail"]


async def test_a_sign_in_link_works_once(visitor: httpx.AsyncClient, sessions: Sessions) -> None:
    link = f"/ui/sign-in/{await sessions.create_sign_in_link()}"
    assert (await visitor.get(link)).headers["Location"] == "/ui"
    assert (await visitor.get("/ui")).status_code == 200
    assert (await visitor.get(link)).headers["Location"] == "/ui", "the same browser is signed in already"
    visitor.cookies.clear()
    response = await visitor.get(link)
    assert response.status_code == 410
    assert "was used before" in response.text


@pytest.mark.parametrize(("wanted", "page"), [("/ui/live", "/ui/live"), ("//other.example/ui", "/ui")])
async def test_a_sign_in_link_can_open_one_of_our_pages(
    visitor: httpx.AsyncClient, sessions: Sessions, wanted: str, page: str
) -> None:
    response = await visitor.get(f"/ui/sign-in/{await sessions.create_sign_in_link()}", params={"next": wanted})
    assert response.headers["Location"] == page


async def test_previews_do_not_use_up_a_sign_in_link(visitor: httpx.AsyncClient, sessions: Sessions) -> None:
    link = f"/ui/sign-in/{await sessions.create_sign_in_link()}"
    assert (await visitor.get(link, headers={"Sec-Purpose": "prefetch;prerender"})).status_code == 503
    assert (await visitor.head(link)).status_code == 503
    assert "Automated browsers" in (await visitor.get(link, headers={"User-Agent": "Slackbot 1.0"})).text
    assert (await visitor.get(link)).status_code == 303


async def test_a_wrong_key_does_not_sign_in(visitor: httpx.AsyncClient) -> None:
    response = await visitor.post("/ui/sign-in", data={"key": API_KEY + "x"})
    assert "This is not the API key." in response.text
    assert not visitor.cookies


@pytest.mark.parametrize(
    ("headers", "peer", "name", "secure"),
    [
        ({}, "203.0.113.7", "session-80", ""),
        (
            {"Host": "s.example:8080"},
            "203.0.113.7",
            "session-8080",
            "",
        ),
        (
            {"X-Forwarded-Proto": "https"},
            "10.0.0.1",
            "session-443",
            "; Secure",
        ),
    ],
)
async def test_the_name_and_attributes_of_the_cookie_depend_on_port_and_scheme(
    visitor: httpx.AsyncClient, headers: dict[str, str], peer: str, name: str, secure: str
) -> None:
    transport: Any = visitor._transport
    transport.client = (peer, 50000)
    host = headers.get("Host", "s.example")
    response = await visitor.post("/ui/sign-in", data={"key": API_KEY}, headers={"Origin": f"http://{host}", **headers})
    cookie = re.sub("=[^;]{43};", "=…;", response.headers["Set-Cookie"])
    assert cookie == f"{name}=…; HttpOnly; Max-Age=2592000; Path=/ui; SameSite=lax{secure}"


@pytest.mark.parametrize(
    "headers",
    [
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Sec-Fetch-Site": "none"},
        {"Origin": "http://evil.example"},
        {"Origin": "http://s.example:8080"},
        {"Origin": "null"},
        {"Origin": ""},
    ],
)
async def test_requests_from_other_sites_change_nothing(browser: httpx.AsyncClient, headers: dict[str, str]) -> None:
    response = await browser.post("/ui", data={"url": "https://example.com/"}, headers=headers)
    assert response.status_code == 401
    assert "You have no links yet" in (await browser.get("/ui")).text


async def test_a_session_does_not_give_access_to_the_api(browser: httpx.AsyncClient) -> None:
    assert (await browser.get("/api/v1/analytics")).status_code == 401


async def test_signing_out_ends_the_session(browser: httpx.AsyncClient) -> None:
    cookie = dict(browser.cookies)
    assert (await browser.post("/ui/sign-out")).status_code == 303
    browser.cookies.update(cookie)
    assert (await browser.get("/ui")).status_code == 303


async def test_a_new_link_is_shown_with_its_short_url(browser: httpx.AsyncClient, links: Links) -> None:
    code = await created_code(await shorten(browser, " https://example.com/a page ", title="A page"))
    page = (await browser.get(f"/ui?created={code}")).text
    assert f"http://s.example/{code}" in page
    assert "https://example.com/a%20page" in page
    assert "A page" in page


async def test_https_is_added_to_an_address_without_scheme(browser: httpx.AsyncClient) -> None:
    code = await created_code(await shorten(browser, "example.com/page"))
    assert "https://example.com/page" in (await browser.get(f"/ui/links/{code}")).text


async def test_the_form_keeps_its_input_after_an_error(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    response = await shorten(browser, "https://other.example/?a=<b>", code="cat", title="Another & one")
    assert "The code cat is already in use" in response.text
    assert 'value="https://other.example/?a=&lt;b&gt;"' in response.text
    assert 'value="Another &amp; one"' in response.text


async def test_an_identical_link_is_reused_on_request(browser: httpx.AsyncClient) -> None:
    first = await created_code(await shorten(browser, "https://example.com/"))
    assert await created_code(await shorten(browser, "https://example.com/", reuse="on")) == first
    assert await created_code(await shorten(browser, "https://example.com/")) != first


async def found(browser: httpx.AsyncClient, **query: str) -> list[str]:
    """Return the codes of the links in the list, in their order."""
    page = (await browser.get("/ui", params=query)).text
    return re.findall(r'href="/ui/links/(\w+)"', page)


async def test_the_search_covers_code_target_title_and_tags(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/Alpha", code="first", title="100% of it", tags="Spring sale")
    await shorten(browser, "https://example.com/beta", code="second")
    for text in ("FIRST", "alpha", "100%", "spring", "http://s.example/first", "s.example/first"):
        assert await found(browser, q=text) == ["first"], text
    assert set(await found(browser, q="example")) == {"first", "second"}
    assert await found(browser, q="nothing") == await found(browser, q="no\0thing") == []


async def test_a_search_with_fewer_than_three_characters_finds_links(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="first", title="福袋")
    await shorten(browser, "https://example.com/正月", code="second", tags="hr")
    assert await found(browser, q="福袋") == await found(browser, q="袋") == ["first"]
    assert await found(browser, q="HR") == await found(browser, q="正月") == ["second"]
    assert await found(browser, q="zz") == []
    assert "second" not in (await browser.get("/ui/links.csv?q=福袋")).text
    await browser.post("/ui/change?q=福袋", data={"action": "delete", "all": "yes", "total": "1"})
    assert await found(browser) == ["second"]


async def test_a_tag_in_the_list_leads_to_its_links(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="first", tags="Spring sale, mail")
    await shorten(browser, "https://example.com/", code="second", tags="mail")
    page = (await browser.get("/ui?sort=changed")).text
    (address,) = re.findall(r'<a class="tag" href="([^"]*)">spring sale</a>', page)
    assert html.unescape(address) == "/ui?tag=spring+sale&sort=changed"
    filtered = await browser.get(html.unescape(address))
    assert "first" in filtered.text
    assert "second" not in filtered.text
    assert "1 link " in text_of(filtered)
    (remove,) = re.findall(r'href="([^"]*)" aria-label="Remove the filter spring sale"', filtered.text)
    assert remove == "/ui?sort=changed"


async def test_links_are_filtered_by_their_state(browser: httpx.AsyncClient, clock: Clock) -> None:
    for code in ("active", "disabled", "expired", "scheduled"):
        await shorten(browser, "https://example.com/", code=code)
    await save(browser, "disabled", enabled="")
    await save(browser, "expired", expires_at="2026-11-24", expires_at_time="00:00")
    await save(browser, "scheduled", starts_at="2026-12-24", starts_at_time="00:00")
    clock.advance(days=2)
    for state in ("active", "disabled", "expired", "scheduled"):
        assert await found(browser, state=state) == [state]
    assert len(await found(browser)) == len(await found(browser, state="unknown")) == 4
    assert '<span class="state scheduled">scheduled</span>' in (await browser.get("/ui?state=scheduled")).text


async def test_links_can_be_sorted(browser: httpx.AsyncClient, clock: Clock, tmp_path: Path) -> None:
    for code in ("first", "second", "third"):
        clock.advance(seconds=1)
        await shorten(browser, "https://example.com/", code=code)
    clock.advance(seconds=1)
    await save(browser, "first", title="New")
    database = SqliteDatabase(tmp_path / "links.db", is_shared=True)
    await LinkClicks(database).save(
        [LinkStats("second", 5, 0, 5, clock.at), LinkStats("third", 3, 0, 3, clock.at + timedelta(hours=1))]
    )
    await database.close()
    assert await found(browser) == await found(browser, sort="unknown") == ["third", "second", "first"]
    assert await found(browser, sort="changed") == ["first", "third", "second"]
    assert await found(browser, sort="clicks") == ["second", "third", "first"]
    assert await found(browser, sort="last_click") == ["third", "second", "first"]


async def test_the_next_page_keeps_filters_and_order(browser: httpx.AsyncClient, clock: Clock) -> None:
    for number in range(30):
        clock.advance(seconds=1)
        await shorten(browser, "https://example.com/", code=f"link{number}", tags="mail" if number < 26 else "")
    for sort, last in (("created", "link0"), ("changed", "link0"), ("clicks", "link0"), ("last_click", "link0")):
        first = await browser.get("/ui", params={"tag": "mail", "q": "example", "state": "active", "sort": sort})
        assert "26 links" in text_of(first)
        (address,) = re.findall(r'href="(/ui\?[^"]*after=[^"]*)"', first.text)
        second = await browser.get(html.unescape(address))
        assert re.findall(r'href="/ui/links/(\w+)"', second.text) == [last]
        assert "26 links" in text_of(second)


async def test_a_partial_update_puts_the_view_into_the_address(browser: httpx.AsyncClient) -> None:
    address = "/ui?q=&state=active&sort=created"
    response = await browser.get(address, headers={"HX-Request": "true"})
    assert response.headers["HX-Replace-Url"] == "/ui?state=active"
    boosted = await browser.get(address, headers={"HX-Request": "true", "HX-Boosted": "true"})
    assert "HX-Replace-Url" not in boosted.headers


async def test_a_full_list_has_at_most_60_kb(browser: httpx.AsyncClient, archive: DayArchive, clock: Clock) -> None:
    tags = ", ".join(f"a rather long name of a campaign {number}" for number in range(20))
    for number in range(26):
        await shorten(
            browser,
            f"https://example.com/{number}?{'x' * 7_000}",
            title="A title " * 8,
            tags=tags,
            code=f"link{number}",
        )
    for ago in range(10, 30):
        clicks = {f"link{number}": {"8c": ago * 37 % 101} for number in range(26)}
        await archive.save(day_number(clock.at.date()) - ago, clicks)
    for language in LANGUAGES:
        assert len((await browser.get("/ui", headers={"Accept-Language": language})).content) < 60_000


async def test_a_search_for_a_host_name_offers_the_domain_filter(browser: httpx.AsyncClient) -> None:
    offers = {
        "Shop.example": ["shop.example"],
        "https://www.shop.example/": ["shop.example"],
        "shop": [],
        "v1.25": [],
        "ana@shop.example": [],
        "shop.example/page": [],
    }
    for text, domains in offers.items():
        page = await browser.get("/ui", params={"q": text})
        assert re.findall(r'href="/ui\?domain=([^"]*)"', page.text) == domains, text


async def test_the_sign_in_page_asks_for_a_password_only_if_somebody_has_one(
    visitor: httpx.AsyncClient, people: People
) -> None:
    invitation = await people.invite(ADMIN, "ana@example.org")
    assert 'name="password"' not in (await visitor.get("/ui/sign-in")).text
    await people.accept(invitation, "correct horse")
    assert 'name="password"' in (await visitor.get("/ui/sign-in")).text


async def test_the_sign_in_page_appears_without_the_database(
    visitor: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object) -> None:
        raise StoreUnavailable("no answer")

    monkeypatch.setattr(People, "has_passwords", fail)
    assert 'name="password"' in (await visitor.get("/ui/sign-in")).text


async def test_older_links_are_on_the_next_page(browser: httpx.AsyncClient, clock: Clock) -> None:
    for number in range(26):
        clock.advance(seconds=1)
        await shorten(browser, "https://example.com/", code=f"link{number}")
    first = (await browser.get("/ui")).text
    assert "link25" in first
    assert "link0<" not in first
    older = re.search(r'href="(/ui\?[^"]*after=[^"]*)"', first)
    assert older is not None
    second = (await browser.get(older[1].replace("&amp;", "&"))).text
    assert re.findall(r'href="/ui/links/(\w+)"', second) == ["link0"]


async def test_the_page_of_a_link_shows_its_clicks(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", number, clock.at, visitor=str(number)) for number in range(3)])
    page = await browser.get("/ui/links/cat")
    assert figures(page)["Clicks by people"] == "3"
    assert re.search(r'class="dot" d="M[\d.]+ 25h.001"', page.text), "the graph has the scale 0 to 4"
    assert "Total clicks 3 " in text_of(await browser.get("/ui"))


async def test_bots_are_counted_apart(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    agents = ("curl/8.0", None, "Googlebot/2.1")
    await stats.record([access_event("cat", n, clock.at, user_agent=agent) for n, agent in enumerate(agents)])
    for period in ("today", "week", "7d"):
        shown = figures(await browser.get("/ui/links/cat", params={"period": period}))
        assert (shown["Clicks by people"], shown["By bots, not included"]) == ("1", "2")
    assert "Total clicks 1 " in text_of(await browser.get("/ui"))


@pytest.mark.parametrize(
    ("typed", "target"),
    [
        ("https://example.com/wiki/Breakin'", "https://example.com/wiki/Breakin'"),
        (" 'https://example.com/a' ", "https://example.com/a"),
        ("<example.com/a>", "https://example.com/a"),
        ("„https://example.com/a“", "https://example.com/a"),
    ],
)
async def test_only_quotes_around_a_url_are_removed(
    browser: httpx.AsyncClient, links: Links, typed: str, target: str
) -> None:
    await shorten(browser, typed, code="cat")
    link = await links.resolver.find("cat")
    assert link is not None
    assert link.target == target


async def test_settings_can_be_changed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    browser.cookies.set("timezone", "Europe/Berlin")
    response = await save(
        browser,
        "cat",
        url="https://other.example/",
        title="New",
        expires_at="2030-06-01",
        expires_at_time="12:00",
        enabled="",
    )
    assert response.headers["Location"] == "/ui/links/cat?period=today&tab=settings&saved=1#saved"
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.target, link.title, link.enabled) == ("https://other.example/", "New", False)
    assert link.expires_at == datetime(2030, 6, 1, 10, 0, tzinfo=UTC)
    assert (await settings_form(browser, "cat"))["expires_at_time"] == "12:00"


async def test_dates_without_a_time_include_the_whole_day(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    browser.cookies.set("timezone", "Europe/Berlin")
    typed = {"starts_at": "2030-03-31", "starts_at_time": "", "expires_at": "2030-03-31", "expires_at_time": ""}
    await save(browser, "cat", **typed)
    link = await links.service.get(ADMIN, "cat")
    assert link.starts_at == datetime(2030, 3, 30, 23, tzinfo=UTC)
    assert link.expires_at == datetime(2030, 3, 31, 22, tzinfo=UTC)  # summer time begins on this day
    assert (await settings_form(browser, "cat")).items() >= typed.items()


@pytest.mark.parametrize(
    ("typed", "end"),
    [
        ({"expires_at": "2030-06-05"}, datetime(2030, 6, 5, 12, tzinfo=UTC)),
        ({"expires_at_time": "18:30"}, datetime(2030, 6, 1, 18, 30, tzinfo=UTC)),
        ({"expires_at_time": ""}, datetime(2030, 6, 2, tzinfo=UTC)),
        ({"expires_at": ""}, None),
    ],
)
async def test_the_date_and_the_time_of_the_end_can_be_changed_separately(
    browser: httpx.AsyncClient, links: Links, typed: dict[str, str], end: datetime | None
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", expires_at="2030-06-01", expires_at_time="12:00")
    await save(browser, "cat", **typed)
    assert (await links.service.get(ADMIN, "cat")).expires_at == end


async def test_a_time_without_a_date_is_an_error(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await save(browser, "cat", expires_at_time="12:00")
    assert "The end needs a valid date." in text_of(page)
    assert _Inputs(page.text).fields["expires_at_time"] == "12:00"


async def test_all_options_of_a_link_can_be_changed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="mail", note="For Ann")
    browser.cookies.set("timezone", "Europe/Berlin")
    changes = {
        "tags": "Spring sale, mail,",
        "note": "Two\r\nlines",
        "starts_at": "2029-06-01T12:00",
        "expired_url": "example.com/next",
        "forward_query": "merge",
        "forward_path": "on",
    }
    assert (await save(browser, "cat", **changes)).status_code == 303
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.tags, link.note) == (("mail", "spring sale"), "Two\nlines")
    assert link.starts_at == datetime(2029, 6, 1, 10, 0, tzinfo=UTC)
    assert (link.expired_url, link.forward_query, link.forward_path) == ("https://example.com/next", "merge", True)
    assert (await save(browser, "cat", tags="", note="", starts_at="", expired_url="")).status_code == 303
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.tags, link.note, link.starts_at, link.expired_url, link.version) == ((), None, None, None, 3)


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("url", "no address", "The URL must start with"),
        ("tags", "x" * 65, "A tag must have 1 to 64 characters"),
        ("note", "x" * 4097, "The note must have at most 4,096 characters"),
        ("starts_at", "tomorrow", "The start needs a valid date."),
        ("expires_at", "2001-01-01T00:00", "The end must be in the future."),
        ("expired_url", "http://s.example/cat", "The URL leads to this URL shortener itself."),
    ],
)
async def test_an_error_is_shown_at_its_field_and_all_input_is_kept(
    browser: httpx.AsyncClient, field: str, value: str, message: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    typed = {"title": "New", "tags": "a, b", "note": "Some <b>\ntext", "forward_query": "never", field: value}
    response = await save(browser, "cat", **typed)
    (invalid,) = re.findall(r'<(?:input|textarea) id="(\w+)"[^>]* aria-invalid="true"', response.text)
    assert invalid == field
    after_field = response.text.partition(f'id="{field}"')[2].partition("</div>")[0]
    assert message in after_field
    assert _Inputs(response.text).fields.items() >= typed.items()


async def test_saving_without_a_change_changes_nothing(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert (await save(browser, "cat")).status_code == 303
    link = await links.resolver.find("cat")
    assert link is not None
    assert link.version == 1


async def test_saving_an_outdated_form_changes_only_the_edited_fields(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    earlier = await settings_form(browser, "cat")
    await save(
        browser, "cat", url="https://other.example/", expires_at="2030-06-01", expires_at_time="12:00", enabled=""
    )
    browser.cookies.set("timezone", "America/New_York")
    await browser.post("/ui/links/cat", data={**earlier, "title": "New"})
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.target, link.title, link.enabled) == ("https://other.example/", "New", False)
    assert link.expires_at == datetime(2030, 6, 1, 12, 0, tzinfo=UTC)


async def test_the_title_of_an_expired_link_can_be_changed(browser: httpx.AsyncClient, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    end = (clock.at + timedelta(minutes=1)).strftime("%Y-%m-%dT%H:%M")
    assert (await save(browser, "cat", expires_at=end)).status_code == 303
    clock.advance(days=1)
    assert "expired" in (await browser.get("/ui")).text
    assert (await save(browser, "cat", title="Old")).status_code == 303


async def test_a_link_that_expires_in_the_year_9999_has_a_page(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    end = Change(expires_at=datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC))
    await links.service.update(ADMIN, "cat", end, own_hosts((), ()))
    browser.cookies.set("timezone", "Asia/Tokyo")
    for tab in ("clicks", "settings", "qr", "history"):
        assert (await browser.get(f"/ui/links/cat?tab={tab}")).status_code == 200


async def test_a_deleted_link_can_be_restored_from_the_list(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    deleted = await browser.post("/ui/links/cat", data={"delete": "yes"})
    page = await browser.get(deleted.headers["Location"])
    assert "Deleted cat Undo" in text_of(page)
    assert await found(browser) == []
    restored = await browser.post("/ui/change", data={"action": "restore", "code": "cat"})
    page = await browser.get(restored.headers["Location"])
    assert "Restored 1 link." in text_of(page)
    assert not re.search('value="cat"[^>]* checked', page.text), "the next change would include the restored link"
    assert await found(browser) == ["cat"]
    assert "Deleted cat" not in text_of(await browser.get(deleted.headers["Location"]))


async def test_the_tags_of_the_listed_links_are_suggested(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", tags="winter, 正月、チラシ")
    [suggestions] = re.findall(r'<datalist id="listed-tags">(.*?)</datalist>', (await browser.get("/ui")).text)
    assert suggestions.split("<option>")[1:] == ["winter", "チラシ", "正月"]


@pytest.mark.parametrize(
    ("path", "shown"),
    [
        ("正月/grüße", "正月/grüße"),
        ("東京タワー・ツリー", "東京タワー・ツリー"),
        ("%C3%BC%80", "%C3%BC%80"),  # not UTF-8
        ("a%20b%2Fc", "a%20b%2Fc"),
        ("%E2%80%AEfdp.exe", "%E2%80%AEfdp.exe"),  # reverses the direction of the text
        ("%E3%85%A4", "%E3%85%A4"),  # an invisible letter
        ("%E6%AD", "%E6%AD"),  # incomplete
    ],
)
async def test_only_harmless_text_is_decoded_in_a_url(browser: httpx.AsyncClient, path: str, shown: str) -> None:
    await shorten(browser, f"https://example.com/{path}", code="cat")
    for page in ("/ui", "/ui/links/cat"):
        assert f"example.com/{shown} " in text_of(await browser.get(page))


async def test_a_tag_with_a_japanese_comma_can_be_removed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await links.service.update(ADMIN, "cat", Change(tags=("春、夏", "春")), own_hosts((), ()))
    await browser.post("/ui/change", data={"action": "remove_tag", "tag": "春、夏", "code": "cat"})
    assert (await found(browser, tag="春、夏"), await found(browser, tag="春")) == ([], ["cat"])


async def test_the_page_of_a_link_leads_to_its_printable_qr_code(browser: httpx.AsyncClient) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)
    [url] = re.findall('href="([^"]+)">Print<', (await browser.get("/ui/links/cat?tab=qr")).text)
    assert re.findall('class="unbroken">(.*?)<', (await browser.get(url)).text) == ["cat"]


async def test_an_unknown_link_has_no_page(browser: httpx.AsyncClient) -> None:
    assert (await browser.get("/ui/links/unknown")).status_code == 404
    assert (await browser.post("/ui/links/unknown", data={"url": "https://example.com/"})).status_code == 404


async def test_pages_work_while_the_counts_cannot_be_read(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    await shorten(browser, "https://example.com/", code="cat")

    async def fail(*_: object) -> None:
        raise StoreUnavailable("Redis does not answer.")

    monkeypatch.setattr(SqliteAnalytics, "get", fail)
    assert "/cat" in (await browser.get("/ui")).text
    assert "No clicks are lost" in (await browser.get("/ui/links/cat")).text


@pytest.mark.parametrize("body", [b"url=%ff", b"&".join(b"a=b" for _ in range(200)), b"url=" + b"x" * 300_000])
async def test_invalid_forms_are_refused(browser: httpx.AsyncClient, body: bytes) -> None:
    assert (await browser.post("/ui", content=body)).status_code in {413, 422}


async def test_pages_forbid_inline_scripts_and_styles(browser: httpx.AsyncClient) -> None:
    for path in ("/ui", "/ui/sign-in"):
        response = await browser.get(path)
        assert "unsafe" not in response.headers["Content-Security-Policy"]
        assert "default-src 'none'" in response.headers["Content-Security-Policy"]
        assert response.headers["Cache-Control"] == "no-store"


async def test_static_files_are_compressed_and_cached_until_they_change(visitor: httpx.AsyncClient) -> None:
    page = (await visitor.get("/ui/sign-in")).text
    for url in re.findall(r'(?:src|href)="(/ui/static/[^"]+)"', page):
        response = await visitor.get(url)
        assert response.status_code == 200
        assert "immutable" in response.headers["Cache-Control"]
        plain = await visitor.get(url, headers={"Accept-Encoding": "identity"})
        assert (response.headers["Content-Encoding"], plain.headers.get("Content-Encoding")) == ("gzip", None)
        assert response.content == plain.content
    assert (await visitor.get("/ui/static/none.js")).status_code == 404


@pytest.mark.parametrize("host", ["s.example:99999", "[::::]", "s.example:0"])
async def test_an_invalid_host_header_does_not_cause_an_error(visitor: httpx.AsyncClient, host: str) -> None:
    assert (await visitor.get("/ui", headers={"Host": host})).status_code == 303


async def test_short_urls_on_the_analytics_port_have_the_port_of_the_shortener() -> None:
    public_url = PublicUrl(TrustedProxies(()), "", (8080, 8081))
    scope = {"scheme": "http", "headers": [(b"host", b"localhost:8081")]}
    assert public_url.of(scope) == "http://localhost:8080"


# ---- statistics on the page of a link


def text_of(page: httpx.Response) -> str:
    """The text that people see, without line breaks."""
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", page.text)).split())


def figures(page: httpx.Response) -> dict[str, str]:
    """The numbers above the graph, by their names."""
    found = re.findall(r"<dt>(.*?)</dt><dd>(.*?)</dd>", page.text)
    return {name: re.sub(r"<[^>]*>", "", number) for name, number in found}


async def follow(stats: SqliteAnalytics, clock: Clock, *addresses: str) -> None:
    """Follow the link `cat` today, from these addresses."""
    await stats.record([access_event("cat", n, clock.at, ip_address=address) for n, address in enumerate(addresses)])


GERMAN, LOCAL = "84.200.1.0", "127.0.0.0"


async def test_a_value_in_a_breakdown_links_to_the_graph_of_its_clicks(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await follow(stats, clock, GERMAN, GERMAN, LOCAL)
    page = await browser.get("/ui/links/cat?period=30d")
    address = re.search(r'<a href="([^"]*country=DE[^"]*)"', page.text)
    assert address is not None
    filtered = await browser.get(page.url.join(address[1].replace("&amp;", "&")))
    assert figures(filtered)["Clicks by people"] == "2"
    assert "Oct 25, 2026 – Nov 23, 2026" in text_of(filtered)
    assert 'href="/ui/links/cat?period=30d" aria-label="Remove the filter Germany"' in filtered.text


@pytest.mark.parametrize(
    "address",
    [
        "/ui/links/cat?period=7d&country=DE",
        "/ui?tag=spring+sale&sort=clicks",
        "/ui/tags/sale",
        "/ui/health",
        "/ui/tags/wait...",
        "/ui/tags/spring%20sale?period=7d",
        "/ui/tags/%E7%A6%8F%E8%A2%8B",
        "/ui/tags/a%2Fb%3Fc%23d%25?period=7d",
    ],
)
async def test_after_signing_in_the_requested_page_is_shown(visitor: httpx.AsyncClient, address: str) -> None:
    form = await visitor.get((await visitor.get(address)).headers["Location"])
    following = re.search(r'name="next" value="([^"]*)"', form.text)
    assert following is not None
    signed_in = await visitor.post("/ui/sign-in", data={"key": API_KEY, "next": html.unescape(following[1])})
    assert signed_in.headers["Location"] == address
    for foreign in (
        "//evil.example/",
        "https://evil.example/",
        "/ui/links/\\evil",
        "/other",
        "/ui/links/a\nb",
        "/ui/tags/../../cat",
        "/ui/tags/%2e%2E/.%2e/cat",
        "/ui/tags/..?a",
    ):
        answer = await visitor.post("/ui/sign-in", data={"key": API_KEY, "next": foreign})
        assert answer.headers["Location"] == "/ui"


async def test_the_previous_period_is_shown(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=n // 20)) for n in range(44)])
    shown = figures(await browser.get("/ui/links/cat?period=today"))
    assert (shown["Clicks by people"], shown["Previous period"]) == ("20 0 %", "20")
    week = figures(await browser.get("/ui/links/cat?period=7d"))
    assert (week["Clicks by people"], week["Previous period"]) == ("44", "0")


async def test_clicks_that_came_later_in_the_period_before_are_not_compared(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    hours_ago = (1, 25, 26, 23, 22, 20, 7 * 24 + 1, 7 * 24 - 1)  # it is 10:00 on a Monday
    await stats.record([access_event("cat", n, clock.at - timedelta(hours=back)) for n, back in enumerate(hours_ago)])
    today = figures(await browser.get("/ui/links/cat?period=today"))
    assert (today["Clicks by people"], today["Previous period"]) == ("1", "2")
    week = figures(await browser.get("/ui/links/cat?period=week"))
    assert (week["Clicks by people"], week["Previous period"]) == ("1", "1")


async def test_any_dates_can_be_chosen(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", n, clock.at - timedelta(days=n)) for n in range(10)])
    page = await browser.get("/ui/links/cat?from=2026-11-15&to=2026-11-18")
    assert figures(page)["Clicks by people"] == "4"
    assert "Nov 15, 2026 – Nov 18, 2026" in text_of(page)
    today = text_of(await browser.get("/ui/links/cat?from=2026-11-18&to=soon"))
    assert "Nov 23, 2026 Clicks by people" in today and " – " not in today
    assert (await browser.get("/ui/links/cat?from=2027-11-18&to=2027-11-19")).status_code == 422


async def test_the_page_explains_the_count_on_request(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await follow(stats, clock, GERMAN)
    explanation = "All clicks that have reached the analytics service are counted."
    page = (await browser.get("/ui/links/cat")).text
    assert explanation not in page
    assert "why=1" in page
    assert explanation in (await browser.get("/ui/links/cat?why=1")).text


async def test_tables_can_be_downloaded(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert (await browser.get("/ui/links/cat?csv=country")).text.splitlines() == ["\ufeffcountry,clicks,name"]
    await follow(stats, clock, GERMAN, LOCAL, GERMAN)
    countries = await browser.get("/ui/links/cat?csv=country")
    assert countries.headers["content-disposition"].endswith("''cat_country_2026-11-23_2026-11-23.csv")
    assert countries.text.splitlines() == ["\ufeffcountry,clicks,name", "DE,2,Germany", "unknown,1,unknown"]
    hours = (await browser.get("/ui/links/cat?period=today&csv=clicks")).text.splitlines()
    assert (hours[0], hours[11]) == ("\ufeffhour,clicks,period_before", "2026-11-23 10:00,3,0")
    assert (await browser.get("/ui/links/cat?csv=colour")).status_code == 404
    assert (await browser.get("/ui/links/unknown?csv=clicks")).status_code == 404


async def test_the_page_of_a_link_shows_its_qr_code(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = (await browser.get("/ui/links/cat?tab=qr")).text
    (picture,) = re.findall(r'<img src="(/ui/qr/[^"]*)"', page)
    assert read_svg((await browser.get(picture)).text).text == "http://s.example/cat?qr"
    vector, pixels = [await browser.get(url) for url in re.findall(r'href="([^"]*)" download>', page)]
    assert vector.headers["content-disposition"] == 'inline; filename="cat.svg"'
    assert read_png(pixels.content).text == "http://s.example/cat?qr"
    for path in ("/ui/qr/cat.gif", "/ui/qr/unknown1.svg"):
        assert (await browser.get(path)).status_code == 404


async def test_qr_codes_on_pages_require_a_session(visitor: httpx.AsyncClient) -> None:
    assert (await visitor.get("/ui/qr/cat.svg")).status_code == 303
