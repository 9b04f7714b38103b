"""The name, logo and color of the operator on the pages that visitors see."""

import asyncio
import re
from pathlib import Path

import httpx
import pytest

from tests.web.api import created
from tests.web.conftest import Clock
from tests.web.dashboard.pages import ANA, text_of
from urlshortener.accounts.people import People
from urlshortener.branding.brand import Brand, contrast, logo_url
from urlshortener.branding.store import BrandStore
from urlshortener.errors import ConfigError, StoreUnavailable
from urlshortener.principal import ADMIN
from urlshortener.settings import Settings

SVG = b'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1 1"><path d="M0 0h1v1z"/></svg>'
BROWSER = {"Accept": "text/html"}


@pytest.fixture
def logo(tmp_path: Path) -> Path:
    path = tmp_path / "logo.svg"
    path.write_bytes(SVG)
    return path


@pytest.fixture
async def brand(logo: Path, brands: BrandStore) -> Brand:
    """A brand from settings, on all pages."""
    settings = Settings.read({"BRAND_NAME": "Müller & Co", "BRAND_LOGO": str(logo), "BRAND_COLOR": "#FFDD00"})
    brands.default = Brand(settings.brand_name, settings.brand_logo, settings.brand_color)
    return await brands.reload()


@pytest.mark.parametrize(
    ("path", "title"),
    [
        ("/nobody", "Link not found"),
        ("/later", "This link does not work yet"),
        ("/deleted", "Link no longer available"),
        ("/cat+", "Link preview"),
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


async def save(browser: httpx.AsyncClient, file: bytes = b"", **fields: str) -> httpx.Response:
    form = {"name": "", "color": "", **fields}
    return await browser.post("/ui/branding", data=form, files={"logo": ("logo", file)}, follow_redirects=True)


async def test_visitors_see_what_an_admin_has_saved(browser: httpx.AsyncClient, shortener: httpx.AsyncClient) -> None:
    assert "Saved." in text_of(await save(browser, SVG, name="Müller\u3000& Co", color="#0a5d3a"))
    page = (await shortener.get("/nobody", headers=BROWSER)).text
    assert f'<header><img src="{logo_url(SVG)}" alt="">Müller &amp; Co</header>' in page
    assert "--accent: #0a5d3a" in page


@pytest.mark.parametrize("path", ["/ui/sign-in", "/ui/invitation/{token}", "/ui/invitation/unknown"])
async def test_the_pages_for_signing_in_show_the_name_and_the_logo(
    visitor: httpx.AsyncClient, people: People, brand: Brand, path: str
) -> None:
    page = await visitor.get(path.format(token=await people.invite(ADMIN, ANA)))
    assert " · Müller &amp; Co</title>" in page.text
    assert f'src="{brand.logo}" alt="">Müller &amp; Co<' in page.text
    assert "img-src 'self' data:;" in page.headers["Content-Security-Policy"]


@pytest.mark.parametrize(("name", "shown"), [("", "url-shortener"), ("<Acme>", "&lt;Acme&gt;")])
async def test_without_a_logo_the_sign_in_page_shows_our_icon(
    browser: httpx.AsyncClient, name: str, shown: str
) -> None:
    await save(browser, name=name)
    assert re.search(f"<header>.*icon.svg[^>]*>{shown}<", (await browser.get("/ui/sign-in")).text)


@pytest.mark.parametrize(("color", "status"), [("0a5d3a", 200), ("red", 404), ("0a5d3a;}*{display:none", 404)])
async def test_only_valid_colors_have_a_style_sheet(visitor: httpx.AsyncClient, color: str, status: int) -> None:
    assert (await visitor.get(f"/ui/static/colors/{color}.css")).status_code == status


async def test_activity_shows_who_has_changed_the_branding(browser: httpx.AsyncClient, clock: Clock) -> None:
    for name in ("Acme", "Acme", ""):  # the second save changes nothing
        clock.advance(minutes=1)
        await save(browser, name=name)
    for query in ("", "?name=admin"):
        text = text_of(await browser.get(f"/ui/activity{query}"))
        assert re.findall(r"admin (\w+) the branding", text) == ["reset", "changed"]


async def test_the_logo_stays_until_it_is_removed(browser: httpx.AsyncClient, brands: BrandStore) -> None:
    await save(browser, SVG)
    await save(browser, name="Acme")
    assert brands.current == Brand("Acme", logo_url(SVG) or "")
    await save(browser, name="Acme", remove_logo="on")
    assert brands.current == Brand("Acme")


@pytest.mark.parametrize("typed", ["#00AA55", "00aa55", " #0a5 "])
async def test_a_color_may_be_typed_in_any_usual_form(
    browser: httpx.AsyncClient, brands: BrandStore, typed: str
) -> None:
    await save(browser, color=typed)
    assert brands.current.color == "#00aa55"


@pytest.mark.parametrize(
    ("file", "name", "color", "invalid"),
    [
        (b"", "x" * 61, "#0a5d3a", "name"),
        (b"", "a\0b", "#0a5d3a", "name"),
        (b"", "Acme", "red;}body{", "color"),
        (b"<html>", "Acme", "#0a5d3a", "logo"),
        (SVG + b" " * 8 * 1024, "Acme", "#0a5d3a", "logo"),
    ],
    ids=["long name", "control character", "CSS", "not an image", "large image"],
)
async def test_an_invalid_form_is_shown_again_and_saves_nothing(
    browser: httpx.AsyncClient, brands: BrandStore, file: bytes, name: str, color: str, invalid: str
) -> None:
    page = await save(browser, file, name=name, color=color)
    assert re.findall(r'name="(\w+)"[^>]* aria-invalid', page.text) == [invalid]
    assert f'value="{name}"' in page.text
    assert f'value="{color}"' in page.text
    assert await brands.reload() == Brand()


async def test_the_form_asks_for_the_logo_again_after_another_error(browser: httpx.AsyncClient) -> None:
    assert "Choose it again." in text_of(await save(browser, SVG, color="red"))
    assert "Choose it again." not in text_of(await save(browser, color="red"))


async def test_an_incomplete_form_changes_nothing(browser: httpx.AsyncClient, brands: BrandStore) -> None:
    name = "\N{WOMAN}\N{ZERO WIDTH JOINER}\N{PERSONAL COMPUTER} Ltd"
    await save(browser, name=name)
    assert (await browser.post("/ui/branding", files={"other": (None, "")})).status_code == 422
    assert await brands.reload() == Brand(name)


async def test_a_very_large_upload_is_refused_in_the_form(browser: httpx.AsyncClient) -> None:
    assert "at most 8 KiB" in text_of(await save(browser, SVG + b" " * 5_000_000))


async def test_admins_can_return_to_the_settings(browser: httpx.AsyncClient, brands: BrandStore, brand: Brand) -> None:
    button = "Use the environment variables instead"
    assert button not in text_of(await browser.get("/ui/branding"))
    assert button in text_of(await save(browser, name="Acme"))
    assert brands.current == Brand("Acme", brand.logo)
    assert "cannot be undone" in text_of(await browser.post("/ui/branding/default"))
    assert brands.current.name == "Acme"
    await browser.post("/ui/branding/default", data={"confirmed": "yes"})
    assert brands.current == brand


async def test_the_brand_remains_during_a_database_outage(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, brands: BrandStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    await save(browser, name="Acme")
    has_failed = asyncio.Event()

    async def fail(work: object) -> None:
        has_failed.set()
        raise StoreUnavailable("The database is down.")

    monkeypatch.setattr(brands._database, "read", fail)
    reloading = asyncio.create_task(brands.reload_regularly())
    await has_failed.wait()
    assert "<header>Acme</header>" in (await shortener.get("/nobody", headers=BROWSER)).text
    assert reloading.cancel(), "the task must survive the outage"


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
    policy = real.headers["Content-Security-Policy"]
    assert "frame-ancestors 'none'" in policy
    assert shown.headers["Content-Security-Policy"] == policy.replace("ancestors 'none'", "ancestors 'self'")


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


def test_a_dark_blue_stays_blue_when_it_is_lightened() -> None:
    red, _, blue = bytes.fromhex(Brand(color="#0b2545").color_on_dark[1:])
    assert blue > 2 * red


def test_a_color_that_is_almost_black_becomes_gray() -> None:
    parts = bytes.fromhex(Brand(color="#000001").color_on_dark[1:])
    assert max(parts) - min(parts) < 10


@pytest.mark.parametrize("start", [b"", b'<?xml version="1.0"?>', b'<?xml\nversion="1.0"?>'])
def test_an_svg_file_may_begin_with_a_declaration(start: bytes) -> None:
    assert logo_url(start + SVG)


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
