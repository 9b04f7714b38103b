"""The lifecycle of a process: startup, signals, draining and exit.

uvicorn serves the listeners, but its own handling of signals is disabled. Otherwise, uvicorn would raise SIGTERM again
after a clean shutdown, and several uvicorn servers in one process would replace each other's signal handlers.

    start             open the listeners, /ready returns 503; start the service; /ready returns 200
    SIGTERM, SIGINT   /ready returns 503; wait DRAIN_DELAY, so that proxies stop sending requests; close the main
                      ports and finish requests in progress; stop the service, which sends pending events; exit 0
    a second signal   skip the rest of DRAIN_DELAY

After a complete start, a shutdown takes at most DRAIN_DELAY plus STOP_TIMEOUT. After half of STOP_TIMEOUT, requests in
progress are cancelled. After three quarters, everything that is still running is cancelled.
"""

import asyncio
import contextlib
import signal
from collections.abc import Coroutine, Sequence
from contextlib import AbstractAsyncContextManager
from datetime import timedelta
from typing import Any

from urlshortener.garbage_collection import freeze_startup_objects
from urlshortener.server.listener import Listener, accepting
from urlshortener.server.readiness import Readiness
from urlshortener.server.systemd import notify_ready
from urlshortener.telemetry import LOG

_MAX_CANCELS = 8  # a task may have to be cancelled several times, because each time only one step is interrupted


class _Signals:
    """Receives SIGTERM and SIGINT. The first signal sets `first`, and the next one sets `second`."""

    def __init__(self) -> None:
        self.first = asyncio.Event()
        self.second = asyncio.Event()

    def receive(self) -> None:
        (self.second if self.first.is_set() else self.first).set()


async def serve(
    listeners: Sequence[Listener],
    service: AbstractAsyncContextManager[Sequence[asyncio.Task[Any]]],
    readiness: Readiness,
    *,
    drain_delay: timedelta,
    stop_timeout: timedelta,
) -> int:
    """Run until a signal arrives. Return the exit code of the process.

    `service` is a context manager. Entering it starts the service and returns its background tasks. If one of these
    tasks ends, the process exits with 1. Leaving the context manager finishes the work of the service.
    """
    signals = _Signals()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, signals.receive)
    ops_ports = [listener for listener in listeners if listener.stays_open]
    main_ports = [listener for listener in listeners if not listener.stays_open]
    started = contextlib.AsyncExitStack()
    exit_code = 0
    async with accepting(ops_ports):
        main = accepting(main_ports)
        server_tasks = await main.__aenter__()
        try:
            service_tasks = await _unless_stopped(started.enter_async_context(service), signals, stop_timeout)
            if service_tasks is not None:
                freeze_startup_objects()
                readiness.set_ready()
                notify_ready()
                LOG.info("ready", extra={"urls": [listener.url for listener in listeners]})
                exit_code = await _until_stopped(signals, [*server_tasks, *service_tasks])
                await _drain(readiness, signals, drain_delay)
        finally:
            ends_at = loop.time() + stop_timeout.total_seconds()
            closing = asyncio.create_task(main.__aexit__(None, None, None))
            await _finish(closing, ends_at - stop_timeout.total_seconds() / 2, ends_at)
            stopping = asyncio.create_task(started.aclose())
            await _finish(stopping, ends_at - stop_timeout.total_seconds() / 4, ends_at)
    LOG.info("stopped", extra={"exit_code": exit_code})
    return exit_code


async def _drain(readiness: Readiness, signals: _Signals, delay: timedelta) -> None:
    """Report "not ready", but continue to serve requests until the delay is over or a second signal arrives."""
    readiness.set_draining()
    LOG.info("draining", extra={"delay_seconds": delay.total_seconds()})
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(signals.second.wait(), delay.total_seconds())


async def _finish(task: asyncio.Task[Any], cancel_at: float, ends_at: float) -> None:
    """Wait for the task until `cancel_at`. Then cancel it repeatedly until it ends. Give up at `ends_at`.

    Each cancellation interrupts one step that hangs. Then the task continues with its next step.
    """
    loop = asyncio.get_running_loop()
    interval = (ends_at - cancel_at) / _MAX_CANCELS
    await asyncio.wait({task}, timeout=max(0.0, cancel_at - loop.time()))
    if not task.done():
        LOG.warning("stop_cut_short")
    while not task.done() and loop.time() < ends_at:
        task.cancel()
        await asyncio.wait({task}, timeout=interval)
    if task.done() and not task.cancelled() and (error := task.exception()):
        LOG.error("stop_failed", exc_info=error)


async def _unless_stopped(start: Coroutine[Any, Any, Any], signals: _Signals, stop_timeout: timedelta) -> Any:
    """Return the result of `start`, or None if a signal arrives first."""
    task = asyncio.create_task(start)
    stop = asyncio.create_task(signals.first.wait())
    try:
        await asyncio.wait({task, stop}, return_when=asyncio.FIRST_COMPLETED)
        if task.done():
            return task.result()
        task.cancel()
        now, seconds = asyncio.get_running_loop().time(), stop_timeout.total_seconds()
        await _finish(task, now + seconds / 4, now + seconds / 2)
        return None
    finally:
        stop.cancel()


async def _until_stopped(signals: _Signals, tasks: Sequence[asyncio.Task[Any]]) -> int:
    """Wait until a signal arrives, and return 0. If a task ends before that, log it and return 1."""
    stop = asyncio.create_task(signals.first.wait())
    try:
        ended, _ = await asyncio.wait({stop, *tasks}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        stop.cancel()
    if stop in ended:
        return 0
    for task in ended:
        LOG.error("task_ended", exc_info=task.exception(), extra={"task": task.get_name()})
    return 1
