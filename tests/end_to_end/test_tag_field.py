"""The field for the tags of a link, in a real browser."""

import httpx
from playwright.sync_api import Browser, Locator, Page, expect

from tests.end_to_end.browser import new_page, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.held_requests import hold_next, release
from tests.end_to_end.systems import WITH_KEY, System

pytestmark = ONLY_ALL_IN_ONE


def open_settings(page: Page, system: System, code: str) -> Locator:
    """Return the field."""
    sign_in(page, system)
    page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
    return page.get_by_label("Tags", exact=True)


def tag_buttons(page: Page) -> Locator:
    return page.get_by_role("button", name="Remove the tag")


def save(page: Page) -> None:
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_text("Saved.")).to_be_visible()


def saved_tags(system: System, code: str) -> list[str]:
    return list(httpx.get(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY).json()["tags"])


def test_tags_are_added_with_enter_or_a_comma_and_removed_with_a_click(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["first", "second", "third"])
    with new_page(chromium) as page:
        field = open_settings(page, system, code)
        tag_buttons(page).first.dblclick()
        page.keyboard.type("Spring  Sale\nthird, 春、<b>\n")
        expect(tag_buttons(page)).to_have_text(["second", "third", "spring sale", "春", "<b>"])
        expect(field).to_have_value("")
        assert saved_tags(system, code) == ["first", "second", "third"]
        page.keyboard.press("Enter")
        expect(page.get_by_text("Saved.")).to_be_visible()
        assert saved_tags(system, code) == ["<b>", "second", "spring sale", "third", "春"]


def test_enter_adds_a_suggestion_that_the_browser_inserts_after_keydown(chromium: Browser, system: System) -> None:
    """WebKit does this."""
    with new_page(chromium) as page:
        field = open_settings(page, system, create_link(system))
        field.fill("web")
        field.dispatch_event("keydown", {"key": "Enter"})
        field.fill("webinar")
        field.dispatch_event("keyup", {"key": "Enter"})
        expect(tag_buttons(page)).to_have_text(["webinar"])


def test_releasing_enter_late_does_not_add_the_start_of_the_next_tag(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_settings(page, system, create_link(system)).fill("flyer")
        page.keyboard.down("Enter")
        page.keyboard.type("po")
        page.keyboard.up("Enter")
        page.keyboard.type("ster\n")
        expect(tag_buttons(page)).to_have_text(["flyer", "poster"])


def test_after_typing_only_the_second_escape_leaves_the_field(chromium: Browser, system: System) -> None:
    """The first one closes the suggestions."""
    create_link(system, tags=["about"])
    with new_page(chromium) as page:
        field = open_settings(page, system, create_link(system))
        field.press_sequentially("abo")
        expect(page.locator("#listed-tags option", has_text="about").first).to_be_attached()
        page.keyboard.press("Escape")
        expect(field).to_be_focused()
        page.keyboard.press("Escape")
        expect(field).not_to_be_focused()


def test_backspace_makes_the_last_tag_editable_and_it_is_saved_without_enter(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["flyer", "poster"])
    with new_page(chromium) as page:
        open_settings(page, system, code).press("Backspace")
        page.keyboard.type("s")
        save(page)
        assert saved_tags(system, code) == ["flyer", "posters"]


def test_a_tag_has_the_same_colour_in_the_field_and_in_the_heading(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_settings(page, system, create_link(system, tags=["a", "b", "größe", "春のセール", "🎉"]))
        colours = "tags => tags.map(tag => tag.dataset.color)"
        in_heading = page.locator(".link-header .tag").evaluate_all(colours)
        assert len(set(in_heading)) > 1
        assert tag_buttons(page).evaluate_all(colours) == in_heading


def test_the_tag_of_the_campaign_is_shown_and_can_be_removed(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        for summary in ("Title, tags, dates", "Campaign (UTM)"):
            page.get_by_text(summary).click()
        page.get_by_label("Campaign source").fill("Poster")
        page.get_by_label("Campaign name").fill("Spring, Sale")
        page.get_by_label("Also tag the link with the source").check()
        expect(tag_buttons(page)).to_have_text(["spring sale", "poster"])
        tag_buttons(page).first.click()
        page.get_by_label("Shorten a link").fill("example.com")
        page.keyboard.press("Enter")
        code = page.get_by_label("New link").locator(".unbroken").inner_text()
        assert saved_tags(system, code) == ["poster"]


def test_tags_are_kept_after_an_error(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Title, tags, dates").click()
        page.get_by_label("Tags", exact=True).fill("confirmed, typed")
        page.get_by_role("button", name="Shorten").last.click()
        expect(page.get_by_label("Shorten a link")).to_have_attribute("aria-invalid", "true")
        expect(tag_buttons(page)).to_have_text(["confirmed", "typed"])


def test_tags_can_be_typed_while_the_settings_are_saved(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        field, held = open_settings(page, system, code), hold_next(page, f"/ui/links/{code}")
        field.fill("one, two")
        page.get_by_role("button", name="Save").click()
        field.press_sequentially("\nthree\nfo")
        release(page, held)
        expect(page.locator(".link-header .tag")).to_have_text(["one", "two"])
        expect(field).to_be_focused()
        page.keyboard.type("ur\n")
        expect(tag_buttons(page)).to_have_text(["one", "two", "three", "four"])


def test_leaving_the_settings_after_removing_a_tag_needs_confirmation(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_settings(page, system, create_link(system, tags=["flyer"]))
        tag_buttons(page).click()
        page.on("dialog", lambda dialog: dialog.dismiss())
        with page.expect_event("dialog") as question:
            page.get_by_role("link", name="History").click()
        assert "not saved" in question.value.message


def test_after_going_back_the_visible_tags_are_saved(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["flyer", "poster"])
    with new_page(chromium) as page:
        open_settings(page, system, code)
        tag_buttons(page).first.click()
        page.on("dialog", lambda dialog: dialog.accept())
        page.goto(f"{pages_of(system)}/ui/tags")
        page.go_back()
        expect(tag_buttons(page)).to_have_text(["flyer", "poster"])
        page.get_by_label("Title").fill("Another title")
        save(page)
        assert saved_tags(system, code) == ["flyer", "poster"]


def test_after_going_back_the_visible_tag_of_the_campaign_is_saved(chromium: Browser, system: System) -> None:
    original = create_link(system, "https://example.com/?utm_campaign=autumn", tags=["autumn"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?like={original}")
        page.get_by_label("Tag the link with the campaign").uncheck()
        page.goto(f"{pages_of(system)}/ui/tags")
        page.go_back()
        page.get_by_text("Title, tags, dates").click()
        expect(tag_buttons(page)).to_have_text(["autumn"])
        page.get_by_role("button", name="Shorten").last.click()
        assert saved_tags(system, page.get_by_label("New link").locator(".unbroken").inner_text()) == ["autumn"]


def test_the_form_shows_the_new_name_of_a_renamed_campaign_tag(chromium: Browser, system: System) -> None:
    create_link(system, tags=["fall"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/tags/fall?edit=1")
        page.get_by_label("Name of the tag").fill("harvest")
        page.keyboard.press("Enter")
        page.locator("main:has-text('Rename the tag') form button").click()
        expect(page.get_by_text("Renamed the tag on")).to_be_visible()
        page.goto(f"{pages_of(system)}/ui")
        for section in ("Title, tags, dates", "Campaign (UTM)"):
            page.get_by_text(section).click()
        page.get_by_label("Campaign name").fill("Fall")
        note = page.get_by_text("This link will be tagged “harvest”")
        expect(note).to_be_visible()
        expect(tag_buttons(page)).to_have_text(["harvest"])
        page.get_by_label("Tags", exact=True).fill("fall,")
        expect(tag_buttons(page)).to_have_text(["fall"])
        expect(note).to_have_count(0)


def test_each_pasted_cell_becomes_a_tag(chromium: Browser, system: System) -> None:
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        field = open_settings(page, system, create_link(system))
        page.evaluate("text => navigator.clipboard.writeText(text)", "one\ttwo\r\nthree words here\r\n")
        field.fill("replaced")
        field.press("Control+a")
        field.press("Control+v")
        expect(tag_buttons(page)).to_have_text(["one", "two", "three words here"])


def test_a_comma_in_the_middle_of_the_text_keeps_the_caret(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        field = open_settings(page, system, create_link(system))
        field.fill("oneo")
        field.press("ArrowLeft")
        page.keyboard.type(",tw")
        expect(tag_buttons(page)).to_have_text(["one"])
        expect(field).to_have_value("two")


def test_suggestions_do_not_interrupt_japanese_input(chromium: Browser, system: System) -> None:
    create_link(system, tags=["suggested"])
    with new_page(chromium) as page:
        field, held = open_settings(page, system, create_link(system)), hold_next(page, "/ui/tags?names")
        field.focus()
        input_method = page.context.new_cdp_session(page)
        input_method.send("Input.imeSetComposition", {"text": "はる", "selectionStart": 2, "selectionEnd": 2})
        with page.expect_event("requestfinished"):
            release(page, held)
        page.evaluate("async () => { await fetch('/ui/tags?names'); }")  # meanwhile, the script gets the first response
        input_method.send("Input.insertText", {"text": "春"})
        expect(page.locator("#listed-tags option", has_text="suggested")).to_have_count(1)
        expect(field).to_have_value("春")


def test_without_scripts_tags_are_separated_by_commas(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["flyer", "poster"])
    with new_page(chromium, java_script_enabled=False) as page:
        field = open_settings(page, system, code)
        expect(field).to_have_value("flyer, poster")
        field.fill("poster, sale")
        save(page)
        assert saved_tags(system, code) == ["poster", "sale"]
