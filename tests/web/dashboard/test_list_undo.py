"""The button "Undo" that the list shows after an action."""

from datetime import timedelta
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import change, follow, found, hidden_fields, press_undo, shorten, text_of
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.links.history import changed_fields
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role

HOSTS = OwnHosts((), ())
BEN = Principal("ben@example.org", Role.EDITOR)
NEW = "https://new.example/"


@pytest.fixture(autouse=True)
async def pets(links: Links, clock: Clock) -> None:
    """Two links that differ in every field that the list can change, except that both are enabled."""
    end = clock.at + timedelta(hours=1)
    cat = NewLink("https://cat.example/?a=1#top", "cat", tags=["pets"], expires_at=end, expired_url="https://a.example")
    for new in (cat, NewLink("https://dog.example/?utm_source=mail", "dog")):
        await links.service.create(ADMIN, new, HOSTS)


async def act(browser: httpx.AsyncClient, **fields: str) -> httpx.Response:
    """Apply an action to both links, and return the list."""
    return await browser.get((await change(browser, **fields, code=["cat", "dog"])).headers["Location"])


async def set_target(browser: httpx.AsyncClient) -> httpx.Response:
    return await act(browser, action="set_target", new_target=NEW, previewed_target=NEW)


async def read(links: Links) -> list[Link]:
    return [await links.service.get(ADMIN, code) for code in ("cat", "dog")]


@pytest.mark.parametrize(
    ("fields", "names"),
    [
        ({"action": "add_tag", "tag": "pets"}, "/dog"),
        ({"action": "add_tag", "tag": "pets, sale"}, "/cat, /dog"),
        ({"action": "remove_tag", "tag": "pets"}, "/cat"),
        ({"action": "set_target", "new_target": NEW, "previewed_target": NEW}, "/cat, /dog"),
        ({"action": "set_expiry", "end": "2030-01-01"}, "/cat, /dog"),
        ({"action": "remove_end"}, "/cat"),
        ({"action": "set_expiry", "expired_url": NEW}, "/cat, /dog"),
        ({"action": "set_expiry", "end": "2030-01-01", "expired_url": "https://a.example"}, "/cat, /dog"),
        ({"action": "remove_expired_url"}, "/cat"),
        ({"action": "disable"}, "/cat, /dog"),
    ],
)
async def test_each_link_gets_its_own_old_value_back(
    browser: httpx.AsyncClient, links: Links, fields: dict[str, str], names: str
) -> None:
    results = {
        "add_tag": "Removed the tag from",
        "remove_tag": "Added the tag to",
        "enable": "Disabled",
        "disable": "Enabled",
    }
    before = await read(links)
    page = await act(browser, **fields)
    assert f" {names}. Undo" in text_of(page)
    assert any(map(changed_fields, before, await read(links)))
    for _ in range(2):
        assert f"{results.get(fields['action'], 'Undid the change to')} {names}." in text_of(
            await press_undo(browser, page)
        )
        assert list(map(changed_fields, before, await read(links))) == [{}, {}]


async def test_later_changes_of_other_fields_and_tags_are_kept(browser: httpx.AsyncClient, links: Links) -> None:
    page = await act(browser, action="add_tag", tag="sale")
    await links.service.update(BEN, "cat", Change(title="Cat", tags=("new", "pets", "sale")), HOSTS)
    await press_undo(browser, page)
    assert [(link.title, link.tags) for link in await read(links)] == [("Cat", ("new", "pets")), (None, ())]


@pytest.mark.parametrize("new_name", ["offer", "pets"])
async def test_an_added_tag_is_removed_after_it_was_renamed_or_merged(
    browser: httpx.AsyncClient, links: Links, new_name: str
) -> None:
    page = await act(browser, action="add_tag", tag="sale")
    await links.service.tags.rename(BEN, "sale", new_name)
    assert "Removed the tag from /cat, /dog." in text_of(await press_undo(browser, page))
    assert [link.tags for link in await read(links)] == [("pets",), ()]


async def test_a_later_tag_is_kept_if_the_added_tag_was_merged_into_it(
    browser: httpx.AsyncClient, links: Links
) -> None:
    page = await act(browser, action="add_tag", tag="sale")
    await links.service.update(BEN, "dog", Change(tags=("offer", "sale")), HOSTS)
    await links.service.tags.rename(BEN, "sale", "offer")
    await press_undo(browser, page)
    assert [link.tags for link in await read(links)] == [("pets",), ("offer",)]


async def test_a_later_target_is_kept_and_its_link_is_named(browser: httpx.AsyncClient, links: Links) -> None:
    page = await set_target(browser)
    await links.service.update(BEN, "cat", Change("https://ben.example/"), HOSTS)
    result = await press_undo(browser, page)
    assert "Undid the change, except for /cat." in text_of(result)
    assert follow(result, "Select this link.*?") == "/ui?selected=cat"
    targets = [link.target for link in await read(links)]
    assert targets == ["https://ben.example/", "https://dog.example/?utm_source=mail"]


async def test_a_deleted_link_does_not_stop_the_undo(browser: httpx.AsyncClient, links: Links) -> None:
    page = await act(browser, action="disable")
    await links.service.delete(BEN, "cat")
    result = text_of(await press_undo(browser, page))
    assert "Undid the change, except for /cat." in result and "changed again or deleted" in result
    assert (await links.service.get(ADMIN, "dog")).enabled


async def test_an_expiry_date_that_has_passed_is_not_restored(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    page = await act(browser, action="set_expiry", end="2030-01-01")
    clock.advance(hours=2)
    assert "Undid the change, except for /cat." in text_of(await press_undo(browser, page))
    assert [link.expires_at is None for link in await read(links)] == [False, True]


async def test_there_is_no_undo_if_all_old_expiry_dates_have_passed(browser: httpx.AsyncClient, clock: Clock) -> None:
    clock.advance(hours=2)
    assert "Removed the expiry date from /cat. Select this link" in text_of(await act(browser, action="remove_end"))


async def test_an_action_can_be_undone_if_its_write_was_retried_after_it_had_succeeded(
    browser: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch
) -> None:
    change_many = SqlLinkRepository.change_many

    async def lose_the_first_response(*arguments: Any, **options: Any) -> None:
        monkeypatch.setattr(SqlLinkRepository, "change_many", change_many)
        await change_many(*arguments, **options)
        raise OutcomeUnknown

    monkeypatch.setattr(SqlLinkRepository, "change_many", lose_the_first_response)
    page = await act(browser, action="disable")
    assert [link.version for link in await read(links)] == [3, 3]
    assert "Enabled /cat, /dog." in text_of(await press_undo(browser, page))


async def test_an_action_that_changes_nothing_says_so(browser: httpx.AsyncClient) -> None:
    assert "No links were changed. Select again" in text_of(await act(browser, action="enable"))


async def test_a_link_that_somebody_else_has_disabled_again_stays_disabled(
    browser: httpx.AsyncClient, links: Links
) -> None:
    page = await act(browser, action="disable")
    for enabled in (True, False):
        await links.service.update(BEN, "cat", Change(enabled=enabled), HOSTS)
    assert "Undid the change, except for /cat." in text_of(await press_undo(browser, page))
    assert [link.enabled for link in await read(links)] == [False, True]


@pytest.mark.parametrize("site", ["same-origin", "same-site", "cross-site", "none"])
async def test_undo_is_not_offered_if_another_site_has_opened_the_page(browser: httpx.AsyncClient, site: str) -> None:
    page = await browser.get((await set_target(browser)).url, headers={"Sec-Fetch-Site": site}, follow_redirects=True)
    assert ('id="undo"' in page.text) == (site == "same-origin")


async def test_a_forged_count_does_not_hide_links(browser: httpx.AsyncClient) -> None:
    assert "Disabled /cat, /dog. Undo" in text_of(await browser.get("/ui?done=disable&count=1&undo=2,cat&undo=2,dog"))


@pytest.mark.parametrize(
    ("author", "values", "action"),
    [
        (BEN, Change(NEW), "set_target"),
        (ADMIN, Change(NEW), "add_tag"),
        (ADMIN, Change(enabled=False), "enable"),
        (ADMIN, Change(tags=()), "add_tag"),
        (ADMIN, Change(expired_url=NEW), "remove_expired_url"),
    ],
)
async def test_a_forged_url_cannot_undo_a_change_by_somebody_else_or_of_another_kind(
    browser: httpx.AsyncClient, links: Links, author: Principal, values: Change, action: str
) -> None:
    link = await links.service.update(author, "cat", values, HOSTS)
    page = await browser.get(f"/ui?done={action}&count=1&undo={link.version},cat")
    assert "Could not undo" in text_of(await press_undo(browser, page))
    assert await links.service.get(ADMIN, "cat") == link


@pytest.mark.parametrize("version", ["", "cat", "2,", "x,cat", "99999999999,cat", "2,\0", "2,nobody", "1,cat"])
async def test_an_invalid_version_changes_nothing(browser: httpx.AsyncClient, links: Links, version: str) -> None:
    before = await read(links)
    response = await browser.post("/ui/change", data={"undo_action": "disable", "undo": version}, follow_redirects=True)
    assert response.status_code == 200
    assert "Enabled" not in text_of(response)
    assert await read(links) == before


async def test_an_action_is_confirmed_without_undo_if_the_history_cannot_be_read(
    browser: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any) -> None:
        raise StoreUnavailable

    monkeypatch.setattr(links.service, "histories", fail)
    assert "Disabled /cat, /dog. Select again" in text_of(await act(browser, action="disable"))


async def change_all(browser: httpx.AsyncClient, **fields: str) -> httpx.Response:
    """Confirm an action for all links whose target contains `example`, and return the list."""
    question = await change(browser, "/ui/change?q=example", **fields, all="yes")
    changed = await change(browser, "/ui/change?q=example", **hidden_fields(question))
    return await browser.get(changed.headers["Location"])


@pytest.mark.parametrize("action", ["disable", "remove_end", "delete"])
async def test_a_change_of_all_matching_links_can_be_undone(
    browser: httpx.AsyncClient, links: Links, action: str
) -> None:
    before = await read(links)
    await press_undo(browser, await change_all(browser, action=action))
    after = await read(links)
    assert after[0].version > before[0].version and not any(map(changed_fields, before, after))


async def test_there_is_no_undo_if_all_links_would_redirect_to_a_blocked_domain(browser: httpx.AsyncClient) -> None:
    for domain in ("cat.example", "dog.example"):
        await browser.post("/ui/blocked-domains", data={"domain": domain}, follow_redirects=True)
    page = await act(browser, action="disable")
    assert "Disabled /cat, /dog." in text_of(page) and 'id="undo"' not in page.text


async def test_a_change_can_be_undone_after_the_changed_links_are_shown(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://old.example/", code="moved")
    fields = {"action": "set_target", "new_target": "new.example", "previewed_target": "new.example"}
    response = await change(browser, "/ui/change?q=old.example", code="moved", **fields)
    page = await browser.get(follow(await browser.get(response.headers["Location"]), "Show the changed links"))
    assert "new.example" in text_of(page)
    await press_undo(browser, page)
    assert await found(browser, q="old.example") == ["moved"]
