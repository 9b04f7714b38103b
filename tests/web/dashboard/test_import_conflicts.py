"""If a table of new links has the code of an existing link, the user chooses what happens to that link."""

from unittest.mock import patch

import httpx
import pytest

from tests.web.conftest import Links
from tests.web.dashboard.imports import (
    NEW,
    OLD,
    TableForm,
    check,
    choose,
    codes_with_new_target,
    corrected,
    create,
    finish,
    send,
)
from tests.web.dashboard.pages import shorten, text_of
from urlshortener.errors import Unavailable
from urlshortener.web.dashboard.imports import preview

ONE_CONFLICT = f"url,code\n{NEW},ant\n{NEW},dog\n{NEW},eel"
THREE_CONFLICTS = f"{ONE_CONFLICT}\n{NEW},bee\n{NEW},cat\n{NEW},fox"


@pytest.fixture(autouse=True)
async def existing_links(browser: httpx.AsyncClient) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, OLD, code=code)


async def test_a_conflict_is_not_an_error_and_its_link_is_kept(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, ONE_CONFLICT)
    assert "2 new links, 1 conflict." in text_of(page) and 'class="error"' not in page.text
    result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
    assert "2 links created 1 link already existed." in text_of(result)
    assert await codes_with_new_target(links) == {"dog", "eel"}


async def test_each_row_has_its_own_choice(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, THREE_CONFLICTS)
    page = await send(browser, choose(page, "create", choose(page, "update", row="2"), row="5"), update="")
    result = text_of(await browser.get(page.headers["Location"]))
    assert "4 links created 1 link was updated. Review or undo the change 1 row was skipped because its link" in result
    assert await codes_with_new_target(links) == {"ant", "bee-2", "dog", "eel", "fox"}


async def test_a_second_step_does_not_ask_about_a_kept_link_again(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"{ONE_CONFLICT}\n{NEW},bee\n{OLD},")  # the last row is a duplicate
    page = await send(browser, choose(page, "update", row="2"), update="")
    assert "/bee stays as it is. Now create the 3 new links." in text_of(page) and "Choose whether" not in page.text
    assert "Review or undo the change" in page.text
    result = await browser.get((await send(browser, TableForm(page.text).fields)).headers["Location"])
    assert "2 links already existed. If you updated any of them, the changes are saved." in text_of(result)


async def test_enter_saves_nothing_if_an_update_is_chosen(browser: httpx.AsyncClient, links: Links) -> None:
    fields = choose(await check(browser, ONE_CONFLICT), "update")
    assert TableForm((await send(browser, fields)).text).fields == fields
    assert not await codes_with_new_target(links)


async def test_the_update_can_be_selected_in_all_rows(browser: httpx.AsyncClient, links: Links) -> None:
    page = await send(browser, choose(await check(browser, THREE_CONFLICTS), "create", row="2"), update_all="yes")
    assert not await codes_with_new_target(links)
    await send(browser, TableForm(page.text).fields, update="")
    assert await codes_with_new_target(links) == {"ant", "bee", "cat", "dog", "eel", "fox"}


@pytest.mark.parametrize("action", ["keep", "update", "create"])
async def test_a_typed_code_replaces_the_choice(browser: httpx.AsyncClient, links: Links, action: str) -> None:
    page = await check(browser, ONE_CONFLICT)
    await create(browser, choose(page, action, corrected(page, "ant", "typed")))
    assert await codes_with_new_target(links) == {"typed", "dog", "eel"}


async def test_a_typed_code_that_is_taken_is_shown_as_a_conflict(browser: httpx.AsyncClient) -> None:
    page = await send(browser, corrected(await check(browser, ONE_CONFLICT), "ant", "bee"))
    assert "No links were created. 2 new links, 1 conflict." in text_of(page)


async def test_a_conflict_is_counted_separately_from_errors(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"{ONE_CONFLICT}\nno address,fox")
    page = await send(browser, TableForm(page.text).fields)
    assert "1 link cannot be created yet: row 5." in text_of(page) and "create /ant-2" in text_of(page)
    result = await browser.get((await finish(browser, page)).headers["Location"])
    assert "2 links created 1 link already existed." in text_of(result) and "1 row was skipped" in text_of(result)


async def test_another_error_in_the_row_is_shown_if_it_becomes_a_new_link(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"url,code,expires_at\n{NEW},ant,soon")
    assert "soon is not a date" in text_of(await send(browser, choose(page, "create")))


async def test_kept_links_stay_kept_when_the_new_rows_are_left_out(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, THREE_CONFLICTS)
    fields = [*choose(page, "update", row="2"), *(("leave_out", position) for position in "125")]
    page = await send(browser, fields, check="yes")
    assert "Import finished 1 link was updated." in text_of(await send(browser, TableForm(page.text).fields, update=""))
    assert await codes_with_new_target(links) == {"ant"}


@pytest.mark.parametrize(("column", "is_ignored"), [("note", True), ("title", False), ("utm_source", False)])
async def test_the_preview_says_if_an_update_ignores_a_column(
    browser: httpx.AsyncClient, column: str, is_ignored: bool
) -> None:
    page = await check(browser, f"url,code,{column}\n{NEW},ant,text")
    assert ("can change only the target, title and tags" in text_of(page)) == is_ignored


async def test_an_update_shows_the_new_title_and_tags(browser: httpx.AsyncClient) -> None:
    await shorten(browser, OLD, code="owl", title="Old", tags="old")
    page = await check(browser, f"url,code,title,tags\n{NEW},owl,<b>New,new")
    assert "Title Now: Old Will be: <b>New Tags Now: old Will be: new" in text_of(page)


async def test_the_suggested_tag_is_shown_if_a_conflict_can_become_a_new_link(browser: httpx.AsyncClient) -> None:
    page = await check(browser, f"url,code,utm_campaign\n{NEW},ant,spring")
    assert '<p class="actions"><label for="added-tags">' in page.text


async def test_the_preview_says_if_some_conflicts_have_no_choices(browser: httpx.AsyncClient) -> None:
    assert "only the first" not in text_of(await check(browser, THREE_CONFLICTS))
    with patch.object(preview, "MAX_UPDATES", 2):
        assert "You can resolve only the first 2 conflicts here." in text_of(await check(browser, THREE_CONFLICTS))


async def test_the_choices_are_kept_during_an_outage(browser: httpx.AsyncClient, links: Links) -> None:
    page = await check(browser, THREE_CONFLICTS)
    fields = choose(page, "create", choose(page, "update", row="2"), row="5")
    with patch.object(type(links.service), "check_many", side_effect=Unavailable("The database is down.")):
        page = await send(browser, fields, update="")
    assert "Nothing you typed is lost." in text_of(page) and "Create 4 links" in text_of(page)
    assert "Check the import" in text_of(page)
    page = await send(browser, TableForm(page.text).fields)
    await send(browser, TableForm(page.text).fields, update="")
    assert await codes_with_new_target(links) == {"ant", "bee-2", "dog", "eel", "fox"}
