"""Inject faults into the cluster under load, wait until all events are delivered, and check the result."""

import contextlib
import json
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from drill import audit_queue, stored_data
from drill.checkers import Evidence, Violation, check, count_drops
from drill.cluster import Cluster
from drill.faults import Fault
from drill.impact import Injection, curves, figures
from drill.load_generator import LoadPlan
from drill.request_log import REDIRECTS, Outcome, RequestLog, Stream
from drill.sampler import CpuUsage, FastPathUsage, Sample, Sampler
from drill.servers import NODES, PROXIES, wait_for

DELIVERY_SECONDS = 120.0
MAX_DELAY_MS = 50.0  # of the load generator: if it is later, measured times are invalid
MIN_FAST_SHARE = 0.99  # of the redirects of cached links
_SECONDS_BEFORE = 3.0  # of load before the first fault, for comparison
_SECONDS_AFTER = 2.0  # of load after each fault
_ONE_SHOT_SHARE, _COLD_SHARE, _PROBE_RATE = 0.04, 0.02, 20.0

Log = Callable[[str], None]


def rates_for(redirects_a_second: float) -> dict[Stream, float]:
    """The rate of each stream for this total rate of redirects."""
    one_shots, cold = _ONE_SHOT_SHARE * redirects_a_second, _COLD_SHARE * redirects_a_second
    return {
        Stream.ONE_SHOT: one_shots,
        Stream.HOT: redirects_a_second - one_shots - cold - _PROBE_RATE,
        Stream.PROBE: _PROBE_RATE,
        Stream.COLD: cold,
        Stream.CREATE: 10.0,
        Stream.COUNT: 20.0,
    }


@dataclass
class Result:
    name: str
    seed: int
    delay_ms: float  # of the load generator, at the 99th percentile
    cpu_usage: float  # average share of all cores
    seconds: float
    requests: dict[str, int]
    delivery_seconds: float
    violations: list[Violation]
    fast_share: float | None = None  # of the redirects of cached links
    injections: list[dict[str, Any]] = field(default_factory=list)
    count_drops: list[dict[str, Any]] = field(default_factory=list)
    restarted: list[str] = field(default_factory=list)  # the servers that did not recover by themselves

    @property
    def has_invalid_times(self) -> bool:
        """Whether the load generator was so late that times are invalid. Lost accesses are detected in any case."""
        return self.delay_ms >= MAX_DELAY_MS

    @property
    def found(self) -> dict[str, int]:
        """Kind of violation → number of affected accesses, links or events."""
        found: dict[str, int] = {}
        for violation in self.violations:
            found[violation.checker] = found.get(violation.checker, 0) + violation.count
        return found

    def add(
        self, injection: Injection, log: RequestLog, samples: Sequence[Sample], before_ns: int, until_ns: int
    ) -> None:
        """Add the times, figures and curves of one fault."""
        started_ns = injection.started_ns
        self.injections.append(
            {
                "fault": injection.fault,
                "role": injection.role,
                "target": injection.target,
                "fault_seconds": (injection.fault_ended_ns - started_ns) / 1e9,
                "recovery_seconds": (injection.recovered_ns - started_ns) / 1e9,
                "lost": _count_between(self.violations, "lost", started_ns, until_ns),
                "duplicated": _count_between(self.violations, "duplicated", started_ns, until_ns),
                "figures": figures(log, samples, injection, before_ns, until_ns),
                "curves": curves(log, samples, injection, before_ns, until_ns),
            }
        )

    def as_json(self) -> dict[str, Any]:
        result = asdict(self)
        result["violations"] = result["violations"][:200]
        return {**result, "has_invalid_times": self.has_invalid_times, "found": self.found}


class Load:
    """A context manager that runs the load generator in a separate process."""

    def __init__(self, plan: LoadPlan, log: Log) -> None:
        self._plan_file = Path(plan.request_log).with_suffix(".plan")
        plan.write(self._plan_file)
        self._log = log
        self.phase = "no fault"  # for the progress line

    def __enter__(self) -> Self:
        command = [sys.executable, "-m", "drill.load_generator", str(self._plan_file)]
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            cwd=Path(__file__).parent.parent,
            start_new_session=True,
        )
        self._usage = CpuUsage()
        threading.Thread(target=self._report_progress, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        assert self._process.stdin is not None
        self.cpu_usage = self._usage.share
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.close()
        self._process.wait(60)
        self._plan_file.unlink()
        assert self._process.returncode == 0, "the load generator failed"

    def _report_progress(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            last = json.loads(line)
            self._log(f"{self.phase}: {last.get('ok', 0)}/s, {last.get('failed', 0)} failed, p99 {last['p99_ms']} ms")


def run_scenario(  # noqa: PLR0917
    cluster: Cluster,
    name: str,
    faults: Sequence[Fault],
    seed: int,
    folder: Path,
    log: Log,
    rates: Mapping[Stream, float],
) -> Result:
    """Inject the faults one after the other. Before each, the cluster has recovered from the previous one."""
    rng = random.Random(seed)
    plan = _plan(name, seed, faults, folder, rates)
    is_audited = all(fault.audited for fault in faults)
    counted_before = _prepare(cluster, plan, is_audited=is_audited)
    plan = replace(plan, started_ns=time.monotonic_ns() + int(1.5e9))  # time for the load generator to start
    injections: list[Injection] = []
    fast_path = FastPathUsage(cluster)
    with Sampler(cluster) as sampler, Load(plan, log) as load:
        time.sleep(_SECONDS_BEFORE + (plan.started_ns - time.monotonic_ns()) / 1e9)
        for fault in faults:
            load.phase = fault.name
            injections.append(_inject(cluster, fault, rng))
            time.sleep(_SECONDS_AFTER)
    ended_ns = time.monotonic_ns()
    requests = RequestLog.read(Path(plan.request_log))
    log(f"{name}: waiting for delivery")
    delivery_seconds, undelivered = _wait_for_delivery(cluster, plan)
    evidence = _evidence(cluster, plan, requests, undelivered, counted_before, is_audited=is_audited)
    evidence = replace(evidence, broker_outages=_broker_outages(injections))
    fast_share = fast_path.share
    violations = [with_fault(each, injections) for each in (*check(evidence), *_slow_redirects(fast_share))]
    if not violations:
        Path(plan.request_log).unlink()
    result = Result(
        name=name,
        seed=seed,
        delay_ms=round(requests.delay_ms, 1),
        cpu_usage=load.cpu_usage,
        seconds=(ended_ns - plan.started_ns) / 1e9,
        requests=totals(requests),
        delivery_seconds=delivery_seconds,
        violations=violations,
        fast_share=fast_share,
        count_drops=[asdict(drop) for drop in count_drops(requests)],
        restarted=list(cluster.restarted),
    )
    first_ns = plan.started_ns + int(1e9)
    for injection, following in zip(injections, [*injections[1:], None], strict=True):
        until_ns = following.started_ns if following else ended_ns
        before_ns = max(first_ns, injection.started_ns - int(_SECONDS_AFTER * 1e9))
        result.add(injection, requests, sampler.samples, before_ns, until_ns)
    return result


def _plan(name: str, seed: int, faults: Sequence[Fault], folder: Path, rates: Mapping[Stream, float]) -> LoadPlan:
    return LoadPlan(
        name=name,
        seed=seed,
        proxies=[(address, 8080, 8081) for address in PROXIES],
        request_log=str(folder / f"{name}.log"),
        seconds=_SECONDS_BEFORE + sum(fault.seconds for fault in faults),
        rates={str(stream): rate for stream, rate in rates.items()},
    )


def _prepare(cluster: Cluster, plan: LoadPlan, *, is_audited: bool) -> int:
    """Insert the links, and create the audit queue. Return how many codes already have counts."""
    cluster.wait_until_healthy()
    cluster.restarted.clear()
    stored_data.insert_links(cluster, plan)
    stored_data.fill_caches(cluster, plan)
    if is_audited:
        audit_queue.create(NODES)
    return stored_data.number_of_counted_codes(cluster)


def _inject(cluster: Cluster, fault: Fault, rng: random.Random) -> Injection:
    started_ns, started_at = time.monotonic_ns(), time.time()
    try:
        target = fault.inject(cluster, rng)
        fault_ended_ns = time.monotonic_ns()
        cluster.wait_until_healthy()
    except AssertionError as error:
        raise AssertionError(f"{error} (fault: {fault.name})") from error
    promoted_seconds = cluster.promoted_at() - started_at
    return Injection(
        fault.name,
        fault.role,
        target,
        started_ns,
        fault_ended_ns,
        time.monotonic_ns(),
        promoted_seconds if promoted_seconds > 0 else None,
    )


def _broker_outages(injections: Sequence[Injection]) -> list[tuple[int, int]]:
    return [(each.started_ns, each.recovered_ns) for each in injections if each.role == "all RabbitMQ"]


def with_fault(violation: Violation, injections: Sequence[Injection]) -> Violation:
    """Add the name of the fault that is closest in time, if the violation concerns a single request."""
    if not violation.at_ns:
        return violation
    at_ns = violation.at_ns
    closest = min(injections, key=lambda each: max(each.started_ns - at_ns, at_ns - each.recovered_ns))
    return replace(violation, detail=f"{violation.detail} (fault: {closest.fault})")


def _wait_for_delivery(cluster: Cluster, plan: LoadPlan) -> tuple[float, dict[str, float]]:
    """Wait until all events are delivered and counts are stable. Return how long this took, and undelivered events."""
    started = time.monotonic()
    undelivered: dict[str, float] = {}
    codes = plan.codes(Stream.PROBE, Stream.HOT)[:20]
    counts: list[dict[str, int]] = []

    def is_delivered() -> bool:
        undelivered.update(stored_data.undelivered_events(cluster))
        counts.append(stored_data.access_counts(NODES[0], 8081, codes))
        return not any(undelivered.values()) and len(counts) > 2 and counts[-1] == counts[-3]

    with contextlib.suppress(AssertionError):
        wait_for(is_delivered, "delivery of all events", DELIVERY_SECONDS, every_seconds=0.5)
    return time.monotonic() - started, undelivered


def _evidence(
    cluster: Cluster,
    plan: LoadPlan,
    requests: RequestLog,
    undelivered: Mapping[str, float],
    counted_before: int,
    *,
    is_audited: bool,
) -> Evidence:
    stored_data.wait_for_standbys(cluster)
    # Not through a proxy, which refuses requests for a few seconds after all replicas were down.
    counts = stored_data.access_counts(NODES[0], 8081, plan.codes(*REDIRECTS))
    breakdowns = stored_data.stored_breakdowns(cluster.redis_master(), requests.followed_codes)
    breakdowns |= stored_data.read_breakdowns(NODES[0], 8081, plan.codes(Stream.PROBE, Stream.HOT))
    links, keys = stored_data.links_of(cluster, plan)
    published = _published(cluster) if is_audited else {}
    expected_codes = sum(1 for count in counts.values() if count)
    return Evidence(
        plan=plan,
        log=requests,
        counts=counts,
        breakdowns=breakdowns,
        unexpected_codes=stored_data.number_of_counted_codes(cluster) - counted_before - expected_codes,
        links=links,
        keys=keys,
        undelivered=undelivered,
        dead_letters=cluster.messages_in("access_logs.dead"),
        digests=stored_data.redis_digests(cluster),
        published=published,
        counted=stored_data.counted_events(cluster.redis_master(), sorted(published)),
    )


def _published(cluster: Cluster) -> dict[str, set[int]]:
    """Return all events of the epochs in the audit queue. This includes events from earlier scenarios."""
    published = audit_queue.read_and_delete(NODES)
    for epoch, numbers in published.items():
        cluster.published.setdefault(epoch, set()).update(numbers)
    return {epoch: cluster.published[epoch] for epoch in published}


def _slow_redirects(fast_share: float | None) -> list[Violation]:
    if fast_share is None or fast_share >= MIN_FAST_SHARE:
        return []
    return [Violation("slow redirects", f"only {fast_share:.2%} of the redirects of cached links used the fast path")]


def totals(requests: RequestLog) -> dict[str, int]:
    """The number of requests of each stream, and of each kind of failure."""
    totals: dict[str, int] = {}
    for request in requests.requests:
        totals[request.stream] = totals.get(request.stream, 0) + 1
        if request.outcome is not Outcome.OK:
            failure = f"{request.stream} {request.detail}"
            totals[failure] = totals.get(failure, 0) + 1
    return totals


def _count_between(violations: Sequence[Violation], checker: str, from_ns: int, until_ns: int) -> int:
    """Count the accesses that were lost (or duplicated) in this period, in total or in a breakdown.

    The time is known only for links that are followed once.
    """
    checkers = (checker, f"{checker} value")
    return sum(v.count for v in violations if v.checker in checkers and from_ns <= v.at_ns < until_ns)
