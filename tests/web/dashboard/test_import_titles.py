"""A table that is imported again can update the titles of its links."""

import re

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.imports import TableForm, check, create, update
from tests.web.dashboard.pages import follow, shorten, text_of
from tests.web.dashboard.undo import NO_HOSTS
from urlshortener.errors import StoreUnavailable
from urlshortener.links.link import Change
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.imports.table import PART_ROWS
from urlshortener.web.dashboard.imports.updates import MAX_UPDATES


async def test_titles_of_existing_links_are_updated_on_request(browser: httpx.AsyncClient, links: Links) -> None:
    table = "url,code,title\n" + "".join(f"example.com/,{code},{{}}\n" for code in ("ant", "bee", "cat", "dog"))
    await create(browser, TableForm((await check(browser, table.format("Atn", "", "Cat", "Dog"))).text).fields)
    page = await check(browser, table.format("Ant", "Bee", "Cat", "") + "example.com/,ANT,Again\nexample.com/,eel,Eel")
    assert re.findall("Saved title: [A-Za-z]+|No title is saved", text_of(page)) == [
        "Saved title: Atn",
        "No title is saved",
    ]
    page = await update(browser, page)
    assert "1 link created 2 links were updated." in text_of(page) and 'name="update"' not in page.text
    saved = await links.service.get_many(ADMIN, ["ant", "bee", "cat", "dog", "eel"])
    assert {code: link.title for code, link in saved.items()} == {
        "ant": "Ant",
        "bee": "Bee",
        "cat": "Cat",
        "dog": "Dog",
        "eel": "Eel",
    }


async def test_the_import_ends_when_the_last_title_is_updated(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="ant")
    page = await check(browser, "url,code,title\nexample.com/,ant,Corrected")
    assert "<h1>Update 1 existing link</h1>" in page.text
    page = await update(browser, page)
    assert "Import finished 1 link was updated." in text_of(page) and 'action="/ui/import"' not in page.text
    assert "Corrected" in text_of(await browser.get(follow(page, "Show the changed link")))


async def test_updating_titles_twice_does_not_look_like_a_failure(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="ant")
    page = await check(browser, "url,code,title\nexample.com/,ant,Corrected")
    await update(browser, page)
    assert "Import finished There were no changes to save." in text_of(await update(browser, page))


async def test_a_title_that_was_changed_after_the_preview_is_kept(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="ant")
    page = await check(browser, "url,code,title\nexample.com/,ant,From the table")
    await links.service.update(ADMIN, "ant", Change(title="From a colleague"), NO_HOSTS)
    text = text_of(await update(browser, page))
    assert "No links were updated. 1 link was not updated" in text and "Saved title: From a colleague" in text


async def test_a_conflict_is_reported_if_other_titles_were_updated(browser: httpx.AsyncClient, links: Links) -> None:
    for code in ("ant", "bee"):
        await shorten(browser, "https://example.com/", code=code)
    page = await check(browser, "url,code,title\nexample.com/,ant,Ant\nexample.com/,bee,Bee")
    await links.service.update(ADMIN, "bee", Change(title="From a colleague"), NO_HOSTS)
    assert "1 link was updated. 1 link was not updated" in text_of(await update(browser, page))


async def test_an_invalid_title_is_not_reported_as_a_conflict(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="ant")
    page = await check(browser, "url,code,title\nexample.com/,ant,Typed")
    fields = [(name, "x" * 600 if name == "title" else value) for name, value in TableForm(page.text).fields]
    text = text_of(await update(browser, page, fields))
    assert "No links were updated." in text and "1 link cannot be created" in text and "since the preview" not in text


async def test_a_cleared_title_is_not_reported_as_saved(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="ant", title="Old")
    page = await check(browser, "url,code,title\nexample.com/,ant,New")
    fields = [(name, "" if name == "title" else value) for name, value in TableForm(page.text).fields]
    assert "no changes to save" in text_of(await update(browser, page, fields))


async def test_a_long_table_says_that_later_titles_are_not_compared(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="ant")
    page = await check(browser, "url,code,title\n" + "example.org/,,\n" * PART_ROWS + "example.com/,ant,New")
    assert "compared only in the first 1,000 rows" in text_of(page)


async def test_many_titles_are_shown_and_updated_in_steps(browser: httpx.AsyncClient, clock: Clock) -> None:
    rows = "".join(f"example.com/,link{number},{{0}}\n" for number in range(MAX_UPDATES + 5))
    await create(browser, TableForm((await check(browser, "url,code,title\n" + rows.format("Old"))).text).fields)
    page = await check(browser, "url,code,title\n" + rows.format("New"))
    clock.advance(minutes=1)
    for count in (MAX_UPDATES, 5):
        assert text_of(page).count("Saved title: Old") == count
        page = await update(browser, page)
        assert f"{count} links were updated." in text_of(page)
    assert "Saved title" not in text_of(page)
    assert f"admin changed the titles of {MAX_UPDATES + 5} links" in text_of(await browser.get("/ui/activity"))


@pytest.mark.parametrize(("saved", "sent"), [("a\r\nb", "a\nb"), ("a\rb", "ab")])
async def test_other_line_breaks_do_not_make_a_title_new(
    browser: httpx.AsyncClient, links: Links, saved: str, sent: str
) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", code="ant", title=saved), NO_HOSTS)
    text = text_of(await check(browser, f'url,code,title\nexample.com/,ant,"{sent}"'))
    assert "No new links" in text and "Saved title" not in text


async def test_the_table_is_kept_if_titles_cannot_be_updated(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object, **__: object) -> None:
        raise StoreUnavailable("The database is not available.")

    await shorten(browser, "https://example.com/", code="ant")
    page = await check(browser, "url,code,title\nexample.com/,ant,Typed")
    monkeypatch.setattr(LinkService, "update", fail)
    page = await update(browser, page)
    assert "Nothing you typed is lost." in text_of(page) and ("title", "Typed") in TableForm(page.text).fields
