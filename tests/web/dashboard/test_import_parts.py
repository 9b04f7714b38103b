"""Long tables, which are imported in parts."""

import base64
import html
import json
import re
import zlib
from collections.abc import Mapping
from typing import Any

import httpx
import pytest

from tests.web.dashboard.imports import TABLE, TableForm, check, codes_in, corrected, send
from tests.web.dashboard.pages import found, text_of
from urlshortener.errors import TooManyRequests
from urlshortener.links.link import Link
from urlshortener.links.service import LinkService
from urlshortener.web.limits import RequestLimits

LONG_URLS = [f"https://example.com/{n}" for n in range(2_100)]


async def test_tags_are_added_to_all_parts_of_a_table_and_corrected_in_one_field(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("pages.PART_ROWS", "preview.PART_ROWS", "preview._SHOWN_ROWS", "table.PART_ROWS"):
        monkeypatch.setattr(f"urlshortener.web.dashboard.imports.{name}", 1)
    fields = TableForm((await check(browser, TABLE)).text).fields
    assert (await send(browser, fields, added_tags="x" * 257)).status_code == 422
    invalid = await send(browser, fields, added_tags="x" * 65)
    assert "A tag must have 1 to 64 characters" in text_of(invalid)
    progress = await send(browser, corrected(invalid, "x" * 65, "spring, mail"))
    assert (await send(browser, TableForm(progress.text).fields)).status_code == 303
    assert len(await found(browser, tag="spring")) == 2
    assert await found(browser, tag="sale") == ["ant"]


async def test_a_long_table_is_shown_in_part_and_created_completely(browser: httpx.AsyncClient) -> None:
    urls = [f"https://example.com/{n}" for n in range(103)]
    checked = await check(browser, "\n".join(["url", *urls]).replace(urls[101], "no address"))
    assert re.findall(r"Target URL, row (\d+)", checked.text)[-2:] == ["101", "103"]
    address = (await send(browser, corrected(checked, "no address", urls[101]))).headers["Location"]
    assert len(codes_in(await browser.get(address))) == 100
    assert re.findall(r"https://example.com/\d+", (await browser.get(f"{address}?csv")).text) == urls
    sheets = [(await browser.get(f"{address}?qr")).text]
    while found := re.search('href="([^"]*)">Next page', sheets[-1]):
        sheets.append((await browser.get(html.unescape(found[1]))).text)
    assert [sheet.count("QR code of") for sheet in sheets] == [20, 20, 20, 20, 20, 3]
    assert len(set(re.findall('QR code of [^"]*', "".join(sheets)))) == 103


async def urls_in(browser: httpx.AsyncClient, address: str) -> list[str]:
    return re.findall(r"https://example.com/\d+", (await browser.get(f"{address}?csv")).text)


async def test_a_long_table_is_created_in_parts_and_stops_at_an_error(browser: httpx.AsyncClient) -> None:
    rows = [f"{url},Store {n}" for n, url in enumerate(LONG_URLS)]
    page = await check(browser, "\n".join(["url,Store", *rows]).replace(LONG_URLS[1_500], "no address"))
    assert "Create 2,100 links" in text_of(page)
    page = await send(browser, [*TableForm(page.text).fields, ("column-0", "title")])
    assert "1,000 of 2,100 done" in text_of(page)
    page = await send(browser, TableForm(page.text).fields)
    assert "1 link cannot be created yet: row 1,502." in text_of(page)
    fields = corrected(page, "no address", LONG_URLS[1_500])
    for _ in range(2):  # submitting a part again creates nothing twice
        page = await send(browser, fields)
        assert "2,000 of 2,100 done" in text_of(page)
    address = (await send(browser, TableForm(page.text).fields)).headers["Location"]
    result = text_of(await browser.get(address))
    assert "2,100 links created" in result
    assert "only the first 1,000 QR codes" in result
    assert await urls_in(browser, address) == LONG_URLS
    for known_as in (address, address.partition("-")[0] + "-1000-0"):  # the second is from before the last part
        assert "https://example.com/2099,Store 2099" in (await browser.get(f"{known_as}?csv")).text


async def test_a_long_table_can_be_imported_twice(browser: httpx.AsyncClient) -> None:
    table = "url,code\n" + "".join(f"example.com/{number},link-{number}\n" for number in range(1_001))
    for result in ("1,001 links created", "No new links 1,001 links already existed"):
        progress = await send(browser, TableForm((await check(browser, table)).text).fields)
        address = (await send(browser, TableForm(progress.text).fields)).headers["Location"]
        assert result in text_of(await browser.get(address))
    progress = await send(browser, TableForm((await check(browser, table + "no address,")).text).fields)
    stopped = text_of(await send(browser, TableForm(progress.text).fields))
    assert "1 link cannot be created yet" in stopped and "created so far" not in stopped


async def test_the_result_of_a_long_table_loads_only_the_links_that_it_shows(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    checked = await check(browser, "url\n" + "".join(f"example.com/{number}\n" for number in range(130)))
    address = (await send(browser, TableForm(checked.text).fields)).headers["Location"]
    monkeypatch.setattr("urlshortener.web.dashboard.imports.result_page.PART_ROWS", 120)
    find_created, loaded = LinkService.find_created, []

    async def find_and_count(*arguments: Any) -> Mapping[str, Link]:
        links = await find_created(*arguments)
        loaded.append(len(links))
        return links

    monkeypatch.setattr(LinkService, "find_created", find_and_count)
    assert "130 links created" in text_of(await browser.get(address))
    first, last = [await browser.get(f"{address}?qr&start={start}") for start in (0, 120)]
    assert loaded == [100, 20, 130]
    assert "130 QR codes" in text_of(first)
    assert [(page.text.count('role="img"'), "Next page" in page.text) for page in (first, last)] == [
        (20, True),
        (10, False),
    ]


async def test_the_errors_of_a_long_table_can_be_left_for_the_end(browser: httpx.AsyncClient) -> None:
    urls = ["first error", *LONG_URLS[:1_100], "second error"]
    page = await check(browser, "\n".join(["url", *urls]))
    page = await send(browser, TableForm(page.text).fields, valid="yes")
    assert "1,000 of 1,102 done" in text_of(page)
    page = await send(browser, TableForm(page.text).fields)
    assert [text for name, text in TableForm(page.text).fields if name == "url"] == ["first error", "second error"]
    [created] = re.findall('href="(/ui/import/[^"]*)"', page.text)
    assert await urls_in(browser, created) == LONG_URLS[:1_100]


async def test_more_errors_than_fit_in_a_part_can_be_left_for_the_end(browser: httpx.AsyncClient) -> None:
    wrong = [f"error {n}" for n in range(1_100)]
    rows = [f"{url},Store {n}" for n, url in enumerate([*wrong, *LONG_URLS[:3]])]
    page = await check(browser, "\n".join(["url,Store", *rows]))
    page = await send(browser, TableForm(page.text).fields, valid="yes")
    page = await send(browser, TableForm(page.text).fields)
    [created] = re.findall('href="(/ui/import/[^"]*)"', page.text)
    assert await urls_in(browser, created) == LONG_URLS[:3]
    text = (await send(browser, TableForm(page.text).fields, back="yes")).text
    assert re.findall(r"(error \d+)\t+(Store \d+)", text) == [(url, f"Store {n}") for n, url in enumerate(wrong)]


async def test_submitting_a_part_again_after_a_correction_does_not_repeat_later_parts(
    browser: httpx.AsyncClient,
) -> None:
    checked = await check(browser, "\n".join(["url", "no address", *LONG_URLS[1:1_002]]))
    for fields in (TableForm(checked.text).fields, corrected(checked, "no address", LONG_URLS[0])):
        page = await send(browser, fields, valid="yes")
        page = await send(browser, TableForm(page.text).fields)
    assert await urls_in(browser, page.headers["Location"]) == LONG_URLS[:1_002]


async def test_an_import_ends_if_only_empty_rows_are_left(browser: httpx.AsyncClient) -> None:
    rows = [f"{n},{url}" for n, url in enumerate([*LONG_URLS[:2], *[""] * 1_000])]
    page = await check(browser, "\n".join(["Position,url", *rows]))
    created = await send(browser, TableForm(page.text).fields)
    assert await urls_in(browser, created.headers["Location"]) == LONG_URLS[:2]


async def test_one_very_wide_row_does_not_slow_down_a_long_table(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\n" + "a.example\n" * 20_000 + "," * 200_000 + "stray")
    assert "“stray” is in a column without a name." in text_of(page)


async def test_a_long_table_waits_for_the_limit_on_new_links(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise TooManyRequests(42)

    page = await check(browser, "\n".join(["url", *LONG_URLS[:1_001]]))
    page = await send(browser, TableForm(page.text).fields)
    with monkeypatch.context() as patch:
        patch.setattr(RequestLimits, "count_new_links", refuse)
        page = await send(browser, TableForm(page.text).fields)
    assert 'hx-trigger="load delay:42s' in page.text
    address = (await send(browser, TableForm(page.text).fields)).headers["Location"]
    assert await urls_in(browser, address) == LONG_URLS[:1_001]


async def test_corrected_rows_keep_their_position_in_a_long_table(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "\n".join(["url", *LONG_URLS[:5], "no address", *LONG_URLS[6:1_100]]))
    page = await send(browser, TableForm(page.text).fields, valid="yes")
    page = await send(browser, TableForm(page.text).fields)
    for _ in range(2):
        result = await send(browser, corrected(page, "no address", LONG_URLS[5]))
        assert await urls_in(browser, result.headers["Location"]) == LONG_URLS[:1_100]


async def test_a_row_is_not_created_twice_if_it_is_corrected_on_an_earlier_page_too(browser: httpx.AsyncClient) -> None:
    first = await check(browser, "\n".join(["url", "no address", LONG_URLS[1]]))
    rest = await send(browser, TableForm(first.text).fields, valid="yes")
    for page in (rest, first):
        result = await send(browser, corrected(page, "no address", LONG_URLS[0]))
        assert await urls_in(browser, result.headers["Location"]) == LONG_URLS[:2]


async def test_a_very_repetitive_table_is_imported_completely(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,note\n" + f"https://example.com/1,{'a' * 900}\n" * 1_100)
    progress = await send(browser, TableForm(page.text).fields)
    created = await send(browser, TableForm(progress.text).fields)
    assert len(await urls_in(browser, created.headers["Location"])) == 1_100


async def test_a_small_form_cannot_contain_a_large_table(browser: httpx.AsyncClient) -> None:
    content = json.dumps({"cells": {"url": ["example.com"], "title": ["a" * 1_000_000]}})
    rest = base64.b64encode(zlib.compress(content.encode())).decode()
    assert (await send(browser, [("id", "0" * 16), ("rest", rest)], back="yes")).status_code == 422


async def test_a_long_table_with_many_empty_columns_is_rejected_before_the_preview(browser: httpx.AsyncClient) -> None:
    header = ",".join(["url", *(f"Column {number}" for number in range(99))])
    page = await check(browser, header + "\na.example" * 20_001)
    assert "more than 2,000,000 cells. Remove the columns that you do not need." in text_of(page)
