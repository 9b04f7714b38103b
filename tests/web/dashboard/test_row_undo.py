"""A combined row of the page "Activity" can be undone without the later actions of its author."""

import asyncio
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import follow, text_of
from tests.web.dashboard.undo import (
    COLLEAGUE,
    EVIL,
    INTRUDER,
    NO_HOSTS,
    UNDO_ROW,
    Form,
    confirm,
    create,
    forms_of,
    live_links,
    preview,
    send,
)
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.history import LinkHistory
from urlshortener.links.link import NO_CHANGE, Change
from urlshortener.principal import ADMIN, Principal

CODES = [f"link{number}" for number in range(5)]
DISABLE, DELETE = BulkChange(enabled=False), BulkChange(delete=True)
END = datetime(2099, 1, 1, tzinfo=UTC)


async def change_all(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange, by: Principal = INTRUDER
) -> Form:
    """Change the links in CODES, and return the form that undoes this."""
    await links.service.change_many(by, CODES, change, NO_HOSTS)
    clock.advance(minutes=5)
    return forms_of(await browser.get("/ui/activity"))[0]


@pytest.mark.parametrize(
    "change", [DISABLE, DELETE, BulkChange(expires_at=END), BulkChange(add_tags=("b",)), BulkChange(remove_tags=("a",))]
)
async def test_a_bulk_change_is_undone_and_later_actions_are_kept(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange
) -> None:
    await create(links, clock, *CODES, "other")
    before = await live_links(links, *CODES)
    form = await change_all(browser, links, clock, change)
    await links.service.change_many(INTRUDER, ["other"], change, NO_HOSTS)
    later = await live_links(links, "other")
    for message in ("Undid the changes to 5 links.", "No links were changed."):
        assert message in text_of(await send(browser, form))
        assert await live_links(links, *CODES, "other") == {**before, **later}


async def test_a_request_is_undone_completely_although_the_row_shows_a_part(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    codes = [f"link{number}" for number in range(300)]
    await create(links, clock, *codes)
    await links.service.change_many(INTRUDER, codes, DISABLE, NO_HOSTS)
    clock.advance(minutes=1)
    page = await browser.get("/ui/activity?name=ci")
    assert "disabled at least 250 links" in text_of(page)
    result = await send(browser, forms_of(page)[0])
    assert "Activity of key ci" in text_of(result) and "Undid the changes to 300 links." in text_of(result)
    assert "key ci disabled at least 250 links" in text_of(result) and "This row may continue" in text_of(page)
    assert all(link.enabled for link in (await live_links(links, *codes)).values())


async def test_a_change_shortly_before_a_bulk_change_is_kept(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES, "ended")
    await links.service.update(INTRUDER, "ended", Change(enabled=False), NO_HOSTS)
    clock.advance(seconds=10)
    assert "to 5 links" in text_of(await send(browser, await change_all(browser, links, clock, DISABLE)))
    assert not (await links.service.get(ADMIN, "ended")).enabled


async def test_several_changes_to_a_link_are_undone_together_and_counted_once(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    codes = [f"link{number}" for number in range(60)]
    await create(links, clock, *codes)
    for year in (2098, 2099):
        await links.service.change_many(INTRUDER, codes, BulkChange(expires_at=END.replace(year)), NO_HOSTS)
        clock.advance(seconds=3)
    page = await browser.get("/ui/activity")
    assert "This row combines separate changes, from" in text_of(page)
    [form] = forms_of(page)
    assert "Undid the changes to 60 links." in text_of(await send(browser, form))
    assert not any(link.expires_at for link in (await live_links(links, *codes)).values())


async def test_each_tag_has_its_own_row_and_is_kept_if_somebody_added_it_again(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    for tag in ("wrong", "right"):
        await links.service.change_many(INTRUDER, CODES, BulkChange(add_tags=(tag,)), NO_HOSTS)
        clock.advance(seconds=3)
    for tags in (("right",), ("right", "wrong")):
        await links.service.update(COLLEAGUE, "link1", Change(tags=tags), NO_HOSTS)
    clock.advance(minutes=1)
    page = await browser.get("/ui/activity")
    assert "key ci added the tag “wrong” to 5 links" in text_of(page)
    assert "admin removed the tag “wrong” from 4 links" in text_of(await send(browser, forms_of(page)[1]))
    after = await live_links(links, "link0", "link1")
    assert (after["link0"].tags, after["link1"].tags) == (("a", "right"), ("right", "wrong"))


async def test_the_undo_after_misuse_cannot_be_undone_with_one_click(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, *CODES, by=INTRUDER)
    await confirm(browser, await preview(browser, since))
    page = await browser.get("/ui/activity")
    assert "disabled 5 links" in text_of(page) and not forms_of(page)


async def test_a_link_that_was_disabled_again_stays_disabled(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    form = await change_all(browser, links, clock, DISABLE)
    for enabled in (True, False):
        await links.service.update(COLLEAGUE, "link1", Change(enabled=enabled), NO_HOSTS)
    page = await send(browser, form)
    assert "Undid the changes to 4 links. Skipped: 1 link." in text_of(page)
    assert follow(page, "/link1") == "/ui/activity?link=link1"
    assert not (await links.service.get(ADMIN, "link1")).enabled


@pytest.mark.parametrize("change", [DISABLE, DELETE])
@pytest.mark.parametrize(("author", "status"), [(INTRUDER, 410), (ADMIN, 307)])
async def test_a_target_that_the_author_has_set_is_activated_only_if_that_was_the_admin(
    *,
    browser: httpx.AsyncClient,
    shortener: httpx.AsyncClient,
    links: Links,
    clock: Clock,
    change: BulkChange,
    author: Principal,
    status: int,
) -> None:
    await create(links, clock, *CODES)
    await links.service.update(author, "link1", Change(EVIL), NO_HOSTS)
    clock.advance(minutes=1)
    await send(browser, await change_all(browser, links, clock, change, author))
    assert [(await shortener.head(path)).status_code for path in ("/link0", "/link1")] == [307, status]


@pytest.mark.parametrize("change", [DISABLE, DELETE, BulkChange(expires_at=Clock().at + timedelta(minutes=2))])
async def test_links_to_a_blocked_domain_are_skipped(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange
) -> None:
    await create(links, clock, *CODES)
    form = await change_all(browser, links, clock, change)
    links.blocked_domains.in_file = frozenset({"example.com"})
    assert "Skipped: 5 links. example.com is blocked. An undo cannot" in text_of(await send(browser, form))


async def test_a_blocked_domain_from_an_earlier_step_is_named(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    url, fields = await change_all(browser, links, clock, DISABLE)
    links.blocked_domains.in_file = frozenset({"evil.example"})
    page = await send(browser, (url, {**fields, "skipped": ["1"], "blocked": ["evil.example"]}))
    assert "Skipped: 1 link. evil.example is blocked." in text_of(page)


@pytest.mark.parametrize("text", ["example.com", "Call 555 0100", ""])
async def test_a_url_cannot_claim_that_a_domain_is_blocked(browser: httpx.AsyncClient, text: str) -> None:
    page = text_of(await browser.get("/ui/activity", params={"undone": 0, "skipped": 1, "blocked": text}))
    assert "Skipped: 1 link." in page and "is blocked" not in page


async def test_a_url_cannot_add_text_to_a_blocked_domain(browser: httpx.AsyncClient, links: Links) -> None:
    links.blocked_domains.in_file = frozenset({"evil.example"})
    query = {"undone": "0", "skipped": "1", "blocked": ["call-555-0100.evil.example", "evil.example"]}
    assert "Skipped: 1 link. evil.example is blocked." in text_of(await browser.get("/ui/activity", params=query))


@pytest.mark.parametrize("change", [DISABLE, DELETE])
async def test_the_blocked_domain_of_a_hijacked_link_is_named(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange
) -> None:
    await create(links, clock, *CODES)
    for code in CODES:
        await links.service.update(INTRUDER, code, Change(target=EVIL), NO_HOSTS)
    clock.advance(minutes=10)
    form = await change_all(browser, links, clock, change)
    links.blocked_domains.in_file = frozenset({"evil.example"})
    assert "Skipped: 5 links. evil.example is blocked." in text_of(await send(browser, form))


async def test_a_blocked_domain_that_a_link_reaches_without_the_undo_is_not_named(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    expiry = Change(expires_at=clock.at + timedelta(days=9), expired_url="https://after.example/")
    for code in CODES:
        await links.service.update(COLLEAGUE, code, expiry, NO_HOSTS)
    clock.advance(minutes=10)
    form = await change_all(browser, links, clock, BulkChange(expires_at=clock.at + timedelta(days=1)))
    links.blocked_domains.in_file = frozenset({"example.com", "after.example"})
    assert "Skipped: 5 links. example.com is blocked." in text_of(await send(browser, form))


@pytest.mark.parametrize(
    ("change", "opposite"),
    [
        (BulkChange(add_tags=("b",)), BulkChange(remove_tags=("b",))),
        (BulkChange(enabled=True), DISABLE),
        (DISABLE, BulkChange(enabled=True)),
    ],
)
async def test_a_blocked_domain_is_not_named_if_a_later_change_is_the_reason(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange, opposite: BulkChange
) -> None:
    await create(links, clock, *CODES)
    await links.service.change_many(COLLEAGUE, CODES, opposite, NO_HOSTS)
    clock.advance(minutes=10)
    form = await change_all(browser, links, clock, change)
    for later in (opposite, change):
        clock.advance(minutes=1)
        await links.service.change_many(COLLEAGUE, CODES, later, NO_HOSTS)
    links.blocked_domains.in_file = frozenset({"example.com"})
    text = text_of(await send(browser, form))
    assert "Skipped: 5 links." in text and "example.com is blocked" not in text


async def test_a_restored_link_is_deleted_again_unless_it_was_edited(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    await change_all(browser, links, clock, DELETE, ADMIN)
    form = await change_all(browser, links, clock, BulkChange(restore=True))
    await links.service.update(COLLEAGUE, "link1", Change(title="In use"), NO_HOSTS)
    await links.service.purge(ADMIN, "link2")
    await send(browser, form)
    assert list(await live_links(links, *CODES)) == ["link1"]


async def test_a_link_that_was_deleted_again_stays_deleted(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    form = await change_all(browser, links, clock, DELETE)
    await links.service.restore(COLLEAGUE, "link1", NO_CHANGE, NO_HOSTS)
    await links.service.delete(COLLEAGUE, "link1")
    await send(browser, form)
    assert {*CODES} - {*await live_links(links, *CODES)} == {"link1"}


@pytest.mark.parametrize(
    "fields",
    [
        {"field": "target"},
        {"field": "expired_url"},
        {"author": "undo by admin"},
        {"since": "soon"},
        {"until": "9999-12-31T23:59:59.999999Z"},
    ],
)
async def test_an_invalid_form_is_rejected(browser: httpx.AsyncClient, fields: Mapping[str, str]) -> None:
    valid = {"author": "admin", "field": "enabled", "since": END.isoformat(), "until": END.isoformat()}
    assert (await browser.post(UNDO_ROW, data=valid)).status_code == 303
    assert "The form is not complete." in text_of(await browser.post(UNDO_ROW, data={**valid, **fields}))


@pytest.mark.parametrize("change", [DISABLE, DELETE, BulkChange(expires_at=END), BulkChange(add_tags=("b",))])
async def test_sending_the_form_twice_at_once_skips_no_links(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange
) -> None:
    await create(links, clock, *CODES)
    before = await live_links(links, *CODES)
    form = await change_all(browser, links, clock, change)
    pages = await asyncio.gather(send(browser, form), send(browser, form))
    assert [page.url.params["skipped"] for page in pages] == ["0", "0"]
    assert await live_links(links, *CODES) == before


async def test_an_undo_between_the_reads_of_another_one_does_not_make_it_skip_links(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    await create(links, clock, *CODES)
    form, histories = await change_all(browser, links, clock, DISABLE), links.service.histories

    async def undo_before_reading(*arguments: Any) -> Mapping[str, LinkHistory]:
        monkeypatch.setattr(links.service, "histories", histories)
        assert (await send(browser, form)).url.params["undone"] == "5"
        return await histories(*arguments)

    monkeypatch.setattr(links.service, "histories", undo_before_reading)
    result = (await send(browser, form)).url.params
    assert (result["undone"], result["skipped"]) == ("0", "0")
