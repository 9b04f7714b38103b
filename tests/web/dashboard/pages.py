"""Sends the forms of the dashboard and reads its pages, like a browser without JavaScript."""

import html
import re
from html.parser import HTMLParser

import httpx

from urlshortener.accounts.people import People
from urlshortener.principal import ADMIN, Role

PASSWORD = "correct horse"
ANA = "ana@example.org"
REFRESH = {"HX-Request": "true"}


async def shorten(browser: httpx.AsyncClient, url: str, **fields: str) -> httpx.Response:
    return await browser.post("/ui", data={"url": url, **fields})


async def created_code(response: httpx.Response) -> str:
    assert response.status_code == 303, response.text
    return response.headers["Location"].removeprefix("/ui?created=").partition("&")[0]


class SettingsFields(HTMLParser):
    """The fields that a browser sends when the settings form of a link is submitted."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.fields: dict[str, str] = {}
        self._name = ""  # of the current select or textarea
        self.feed(page.partition('action="/ui/links/')[2])

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        given = dict(attributes)
        name = given.get("name") or ""
        if tag in ("select", "textarea"):
            self._name = name
            self.fields[name] = ""
        elif tag == "option" and "selected" in given:
            self.fields[self._name] = given["value"] or ""
        elif tag == "input" and name and (given.get("type") != "checkbox" or "checked" in given):
            self.fields[name] = given.get("value") or ("on" if given.get("type") == "checkbox" else "")

    def handle_data(self, data: str) -> None:
        if self.lasttag == "textarea" and self._name:
            self.fields[self._name] = data.removeprefix("\n")

    def handle_endtag(self, tag: str) -> None:
        if tag == "textarea":
            self._name = ""


async def settings_form(browser: httpx.AsyncClient, code: str, **query: str) -> dict[str, str]:
    return SettingsFields((await browser.get(f"/ui/links/{code}", params={"tab": "settings", **query})).text).fields


async def save(browser: httpx.AsyncClient, code: str, **changes: str) -> httpx.Response:
    """Open the page of a link, change some fields, and save. An empty `enabled` clears the checkbox."""
    fields = {**await settings_form(browser, code), **changes}
    return await browser.post(f"/ui/links/{code}", data={k: v for k, v in fields.items() if k != "enabled" or v})


async def found(browser: httpx.AsyncClient, **query: str) -> list[str]:
    """Return the codes of the links in the list, in their order."""
    page = (await browser.get("/ui", params=query)).text
    return re.findall(r'href="/ui/links/(\w+)"', page)


def follow(page: httpx.Response, text: str) -> str:
    """Return the URL of the links with this text below the navigation. They must all have the same one."""
    [url] = set(re.findall(f'<a[^>]* href="([^"]+)"[^>]*>{text}</a>', page.text.rpartition("</header>")[2]))
    return html.unescape(str(url))


def text_of(page: httpx.Response) -> str:
    """The text that people see, without line breaks."""
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", page.text)).split())


def figures(page: httpx.Response) -> dict[str, str]:
    """The numbers above the graph, by their names."""
    found = re.findall(r"<dt>(.*?)</dt><dd[^>]*>(.*?)</dd>", page.text)
    return {re.sub(r"<[^>]*>", "", name).strip(): re.sub(r"<[^>]*>", "", number) for name, number in found}


async def change(browser: httpx.AsyncClient, path: str = "/ui/change", **fields: str | list[str]) -> httpx.Response:
    return await browser.post(path, data=fields)


def hidden_fields(page: httpx.Response) -> dict[str, str]:
    return dict(re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', page.text))


async def sign_in(visitor: httpx.AsyncClient, people: People, role: Role) -> None:
    """Accept an invitation with this role."""
    invitation = f"/ui/invitation/{await people.invite(ADMIN, ANA, role, replace_role=True)}"
    response = await visitor.post(invitation, data={"password": PASSWORD})
    assert (response.status_code, response.headers["Location"]) == (303, "/ui")


async def press(browser: httpx.AsyncClient, page: httpx.Response, label: str) -> httpx.Response:
    """Send the form with this button."""
    [(action, content)] = set(re.findall(rf'<form method="post" action="([^"]+)"(.*>){label}</button>', page.text))
    fields = dict(re.findall(r'name="(\w+)" value="([^"]*)"', content))
    return await browser.post(html.unescape(action), data=fields, follow_redirects=True)


async def press_undo(browser: httpx.AsyncClient, page: httpx.Response) -> httpx.Response:
    """Press "Undo" in the message above the list."""
    [(action, content)] = re.findall('(?s)<form id="undo"[^>]* action="([^"]+)"(.*?)</form>', page.text)
    fields: dict[str, list[str]] = {}
    for name, value in re.findall(r'name="(\w+)" value="([^"]*)"', content):
        fields.setdefault(name, []).append(value)
    return await browser.post(html.unescape(action), data=fields, follow_redirects=True)
