"""One button saves a table that both updates links and creates new ones."""

import html
import re
from unittest.mock import patch

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.dashboard.imports import (
    NEW,
    OLD,
    TableForm,
    check,
    codes_with_new_target,
    corrected,
    create,
    send,
    update,
)
from tests.web.dashboard.pages import shorten, text_of
from tests.web.dashboard.undo import NO_HOSTS
from urlshortener.errors import Unavailable
from urlshortener.links.link import Change
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.imports import preview, result_page, updates
from urlshortener.web.dashboard.imports.importer import Importer

TABLE = f"url,code\n{NEW},ant\n{NEW},dog\n{NEW},bee\n{OLD},cat"
NOT_FINISHED = "The import is not finished yet."


@pytest.fixture(autouse=True)
async def existing_links(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, OLD, code=code)


def copied_codes(page: httpx.Response) -> list[str]:
    [urls] = re.findall('data-name="all short links" data-copy="([^"]*)"', page.text)
    return [url.rpartition("/")[2] for url in html.unescape(urls).split("\n")]


async def test_one_button_updates_and_creates(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, TABLE)
    assert "<h1>Update 2 links and create 1 link</h1>" in page.text and "After the update" not in page.text
    result = await update(browser, page)
    assert "1 link created 2 links were updated." in text_of(result) and "1 row was skipped" in text_of(result)
    assert await codes_with_new_target(links) == {"ant", "bee", "dog"}
    assert copied_codes(result) == ["ant", "dog", "bee", "cat"] and "starting at row 2." in text_of(result)


async def test_pressing_the_button_again_creates_nothing_twice(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, f"url,code\n{NEW},ant\n{NEW}/other,\n{NEW},bee")
    first, second = await update(browser, page), await update(browser, page)
    assert copied_codes(first) == copied_codes(second)
    assert len((await links.service.list(ADMIN, 10)).links) == 4


async def test_deleting_the_import_keeps_the_existing_links(browser: httpx.AsyncClient, links: Links) -> None:
    result = await update(browser, await check(browser, TABLE))
    await browser.post(result.url, data={"confirmed": "yes"})
    assert await codes_with_new_target(links) == {"ant", "bee"}


async def test_a_new_error_stops_the_import_after_the_updates(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, TABLE)
    page = await update(browser, page, corrected(page, "dog", "a dog"))
    assert f"2 links were updated. {NOT_FINISHED}" in text_of(page) and "1 link cannot be created" in text_of(page)
    assert [row["code"] for row in await create(browser, corrected(page, "a dog", "dog"))] == ["dog"]


async def test_a_link_that_has_changed_since_the_preview_stops_the_import(
    browser: httpx.AsyncClient, links: Links
) -> None:
    page = await check(browser, TABLE)
    await links.service.update(ADMIN, "ant", Change(title="From a colleague"), NO_HOSTS)
    assert "1 link was not updated." in text_of(await update(browser, page))
    assert await codes_with_new_target(links) == {"bee"}


@pytest.mark.parametrize("step", ["inspect", "create"])
async def test_the_updates_are_confirmed_if_a_later_step_fails(browser: httpx.AsyncClient, step: str) -> None:
    page = await check(browser, TABLE)
    with patch.object(Importer, step, side_effect=Unavailable("The database is down.")):
        page = await update(browser, page)
    assert f"2 links were updated. {NOT_FINISHED}" in text_of(page) and "The database is down." in text_of(page)
    assert [row["code"] for row in await create(browser, TableForm(page.text).fields)] == ["dog"]


@pytest.mark.parametrize("row", ["no address,fox", f"{OLD},"], ids=["error", "duplicate"])
async def test_nothing_is_created_while_a_row_needs_attention(
    browser: httpx.AsyncClient, links: Links, row: str
) -> None:
    assert NOT_FINISHED in text_of(await update(browser, await check(browser, f"{TABLE}\n{row}")))
    assert await codes_with_new_target(links) == {"ant", "bee"}


async def test_a_corrected_error_needs_no_second_step(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"{TABLE}\nno address,fox")
    assert "<h1>Check the import</h1>" in page.text and "will be created" not in page.text
    assert "2 links created" in text_of(await update(browser, page, corrected(page, "no address", NEW)))


async def test_a_correction_that_repeats_a_row_is_shown_first(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"{TABLE}\n{NEW}/other,\nno address,")
    page = await update(browser, page, corrected(page, "no address", f"{NEW}/other"))
    assert NOT_FINISHED in text_of(page) and "This row repeats an earlier row" in text_of(page)


async def test_each_updated_link_leads_to_its_history(browser: httpx.AsyncClient) -> None:
    result = await update(browser, await check(browser, TABLE))
    assert re.findall('href="/ui/links/([a-z]+)[?]tab=history"', result.text) == ["ant", "bee"]


async def test_a_duplicate_of_a_new_target_is_shown_first(browser: httpx.AsyncClient, links: Links) -> None:
    page = await update(browser, await check(browser, f"url,code\n{NEW},ant\n{NEW}/b,bee\n{NEW},"))
    assert "This row would create a duplicate" in text_of(page)
    assert await codes_with_new_target(links) == {"ant"}


async def test_one_step_is_not_promised_if_an_updated_row_has_an_invalid_cell(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"url,code,expires_at\n{NEW},ant,soon\n{NEW},bee,\n{NEW},dog,")
    assert "<h1>Update 2 existing links</h1>" in page.text
    assert "After the update, you can create the new link." in text_of(page)


async def test_the_last_of_several_updates_also_creates(browser: httpx.AsyncClient, links: Links) -> None:
    with patch.object(preview, "MAX_UPDATES", 1), patch.object(updates, "MAX_UPDATES", 1):
        page = await update(browser, await check(browser, TABLE))
        assert await codes_with_new_target(links) == {"ant"}
        await update(browser, page)
    assert await codes_with_new_target(links) == {"ant", "bee", "dog"}


async def test_a_link_that_is_kept_with_another_target_is_not_copied(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"url,code\n{NEW},dog\n{NEW},ant\n{NEW},eel\n{OLD},cat")
    result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
    assert copied_codes(result) == ["dog", "", "eel", "cat"] and ">Copy the short links<" in result.text


async def test_the_button_says_so_if_it_copies_only_the_new_links(browser: httpx.AsyncClient) -> None:
    with patch.object(result_page, "LINKS_ON_A_PAGE", 2):
        result = await update(browser, await check(browser, TABLE))
    assert copied_codes(result) == ["dog"] and ">Copy the new short link<" in result.text


async def test_another_site_cannot_forge_a_result(browser: httpx.AsyncClient) -> None:
    path = (await update(browser, await check(browser, TABLE))).url.path
    forged_id = "0000000000000000-0-0-7-3"
    browser.headers["Sec-Fetch-Site"] = "cross-site"
    page = await browser.get(f"{path}?updated=7&existing=2,cat&counts={forged_id}", follow_redirects=True)
    assert page.url.query == b"" and copied_codes(page) == ["dog"]
    assert (await browser.get(f"/ui/import/{forged_id}?counts={forged_id}", follow_redirects=True)).status_code == 404


async def test_a_result_lists_only_real_links(browser: httpx.AsyncClient) -> None:
    result = await update(browser, await check(browser, TABLE))
    url = f"{result.url.path}?existing=1,missing&existing=x,ant&existing=2,%00&existing=3,ant"
    assert copied_codes(await browser.get(url)) == ["dog"]
