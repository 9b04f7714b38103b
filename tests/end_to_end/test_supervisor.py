"""`--workers N`: workers are replaced when they end, while the port stays open."""

import asyncio
import collections
import contextlib
import errno
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.end_to_end.client import create_link, open_idle_connections, wait_for_counts
from tests.end_to_end.systems import Process, System, migrate, settings_of
from tests.local_servers.postgresql import Postgresql
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis
from tests.local_servers.waiting import wait_until
from urlshortener.server import supervisor


async def test_a_failed_start_of_a_worker_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = []

    async def fail(*_: Any, **__: Any) -> None:
        attempts.append(True)
        raise BlockingIOError(errno.EAGAIN, "Resource temporarily unavailable")

    monkeypatch.setattr(asyncio, "create_subprocess_exec", fail)
    with socket.create_server(("127.0.0.1", 0)) as main_socket:
        supervising = asyncio.create_task(supervisor.Supervisor("shortener", 1, main_socket, {})._supervise(0))
        async with asyncio.timeout(5):
            while len(attempts) < 3:
                await asyncio.sleep(0.001)
        assert not supervising.done()
        supervising.cancel()


class Workers(Process):
    """`urlshortener shortener --workers 2`."""

    def _command(self) -> list[str]:
        return [*super()._command(), "--workers", "2"]

    @property
    def supervisor(self) -> int:
        assert self._keeper is not None
        return _children(self._keeper.pid)[0]

    @property
    def workers(self) -> list[int]:
        return _children(self.supervisor)

    def metric(self, name: str) -> float:
        """The value of a metric, summed over all labels."""
        text = httpx.get(f"{self.ops_urls[0]}/metrics", timeout=5).text
        found = [line.rpartition(" ") for line in text.splitlines() if line.startswith((f"{name} ", f"{name}{{"))]
        return sum(float(value) for _, _, value in found)


def _children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@pytest.fixture(scope="module")
def system(postgresql: Postgresql, rabbitmq: Rabbitmq, redis_server: Redis) -> Iterator[System]:
    settings = settings_of(
        *(postgresql, postgresql.fresh_database(), rabbitmq, rabbitmq.fresh_vhost()),
        *(redis_server, redis_server.fresh_database()),
    )
    migrate(settings)
    shortener, analytics = Workers("shortener", settings), Process("analytics", settings)
    system = System(shortener, analytics, [shortener, analytics])
    try:
        system.start()
        yield system
    finally:
        system.close()


class FewDescriptors(Workers):
    """`Workers` whose processes may each open at most 128 files and connections."""

    def _command(self) -> list[str]:
        return ["sh", "-c", 'ulimit -n 128; exec "$@"', "sh", *super()._command()]


def test_idle_connections_cannot_exhaust_the_file_descriptors(system: System) -> None:
    with FewDescriptors("shortener", system.shortener_process._settings) as process, contextlib.ExitStack() as stack:
        process.start()
        open_idle_connections(stack, process.urls[0])
        for url in (process.ops_urls[0], process.urls[0]) * 4:
            assert httpx.get(f"{url}/health", timeout=5).status_code == 200
        assert httpx.get(f"{process.ops_urls[0]}/ready", timeout=5).status_code == 200


class _Traffic:
    """Follows links one after the other, each on a new connection."""

    def __init__(self, url: str, codes: list[str]) -> None:
        self.url = url
        self.codes = codes
        self.redirected: collections.Counter[str] = collections.Counter()
        self.cut = 0  # connections whose worker was killed
        self.refused: list[str] = []
        self.stopped = False

    async def run(self) -> None:
        host, port = self.url.removeprefix("http://").split(":")
        while not self.stopped:
            code = self.codes[sum(self.redirected.values()) % len(self.codes)]
            try:
                reader, writer = await asyncio.open_connection(host, int(port))
            except OSError as error:
                self.refused.append(repr(error))
                continue
            try:
                writer.write(f"GET /{code} HTTP/1.1\r\nHost: s.example\r\nConnection: close\r\n\r\n".encode())
                head = await asyncio.wait_for(reader.read(), 20)
                if head.startswith(b"HTTP/1.1 307 "):
                    self.redirected[code] += 1
                elif head:
                    self.refused.append(head[:40].decode())
                else:
                    self.cut += 1
            except OSError:
                self.cut += 1
            finally:
                writer.close()
            await asyncio.sleep(0.002)


async def test_killed_workers_are_replaced_without_refused_connections_or_lost_events(system: System) -> None:
    shortener = system.shortener_process
    assert isinstance(shortener, Workers)
    codes = [create_link(system, f"https://example.com/{number}") for number in range(4)]
    traffic = _Traffic(system.shortener, codes)
    tasks = [asyncio.create_task(traffic.run()) for _ in range(4)]
    await asyncio.sleep(0.5)
    reported = 0.0
    for victim in await asyncio.to_thread(lambda: shortener.workers):
        os.kill(victim, signal.SIGKILL)
        redirected = sum(traffic.redirected.values())
        await asyncio.to_thread(_wait_until_replaced, shortener, victim)
        assert sum(traffic.redirected.values()) > redirected, "the other worker must continue"
        before, reported = reported, await asyncio.to_thread(shortener.metric, "redirects_total")
        assert reported >= before, "a counter decreased"
    await asyncio.sleep(0.5)
    traffic.stopped = True
    await asyncio.wait(tasks)
    assert not traffic.refused
    assert traffic.cut <= 2 * len(tasks), "only connections to killed workers may be cut"
    answered, total = dict(traffic.redirected), sum(traffic.redirected.values())
    counts = await wait_for_counts(system, answered, 30)
    assert all(counts[code] >= answered[code] for code in codes), "a redirect was answered, but not counted"
    assert total <= sum(counts.values()) <= total + traffic.cut, "a redirect was counted twice"
    assert shortener.metric("workers_replaced_total") == 2
    seen = shortener.metric("redirects_total")
    assert reported <= seen <= total + traffic.cut, (
        "only the redirects in the last second of a killed worker may be missing"
    )
    assert seen > 0


def _wait_until_replaced(shortener: Workers, killed: int) -> None:
    wait_until(
        lambda: len(pids := shortener.workers) == 2 and killed not in pids and shortener.metric("workers") == 2,
        "the worker is replaced",
        30,
    )


def test_the_supervisor_reports_the_state_of_all_workers(system: System) -> None:
    def readiness() -> dict[str, Any]:
        response: dict[str, Any] = httpx.get(f"{system.shortener_process.ops_urls[0]}/ready").json()
        return response

    # A new worker is ready before it is connected to the broker. It reports the connection within a second.
    wait_until(
        lambda: readiness()["dependencies"] == {"broker": "ok", "links": "ok"}, "all dependencies are available", 15
    )
    assert readiness()["status"] == "ready"


def test_a_signal_stops_all_workers(system: System) -> None:
    shortener = system.shortener_process
    assert isinstance(shortener, Workers)
    pids = [shortener.supervisor, *shortener.workers]
    os.kill(pids[0], signal.SIGTERM)
    wait_until(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids), "all processes have ended", 20)
    exit_codes = [
        json.loads(line)["exit_code"] for line in shortener.log.read_text().splitlines() if '"stopped"' in line
    ]
    assert exit_codes == [0, 0, 0]


def test_workers_stop_when_their_supervisor_is_killed(system: System) -> None:
    environment = dict(system.shortener_process._whole_environment())
    command = [sys.executable, "-m", "urlshortener", "shortener", "--workers", "2"]
    with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as supervisor:
        try:
            wait_until(lambda: len(_children(supervisor.pid)) == 2, "two workers are started", 30)
            workers = _children(supervisor.pid)
            wait_until(lambda: _is_ready(system.shortener_process.ops_urls[0]), "they are ready", 30)
        finally:
            supervisor.kill()
        supervisor.wait()
        wait_until(lambda: not any(_is_running(pid) for pid in workers), "the workers have ended", 20)


def _is_ready(url: str) -> bool:
    try:
        return httpx.get(f"{url}/ready", timeout=2).status_code == 200
    except httpx.HTTPError:
        return False


def _is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False
