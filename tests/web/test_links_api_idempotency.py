"""A create request with an idempotency key can be repeated without creating a second link."""

from datetime import timedelta

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock


async def test_a_repeated_request_returns_the_same_link(shortener: httpx.AsyncClient) -> None:
    key = {"Idempotency-Key": "k 1", "Content-Type": "application/json"}
    first = await shortener.post("/api/v1/urls", content=b'{"url":"https://example.com"}', headers=key)
    again = await shortener.post("/api/v1/urls", content=b'{ "url" : "https://example.com/" }', headers=key)
    assert first.status_code == again.status_code == 201
    assert first.json() == again.json()


@pytest.mark.parametrize("reuse", [False, True])
async def test_only_a_repeated_create_is_marked_as_replayed(shortener: httpx.AsyncClient, reuse: bool) -> None:
    body = {"url": "https://example.com/", "reuse": reuse}
    responses = [await shortener.post("/api/v1/urls", json=body, headers={"Idempotency-Key": key}) for key in "aab"]
    assert [response.headers.get("Idempotent-Replayed") for response in responses] == [None, "true", None]


async def test_a_bulk_create_is_marked_as_replayed_only_if_it_has_links_and_none_is_new(
    shortener: httpx.AsyncClient,
) -> None:
    valid, invalid = {"url": "https://example.com/"}, {"url": "x"}
    for items, expected in (
        ([invalid], None),
        ([invalid, valid], None),
        ([invalid, valid], "true"),
        ([invalid, valid, valid], None),
    ):
        response = await shortener.post("/api/v1/urls/bulk", json={"items": items}, headers={"Idempotency-Key": "k"})
        assert (response.status_code, response.headers.get("Idempotent-Replayed")) == (200, expected)


async def test_a_repeated_create_returns_the_current_state_of_the_link(shortener: httpx.AsyncClient) -> None:
    key = {"Idempotency-Key": "k"}
    body = {"url": "https://example.com/", "code": "cat"}
    await shortener.post("/api/v1/urls", json=body, headers=key)
    await shortener.patch("/api/v1/urls/cat", json={"enabled": False})
    again = await shortener.post("/api/v1/urls", json=body, headers=key)
    assert (again.status_code, again.json()["enabled"]) == (201, False)


async def test_an_idempotency_key_cannot_be_reused_with_another_body(shortener: httpx.AsyncClient) -> None:
    key = {"Idempotency-Key": "k"}
    await shortener.post("/api/v1/urls", json={"url": "https://example.com/1"}, headers=key)
    other = await shortener.post("/api/v1/urls", json={"url": "https://example.com/2"}, headers=key)
    assert problem(other) == (422, "KEY_REUSED", "Idempotency-Key")


async def test_an_idempotency_key_can_be_reused_after_a_rejected_create(shortener: httpx.AsyncClient) -> None:
    key = {"Idempotency-Key": "k"}
    refused = await shortener.post("/api/v1/urls", json={"url": "ftp://example.com/"}, headers=key)
    assert problem(refused) == (422, "INVALID_URL", "url")
    assert (await shortener.post("/api/v1/urls", json={"url": "https://example.com/"}, headers=key)).status_code == 201


async def test_a_repeated_create_gets_a_410_if_the_link_was_deleted(shortener: httpx.AsyncClient) -> None:
    key = {"Idempotency-Key": "k"}
    body = {"url": "https://example.com/", "code": "cat"}
    await shortener.post("/api/v1/urls", json=body, headers=key)
    await shortener.delete("/api/v1/urls/cat")
    assert problem(await shortener.post("/api/v1/urls", json=body, headers=key))[:2] == (410, "GONE")


async def test_a_repeated_create_returns_the_link_after_it_has_expired(
    shortener: httpx.AsyncClient, clock: Clock
) -> None:
    body = {"url": "https://example.com/", "expires_at": (clock.at + timedelta(seconds=2)).isoformat()}
    first = await shortener.post("/api/v1/urls", json=body, headers={"Idempotency-Key": "k"})
    clock.advance(seconds=5)
    again = await shortener.post("/api/v1/urls", json=body, headers={"Idempotency-Key": "k"})
    assert (again.status_code, again.json()) == (201, first.json())


@pytest.mark.parametrize("key", ["", "k" * 129, "tab\tin", "ü".encode().decode("latin-1")])
async def test_an_idempotency_key_has_1_to_128_printable_characters(shortener: httpx.AsyncClient, key: str) -> None:
    headers = {b"Idempotency-Key": key.encode("latin-1")}
    answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/"}, headers=headers)
    assert problem(answer) == (422, "INVALID_PARAMETER", "Idempotency-Key")


async def test_an_idempotency_key_cannot_be_reused_with_another_title(shortener: httpx.AsyncClient) -> None:
    async def create(title: str) -> httpx.Response:
        body = {"url": "https://example.com/", "title": title}
        return await shortener.post("/api/v1/urls", json=body, headers={"Idempotency-Key": "k"})

    first, again, other = await create("a"), await create("a"), await create("b")
    assert first.json() == again.json()
    assert problem(other) == (422, "KEY_REUSED", "Idempotency-Key")


async def test_a_repeated_request_returns_its_own_link_even_if_others_could_be_reused(
    shortener: httpx.AsyncClient, clock: Clock
) -> None:
    body = {"url": "https://example.com/", "reuse": True}
    codes = []
    for headers in ({"Idempotency-Key": "k"}, {}, {"Idempotency-Key": "k"}):
        clock.advance(seconds=1)
        if not headers:
            await created(shortener, url="https://example.com/")
        codes.append((await shortener.post("/api/v1/urls", json=body, headers=headers)).json()["code"])
    assert codes[0] == codes[2] != codes[1]
