"""Submits the forms of an import like a browser without JavaScript."""

import csv
import io
from html.parser import HTMLParser

import httpx

Fields = list[tuple[str, str]]


class TableForm(HTMLParser):
    """The fields that a browser sends when the table on the page is submitted."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.fields: Fields = []
        self.feed(page.partition('action="/ui/import"')[2])

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        given = dict(attributes)
        if tag == "input" and given.get("name"):
            self.fields.append((given["name"] or "", given.get("value") or ""))


async def send(browser: httpx.AsyncClient, fields: Fields, **others: str) -> httpx.Response:
    return await browser.post("/ui/import", files=[(name, (None, text)) for name, text in [*fields, *others.items()]])


async def check(browser: httpx.AsyncClient, table: str) -> httpx.Response:
    return await send(browser, [("table", table), ("file", "")])


async def create(browser: httpx.AsyncClient, fields: Fields) -> list[dict[str, str]]:
    """Submit a checked table, and return the rows of the CSV file with the new links."""
    created = await send(browser, fields)
    exported = await browser.get(created.headers["Location"] + "?csv")
    return list(csv.DictReader(io.StringIO(exported.content.decode("utf-8-sig"))))
