"""Finishing an import although some rows have errors."""

import re
from unittest.mock import Mock

import httpx
import pytest

from tests.web.dashboard.imports import TableForm, check, codes_in, corrected, create, finish, send
from tests.web.dashboard.pages import shorten, text_of
from urlshortener.web.dashboard.imports.table import PART_ROWS, LinkTable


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
        assert "1 link already existed" in text_of(await browser.get(response.headers["Location"]))


async def test_an_import_with_only_existing_links_and_cleared_rows_can_be_finished(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/a,ant\nno address,")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    cleared = await send(browser, corrected(rest, "no address", ""), check="yes")
    result = await browser.get((await finish(browser, cleared)).headers["Location"])
    assert "1 link already existed" in text_of(result)


async def test_more_invalid_rows_than_fit_on_a_page_can_be_skipped(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/c,cat\n" + "no address,\n" * 1001)
    for _ in range(2):
        page = await send(browser, TableForm(page.text).fields, valid="yes")
    progress = await finish(browser, page)
    last = await send(browser, TableForm(progress.text).fields)
    assert "1 link cannot be created yet: row 1,003." in text_of(last)
    result = await browser.get((await finish(browser, last)).headers["Location"])
    assert codes_in(result) == ["cat"]
    assert "1,001 rows were skipped" in text_of(result)


async def test_the_result_counts_rows_with_errors_and_existing_links_separately(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/a", code="ant")
    page = await check(browser, "url,code\nexample.com/a,ant\nno address,\nno host,\nno domain,\nexample.com/c,")
    for _ in range(2):  # repeating the request does not change the numbers
        response = await finish(browser, page, corrected(page, "no host", "example.com/b"))
        result = text_of(await browser.get(response.headers["Location"]))
        assert "2 links created" in result
        assert "1 link already existed" in result and "2 rows were skipped" in result


@pytest.mark.parametrize(
    ("invalid", "rows"),
    [(1, "row 3"), (2, "row 3, row 4"), (11, ", ".join(f"row {n}" for n in range(3, 13)) + " and others")],
)
async def test_the_result_names_the_skipped_rows(browser: httpx.AsyncClient, invalid: int, rows: str) -> None:
    page = await check(browser, "url\nexample.com/a" + "\nno address" * invalid)
    assert f"In your table: {rows} Copy" in text_of(
        await browser.get((await finish(browser, page)).headers["Location"])
    )


async def test_clearing_the_remaining_rows_ends_an_import(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nno address,\nexample.com/c,cat")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    result = await send(browser, corrected(rest, "no address", ""))
    assert codes_in(await browser.get(result.headers["Location"])) == ["cat"]


async def test_leaving_out_a_repeated_row_keeps_the_other_one_and_the_row_numbers(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code,Foo\nexample.com/a,ant,x\nexample.com/a,ant,y\nexample.com/c,cat,z")
    response = await send(browser, [*TableForm(page.text).fields, ("leave_out", "1"), ("column-0", "title")])
    result = await browser.get(response.headers["Location"])
    assert re.findall(r"/(\w+) (\w) \(row (\d)\)", text_of(result)) == [("ant", "x", "2"), ("cat", "z", "4")]


async def test_a_valid_row_can_be_left_out(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/a,ant\nexample.com/b,bee")
    first, _ = re.findall(r'name="leave_out" value="(\d+)"', page.text)
    response = await send(browser, TableForm(page.text).fields, leave_out=first)
    assert codes_in(await browser.get(response.headers["Location"])) == ["bee"]


async def test_a_row_that_was_left_out_can_be_included_again(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code,Foo\nexample.com/a,ant,x\nexample.com/b,ant,y")
    page = await send(browser, TableForm(page.text).fields, leave_out="1", check="yes")
    page = await send(browser, TableForm(page.text).fields, check="yes")
    assert "Create 1 link " in text_of(page) and "No errors found" in text_of(page)
    fields = [each for each in TableForm(page.text).fields if each != ("leave_out", "1")]
    fields[fields.index(("code", "ant"))] = "code", "bee"
    result = await browser.get((await send(browser, [*fields, ("column-0", "title")])).headers["Location"])
    assert re.findall(r"/(\w+) (\w) \(row (\d)\)", text_of(result)) == [("bee", "x", "2"), ("ant", "y", "3")]


async def test_repeated_row_numbers_do_not_copy_a_row_that_is_left_out(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nexample.com/a\nexample.com/b")
    fields = [(name, "2 2" if name == "numbers" else value) for name, value in TableForm(page.text).fields]
    page = await send(browser, fields, leave_out="1", check="yes")
    assert [value for name, value in TableForm(page.text).fields if name == "url"] == ["example.com/a", "example.com/b"]


async def test_a_suggested_tag_stays_a_suggestion_if_a_row_is_left_out(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_campaign\nexample.com/a,sale\nexample.com/b,sale")
    assert ("added_tags", "sale") in TableForm(page.text).fields
    page = await send(browser, TableForm(page.text).fields, leave_out="0", back="yes")
    assert "example.com/a" in page.text and 'name="added_tags"' not in page.text


async def test_a_row_that_was_left_out_is_shown_even_far_down_in_a_table(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\n" + "".join(f"example.com/{number}\n" for number in range(150)) + "no address")
    page = await send(browser, TableForm(page.text).fields, leave_out="150", check="yes")
    assert {("url", "no address"), ("leave_out", "150")} <= set(TableForm(page.text).fields)


@pytest.mark.parametrize("button", ["check", "back"])
async def test_the_cells_are_kept_if_all_rows_are_left_out(browser: httpx.AsyncClient, button: str) -> None:
    page = await check(browser, "url,title\nno address,Typed")
    page = await send(browser, [*TableForm(page.text).fields, ("leave_out", "0"), (button, "yes")])
    assert page.status_code == 200 and "Typed" in page.text
    assert ("are included again" in page.text) == (button == "back")


async def test_no_other_code_is_suggested_for_a_row_that_was_pasted_twice(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/a,my code\nexample.com/a,my code")
    assert re.findall(r"Use /([\w-]+)", page.text) == ["my-code"]


async def test_a_code_is_repeated_even_if_the_other_row_has_an_error(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code,expires_at\nexample.com/a,ant,soon\nexample.com/b,ANT,\nexample.com/c,cat,")
    assert "Valid until: soon is not a date." in text_of(page)
    assert "The code ANT is used for several links here." in text_of(page)
    assert codes_in(await browser.get((await finish(browser, page)).headers["Location"])) == ["cat"]


async def test_a_repeated_row_with_a_code_has_one_message_and_is_skipped(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/a,ant\nexample.com/a,ant")
    assert "Create 1 link This row is skipped, because it repeats an earlier row: row 3 " in text_of(page)
    assert "Same as row 2" in page.text and "aria-invalid" not in page.text and "remove_repeated" not in page.text
    for _ in range(2):  # repeating the request does not change the numbers
        result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
        assert "1 link created 1 repeated row was skipped." in text_of(result)


async def test_leaving_out_a_skipped_copy_needs_no_second_preview(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code" + "\nexample.com/a,ant" * 3)
    fields = [*TableForm(page.text).fields, ("leave_out", "1")]
    checked = await send(browser, fields, check="yes")
    for each in (fields, TableForm(checked.text).fields):
        assert [row["code"] for row in await create(browser, each)] == ["ant"]


async def test_a_copy_does_not_get_a_code_that_two_different_rows_have(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code\nexample.com/a,ant\nexample.com/a,ant\nexample.com/b,ANT\nexample.com/c,cat")
    assert "cannot be created yet: row 2, row 4." in text_of(page)
    assert codes_in(await browser.get((await finish(browser, page)).headers["Location"])) == ["cat"]


async def test_a_copy_in_a_later_part_is_not_reported_as_an_existing_link(browser: httpx.AsyncClient) -> None:
    rows = "".join(f"example.com/{number},link-{number}\n" for number in range(PART_ROWS + 1))
    page = await check(browser, f"url,code\n{rows}{rows}")
    progress = await send(browser, TableForm(page.text).fields)
    result = await browser.get((await send(browser, TableForm(progress.text).fields)).headers["Location"])
    assert "1,001 links created 1,001 repeated rows were skipped." in text_of(result)


async def test_a_preview_searches_for_repeated_rows_once(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    search = Mock(wraps=vars(LinkTable)["repeated_rows"].func)
    monkeypatch.setattr(LinkTable.repeated_rows, "func", search)
    await check(browser, "url,code\nexample.com/a,my code\nexample.com/a,my code")
    assert search.call_count == 1


async def test_a_row_that_was_pasted_twice_is_marked(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,Foo\nexample.com/a,x\nexample.com/a,y\nexample.com/a,x")
    assert "would create another link: row 4 " in text_of(page) and "Same as row 2" in text_of(page)
    assert "No errors found" not in page.text


async def test_all_repeated_rows_without_a_code_are_left_out_with_one_button(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,code" + "\nexample.com/a,ant\nexample.com/b," * 3 + "\nexample.com/c,")
    assert "Leave out 2 repeated rows" in text_of(page)
    page = await send(browser, TableForm(page.text).fields, remove_repeated="yes")
    assert "These rows are skipped" in text_of(page) and "repeated row" not in text_of(page)
    result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
    assert re.findall(r"\(row (\d)\)", text_of(result)) == ["2", "3", "8"]


async def test_repeated_rows_are_found_beyond_the_first_part(browser: httpx.AsyncClient) -> None:
    rows = [f"example.com/{number}," for number in range(PART_ROWS - 1)]
    page = await check(browser, "\n".join(["url,code", "example.com/,ant", *rows, "example.com/,ant", rows[0]]))
    assert f"an earlier row: row {PART_ROWS + 2:,} " in text_of(page)
    assert f"another link: row {PART_ROWS + 3:,} " in text_of(page)
    page = await send(browser, TableForm(page.text).fields, remove_repeated="yes")
    assert "Create 1,000 links" in text_of(page) and "repeated row" not in text_of(page)


async def test_no_code_is_suggested_for_thousands_of_accents(browser: httpx.AsyncClient) -> None:
    """Removing them takes quadratic time, and blocks the process."""
    for accents, is_suggested in ((2, True), (5_000, False)):
        page = await check(browser, "url,code\nexample.com/a,cafe" + "\u0301\u0316" * accents)
        assert ("Use /cafe" in page.text) == is_suggested


async def test_a_space_in_a_url_is_pointed_out_but_accepted(browser: httpx.AsyncClient) -> None:
    rows = [f"example.com/{number}" for number in range(150)]
    page = await check(browser, "\n".join(["url", *rows, "example.com/garden chair"]))
    assert "contains a space, which may be a typo: row 152 " in text_of(page)
    assert 'id="url-150"' in page.text and "No errors found" not in page.text
    assert (await create(browser, TableForm(page.text).fields))[-1]["url"] == "https://example.com/garden%20chair"


@pytest.mark.parametrize(
    ("row", "is_marked"),
    [("example.com/a b,bad code", True), ("example.com/a\u3000b,ant", True), ("exam ple.com/,ant", False)],
)
async def test_a_space_is_pointed_out_unless_the_url_has_an_error(
    browser: httpx.AsyncClient, row: str, *, is_marked: bool
) -> None:
    assert ("may be a typo: row 2" in text_of(await check(browser, f"url,code\n{row}"))) == is_marked


async def test_a_space_is_pointed_out_beyond_the_first_part(browser: httpx.AsyncClient) -> None:
    rows = [f"example.com/{number}" for number in range(PART_ROWS)]
    page = await check(browser, "\n".join(["url", *rows, "example.com/garden chair"]))
    assert "may be a typo: row 1,002 " in text_of(page)
