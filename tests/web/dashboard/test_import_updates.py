"""An import changes existing links only as its preview has shown."""

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.dashboard.imports import TableForm, check, corrected, send, update
from tests.web.dashboard.pages import follow, shorten, text_of
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.imports.table import PART_ROWS

OLD, NEW = "https://example.com/old", "https://example.com/new"


async def test_tags_from_a_column_that_was_assigned_after_the_preview_are_not_saved(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, OLD, code="ant", tags="keep")
    page = await check(browser, f"url,code,title,Team\n{OLD},ant,Ant,sales")
    page = await update(browser, page, [*TableForm(page.text).fields, ("column-0", "tags")])
    assert (await links.service.get(ADMIN, "ant")).tags == ("keep",)
    assert "This tag will be removed: keep" in text_of(page)
    await update(browser, page)
    assert (await links.service.get(ADMIN, "ant")).tags == ("sales",)


async def test_the_copy_of_a_changed_row_is_shown_before_it_is_saved(browser: httpx.AsyncClient, links: Links) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await check(browser, f"url,code\n{NEW},ant\n{NEW},bee\n{NEW},ant")
    page = await update(browser, page, [*TableForm(page.text).fields, ("leave_out", "0")])
    assert "Your changes affect repeated rows." in text_of(page)
    assert (await links.service.get(ADMIN, "ant")).target == OLD
    assert "2 links were updated." in text_of(await update(browser, page))


@pytest.mark.parametrize("rows_before", [0, PART_ROWS], ids=["first part", "last part"])
async def test_taken_codes_in_any_part_of_a_long_import_are_conflicts(
    browser: httpx.AsyncClient, rows_before: int
) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    rows = [f"{NEW}/{number}," for number in range(PART_ROWS)]
    rows[rows_before:rows_before] = [f"{NEW},ant", f"{NEW},bee"]
    page = await check(browser, "\n".join(["url,code", *rows]))
    assert ("2 conflicts." in text_of(page)) == (rows_before == 0)
    page = await send(browser, TableForm(page.text).fields)
    if rows_before:
        page = await send(browser, TableForm(page.text).fields)
        assert "2 conflicts." in text_of(page) and "Keep the existing links" in text_of(page)
    result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
    assert "1,000 links created 2 links already existed." in text_of(result)


async def test_a_link_keeps_a_tag_that_is_added_to_all_rows(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant", tags="mail, spring sale")
    page = await send(browser, [("table", f"url,code,tags\n{OLD},ant,mail")], added_tags="Spring  Sale")
    assert 'name="update"' not in page.text
    await update(browser, await send(browser, corrected(page, "mail", "post"), check="yes"))
    assert {*(await links.service.get(ADMIN, "ant")).tags} == {"post", "spring sale"}


async def test_a_new_title_does_not_hide_an_error_in_its_row(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await check(browser, f"url,code,title,expires_at\n{OLD},ant,Ant,soon\n{OLD},bee,Bee,")
    assert "1 link cannot be created yet" in text_of(page)


async def test_a_row_without_values_does_not_hide_a_later_row(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    await update(browser, await check(browser, f"url,code,title\n{OLD},ant,\n{OLD},ant,Ant"))
    assert (await links.service.get(ADMIN, "ant")).title == "Ant"


async def test_leaving_out_repeated_rows_does_not_count_those_that_are_skipped(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"url,code\n{OLD},ant\n{OLD},ant\n{NEW},\n{NEW},")
    assert "Leave out 1 repeated row" in text_of(page)
    text = text_of(await send(browser, TableForm(page.text).fields, remove_repeated="yes"))
    assert "This row is skipped" in text and "would create another link" not in text


async def test_the_preview_of_updates_hides_unchanged_rows(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await check(browser, f"url,code,title\n{OLD},ant,\n{OLD},bee,Bee\n{NEW},cat,")
    assert [f'id="url-{position}"' in page.text for position in range(3)] == [False, True, True]
    assert "Rows that change nothing are hidden." in text_of(page) and ("code", "ant") in TableForm(page.text).fields
    assert "are hidden" not in text_of(await check(browser, f"url,code,title\n{OLD},bee,Bee"))


async def test_the_list_of_changed_links_offers_to_undo_the_update(browser: httpx.AsyncClient) -> None:
    await shorten(browser, OLD, code="ant")
    page = await update(browser, await check(browser, f"url,code,title\n{OLD},ant,Ant"))
    assert 'name="undo_action"' in (await browser.get(follow(page, "Show the changed link"))).text


async def test_settings_have_the_words_of_the_settings_page_and_keep_their_values(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"url,forward_query,forward_path\n{NEW},if_none,YES")
    assert "selected>Pass on if the target has none<" in page.text and "selected>Also forward to subpages<" in page.text
    assert {("forward_query", "if_none"), ("forward_path", "YES")} <= set(TableForm(page.text).fields)


async def test_a_new_link_is_not_offered_to_be_disabled(browser: httpx.AsyncClient) -> None:
    assert '<input name="enabled"' in (await check(browser, f"url,enabled\n{NEW},true")).text


async def test_a_second_row_for_a_link_is_not_hidden(browser: httpx.AsyncClient) -> None:
    await shorten(browser, OLD, code="ant")
    assert 'id="title-1"' in (await check(browser, f"url,code,title\n{OLD},ant,Ant\n{OLD},ant,Other")).text


async def test_a_copy_with_line_breaks_is_still_skipped_in_a_later_part(browser: httpx.AsyncClient) -> None:
    row, others = f'{OLD},ant,"a\r\nb"\n', "".join(f"{NEW}/{number},,\n" for number in range(PART_ROWS))
    fields = TableForm((await check(browser, f"url,code,title\n{row}{others}{row}")).text).fields
    page = await send(browser, [("title", "a\r\nb"), *fields], check="yes")  # TableForm ignores text areas
    assert "This row is skipped" in text_of(page) and "Your changes affect" not in text_of(page)
