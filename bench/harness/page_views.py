"""Measure how long redirects take with and without pages being viewed or a file being downloaded, alternately."""

import itertools
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from functools import partial

import httpx

from bench.harness import open_loop
from bench.harness.response_times import response_ms, signed_in
from bench.harness.run import Run
from bench.harness.services import Service
from urlshortener.web.translation import LANGUAGES

REDIRECTS_PER_SECOND = 1_000
PAGES_PER_SECOND = 5  # as many as 25 open pages request to update their numbers

_LATENCIES = {"p50": "p50_ms", "p99": "p99_ms", "longest": "longest_ms"}

_Work = Callable[[httpx.Client, threading.Event], None]  # sends requests until the event is set


def compare_redirects(run: Run, what: str, shortener: Service, pages: Service, paths: Sequence[str]) -> None:
    """Add the figures. The pages are viewed one after the other, in each language."""
    view = partial(_view, itertools.cycle(itertools.product(LANGUAGES, paths)))
    _compare(run, f"{what}: redirects while pages are viewed", shortener, pages, view, baseline_name="without pages")


def compare_redirects_with_download(run: Run, what: str, shortener: Service, pages: Service, path: str) -> None:
    """Add the figures. The download begins again in each round, so only its first seconds are measured."""
    download = partial(_download, path)
    _compare(run, f"{what}: redirects during a download", shortener, pages, download, baseline_name="without it")


@contextmanager
def repeated_requests(pages: Service, path: str) -> Iterator[None]:
    """Request a page again and again in another thread, until the block ends."""
    with signed_in(pages.urls[0]) as client, _in_background(partial(_repeat, path), client):
        yield


@contextmanager
def _in_background(work: _Work, client: httpx.Client) -> Iterator[None]:
    ended = threading.Event()
    with ThreadPoolExecutor(1) as executor:
        working = executor.submit(work, client, ended)
        try:
            yield
        finally:
            ended.set()
        working.result()


def _compare(run: Run, what: str, shortener: Service, pages: Service, work: _Work, *, baseline_name: str) -> None:
    seconds = run.effort.seconds
    # The load generator shares its core with the client for the pages, whose work must not count as a delay.
    redirect = partial(open_loop.run, shortener.urls[0], run.requests(), spins=False, has_priority=True)
    waits: dict[bool, list[open_loop.Waits]] = {False: [], True: []}
    # This fills the cache. A higher rate would leave events to be counted during the measurement.
    redirect(per_second=2 * REDIRECTS_PER_SECOND, seconds=2 * seconds)
    with signed_in(pages.urls[0]) as client:
        for has_work in run.alternate(one=False, other=True):
            with _in_background(work, client) if has_work else nullcontext():
                waits[has_work].append(redirect(per_second=REDIRECTS_PER_SECOND, seconds=seconds))
    errors = sum(each.errors for each in (*waits[False], *waits[True]))
    run.check(f"{what}: {errors} failed", holds=not errors)
    for name, field in _LATENCIES.items():
        run.figure(
            f"{what}, {name}",
            "ms",
            [getattr(each, field) for each in waits[True]],
            baseline=[getattr(each, field) for each in waits[False]],
            baseline_name=baseline_name,
        )


def _view(views: Iterator[tuple[str, str]], client: httpx.Client, ended: threading.Event) -> None:
    for language, path in views:
        next_at = time.monotonic() + 1 / PAGES_PER_SECOND
        client.headers["Accept-Language"] = language
        response_ms(client, path)
        if ended.wait(max(0, next_at - time.monotonic())):
            return


def _repeat(path: str, client: httpx.Client, ended: threading.Event) -> None:
    while not ended.is_set():
        response_ms(client, path)


def _download(path: str, client: httpx.Client, ended: threading.Event) -> None:
    while not ended.is_set():
        with client.stream("GET", path) as response:
            for _ in response.raise_for_status().iter_raw():
                if ended.is_set():
                    return
