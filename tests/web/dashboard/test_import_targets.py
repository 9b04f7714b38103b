"""A table that is imported again can change the targets and tags of its links."""

import re
from datetime import timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.imports import (
    TableForm,
    check,
    corrected,
    create,
    send,
    update,
)
from tests.web.dashboard.pages import follow, press_undo, shorten, text_of
from tests.web.dashboard.undo import NO_HOSTS
from urlshortener.links.link import Change
from urlshortener.links.validation import NewLink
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
    page = await check(browser, (await browser.get("/ui/links.csv")).text.replace(OLD, NEW))
    assert "Update 1 existing link (1 new target)" in text_of(page)
    await send(browser, TableForm(page.text).fields)  # the button that creates links
    assert (await saved_targets(links))["ant"] == OLD
    assert "Import finished 1 link was updated." in text_of(await update(browser, page))
    assert await saved_targets(links) == {"ant": NEW, "bee": "https://example.com/bee"}
    assert "There were no changes to save." in text_of(await update(browser, page))


@pytest.mark.parametrize("other_rows", ["", f"{NEW},cat"])
async def test_changed_targets_can_be_undone(browser: httpx.AsyncClient, links: Links, other_rows: str) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, f"{OLD}/{code}", code=code)
    page = await update(browser, await check(browser, f"url,code\n{NEW},ant\n{NEW},bee\n{other_rows}"))
    changed = await browser.get(follow(page, "Review or undo the change"))
    assert "Undid the change to /ant, /bee." in text_of(await press_undo(browser, changed))
    created = {"cat": NEW} if other_rows else {}
    assert await saved_targets(links) == {"ant": f"{OLD}/ant", "bee": f"{OLD}/bee", **created}


async def test_more_than_one_page_of_changed_targets_is_undone_in_the_activity(browser: httpx.AsyncClient) -> None:
    codes = [f"ant{number}" for number in range(LINKS_ON_A_PAGE + 1)]
    await create(browser, TableForm((await check(browser, table_of(OLD, codes))).text).fields)
    page = await update(browser, await check(browser, table_of(NEW, codes)))
    assert "Undo several actions" in (await browser.get(follow(page, "Review or undo recent changes"))).text


async def test_no_undo_is_offered_after_moving_links_off_a_blocked_domain(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://evil.example/", code="ant")
    await browser.post("/ui/blocked-domains", data={"domain": "evil.example"}, follow_redirects=True)
    page = await update(browser, await check(browser, table_of(NEW, ["ant"])))
    assert "1 link was updated." in page.text and "Review or undo the change" not in page.text


async def test_one_step_saves_targets_titles_and_tags_and_one_step_undoes_them(
    browser: httpx.AsyncClient, links: Links
) -> None:
    async def saved() -> list[tuple[str, str | None, tuple[str, ...]]]:
        found = await links.service.get_many(ADMIN, ["ant", "bee", "cat"])
        return [(link.target, link.title, link.tags) for _, link in sorted(found.items())]

    for code in ("ant", "bee", "cat"):
        await links.service.create(ADMIN, NewLink(OLD, code=code, title="Old", tags=["old", "sale"]), NO_HOSTS)
    page = await check(browser, f'url,code,title,tags\n{NEW},ant,Ant,New\n{OLD},bee,Bee,\n{OLD},cat,,"sale, new"')
    text = text_of(page)
    assert "A new target for 1 link. A new title for 2 links. New tags for 2 links." in text
    assert "Update 3 existing links (1 new target)" in text and "cannot be created" not in text
    assert [text.count(each) for each in ("Will be:", "Saved title: Old", "Saved tags: old, sale")] == [1, 2, 2]
    page = await update(browser, page)
    assert "Import finished 3 links were updated." in text_of(page)
    assert await saved() == [(NEW, "Ant", ("new",)), (OLD, "Bee", ("old", "sale")), (OLD, "Old", ("new", "sale"))]
    changed = await browser.get(follow(page, "Review or undo the change"))
    assert "Updated /ant, /bee, /cat." in text_of(changed)
    await press_undo(browser, changed)
    assert await saved() == [(OLD, "Old", ("old", "sale"))] * 3


async def test_tags_that_are_only_written_differently_or_meant_for_new_links_change_no_link(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await links.service.create(ADMIN, NewLink(OLD, code="ant", tags=["mail", "春、夏"]), NO_HOSTS)
    page = await send(browser, [("table", f'url,code,tags\n{OLD},ant,"春、夏,MAIL"')], added_tags="spring")
    assert 'name="update"' not in page.text


async def test_the_preview_lists_the_parameters_that_would_be_lost(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, f"{OLD}?utm_source=mail&utm_campaign=spring", code="ant")
    page = await check(browser, f"url,code,utm_source\n{NEW},ant,poster")
    assert re.findall(r"will be removed: ([\w, ]+)<", page.text) == ["utm_campaign"]
    await update(browser, page)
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
    assert "cannot be created yet" in text_of(page) and 'name="update"' not in page.text


async def test_a_link_that_was_changed_after_the_preview_keeps_its_target(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, OLD, code="ant")
    page = await check(browser, f"url,code\n{NEW},ant")
    await links.service.update(ADMIN, "ant", Change(target="https://example.com/colleague"), NO_HOSTS)
    assert "No links were updated. 1 link was not updated" in text_of(await update(browser, page))
    assert await saved_targets(links) == {"ant": "https://example.com/colleague"}


async def test_a_code_that_was_typed_after_the_preview_changes_no_link(
    browser: httpx.AsyncClient, links: Links
) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await check(browser, f"url,code\n{NEW},ant")
    await update(browser, page, corrected(page, "ant", "bee"))
    assert await saved_targets(links) == {"ant": OLD, "bee": OLD}


async def test_many_targets_are_changed_in_steps(browser: httpx.AsyncClient) -> None:
    table = "url,code\n" + "".join(f"{OLD},link{number}\n" for number in range(MAX_UPDATES + 5))
    await create(browser, TableForm((await check(browser, table)).text).fields)
    page = await check(browser, table.replace(OLD, NEW))
    assert "The table changes 105 links." in text_of(page) and "aria-invalid" not in page.text
    for count in (MAX_UPDATES, 5):
        page = await update(browser, page)
        assert f"{count} links were updated." in text_of(page)
    assert "Import finished" in text_of(page)


async def test_a_target_that_was_not_previewed_is_shown_first(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    page = await check(browser, f"url,code\n{NEW},ant")
    page = await update(browser, page, corrected(page, NEW, f"{NEW}er"))
    assert await saved_targets(links) == {"ant": OLD}
    await update(browser, page)
    assert await saved_targets(links) == {"ant": f"{NEW}er"}


async def test_the_preview_shows_a_difference_at_the_end_of_a_long_url(browser: httpx.AsyncClient) -> None:
    url = f"{OLD}/{'a' * 300}?utm_campaign="
    await shorten(browser, f"{url}summer", code="ant")
    assert "utm_campaign=summer" in text_of(await check(browser, f"url,code\n{url}spring,ant"))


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
    assert "Import finished 2 links were updated." in text_of(await update(browser, page))
    assert await saved_targets(links) == dict.fromkeys(("ant", "bee"), f"{NEW};-1")


@pytest.mark.parametrize(
    ("other_row", "is_main_action"), [(f"{NEW},bee", True), (f"{OLD},bee", True), (f"{NEW},cat", False), ("", False)]
)
async def test_a_new_target_is_a_choice_unless_most_rows_have_an_existing_link(
    browser: httpx.AsyncClient, other_row: str, is_main_action: bool
) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, OLD, code=code)
    page = await check(browser, f"url,code\n{NEW},ant\n{other_row}")
    assert ('<button name="update"' in page.text) == is_main_action
    assert ("Keep it, and create /ant-2" in page.text) != is_main_action
    assert "Will be:" in page.text
    assert re.findall("<button[^>]*>", page.text.partition("</table>")[2])[0].count('name="update"') == 0  # for Enter


async def test_the_row_of_a_disabled_link_does_not_prevent_new_links(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, OLD, code="ant")
    await links.service.update(ADMIN, "ant", Change(enabled=False), NO_HOSTS)
    page = await check(browser, f"url,code,enabled\n{OLD},ant,false\n{NEW},bee,true")
    assert [row["code"] for row in await create(browser, TableForm(page.text).fields)] == ["bee"]


async def test_a_row_links_to_its_existing_link_unless_it_updates_it(browser: httpx.AsyncClient) -> None:
    await shorten(browser, OLD, code="cat")
    page = await check(browser, f"url,code\n{OLD},cat")
    assert follow(page, "Edit the existing link") == "/ui/links/cat?tab=settings"
    assert "Edit the existing link" not in (await check(browser, f"url,code\n{NEW},cat")).text
