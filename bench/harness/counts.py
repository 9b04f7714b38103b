"""Read the counts of analytics-service, and publish events for it without following links."""

import asyncio
import time
import urllib.request
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from bench.harness import histogram_metric, open_loop, traffic
from bench.harness.closed_loop import Load
from bench.harness.results import Goal
from bench.harness.run import Run
from bench.harness.services import Lost, Service
from tests.end_to_end.systems import WITH_KEY
from urlshortener.events.amqp import AmqpPublisher, Broker, Topology
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors

_PAGE = 100
_RATE_FOR_AGES = 5_000


class _Counts(msgspec.Struct):
    access_count: int


class _Page(msgspec.Struct):
    items: list[_Counts]
    total: int


def counted_by_now(*services: Service) -> int:
    """Return the number of events counted so far, from metrics.

    If a response from Redis is lost, the service tries to count the events again, and reports them as duplicates. So
    these are included.
    """
    metrics = [service.metrics() for service in services]
    return int(sum(m.get("events_counted_total", 0) + m.get("events_duplicate_total", 0) for m in metrics))


def seconds_until_counted(*services: Service, expected: int, within_seconds: float) -> float:
    """Wait until this many events are counted. Return the seconds that this took. Raises Lost after the time limit."""
    started = time.monotonic()
    while (counted := counted_by_now(*services)) < expected:
        if time.monotonic() - started > within_seconds:
            raise Lost(f"only {counted:,} of {expected:,} events were counted within {within_seconds:.0f} s")
        time.sleep(0.05)
    return time.monotonic() - started


def total(analytics_url: str) -> int:
    """The sum of all counts, from the API."""
    found, offset = 0, 0
    while True:
        request = urllib.request.Request(
            f"{analytics_url}/api/v1/analytics?limit={_PAGE}&offset={offset}", headers=WITH_KEY
        )
        with urllib.request.urlopen(request, timeout=30) as answer:
            page = msgspec.json.decode(answer.read(), type=_Page)
        found += sum(item.access_count for item in page.items)
        offset += _PAGE
        if offset >= page.total:
            return found


def check_counts(run: Run, service: Service, loads: Sequence[Load]) -> None:
    """Check that `urlshortener run` has counted every redirect once."""
    redirected = service.redirected
    run.check_answered("urlshortener run", loads, redirected)
    seconds_until_counted(service, expected=redirected, within_seconds=60)
    found = total(service.urls[1])
    run.check(f"{redirected:,} redirects, {found:,} counted", holds=redirected == found)


def measure_ages(run: Run, service: Service, analytics: Service, *, on: Sequence[int]) -> None:
    """Measure the age of events when they are counted, at 5,000 redirects a second. The load runs on the cores `on`."""
    before, seconds = analytics.metrics(), 5 * run.effort.seconds
    open_loop.run(service.urls[0], run.requests(), per_second=_RATE_FOR_AGES, seconds=seconds, on=on, spins=False)
    seconds_until_counted(analytics, expected=service.redirected, within_seconds=60)
    ages = histogram_metric.recorded(before, analytics.metrics(), "event_age_when_counted_seconds")
    age = 1000 * histogram_metric.percentile(ages, 0.99)
    name = f"age of an event when it is counted: p99, at {_RATE_FOR_AGES:,} redirects/s"
    run.figure(name, "ms", [age], goal=Goal(1000, 250, less_is_better=True), scales=False)


def publish(folder: Path, broker: Broker, count: int) -> None:
    """Publish events as shortener-service does, each with a visitor and a request id."""
    asyncio.run(asyncio.wait_for(_publish(folder, broker, count), 300))  # RabbitMQ may block publishers


async def _publish(folder: Path, broker: Broker, count: int) -> None:
    spool = Spool(folder, max_bytes=1 << 40)
    visitors = Visitors("a-secret-of-the-bench", False)
    publishing = asyncio.create_task(AmqpPublisher(broker, Topology(), spool).run())
    try:
        for number, (code, address, browser) in enumerate(traffic.visits(traffic.codes(traffic.CODES), count)):
            at = datetime.now(UTC)
            visitor = visitors.hash(code, address, browser, at)
            written = spool.append(
                code, at, browser, visitors.mask_address(address), "https://news.example/", visitor, f"{number:032x}"
            )
            if number % 64 == 63:
                await written
        while spool.unsent:  # noqa: ASYNC110 (polling is enough here)
            await asyncio.sleep(0.02)
    finally:
        publishing.cancel()
        await asyncio.gather(publishing, return_exceptions=True)
        spool.close()
