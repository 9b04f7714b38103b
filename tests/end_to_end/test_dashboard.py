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
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System
from tests.local_servers.ports import free_port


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
        expect(page.get_by_role("link", name="Remove the filter Browser: Chrome")).to_be_visible()
        expect(clicks_by_people(page)).to_have_text("2")
        page.get_by_role("link", name="Why is it this number?").click()
        expect(page.get_by_text("Counting is up to date")).to_be_in_viewport()
        expect(clicks_by_people(page)).to_be_in_viewport()
        page.reload()  # the address contains all of this
        expect(page.get_by_role("link", name="Remove the filter Browser: Chrome")).to_be_visible()
        page.get_by_text("Download", exact=True).click()
        with page.expect_download() as download:
            page.get_by_role("link", name="Browser", exact=True).click()
        assert "Chrome,2" in download.value.path().read_text(encoding="utf-8")


def test_a_person_finds_the_links_of_a_campaign_and_shares_the_list(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Title, tags, dates").click()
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
        expect(page.get_by_text("It cannot be shown again.")).to_be_focused()


def test_a_new_key_remains_visible_until_it_is_revoked(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/keys")
        page.get_by_label("Who uses the key?").fill("Billing")
        page.keyboard.press("Enter")
        page.get_by_role("button", name="More actions: Billing").click()
        page.get_by_role("link", name="Replace Billing").click()
        expect(page.get_by_label("Who uses the key?")).to_have_value("Billing (2)")
        page.get_by_role("button", name="Create key").click()
        secret = page.get_by_text(page.locator("#new-key code.short").inner_text(), exact=True)
        page.get_by_role("button", name="Revoke the old key").click()
        expect(page.get_by_role("heading", name="Revoke the key")).to_be_focused()
        expect(secret).to_be_hidden()
        page.get_by_role("link", name="Cancel").click()
        expect(secret).to_be_visible()
        expect(page.get_by_role("link", name="API documentation")).to_have_attribute("target", "_blank")
        page.get_by_role("button", name="Revoke the old key").click()
        page.get_by_role("button", name="Revoke", exact=True).click()
        expect(page.get_by_text("The key “Billing” has been revoked.")).to_be_visible()
        expect(secret).to_be_visible()
        expect(page.get_by_role("button", name="Revoke the old key")).to_have_count(0)
        page.get_by_label("Who uses the key?").fill("Billing")
        page.keyboard.press("Enter")
        expect(page.get_by_text("This name is already used")).to_be_visible()
        expect(secret).to_be_visible()
        page.get_by_role("button", name="More actions: Billing (2)").click()
        page.get_by_role("button", name="Revoke Billing (2)").click()
        page.get_by_role("button", name="Revoke", exact=True).click()
        expect(page.get_by_text("The key “Billing (2)” has been revoked.")).to_be_visible()
        expect(secret).to_have_count(0)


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
@ONLY_ALL_IN_ONE
def test_every_page_is_accessible_and_fits_the_width_of_the_window(
    chromium: Browser, system: System, look: str
) -> None:
    with new_page(chromium, **LOOKS[look]) as page:
        page.goto(f"{pages_of(system)}/ui/sign-in")
        check_accessibility(page)
        sign_in(page, system)
        check_accessibility(page)
        page.get_by_label("Shorten a link").fill(TARGET)
        page.get_by_text("Title, tags, dates").click()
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


@ONLY_ALL_IN_ONE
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
