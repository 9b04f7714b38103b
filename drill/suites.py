"""The suites of the drill, and the code that runs their steps. If a drill is interrupted, the next run continues it."""

import json
import random
import secrets
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import redis

from drill import faults
from drill.checkers import Violation
from drill.cluster import Cluster
from drill.faults import Fault
from drill.negative_controls import CONTROLS, Control
from drill.run_scenario import Log, Result, rates_for, run_scenario
from drill.single_process import run_single_process

KILLS = 30  # of each role in a full drill
_KILLS_PER_STEP = 10
_MAX_STEPS_PER_CLUSTER = 20  # then a new cluster is started, because the data of all steps accumulates


@dataclass(frozen=True)
class Step:
    """Either a scenario with these faults, a negative control, or repeated kills of `urlshortener run`."""

    name: str
    faults: Sequence[Fault] = ()
    control: Control | None = None
    single_process_kills: int = 0

    @property
    def is_strict(self) -> bool:
        return any(fault.strict for fault in self.faults)

    @property
    def is_audited(self) -> bool:
        return all(fault.audited for fault in self.faults)

    @property
    def description(self) -> str:
        if self.control:
            return f"control, {self.control.name}: {self.control.fault.name}"
        if self.single_process_kills:
            return f"single process, killed {self.single_process_kills} times"
        return "; ".join(dict.fromkeys(fault.name for fault in self.faults))


def full(seed: int) -> list[Step]:
    """Every kill 30 times, every other fault twice, and each control once, in random order."""
    rng = random.Random(seed)
    rounds = [
        [Step(f"kill-{n}-{i}", [fault] * _KILLS_PER_STEP) for n, fault in enumerate(faults.KILLS)]
        for i in range(KILLS // _KILLS_PER_STEP)
    ]
    for number in range(2):
        rounds[number] += [
            *(Step(f"freeze-{number}-{n}", part) for n, part in enumerate(_parts(faults.FREEZES, 12))),
            *(Step(f"other-{number}-{n}", part) for n, part in enumerate(_parts(faults.OTHERS, 6))),
            *(Step(f"long-{number}-{n}", part) for n, part in enumerate(_parts(faults.LONG, 3))),
            Step(f"unbound-{number}", [faults.UNBOUND]),
            Step(f"strict-{number}", [faults.LOST]),
        ]
    rounds[2] += [*_controls(), Step("single-process", single_process_kills=KILLS)]
    for steps in rounds:
        rng.shuffle(steps)
    return [step for steps in rounds for step in steps]


def short(seed: int) -> list[Step]:
    """Every fault and every control once, in few steps, because each step takes time to prepare and to finish."""
    # Another fault restarts all servers, including the services.
    long = [fault for fault in faults.LONG if fault is not faults.SERVICES_RESTARTED]
    return [
        Step("kill", [*faults.KILLS, *faults.FREEZES]),
        Step("other", [*faults.OTHERS, *long]),
        Step("unbound", [faults.UNBOUND]),
        Step("strict", [faults.LOST]),
        *_controls(),
        Step("single-process", single_process_kills=5),
    ]


def _controls() -> Iterator[Step]:
    return (Step(f"control-{number}", [control.fault], control) for number, control in enumerate(CONTROLS))


def _parts(all_faults: Sequence[Fault], size: int) -> Iterator[Sequence[Fault]]:
    return (all_faults[first : first + size] for first in range(0, len(all_faults), size))


SUITES: dict[str, Callable[[int], list[Step]]] = {"full": full, "short": short}


def has_passed(result: Mapping[str, Any]) -> bool:
    """A control passes if all expected violations were found. Any other step passes if there are none."""
    if result["expected"]:
        return set(result["expected"]) <= set(result["found"])
    return not result["found"]


def describe_failure(result: Mapping[str, Any]) -> str:
    """Name a failed step, with an example of each violation, and any expected violations that are missing."""
    missing = [f"expected, but not found: {name}" for name in result["expected"] if name not in result["found"]]
    first = {each["checker"]: each["detail"] for each in reversed(result["violations"])}
    found = [f"{name} ({count}): {first.get(name, '')[:300]}" for name, count in result["found"].items()]
    return "\n  ".join([f"FAILED: {result['step']} {result['control']}".strip(), *missing, *found])


class Drill:
    """Runs the steps that have no result in the folder yet."""

    def __init__(self, folder: Path, steps: Sequence[Step], seed: int, log: Log, redirects_a_second: float) -> None:
        self._folder, self._steps, self._seed, self._log = folder, steps, seed, log
        self._rates = rates_for(redirects_a_second)
        folder.mkdir(parents=True, exist_ok=True)
        self._cluster: Cluster | None = None
        self._steps_of_cluster = 0
        self._stack = ExitStack()

    @property
    def results(self) -> list[dict[str, Any]]:
        """The results so far, in the order of the suite."""
        files = (self._file(step) for step in self._steps)
        return [json.loads(file.read_text()) for file in files if file.exists()]

    def run(self, only: str = "") -> None:
        """Run the steps whose description contains `only`."""
        with self._stack:
            for number, step in enumerate(self._steps, 1):
                if self._file(step).exists() or only not in step.description:
                    continue
                started = time.monotonic()
                title = f"step {number} of {len(self._steps)}"
                self._log(f"{title}: {step.description}")
                self._save(step, self._run(step, number))
                self._log(f"{title}: {self._summary(step)} ({time.monotonic() - started:.0f} s)")

    def _file(self, step: Step) -> Path:
        return self._folder / f"{step.name}.json"

    def _save(self, step: Step, result: Result) -> None:
        data = {
            **result.as_json(),
            "step": step.name,
            "description": step.description,
            "control": step.control.name if step.control else "",
            "expected": step.control.violations if step.control else [],
            "commit": _commit(),
        }
        incomplete = self._file(step).with_suffix(".incomplete")
        incomplete.write_text(json.dumps(data))
        incomplete.rename(self._file(step))

    def _summary(self, step: Step) -> str:
        result = json.loads(self._file(step).read_text())
        found = str(result["found"]) if result["found"] else "no violations"
        times = ", times invalid" if result["has_invalid_times"] else ""
        return f"{'passed' if has_passed(result) else 'FAILED'}, {found}{times}"

    def _run(self, step: Step, number: int) -> Result:
        seed = self._seed * 1000 + number
        name = f"{step.name}-{secrets.token_hex(3)}"
        try:
            if step.single_process_kills:
                return run_single_process(name, step.single_process_kills, seed, self._folder, self._log)
            result = self._run_on_cluster(step, name, seed)
            if result.found and not step.control:
                self._save_logs(step)
            return result
        except (AssertionError, OSError, redis.RedisError, ExceptionGroup) as error:
            self._save_logs(step)
            self._stack.close()
            self._cluster = None
            return Result(name, seed, 0, 0, 0, {}, 0, [Violation("no recovery", str(error))])

    def _save_logs(self, step: Step) -> None:
        if self._cluster is not None:
            self._cluster.keep_logs(self._folder / f"{step.name}-logs")

    def _run_on_cluster(self, step: Step, name: str, seed: int) -> Result:
        cluster = self._current_cluster()
        with ExitStack() as changes:
            if step.control:
                changes.enter_context(step.control.applied(cluster))
            else:
                strict = {"SPOOL_MODE": "strict"}
                cluster.change_services(cluster.shorteners if step.is_strict else [], settings=strict)
            if step.is_strict or not step.is_audited:
                # The events of the current epochs are not in an audit queue, so the next step needs new epochs.
                changes.callback(cluster.restart_with_next_change, cluster.shorteners)
            return run_scenario(cluster, name, step.faults, seed, self._folder, self._log, self._rates)

    def _current_cluster(self) -> Cluster:
        if self._cluster is None or self._steps_of_cluster >= _MAX_STEPS_PER_CLUSTER:
            self._stack.close()
            self._cluster = self._stack.enter_context(Cluster(self._log))
            self._cluster.start()
            self._steps_of_cluster = 0
        self._steps_of_cluster += 1
        return self._cluster


def _commit() -> str:
    """The current commit, because a drill may continue with another version."""
    command = ["git", "describe", "--always", "--dirty", "--abbrev=7", "--exclude=*"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=20, check=False, cwd=Path(__file__).parent)
    return done.stdout.strip() or "?"
