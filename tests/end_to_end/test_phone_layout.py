"""The positions of controls on a phone."""

from playwright.sync_api import Browser, Locator, expect

from tests.end_to_end.browser import TARGET, check_accessibility, click, new_page, pages_of, shorten, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System

pytestmark = ONLY_ALL_IN_ONE

PHONE = {"width": 360, "height": 740}


def edge(element: Locator, side: str) -> float:
    expect(element).to_be_visible()
    return float(element.evaluate("(element, side) => element.getBoundingClientRect()[side]", side))


def test_the_campaign_name_is_as_wide_as_the_source_and_the_medium(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport=PHONE) as page:
        sign_in(page, system)
        page.fill("#url", TARGET)
        page.get_by_text("Campaign (UTM)").click()
        assert edge(page.locator("#utm_campaign"), "left") == edge(page.locator("#utm_source"), "left")
        assert edge(page.locator("#utm_campaign"), "right") == edge(page.locator("#utm_medium"), "right")


def test_the_empty_form_for_a_new_link_leads_to_imports(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport=PHONE) as page:
        sign_in(page, system)
        link = page.get_by_role("link", name="Create many links from a spreadsheet")
        expect(link).to_be_in_viewport()
        check_accessibility(page)
        link.click()
        expect(page.locator("#table")).to_be_visible()


def test_the_tools_of_a_report_come_before_its_minor_figures(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport=PHONE) as page:
        sign_in(page, system)
        click(system, shorten(page))
        page.goto(f"{pages_of(system)}/ui/clicks")
        page.get_by_text("Export & share").click(timeout=30_000)  # it appears once the click has been counted
        assert edge(page.get_by_text("Share view"), "bottom") <= edge(page.get_by_text("Bots (not included)"), "top")


def test_the_link_to_a_report_is_copied_with_two_taps(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport=PHONE, permissions=["clipboard-read", "clipboard-write"]) as page:
        sign_in(page, system)
        click(system, shorten(page))
        page.goto(f"{pages_of(system)}/ui/clicks")
        page.get_by_text("Export & share").click(timeout=30_000)  # it appears once the click has been counted
        button = page.get_by_role("button", name="Copy the link to this view")
        expect(button).to_be_in_viewport(ratio=1)
        button.click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        assert page.evaluate("navigator.clipboard.readText()") == page.url


def test_only_phones_show_the_sources_of_a_campaign_before_its_links(chromium: Browser, system: System) -> None:
    for source in ("mail", "radio"):
        click(system, create_link(system, f"https://example.com/?utm_source={source}", tags=["launch"]))
    with new_page(chromium, viewport=PHONE) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/tags/launch")
        sources, links = (page.locator("caption", has_text=text) for text in ("Campaign source", "Most clicked links"))
        expect(page.locator(".figures .main dd")).to_have_text("2", timeout=30_000)
        assert edge(sources, "top") < edge(links, "top")
        page.set_viewport_size({"width": 1200, "height": 800})
        assert edge(links, "left") < edge(sources, "left")


def test_a_row_of_an_import_has_its_checkbox_and_short_labels_on_the_side(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport=PHONE) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.fill("#table", "url,title\nexample.com/lunch,Lunch\nexample.com/dinner,Dinner")
        page.locator("form:has(#table) button").last.click()
        url, title = page.locator("#url-0"), page.locator("#title-0")
        assert edge(page.get_by_label("Leave out, row 2"), "bottom") < edge(url, "top")
        assert edge(title, "left") > edge(url, "left")
        assert edge(title, "right") == edge(url, "right")
        check_accessibility(page)
