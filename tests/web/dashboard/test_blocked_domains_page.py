"""The page "Blocked domains", requested like from a browser without JavaScript."""

import re
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.blocked_domains import LATER, PAGE, SOONER, URLS, submit
from tests.web.dashboard.pages import change, follow, found, hidden_fields, shorten, sign_in, text_of
from tests.web.dashboard.undo import EVIL, GOOD, confirm, preview
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.errors import StoreUnavailable
from urlshortener.links import service
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.principal import ADMIN, Role, admin_of
from urlshortener.web.dashboard import blocked_domains_page


def listed(page: httpx.Response) -> list[str]:
    return re.findall('name="unblock" value="([^"]+)"', page.text)


async def disable(browser: httpx.AsyncClient, page: httpx.Response, label: str) -> httpx.Response:
    """Press the button that disables the links to a domain."""
    assert f'value="disable">{label}</button>' in page.text
    [path] = re.findall('action="(/ui/change[^"]+)"', page.text)
    return await browser.post(path, data={**hidden_fields(page), "action": "disable"}, follow_redirects=True)


async def enable(browser: httpx.AsyncClient, page: httpx.Response, label: str) -> httpx.Response:
    """Press the button that enables the links to a domain that was unblocked."""
    [domain] = re.findall(f'name="enable" value="([^"]+)">{label}</button>', page.text)
    codes = re.findall('name="code" value="([^"]+)"', page.text)
    return await browser.post(PAGE, data={"code": codes, "enable": domain}, follow_redirects=True)


async def block_and_disable(browser: httpx.AsyncClient, form: httpx.Response, domain: str) -> httpx.Response:
    assert f'name="domain" value="{domain}"' in form.text and 'name="disable"' in form.text
    totals = dict(re.findall('name="(total:[^"]+)" value="([0-9]+)"', form.text))
    return await submit(browser, domain=domain, disable="yes", **totals)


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

    assert "Disabled /bad, /worse." in text_of(await disable(browser, page, "Disable 2 links"))
    assert {*await found(browser, state="disabled")} == {"bad", "worse"}
    result = text_of(await browser.get(page.url))
    assert "All links that lead there are disabled." in result and "Disable 2 links" not in result
    assert follow(await browser.get("/ui?domain=evil.example"), "This domain is blocked")

    unblocked = await submit(browser, unblock="evil.example")
    assert follow(unblocked, "Show the disabled links") == "/ui?domain=evil.example&state=disabled"
    assert "2 links were disabled while the domain was blocked: /bad, /worse" in text_of(unblocked)
    assert "Enabled /bad, /worse." in text_of(await enable(browser, unblocked, "Enable 2 links"))
    assert await found(browser, state="disabled") == []


async def test_after_unblocking_links_that_were_disabled_for_another_reason_stay_disabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    for code in ("blocked", "earlier", "edited", "undone"):
        await shorten(browser, "https://evil.example/", code=code)
    await shorten(browser, "https://shop.evil.example/", code="subdomain")
    await change(browser, action="disable", code="earlier")
    clock.advance(hours=1)
    for domain in ("shop.evil.example", "evil.example"):
        await submit(browser, domain=domain)
    undo, hosts = replace(ADMIN, name=f"{UNDO_NAME_PREFIX}admin"), OwnHosts((), ())
    await links.service.update(undo, "undone", Change(enabled=False), hosts)
    await change(browser, action="disable", code=["blocked", "edited", "subdomain"])
    await links.service.update(ADMIN, "edited", Change(expired_url=GOOD), hosts)

    unblocked = await submit(browser, unblock="evil.example")
    assert "4 other links stay disabled." in text_of(unblocked)
    await enable(browser, unblocked, "Enable 1 link")
    assert await found(browser, state="active") == ["blocked"]


async def test_the_links_can_be_enabled_later_and_are_checked_again(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    for code in ("kept", "edited"):
        await shorten(browser, "https://evil.example/", code=code)
    await disable(browser, await submit(browser, domain="evil.example"), "Disable 2 links")
    clock.advance(hours=1)
    await submit(browser, unblock="evil.example")
    clock.advance(hours=1)
    await shorten(browser, "https://evil.example/", code="later")
    await change(browser, action="disable", code="later")

    page = await browser.get(follow(await browser.get("/ui/activity"), "evil.example"))
    await links.service.update(ADMIN, "edited", Change(target="https://evil.example/other"), OwnHosts((), ()))
    assert "Enabled /kept." in text_of(await enable(browser, page, "Enable 2 links"))
    assert "No links were changed." in text_of(await enable(browser, page, "Enable 2 links"))
    assert await found(browser, state="active") == ["kept"]


async def test_after_unblocking_too_many_disabled_links_are_enabled_in_the_activity(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(blocked_domains_page, "_MAX_CHECKED_LINKS", 1)
    for _ in range(2):
        await shorten(browser, EVIL)
    await disable(browser, await submit(browser, domain="evil.example"), "Disable 2 links")
    unblocked = await submit(browser, unblock="evil.example")
    assert follow(unblocked, "Re-enable the links in “Activity”") == "/ui/activity"
    assert re.search("Re-enable the links .* Show the disabled links .* for other reasons", text_of(unblocked))


async def test_many_links_are_disabled_in_steps_which_can_be_undone_after_unblocking(
    browser: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 2)
    for code in ("old", "one", "two"):
        await shorten(browser, EVIL, code=code)
    await change(browser, action="disable", code="old")
    clock.advance(hours=1)
    page = await submit(browser, domain="evil.example")
    assert "1 other link is already disabled. To enable a link again later," in text_of(page)
    progress = await disable(browser, page, "Disable 2 links")
    assert "2 of 3 done" in text_of(progress)
    await change(browser, "/ui/change?domain=evil.example", **hidden_fields(progress))
    assert await found(browser, state="active") == []

    await submit(browser, unblock="evil.example")
    await confirm(browser, await preview(browser, clock.at, "admin"))
    assert {*await found(browser, state="active")} == {"one", "two"}


async def test_disabling_needs_a_confirmation_if_more_links_match_than_the_button_says(
    browser: httpx.AsyncClient,
) -> None:
    await shorten(browser, EVIL)
    page = await submit(browser, domain="evil.example")
    await submit(browser, unblock="evil.example")
    await shorten(browser, EVIL)
    assert "Disable 2 links?" in text_of(await disable(browser, page, "Disable 1 link"))
    assert await found(browser, state="disabled") == []


async def test_disabling_needs_a_confirmation_if_the_page_has_not_counted_all_links(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(blocked_domains_page, "_MAX_COUNTED_LINKS", 2)
    for _ in range(3):
        await shorten(browser, EVIL)
    page = await submit(browser, domain="evil.example")
    assert "Disable 3 links?" in text_of(await disable(browser, page, "Disable the existing links…"))


async def test_a_single_space_is_not_mentioned(browser: httpx.AsyncClient) -> None:
    assert "other spaces" not in (await submit(browser, domain="evil.example")).text


async def test_the_page_says_that_it_does_not_cover_other_spaces(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    await ApiKeys(sessions._database, clock).create(admin_of("team"), "ci", Role.EDITOR)
    assert "change --domain evil.example --disable" in text_of(await submit(browser, domain="evil.example"))


async def test_the_parent_of_a_blocked_subdomain_is_suggested_but_not_blocked(browser: httpx.AsyncClient) -> None:
    page = await submit(browser, domain="www.evil.example")
    form = await browser.get(follow(page, re.escape("Block evil.example and all its subdomains (0 links)…")))
    assert "evil.example (0 links)" in text_of(form) and 'value="evil.example"' in form.text
    for domain in ("evil.example", "www.evil.example", "203.0.113.9"):
        assert "all its subdomains" not in (await submit(browser, domain=domain)).text


@pytest.mark.parametrize(
    ("domain", "message", "active"),
    [("www.evil.example", "Disabled /www.", ["shop"]), ("evil.example", "Disabled /shop, /www.", [])],
)
async def test_a_domain_or_its_parent_is_blocked_and_its_links_are_disabled_in_one_step(
    browser: httpx.AsyncClient, clock: Clock, domain: str, message: str, active: list[str]
) -> None:
    for code in ("www", "shop", "old"):
        await shorten(browser, f"https://{code}.evil.example/", code=code)
    await change(browser, action="disable", code="old")
    clock.advance(minutes=1)
    form = await browser.get(PAGE, params={"link": "www"})
    assert "www.evil.example (1 link)" in text_of(form)
    assert "evil.example and all its subdomains (3 links, 1 already disabled)" in text_of(form)
    assert follow(form, "Show 1 link") == "/ui?domain=www.evil.example"
    assert follow(form, "Show 3 links") == "/ui?domain=evil.example"
    result = text_of(await block_and_disable(browser, form, domain))
    assert f"{domain} is blocked. {message}" in result and "This domain is blocked" in result
    assert await found(browser, state="active") == active
    assert listed(await browser.get(PAGE)) == [domain]


async def test_the_list_confirms_only_a_real_block(browser: httpx.AsyncClient) -> None:
    url = "/ui?domain=call-us.evil.example&done=disable&count=4"
    assert "is blocked." not in text_of(await browser.get(url))
    await submit(browser, domain="evil.example")
    assert " evil.example is blocked. Disabled 4 links." in text_of(await browser.get(url))
    assert "is blocked." not in text_of(await browser.get(url.replace("disable", "add_tag")))


async def test_the_single_step_needs_a_confirmation_if_more_links_match_than_the_form_says(
    browser: httpx.AsyncClient,
) -> None:
    await shorten(browser, "https://www.evil.example/")
    for _ in range(2):
        await shorten(browser, EVIL)
    form = await browser.get(PAGE, params={"domain": "www.evil.example"})
    await shorten(browser, "https://www.evil.example/")
    confirmation = text_of(await block_and_disable(browser, form, "www.evil.example"))
    assert "Disable 2 links?" in confirmation and "www.evil.example is blocked." in confirmation
    assert await found(browser, state="disabled") == []


async def test_the_single_step_needs_a_confirmation_if_the_form_has_not_counted_all_links(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(blocked_domains_page, "_MAX_COUNTED_LINKS", 2)
    for _ in range(2):
        await shorten(browser, EVIL)
    form = await browser.get(PAGE, params={"domain": "evil.example"})
    assert "evil.example (at least 2 links)" in text_of(form)
    assert "Disable 2 links?" in text_of(await block_and_disable(browser, form, "evil.example"))


async def test_if_only_disabling_fails_the_page_confirms_the_block_and_offers_to_try_again(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await shorten(browser, EVIL)
    form = await browser.get(PAGE, params={"domain": "evil.example"})
    monkeypatch.setattr(service.LinkService, "change_many", AsyncMock(side_effect=StoreUnavailable("down")))
    result = text_of(await block_and_disable(browser, form, "evil.example"))
    assert "evil.example is blocked. Active links keep redirecting until you disable them. Disable 1 link" in result


async def test_only_modified_links_are_named_if_the_change_cannot_be_undone(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    for code in ("old", "new"):
        await shorten(browser, EVIL, code=code)
    await change(browser, action="disable", code="old")
    await browser.post(PAGE, data={"domain": "evil.example"}, follow_redirects=True)
    clock.advance(minutes=1)
    done = await change(browser, action="disable", code=["old", "new"])
    assert "Disabled /new." in text_of(await browser.get(done.headers["Location"]))


async def test_disabling_is_not_offered_without_links(browser: httpx.AsyncClient) -> None:
    assert 'name="disable"' not in (await browser.get(PAGE, params={"domain": "www.evil.example"})).text


async def test_the_button_for_the_parent_domain_counts_its_links(browser: httpx.AsyncClient) -> None:
    for host in ("login", "cdn"):
        await shorten(browser, f"https://{host}.evil.example/")
    page = await submit(browser, domain="https://login.evil.example/")
    assert re.search(r'class="button[^>]*>Block evil.example and all its subdomains \(2 links\)…</a>', page.text)


@pytest.mark.parametrize(
    ("typed", "domain"),
    [
        (" Evil.Example. ", "evil.example"),
        ("*.evil.example", "evil.example"),
        ("http://www.evil.example:8080/", "www.evil.example"),
        ("bücher.example", "xn--bcher-kva.example"),
        ("203.0.113.9", "203.0.113.9"),
    ],
)
async def test_a_domain_can_be_entered_as_a_url(browser: httpx.AsyncClient, typed: str, domain: str) -> None:
    assert listed(await submit(browser, domain=typed)) == [domain]


@pytest.mark.parametrize(
    ("typed", "domain"),
    [
        ("http://www.evil.example:8080/login?next=https://good.example/", "www.evil.example"),
        ("shop.evil.example/cart?next=https://good.example/", "shop.evil.example"),
        ("http://203.0.113.9/12345", "203.0.113.9"),
        ("https://evil.example//login", "evil.example"),
        ("evil.example?id=5", "evil.example"),
    ],
)
async def test_the_url_of_a_page_needs_a_confirmation_to_block_its_whole_domain(
    browser: httpx.AsyncClient, typed: str, domain: str
) -> None:
    question = await submit(browser, domain=typed)
    assert listed(question) == [] and "All pages of the domain will be blocked." in text_of(question)
    assert f'name="domain" value="{domain}"' in question.text
    assert listed(await submit(browser, domain=domain)) == [domain]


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
