"""How many bytes a browser with an empty cache transfers for a page, with headers, styles, scripts and images."""

import random
from collections.abc import Iterator
from contextlib import closing

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.client import create_link, follow_links
from tests.end_to_end.systems import WITH_KEY, System, all_in_one
from tests.end_to_end.test_clicks_pages import open_clicks
from tests.end_to_end.test_dashboard import pages_of, sign_in

MAX_BYTES = 60_000
PAGES = (
    "",
    "/links/link-0?period=30d&why=1",
    "/links/link-0?tab=settings",
    "/links/link-0?tab=qr",
    "/links/link-0?tab=history",
    "/tags",
    "/tags/sale",
    "/clicks",
    "/qr-codes",
    "/qr-codes?tag=poster",
    "/live",
    "/import",
    "/people",
    "/keys",
    "/activity",
    "/activity?name=admin",
    "/activity/undo?name=admin&since=2020-01-01",
    "/health",
    "/account",
    "/sign-in",
)


@pytest.fixture
def system() -> Iterator[System]:
    with closing(all_in_one({"TRUSTED_PROXIES": "127.0.0.0/8"})) as system:
        system.start()
        yield system


def create_full_list(system: System) -> list[str]:
    """Create more links than fit on a page. Their texts are long and random, so that they compress badly."""
    noise = random.Random(0).randbytes
    return [
        create_link(
            system,
            f"https://example.com/{noise(500).hex()}?utm_source={noise(20).hex()}",
            code=f"link-{number}",
            title=noise(32).hex(),
            tags=["sale", "poster" if number else "flyer", *(noise(10).hex() for _ in range(8))],
        )
        for number in range(41)
    ]


def add_history_and_clicks(system: System, code: str) -> int:
    """Change a link often, and follow it from many sources and countries. Return the number of clicks."""
    rng, clicks = random.Random(0), 300
    with httpx.Client(base_url=system.shortener, timeout=10) as client:
        for query in ["?utm_source=poster", ""] * 20:  # the page then offers to restore the parameter
            url = f"https://example.com/{rng.randbytes(100).hex()}{query}"
            change = {"url": url, "expires_at": "2099-01-01T00:00:00Z"}
            client.patch(f"/api/v1/urls/{code}", json=change, headers=WITH_KEY).raise_for_status()
        for number in range(clicks):
            headers = {
                "User-Agent": "Mozilla/5.0 (X11; Linux x86_64; rv:145.0) Gecko/20100101 Firefox/145.0",
                "Referer": f"https://a-rather-long-host-name-{number}.example/",
                "X-Forwarded-For": f"{rng.randrange(77, 96)}.{rng.randrange(256)}.0.1",
            }
            assert client.get(f"/{code}", headers=headers).status_code == 307
    return clicks


def import_40_links(page: Page, system: System) -> str:
    """Return the URL of the page with the result."""
    page.goto(f"{pages_of(system)}/ui/import")
    page.locator("textarea").fill("url\n" + "".join(f"https://example.com/{number}\n" for number in range(40)))
    page.get_by_role("button", name="Check").click()
    page.get_by_role("button", name="Create 40 links").click()
    page.wait_for_url("**/ui/import/*")
    return page.url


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
    page.wait_for_load_state("networkidle")  # some pages load more content by themselves
    network.detach()
    return sum(sizes)


@pytest.mark.timeout(300)
def test_a_first_visit_transfers_at_most_60_kb(chromium: Browser, system: System) -> None:
    codes = create_full_list(system)
    follow_links(system, codes)
    clicks = len(codes) + add_history_and_clicks(system, codes[0])
    with chromium.new_context(timezone_id="UTC") as context:
        page = context.new_page()
        sign_in(page, system)
        open_clicks(page, system, "/ui/clicks", clicks)
        assert page.locator(".breakdowns a[href*=country]").count() == 20
        imported = import_40_links(page, system)
        page.get_by_role("button", name="日本語").click()  # its texts need the most bytes
        expect(page.locator("html")).to_have_attribute("lang", "ja")
        urls = [f"{pages_of(system)}/ui{path}" for path in PAGES]
        urls += [imported, f"{imported}?qr"]
        urls += [system.shortener + path for path in ("/docs", "/link-0+", "/unknown")]
        sizes = {url: bytes_of_first_visit(page, url) for url in urls}
    assert max(sizes.values()) <= MAX_BYTES, sizes
    assert all(size > 15_000 for url, size in sizes.items() if "/ui" in url), "the scripts must be included"


def test_more_qr_codes_are_loaded_on_request(chromium: Browser, system: System) -> None:
    codes = [create_link(system) for _ in range(90)]
    with chromium.new_context(timezone_id="UTC") as context:
        page = context.new_page()
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/qr-codes")
        shown = page.locator("#qr-codes > li .unbroken")
        expect(shown).to_have_count(20)
        create_link(system)  # must not shift the following pages
        page.get_by_role("button", name="Show all QR codes").click()
        expect(shown).to_have_text(codes[::-1])
        expect(page.get_by_role("progressbar")).to_have_count(0)


def test_up_to_40_qr_codes_are_loaded_without_a_click(chromium: Browser, system: System) -> None:
    codes = [create_link(system) for _ in range(40)]
    with chromium.new_context(timezone_id="UTC") as context:
        page = context.new_page()
        sign_in(page, system)
        page.route("**/*all=1*", lambda _: None)  # holds the request
        page.goto(f"{pages_of(system)}/ui/qr-codes")
        expect(page.get_by_role("button", name="Print")).to_be_disabled()
        page.unroute("**/*all=1*")  # continues the request
        expect(page.locator("#qr-codes > li .unbroken")).to_have_text(codes[::-1])
        expect(page.get_by_role("button", name="Print")).to_be_enabled()
        expect(page.get_by_text("are shown and printed")).to_have_count(0)
