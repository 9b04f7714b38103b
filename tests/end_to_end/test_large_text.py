"""The pages on a phone whose user has doubled the text size."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from playwright.sync_api import Browser

from scripts.screenshots import PAGES, PUBLIC_URL, start_with_examples
from tests.end_to_end.browser import new_page, open_all_details
from tests.end_to_end.systems import API_KEY, Process


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with closing(Process("run", {"PUBLIC_URL": PUBLIC_URL})) as service:
        start_with_examples(service)
        yield service.urls[0]


@pytest.mark.parametrize("locale", ["en", "de", "ja"])
def test_no_page_is_wider_than_the_screen(chromium: Browser, url: str, locale: str) -> None:
    with new_page(chromium, has_errors=True, viewport={"width": 360, "height": 740}, locale=locale) as page:
        page.context.new_cdp_session(page).send("Page.setFontSizes", {"fontSizes": {"standard": 32, "fixed": 26}})
        page.request.post(f"{url}/ui/sign-in", form={"key": API_KEY}, headers={"Origin": url}, max_redirects=0)
        too_wide = {}
        for name, path in PAGES.items():
            page.goto(url + path)
            assert page.url == url + path
            assert page.evaluate("getComputedStyle(document.documentElement).fontSize") == "32px"
            for is_open in (False, True):
                if is_open:
                    open_all_details(page)
                if excess := page.evaluate("document.documentElement.scrollWidth - innerWidth"):
                    too_wide[name, is_open] = excess
        assert not too_wide


def test_with_normal_text_each_campaign_source_has_one_line_and_a_bar(chromium: Browser, url: str) -> None:
    with new_page(chromium, has_errors=True, viewport={"width": 360, "height": 740}) as page:
        page.request.post(f"{url}/ui/sign-in", form={"key": API_KEY}, headers={"Origin": url}, max_redirects=0)
        page.goto(url + PAGES["tag"])
        row = page.locator("#by-source tbody tr").first
        assert len(set(row.evaluate("row => [...row.cells].map(cell => cell.getBoundingClientRect().top)"))) == 1
        assert row.locator("svg").is_visible()
