"""Bulk creates: each item gets the result that it would get as a request of its own."""

import asyncio
from datetime import timedelta

import httpx
import pytest

from tests.web.api import create_in_bulk, problem, summarise
from tests.web.conftest import Clock, Links
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.web.api.schemas import MAX_BULK_BYTES, MAX_BULK_LINKS

URL = "https://example.com/"


async def test_each_item_gets_its_own_result_in_order(shortener: httpx.AsyncClient) -> None:
    outcomes = await create_in_bulk(
        shortener,
        {"url": URL, "code": "cat"},
        {"url": "ftp://example.com/"},
        {"url": URL, "code": "cat"},
        {"url": 5},
        "no object",
        {"url": URL, "code": "api"},
        {"url": URL, "expires_at": "2000-01-01T00:00:00Z"},
        {"url": URL, "idempotency_key": "\t"},
        {"url": URL, "code": "dog"},
    )
    assert [summarise(outcome) for outcome in outcomes] == [
        (201, "cat", None),
        (422, "INVALID_URL", "url"),
        (409, "CODE_TAKEN", "code"),
        (422, "INVALID_BODY", "url"),
        (422, "INVALID_BODY", None),
        (422, "INVALID_CODE", "code"),
        (422, "INVALID_PARAMETER", "expires_at"),
        (422, "INVALID_PARAMETER", "idempotency_key"),
        (201, "dog", None),
    ]
    assert (await shortener.get("/dog")).status_code == 307


@pytest.mark.parametrize(("items", "failed"), [([{"url": URL}], 0), ([{"url": "?"}, {"url": URL}, "no object"], 2)])
async def test_the_response_counts_the_failed_items(
    shortener: httpx.AsyncClient, items: list[object], failed: int
) -> None:
    assert (await shortener.post("/api/v1/urls/bulk", json={"items": items})).json()["failed"] == failed


@pytest.mark.parametrize(
    ("item", "status", "field"),
    [
        (rb'{"url":"https://example.com/\ud83c"}', 422, "url"),
        (rb'{"url":"https://example.com/","title":"Party \ud83c"}', 422, "title"),
        (rb'{"url":"https://example.com/","code":"\udc00"}', 422, "code"),
        (rb'{"\ud83c":1}', 422, None),
        (rb'"\ud83c"', 422, None),
        (b'{"url":"https://example.com/\xff"}', 400, None),
        (b'{"url":"https://example.com/","slug":"cat"}', 422, "slug"),
        (b'{"url":"https://example.com/","expiresAt":null}', 422, "expiresAt"),
        (b'{"url":{"url":[[["https://example.com/"]]]}}', 422, "url"),
        (b'{"url":' + b"9" * 5000 + b"}", 422, "url"),
        (b'{"url":-1e999}', 422, "url"),
        (b'{"url":null}', 422, "url"),
        (b'{"url":"http://s.example/cat"}', 422, "url"),
        (b"null", 422, None),
        (b"[]", 422, None),
        (b"7", 422, None),
        (b"{}", 422, "url"),
    ],
)
async def test_an_invalid_item_does_not_affect_the_others(
    shortener: httpx.AsyncClient, item: bytes, status: int, field: str | None
) -> None:
    body = b'{"items":[{"url":"https://example.com/1"},%b,{"url":"https://example.com/\\ud83d\\ude00"}]}' % item
    answer = await shortener.post("/api/v1/urls/bulk", content=body, headers={"Content-Type": "application/json"})
    assert answer.status_code == 200, answer.text
    first, wrong, last = answer.json()["items"]
    assert (first["status"], wrong["status"], last["status"]) == (201, status, 201)
    assert wrong["problem"].get("field") == field
    assert last["link"]["original_url"] == "https://example.com/%F0%9F%98%80"


async def test_several_invalid_items_do_not_affect_the_others(shortener: httpx.AsyncClient) -> None:
    body = rb'{"items":[{"url":"\ud83c"},{"url":"%b"},{"url":1e999},{"url":"https://example.com/"}]}' % b"\xff"
    answer = await shortener.post("/api/v1/urls/bulk", content=body, headers={"Content-Type": "application/json"})
    assert [each["status"] for each in answer.json()["items"]] == [422, 400, 422, 201]


async def test_a_bulk_create_returns_the_same_link_as_a_single_create(shortener: httpx.AsyncClient) -> None:
    item = {"url": URL, "expires_at": "2030-01-01T00:00:00+05:45"}
    [of_many] = await create_in_bulk(shortener, item)
    alone = (await shortener.post("/api/v1/urls", json=item)).json()
    theirs = {"id", "code", "short_url"}
    assert {name: value for name, value in of_many["link"].items() if name not in theirs} == {
        name: value for name, value in alone.items() if name not in theirs
    }


async def test_a_bulk_create_returns_the_same_problem_as_a_single_create(shortener: httpx.AsyncClient) -> None:
    for item in ({"url": "ftp://example.com/"}, {}, {"url": URL, "code": "a"}):
        [of_many] = await create_in_bulk(shortener, item)
        alone = await shortener.post("/api/v1/urls", json=item)
        assert (of_many["status"], of_many["problem"]) == (alone.status_code, alone.json())


async def test_a_repeated_request_returns_the_same_links(shortener: httpx.AsyncClient) -> None:
    items = [{"url": f"{URL}{number}", "idempotency_key": f"k{number}"} for number in range(20)]
    assert await create_in_bulk(shortener, *items) == await create_in_bulk(shortener, *items)
    listed = (await shortener.get("/api/v1/urls", params={"limit": 100})).json()["items"]
    assert len(listed) == len(items)


async def test_single_and_bulk_creates_share_idempotency_keys(shortener: httpx.AsyncClient) -> None:
    alone = await shortener.post("/api/v1/urls", json={"url": URL}, headers={"Idempotency-Key": "k"})
    same, other = await create_in_bulk(
        shortener, {"url": URL, "idempotency_key": "k"}, {"url": f"{URL}2", "idempotency_key": "k"}
    )
    assert same == {"status": 201, "link": alone.json()}
    assert summarise(other) == (422, "KEY_REUSED", "idempotency_key")


async def test_an_expired_link_is_returned_only_for_its_idempotency_key(
    shortener: httpx.AsyncClient, clock: Clock
) -> None:
    item = {"url": URL, "expires_at": (clock.at + timedelta(hours=1)).isoformat(), "idempotency_key": "k"}
    [first] = await create_in_bulk(shortener, item)
    clock.advance(days=1)
    assert await create_in_bulk(shortener, item) == [first]
    alone = {name: value for name, value in item.items() if name != "idempotency_key"}
    again = await shortener.post("/api/v1/urls", json=alone, headers={"Idempotency-Key": "k"})
    assert (again.status_code, again.json()) == (201, first["link"])
    [other] = await create_in_bulk(shortener, item | {"idempotency_key": "another"})
    assert summarise(other) == (422, "INVALID_PARAMETER", "expires_at")


async def test_the_idempotency_key_of_a_deleted_link_gets_a_410(shortener: httpx.AsyncClient) -> None:
    item = {"url": URL, "code": "cat", "idempotency_key": "k"}
    await create_in_bulk(shortener, item)
    await shortener.delete("/api/v1/urls/cat")
    assert [summarise(outcome) for outcome in await create_in_bulk(shortener, item)] == [
        (410, "GONE", "idempotency_key")
    ]


@pytest.mark.parametrize("count", [0, MAX_BULK_LINKS + 1])
async def test_a_bulk_create_must_have_1_to_1000_items(shortener: httpx.AsyncClient, count: int) -> None:
    answer = await shortener.post("/api/v1/urls/bulk", json={"items": [{"url": URL}] * count})
    assert problem(answer) == (422, "INVALID_BODY", "items")
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []


async def test_a_thousand_links_with_the_longest_urls_are_accepted(shortener: httpx.AsyncClient) -> None:
    items = [{"url": f"{URL}{number:04}{'a' * (2044 - len(URL))}"} for number in range(MAX_BULK_LINKS)]
    outcomes = await create_in_bulk(shortener, *items)
    assert {outcome["status"] for outcome in outcomes} == {201}
    assert [outcome["link"]["original_url"] for outcome in outcomes] == [item["url"] for item in items]


async def test_a_body_without_a_list_of_items_is_rejected(shortener: httpx.AsyncClient) -> None:
    async def refused(content: bytes, media_type: str = "application/json") -> tuple[int, str, str | None]:
        headers = {"Content-Type": media_type}
        return problem(await shortener.post("/api/v1/urls/bulk", content=content, headers=headers))

    assert await refused(b'{"items":[') == (400, "INVALID_BODY", None)
    assert await refused(b"[]") == (422, "INVALID_BODY", None)
    assert await refused(b"{}", "text/plain") == (415, "UNSUPPORTED_MEDIA_TYPE", "Content-Type")
    assert await refused(b" " * (MAX_BULK_BYTES + 1)) == (413, "BODY_TOO_LARGE", None)


async def test_a_link_can_have_the_code_bulk(shortener: httpx.AsyncClient) -> None:
    await create_in_bulk(shortener, {"url": URL, "code": "bulk"})
    assert (await shortener.get("/api/v1/urls/bulk")).json()["code"] == "bulk"
    answer = await shortener.request("TRACE", "/api/v1/urls/bulk")
    assert (answer.status_code, answer.headers["allow"]) == (405, "DELETE, GET, HEAD, PATCH, POST, PUT")


async def test_the_list_shows_links_that_were_created_together_in_their_order(shortener: httpx.AsyncClient) -> None:
    await create_in_bulk(shortener, *({"url": f"{URL}{number}"} for number in range(20)))
    listed = (await shortener.get("/api/v1/urls")).json()["items"]
    assert [link["original_url"] for link in listed] == [f"{URL}{number}" for number in range(20)]


async def test_other_tasks_run_between_links_that_are_slow_to_validate(links: Links) -> None:
    """Converting such a host name takes about 10 ms."""
    new = [NewLink("https://a" + "\u0301" * 1_900 + "\u0316" * 1_900 + ".example/")] * 50
    checking = asyncio.create_task(links.service.check_many(ADMIN, new, OwnHosts((), ())))
    iterations = 0
    while not checking.done():
        await asyncio.sleep(0)
        iterations += 1
    assert iterations > 10


async def test_the_header_idempotency_key_protects_items_without_a_key(shortener: httpx.AsyncClient) -> None:
    async def codes(key: str) -> list[str]:
        items = [{"url": URL}, {"url": URL}, {"url": URL, "idempotency_key": "own"}]
        response = await shortener.post("/api/v1/urls/bulk", json={"items": items}, headers={"Idempotency-Key": key})
        return [item["link"]["code"] for item in response.json()["items"]]

    first, other = await codes("k" * 128), await codes("other")
    assert await codes("k" * 128) == first
    assert len({*first, *other}) == 5 and first[2] == other[2]
    body, too_long = {"items": [{"url": URL}]}, {"Idempotency-Key": "k" * 129}
    assert (await shortener.post("/api/v1/urls/bulk", json=body, headers=too_long)).json()["field"] == "Idempotency-Key"
