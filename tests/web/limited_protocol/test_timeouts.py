"""The server closes the connections of slow and idle clients."""

import asyncio
import socket

import pytest

from tests.web.raw_http import HOST_HEADER as _HOST
from tests.web.raw_http import App, Client, connected, connected_to, open_listener, until
from urlshortener.server import listener as listener_module
from urlshortener.server.listener import accepting
from urlshortener.web import limited_protocol
from urlshortener.web.limited_protocol import LimitedProtocol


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
