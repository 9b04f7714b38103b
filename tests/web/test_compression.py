"""Pages are compressed, but their size does not reveal their content to other sites."""

import gzip
import re

import httpx
import pytest
from starlette.requests import Request
from starlette.responses import HTMLResponse

from tests.web.conftest import Clock
from tests.web.dashboard.pages import shorten
from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.dimensions import DIMENSIONS
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.events.event import AccessEvent, EventId
from urlshortener.web.compression import compress_page

SECRET = "q7Zk2LwX9vRb4TnYc5Hs8DmJ1gPf6VxA3eUo0KiNtBzQyWrE"
START, END = "<!--compress-->", "<!--/compress-->"
FIREFOX = "Mozilla/5.0 (X11; Linux x86_64; rv:145.0) Gecko/20100101 Firefox/145.0"
CLICKS_PAGES = ("/ui/clicks", "/ui/links/cat", "/ui/tags/pets")
NOISE = 12  # bytes: the page contains a hash of its content


@pytest.mark.parametrize("url", ["/ui/links/cat?tab=settings&source=", "/ui?like=cat&q="])
async def test_the_size_of_a_page_does_not_confirm_a_guess_of_another_site(
    browser: httpx.AsyncClient, url: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat", note=SECRET)

    async def bytes_saved_by_right_guess(headers: dict[str, str]) -> int:
        right, wrong = [await browser.get(url + guess, headers=headers) for guess in (SECRET, SECRET[::-1])]
        return int(wrong.headers["Content-Length"]) - int(right.headers["Content-Length"])

    assert await bytes_saved_by_right_guess({"Sec-Fetch-Site": "same-origin"}) > NOISE
    for headers in (
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Sec-Fetch-Site": "same-origin", "HX-Request": "true"},  # an update of a page that another site has opened
        {"Sec-Fetch-Site": "same-origin", "Cache-Control": "max-age=0"},  # a reload of such a page
        {},
    ):
        assert await bytes_saved_by_right_guess(headers) < NOISE, headers


async def test_pages_are_compressed_only_for_clients_that_accept_it(browser: httpx.AsyncClient) -> None:
    compressed, plain = [await browser.get("/ui", headers={"Accept-Encoding": each}) for each in ("gzip", "gzip;q=0")]
    assert (compressed.headers["Content-Encoding"], plain.headers.get("Content-Encoding")) == ("gzip", None)
    assert compressed.text == plain.text.replace(START, "").replace(END, "")
    assert "Accept-Encoding" in plain.headers["Vary"]


async def test_a_qr_code_is_compressed_as_svg_but_not_as_png(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    svg = await browser.get("/ui/qr/cat.svg", headers={"Sec-Fetch-Site": "same-origin"})
    assert int(svg.headers["content-length"]) < len(svg.content) / 2
    assert "content-encoding" not in (await browser.get("/ui/qr/cat.png")).raise_for_status().headers


@pytest.fixture
async def clicked_link(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    event = AccessEvent(EventId("epoch", 0), "cat", clock.at, FIREFOX, referer="https://guess.example/")
    await stats.record([AccessReader(Locations()).read(event)])


async def marked_parts_and_page(browser: httpx.AsyncClient, url: str) -> tuple[str, str]:
    """Return the marked parts of a page, and the whole page."""
    page = (await browser.get(url, headers={"Accept-Encoding": "identity"})).raise_for_status().text
    return "".join(re.findall(f"{START}(.*?){END}", page, re.DOTALL)), page


@pytest.mark.usefixtures("clicked_link")
@pytest.mark.parametrize("path", CLICKS_PAGES)
async def test_the_graph_is_marked_but_referrers_are_not(browser: httpx.AsyncClient, path: str) -> None:
    marked, page = await marked_parts_and_page(browser, path)
    assert 'class="graph"' in marked and "Firefox" in marked
    assert "guess.example" in page and "guess.example" not in marked


@pytest.mark.usefixtures("clicked_link")
@pytest.mark.parametrize("path", [*CLICKS_PAGES, "/ui/tags"])
async def test_marked_parts_contain_no_free_text_from_the_url(browser: httpx.AsyncClient, path: str) -> None:
    for parameter in (*DIMENSIONS, "start", "period", "from", "why"):
        marked, _ = await marked_parts_and_page(browser, f"{path}?{parameter}=guess")
        assert "guess" not in marked, parameter


@pytest.mark.parametrize(
    ("layout", "is_revealed"),
    [
        ("[{secret} {guess}]", True),
        ("{secret} {guess}", False),
        ("[{secret}]{guess}", False),
        ("{guess}[{secret}]", False),
        ("{secret}[{guess}]", False),
        ("[{secret}][{guess}]", False),
        ("[{secret} {guess}", False),
        ("{secret} {guess}]", False),
        ("[{secret} [{guess}]", False),
    ],
)
async def test_references_stay_within_a_marked_part(layout: str, is_revealed: bool) -> None:
    request = Request({"type": "http", "headers": [(b"accept-encoding", b"gzip")]})
    sizes = []
    for guess in (SECRET, SECRET[::-1]):
        page = layout.format(secret=SECRET, guess=guess).replace("[", START).replace("]", END)
        response = await compress_page(request, HTMLResponse(page), fully=False)
        assert re.sub("<.*?>", "", gzip.decompress(response.body).decode()) == re.sub("<.*?>", "", page)
        sizes.append(len(response.body))
    assert (sizes[0] != sizes[1]) == is_revealed
