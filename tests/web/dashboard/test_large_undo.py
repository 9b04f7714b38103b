"""The button "Undo" that the list shows after an action on more than one page of links."""

import html
import re
from datetime import timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import change, follow, found, hidden_fields, press_undo, sign_in, text_of
from urlshortener.accounts.people import People
from urlshortener.errors import Forbidden
from urlshortener.links import service
from urlshortener.links.history import ActivityFilter, changed_fields
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role
from urlshortener.web.dashboard.links import large_undo

HOSTS = OwnHosts((), ())
BEN = Principal("ben@example.org", Role.EDITOR)
NEW = "https://new.example/"
CODES = [f"link{number:02}" for number in range(30)]


@pytest.fixture(autouse=True)
async def thirty_links(links: Links, clock: Clock) -> None:
    end = clock.at + timedelta(days=1)
    new = [NewLink(f"https://old.example/{code}", code, tags=["old"], expires_at=end) for code in CODES]
    await links.service.create_many(ADMIN, new, HOSTS)
    clock.advance(minutes=1)


async def read(links: Links) -> list[Link]:
    current = await links.service.get_many(ADMIN, CODES)
    return [current[code] for code in CODES]


async def change_all(browser: httpx.AsyncClient, clock: Clock, query: str = "q=link", **fields: str) -> httpx.Response:
    """Apply an action to all links, and return the next page. A second passes afterwards."""
    data = {**fields, "all": "yes", "total": "30"}
    page = await browser.post(f"/ui/change?{query}", data=data, follow_redirects=True)
    clock.advance(seconds=1)
    return page


async def press_continue(browser: httpx.AsyncClient, progress: httpx.Response) -> httpx.Response:
    fields: dict[str, list[str]] = {}
    for name, value in re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', progress.text):
        fields.setdefault(name, []).append(html.unescape(value))
    return await browser.post("/ui/change?q=link", data=fields, follow_redirects=True)


@pytest.mark.parametrize(
    ("fields", "result"),
    [
        ({"action": "add_tag", "tag": "new"}, "Removed the tag from 30 links."),
        ({"action": "remove_tag", "tag": "old"}, "Added the tag to 30 links."),
        ({"action": "set_target", "new_target": NEW, "previewed_target": NEW}, "Undid the change to 30 links."),
        ({"action": "set_expiry", "end": "2030-01-01", "expired_url": NEW}, "Undid the change to 30 links."),
        ({"action": "schedule", "switch_at": "2030-01-01", "expired_url": NEW}, "Undid the change to 30 links."),
        ({"action": "remove_end"}, "Undid the change to 30 links."),
        ({"action": "disable"}, "Enabled 30 links."),
        ({"action": "delete"}, "Restored 30 links."),
    ],
)
async def test_an_editor_gives_each_link_its_old_value_back(
    browser: httpx.AsyncClient, links: Links, people: People, clock: Clock, *, fields: dict[str, str], result: str
) -> None:
    await sign_in(browser, people, Role.EDITOR)
    before, page = await read(links), await change_all(browser, clock, **fields)
    assert all(map(changed_fields, before, await read(links)))
    for _ in range(2):  # pressing the button again changes nothing
        assert result in text_of(await press_undo(browser, page))
        after = await read(links)
        assert not any(map(changed_fields, before, after)) and {link.version for link in after} == {3}


async def test_earlier_and_later_changes_are_kept(browser: httpx.AsyncClient, clock: Clock) -> None:
    await change(browser, action="disable", code="link00")
    clock.advance(seconds=1)
    page = await change_all(browser, clock, action="disable")
    await change_all(browser, clock, action="add_tag", tag="later")
    result = text_of(await press_undo(browser, page))
    assert "Enabled 29 links." in result and "Review or undo" not in result
    assert await found(browser, state="disabled", tag="later") == ["link00"]


async def test_the_undo_continues_in_steps_and_names_the_links_that_were_changed_again(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(large_undo, "_LINKS_PER_STEP", 20)
    page = await change_all(browser, clock, action="set_target", new_target=NEW, previewed_target=NEW)
    for code in ("link00", "link29"):  # one in each step
        await links.service.update(BEN, code, Change(target="https://ben.example/"), HOSTS)
    progress = await press_undo(browser, page)
    assert "20 of 30 done" in text_of(progress)
    assert "Undid the change, except for /link00, /link29." in text_of(await press_continue(browser, progress))
    assert sum(link.target.startswith("https://old.example/") for link in await read(links)) == 28


async def test_links_that_were_deleted_again_or_erased_are_not_restored(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    page = await change_all(browser, clock, action="delete")
    assert "Restore the selected links" in text_of(await browser.get(follow(page, "Show deleted links")))
    await change(browser, action="restore", code="link00")
    await links.service.delete(BEN, "link00")
    await links.service.purge(ADMIN, "link01")
    assert "Undid the change, except for /link00." in text_of(await press_undo(browser, page))
    assert [link.code for link in (await links.service.get_many(ADMIN, CODES)).values() if link.is_deleted] == [
        "link00"
    ]


async def test_the_result_says_that_links_to_a_blocked_domain_are_restored_as_disabled(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    page = await change_all(browser, clock, action="delete")
    await browser.post("/ui/blocked-domains", data={"domain": "old.example"}, follow_redirects=True)
    result = text_of(await press_undo(browser, page))
    assert "Restored 30 links. Links to blocked domains are restored as disabled." in result


async def test_the_change_of_somebody_else_is_not_undone(
    browser: httpx.AsyncClient, links: Links, people: People, clock: Clock
) -> None:
    page = await change_all(browser, clock, action="disable")
    await sign_in(browser, people, Role.EDITOR)
    assert "No links were changed." in text_of(await press_undo(browser, page))
    assert not any(link.enabled for link in await read(links))


@pytest.mark.parametrize("name", [None, ADMIN.name])
async def test_editors_cannot_read_the_activity_of_others(links: Links, name: str | None) -> None:
    with pytest.raises(Forbidden):
        await links.service.activity(BEN, ActivityFilter(name), 1)


async def test_there_is_no_undo_if_the_links_would_redirect_to_a_blocked_domain(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    await browser.post("/ui/blocked-domains", data={"domain": "old.example"}, follow_redirects=True)
    page = await change_all(browser, clock, action="disable")
    assert "Disabled 30 links." in text_of(page) and 'id="undo"' not in page.text


async def test_a_change_that_needed_several_requests_is_undone_by_an_admin(
    browser: httpx.AsyncClient, people: People, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 20)
    page = await press_continue(browser, await change_all(browser, clock, action="disable"))
    assert 'id="undo"' not in page.text
    activity = text_of(await browser.get(follow(page, "Review or undo recent changes")))
    assert "disabled 30 links" in activity and "Undo only these changes" in activity
    await sign_in(browser, people, Role.EDITOR)
    page = await press_continue(browser, await change_all(browser, clock, action="enable"))
    assert "an admin can undo it" in page.text


async def test_the_button_remains_with_the_changed_links(browser: httpx.AsyncClient, clock: Clock) -> None:
    empty = await change_all(browser, clock, "state=active", action="disable")
    page = await browser.get(follow(empty, "Show the changed links"))
    assert "Enabled 30 links." in text_of(await press_undo(browser, page))


@pytest.mark.parametrize("invalid", [{"at": "9999-12-31T23:59:59.999999+00:00"}, {"at": "x"}, {"done": "erase"}])
async def test_an_invalid_form_changes_nothing(
    browser: httpx.AsyncClient, links: Links, clock: Clock, invalid: dict[str, str]
) -> None:
    page = await change_all(browser, clock, action="disable")
    response = await change(browser, **{**hidden_fields(page), "done": "disable", **invalid})
    assert "Select the links that you want to change." in text_of(response)
    assert not any(link.enabled for link in await read(links))
