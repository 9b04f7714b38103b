"""QR codes of links. The tests read the images again with a decoder."""

import re

import httpx
import png  # type: ignore[import-untyped]
import pytest
import segno

from tests.web.api import created, problem
from tests.web.conftest import Clock, FakeSpool, Links, client_for, make_shortener
from tests.web.qr_reader import read_png, read_svg
from urlshortener.server.readiness import Readiness
from urlshortener.web.qr_code import inline_qr_code

PNG = "/api/v1/urls/cat/qr.png"
SVG = "/api/v1/urls/cat/qr.svg"


@pytest.fixture(autouse=True)
async def cat(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")


async def test_a_qr_code_contains_the_short_url_and_marks_visits_as_scans(shortener: httpx.AsyncClient) -> None:
    assert read_png((await shortener.get(PNG)).content).text == "http://s.example/cat?qr"
    assert read_svg((await shortener.get(SVG)).text).text == "http://s.example/cat?qr"
    assert (await shortener.get("/cat?qr")).status_code == 307


async def test_a_qr_code_begins_with_the_public_url(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    async with client_for(make_shortener(links, spool, clock, readiness, "https://go.example")) as client:
        assert read_png((await client.get(PNG)).content).text == "https://go.example/cat?qr"


@pytest.mark.parametrize(("path", "media_type"), [(PNG, "image/png"), (SVG, "image/svg+xml")])
async def test_a_qr_code_is_a_file_that_is_not_cached(shortener: httpx.AsyncClient, path: str, media_type: str) -> None:
    headers = (await shortener.get(path)).headers
    assert headers["content-type"].partition(";")[0] == media_type
    assert headers["content-disposition"] == f'inline; filename="cat.{path[-3:]}"'
    assert headers["cache-control"] == "no-store"


@pytest.mark.parametrize("size", [64, 65, 500, 2048])
@pytest.mark.parametrize("margin", [0, 4])
async def test_a_qr_code_has_exactly_the_requested_size(shortener: httpx.AsyncClient, size: int, margin: int) -> None:
    style = {"size": size, "margin": margin}
    content = (await shortener.get(PNG, params=style)).content
    assert png.Reader(bytes=content).read()[:2] == (size, size)
    assert read_png(content).text == "http://s.example/cat?qr"
    assert f'width="{size}" height="{size}"' in (await shortener.get(SVG, params=style)).text


@pytest.mark.parametrize("level", "LMQH")
async def test_a_qr_code_has_at_least_the_requested_error_correction(shortener: httpx.AsyncClient, level: str) -> None:
    found = read_png((await shortener.get(PNG, params={"error_correction": level})).content)
    assert "LMQH".index(found.ec_level) >= "LMQH".index(level)


async def test_colours_can_be_chosen(shortener: httpx.AsyncClient) -> None:
    style = {"color": "1a2b3c", "background": "#FE9"}
    content = (await shortener.get(PNG, params=style)).content
    assert read_png(content).text == "http://s.example/cat?qr"
    assert png.Reader(bytes=content).read()[3]["palette"] == [(0xFF, 0xEE, 0x99), (0x1A, 0x2B, 0x3C)]
    assert re.findall('fill="(.*?)"', (await shortener.get(SVG, params=style)).text) == ["#ffee99", "#1a2b3c"]


async def test_the_background_can_be_transparent(shortener: httpx.AsyncClient) -> None:
    style = {"color": "f00", "background": "transparent"}
    content = (await shortener.get(PNG, params=style)).content
    assert read_png(content).text == "http://s.example/cat?qr"
    assert png.Reader(bytes=content).read()[3]["palette"] == [(255, 255, 255, 0), (255, 0, 0, 255)]
    assert re.findall('fill="(.*?)"', (await shortener.get(SVG, params=style)).text) == ["#ff0000"]


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("size=63", "size"),
        ("size=2049", "size"),
        ("size=big", "size"),
        ("size=64&margin=20", "size"),  # less than a pixel for each module
        ("margin=-1", "margin"),
        ("margin=21", "margin"),
        ("error_correction=X", "error_correction"),
        ("color=red", "color"),
        ("color=12345", "color"),
        ("color=transparent", "color"),
        ("color=", "color"),
        ("background=%E2%91%A0%E2%91%A0%E2%91%A0", "background"),
        ("color=ff0", "color"),  # yellow on white
        ("color=fff&background=000", "color"),
        ("colour=000", "colour"),
    ],
)
async def test_an_invalid_style_is_rejected(shortener: httpx.AsyncClient, query: str, field: str) -> None:
    assert problem(await shortener.get(f"{PNG}?{query}")) == (422, "INVALID_PARAMETER", field)


async def test_only_existing_links_have_a_qr_code(shortener: httpx.AsyncClient) -> None:
    await shortener.delete("/api/v1/urls/cat")
    for path in (PNG, SVG, "/api/v1/urls/unknown1/qr.svg"):
        assert problem(await shortener.get(path))[:2] == (404, "NOT_FOUND")


async def test_qr_codes_require_the_api_key(shortener: httpx.AsyncClient) -> None:
    del shortener.headers["X-Api-Key"]
    for path in (PNG, SVG):
        assert problem(await shortener.get(path))[:2] == (401, "UNAUTHORIZED")


def test_the_image_in_a_page_has_a_line_through_each_dark_module() -> None:
    drawn: set[tuple[int, int]] = set()
    for left, top, strokes in re.findall(r"M(\d+) (\d+)\.5([mh\d ]*)", inline_qr_code("https://s.example", "cat")):
        x = int(left)
        for light, dark in re.findall(r"m(\d+) 0h(\d+)", strokes):
            x += int(light) + int(dark)
            drawn |= {(column, int(top)) for column in range(x - int(dark), x)}
    rows = segno.make_qr("https://s.example/cat?qr", error="M", mask=0).matrix
    assert drawn == {(x, y) for y, row in enumerate(rows, 4) for x, is_dark in enumerate(row, 4) if is_dark}
