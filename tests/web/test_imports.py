"""The pages on which many links are created from a table, requested like from a browser without JavaScript."""

import base64
import html
import re
import zlib
from collections.abc import Mapping
from typing import Any
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.imports import Fields, TableForm, check, create, send
from tests.web.pages import found, shorten, text_of
from urlshortener.errors import StoreUnavailable, TooManyRequests
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import own_hosts
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.web.limits import RequestLimits

TABLE = "url\tcode\ttitle\ttags\nhttps://example.com/a\tant\tAn ant\tsale, mail\nexample.com/b\t\tA bee\t\n"


def corrected(page: httpx.Response, wrong: str, right: str) -> Fields:
    return [(name, right if text == wrong else text) for name, text in TableForm(page.text).fields]


async def finish(browser: httpx.AsyncClient, page: httpx.Response, fields: Fields | None = None) -> httpx.Response:
    """Press the button that skips the rows with errors."""
    [value] = re.findall('name="finish" value="([^"]*)"', page.text)
    return await send(browser, fields or TableForm(page.text).fields, finish=value)


def codes_in(page: httpx.Response) -> list[str]:
    return re.findall(r'<a href="/ui/links/([^"?]*)">', page.text)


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


async def test_tags_are_added_to_all_parts_of_a_table_and_corrected_in_one_field(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("imports.PART_ROWS", "imports._SHOWN_ROWS", "import_table.PART_ROWS"):
        monkeypatch.setattr(f"urlshortener.web.dashboard.{name}", 1)
    fields = TableForm((await check(browser, TABLE)).text).fields
    assert (await send(browser, fields, added_tags="x" * 257)).status_code == 422
    invalid = await send(browser, fields, added_tags="x" * 65)
    assert "A tag must have 1 to 64 characters" in text_of(invalid)
    progress = await send(browser, corrected(invalid, "x" * 65, "spring, mail"))
    assert (await send(browser, TableForm(progress.text).fields)).status_code == 303
    assert len(await found(browser, tag="spring")) == 2
    assert await found(browser, tag="sale") == ["ant"]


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


@pytest.mark.parametrize(("cat", "dog"), [("cat", "dog"), ("Cat", "DOG")])
async def test_the_preview_says_which_link_has_a_code(browser: httpx.AsyncClient, cat: str, dog: str) -> None:
    await shorten(browser, "https://example.com/first", code="cat")
    await shorten(browser, "https://example.com/", code="dog")
    await browser.post("/ui/links/dog", data={"delete": "yes"})
    text = text_of(await check(browser, f"url,code\nexample.com/1,{cat}\nexample.com/2,{dog}"))
    assert "/cat already leads to https://example.com/first" in text
    assert "/dog was deleted, but is still reserved" in text


async def test_an_extended_table_creates_only_its_new_links(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code,title\nEXAMPLE.com/a,Ant,New title\nexample.com/b,bee,")
    assert "Create 1 link 1 link already exists with the same code and target" in text_of(page)
    for _ in range(2):  # submitting it again gives the same result
        result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
        assert "1 link created 1 link was skipped" in text_of(result)
        assert codes_in(result) == ["bee"]
    assert (await links.service.get(ADMIN, "ant")).title is None


async def test_a_table_with_only_existing_links_has_nothing_to_create(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/a,ant")
    assert "No new links" in text_of(page) and "<button data-create" not in page.text
    await browser.post("/ui/links/ant", data={"delete": "yes"})
    assert "/ant was deleted" in text_of(await check(browser, TABLE))


async def test_rows_without_a_code_can_be_left_out_if_their_target_has_a_link(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/b,\nEXAMPLE.com/a,\nexample.com/a,other")
    assert "already have a short link: row 3" in text_of(page)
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
    assert "2 links created 1 link was skipped" in text_of(await browser.get(address))


@pytest.mark.parametrize("url", ["no address", ""])
async def test_a_corrected_url_keeps_the_utm_parameters_of_its_row(browser: httpx.AsyncClient, url: str) -> None:
    page = await check(browser, f"url,utm_source\n{url},mail")
    fields = dict(TableForm(page.text).fields) | {"url": "example.com/a#top"}
    [link] = await create(browser, list(fields.items()))
    assert link["url"] == "https://example.com/a?utm_source=mail#top"


@pytest.mark.parametrize(
    ("second_row", "tag"), [("Winter Sale,", "winter sale"), ("Spring,", ""), (",", ""), ("Winter Sale,print", "")]
)
async def test_the_campaign_of_all_rows_is_suggested_as_a_tag(
    browser: httpx.AsyncClient, second_row: str, tag: str
) -> None:
    page = await check(browser, f"url,utm_campaign,tags\nexample.com/a,Winter Sale,\nexample.com/b,{second_row}")
    assert ("added_tags", tag) in TableForm(page.text).fields


async def test_a_row_with_only_utm_parameters_has_an_error(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_medium\nexample.com,email\n,email")
    assert "1 link cannot be created yet: row 3" in text_of(page)
    assert "The URL is missing." in text_of(page)


async def test_utm_parameters_are_kept_in_rows_that_are_corrected_later(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_source\nexample.com/a,mail\nno address,poster")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    _, link = await create(browser, corrected(rest, "no address", "example.com/b"))
    assert link["url"] == "https://example.com/b?utm_source=poster"


async def test_rows_with_errors_can_be_left_out_and_corrected_later(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,dog\nhttps://example.com/,cat")
    assert "Skip rows with errors and create 1 link" in text_of(page)
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    assert "Remaining links 1 link has been created so far." in text_of(rest)
    [created] = re.findall('href="(/ui/import/[^"]*)" target="_blank"', rest.text)  # the other rows must stay open
    assert codes_in(await browser.get(created)) == ["cat"]
    assert ("code", "cat") not in TableForm(rest.text).fields
    others = await send(browser, corrected(rest, "no address", "https://example.com/"))
    result = await browser.get(others.headers["Location"])
    assert codes_in(result) == ["dog", "cat"]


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


async def test_people_choose_how_unknown_columns_are_used(browser: httpx.AsyncClient) -> None:
    table = "Website,Budget,Titel,Campaign\nhttps://example.com/,100,Sale,Spring"
    page = await check(browser, table)
    assert "Budget not used" in text_of(page)
    assert ("tags", "Spring") in TableForm(page.text).fields
    assert ("title", "") in TableForm(page.text).fields
    [position] = re.findall(r'<label for="column-(\d)">Titel<', page.text)
    page = await send(browser, [*corrected(page, "Spring", "Summer"), (f"column-{position}", "title")], check="yes")
    assert ("tags", "Summer") in TableForm(page.text).fields
    assert ("title", "Sale") in TableForm(page.text).fields
    assert re.findall(r'<label for="column-\d">(\w+)<', page.text) == ["Budget"]


async def test_chosen_columns_are_used_when_the_links_are_created(browser: httpx.AsyncClient) -> None:
    page = await check(browser, 'url,tags,Store,Channel,City\nhttps://example.com/,sale,"A, ""B""",poster,Bonn')
    choices = [("column-0", "title"), ("column-1", "utm_medium"), ("column-2", "tags")]
    created = await send(browser, [*TableForm(page.text).fields, *choices])
    exported = await browser.get(created.headers["Location"] + "?csv")
    assert 'https://example.com/?utm_medium=poster,"A, ""B""",0,,"bonn,sale"' in exported.text


@pytest.mark.parametrize(
    ("names", "name", "code"),
    [("Name,Title", "cat", "cat"), ("Name,Title", "Anna", ""), ("Name,Note", "cat", ""), ("Name,Code", "cat", "dog")],
)
async def test_a_name_beside_a_title_can_be_the_code(
    browser: httpx.AsyncClient, names: str, name: str, code: str
) -> None:
    page = await check(browser, f"url,{names}\nhttps://example.com/,{name},dog")
    assert ("code", code) in TableForm(page.text).fields


async def test_unknown_columns_are_kept_while_errors_are_corrected(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,Store\nhttps://example.com/,Bonn\nno address,Ulm")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    assert "no address\t\t\t\tUlm" in (await send(browser, TableForm(rest.text).fields, back="yes")).text
    chosen = await send(browser, [*TableForm(rest.text).fields, ("column-0", "title")])
    assert ("title", "Ulm") in TableForm(chosen.text).fields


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


async def test_new_links_can_be_downloaded_and_their_qr_codes_printed(browser: httpx.AsyncClient) -> None:
    address = (await send(browser, TableForm((await check(browser, TABLE)).text).fields)).headers["Location"]
    table = (await browser.get(f"{address}?csv")).text.splitlines()
    assert table[0].startswith("\ufeffcode,short_url,url,title")
    assert table[1].startswith("ant,http://s.example/ant,https://example.com/a,An ant")
    page = await browser.get(f"{address}?qr")
    assert page.text.count("QR code of") == 2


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


LONG_URLS = [f"https://example.com/{n}" for n in range(2_100)]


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
    for result in ("1,001 links created", "0 links created 1,001 links were skipped"):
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
    monkeypatch.setattr("urlshortener.web.dashboard.imports.PART_ROWS", 120)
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


@pytest.mark.parametrize("path", ["/ui/import/0123456789abcdef", "/ui/import/0"])
async def test_an_unknown_table_has_no_page(browser: httpx.AsyncClient, path: str) -> None:
    assert (await browser.get(path)).status_code == 404


async def test_incomplete_forms_are_refused(browser: httpx.AsyncClient, links: Links) -> None:
    id_ = ("id", "0123456789abcdef")
    for fields in ([id_], [id_, ("url", "https://example.com/"), ("code", ""), ("code", "")], [id_, ("url", "")]):
        assert (await send(browser, fields)).status_code == 422
    for column in ("", "Store", "Store,a,b", "Store\na"):
        assert (await send(browser, [id_, ("url", "https://example.com/"), ("unused", column)])).status_code == 422
    for rest in ("not base64", "AAAA", base64.b64encode(zlib.compress(b'{"cells":' + b" " * 20_000_000)).decode()):
        assert (await send(browser, [id_, ("url", "https://example.com/"), ("rest", rest)])).status_code == 422
    assert (await browser.post("/ui/import", data={"table": TABLE})).status_code == 422


async def test_campaign_columns_are_added_to_the_url(browser: httpx.AsyncClient) -> None:
    table = "url,UTM Source,Promotion,Tags\nhttps://example.com/a,poster,spring,print\n"
    checked = await check(browser, table)
    assert re.findall(r'<label for="column-\d">(\w+)<', checked.text) == ["Promotion"]
    chosen = await send(browser, [*TableForm(checked.text).fields, ("column-0", "utm_campaign")], check="yes")
    [link] = await create(browser, TableForm(chosen.text).fields)
    assert link["url"] == "https://example.com/a?utm_source=poster&utm_campaign=spring"
    assert link["tags"] == "print"


@pytest.mark.parametrize(
    ("names", "query", "tags"),
    [
        ("Source,Campaign", "?utm_source=a&utm_campaign=b", "b"),
        ("Campaign medium,Campaign Name", "?utm_medium=a&utm_campaign=b", "b"),
        ("utm_campaign,Campaign", "?utm_campaign=a", "b"),
        ("Channel,Medium", "?utm_source=a&utm_medium=b", ""),
        ("Title,Campaign", "", "b"),
        ("Source,Title", "", ""),
    ],
)
async def test_an_ambiguous_name_is_a_campaign_column_only_if_there_is_another_one(
    browser: httpx.AsyncClient, names: str, query: str, tags: str
) -> None:
    page = await check(browser, f"url,{names}\nhttps://example.com/,a,b")
    [link] = await create(browser, TableForm(page.text).fields)
    assert (link["url"], link["tags"]) == (f"https://example.com/{query}", tags)


@pytest.mark.parametrize("names", ["Start,End", "Start date,end_date", "First day,Valid until"])
async def test_dates_can_have_the_labels_of_the_page(browser: httpx.AsyncClient, names: str) -> None:
    page = await check(browser, f"url,{names}\nhttps://example.com/,2030-01-01,2030-02-01")
    assert {("starts_at", "2030-01-01"), ("expires_at", "2030-02-01")} <= set(TableForm(page.text).fields)


@pytest.mark.parametrize(
    ("source", "url"), [("old/page", "https://example.com/"), ("a", "https://example.com/?utm_source=b")]
)
async def test_a_source_column_is_not_added_if_it_has_paths_or_the_url_has_a_source(
    browser: httpx.AsyncClient, source: str, url: str
) -> None:
    page = await check(browser, f"Source,Destination,Campaign\n{source},{url},")
    [link] = await create(browser, TableForm(page.text).fields)
    assert link["url"] == url


@pytest.mark.parametrize(("language", "names"), [("ja", "リンク先,タイトル,タグ"), ("de", "Ziel,titel,Tags")])
async def test_columns_can_have_the_names_that_the_page_shows(
    browser: httpx.AsyncClient, language: str, names: str
) -> None:
    browser.headers["Accept-Language"] = language
    page = await check(browser, f"{names}\nhttps://example.com/,Sale,spring")
    assert {("title", "Sale"), ("tags", "spring")} <= set(TableForm(page.text).fields)


async def test_the_new_short_links_can_be_copied_with_or_without_their_titles(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code,title\nexample.com/a,ant,\nexample.com/b,bee,=1+1\n")
    result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
    assert re.findall(r'data-copy="([^"]*)" hidden>(Copy [^<]+)', result.text) == [
        ("http://s.example/ant\nhttp://s.example/bee", "Copy all short links"),
        ("\thttp://s.example/ant\r\n&#39;=1+1\thttp://s.example/bee", "Copy titles and short links"),
    ]


async def test_copied_links_line_up_with_the_table_if_rows_are_skipped(browser: httpx.AsyncClient) -> None:
    rows = ["url,code,title", "no url,,", "example.com/a,ant,A", "no url,,", "", "example.com/b,bee,B"]
    page = await check(browser, "\n".join(rows))
    result = await browser.get((await finish(browser, page)).headers["Location"])
    assert re.findall(r'data-copy="([^"]*)" hidden>Copy [^<]+', result.text) == [
        "http://s.example/ant\n\n\nhttp://s.example/bee",
        "A\thttp://s.example/ant\r\n\t\r\n\t\r\nB\thttp://s.example/bee",
    ]
    assert "starting at row 3. Rows without a new link" in text_of(result) and "B (row 6)" in text_of(result)


@pytest.mark.parametrize("suffixes", [("0000000000", "0000000001"), ("000002", "900000")])
async def test_links_are_not_offered_for_copying_if_their_rows_are_unknown_or_far_apart(
    browser: httpx.AsyncClient, links: Links, suffixes: tuple[str, str]
) -> None:
    for suffix in suffixes:
        new = NewLink("https://example.com/", idempotency_key=f"page-{'0' * 16}-{suffix}")
        await links.service.create(ADMIN, new, own_hosts((), ()))
    text = text_of(await browser.get(f"/ui/import/{'0' * 16}"))
    assert "2 links created" in text and "Copy all" not in text and "line up" not in text


async def test_a_changed_row_is_reported_if_its_link_was_already_created(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nno address\nno host\nexample.com/c")
    await send(browser, corrected(page, "no address", "example.com/a"), valid="yes")
    rest = await send(browser, corrected(page, "no address", "example.com/b"), valid="yes")
    assert ("url", "example.com/b") in TableForm(rest.text).fields
    assert "A link was already created from this row." in text_of(rest)


async def test_repeating_a_request_does_not_create_rows_with_errors(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/a,same\nexample.com/b,same\nexample.com/c,cat")
    for _ in range(2):
        await send(browser, TableForm(page.text).fields, valid="yes")
    assert codes_in(await browser.get("/ui")) == ["cat"]


async def test_finishing_creates_the_corrected_rows(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,ant\nno host,bee\nexample.com/c,cat")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    result = await finish(browser, rest, corrected(rest, "no address", "example.com/a"))
    assert codes_in(await browser.get(result.headers["Location"])) == ["ant", "cat"]


async def test_finishing_shows_a_row_again_if_its_correction_is_invalid(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,ant\nno host,bee\nexample.com/c,cat")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    again = await finish(browser, rest, corrected(rest, "no address", "still no address"))
    assert "1 link cannot be created yet: row 2." in text_of(again)
    assert "Skip rows with errors and finish" in text_of(again) and "Edit as text" not in again.text
    assert codes_in(await browser.get((await finish(browser, again)).headers["Location"])) == ["cat"]


async def test_finishing_does_not_drop_a_valid_row_that_gets_an_error(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,ant\nno host,bee\nexample.com/c,cat")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    checked = await send(browser, corrected(rest, "no address", "example.com/a"), check="yes")
    assert "Skip rows with errors and create 1 link" in text_of(checked)
    fields = [(name, "x" * 65 if name == "added_tags" else text) for name, text in TableForm(checked.text).fields]
    assert "1 link cannot be created yet: row 2." in text_of(await finish(browser, checked, fields))


async def test_rows_are_not_skipped_if_no_link_was_created(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nno address\nexample.com/c")
    again = await finish(browser, page, corrected(page, "example.com/c", ""))
    assert "No links were created. 1 link cannot be created yet: row 2." in text_of(again)
    assert 'name="finish"' not in again.text


async def test_a_row_can_be_skipped_after_a_column_was_assigned(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,Foo,utm_source\nno address,a,mail\nexample.com/c,b,mail")
    page = await send(browser, [*TableForm(page.text).fields, ("column-0", "note")], check="yes")
    assert (await finish(browser, page)).status_code == 303


async def test_a_row_with_a_line_break_can_be_skipped(browser: httpx.AsyncClient) -> None:
    page = await check(browser, 'url,note\r\nno address,"one\r\ntwo"\r\nexample.com/c,x')
    first, *others = TableForm(page.text).fields  # the parser ignores the text area of the first note
    assert (await finish(browser, page, [first, ("note", "one\r\ntwo"), *others])).status_code == 303


async def test_a_row_can_be_skipped_or_cleared_if_all_other_links_exist(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/a,ant\nno address,")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    cleared = await send(browser, corrected(rest, "no address", ""))
    for response in (await finish(browser, page), await finish(browser, rest), cleared):
        assert "1 link was skipped" in text_of(await browser.get(response.headers["Location"]))


async def test_the_links_of_an_import_are_not_duplicates_of_their_own_rows(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nexample.com/a\nno address")
    await finish(browser, page)
    again = await send(browser, corrected(page, "no address", "example.com/a"), check="yes")
    assert "already have a short link: row 3 " in text_of(again)


async def test_more_invalid_rows_than_fit_on_a_page_can_be_skipped(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/c,cat\n" + "no address,\n" * 1001)
    for _ in range(2):
        page = await send(browser, TableForm(page.text).fields, valid="yes")
    progress = await finish(browser, page)
    last = await send(browser, TableForm(progress.text).fields)
    assert "1 link cannot be created yet: row 1,003." in text_of(last)
    assert codes_in(await browser.get((await finish(browser, last)).headers["Location"])) == ["cat"]


async def test_clearing_the_remaining_rows_ends_an_import(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,\nexample.com/c,cat")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    result = await send(browser, corrected(rest, "no address", ""))
    assert codes_in(await browser.get(result.headers["Location"])) == ["cat"]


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
