"""The pages of the bulk undo: the preview, skipping links, the result, and who may use them."""

import html
import re

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import ANA, change, follow, found, press, sign_in, text_of
from tests.web.dashboard.undo import (
    COLLEAGUE,
    EVIL,
    GOOD,
    INTRUDER,
    NO_HOSTS,
    UNDO,
    confirm,
    create,
    live_links,
    preview,
)
from urlshortener.accounts.people import People
from urlshortener.links.link import NO_CHANGE, Change
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Role


async def test_the_result_shows_the_restored_targets_and_leads_to_all_changes(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    codes = [f"link{number:02}" for number in range(12)]
    since = await create(links, clock, *codes)
    await create(links, clock, "prize", by=INTRUDER)
    for code in codes:
        await links.service.update(INTRUDER, code, Change(EVIL), NO_HOSTS)
    result = await confirm(browser, await preview(browser, since))
    assert len(re.findall(rf"link\d\d Target: {GOOD}", text_of(result))) == 12
    assert f"prize disabled Target: {GOOD}" in text_of(result).partition("Disabled links")[2]
    changes = await browser.get(follow(result, "Show everything that the undo changed"))
    assert "restored the earlier targets of 12 links" in text_of(changes) and "disabled prize" in text_of(changes)
    assert text_of(await browser.get(follow(changes, "Show each one"))).count(f"After: {GOOD}") == 12


async def test_the_preview_shows_the_current_and_the_restored_value_of_each_field(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = await create(links, clock, "cat")
    await links.service.update(INTRUDER, "cat", Change(title="<b>Free", tags=("b",)), NO_HOSTS)
    text = text_of(await preview(browser, since))
    assert "changed the title Now: “<b>Free” Will be: empty" in text
    assert "changed the tags Now: “b” Will be: “a”" in text


@pytest.mark.parametrize(("count", "heading"), [(30, "30 links"), (60, "At least 50 links")])
async def test_the_preview_begins_with_what_is_kept_and_counts_more_links_than_it_shows(
    browser: httpx.AsyncClient, links: Links, clock: Clock, count: int, heading: str
) -> None:
    since = await create(links, clock, "earlier", by=INTRUDER)
    await create(links, clock, *(f"new{number}" for number in range(count)), by=INTRUDER)
    text = text_of(await preview(browser, since))
    assert re.search(f"Last action that will be kept .* earlier .* Will be disabled {heading}", text)


async def toggle(browser: httpx.AsyncClient, page: httpx.Response, label: str) -> httpx.Response:
    """Press a button that skips a link, or includes it again."""
    [code] = re.findall(f'form="skip" name="code" value="([^"]*)" aria-label="{label}"', page.text)
    [action] = re.findall('<form id="skip" method="post" action="([^"]*)"', page.text)
    return await browser.post(html.unescape(action), data={"code": code}, follow_redirects=True)


async def test_skipped_links_are_left_unchanged(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    since = await create(links, clock, "cat", "dog", "fox")
    for code in ("cat", "dog", "fox"):
        await links.service.update(INTRUDER, code, Change(target=EVIL), NO_HOSTS)
    await create(links, clock, "bird", by=INTRUDER)
    page = await preview(browser, since)
    for label in ("Skip: cat", "Skip: bird", "Skip: dog", "Do not skip: dog"):
        page = await toggle(browser, page, label)
    assert f"cat will not be changed key ci changed the target Before: {GOOD} After: {EVIL}" in text_of(page)
    assert "Will be reverted 2 links" in text_of(page) and "Undo their other changes since" in text_of(page)

    result = text_of(await confirm(browser, page))
    assert "Undid the changes to 2 links." in result
    assert f"Skipped links bird Target: {GOOD} cat Target: {EVIL}" in result
    after = await live_links(links, "cat", "dog", "fox", "bird")
    assert {code for code, link in after.items() if link.target == EVIL} == {"cat"}
    assert after["bird"].enabled


async def test_links_can_be_skipped_on_every_page_of_the_preview(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, *(f"new{number:03}" for number in range(120)), by=INTRUDER)
    page = await toggle(browser, await preview(browser, since), "Skip: new119")
    for _ in range(3):
        page = await browser.get(follow(page, "Show older actions"))
    page = await toggle(browser, page, "Skip: new050")
    assert "Skip: new049" in page.text, "the same page is shown again"
    assert "Other skipped links new119" in text_of(page)
    assert "Disabled 118 links." in text_of(await confirm(browser, page))
    assert sorted(await found(browser, state="active")) == ["new050", "new119"]


async def test_links_stay_skipped_if_earlier_actions_are_included(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = await create(links, clock, "cat", by=INTRUDER)
    await create(links, clock, "dog", by=INTRUDER)
    page = await toggle(browser, await preview(browser, since), "Skip: dog")
    assert "confirm-bar" not in page.text, "nothing is left to undo"
    assert "Do not skip: dog" in (await browser.get(follow(page, "Include them"), follow_redirects=True)).text
    await confirm(browser, await browser.get(follow(page, "Undo this too")))
    assert await found(browser, state="active") == ["dog"]


async def test_at_most_20_links_can_be_skipped(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    codes = [f"purged{number}" for number in range(20)]
    scope = {"name": INTRUDER.name, "since": clock().isoformat()}
    await create(links, clock, "cat", by=INTRUDER)
    page = await browser.get(UNDO, params={**scope, "skip": "#".join([*codes, "not a code?"])})
    assert "At most 20 links can be skipped." in text_of(page) and "Skip: cat" not in page.text
    assert "Skip: cat" in (await toggle(browser, page, "Do not skip: purged0")).text
    refused = await browser.post(UNDO, params={**scope, "skip": "#".join([*codes, "dog"])})
    assert refused.status_code == 422 and "At most 20 links" in refused.text
    assert await found(browser, state="disabled") == []


async def test_the_preview_says_who_has_changed_the_target_of_a_new_link(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "cat", by=INTRUDER)
    assert "changed where" not in text_of(await preview(browser, since))
    for principal, url in ((INTRUDER, EVIL), (COLLEAGUE, GOOD), (INTRUDER, EVIL)):
        await links.service.update(principal, "cat", Change(target=url), NO_HOSTS)
        await links.service.update(ADMIN, "cat", Change(title=url), NO_HOSTS)
        text = text_of(await preview(browser, since))
        assert f"{principal.name} changed where this link leads" in text
        assert "skip it" not in text


async def test_the_preview_suggests_skipping_a_new_link_only_if_the_admin_has_changed_its_urls(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "cat", by=INTRUDER)
    for principal, edit, is_suggested in (
        (ADMIN, Change(title="Checked"), False),
        (ADMIN, Change(target=f"{GOOD}repaired"), True),
        (INTRUDER, Change(expired_url=EVIL), False),
        (ADMIN, Change(target=GOOD), False),
        (ADMIN, Change(expired_url=None), True),
    ):
        await links.service.update(principal, "cat", edit, NO_HOSTS)
        assert ("skip it if it should keep working" in text_of(await preview(browser, since))) is is_suggested, edit


async def test_a_link_that_an_undo_has_disabled_warns_about_its_target(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    for code in ("cat", "dog"):
        await create(links, clock, code, by=INTRUDER)
    await links.service.update(ADMIN, "dog", Change(enabled=False), NO_HOSTS)
    result = await confirm(browser, await preview(browser, since))
    assert "The targets of the disabled links were not changed." in text_of(result)
    assert "Check the target before" in text_of(await browser.get("/ui/links/cat"))
    assert "Check the target before" not in text_of(await browser.get("/ui/links/dog"))


async def test_the_creation_of_a_deleted_link_can_be_chosen_as_the_start(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await links.service.create(INTRUDER, NewLink(EVIL, "prize"), NO_HOSTS)
    clock.advance(seconds=5)
    await links.service.delete(INTRUDER, "prize")
    urls = re.findall(r'href="([^"]*)">Undo this and', (await browser.get("/ui/activity?name=ci")).text)
    since_deletion, since_creation = [text_of(await browser.get(html.unescape(url))) for url in urls]
    assert re.search(f"Deleted links that will be restored .* prize Target: {EVIL}", since_deletion)
    assert "kept" in since_deletion
    assert f"prize (deleted) Target: {EVIL} This link stays deleted." in since_creation


async def test_typed_times_are_in_the_readers_zone(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    await create(links, clock, "cat", by=INTRUDER)  # at 19:00 in Tokyo
    browser.cookies["timezone"] = "Asia/Tokyo"
    for time, text in (("19:00", "This will be undone"), ("19:01", "nothing to undo")):
        page = await browser.get(UNDO, params={"name": INTRUDER.name, "since": f"2026-11-23T{time}"})
        assert text in page.text and f'value="2026-11-23T{time}:00"' in page.text


async def test_a_key_that_still_works_can_be_revoked_first(browser: httpx.AsyncClient, clock: Clock) -> None:
    assert "still has access" not in (await preview(browser, clock())).text
    await browser.post("/ui/keys", data={"name": "ci", "role": "editor"})
    assert "key ci still has access and can make more changes. Revoke this key" in text_of(
        await preview(browser, clock())
    )


@pytest.mark.parametrize("since", ["", "soon", "0001-01-01T00:00+14:00", "9999-12-31T23:59-12:00"])
async def test_nothing_is_undone_without_a_valid_time(
    browser: httpx.AsyncClient, links: Links, clock: Clock, since: str
) -> None:
    await create(links, clock, "cat", by=INTRUDER)
    assert (await browser.post(UNDO, params={"name": INTRUDER.name, "since": since})).is_client_error
    assert await found(browser, state="active") == ["cat"]


async def test_only_admins_can_undo(browser: httpx.AsyncClient, people: People, clock: Clock) -> None:
    await sign_in(browser, people, Role.EDITOR)
    page = await preview(browser, clock())
    assert (page.status_code, (await browser.post(page.url)).status_code) == (403, 403)
    assert (await browser.post(page.url.copy_with(path=f"{UNDO}/skip"))).status_code == 403


@pytest.mark.parametrize("name", ["key ci", ANA])
async def test_after_revoking_access_the_preview_is_shown_again(
    browser: httpx.AsyncClient, links: Links, people: People, clock: Clock, name: str
) -> None:
    assert "no longer works" not in (await preview(browser, clock(), name)).text
    await browser.post("/ui/keys", data={"name": "ci", "role": "editor"})
    await people.invite(ADMIN, ANA, Role.EDITOR)
    await create(links, clock, "cat", by=INTRUDER)
    page = await browser.get(UNDO, params={"name": name, "since": clock().isoformat(), "skip": "cat#dog"})
    question = await press(browser, page, "Remove this person" if name == ANA else "Revoke this key")
    assert (await browser.get(follow(question, "Cancel"))).url == page.url
    fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', question.text))
    after = await browser.post(question.url, data={**fields, "confirmed": "yes"}, follow_redirects=True)
    assert str(after.url).startswith(str(page.url)) and "still has access" not in after.text
    assert ("This key no longer works." in after.text) == (name != ANA)


async def test_the_preview_says_what_will_happen_to_each_link(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, "off", "gone", "old", "refused")
    await links.service.delete(ADMIN, "old")
    await links.service.update(ADMIN, "refused", Change(str(browser.base_url.join("/off"))), NO_HOSTS)
    clock.advance(minutes=1)
    await links.service.update(INTRUDER, "off", Change(enabled=False), NO_HOSTS)
    await links.service.update(INTRUDER, "refused", Change(EVIL, enabled=False), NO_HOSTS)
    await links.service.delete(INTRUDER, "gone")
    await links.service.restore(INTRUDER, "old", NO_CHANGE, NO_HOSTS)
    await links.service.create(INTRUDER, NewLink(EVIL, "new"), NO_HOSTS)
    page = await preview(browser, clock())
    assert re.findall(r"<h3>(.*?) <span.*?<a href[^>]*>(\w+)", page.text, re.DOTALL) == [
        ("Check these afterwards", "refused"),
        ("Deleted links that will be restored", "gone"),
        ("Will be enabled", "off"),
        ("Will be disabled", "new"),
        ("Will be deleted again", "old"),
    ]
    await confirm(browser, page)
    assert sorted(await found(browser, state="active")) == ["gone", "off"]
    changes = (await links.service.history(ADMIN, "refused", 10)).changes
    assert all(change.fields.get("enabled") != (False, True) for change in changes), "it was enabled for a moment"


async def test_the_preview_says_why_it_does_not_list_disabled_new_links(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "prize", by=INTRUDER)
    await change(browser, action="disable", code="prize")
    text = text_of(await preview(browser, since))
    assert "prize" not in text and "leaves out new links that are already disabled" in text


async def test_the_confirmation_says_how_many_links_will_be_disabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = await create(links, clock, "old")
    await links.service.update(INTRUDER, "old", Change(EVIL), NO_HOSTS)
    assert "Will be disabled" not in text_of(await preview(browser, since))
    await create(links, clock, "new", by=INTRUDER)
    assert "Will be disabled: 1 link Cancel" in text_of(await preview(browser, since))
