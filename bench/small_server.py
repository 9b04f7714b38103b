"""Measure the memory and CPU time of `urlshortener run` at 1,000 redirects a second, while the dashboard is open."""

import time
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from pathlib import Path

import httpx

from bench import all_in_one
from bench.harness import closed_loop, open_loop, traffic
from bench.harness.counts import seconds_until_counted, total
from bench.harness.response_times import response_ms, signed_in
from bench.harness.results import Goal
from bench.harness.run import Run
from bench.harness.services import Service, processor_seconds

TITLE = "A small server with an open dashboard"
INTERPRETATION = (
    "The service has 10,000 links and answers 1,000 redirects a second for eleven minutes. Each request has an id "
    "from the reverse proxy. Meanwhile, somebody opens a page every second. "
    "At the end, a person chooses a password, whose hash needs 19 MiB for a moment."
)

_RATE = 1_000
_SECONDS = 660  # request ids are kept for ten minutes
_VISITS = 200_000  # combinations of visitor and link
_PAGES = ("/ui", f"/ui/links/{traffic.code_of(1)}", "/ui/clicks", "/ui?q=page", "/ui/live", "/ui/health")
_MEMORY = Goal(160, less_is_better=True)


def measure(run: Run) -> None:
    service = all_in_one.started(run)
    url, requests, used = service.urls[0], _requests(run, service), processor_seconds(service.pid)
    with signed_in(url) as client, ThreadPoolExecutor(1) as thread:
        load = thread.submit(open_loop.run, url, requests, per_second=_RATE, seconds=run.scaled(_SECONDS), spins=False)
        pages = cycle(_PAGES)
        while not load.done():
            response_ms(client, next(pages))
            time.sleep(1)
        waits, used = load.result(), processor_seconds(service.pid) - used
        run.figure("peak memory", "MiB", [_peak_mib(service)], goal=_MEMORY, scales=False)
        _choose_password(run, service, client)
    run.figure("peak memory, with a password hash", "MiB", [_peak_mib(service)], goal=_MEMORY, scales=False)
    run.figure("CPU time", "cores", [used / waits.took_seconds], goal=Goal(1, less_is_better=True), scales=False)
    run.figure("latency of redirects: p99", "ms", [waits.p99_ms])
    seconds_until_counted(service, expected=waits.redirected, within_seconds=60)
    found = total(url)
    words = f"{waits.redirected:,} redirects, {waits.errors} errors, {found:,} counted"
    run.check(words, holds=found == waits.redirected and not waits.errors)


def _requests(run: Run, service: Service) -> Path:
    """Write requests with the header that the proxies in docs/one-server.md add."""
    path, end = service.folder / "requests", b"X-Edge-Request-Id: %b\r\n\r\n" % open_loop.NUMBER
    visits = traffic.visits(traffic.codes(traffic.CODES), run.scaled(_VISITS))
    closed_loop.write_requests(path, [traffic.request(*visit).removesuffix(b"\r\n") + end for visit in visits])
    return path


def _choose_password(run: Run, service: Service, client: httpx.Client) -> None:
    invitation = next(word for word in service.ask("invite", "ada@example.org").stdout.split() if "://" in word)
    response = client.post(invitation, data={"password": "a password for the benchmark"})
    run.check("a person has chosen a password", holds=response.is_redirect)


def _peak_mib(service: Service) -> float:
    """The highest resident memory so far, including shared libraries."""
    return int(Path(f"/proc/{service.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024
