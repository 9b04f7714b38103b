"""Creating and finding links at /ui, and what all pages have in common."""

import html
import re
from datetime import timedelta
from pathlib import Path

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, Links
from tests.web.dashboard.pages import created_code, follow, found, save, shorten, text_of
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


async def test_a_remembered_campaign_replaces_all_parameters(browser: httpx.AsyncClient) -> None:
    page = await shorten(browser, "https://example.com/", utm_source="ads", utm_term="shoes", fill="utm_source=news")
    assert "<b data-target>https://example.com/?utm_source=news</b>" in page.text


async def test_a_new_link_is_shown_with_its_short_url(browser: httpx.AsyncClient, links: Links) -> None:
    code = await created_code(await shorten(browser, " https://example.com/a page ", title="A page"))
    page = (await browser.get(f"/ui?created={code}")).text
    assert f"http://s.example/{code}" in page
    assert "https://example.com/a%20page" in page
    assert "A page" in page


async def test_a_new_link_has_a_warning_if_it_only_works_locally(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    warning, local = "only works on this computer", "http://localhost:8080"
    await browser.post(f"{local}/ui/sign-in", data={"key": API_KEY}, headers={"Origin": local})
    assert warning in (await browser.get(f"{local}/ui?created=cat", headers={"Origin": local})).text
    assert warning not in (await browser.get("/ui?created=cat")).text


async def test_https_is_added_to_an_address_without_scheme(browser: httpx.AsyncClient) -> None:
    code = await created_code(await shorten(browser, "example.com/page"))
    assert "https://example.com/page" in (await browser.get(f"/ui/links/{code}")).text


async def test_the_form_keeps_its_input_after_an_error(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    response = await shorten(browser, "https://other.example/?a=<b>", code="cat", title="Another & one")
    assert "The short link /cat already leads to" in response.text
    assert 'value="https://other.example/?a=&lt;b&gt;"' in response.text
    assert 'value="Another &amp; one"' in response.text


async def test_the_form_says_which_link_has_a_code(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/first", code="cat")
    form = {"url": "https://example.com/second", "code": "cat"}
    assert "/cat already leads to https://example.com/first" in (await browser.post("/ui", data=form)).text
    await browser.post("/ui/links/cat", data={"delete": "yes"})
    assert "The short link /cat was deleted" in (await browser.post("/ui", data=form)).text


async def test_an_identical_link_is_reused_on_request(browser: httpx.AsyncClient) -> None:
    first = await created_code(await shorten(browser, "https://example.com/"))
    assert await created_code(await shorten(browser, "https://example.com/", reuse="on")) == first
    assert await created_code(await shorten(browser, "https://example.com/")) != first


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
    (address,) = re.findall(r'<a class="tag" [^>]*href="([^"]*)">spring sale</a>', page)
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
    assert '<span class="state scheduled">not active yet</span>' in (await browser.get("/ui?state=scheduled")).text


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
        second = await browser.get(follow(first, "(?:Older|More) links"))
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


@pytest.mark.parametrize(
    ("typed", "advice"),
    [
        ("Spring Fair!", "Create /spring-fair "),
        ("Größe & Café", "Create /grosse-cafe "),
        ("春のセール", "3 to 64 characters"),
        ("It’s on™", "Create /its-ontm "),
        ("x" * 63 + "--", "3 to 64 characters"),
        ("a!", "3 to 64 characters"),
        ("Admin", "is reserved"),
    ],
)
async def test_a_valid_name_is_suggested_for_an_invalid_one(
    browser: httpx.AsyncClient, typed: str, advice: str
) -> None:
    page = await browser.post("/ui", data={"url": "https://example.com/", "code": typed})
    assert advice in text_of(page) and f'value="{html.escape(typed)}"' in page.text


@pytest.mark.parametrize(
    ("taken", "free"),
    [
        (["sale"], "sale-2"),
        (["sale", "sale-2", "sale-3"], "sale-4"),
        (["sale", "Sale-2"], "sale-3"),
        (["sale-50"], "sale-50-2"),
        (["x" * 64], "x" * 62 + "-2"),
    ],
)
async def test_a_free_name_is_suggested_for_a_taken_one(
    browser: httpx.AsyncClient, taken: list[str], free: str
) -> None:
    for code in taken:
        await shorten(browser, "https://example.com/old", code=code)
    form = {"url": "https://example.com/new", "code": taken[0]}
    page = await browser.post("/ui", data=form)
    assert f"already leads to https://example.com/old Create /{free} " in text_of(page)
    created = await browser.post("/ui", data={**form, "suggested_code": free})
    assert created.headers["Location"] == f"/ui?created={free}"


@pytest.mark.parametrize(("title", "is_copied"), [("Spring sale", True), ("Spring newsletter", False)])
async def test_a_similar_link_says_if_the_title_is_not_copied(
    browser: httpx.AsyncClient, title: str, is_copied: bool
) -> None:
    await shorten(browser, "https://example.com/?utm_source=newsletter", code="cat", title=title)
    page = await browser.get("/ui?like=cat")
    assert (f'value="{title}"' in page.text) == is_copied
    assert ("The title is not copied" in page.text) != is_copied


async def test_the_list_leads_to_the_deleted_links(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    link = '<a href="/ui?state=deleted">'
    assert f"{link}Deleted links" in (await browser.get("/ui")).text
    deleted = await browser.post("/ui/change", data={"code": "cat", "action": "delete"}, follow_redirects=True)
    assert f"{link}Show deleted links" in deleted.text
    assert f"{link}Deleted links" in (await browser.get("/ui")).text, "the list is empty now"


async def test_a_code_is_found_as_the_list_shows_it(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a/careers", code="jobs")
    for text in ("/jobs", "/careers", "/a/careers"):
        assert await found(browser, q=text) == ["jobs"]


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


async def test_older_links_are_on_the_next_page(browser: httpx.AsyncClient, clock: Clock) -> None:
    for number in range(26):
        clock.advance(seconds=1)
        await shorten(browser, "https://example.com/", code=f"link{number}")
    first = await browser.get("/ui")
    assert "link25" in first.text
    assert "link0<" not in first.text
    second = (await browser.get(follow(first, "Older links"))).text
    assert re.findall(r'href="/ui/links/(\w+)"', second) == ["link0"]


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


async def test_a_deleted_link_can_be_restored_from_the_list(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    deleted = await browser.post("/ui/links/cat", data={"delete": "yes"})
    page = await browser.get(deleted.headers["Location"])
    assert "Deleted /cat. Undo" in text_of(page)
    assert await found(browser) == []
    restored = await browser.post("/ui/change", data={"action": "restore", "code": "cat"})
    page = await browser.get(restored.headers["Location"])
    assert "Restored /cat." in text_of(page)
    assert not re.search('value="cat"[^>]* checked', page.text), "the next change would include the restored link"
    assert await found(browser) == ["cat"]
    assert "Deleted cat" not in text_of(await browser.get(deleted.headers["Location"]))


async def test_the_tags_of_the_listed_links_are_suggested(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", tags="winter, 正月、チラシ")
    [suggestions] = re.findall(r'<datalist id="listed-tags"[^>]*>(.*?)</datalist>', (await browser.get("/ui")).text)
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


async def test_pages_work_while_the_counts_cannot_be_read(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    await shorten(browser, "https://example.com/", code="cat")

    async def fail(*_: object) -> None:
        raise StoreUnavailable("Redis does not answer.")

    monkeypatch.setattr(SqliteAnalytics, "get_many", fail)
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
