"""A key with the role `creator` learns nothing about other links or about later changes."""

from collections.abc import AsyncIterator

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, FakeSpool, Links, client_for, make_shortener
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.server.readiness import Readiness
from urlshortener.web.auth import ApiKeyAuth

URLS = "/api/v1/urls"
NEW = {"url": "https://example.com/", "title": "Example"}


@pytest.fixture
async def admin(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness, people: People
) -> AsyncIterator[httpx.AsyncClient]:
    keys = ApiKeys(people._database, clock)
    app = make_shortener(links, spool, clock, readiness, auth=ApiKeyAuth(API_KEY, keys), api_keys=keys, people=people)
    async with client_for(app) as client:
        yield client


@pytest.fixture
async def as_creator(admin: httpx.AsyncClient) -> dict[str, str]:
    """The headers of a request by a creator."""
    response = await admin.post("/api/v1/keys", json={"name": "shop", "role": "creator"})
    return {"X-Api-Key": response.json()["key"]}


async def test_a_creator_reuses_only_its_own_unchanged_links(
    admin: httpx.AsyncClient, as_creator: dict[str, str]
) -> None:
    other = await admin.post(URLS, json=NEW)
    first, second = [await admin.post(URLS, json={**NEW, "reuse": True}, headers=as_creator) for _ in range(2)]
    assert (first.status_code, second.status_code) == (201, 200)
    assert second.json()["code"] == first.json()["code"] != other.json()["code"]

    changed = {"url": "https://example.com/changed"}
    await admin.patch(first.headers["Location"], json=changed)
    assert (await admin.post(URLS, json={**NEW, **changed, "reuse": True}, headers=as_creator)).status_code == 201


async def test_a_repeated_request_does_not_show_later_changes_to_a_creator(
    admin: httpx.AsyncClient, as_creator: dict[str, str], clock: Clock
) -> None:
    headers = {**as_creator, "Idempotency-Key": "order-1"}
    first = (await admin.post(URLS, json=NEW, headers=headers)).json()
    clock.advance(minutes=1)
    change = {"url": "https://example.com/private", "title": "Private", "note": "private", "enabled": False}
    assert (await admin.patch(f"{URLS}/{first['code']}", json={**change, "tags": ["private"]})).status_code == 200

    assert (await admin.post(URLS, json=NEW, headers=headers)).json() == first
    bulk = await admin.post(f"{URLS}/bulk", json={"items": [{**NEW, "idempotency_key": "order-1"}]}, headers=as_creator)
    assert bulk.json()["items"][0]["link"] == first


async def test_idempotency_keys_are_shared_only_among_creators(
    admin: httpx.AsyncClient, as_creator: dict[str, str]
) -> None:
    replacement = (await admin.post("/api/v1/keys", json={"name": "shop (2)", "role": "creator"})).json()["key"]
    of_admin, of_creator, of_replacement = [
        (await admin.post(URLS, json=NEW, headers={**headers, "Idempotency-Key": "k" * 128})).json()["code"]
        for headers in ({}, as_creator, {"X-Api-Key": replacement})
    ]
    assert of_admin != of_creator == of_replacement


async def test_people_cannot_be_creators(admin: httpx.AsyncClient) -> None:
    response = await admin.post("/api/v1/people", json={"email": "ana@example.org", "role": "creator"})
    assert (response.status_code, response.json()["field"]) == (422, "role")
