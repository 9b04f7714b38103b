"""The form that gives many links a new target, in a real browser (Chromium)."""

from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import new_page, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import System


def test_a_prefilled_target_does_not_count_as_unsaved_input(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/")
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Change target").click()
        expect(page.get_by_label("New target")).to_have_value("https://old.example/")
        page.get_by_role("link", name="Cancel").click()  # Playwright would dismiss a confirmation
        expect(page.get_by_label("New target")).to_be_hidden()
