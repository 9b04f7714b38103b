"""Compare the speed of this version with that of an earlier commit. The versions are measured in turn.

Both use the libraries in .venv. Each creates its own database schema.
"""

import argparse
import contextlib
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from bench import bulk, counting, publishing
from bench.harness import shortener, traffic
from bench.harness.results import Answer
from bench.harness.run import USUAL, Run, Shared
from bench.harness.services import Service

_ROOT = Path(__file__).parent.parent
_PROCESS_PAIRS = 6
_TURNS = 8  # of each process

Version = Mapping[str, str]  # environment variables that select the code of a version


def _shortener(run: Run, version: Version, *, broker: bool) -> Service:
    service = shortener.started(run, run.settings(broker=broker, counts=False, more=version), traffic.CODES)
    run.warm_up(service.urls[0], run.requests())
    return service


def _redirects_in_one_second(run: Run, service: Service, *, broker: bool) -> float:
    """Return the rate of redirects. With a broker, it includes the time until their events are confirmed."""
    load = run.load(service.urls[0], run.requests(), seconds=1)
    run.check(f"{load.errors} errors", holds=not load.errors)
    return load.completed / (load.seconds + (publishing.seconds_until_confirmed(service) if broker else 0))


def _bulk(run: Run, version: Version) -> float:
    service = run.start(Service("shortener", run.settings(broker=False, counts=False, more=version).settings))
    load = bulk.create_links(run, service, 0)
    run.check(f"{load.errors} errors", holds=not load.errors)
    return bulk.LINKS_PER_REQUEST * load.per_second


_RATES: dict[str, Callable[[Run, Version], float]] = {
    "counting": lambda run, version: counting.count(run, 1, version).per_second,
    "bulk": _bulk,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.compare", description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("rates", nargs="+", choices=["redirects", "publishing", *_RATES])
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Shared(USUAL)) as shared:
        archive = subprocess.check_output(["git", "archive", arguments.commit, "src"], cwd=_ROOT, timeout=60)
        subprocess.run(["tar", "-xC", folder], input=archive, check=True, timeout=60)
        for name in arguments.rates:
            _compare(Run(USUAL, Answer(name, "", ""), shared), name, arguments.commit, Path(folder))


def _compare(run: Run, name: str, commit: str, earlier: Path) -> None:
    """Start new processes for each measurement, because even identical processes differ in speed."""
    if name not in _RATES:
        _compare_redirects(run, commit, earlier, broker=name == "publishing")
        return
    rates: dict[Path, list[float]] = {_ROOT: [], earlier: []}
    for root in run.alternate(_ROOT, earlier):
        with contextlib.closing(run):
            rates[root].append(_RATES[name](run, {"PYTHONPATH": str(root / "src")}))
        run.log(f"{commit if root == earlier else 'this version'}: {rates[root][-1]:,.0f}/s", is_permanent=True)
    run.figure("median", "1/s", rates[_ROOT], baseline=rates[earlier], baseline_name=commit)


def _compare_redirects(run: Run, commit: str, earlier: Path, *, broker: bool) -> None:
    """Switch between two running processes every second, because the speed of a shared machine changes quickly."""
    ratios = []
    for _ in range(_PROCESS_PAIRS):
        with contextlib.closing(run):
            new, old = (_shortener(run, {"PYTHONPATH": str(root / "src")}, broker=broker) for root in (_ROOT, earlier))
            for turn in range(_TURNS):
                order = (new, old) if turn % 2 else (old, new)
                rates = {service: _redirects_in_one_second(run, service, broker=broker) for service in order}
                ratios.append(rates[new] / rates[old])
    low, median, high = statistics.quantiles(ratios)
    run.log(f"median: {median:.3f} × {commit}; quartiles: {low:.2f} and {high:.2f}", is_permanent=True)


if __name__ == "__main__":
    main()
