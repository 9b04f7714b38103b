"""The preview of an import reports all errors of a row's code, and suggests another code."""

import re

import httpx
import pytest

from tests.web.dashboard.imports import check
from tests.web.dashboard.pages import shorten, text_of
from urlshortener.web.dashboard.imports.table import PART_ROWS


def suggestions(page: httpx.Response) -> list[str]:
    return re.findall(r"(?:>Use|Keep it, and create) /([^<]*)<", page.text)


@pytest.mark.parametrize(
    ("codes", "suggested"),
    [
        (["Spring coats"], ["spring-coats"]),
        (["cat"], ["cat-3"]),
        (["https://bit.ly/Ab1", "localhost:8080/dog/", "spring/sale"], ["Ab1", "dog", "spring-sale"]),
        (["CAT"], ["CAT-3"]),
        (["Cat!"], ["cat-3"]),
        (["cat", "Cat!", "cat-3"], ["cat-4", "cat-5"]),
        (["Spring coats", "spring-coats"], ["spring-coats-2"]),
        (["dog", "dog"], ["dog-2", "dog-3"]),
        (["a!", "admin"], []),
    ],
)
async def test_a_free_code_is_suggested_for_an_invalid_or_taken_one(
    browser: httpx.AsyncClient, codes: list[str], suggested: list[str]
) -> None:
    for code in ("cat", "cat-2"):
        await shorten(browser, "https://example.com/old", code=code)
    page = await check(browser, "url,code\n" + "".join(f"example.com/{n},{code}\n" for n, code in enumerate(codes)))
    assert suggestions(page) == suggested
    assert re.findall(r'(?:<noscript>\(e\.g\.|value="create) ([\w-]+)', page.text) == suggested


@pytest.mark.parametrize(
    ("rows", "suggested"),
    [
        (["EXAMPLE.com/watch?v=a,mail"], ["intro-video"]),
        (["example.com/watch?v=a,mail"] * 2, ["intro-video"]),
        (["example.com/watch?v=b,mail"], ["intro-video-2"]),
        (["example.com/watch?v=a,poster"], ["intro-video-2"]),
    ],
)
async def test_a_taken_code_is_suggested_only_if_its_link_has_the_same_target(
    browser: httpx.AsyncClient, rows: list[str], suggested: list[str]
) -> None:
    """The code was corrected during an earlier import, but not in the file. With it, the row is skipped."""
    await shorten(browser, "https://example.com/watch?v=a&utm_source=mail", code="intro-video")
    table = "url,utm_source,code\n" + "".join(f"{row},Intro video\n" for row in rows)
    assert suggestions(await check(browser, table)) == suggested


async def test_the_code_of_a_row_in_a_later_part_is_not_suggested(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/old", code="cat")
    table = "url,code\nexample.com/new,cat\n" + "example.com/,\n" * PART_ROWS + "example.com/printed,cat-2"
    assert suggestions(await check(browser, table)) == ["cat-3"]


async def test_at_most_100_codes_are_suggested(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\n" + "".join(f"example.com/,Store {number}\n" for number in range(101)))
    assert suggestions(page) == [f"store-{number}" for number in range(100)]


@pytest.mark.parametrize(
    ("row", "is_reported"),
    [
        ("no address,cat,", True),
        (",cat,", True),
        ("example.com/cat,cat,no date", False),
        ("no address,dog,", False),
    ],
)
async def test_a_taken_code_is_reported_together_with_another_error(
    browser: httpx.AsyncClient, row: str, is_reported: bool
) -> None:
    await shorten(browser, "https://example.com/cat", code="cat")
    page = await check(browser, f"url,code,expires_at\n{row}")
    assert ("/cat already leads to https://example.com/cat" in text_of(page)) == is_reported
    assert page.text.count('aria-invalid="true"') == 1 + is_reported


async def test_an_error_names_its_column_by_the_heading(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,forward_path\nexample.com/a,perhaps")
    assert "Subpages: must be true or false." in text_of(page)
