"""Invalid and unusual HTTP/1.1: how the server responds, and when it closes connections."""

import asyncio
import contextlib
import socket
import struct
from collections.abc import AsyncIterator
from email.utils import parsedate_to_datetime

import pytest

from tests.web.raw_http import TIMEOUT_SECONDS, App, Client, connected, connected_to, open_listener, until
from urlshortener.server import listener as listener_module
from urlshortener.server.listener import Listener, accepting
from urlshortener.web import limited_protocol
from urlshortener.web.api.schemas import MAX_BULK_BYTES
from urlshortener.web.limited_protocol import LimitedProtocol

_HOST = b"Host: s.example\r\n"


@pytest.fixture
def app() -> App:
    return App()


@pytest.fixture
async def listener(app: App) -> AsyncIterator[Listener]:
    listener = open_listener(app)
    async with accepting([listener]):
        yield listener


@pytest.fixture
async def client(listener: Listener) -> AsyncIterator[Client]:
    async with connected(listener) as client:
        yield client


# request line and headers


async def test_responses_have_a_date_but_no_server_header(client: Client) -> None:
    await client.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n")
    status, headers, body = await client.response()
    assert (status, body) == (200, b"GET /a 0\n")
    assert parsedate_to_datetime(headers["date"])
    assert "server" not in headers


async def test_the_first_response_after_startup_has_a_date(app: App) -> None:
    """Clients can connect to a listening socket before the server accepts connections."""
    listener = open_listener(app)
    with socket.create_connection(listener.socket.getsockname()) as raw:
        raw.sendall(b"GET /a HTTP/1.1\r\n" + _HOST + b"Connection: close\r\n\r\n")
        async with accepting([listener]):
            raw.settimeout(TIMEOUT_SECONDS)
            response = await asyncio.to_thread(raw.recv, 65536)
    assert b"\r\ndate: " in response


async def test_error_responses_have_a_date_but_no_server_header(client: Client) -> None:
    await client.send(b"GARBAGE\r\n\r\n")
    _, headers, _ = await client.response()
    assert "date" in headers and "server" not in headers


async def test_headers_of_16_kib_are_accepted(client: Client, app: App) -> None:
    start, end = b"GET /a HTTP/1.1\r\n" + _HOST, b"\r\n\r\n"
    filling = b"X: " + b"a" * (16 * 1024 - len(start) - len(end) - 3)
    await client.send(start + filling + end)
    assert (await client.response())[0] == 200


@pytest.mark.parametrize("size", [17 * 1024, 64 * 1024, 600 * 1024])
@pytest.mark.parametrize("pieces", ["one piece", "many pieces"])
@pytest.mark.parametrize("where", ["a header", "many headers", "the path"])
async def test_larger_headers_are_rejected_before_the_application_is_called(
    client: Client, app: App, size: int, pieces: str, where: str
) -> None:
    head = {
        "a header": b"GET /a HTTP/1.1\r\n" + _HOST + b"X: " + b"a" * size + b"\r\n\r\n",
        "many headers": b"GET /a HTTP/1.1\r\n" + _HOST + b"X: aaaaa\r\n" * (size // 8) + b"\r\n",
        "the path": b"GET /" + b"a" * size + b" HTTP/1.1\r\n" + _HOST + b"\r\n",
    }[where]
    step = len(head) if pieces == "one piece" else 4000
    sending = asyncio.create_task(client.send(*(head[at : at + step] for at in range(0, len(head), step))))
    assert await client.problem() == (431, "HEADERS_TOO_LARGE")
    sending.cancel()
    assert app.requests == []


async def test_requests_after_too_large_headers_are_ignored(client: Client, app: App) -> None:
    await client.send(b"GET /a HTTP/1.1\r\nX: " + b"a" * 17_000 + b"\r\n\r\nGET /b HTTP/1.1\r\n" + _HOST + b"\r\n")
    assert await client.problem() == (431, "HEADERS_TOO_LARGE")
    assert app.requests == []


async def test_too_large_headers_do_not_affect_the_previous_request(client: Client, app: App) -> None:
    first = b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 2\r\n\r\nhi"
    await client.send(first + b"POST /b HTTP/1.1\r\nX: " + b"a" * 17_000 + b"\r\nContent-Length: 4\r\n\r\njunk")
    assert (await client.response())[2] == b"POST /a 2\n"
    await client.wait_closed()
    assert app.requests == [("POST", "/a")] and app.bodies == [b"hi"]


@pytest.mark.parametrize(
    "broken",
    [
        b"GARBAGE\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",  # TLS
        b"\x00\xff" * 100,
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"GET /a?\x01 HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"GET /a HTTP/1.1\r\nX: a\x00b\r\n\r\n",
        b"GET /a HTTP/1.1\r\nX y: a\r\n\r\n",
        b"GET /a HTTP/3.7\r\n\r\n",
        b"GET http://s.example HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"BREW /a HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"CONNECT s.example:443 HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"CONNECT /a HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: -1\r\n\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 99999999999999999999999\r\n\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: chunked\r\n\r\nzz\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: gzip\r\n\r\nab",
    ],
)
async def test_invalid_http_gets_a_400_and_closes_the_connection(client: Client, app: App, broken: bytes) -> None:
    await client.send(broken)
    assert await client.problem() == (400, "MALFORMED_REQUEST")
    assert app.bodies == []


@pytest.mark.parametrize(
    "broken",
    [
        b"GET /a HTTP/1.1\r\n\r\n",
        b"GET /a HTTP/1.1\r\nX-Host: s.example\r\n\r\n",
        b"GET /a HTTP/1.1\r\n" + _HOST + b"X: y\r\n" + _HOST + b"\r\n",
        b"GET /a HTTP/1.1\r\n" + _HOST + b"host: other.example\r\n\r\n",
        b"GET /a HTTP/1.0\r\n" + _HOST + _HOST + b"\r\n",
        b"GET /a HTTP/1.1\r\nHost: a b\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: a/b\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: user@a\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: a:b\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: ::1\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: caf\xc3\xa9\r\n\r\n",
        b"GET http://s.example/a HTTP/1.1\r\n\r\n",
        b"GET /a HTTP/2.0\r\n" + _HOST + b"\r\n",
        b"GET /a HTTP/0.9\r\n" + _HOST + b"\r\n",
        b"GET /a\r\n\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"POST /a HTTP/1.0\r\n" + _HOST + b"Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    ],
)
async def test_invalid_hosts_versions_and_transfer_encodings_are_rejected(
    client: Client, app: App, broken: bytes
) -> None:
    await client.send(broken + b"GET /b HTTP/1.1\r\n" + _HOST + b"\r\n")
    assert await client.problem() == (400, "MALFORMED_REQUEST")
    assert app.requests == []


@pytest.mark.parametrize(
    "head",
    [
        b"GET /a HTTP/1.0\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost:\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHOST:   S.Example:8080  \r\n\r\n",
        b"GET /a HTTP/1.1\r\nhost: some_one.example:\r\n\r\n",
        b"GET /a HTTP/1.1\r\nHost: [::1]:8080\r\n\r\n",
        b"GET http://other.example/a HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: Chunked\r\n\r\n0\r\n\r\n",
    ],
)
async def test_all_valid_hosts_are_accepted_and_http_1_0_needs_none(client: Client, head: bytes) -> None:
    await client.send(head)
    assert (await client.response())[0] == 200


async def test_more_than_100_headers_are_rejected(client: Client, app: App) -> None:
    head = b"GET /a HTTP/1.1\r\n" + _HOST
    await client.send(head + b"a:\r\n" * 99 + b"\r\n")
    assert (await client.response())[0] == 200
    await client.send(head + b"a:\r\n" * 100 + b"\r\n")
    assert await client.problem() == (431, "HEADERS_TOO_LARGE")
    assert len(app.requests) == 1


async def test_error_responses_to_head_requests_have_no_body(client: Client) -> None:
    await client.send(b"HEAD /a HTTP/1.1\r\n\r\n")
    async with asyncio.timeout(TIMEOUT_SECONDS):
        head, _, body = (await client.reader.read()).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 400 ") and b"content-length: " in head and body == b""


async def test_a_client_receives_the_error_while_it_is_still_sending(listener: Listener) -> None:
    """Closing the connection with unread data would reset it, and the client might lose the response."""

    def exchange() -> bytes:
        with socket.create_connection(listener.socket.getsockname(), TIMEOUT_SECONDS) as raw:
            raw.sendall(b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 20000000\r\n\r\n" + b"a" * 20_000_000)
            return raw.recv(65536)

    assert (await asyncio.to_thread(exchange)).startswith(b"HTTP/1.1 413 ")


@pytest.mark.parametrize(
    ("target", "path"),
    [
        (b"/%00", "/\x00"),
        (b"/%ff", "/\ufffd"),
        (b"/%zz", "/%zz"),
        (b"/%", "/%"),
        (b"/a%0a", "/a\n"),
        (b"//evil.example/", "//evil.example/"),
        (b"/a?b#c", "/a"),
        (b"/caf\xc3\xa9", "/café"),
        (b"/caf\xe9?\xe9", "/caf\ufffd"),
        (b"http://other.example/a?b", "/a"),
    ],
)
async def test_the_application_receives_the_decoded_path(client: Client, app: App, target: bytes, path: str) -> None:
    await client.send(b"GET " + target + b" HTTP/1.1\r\n" + _HOST + b"Connection: close\r\n\r\n")
    async with asyncio.timeout(TIMEOUT_SECONDS):
        assert (await client.reader.read()).startswith(b"HTTP/1.1 200 ")
    assert app.requests == [("GET", path)]


async def test_http_1_0_connections_are_closed_after_the_response(client: Client) -> None:
    await client.send(b"GET /a HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
    status, headers, _ = await client.response()
    assert (status, headers["connection"]) == (200, "close")
    await client.wait_closed()


# timeouts


@pytest.mark.parametrize("partial_request", [b"G", b"\r\n", b"GET /a HTTP/1.1\r\nHost: ", b"GET /a\r\n"])
async def test_incomplete_headers_time_out(
    client: Client, monkeypatch: pytest.MonkeyPatch, partial_request: bytes
) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.1)
    await client.send(partial_request)
    assert await client.problem() == (408, "REQUEST_TIMEOUT")


async def test_receiving_more_headers_does_not_extend_the_timeout(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.1)
    sending = asyncio.create_task(client.send(b"GET /a HTTP/1.1\r\nX: ", *[b"a"] * 1000))
    assert await client.problem() == (408, "REQUEST_TIMEOUT")
    assert not sending.done()
    sending.cancel()


async def test_incomplete_headers_of_a_pipelined_request_time_out(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.1)
    await client.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\nGET /b HTTP/1.1\r\nX:")
    assert (await client.response())[0] == 200
    assert await client.problem() == (408, "REQUEST_TIMEOUT")


@pytest.mark.parametrize(
    "partial_request", [b"Content-Length: 100\r\n\r\n{", b"Transfer-Encoding: chunked\r\n\r\n5\r\nab"]
)
async def test_an_incomplete_body_times_out(
    client: Client, app: App, monkeypatch: pytest.MonkeyPatch, partial_request: bytes
) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.05)
    monkeypatch.setattr(limited_protocol, "_BODY_SECONDS", 0.05)
    await client.send(b"POST /a HTTP/1.1\r\n" + _HOST + partial_request)
    assert await client.problem() == (408, "REQUEST_TIMEOUT")
    await until(lambda: app.disconnects == 1)


async def test_a_connection_is_closed_if_the_body_is_still_incomplete_after_the_response(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.05)
    monkeypatch.setattr(limited_protocol, "_BODY_SECONDS", 0.05)
    await client.send(b"POST /at-once HTTP/1.1\r\n" + _HOST + b"Content-Length: 100\r\n\r\n")
    assert (await client.response())[0] == 200
    await client.wait_closed()


async def test_the_application_has_no_timeout(client: Client, app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.02)
    monkeypatch.setattr(limited_protocol, "_BODY_SECONDS", 0.02)
    app.may_respond.clear()
    await client.send(b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 2\r\n\r\n", b"ab")
    await asyncio.sleep(0.1)
    app.may_respond.set()
    assert (await client.response())[2] == b"POST /a 2\n"


async def test_idle_connections_are_closed(app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    # Longer than the 60 s of nginx: if the server closed first, nginx could send a request to a closed connection.
    assert listener_module._IDLE_SECONDS == 75
    monkeypatch.setattr(listener_module, "_IDLE_SECONDS", 0.1)
    listener = open_listener(app)
    async with accepting([listener]), connected(listener) as silent, connected(listener) as once:
        await once.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n")
        assert (await once.response())[0] == 200
        await silent.wait_closed()
        await once.wait_closed()


async def test_a_new_connection_without_a_request_is_closed_after_the_header_timeout(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert limited_protocol._HEAD_SECONDS < listener_module._IDLE_SECONDS
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.1)
    async with connected_to(client) as silent:
        await silent.wait_closed()


async def test_a_client_that_does_not_read_its_response_is_disconnected(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    lost: list[Exception | None] = []

    class Watched(LimitedProtocol):
        def connection_lost(self, exc: Exception | None) -> None:
            lost.append(exc)
            super().connection_lost(exc)

    monkeypatch.setattr(listener_module, "_UNREAD_SECONDS", 0.5)
    app.page = b"a" * 10_000_000  # more than the kernel buffers
    listener = open_listener(app, Watched)
    async with accepting([listener]):
        with socket.socket() as raw:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            await asyncio.to_thread(raw.connect, listener.socket.getsockname())
            raw.sendall(b"GET /page HTTP/1.1\r\n" + _HOST + b"\r\n")
            await until(lambda: lost)
    assert isinstance(lost[0], TimeoutError)


# several requests on one connection


async def test_connections_stay_open_after_a_response(client: Client) -> None:
    for _ in range(3):
        await client.send(b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 2\r\n\r\nab")
        status, headers, _ = await client.response()
        assert (status, "connection" in headers) == (200, False)


@pytest.mark.parametrize("pieces", ["one piece", "many pieces"])
async def test_pipelined_requests_are_answered_in_order(client: Client, pieces: str) -> None:
    data = b"".join(b"GET /%d HTTP/1.1\r\n" % number + _HOST + b"\r\n" for number in range(50))
    step = len(data) if pieces == "one piece" else 97
    await client.send(*(data[at : at + step] for at in range(0, len(data), step)))
    for number in range(50):
        assert (await client.response())[2] == b"GET /%d 0\n" % number


async def test_a_connection_can_be_reused_without_limit(client: Client) -> None:
    for _ in range(limited_protocol.MAX_PIPELINED + 50):
        await client.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n")
        status, headers, _ = await client.response()
        assert (status, "connection" in headers) == (200, False)


@pytest.mark.parametrize(
    "data",
    [
        b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 2\r\n\r\n{}",
        b"POST /a HTTP/1.1\r\n" + _HOST + b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
        b"POST /at-once HTTP/1.1\r\n" + _HOST + b"Content-Length: 900\r\n\r\n" + b"a" * 900,
    ],
)
async def test_after_100_pipelined_requests_the_connection_closes(client: Client, app: App, data: bytes) -> None:
    client.writer.write(data * 10_000)  # The responses arrive although the server does not read most of this.
    responses = [await client.response() for _ in range(limited_protocol.MAX_PIPELINED)]
    assert {status for status, _, _ in responses} == {200}
    assert [headers.get("connection") for _, headers, _ in responses] == [None] * 99 + ["close"]
    await client.wait_closed()
    assert len(app.requests) == limited_protocol.MAX_PIPELINED


async def test_reading_pauses_while_pipelined_requests_wait(listener: Listener, app: App) -> None:
    app.may_respond.clear()
    body = b"a" * 60_000
    data = b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 60000\r\n\r\n" + body
    async with connected(listener) as client:
        sending = asyncio.create_task(client.send(*[data] * 90))
        await until(lambda: app.requests)
        done, _ = await asyncio.wait({sending}, timeout=0.5)
        assert not done and client.writer.transport.get_write_buffer_size() > 0
        app.may_respond.set()
        for _ in range(90):
            assert (await client.response())[2] == b"POST /a 60000\n"
        await sending


@pytest.mark.parametrize("then", [b"GARBAGE\r\n\r\n", b"\x00", b"POST /b HTTP/1.1\r\nContent-Length: x\r\n\r\n"])
async def test_requests_before_invalid_input_are_answered(client: Client, app: App, then: bytes) -> None:
    await client.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\nGET /b HTTP/1.1\r\n" + _HOST + b"\r\n" + then)
    assert (await client.response())[2] == b"GET /a 0\n"
    assert (await client.response())[2] == b"GET /b 0\n"
    await client.wait_closed()


# bodies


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


# upgrades


@pytest.mark.parametrize("pieces", [1, 2, 7])
@pytest.mark.parametrize("to", [b"h2c", b"websocket"])
async def test_upgrades_are_declined_and_the_request_is_processed_with_its_body(
    client: Client, app: App, to: bytes, pieces: int
) -> None:
    data = (
        b"POST /a HTTP/1.1\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: " + to + b"\r\nHTTP2-Settings: AAMA\r\n"
        b"Content-Length: 9\r\n" + _HOST + b"\r\nsome body"
    )
    step = len(data) // pieces + 1
    await client.send(*(data[at : at + step] for at in range(0, len(data), step)))
    status, headers, body = await client.response()
    assert (status, headers["connection"], body) == (200, "close", b"POST /a 9\n")
    await client.wait_closed()
    assert app.bodies == [b"some body"]


async def test_requests_after_an_upgrade_request_are_ignored(client: Client, app: App) -> None:
    data = b"GET /a HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n" + _HOST + b"\r\n"
    await client.send(data * 1000)
    assert (await client.response())[0] == 200
    await client.wait_closed()
    assert app.requests == [("GET", "/a")]


# disconnects and connection limits


async def test_the_application_is_notified_of_a_disconnect_during_the_body(listener: Listener, app: App) -> None:
    async with connected(listener) as client:
        await client.send(b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 100\r\n\r\n{")
    await until(lambda: app.disconnects == 1)


async def test_a_half_closed_connection_still_receives_its_responses(
    listener: Listener, client: Client, app: App
) -> None:
    app.may_respond.clear()
    await client.send(b"".join(b"GET /%d HTTP/1.1\r\n" % number + _HOST + b"\r\n" for number in range(3)))
    client.writer.write_eof()
    # The response on a second connection shows that the server has noticed the end of the first.
    async with connected(listener) as later:
        await later.send(b"GET /at-once HTTP/1.1\r\n" + _HOST + b"\r\n")
        assert (await later.response())[0] == 200
    app.may_respond.set()
    responses = [await client.response() for _ in range(3)]
    assert [body for _, _, body in responses] == [b"GET /0 0\n", b"GET /1 0\n", b"GET /2 0\n"]
    await client.wait_closed()


@pytest.mark.parametrize(
    "partial_request", [b"", b"GET /a HT", b"POST /a HTTP/1.1\r\n" + _HOST + b"Content-Length: 9\r\n\r\n{"]
)
async def test_a_half_closed_connection_without_a_complete_request_is_closed(
    client: Client, partial_request: bytes
) -> None:
    await client.send(partial_request)
    client.writer.write_eof()
    await client.wait_closed()


@pytest.mark.parametrize("partial_request", [b"", b"GET /a HT", b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n"])
async def test_a_connection_reset_is_not_logged(
    listener: Listener, app: App, partial_request: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    raw = await asyncio.to_thread(socket.create_connection, listener.socket.getsockname())
    raw.sendall(partial_request)
    raw.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    raw.close()
    async with connected(listener) as client:
        await client.send(b"GET /b HTTP/1.1\r\n" + _HOST + b"\r\n")
        assert (await client.response())[0] == 200
    assert caplog.text == ""


async def test_a_disconnect_drops_waiting_pipelined_requests_without_an_error(
    listener: Listener, app: App, caplog: pytest.LogCaptureFixture
) -> None:
    app.may_respond.clear()
    async with connected(listener) as client:
        await client.send((b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n") * 5)
        await until(lambda: app.requests)
        client.writer.transport.abort()
    # The response on a second connection shows that the server has noticed the disconnect.
    async with connected(listener) as other:
        await other.send(b"GET /at-once HTTP/1.1\r\n" + _HOST + b"\r\n")
        assert (await other.response())[0] == 200
    app.may_respond.set()
    await until(lambda: len(app.bodies) == 1)
    await asyncio.sleep(0)
    assert caplog.text == ""
    assert [path for _, path in app.requests] == ["/a", "/at-once"]


async def test_the_connections_idle_for_longest_are_closed_when_there_are_too_many(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limited_protocol, "_MAX_CONNECTIONS", 20)
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 60)  # so that no connection times out on a slow machine
    monkeypatch.setattr(limited_protocol, "_CHECK_SECONDS", 0.001)  # idle times are measured in steps of this length
    listener = open_listener(app)
    async with accepting([listener]), contextlib.AsyncExitStack() as stack:
        busy = await stack.enter_async_context(connected(listener))
        app.may_respond.clear()
        await busy.send(b"GET /busy HTTP/1.1\r\n" + _HOST + b"\r\n")
        await until(lambda: app.requests)
        silent = [await stack.enter_async_context(connected(listener)) for _ in range(19)]
        for _ in range(3):
            newest = await stack.enter_async_context(connected(listener))
            await asyncio.sleep(0.01)
            await newest.send(b"GET /at-once HTTP/1.1\r\n" + _HOST + b"\r\n")
            assert (await newest.response())[0] == 200
        for client in silent[:3]:
            await client.wait_closed()
        app.may_respond.set()
        assert (await busy.response())[2] == b"GET /busy 0\n"
        assert not any(client.reader.at_eof() for client in [busy, newest, *silent[6:]])


async def test_new_connections_are_closed_at_the_connection_limit_if_all_others_are_busy(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limited_protocol, "_MAX_CONNECTIONS", 2)
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 60)  # so that silent connections stay open
    app.may_respond.clear()
    listener = open_listener(app)
    async with accepting([listener]), connected(listener) as one, connected(listener) as other:
        for client in (one, other):
            await client.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n")
        await until(lambda: len(app.requests) == 2)
        # These calls block the event loop. The kernel accepts the connections, and the server receives all of them in
        # its next iteration.
        others = [socket.create_connection(listener.socket.getsockname()) for _ in range(8)]
        for client in [Client(*await asyncio.open_connection(sock=each)) for each in others]:
            await client.wait_closed()
            client.writer.close()
        app.may_respond.set()
        assert {(await client.response())[0] for client in (one, other)} == {200}


async def test_closing_a_listener_ends_all_its_connections_and_tasks(app: App) -> None:
    tasks = asyncio.all_tasks()
    listener = open_listener(app)
    async with connected(listener) as idle, connected(listener) as half:
        async with accepting([listener]):
            await half.send(b"GET /a HT")
            await idle.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n")
            assert (await idle.response())[0] == 200
        await idle.wait_closed()
        await half.wait_closed()
    assert asyncio.all_tasks() == tasks


async def test_closing_a_listener_waits_for_requests_in_progress(app: App) -> None:
    listener = open_listener(app)
    async with connected(listener) as client:
        async with accepting([listener]):
            app.may_respond.clear()
            await client.send(b"GET /a HTTP/1.1\r\n" + _HOST + b"\r\n")
            await until(lambda: app.requests)
            asyncio.get_running_loop().call_later(0.2, app.may_respond.set)
        status, headers, _ = await client.response()
        assert (status, headers["connection"]) == (200, "close")
        await client.wait_closed()
