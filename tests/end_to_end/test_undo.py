"""Undoing recent activity and skipping links in it, in a real browser (Chromium)."""

from datetime import UTC, datetime
from urllib.parse import urlencode
from uuid import uuid4

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.browser import LOOKS, check_accessibility, new_page, open_menu, pages_of, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import API_KEY, WITH_KEY, System


def open_preview(page: Page, system: System) -> list[str]:
    """Create two links, and open the preview of undoing this. Return their codes."""
    query = urlencode({"name": "admin", "since": datetime.now(UTC).isoformat()})
    codes = [create_link(system), create_link(system)]
    page.goto(f"{pages_of(system)}/ui/activity/undo?{query}")
    return codes


def skip_a_link(page: Page, system: System) -> str:
    """Open a preview, and skip one of its links. Return its code."""
    code, _ = open_preview(page, system)
    page.get_by_label(f"Skip: {code}").click()
    expect(page.get_by_text("will not be changed")).to_be_visible()
    return code


def is_enabled(system: System, code: str) -> bool:
    return bool(httpx.get(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY, timeout=5).json()["enabled"])


@pytest.mark.parametrize("look", LOOKS)
def test_a_link_is_skipped_by_keyboard(chromium: Browser, system: System, look: str) -> None:
    with new_page(chromium, **LOOKS[look]) as page:
        sign_in(page, system)
        skipped, other = open_preview(page, system)
        page.get_by_label(f"Skip: {skipped}").press("Enter")
        expect(page.get_by_label(f"Do not skip: {skipped}")).to_be_focused()
        check_accessibility(page)
        page.get_by_role("button", name="Undo your other changes").click()
        expect(page.get_by_text("Disabled 1 link.")).to_be_visible()
        assert is_enabled(system, skipped) and not is_enabled(system, other)


def test_a_page_keeps_its_own_styles_while_it_is_replaced(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        skip_a_link(page, system)
        page.locator("body link[rel=stylesheet]").evaluate("link => link.remove()")
        expect(page.locator(".timeline > li").first).to_have_css("padding-left", "52px")
        expect(page.locator("head link[href*='history.css']")).to_have_count(1)


def test_a_link_stays_skipped_if_another_time_is_typed(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        code = skip_a_link(page, system)
        page.get_by_label("Undo your changes since").fill("2020-01-01T00:00")
        expect(page.get_by_role("button", name="Undo your other changes since Jan 1, 2020")).to_be_visible()
        expect(page.get_by_label(f"Do not skip: {code}")).to_be_visible()


@pytest.mark.parametrize("control", ["Undo your changes since", "Undo this too"])
def test_other_actions_are_refused_while_a_link_is_being_skipped(
    chromium: Browser, system: System, control: str
) -> None:
    create_link(system)  # before the period
    with new_page(chromium) as page:
        sign_in(page, system)
        code, _ = open_preview(page, system)
        page.route("**/undo/skip?*", lambda _: None)  # holds the request
        page.get_by_label(f"Skip: {code}").click()
        page.locator("#plan").get_by_text(control).click()
        expect(page.get_by_text("Your last action was ignored")).to_be_visible()
        page.unroute("**/undo/skip?*")  # continues the request
        expect(page.get_by_text("will not be changed")).to_be_visible()
        assert is_enabled(system, code)


def test_an_incomplete_year_is_not_sent_and_cannot_be_confirmed(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        open_preview(page, system)
        urls: list[str] = []
        page.on("request", lambda request: urls.append(request.url))
        page.get_by_label("Undo your changes since").fill("0202-01-01T00:00")
        expect(page.get_by_role("button", name="Undo your changes")).to_be_hidden()
        page.get_by_label("Undo your changes since").fill("2020-01-01T00:00")
        expect(page.get_by_role("button", name="Undo your changes since Jan 1, 2020")).to_be_visible()
        assert not any("since=0202" in url for url in urls)


def test_the_focus_stays_in_its_row_after_an_action_in_the_activity(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/activity?each=1")
        row = page.get_by_role("listitem").filter(has_text=f"created {code}")
        row.get_by_text("More", exact=True).press("Enter")
        row.get_by_role("button", name=f"Disable {code}").press("Enter")
        expect(row).to_contain_text("currently disabled")
        expect(row).to_be_focused()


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
        page.get_by_role("link", name="Undo these and the author’s later").click()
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


def test_a_change_of_several_pages_is_undone_in_the_list(chromium: Browser, system: System) -> None:
    tag = f"large-undo-{uuid4().hex[:8]}"
    codes = [create_link(system, tags=[tag]) for _ in range(101)]  # more than one step
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag={tag}")
        page.get_by_label(f"Select {codes[-1]}").check()
        page.get_by_label("Select all 101 links that match").check()
        page.locator("#selected").get_by_role("button", name="Disable").click()
        page.get_by_role("button", name="Disable 101 links").press("Enter")
        expect(page.get_by_text("Disabled 101 links.")).to_be_visible()
        page.get_by_role("button", name="Undo").press("Enter")
        expect(page.get_by_text("Enabled 101 links.")).to_be_visible(timeout=30_000)
    disabled = httpx.get(f"{system.shortener}/api/v1/urls", params={"tag": tag, "state": "disabled"}, headers=WITH_KEY)
    assert disabled.json()["items"] == []


def test_an_admin_undoes_one_bulk_change_and_keeps_a_later_one(chromium: Browser, system: System) -> None:
    *codes, later = (create_link(system) for _ in range(61))  # more than one step
    with httpx.Client(base_url=f"{system.shortener}/api/v1/urls", headers=WITH_KEY) as client:
        client.post("/changes", json={"codes": codes, "change": {"enabled": False}}).raise_for_status()
        client.patch(f"/{later}", json={"enabled": False, "title": "Ended"}).raise_for_status()
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/activity")
        row = page.get_by_role("listitem").filter(has_text="disabled 60 links").first
        row.get_by_text("Undo", exact=True).press("Enter")
        row.get_by_role("button", name="Undo only these changes").press("Enter")
        expect(page.get_by_text("Undid the changes to 60 links.")).to_be_visible(timeout=30_000)
        check_accessibility(page)
    assert [code for code in (*codes, later) if not is_enabled(system, code)] == [later]


@pytest.mark.parametrize("look", LOOKS)
def test_a_repaired_link_is_enabled_in_the_result(chromium: Browser, system: System, look: str) -> None:
    code = create_link(system)
    url = f"{system.shortener}/api/v1/urls/{code}"
    httpx.patch(url, json={"enabled": False}, headers=WITH_KEY, timeout=5).raise_for_status()
    query = urlencode({"name": "admin", "since": datetime.now(UTC).isoformat()})
    httpx.patch(url, json={"url": "https://wrong.example/"}, headers=WITH_KEY, timeout=5).raise_for_status()
    with new_page(chromium, **LOOKS[look]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/activity/undo?{query}")
        page.get_by_role("button", name="Undo your changes").click()
        page.get_by_label(f"Enable: {code}").check()
        check_accessibility(page)
        page.get_by_role("button", name="Enable the selected links").click()
        expect(page.get_by_text("Enabled 1 link.")).to_be_visible()
        assert is_enabled(system, code)
