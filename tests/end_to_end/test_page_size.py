"""How many bytes a browser with an empty cache transfers for a page, with headers, styles, scripts and images."""

import random
import string
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import date, timedelta
from urllib.parse import urlencode

import httpx
import pytest
from playwright.sync_api import Browser, FilePayload, Page, Response, expect

from tests.analytics.geo_database import write_geo_database
from tests.end_to_end.browser import pages_of, sign_in
from tests.end_to_end.client import create_link, follow_links
from tests.end_to_end.past_clicks import replace_clicks
from tests.end_to_end.systems import WITH_KEY, System, all_in_one
from urlshortener.analytics.locations import Locations
from urlshortener.clock import utc_now
from urlshortener.events.event import AccessEvent, EventId

MAX_BYTES = 60_000
COUNTRIES = (
    *("AE", "AR", "AT", "AU", "BA", "BR", "CA", "CD", "CH", "DE", "DO"),
    *("ES", "FR", "GB", "ID", "IN", "IT", "JP", "NZ", "PG", "SA", "US"),
)
SYSTEMS = ("Windows", "iPhone", "iPad", "Android", "HarmonyOS", "CrOS", "Macintosh", "Tizen TV", "Linux")
BROWSERS = (
    *("Chrome/", "Firefox/", "Safari/", "Edg", "OPR/", "SamsungBrowser", "YaBrowser", "Vivaldi", "DuckDuckGo", "Brave"),
    *("UCBrowser", "MiuiBrowser", "HuaweiBrowser", "Whale/", "Silk/", "Trident/", "GSA/", "Instagram", "FBAV/"),
    *("Line/", "KAKAOTALK", "MicroMessenger"),
)
PAGES = (
    "",
    "?like=link-1&q=link",
    "/links/link-0?period=30d&why=1",
    "/links/link-0?tab=settings",
    "/links/link-0?tab=qr",
    "/links/link-0?tab=history",
    "/schedule/link-0",
    "/tags",
    "/tags/sale",
    "/clicks",
    "/clicks?period=30d&why=1&source=a-rather-long-host-name-1.example",
    "/qr-codes",
    "/qr-codes?tag=poster",
    "/qr-codes?tag=long-names",
    "/live",
    "/import",
    "/people",
    "/keys",
    "/activity",
    "/activity?name=admin",
    "/activity/undo?name=admin&since=2020-01-01",
    "/blocked-domains?domain=a-rather-long-name-of-a-spam-site-1.example",
    "/branding",
    "/health",
    "/account",
    "/sign-in",
)


@pytest.fixture
def system() -> Iterator[System]:
    with closing(all_in_one()) as system:
        system.start()
        yield system


def create_full_list(system: System) -> list[str]:
    """Create more links than fit on a page. Their texts are long and random, so that they compress badly."""
    noise = random.Random(0).randbytes

    def japanese(length: int) -> str:
        return "".join(chr(ord("一") + 7 * byte) for byte in noise(length))

    for _ in range(40):  # older, so that they are not on the first page
        create_link(system, code=noise(16).hex(), title=japanese(30), tags=["long-names"])
    return [
        create_link(
            system,
            f"https://example.com/{noise(500).hex()}?utm_source={noise(20).hex()}",
            code=f"link-{number}",
            title=japanese(30),
            tags=["sale", "poster" if number else "flyer", *(japanese(8) for _ in range(8))],
            expires_at="2098-01-01T00:00:00Z",
            expired_url=f"https://example.com/{noise(50).hex()}",
        )
        for number in range(41)
    ]


def add_history(system: System, code: str) -> None:
    rng = random.Random(0)
    with httpx.Client(base_url=system.shortener, timeout=10) as client:
        for query in ["?utm_source=poster", ""] * 20:  # the page then offers to restore the parameter
            url = f"https://example.com/{rng.randbytes(100).hex()}{query}"
            change = {"url": url, "expires_at": "2099-01-01T00:00:00Z"}
            client.patch(f"/api/v1/urls/{code}", json=change, headers=WITH_KEY).raise_for_status()


def add_clicks(system: System, codes: Sequence[str]) -> None:
    """Count clicks that fill every table, and the longest graph with its previous period. Restarts the service."""
    process = system.shortener_process
    cities = {
        f"77.{number}.0.0/16": {"country": {"iso_code": country}, "city": {"names": {"en": f"Springfield {number}"}}}
        for number, country in enumerate(COUNTRIES)
    }
    write_geo_database(process.folder / "cities.mmdb", cities)
    process.stop()
    replace_clicks(process.folder / "data", events(codes), Locations(process.folder / "cities.mmdb"))
    process.start()


def events(codes: Sequence[str]) -> Iterator[AccessEvent]:
    rng, now = random.Random(0), utc_now()
    for number, code in enumerate([*codes, *[codes[0]] * 10_000]):
        at = now - timedelta(days=0 if number < len(codes) else rng.uniform(0, 220))
        user_agent = f"Mozilla/5.0 ({rng.choice(SYSTEMS)}) {rng.choice(BROWSERS)}"
        address = f"77.{rng.randrange(len(COUNTRIES))}.0.0"
        referrer = f"https://a-rather-long-host-name-{rng.randrange(100)}.example/"
        yield AccessEvent(EventId("past", number), code, at, user_agent, address, referrer)


def last_three_months() -> tuple[date, date]:
    """Return their first and last day. The graph of four months would have only a point for each month."""
    last = utc_now().date().replace(day=1) - timedelta(days=1)
    return (last - timedelta(days=75)).replace(day=1), last


def largest_comparison(system: System, clicked_codes: Sequence[str]) -> str:
    """Return the URL of a long comparison of many links with long codes, and with the results of a search."""
    long_named = httpx.get(f"{system.shortener}/api/v1/urls?tag=long-names&limit=19", headers=WITH_KEY).json()["items"]
    codes, today = [*clicked_codes[:5], *(link["code"] for link in long_named)], utc_now().date()
    query = {"from": today - timedelta(days=60), "to": today, "code": codes, "q": "long-names"}
    return f"{pages_of(system)}/ui/clicks/compare?{urlencode(query, doseq=True)}"


def import_40_links(page: Page, system: System) -> str:
    """Return the URL of the page with the result."""
    page.goto(f"{pages_of(system)}/ui/import")
    page.locator("textarea").fill("url\n" + "".join(f"https://example.com/{number}\n" for number in range(40)))
    page.get_by_role("button", name="Preview the import").click()
    page.get_by_role("button", name="Create 40 links").click()
    page.wait_for_url("**/ui/import/*")
    return page.url


def save_largest_logo(page: Page, system: System) -> None:
    content = b"\x89PNG\r\n" + random.Random(0).randbytes(8 * 1024 - 6)
    logo: FilePayload = {"name": "logo.png", "mimeType": "image/png", "buffer": content}
    url = pages_of(system)
    saved = page.request.post(
        f"{url}/ui/branding", multipart={"name": "", "logo": logo, "color": ""}, headers={"Origin": url}
    )
    assert "saved" in saved.url


def block_domains(page: Page, system: System) -> None:
    url = pages_of(system)
    for number in range(30):
        domain = f"a-rather-long-name-of-a-spam-site-{number}.example"
        assert page.request.post(f"{url}/ui/blocked-domains", form={"domain": domain}, headers={"Origin": url}).ok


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
    add_history(system, codes[0])
    add_clicks(system, codes)
    first, last = last_three_months()
    longest_graph = f"/links/link-0?why=1&from={first}&to={last}"
    with chromium.new_context(timezone_id="UTC") as context:
        page = context.new_page()
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui{longest_graph}")
        expect(page.locator("#numbers tbody tr")).to_have_count((last - first).days + 1)
        for dimension in ("source", "country", "city", "browser"):
            expect(page.locator(f".breakdowns a[href*={dimension}]")).to_have_count(20)
        save_largest_logo(page, system)
        block_domains(page, system)
        imported = import_40_links(page, system)
        page.get_by_role("button", name="日本語").click()  # its texts need the most bytes
        expect(page.locator("html")).to_have_attribute("lang", "ja")
        urls = [f"{pages_of(system)}/ui{path}" for path in (*PAGES, longest_graph, f"{longest_graph}&country=DE")]
        urls += [largest_comparison(system, codes)]
        urls += [imported, f"{imported}?qr"]
        follow_links(system, codes)  # for the page "Live"
        urls += [system.shortener + path for path in ("/docs", "/link-0+", "/unknown")]
        sizes = {url: bytes_of_first_visit(page, url) for url in urls}
    assert max(sizes.values()) <= MAX_BYTES, sizes
    assert all(size > 15_000 for url, size in sizes.items() if "/ui" in url), "the scripts must be included"


def test_combined_changes_of_targets_transfer_at_most_60_kb(chromium: Browser, system: System) -> None:
    rng = random.Random(0)

    def noise(length: int, characters: str = string.ascii_lowercase + string.digits) -> str:
        return "".join(rng.choices(characters, k=length))

    with chromium.new_context(timezone_id="UTC") as context:
        page = context.new_page()
        sign_in(page, system)
        save_largest_logo(page, system)
        page.get_by_role("button", name="日本語").click()
        expect(page.locator("html")).to_have_attribute("lang", "ja")
        with httpx.Client(base_url=system.shortener, headers=WITH_KEY, timeout=10) as client:
            for path_length, characters in [(1, "a"), (175, string.ascii_letters + "'&")]:
                for _ in range(21):
                    codes = [create_link(system, f"https://{noise(6)}.example/") for _ in range(4)]
                    change = {"url": f"https://{noise(6)}.example/{noise(path_length, characters)}"}
                    for code in codes:
                        client.patch(f"/api/v1/urls/{code}", json=change).raise_for_status()
                size = bytes_of_first_visit(page, f"{pages_of(system)}/ui/activity")
                assert page.locator("[name=origin]").count() > 0
                assert size <= MAX_BYTES


def test_a_reload_does_not_compress_a_page_that_another_site_has_opened(chromium: Browser, system: System) -> None:
    """Without the cookie for the time zone, the script reloads the page."""
    with chromium.new_context(timezone_id="Europe/Berlin") as context:
        page = context.new_page()
        sign_in(page, system)
        expect(page.locator("[name=zone]")).to_have_value("Europe/Berlin")
        context.clear_cookies(name="timezone")
        url = f"{pages_of(system)}/ui/account"
        page.goto(f"data:text/html,<a href='{url}'>Open</a>")
        responses: list[Response] = []
        page.on("response", lambda response: responses.append(response) if response.url == url else None)
        with page.expect_response(lambda _: len(responses) == 2):
            page.get_by_role("link").click()
        first, reloaded = (int(response.headers["content-length"]) for response in responses)
    assert reloaded > 0.95 * first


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
