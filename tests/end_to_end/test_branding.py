"""The page "Branding" in a real browser."""

import io
import re
from collections.abc import Iterator
from typing import Literal

import httpx
import pytest
import segno
from playwright.sync_api import Browser, FilePayload, Page, expect

from tests.end_to_end.browser import new_page, open_menu, pages_of, sign_in
from tests.end_to_end.systems import API_KEY, System
from urlshortener.branding.store import RELOAD_SECONDS


def large_image(kind: str) -> FilePayload:
    """Return a PNG or SVG file that is too large for a logo. A QR code compresses badly, like a photo."""
    content = io.BytesIO()
    segno.make("".join(map(str, range(2_000))), error="L").save(content, kind, scale=20)
    assert content.tell() > 8 * 1024
    media_type = "image/png" if kind == "png" else "image/svg+xml"
    return {"name": f"logo.{kind}", "mimeType": media_type, "buffer": content.getvalue()}


@pytest.fixture
def page(chromium: Browser, system: System) -> Iterator[Page]:
    """The page "Branding". Afterwards, the default is restored."""
    with new_page(chromium) as page:
        sign_in(page, system)
        open_menu(page, "Administration").get_by_role("link", name="Branding").click()
        expect(page.frame_locator("iframe").get_by_role("heading")).to_have_text("Link no longer available")
        yield page
        url = pages_of(system)
        page.request.post(f"{url}/ui/branding/default", form={"confirmed": "yes"}, headers={"Origin": url})


def visitor_page(system: System) -> str:
    return httpx.get(f"{system.shortener}/unknown", headers={"Accept": "text/html"}, timeout=10).text


def test_the_example_shows_values_before_they_are_saved(page: Page, system: System) -> None:
    example = page.frame_locator("iframe")
    page.get_by_label("Name of your organisation").fill("Unsaved Ltd")
    expect(example.get_by_role("banner")).to_have_text("Unsaved Ltd")
    page.get_by_label("Choose from a palette").fill("#0a5d3a")
    expect(page.get_by_label("Colour")).to_have_value("#0a5d3a")
    expect(example.locator(".card")).to_have_css("border-top-color", "rgb(10, 93, 58)")
    page.get_by_label("Colour").fill("ffffff")
    expect(page.get_by_label("Choose from a palette")).to_have_value("#ffffff")
    expect(example.locator(".card")).to_have_css("border-top-color", "rgb(255, 255, 255)")
    expect(example.locator(".card svg")).to_have_css("stroke", "rgb(102, 102, 102)")  # darkened
    assert "Unsaved" not in visitor_page(system)


def test_the_example_can_be_shown_in_dark_mode(page: Page) -> None:
    page.emulate_media(color_scheme="null")  # an emulated scheme would also apply to the frame
    card = page.frame_locator("iframe").locator(".card")
    expect(card).to_have_css("background-color", "rgb(255, 255, 255)")
    page.get_by_label("Dark mode").check()
    expect(card).not_to_have_css("background-color", "rgb(255, 255, 255)")


def test_the_example_begins_in_the_theme_of_the_reader(page: Page) -> None:
    expect(page.get_by_label("Dark mode")).not_to_be_checked()
    page.emulate_media(color_scheme="dark")
    page.reload()
    expect(page.get_by_label("Dark mode")).to_be_checked()
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_text("The default branding is in use.")).to_be_visible()
    expect(page.get_by_label("Dark mode")).to_be_checked()


@pytest.mark.parametrize("kind", ["png", "svg"])
def test_a_large_logo_is_shrunk_and_can_be_removed(page: Page, kind: str) -> None:
    logo = page.frame_locator("iframe").locator("header img")
    page.get_by_label("Logo", exact=True).set_input_files(large_image(kind))
    page.get_by_role("button", name="Save").click()  # must wait for the smaller file
    expect(page.get_by_text("Saved.")).to_be_visible()
    expect(logo).to_have_attribute("src", re.compile("^data:image/webp"))
    page.get_by_label("Remove the current logo").check()
    expect(logo).to_have_count(0)
    page.get_by_label("Remove the current logo").uncheck()
    expect(logo).to_have_js_property("height", 48)


def test_a_logo_without_a_size_is_visible_on_the_sign_in_page(page: Page, system: System) -> None:
    content = b'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 100 40"/>'
    page.get_by_label("Logo").set_input_files({"name": "logo.svg", "mimeType": "image/svg+xml", "buffer": content})
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    page.goto(f"{pages_of(system)}/ui/sign-in")
    box = page.get_by_role("img", name="Logo").bounding_box()
    assert box and box["width"] > 2 * box["height"] > 50


@pytest.mark.parametrize(("scheme", "color"), [("light", "rgb(10, 93, 58)"), ("dark", "rgb(18, 166, 104)")])
def test_the_sign_in_page_has_the_color_but_the_dashboard_does_not(
    page: Page, scheme: Literal["light", "dark"], color: str
) -> None:
    page.emulate_media(color_scheme=scheme)
    save = page.get_by_role("button", name="Save")
    default_color = save.evaluate("button => getComputedStyle(button).backgroundColor")
    page.get_by_label("Colour").fill("#0a5d3a")
    save.click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    page.context.clear_cookies()
    page.reload()
    expect(page.get_by_role("button", name="Sign in").first).to_have_css("background-color", color)
    page.get_by_label("API key").fill(API_KEY)
    page.keyboard.press("Enter")
    expect(save).to_have_css("background-color", default_color)


def test_a_damaged_image_is_refused(page: Page) -> None:
    damaged: FilePayload = {"name": "logo.png", "mimeType": "image/png", "buffer": b"\x89PNG\r\n\x1a\n"}
    page.get_by_label("Logo").set_input_files(damaged)
    expect(page.get_by_role("alert")).to_have_text("Choose an SVG, PNG, JPEG or WebP image.")
    expect(page.get_by_label("Logo")).to_have_value("")
    page.get_by_label("Logo").set_input_files(large_image("png"))
    expect(page.frame_locator("iframe").locator("header img")).to_have_js_property("height", 48)
    expect(page.get_by_role("alert")).to_be_hidden()


def test_a_logo_can_be_saved_without_the_example(chromium: Browser, system: System) -> None:
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        page.route("**/*example=410", lambda route: route.abort())
        page.goto(f"{pages_of(system)}/ui/branding")
        page.get_by_label("Logo").set_input_files(large_image("png"))
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_label("New logo")).to_be_visible()
        page.get_by_role("button", name="Remove the branding").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Remove the saved branding?")
        page.get_by_role("button", name="Remove the branding").click()
        expect(page.get_by_label("Logo", exact=True)).to_be_visible()


def test_visitors_see_the_saved_name_without_a_restart(page: Page, system: System) -> None:
    page.get_by_label("Name of your organisation").fill("Example Ltd")
    page.get_by_role("button", name="Save").click()
    for _ in range(10 * (RELOAD_SECONDS + 10)):
        if "Example Ltd" in visitor_page(system):
            return
        page.wait_for_timeout(100)
    pytest.fail("shortener-service did not load the brand")


def test_admins_see_the_pages_for_visitors_and_return(page: Page) -> None:
    with page.expect_popup() as opened:
        page.get_by_role("link", name="Link preview").click()
    expect(opened.value.get_by_role("heading", level=1)).to_have_text("This short link leads to")
    opened.value.get_by_role("link", name="Continue").click()
    expect(opened.value.get_by_role("heading", level=1)).to_have_text("Branding")
