"""The people, links and requests in the tests of undoing what an intruder has done."""

import html
import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

import httpx

from tests.web.conftest import Clock, Links
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role

GOOD, EVIL = "https://example.com/", "https://evil.example/"
UNDO, UNDO_ROW = "/ui/activity/undo", "/ui/activity/undo-row"
INTRUDER = Principal("key ci", Role.EDITOR)
COLLEAGUE = replace(INTRUDER, name="bo@example.org")
NO_HOSTS = OwnHosts((), ())

Form = tuple[str, Mapping[str, list[str]]]


async def create(links: Links, clock: Clock, *codes: str, by: Principal = ADMIN) -> datetime:
    """Create links, and return a later time at which nothing has happened yet."""
    await links.service.create_many(by, [NewLink(GOOD, code, tags=["a"]) for code in codes], NO_HOSTS)
    clock.advance(minutes=1)
    return clock()


async def preview(browser: httpx.AsyncClient, since: datetime, name: str = INTRUDER.name) -> httpx.Response:
    return await browser.get(UNDO, params={"name": name, "since": since.isoformat()})


async def confirm(browser: httpx.AsyncClient, page: httpx.Response) -> httpx.Response:
    """Send the form of the page, and of each page that shows the progress."""
    while form := re.search(rf'method="post" action="({UNDO}\?[^"]*)"(.*?)</form>', page.text, re.DOTALL):
        data: dict[str, list[str]] = {}
        for name, value in re.findall(r'name="(\w+)" value="([^"]*)"', form[2]):
            data.setdefault(name, []).append(html.unescape(value))
        page = await browser.post(html.unescape(form[1]), data=data, follow_redirects=True)
    return page


def forms_of(page: httpx.Response) -> list[Form]:
    """Return the URL and the fields of each form that undoes a row, newest first."""
    forms: list[Form] = []
    for url, content in re.findall(rf'method="post" action="({UNDO_ROW}[^"]*)"(.*?)</form>', page.text, re.DOTALL):
        fields: dict[str, list[str]] = {}
        for name, value in re.findall(r'name="(\w+)" value="([^"]*)"', content):
            fields.setdefault(name, []).append(html.unescape(value))
        forms.append((html.unescape(url), fields))
    return forms


async def send(browser: httpx.AsyncClient, form: Form) -> httpx.Response:
    """Send a form, and that of each page that shows the progress."""
    page = await browser.post(form[0], data=form[1], follow_redirects=True)
    return await send(browser, forms_of(page)[0]) if "<progress" in page.text else page


async def live_links(links: Links, *codes: str) -> Mapping[str, Link]:
    """Return the links that are not deleted, without the fields that every change updates."""
    by_code = await links.service.get_many(ADMIN, codes)
    return {
        code: replace(link, version=1, updated_at=link.created_at)
        for code, link in by_code.items()
        if not link.is_deleted
    }
