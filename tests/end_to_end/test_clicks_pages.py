"""The clicks of links, tags and all links, and the page "Health", in a real browser."""

import time
from zipfile import ZipFile

import httpx
import pytest
from axe_playwright_python.sync_playwright import Axe  # type: ignore[import-untyped]
from playwright.sync_api import Browser, Dialog, Page, expect

from tests.end_to_end.browser import (
    LOOKS,
    click,
    clicks_by_people,
    new_page,
    open_all_details,
    open_menu,
    pages_of,
    sign_in,
)
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import WITH_KEY, System


def open_clicks(page: Page, system: System, path: str, clicks: int) -> None:
    """Open a page, and wait until it shows this number of clicks."""
    end = time.monotonic() + 20
    page.goto(pages_of(system) + path)
    while clicks_by_people(page).all_inner_texts() != [str(clicks)]:
        assert time.monotonic() < end
        page.wait_for_timeout(200)
        page.reload()


@pytest.mark.parametrize("has_scripts", [True, False])
def test_phones_show_minor_figures_and_tools_on_request(chromium: Browser, system: System, has_scripts: bool) -> None:
    code = create_link(system)
    with new_page(chromium, java_script_enabled=has_scripts, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        click(system, code)
        open_clicks(page, system, f"/ui/links/{code}", 1)
        folded = [page.get_by_text(text) for text in ("Bots (not included)", "Data table", "Compare links")]
        for each in folded:
            expect(each).to_be_hidden()
        page.get_by_text("Export & share").click()
        for each in folded:
            expect(each).to_be_visible()


def test_numbers_move_without_disturbing_the_reader(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        click(system, code)
        open_clicks(page, system, f"/ui/links/{code}", 1)
        page.get_by_text("Data table").click()
        page.get_by_title("Other periods").click()
        first_day = page.locator(".dates input").first
        first_day.fill("2026-01-02")
        click(system, code)
        expect(clicks_by_people(page)).to_have_text("2", timeout=20_000)
        expect(page.get_by_role("columnheader", name="Hour")).to_be_visible()
        expect(first_day).to_have_value("2026-01-02")
        expect(first_day).to_be_focused()
        page.get_by_label("Update automatically").uncheck()
        click(system, code)
        page.wait_for_timeout(7_000)  # longer than the time between two refreshes
        expect(clicks_by_people(page)).to_have_text("2")
        page.get_by_label("Update automatically").check()
        expect(clicks_by_people(page)).to_have_text("3", timeout=20_000)


def test_the_tabs_of_a_link_keep_the_period_and_ask_about_unsaved_settings(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?period=7d")
        tabs = page.get_by_role("navigation", name="Link")
        tabs.get_by_text("Settings").click()
        page.get_by_label("Title").fill("Not saved yet")
        page.once("dialog", lambda question: question.dismiss())
        with page.expect_event("dialog"):
            tabs.get_by_text("History").click()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Not saved yet")
        tabs.get_by_text("Clicks").click()
        expect(page.get_by_role("link", name="7 days")).to_have_attribute("aria-current", "true")
        expect(tabs.get_by_text("Clicks")).to_be_focused()


@pytest.mark.parametrize(
    ("address", "target"),
    [
        ("https://example.com/new", "https://example.com/new?utm_source=poster&utm_medium=print"),
        ("https://example.com/new?utm_campaign=fair", "https://example.com/new?utm_campaign=fair&utm_medium=print"),
    ],
)
def test_the_settings_show_the_target_that_will_be_saved(
    chromium: Browser, system: System, address: str, target: str
) -> None:
    code = create_link(system, "https://example.com/old?utm_source=poster")
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        expect(page.get_by_label("Campaign source")).to_have_value("poster")
        page.get_by_label("Target URL").fill(address)
        page.get_by_label("Campaign medium").fill("print")
        expect(page.get_by_text("The short link will lead to")).to_have_text(f"The short link will lead to {target}")
        page.get_by_role("button", name="Save").click()
        expect(page.locator(".link-header .utm")).to_contain_text("print")
    assert httpx.get(f"{system.shortener}/{code}", timeout=5).headers["Location"] == target


def test_the_browser_asks_before_unsaved_input_is_discarded(chromium: Browser, system: System) -> None:
    code = create_link(system, note="Two\r\nlines")
    questions: list[str] = []

    def stay(dialog: Dialog) -> None:
        questions.append(dialog.type)
        dialog.dismiss()

    with new_page(chromium) as page:
        sign_in(page, system)
        page.on("dialog", stay)
        for path, field in ((f"/ui/links/{code}?tab=settings", "#title"), ("/ui/import", "#table")):
            page.goto(pages_of(system) + path)
            page.locator(field).click()
            page.keyboard.type("typed")
            open_menu(page, "Account")
            buttons = [page.get_by_role("button", name=name) for name in ("Sign out", "Deutsch")]
            for way_out in (*buttons, page.get_by_role("link", name="Links", exact=True)):
                with page.expect_event("dialog"):
                    way_out.click(no_wait_after=True)
                expect(page.locator(field)).to_have_value("typed")
                expect(page).to_have_url(pages_of(system) + path)
            page.locator(field).clear()
        page.reload()
    assert questions == ["beforeunload", "beforeunload", "confirm"] * 2


@pytest.mark.parametrize("has_script", [True, False])
def test_a_form_can_be_sent_again_after_signing_in(chromium: Browser, system: System, has_script: bool) -> None:
    code = create_link(system)
    with new_page(chromium, has_errors=True, java_script_enabled=has_script) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        page.get_by_label("Title").fill("Typed before")
        page.context.clear_cookies()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Sign in again in another tab")).to_be_visible()
        sign_in(page.context.new_page(), system)
        if has_script:
            page.get_by_role("button", name="Save").click()
        else:
            page.reload()
        expect(page.get_by_role("heading", level=1)).to_have_text("Typed before")


def test_a_page_says_that_its_numbers_stop_until_the_reader_signs_in_again(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium, has_errors=True) as page:
        page.clock.install()
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        page.context.clear_cookies()
        page.clock.run_for(5_000)
        expect(page.get_by_role("alert")).to_contain_text("You are signed out.")
        sign_in(page.context.new_page(), system)
        page.clock.run_for(5_000)
        expect(page.locator("#complaint")).to_be_empty()


@pytest.mark.parametrize("tag", [".", ".."])
def test_a_tag_that_looks_like_a_relative_path_has_a_page(chromium: Browser, system: System, tag: str) -> None:
    create_link(system, tags=[tag])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag={tag}")
        page.get_by_role("link", name="Show clicks").click()
        expect(page.get_by_role("heading", level=1)).to_have_text(f"Tag “{tag}”")


def test_numbers_stay_while_a_screen_reader_is_in_them(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        page.get_by_text("Clicks by people", exact=True).click()
        assert page.evaluate("mayRefresh()")
        clicks_by_people(page).evaluate("element => getSelection().collapse(element.firstChild)")  # as Orca does
        assert not page.evaluate("mayRefresh()")


def test_the_graph_shows_the_numbers_under_the_pointer(chromium: Browser, system: System) -> None:
    code = create_link(system)
    click(system, code)
    with new_page(chromium) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}?period=7d", 1)
        box = page.locator(".graph svg").bounding_box()
        assert box is not None
        page.mouse.move(box["x"] + box["width"] - 5, box["y"] + 20)
        expect(page.locator(".reading")).to_contain_text("Clicks: 1")
        page.mouse.move(box["x"] + 5, box["y"] + 20)
        expect(page.locator(".reading")).to_contain_text("Clicks: 0")
        page.mouse.move(0, 0)
        expect(page.locator(".reading")).to_be_hidden()


def test_the_buttons_below_the_graph_stay_on_one_line_beside_a_long_legend(chromium: Browser, system: System) -> None:
    code = create_link(system)
    click(system, code)
    with new_page(chromium, viewport={"width": 1000, "height": 800}) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}?period=7d", 1)
        measure = """(length) => {
            document.querySelector("figcaption").textContent = "word ".repeat(length);
            return [...document.querySelectorAll(".tools summary")].map((each) => each.getBoundingClientRect().top);
        }"""
        for length in range(0, 40, 2):
            tops = page.evaluate(measure, length)
            assert len(tops) == 3 and max(tops) - min(tops) < 2, length


@pytest.mark.parametrize(
    "path", ["blog/categories/customers/2026/november/customer-story", "customer-story-of-the-year-number-1"]
)
def test_a_ranking_on_a_phone_shows_the_host_and_the_end_of_a_target(
    chromium: Browser, system: System, path: str
) -> None:
    address, tag = f"example.com/{path}", f"ranked-{path[:4]}"
    code = create_link(system, f"https://{address}", tags=[tag])
    click(system, code)
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/tags/{tag}", 1)
        target = page.locator(".ranking a + .hint")
        expect(target).to_have_text(address)
        fits = "(each) => each.scrollWidth <= each.clientWidth && each.scrollHeight <= each.clientHeight"
        assert target.evaluate(fits), "it is cut off"


def test_a_deleted_link_with_a_long_code_fits_a_ranking_on_a_phone(chromium: Browser, system: System) -> None:
    code = create_link(system, code="deleted" + "x" * 57)
    for _ in range(30):  # more than the other links of this module, so that it is among the first ten
        click(system, code)
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}", 30)
        httpx.delete(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY, timeout=10).raise_for_status()
        page.goto(f"{pages_of(system)}/ui/clicks")
        name = page.get_by_role("rowheader", name=f"{code} (deleted)")
        assert name.evaluate("(element) => element.scrollWidth <= element.clientWidth")


def test_an_update_does_not_scroll_the_page(chromium: Browser, system: System) -> None:
    code = create_link(system)
    click(system, code)
    with new_page(chromium, viewport={"width": 1280, "height": 600}) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}?period=7d", 1)
        page.get_by_text("Share view").click()
        page.evaluate("scrollTo(0, 450)")  # the top of the clicks is now above the window
        click(system, code)
        expect(page.locator(".figures .main dd")).to_have_text("2", timeout=30_000)
        page.evaluate("new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))")
        assert page.evaluate("scrollY") == 450


def test_sharing_and_downloads_are_not_open_together(chromium: Browser, system: System) -> None:
    code = create_link(system)
    click(system, code)
    with new_page(chromium) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}?period=7d", 1)
        for panel in ("Share view", "Download"):
            page.get_by_text(panel, exact=True).click()
            expect(page.locator(".tools [open] > summary")).to_have_text([panel])


def test_the_link_to_a_view_can_be_copied(chromium: Browser, system: System) -> None:
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Clicks", exact=True).click()
        page.get_by_role("link", name="7 days").click()
        page.wait_for_url("**/ui/clicks?period=7d")
        page.get_by_text("Share view").click()
        page.get_by_role("button", name="Copy the link to this view").click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        assert page.evaluate("navigator.clipboard.readText()") == page.url
        dates = page.locator(".period").inner_text()
        fixed = page.locator("[data-path]")
        fixed.click()
        expect(fixed).to_have_text("Copied")
        page.goto(page.evaluate("navigator.clipboard.readText()"))
        assert "from=" in page.url and page.locator(".period").inner_text() == dates


def test_the_list_of_tags_shows_the_first_clicks_of_a_tag_at_once(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["just launched"])
    with new_page(chromium) as page:
        sign_in(page, system)
        click(system, code)
        open_clicks(page, system, f"/ui/links/{code}", 1)
        page.goto(f"{pages_of(system)}/ui/tags?start=just")
        expect(page.get_by_role("row").filter(has_text="just launched").locator("data")).to_have_text("1")


def test_a_person_follows_a_campaign_without_javascript(chromium: Browser, system: System) -> None:
    code = create_link(system, title="Poster", tags=["town fair"])
    click(system, code)
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        page.get_by_role("link", name="town fair").first.click()
        page.get_by_role("link", name="Show clicks").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Tag “town fair”")
        open_clicks(page, system, "/ui/tags/town%20fair?period=today", 1)
        page.get_by_role("table", name="Most clicked links").get_by_role("link", name=f"/{code}").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Poster")


def test_the_links_of_a_campaign_are_created_and_found_on_a_phone(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.get_by_label("Shorten a link").fill("example.com/sale")
        page.get_by_text("Campaign (UTM)").click()
        page.get_by_label("Campaign name").fill("Best seller")
        page.get_by_role("button", name="Shorten").last.click()
        page.get_by_role("link", name="Create a similar link").click()
        page.get_by_label("Campaign source").fill("poster")
        page.get_by_role("button", name="Shorten").last.click()
        expect(page.get_by_label("New link")).to_contain_text("/sale?utm_source=poster&utm_campaign=Best%20seller")
        page.get_by_role("link", name="Tags", exact=True).click()
        page.get_by_role("row", name="best seller 2 links 0").get_by_role("link", name="best seller").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Tag “best seller”")
        page.get_by_text("Edit tag").click()
        page.get_by_label("Name of the tag").fill("bargain")
        page.keyboard.press("Enter")
        page.get_by_role("button", name="Rename the tag “best seller” to “bargain”").click()
        expect(page.get_by_text("Renamed the tag on 2 links.")).to_be_visible()
        expect(page.get_by_role("heading", level=1)).to_have_text("Tag “bargain”")


def test_a_tag_is_renamed_from_the_list_of_tags(chromium: Browser, system: System) -> None:
    create_link(system, tags=["a typo"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Tags", exact=True).click()
        page.get_by_role("link", name="Edit: a typo").click()
        page.wait_for_url("**edit=1")
        expect(page.get_by_label("Name of the tag")).to_be_focused()
        page.keyboard.type("a fix\n")
        page.get_by_role("button", name="Rename the tag “a typo” to “a fix”").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Tag “a fix”")


def test_tags_are_compared_for_a_period(chromium: Browser, system: System) -> None:
    click(system, create_link(system, tags=["advert a", "advert c"]))
    create_link(system, tags=["advert b"])
    with new_page(chromium) as page:
        sign_in(page, system)
        open_clicks(page, system, "/ui/tags/advert%20a?period=7d", 1)
        page.get_by_role("link", name="All tags").click()
        rows = page.get_by_role("row").filter(has_text="advert")
        expect(rows.locator("data")).to_have_text(["1", "0", "1"])
        page.get_by_role("table").get_by_role("link", name="Clicks").click()
        expect(rows.locator("th")).to_have_text(["advert a", "advert c", "advert b"])
        page.reload()  # the order is in the URL
        expect(rows.locator("th")).to_have_text(["advert a", "advert c", "advert b"])
        page.get_by_title("Other periods").click()
        page.get_by_role("link", name="Last month").click()
        expect(rows.locator("td:nth-child(3)")).to_have_text(["0", "0", "0"])


@pytest.mark.parametrize("has_scripts", [True, False])
def test_selected_links_are_compared(chromium: Browser, system: System, has_scripts: bool) -> None:
    tag = f"rivals-{has_scripts}".lower()
    first, second, third = (create_link(system, tags=[tag]) for _ in range(3))
    for code in (first, second, second):
        click(system, code)
    with new_page(chromium, java_script_enabled=has_scripts) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/tags/{tag}", 3)
        page.goto(f"{pages_of(system)}/ui?tag={tag}")
        for code in (first, second):
            page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Compare").click()
        rows = page.get_by_role("table", name="Clicks by link").get_by_role("link")
        expect(rows).to_have_text([f"/{second}", f"/{first}"])
        page.get_by_label("Find a link to add").fill(third)
        if not has_scripts:
            page.keyboard.press("Enter")
        page.get_by_role("button", name=f"+ /{third}").click()
        expect(rows).to_have_count(3)
        page.get_by_label(f"Remove /{first} from the comparison").click()
        expect(rows).to_have_text([f"/{second}", f"/{third}"])
        if has_scripts:
            click(system, third)
            expect(clicks_by_people(page)).to_have_text("3", timeout=20_000)
            graph = page.locator(".graph")
            graph.hover(position={"x": graph.evaluate("graph => graph.clientWidth") - 1, "y": 50})
            expect(page.locator(".reading")).to_contain_text(f"/{third}: 1")


def test_the_search_of_a_comparison_keeps_the_focus(chromium: Browser, system: System) -> None:
    codes = [create_link(system, tags=["finalists"]) for _ in range(2)]
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/clicks/compare?q=finalists")
        field, suggestion = page.get_by_label("Find a link to add"), page.get_by_role("button", name=f"+ /{codes[0]}")
        field.fill(codes[0])
        suggestion.focus()  # before the suggestions are replaced
        expect(page.locator("#suggestions button")).to_have_count(1)
        expect(suggestion).to_be_focused()
        field.fill("finalists")
        field.press("Enter")
        expect(page.locator("#suggestions button")).to_have_count(2)
        expect(field).to_be_focused()
        field.fill(codes[1])
        page.wait_for_url(f"**q={codes[1]}")
        page.get_by_role("button", name=f"+ /{codes[1]}").click()
        page.wait_for_url(f"**code={codes[1]}")
        page.go_back()
        expect(field).to_have_value(codes[1])


def test_a_double_click_on_a_suggestion_adds_one_link_to_a_comparison(chromium: Browser, system: System) -> None:
    for _ in range(3):
        create_link(system, tags=["contenders"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/clicks/compare?q=contenders")
        suggestions = page.locator("#suggestions button")
        suggestions.first.click()
        page.wait_for_url("**code=*")
        # The second click arrives on the next page, which has another suggestion in the same place.
        suggestions.first.hover()
        page.evaluate("addEventListener('submit', () => { window.isSubmitted = true })")
        url = page.url
        page.mouse.down(click_count=2)
        page.mouse.up(click_count=2)
        assert not page.evaluate("window.isSubmitted")
        assert page.url == url


def test_the_other_tags_are_loaded_if_one_fails(chromium: Browser, system: System) -> None:
    create_link(system, tags=["leaflet a", "leaflet b"])
    with chromium.new_context() as context:
        page = context.new_page()
        sign_in(page, system)
        page.route(lambda url: "leaflet%20a" in url, lambda route: route.fulfill(status=503))
        page.goto(f"{pages_of(system)}/ui/tags?period=7d&sort=clicks")
        expect(page.get_by_role("row").filter(has_text="leaflet").locator("td:nth-child(3)")).to_have_text(["0", "–"])


def test_pages_are_accessible_and_fit_on_every_screen(chromium: Browser, system: System) -> None:
    code = create_link(system, tags=["town fair"])
    click(system, code)
    long_code = create_link(system, code=code.ljust(64, "w"))
    create_link(system, f"https://example.com/document/{'w' * 100}")
    click(system, long_code)
    pages = (
        f"/ui/links/{code}?why=1",
        f"/ui/links/{code}?tab=qr",
        f"/ui/links/{code}?tab=history",
        f"/ui/schedule/{long_code}",
        "/ui/tags/town%20fair?period=today&browser=Chrome",
        "/ui/tags/town%20fair?period=all",
        "/ui/clicks?why=1",
        f"/ui/clicks/compare?code={code}&period=today",
        f"/ui/clicks/compare?code={long_code}&q=document",
        "/ui/tags?period=7d",
        "/ui/blocked-domains?domain=example.com",
        "/ui/branding",
        "/ui/health",
    )
    for look in LOOKS.values():
        with new_page(chromium, **look) as page:
            sign_in(page, system)
            for path in pages:
                page.goto(pages_of(system) + path)
                open_all_details(page)
                found = Axe().run(page)
                assert found.violations_count == 0, found.generate_report()
                assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), f"{page.url} is too wide"


def test_all_links_and_clicks_are_downloaded_as_one_file(chromium: Browser, system: System) -> None:
    code = create_link(system)
    click(system, code)
    with new_page(chromium) as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}", 1)
        page.get_by_role("link", name="Import/export").click()
        with page.expect_download() as download:
            page.get_by_role("link", name="Download ZIP").first.click()
        with ZipFile(download.value.path()) as archive:
            rows = archive.read("breakdowns.csv").decode().splitlines()
    assert any(row.startswith(code) and row.endswith(",browser,Chrome,1") for row in rows)


def test_admins_see_that_everything_works(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        open_menu(page, "Administration").get_by_role("link", name="Health").click()
        expect(page.get_by_text("What was checked")).to_be_visible()
        assert "ADMIN_TOKEN" not in page.content()


def test_the_link_to_the_backup_command_opens_its_section(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.get_by_role("link", name="Show the command").click()
        uses_sqlite = len(system.processes) == 1
        advice = "urlshortener backup" if uses_sqlite else "use the tools of PostgreSQL and Redis"
        expect(page.locator("#backup ~ p", has_text=advice)).to_be_in_viewport()


def test_numbers_move_in_the_time_zone_of_the_reader(chromium: Browser, system: System) -> None:
    code = create_link(system)
    click(system, code)
    with new_page(chromium, timezone_id="Asia/Tokyo") as page:
        sign_in(page, system)
        open_clicks(page, system, f"/ui/links/{code}?period=7d", 1)
        page.get_by_role("link", name="Show the graph in your time zone").click()
        expect(page.locator(".period")).to_contain_text("(Asia/Tokyo)")
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
        click(system, code)
        expect(clicks_by_people(page)).to_have_text("2", timeout=20_000)
        expect(page.locator(".period")).to_contain_text("(Asia/Tokyo)")
