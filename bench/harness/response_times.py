"""Request pages and API routes one after the other, and measure their response times."""

import contextlib
import statistics
import time
from collections.abc import Iterable, Iterator

import httpx

from bench.harness.services import Lost
from tests.end_to_end.systems import API_KEY, WITH_KEY


@contextlib.contextmanager
def signed_in(url: str) -> Iterator[httpx.Client]:
    """Return a client that has an API key and a session."""
    with httpx.Client(base_url=url, headers={**WITH_KEY, "Origin": url}, timeout=30) as client:
        client.post("/ui/sign-in", data={"key": API_KEY})
        yield client


def response_ms(client: httpx.Client, path: str) -> float:
    """Return the response time in milliseconds. Raises Lost after an error, or if a page lacks its counts."""
    started = time.perf_counter()
    response = client.get(path)
    if response.status_code != 200 or "cannot be read at the moment" in response.text:
        raise Lost(f"{response.url}: {response.status_code} {response.text[:200]}")
    return 1000 * (time.perf_counter() - started)


def p95_ms(client: httpx.Client, paths: Iterable[str]) -> float:
    """Return the 95th percentile of the response times in milliseconds."""
    return p95(response_ms(client, path) for path in paths)


def p95(times: Iterable[float]) -> float:
    return statistics.quantiles(times, n=20, method="inclusive")[-1]
