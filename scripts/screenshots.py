"""Starts the service with example data, and takes a screenshot of each page. `make screenshots` runs it.

The screenshots are saved in build/screenshots: light and dark, wide and narrow. It also updates those in the README.
"""

import argparse
import contextlib
import math
import os
import random
import shutil
import signal
import sqlite3
import sys
from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

import httpx
from playwright.sync_api import Browser, Page, sync_playwright

import urlshortener
from tests.end_to_end.past_clicks import replace_clicks
from tests.end_to_end.systems import API_KEY, WITH_KEY, Process
from urlshortener.analytics.locations import Locations
from urlshortener.clock import utc_now
from urlshortener.events.event import AccessEvent, EventId

ROOT = Path(__file__).parents[1]
PUBLIC_URL = "https://go.acme.example"


class Example(NamedTuple):
    code: str
    path: str  # of the target
    title: str | None
    tags: list[str]
    age_days: int
    daily_clicks: float


def _webinar(source: str, medium: str, age_days: int, daily_clicks: float) -> Example:
    path = f"events/webinar?utm_source={source}&utm_medium={medium}&utm_campaign=webinar"
    return Example(f"webinar-{source}", path, "Product webinar", ["webinar"], age_days, daily_clicks)


EXAMPLES = [  # oldest first
    *(Example(f"story-{n}", f"blog/customer-story-{n}", None, ["blog"], 120 - n, n % 5) for n in range(1, 19)),
    Example("survey", "forms/customer-survey", "Customer survey", ["product"], 90, 0),
    Example("guide", "docs/getting-started", "Getting started", ["product"], 85, 22),
    Example("jobs", "careers", "Open positions", ["hiring"], 80, 6),
    Example("8j3e4r2n", "blog/year-in-review", None, [], 75, 11),
    Example("mobile", "download", "Mobile app", ["product", "print"], 72, 31),
    Example("pricing", "pricing", "Plans and prices", ["product"], 70, 48),
    _webinar("newsletter", "email", 40, 18),
    _webinar("linkedin", "social", 38, 9),
    Example("poster", "events/open-day", "Open day poster", ["print"], 2, 0),
]
_REFERRERS = {
    None: 30,
    "https://www.google.com/": 25,
    "https://www.linkedin.com/": 15,
    "https://t.co/": 8,
    "https://mail.google.com/": 8,
    "https://news.ycombinator.com/": 5,
    "https://chatgpt.com/": 3,
}
_ADDRESSES = {"8.8.8.0": 35, "129.187.0.0": 22, "133.11.0.0": 14, "81.2.69.0": 11, "90.0.0.0": 8, "200.160.2.0": 4}
_USER_AGENTS = {
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 Chrome/140.0.0.0 Safari/537.36": 35,
    "Mozilla/5.0 (iPhone; CPU iPhone OS 18_6 like Mac OS X) Version/18.6 Mobile/15E148 Safari/604.1": 28,
    "Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 Chrome/140.0.0.0 Mobile Safari/537.36": 18,
    "Mozilla/5.0 (Macintosh; Intel Mac OS X 10.15; rv:145.0) Gecko/20100101 Firefox/145.0": 11,
    "Slackbot-LinkExpanding 1.0": 8,
}

PAGES = {
    "links": "/ui",
    "search": "/ui?q=webinar",
    "filters": "/ui?state=active&sort=clicks",
    "domain": "/ui?domain=acme.com",
    "no-match": "/ui?q=giraffe",
    "link": "/ui/links/pricing",
    "link-explained": "/ui/links/pricing?why=1",
    "link-filtered": "/ui/links/pricing?country=DE",
    "link-without-clicks": "/ui/links/poster",
    **{f"link-{tab}": f"/ui/links/webinar-newsletter?tab={tab}" for tab in ("settings", "qr", "history")},
    "schedule": "/ui/schedule/webinar-newsletter",
    "tag": "/ui/tags/webinar",
    "compare": "/ui/clicks/compare?code=pricing&code=webinar-newsletter&code=webinar-linkedin",
    **{name: f"/ui/{name}" for name in ("clicks", "tags", "qr-codes", "import", "live")},
    "blocked-domains": "/ui/blocked-domains?domain=spam.example",
    **{name: f"/ui/{name}" for name in ("people", "keys", "activity", "branding", "health", "account")},
    "visitor-404": "/missing",
    "visitor-410": "/survey",
    "visitor-preview": "/pricing+",
}
_TABLE = """url,code,title,tags
acme.com/menu,menu,Lunch menu,print
acme.com/prices,pricing,Prices,
acme.com/contact,,Contact,
"""
_LOADED_IN_PARTS = ("tags", "qr-codes")
_IN_README = "links", "link"
_WINDOWS = {"wide": (1280, 800), "narrow": (360, 740)}


def start_with_examples(service: Process) -> None:
    service.start()
    _create_examples(service)
    service.stop()
    _backdate_and_add_clicks(service.folder / "data", utc_now())
    service.start()


def _create_examples(service: Process) -> None:
    """Create links, a change, blocked domains and accounts. The service must be running."""
    with httpx.Client(base_url=f"{service.urls[0]}/api/v1", headers=WITH_KEY) as client:
        for link in EXAMPLES:
            fields = {"code": link.code, "url": f"https://acme.com/{link.path}", "title": link.title, "tags": link.tags}
            client.post("/urls", json=fields).raise_for_status()
        client.patch("/urls/survey", json={"enabled": False}).raise_for_status()
        client.patch("/urls/webinar-newsletter", json={"title": "Webinar invitation"}).raise_for_status()
    origin = service.urls[0]
    with httpx.Client(base_url=f"{origin}/ui", headers={"Origin": origin}, follow_redirects=True) as browser:
        browser.post("/sign-in", data={"key": API_KEY})
        for domain in ("phishing.example", "spam.example"):
            assert f"{domain} is blocked" in browser.post("/blocked-domains", data={"domain": domain}).text
    for arguments in (("invite", "ana@acme.example"), ("invite", "ken@acme.example"), ("keys", "create", "newsletter")):
        service.ask(*arguments).check_returncode()


def _backdate_and_add_clicks(folder: Path, now: datetime) -> None:
    """Make the links older, and count their clicks since then. The service must be stopped."""
    with contextlib.closing(sqlite3.connect(folder / "links.db")) as connection, connection:
        times = [(f"{now - timedelta(link.age_days):%F %T.%f}", link.code) for link in EXAMPLES]
        connection.executemany("UPDATE links SET created_at = ? WHERE code = ?", times)
    replace_clicks(folder, _events(now), Locations())


def _events(now: datetime) -> Iterator[AccessEvent]:
    dice = random.Random(1)  # noqa: S311

    def choose(weights: Mapping[Any, int]) -> Any:
        return dice.choices(list(weights), list(weights.values()))[0]

    for link in EXAMPLES:
        for number, at in enumerate(_click_times(link, now, dice)):
            user_agent, address, referrer = choose(_USER_AGENTS), choose(_ADDRESSES), choose(_REFERRERS)
            yield AccessEvent(EventId(link.code, number), link.code, at, user_agent, address, referrer, str(number))


def _click_times(link: Example, now: datetime, dice: random.Random) -> Iterator[datetime]:
    """Return random times. There are fewer at weekends, and their number grows over time."""
    for age in range(link.age_days):
        end = now - timedelta(age)
        rate = link.daily_clicks * math.exp(-age / 150) * (0.6 if end.weekday() >= 5 else 1)
        yield from (end - timedelta(dice.random()) for _ in range(round(rate * dice.uniform(0.7, 1.3))))


def take_screenshots(browser: Browser, url: str, folder: Path, language: str) -> None:
    for (window, (width, height)), scheme in product(_WINDOWS.items(), ("light", "dark")):
        options: dict[str, Any] = {"viewport": {"width": width, "height": height}, "color_scheme": scheme}
        with browser.new_context(base_url=url, locale=language, timezone_id="UTC", **options) as context:
            page = context.new_page()
            page.request.post("/ui/sign-in", form={"key": API_KEY}, headers={"Origin": url}, max_redirects=0)
            for name, path in PAGES.items():
                page.goto(path, wait_until="networkidle" if name in _LOADED_IN_PARTS else "load")
                if name in _IN_README and (window, scheme, language) == ("wide", "light", "en"):
                    page.screenshot(path=ROOT / "docs" / "pictures" / f"{name}.png")
                _save_whole_page(page, folder / f"{name}-{window}-{scheme}.png")
            _preview_import(page)
            _save_whole_page(page, folder / f"import-preview-{window}-{scheme}.png")


def _preview_import(page: Page) -> None:
    page.goto("/ui/import")
    page.fill("#table", _TABLE)
    page.locator("form:has(#table) button").last.click()
    page.wait_for_selector(".cells")


def _save_whole_page(page: Page, path: Path) -> None:
    """Enlarge the window to the size of the page. With `full_page`, sticky bars would be in the middle of it."""
    window = page.evaluate("({ width: innerWidth, height: innerHeight })")
    page.set_viewport_size(page.evaluate("({ width: innerWidth, height: document.documentElement.scrollHeight })"))
    page.screenshot(path=path)
    page.set_viewport_size(window)


def _require_this_checkout() -> None:
    """Exit if Python has imported the package from somewhere else, such as another checkout."""
    source = Path(urlshortener.__file__).parents[1]
    if source.resolve() != (ROOT / "src").resolve():
        sys.exit(f"This Python uses the code in {source}, not in {ROOT / 'src'}. Run `make screenshots` in {ROOT}.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--language", default="en", help="the language of the browser")
    parser.add_argument("--serve", action="store_true", help="take no screenshots, but keep the service running")
    arguments = parser.parse_args()
    _require_this_checkout()
    settings = {"PYTHONPATH": str(ROOT / "src")}  # `Process` does not pass on our environment
    if not arguments.serve:
        settings["PUBLIC_URL"] = PUBLIC_URL
    with contextlib.closing(Process("run", settings)) as service:
        start_with_examples(service)
        if arguments.serve:
            print(f"Open {service.urls[0]}/ui, and sign in with the key {API_KEY}. Press Ctrl-C to stop.", flush=True)
            with contextlib.suppress(KeyboardInterrupt):
                signal.pause()
            return
        folder = ROOT / "build" / "screenshots"
        os.environ["FONTCONFIG_FILE"] = str(ROOT / "scripts" / "screenshot-fonts.conf")
        with sync_playwright() as playwright:
            program = shutil.which("chromium-headless-shell")
            with playwright.chromium.launch(executable_path=program, chromium_sandbox=os.geteuid() != 0) as browser:
                take_screenshots(browser, service.urls[0], folder, arguments.language)
        print(f"The screenshots are in {folder}")


if __name__ == "__main__":
    main()
