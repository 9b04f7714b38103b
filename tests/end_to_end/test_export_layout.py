"""The layout of the section "Export"."""

from playwright.sync_api import Browser

from tests.end_to_end.browser import new_page, pages_of, sign_in
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System

pytestmark = ONLY_ALL_IN_ONE

RIGHT_EDGE_AND_ARROW = "e => [Math.round(e.getBoundingClientRect().right), getComputedStyle(e, '::before').content]"


def test_download_buttons_have_an_arrow_and_are_aligned(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        link, button = page.get_by_text("Download ZIP").first, page.get_by_text("Download by link")
        for width in (1280, 360):
            page.set_viewport_size({"width": width, "height": 800})
            assert button.evaluate(RIGHT_EDGE_AND_ARROW) == link.evaluate(RIGHT_EDGE_AND_ARROW)
