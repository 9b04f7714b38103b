"""Measure how long redirects take with and without pages being viewed, alternately."""

import itertools
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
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


def compare_redirects(run: Run, what: str, shortener: Service, pages: Service, paths: Sequence[str]) -> None:
    """Add the figures. The pages are viewed one after the other, in each language."""
    seconds = run.effort.seconds
    # The load generator shares its core with the client for the pages, whose work must not count as a delay.
    redirect = partial(open_loop.run, shortener.urls[0], run.requests(), spins=False, has_priority=True)
    views = itertools.cycle(itertools.product(LANGUAGES, paths))
    waits: dict[bool, list[open_loop.Waits]] = {False: [], True: []}
    # This fills the cache. A higher rate would leave events to be counted during the measurement.
    redirect(per_second=2 * REDIRECTS_PER_SECOND, seconds=2 * seconds)
    with signed_in(pages.urls[0]) as client, ThreadPoolExecutor(1) as beside:
        for has_pages in run.alternate(one=False, other=True):
            ended = threading.Event()
            viewing = beside.submit(_view, client, views if has_pages else iter(()), ended)
            try:
                waits[has_pages].append(redirect(per_second=REDIRECTS_PER_SECOND, seconds=seconds))
            finally:
                ended.set()
            viewing.result()
    errors = sum(each.errors for each in (*waits[False], *waits[True]))
    run.check(f"{what}: {errors} redirects failed", holds=not errors)
    for name, field in _LATENCIES.items():
        run.figure(
            f"{what}: redirects while pages are viewed, {name}",
            "ms",
            [getattr(each, field) for each in waits[True]],
            baseline=[getattr(each, field) for each in waits[False]],
            baseline_name="without pages",
        )


def _view(client: httpx.Client, views: Iterator[tuple[str, str]], ended: threading.Event) -> None:
    for language, path in views:
        next_at = time.monotonic() + 1 / PAGES_PER_SECOND
        client.headers["Accept-Language"] = language
        response_ms(client, path)
        if ended.wait(max(0, next_at - time.monotonic())):
            return
