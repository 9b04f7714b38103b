"""The list of links in a real browser (Chromium): filters, selection, actions and accessibility."""

import csv
import re
from collections.abc import Callable

import httpx
import pytest
from playwright.sync_api import Browser, Locator, expect

from tests.end_to_end.browser import (
    LOOKS,
    TARGET,
    check_accessibility,
    message_about,
    new_page,
    open_list,
    pages_of,
    sign_in,
)
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import WITH_KEY, System


def test_a_search_works_as_soon_as_the_page_appears(chromium: Browser, system: System) -> None:
    search_after_swap = """document.addEventListener("htmx:afterSwap", () => queueMicrotask(() => {
        const search = document.getElementById("search");
        search.value = "no link has this text";
        search.dispatchEvent(new Event("input"));
    }), { once: true })"""
    with new_page(chromium) as page:
        rows = open_list(page, system, 1)
        page.evaluate(search_after_swap)
        page.get_by_role("link", name="Links", exact=True).click()
        expect(page.get_by_label("Search")).to_have_value("no link has this text")
        expect(rows).to_have_count(0)


def test_a_long_url_in_the_filter_fits_on_a_phone(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        for name in ("target", "q"):
            page.goto(f"{pages_of(system)}/ui?{name}=https://example.com/{'z' * 100}")
            check_accessibility(page)


def test_all_links_that_match_are_selected_deleted_and_restored(chromium: Browser, system: System) -> None:
    for _ in range(30):
        create_link(system, tags=["thirty"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=thirty")
        boxes = page.locator(".links [type=checkbox]")
        all_matching = page.get_by_label("Select all 30 links that match")
        boxes.first.check()
        all_matching.check()
        boxes.last.uncheck()
        expect(all_matching).not_to_be_checked()
        expect(page.get_by_label("Select all links on this page")).not_to_be_checked()
        page.get_by_label("Shorten a link").fill(TARGET)
        page.get_by_label("Tag", exact=True).fill("most")
        page.keyboard.press("Enter")
        expect(page.get_by_text(re.compile("Added the tag “.+” to 24 links."))).to_be_visible()
        expect(page.get_by_label("Shorten a link")).to_have_value(TARGET)
        boxes.first.check()
        all_matching.check()
        page.get_by_role("button", name="Delete", exact=True).click()
        page.get_by_role("button", name="Delete 30 links").click()
        page.get_by_role("link", name="Show deleted links").click()
        page.get_by_label("Select all links on this page").check()
        all_matching.check()
        check_accessibility(page)
        page.get_by_role("button", name="Restore the selected links").click()
        page.get_by_role("button", name="Restore 30 links").click()
        expect(page.get_by_text("Restored 30 links.")).to_be_visible()


@pytest.mark.parametrize("look", ["narrow and dark", "wide"])
def test_selected_links_get_a_new_target_after_a_preview(chromium: Browser, system: System, look: str) -> None:
    tag = f"moved {look}"
    for source in ("mail", "print"):
        create_link(system, url=f"https://old.example/?utm_source={source}", tags=[tag])
    with new_page(chromium, **LOOKS[look]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag={tag}")
        page.get_by_label("Select all links on this page").check()
        if look != "wide":
            page.get_by_text("Actions", exact=True).click()
        page.get_by_role("button", name="Change target").click()
        expect(page.get_by_label("New target")).to_have_value("https://old.example/")
        page.get_by_label("New target").fill("new.example")
        page.keyboard.press("Enter")
        expect(page.get_by_text("https://new.example/?utm_source=print")).to_be_visible()
        check_accessibility(page)
        page.get_by_role("button", name="Change the target of 2 links").click()
        expect(page.get_by_text("Changed the target of")).to_be_visible()
        expect(page.locator(".links .target")).to_contain_text(["new.example", "new.example"])


def test_a_link_is_moved_with_its_parameters_and_moved_back(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/?ref=partner")
    with new_page(chromium) as page:
        sign_in(page, system)
        target = page.get_by_role("listitem").filter(has_text=code).locator(".target")
        page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Change target").click()
        page.get_by_label("New target").fill("new.example")
        page.keyboard.press("Enter")
        expect(page.get_by_text("These parts of the URLs will be removed: ref")).to_be_visible()
        page.get_by_label("Also keep the other parameters").check()
        expect(page.get_by_text("https://new.example/?ref=partner")).to_be_visible()
        expect(page.get_by_label("Also keep the other parameters")).to_be_focused()
        page.get_by_role("button", name="Change the target of 1 link").click()
        expect(target).to_contain_text("new.example/?ref=partner")

        page.get_by_role("link", name="Select this link").click()
        page.get_by_role("button", name="Change target").click()
        page.get_by_role("button", name="Use this URL").click()
        page.get_by_role("button", name="Change the target of 1 link").click()
        expect(target).to_contain_text("old.example/?ref=partner")
        page.get_by_role("button", name="Undo").click()
        expect(target).to_contain_text("new.example/?ref=partner")


def test_the_box_above_the_list_shows_whether_all_links_are_selected(chromium: Browser, system: System) -> None:
    for _ in range(2):
        create_link(system, tags=["pair"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=pair")
        boxes, all_links = page.locator(".links [type=checkbox]"), page.get_by_label("Select all links on this page")
        boxes.first.check()
        expect(all_links).to_have_js_property("indeterminate", True)
        boxes.last.check()
        expect(all_links).to_be_checked()
        all_links.uncheck()
        expect(page.locator("#links :checked")).to_have_count(0)


def test_the_selection_can_be_cleared(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        expect(page.locator("#selected")).to_be_hidden()
        page.get_by_label("Select all links on this page").check()
        page.get_by_role("button", name="Select none").click()
        expect(page.locator("#links :checked")).to_have_count(0)
        expect(rows.first.get_by_role("checkbox")).to_be_focused()


def test_going_back_from_a_confirmation_shows_the_list(chromium: Browser, system: System) -> None:
    create_link(system, tags=["old name"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=old+name")
        page.get_by_text("Edit tag").click()
        page.get_by_role("button", name="Delete the tag").click()
        expect(page.get_by_role("heading", name="Remove the tag “old name” from 1 link?")).to_be_visible()
        page.go_back()
        expect(page.get_by_role("link", name="Remove the filter old name")).to_be_visible()


def test_an_error_is_visible_without_javascript_if_no_link_is_checked(chromium: Browser, system: System) -> None:
    create_link(system, tags=[f"tag {number}" for number in range(32)])
    for _ in range(25):
        create_link(system, tags=["tag 0"])
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=tag+0")
        page.locator(".links [type=checkbox]").first.check()
        page.get_by_label("Select all 26 links that match").check()
        page.get_by_label("Tag", exact=True).fill("one more")
        page.get_by_role("button", name="Add tag").click()
        page.get_by_role("button", name="to 26 links").click()
        expect(page.get_by_text("would have more than 32 tags")).to_be_visible()


def test_selected_links_are_downloaded(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        rows.first.get_by_role("checkbox").check()
        with page.expect_download() as download:
            page.get_by_role("button", name="Export").click()
        with download.value.path().open(encoding="utf-8-sig") as file:
            assert len(list(csv.DictReader(file))) == 1
        expect(rows.first.get_by_role("checkbox")).to_be_checked()


def test_a_filtered_list_is_shared_without_the_selection(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?q={code}&selected={code}")
        page.get_by_text("Share view").click()
        page.get_by_role("button", name="Copy the link to this view").click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        assert page.evaluate("navigator.clipboard.readText()") == f"{pages_of(system)}/ui?q={code}"


def test_a_column_heading_sorts_the_list_and_keeps_the_search(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        heading = page.get_by_role("link", name="Sort by: Total clicks")
        page.get_by_label("Search").fill(code)
        heading.click()
        expect(page).to_have_url(f"{pages_of(system)}/ui?q={code}&sort=clicks")
        expect(heading).to_have_attribute("aria-current", "true")
        expect(heading).to_be_focused()
        page.get_by_label("Search").clear()
        heading.click()
        expect(page).to_have_url(f"{pages_of(system)}/ui")
        expect(heading).to_be_focused()


def test_a_search_keeps_showing_only_links_without_clicks(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        page.get_by_text("Filter and sort").click()
        page.get_by_label("State", exact=True).select_option(label="Without clicks")
        expect(page.get_by_text("Clicks by bots do not count.")).to_be_visible()
        page.get_by_label("Search").fill(code)
        expect(rows).to_have_count(1)
        expect(page).to_have_url(re.compile("state=unclicked"))
        check_accessibility(page)


def test_the_list_is_filtered_by_a_typed_tag(chromium: Browser, system: System) -> None:
    create_link(system, tags=["typed tag"])
    with new_page(chromium) as page:
        rows = open_list(page, system, 1)
        page.get_by_text("Filter and sort").click()
        page.get_by_label("Filter by tag").fill("Typed")
        expect(rows).to_have_count(0)
        expect(page.locator("#listed-tags option", has_text="typed tag")).to_have_count(1)
        page.get_by_label("Filter by tag").fill("Typed Tag")
        expect(rows).to_contain_text(["typed tag"])
        expect(rows).to_have_count(1)
        expect(page).to_have_url(re.compile(r"tag=Typed\+Tag"))


def test_the_list_is_filtered_when_a_date_is_chosen(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 1)
        page.get_by_text("Filter and sort").click()
        check_accessibility(page)
        page.get_by_label("Created on or before").fill("2020-01-01")
        expect(rows).to_have_count(0)


@pytest.mark.parametrize("has_script", [True, False])
def test_a_deleted_link_is_restored_by_the_button_in_its_row(
    chromium: Browser, system: System, has_script: bool
) -> None:
    code = create_link(system)
    with new_page(chromium, java_script_enabled=has_script) as page:
        sign_in(page, system)
        assert page.request.delete(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY).ok
        page.goto(f"{pages_of(system)}/ui?state=deleted")
        page.get_by_role("button", name=f"Restore {code}").click()
        expect(message_about(page, "Restored")).to_be_visible()


def test_a_deleted_link_is_erased(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 1)
        rows.first.get_by_role("checkbox").check()
        page.get_by_role("button", name="Delete", exact=True).click()
        expect(page.get_by_role("button", name="Undo")).to_be_visible()
        page.goto(f"{pages_of(system)}/ui?state=deleted")
        rows.first.get_by_role("checkbox").check()
        page.get_by_text("Erase permanently").click()
        check_accessibility(page)
        page.get_by_role("button", name="Erase the selected links").click()
        expect(page.get_by_text("Erased 1 link permanently.")).to_be_visible()


@pytest.mark.parametrize("look", LOOKS)
@ONLY_ALL_IN_ONE
def test_the_list_is_accessible_in_every_state(chromium: Browser, system: System, look: str) -> None:
    with new_page(chromium, **LOOKS[look]) as page:
        rows = open_list(page, system, 2)
        rows.first.get_by_role("checkbox").check()
        if "narrow" in look:
            expect(page.get_by_role("button", name="Add tag")).to_be_hidden()
            page.get_by_text("Actions", exact=True).click()
        page.get_by_text("Expiry", exact=True).click()
        page.get_by_label("Shorten a link").fill("h")
        page.get_by_text("Campaign (UTM)").click()
        check_accessibility(page)
        page.get_by_text("Expiry", exact=True).click()  # it hides "Delete" while it is open
        page.get_by_role("button", name="Delete", exact=True).click()
        expect(page.get_by_role("button", name="Undo")).to_be_visible()
        for query in ("state=deleted", "state=scheduled", "state=deleted&q=nothing"):
            page.goto(f"{pages_of(system)}/ui?{query}")
            check_accessibility(page)


@pytest.mark.parametrize("look", LOOKS)
def test_the_list_keeps_its_position_after_an_action(chromium: Browser, system: System, look: str) -> None:
    codes = [create_link(system) for _ in range(26)]
    read_top = "element => element.getBoundingClientRect().top"
    with new_page(chromium, **LOOKS[look]) as page:
        sign_in(page, system)
        page.get_by_label(f"Select {codes[12]}").check()
        links = page.locator("#links")
        top = links.evaluate(read_top)
        assert top < 0
        steps: list[tuple[Callable[[], None], Locator]] = [
            (lambda: page.keyboard.press("d"), message_about(page, "Disabled")),
            (page.get_by_role("link", name="Select this link").click, page.locator(".links :checked")),
            (lambda: page.keyboard.press("Delete"), page.get_by_text(f"Deleted /{codes[12]}")),
            (lambda: page.keyboard.press("u"), message_about(page, "Restored")),
        ]
        for act, result in steps:
            act()
            expect(result).to_be_in_viewport()
            assert links.evaluate(read_top) == pytest.approx(top, abs=2)
        expect(page.get_by_role("listitem").filter(has_text=codes[12])).to_be_focused()
        page.keyboard.press("x")
        expect(message_about(page, "Restored")).not_to_be_in_viewport()
        page.keyboard.press("/")
        expect(page.get_by_label("Search")).to_be_in_viewport()
        page.get_by_role("link", name="Older links").click()
        expect(page.get_by_role("heading", level=1)).to_be_in_viewport()


def test_the_row_keeps_the_focus_after_an_action_at_the_top_of_the_page(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, viewport={"width": 1200, "height": 1200}) as page:
        sign_in(page, system)
        page.get_by_label(f"Select {code}").check()
        assert page.evaluate("scrollY") == 0
        page.get_by_role("button", name="Disable").click()
        expect(page.get_by_role("listitem").filter(has_text=code)).to_be_focused()
        page.keyboard.press("Enter")
        page.wait_for_url(f"**/ui/links/{code}*")


def test_closing_the_last_section_of_the_form_keeps_the_focus_on_a_phone(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.locator("#url").fill("https://example.com/")
        first, last = page.get_by_text("Title, tags, dates"), page.get_by_text("Pass on parameters and subpages")
        for summary in (first, last, first, last):
            summary.press("Enter")
        expect(page.locator(".shorten [open]")).to_have_count(0)
        expect(last).to_be_visible()
        expect(last).to_be_focused()


def test_an_action_keeps_only_edited_sections_of_the_form_open(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 1)
        rows.first.get_by_role("checkbox").check()
        page.get_by_role("button", name="Disable").click()
        expect(page.get_by_text(re.compile("^Disabled /"))).to_be_visible()
        expect(page.locator(".htmx-settling")).to_have_count(0)
        expect(page.locator(".shorten [open]")).to_have_count(0)
        page.get_by_text("Pass on parameters and subpages").click()
        page.get_by_label("Parameters added").select_option("never")
        page.get_by_role("button", name="Undo").click()
        expect(page.get_by_text(re.compile("^Enabled /"))).to_be_visible()
        expect(page.locator(".shorten [open] > summary")).to_have_text("Pass on parameters and subpages")
        expect(page.get_by_label("Parameters added")).to_have_value("never")


@pytest.mark.parametrize("has_scripts", [True, False])
def test_undo_enables_only_the_links_that_were_just_disabled(
    chromium: Browser, system: System, has_scripts: bool
) -> None:
    working, stopped = create_link(system), create_link(system)
    with new_page(chromium, java_script_enabled=has_scripts) as page:
        assert page.request.patch(
            f"{system.shortener}/api/v1/urls/{stopped}", data={"enabled": False}, headers=WITH_KEY
        ).ok
        sign_in(page, system)
        for code in (working, stopped):
            page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Disable").click()
        page.get_by_role("button", name="Undo").click()
        expect(message_about(page, "Enabled")).to_be_visible()
        expect(page.get_by_role("listitem").filter(has_text=stopped)).to_contain_text("disabled")
        expect(page.get_by_role("listitem").filter(has_text=working)).not_to_contain_text("disabled")
        if has_scripts:  # the URL can be shared without the message
            expect(page).to_have_url(re.compile("/ui$"))


def test_only_actions_that_change_the_selected_links_are_offered(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        rows = open_list(page, system, 2)
        disable, enable = (page.get_by_role("button", name=name, exact=True) for name in ("Disable", "Enable"))
        rows.first.get_by_role("link").first.press("r")  # does not apply to an active link
        expect(rows.first.get_by_role("checkbox")).not_to_be_checked()
        rows.first.get_by_role("link").first.press("d")  # only selects the link
        expect(enable).to_be_hidden()
        hint, code = page.locator("#press-again:visible"), rows.first.get_by_role("checkbox").get_attribute("value")
        expect(hint).to_have_text(f"Only /{code} is selected. Disable: press d again to confirm.")
        page.keyboard.press("Delete")  # another key does not confirm
        expect(hint).to_have_text(f"Only /{code} is selected. Delete: press Del again to confirm.")
        page.keyboard.press("d")
        page.keyboard.press("d")
        page.get_by_role("link", name="Select this link").click()
        expect(enable).to_be_visible()
        expect(disable).to_be_hidden()
        rows.nth(1).get_by_role("checkbox").check()
        expect(disable).to_be_visible()
        expect(page.locator("#press-again")).to_be_hidden()


@pytest.mark.parametrize("look", LOOKS)
def test_the_menu_of_a_row_changes_only_its_link(chromium: Browser, system: System, look: str) -> None:
    code, other = create_link(system), create_link(system)
    with new_page(chromium, **LOOKS[look]) as page:
        sign_in(page, system)
        menu = page.locator("#row-menu")
        page.get_by_label(f"More actions: {other}").click()
        check_accessibility(page)
        page.keyboard.press("Escape")
        for action, message in (
            ("Disable", f"Disabled /{code}."),
            ("Enable", f"Enabled /{code}."),
            ("Delete", f"Deleted /{code}"),
        ):
            page.get_by_label(f"More actions: {code}").click()
            expect(menu.get_by_role("button")).to_have_count(2)
            menu.get_by_role("button", name=action).click()
            expect(page.get_by_text(message)).to_be_visible()
        page.get_by_label(f"More actions: {other}").press("Enter")
        for key in ("Tab", "Tab", "Enter"):
            page.keyboard.press(key)
        expect(page).to_have_url(re.compile(f"/ui/links/{other}.tab=qr"))


def test_after_editing_a_link_the_list_returns_to_its_row(chromium: Browser, system: System) -> None:
    codes = [create_link(system) for _ in range(20)]
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?state=active")
        page.get_by_label(f"More actions: {codes[0]}").click()
        page.locator("#row-menu").get_by_role("link", name="Edit").click()
        page.get_by_role("link", name="Back to the list").last.click()
        expect(page).to_have_url(re.compile("state=active"))
        expect(page.locator(f".name > a[href$='/{codes[0]}']")).to_be_focused()
        expect(page.locator(":focus")).to_be_in_viewport()


def test_a_phone_shows_all_expiry_fields_for_the_selected_links(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        open_list(page, system, 2).first.get_by_role("checkbox").check()
        page.get_by_text("Actions", exact=True).click()
        page.get_by_text("Expiry", exact=True).click()
        expect(page.get_by_role("button", name="Remove the target after expiry")).to_be_in_viewport(ratio=1)


def test_an_error_does_not_cover_the_actions_and_can_be_closed(chromium: Browser, system: System) -> None:
    with new_page(chromium, has_errors=True, **LOOKS["narrow and dark"]) as page:
        open_list(page, system, 2).first.get_by_role("checkbox").check()
        page.get_by_text("Actions", exact=True).click()
        page.route("**/ui/change*", lambda route: route.abort())
        page.locator("#selected").get_by_role("button", name="Disable").click()
        error = page.get_by_text("The service cannot be reached.")
        error_box, actions_box = error.bounding_box(), page.locator("#selected").bounding_box()
        assert error_box and actions_box
        assert error_box["y"] + error_box["height"] <= actions_box["y"]
        error.click()
        expect(error).to_be_hidden()
        page.locator("#selected").get_by_role("button", name="Disable").click()
        expect(error).to_be_visible()
        page.keyboard.press("Escape")
        expect(error).to_be_hidden()


def test_a_double_click_does_not_reach_the_buttons_that_it_reveals(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        open_list(page, system, 2).first.get_by_role("checkbox").check()
        page.evaluate("window.clicked = []; addEventListener('click', ({ target }) => clicked.push(target.innerText))")
        page.get_by_text("Actions", exact=True).dblclick()  # opens and closes them
        page.get_by_text("Actions", exact=True).click()
        page.get_by_text("Expiry", exact=True).dblclick()
        assert page.evaluate("clicked") == ["Actions", "Actions", "Actions", "Expiry"]


def test_on_a_phone_the_button_that_opens_the_actions_stays_in_its_place(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        open_list(page, system, 10).first.get_by_role("checkbox").check()
        button = page.get_by_text("Actions", exact=True)
        before = button.bounding_box()
        button.click()
        expect(page.get_by_role("button", name="Delete", exact=True)).to_be_visible()
        assert button.bounding_box() == pytest.approx(before, abs=2)


def test_a_search_highlights_its_words_and_can_be_removed(chromium: Browser, system: System) -> None:
    create_link(system, url="https://example.com/documentation/zebra", title="İİ Zebra (c++)")
    highlighted = "[...CSS.highlights.get('match')].map(String)"
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_label("Search", exact=True).fill("zebra (c++")
        expect(page.locator("#total")).to_have_text("1 link")
        assert page.evaluate(highlighted) == ["Zebra", "(c++", "zebra"]
        page.goto(f"{pages_of(system)}/ui?q=https://example.com/documentation/z")
        assert page.evaluate(highlighted) == ["example.com/documentation/z"]
        page.get_by_role("link", name="Remove the filter").click()
        expect(page.get_by_label("Search", exact=True)).to_have_value("")
        assert page.evaluate(highlighted) == []


def test_export_is_disabled_while_a_search_has_no_results(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("searchbox").fill("no link contains this")
        expect(page.get_by_role("button", name="Export")).to_be_disabled()
        page.get_by_role("searchbox").fill(code)
        expect(page.get_by_role("link", name="Export", exact=True)).to_have_attribute("href", re.compile(f"q={code}"))


def test_tag_fields_also_suggest_tags_that_are_not_on_the_page(chromium: Browser, system: System) -> None:
    create_link(system, tags=["<a hidden tag>"])
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?q={code}")
        suggestion = page.locator("#listed-tags option", has_text="<a hidden tag>")
        expect(suggestion).to_have_count(0)
        page.get_by_text("Filter and sort").click()
        page.get_by_label("Filter by tag").focus()
        expect(suggestion).to_have_count(1)


def test_on_a_phone_the_search_is_cleared_in_its_field(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport={"width": 360, "height": 640}) as page:
        open_list(page, system, 1)
        page.goto(f"{pages_of(system)}/ui?q=example")
        chip = page.get_by_role("link", name="Remove the filter", include_hidden=True)
        expect(chip).to_have_count(1)
        expect(chip).to_be_hidden()
        search = page.get_by_role("searchbox")
        search.click(position={"x": search.evaluate("field => field.offsetWidth") - 17, "y": 16})
        expect(page).to_have_url(f"{pages_of(system)}/ui")


def test_the_filter_for_the_creator_suggests_keys_to_an_admin(chromium: Browser, system: System) -> None:
    create_link(system)
    key = {"name": "suggested key", "role": "viewer"}
    httpx.post(f"{system.shortener}/api/v1/keys", json=key, headers=WITH_KEY).raise_for_status()
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Filter and sort").click()
        page.get_by_label("Created by").focus()
        expect(page.locator("#creators option", has_text="key suggested key")).to_have_count(1)
        expect(page.locator("#creators option[value=admin]")).to_have_text("My links")
