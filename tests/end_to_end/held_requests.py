"""Holds back a request of the browser, so that a test decides when its response arrives."""

import re
import time

from playwright.sync_api import Page, Route


def hold_next(page: Page, url_part: str) -> list[Route]:
    """Hold back the next request whose URL contains this text. It is added to the returned list."""
    held: list[Route] = []
    page.route(re.compile(re.escape(url_part)), lambda route: route.fallback() if held else held.append(route))
    page.evaluate("0")  # wait for the page: a request that starts immediately after `route` can bypass it
    return held


def wait_for(page: Page, held: list[Route]) -> Route:
    """Return the request that is held back, as soon as there is one."""
    end = time.monotonic() + 10
    while not held:
        assert time.monotonic() < end
        page.wait_for_timeout(10)
    return held[0]


def release(page: Page, held: list[Route]) -> None:
    wait_for(page, held).continue_()
