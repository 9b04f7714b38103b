"""The API for links rejects invalid bodies, parameters and headers."""

import json
from typing import Any

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock, FakeSpool, Links, client_for, make_shortener
from urlshortener.server.readiness import Readiness


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ({}, (422, "INVALID_BODY", "url")),
        ({"url": None}, (422, "INVALID_BODY", "url")),
        ({"url": 1}, (422, "INVALID_BODY", "url")),
        ([], (422, "INVALID_BODY", None)),
        ("https://example.com/", (422, "INVALID_BODY", None)),
        ({"url": "javascript:alert(1)"}, (422, "INVALID_URL", "url")),
        ({"url": "https://user:secret@example.com/"}, (422, "INVALID_URL", "url")),
        ({"url": "https://example.com/\u0000a"}, (422, "INVALID_URL", "url")),
        ({"url": "example.com/page"}, (422, "INVALID_URL", "url")),
        ({"url": "https://example.com/" + "a" * 8000}, (422, "INVALID_URL", "url")),
        ({"url": "https://example.com/", "code": "ab"}, (422, "INVALID_CODE", "code")),
        ({"url": "https://example.com/", "code": "a" * 65}, (422, "INVALID_CODE", "code")),
        ({"url": "https://example.com/", "code": "a/b"}, (422, "INVALID_CODE", "code")),
        ({"url": "https://example.com/", "code": "health"}, (422, "INVALID_CODE", "code")),
        ({"url": "https://example.com/", "code": 7}, (422, "INVALID_BODY", "code")),
        ({"url": "https://example.com/", "expires_at": "tomorrow"}, (422, "INVALID_BODY", "expires_at")),
        ({"url": "https://example.com/", "expires_at": "2030-01-01T00:00:00"}, (422, "INVALID_BODY", "expires_at")),
        ({"url": "https://example.com/", "expires_at": 1893456000}, (422, "INVALID_BODY", "expires_at")),
        (
            {"url": "https://example.com/", "expires_at": "2026-11-23T10:00:00Z"},
            (422, "INVALID_PARAMETER", "expires_at"),
        ),
    ],
)
async def test_an_invalid_link_is_rejected_with_field_and_reason(
    shortener: httpx.AsyncClient, body: object, expected: tuple[int, str, str | None]
) -> None:
    assert problem(await shortener.post("/api/v1/urls", json=body)) == expected


async def test_a_change_must_not_let_a_link_end_before_it_starts(shortener: httpx.AsyncClient) -> None:
    start, end = "2028-01-01T00:00:00Z", "2027-06-01T00:00:00Z"
    await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "code": "cat", "starts_at": start})
    assert problem(await shortener.patch("/api/v1/urls/cat", json={"expires_at": end}))[0] == 422
    bulk = {"codes": ["cat"], "change": {"expires_at": end}}
    assert problem(await shortener.post("/api/v1/urls/changes", json=bulk)) == (422, "INVALID_BODY", "expires_at")
    both = {"expires_at": end, "starts_at": None}
    assert (await shortener.patch("/api/v1/urls/cat", json=both)).status_code == 200
    assert problem(await shortener.patch("/api/v1/urls/cat", json={"starts_at": start}))[0] == 422


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{",
        b"\xff\xfe",
        b'{"url":"\xff"}',
        b"\xef\xbb\xbf{}",
        b'{"url":1} {',
        b'{"x":' + b"[" * 8000 + b"]" * 8000 + b"}",
        b"[" * 16000,
        b"NaN",
        b'{"url":NaN}',
        b'{"url":"https://example.com/\\x41"}',
    ],
)
async def test_a_body_that_is_not_json_gets_a_400(shortener: httpx.AsyncClient, body: bytes) -> None:
    answer = await shortener.post("/api/v1/urls", content=body, headers={"Content-Type": "application/json"})
    assert problem(answer) == (400, "INVALID_BODY", None)


@pytest.mark.parametrize(
    "media_type", ["text/plain", "application/x-www-form-urlencoded", "application/jsonp", "", "\xff"]
)
async def test_a_content_type_other_than_json_gets_a_415(shortener: httpx.AsyncClient, media_type: str) -> None:
    headers = {b"Content-Type": media_type.encode("latin-1")}
    answer = await shortener.post("/api/v1/urls", content=b'{"url":"https://example.com/"}', headers=headers)
    assert problem(answer)[:2] == (415, "UNSUPPORTED_MEDIA_TYPE")


async def test_the_content_type_may_have_a_charset(shortener: httpx.AsyncClient) -> None:
    headers = {"Content-Type": "Application/JSON; charset=utf-8"}
    answer = await shortener.post("/api/v1/urls", content=b'{"url":"https://example.com/"}', headers=headers)
    assert answer.status_code == 201


@pytest.mark.parametrize(
    ("body", "field"),
    [
        (rb'{"url":"https://example.com/\ud83c"}', "url"),
        (rb'{"url":"\udc00\ud83c"}', "url"),
        (rb'{"url":"https://example.com/","code":"cat\ud83c"}', "code"),
        (rb'{"url":7,"code":"\ud83c"}', "url"),
        (rb'{"url":"https://example.com/","\ud83c":1}', None),
        (rb'{"\ud83c":{"\ud83c":["\ud83c"]}}', None),
        (rb'["\ud83c"]', None),
        (b'{"url":' + b"9" * 9000 + b"}", "url"),
        (b'{"url":1e999}', "url"),
    ],
)
@pytest.mark.parametrize(
    ("method", "path"), [("POST", "/api/v1/urls"), ("PUT", "/api/v1/urls/cat"), ("PATCH", "/api/v1/urls/cat")]
)
async def test_an_unpaired_surrogate_or_a_huge_number_gets_a_422_that_names_the_field(
    shortener: httpx.AsyncClient, method: str, path: str, body: bytes, field: str | None
) -> None:
    if method == "PUT" and field == "code":
        return  # PUT has no field `code`
    answer = await shortener.request(method, path, content=body, headers={"Content-Type": "application/json"})
    assert problem(answer) == (422, "INVALID_BODY", field)


@pytest.mark.parametrize(
    ("method", "path", "name", "meant"),
    [
        ("POST", "/api/v1/urls", "slug", "code"),
        ("POST", "/api/v1/urls", "customAlias", "code"),
        ("POST", "/api/v1/urls", "Code", "code"),
        ("POST", "/api/v1/urls", "expiresAt", "expires_at"),
        ("POST", "/api/v1/urls", "validUntil", "expires_at"),
        ("POST", "/api/v1/urls", "longUrl", "url"),
        ("POST", "/api/v1/urls", "original_url", "url"),
        ("POST", "/api/v1/urls", "colour", "url, code, expires_at"),
        ("PUT", "/api/v1/urls/cat", "target", "url"),
        ("PUT", "/api/v1/urls/cat", "code", "url"),
        ("PATCH", "/api/v1/urls/cat", "is_enabled", "enabled"),
        ("PATCH", "/api/v1/urls/cat", "expiry", "expires_at"),
        ("POST", "/api/v1/urls/bulk", "links", "items"),
    ],
)
async def test_an_unknown_field_is_rejected_with_the_nearest_known_name(
    shortener: httpx.AsyncClient, method: str, path: str, name: str, meant: str
) -> None:
    known = {"items": [{"url": "https://example.com/"}]} if path.endswith("bulk") else {"url": "https://example.com/"}
    answer = await shortener.request(method, path, json={**known, name: {"deep": [1]}})
    assert problem(answer) == (422, "INVALID_BODY", name)
    assert f" {meant}" in answer.json()["detail"]
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []


async def test_any_unknown_field_name_is_rejected(shortener: httpx.AsyncClient) -> None:
    for name in ("", " ", "a`b` - at `$.url`", "\n\0", "ü", "x" * 9000, "url\u200b"):
        answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", name: 1})
        assert problem(answer) == (422, "INVALID_BODY", name[:64])


@pytest.mark.parametrize(
    ("method", "path", "name", "meant"),
    [
        ("GET", "/api/v1/urls", "limt", "limit"),
        ("GET", "/api/v1/urls", "per_page", "limit"),
        ("GET", "/api/v1/urls/cat", "limit", "none"),
        ("PUT", "/api/v1/urls/cat", "url", "none"),
        ("DELETE", "/api/v1/urls/cat", "force", "purge"),
        ("POST", "/api/v1/urls", "code", "none"),
        ("POST", "/api/v1/urls/bulk", "dry_run", "none"),
    ],
)
async def test_an_unknown_query_parameter_is_rejected_with_the_nearest_known_name(
    shortener: httpx.AsyncClient, method: str, path: str, name: str, meant: str
) -> None:
    await created(shortener, code="cat")
    answer = await shortener.request(method, path, params={name: "5"}, json={"url": "https://example.com/"})
    assert problem(answer) == (422, "INVALID_PARAMETER", name)
    assert f" {meant}" in answer.json()["detail"]
    assert (await shortener.get("/api/v1/urls/cat")).status_code == 200


@pytest.mark.parametrize(
    "url", ["http://s.example/dog", "https://S.EXAMPLE./", "http:s.example", "http://s.example:8443", "//s.example/"]
)
async def test_a_link_to_the_service_itself_is_rejected(shortener: httpx.AsyncClient, url: str) -> None:
    link = await created(shortener, code="cat")
    body = {"url": url}
    assert problem(await shortener.post("/api/v1/urls", json=body)) == (422, "INVALID_URL", "url")
    assert problem(await shortener.put("/api/v1/urls/cat", json=body)) == (422, "INVALID_URL", "url")
    assert problem(await shortener.patch("/api/v1/urls/cat", json=body)) == (422, "INVALID_URL", "url")
    many = (await shortener.post("/api/v1/urls/bulk", json={"items": [body]})).json()["items"]
    assert [(each["status"], each["problem"]["code"]) for each in many] == [(422, "INVALID_URL")]
    assert (await shortener.get("/api/v1/urls/cat")).json() == link


async def test_a_link_to_the_public_url_is_rejected_with_any_host_header(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    async with client_for(make_shortener(links, spool, clock, readiness, public_url="https://go.example")) as client:
        own = await client.post("/api/v1/urls", json={"url": "http://go.example/cat"})
        assert problem(own) == (422, "INVALID_URL", "url")
        await created(client, url="http://s.example/")


@pytest.mark.parametrize(
    ("method", "path"), [("POST", "/api/v1/urls"), ("PUT", "/api/v1/urls/cat"), ("PATCH", "/api/v1/urls/cat")]
)
@pytest.mark.parametrize("is_declared", [True, False])
async def test_a_body_of_more_than_64_kib_gets_a_413(
    shortener: httpx.AsyncClient, method: str, path: str, is_declared: bool
) -> None:
    body = b'{"url":"https://example.com/' + b"a" * 64 * 1024 + b'"}'

    async def chunks() -> Any:
        for start in range(0, len(body), 1000):
            yield body[start : start + 1000]

    answer = await shortener.request(
        method, path, content=body if is_declared else chunks(), headers={"Content-Type": "application/json"}
    )
    assert problem(answer) == (413, "BODY_TOO_LARGE", None)


@pytest.mark.parametrize("length", ["9" * 5000, "99999"])
async def test_a_large_content_length_is_rejected_before_the_body_arrives(
    shortener: httpx.AsyncClient, length: str
) -> None:
    headers = {"Content-Type": "application/json", "Content-Length": length}
    assert problem(await shortener.post("/api/v1/urls", content=b"{}", headers=headers))[0] == 413


@pytest.mark.parametrize("title", ["x" * 513, "a\0b", 5])
async def test_an_invalid_title_is_rejected(shortener: httpx.AsyncClient, title: object) -> None:
    answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "title": title})
    assert problem(answer) == (422, "INVALID_BODY", "title")


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({}, None),
        ({"colour": "red"}, "colour"),
        ({"url": None}, "url"),
        ({"enabled": None}, "enabled"),
        ({"enabled": "yes"}, "enabled"),
        ({"expires_at": "2020-01-01T00:00:00Z"}, "expires_at"),
        ({"url": "mailto:cat@example.com"}, "url"),
    ],
)
async def test_an_invalid_change_gets_a_422(shortener: httpx.AsyncClient, body: object, field: str | None) -> None:
    await created(shortener, code="cat")
    status, _, named = problem(await shortener.patch("/api/v1/urls/cat", json=body))
    assert (status, named) == (422, field)


@pytest.mark.parametrize("host", ["evil.example/path", "a b", 'x"><script>', "", "a:b", "x@y"])
async def test_an_invalid_host_header_is_rejected(shortener: httpx.AsyncClient, host: str) -> None:
    answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/"}, headers={"Host": host})
    assert problem(answer) == (400, "INVALID_HOST", "Host")
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []


async def test_a_link_with_the_longest_urls_and_texts_fits_into_a_request(shortener: httpx.AsyncClient) -> None:
    url = "https://example.com/".ljust(8_000, "a")
    body = json.dumps({"url": url, "expired_url": url, "title": "猫" * 512, "note": "猫" * 4_096})
    response = await shortener.post("/api/v1/urls", content=body, headers={"Content-Type": "application/json"})
    assert response.status_code == 201


async def test_blocked_domains_have_their_own_error_code(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    blocked = "https://evil.example/"
    await created(shortener, code="cat", url=blocked)
    await shortener.patch("/api/v1/urls/cat", json={"enabled": False})
    await browser.post("/ui/blocked-domains", data={"domain": "evil.example"}, follow_redirects=True)
    new = await shortener.post("/api/v1/urls", json={"url": blocked})
    assert problem(new) == (422, "DOMAIN_BLOCKED", "url")
    after_expiry = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "expired_url": blocked})
    assert problem(after_expiry) == (422, "DOMAIN_BLOCKED", "expired_url")
    enabled = await shortener.patch("/api/v1/urls/cat", json={"enabled": True})
    assert problem(enabled) == (422, "DOMAIN_BLOCKED", "url")
