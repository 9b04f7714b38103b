"""Choosing what an import does with an existing link, in a real browser (Chromium)."""

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.browser import check_accessibility, new_page, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import System


def preview(page: Page, system: System, table: str) -> None:
    sign_in(page, system)
    page.goto(f"{pages_of(system)}/ui/import")
    page.locator("#table").fill(table)
    page.get_by_role("button", name="Preview the import").click()


@pytest.mark.parametrize("has_scripts", [True, False])
def test_one_button_states_the_outcome_of_the_choice(chromium: Browser, system: System, has_scripts: bool) -> None:
    code = create_link(system)
    with new_page(chromium, java_script_enabled=has_scripts, viewport={"width": 360, "height": 800}) as page:
        preview(page, system, f"url,code\nexample.com/moved,{code}\nexample.com/new,{code}-new")
        button = page.locator(".cells + .actions > button:visible")
        expect(button).to_have_text(["Create 1 link and keep the existing one"], use_inner_text=True)
        expect(page.get_by_text("Will be:")).to_be_hidden()
        page.get_by_label("Keep it, and create").check()
        expect(button).to_have_text(["Create 2 links"], use_inner_text=True)
        page.get_by_label("Update it with this row").check()
        expect(page.get_by_text("Will be:")).to_be_visible()
        if has_scripts:
            check_accessibility(page)
        expect(button).to_have_text(["Save the updates and create the new links"])
        button.click()
        expect(page.get_by_text("1 link was updated.")).to_be_visible()
        expect(page.get_by_role("heading", name="1 link created")).to_be_visible()
    assert httpx.get(f"{system.shortener}/{code}", timeout=5).headers["Location"] == "https://example.com/moved"


def test_typing_another_code_removes_the_choices(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        preview(page, system, f"url,code\nexample.com/moved,{code}")
        page.get_by_label("Update it with this row").check()
        page.locator("#code-0").fill(f"{code}-typed")
        expect(page.get_by_label("Update it with this row")).to_be_hidden()
        page.get_by_role("button", name="Create the new links").click()
        expect(page.get_by_role("heading", name="1 link created")).to_be_visible()


def test_a_saved_title_is_below_its_field(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, viewport={"width": 1280, "height": 800}) as page:
        preview(page, system, f"url,code,title\nexample.com/moved,{code},Moved")
        field, saved = (page.locator(each).bounding_box() for each in ("#title-0", ".saved-value"))
        assert field and saved and saved["x"] == field["x"] and saved["y"] >= field["y"] + field["height"]


def test_restoring_the_code_restores_the_label_of_the_button(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        preview(page, system, f"url,code\nexample.com/moved,{code}")
        button = page.locator("[data-create]")
        page.locator("#code-0").fill(f"{code}-typed")
        page.locator("#code-0").fill(code)
        expect(button).to_have_text("Keep the existing link", use_inner_text=True)
        page.get_by_label("Keep it, and create").check()
        expect(button).to_have_text("Create 1 link", use_inner_text=True)


def test_the_button_that_skips_errors_matches_the_choice_without_scripts(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, java_script_enabled=False) as page:
        preview(page, system, f"url,code\nexample.com/moved,{code}\nno address,")
        button = page.locator("[name=finish]")
        expect(button).to_have_text("Skip rows with errors and finish", use_inner_text=True)
        page.get_by_label("Keep it, and create").check()
        expect(button).to_have_text("Skip rows with errors and create the others", use_inner_text=True)


def test_a_conflict_does_not_widen_the_page(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, viewport={"width": 1280, "height": 800}) as page:
        preview(page, system, f"url,code\nexample.com/moved,{code}")
        expect(page.locator(".choice")).to_be_visible()
        width = page.locator("main").evaluate("main => main.offsetWidth")
        page.goto(f"{pages_of(system)}/ui")
        assert page.locator("main").evaluate("main => main.offsetWidth") == width
