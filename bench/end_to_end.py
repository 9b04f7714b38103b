"""Measure how many redirects per second the whole system serves and counts on two cores.

Both services, all backends and the load generator share the cores. The load has a fixed rate. The result is the highest
rate at which no redirect failed, requests did not pile up, and all events were counted within 5 s after the load.
"""

from bench.harness import cores, open_loop, shortener, traffic
from bench.harness.counts import measure_ages, seconds_until_counted, total
from bench.harness.results import Goal
from bench.harness.run import Run
from bench.harness.services import Service

TITLE = "End to end on two cores"
BOTTLENECK = "All processes share two cores: both services, Redis, RabbitMQ and the load generator."

_BOTH = (cores.SERVICE, cores.LOAD)
_RATES = (4_000, 6_000, 8_000, 10_000, 12_500, 15_000, 17_500, 20_000, 25_000, 30_000)
_MAX_COUNTING_SECONDS = 5.0
_LOAD_SECONDS = 60


def measure(run: Run) -> None:
    fresh = run.settings()
    service = shortener.started(run, fresh, traffic.CODES, on=_BOTH)
    analytics = run.start(Service("analytics", fresh.settings), *_BOTH, what="analytics-service")
    run.ran("the open-loop tool, 64 connections", *_BOTH)
    measure_ages(run, service, analytics, on=_BOTH)
    rates = [rate for rate in run.selected(_RATES) if rate < 1.2 * _max_rate(run, service, analytics)] or _RATES[:1]
    seconds = max(1, _LOAD_SECONDS * run.effort.share)
    for rate in reversed(rates):  # highest first
        run.log(f"{rate:,} a second, {seconds:.0f} s")
        waits = _visit(run, service, rate, seconds)
        late = seconds_until_counted(analytics, expected=service.redirected, within_seconds=180)
        if not waits.errors and waits.took_seconds < 1.01 * seconds + 0.2 and late <= _MAX_COUNTING_SECONDS:
            break
    else:
        rate = 0
    name = f"redirects for {seconds:.0f} s, all counted within 5 s after the load"
    run.figure(name, "1/s", [rate], goal=Goal(20_000, 30_000))
    run.figure("time from the end of the load until all were counted", "s", [late])
    found, redirected = total(analytics.urls[0]), service.redirected
    run.check(f"{redirected:,} redirects, {found:,} counted", holds=redirected == found)


def _max_rate(run: Run, service: Service, analytics: Service) -> float:
    """Return the throughput at full load, including the time until all redirects are counted."""
    before = service.redirected
    load = run.load(service.urls[0], run.requests(), seconds=2 * run.effort.seconds)
    late = seconds_until_counted(analytics, expected=service.redirected, within_seconds=180)
    return (service.redirected - before) / (load.seconds + late)


def _visit(run: Run, service: Service, rate: float, seconds: float) -> open_loop.Waits:
    return open_loop.run(service.urls[0], run.requests(), per_second=rate, seconds=seconds, on=_BOTH, spins=False)
