"""The preview of an import warns about campaign parameters that differ only in case, and can replace them."""

import html
import re

import httpx
import pytest

from tests.web.conftest import Clock
from tests.web.dashboard.imports import Fields, TableForm, check, create, send, update
from tests.web.dashboard.pages import shorten, text_of
from urlshortener.web.dashboard.imports.spellings import MAX_REPLACEMENTS


def replacements(page: httpx.Response) -> list[str]:
    return re.findall(r"utm_\w+: (\w+ → \w+)", text_of(page))


def with_replacements(page: httpx.Response) -> Fields:
    [value] = re.findall('name="replace" value="([^"]*)"', page.text)
    return [*TableForm(page.text).fields, ("replace", html.unescape(value))]


async def check_sources(browser: httpx.AsyncClient, *sources: str) -> httpx.Response:
    rows = (f"\nexample.com/{number},{source}" for number, source in enumerate(sources))
    return await check(browser, "url,utm_source" + "".join(rows))


@pytest.mark.parametrize(
    ("sources", "expected"),
    [
        (["web", "Web", "Web"], ["web → Web"]),
        (["WEB", "web", "Web"], ["WEB → web", "Web → web"]),
        (["Straße", "Strasse"], []),
    ],
)
async def test_the_most_common_spelling_is_suggested(
    browser: httpx.AsyncClient, sources: list[str], expected: list[str]
) -> None:
    page = await check_sources(browser, *sources)
    assert replacements(page) == expected
    assert ("No errors found" in page.text) == (not expected)


async def test_values_are_replaced_in_columns_and_urls_only_on_request(browser: httpx.AsyncClient) -> None:
    table = "url,utm_source,title\nexample.com/a,web,\nexample.com/b,Web,Web\nexample.com/c?utm_source=WEB#top,,"
    page = await send(browser, with_replacements(await check(browser, table)))
    assert "The UTM values were replaced" in page.text
    links = await create(browser, TableForm(page.text).fields)
    assert [link["url"].removeprefix("https://example.com/") for link in links] == [
        "a?utm_source=web",
        "b?utm_source=web",
        "c?utm_source=web#top",
    ]
    assert links[1]["title"] == "Web"
    page = await check_sources(browser, "WEB")
    assert replacements(page) == ["WEB → web"]
    [link] = await create(browser, TableForm(page.text).fields)
    assert link["url"].endswith("=WEB")


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("a=1&utm_source=A+B&z=%7e&flag", "a=1&utm_source=a%20b&z=%7e&flag"),
        ("utm_source=x&utm_source=A+B", "utm_source=x&utm_source=A+B"),
        ("a=utm_source=A+B#?utm_source=A+B", "a=utm_source=A+B#?utm_source=A+B"),
        ("utm_term={KeyWord}", "utm_term={KeyWord}"),
    ],
)
async def test_a_replacement_changes_nothing_else_in_a_url(
    browser: httpx.AsyncClient, query: str, expected: str
) -> None:
    queries = query, "utm_source=A+B", *["utm_source=a+b&utm_term={keyword}"] * 3
    page = await check(browser, "url" + "".join(f"\nexample.com/{n}?{each}" for n, each in enumerate(queries)))
    page = await send(browser, with_replacements(page), check="yes")
    assert ("url", f"example.com/0?{expected}") in TableForm(page.text).fields


async def test_all_spellings_of_saved_links_are_accepted(browser: httpx.AsyncClient, clock: Clock) -> None:
    for source in ("web", "Web"):
        await shorten(browser, f"https://example.com/?utm_source={source}")
        clock.advance(seconds=1)
    assert replacements(await check_sources(browser, "web", "Web", "WEB", "WEB")) == ["WEB → Web"]


async def test_different_parameters_are_not_compared(browser: httpx.AsyncClient) -> None:
    assert not replacements(await check(browser, "url,utm_source,utm_medium\nexample.com/a,Email,email"))


async def test_the_spelling_of_a_row_whose_link_exists_is_never_replaced(browser: httpx.AsyncClient) -> None:
    table = "url,code,utm_term\nexample.com/a,ant,web\nexample.com/b,bee,Web"
    await create(browser, TableForm((await check(browser, table)).text).fields)
    assert not replacements(await check(browser, table + "\nexample.com/c,,web\nexample.com/d,,Web"))


async def test_the_spelling_of_a_duplicate_is_never_replaced(browser: httpx.AsyncClient) -> None:
    table = "url,utm_campaign\nexample.com/a,Sale\nexample.com/b,sale\nexample.com/c,sale"
    await create(browser, TableForm((await check(browser, table)).text).fields)
    assert not replacements(await check(browser, table + "\nexample.com/d,sale"))


async def test_rows_that_become_the_same_are_marked_before_links_are_created(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_source\nexample.com/a,web\nexample.com/a,Web")
    assert "Same as row 2" in text_of(await send(browser, with_replacements(page)))


@pytest.mark.parametrize(
    "placeholder", ["*|UNIQID|*", "[EMAIL]", "$NAME$", "{KeyWord}", "%%SOURCE%%", "__CID__", "$firstName"]
)
async def test_placeholders_are_not_replaced(browser: httpx.AsyncClient, placeholder: str) -> None:
    assert "No errors found" in (await check_sources(browser, placeholder, placeholder.lower())).text


@pytest.mark.parametrize("source", ["Brand | DE", "50% Off", "$5 Off"])
async def test_a_single_delimiter_is_not_a_placeholder(browser: httpx.AsyncClient, source: str) -> None:
    assert f"{source} → {source.lower()}" in text_of(await check_sources(browser, source, source.lower()))


async def test_values_are_also_replaced_in_rows_that_are_left_out(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_source,Foo\nexample.com/a,Web,Web\nexample.com/b,web,x")
    fields = TableForm((await send(browser, with_replacements(page), leave_out="0")).text).fields
    assert [value for name, value in fields if name == "utm_source"] == ["web", "web"]
    assert ("unused", "Foo,Web,x") in fields


async def test_new_targets_are_previewed_again_after_a_replacement(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, "https://example.com/old", code=code)
    page = await check(browser, "url,code,utm_source\nexample.com/a,ant,Web\nexample.com/b,bee,web")
    page = await update(browser, page, with_replacements(page))
    assert "The UTM values were replaced" in page.text and "were updated" not in page.text
    assert "2 links were updated." in text_of(await update(browser, page))


async def test_only_the_values_that_were_shown_are_replaced(browser: httpx.AsyncClient) -> None:
    page = await check_sources(browser, *(f"{w}eb{number}" for number in range(MAX_REPLACEMENTS + 1) for w in "wW"))
    assert len(replacements(page)) == MAX_REPLACEMENTS and "and others" in text_of(page)
    assert replacements(await send(browser, with_replacements(page), check="yes")) == ["Web20 → web20"]


@pytest.mark.parametrize(
    "field", ["", "[[1]]", "[" * 10_000, '[["utm_source", "web", "longer"]]', '[["url", "a", "A"]]']
)
async def test_invalid_replacements_are_rejected(browser: httpx.AsyncClient, field: str) -> None:
    page = await check_sources(browser, "web")
    assert (await send(browser, TableForm(page.text).fields, replace=field)).status_code == 422


async def test_a_campaign_is_suggested_as_a_tag_regardless_of_case(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_campaign\nexample.com/a,Sale\nexample.com/b,SALE")
    assert ("added_tags", "sale") in TableForm(page.text).fields
