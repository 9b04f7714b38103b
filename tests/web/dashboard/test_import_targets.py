"""A table that is imported again can change the targets of its links."""

import re
from datetime import timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.imports import (
    TableForm,
    change_targets,
    check,
    corrected,
    create,
    preview_targets,
    send,
)
from tests.web.dashboard.pages import follow, press_undo, shorten, text_of
from tests.web.dashboard.undo import NO_HOSTS
from urlshortener.links.link import Change
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.imports.table import PART_ROWS
from urlshortener.web.dashboard.imports.updates import MAX_UPDATES
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE

OLD, NEW = "https://example.com/old", "https://example.com/new"


def table_of(url: str, codes: list[str]) -> str:
    return "url,code\n" + "".join(f"{url},{code}\n" for code in codes)


async def saved_targets(links: Links) -> dict[str, str]:
    return {link.code: link.target for link in (await links.service.list(ADMIN, 10)).links}


async def test_an_edited_export_changes_the_targets_on_request(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    await shorten(browser, "https://example.com/bee", code="bee")
    page = await preview_targets(
        browser, await check(browser, (await browser.get("/ui/links.csv")).text.replace(OLD, NEW))
    )
    assert "Change the target of /ant" in text_of(page)
    await send(browser, TableForm(page.text).fields)  # the button that creates links
    assert (await saved_targets(links))["ant"] == OLD
    assert "Import finished 1 target was changed." in text_of(await change_targets(browser, page))
    assert await saved_targets(links) == {"ant": NEW, "bee": "https://example.com/bee"}
    assert "There were no new targets to save." in text_of(await change_targets(browser, page))


@pytest.mark.parametrize("other_rows", ["", f"{NEW},cat"])
async def test_changed_targets_can_be_undone(browser: httpx.AsyncClient, links: Links, other_rows: str) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, f"{OLD}/{code}", code=code)
    page = await change_targets(browser, await check(browser, f"url,code\n{NEW},ant\n{NEW},bee\n{other_rows}"))
    changed = await browser.get(follow(page, "Review or undo the change"))
    assert "Undid the change to /ant, /bee." in text_of(await press_undo(browser, changed))
    assert await saved_targets(links) == {"ant": f"{OLD}/ant", "bee": f"{OLD}/bee"}


async def test_more_than_one_page_of_changed_targets_is_undone_in_the_activity(browser: httpx.AsyncClient) -> None:
    codes = [f"ant{number}" for number in range(LINKS_ON_A_PAGE + 1)]
    await create(browser, TableForm((await check(browser, table_of(OLD, codes))).text).fields)
    page = await change_targets(browser, await check(browser, table_of(NEW, codes)))
    assert "Undo several actions" in (await browser.get(follow(page, "Review or undo recent changes"))).text


async def test_no_undo_is_offered_after_moving_links_off_a_blocked_domain(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://evil.example/", code="ant")
    await browser.post("/ui/blocked-domains", data={"domain": "evil.example"}, follow_redirects=True)
    page = await change_targets(browser, await check(browser, table_of(NEW, ["ant"])))
    assert "1 target was changed." in page.text and "Review or undo the change" not in page.text


async def test_titles_and_new_links_are_offered_after_the_targets(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    page = await change_targets(browser, await check(browser, f"url,code,title\n{NEW},ant,Ant\n{NEW},bee,Bee"))
    assert await saved_targets(links) == {"ant": NEW}
    assert "Update 1 title" in text_of(page)
    assert [row["code"] for row in await create(browser, TableForm(page.text).fields)] == ["bee"]


async def test_the_preview_lists_the_parameters_that_would_be_lost(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, f"{OLD}?utm_source=mail&utm_campaign=spring", code="ant")
    page = await preview_targets(browser, await check(browser, f"url,code,utm_source\n{NEW},ant,poster"))
    assert re.findall(r"will be removed: ([\w, ]+)<", page.text) == ["utm_campaign"]
    await change_targets(browser, page)
    assert await saved_targets(links) == {"ant": f"{NEW}?utm_source=poster"}


UNCLEAR_ROWS = {
    "other case": f"{NEW},ANT",
    "two new targets": f"{NEW},ant\n{NEW}er,ant",
    "also the saved target": f"{NEW},ant\n{OLD},Ant",
    "also an invalid row": f"{NEW},ant\n{NEW}er,ant,soon",
    "also in a later part": f"{NEW},ant\n" + f"{OLD}\n" * PART_ROWS + f"{OLD},ant",
    "invalid URL": "ftp://a,ant",
    "deleted link": f"{NEW},bee",
}


@pytest.mark.parametrize("rows", UNCLEAR_ROWS.values(), ids=UNCLEAR_ROWS)
async def test_no_change_is_offered_for_an_unclear_or_invalid_row(
    browser: httpx.AsyncClient, links: Links, rows: str
) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    await links.service.delete(ADMIN, "bee")
    page = await check(browser, f"url,code,expires_at\n{rows}")
    assert "cannot be created yet" in text_of(page) and "Change the target" not in page.text


async def test_a_link_that_was_changed_after_the_preview_keeps_its_target(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, OLD, code="ant")
    page = await preview_targets(browser, await check(browser, f"url,code\n{NEW},ant"))
    await links.service.update(ADMIN, "ant", Change(target="https://example.com/colleague"), NO_HOSTS)
    assert "No targets were changed. 1 link was not updated" in text_of(await change_targets(browser, page))
    assert await saved_targets(links) == {"ant": "https://example.com/colleague"}


async def test_a_code_that_was_typed_after_the_preview_changes_no_link(
    browser: httpx.AsyncClient, links: Links
) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await preview_targets(browser, await check(browser, f"url,code\n{NEW},ant"))
    await change_targets(browser, page, corrected(page, "ant", "bee"))
    assert await saved_targets(links) == {"ant": OLD, "bee": OLD}


async def test_many_targets_are_changed_in_steps(browser: httpx.AsyncClient) -> None:
    table = "url,code\n" + "".join(f"{OLD},link{number}\n" for number in range(MAX_UPDATES + 5))
    await create(browser, TableForm((await check(browser, table)).text).fields)
    page = await check(browser, table.replace(OLD, NEW))
    for count in (MAX_UPDATES, 5):
        page = await change_targets(browser, page)
        assert f"{count} targets were changed." in text_of(page)
    assert "Import finished" in text_of(page)


async def test_a_target_that_was_not_previewed_is_shown_first(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    page = await preview_targets(browser, await check(browser, f"url,code\n{NEW},ant"))
    page = await change_targets(browser, page, corrected(page, NEW, f"{NEW}er"))
    assert await saved_targets(links) == {"ant": OLD}
    await change_targets(browser, page)
    assert await saved_targets(links) == {"ant": f"{NEW}er"}


async def test_the_preview_shows_a_difference_at_the_end_of_a_long_url(browser: httpx.AsyncClient) -> None:
    url = f"{OLD}/{'a' * 300}?utm_campaign="
    await shorten(browser, f"{url}summer", code="ant")
    assert "utm_campaign=summer" in text_of(
        await preview_targets(browser, await check(browser, f"url,code\n{url}spring,ant"))
    )


async def test_an_export_with_disabled_and_expired_links_can_be_edited(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    for code, change in (("ant", Change(enabled=False)), ("bee", Change(expires_at=clock() + timedelta(minutes=1)))):
        await shorten(browser, f"{OLD};-1", code=code)  # the export escapes this URL
        await links.service.update(ADMIN, code, change, NO_HOSTS)
    clock.advance(minutes=2)
    exported = (await browser.get("/ui/links.csv")).text
    assert "No new links 2 links already exist" in text_of(await check(browser, exported))
    page = await check(browser, exported.replace(OLD, NEW))
    assert "do not lead to the new target" in text_of(page)
    assert "Import finished 2 targets were changed." in text_of(await change_targets(browser, page))
    assert await saved_targets(links) == dict.fromkeys(("ant", "bee"), f"{NEW};-1")


@pytest.mark.parametrize(
    ("other_row", "is_main_action"), [(f"{NEW},bee", True), (f"{OLD},bee", False), (f"{NEW},cat", False), ("", False)]
)
async def test_changing_targets_is_the_main_action_if_several_rows_change_and_none_is_new(
    browser: httpx.AsyncClient, other_row: str, is_main_action: bool
) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await check(browser, f"url,code\n{NEW},ant\n{other_row}")
    assert ('<button name="targets"' in page.text) == is_main_action
    assert ("cannot be created yet" in page.text) != is_main_action
    assert 'name="finish"' not in (await preview_targets(browser, page)).text
    assert "Use /ant-2" in text_of(await send(browser, TableForm(page.text).fields))


async def test_the_row_of_a_disabled_link_does_not_prevent_new_links(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    await links.service.update(ADMIN, "ant", Change(enabled=False), NO_HOSTS)
    page = await check(browser, f"url,code,enabled\n{OLD},ant,false\n{NEW},bee,true")
    assert [row["code"] for row in await create(browser, TableForm(page.text).fields)] == ["bee"]


async def test_a_row_links_to_its_existing_link_unless_a_button_offers_the_new_target(
    browser: httpx.AsyncClient,
) -> None:
    await shorten(browser, OLD, code="cat")
    assert (
        follow(await check(browser, f"url,code\n{OLD},cat"), "Edit the existing link") == "/ui/links/cat?tab=settings"
    )
    page = await check(browser, f"url,code\n{NEW},cat")
    assert "Edit the existing link" not in page.text
    assert "Edit the existing link" in (await preview_targets(browser, page)).text


async def test_new_targets_are_previewed_at_once_if_the_codes_are_in_the_name_column(
    browser: httpx.AsyncClient,
) -> None:
    for code in ("ant-one", "bee-two"):
        await shorten(browser, "https://example.com/old", code=code)
    page = await check(browser, "url,Name\nexample.com/a,ant-one\nexample.com/b,bee-two")
    assert "2 rows have the codes of existing links, but different targets." in text_of(page)


async def test_the_other_links_are_created_after_a_target_is_changed(browser: httpx.AsyncClient) -> None:
    await shorten(browser, OLD, code="ant")
    advice = "After the change, you can create the other links."
    assert advice not in text_of(await preview_targets(browser, await check(browser, f"url,code\n{NEW},ant")))
    page = await preview_targets(browser, await check(browser, f"url,code\n{NEW},ant\nexample.com/b,bee"))
    assert advice in text_of(page)
    text = text_of(await change_targets(browser, page))
    assert "Create 1 link 1 target was changed." in text and "already exists" not in text
