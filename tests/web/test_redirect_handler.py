"""Redirects that are handled without the fast path: their responses and events."""

import asyncio
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock, FakeSpool, Links, client_for, fake_links, make_shortener
from urlshortener.errors import StoreUnavailable
from urlshortener.events.spool import strict_mode
from urlshortener.events.spool.spool import Spool
from urlshortener.server.readiness import Readiness
from urlshortener.telemetry import REDIRECTS, REGISTRY
from urlshortener.web.redirect.handler import redirect_headers

BROWSER = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"


async def test_a_redirect_returns_the_stored_url_unchanged(shortener: httpx.AsyncClient) -> None:
    await created(shortener, url="https://example.com/%7Ea?b=c%20d&e=#f", code="cat")
    answer = await shortener.get("/cat?utm=ignored&url=https://evil.example")  # because the target has a query
    assert answer.status_code == 307
    assert dict(answer.headers) == {
        "location": "https://example.com/%7Ea?b=c%20d&e=#f",
        "cache-control": "private, no-store",
        "x-robots-tag": "noindex",
        "content-length": "0",
    }
    assert answer.content == b""


async def test_a_redirect_does_not_use_the_framework(
    shortener: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await created(shortener, code="cat")
    monkeypatch.setattr("fastapi.FastAPI.__call__", None)
    assert (await shortener.get("/cat")).status_code == (await shortener.head("/cat")).status_code == 307
    assert (await shortener.get("/dog")).status_code == 404


async def test_a_path_without_a_leading_slash_is_not_found(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    app = make_shortener(links, spool, clock, readiness)
    async with client_for(app) as client:
        await created(client, code="cat")
    sent: list[Any] = []

    async def send(message: Any) -> None:
        sent.append(message)

    scope = {"type": "http", "method": "GET", "path": "*cat", "query_string": b"", "headers": [], "app": app}
    await app(scope, AsyncMock(), send)
    assert sent[0]["status"] == 404


@pytest.mark.parametrize("accept", [BROWSER, "*/*"])
async def test_errors_and_links_from_the_api_are_not_cacheable(shortener: httpx.AsyncClient, accept: str) -> None:
    never = await shortener.get("/cat", headers={"Accept": accept})
    assert (never.status_code, never.headers["cache-control"]) == (404, "no-store")
    await created(shortener, code="cat")
    read = await shortener.get("/api/v1/urls/cat")
    assert (read.status_code, read.headers["cache-control"]) == (200, "no-store")
    await shortener.delete("/api/v1/urls/cat")
    over = await shortener.get("/cat", headers={"Accept": accept})
    assert (over.status_code, over.headers["cache-control"]) == (410, "no-store")


async def test_a_referrer_policy_is_only_sent_if_configured(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    async with client_for(make_shortener(links, spool, clock, readiness, referrer_policy="no-referrer")) as client:
        await created(client, code="cat")
        assert (await client.get("/cat")).headers["referrer-policy"] == "no-referrer"


async def test_redirect_headers_depend_only_on_the_link(links: Links, shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    link = links.resolver.known("cat")
    assert link is not None
    assert (await shortener.get("/cat")).headers.raw == redirect_headers(link.target.encode(), "")


async def test_the_event_contains_the_request_details_and_a_truncated_address(
    shortener: httpx.AsyncClient, spool: FakeSpool, clock: Clock
) -> None:
    await created(shortener, code="cat")
    await shortener.get("/cat", headers={"User-Agent": "Cat/1", "Referer": "https://from.example/"})
    (access,) = spool.appended
    assert (access.code, access.at, access.user_agent) == ("cat", clock.at, "Cat/1")
    assert (access.ip_address, access.referer) == ("203.0.113.0", "https://from.example/")
    assert access.visitor and "203.0.113.7" not in access.visitor


async def test_request_ids_are_only_accepted_from_trusted_proxies(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    app = make_shortener(links, spool, clock, readiness)
    request_ids: list[Any] = ["4bf92f3577b34da6a3ce929d0e0e4736", "a" * 64, "a" * 65, "a b", "a,b", b"\xff", ""]
    for peer in ("10.0.0.1", "203.0.113.7"):
        async with client_for(app, peer) as client:
            await client.post("/api/v1/urls", json={"url": "https://example.com/", "code": "cat"})
            for request_id in request_ids:
                await client.get("/cat", headers=[("X-Edge-Request-Id", request_id), ("X-Request-Id", "the-client-s")])
            await client.get("/cat", headers=[("X-Edge-Request-Id", "one"), ("X-Edge-Request-Id", "two")])
    assert [access.request_id for access in spool.appended] == [request_ids[0], request_ids[1], *[None] * 14]


async def test_the_request_id_header_is_configurable(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    app = make_shortener(links, spool, clock, readiness, request_id_header="X-Ours")
    async with client_for(app, "10.0.0.1") as client:
        await created(client, code="cat")
        await client.get("/cat", headers={"x-ours": "4bf9", "X-Edge-Request-Id": "5555"})
    assert [access.request_id for access in spool.appended] == ["4bf9"]


async def test_the_redirect_is_sent_after_the_event_is_in_the_spool(
    shortener: httpx.AsyncClient, spool: FakeSpool
) -> None:
    await created(shortener, code="cat")
    spool.is_slow = True
    visit = asyncio.create_task(shortener.get("/cat"))
    async with asyncio.timeout(5):
        while not spool.futures:
            await asyncio.sleep(0)
    for _ in range(50):  # gives the handler time to send the response too early
        await asyncio.sleep(0)
    assert not visit.done()
    spool.futures[0].set_result(None)
    assert (await visit).status_code == 307


async def test_head_redirects_and_is_not_counted(shortener: httpx.AsyncClient, spool: FakeSpool) -> None:
    await created(shortener, code="cat")
    head, get = await shortener.head("/cat"), await shortener.get("/cat")
    assert head.headers == get.headers and head.status_code == get.status_code
    assert len(spool.appended) == 1


async def test_long_headers_are_truncated(shortener: httpx.AsyncClient, spool: FakeSpool) -> None:
    await created(shortener, code="cat")
    odd = {b"User-Agent": b"\xff\x80" * 2000, b"Referer": b"\x01\xfe" * 2000, b"X-Forwarded-For": b"\xff, ,,"}
    assert (await shortener.get("/cat", headers=odd)).status_code == 307
    (access,) = spool.appended
    assert len(access.user_agent or "") == 512 and len(access.referer or "") == 1024


async def test_an_unknown_code_gets_a_404_and_is_not_counted(shortener: httpx.AsyncClient, spool: FakeSpool) -> None:
    assert problem(await shortener.get("/unknown"))[:2] == (404, "NOT_FOUND")
    assert spool.appended == []


async def test_expired_disabled_and_deleted_links_get_a_410(
    shortener: httpx.AsyncClient, clock: Clock, spool: FakeSpool
) -> None:
    for code in ("expired", "disabled", "deleted"):
        await created(shortener, code=code, expires_at=(clock.at + timedelta(hours=1)).isoformat())
    await shortener.patch("/api/v1/urls/disabled", json={"enabled": False})
    await shortener.delete("/api/v1/urls/deleted")
    assert (await shortener.get("/expired")).status_code == 307
    clock.advance(hours=1)
    for code in ("expired", "disabled", "deleted"):
        assert problem(await shortener.get(f"/{code}"))[:2] == (410, "GONE")
    assert [access.code for access in spool.appended] == ["expired"]


async def test_a_link_works_from_its_start(shortener: httpx.AsyncClient, clock: Clock, spool: FakeSpool) -> None:
    await created(shortener, code="cat", starts_at=(clock.at + timedelta(hours=1)).isoformat())
    assert problem(await shortener.get("/cat"))[:2] == (404, "NOT_STARTED")
    clock.advance(hours=1)
    assert (await shortener.get("/cat")).status_code == 307
    assert len(spool.appended) == 1


async def test_an_expired_link_can_lead_to_another_url(
    shortener: httpx.AsyncClient, clock: Clock, spool: FakeSpool
) -> None:
    end = (clock.at + timedelta(hours=1)).isoformat()
    await created(shortener, code="cat", expires_at=end, expired_url="https://later.example")
    assert (await shortener.get("/cat")).headers["location"] == "https://example.com/"
    clock.advance(hours=1)
    assert (await shortener.get("/cat?a=b")).headers["location"] == "https://later.example/"
    await shortener.patch("/api/v1/urls/cat", json={"enabled": False})
    assert (await shortener.get("/cat")).status_code == 410
    assert len(spool.appended) == 2


@pytest.mark.parametrize(
    ("forward_query", "url", "location"),
    [
        (None, "https://a.example/", "https://a.example/?a=1&b=%22"),
        (None, "https://a.example/#x", "https://a.example/?a=1&b=%22#x"),
        (None, "https://a.example/?a=2", "https://a.example/?a=2"),
        ("merge", "https://a.example/?a=2", "https://a.example/?a=2&b=%22"),
        ("merge", "https://a.example/", "https://a.example/?a=1&b=%22"),
        ("never", "https://a.example/", "https://a.example/"),
    ],
)
async def test_the_query_of_a_request_is_forwarded_as_the_link_says(
    shortener: httpx.AsyncClient, forward_query: str | None, url: str, location: str
) -> None:
    options = {} if forward_query is None else {"forward_query": forward_query}
    await created(shortener, code="cat", url=url, **options)
    assert (await shortener.get('http://s.example/cat?a=1&b="')).headers["location"] == location


async def test_the_path_after_a_code_is_forwarded_if_the_link_says_so(
    shortener: httpx.AsyncClient, spool: FakeSpool
) -> None:
    await created(shortener, code="docs-2", url="https://a.example/docs/", forward_path=True)
    await created(shortener, code="cat", url="https://a.example/docs/")
    answer = await shortener.get("/docs-2/a%2Fb/c?d=e")
    assert answer.headers["location"] == "https://a.example/docs/a%2Fb/c?d=e"
    assert (await shortener.get("/DOCS-2/x")).headers["location"] == "https://a.example/docs/x"
    for path in ("%5Bid%5D/page", "%F0%9F%98%80", "%20a", "%22a%22", "&a"):
        assert (await shortener.get(f"/docs-2/{path}")).headers["location"] == f"https://a.example/docs/{path}"
    for end in ("/", "/.", "/%22", "/%E2%80%8B"):  # characters that were added to the link
        assert (await shortener.get(f"/docs-2{end}")).headers["location"] == "https://a.example/docs/"
    assert (await shortener.get("/cat/x")).status_code == (await shortener.get("/dog/x")).status_code == 404
    assert [access.code for access in spool.appended] == ["docs-2"] * 11


async def test_the_scan_of_a_qr_code_is_recorded_and_its_mark_is_not_forwarded(
    shortener: httpx.AsyncClient, spool: FakeSpool
) -> None:
    await created(shortener, code="cat", url="https://a.example/")
    assert (await shortener.get("/cat?qr")).headers["location"] == "https://a.example/"
    assert (await shortener.get("/cat?qr&a=b")).headers["location"] == "https://a.example/?a=b"
    assert (await shortener.get("/cat?a=qr")).status_code == 307
    assert [access.via for access in spool.appended] == ["qr", "qr", None]


async def test_a_link_is_found_in_any_case_and_counted_under_its_own_code(
    shortener: httpx.AsyncClient, spool: FakeSpool
) -> None:
    await created(shortener, code="Sale")
    assert [(await shortener.get(path)).status_code for path in ("/Sale", "/SALE", "/sale", "/sale.")] == [307] * 4
    assert {access.code for access in spool.appended} == {"Sale"}
    answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "code": "SALE"})
    assert problem(answer)[:2] == (409, "CODE_TAKEN")


class NoLookups:
    """Fails the test if a link is looked up."""

    def known(self, code: str) -> None:
        raise AssertionError(f"{code!r} was looked up")

    resolve = known


@pytest.mark.parametrize("path", ["/%00", "/%ff", "/" + "x" * 256, "/$", "/api/x", "/docs/"])
async def test_a_path_without_a_code_gets_a_404_without_a_lookup(
    spool: FakeSpool, clock: Clock, readiness: Readiness, path: str
) -> None:
    async with client_for(make_shortener(fake_links(NoLookups()), spool, clock, readiness)) as client:
        assert problem(await client.get(path))[:2] == (404, "NOT_FOUND")


@pytest.mark.parametrize(
    "path",
    ["/cat/more", "/cat%2Fmore", "/cat/more/", "/more/cat", "/api", "/api/", "/api/v2/urls", "/docs/", "/health/"],
)
async def test_paths_that_only_contain_a_code_do_not_redirect(shortener: httpx.AsyncClient, path: str) -> None:
    await created(shortener, code="cat")
    for method in ("GET", "HEAD"):
        answer = await shortener.request(method, path, headers={"Sec-Purpose": "prefetch"})
        assert answer.status_code == 404


SPELLINGS = [
    "/cat/",
    "/cat.",
    "/cat)",
    "/cat%20",
    "/cat%E2%80%8B",
    "/cat%EF%BB%BF",
    "/cat%C2%AD",
    "/cat%C2%A0",
    "/cat%E3%80%82",
    "/cat%0a",
    "/cat%0d%0aX:y",
    "/cat**.",
    "/cat](http://s.example/cat)",
    "/cat&utm_source=x",
    "/cat/?utm_source=x&a=/b",
    "//cat",
    "///cat//",
    "/%20cat",
    "/%E2%80%8Bcat",
]


@pytest.mark.parametrize("path", SPELLINGS)
async def test_characters_around_a_code_change_neither_the_redirect_nor_the_count(
    shortener: httpx.AsyncClient, spool: FakeSpool, path: str
) -> None:
    await created(shortener, code="cat", forward_query="never")
    exact = await shortener.get("/cat")
    spool.appended.clear()
    url = f"http://s.example{path}"
    for method in ("GET", "HEAD"):
        answer = await shortener.request(method, url)
        assert (answer.status_code, answer.headers) == (307, exact.headers)
    assert [access.code for access in spool.appended] == ["cat"]


@pytest.mark.parametrize("path", SPELLINGS)
async def test_characters_around_a_code_do_not_change_a_410(shortener: httpx.AsyncClient, path: str) -> None:
    await created(shortener, code="cat")
    await shortener.delete("/api/v1/urls/cat")
    assert problem(await shortener.get(f"http://s.example{path}"))[:2] == (410, "GONE")


class CountingResolver:
    """A resolver without links that records lookups. `error` makes them fail."""

    def __init__(self, error: Exception | None = None) -> None:
        self.error = error
        self.cache: dict[str, object] = {}
        self.lookups: list[str] = []

    def known(self, code: str) -> None:
        return None

    async def resolve(self, code: str) -> None:
        self.lookups.append(code)
        if self.error is not None:
            raise self.error


@pytest.mark.parametrize("path", ["/cat", *SPELLINGS])
@pytest.mark.parametrize("error", [None, StoreUnavailable("The database is unavailable.")])
async def test_an_unknown_code_needs_one_lookup_regardless_of_characters_around_it(
    spool: FakeSpool, clock: Clock, readiness: Readiness, path: str, error: Exception | None
) -> None:
    resolver = CountingResolver(error)
    async with client_for(make_shortener(fake_links(resolver), spool, clock, readiness)) as client:
        answer = await client.get(f"http://s.example{path}")
    assert answer.status_code == (404 if error is None else 503)
    assert resolver.lookups == ["cat"]


PREFETCHES = [
    ("Sec-Purpose", "prefetch"),
    ("Sec-Purpose", "prefetch;prerender"),
    ("sec-purpose", "prefetch; anonymous-client-ip"),
    ("Purpose", "Prefetch"),
    ("Purpose", "preview"),
    ("X-Purpose", "PREVIEW"),
    ("X-Purpose", "instant, prefetch"),
    ("X-Moz", "prefetch"),
]


@pytest.mark.parametrize(("name", "value"), PREFETCHES)
@pytest.mark.parametrize("accept", [BROWSER, "*/*"])
async def test_a_prefetch_gets_a_503_and_is_not_counted(
    shortener: httpx.AsyncClient, spool: FakeSpool, name: str, value: str, accept: str
) -> None:
    await created(shortener, code="cat")
    for method, path in (("GET", "/cat"), ("HEAD", "/cat"), ("GET", "/cat/")):
        answer = await shortener.request(method, path, headers={name: value, "Accept": accept})
        assert (answer.status_code, answer.headers["cache-control"]) == (503, "no-store")
        assert not {"retry-after", "location"} & set(answer.headers)
    assert spool.appended == []
    assert (await shortener.get("/cat")).status_code == 307
    assert len(spool.appended) == 1


@pytest.mark.parametrize(("name", "value"), [("Purpose", ""), ("Sec-Purpose", "navigate"), ("X-Moz", "microsummary")])
async def test_other_purpose_headers_do_not_prevent_a_redirect(
    shortener: httpx.AsyncClient, spool: FakeSpool, name: str, value: str
) -> None:
    await created(shortener, code="cat")
    assert (await shortener.get("/cat", headers={name: value})).status_code == 307
    assert len(spool.appended) == 1


async def test_a_prefetch_is_rejected_without_a_lookup(spool: FakeSpool, clock: Clock, readiness: Readiness) -> None:
    async with client_for(make_shortener(fake_links(NoLookups()), spool, clock, readiness)) as client:
        assert problem(await client.get("/cat", headers={"Sec-Purpose": "prefetch"}))[:2] == (
            503,
            "SPECULATIVE_REQUEST",
        )


async def test_pages_of_the_service_can_be_prefetched(shortener: httpx.AsyncClient) -> None:
    for path in ("/", "/docs", "/health", "/robots.txt", "/favicon.ico", "/openapi.json"):
        assert (await shortener.get(path, headers={"Sec-Purpose": "prefetch"})).is_success


async def test_prefetches_have_their_own_metric(shortener: httpx.AsyncClient) -> None:
    def numbers() -> dict[tuple[str, ...], float]:
        return {
            (sample.name, *sample.labels.values()): sample.value
            for metric in REGISTRY.collect()
            for sample in metric.samples
            if sample.name in ("speculative_requests_total", "http_requests_total", "redirects_total")
        }

    before = numbers()
    await shortener.get("/cat", headers={"Sec-Purpose": "prefetch"})
    changed = {key: value - before.get(key, 0) for key, value in numbers().items() if value != before.get(key, 0)}
    assert changed == {
        ("speculative_requests_total",): 1,
        ("http_requests_total", "shortener-service", "speculative", "GET", "503"): 1,
    }


async def test_browsers_get_an_html_page(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    await shortener.delete("/api/v1/urls/cat")
    for path, status in (("/unknown", 404), ("/cat", 410), ("/a/b", 404)):
        answer = await shortener.get(path, headers={"Accept": BROWSER})
        assert (answer.status_code, answer.headers["content-type"]) == (status, "text/html; charset=utf-8")
        assert "<h1>" in answer.text and "unknown" not in answer.text
        assert "default-src 'none'" in answer.headers["content-security-policy"]


async def test_browsers_get_json_errors_from_the_api(shortener: httpx.AsyncClient) -> None:
    assert problem(await shortener.get("/api/v1/urls/unknown", headers={"Accept": BROWSER}))[0] == 404


@pytest.mark.parametrize(("outcome", "path"), [("found", "/cat"), ("unknown", "/unknown"), ("gone", "/gone")])
async def test_redirects_are_counted_by_outcome(shortener: httpx.AsyncClient, outcome: str, path: str) -> None:
    await created(shortener, code="cat")
    await created(shortener, code="gone")
    await shortener.delete("/api/v1/urls/gone")
    before = REDIRECTS.labels(outcome)._value.get()
    await shortener.get(path)
    assert REDIRECTS.labels(outcome)._value.get() == before + 1


async def test_metrics_contain_route_templates_instead_of_codes(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="meow")
    for method, path in (("GET", "/meow"), ("GET", "/api/v1/urls/meow"), ("BREW", "/meow"), ("GET", "/meow/x")):
        await shortener.request(method, path)
    labels = [sample.labels for metric in REGISTRY.collect() for sample in metric.samples]
    seen = {(label["route"], label["method"]) for label in labels if "route" in label and "method" in label}
    assert {("/{code}", "GET"), ("/api/v1/urls/{code}", "GET"), ("/{code}", "other"), ("unmatched", "GET")} <= seen
    assert not any("meow" in value for label in labels for value in label.values())


async def test_a_redirect_whose_event_is_not_confirmed_gets_a_503_with_retry_after(
    links: Links, clock: Clock, readiness: Readiness, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(strict_mode, "LIMIT_SECONDS", 0.05)
    spool = Spool(tmp_path / "spool", 1 << 30, clock.at.timestamp, strict=True)
    async with client_for(make_shortener(links, spool, clock, readiness)) as client:
        await created(client, code="cat")
        answer = await client.get("/cat")
        assert answer.headers["retry-after"] == "1"
        assert problem(answer) == (503, "CHANNEL_UNAVAILABLE", None)
        following = asyncio.create_task(client.get("/cat"))
        for _ in range(2):
            spool.done(await spool.take())
        assert (await following).status_code == 307
