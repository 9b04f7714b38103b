"""Several requests on one connection: keep-alive and pipelining."""

import asyncio

import pytest

from tests.web.raw_http import HOST_HEADER as _HOST
from tests.web.raw_http import App, Client, connected, until
from urlshortener.server.listener import Listener
from urlshortener.web import limited_protocol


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
