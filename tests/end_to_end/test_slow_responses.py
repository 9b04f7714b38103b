"""What happens in a real browser if the reader goes on before a response has arrived."""

import re
from uuid import uuid4

from playwright.sync_api import Browser, Page, Route, expect

from tests.end_to_end.browser import message_about, new_page, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.held_requests import hold_next, release, wait_for
from tests.end_to_end.systems import WITH_KEY, System

pytestmark = ONLY_ALL_IN_ONE

IGNORED = "Your last action was ignored"


def save_title_slowly(page: Page, system: System) -> list[Route]:
    """Open the settings of a new link, and save the title "Saved title". Return the held request."""
    path = f"/ui/links/{create_link(system)}"
    sign_in(page, system)
    page.goto(f"{pages_of(system)}{path}?tab=settings")
    held = hold_next(page, path)
    page.get_by_label("Title").fill("Saved title")
    page.keyboard.press("Enter")
    return held


def preview_target_slowly(page: Page, system: System, code: str, url: str) -> list[Route]:
    """Open "Change target" for a link, and request the preview of a URL. Return the held request."""
    sign_in(page, system)
    page.get_by_label(f"Select {code}").check()
    page.get_by_role("button", name="Change target").click()
    page.get_by_label("New target").fill(url)
    held = hold_next(page, "/ui/change")
    page.keyboard.press("Enter")
    return held


def test_the_link_that_was_clicked_last_is_opened(chromium: Browser, system: System) -> None:
    first, second = create_link(system), create_link(system)
    with new_page(chromium, has_errors=True) as page:  # htmx logs cancelled requests
        sign_in(page, system)
        hold_next(page, f"/ui/links/{first}")
        with page.expect_request(re.compile(first)):
            page.get_by_role("link", name=first, exact=True).click()
        with page.expect_event("requestfailed"):
            page.get_by_role("link", name=second, exact=True).click()
        expect(page).to_have_url(f"{pages_of(system)}/ui/links/{second}")
        expect(page.get_by_role("heading", level=1)).to_contain_text(second)


def test_a_click_on_a_link_cancels_the_search(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        hold_next(page, "?q=")
        with page.expect_request(re.compile(r"\?q=")):
            page.get_by_label("Search").fill(code)
        with page.expect_event("requestfailed"):
            page.get_by_role("link", name=code, exact=True).click()
        expect(page).to_have_url(f"{pages_of(system)}/ui/links/{code}")


def test_a_page_gets_its_url_even_if_a_search_has_replaced_its_link(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        held = hold_next(page, f"/ui/links/{code}")
        page.get_by_role("link", name=code, exact=True).click()
        page.get_by_label("Search").fill("nothing has this text")
        expect(page.get_by_role("link", name=code, exact=True)).to_have_count(0)
        release(page, held)
        expect(page).to_have_url(f"{pages_of(system)}/ui/links/{code}")


def test_a_link_that_is_clicked_after_saving_is_opened(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        opening = hold_next(page, "/ui/clicks")
        saving = save_title_slowly(page, system)
        page.get_by_role("banner").get_by_role("link", name="Clicks").click()
        release(page, saving)
        expect(page.get_by_role("heading", level=1)).to_have_text("Saved title")
        release(page, opening)
        expect(page).to_have_url(f"{pages_of(system)}/ui/clicks")


def test_the_focus_stays_in_the_tag_field_so_that_keys_are_not_shortcuts(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_label(f"Select {code}").check()
        held, field = hold_next(page, "/ui/change"), page.get_by_label("Tag", exact=True)
        field.fill("first")
        field.press("Enter")
        field.fill("pai")
        release(page, held)
        expect(message_about(page, "Added the tag “.+” to")).to_be_visible()
        page.keyboard.type("d")
        expect(field).to_have_value("paid")
        expect(page.get_by_label(f"Select {code}")).to_be_checked()


def test_a_search_that_is_typed_while_a_form_fails_keeps_the_focus(chromium: Browser, system: System) -> None:
    code, other = create_link(system), create_link(system)
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        held = hold_next(page, "/ui")
        page.get_by_label("Shorten a link").fill("not a URL")
        page.keyboard.press("Enter")
        page.get_by_label("Search").fill(code)
        release(page, held)
        expect(page.get_by_label("Shorten a link")).to_have_attribute("aria-invalid", "true")
        expect(page.get_by_role("link", name=other, exact=True)).to_have_count(0)
        expect(page.get_by_label("Search")).to_be_focused()


def test_text_that_is_typed_while_saving_is_kept(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        held = save_title_slowly(page, system)
        page.get_by_label("Note").fill("Typed later")
        release(page, held)
        expect(page.get_by_role("heading", level=1)).to_have_text("Saved title")
        expect(page.get_by_label("Note")).to_have_value("Typed later")
        expect(page.locator(".saved")).to_have_count(0)


def test_the_next_url_can_be_typed_while_a_link_is_created(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        held, field = hold_next(page, "/ui"), page.get_by_label("Shorten a link")
        field.fill("example.com/first")
        field.press("Enter")
        field.fill("example.com/s")
        page.keyboard.press("ArrowLeft")
        release(page, held)
        expect(page.get_by_label("New link")).to_contain_text("example.com/first")
        page.keyboard.type("download")  # outside a field, `a` and `d` would select and disable all links
        expect(field).to_have_value("example.com/downloads")


def test_the_browser_asks_before_a_pending_form_is_cancelled(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        held = hold_next(page, "/ui")
        page.get_by_label("Shorten a link").fill("example.com/pending")
        page.keyboard.press("Enter")
        page.on("dialog", lambda dialog: dialog.dismiss())
        with page.expect_event("dialog"):
            page.get_by_role("link", name="Links", exact=True).click()
        release(page, held)
        expect(page.get_by_label("New link")).to_contain_text("example.com/pending")


def test_a_tag_can_be_typed_while_the_list_is_sorted(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Filter and sort").click()
        held, field = hold_next(page, "sort=changed"), page.get_by_label("Tag", exact=True)
        page.get_by_label("Order").select_option("changed")
        page.get_by_label(f"Select {code}").check()
        field.fill("fri")
        release(page, held)
        expect(page).to_have_url(re.compile("sort=changed"))
        page.keyboard.type("day")
        expect(field).to_have_value("friday")
        expect(page.get_by_label(f"Select {code}")).to_be_checked()


def test_the_tag_filter_can_be_typed_while_a_change_is_sent(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Filter and sort").click()
        held, field = hold_next(page, "/ui/change"), page.get_by_label("Filter by tag")
        page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Disable").click()
        field.fill("fri")
        release(page, held)
        expect(message_about(page, "Disabled")).to_be_visible()
        page.keyboard.type("day")
        expect(page).to_have_url(re.compile("tag=friday"))


def test_the_arrow_key_leaves_the_search_only_for_its_results(chromium: Browser, system: System) -> None:
    code, _ = create_link(system), create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        held = hold_next(page, "?q=")
        page.get_by_label("Search").fill(code)
        page.keyboard.press("ArrowDown")
        expect(page.get_by_label("Search")).to_be_focused()
        release(page, held)
        expect(page.locator("#announcement")).to_have_text("1 link")
        page.keyboard.press("ArrowDown")
        expect(page.get_by_role("link", name=code, exact=True)).to_be_focused()


def test_the_arrow_key_works_after_the_same_text_is_pasted_again(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        for _ in range(2):
            page.locator("#announcement").evaluate("element => element.replaceChildren()")
            page.get_by_label("Search").fill(code)
            expect(page.locator("#announcement")).to_have_text("1 link")
        page.keyboard.press("ArrowDown")
        expect(page.get_by_role("link", name=code, exact=True)).to_be_focused()


def test_keys_are_not_shortcuts_right_after_their_field_has_disappeared(chromium: Browser, system: System) -> None:
    code, other = create_link(system), create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.evaluate("Object.defineProperty(Event.prototype, 'timeStamp', {get: () => window.now ?? 0})")
        held = hold_next(page, "?q=")
        page.get_by_label("Search").fill(code)
        page.get_by_label(f"Select {other}").check()
        page.get_by_label("Tag", exact=True).press("b")
        release(page, held)
        expect(page.get_by_label("Tag", exact=True)).to_be_hidden()
        page.keyboard.press("a")
        expect(page.get_by_label(f"Select {code}")).not_to_be_checked()
        page.evaluate("window.now = 1000")
        page.keyboard.press("a")
        expect(page.get_by_label(f"Select {code}")).to_be_checked()


def test_links_that_are_selected_during_a_change_stay_selected(chromium: Browser, system: System) -> None:
    first, second = create_link(system), create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        held = hold_next(page, "/ui/change")
        page.get_by_label(f"Select {first}").check()
        page.get_by_label("Tag", exact=True).fill("spring")
        page.get_by_role("button", name="Add tag").click()
        page.get_by_label(f"Select {second}").check()
        page.get_by_label(f"Select {first}").uncheck()
        release(page, held)
        expect(message_about(page, "Added the tag “.+” to")).to_be_visible()
        expect(page.get_by_label(f"Select {first}")).not_to_be_checked()
        expect(page.get_by_label(f"Select {second}")).to_be_checked()


def test_a_target_that_is_typed_during_its_preview_is_kept(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        held = preview_target_slowly(page, system, code, "new.example/one")
        page.keyboard.type("/more")
        release(page, held)
        expect(page.get_by_text("This is a preview.")).to_be_visible()
        expect(page.get_by_label("New target")).to_have_value("new.example/one/more")
        page.get_by_role("button", name="Change the target of 1 link").click()
        expect(page.get_by_text("https://new.example/one/more")).to_be_visible()
        page.get_by_role("link", name="Cancel").click()
        expect(page.get_by_label(f"Select {code}")).to_be_checked()


def test_a_change_does_not_discard_a_pending_search(chromium: Browser, system: System) -> None:
    code, other = create_link(system), create_link(system)
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        hold_next(page, f"?q={code}")
        page.get_by_label(f"Select {code}").check()
        with page.expect_request(re.compile(r"\?q=")):
            page.get_by_label("Search").fill(code)
        page.get_by_role("button", name="Disable").click()
        expect(message_about(page, "Disabled")).to_be_visible()
        expect(page.get_by_role("link", name=other, exact=True)).to_have_count(0)
        expect(page.get_by_label("Search")).to_have_value(code)


def test_the_page_says_that_enter_was_ignored_while_saving(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        held = save_title_slowly(page, system)
        page.get_by_label("Title").fill("Corrected title")
        page.keyboard.press("Enter")
        release(page, held)
        expect(page.get_by_role("heading", level=1)).to_have_text("Saved title")
        expect(page.get_by_text(IGNORED)).to_be_visible()
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", level=1)).to_have_text("Corrected title")
        expect(page.get_by_text(IGNORED)).to_be_hidden()


def test_a_second_change_is_not_queued(chromium: Browser, system: System) -> None:
    first, second = create_link(system), create_link(system)
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        held = hold_next(page, "/ui/change")
        page.get_by_label(f"Select {first}").check()
        page.keyboard.press("Delete")
        page.keyboard.press("Delete")
        expect(page.get_by_text(IGNORED)).to_be_visible()
        page.get_by_label(f"Select {second}").check()
        wait_for(page, held).fulfill(status=502)
        expect(page.get_by_text("The service does not answer.")).to_be_visible()
        page.reload()
        expect(page.get_by_label(f"Select {second}")).to_be_visible()


def test_text_is_kept_if_another_tab_is_chosen_while_saving(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        choosing = hold_next(page, "tab=history")
        saving = save_title_slowly(page, system)
        page.get_by_label("Note").fill("Typed later")
        page.get_by_role("link", name="History").click()
        release(page, saving)
        expect(page.get_by_role("heading", level=1)).to_have_text("Saved title")
        page.once("dialog", lambda question: question.dismiss())
        with page.expect_event("dialog"):
            release(page, choosing)
        expect(page.get_by_label("Note")).to_have_value("Typed later")


def test_neither_a_new_key_nor_the_next_name_is_lost(chromium: Browser, system: System) -> None:
    old, new = f"Old {uuid4()}", f"New {uuid4()}"
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/keys")
        field = page.get_by_label("Who uses the key?")
        field.fill(old)
        field.press("Enter")
        menu = page.get_by_role("button", name=f"More actions: {old}")
        expect(menu).to_be_visible()
        held = hold_next(page, "/ui/keys")
        field.fill(new)
        field.press("Enter")
        menu.click()
        page.get_by_role("button", name=f"Revoke {old}").click()
        expect(page.get_by_text(IGNORED)).to_be_visible()
        field.fill("Next")
        release(page, held)
        expect(page.get_by_role("button", name=f"More actions: {new}")).to_be_visible()
        expect(page.get_by_role("region", name="New key")).to_be_visible()
        expect(field).to_have_value("Next")


def test_a_filter_waits_for_a_change_and_then_clears_the_selection(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Filter and sort").click()
        held, urls = hold_next(page, "/ui/change"), []
        page.on("request", lambda request: urls.append(request.url))
        page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Disable").click()
        page.get_by_label("State").select_option("disabled")
        release(page, held)
        expect(page).to_have_url(re.compile("state=disabled"))
        expect(message_about(page, "Disabled")).to_be_visible()
        expect(page.get_by_label("State")).to_have_value("disabled")
        expect(page.get_by_label(f"Select {code}")).not_to_be_checked()
        assert [url for url in urls if "state=disabled" in url] == urls[-1:]


def test_a_change_cancels_a_search_which_is_repeated_even_if_the_change_fails(
    chromium: Browser, system: System
) -> None:
    code = create_link(system)
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        page.get_by_text("Filter and sort").click()
        changing, sorting = hold_next(page, "/ui/change"), hold_next(page, "sort=changed")
        page.get_by_label(f"Select {code}").check()
        page.get_by_label("Order").select_option("changed")
        wait_for(page, sorting)
        with page.expect_event("requestfailed"):
            page.get_by_role("button", name="Disable").click()
        wait_for(page, changing).fulfill(status=502)
        expect(page).to_have_url(re.compile("sort=changed"))
        expect(page.get_by_text("The service does not answer.")).to_be_visible()


def test_a_finished_search_is_not_repeated_after_a_change(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_label("Search").fill(f"{code} ")  # the service removes the space
        expect(page).to_have_url(re.compile(code))
        page.get_by_label(f"Select {code}").check()
        page.get_by_label("Tag", exact=True).fill("spring")
        page.keyboard.press("Enter")
        expect(message_about(page, "Added the tag “.+” to")).to_be_visible()
        expect(page.get_by_label("Search")).to_have_value(code)


def test_typing_does_not_press_the_undo_button(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.evaluate("Object.defineProperty(Event.prototype, 'timeStamp', {get: () => 0})")
        held = hold_next(page, "/ui/change")
        page.get_by_label(f"Select {code}").check()
        page.keyboard.press("Delete")
        page.get_by_label("Tag", exact=True).press("s")
        release(page, held)
        undo = page.get_by_role("button", name="Undo")
        expect(undo).to_be_focused()
        undo.evaluate("button => button.addEventListener('click', () => { window.isPressed = true; })")
        page.keyboard.type("ummer sale\n")
        assert not page.evaluate("window.isPressed")


def test_a_double_click_is_one_action(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        held = hold_next(page, "/ui/change")
        page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Disable").dblclick()
        release(page, held)
        expect(message_about(page, "Disabled")).to_be_visible()
        expect(page.get_by_text(IGNORED)).to_be_hidden()


def test_a_double_click_undoes_one_change_in_the_history(chromium: Browser, system: System) -> None:
    code = create_link(system, title="Old")
    with new_page(chromium) as page:
        assert page.request.patch(f"{system.shortener}/api/v1/urls/{code}", data={"title": "New"}, headers=WITH_KEY).ok
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=history")
        undo = page.get_by_role("button", name="Undo")
        undo.click()
        expect(page.get_by_text("The change has been undone.")).to_be_visible()
        undo.evaluate("button => button.addEventListener('click', () => { window.isPressed = true; })")
        undo.hover()  # the second click may land on the button of the new row
        page.mouse.down(click_count=2)
        page.mouse.up(click_count=2)
        assert not page.evaluate("window.isPressed")


def test_the_preview_follows_a_checkbox_that_is_changed_while_it_loads(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/?ref=partner")
    with new_page(chromium) as page:
        held = preview_target_slowly(page, system, code, "new.example")
        page.get_by_label("Also keep the other parameters").check()
        release(page, held)
        expect(page.get_by_text("https://new.example/?ref=partner")).to_be_visible()


def test_input_after_a_delayed_search_is_kept(chromium: Browser, system: System) -> None:
    first, second, third = (create_link(system) for _ in range(3))
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Filter and sort").click()
        held, field = hold_next(page, "/ui/change"), page.get_by_label("Tag", exact=True)
        page.get_by_label(f"Select {first}").check()
        page.get_by_role("button", name="Disable").click()
        page.get_by_label(f"Select {second}").check()
        page.get_by_label("Order").select_option("changed")
        page.get_by_label(f"Select {third}").check()
        field.fill("sum")
        release(page, held)
        expect(page).to_have_url(re.compile("sort=changed"))
        page.keyboard.type("mer")
        expect(field).to_have_value("summer")
        expect(page.locator(".links :checked")).to_have_attribute("value", third)


def test_undo_keeps_a_later_search(chromium: Browser, system: System) -> None:
    deleted, other = create_link(system), create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_label(f"Select {deleted}").check()
        page.keyboard.press("Delete")
        expect(page.get_by_role("button", name="Undo")).to_be_focused()
        page.get_by_label("Search").fill(other)
        expect(page).to_have_url(re.compile(f"q={other}"))
        page.get_by_role("button", name="Undo").click()
        expect(message_about(page, "Restored")).to_be_visible()
        expect(page.get_by_label("Search")).to_have_value(other)
