"""Startup, signals, draining and exit of a small service that runs in the test process."""

import asyncio
import contextlib
import dataclasses
import gc
import logging
import os
import signal
import socket
import time
from collections.abc import AsyncIterator, Callable, Sequence
from datetime import timedelta
from typing import Any

import httpx
import pytest
from starlette.types import Receive, Scope, Send

from tests.web.raw_http import open_listener
from urlshortener.server.lifecycle import serve
from urlshortener.server.readiness import Readiness
from urlshortener.web.health import ops_app


class Service:
    """A service whose start, responses and cleanups are controlled by the test."""

    def __init__(self) -> None:
        self.may_respond = asyncio.Event()
        self.requests = 0
        self.work = asyncio.Event()  # when set, the background task ends, which it should not do
        self.cleaned_up: list[str] = []
        self.start: Callable[[], Any] = _nothing
        self.cleanups: Sequence[Callable[[], Any]] = [_nothing]
        self.readiness = Readiness()
        self.listeners = [
            open_listener(self._respond),
            dataclasses.replace(open_listener(ops_app("a-service", self.readiness)), stays_open=True),
        ]

    async def _respond(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.requests += 1
        await self.may_respond.wait()
        await send({"type": "http.response.start", "status": 204, "headers": []})
        await send({"type": "http.response.body"})

    @contextlib.asynccontextmanager
    async def _running(self) -> AsyncIterator[list[asyncio.Task[Any]]]:
        async with contextlib.AsyncExitStack() as stack:
            for number, cleanup in enumerate(self.cleanups):
                stack.push_async_callback(self._clean_up, f"cleanup {number}", cleanup)
            await self.start()
            yield [asyncio.create_task(self.work.wait(), name="work")]

    async def _clean_up(self, name: str, cleanup: Callable[[], Any]) -> None:
        try:
            await cleanup()
        finally:
            self.cleaned_up.append(name)

    async def serve(self, drain_delay: float = 0, stop_timeout: float = 5) -> int:
        return await serve(
            self.listeners,
            self._running(),
            self.readiness,
            drain_delay=timedelta(seconds=drain_delay),
            stop_timeout=timedelta(seconds=stop_timeout),
        )

    async def until_ready(self) -> None:
        await _until(lambda: self.readiness.is_ready)


async def _nothing() -> None: ...


async def _hangs() -> None:
    await asyncio.Event().wait()


async def _fails() -> None:
    raise RuntimeError("this always fails")


async def _until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(10):
        while not condition():
            await asyncio.sleep(0.005)


@pytest.fixture
async def service() -> AsyncIterator[Service]:
    service = Service()
    yield service
    for listener in service.listeners:
        listener.socket.close()
    gc.unfreeze()


def _terminate() -> None:
    os.kill(os.getpid(), signal.SIGTERM)


async def test_during_a_stop_requests_are_finished_and_probes_answered_but_new_connections_refused(
    service: Service,
) -> None:
    main, ops = (listener.url for listener in service.listeners)
    running = asyncio.create_task(service.serve())
    await service.until_ready()
    async with httpx.AsyncClient() as client, httpx.AsyncClient() as other:
        assert (await other.get(f"{ops}/ready")).status_code == 200
        in_progress = asyncio.create_task(client.get(main))
        await _until(lambda: service.requests)
        _terminate()
        await _until_refused(main)
        assert (await other.get(f"{ops}/ready")).status_code == 503
        assert not running.done()
        assert service.cleaned_up == []
        service.may_respond.set()
        assert (await in_progress).status_code == 204
    assert await running == 0
    assert service.cleaned_up == ["cleanup 0"]


async def _until_refused(url: str) -> None:
    """Wait until connections are refused. A connection that opens while the port closes may be reset instead."""
    host, port = url.removeprefix("http://").split(":")
    with contextlib.suppress(ConnectionRefusedError, ConnectionResetError):
        async with asyncio.timeout(10):
            while True:
                _, writer = await asyncio.open_connection(host, int(port))
                writer.close()


async def test_objects_created_at_startup_are_excluded_from_garbage_collection(service: Service) -> None:
    running = asyncio.create_task(service.serve())
    await service.until_ready()
    frozen, tracked = gc.get_freeze_count(), len(gc.get_objects())
    gc.unfreeze()
    assert frozen > 10 * tracked
    _terminate()
    assert await running == 0


async def test_a_service_that_was_never_ready_stops_without_the_drain_delay(service: Service) -> None:
    service.start = _hangs
    running = asyncio.create_task(service.serve(drain_delay=60))
    async with httpx.AsyncClient() as client:
        assert (await client.get(f"{service.listeners[1].url}/ready")).status_code == 503
    _terminate()
    async with asyncio.timeout(3):
        assert await running == 0
    assert service.cleaned_up == ["cleanup 0"]


async def test_a_stop_takes_no_longer_than_its_timeout_and_runs_every_cleanup_even_if_some_hang(
    service: Service,
) -> None:
    service.cleanups = [_nothing, _hangs, _nothing, _hangs, _hangs]
    running = asyncio.create_task(service.serve(stop_timeout=1))
    await service.until_ready()
    async with httpx.AsyncClient(timeout=10) as client:
        never_answered = asyncio.create_task(client.get(service.listeners[0].url))
        await _until(lambda: service.requests)
        started_at = time.monotonic()
        _terminate()
        assert await running == 0
        assert time.monotonic() - started_at < 1.5
        assert service.cleaned_up == ["cleanup 4", "cleanup 3", "cleanup 2", "cleanup 1", "cleanup 0"]
        never_answered.cancel()


async def test_a_failing_cleanup_is_logged_and_does_not_prevent_others(
    service: Service, caplog: pytest.LogCaptureFixture
) -> None:
    service.cleanups = [_nothing, _fails, _nothing]
    running = asyncio.create_task(service.serve())
    await service.until_ready()
    _terminate()
    assert await running == 0
    assert service.cleaned_up == ["cleanup 2", "cleanup 1", "cleanup 0"]
    assert [record.message for record in caplog.records if record.levelno == logging.ERROR] == ["stop_failed"]


async def test_a_failed_start_closes_the_listeners(service: Service) -> None:
    service.start = _fails
    urls = [listener.url for listener in service.listeners]
    with pytest.raises(RuntimeError):
        await service.serve(drain_delay=60)
    assert service.cleaned_up == ["cleanup 0"]
    for url in urls:
        await _until_refused(url)


async def test_the_process_exits_with_1_if_a_background_task_ends(
    service: Service, caplog: pytest.LogCaptureFixture
) -> None:
    running = asyncio.create_task(service.serve())
    await service.until_ready()
    service.work.set()
    assert await running == 1
    assert service.cleaned_up == ["cleanup 0"]
    assert "task_ended" in caplog.text


async def test_systemd_is_notified_when_the_service_has_started(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as systemd:
        systemd.bind(f"\0notify-{os.getpid()}")
        monkeypatch.setenv("NOTIFY_SOCKET", f"@notify-{os.getpid()}")

        async def start() -> None:
            with pytest.raises(BlockingIOError):
                systemd.recv(100)

        service.start = start
        running = asyncio.create_task(service.serve())
        await service.until_ready()
        _terminate()
        await running
        assert systemd.recv(100) == b"READY=1"
