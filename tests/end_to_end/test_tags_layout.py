"""The layout of the page "Tags", in a real browser."""

from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import new_page, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System

pytestmark = ONLY_ALL_IN_ONE


def test_the_name_of_a_tag_does_not_wrap_on_a_tablet(chromium: Browser, system: System) -> None:
    create_link(system, tags=["webinars"])
    with new_page(chromium, viewport={"width": 700, "height": 800}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/tags?period=30d&start=webinars")
        name = page.locator(".tags tbody th a").first
        expect(name).to_have_text("webinars")
        assert name.evaluate("(name) => name.offsetHeight") < 32
        assert page.evaluate("document.documentElement.scrollWidth") == 700
