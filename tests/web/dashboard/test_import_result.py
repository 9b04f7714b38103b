"""The page with the links that an import created."""

import html
import re
import sqlite3
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.imports import TABLE, TableForm, check, finish, send
from tests.web.dashboard.pages import change, follow, found, hidden_fields, shorten, text_of
from urlshortener.links.own_hosts import own_hosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.imports import result_page


async def test_new_links_can_be_downloaded_and_their_qr_codes_printed(browser: httpx.AsyncClient) -> None:
    address = (await send(browser, TableForm((await check(browser, TABLE)).text).fields)).headers["Location"]
    table = (await browser.get(f"{address}?csv")).text.splitlines()
    assert table[0].startswith("\ufeffcode,short_url,url,title")
    assert table[1].startswith("ant,http://s.example/ant,https://example.com/a,An ant")
    page = await browser.get(f"{address}?qr")
    assert page.text.count("QR code of") == 2


@pytest.mark.parametrize("path", ["/ui/import/0123456789abcdef", "/ui/import/0"])
async def test_an_unknown_table_has_no_page(browser: httpx.AsyncClient, path: str) -> None:
    assert (await browser.get(path)).status_code == 404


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
    assert "starting at row 3. Rows that are not copied" in text_of(result) and "B (row 6)" in text_of(result)


@pytest.mark.parametrize("suffixes", [("0000000000", "0000000001"), ("000002", "900000")])
async def test_links_are_not_offered_for_copying_if_their_rows_are_unknown_or_far_apart(
    browser: httpx.AsyncClient, links: Links, suffixes: tuple[str, str]
) -> None:
    for suffix in suffixes:
        new = NewLink("https://example.com/", idempotency_key=f"page-{'0' * 16}-{suffix}")
        await links.service.create(ADMIN, new, own_hosts((), ()))
    text = text_of(await browser.get(f"/ui/import/{'0' * 16}"))
    assert "2 links created" in text and "Copy all" not in text and "line up" not in text


async def import_codes(browser: httpx.AsyncClient, *codes: str) -> str:
    """Import a link for each code, and return the URL of the result."""
    page = await check(browser, "\n".join(["url,code", *(f"https://example.com/,{code}" for code in codes)]))
    return (await send(browser, TableForm(page.text).fields)).headers["Location"]


async def test_deleting_an_import_keeps_all_links_that_it_did_not_create(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="old")
    address = await import_codes(browser, "ant", "old", "bee")
    await import_codes(browser, "later")
    assert "Delete 2 links?" in text_of(await browser.post(address, data={}))
    assert len(await found(browser)) == 4

    page = await browser.post(address, data={"confirmed": "yes"}, follow_redirects=True)
    assert "Deleted /ant, /bee. Undo" in text_of(page)
    assert {*await found(browser)} == {"old", "later"}

    repeated = await browser.post(address, data={"confirmed": "yes"}, follow_redirects=True)
    assert "No links were changed." in text_of(repeated)
    assert (await browser.post(address, data={})).status_code == 404
    assert "No new links" in text_of(await browser.get(address))


@pytest.mark.parametrize("total", [4, 5])
async def test_a_long_import_is_deleted_in_several_steps(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, total: int
) -> None:
    monkeypatch.setattr(result_page, "MAX_CHANGED_LINKS", 2)
    address = await import_codes(browser, *(f"link{number}" for number in range(total)))
    fields = {"confirmed": "yes"}
    for count in (2, 4):
        page = await browser.post(address, data=fields)
        assert f"Changed so far: {count} links" in text_of(page)
        fields = hidden_fields(page)
    assert f"Deleted {total} links." in text_of(await browser.post(address, data=fields, follow_redirects=True))
    assert await found(browser) == []


async def test_the_url_after_a_deletion_names_at_most_one_page_of_links(browser: httpx.AsyncClient) -> None:
    address = await import_codes(browser, *(f"link{number}" for number in range(26)))
    assert (await browser.post(address, data={"confirmed": "yes"})).headers["Location"] == "/ui?done=delete&count=26"


async def test_a_row_with_invalid_data_does_not_end_a_deletion_early(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(result_page, "MAX_CHANGED_LINKS", 2)
    address = await import_codes(browser, "ant", "bee", "cat", "dog")
    with closing(sqlite3.connect(tmp_path / "links.db")) as database, database:
        database.execute("UPDATE links SET target = ? WHERE code = 'ant'", ["https://example.com/\r\nX: y"])
    page = await browser.post(address, data={"confirmed": "yes"})
    for _ in range(2):
        page = await browser.post(address, data=hidden_fields(page), follow_redirects=True)
    assert "Deleted 3 links." in text_of(page)


@pytest.mark.parametrize(
    ("count", "texts"),
    [
        (1, ("This row would create", "The URL in this row", "This row repeats", "This row is skipped")),
        (2, ("These rows would create", "The URLs in these rows", "These rows repeat", "These rows are skipped")),
    ],
)
async def test_the_warnings_agree_with_the_number_of_rows(
    browser: httpx.AsyncClient, count: int, texts: tuple[str, ...]
) -> None:
    await shorten(browser, "https://example.com/old")
    repeated = "example.com/a,\nexample.com/b,bee\n"
    rows = (f"example.com/old,\nexample.com/a {number},\n{repeated}" for number in range(count))
    page = await check(browser, f"url,code\n{repeated}{''.join(rows)}")
    assert [text for text in texts if text not in text_of(page)] == []


async def test_the_result_of_one_row_uses_the_singular(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url\nexample.com/a")
    assert "Add tags to the new link " in text_of(page)
    address = (await send(browser, TableForm(page.text).fields)).headers["Location"]
    assert "Delete this link…" in text_of(await browser.get(address))
    assert "This short link will stop working." in text_of(await browser.post(address, data={}))


async def test_the_list_can_show_and_change_only_the_imported_links(browser: httpx.AsyncClient, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="earlier")
    clock.advance(microseconds=1)
    preview = await check(browser, "url,code\nexample.com/a,ant\nexample.com/b,bee\n")
    result = await browser.get((await send(browser, TableForm(preview.text).fields)).headers["Location"])
    clock.advance(microseconds=1)
    await shorten(browser, "https://example.com/", code="later")
    page = await browser.get(follow(result, "Tag or edit in the list"), follow_redirects=True)
    assert sorted(await found(browser, **page.url.params)) == ["ant", "bee"]
    assert "Created: Nov 23, 2026, 10:00 ×" in text_of(page)

    path = f"/ui/change?{page.url.params}"
    assert f'action="{html.escape(path)}"' in page.text
    question = await change(browser, path, action="disable", all="yes")
    assert "Created: Nov 23, 2026, 10:00" in text_of(question)
    await browser.post(path, data=hidden_fields(question))
    assert sorted(await found(browser, state="disabled")) == ["ant", "bee"]


@pytest.mark.parametrize(
    "text", ["today", "2026-11-23T10:00Z", "2026-11-24/2026-11-23", "0001-01-01T00:00+01:00/9999-12-31", "//"]
)
async def test_an_invalid_time_of_an_import_is_ignored(browser: httpx.AsyncClient, text: str) -> None:
    await shorten(browser, "https://example.com/", code="ant")
    assert await found(browser, during=text) == ["ant"]
