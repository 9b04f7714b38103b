"""The API that creates, lists, changes and deletes links."""

import base64
import json
from datetime import timedelta
from typing import Any
from uuid import UUID

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock, FakeSpool, Links, client_for, fake_links, make_shortener
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.server.readiness import Readiness

TOKEN = "a-token-of-the-tests"


async def test_creating_a_link_returns_it_as_compact_json(shortener: httpx.AsyncClient) -> None:
    answer = await shortener.post("/api/v1/urls", json={"url": "HTTP://Example.com:80/ü?q=1#f", "code": "cat"})
    assert answer.status_code == 201
    assert answer.headers["location"] == "/api/v1/urls/cat"
    assert answer.headers["content-type"] == "application/json"
    link = answer.json()
    assert str(UUID(link.pop("id")))
    assert link == {
        "code": "cat",
        "domain": None,
        "short_url": "http://s.example/cat",
        "original_url": "http://example.com/%C3%BC?q=1#f",
        "created_at": "2026-11-23T10:00:00.123456Z",
        "updated_at": "2026-11-23T10:00:00.123456Z",
        "expires_at": None,
        "enabled": True,
        "title": None,
        "note": None,
        "tags": [],
        "starts_at": None,
        "expired_url": None,
        "forward_query": "if_none",
        "forward_path": False,
    }
    assert b": " not in answer.content and b", " not in answer.content


async def test_a_random_code_has_eight_characters(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener)
    assert len(link["code"]) == 8 and link["code"].isalnum()


async def test_expires_at_is_converted_to_utc(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, expires_at="2027-01-01T05:45:00+05:45")
    assert link["expires_at"] == "2027-01-01T00:00:00Z"


async def test_a_repeated_request_returns_the_same_link(shortener: httpx.AsyncClient) -> None:
    key = {"Idempotency-Key": "k 1", "Content-Type": "application/json"}
    first = await shortener.post("/api/v1/urls", content=b'{"url":"https://example.com"}', headers=key)
    again = await shortener.post("/api/v1/urls", content=b'{ "url" : "https://example.com/" }', headers=key)
    assert first.status_code == again.status_code == 201
    assert first.json() == again.json()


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


async def test_extreme_times_are_replaced_by_the_nearest_limit(shortener: httpx.AsyncClient) -> None:
    """Programs send them for "not set" and "never"."""
    times = {"starts_at": "0001-01-01T00:00:00Z", "expires_at": "9999-12-31T23:59:59.999999-14:00"}
    created = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "code": "cat", **times})
    assert (created.json()["starts_at"], created.json()["expires_at"]) == (
        "1970-01-01T00:00:00Z",
        "9999-12-31T00:00:00Z",
    )
    assert (await shortener.get("/cat")).status_code == 307
    listed = await shortener.get("/api/v1/urls", params={"created_before": "9999-12-31T23:59:59-10:00"})
    assert [link["code"] for link in listed.json()["items"]] == ["cat"]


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


async def test_a_code_that_is_in_use_gets_a_409(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    again = await shortener.post("/api/v1/urls", json={"url": "https://example.com/2", "code": "cat"})
    assert problem(again) == (409, "CODE_TAKEN", "code")


async def test_cursors_page_through_all_links_newest_first(shortener: httpx.AsyncClient, clock: Clock) -> None:
    for number in range(5):
        await created(shortener, code=f"cat{number}")
        clock.advance(seconds=1)
    seen: list[str] = []
    cursor: str | None = None
    for _ in range(3):
        answer = await shortener.get("/api/v1/urls", params={"limit": 2} | ({"cursor": cursor} if cursor else {}))
        seen += [link["code"] for link in answer.json()["items"]]
        cursor = answer.json()["next_cursor"]
    assert seen == ["cat4", "cat3", "cat2", "cat1", "cat0"]
    assert cursor is None


async def test_the_last_page_has_no_cursor_even_if_it_is_full(shortener: httpx.AsyncClient) -> None:
    await created(shortener)
    page = (await shortener.get("/api/v1/urls?limit=1")).json()
    assert (len(page["items"]), page["next_cursor"]) == (1, None)


@pytest.mark.parametrize("limit", ["0", "101", "-1", "x", "1.5", "", "9" * 5000])
async def test_limit_must_be_1_to_100(shortener: httpx.AsyncClient, limit: str) -> None:
    assert problem(await shortener.get("/api/v1/urls", params={"limit": limit})) == (422, "INVALID_PARAMETER", "limit")


HUGE_CURSOR = base64.urlsafe_b64encode(b'["clicks",99999999999999999999,"cat"]').decode()
EARLY_CURSOR = base64.urlsafe_b64encode(b'["last_click","0001-01-01T00:00:00+23:00","cat"]').decode()
NUL_CURSOR = base64.urlsafe_b64encode(b'["clicks",1,"\\u0000"]').decode()


@pytest.mark.parametrize(
    ("sort", "cursor"), [("clicks", HUGE_CURSOR), ("clicks", NUL_CURSOR), ("last_click", EARLY_CURSOR)]
)
async def test_an_edited_cursor_is_rejected(shortener: httpx.AsyncClient, sort: str, cursor: str) -> None:
    answer = await shortener.get("/api/v1/urls", params={"sort": sort, "cursor": cursor.rstrip("=")})
    assert problem(answer) == (422, "INVALID_PARAMETER", "cursor")


@pytest.mark.parametrize("cursor", ["", "x", "ü", "A" * 32 + "=", "f" + "_" * 31, "\u0000", "AAAA" * 1000])
async def test_an_invalid_cursor_is_rejected(shortener: httpx.AsyncClient, cursor: str) -> None:
    answer = await shortener.get("/api/v1/urls", params={"cursor": cursor})
    assert problem(answer) == (422, "INVALID_PARAMETER", "cursor")


async def test_get_returns_a_link(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, code="cat")
    answer = await shortener.get("/api/v1/urls/cat")
    assert (answer.status_code, answer.json()) == (200, link)


async def test_a_title_can_be_set_listed_changed_and_removed(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, code="cat", title=" Größer 🐱 ")
    assert link["title"] == "Größer 🐱"
    assert (await shortener.get("/api/v1/urls")).json()["items"] == [link]
    for title, expected in (("x" * 512, "x" * 512), (None, None), ("", None)):
        changed = await shortener.patch("/api/v1/urls/cat", json={"title": title})
        assert (changed.status_code, changed.json()["title"]) == (200, expected)
        assert (await shortener.get("/api/v1/urls/cat")).json()["title"] == expected
    many = await shortener.post("/api/v1/urls/bulk", json={"items": [{"url": "https://example.com/", "title": "a"}]})
    assert many.json()["items"][0]["link"]["title"] == "a"


@pytest.mark.parametrize("title", ["x" * 513, "a\0b", 5])
async def test_an_invalid_title_is_rejected(shortener: httpx.AsyncClient, title: object) -> None:
    answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "title": title})
    assert problem(answer) == (422, "INVALID_BODY", "title")


async def test_an_idempotency_key_cannot_be_reused_with_another_title(shortener: httpx.AsyncClient) -> None:
    async def create(title: str) -> httpx.Response:
        body = {"url": "https://example.com/", "title": title}
        return await shortener.post("/api/v1/urls", json=body, headers={"Idempotency-Key": "k"})

    first, again, other = await create("a"), await create("a"), await create("b")
    assert first.json() == again.json()
    assert problem(other) == (422, "KEY_REUSED", "Idempotency-Key")


async def test_put_replaces_the_target(shortener: httpx.AsyncClient, clock: Clock) -> None:
    link = await created(shortener, code="cat")
    clock.advance(seconds=1)
    answer = await shortener.put("/api/v1/urls/cat", json={"url": "https://other.example/"})
    assert answer.status_code == 200
    moved = {"original_url": "https://other.example/", "updated_at": "2026-11-23T10:00:01.123456Z"}
    assert answer.json() == link | moved


async def test_patch_changes_only_the_given_fields(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat", expires_at="2030-01-01T00:00:00Z")
    disabled = (await shortener.patch("/api/v1/urls/cat", json={"enabled": False})).json()
    assert (disabled["enabled"], disabled["expires_at"]) == (False, "2030-01-01T00:00:00Z")
    for_good = (await shortener.patch("/api/v1/urls/cat", json={"expires_at": None, "enabled": True})).json()
    assert (for_good["enabled"], for_good["expires_at"]) == (True, None)
    moved = (await shortener.patch("/api/v1/urls/cat", json={"url": "https://other.example"})).json()
    assert moved["original_url"] == "https://other.example/"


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


async def test_the_code_of_a_deleted_link_cannot_be_used_again(shortener: httpx.AsyncClient, clock: Clock) -> None:
    await created(shortener, code="cat")
    deleted = await shortener.delete("/api/v1/urls/cat")
    assert (deleted.status_code, deleted.content) == (204, b"")
    clock.advance(seconds=1)  # a repeated delete with the same timestamp would succeed, as a retry
    assert problem(await shortener.delete("/api/v1/urls/cat"))[0] == 404
    assert problem(await shortener.get("/api/v1/urls/cat"))[0] == 404
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []
    again = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "code": "cat"})
    assert problem(again)[0] == 409


@pytest.mark.parametrize("code", ["unknown", "a", "x" * 65, "%00", "%ff", "%C3%BC", "a%20b", "a.b", "%0a"])
async def test_an_unknown_code_gets_a_404_for_every_method(shortener: httpx.AsyncClient, code: str) -> None:
    path = f"/api/v1/urls/{code}"
    answers = [
        await shortener.get(path),
        await shortener.put(path, json={"url": "https://example.com/"}),
        await shortener.patch(path, json={"enabled": True}),
        await shortener.delete(path),
    ]
    assert [problem(answer)[:2] for answer in answers] == [(404, "NOT_FOUND")] * 4


async def test_short_urls_begin_with_the_public_url(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    app = make_shortener(links, spool, clock, readiness, public_url="https://go.example")
    async with client_for(app) as client:
        assert (await created(client, code="cat"))["short_url"] == "https://go.example/cat"


@pytest.mark.parametrize("host", ["evil.example/path", "a b", 'x"><script>', "", "a:b", "x@y"])
async def test_an_invalid_host_header_is_rejected(shortener: httpx.AsyncClient, host: str) -> None:
    answer = await shortener.post("/api/v1/urls", json={"url": "https://example.com/"}, headers={"Host": host})
    assert problem(answer) == (400, "INVALID_HOST", "Host")
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []


class Unavailable:
    """Replaces LinkService and LinkResolver. Every operation raises the given error."""

    def __init__(self, error: Exception) -> None:
        self._error = error
        self.cache: dict[str, Any] = {}

    def known(self, code: str) -> None:
        return None

    async def refuse(self, *_: object) -> None:
        raise self._error

    resolve = create_or_reuse = create_many = update = delete = get = list = refuse


def unavailable(error: Exception) -> Links:
    fake = Unavailable(error)
    return fake_links(fake, fake)


async def test_a_browser_gets_an_html_page_while_the_database_is_down(
    spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    async with client_for(make_shortener(unavailable(StoreUnavailable()), spool, clock, readiness)) as client:
        answer = await client.get("/cat", headers={"Accept": "text/html"})
    assert (answer.status_code, answer.headers["content-type"]) == (503, "text/html; charset=utf-8")
    assert answer.headers["retry-after"] == "1"
    assert "<h1>" in answer.text


@pytest.mark.parametrize(
    ("error", "code"),
    [(StoreUnavailable("The database does not answer."), "STORE_UNAVAILABLE"), (OutcomeUnknown(), "OUTCOME_UNKNOWN")],
)
async def test_every_route_returns_a_503_with_retry_after_while_the_database_is_down(
    spool: FakeSpool, clock: Clock, readiness: Readiness, error: Exception, code: str
) -> None:
    async with client_for(make_shortener(unavailable(error), spool, clock, readiness)) as client:
        answers = [
            await client.post("/api/v1/urls", json={"url": "https://example.com/"}),
            await client.post("/api/v1/urls/bulk", json={"items": [{"url": "https://example.com/"}]}),
            await client.get("/api/v1/urls"),
            await client.get("/api/v1/urls/cat"),
            await client.put("/api/v1/urls/cat", json={"url": "https://example.com/"}),
            await client.patch("/api/v1/urls/cat", json={"enabled": True}),
            await client.delete("/api/v1/urls/cat"),
            await client.get("/cat"),
        ]
    assert [problem(answer)[:2] for answer in answers] == [(503, code)] * 8
    assert {answer.headers["retry-after"] for answer in answers} == {"1"}


async def test_an_unexpected_error_gets_a_500_without_details_and_is_logged_once(
    spool: FakeSpool, clock: Clock, readiness: Readiness, caplog: pytest.LogCaptureFixture
) -> None:
    async with client_for(make_shortener(unavailable(RuntimeError("hunter2")), spool, clock, readiness)) as client:
        answers = [await client.get("/api/v1/urls/cat"), await client.get("/cat")]
        page = await client.get("/cat", headers={"accept": "text/html"})
    for answer in answers:
        assert problem(answer)[:2] == (500, "INTERNAL")
    assert (page.status_code, page.headers["content-type"]) == (500, "text/html; charset=utf-8")
    for answer in [*answers, page]:
        assert "hunter2" not in answer.text and "Traceback" not in answer.text
    assert [record.message for record in caplog.records] == ["unexpected_error"] * 3


@pytest.mark.parametrize("path", ["/", "/docs", "/openapi.json", "/health", "/ready", "/robots.txt"])
async def test_paths_of_the_service_are_not_treated_as_codes(shortener: httpx.AsyncClient, path: str) -> None:
    assert (await shortener.get(path)).status_code != 404
    assert (await shortener.head(path)).status_code != 404


async def test_an_existing_link_can_be_reused(shortener: httpx.AsyncClient, clock: Clock) -> None:
    end = (clock.at + timedelta(hours=1)).isoformat()
    plain = await created(shortener, url="https://example.com")
    tagged = await created(shortener, url="https://example.com/", tags=["a"], expires_at=end)

    async def reuse(**fields: object) -> tuple[int, str]:
        answer = await shortener.post("/api/v1/urls", json={"url": "https://EXAMPLE.com", "reuse": True, **fields})
        return answer.status_code, answer.json()["code"]

    assert await reuse() == (200, plain["code"])
    assert await reuse(tags=["A"], expires_at=end) == (200, tagged["code"])
    assert await reuse(title="Other") not in [(200, plain["code"]), (200, tagged["code"])]
    assert await reuse(code="new") == (201, "new")
    await shortener.patch(f"/api/v1/urls/{plain['code']}", json={"enabled": False})
    assert (await reuse(url="https://example.com/"))[0] == 200  # the link "new" has the same options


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


async def test_links_are_listed_by_filter_with_their_number(shortener: httpx.AsyncClient, clock: Clock) -> None:
    for code, tags in (("ant", ["summer"]), ("bee", ["summer", "sale"]), ("cat", [])):
        clock.advance(seconds=1)
        await created(shortener, code=code, tags=tags, url=f"https://example.com/{code}?long")
    for query, codes in (
        ("q=LONG", ["cat", "bee", "ant"]),
        ("tag=Summer&limit=1", ["bee"]),
        ("url=https://example.com/ant?long", ["ant"]),
        ("state=disabled", []),
        ("sort=clicks", ["cat", "bee", "ant"]),
    ):
        page = (await shortener.get(f"/api/v1/urls?total=true&{query}")).json()
        assert [link["code"] for link in page["items"]] == codes
        assert page["total"] == (2 if "limit" in query else len(codes))
    assert "total" not in (await shortener.get("/api/v1/urls")).json()


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("q=ab", "q"),
        ("q=" + "a" * 201, "q"),
        ("tag=,", "tag"),
        ("url=x", "url"),
        ("state=old", "state"),
        ("sort=name", "sort"),
        ("created_after=2026", "created_after"),
        ("total=maybe", "total"),
        ("search=abc", "search"),
    ],
)
async def test_an_invalid_filter_is_rejected(shortener: httpx.AsyncClient, query: str, field: str) -> None:
    answer = await shortener.get(f"/api/v1/urls?{query}")
    assert (answer.status_code, answer.json()["field"]) == (422, field)


async def test_a_cursor_of_a_list_in_another_order_is_rejected(shortener: httpx.AsyncClient) -> None:
    for _ in range(2):
        await created(shortener)
    cursor = (await shortener.get("/api/v1/urls?limit=1")).json()["next_cursor"]
    assert problem(await shortener.get(f"/api/v1/urls?sort=clicks&cursor={cursor}"))[:2] == (422, "INVALID_PARAMETER")


async def test_a_link_with_the_longest_urls_and_texts_fits_into_a_request(shortener: httpx.AsyncClient) -> None:
    url = "https://example.com/".ljust(8_000, "a")
    body = json.dumps({"url": url, "expired_url": url, "title": "猫" * 512, "note": "猫" * 4_096})
    response = await shortener.post("/api/v1/urls", content=body, headers={"Content-Type": "application/json"})
    assert response.status_code == 201
