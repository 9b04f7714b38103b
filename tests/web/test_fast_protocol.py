"""The fast path on real sockets: when responses are sent, in which order, and when connections close."""

import asyncio
import contextlib
import re
import socket
import time
from collections.abc import AsyncIterator, Iterator
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, cast

import pytest

from tests.web.conftest import Clock, FakeSpool
from tests.web.raw_http import App, Client, connected, open_listener, until
from tests.web.server_pair import PROXIES, CachedLinks, request_for
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors
from urlshortener.server import listener as listener_module
from urlshortener.server.listener import Listener, accepting
from urlshortener.web import limited_protocol
from urlshortener.web.redirect.fast_path import FastProtocol, FastRedirects
from urlshortener.web.trusted_proxies import TrustedProxies

CAT = request_for("cat")
SLOW = b"GET /slow HTTP/1.1\r\nHost: s.example\r\n\r\n"


def fast_listener(app: App, spool: Any, made: list[FastProtocol] | None = None) -> Listener:
    redirects = FastRedirects(
        cast(Any, CachedLinks()),
        spool,
        Visitors("a-secret-of-sixteen", False),
        TrustedProxies(PROXIES),
        referrer_policy="",
        request_id_header="X-Edge-Request-Id",
        service_name="shortener-service",
        now=Clock(),
    )

    def connection(*args: Any, **kwargs: Any) -> FastProtocol:
        new = redirects.connection(*args, **kwargs)
        if made is not None:
            made.append(new)
        return new

    return open_listener(app, connection)


@pytest.fixture
def app() -> App:
    return App()


@pytest.fixture
def made() -> list[FastProtocol]:
    return []


@pytest.fixture
async def listener(app: App, spool: FakeSpool, made: list[FastProtocol]) -> AsyncIterator[Listener]:
    listener = fast_listener(app, spool, made)
    async with accepting([listener]):
        yield listener
        for future in spool.futures:
            if not future.done():
                future.set_result(None)


@pytest.fixture
async def client(listener: Listener) -> AsyncIterator[Client]:
    async with connected(listener) as client:
        yield client


def pending(spool: FakeSpool) -> Iterator[asyncio.Future[None]]:
    """The futures of pending writes."""
    return (future for future in spool.futures if not future.done())


async def expect_silence(client: Client) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0.05):
            raise AssertionError(await client.reader.readexactly(1))


async def test_the_response_is_sent_after_the_event_is_in_the_spool(client: Client, spool: FakeSpool) -> None:
    spool.is_slow = True
    await client.send(CAT)
    await until(lambda: spool.futures)
    await expect_silence(client)
    spool.futures[0].set_result(None)
    status, headers, _ = await client.response()
    assert (status, headers["location"]) == (307, "https://example.com/cat?a=b%20c#d")
    assert "date" in headers and "server" not in headers


async def test_the_date_header_is_current(client: Client) -> None:
    async def date() -> int:
        await client.send(CAT)
        _, headers, _ = await client.response()
        return int(parsedate_to_datetime(headers["date"]).timestamp())

    first = at = await date()
    async with asyncio.timeout(10):
        while at == first:
            at = await date()
    assert first < at <= time.time()


@pytest.mark.parametrize(("count", "min_writes"), [(20, 1), (300, 3)])
async def test_events_are_written_in_batches(
    app: App, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int, min_writes: int
) -> None:
    spool = Spool(tmp_path, 1 << 30)
    writes = []
    write = spool._own.append

    def counted(*frames: Any) -> None:
        writes.append(frames)
        write(*frames)

    monkeypatch.setattr(spool._own, "append", counted)
    listener = fast_listener(app, spool)
    async with accepting([listener]):
        clients = [socket.create_connection(listener.socket.getsockname()) for _ in range(count)]
        await asyncio.sleep(0.1)
        for client in clients:
            client.sendall(CAT)  # all within one event-loop iteration
        await until(lambda: spool.unsent == count)
        for client in clients:
            assert (await asyncio.to_thread(client.recv, 4096)).startswith(b"HTTP/1.1 307 ")
            client.close()
    assert min_writes <= len(writes) < min_writes + 4
    spool.close()


async def test_pipelined_responses_keep_their_order_around_a_slow_request(
    client: Client, app: App, spool: FakeSpool
) -> None:
    app.may_respond.clear()
    await client.send(CAT)
    assert (await client.response())[0] == 307
    await client.send(SLOW, CAT, request_for("soon"))
    await until(lambda: app.requests)
    await expect_silence(client)
    app.may_respond.set()
    # The last two requests may be answered by the test application, which returns their path, or by the fast path,
    # which redirects to the target URL.
    responses = [await client.response() for _ in range(3)]
    paths = [body or headers["location"].encode() for _, headers, body in responses]
    assert [word in path for word, path in zip((b"/slow", b"/cat", b"/soon"), paths, strict=True)] == [True] * 3
    await client.send(CAT)
    assert (await client.response())[0] == 307


async def test_requests_received_while_a_response_is_pending_are_answered_after_it(
    client: Client, app: App, spool: FakeSpool
) -> None:
    spool.is_slow = True
    await client.send(CAT)
    await until(lambda: spool.futures)
    await client.send(SLOW, CAT)
    await expect_silence(client)
    assert app.requests == [] and len(spool.appended) == 1
    spool.futures[0].set_result(None)
    assert (await client.response())[0] == 307
    assert (await client.response())[2] == b"GET /slow 0\n"
    await until(lambda: len(app.requests) == 2 or len(spool.futures) == 2)
    for future in pending(spool):
        future.set_result(None)
    assert (await client.response())[0] in (200, 307)


async def test_head_is_answered_and_not_counted(client: Client, app: App, spool: FakeSpool) -> None:
    await client.send(CAT.replace(b"GET", b"HEAD"))
    await until(lambda: app.requests == [("HEAD", "/cat")])
    assert spool.appended == []


@pytest.mark.parametrize("partial_request", [b"G", CAT[:-1], CAT + b"GET /c"])
async def test_incomplete_request_headers_time_out(
    client: Client, monkeypatch: pytest.MonkeyPatch, partial_request: bytes
) -> None:
    monkeypatch.setattr(limited_protocol, "_HEAD_SECONDS", 0.1)
    monkeypatch.setattr(limited_protocol, "_CHECK_SECONDS", 0.05)
    await client.send(partial_request)
    if partial_request.startswith(CAT):
        assert (await client.response())[0] == 200
    assert await client.problem() == (408, "REQUEST_TIMEOUT")


async def test_idle_connections_are_closed_unless_a_response_is_pending(
    app: App, spool: FakeSpool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener_module, "_IDLE_SECONDS", 0.2)
    monkeypatch.setattr(limited_protocol, "_CHECK_SECONDS", 0.05)
    listener = fast_listener(app, spool)
    async with accepting([listener]), connected(listener) as idle, connected(listener) as waiting:
        await idle.send(CAT)
        assert (await idle.response())[0] == 307
        spool.is_slow = True
        await waiting.send(CAT)
        await idle.wait_closed()
        await asyncio.sleep(0.3)
        spool.futures[-1].set_result(None)
        assert (await waiting.response())[0] == 307


async def test_all_connections_share_one_timer(client: Client, made: list[FastProtocol]) -> None:
    for _ in range(3):
        await client.send(CAT)
        assert (await client.response())[0] == 307
    assert made[0].timeout_keep_alive_task is None
    assert made[0].reaper._timer is not None


async def test_a_shutdown_sends_pending_responses_with_connection_close(app: App, spool: FakeSpool) -> None:
    listener = fast_listener(app, spool)
    spool.is_slow = True
    served = accepting([listener])
    await served.__aenter__()
    async with connected(listener) as client, connected(listener) as idle:
        await client.send(CAT + CAT)
        await until(lambda: spool.futures)
        leaving = asyncio.create_task(served.__aexit__(None, None, None))
        await idle.wait_closed()
        assert not leaving.done()
        await client.send(CAT)  # too late
        spool.futures[0].set_result(None)
        assert "connection" not in (await client.response())[1]
        status, headers, _ = await client.response()
        assert (status, headers["connection"]) == (307, "close")
        await client.wait_closed()
        await leaving
    assert len(spool.appended) == 2


async def test_reading_pauses_while_the_client_does_not_read_responses(
    app: App, spool: FakeSpool, made: list[FastProtocol]
) -> None:
    listener = fast_listener(app, spool, made)
    # So long that one read contains fewer than 100 requests: the server closes a connection after 100 pipelined ones.
    long = request_for("cat", b"X: " + b"a" * 4000 + b"\r\n")
    few = long * 20
    async with accepting([listener]):
        raw = socket.socket()
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
        await asyncio.to_thread(raw.connect, listener.socket.getsockname())
        raw.setblocking(False)
        await until(lambda: made and made[0].transport)
        made[0].transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 8192)
        sent = 0
        while not made[0].flow.write_paused:
            with contextlib.suppress(BlockingIOError):
                sent += raw.send(few[sent % len(few) :])
            await asyncio.sleep(0.005)
        sent += raw.send(few[sent % len(few) :])
        await until(lambda: made[0].flow.read_paused)
        counted = len(spool.appended)
        assert made[0].transport.get_write_buffer_size() > 64 * 1024
        await asyncio.sleep(0.05)
        assert len(spool.appended) == counted < sent // len(long)
        received = await asyncio.to_thread(_read_responses, raw, sent // len(long))
        assert received == sent // len(long) == len(spool.appended) + len(app.requests)
        raw.close()


def _read_responses(raw: socket.socket, wanted: int) -> int:
    raw.settimeout(20)
    seen, tail = 0, b""
    while seen < wanted and (more := raw.recv(1 << 20)):
        data = tail + more
        seen += data.count(b"HTTP/1.1 ")
        tail = data[-8:]
    return seen


async def test_a_client_that_disconnects_early_does_not_affect_others(listener: Listener, spool: FakeSpool) -> None:
    spool.is_slow = True
    async with connected(listener) as leaves, connected(listener) as stays:
        await leaves.send(CAT)
        await stays.send(CAT)
        await until(lambda: len(spool.appended) == 2)
        leaves.writer.transport.abort()
        await asyncio.sleep(0.05)
        for future in pending(spool):
            future.set_result(None)
        assert (await stays.response())[0] == 307


async def test_at_most_100_pipelined_requests_are_answered(client: Client) -> None:
    client.writer.write(CAT * 10_000)
    responses = [await client.response() for _ in range(100)]
    assert [headers.get("connection") for _, headers, _ in responses] == [None] * 99 + ["close"]
    await client.wait_closed()


async def test_a_connection_can_be_reused_without_limit(client: Client) -> None:
    for _ in range(150):
        await client.send(CAT)
        status, headers, _ = await client.response()
        assert (status, "connection" in headers) == (307, False)


@pytest.mark.parametrize("sent", [CAT, CAT + SLOW, SLOW + CAT, CAT + b"GET /c"])
async def test_a_half_closed_connection_still_receives_its_responses(client: Client, sent: bytes) -> None:
    client.writer.write(sent)
    client.writer.write_eof()
    for path in re.findall(rb"GET (/\w+) HTTP", sent):
        _, headers, body = await client.response()
        assert path in (body or headers["location"].encode())  # from the test application, or from the fast path
    await client.wait_closed()


async def test_an_unexpected_error_closes_only_the_connections_of_its_batch(
    client: Client, listener: Listener, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fails(*_: Any) -> None:
        raise ValueError("a defect")

    with monkeypatch.context() as patch:
        patch.setattr(FastRedirects, "_create_events", fails)
        await client.send(CAT)
        await client.wait_closed()
    async with connected(listener) as other:
        await other.send(CAT)
        assert (await other.response())[0] == 307


async def test_cached_links_redirect_while_the_application_hangs(listener: Listener, app: App) -> None:
    app.may_respond.clear()
    async with connected(listener) as one, connected(listener) as other:
        await one.send(SLOW)
        await other.send(CAT)
        assert (await other.response())[0] == 307
    app.may_respond.set()
