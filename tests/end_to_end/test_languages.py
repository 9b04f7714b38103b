"""German and Japanese pages in a browser."""

from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import LOOKS, new_page, open_all_details, pages_of, shorten, sign_in
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System


@ONLY_ALL_IN_ONE
def test_german_and_japanese_pages_fit_on_a_phone(chromium: Browser, system: System) -> None:
    with new_page(chromium, permissions=["clipboard-write"], **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        code = shorten(page)
        for language, name, copied in (("de", "Deutsch", "Kopiert"), ("ja", "日本語", "コピー済み")):
            page.get_by_role("button", name=name).click()
            expect(page.locator("html")).to_have_attribute("lang", language)
            for path in ("/sign-in", "/import", "/keys", "/people", f"/links/{code}?why=1", ""):
                page.goto(f"{pages_of(system)}/ui{path}")
                open_all_details(page)
                assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), (language, path)
            page.locator("[data-copy]").click()
            expect(page.locator("[data-copy]")).to_have_text(copied)
