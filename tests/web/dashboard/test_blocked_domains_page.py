"""The page "Blocked domains", requested like from a browser without JavaScript."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any
from urllib.parse import urlencode

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import change, follow, found, hidden_fields, save, shorten, sign_in, text_of
from tests.web.dashboard.undo import EVIL, GOOD
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.links import service
from urlshortener.principal import Role, admin_of

PAGE = "/ui/blocked-domains"
URLS = "/api/v1/urls"
SOONER, LATER = "2090-01-01T00:00:00Z", "2099-01-01T00:00:00Z"


async def submit(browser: httpx.AsyncClient, **fields: str) -> httpx.Response:
    return await browser.post(PAGE, data=fields, follow_redirects=True)


def listed(page: httpx.Response) -> list[str]:
    return re.findall('name="unblock" value="([^"]+)"', page.text)


async def test_new_links_are_rejected_until_the_domain_is_unblocked(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    new = {"url": "https://shop.evil.example/"}
    page = await submit(browser, domain="evil.example")
    assert "evil.example is blocked. No existing link leads there." in text_of(page)
    assert "blocked Nov 23, 2026 by admin" in text_of(page)
    assert "the domain is blocked" in text_of(await shorten(browser, new["url"]))
    assert (await shortener.post(URLS, json=new)).status_code == 422

    page = await submit(browser, unblock="evil.example")
    assert "evil.example is not blocked." in text_of(page) and listed(page) == []
    assert (await shortener.post(URLS, json=new)).status_code == 201
    activity = await browser.get("/ui/activity")
    assert "admin blocked the domain evil.example" in text_of(activity)
    assert "admin unblocked the domain evil.example" in text_of(activity)
    assert follow(activity, "evil.example") == f"{PAGE}?domain=evil.example"


async def test_the_list_leads_to_blocking_a_domain_and_then_to_disabling_its_links(browser: httpx.AsyncClient) -> None:
    for code, host in {"bad": "evil.example", "worse": "shop.evil.example", "good": "example.com"}.items():
        await shorten(browser, f"https://{host}/", code=code)
    assert follow(await browser.get("/ui/links/worse"), "Block this domain…") == f"{PAGE}?domain=shop.evil.example"
    form = await browser.get(follow(await browser.get("/ui?domain=evil.example"), "Block this domain…"))
    assert 'value="evil.example"' in form.text
    page = await submit(browser, domain="evil.example")
    assert follow(page, "Show 2 links") == "/ui?domain=evil.example"
    assert await found(browser, state="disabled") == []

    [path] = re.findall('action="(/ui/change[^"]+)"', page.text)
    confirmation = await change(browser, path, action="disable", **hidden_fields(page))
    await change(browser, path, **hidden_fields(confirmation))
    assert {*await found(browser, state="disabled")} == {"bad", "worse"}
    result = text_of(await browser.get(page.url))
    assert "All links that lead there are disabled." in result and "Disable the existing" not in result
    assert follow(await browser.get("/ui?domain=evil.example"), "This domain is blocked")

    unblocked = await submit(browser, unblock="evil.example")
    assert follow(unblocked, "Show the disabled links") == "/ui?domain=evil.example&state=disabled"


@pytest.fixture
async def stopped(browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock) -> None:
    """Links to a blocked domain. Only `active` still redirects there."""
    evil, end = "https://shop.evil.example/", (clock.at + timedelta(hours=1)).isoformat()
    links = {
        **{code: {"url": evil} for code in ("active", "disabled", "deleted")},
        "expired": {"url": evil, "expires_at": end},
        "fallback": {"url": "https://example.com/", "expires_at": end, "expired_url": evil},
    }
    for code, fields in links.items():
        assert (await shortener.post(URLS, json={"code": code, **fields})).status_code == 201
    await change(browser, action="disable", code=["disabled", "fallback"])
    await change(browser, action="delete", code="deleted")
    clock.advance(hours=2)
    await submit(browser, domain="evil.example")


@pytest.mark.usefixtures("stopped")
@pytest.mark.parametrize("is_bulk", [False, True])
@pytest.mark.parametrize(
    ("code", "values"),
    [("disabled", {"enabled": True}), ("fallback", {"enabled": True}), ("expired", {"expires_at": None})],
)
async def test_a_link_cannot_redirect_again_while_its_domain_is_blocked(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, *, is_bulk: bool, code: str, values: dict[str, Any]
) -> None:
    async def send() -> httpx.Response:
        if is_bulk:
            return await shortener.post(f"{URLS}/changes", json={"codes": [code], "change": values})
        return await shortener.patch(f"{URLS}/{code}", json=values)

    assert "the blocked domain shop.evil.example" in (await send()).json()["detail"]
    assert (await shortener.head(f"/{code}")).status_code == 410
    await submit(browser, unblock="evil.example")
    assert (await send()).status_code == 200
    assert (await shortener.head(f"/{code}")).status_code == 307


@pytest.mark.usefixtures("stopped")
@pytest.mark.parametrize("is_bulk", [False, True])
async def test_a_deleted_link_is_restored_as_disabled_and_can_get_a_new_target(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, *, is_bulk: bool
) -> None:
    await (change(browser, action="restore", code="deleted") if is_bulk else shortener.post(f"{URLS}/deleted/restore"))
    assert "deleted" in await found(browser, state="disabled")
    assert (await shortener.head("/deleted")).status_code == 410
    for page in (await change(browser, action="enable", code="deleted"), await save(browser, "deleted", enabled="on")):
        assert "/deleted would lead to the blocked domain" in text_of(page)
    await save(browser, "deleted", enabled="on", url="https://example.com/")
    assert (await shortener.head("/deleted")).headers["Location"] == "https://example.com/"


@pytest.mark.usefixtures("stopped")
async def test_a_link_that_still_redirects_can_be_edited(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    assert (await shortener.patch(f"{URLS}/active", json={"enabled": True, "title": "Spam"})).status_code == 200
    assert "evil.example is blocked. Blocking a domain does not" in text_of(await browser.get("/ui/links/active"))


@pytest.mark.usefixtures("stopped")
async def test_a_client_that_repeats_the_url_can_disable_a_link(shortener: httpx.AsyncClient) -> None:
    assert (
        await shortener.patch(f"{URLS}/active", json={"url": "https://shop.evil.example/", "title": "x"})
    ).is_success
    assert (await shortener.put(f"{URLS}/active", json={"url": "https://shop.evil.example/"})).status_code == 200
    for url, status in (("https://shop.evil.example/other", 422), ("https://shop.evil.example/", 200)):
        assert (await shortener.patch(f"{URLS}/active", json={"url": url, "enabled": False})).status_code == status
    assert (await shortener.head("/active")).status_code == 410


@pytest.mark.usefixtures("stopped")
async def test_concurrent_changes_cannot_reactivate_a_link_together(shortener: httpx.AsyncClient) -> None:
    await shortener.patch(f"{URLS}/expired", json={"enabled": False})
    changes = ({"enabled": True}, {"expires_at": None})
    responses = await asyncio.gather(*(shortener.patch(f"{URLS}/expired", json=each) for each in changes))
    assert sorted(response.status_code for response in responses) == [200, 422]
    assert (await shortener.head("/expired")).status_code == 410


def interleave(
    monkeypatch: pytest.MonkeyPatch, links: Links, method: str, request: Callable[[], Awaitable[httpx.Response]]
) -> None:
    """Send another request whenever a change has been checked, but not yet written."""
    write = getattr(links.service._writer, method)

    async def write_late(*arguments: Any, **options: Any) -> Any:
        assert (await request()).is_success
        return await write(*arguments, **options)

    monkeypatch.setattr(links.service._writer, method, write_late)


@pytest.mark.usefixtures("stopped")
async def test_a_link_cannot_be_enabled_while_it_is_being_restored(
    shortener: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch
) -> None:
    interleave(monkeypatch, links, "change", lambda: shortener.post(f"{URLS}/deleted/restore"))
    assert (await shortener.patch(f"{URLS}/deleted", json={"enabled": True})).status_code == 404
    assert (await shortener.head("/deleted")).status_code == 410


@pytest.mark.usefixtures("stopped")
@pytest.mark.parametrize("values", [{"enabled": True}, {"url": GOOD}, {"expires_at": None}, {"title": "Spam"}])
async def test_a_deleted_link_to_a_blocked_domain_is_not_found(
    shortener: httpx.AsyncClient, values: dict[str, Any]
) -> None:
    assert (await shortener.patch(f"{URLS}/deleted", json=values)).status_code == 404


@pytest.mark.usefixtures("stopped")
async def test_a_restore_that_began_before_the_deletion_does_not_reactivate_a_link(
    shortener: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert (await shortener.post(f"{URLS}/active/restore")).json()["enabled"] is True  # it is not deleted
    interleave(monkeypatch, links, "restore", lambda: shortener.delete(f"{URLS}/active"))
    assert (await shortener.post(f"{URLS}/active/restore")).json()["enabled"] is False
    assert (await shortener.head("/active")).status_code == 410


@pytest.mark.usefixtures("stopped")
async def test_constant_changes_cannot_prevent_a_link_from_being_disabled(
    shortener: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch
) -> None:
    bulk_change = {"codes": ["active"], "change": {"add_tags": ["spam"]}}
    interleave(monkeypatch, links, "change", lambda: shortener.post(f"{URLS}/changes", json=bulk_change))
    busy = await shortener.patch(f"{URLS}/active", json={"expires_at": LATER})
    assert (busy.status_code, busy.headers["Retry-After"]) == (503, "1")
    disabled = await shortener.patch(f"{URLS}/active", json={"url": "https://shop.evil.example/", "enabled": False})
    assert disabled.json()["enabled"] is False


@pytest.mark.parametrize(
    ("fields", "values", "status"),
    [
        ({"url": EVIL, "starts_at": LATER}, {"starts_at": None}, 422),
        ({"url": EVIL, "expires_at": SOONER}, {"expires_at": LATER}, 422),
        ({"url": GOOD, "expires_at": LATER, "expired_url": EVIL}, {"expires_at": SOONER}, 422),
        ({"url": GOOD, "expired_url": EVIL}, {"expires_at": LATER}, 422),
        ({"url": EVIL, "starts_at": SOONER}, {"starts_at": LATER}, 200),
        ({"url": EVIL}, {"expires_at": SOONER}, 200),
        ({"url": GOOD, "expires_at": SOONER, "expired_url": EVIL}, {"expires_at": None}, 200),
    ],
)
async def test_dates_can_only_shorten_the_time_in_which_a_link_leads_to_a_blocked_domain(
    browser: httpx.AsyncClient,
    shortener: httpx.AsyncClient,
    fields: dict[str, str],
    values: dict[str, Any],
    status: int,
) -> None:
    assert (await shortener.post(URLS, json={"code": "cat", **fields})).status_code == 201
    await submit(browser, domain="evil.example")
    assert (await shortener.patch(f"{URLS}/cat", json=values)).status_code == status


@pytest.mark.usefixtures("stopped")
async def test_the_pages_say_why_a_restored_link_is_disabled(browser: httpx.AsyncClient) -> None:
    restored = await browser.get((await change(browser, action="restore", code="deleted")).headers["Location"])
    assert "Restored /deleted. Links to blocked domains are restored as disabled." in text_of(restored)
    page = await browser.get("/ui/links/deleted")
    assert "evil.example is blocked. This link cannot be enabled" in text_of(page)
    assert 'value="enable"' not in page.text


async def test_an_error_in_a_later_batch_says_how_many_links_were_changed(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 2)
    for code, url in {"bad": EVIL, "cat": GOOD, "dog": GOOD}.items():
        await shortener.post(URLS, json={"url": url, "code": code})
        await change(browser, action="disable", code=code)
        clock.advance(seconds=1)
    await submit(browser, domain="evil.example")
    path = "/ui/change?state=disabled"
    page = await change(browser, path, action="enable", all="yes")
    for _ in range(2):
        page = await change(browser, path, **hidden_fields(page))
    assert "Changed 2 links, but the next batch failed: /bad would lead" in text_of(page)


async def test_a_single_space_is_not_mentioned(browser: httpx.AsyncClient) -> None:
    assert "other spaces" not in (await submit(browser, domain="evil.example")).text


async def test_the_page_says_that_it_does_not_cover_other_spaces(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    await ApiKeys(sessions._database, clock).create(admin_of("team"), "ci", Role.EDITOR)
    assert "change --domain evil.example --disable" in text_of(await submit(browser, domain="evil.example"))


async def test_an_undo_does_not_disable_a_link_whose_blocked_url_was_only_removed(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    await shortener.post(URLS, json={"code": "cat", "url": GOOD, "expired_url": EVIL})
    clock.advance(hours=1)
    await shortener.patch(f"{URLS}/cat", json={"expired_url": None})
    await submit(browser, domain="evil.example")
    undo = "/ui/activity/undo?" + urlencode({"name": "admin", "since": clock.at.isoformat()})
    assert "incomplete=1" in (await browser.post(undo, data={})).headers["Location"]
    assert (await shortener.head("/cat")).status_code == 307


async def test_the_undo_of_activity_lists_links_to_a_blocked_domain_for_review(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    for code in ("disabled", "deleted"):
        await shorten(browser, "https://evil.example/", code=code)
    clock.advance(hours=1)
    undo = "/ui/activity/undo?" + urlencode({"name": "admin", "since": clock.at.isoformat()})
    await change(browser, action="disable", code="disabled")
    await change(browser, action="delete", code="deleted")
    await submit(browser, domain="evil.example")
    assert "Check these afterwards 2 links" in text_of(await browser.get(undo))
    assert "incomplete=2" in (await browser.post(undo, data={})).headers["Location"]
    assert await found(browser) == await found(browser, state="disabled") == ["disabled"]


async def test_the_history_offers_no_undo_while_it_would_lead_to_a_blocked_domain(browser: httpx.AsyncClient) -> None:
    await shorten(browser, EVIL, code="cat")
    await change(browser, action="disable", code="cat")
    await submit(browser, domain="evil.example")
    page = await browser.get("/ui/links/cat?tab=history")
    assert "cannot be undone: blocked domain" in page.text and 'name="undo"' not in page.text
    await submit(browser, unblock="evil.example")
    assert 'name="undo"' in (await browser.get("/ui/links/cat?tab=history")).text


async def test_the_parent_of_a_blocked_subdomain_is_suggested_but_not_blocked(browser: httpx.AsyncClient) -> None:
    page = await submit(browser, domain="www.evil.example")
    form = await browser.get(follow(page, "Block evil.example and all its subdomains…"))
    assert "evil.example is not blocked." in text_of(form) and 'value="evil.example"' in form.text
    for domain in ("evil.example", "www.evil.example", "203.0.113.9"):
        assert "all its subdomains…" not in (await submit(browser, domain=domain)).text


async def test_other_links_to_the_parent_domain_are_mentioned_before_blocking(browser: httpx.AsyncClient) -> None:
    path = "/ui/blocked-domains?domain=www.evil.example"
    await shorten(browser, "https://www.evil.example/")
    assert "all its subdomains…" not in (await browser.get(path)).text
    await shorten(browser, "https://shop.evil.example/")
    assert follow(await browser.get(path), "Block evil.example and all its subdomains…").endswith("=evil.example")


async def test_the_page_says_if_more_links_lead_to_the_parent_domain(browser: httpx.AsyncClient) -> None:
    notice = "More links lead to this domain or its subdomains."
    await shorten(browser, "https://login.evil.example/")
    page = await submit(browser, domain="login.evil.example")
    assert notice not in text_of(page)
    await shorten(browser, "https://cdn.evil.example/")
    assert follow(await browser.get(page.url), notice) == "/ui?domain=evil.example"


@pytest.mark.parametrize(
    ("typed", "domain"),
    [
        (" Evil.Example. ", "evil.example"),
        ("*.evil.example", "evil.example"),
        ("http://www.evil.example:8080/login?next=https://good.example/", "www.evil.example"),
        ("shop.evil.example/cart?next=https://good.example/", "shop.evil.example"),
        ("bücher.example", "xn--bcher-kva.example"),
        ("203.0.113.9", "203.0.113.9"),
        ("http://203.0.113.9/12345", "203.0.113.9"),
    ],
)
async def test_a_domain_can_be_entered_as_a_url(browser: httpx.AsyncClient, typed: str, domain: str) -> None:
    assert listed(await submit(browser, domain=typed)) == [domain]


@pytest.mark.parametrize(
    ("typed", "error"),
    [
        ("com", "This is not a domain."),
        ("a.example b.example", "This is not a domain."),
        ("ana@evil.example", "This is not a domain."),
        ("a." * 200 + "example", "This is not a domain."),
        ("203.0.113.0/24", "Enter one complete IP address."),
        ("http://203.0.113.0/255.255.255.0", "Enter one complete IP address."),
        ("https://203.0.113", "Enter one complete IP address."),
        ("http://s.example/cat", "Enter the target of the link instead."),
        ("/report.pdf", "No link has this code."),
        ("/report.pdf/", "No link has this code."),
        ("/report.pdf?page=2", "No link has this code."),
        ("203.0.113.0/255.255.255", "Enter one complete IP address."),
    ],
)
async def test_invalid_input_is_kept_in_the_form(browser: httpx.AsyncClient, typed: str, error: str) -> None:
    page = await submit(browser, domain=typed)
    assert error in text_of(page) and f'value="{typed}"' in page.text
    assert listed(page) == []


async def test_the_page_says_why_an_unblocked_domain_is_still_blocked(browser: httpx.AsyncClient, links: Links) -> None:
    links.blocked_domains.in_file = frozenset({"listed.example"})
    for domain in ("evil.example", "shop.evil.example", "listed.example"):
        await submit(browser, domain=domain)
    assert "because it is a subdomain of evil.example" in text_of(await submit(browser, unblock="shop.evil.example"))
    assert "It is listed in the file BLOCKED_DOMAINS" in text_of(await submit(browser, unblock="listed.example"))


async def test_a_long_list_has_several_pages(browser: httpx.AsyncClient, clock: Clock) -> None:
    domains = [f"spam{number}.example" for number in range(30)]
    for domain in reversed(domains):
        clock.advance(seconds=1)
        await browser.post(PAGE, data={"domain": domain})
    first = await browser.get(PAGE)
    second = await browser.get(follow(first, "More domains"))
    assert listed(first) + listed(second) == domains
    assert "More domains" not in second.text


async def test_a_short_link_leads_to_the_form_for_its_domain(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    fields = {"code": "Bad", "url": "https://login.evil.example/", "expires_at": SOONER, "expired_url": EVIL}
    await shortener.post(URLS, json=fields)
    page = await submit(browser, domain="http://s.example/bad")
    assert 'value="login.evil.example"' in page.text and listed(page) == []
    await shortener.patch(f"{URLS}/Bad", json={"expires_at": (clock.at + timedelta(hours=1)).isoformat()})
    clock.advance(hours=2)
    assert 'value="evil.example"' in (await submit(browser, domain="http://s.example/Bad")).text


async def test_the_menu_of_a_row_leads_admins_to_the_form_for_its_domain(
    browser: httpx.AsyncClient, people: People
) -> None:
    await shorten(browser, "https://login.evil.example/", code="bad")
    await shorten(browser, "http://[2001:db8::1]/", code="six")
    [url] = re.findall('data-href="([^"]+)">Block this domain', (await browser.get("/ui")).text)
    page = await browser.get(url.format("bad"))
    assert 'value="login.evil.example"' in page.text and listed(page) == []
    assert "which cannot be blocked" in text_of(await browser.get(url.format("six")))
    assert "No link has this code." in text_of(await browser.get(url.format("unknown")))
    await sign_in(browser, people, Role.EDITOR)
    assert "Block this domain" not in (await browser.get("/ui")).text


async def test_the_menu_of_an_expired_link_offers_the_domain_of_its_target_after_expiry(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    await shorten(browser, "good.example", code="old", expires_at=str(clock.at.date()), expired_url="evil.example")
    clock.advance(days=1)
    assert 'value="evil.example"' in (await browser.get(PAGE, params={"link": "old"})).text


async def test_the_page_says_why_it_offers_the_target_after_expiry(browser: httpx.AsyncClient, clock: Clock) -> None:
    await shorten(browser, "good.example", code="old", expires_at=str(clock.at.date()), expired_url="evil.example")
    await shorten(browser, "good.example", code="plain", expires_at=str(clock.at.date()))
    assert "after expiry" not in text_of(await browser.get(PAGE, params={"link": "old"}))
    clock.advance(days=1)
    reason = "The link /old has expired. Its target after expiry has the domain evil.example."
    assert reason in text_of(await browser.post(PAGE, data={"domain": "/old"}, follow_redirects=True))
    assert reason in text_of(await browser.get(PAGE, params={"link": "old"}))
    assert "after expiry" not in text_of(await browser.get(PAGE, params={"link": "plain"}))


async def test_unblocking_a_domain_names_subdomains_that_stay_blocked(browser: httpx.AsyncClient) -> None:
    for domain in ("login.evil.example", "evil.example", "notevil.example"):
        await submit(browser, domain=domain)
    text = text_of(await submit(browser, unblock="evil.example"))
    assert "Its subdomain login.evil.example is blocked." in text and text.count("Its subdomain") == 1


async def test_the_target_of_a_short_link_is_named_if_it_cannot_be_blocked(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "http://[2001:db8::1]/", code="six")
    assert "leads to http://[2001:db8::1]/, which cannot be blocked" in text_of(await submit(browser, domain="/six"))


async def test_the_note_about_disabled_links_is_shown_for_every_way_to_restore(browser: httpx.AsyncClient) -> None:
    note, codes = "Links to blocked domains are restored as disabled.", [f"bad{number}" for number in range(5)]
    for code in [*codes, "good"]:
        await shorten(browser, GOOD if code == "good" else EVIL, code=code)
    await change(browser, action="delete", code=[*codes, "good"])
    await submit(browser, domain="evil.example")
    assert note in text_of(await change(browser, "/ui/change?state=deleted", action="restore", all="yes"))
    restored = await browser.get((await change(browser, action="restore", code=codes[1:])).headers["Location"])
    assert f"Restored 4 links. {note}" in text_of(restored)
    for code, has_note in (("bad0", True), ("good", False)):
        page = await browser.post("/ui/activity", data={"restore": code, "version": "2"}, follow_redirects=True)
        assert f"Restored /{code}." in text_of(page) and (note in text_of(page)) == has_note


@pytest.mark.usefixtures("stopped")
@pytest.mark.parametrize("path", ["/disabled", "/deleted", "/expired", "/fallback", "/disabled+"])
async def test_visitors_are_warned_about_a_link_that_led_to_a_blocked_domain(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, path: str
) -> None:
    page, document = await shortener.get(path, headers={"Accept": "text/html"}), await shortener.get(path)
    assert page.status_code == 410 and "Link blocked" in page.text
    assert "evil.example" not in page.text and "a new one" not in page.text
    await submit(browser, unblock="evil.example")
    assert "Link no longer available" in (await shortener.get(path, headers={"Accept": "text/html"})).text
    assert (await shortener.get(path)).json() == document.json()


@pytest.mark.usefixtures("stopped")
async def test_the_pages_offer_to_disable_links_that_are_still_active(browser: httpx.AsyncClient) -> None:
    for domain in ("unused.example", "shop.evil.example"):  # the warning for its parent covers the subdomain
        await submit(browser, domain=domain)
    page = await browser.get(PAGE)
    assert re.findall(r"(\S+) is blocked, but some links", text_of(page)) == ["evil.example"]
    assert follow(page, "Disable the existing links…") == f"{PAGE}?domain=evil.example"
    await submit(browser, unblock="shop.evil.example")
    link = await browser.get("/ui/links/active")
    assert follow(link, "Disable the existing links…") == f"{PAGE}?domain=evil.example"  # not only its subdomain
    await change(browser, action="disable", code="active")
    for path in (PAGE, "/ui/links/active"):
        assert "Disable the existing links" not in (await browser.get(path)).text


@pytest.mark.parametrize(
    ("fields", "has_expired", "has_warning"),
    [
        ({"url": EVIL}, False, True),
        ({"url": EVIL, "starts_at": LATER}, False, True),
        ({"url": GOOD, "expired_url": EVIL}, True, True),
        ({"url": EVIL, "expired_url": GOOD}, True, False),
        ({"url": EVIL, "expired_url": "https://other.example/"}, True, False),
        ({"url": EVIL}, True, False),
    ],
)
async def test_the_page_warns_of_links_that_redirect_to_a_blocked_domain_now_or_later(
    browser: httpx.AsyncClient,
    shortener: httpx.AsyncClient,
    clock: Clock,
    fields: dict[str, str],
    *,
    has_expired: bool,
    has_warning: bool,
) -> None:
    end = (clock.at + timedelta(hours=1)).isoformat() if has_expired else None
    assert (await shortener.post(URLS, json={**fields, "expires_at": end})).status_code == 201
    clock.advance(hours=2)
    for domain in ("evil.example", "other.example"):
        await submit(browser, domain=domain)
    assert ("evil.example is blocked, but some links" in text_of(await browser.get(PAGE))) == has_warning


async def test_the_page_warns_if_there_are_too_many_expired_links_to_check(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    item = {"url": EVIL, "expires_at": (clock.at + timedelta(hours=1)).isoformat()}
    await shortener.post(f"{URLS}/bulk", json={"items": [item] * 101})
    clock.advance(hours=2)
    await submit(browser, domain="evil.example")
    assert "evil.example is blocked, but some links" in text_of(await browser.get(PAGE))


@pytest.mark.usefixtures("stopped")
async def test_only_admins_see_the_option_to_disable_all_links_to_a_domain(
    visitor: httpx.AsyncClient, people: People
) -> None:
    await sign_in(visitor, people, Role.EDITOR)
    text = text_of(await visitor.get("/ui/links/active"))
    assert "evil.example is blocked." in text and "Disable the existing links" not in text
