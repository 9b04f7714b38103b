"""The name, logo and color of the operator on the pages that visitors see."""

from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.web.api import created
from tests.web.pages import text_of
from urlshortener.errors import ConfigError
from urlshortener.settings import Settings
from urlshortener.web.brand import Brand, contrast
from urlshortener.web.pages import use_brand

SVG = b'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1 1"><path d="M0 0h1v1z"/></svg>'
BROWSER = {"Accept": "text/html"}


@pytest.fixture
def logo(tmp_path: Path) -> Path:
    path = tmp_path / "logo.svg"
    path.write_bytes(SVG)
    return path


@pytest.fixture
def brand(logo: Path) -> Iterator[Brand]:
    """A brand from settings, on all pages."""
    settings = Settings.read({"BRAND_NAME": "Müller & Co", "BRAND_LOGO": str(logo), "BRAND_COLOR": "#FFDD00"})
    brand = Brand(settings.brand_name, settings.brand_logo, settings.brand_color)
    use_brand(brand)
    yield brand
    use_brand(Brand())


@pytest.mark.parametrize(
    ("path", "title"),
    [
        ("/nobody", "Link not found"),
        ("/later", "This link does not work yet"),
        ("/deleted", "Link no longer available"),
        ("/cat+", "This short link leads to"),
    ],
)
async def test_pages_for_visitors_show_the_brand_and_load_no_other_files(
    shortener: httpx.AsyncClient, brand: Brand, path: str, title: str
) -> None:
    await created(shortener, code="cat")
    await created(shortener, code="later", starts_at="2100-01-01T00:00:00Z")
    await created(shortener, code="deleted")
    await shortener.delete("/api/v1/urls/deleted")
    page = await shortener.get(path, headers=BROWSER)
    assert f"<title>{title} · Müller &amp; Co</title>" in page.text
    assert brand.color_on_light in page.text
    assert f'<img src="{brand.logo}"' in page.text
    assert page.text.count("src=") == 1
    assert "default-src 'none'; img-src data:; style-src 'sha256-" in page.headers["Content-Security-Policy"]
    assert len(page.content) < 4_000


@pytest.mark.usefixtures("brand")
async def test_admins_see_the_current_settings(browser: httpx.AsyncClient) -> None:
    text = text_of(await browser.get("/ui/branding"))
    assert "Name Müller & Co BRAND_NAME" in text
    assert "#ffdd00 BRAND_COLOR" in text
    assert "Not set" not in text


async def test_admins_see_which_settings_are_missing(browser: httpx.AsyncClient) -> None:
    assert text_of(await browser.get("/ui/branding?example=unknown")).count("Not set") == 3


@pytest.mark.usefixtures("brand")
@pytest.mark.parametrize(("example", "path"), [("404", "/nobody"), ("410", "/deleted")])
async def test_an_example_is_the_page_that_visitors_get(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, example: str, path: str
) -> None:
    await created(shortener, code="deleted")
    await shortener.delete("/api/v1/urls/deleted")
    german = {**BROWSER, "Accept-Language": "de"}
    shown = await browser.get(f"/ui/branding?example={example}", headers=german)
    real = await shortener.get(path, headers=german)
    assert shown.text == real.text
    assert shown.headers["Content-Security-Policy"] == real.headers["Content-Security-Policy"]


async def test_without_a_logo_no_images_are_allowed(shortener: httpx.AsyncClient) -> None:
    page = await shortener.get("/nobody", headers=BROWSER)
    assert "img-src" not in page.headers["Content-Security-Policy"]


@pytest.mark.parametrize("color", ["", "#000000", "#ffffff", "#ffdd00", "#0000ff", "#808080", "#ff0000", "#00ff88"])
def test_every_color_becomes_readable_in_both_color_schemes(color: str) -> None:
    brand = Brand(color=color)
    for background in ("#ffffff", "#f6f7f9"):
        assert contrast(brand.color_on_light, background) >= 4.5
    for background in ("#14171c", "#1d2128"):
        assert contrast(brand.color_on_dark, background) >= 4.5


def test_a_readable_color_is_not_changed() -> None:
    assert Brand(color="#0a5d3a").color_on_light == "#0a5d3a"


def test_contrast_is_the_ratio_that_wcag_defines() -> None:
    assert contrast("#000000", "#ffffff") == pytest.approx(21)
    assert contrast("#767676", "#ffffff") == pytest.approx(4.54, abs=0.01)


@pytest.mark.parametrize("content", [b"", b"<html>", b"GIF89a", SVG + b" " * 16 * 1024])
def test_a_file_that_is_no_small_image_is_refused(logo: Path, content: bytes) -> None:
    logo.write_bytes(content)
    with pytest.raises(ConfigError, match=r"BRAND_LOGO: .* is not an SVG, PNG, JPEG or WebP image of at most 16 KiB"):
        Settings.read({"BRAND_LOGO": str(logo)})


@pytest.mark.parametrize("start", [b"\x89PNG\r\n\x1a\n", b"\xff\xd8\xff\xe0", b"RIFF\x0a\x00\x00\x00WEBPVP8 "])
def test_the_type_of_a_logo_is_found_in_its_content(logo: Path, start: bytes) -> None:
    logo.write_bytes(start)
    assert "svg" not in Settings.read({"BRAND_LOGO": str(logo)}).brand_logo


@pytest.mark.parametrize(
    ("setting", "value"),
    [("BRAND_LOGO", "/missing.svg"), ("BRAND_COLOR", "green"), ("BRAND_NAME", "x" * 61), ("BRAND_NAME", "a\nb")],
)
def test_other_invalid_values_are_refused(setting: str, value: str) -> None:
    with pytest.raises(ConfigError, match=f"{setting}: .* is not a"):
        Settings.read({setting: value})
