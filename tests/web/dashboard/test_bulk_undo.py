"""An admin undoes everything that a person or an API key has done since some time."""

import html
import re
from dataclasses import replace
from datetime import timedelta
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import follow, found, text_of
from tests.web.dashboard.undo import COLLEAGUE, EVIL, GOOD, INTRUDER, NO_HOSTS, confirm, create, live_links, preview
from urlshortener.links import bulk_undo
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.bulk_undo import BulkUndo, UndoScope
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal


async def create_deleted(links: Links, clock: Clock, code: str) -> None:
    """Create a link that the admin deleted a minute ago."""
    await create(links, clock, code)
    await links.service.delete(ADMIN, code)
    clock.advance(minutes=1)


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

    urls = re.findall(r'href="([^"]*)">Undo this and', (await browser.get("/ui/activity?name=ci")).text)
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
    assert f"refused disabled Target: {EVIL}" in text and f"partly Target: {GOOD}" in text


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
