"""Keyboard shortcuts and arrow keys in a real browser (Chromium)."""

import re

import pytest
from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import LOOKS, check_accessibility, message_about, new_page, open_list, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System

pytestmark = ONLY_ALL_IN_ONE


@pytest.mark.parametrize("has_scripts", [True, False])
def test_the_first_link_skips_the_navigation(chromium: Browser, system: System, has_scripts: bool) -> None:
    with new_page(chromium, java_script_enabled=has_scripts) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/keys")
        skip = page.get_by_role("link", name="Skip to content")
        expect(skip).not_to_be_in_viewport()
        page.keyboard.press("Tab")
        expect(skip).to_be_in_viewport()
        page.keyboard.press("Enter")
        page.keyboard.press("Tab")
        expect(page.get_by_role("link", name="API documentation")).to_be_focused()


def test_j_leads_from_the_last_link_to_the_next_page(chromium: Browser, system: System) -> None:
    for _ in range(25):
        create_link(system)
    with new_page(chromium) as page:
        last = open_list(page, system, 1).last.get_by_role("link").first
        last.focus()
        for _ in range(2):
            page.keyboard.press("j")
            expect(page.get_by_role("link", name="Older links")).to_be_focused()
        page.keyboard.press("k")
        expect(last).to_be_focused()


def test_the_keyboard_is_enough(chromium: Browser, system: System) -> None:
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        rows = open_list(page, system, 2)
        page.keyboard.press("/")
        expect(page.get_by_label("Search")).to_be_focused()
        page.keyboard.press("Escape")
        for key in "jjx":
            page.keyboard.press(key)
        expect(rows.nth(1).get_by_role("checkbox")).to_be_checked()
        code = rows.nth(1).get_by_role("link").first.inner_text()
        page.keyboard.press("c")
        expect(rows.nth(1).get_by_role("button", name="Copy")).to_have_text("Copied")
        assert page.evaluate("navigator.clipboard.readText()").endswith(f"/{code}")
        page.keyboard.press("t")
        page.keyboard.type("djx")  # in a field, keys are text
        expect(page.get_by_label("Tag", exact=True)).to_have_value("djx")
        page.keyboard.press("Escape")
        page.keyboard.press("Delete")
        expect(page.get_by_text(f"Deleted /{code}")).to_be_visible()
        page.keyboard.press("u")
        expect(message_about(page, "Restored")).to_be_visible()
        page.keyboard.press("/")
        page.keyboard.type(code)
        expect(rows).to_have_count(1)
        expect(page.locator("#announcement")).to_have_text("1 link")


@pytest.mark.parametrize("width", [360, 1280])
def test_escape_leads_from_a_link_back_to_its_row(chromium: Browser, system: System, width: int) -> None:
    with new_page(chromium, viewport={"width": width, "height": 800}) as page:
        rows = open_list(page, system, 2)
        rows.nth(1).get_by_role("link").first.press("Enter")
        expect(page.get_by_role("link", name="History")).to_be_visible()
        page.keyboard.press("?")
        expect(page.get_by_role("dialog")).to_contain_text("Go back")
        page.keyboard.press("Escape")
        expect(page.get_by_role("dialog")).to_be_hidden()
        page.keyboard.press("Escape")
        expect(rows.nth(1).get_by_role("link").first).to_be_focused()


def test_editing_begins_at_the_end_of_the_target(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link").first.press("e")
        target = page.get_by_label("Target URL")
        expect(target).to_be_focused()
        url = target.input_value()
        page.keyboard.type("/more")
        expect(target).to_have_value(f"{url}/more")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        page.goto(f"{pages_of(system)}/ui")
        page.get_by_label("More actions:").first.click()
        page.locator("#row-menu").get_by_role("link", name="Edit").click()  # loads the page without htmx
        page.wait_for_url("**#url")
        expect(target).to_be_focused()
        page.keyboard.type("/end")
        expect(target).to_have_value(f"{url}/more/end")


def test_shortcuts_work_again_after_a_tag_is_added(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        rows.first.get_by_role("checkbox").check()
        page.keyboard.press("t")
        page.keyboard.type("by-keys")
        page.keyboard.press("Enter")
        expect(rows.first).to_contain_text("by-keys")
        expect(rows.first).to_be_focused()
        page.keyboard.press("Escape")
        expect(rows.first.get_by_role("checkbox")).not_to_be_checked()


def test_a_search_clears_the_selection_and_survives_escape(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        code = rows.nth(1).get_by_role("link").first.inner_text()
        page.get_by_label(f"Select {code}").check()
        page.get_by_label("Search").fill(code)
        expect(rows).to_have_count(1)
        expect(page.get_by_label(f"Select {code}")).not_to_be_checked()
        for key in ("Escape", "j", "x", "d"):
            page.keyboard.press(key)
        expect(message_about(page, "Disabled")).to_be_visible()
        expect(page.get_by_label("Search")).to_have_value(code)
        page.keyboard.press("g")  # "Select again"
        expect(page.get_by_label(f"Select {code}")).to_be_checked()
        page.keyboard.press("r")
        expect(message_about(page, "Enabled")).to_be_visible()


@pytest.mark.parametrize("uses_mouse", [False, True])
def test_enter_opens_the_link_that_has_the_focus(chromium: Browser, system: System, uses_mouse: bool) -> None:
    with new_page(chromium) as page:
        row = open_list(page, system, 1).first
        code = row.get_by_role("link").first.inner_text()
        if uses_mouse:
            row.get_by_role("checkbox").check()
        else:
            page.keyboard.press("Escape")
            page.keyboard.press("j")
        page.keyboard.press("Enter")
        page.wait_for_url(f"**/ui/links/{code}")


def test_the_keyboard_shortcuts_are_listed_and_can_be_switched_off(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1)
        page.get_by_label("Shorten a link").press_sequentially("a/?")
        expect(page.get_by_label("Shorten a link")).to_have_value("a/?")
        page.get_by_label("Shorten a link").clear()
        page.keyboard.press("?")
        expect(page.get_by_role("dialog", name="Keyboard shortcuts")).to_be_visible()
        check_accessibility(page)
        page.get_by_label("Use these shortcuts").uncheck()
        page.keyboard.press("Escape")
        page.get_by_label("Shorten a link").blur()
        page.keyboard.press("n")
        expect(page.get_by_label("Shorten a link")).not_to_be_focused()
        page.reload()
        expect(page.get_by_label("Shorten a link")).to_be_focused()
        page.get_by_label("Shorten a link").blur()
        page.keyboard.press("?")
        expect(page.get_by_role("dialog")).to_be_hidden()


def test_a_shortcut_presses_a_button_that_is_folded(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        open_list(page, system, 2).first.get_by_role("checkbox").check()
        expect(page.get_by_role("button", name="Print QR codes")).to_be_hidden()
        page.keyboard.press("p")
        expect(page.get_by_role("img", name="QR code of")).to_have_count(1)


def test_enter_in_a_field_presses_the_button_after_it(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("checkbox").check()
        page.get_by_label("Tag", exact=True).fill("not wanted")
        page.get_by_text("Expiry", exact=True).click()
        page.locator("#selected").get_by_label("Valid until").fill("2099-01-01")
        page.locator("#selected").get_by_label("Valid until").press("Enter")
        expect(message_about(page, "Changed the expiry date of")).to_be_visible()


def test_a_shortcut_unfolds_its_field_in_a_narrow_window(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        open_list(page, system, 1).first.get_by_role("checkbox").check()
        page.keyboard.press("t")
        expect(page.get_by_label("Tag", exact=True)).to_be_focused()


def test_keys_select_the_focused_link_if_none_is_selected(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        box = open_list(page, system, 2).first.get_by_role("checkbox")
        for key in ("/", "ArrowDown", "Delete"):
            page.keyboard.press(key)
        expect(box).to_be_checked()  # but the link is not deleted
        page.keyboard.press("x")
        expect(box).not_to_be_checked()
        page.keyboard.type("tads")
        expect(page.get_by_label("Tag", exact=True)).to_have_value("ads")
        expect(page.locator(".links :checked")).to_have_count(1)


def test_space_selects_the_link_that_has_the_focus(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        for key in ("Escape", "j", "j", "Space"):
            page.keyboard.press(key)
        expect(rows.nth(1).get_by_role("checkbox")).to_be_checked()
        page.keyboard.press("Space")
        expect(rows.nth(1).get_by_role("checkbox")).not_to_be_checked()


def test_holding_space_selects_a_link_once_and_does_not_scroll(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        for key in ("Escape", "j"):
            page.keyboard.press(key)
        page.evaluate("window.prevented = []; addEventListener('keydown', (e) => prevented.push(e.defaultPrevented))")
        for _ in range(2):  # the second keydown is an auto-repeat
            page.keyboard.down("Space")
        expect(rows.first.get_by_role("checkbox")).to_be_checked()
        assert page.evaluate("prevented") == [True, True]


@pytest.mark.parametrize("pause_ms", [0, 1000])
def test_after_an_action_the_keys_continue_from_its_row(chromium: Browser, system: System, pause_ms: int) -> None:
    """The row gets the focus after a delay. A key must have the same effect before and after that."""
    with new_page(chromium) as page:
        page.clock.install(time=0)
        rows = open_list(page, system, 3)
        page.clock.pause_at(3600)
        for action, message, key, next_row in (("d", "Disabled", "j", 2), ("r", "Enabled", "ArrowUp", 0)):
            rows.nth(1).get_by_role("link").first.press("x")
            page.keyboard.press(action)
            expect(message_about(page, message)).to_be_visible()
            page.clock.run_for(pause_ms)
            page.keyboard.press(key)
            page.clock.run_for(1000)
            expect(rows.nth(next_row).get_by_role("link").first).to_be_focused()


def test_after_an_action_arrow_down_moves_from_the_search_to_the_first_row(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        for key in ("Escape", *"jjxd"):
            page.keyboard.press(key)
        expect(rows.nth(1)).to_be_focused()
        for key in ("/", "ArrowDown"):
            page.keyboard.press(key)
        expect(rows.first.get_by_role("link").first).to_be_focused()


def test_arrow_keys_move_through_the_list(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 3)
        page.get_by_label("Search").focus()
        for key in ("ArrowDown", "ArrowDown", "ArrowDown", "ArrowUp"):
            page.keyboard.press(key)
        expect(rows.nth(1).get_by_role("link").first).to_be_focused()


def test_the_down_key_leaves_the_url_field_only_while_it_is_empty(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 1)
        for key in ("x", "ArrowDown"):
            page.keyboard.press(key)
        expect(page.get_by_label("Shorten a link")).to_be_focused()
        for key in ("Backspace", "ArrowDown"):
            page.keyboard.press(key)
        expect(rows.first.get_by_role("link").first).to_be_focused()


@pytest.mark.parametrize(("first_key", "text"), [("a", "ad"), ("ArrowDown", "d")])
def test_closing_the_suggested_tags_does_not_turn_letters_into_shortcuts(
    chromium: Browser, system: System, first_key: str, text: str
) -> None:
    create_link(system, tags=["ads"])
    with new_page(chromium) as page:
        open_list(page, system, 1)
        for key in ("ArrowDown", "t"):
            page.keyboard.press(key)
        expect(page.locator("#listed-tags option", has_text="ads").first).to_be_attached()
        for key in (first_key, "Escape", "d"):
            page.keyboard.press(key)
        expect(page.get_by_label("Tag", exact=True)).to_have_value(text)


def test_arrow_keys_move_through_an_open_menu(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        button = page.get_by_label(f"More actions: {code}")
        button.press("Enter")
        for key, item in (
            ("ArrowUp", "Delete"),
            ("ArrowUp", "Disable"),  # "Enable" is hidden
            ("End", "Delete"),
            ("ArrowDown", "Edit"),
            ("ArrowDown", "QR code"),
            ("Home", "Edit"),
        ):
            page.keyboard.press(key)
            expect(page.locator("#row-menu :focus")).to_have_text(item)
        page.keyboard.press("Escape")
        expect(button).to_be_focused()


def test_escape_leaves_a_field_of_the_settings_and_then_returns_to_the_list(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?q={code}")
        page.locator(".name > a").first.press("e")
        expect(page.get_by_label("Target URL")).to_be_focused()
        page.keyboard.press("Escape")
        expect(page.get_by_label("Target URL")).not_to_be_focused()
        page.keyboard.press("Escape")
        expect(page).to_have_url(re.compile(f"q={code}"))
        expect(page.locator(".name > a").first).to_be_focused()


def test_the_list_of_shortcuts_opens_at_its_heading_in_a_short_window(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport={"width": 1200, "height": 400}) as page:
        open_list(page, system, 1)
        page.keyboard.press("?")
        expect(page.get_by_role("dialog").get_by_role("heading").first).to_be_in_viewport()
