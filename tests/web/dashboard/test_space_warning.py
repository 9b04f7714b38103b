"""The forms for one link accept a target with a space, but warn about it."""

import httpx
import pytest

from tests.web.dashboard.pages import save, shorten

WARNING = "contains a space"
FORMS = [
    ({"url": "https://example.com/a https://example.com/b"}, True),
    ({"url": "example.com/a\N{IDEOGRAPHIC SPACE}b"}, True),
    ({"url": " < https://example.com/a%20b > "}, False),
    ({"url": "https://example.com/a", "utm_campaign": "spring sale"}, False),
]


async def is_warned(browser: httpx.AsyncClient, response: httpx.Response) -> bool:
    return WARNING in (await browser.get(response.headers["Location"])).text


@pytest.mark.parametrize(("fields", "expected"), FORMS)
async def test_a_new_link_has_a_warning_only_if_a_space_was_typed_into_its_url(
    browser: httpx.AsyncClient, fields: dict[str, str], expected: bool
) -> None:
    assert await is_warned(browser, await shorten(browser, **fields)) == expected


@pytest.mark.parametrize(("fields", "expected"), FORMS)
async def test_saved_settings_have_a_warning_only_if_a_space_was_just_typed_into_the_url(
    browser: httpx.AsyncClient, fields: dict[str, str], expected: bool
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert await is_warned(browser, await save(browser, "cat", **fields)) == expected
    assert not await is_warned(browser, await save(browser, "cat", title="Cat"))
