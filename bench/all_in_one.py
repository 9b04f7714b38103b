"""Measure how many redirects per second `urlshortener run` serves and counts, with SQLite on one core.

A round ends only when all its redirects have been counted. This takes up to a second after the load, so rounds
are three times as long as in other benchmarks.
"""

from bench.harness import cores, links, traffic
from bench.harness.counts import check_counts, measure_ages, seconds_until_counted
from bench.harness.nginx import RedirectingNginx
from bench.harness.results import IDLE_MIB, Goal
from bench.harness.run import Run
from bench.harness.services import Service
from tests.end_to_end.systems import migrate
from tests.local_servers.waiting import wait_until

TITLE = "One process with SQLite, on one core"
BOTTLENECK = (
    "The same core serves requests and counts events. In `python -m bench.profile all_in_one`, nearly a third of the "
    "samples are in the SQLite transactions that update the counts. (py-spy also samples threads that wait for a lock.)"
)


def measure(run: Run) -> None:
    service = started(run)
    memory = service.memory_bytes / 2**20
    nginx = run.start(RedirectingNginx(traffic.targets(traffic.CODES)))
    rates, nginx_rates, loads, before = [], [], [], 0
    for _ in run.rounds():
        loads.append(run.load(service.urls[0], run.requests(), seconds=3 * run.effort.seconds))
        seconds = seconds_until_counted(service, expected=loads[-1].completed + before, within_seconds=120)
        rates.append(loads[-1].completed / (loads[-1].seconds + seconds))
        before = service.redirected
        nginx_rates.append(run.load(nginx.url, run.requests()).per_second)
    run.figure("redirects, all counted", "1/s", rates, goal=Goal(15_000, 30_000))
    run.figure("nginx in the same run", "1/s", nginx_rates)
    run.figure("memory, idle, with 10,000 links", "MiB", [memory], goal=IDLE_MIB, scales=False)
    check_counts(run, service, loads)
    measure_ages(run, service, service, on=(cores.LOAD,))


def started(run: Run) -> Service:
    """Start `urlshortener run` with 10,000 links, all of them in its cache."""
    service = Service("run", {"SPOOL_MAX_BYTES": "64Gi"})
    folder = service.folder / "data"
    migrate({"DATA_DIR": str(folder)})
    links.fill_sqlite(folder / "links.db", traffic.CODES)
    run.start(service, cores.SERVICE, what="urlshortener run")
    wait_until(lambda: service.metrics()["link_cache_links"] >= traffic.CODES, "the links are in memory", 60)
    return service
