"""Request bodies: size limits, chunks, trailers and 100 Continue."""

import asyncio

import pytest

from tests.web.raw_http import HOST_HEADER as _HOST
from tests.web.raw_http import App, Client, until
from urlshortener.web import limited_protocol
from urlshortener.web.api.schemas import MAX_BULK_BYTES


async def test_chunked_bodies_are_decoded(client: Client, app: App) -> None:
    await client.send(
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: chunked\r\n\r\n", b"2\r\nab\r\n", b"1\r\nc\r\n0\r\n\r\n"
    )
    assert (await client.response())[2] == b"POST /a 3\n"
    assert app.bodies == [b"abc"]


@pytest.mark.parametrize("kind", ["a body", "chunks"])
async def test_endless_bodies_are_rejected(client: Client, app: App, kind: str) -> None:
    head, part = {
        "a body": (b"Content-Length: 100000000\r\n\r\n", b"a" * 60_000),
        "chunks": (b"Transfer-Encoding: chunked\r\n\r\n", b"ea60\r\n" + b"a" * 60_000 + b"\r\n"),
    }[kind]
    sending = asyncio.create_task(client.send(b"POST /a HTTP/1.1\r\n" + _HOST + head, *[part] * 1000))
    assert await client.problem() == (413, "BODY_TOO_LARGE")
    await until(lambda: app.disconnects == 1)
    sending.cancel()
    largest = MAX_BULK_BYTES + limited_protocol._MAX_HEAD_BYTES
    assert largest < limited_protocol._MAX_REQUEST_BYTES  # so that routes can report their own limits


_CHUNKED = b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n"
_SENSITIVE_HEADERS = [
    b"Authorization: Bearer x", b"Connection: close", b"Connection: Upgrade", b"Content-Type: text/plain",
    b"Cookie: a=b",
    b"Expect: 100-continue", b"Forwarded: for=6.6.6.6", b"Host: evil.example", b"Idempotency-Key: x", b"Upgrade: h2c",
    b"X-Api-Key: x", b"X-Edge-Request-Id: x", b"X-Forwarded-For: 6.6.6.6", b"X-Forwarded-Host: evil.example",
    b"X-Forwarded-Proto: https", b"X-Request-Id: x", b"traceparent: x",
]  # fmt: skip


@pytest.mark.parametrize("pieces", ["one piece", "many pieces"])
async def test_trailers_never_become_headers(client: Client, app: App, pieces: str) -> None:
    data = _CHUNKED + b"".join(line + b"\r\n" for line in _SENSITIVE_HEADERS) + b"\r\n"
    step = len(data) if pieces == "one piece" else 50
    await client.send(*(data[at : at + step] for at in range(0, len(data), step)), b"GET /b HTTP/1.1\r\n\r\n")
    assert (await client.response())[2] == b"POST /a 2\n"
    await client.wait_closed()
    assert app.headers == [[(b"host", b"s.example"), (b"transfer-encoding", b"chunked")]]


async def test_trailers_after_the_response_are_ignored(client: Client, app: App) -> None:
    await client.send(_CHUNKED.replace(b"/a", b"/at-once"))
    assert (await client.response())[0] == 200
    await client.send(b"Upgrade: h2c\r\nConnection: Upgrade\r\n\r\n" + _CHUNKED)
    await client.wait_closed()
    assert app.requests == [("POST", "/at-once")]


@pytest.mark.parametrize("pieces", ["one piece", "many pieces"])
@pytest.mark.parametrize(
    "trailers",
    [
        b"a:\r\n" * 6000,
        b"X: aaaaaaaaaaaa\r\n" * 1100,
        b"X: " + b"a" * 17_000,
        b"X: " + b"a" * 400_000,
        b"a:\r\n" * 300_000,
    ],
)
async def test_trailers_of_more_than_16_kib_are_rejected(
    client: Client, app: App, trailers: bytes, pieces: str
) -> None:
    data = _CHUNKED + trailers + b"\r\n\r\n"
    step = len(data) if pieces == "one piece" else 4000
    sending = asyncio.create_task(client.send(*(data[at : at + step] for at in range(0, len(data), step))))
    assert await client.problem() == (431, "HEADERS_TOO_LARGE")
    await until(lambda: app.disconnects == 1)
    sending.cancel()


async def test_large_trailers_do_not_affect_the_requests_before_them(client: Client, app: App) -> None:
    await client.send(_CHUNKED + b"\r\n" + _CHUNKED + b"\r\n" + _CHUNKED + b"a:\r\n" * 6000 + b"\r\n")
    assert (await client.response())[2] == b"POST /a 2\n"
    _, headers, body = await client.response()
    assert (headers["connection"], body) == ("close", b"POST /a 2\n")
    await client.wait_closed()


async def test_endless_chunk_extensions_are_rejected(client: Client) -> None:
    data = b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: chunked\r\n\r\n2;x="
    sending = asyncio.create_task(client.send(data, *[b"a" * 4000] * 100))
    assert await client.problem() == (431, "HEADERS_TOO_LARGE")
    sending.cancel()


async def test_slow_trailers_time_out(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.05)
    monkeypatch.setattr(limited_protocol, "_BODY_SECONDS", 0.05)
    sending = asyncio.create_task(client.send(_CHUNKED, *[b"a:\r\n"] * 1000))
    assert await client.problem() == (408, "REQUEST_TIMEOUT")
    sending.cancel()


@pytest.mark.parametrize("kind", ["a body", "chunks", "no chunks"])
async def test_invalid_bodies_after_the_response_get_no_second_response(client: Client, kind: str) -> None:
    head, part = {
        "a body": (b"Content-Length: 100000000\r\n\r\n", b"a" * 60_000),
        "chunks": (b"Transfer-Encoding: chunked\r\n\r\n", b"ea60\r\n" + b"a" * 60_000 + b"\r\n"),
        "no chunks": (b"Transfer-Encoding: chunked\r\n\r\n", b"this is not a chunk\r\n"),
    }[kind]
    await client.send(b"POST /at-once HTTP/1.1\r\n" + _HOST + head)
    assert (await client.response())[0] == 200
    sending = asyncio.create_task(client.send(*[part] * 200))
    await client.wait_closed()
    sending.cancel()


async def test_expect_100_continue_is_answered(client: Client) -> None:
    await client.send(b"POST /a HTTP/1.1\r\n" + _HOST + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
    assert (await client.response())[0] == 100
    await client.send(b"ab")
    assert (await client.response())[2] == b"POST /a 2\n"


async def test_the_final_response_can_be_sent_instead_of_100_continue(client: Client) -> None:
    await client.send(b"POST /at-once HTTP/1.1\r\n" + _HOST + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
    assert (await client.response())[0] == 200
