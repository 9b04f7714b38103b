"""Opens the dashboard in a browser, and performs the steps that many tests share."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlsplit

from axe_playwright_python.sync_playwright import Axe  # type: ignore[import-untyped]
from playwright.sync_api import Browser, Locator, Page, Request, expect

from tests.end_to_end.systems import API_KEY, System

TARGET = "https://example.com/a/long/page?with=parameters"
# The default contains HeadlessChrome, which counts as a bot.
USER_AGENT = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"
LOOKS: dict[str, dict[str, Any]] = {
    "wide": {"viewport": {"width": 1200, "height": 800}},
    "narrow and dark": {"viewport": {"width": 360, "height": 740}, "color_scheme": "dark"},
}
_HARMLESS_MESSAGES = (
    "Autofocus processing was blocked",  # htmx has focused a field of a new page before the browser did
    # A newer request has cancelled a slow one. A failed request also logs htmx:sendError or htmx:timeout.
    "htmx:afterRequest",
    "htmx:sendAbort",
)


@contextmanager
def new_page(browser: Browser, *, has_errors: bool = False, **options: Any) -> Iterator[Page]:
    """Open a page. Afterwards, check that it sent requests only to this host, and that the browser logged no errors.

    `has_errors` disables the check for errors.
    """
    context = browser.new_context(user_agent=USER_AGENT, **options)
    page = context.new_page()
    complaints: list[str] = []
    hosts: set[str | None] = set()

    def note_host(request: Request) -> None:
        hosts.add(urlsplit(request.url).hostname)

    page.on("console", lambda message: complaints.append(message.text))
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.on("request", note_host)
    yield page
    context.close()
    assert has_errors or not [text for text in complaints if not text.startswith(_HARMLESS_MESSAGES)]
    assert hosts == {"127.0.0.1"}


def pages_of(system: System) -> str:
    """Return the URL of the service that serves the dashboard."""
    return system.shortener if system.shortener_process is system.analytics_process else system.analytics


def sign_in(page: Page, system: System) -> None:
    """Sign in with the API key, and open the dashboard."""
    url = pages_of(system)
    answer = page.request.post(f"{url}/ui/sign-in", form={"key": API_KEY}, headers={"Origin": url}, max_redirects=0)
    assert answer.status == 303, answer.text()
    page.goto(f"{url}/ui")
    expect(page.get_by_label("Shorten a link")).to_be_focused()


def message_about(page: Page, action: str, links: int = 1) -> Locator:
    """Find the message that names the links of an action, such as `Disabled /cat, /dog.`"""
    names = ", ".join([r"/[\w-]+"] * links)
    return page.get_by_text(re.compile(rf"{action} {names}\."))


def open_menu(page: Page, name: str) -> Locator:
    """Open a menu in the navigation, and return the navigation."""
    navigation = page.get_by_role("navigation", name="Pages")
    navigation.get_by_role("button", name=name).click()
    return navigation


def shorten(page: Page, url: str = TARGET) -> str:
    """Create a link, and return its code."""
    expect(page.get_by_label("Shorten a link")).to_be_visible()  # the page may still be loading after a sign-in
    page.wait_for_load_state()
    new = page.get_by_label("New link").get_by_role("link")
    previous = new.all_inner_texts()
    page.get_by_label("Shorten a link").fill(url)
    page.keyboard.press("Enter")
    if previous:
        expect(new.first).not_to_have_text(previous[0])
    return new.first.inner_text().rpartition("/")[2]


def clicks_by_people(page: Page) -> Locator:
    """The largest number on the page of a link."""
    return page.locator(".figures .main dd")


def click(system: System, code: str) -> None:
    """Follow a short link, as a visitor with a browser."""
    with_agent = ["curl", "--silent", "--output", os.devnull, "--user-agent", USER_AGENT]
    subprocess.run([*with_agent, f"{system.shortener}/{code}"], check=True, timeout=10)


def check_accessibility(page: Page) -> None:
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), f"{page.url} is too wide"


def open_list(page: Page, system: System, links: int) -> Any:
    """Create some links and open the list. Return the rows of the list."""
    sign_in(page, system)
    for _ in range(links):
        shorten(page)
    page.goto(f"{pages_of(system)}/ui")
    expect(page.get_by_label("Shorten a link")).to_be_focused()  # autofocus may come after the load event
    return page.get_by_label("Links", exact=True).get_by_role("listitem")


def open_all_details(page: Page) -> None:
    """Open all folded sections, including those that usually close each other."""
    page.evaluate(
        "for (const each of document.querySelectorAll('details')) Object.assign(each, {name: '', open: true})"
    )
