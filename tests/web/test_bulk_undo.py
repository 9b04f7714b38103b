"""An admin undoes everything that a person or an API key has done since some time."""

import html
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from random import Random
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.pages import ANA, follow, found, press, sign_in, text_of
from tests.web.undo import COLLEAGUE, EVIL, GOOD, INTRUDER, NO_HOSTS, UNDO, confirm, create, preview
from urlshortener.accounts.people import People
from urlshortener.links import bulk_undo
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.bulk_undo import BulkUndo, UndoScope
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role


async def create_deleted(links: Links, clock: Clock, code: str) -> None:
    """Create a link that the admin deleted a minute ago."""
    await create(links, clock, code)
    await links.service.delete(ADMIN, code)
    clock.advance(minutes=1)


async def live_links(links: Links, *codes: str) -> Mapping[str, Link]:
    """Return the links that are not deleted, without the fields that every change updates."""
    by_code = await links.service.get_many(ADMIN, codes)
    return {
        code: replace(link, version=1, updated_at=link.created_at)
        for code, link in by_code.items()
        if not link.is_deleted
    }


async def test_the_result_shows_the_restored_targets_and_leads_to_all_changes(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    codes = [f"link{number:02}" for number in range(12)]
    since = await create(links, clock, *codes)
    await create(links, clock, "prize", by=INTRUDER)
    for code in codes:
        await links.service.update(INTRUDER, code, Change(EVIL), NO_HOSTS)
    result = await confirm(browser, await preview(browser, since))
    assert len(re.findall(rf"link\d\d Target: {GOOD}", text_of(result))) == 10 and "prize" not in result.text
    changes = text_of(await browser.get(follow(result, "Show everything that the undo changed")))
    assert changes.count(f"After: {GOOD}") == 12 and "disabled prize" in changes


async def test_everything_since_a_chosen_action_is_undone(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, "cat", "dog", by=INTRUDER)
    await links.service.update(INTRUDER, "cat", Change(target=f"{GOOD}new"), NO_HOSTS)
    before = await live_links(links, "cat", "dog")
    clock.advance(minutes=1)
    for code in ("cat", "dog"):
        await links.service.update(INTRUDER, code, Change(target=EVIL), NO_HOSTS)
        clock.advance(seconds=1)
    await links.service.delete(INTRUDER, "dog")
    await links.service.create(INTRUDER, NewLink(EVIL, "bird"), NO_HOSTS)

    urls = re.findall(r'href="([^"]*)">Undo this and all', (await browser.get("/ui/activity?name=ci")).text)
    page = await browser.get(html.unescape(urls[3]))
    assert f"cat key ci changed the target Now: {EVIL} Will be: {GOOD}new" in text_of(page)
    assert f"dog key ci changed the target Now: {EVIL} Will be: {GOOD}" in text_of(page)
    assert f"bird Target: {EVIL}" in text_of(page)
    assert f"changed the target Before: {GOOD} After: {GOOD}new" in text_of(page).partition("will be kept")[2]
    assert "since=2026-11-23T10%3A01%3A00" in follow(page, "Undo this too")
    assert await live_links(links, "cat", "dog") != before

    assert "Undid the changes to 2 links. Disabled 1 link." in text_of(await confirm(browser, page))
    assert await live_links(links, "cat", "dog") == before
    assert await found(browser, state="disabled") == ["bird"]


async def test_the_preview_shows_the_current_and_the_restored_value_of_each_field(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = await create(links, clock, "cat")
    await links.service.update(INTRUDER, "cat", Change(title="<b>Free", tags=("b",)), NO_HOSTS)
    text = text_of(await preview(browser, since))
    assert "changed the title Now: “<b>Free” Will be: empty" in text
    assert "changed the tags Now: “b” Will be: “a”" in text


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
    for principal, change, is_suggested in (
        (ADMIN, Change(title="Checked"), False),
        (ADMIN, Change(target=f"{GOOD}repaired"), True),
        (INTRUDER, Change(expired_url=EVIL), False),
        (ADMIN, Change(target=GOOD), False),
        (ADMIN, Change(expired_url=None), True),
    ):
        await links.service.update(principal, "cat", change, NO_HOSTS)
        assert ("skip it if it should keep working" in text_of(await preview(browser, since))) is is_suggested, change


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


async def act_at_random(links: Links, clock: Clock, author: Principal, codes: Sequence[str], dice: Random) -> None:
    for _ in range(20):
        code = dice.choice(codes)
        changes = [
            Change(target=dice.choice([GOOD, f"{EVIL}1", f"{EVIL}2"])),
            Change(tags=tuple(dice.sample("abc", 2)), title=dice.choice(["Dog", None])),
            Change(enabled=dice.random() < 0.5, expired_url=dice.choice([EVIL, None])),
            Change(expires_at=dice.choice([clock() + timedelta(days=5), None]), starts_at=clock()),
        ]
        await links.service.restore(author, code, NO_CHANGE, NO_HOSTS)
        await links.service.update(author, code, dice.choice(changes), NO_HOSTS)
        if dice.random() < 0.3:
            await links.service.delete(author, code)
        clock.advance(seconds=dice.choice([0, 1]))
    clock.advance(minutes=1)


@pytest.mark.parametrize("author", [INTRUDER, ADMIN], ids=["somebody else", "the admin who undoes them"])
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.slow
async def test_any_sequence_of_actions_can_be_undone_in_parts(
    browser: httpx.AsyncClient, links: Links, clock: Clock, author: Principal, seed: int
) -> None:
    dice, codes = Random(seed), [f"link{number}" for number in range(5)]
    await create(links, clock, *codes)
    await links.service.delete(ADMIN, codes[0])
    await links.service.update(ADMIN, codes[1], Change(expires_at=clock() + timedelta(days=9), title="Cat"), NO_HOSTS)
    clock.advance(minutes=1)
    parts = []
    for _ in range(2):
        parts.append((author.name, clock(), await live_links(links, *codes)))
        if not parts[1:]:
            await links.service.create(author, NewLink(EVIL, "new"), NO_HOSTS)
        await act_at_random(links, clock, author, [*codes, "new"], dice)

    for name, since, before in reversed(parts):
        await confirm(browser, await preview(browser, since, name))
        assert await live_links(links, *codes) == before
    await confirm(browser, await preview(browser, since, name))
    assert await live_links(links, *codes) == before
    assert "new" not in await found(browser, state="active")


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.slow
async def test_with_two_keys_and_undone_undos_a_hijacked_link_is_repaired_or_listed(
    browser: httpx.AsyncClient, links: Links, clock: Clock, seed: int
) -> None:
    dice, codes, names = Random(seed), [f"link{number}" for number in range(10)], [INTRUDER.name, "key second"]
    since = await create(links, clock, *codes)
    for _ in range(50):
        author, url = replace(INTRUDER, name=dice.choice(names)), EVIL + dice.choice("123")
        await links.service.update(author, dice.choice(codes), Change(url), NO_HOSTS)
    for name in dice.choices([*names, "undo by admin"], k=4):
        await confirm(browser, await preview(browser, since, name))
    results = [text_of(await confirm(browser, await preview(browser, since, name))) for name in names * 2]
    for code, link in (await live_links(links, *codes)).items():
        assert link.target == GOOD or code in "".join(results[-2:])


@pytest.mark.parametrize("state", ["disabled", "deleted"])
async def test_a_colleague_can_repeat_what_the_intruder_did(
    browser: httpx.AsyncClient, links: Links, clock: Clock, state: str
) -> None:
    since, colleague = await create(links, clock, "cat"), replace(INTRUDER, name="bo@example.org")
    off, on = BulkChange(enabled=False), BulkChange(enabled=True)
    if state == "deleted":
        off, on = BulkChange(delete=True), BulkChange(restore=True)
    for principal, change in ((INTRUDER, off), (colleague, on), (colleague, off)):
        await links.service.change_many(principal, ["cat"], change, NO_HOSTS)
    assert "There is nothing to undo" in (await preview(browser, since)).text


async def test_later_changes_by_others_are_kept(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    since = await create(links, clock, "cat", "dog", "bird")
    for code in ("cat", "dog", "bird"):
        await links.service.update(INTRUDER, code, Change(target=EVIL, title="Prize", tags=("spam",)), NO_HOSTS)
    await links.service.update(ADMIN, "cat", Change(target=f"{GOOD}new", tags=("b", "spam"), enabled=False), NO_HOSTS)
    await links.service.update(ADMIN, "dog", Change(target=f"{GOOD}new"), NO_HOSTS)
    await links.service.update(INTRUDER, "dog", Change(target=EVIL), NO_HOSTS)
    await links.service.delete(ADMIN, "bird")
    assert "Check these links" in (page := await confirm(browser, await preview(browser, since))).text
    assert f"bird (deleted) Target: {EVIL}" in text_of(page), "restoring it would bring this target back"
    by_code = await links.service.get_many(ADMIN, ["cat", "dog", "bird"])
    cat = by_code["cat"]
    assert (cat.target, cat.title, cat.tags, cat.enabled) == (f"{GOOD}new", None, ("a", "b"), False)
    assert by_code["dog"].target == f"{GOOD}new"
    assert by_code["bird"].is_deleted


async def test_new_links_are_neither_restored_nor_enabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "cat", "dog", by=INTRUDER)
    await links.service.delete(INTRUDER, "cat")
    await links.service.update(INTRUDER, "dog", Change(enabled=False), NO_HOSTS)
    await confirm(browser, await preview(browser, since))
    assert await found(browser) == await found(browser, state="disabled") == ["dog"]


@pytest.mark.parametrize("limit", ["_LINKS_PER_STEP", "_MAX_CHANGES"])
async def test_many_links_are_changed_in_several_steps(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    monkeypatch.setattr(bulk_undo, limit, 3)
    old, new = [f"old{number}" for number in range(7)], [f"new{number}" for number in range(5)]
    since = await create(links, clock, *old)
    await create(links, clock, *new, by=INTRUDER)
    for change in (BulkChange(enabled=False), BulkChange(delete=True)):
        await links.service.change_many(INTRUDER, old, change, NO_HOSTS)
    page = await preview(browser, since)
    assert "will also be undone." in page.text
    assert "Undid the changes to 7 links. Disabled 5 links." in text_of(await confirm(browser, page))
    assert sorted(await found(browser, state="active")) == old
    assert sorted(await found(browser, state="disabled")) == new


async def test_a_new_link_that_the_admin_has_enabled_again_stays_enabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "cat", "dog", "fox", by=INTRUDER)
    await confirm(browser, await preview(browser, since))
    assert "There is nothing to undo" in (await preview(browser, since)).text
    for principal, code in ((ADMIN, "cat"), (INTRUDER, "dog"), (ADMIN, "fox")):
        await links.service.update(principal, code, Change(enabled=True), NO_HOSTS)
    await links.service.update(INTRUDER, "fox", Change(EVIL), NO_HOSTS)
    await confirm(browser, await preview(browser, since))
    assert await found(browser, state="active") == ["cat"]


async def test_a_time_that_was_too_late_can_be_corrected(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    times = [await create(links, clock, "cat")]
    for number in "12":
        await links.service.update(INTRUDER, "cat", Change(EVIL + number, title=number), NO_HOSTS)
        clock.advance(days=1)
        times.append(clock())
    for since, expected in ((times[1], (f"{EVIL}1", "1")), (times[0], (GOOD, None))):
        await confirm(browser, await preview(browser, since))
        link = await links.service.get(ADMIN, "cat")
        assert (link.target, link.title) == expected


async def test_a_second_key_cannot_hide_a_change(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    since, second = await create(links, clock, "cat"), replace(INTRUDER, name="key second")
    for principal in (INTRUDER, second):
        await links.service.update(principal, "cat", Change(EVIL + principal.name[4:]), NO_HOSTS)
    assert f"cat Target: {EVIL}second" in text_of(await confirm(browser, await preview(browser, since)))
    for principal in (second, INTRUDER):
        await confirm(browser, await preview(browser, since, principal.name))
    assert (await links.service.get(ADMIN, "cat")).target == GOOD


@pytest.mark.parametrize(("changes", "target", "is_enabled"), [(0, GOOD, True), (8, GOOD, True), (20, EVIL, False)])
async def test_many_requests_cannot_keep_a_link_hijacked(
    browser: httpx.AsyncClient,
    links: Links,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
    changes: int,
    target: str,
    is_enabled: bool,
) -> None:
    monkeypatch.setattr(bulk_undo, "_FIRST_CHANGES", 3)
    monkeypatch.setattr(bulk_undo, "_HISTORY_PAGE_SIZE", 3)
    monkeypatch.setattr(bulk_undo, "_MAX_CHANGES", 12)
    since = await create(links, clock, "cat")
    for number in range(21):  # most of these requests change nothing
        await links.service.update(INTRUDER, "cat", Change(EVIL, title=str(min(number, changes))), NO_HOSTS)
    page = await confirm(browser, await preview(browser, since))
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.enabled, "Check these links" in page.text) == (target, is_enabled, not is_enabled)
    await links.service.update(ADMIN, "cat", Change(GOOD, enabled=True), NO_HOSTS)
    assert "There is nothing to undo" in (await preview(browser, since)).text


async def test_links_that_cannot_be_restored_are_listed(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    codes, own_url = ("ended", "deleted", "refused", "partly", "revived", "cat"), str(browser.base_url.join("/cat"))
    await create(links, clock, *codes)
    for code in ("ended", "deleted"):
        await links.service.update(ADMIN, code, Change(expires_at=clock() + timedelta(hours=1)), NO_HOSTS)
    for code in ("refused", "revived"):
        await links.service.update(ADMIN, code, Change(target=own_url), NO_HOSTS)
    await links.service.update(ADMIN, "partly", Change(expired_url=own_url), NO_HOSTS)
    await links.service.delete(ADMIN, "revived")
    clock.advance(minutes=1)
    since = clock()
    await links.service.restore(INTRUDER, "revived", NO_CHANGE, NO_HOSTS)
    for code in codes:
        await links.service.update(INTRUDER, code, Change(EVIL, None, expired_url=None), NO_HOSTS)
    await links.service.delete(INTRUDER, "deleted")
    clock.advance(hours=2)

    text = text_of(await confirm(browser, await preview(browser, since)))
    assert "Undid the changes to 1 link." in text
    assert f"ended Target: {GOOD}" in text and "deleted (deleted)" in text and "revived (deleted)" in text
    assert f"refused disabled Target: {EVIL}" in text and f"partly disabled Target: {GOOD}" in text


async def test_a_link_that_may_still_be_hijacked_is_listed_first(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    decoys = [f"decoy{number}" for number in range(21)]
    since = await create(links, clock, "bank", *decoys)
    for principal in (INTRUDER, replace(INTRUDER, name="key second")):
        await links.service.update(principal, "bank", Change(EVIL + principal.name[4:]), NO_HOSTS)
    for principal, end in ((ADMIN, since + timedelta(hours=1)), (INTRUDER, None)):
        await links.service.change_many(principal, decoys, BulkChange(expires_at=end), NO_HOSTS)
    clock.advance(hours=2)
    text = text_of(await confirm(browser, await preview(browser, since)))
    assert "In total: 22 links." in text and f"bank Target: {EVIL}second" in text


async def test_a_link_that_a_colleague_has_returned_to_its_earlier_target_is_not_listed(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = await create(links, clock, "cat")
    for principal, url in ((INTRUDER, EVIL), (COLLEAGUE, GOOD)):
        await links.service.update(principal, "cat", Change(url), NO_HOSTS)
    assert "There is nothing to undo" in (await preview(browser, since)).text


async def test_every_link_that_needs_a_review_can_be_found(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    codes = [f"link{number}" for number in range(60)]
    since = await create(links, clock, *codes)
    for principal, url in ((INTRUDER, EVIL), (COLLEAGUE, f"{EVIL}?a=b")):
        for code in codes:
            await links.service.update(principal, code, Change(url), NO_HOSTS)
    result = await confirm(browser, await preview(browser, since))
    pages = [await browser.get(follow(result, "Show what is left to undo"))]
    while "Show older actions" in pages[-1].text:
        pages.append(await browser.get(follow(pages[-1], "Show older actions")))
    assert sorted(re.findall(r"(link\d+) Target", " ".join(map(text_of, pages)))) == sorted(codes)


@pytest.mark.parametrize(("deleted_by", "is_listed"), [(INTRUDER, True), (ADMIN, False)])
async def test_a_link_is_listed_if_the_intruder_has_deleted_it_and_it_stays_deleted(
    browser: httpx.AsyncClient, links: Links, clock: Clock, deleted_by: Principal, is_listed: bool
) -> None:
    await create_deleted(links, clock, "cat")
    await links.service.restore(INTRUDER, "cat", NO_CHANGE, NO_HOSTS)
    await links.service.update(COLLEAGUE, "cat", Change(title="In use again"), NO_HOSTS)
    await links.service.create(INTRUDER, NewLink(EVIL, "prize"), NO_HOSTS)
    await links.service.change_many(deleted_by, ["cat", "prize"], BulkChange(delete=True), NO_HOSTS)
    text = text_of(await confirm(browser, await preview(browser, clock())))
    assert ("cat (deleted)" in text, "prize (deleted)" in text) == (is_listed, is_listed)


@pytest.mark.parametrize(("conflicts", "target"), [(1, GOOD), (3, EVIL)])
async def test_a_change_just_before_a_write_is_kept(
    links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch, conflicts: int, target: str
) -> None:
    scope, undo = UndoScope(INTRUDER.name, await create(links, clock, "cat"), ADMIN), BulkUndo(links.service, clock)
    update, titles = links.service.update, [f"Title {number}" for number in range(conflicts)]
    await update(INTRUDER, "cat", Change(EVIL, title="Prize"), NO_HOSTS)

    async def update_after_colleague(*args: Any, **kwargs: Any) -> Link:
        if titles:
            await update(COLLEAGUE, "cat", Change(title=titles.pop()), NO_HOSTS)
        return await update(*args, **kwargs)

    monkeypatch.setattr(links.service, "update", update_after_colleague)
    review = await undo.apply(scope, await undo.plan_step(scope), NO_HOSTS)
    link = await links.service.get(ADMIN, "cat")
    assert (link.title, link.target, bool(review)) == ("Title 0", target, target == EVIL)


async def test_a_link_that_is_restored_in_the_meantime_still_gets_its_earlier_target(
    links: Links, clock: Clock
) -> None:
    scope, undo = UndoScope(INTRUDER.name, await create(links, clock, "cat"), ADMIN), BulkUndo(links.service, clock)
    await links.service.update(INTRUDER, "cat", Change(EVIL), NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    step = await undo.plan_step(scope)
    await links.service.restore(INTRUDER, "cat", NO_CHANGE, NO_HOSTS)
    assert await undo.apply(scope, step, NO_HOSTS) == []
    assert (await links.service.get(ADMIN, "cat")).target == GOOD


async def test_a_change_during_a_step_is_kept(links: Links, clock: Clock) -> None:
    scope, undo = UndoScope(INTRUDER.name, await create(links, clock, "cat"), ADMIN), BulkUndo(links.service, clock)
    await links.service.update(INTRUDER, "cat", Change(EVIL, title="Prize", tags=("spam",)), NO_HOSTS)
    step = await undo.plan_step(scope)
    await links.service.update(COLLEAGUE, "cat", Change(f"{GOOD}new", tags=("new",)), NO_HOSTS)
    assert [plan.link.code for plan in await undo.apply(scope, step, NO_HOSTS)] == ["cat"]
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.title, link.tags) == (f"{GOOD}new", None, ("a", "new"))


async def test_the_creation_of_a_deleted_link_can_be_chosen_as_the_start(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await links.service.create(INTRUDER, NewLink(EVIL, "prize"), NO_HOSTS)
    clock.advance(seconds=5)
    await links.service.delete(INTRUDER, "prize")
    urls = re.findall(r'href="([^"]*)">Undo this and all', (await browser.get("/ui/activity?name=ci")).text)
    since_deletion, since_creation = [text_of(await browser.get(html.unescape(url))) for url in urls]
    assert re.search(f"Deleted links that will be restored .* prize Target: {EVIL}", since_deletion)
    assert "kept" in since_deletion
    assert f"prize (deleted) Target: {EVIL} This link stays deleted." in since_creation


@pytest.mark.parametrize("disabled_by", [INTRUDER, ADMIN])
async def test_enabling_many_links_before_the_undo_does_not_approve_them(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch, disabled_by: Principal
) -> None:
    monkeypatch.setattr(bulk_undo, "_MAX_CHANGES", 5)
    since = await create(links, clock, "bank", "cat")
    await links.service.create(INTRUDER, NewLink(EVIL, "prize"), NO_HOSTS)
    for number in range(7):
        await links.service.update(INTRUDER, "bank", Change(EVIL, title=str(number)), NO_HOSTS)
    for principal, enabled in ((disabled_by, False), (ADMIN, True)):
        await links.service.change_many(principal, ["bank", "cat", "prize"], BulkChange(enabled=enabled), NO_HOSTS)
    assert f"bank disabled Target: {EVIL}" in text_of(await confirm(browser, await preview(browser, since)))
    assert await found(browser, state="active") == ["cat"]


async def test_a_restored_link_that_a_colleague_uses_is_listed_instead_of_deleted(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_deleted(links, clock, "cat")
    await links.service.restore(INTRUDER, "cat", NO_CHANGE, NO_HOSTS)
    await links.service.update(COLLEAGUE, "cat", Change(expired_url=f"{GOOD}next"), NO_HOSTS)
    text = text_of(await confirm(browser, await preview(browser, clock())))
    assert f"cat Target: {GOOD} Target after expiry: {GOOD}next" in text
    assert await found(browser) == ["cat"]


@pytest.mark.parametrize(("change", "is_kept"), [(Change(enabled=False), False), (Change(title="New"), True)])
async def test_only_an_edit_by_somebody_else_keeps_a_restored_link(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: Change, is_kept: bool
) -> None:
    await create_deleted(links, clock, "cat")
    await links.service.restore(INTRUDER, "cat", NO_CHANGE, NO_HOSTS)
    await links.service.update(ADMIN, "cat", change, NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    await links.service.restore(INTRUDER, "cat", NO_CHANGE, NO_HOSTS)
    page = await preview(browser, clock())
    assert ("Check these afterwards" if is_kept else "Will be deleted again") in text_of(page)
    await confirm(browser, page)
    assert bool(await live_links(links, "cat")) is is_kept


async def test_an_undo_that_enables_a_link_does_not_lead_to_its_approval(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "prize", by=INTRUDER)
    await links.service.update(COLLEAGUE, "prize", Change(enabled=False), NO_HOSTS)
    await confirm(browser, await preview(browser, since, COLLEAGUE.name))
    for enabled in (False, True):
        await links.service.update(ADMIN, "prize", Change(enabled=enabled), NO_HOSTS)
    await confirm(browser, await preview(browser, since))
    assert await found(browser, state="disabled") == ["prize"]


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
    assert after.url == page.url and "still has access" not in after.text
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


async def test_a_link_is_not_enabled_while_it_has_the_url_of_a_second_key(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since, second = await create(links, clock, "bank"), replace(INTRUDER, name="key second")
    await links.service.update(INTRUDER, "bank", Change(enabled=False), NO_HOSTS)
    await links.service.update(second, "bank", Change(EVIL), NO_HOSTS)
    assert f"bank disabled Target: {EVIL}" in text_of(await confirm(browser, await preview(browser, since)))
    for principal in (second, INTRUDER):
        await confirm(browser, await preview(browser, since, principal.name))
    link = await links.service.get(ADMIN, "bank")
    assert (link.target, link.enabled) == (GOOD, True)


async def test_a_new_link_that_is_deleted_during_a_step_is_listed(links: Links, clock: Clock) -> None:
    scope, undo = UndoScope(INTRUDER.name, clock(), ADMIN), BulkUndo(links.service, clock)
    await create(links, clock, "prize", "other", by=INTRUDER)
    step = await undo.plan_step(scope)
    await links.service.delete(INTRUDER, "prize")
    assert [plan.link.code for plan in await undo.apply(scope, step, NO_HOSTS)] == ["prize"]


@pytest.mark.parametrize("is_new", [False, True])
@pytest.mark.parametrize("stop", ["enabled", "deleted_at", "starts_at", "expires_at"])
async def test_a_stopped_link_with_the_url_of_a_second_key_is_listed_instead_of_started(
    browser: httpx.AsyncClient, links: Links, clock: Clock, stop: str, is_new: bool
) -> None:
    since, second = await create(links, clock, *([] if is_new else ["bank"])), replace(INTRUDER, name="key second")
    if is_new:
        await links.service.create(second, NewLink(EVIL, "bank"), NO_HOSTS)
    else:
        await links.service.update(second, "bank", Change(EVIL), NO_HOSTS)
    changes = {
        "enabled": Change(enabled=False),
        "starts_at": Change(starts_at=since + timedelta(days=9)),
        "expires_at": Change(expires_at=since + timedelta(seconds=1)),
    }
    if stop in changes:
        await links.service.update(INTRUDER, "bank", changes[stop], NO_HOSTS)
    else:
        await links.service.delete(INTRUDER, "bank")
    clock.advance(minutes=1)
    assert f"Target: {EVIL}" in text_of(await confirm(browser, await preview(browser, since)))
    assert await found(browser, state="active") == []


async def test_a_link_is_not_enabled_before_it_is_deleted_again(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_deleted(links, clock, "cat")
    await links.service.restore(INTRUDER, "cat", Change(enabled=False), NO_HOSTS)
    await confirm(browser, await preview(browser, clock()))
    link = (await links.service.get_many(ADMIN, ["cat"]))["cat"]
    assert link.is_deleted and not link.enabled
