"""Existing links to a blocked domain: which changes are allowed, and what people and visitors see."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any
from urllib.parse import urlencode

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.blocked_domains import LATER, PAGE, SOONER, URLS, submit
from tests.web.dashboard.pages import change, follow, found, hidden_fields, save, shorten, sign_in, text_of
from tests.web.dashboard.undo import EVIL, GOOD
from urlshortener.accounts.people import People
from urlshortener.links import service
from urlshortener.principal import Role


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


@pytest.mark.usefixtures("stopped")
async def test_only_admins_see_the_option_to_disable_all_links_to_a_domain(
    visitor: httpx.AsyncClient, people: People
) -> None:
    await sign_in(visitor, people, Role.EDITOR)
    text = text_of(await visitor.get("/ui/links/active"))
    assert "evil.example is blocked." in text and "Disable the existing links" not in text
