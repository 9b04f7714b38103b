"""Request lines and headers: which ones the server accepts, and how it responds to the others."""

import asyncio
import socket
from email.utils import parsedate_to_datetime

import pytest

from tests.web.raw_http import HOST_HEADER as _HOST
from tests.web.raw_http import TIMEOUT_SECONDS, App, Client, open_listener
from urlshortener.server.listener import Listener, accepting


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
