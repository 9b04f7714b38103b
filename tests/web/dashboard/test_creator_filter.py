"""The field "Created by" in the filters of the list."""

import html
import re
from datetime import timedelta
from uuid import UUID

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import ANA, found, shorten, sign_in, text_of
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role, admin_of


async def test_readers_who_are_not_admins_get_only_their_own_name_as_a_suggestion(
    browser: httpx.AsyncClient, visitor: httpx.AsyncClient, people: People
) -> None:
    await shorten(browser, "https://example.com/")
    await sign_in(visitor, people, Role.VIEWER)
    page = (await visitor.get("/ui", params={"created_by": "admin"})).text
    assert re.findall('<input[^>]* name="created_by"[^>]* value="(.*?)"', page) == ["admin"]
    assert f'<datalist id="creators"><option value="{ANA}">My links</datalist>' in page
    assert (await visitor.get("/ui/activity?names")).status_code == 403


@pytest.mark.parametrize(
    ("typed", "name"),
    [
        ("Shop ", "key Shop"),
        ("key Shop@EU", "key Shop@EU"),
        ("Ana@example.org", ANA),
        ("User ana", "user ana"),
        ("Key Shop", "key Shop"),
    ],
)
async def test_a_typed_creator_is_completed(browser: httpx.AsyncClient, links: Links, typed: str, name: str) -> None:
    await shorten(browser, "https://example.com/", code="other")
    await links.service.create(Principal(name, Role.EDITOR), NewLink("https://example.com/", "one"), OwnHosts((), ()))
    assert await found(browser, created_by=typed) == ["one"]


@pytest.fixture
async def keys(sessions: Sessions, links: Links, clock: Clock) -> ApiKeys:
    """Four keys, each with one link of the same name. `three` replaces the revoked key `two`, which replaces `one`."""
    keys, ids = ApiKeys(sessions._database, clock), dict[str, UUID]()
    for name, old in (("one", ""), ("two", "one"), ("three", "two"), ("other", "")):
        clock.at += timedelta(seconds=1)
        key, _ = await keys.create(ADMIN, name, Role.EDITOR, replaces=ids.get(old))
        ids[name] = key.id
        creator = Principal(key.principal_name, Role.EDITOR)
        await links.service.create(creator, NewLink("https://example.com/", name), OwnHosts((), ()))
    await keys.revoke(ADMIN, ids["two"])
    return keys


@pytest.mark.usefixtures("keys")
async def test_admins_can_load_the_names_of_current_and_revoked_keys(browser: httpx.AsyncClient) -> None:
    assert '<datalist id="creators" data-more="/ui/activity?names">' in (await browser.get("/ui")).text
    assert {*(await browser.get("/ui/activity?names")).json()} == {"key one", "key two", "key three", "key other"}


@pytest.mark.usefixtures("keys")
@pytest.mark.parametrize(
    ("name", "notice"), [("one", "has been replaced"), ("two", "has been replaced"), ("three", "has replaced another")]
)
async def test_the_list_of_a_rotated_key_leads_to_the_links_of_its_older_and_newer_keys(
    visitor: httpx.AsyncClient, people: People, name: str, notice: str
) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    page = await visitor.get("/ui", params={"created_by": name, "state": "active"})
    assert f"This key {notice}" in text_of(page)
    (url,) = re.findall('href="([^"]*)">Show the links of key three and of the keys it replaced', page.text)
    assert html.unescape(url) == "/ui?created_by=key+three&earlier_keys=key+three&state=active"
    combined = text_of(await visitor.get(html.unescape(url)))
    assert "3 links" in combined
    assert "This key has" not in combined


async def test_only_a_rotated_key_of_the_same_space_has_a_replacement(keys: ApiKeys) -> None:
    assert await keys.find_newest_replacement(ADMIN, "key one") == "key three"
    assert await keys.find_newest_replacement(admin_of("team"), "key one") is None
    for name in ("key other", "key unknown", "one", ""):
        assert await keys.find_newest_replacement(ADMIN, name) is None


@pytest.mark.usefixtures("keys")
@pytest.mark.parametrize("name", ["key a\0b", "key " + "a" * 5_000])
async def test_an_impossible_name_is_not_a_server_error(browser: httpx.AsyncClient, name: str) -> None:
    assert not (await browser.get("/ui", params={"created_by": name})).is_server_error
