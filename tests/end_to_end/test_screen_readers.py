"""What screen readers need from the pages: where the focus is, and what is announced. These cases failed in Orca."""

from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import new_page, open_list, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System

pytestmark = ONLY_ALL_IN_ONE


def test_the_live_page_pauses_while_a_screen_reader_is_in_it(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/live")
        page.evaluate("getSelection().collapse(document.querySelector('.live-summary').firstChild)")  # as Orca does
        expect(page.get_by_text("Updates are paused")).to_be_visible()
        assert not page.evaluate("htmx.trigger(live, 'htmx:beforeRequest', {target: live})")
        with page.expect_response("**/ui/live"):
            page.get_by_role("heading", level=1).click()
        expect(page.get_by_text("Updates are paused")).to_be_hidden()


def test_the_number_of_selected_links_is_announced(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        boxes = open_list(page, system, 2).get_by_role("checkbox")
        for count in (1, 2):
            boxes.nth(count - 1).check()
            expect(page.locator("#announcement")).to_have_text(f"Selected: {count}")
        page.get_by_role("button", name="Select none").click()
        expect(page.locator("#announcement")).to_have_text("Selected: 0")


def test_the_chosen_period_keeps_the_focus_and_its_place_in_the_tab_order(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        week = page.get_by_role("link", name="7 days")
        week.press("Enter")
        expect(week).to_have_attribute("aria-current", "true")
        expect(week).to_be_focused()
        assert week.get_attribute("tabindex") is None
