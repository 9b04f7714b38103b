"""Measure how many events per second analytics-service counts, with one process and with two.

The queue is filled before the processes start. Two processes run on the same core as one, so they cannot be faster, but
they should not be slower either. The measurements with one and with two processes alternate, so that both are affected
when Redis rewrites its append-only file and is slower for a while.
"""

import tempfile
import time
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from bench.harness import cores
from bench.harness.counts import counted_by_now, publish, seconds_until_counted, total
from bench.harness.results import IDLE_MIB, Goal
from bench.harness.run import Run
from bench.harness.services import Service, broker_of, processor_seconds, start
from tests.local_servers.waiting import wait_until

TITLE = "Counting events with one process and one Redis"
BOTTLENECK = "Redis and RabbitMQ share a core, which is fully used, mostly by the Redis Function that counts."

_EVENTS = 300_000


@dataclass(frozen=True, slots=True)
class Counted:
    """The result of one measurement. CPU times are in µs per event, summed over the analytics processes."""

    per_second: float
    analytics_cpu_us: float
    redis_cpu_us: float
    startup_mib: float


def measure(run: Run) -> None:
    alone: list[Counted] = []
    both: list[Counted] = []
    for counted in run.alternate(alone, both):
        counted.append(count(run, processes=1 if counted is alone else 2))
    run.figure("events counted", "1/s", [one.per_second for one in alone], goal=Goal(50_000, 100_000))
    run.figure("CPU time of analytics-service per event", "µs", [one.analytics_cpu_us for one in alone])
    run.figure("memory at startup", "MiB", [one.startup_mib for one in alone], goal=IDLE_MIB, scales=False)
    less = Goal(20, 10, less_is_better=True)
    run.figure("CPU time of Redis per event", "µs", [one.redis_cpu_us for one in alone], goal=less)
    no_slower = Goal(0.9, 1.0)
    for name, unit, field, goal in (
        ("events counted, two processes on the same core", "1/s", "per_second", no_slower),
        ("CPU time of analytics-service per event, two processes", "µs", "analytics_cpu_us", None),
        ("CPU time of Redis per event, two processes", "µs", "redis_cpu_us", None),
    ):
        beside = [getattr(one, field) for one in alone]
        found = [getattr(one, field) for one in both]
        run.figure(name, unit, found, baseline=beside, baseline_name="one process", goal=goal)


def count(run: Run, processes: int, settings: Mapping[str, str] | None = None) -> Counted:
    events = run.scaled(_EVENTS)
    fresh = run.settings(more=settings)
    run.redis().ask("FLUSHALL")  # earlier events would slow down rewrites of the append-only file
    run.log(f"publishing {events:,} events")
    with tempfile.TemporaryDirectory() as folder:
        publish(Path(folder), broker_of(run.rabbitmq(), fresh.vhost), events)
    with ExitStack() as stack:
        services = [stack.enter_context(Service("analytics", fresh.settings)) for _ in range(processes)]
        for service in services:
            start(service)
        run.ran("analytics-service" if processes == 1 else f"{processes} × analytics-service", cores.SERVICE)
        startup_mib = services[0].memory_bytes / 2**20
        pids = [service.pid for service in services]
        redis_pid = int(run.redis().ask("INFO", "server")["process_id"])
        before, started = counted_by_now(*services), time.monotonic()
        used, used_by_redis = sum(map(processor_seconds, pids)), processor_seconds(redis_pid)
        seconds_until_counted(*services, expected=events, within_seconds=120)
        # After a redelivery, the metrics include some events twice, so they reach the expected total too early.
        if any(service.metrics().get("events_duplicate_total") for service in services):
            wait_until(lambda: total(services[0].urls[0]) >= events, "all events are counted", 120)
        seconds, per_event = time.monotonic() - started, 1e6 / max(1, events - before)
        analytics_cpu_us = per_event * (sum(map(processor_seconds, pids)) - used)
        redis_cpu_us = per_event * (processor_seconds(redis_pid) - used_by_redis)
        found = total(services[0].urls[0])
        run.check(f"{events:,} events published, {found:,} counted", holds=found == events)
    return Counted((events - before) / seconds, analytics_cpu_us, redis_cpu_us, startup_mib)
