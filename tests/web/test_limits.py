import asyncio
from collections.abc import AsyncIterator
from typing import Any

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import API_KEY, PROXIES, Clock, FakeSpool, Links, client_for, make_shortener
from urlshortener.accounts.sessions import Sessions
from urlshortener.server.readiness import Readiness
from urlshortener.telemetry import REGISTRY
from urlshortener.web import limits
from urlshortener.web.limits import RequestLimits
from urlshortener.web.trusted_proxies import TrustedProxies

VISITOR, NEIGHBOUR, STRANGER = "8.8.8.8", "8.8.8.9", "8.8.9.8"
TOO_MANY = (429, "TOO_MANY_REQUESTS", None)


@pytest.fixture
def app(links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness) -> Any:
    def seconds() -> float:
        return clock.at.timestamp()

    limits = RequestLimits(TrustedProxies(PROXIES), seconds)
    return make_shortener(links, spool, clock, readiness, limits=limits)


@pytest.fixture
async def client(app: Any) -> AsyncIterator[httpx.AsyncClient]:
    async with client_for(app, VISITOR) as client:
        yield client


async def request_unknown_codes(client: httpx.AsyncClient, count: int = limits.UNKNOWN_CODES) -> None:
    for number in range(count):
        assert (await client.get(f"/nobody{number}")).status_code == 404


async def test_after_many_unknown_codes_only_links_in_memory_are_answered(
    app: Any, client: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    await created(client, code="cat")
    await request_unknown_codes(client)
    lookups: list[str] = []
    monkeypatch.setattr(links.resolver, "resolve", lookups.append)
    for path in ("/nobody", "/nobody/x"):
        answer = await client.get(path)
        assert (problem(answer), answer.headers["Retry-After"]) == (TOO_MANY, "60")
    assert "Too many requests" in (await client.get("/nobody", headers={"Accept": "text/html"})).text
    assert (await client.get("/cat")).status_code == 307
    assert (await client_for(app, NEIGHBOUR).get("/nobody")).status_code == 429
    assert lookups == []
    monkeypatch.undo()
    assert (await client_for(app, STRANGER).get("/nobody")).status_code == 404
    clock.advance(seconds=60)
    assert (await client.get("/nobody")).status_code == 404


async def test_behind_a_trusted_proxy_each_network_has_its_own_limit(app: Any) -> None:
    proxy = client_for(app, "10.0.0.1")
    proxy.headers["X-Forwarded-For"] = "2a00:1450::1"
    await request_unknown_codes(proxy)
    assert (await proxy.get("/nobody", headers={"X-Forwarded-For": "2a00:1450::2:1"})).status_code == 429
    assert (await proxy.get("/nobody", headers={"X-Forwarded-For": "2a00:1450:0:1::1"})).status_code == 404


@pytest.mark.parametrize("peer", ["127.0.0.1", "::1", "192.168.1.2", "fd00::1", "100.64.0.1"])
async def test_private_clients_are_not_limited(app: Any, peer: str) -> None:
    private = client_for(app, peer)
    await request_unknown_codes(private, limits.UNKNOWN_CODES + 1)


async def test_a_code_without_a_link_counts_once(client: httpx.AsyncClient) -> None:
    """A misprinted link does not use up the limit of everybody in a network."""
    for _ in range(limits.UNKNOWN_CODES + 1):
        assert (await client.get("/misprint")).status_code == 404


async def test_above_the_limit_characters_around_a_code_are_still_ignored(client: httpx.AsyncClient) -> None:
    await created(client, code="cat")
    for number in range(limits.UNKNOWN_CODES + 1):
        assert (await client.get(f"/cat.Thanks{number}")).status_code == 307
    await request_unknown_codes(client)
    assert (await client.get("/cat.Thanks")).status_code == 307


async def test_after_many_failed_sign_ins_a_network_must_wait(
    visitor: httpx.AsyncClient, sessions: Sessions, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def seconds() -> float:
        return clock.at.timestamp()

    app: Any = visitor._transport.app  # type: ignore[attr-defined]
    while not hasattr(app, "state"):
        app = app._app
    monkeypatch.setattr(app.state, "limits", RequestLimits(TrustedProxies(PROXIES), seconds))
    rejected = REGISTRY.get_sample_value("requests_rejected_total", {"limit": "failed_sign_ins"}) or 0

    async def sign_in(peer: str, key: str = "") -> int:
        visitor._transport.client = (peer, 50000)  # type: ignore[attr-defined]
        form = {"key": key} if key else {"email": "ana@example.org", "password": "wrong"}
        return (await visitor.post("/ui/sign-in", data=form)).status_code

    for _ in range(limits.FAILED_SIGN_INS - 1):
        assert await sign_in(VISITOR, API_KEY) == 303  # not counted
        assert await sign_in(VISITOR) == 200
    attempts = await asyncio.gather(*(sign_in(VISITOR) for _ in range(5)))
    assert sorted(attempts) == [200, 429, 429, 429, 429]
    assert await sign_in(NEIGHBOUR, API_KEY) == 429
    assert REGISTRY.get_sample_value("requests_rejected_total", {"limit": "failed_sign_ins"}) == rejected + 5
    assert await sign_in(STRANGER, API_KEY) == 303
    clock.advance(minutes=10)
    assert await sign_in(VISITOR, API_KEY) == 303


async def test_each_link_of_a_bulk_request_counts_as_a_new_link(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "NEW_LINKS", 5)
    client = client_for(make_shortener(links, spool, clock, readiness), VISITOR)
    items = [{"url": "https://example.com/"}] * 3
    assert (await client.post("/api/v1/urls/bulk", json={"items": items})).status_code == 200
    assert problem(await client.post("/api/v1/urls/bulk", json={"items": items})) == TOO_MANY
    await created(client)
    await created(client)
    assert problem(await client.post("/api/v1/urls", json=items[0])) == TOO_MANY
    assert len((await client.get("/api/v1/urls")).json()["items"]) == 5


def test_the_number_of_remembered_clients_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "_MAX_CLIENTS", 2)
    limit = limits.RateLimit("new_links", 1, 60, lambda: 1.0)
    for client in "abac":
        limit.count(client)
    assert {*limit._uses} == {"a", "c"}
