"""How many bytes a browser with an empty cache transfers for a page, with headers, styles, scripts and images."""

import random

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.client import create_link, follow_links
from tests.end_to_end.systems import System
from tests.end_to_end.test_clicks_pages import open_clicks
from tests.end_to_end.test_dashboard import pages_of, sign_in

MAX_BYTES = 60_000
PAGES = (
    "",
    "/links/link-0?period=30d&why=1",
    "/tags/sale",
    "/clicks",
    "/live",
    "/import",
    "/people",
    "/keys",
    "/health",
    "/sessions",
    "/sign-in",
)


def create_full_list(system: System) -> list[str]:
    """Create more links than fit on a page. Their texts are long and random, so that they compress badly."""
    noise = random.Random(0).randbytes
    return [
        create_link(
            system,
            f"https://example.com/{noise(500).hex()}",
            code=f"link-{number}",
            title=noise(32).hex(),
            tags=["sale", *(noise(10).hex() for _ in range(9))],
        )
        for number in range(26)
    ]


def bytes_of_first_visit(page: Page, url: str) -> int:
    """Open the page from another site, because it is then compressed least."""
    page.goto(f"data:text/html,<a href='{url}'>Open</a>")
    sizes: list[int] = []
    network = page.context.new_cdp_session(page)
    network.on("Network.loadingFinished", lambda event: sizes.append(event["encodedDataLength"]))
    network.send("Network.enable")
    network.send("Network.clearBrowserCache")
    page.get_by_role("link").click()
    page.wait_for_url(url)
    expect(page.get_by_role("heading", level=1)).to_be_visible()
    network.detach()
    return sum(sizes)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("system", ["all in one"], indirect=True)
def test_a_first_visit_transfers_at_most_60_kb(chromium: Browser, system: System) -> None:
    codes = create_full_list(system)
    follow_links(system, codes)
    with chromium.new_context(timezone_id="UTC") as context:
        page = context.new_page()
        sign_in(page, system)
        open_clicks(page, system, "/ui/clicks", len(codes))
        page.get_by_role("button", name="日本語").click()  # its texts need the most bytes
        expect(page.locator("html")).to_have_attribute("lang", "ja")
        urls = [f"{pages_of(system)}/ui{path}" for path in PAGES]
        urls += [system.shortener + path for path in ("/docs", "/link-0+", "/unknown")]
        sizes = {url: bytes_of_first_visit(page, url) for url in urls}
    assert max(sizes.values()) <= MAX_BYTES, sizes
    assert all(size > 15_000 for url, size in sizes.items() if "/ui" in url), "the scripts must be included"
