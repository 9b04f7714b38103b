"""Submits the forms of an import like a browser without JavaScript."""

import csv
import io
import re
from html.parser import HTMLParser

import httpx

from tests.web.conftest import Links
from urlshortener.principal import ADMIN

Fields = list[tuple[str, str]]
OLD, NEW = "https://example.com/old", "https://example.com/new"
TABLE = "url\tcode\ttitle\ttags\nhttps://example.com/a\tant\tAn ant\tsale, mail\nexample.com/b\t\tA bee\t\n"


class TableForm(HTMLParser):
    """The fields that a browser sends when the table on the page is submitted."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.fields: Fields = []
        self._select = ""
        self.feed(page.partition('action="/ui/import"')[2])

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        given = dict(attributes)
        name, value = given.get("name") or "", given.get("value") or ""
        if tag == "input" and name and (given.get("type") not in ("checkbox", "radio") or "checked" in given):
            self.fields.append((name, value))
        elif tag == "select":
            self._select = name
        elif tag == "option" and "selected" in given and not self._select.startswith("column-"):  # tests add these
            self.fields.append((self._select, value))


async def send(browser: httpx.AsyncClient, fields: Fields, **others: str) -> httpx.Response:
    return await browser.post("/ui/import", files=[(name, (None, text)) for name, text in [*fields, *others.items()]])


async def check(browser: httpx.AsyncClient, table: str) -> httpx.Response:
    return await send(browser, [("table", table), ("file", "")])


async def create(browser: httpx.AsyncClient, fields: Fields) -> list[dict[str, str]]:
    """Submit a checked table, and return the rows of the CSV file with the new links."""
    created = await send(browser, fields)
    exported = await browser.get(created.headers["Location"], params="csv")
    return list(csv.DictReader(io.StringIO(exported.content.decode("utf-8-sig"))))


def corrected(page: httpx.Response, wrong: str, right: str) -> Fields:
    return [(name, right if text == wrong else text) for name, text in TableForm(page.text).fields]


async def finish(browser: httpx.AsyncClient, page: httpx.Response, fields: Fields | None = None) -> httpx.Response:
    """Press the button that skips the rows with errors."""
    [value] = re.findall('name="finish" value="([^"]*)"', page.text)
    return await send(browser, fields or TableForm(page.text).fields, finish=value)


def choose(page: httpx.Response, action: str, fields: Fields | None = None, row: str = r"\d+") -> Fields:
    """Select this action in the rows that conflict with an existing link."""
    chosen = dict(re.findall(f'name="(choice-{row})" value="({action} [^"]*)"', page.text))
    return [(name, chosen.get(name, text)) for name, text in fields or TableForm(page.text).fields]


async def update(browser: httpx.AsyncClient, page: httpx.Response, fields: Fields | None = None) -> httpx.Response:
    """Choose to update all existing links, press the button, and return the next page."""
    [keys] = re.findall('name="update" value="([^"]*)"', page.text)
    response = await send(browser, choose(page, "update", fields), update=keys)
    return await browser.get(response.headers["Location"]) if response.is_redirect else response


async def codes_with_new_target(links: Links) -> set[str]:
    return {link.code for link in (await links.service.list(ADMIN, 10)).links if link.target == NEW}


def codes_in(page: httpx.Response) -> list[str]:
    return re.findall(r'<a href="/ui/links/([^"?]*)">', page.text)
