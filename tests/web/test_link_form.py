"""Campaign parameters and dates in the forms for a link."""

import html
import re
from datetime import UTC, datetime

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.test_dashboard import save, shorten, text_of
from urlshortener.principal import ADMIN

CAMPAIGN = "utm_source=poster&utm_campaign=a%20%26%20b"


async def offered_parameters(browser: httpx.AsyncClient) -> list[str]:
    page = await browser.get("/ui/links/cat?saved=1")
    return [html.unescape(value) for value in re.findall('name="add_parameters" value="([^"]+)"', page.text)]


async def test_the_parameters_of_the_old_target_can_be_added_to_the_new_one(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, f"https://example.com/old?{CAMPAIGN}", code="cat")
    await save(browser, "cat", url="https://example.com/new?size=2#top")
    [parameters] = await offered_parameters(browser)
    await save(browser, "cat", add_parameters=parameters)
    assert (await links.service.get(ADMIN, "cat")).target == f"https://example.com/new?size=2&{CAMPAIGN}#top"
    assert await offered_parameters(browser) == []


@pytest.mark.parametrize("change", [{}, {"title": "Cat"}, {"url": "https://example.com/?utm_source=radio"}])
async def test_no_parameters_are_offered_if_the_target_has_some(
    browser: httpx.AsyncClient, change: dict[str, str]
) -> None:
    await shorten(browser, f"https://example.com/old?{CAMPAIGN}", code="cat")
    await save(browser, "cat", **change)
    assert await offered_parameters(browser) == []


async def test_the_source_becomes_a_tag_on_request(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", utm_source="Poster", source_tag="on")
    await shorten(browser, "https://example.com/", code="dog", utm_source="Poster")
    assert [(await links.service.get(ADMIN, code)).tags for code in ("cat", "dog")] == [("poster",), ()]
    checked = 'name="source_tag" type="checkbox" checked'
    assert checked in (await browser.get("/ui?like=cat")).text
    assert checked not in (await browser.get("/ui?like=dog")).text


async def test_a_new_link_works_until_the_end_of_its_last_day(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", expires_at="2030-01-15", zone="Asia/Tokyo")
    assert (await links.service.get(ADMIN, "cat")).expires_at == datetime(2030, 1, 15, 15, tzinfo=UTC)


@pytest.mark.parametrize("day", ["2020-01-01", "soon", "9999-12-31"])
async def test_an_invalid_last_day_stays_in_the_form(browser: httpx.AsyncClient, day: str) -> None:
    page = await shorten(browser, "https://example.com/", expires_at=day)
    assert re.search(f'name="expires_at"[^>]*aria-invalid="true"[^>]*value="{day}"', page.text)


async def test_one_checkbox_removes_the_start_and_the_end(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", starts_at="2030-01-01", expires_at="2030-01-15")
    text = text_of(await browser.get("/ui/links/cat"))
    assert "scheduled from Jan 1, 2030" in text and "set the end to Jan 15, 2030" in text
    await save(browser, "cat", remove_dates="on")
    link = await links.service.get(ADMIN, "cat")
    assert (link.starts_at, link.expires_at) == (None, None)


async def test_the_page_of_a_disabled_link_says_who_disabled_it(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", enabled="")
    await save(browser, "cat", title="Cat")
    assert text_of(await browser.get("/ui/links/cat")).count("Disabled by admin, Nov 23") == 1
