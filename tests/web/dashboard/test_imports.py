"""The pages on which many links are created from a table, requested like from a browser without JavaScript."""

import base64
import html
import re
import zlib
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.dashboard.imports import TABLE, Fields, TableForm, check, codes_in, corrected, create, finish, send
from tests.web.dashboard.pages import follow, shorten, text_of
from urlshortener.errors import StoreUnavailable
from urlshortener.links.service import LinkService
from urlshortener.principal import ADMIN


async def test_links_are_created_from_pasted_cells_in_their_order(browser: httpx.AsyncClient) -> None:
    checked = await check(browser, TABLE)
    assert "Create 2 links No errors found." in text_of(checked)
    assert "You have no links yet" in (await browser.get("/ui")).text
    created = await send(browser, TableForm(checked.text).fields)
    assert created.status_code == 303
    page = await browser.get(created.headers["Location"])
    ant, bee = codes_in(page)
    assert ant == "ant"
    assert "2 links created" in text_of(page)
    assert f"http://s.example/{bee}" in page.text
    assert "sale" in (await browser.get("/ui/links/ant")).text
    assert "https://example.com/b" in (await browser.get(f"/ui/links/{bee}")).text


async def test_line_breaks_in_a_cell_are_kept(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, "url,code,note\nexample.com,ant,one")
    await send(browser, corrected(page, "one", "one\r\ntwo"))
    assert (await links.service.get(ADMIN, "ant")).note == "one\ntwo"


async def test_submitting_a_table_again_creates_nothing_twice(browser: httpx.AsyncClient) -> None:
    fields = TableForm((await check(browser, TABLE)).text).fields
    first, second = [await send(browser, fields) for _ in range(2)]
    assert first.headers["Location"] == second.headers["Location"]
    assert len(codes_in(await browser.get("/ui"))) == 2


async def test_rows_keep_the_numbers_of_the_spreadsheet(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "Our links\nurl,title\nexample.com/a,A\n\nno URL,B\n")
    assert "cannot be created yet: row 5." in text_of(page)
    for button in ("check", "valid"):
        assert "cannot be created yet: row 5." in text_of(
            await send(browser, TableForm(page.text).fields, **{button: "1"})
        )


@pytest.mark.parametrize("numbers", ["", "7", "x " + "9" * 5_000])
async def test_rows_are_counted_from_one_if_their_numbers_are_invalid(browser: httpx.AsyncClient, numbers: str) -> None:
    page = await check(browser, "url\nexample.com/a\nno URL\n")
    assert "cannot be created yet: row 2." in text_of(await send(browser, corrected(page, "2 3", numbers)))


async def test_a_file_can_be_chosen(browser: httpx.AsyncClient) -> None:
    content = "Long URL;Slug;Title\r\nhttps://example.com/;cat;Größe\r\n".encode("cp1252")
    page = await browser.post("/ui/import", files={"table": (None, ""), "file": ("links.csv", content)})
    assert ("title", "Größe") in TableForm(page.text).fields


async def test_every_row_shows_its_error_and_nothing_is_created_until_all_are_corrected(
    browser: httpx.AsyncClient,
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    rows = ["https://example.com/1,Cat", "https://example.com/2,dog", "https://example.com/3,DOG", "no address,owl"]
    page = await check(browser, "\n".join(["url,code", *rows, "https://example.com/5,emu"]))
    text = text_of(page)
    assert "4 links cannot be created yet: row 2, row 3, row 4, row 5." in text
    assert "/cat already leads to" in text
    assert "The code dog is used for several links here." in text
    assert "This is not a URL" in text
    again = await send(browser, corrected(page, "Cat", "lynx"))
    assert "No links were created. 3 links cannot be created yet" in text_of(again)
    assert "No links were created" not in text
    assert codes_in(await browser.get("/ui")) == ["cat"]
    last = corrected(again, "DOG", "wolf")
    created = await send(browser, [(name, text.replace("no address", "example.com")) for name, text in last])
    assert codes_in(await browser.get(created.headers["Location"])) == ["lynx", "dog", "wolf", "owl", "emu"]


@pytest.mark.parametrize(
    ("cat", "dog", "expected"),
    [
        ("cat", "dog", "/cat already exists It leads to https://example.com/first"),
        ("Cat", "DOG", "/cat already leads to https://example.com/first"),
    ],
)
async def test_the_preview_says_which_link_has_a_code(
    browser: httpx.AsyncClient, cat: str, dog: str, expected: str
) -> None:
    await shorten(browser, "https://example.com/first", code="cat")
    await shorten(browser, "https://example.com/", code="dog")
    await browser.post("/ui/links/dog", data={"delete": "yes"})
    text = text_of(await check(browser, f"url,code\nexample.com/1,{cat}\nexample.com/2,{dog}"))
    assert expected in text
    assert "/dog was deleted, but is still reserved" in text


async def test_an_extended_table_creates_only_its_new_links(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code,title\nEXAMPLE.com/a,Ant,New title\nexample.com/b,bee,")
    assert "Create 1 link" in text_of(page)
    for _ in range(2):  # submitting it again gives the same result
        result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
        assert "1 link created 1 link already existed" in text_of(result)
        assert codes_in(result) == ["bee", "ant"] and "Existing links http://s.example/ant" in text_of(result)
    assert (await links.service.get(ADMIN, "ant")).title is None


async def test_a_table_with_only_existing_links_has_nothing_to_create(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/a,ant")
    assert "No new links 1 link already exists" in text_of(page) and "<button data-create" not in page.text
    await browser.post("/ui/links/ant", data={"delete": "yes"})
    assert "/ant was deleted" in text_of(await check(browser, TABLE))


async def test_rows_without_a_code_can_be_left_out_if_their_target_has_a_link(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/b,\nEXAMPLE.com/a,\nexample.com/a,other")
    assert "already has a short link: row 3" in text_of(page)
    assert text_of(page).count("Same target as /ant") == 1
    [positions] = re.findall('name="remove" value="([^"]*)"', page.text)
    page = await send(browser, TableForm(page.text).fields, remove=positions)
    assert "Create 2 links No errors found." in text_of(page)
    created = await create(browser, TableForm(page.text).fields)
    assert [link["url"] for link in created] == ["https://example.com/b", "https://example.com/a"]
    assert created[1]["code"] == "other"


@pytest.mark.parametrize(("code", "is_invalid"), [("d1", True), ("dog", False), ("'-dog", False), ("", False)])
async def test_a_row_with_an_invalid_url_also_shows_an_invalid_code(
    browser: httpx.AsyncClient, code: str, *, is_invalid: bool
) -> None:
    text = text_of(await check(browser, f"url,code\nno address,{code}"))
    assert "1 link cannot be created yet" in text and "This is not a URL" in text
    assert ("3 to 64 characters" in text) == is_invalid


async def test_a_duplicate_stays_marked_after_an_error_and_is_kept_once_edited(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url\nno address\n" + "example.com/new\n" * 110 + "example.com/a")
    page = await send(browser, TableForm(page.text).fields)
    assert "Same target as /ant" in text_of(page)
    page = await send(browser, corrected(page, "example.com/a", "example.com/b"), remove="111")
    assert ("url", "example.com/b") in TableForm(page.text).fields


async def test_skipped_rows_are_not_among_the_rows_to_correct(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/a,ant\nexample.com/b,bee\nno address,cat")
    assert "Skip rows with errors and create 1 link" in text_of(page)
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    assert ("code", "ant") not in TableForm(rest.text).fields
    address = (await send(browser, corrected(rest, "no address", "example.com/c"))).headers["Location"]
    assert "2 links created 1 link already existed" in text_of(await browser.get(address))


async def test_rows_with_errors_can_be_left_out_and_corrected_later(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,dog\nhttps://example.com/,cat")
    assert "Skip rows with errors and create 1 link" in text_of(page)
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    assert "Remaining link 1 link has been created so far." in text_of(rest)
    [created] = re.findall('href="(/ui/import/[^"]*)" target="_blank"', rest.text)  # the other rows must stay open
    assert codes_in(await browser.get(created)) == ["cat"]
    assert ("code", "cat") not in TableForm(rest.text).fields
    others = await send(browser, corrected(rest, "no address", "https://example.com/"))
    result = await browser.get(others.headers["Location"])
    assert codes_in(result) == ["dog", "cat"]


async def test_during_an_outage_the_page_says_that_other_rows_were_processed(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = await check(browser, "url\nno address\nexample.com/b")
    rest = await send(browser, TableForm(first.text).fields, valid="yes")
    monkeypatch.setattr(LinkService, "check_many", AsyncMock(side_effect=StoreUnavailable("No answer.")))
    pages = [text_of(await send(browser, TableForm(page.text).fields, check="yes")) for page in (first, rest)]
    assert ["have already been processed" in page for page in pages] == [False, True]


async def test_an_emptied_row_is_not_reported_as_a_created_link(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nexample.com/a\nno address")
    rest = await send(browser, corrected(page, "example.com/a", ""), valid="yes")
    assert "1 link cannot be created yet" in text_of(rest) and "created so far" not in text_of(rest)


@pytest.mark.parametrize(
    ("table", "message"),
    [
        ("", "The file is empty."),
        ("url,code", "There are no rows below the names of the columns."),
        ("name,code\ncat,dog", "One of them must be url."),
        pytest.param("url\n" + "a.example\n" * 100_001, "use the command `urlshortener import`.", id="too many rows"),
        ("PK\x03\x04", "save the table as CSV."),
    ],
)
async def test_a_table_that_cannot_be_read_stays_in_the_form(
    browser: httpx.AsyncClient, table: str, message: str
) -> None:
    page = await check(browser, table)
    assert message in text_of(page)
    typed = re.search(r"<textarea[^>]*>\n(.*)</textarea>", page.text, re.DOTALL)
    assert typed is not None
    assert html.unescape(typed[1]) == table


async def test_a_checked_table_can_be_changed_as_text_again(browser: httpx.AsyncClient) -> None:
    page = await check(browser, TABLE)
    back = await send(browser, corrected(page, "An ant", "Two ants"), back="yes")
    typed = re.search(r"<textarea[^>]*>\n(.*)</textarea>", back.text, re.DOTALL)
    assert typed is not None
    again = await check(browser, html.unescape(typed[1]))
    assert TableForm(again.text).fields[1:] == corrected(page, "An ant", "Two ants")[1:]


async def test_a_file_that_is_too_large_is_refused_with_advice(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "x" * (4 << 20) + "x")
    assert "use the command `urlshortener import`" in text_of(page)


async def test_the_table_is_kept_while_the_database_does_not_answer(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    fields = TableForm((await check(browser, TABLE)).text).fields

    async def fail(*_: object) -> None:
        raise StoreUnavailable("The database does not answer.")

    with monkeypatch.context() as patch:
        patch.setattr(LinkService, "create_many", fail)
        page = await send(browser, fields)
    assert "The database does not answer. Nothing you typed is lost." in text_of(page)
    assert TableForm(page.text).fields == fields
    assert (await send(browser, fields)).status_code == 303


async def test_incomplete_forms_are_refused(browser: httpx.AsyncClient, links: Links) -> None:
    id_ = ("id", "0123456789abcdef")
    for fields in ([id_], [id_, ("url", "https://example.com/"), ("code", ""), ("code", "")], [id_, ("url", "")]):
        assert (await send(browser, fields)).status_code == 422
    for column in ("", "Store", "Store,a,b", "Store\na"):
        assert (await send(browser, [id_, ("url", "https://example.com/"), ("unused", column)])).status_code == 422
    for rest in ("not base64", "AAAA", base64.b64encode(zlib.compress(b'{"cells":' + b" " * 20_000_000)).decode()):
        assert (await send(browser, [id_, ("url", "https://example.com/"), ("rest", rest)])).status_code == 422
    assert (await browser.post("/ui/import", data={"table": TABLE})).status_code == 422


async def test_a_changed_row_is_reported_if_its_link_was_already_created(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nno address\nno host\nexample.com/c")
    await send(browser, corrected(page, "no address", "example.com/a"), valid="yes")
    rest = await send(browser, corrected(page, "no address", "example.com/b"), valid="yes")
    assert ("url", "example.com/b") in TableForm(rest.text).fields
    assert "A link was already created from this row." in text_of(rest)


async def test_the_links_of_an_import_are_not_duplicates_of_their_own_rows(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nexample.com/a\nno address")
    await finish(browser, page)
    again = await send(browser, corrected(page, "no address", "example.com/a"), check="yes")
    assert "already has a short link: row 3 " in text_of(again)


async def edit_as_text(browser: httpx.AsyncClient, fields: Fields) -> Fields:
    """Go back to the text of a table, and return the fields of its next preview."""
    form = await send(browser, fields, back="yes")
    [text] = re.findall("<textarea[^>]*>(.*?)</textarea>", form.text, re.S)
    page = await send(browser, TableForm(form.text).fields, table=html.unescape(text).removeprefix("\n"))
    return TableForm(page.text).fields


@pytest.mark.parametrize(
    ("table", "numbers"),
    [
        ("Our links\nurl,title\nexample.com/a,A\n\nno URL,B\n", "3 5"),
        ("https://example.com/a\nhttps://example.com/b\n\nhttps://example.com/c", "1 2 4"),
        pytest.param("url" + "\n" * 100_005 + "example.com/a\n\nexample.com/b", "100006 100008", id="many empty rows"),
    ],
)
async def test_rows_keep_their_numbers_when_they_are_edited_as_text(
    browser: httpx.AsyncClient, table: str, numbers: str
) -> None:
    page = await check(browser, table)
    assert ("numbers", numbers) in await edit_as_text(browser, TableForm(page.text).fields)


@pytest.mark.parametrize(
    ("first_url", "numbers", "urls"),
    [
        ("", "3", []),
        ("example.com/new", "1 3", ["https://example.com/new"]),
        ("https://example.com/1,2,3,4,5;", "2 4", ["https://example.com/1,2,3,4,5;"]),
    ],
)
async def test_an_edited_list_of_urls_can_be_edited_as_text(
    browser: httpx.AsyncClient, first_url: str, numbers: str, urls: list[str]
) -> None:
    page = await check(browser, "https://example.com/a\n\nhttps://example.com/b;1,2")
    fields = await edit_as_text(browser, corrected(page, "https://example.com/a", first_url))
    assert ("numbers", numbers) in fields
    assert [text for name, text in fields if name == "url"] == [*urls, "https://example.com/b;1,2"]


@pytest.mark.parametrize(("tags", "expected"), [("print", "print"), ("", ""), ("sprng", "spring")])
async def test_editing_as_text_keeps_the_added_tags_unless_they_were_suggested(
    browser: httpx.AsyncClient, tags: str, expected: str
) -> None:
    page = await check(browser, "url,utm_campaign\nexample.com,sprng")
    fields = dict(TableForm(page.text).fields) | {"added_tags": tags}
    form = await send(browser, list(fields.items()), back="yes")
    page = await send(browser, TableForm(form.text).fields, table="url,utm_campaign\nexample.com,spring")
    assert ("added_tags", expected) in TableForm(page.text).fields


async def test_a_list_of_urls_keeps_its_empty_rows_if_it_needs_a_header(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "https://example.com/a\n\nhttps://example.com/b")
    fields = [(name, "A title" if name == "title" else text) for name, text in TableForm(page.text).fields]
    assert {("numbers", "2 4"), ("title", "A title")} <= set(await edit_as_text(browser, fields))


@pytest.mark.parametrize("number", [-(10**30), 10**30])
@pytest.mark.parametrize("button", ["back", "valid"])
async def test_a_forged_row_number_causes_no_server_error(browser: httpx.AsyncClient, number: int, button: str) -> None:
    rest = base64.b64encode(zlib.compress(b'{"cells": {"url": ["no address"]}, "numbers": [%d]}' % number)).decode()
    assert (await send(browser, [("id", "0" * 16), ("rest", rest), (button, "yes")])).status_code == 200


async def test_the_link_to_the_exports_says_what_can_be_exported(browser: httpx.AsyncClient) -> None:
    assert follow(await browser.get("/ui/import"), "Export links or clicks") == "#export"
