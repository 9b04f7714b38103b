"""Connections end when the client leaves, when there are too many, or when the listener closes."""

import asyncio
import contextlib
import socket
import struct

import pytest

from tests.web.raw_http import HOST_HEADER as _HOST
from tests.web.raw_http import App, Client, connected, open_listener, until
from urlshortener.server.listener import Listener, accepting
from urlshortener.web import limited_protocol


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
