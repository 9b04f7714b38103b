"""The page of a link in a real browser (Chromium): its actions, settings and QR code."""

import pytest
from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import LOOKS, TARGET, check_accessibility, new_page, open_list, pages_of, shorten, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import WITH_KEY, System
from tests.web.qr_reader import read_png


def test_going_back_from_unsaved_settings_can_be_cancelled(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link", name="Edit").click()
        page.get_by_label("Note").fill("Not saved")
        url = page.url
        with page.expect_event("dialog") as question:
            page.evaluate("setTimeout(() => history.back())")
        question.value.dismiss()
        expect(page).to_have_url(url)
        expect(page.get_by_label("Note")).to_have_value("Not saved")
        page.once("dialog", lambda dialog: dialog.accept())
        page.evaluate("setTimeout(() => history.back())")
        expect(page.get_by_label("Shorten a link")).to_have_value("")


def test_the_hint_for_escape_appears_only_if_this_key_goes_back(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link", name="Edit").click()
        hint = page.locator(".save-bar a kbd")
        expect(page.get_by_label("Target URL")).to_be_focused()  # otherwise, the script would move the focus later
        page.get_by_label("Note").focus()
        expect(hint).to_be_hidden()
        page.keyboard.press("Escape")
        expect(hint).to_be_visible()
        page.keyboard.press("Escape")
        expect(page.get_by_label("Shorten a link")).to_be_visible()


def test_a_link_is_disabled_and_enabled_at_the_top_of_its_page(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link").first.click()
        page.get_by_role("link", name="History").click()
        expect(page.get_by_text("created the link")).to_be_visible()
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Disable").click()
        expect(page.get_by_role("heading", level=1)).to_contain_text("disabled")
        page.get_by_role("button", name="Enable").click()
        expect(page.get_by_text("enabled the link")).to_be_visible()


def test_the_target_is_copied_with_its_parameters(chromium: Browser, system: System) -> None:
    target = "https://example.com/sale?utm_source=mail&size=2#top"
    code = create_link(system, target)
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Copy the target URL").click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        assert page.evaluate("navigator.clipboard.readText()") == target


def test_the_second_click_of_a_double_click_is_ignored_after_the_response(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link").first.click()
        page.get_by_role("button", name="More actions", exact=True).click()
        page.get_by_role("button", name="Disable").click()
        expect(page.get_by_role("heading", level=1)).to_contain_text("disabled")
        page.get_by_title("Other periods").hover()
        page.mouse.down(click_count=2)
        page.mouse.up(click_count=2)
        expect(page.get_by_role("link", name="Last week")).to_be_hidden()
        page.get_by_title("Other periods").click()
        expect(page.get_by_role("link", name="Last week")).to_be_visible()


def test_the_heading_gets_the_focus_after_a_link_is_disabled(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link").first.click()
        expect(page.get_by_role("heading", level=1)).to_be_focused()
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Disable").press("Enter")
        expect(page.get_by_role("heading", level=1, name="disabled")).to_be_focused()


def test_an_earlier_target_is_restored_only_when_it_is_saved(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/")
    with new_page(chromium) as page:
        assert page.request.patch(f"{system.shortener}/api/v1/urls/{code}", data={"url": TARGET}, headers=WITH_KEY).ok
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=history")
        restore, field = page.get_by_role("link", name="Restore the old target"), page.get_by_label("Target URL")
        restore.click()
        expect(field).to_have_value("https://old.example/")
        page.get_by_role("link", name="Settings", exact=True).click()
        expect(field).to_have_value(TARGET)
        page.get_by_role("link", name="History").click()
        restore.click()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("leads to old.example/", exact=True)).to_be_visible()
        field.fill("https://typo.example/")
        page.once("dialog", lambda question: question.accept())
        page.get_by_role("link", name="Undo the target change").click()
        expect(field).to_have_value(TARGET)


@pytest.mark.parametrize("has_scripts", [True, False])
def test_a_change_is_undone_in_the_history(chromium: Browser, system: System, has_scripts: bool) -> None:
    code = create_link(system, title="Old")
    with new_page(chromium, java_script_enabled=has_scripts) as page:
        assert page.request.patch(f"{system.shortener}/api/v1/urls/{code}", data={"title": "New"}, headers=WITH_KEY).ok
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=history")
        page.get_by_role("button", name="Undo").click()
        expect(page.get_by_text("The change has been undone.")).to_be_visible()
        expect(page.get_by_role("heading", level=1)).to_have_text("Old")
        if has_scripts:
            check_accessibility(page)


def test_a_double_click_on_a_link_does_not_reach_the_next_page(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1).first.get_by_role("link", name="Edit").click()
        expect(page.get_by_label("Target URL")).to_be_focused()
        page.get_by_label("Enabled").hover()
        page.mouse.down(click_count=2)
        page.mouse.up(click_count=2)
        expect(page.get_by_label("Enabled")).to_be_checked()
        expect(page.get_by_label("Target URL")).to_be_focused()


def test_without_scripts_a_button_cannot_be_clicked_as_soon_as_it_appears(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        devtools = page.context.new_cdp_session(page)
        devtools.send("Animation.enable")
        devtools.send("Animation.setPlaybackRate", {"playbackRate": 0})
        deleted = create_link(system)
        assert page.request.delete(f"{system.shortener}/api/v1/urls/{deleted}", headers=WITH_KEY).ok
        page.goto(f"{pages_of(system)}/ui?state=deleted&q={deleted}")  # this button is outside its form
        expect(page.get_by_role("button", name=f"Restore {deleted}")).to_have_css("pointer-events", "none")
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        save = page.get_by_role("button", name="Save")
        expect(save).to_have_css("pointer-events", "none")
        devtools.send("Animation.setPlaybackRate", {"playbackRate": 1})
        save.click()
        expect(page.get_by_text("Saved.")).to_be_visible()


def test_the_form_for_undoing_a_change_can_be_left_without_a_question(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/", title="Old", tags=["old"])
    change = {"url": TARGET, "title": "New", "tags": ["new"], "enabled": False, "forward_query": "never"}
    with new_page(chromium) as page:
        assert page.request.patch(f"{system.shortener}/api/v1/urls/{code}", data=change, headers=WITH_KEY).ok
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings&restore=2&undo=1&activity=")
        expect(page.get_by_label("Title")).to_have_value("Old")
        page.get_by_role("link", name="Back to Activity").click()  # Playwright would dismiss a question
        expect(page.get_by_role("heading", level=1, name="Activity")).to_be_visible()


def test_adding_a_tag_keeps_a_saved_tag_with_a_japanese_comma(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["春、夏"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        page.get_by_label("Tags", exact=True).press_sequentially("a、b,")
        page.get_by_role("button", name="Save").click()
        expect(page.locator("#saved")).to_be_visible()
        expect(page.locator(".tag-field .tag")).to_have_text(["a", "b", "春、夏"])
        page.goto(f"{pages_of(system)}/ui?like={code}")
        page.get_by_role("button", name="Shorten").last.click()
        expect(page.locator(".created .tag")).to_have_text(["a", "b", "春、夏"])


def test_a_similar_link_keeps_its_expiry_time_when_the_page_is_replaced(chromium: Browser, system: System) -> None:
    code = create_link(system, expires_at="2090-01-15T07:00:30Z")
    with new_page(chromium, timezone_id="UTC") as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?like={code}")
        page.get_by_role("navigation", name="Pages").get_by_role("link", name="Links").click()
        expect(page.get_by_text("The fields are filled in")).to_be_hidden()
        expect(page.get_by_label("Expiry time")).to_have_value("07:00:30")
        page.get_by_role("button", name="Shorten").last.click()
        expect(page.locator(".created")).to_contain_text("until Jan 15, 2090, 07:00")


def test_phones_show_less_common_periods_on_request(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{create_link(system)}")
        year = page.get_by_role("link", name="12 months", exact=True)
        expect(year).to_be_hidden()
        page.get_by_title("Other periods").click()
        year.click()
        expect(page.get_by_title("Other periods")).to_have_text("12 months")


def test_a_link_can_be_shared_if_the_browser_supports_it(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        expect(page.get_by_role("button", name="Copy http")).to_be_visible()
        expect(page.get_by_role("button", name="Share")).to_be_hidden()  # Chromium on Linux cannot share
        page.add_init_script("navigator.share = async ({ url }) => { window.shared = url; }")
        page.reload()
        page.get_by_role("button", name="Share").click()
        assert page.evaluate("window.shared") == page.get_by_role("link", name=code).get_attribute("href")


def test_the_result_of_saving_is_visible_without_scrolling(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        code = shorten(page)
        page.get_by_role("link", name=f"Edit {code}").click()
        expect(page.get_by_label("Target URL")).to_be_focused()
        page.get_by_label("Target URL").fill("no address")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("This is not a URL")).to_be_in_viewport()
        expect(page.get_by_label("Target URL")).to_be_focused()
        page.get_by_label("Target URL").fill("example.com/other")
        page.keyboard.press("Enter")
        expect(page.get_by_text("Saved.")).to_be_in_viewport()
        expect(page.get_by_label("Target URL")).to_have_value("https://example.com/other")
        expect(page.get_by_label("Target URL")).to_be_in_viewport(ratio=1)


@pytest.mark.parametrize(("has_scripts", "look"), [(False, "narrow and dark"), (True, "wide")])
def test_the_actions_of_a_link_are_in_a_menu(chromium: Browser, system: System, has_scripts: bool, look: str) -> None:
    with new_page(chromium, java_script_enabled=has_scripts, **LOOKS[look]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{create_link(system)}")
        expect(page.get_by_role("button", name="Disable")).to_be_hidden()
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Disable").click()
        expect(page.get_by_text("This link is disabled.")).to_be_visible()


def test_the_qr_code_on_the_page_of_a_link_can_be_scanned_and_printed(chromium: Browser, system: System) -> None:
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        code = shorten(page)
        page.get_by_role("link", name="QR code").click()
        picture = page.get_by_role("img", name="QR code")
        assert read_png(picture.screenshot()).text.endswith(f"/{code}?qr")
        with page.expect_download() as download:
            page.get_by_role("link", name="PNG").click()
        assert download.value.suggested_filename == f"{code}.png"
        page.emulate_media(media="print")
        assert read_png(picture.screenshot()).text.endswith(f"/{code}?qr")


def test_a_single_qr_code_is_printed_large(chromium: Browser, system: System) -> None:
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        code = shorten(page)
        page.get_by_role("link", name="QR code").click()
        page.get_by_text("Download in another size or colour").click()
        expect(page.get_by_role("link", name="PNG")).to_be_hidden()  # it would ignore the chosen size
        page.get_by_role("link", name="Print").click()
        page.emulate_media(media="print")
        picture = page.locator("#qr-codes svg")
        assert read_png(picture.screenshot()).text.endswith(f"/{code}?qr")
        assert picture.evaluate("svg => svg.clientWidth") > 10 * 96 / 2.54  # 10 cm


def test_saved_disappears_if_saving_again_fails(chromium: Browser, system: System) -> None:
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{shorten(page)}?tab=settings")
        page.get_by_role("button", name="Save", exact=True).click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        page.context.clear_cookies()
        page.get_by_role("button", name="Save", exact=True).press("Enter")
        expect(page.get_by_text("You are signed out.")).to_be_visible()
        expect(page.get_by_text("Saved.")).to_have_count(0)
