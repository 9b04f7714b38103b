"""Functions that create links, follow them and read their counts over HTTP."""

import asyncio
import contextlib
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

import httpx

from bench.harness.http_client import request_all
from tests.end_to_end.systems import WITH_KEY, System
from tests.local_servers.waiting import wait_until

Item = TypeVar("Item")
Result = TypeVar("Result")

_USER_AGENT = "Mozilla/5.0 (X11; Linux x86_64; rv:145.0) Gecko/20100101 Firefox/145.0"


def create_link(system: System, url: str = "https://example.com/", **fields: Any) -> str:
    """Create a link and return its code."""
    response = httpx.post(f"{system.shortener}/api/v1/urls", headers=WITH_KEY, json={"url": url, **fields}, timeout=10)
    assert response.status_code == 201, response.text
    return str(response.json()["code"])


def follow_links(system: System, codes: Sequence[str]) -> dict[str, int]:
    """Request the short link of each code, which may be repeated. Return how often each code was requested."""
    where = httpx.URL(system.shortener)
    headers = f"Host: {where.host}\r\nUser-Agent: {_USER_AGENT}\r\nAccept: */*"
    requests = [f"GET /{code} HTTP/1.1\r\n{headers}\r\n\r\n".encode() for code in codes]
    responses = request_all((where.host, where.port or 80), requests, connections=32, retries=False)
    assert {response.status for response in responses} == {307}
    return dict(Counter(codes))


def access_count(system: System, code: str) -> int:
    response = httpx.get(f"{system.analytics}/api/v1/analytics/{code}", headers=WITH_KEY, timeout=10)
    assert response.status_code == 200, response.text
    return int(response.json()["access_count"])


async def wait_for_counts(system: System, expected: dict[str, int], within_seconds: float) -> dict[str, int]:
    """Wait until each code has at least the expected count, or until the time is over. Return the last counts."""
    end = time.monotonic() + within_seconds
    counts: dict[str, int] = {}
    async with httpx.AsyncClient(headers=WITH_KEY, base_url=system.analytics, timeout=10) as client:
        while True:
            for code, count in expected.items():
                counts[code] = (await client.get(f"/api/v1/analytics/{code}")).json().get("access_count", -1)
                if counts[code] < count and time.monotonic() < end:
                    break
            else:
                return counts
            await asyncio.sleep(0.05)


def in_eight_threads(work: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
    """Call a function for each item. Results are in the order of the items."""
    with ThreadPoolExecutor(8) as threads:
        return list(threads.map(work, items))


def status_or_error(url: str) -> int | str:
    try:
        return httpx.get(url, timeout=2).status_code
    except httpx.HTTPError as error:
        return type(error).__name__


def open_idle_connections(stack: contextlib.ExitStack, url: str) -> None:
    """Open 400 connections, and wait until the server has accepted them. Until then, it may drop other new ones.

    The time limit is shorter than the 5 s after which the server would close them anyway.
    """
    host, port = url.removeprefix("http://").split(":")
    for _ in range(400):
        stack.enter_context(socket.create_connection((host, int(port)), 5))
    wait_until(lambda: status_or_error(f"{url}/health") == 200, "all connections are accepted", within_seconds=2)
