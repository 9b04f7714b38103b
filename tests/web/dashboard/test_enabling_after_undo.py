"""Links that an undo has repaired, but that somebody had disabled before it."""

import html
import re

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.blocked_domains import submit
from tests.web.dashboard.pages import change, found, text_of
from tests.web.dashboard.undo import COLLEAGUE, EVIL, GOOD, INTRUDER, NO_HOSTS, UNDO, confirm, create, preview
from urlshortener.links.link import Change
from urlshortener.principal import ADMIN

CHECKBOX = re.compile(r'name="link" value="(\d+,(\w+))"')


def offered(result: httpx.Response) -> list[str]:
    """Return the codes of the links that can be enabled."""
    return [code for _, code in CHECKBOX.findall(result.text)]


async def enable(browser: httpx.AsyncClient, result: httpx.Response, *codes: str) -> httpx.Response:
    [action] = re.findall(rf'action="({UNDO}/enable[^"]+)"', result.text)
    values = [value for value, code in CHECKBOX.findall(result.text) if code in codes]
    return await browser.post(html.unescape(action), data={"link": values}, follow_redirects=True)


@pytest.fixture
async def result(browser: httpx.AsyncClient, links: Links, clock: Clock) -> httpx.Response:
    """The result of an undo. `cat` and `dog` were disabled because of the intruder, and `retired` long before."""
    await create(links, clock, "cat", "dog", "retired")
    await change(browser, action="disable", code="retired")
    since = await create(links, clock, "active")
    for code in ("cat", "dog", "retired"):
        await links.service.update(INTRUDER, code, Change(EVIL), NO_HOSTS)
    await links.service.update(INTRUDER, "active", Change(title="Spam"), NO_HOSTS)
    await submit(browser, domain="evil.example", disable="yes", **{"total:evil.example": "3"})
    page = await preview(browser, since)
    assert text_of(page).count(f"Will be: {GOOD} This link stays disabled until you enable it.") == 3
    return await confirm(browser, page)


async def test_the_links_are_shown_with_their_targets_and_are_not_preselected(result: httpx.Response) -> None:
    assert offered(result) == ["cat", "dog", "retired"] and " checked" not in result.text
    assert f"cat disabled Target: {GOOD}" in text_of(result) and "More links may" not in result.text


async def test_the_selected_links_are_enabled_together(browser: httpx.AsyncClient, result: httpx.Response) -> None:
    for _ in range(2):  # as after a double click
        page = await enable(browser, result, "cat", "dog")
        assert "Enabled 2 links." in page.text and "were not enabled" not in page.text
    assert offered(page) == ["retired"]
    assert sorted(await found(browser, state="active")) == ["active", "cat", "dog"]


async def test_a_link_is_not_enabled_if_it_has_changed_since_it_was_shown(
    browser: httpx.AsyncClient, links: Links, result: httpx.Response
) -> None:
    await links.service.update(COLLEAGUE, "dog", Change("https://unseen.example/"), NO_HOSTS)
    page = await enable(browser, result, "cat", "dog")
    assert "Enabled 1 link." in page.text and "Some links were not enabled" in page.text
    assert "dog disabled Target: https://unseen.example/" in text_of(page)
    assert sorted(await found(browser, state="active")) == ["active", "cat"]


async def test_a_link_to_a_blocked_domain_cannot_be_enabled(browser: httpx.AsyncClient, result: httpx.Response) -> None:
    await submit(browser, domain="example.com")
    page = await enable(browser, result, "cat")
    assert "Some links were not enabled" in page.text and "cat" in await found(browser, state="disabled")
    assert not offered(page) and "Enable the selected links" not in page.text


async def test_enabling_needs_a_selection(browser: httpx.AsyncClient, result: httpx.Response) -> None:
    assert "Select the links that you want to change." in (await enable(browser, result)).text


@pytest.mark.usefixtures("result")
async def test_the_history_does_not_offer_an_old_target_on_a_blocked_domain(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await links.service.update(ADMIN, "cat", Change(enabled=True), NO_HOSTS)
    history = "/ui/links/cat?tab=history"
    page = await browser.get(history)
    assert "cannot be undone: blocked domain" in page.text and "Restore the old target" not in page.text
    await submit(browser, unblock="evil.example")
    assert "Restore the old target" in (await browser.get(history)).text


async def test_enabling_is_not_offered_for_links_that_an_undo_has_disabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, "retired")
    await change(browser, action="disable", code="retired")
    earlier = await create(links, clock, "other")
    await links.service.update(INTRUDER, "retired", Change(title="Spam"), NO_HOSTS)
    clock.advance(minutes=1)
    later = clock()
    await links.service.update(INTRUDER, "retired", Change(enabled=True), NO_HOSTS)
    await create(links, clock, "prize", by=INTRUDER)
    for since in (later, earlier):
        result = await confirm(browser, await preview(browser, since))
        assert "retired disabled" in text_of(result) and "Still disabled" not in result.text


async def test_a_deleted_link_that_the_undo_enables_is_not_said_to_stay_disabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = await create(links, clock, "cat")
    await links.service.update(INTRUDER, "cat", Change(enabled=False), NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    page = await preview(browser, since)
    assert "stays disabled" not in page.text
    await confirm(browser, page)
    assert await found(browser, state="active") == ["cat"]


@pytest.mark.parametrize("count", [1, 21])
async def test_a_long_result_prefers_the_links_that_stay_disabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock, count: int
) -> None:
    codes = [f"link{number:02}" for number in range(22)]
    since = await create(links, clock, *codes)
    for code in codes:
        await links.service.update(INTRUDER, code, Change(EVIL), NO_HOSTS)
    await change(browser, action="disable", code=codes[:count])
    result = await confirm(browser, await preview(browser, since))
    assert len(offered(result)) == min(count, 20)
    for page in (
        result,
        await enable(browser, result, *codes[:10]),
        await enable(browser, result, *codes[10:], codes[0]),
    ):
        assert ("More links may still be disabled." in page.text) == (count > 20)
