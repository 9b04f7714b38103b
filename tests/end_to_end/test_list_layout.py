"""The layout of the rows in the list of links, in a real browser."""

import re

import pytest
from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import (
    LOOKS,
    check_accessibility,
    new_page,
    open_list,
    pages_of,
    sign_in,
)
from tests.end_to_end.client import access_count, create_link, follow_links
from tests.end_to_end.conftest import ONLY_ALL_IN_ONE
from tests.end_to_end.systems import System
from tests.local_servers.waiting import wait_until

pytestmark = ONLY_ALL_IN_ONE


def test_a_phone_shows_the_graph_and_the_last_click(chromium: Browser, system: System) -> None:
    code = create_link(system, title="A long title " * 5, tags=["newsletter"])
    follow_links(system, [code])
    wait_until(lambda: access_count(system, code) == 1, "the click is counted", within_seconds=30)
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        expect(page.locator(".links li", has_text=code).locator(".trend svg")).to_be_visible()
        page.goto(f"{pages_of(system)}/ui?q={code}")
        for part in (".name > a", ".clicks", ".trend svg", ".tag", ".target", ".title", ".last"):
            expect(page.locator(f".links {part}")).to_be_in_viewport(ratio=1)
        page.set_viewport_size({"width": 800, "height": 800})  # a tablet
        expect(page.locator(".links .last")).to_be_in_viewport(ratio=1)


def test_only_wide_windows_show_the_host_before_each_code(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        link = open_list(page, system, 1).first.get_by_role("link").first
        prefix = "(link) => getComputedStyle(link, '::before').content"
        assert "127.0.0.1" in link.evaluate(prefix)
        page.set_viewport_size({"width": 360, "height": 800})
        assert "127.0.0.1" not in link.evaluate(prefix)


def test_many_tags_leave_room_for_the_target(chromium: Browser, system: System) -> None:
    url = "https://example.com/offers/autumn?utm_source=newsletter"
    code = create_link(system, url, title="Autumn sale", tags=[letter * 30 for letter in "abcd"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?q={code}")
        page.get_by_role("button", name="Deutsch").click()  # its columns are the widest
        expect(page.locator("html")).to_have_attribute("lang", "de")
        for width in (700, 900, 1100, 1280):
            page.set_viewport_size({"width": width, "height": 800})
            assert page.locator(".links .target > span").first.evaluate("(target) => target.clientWidth") > 80, width


def test_a_phone_shows_the_end_of_a_long_target_without_its_directory(chromium: Browser, system: System) -> None:
    create_link(system, url="https://example.com/blog/2026/customers/europe/new-story-18", tags=["directory"])
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=directory")
        target = page.get_by_text("example.com/blog/2026/customers/europe/new-story-18")
        assert target.evaluate("(target) => target.scrollWidth <= target.clientWidth")
        check_accessibility(page)


@pytest.mark.parametrize("tags", [["short"], ["a rather long tag", "another rather long tag", "w" * 64]])
def test_a_phone_shows_tags_and_leaves_room_for_the_target(chromium: Browser, system: System, tags: list[str]) -> None:
    code = create_link(system, "https://example.com/day", title="Open day", tags=tags)
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        row = page.locator(".links li", has_text=code)
        row.scroll_into_view_if_needed()
        for tag in tags:
            expect(row.get_by_role("link", name=tag, exact=True)).to_be_in_viewport(ratio=1)
        assert row.get_by_text("example.com/day").evaluate("(target) => target.scrollWidth <= target.clientWidth")
        check_accessibility(page)


def test_a_phone_shows_the_code_the_title_and_the_target_on_separate_lines(chromium: Browser, system: System) -> None:
    create_link(system, "https://example.com/day?utm_source=flyer", code="day", title="Open day", tags=["two lines"])
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=two+lines")
        for text in ("Open day", "example.com/day"):
            expect(page.get_by_text(text, exact=True)).to_be_in_viewport(ratio=1)
        expect(page.locator(".links").get_by_text("flyer", exact=True)).to_be_hidden()
        code, title, target = (
            page.locator(f".links {part}").bounding_box() for part in ("a >> nth=0", ".title", ".target")
        )
        assert code and title and target
        assert code["y"] + code["height"] <= title["y"] <= target["y"] - title["height"]
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Disable", exact=True).click()
        expect(page.locator(".links .tag:visible")).to_have_text(["two lines"])  # only changed links show their tags
        page.get_by_role("searchbox").fill("open day")
        expect(page.locator("#links")).to_have_attribute("data-view", re.compile("q=open"))
        assert page.locator(".links .title").evaluate("(title) => title.scrollWidth <= title.clientWidth")
        expect(page.locator(".links .target")).to_be_visible()


def test_titles_are_aligned_and_do_not_shorten_targets_in_a_wide_window(chromium: Browser, system: System) -> None:
    titles = {"abc": "Short", "a-much-longer-code": "A long title that leaves no room for the target"}
    for code, title in titles.items():
        create_link(system, "https://example.com/events/open-day", code=code, title=title, tags=["aligned"])
    with new_page(chromium, viewport={"width": 1280, "height": 800}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag=aligned")
        first, second = page.locator(".links .title").evaluate_all("(all) => all.map((title) => title.offsetLeft)")
        assert first == second
        texts = page.locator(".links .title, .links .target > span")
        assert texts.evaluate_all("(all) => all.map((text) => text.scrollWidth <= text.clientWidth)") == [True] * 4


def test_dates_and_long_tags_leave_room_for_the_target(chromium: Browser, system: System) -> None:
    tags = ["a-very-long-tag-name", "another-long-tag"]
    create_link(system, "https://example.com/events?utm_source=newsletter", tags=tags)
    with new_page(chromium, viewport={"width": 1030, "height": 800}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?tag={tags[0]}&sort=changed")
        expect(page.locator(".links").get_by_text(re.compile("^changed"))).to_be_in_viewport(ratio=1)
        assert page.locator(".links .target > span").first.evaluate("(target) => target.clientWidth") > 80
