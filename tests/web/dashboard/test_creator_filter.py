"""The field "Created by" in the filters of the list."""

import re

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.dashboard.pages import ANA, found, shorten, sign_in
from urlshortener.accounts.people import People
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal, Role


async def test_the_filter_for_the_creator_suggests_only_the_name_of_the_reader(
    browser: httpx.AsyncClient, visitor: httpx.AsyncClient, people: People
) -> None:
    await shorten(browser, "https://example.com/")
    await sign_in(visitor, people, Role.VIEWER)
    page = (await visitor.get("/ui", params={"created_by": "admin"})).text
    assert re.findall('<input[^>]* name="created_by"[^>]* value="(.*?)"', page) == ["admin"]
    assert f'<datalist id="me"><option value="{ANA}">My links</datalist>' in page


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
