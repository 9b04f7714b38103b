"""Links are created from CSV files, and exported as CSV."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any
from zoneinfo import ZoneInfo

import httpx
import pytest
import uvicorn

from tests.web.api import create_in_bulk, problem, summarise
from tests.web.conftest import API_KEY, Clock, FakeSpool, Links, client_for, make_shortener
from urlshortener.errors import StoreUnavailable
from urlshortener.server.readiness import Readiness
from urlshortener.web import csv_export
from urlshortener.web.api.schemas import MAX_BULK_BYTES, MAX_BULK_LINKS

URL = "https://example.com/"


async def send(client: httpx.AsyncClient, content: str | bytes) -> httpx.Response:
    body = content.encode() if isinstance(content, str) else content
    return await client.post("/api/v1/urls/bulk", content=body, headers={"Content-Type": "text/csv; charset=utf-8"})


async def test_each_row_gets_its_own_result_in_order(shortener: httpx.AsyncClient) -> None:
    rows = f"url;code;expires_at\n{URL};cat;\n;dog;\n{URL};cat;\n{URL};;01.01.2000\n{URL};;soon\n{URL};owl;\n"
    answer = await send(shortener, rows)
    assert answer.status_code == 200, answer.text
    assert [summarise(outcome) for outcome in answer.json()["items"]] == [
        (201, "cat", None),
        (422, "INVALID_BODY", "url"),
        (409, "CODE_TAKEN", "code"),
        (422, "INVALID_PARAMETER", "expires_at"),
        (422, "INVALID_BODY", "expires_at"),
        (201, "owl", None),
    ]


async def test_a_date_ends_in_the_time_zone_of_the_service(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    app = make_shortener(links, spool, clock, readiness, zone=ZoneInfo("Europe/Berlin"))
    async with client_for(app) as client:
        [outcome] = (await send(client, f"url,expires_at\n{URL},2030-12-31\n")).json()["items"]
    assert outcome["link"]["expires_at"] == "2030-12-31T23:00:00Z"


async def test_an_invalid_csv_file_is_rejected_with_the_reason(shortener: httpx.AsyncClient) -> None:
    async def refused(content: str | bytes) -> tuple[tuple[int, str, str | None], str]:
        answer = await send(shortener, content)
        return problem(answer), answer.json()["detail"]

    assert (await refused(f"url,titel\n{URL},x\n"))[0] == (422, "INVALID_BODY", "titel")
    assert (await refused("url\n"))[0] == (422, "INVALID_BODY", None)
    assert (await refused(""))[0] == (422, "INVALID_BODY", None)
    too_many, advice = await refused("url\n" + f"{URL}\n" * (MAX_BULK_LINKS + 1))
    assert too_many == (422, "INVALID_BODY", None) and "`urlshortener import`" in advice
    too_large, advice = await refused(b" " * (MAX_BULK_BYTES + 1))
    assert too_large == (413, "BODY_TOO_LARGE", None) and "`urlshortener import`" in advice
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []


async def test_a_thousand_rows_are_accepted(shortener: httpx.AsyncClient) -> None:
    answer = await send(shortener, "url\n" + "".join(f"{URL}{number}\n" for number in range(MAX_BULK_LINKS)))
    assert [each["link"]["original_url"] for each in answer.json()["items"]] == [
        f"{URL}{number}" for number in range(MAX_BULK_LINKS)
    ]


async def test_an_export_contains_all_links_that_match(
    shortener: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(csv_export, "LINKS_PER_PAGE", 3)
    items = [{"url": f"{URL}{number}", "code": f"cat{number}", "tags": ["a"]} for number in range(8)]
    await create_in_bulk(shortener, *items, {"url": URL, "code": "dog"})
    answer = await shortener.get("/api/v1/urls.csv", params={"tag": "a"})
    assert answer.headers["content-type"] == "text/csv; charset=utf-8"
    assert answer.headers["content-disposition"] == 'attachment; filename="links.csv"'
    assert answer.headers["cache-control"] == "no-store"
    names, *rows = answer.content.decode("utf-8-sig").splitlines()
    assert names.startswith("code,short_url,url,title,")
    assert sorted(row.split(",")[0] for row in rows) == [item["code"] for item in items]
    assert problem(await shortener.get("/api/v1/urls.csv", params={"limit": "5"})) == (
        422,
        "INVALID_PARAMETER",
        "limit",
    )
    head = await shortener.head("/api/v1/urls.csv")
    assert head.status_code == 200


async def test_an_exported_file_can_be_imported(shortener: httpx.AsyncClient) -> None:
    item = {
        "url": f"{URL}?a=1,2",
        "code": "-cat",
        "title": "=1+1",
        "note": 'two\n"lines"',
        "tags": ["+a", "b"],
        "starts_at": "2029-01-01T00:00:00Z",
        "expires_at": "2030-01-01T00:00:00.5Z",
        "expired_url": URL,
        "forward_query": "merge",
        "forward_path": True,
    }
    [before] = await create_in_bulk(shortener, item)
    exported = (await shortener.get("/api/v1/urls.csv")).content
    assert b",'=1+1," in exported
    [after] = (await send(shortener, exported.replace(b"-cat", b"-dog"))).json()["items"]
    changed = {"id", "code", "short_url", "created_at", "updated_at"}
    assert {name: value for name, value in after["link"].items() if name not in changed} == {
        name: value for name, value in before["link"].items() if name not in changed
    }


@asynccontextmanager
async def served(app: Any) -> AsyncIterator[str]:
    """Serve an application on a real socket, and yield its URL."""
    server = uvicorn.Server(uvicorn.Config(app, port=0, lifespan="off", log_config=None, access_log=False))
    task = asyncio.create_task(server.serve())
    while not server.started:
        await asyncio.sleep(0.01)
    try:
        yield f"http://127.0.0.1:{server.servers[0].sockets[0].getsockname()[1]}"
    finally:
        server.should_exit = True
        await task


def failing_after(calls: int, original: Callable[..., Any], failures: int) -> Callable[..., Any]:
    """Return a function that raises StoreUnavailable some times after this many calls."""
    number = 0

    async def call(*arguments: Any) -> Any:
        nonlocal number
        number += 1
        if calls < number <= calls + failures:
            raise StoreUnavailable("The database does not answer.")
        return await original(*arguments)

    return call


@pytest.mark.parametrize(("failures", "is_complete"), [(2, True), (100, False)])
async def test_an_export_waits_for_the_database_and_is_never_cut_off_unnoticed(
    links: Links,
    spool: FakeSpool,
    clock: Clock,
    readiness: Readiness,
    monkeypatch: pytest.MonkeyPatch,
    failures: int,
    is_complete: bool,
) -> None:
    monkeypatch.setattr(csv_export, "LINKS_PER_PAGE", 3)
    monkeypatch.setattr(csv_export, "_FIRST_DELAY_SECONDS", 0.001)
    monkeypatch.setattr(csv_export, "_MAX_DELAY_SECONDS", 0.001)
    app = make_shortener(links, spool, clock, readiness)
    async with client_for(app) as client:
        await create_in_bulk(client, *({"url": URL, "code": f"cat{number}"} for number in range(8)))
    monkeypatch.setattr(links.service, "list", failing_after(1, links.service.list, failures))
    received = b""
    was_cut_off = False
    async with (
        served(app) as url,
        httpx.AsyncClient(headers={"X-Api-Key": API_KEY}) as client,
        client.stream("GET", f"{url}/api/v1/urls.csv") as answer,
    ):
        assert answer.status_code == 200
        try:
            async for part in answer.aiter_bytes():
                received += part
        except httpx.RemoteProtocolError:
            was_cut_off = True
    assert was_cut_off is not is_complete
    assert (b"This file is incomplete" in received) is not is_complete
    assert (received.count(b"https://example.com/") == 8) is is_complete


async def test_an_export_without_a_database_gets_a_503(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(links.service, "list", failing_after(0, links.service.list, 1))
    async with client_for(make_shortener(links, spool, clock, readiness)) as client:
        assert problem(await client.get("/api/v1/urls.csv")) == (503, "STORE_UNAVAILABLE", None)
