"""The forms that change where links lead, in a real browser (Chromium)."""

import re

import httpx
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.browser import check_accessibility, new_page, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import WITH_KEY, System


def open_target_form(page: Page, system: System, code: str) -> None:
    sign_in(page, system)
    page.get_by_label(f"Select {code}").check()
    page.get_by_role("button", name="Change target").click()


def test_a_prefilled_target_does_not_count_as_unsaved_input(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/")
    with new_page(chromium) as page:
        open_target_form(page, system, code)
        expect(page.get_by_label("New target")).to_have_value("https://old.example/")
        page.get_by_role("link", name="Cancel").click()  # Playwright would dismiss a confirmation
        expect(page.get_by_label("New target")).to_be_hidden()


def test_the_preview_follows_the_checkbox_for_the_host(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://old.example/guide?page=2")
    with new_page(chromium) as page:
        open_target_form(page, system, code)
        page.get_by_label("New target").fill("new.example")
        page.keyboard.press("Enter")
        expect(page.get_by_text("The paths of the old targets will be removed.")).to_be_visible()
        page.get_by_label("Change only the domain").check()
        expect(page.get_by_text("https://new.example/guide?page=2")).to_be_visible()
        page.get_by_role("button", name="Change the target of 1 link").click()
        expect(page.get_by_text("Changed the target of")).to_be_visible()
    assert httpx.head(f"{system.shortener}/{code}").headers["Location"] == "https://new.example/guide?page=2"


def test_the_links_on_other_pages_can_be_included(chromium: Browser, system: System) -> None:
    codes = [create_link(system, f"https://paged.example/{number}") for number in range(26)]
    with new_page(chromium) as page:
        sign_in(page, system)
        for typed in ("", "https://moved.example/"):
            page.goto(f"{pages_of(system)}/ui?domain=paged.example")
            page.get_by_label("Select all links on this page").check()
            page.get_by_role("button", name="Change target").click()
            page.get_by_label("New target").fill(typed)
            check_accessibility(page)
            page.get_by_role("button", name="Include all links that match").click()
            expect(page.get_by_role("heading", name="Change the target of 26 links")).to_be_visible()
            expect(page.get_by_label("New target")).to_have_value(typed)
            expect(page.get_by_text("Enter a URL first.")).to_be_hidden()
        page.get_by_role("button", name="Change the target of 26 links").click()
        expect(page.get_by_text("Changed the target of 26 links")).to_be_visible()
    assert httpx.head(f"{system.shortener}/{codes[0]}").headers["Location"] == "https://moved.example/"


def test_the_checkbox_for_the_campaign_appears_with_a_target_after_expiry(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://example.com/event?utm_source=flyer")
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        page.get_by_text("Start and expiry").click()
        checkbox = page.get_by_label("Also use the UTM parameters after expiry")
        expect(checkbox).to_be_hidden()
        page.get_by_label("Target after expiry").fill("example.com/video")
        expect(checkbox).to_be_visible()
        check_accessibility(page)
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
    link = httpx.get(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY).json()
    assert link["expired_url"] == "https://example.com/video?utm_source=flyer"


def test_a_change_of_target_is_scheduled_and_removed(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://example.com/event")
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        page.get_by_role("link", name="Schedule a change of target").click()
        page.get_by_label("Date and time of the change").fill("2099-03-01")
        page.get_by_label("New target").fill("example.com/video")
        page.keyboard.press("Enter")
        scheduled = page.get_by_text(re.compile(r"Target from Mar 1, 2099.*: https://example\.com/video"))
        expect(scheduled).to_be_visible()
        page.get_by_role("link", name="Edit the scheduled change").click()
        page.get_by_role("button", name="Remove the scheduled change").click()
        expect(page.get_by_text("The scheduled change has been removed.")).to_be_visible()
        expect(scheduled).to_be_hidden()


def test_a_new_target_for_the_selected_links_is_postponed(chromium: Browser, system: System) -> None:
    codes = [create_link(system, "https://example.com/event") for _ in range(2)]
    with new_page(chromium) as page:
        sign_in(page, system)
        for code in codes:
            page.get_by_label(f"Select {code}").check()
        page.get_by_role("button", name="Change target").click()
        page.get_by_label("New target").fill("example.com/video")
        page.get_by_role("button", name="Choose a later date").click()
        page.get_by_label("Date and time of the change").fill("2099-03-01")
        check_accessibility(page)
        page.get_by_role("button", name="Schedule the change").click()
        expect(page.get_by_text("Scheduled a change of target for")).to_be_visible()
    for code in codes:
        link = httpx.get(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY).json()
        assert (link["original_url"], link["expired_url"]) == ("https://example.com/event", "https://example.com/video")


def test_the_settings_show_when_the_target_after_expiry_begins(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://example.com/event")
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        page.get_by_text("Start and expiry").click()
        later_target = page.get_by_label("Target after expiry")
        later_target.fill("example.com/video")
        page.get_by_label("Valid until").fill("2099-02-28")
        expect(later_target).to_have_accessible_description("Used from March 1, 2099.")
        page.get_by_label("Expiry time").fill("18:30")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        expect(later_target).to_have_accessible_description(re.compile(r"Used from February 28, 2099.* 18:30\."))
        page.get_by_label("Remove both dates").check()
        expect(later_target).to_have_accessible_description(re.compile("If this is empty"))


def test_the_list_shows_when_the_target_after_expiry_begins(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://example.com/event")
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_label(f"Select {code}").check()
        page.get_by_text("Expiry", exact=True).click()
        form = page.locator("#selected")
        form.get_by_label("Valid until").fill("2099-12-31")
        form.get_by_label("Target after expiry").fill("example.com/video")
        expect(form.get_by_text("Used from January 1, 2100.")).to_be_visible()
        check_accessibility(page)


def test_the_example_follows_the_choice_for_parameters_without_scripts(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://example.com/repo?ref=short")
    with new_page(chromium, java_script_enabled=False) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}?tab=settings")
        page.get_by_text("Pass on parameters and subpages").click()
        for choice, query in (("merge", "?ref=short&via=ad"), ("never", "?ref=short")):
            page.get_by_label("Parameters added to the short link").select_option(choice)
            shown = page.locator("#forward_query-hint").inner_text().strip()
            assert shown.partition(code)[2] == f"?ref=other&via=ad then leads to https://example.com/repo{query}"


def test_a_campaign_that_is_used_again_also_applies_after_expiry(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.request.post(
            f"{pages_of(system)}/ui",
            form={"url": "example.com/first", "utm_source": "fair"},
            headers={"Origin": pages_of(system)},
        )
        page.reload()
        page.get_by_label("Shorten a link").fill("example.com/event")
        page.get_by_label("Short link", exact=True).fill("used-again")
        page.get_by_text("Campaign (UTM)").click()
        page.get_by_role("button", name="fair", exact=True).click()
        page.get_by_text("Title, tags, dates").click()
        page.locator("#expired_url").fill("example.com/video")
        page.get_by_role("button", name="Shorten").first.click()
        expect(page.get_by_role("region", name="New link")).to_be_visible()
    link = httpx.get(f"{system.shortener}/api/v1/urls/used-again", headers=WITH_KEY).json()
    assert link["expired_url"] == "https://example.com/video?utm_source=fair"
