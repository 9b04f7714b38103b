"""The load generator sends requests to a server whose responses the tests define."""

import asyncio
import contextlib
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from bench.harness.http_client import CLOSED
from drill.impact import _Window, freshness
from drill.load_generator import LoadPlan, code_of
from drill.request_log import REDIRECTS, Outcome, Request, RequestLog, Stream

SECONDS = 1.0
RATES = {Stream.ONE_SHOT: 40.0, Stream.HOT: 40.0, Stream.CREATE: 20.0, Stream.COUNT: 20.0, Stream.PROBE: 20.0}
Respond = Callable[[str, str], bytes | None]  # for a method and a path; None closes the connection


def success(method: str, path: str) -> bytes | None:
    if method == "POST":
        return b'HTTP/1.1 201 Created\r\ncontent-length: 15\r\n\r\n{"code":"Xy12"}'
    if path.startswith("/api/"):
        return b'HTTP/1.1 200 OK\r\ncontent-length: 18\r\n\r\n{"access_count":0}'
    return f"HTTP/1.1 307 T\r\nlocation: https://example.com{path}\r\ncontent-length: 0\r\n\r\n".encode()


@contextlib.asynccontextmanager
async def server(respond: Respond) -> AsyncIterator[int]:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                if "Content-Length: " in head:
                    await reader.readexactly(int(head.partition("Content-Length: ")[2].partition("\r")[0]))
                method, path, _ = head.split(" ", 2)
                response = respond(method, path)
                if response is None:
                    break
                writer.write(response)
        writer.close()

    listening = await asyncio.start_server(serve, "127.0.0.1", 0)
    try:
        yield listening.sockets[0].getsockname()[1]
    finally:
        listening.close()


async def generate_load(folder: Path, respond: Respond) -> RequestLog:
    """Send requests through two proxies, of which one refuses connections."""
    async with server(respond) as port:
        proxies = [("127.0.0.1", port, port), ("127.0.0.1", 1, 1)]
        rates = {str(stream): rate for stream, rate in RATES.items()}
        plan = LoadPlan("d", 1, proxies, str(folder / "log"), SECONDS, rates)
        plan.write(folder / "plan")
        command = [sys.executable, "-m", "drill.load_generator", str(folder / "plan")]
        process = await asyncio.create_subprocess_exec(*command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        async with asyncio.timeout(60):
            while not _is_complete(folder / "log"):
                await asyncio.sleep(0.1)
        assert process.stdin is not None
        process.stdin.close()
        assert await asyncio.wait_for(process.wait(), 60) == 0
    return RequestLog.read(folder / "log")


def _is_complete(path: Path) -> bool:
    """Whether every stream has sent its requests."""
    if not path.exists():
        return False
    log = RequestLog.read(path)
    return all(len(list(log.of(stream))) >= rate * SECONDS for stream, rate in RATES.items())


def outcomes(log: RequestLog, *streams: Stream) -> set[tuple[Outcome, str]]:
    return {(request.outcome, request.detail) for request in log.of(*streams)}


async def test_every_scheduled_request_is_sent_to_the_proxy_that_accepts_it(tmp_path: Path) -> None:
    log = await generate_load(tmp_path, success)
    assert len(list(log.of(Stream.ONE_SHOT))) == RATES[Stream.ONE_SHOT] * SECONDS
    for stream, rate in RATES.items():
        assert len(list(log.of(stream))) >= rate * SECONDS
    assert outcomes(log, *REDIRECTS) == {(Outcome.OK, "307")}
    assert outcomes(log, Stream.CREATE) == {(Outcome.OK, "Xy12")}
    assert outcomes(log, Stream.COUNT) == {(Outcome.OK, "0")}
    codes = [request.key for request in log.of(Stream.ONE_SHOT)]
    assert len(set(codes)) == len(codes)
    assert all(request.scheduled_ns <= request.sent_ns <= request.ended_ns for request in log.requests)


async def test_each_kind_of_failure_has_its_own_outcome_in_the_log(tmp_path: Path) -> None:
    numbers = iter(range(10_000))

    def fail(method: str, path: str) -> bytes | None:
        if method == "POST" or path.startswith("/api/"):
            return success(method, path)
        if path == f"/{code_of('d', Stream.ONE_SHOT, 0)}":
            return None  # the request is retried until it fails on a new connection, which counts as "broken"
        responses = (
            b"HTTP/1.1 307 T\r\nlocation: https://elsewhere.example/\r\ncontent-length: 0\r\n\r\n",
            b"HTTP/1.1 404 N\r\ncontent-length: 0\r\n\r\n",
            b"HTTP/1.1 503 S\r\nretry-after: 1\r\ncontent-length: 0\r\n\r\n",
            None,
        )
        return responses[next(numbers) % len(responses)]

    assert outcomes(await generate_load(tmp_path, fail), *REDIRECTS) == {
        (Outcome.WRONG, "wrong-target"),
        (Outcome.WRONG, "404"),
        (Outcome.UNKNOWN, "503-retry-after"),
        (Outcome.UNKNOWN, CLOSED),
        (Outcome.UNKNOWN, "broken"),
    }


async def test_a_redirect_is_retried_when_a_reused_connection_is_closed_without_a_response(tmp_path: Path) -> None:
    numbers = iter(range(10_000))

    def close_sometimes(method: str, path: str) -> bytes | None:
        return None if method == "GET" and next(numbers) % 10 == 5 else success(method, path)

    log = await generate_load(tmp_path, close_sometimes)
    for code in {request.key for request in log.of(Stream.ONE_SHOT)}:
        *before, last = [request for request in log.of(Stream.ONE_SHOT) if request.key == code]
        assert {request.detail for request in before} <= {CLOSED}
        assert last.detail != CLOSED
        assert all(request.scheduled_ns == last.scheduled_ns for request in before)
    closed = [request for request in log.of(*REDIRECTS) if request.detail == CLOSED]
    assert closed
    answers = _Window(log, 0, time.monotonic_ns()).answers(*REDIRECTS)
    assert answers["requests"] == len(list(log.of(*REDIRECTS))) - len(closed)
    assert CLOSED not in answers


async def test_a_create_with_an_unknown_outcome_is_retried_with_the_same_key(tmp_path: Path) -> None:
    numbers = iter(range(10_000))

    def close_first_five(method: str, path: str) -> bytes | None:
        return None if method == "POST" and next(numbers) < 5 else success(method, path)

    log = await generate_load(tmp_path, close_first_five)
    attempts: dict[str, list[Outcome]] = {}
    for request in log.of(Stream.CREATE):
        attempts.setdefault(request.key, []).append(request.outcome)
    assert len(attempts) >= RATES[Stream.CREATE] * SECONDS
    assert all(of_key[-1] is Outcome.OK for of_key in attempts.values())
    assert sum(len(of_key) - 1 for of_key in attempts.values()) == 5


def test_the_age_of_a_count_is_the_age_of_the_oldest_access_that_is_missing() -> None:
    accesses = [Request(n, Stream.PROBE, "b", 0, 0, int((n + 1) * 1e9), Outcome.OK, "307") for n in range(5)]
    reads = [
        Request(n, Stream.COUNT, "b", 0, int(at * 1e9), int(at * 1e9) + 1, Outcome.OK, count)
        for n, (at, count) in enumerate([(2.5, "2"), (4.5, "2"), (9, "5")])
    ]
    assert [age for _, age in freshness(RequestLog([*accesses, *reads]))] == [0.0, 1.5, 0.0]
