"""The dashboard in a real browser (Chromium): common tasks, error messages and accessibility."""

import os
import pty
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
from playwright.sync_api import Browser, Page, Route, expect

from tests.end_to_end.browser import (
    LOOKS,
    TARGET,
    USER_AGENT,
    check_accessibility,
    click,
    clicks_by_people,
    message_about,
    new_page,
    open_menu,
    pages_of,
    shorten,
    sign_in,
)
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import API_KEY, System
from tests.local_servers.ports import free_port
from tests.web.qr_reader import read_png


def sign_in_with_link(page: Page, system: System) -> None:
    """Sign in with the link that `urlshortener ui` prints."""
    printed = system.analytics_process.ask("ui")
    assert printed.returncode == 0, printed.stderr
    page.goto(pages_of(system) + urlsplit(printed.stdout.strip()).path)
    expect(page.get_by_label("Shorten a link")).to_be_focused()


def invite(system: System, email: str, *options: str) -> str:
    """Return the path of the invitation that `urlshortener invite` prints."""
    printed = system.analytics_process.ask("invite", email, *options)
    assert printed.returncode == 0, printed.stderr
    return urlsplit(printed.stdout.strip()).path


def test_a_user_creates_a_link_and_sees_its_clicks(chromium: Browser, system: System) -> None:
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        sign_in_with_link(page, system)
        code = shorten(page)
        expect(page.get_by_label("New link").get_by_role("button")).to_have_text("Copied")
        assert page.evaluate("navigator.clipboard.readText()").endswith(f"/{code}")
        page.get_by_role("link", name="Clicks and settings").click()
        expect(clicks_by_people(page)).to_have_text("0")
        click(system, code)
        expect(clicks_by_people(page)).to_have_text("1", timeout=20_000)
        page.get_by_role("link", name="Settings", exact=True).click()
        page.get_by_label("Title").fill("My page")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        page.get_by_role("link", name="Back to the list").first.click()
        page.get_by_label("Search").press_sequentially("my pa")
        expect(page.get_by_role("listitem")).to_have_count(1)
        expect(page.get_by_role("listitem")).to_contain_text(code)


def test_a_person_finds_out_where_clicks_come_from(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        code = shorten(page)
        for _ in range(2):
            click(system, code)
        page.get_by_role("link", name="Clicks and settings").click()
        browsers = page.get_by_role("table", name="Browser")
        expect(browsers.get_by_role("row", name="Chrome")).to_contain_text("2", timeout=20_000)
        browsers.get_by_role("link", name="Chrome").click()
        expect(page.get_by_role("link", name="Remove the filter Chrome")).to_be_visible()
        expect(clicks_by_people(page)).to_have_text("2")
        page.get_by_role("link", name="Why is it this number?").click()
        expect(page.get_by_text("Counting is up to date")).to_be_in_viewport()
        expect(clicks_by_people(page)).to_be_in_viewport()
        page.reload()  # the address contains all of this
        expect(page.get_by_role("link", name="Remove the filter Chrome")).to_be_visible()
        page.get_by_text("Download", exact=True).click()
        with page.expect_download() as download:
            page.get_by_role("link", name="Browser", exact=True).click()
        assert "Chrome,2" in download.value.path().read_text(encoding="utf-8")


def test_a_person_finds_the_links_of_a_campaign_and_shares_the_list(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Title, tags, expiry").click()
        page.get_by_label("Tags").fill("Spring sale")
        code = shorten(page)
        shorten(page)
        listed = page.get_by_label("Links", exact=True).get_by_role("listitem")
        page.get_by_role("link", name="spring sale").first.click()
        expect(page.get_by_role("link", name="Remove the filter spring sale")).to_be_visible()
        campaign = listed.count()
        page.get_by_text("Filter and sort").click()
        page.get_by_label("State").select_option("Active")
        expect(page).to_have_url(re.compile("state=active"))
        page.get_by_label("Order").select_option("Last changed")
        page.get_by_label("Search").press_sequentially("ex")
        expect(page).to_have_url(re.compile("q=ex&"))
        expect(page.locator("#announcement")).to_contain_text(f"{campaign} link")
        expect(listed).to_have_count(campaign)
        page.get_by_label("Search").press_sequentially("ample")
        expect(page).to_have_url(re.compile(r"/ui\?q=example&tag=spring\+sale&state=active&sort=changed$"))
        listed.get_by_role("link", name=code, exact=True).click(
            delay=500
        )  # leaving the search box must not replace the list
        expect(page.get_by_role("link", name="Settings")).to_be_visible()
        page.go_back()
        expect(page.get_by_label("Order")).to_have_value("changed")
        expect(listed.filter(has_text=code)).to_have_count(1)
        page.get_by_role("link", name="Remove the filter Tag: spring sale").click()
        expect(page).to_have_url(re.compile(r"/ui\?q=example&state=active&sort=changed$"))


def test_a_person_creates_links_from_a_spreadsheet_and_prints_qr_codes(chromium: Browser, system: System) -> None:
    cells = "url\ttitle\ttags\n" + "".join(f"example.com/{n}\tFlyer {n}\tflyers\n" for n in range(40))
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill(cells.replace("example.com/7", "no address"))
        page.get_by_role("button", name="Preview the import").click()
        expect(page.get_by_text("This is not a URL")).to_be_in_viewport()
        page.get_by_label("Target URL, row 9").fill("example.com/7")
        expect(page.locator("#errors")).to_be_hidden()
        page.get_by_role("button", name="Create 40 links").click()
        expect(page.get_by_role("heading", name="40 links created")).to_be_focused()
        page.get_by_role("link", name="Print QR codes").click()
        expect(page.get_by_role("img", name="QR code of")).to_have_count(40)
        picture = page.get_by_role("img", name="QR code of").first
        assert f"QR code of {read_png(picture.screenshot()).text}" == f"{picture.get_attribute('aria-label')}?qr"


def test_an_edit_of_an_import_removes_the_numbers_of_valid_and_invalid_rows(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill("url\nexample.com/valid\nno address\nnor this")
        page.get_by_role("button", name="Preview the import").click()
        expect(page.get_by_role("button", name="Skip rows with errors and create 1 link")).to_be_visible()
        page.get_by_label("Target URL, row 3").fill("example.com/corrected")
        expect(page.get_by_role("button", name="Skip rows with errors and create the others")).to_be_visible()
        expect(page.locator("#errors")).to_contain_text("Errors from the last check: row 3, row 4")
        expect(page.locator("#error-count")).to_have_text("Your changes have not been checked yet.")


def test_an_import_is_finished_without_a_row_and_its_links_line_up(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill("url,code\nno address,line-a\nnor this,line-b\nexample.com/c,line-c")
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_label("Target URL, row 2").fill("example.com/a")
        page.get_by_role("button", name="Skip rows with errors and create the others").click()
        expect(page.get_by_text("paste them starting at row 2")).to_be_visible()
        check_accessibility(page)
        copied = page.get_by_role("button", name="Copy all short links").get_attribute("data-copy") or ""
        assert [line.rpartition("/")[2] for line in copied.split("\n")] == ["line-a", "", "line-c"]


def test_a_button_in_an_import_enters_the_suggested_code(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill("url,code\nexample.com,Summer party")
        page.get_by_role("button", name="Preview the import").click()
        use = page.get_by_role("button", name="Use /summer-party")
        expect(use).to_be_visible()
        check_accessibility(page)
        use.click()
        expect(use).to_be_hidden()
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name="1 link created")).to_be_visible()
        expect(page.get_by_role("link", name="summer-party")).to_be_visible()


def test_a_file_is_dropped_and_its_unknown_column_is_used(chromium: Browser, system: System) -> None:
    with_file = """() => {
        const transfer = new DataTransfer();
        transfer.items.add(new File(["url,Store\\nexample.com,Bonn"], "links.csv"));
        return transfer;
    }"""
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").dispatch_event("drop", {"dataTransfer": page.evaluate_handle(with_file)})
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_label("Store").select_option(label="Title")
        check_accessibility(page)
        expect(page.get_by_role("progressbar")).to_be_hidden()
        page.get_by_role("button", name="Create 1 link").click()
        expect(page.get_by_role("listitem")).to_contain_text("Bonn")


def test_the_live_page_shows_no_old_states_while_it_cannot_be_updated(chromium: Browser, system: System) -> None:
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/live")
        state = page.locator(".system").first
        page.route("**/ui/live", lambda route: route.fulfill(status=503))
        expect(state).to_have_text(re.compile(r"\w+ unknown"))
        expect(page.get_by_text("Counting is up to date")).to_be_hidden()
        page.unroute("**/ui/live")
        expect(state).to_contain_text("ok")


def test_the_technical_details_open_when_a_problem_begins_and_stay_as_the_reader_leaves_them(
    chromium: Browser, system: System
) -> None:
    has_problem = False

    def respond(route: Route) -> None:
        html = route.fetch().text()
        route.fulfill(
            body=html.replace('id="technical-details"', 'id="technical-details" open data-problem')
            if has_problem
            else html
        )

    def is_open_after_updates() -> bool:
        for _ in range(2):
            page.evaluate("new Promise(done => addEventListener('htmx:afterSettle', () => done(), {once: true}))")
        return page.get_by_text("Waiting to be counted").is_visible()

    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/live")
        page.route("**/ui/live", respond)
        assert not is_open_after_updates()
        for has_problem in (True, False, True):
            assert is_open_after_updates(), has_problem
        check_accessibility(page)
        page.get_by_text("Technical details").press("Enter")
        assert not is_open_after_updates()
        expect(page.get_by_text("Technical details")).to_be_focused()
        page.unroute_all(behavior="ignoreErrors")


def test_a_button_updates_titles_from_a_table_but_enter_does_not(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        code = shorten(page)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill(f"url,code,title\n{TARGET},{code},Spring\nhttps://example.com/new,,")
        page.locator("form:has(#table) button").first.click()
        title = page.get_by_label("Title, row").first
        title.fill("Summer ")
        page.keyboard.press("Enter")
        expect(title).to_have_attribute("value", "Summer")  # in the new preview
        page.get_by_role("button", name="Update 1 title").click()
        expect(page.get_by_role("main").get_by_text("1 title was updated.")).to_be_visible()
        page.get_by_role("button", name="Create 1 link").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("1 link created")
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        expect(page.get_by_role("heading", level=1)).to_have_text("Summer")


def test_choosing_a_column_updates_the_preview_of_an_import(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill("url,Remark of the owner\nhttps://example.com/,For spring")
        page.locator("form:has(#table) button").first.click()
        column = page.get_by_label("Remark of the owner")
        expect(column).to_be_enabled()
        disabled: list[bool] = []

        def check_while_sending(route: Route) -> None:
            disabled.extend(each.is_disabled() for each in (column, page.get_by_role("button", name="Create 1 link")))
            route.continue_()

        page.route("**/ui/import", check_while_sending, times=1)
        column.select_option("note")
        expect(page.get_by_label("Note, row")).to_have_value("For spring")
        assert disabled == [True, True]  # a choice during the request would be lost


def test_the_live_page_can_be_paused(chromium: Browser, system: System) -> None:
    is_sent = "page => htmx.trigger(page, 'htmx:beforeRequest', {target: page})"
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/live")
        for is_checked in (False, True):
            page.get_by_label("Update automatically").set_checked(is_checked)
            assert page.evaluate(f"({is_sent})(document.getElementById('live'))") is is_checked


def test_a_person_changes_many_links_and_undoes_a_deletion(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        for _ in range(2):
            shorten(page)
            page.goto(f"{pages_of(system)}/ui")
        for number in range(2):
            page.get_by_role("listitem").get_by_role("checkbox").nth(number).check()
        page.get_by_role("form", name="Change the selected links").get_by_label("Tag").fill("many changes")
        page.get_by_role("button", name="Add tag").click()
        expect(message_about(page, "Added the tag “.+” to", links=2)).to_be_visible()
        page.get_by_role("link", name="many changes").first.click()
        listed = page.get_by_label("Links", exact=True).get_by_role("listitem")
        expect(listed).to_have_count(2)
        listed.first.get_by_role("checkbox").check()
        page.get_by_label("Select all links on this page").check()
        page.get_by_role("button", name="Delete", exact=True).click()
        page.get_by_role("button", name="Undo").click()
        expect(message_about(page, "Restored", links=2)).to_be_visible()
        expect(listed).to_have_count(2)


def test_the_focus_moves_to_the_heading_of_a_new_page_or_to_a_new_key(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        open_menu(page, "Administration").get_by_role("link", name="API keys").press("Enter")
        expect(page.get_by_role("heading", name="API keys")).to_be_focused()
        page.get_by_label("Who uses the key?").fill("Screen reader")
        page.keyboard.press("Enter")
        expect(page.get_by_text("Copy the key now.")).to_be_focused()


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


def test_everything_works_without_javascript(chromium: Browser, system: System) -> None:
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        code = shorten(page)
        page.get_by_role("link", name="Clicks and settings").click()
        page.get_by_role("link", name="Settings", exact=True).click()
        page.get_by_label("Enabled").uncheck()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_role("heading", level=1)).to_contain_text("disabled")
        page.get_by_role("link", name="Back to the list").first.click()
        page.get_by_label("Search").fill(code)
        page.get_by_text("Filter and sort").click()
        page.get_by_label("State").select_option("Disabled")
        page.get_by_role("button", name="Show").click()
        expect(page.get_by_role("listitem")).to_have_count(1)
        page.get_by_role("listitem").get_by_role("link").first.click()
        page.get_by_role("link", name="Settings", exact=True).click()
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Delete", exact=True).click()
        expect(page.get_by_role("link", name=code)).to_have_count(0)
        open_menu(page, "Account").get_by_role("button", name="Sign out").click()
        expect(page.get_by_role("heading", name="Sign in")).to_be_visible()


def test_on_a_phone_the_navigation_has_one_row_and_a_menu_without_javascript(chromium: Browser, system: System) -> None:
    with new_page(chromium, java_script_enabled=False, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        header = page.get_by_role("banner").bounding_box()
        assert header is not None and header["height"] < 60
        expect(page.get_by_role("link", name="People")).to_be_hidden()
        page.get_by_role("button", name="Menu").focus()
        for key in ("Enter", "Tab", "Tab", "Tab", "Enter"):
            page.keyboard.press(key)
        expect(page.get_by_role("heading", name="People")).to_be_visible()


@pytest.mark.parametrize(("has_scripts", "look"), [(False, "narrow and dark"), (True, "wide")])
def test_the_actions_of_a_link_are_in_a_menu(chromium: Browser, system: System, has_scripts: bool, look: str) -> None:
    with new_page(chromium, java_script_enabled=has_scripts, **LOOKS[look]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{create_link(system)}")
        expect(page.get_by_role("button", name="Disable")).to_be_hidden()
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Disable").click()
        expect(page.get_by_text("This link is disabled.")).to_be_visible()


def test_an_admin_undoes_what_a_stolen_key_has_done(chromium: Browser, system: System) -> None:
    codes = [create_link(system) for _ in range(120)]  # more than one step
    response = httpx.post(
        f"{system.shortener}/api/v1/keys", json={"name": "Stolen", "role": "editor"}, headers={"X-Api-Key": API_KEY}
    )
    changes, key = {"codes": codes, "change": {"delete": True}}, {"X-Api-Key": response.json()["key"]}
    httpx.post(f"{system.shortener}/api/v1/urls/changes", json=changes, headers=key).raise_for_status()
    with new_page(chromium) as page:
        sign_in(page, system)
        open_menu(page, "Administration").get_by_role("link", name="Activity").click()
        page.get_by_label("Person, API key or link").fill("Stolen")
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name="Activity of key Stolen")).to_be_visible()
        page.get_by_text("Undo", exact=True).first.click()
        check_accessibility(page)
        page.get_by_role("link", name="Undo these and all their later").click()
        for since, text in (
            ("2999-01-01T00:00", "There is nothing to undo"),
            ("2020-01-01T00:00", "This will be undone"),
        ):
            page.get_by_label("Undo their changes since").fill(since)
            expect(page.get_by_text(text).first).to_be_visible()
        check_accessibility(page)
        page.get_by_role("button", name="Undo their changes since Jan 1, 2020").click()
        expect(page.get_by_text("Undid the changes to 120 links.")).to_be_visible(timeout=30_000)
        check_accessibility(page)
    with httpx.Client(base_url=system.shortener, headers={"X-Api-Key": API_KEY}) as client:
        assert {client.get(f"/api/v1/urls/{code}").status_code for code in codes} == {200}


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


def test_the_form_keeps_its_input_after_an_invalid_url(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        box = page.get_by_label("Shorten a link")
        box.fill("no address")
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_be_visible()
        expect(box).to_have_value("no address")


def test_an_outage_shows_an_error_and_keeps_the_page(chromium: Browser, system: System) -> None:
    outcomes: list[Callable[[Route], None]] = [
        Route.abort,
        lambda route: route.fulfill(status=503, json={"detail": "The database does not answer."}),
        Route.continue_,
    ]
    with new_page(chromium, has_errors=True) as page:
        # Set up before the page loads, because a later change may not apply to the next request.
        page.route("**/ui", lambda route: outcomes.pop(0)(route) if route.request.post_data else route.continue_())
        sign_in(page, system)
        page.get_by_label("Shorten a link").fill(TARGET)
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_have_text("The service cannot be reached. Try again.")
        expect(page.get_by_label("Shorten a link")).to_have_value(TARGET)
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_have_text("The database does not answer.")
        page.keyboard.press("Enter")
        expect(page.get_by_label("New link")).to_be_visible()


def test_the_warnings_about_health_can_be_copied_with_their_advice(chromium: Browser, system: System) -> None:
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/health")
        page.get_by_role("button", name="Copy problems").click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        heading, *paragraphs = page.evaluate("navigator.clipboard.readText()").split("\n\n")
        assert heading == f"url-shortener ({pages_of(system).removeprefix('http://')})"
        assert len(paragraphs) == page.locator(":is(.problems, .notes) dt").count()
        assert any(re.match("PUBLIC_URL.*\nBefore you share links", paragraph) for paragraph in paragraphs), paragraphs


def test_an_invited_admin_invites_a_colleague(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page, new_page(chromium) as other:
        page.goto(pages_of(system) + invite(system, "ana@example.org", "--role", "admin"))
        expect(page.get_by_label("New password")).to_be_focused()
        page.get_by_label("New password").fill("correct horse")
        page.get_by_role("button", name="Save and sign in").click()
        open_menu(page, "Administration").get_by_role("link", name="People").click()
        page.get_by_label("E-mail address").fill("ben@example.org")
        page.get_by_label("Role", exact=True).select_option("viewer")
        page.get_by_role("button", name="Invite", exact=True).click()
        other.goto(page.get_by_role("region", name="Invitation").locator("code.short").inner_text())
        other.get_by_label("New password").fill("battery staple")
        other.get_by_label("Show password").check()
        expect(other.get_by_label("New password")).to_have_attribute("type", "text")
        other.get_by_label("Show password").uncheck()
        expect(other.get_by_label("New password")).to_have_attribute("type", "password")
        other.get_by_role("button", name="Save and sign in").click()
        expect(other.get_by_role("heading", name="Links")).to_be_visible()
        expect(other.get_by_label("Shorten a link")).to_be_hidden()

        open_menu(other, "ben@example.org").get_by_role("link", name="Password and sessions").click()
        other.get_by_label("Current password").fill("battery staple")
        other.get_by_label("Show password").check()
        expect(other.get_by_label("New password")).to_have_attribute("type", "text")
        other.get_by_label("New password").fill("a better password")
        check_accessibility(other)
        other.keyboard.press("Enter")
        expect(other.get_by_text("Your password has been changed")).to_be_visible()

        open_menu(other, "ben@example.org").get_by_role("button", name="Sign out").click()
        other.get_by_label("E-mail address").fill("ben@example.org")
        other.get_by_label("Password").fill("a better password")
        other.keyboard.press("Enter")
        expect(other.get_by_role("heading", name="Links")).to_be_visible()
        expect(page.get_by_label("Save the role of ben@example.org")).to_be_hidden()
        page.get_by_role("combobox", name="Role of ben@example.org").select_option("editor")
        page.get_by_label("Save the role of ben@example.org").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        expect(page.get_by_role("region", name="Invitation")).to_contain_text("Send this link to ben@example.org")
        expect(page.get_by_text("gets the role Viewer")).to_be_hidden()
        page.get_by_role("button", name="More actions: ben@example.org").click()
        page.get_by_role("button", name="Remove ben@example.org").click()
        expect(page.get_by_role("heading", name="Remove ben@example.org?")).to_be_visible()
        check_accessibility(page)
        page.get_by_role("button", name="Remove").click()
        expect(page.get_by_text("ben@example.org has been removed.")).to_be_visible()
        expect(page.get_by_text("ben@example.org")).to_have_count(1)
        other.reload()
        expect(other.get_by_role("heading", name="Sign in")).to_be_visible()


@pytest.mark.parametrize("look", LOOKS)
def test_every_page_is_accessible_and_fits_the_width_of_the_window(
    chromium: Browser, system: System, look: str
) -> None:
    if system.shortener_process is not system.analytics_process:
        pytest.skip("already tested with both services in one process")
    with new_page(chromium, **LOOKS[look]) as page:
        page.goto(f"{pages_of(system)}/ui/sign-in")
        check_accessibility(page)
        sign_in(page, system)
        check_accessibility(page)
        page.get_by_label("Shorten a link").fill(TARGET)
        page.get_by_text("Title, tags, expiry").click()
        page.get_by_label("Tags").fill("a tag, " + "a-long-tag-" * 5)
        code = shorten(page)
        click(system, code)
        check_accessibility(page)
        for query in ("q=nothing-has-this", "q=no", "tag=a+tag&sort=clicks"):
            page.goto(f"{pages_of(system)}/ui?{query}")
            check_accessibility(page)
        view = "period=30d&why=1&browser=Chrome"
        invite(system, "a-long-name-of-a-person@subdomain.example.org")
        people_pages = (
            "/ui/people",
            "/ui/keys",
            "/ui/account",
            "/ui/activity?name=admin",
            "/ui/activity/undo?name=admin&since=2020-01-01",
        )
        for path in (
            f"/ui/links/{code}",
            f"/ui/links/{code}?period=12m",
            f"/ui/links/{code}?{view}",
            f"/ui/links/{code}?tab=settings&saved=1",
            *people_pages,
            "/ui/live",
            "/ui/tags?start=a",
        ):
            page.goto(pages_of(system) + path)
            for summary in page.locator(".settings summary").all():
                summary.click()
            check_accessibility(page)
        page.goto(f"{system.analytics}/docs")  # the same elements as on the larger page of the shortener
        page.locator("summary").first.click()
        check_accessibility(page)


@pytest.mark.parametrize("system", ["all in one"], indirect=True)
@pytest.mark.parametrize("look", LOOKS)
def test_error_pages_and_previews_are_accessible(chromium: Browser, system: System, look: str) -> None:
    with new_page(chromium, has_errors=True, **LOOKS[look]) as page:
        sign_in(page, system)
        for path in (f"/{shorten(page)}+", "/unknown", "/ui/links/unknown"):
            page.goto(system.shortener + path)
            check_accessibility(page)


def test_a_new_user_sees_the_first_click_within_a_minute(chromium: Browser, tmp_path: Path) -> None:
    """A new user runs `urlshortener run`, opens the printed link, shortens a URL and follows it, within a minute."""
    names = ("SHORTENER_PORT", "ANALYTICS_PORT", "SHORTENER_OPS_PORT", "ANALYTICS_OPS_PORT")
    environment = {**os.environ, "DATA_DIR": str(tmp_path), **{name: str(free_port()) for name in names}}
    terminal, its_end = pty.openpty()
    command = [sys.executable, "-m", "urlshortener", "run"]
    with subprocess.Popen(command, env=environment, stdout=its_end, stderr=subprocess.DEVNULL) as process:
        try:
            with os.fdopen(terminal, "rb", buffering=0) as output:
                printed = b""
                while not (link := re.search(rb"Open +(http\S+/ui/sign-in/\S+)", printed)):
                    printed += output.read(4096)
                started_at = time.monotonic()
                with new_page(chromium) as page:
                    page.goto(link[1].decode())
                    shorten(page)
                    short_url = page.get_by_label("New link").get_by_role("link").first.get_attribute("href")
                    assert short_url is not None
                    subprocess.run(["curl", "--silent", "--user-agent", USER_AGENT, short_url], check=True, timeout=10)
                    page.get_by_role("link", name="Clicks and settings").click()
                    expect(clicks_by_people(page)).to_have_text("1", timeout=30_000)
                assert time.monotonic() - started_at < 60
        finally:
            process.terminate()


def test_the_printed_command_for_a_sign_in_link_works_in_another_shell(tmp_path: Path) -> None:
    names = ("SHORTENER_PORT", "ANALYTICS_PORT", "SHORTENER_OPS_PORT", "ANALYTICS_OPS_PORT")
    environment = {**os.environ, "DATA_DIR": str(tmp_path / "my data"), **{name: str(free_port()) for name in names}}
    command = [sys.executable, "-m", "urlshortener", "run"]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            printed = next(line for line in process.stdout or () if "run: " in line).partition("run: ")[2]
            link = subprocess.check_output(["sh", "-c", printed], text=True, timeout=30)
        finally:
            process.terminate()
    assert link.startswith(f"http://127.0.0.1:{environment['SHORTENER_PORT']}/ui/sign-in/")


def test_the_url_of_an_import_stays_readable_beside_all_utm_columns(chromium: Browser, system: System) -> None:
    cells = "url,utm_source,utm_medium,utm_campaign,utm_term,utm_content\nexample.com,a,b,c,d,e"
    with new_page(chromium, viewport={"width": 1000, "height": 800}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.get_by_role("button", name="Deutsch").click()  # its headings are the longest
        expect(page.locator("html")).to_have_attribute("lang", "de")
        page.locator("#table").fill(cells)
        page.locator("form:has(#table) button").click()
        expect(page.locator("[name=utm_content]")).to_be_in_viewport(ratio=1)
        assert page.locator("[name=url]").evaluate("(field) => field.offsetWidth") > 180


def test_buttons_and_fields_have_two_heights(chromium: Browser, system: System) -> None:
    controls = "main :is(.button, button:not(.icon, .tag, .periods *), select, [type=search], [type=email], .row input)"
    names_by_height = {}
    with new_page(chromium) as page:
        sign_in(page, system)
        link = f"/links/{shorten(page)}"
        for path in ("", link, f"{link}?tab=qr", "/clicks", "/people", "/keys", "/account", "/activity", "/import"):
            page.goto(f"{pages_of(system)}/ui{path}")
            for control in page.locator(controls).filter(visible=True).all():
                names_by_height[control.evaluate("element => element.offsetHeight")] = (path, control.text_content())
    assert names_by_height.keys() == {32, 42}, names_by_height
