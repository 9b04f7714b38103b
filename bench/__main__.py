"""The command line of the benchmarks. See README.md."""

import argparse
import importlib
import sys
import time
import traceback
from collections.abc import Sequence
from datetime import UTC, datetime

from bench.harness import cores, machine, page
from bench.harness.results import Answer, Results
from bench.harness.run import SMOKE, THOROUGH, USUAL, Effort, Run, Shared
from tests.local_servers.postgresql import Postgresql

# In the order of docs/performance.md.
BENCHMARKS = (
    "redirects",
    "publishing",
    "spooling",
    "cached_links",
    "loop_delay",
    "latency",
    "proxied",
    "workers",
    "tracing",
    "creates",
    "bulk",
    "counting",
    "redis_memory",
    "end_to_end",
    "all_in_one",
    "small_server",
    "baselines",
)
LONG_BENCHMARKS = ("ten_million_links", "reading", "lists_and_pages")  # run only if selected by name


def main(arguments: Sequence[str] | None = None) -> int:
    wanted = _parser().parse_args(arguments)
    if not cores.enough():
        print("bench: requires core 0 for the measured process, and core 1 for the load generator", file=sys.stderr)
        return 2
    effort = SMOKE if wanted.smoke else THOROUGH if wanted.thorough else USUAL
    results = run_all(wanted.benchmarks or BENCHMARKS, effort)
    print(page.as_text(results))
    if wanted.keep:
        page.keep(results, (*BENCHMARKS, *LONG_BENCHMARKS))
    return 1 if any(answer.failure for answer in results.answers) else 0


def run_all(benchmarks: Sequence[str], effort: Effort, postgresql: Postgresql | None = None) -> Results:
    """Run benchmarks one after the other. One that fails does not stop the others."""
    started = datetime.now(UTC).isoformat(timespec="seconds")
    results = Results(machine.described(), effort.name, started)
    shared = Shared(effort, postgresql)
    try:
        for number, name in enumerate(benchmarks, 1):
            print(f"bench: {name}, {number} of {len(benchmarks)}", file=sys.stderr, flush=True)
            results.answers.append(_answer(name, effort, shared))
    finally:
        shared.close()
    return results


def _answer(name: str, effort: Effort, shared: Shared) -> Answer:
    benchmark = importlib.import_module(f"bench.{name}")
    arguments = f'"{name} --thorough"' if effort is THOROUGH else name
    answer = Answer(name, benchmark.TITLE, f"make bench ARGS={arguments}", shared.measure_nginx())
    run = Run(effort, answer, shared)
    started = time.monotonic()
    try:
        benchmark.measure(run)
    except Exception as error:
        answer.failure = f"{type(error).__name__}: {error}"
        traceback.print_exc()
    finally:
        run.close()
        answer.seconds = time.monotonic() - started
    # The speed of a shared machine varies. Use the faster measurement, so that a slow one cannot lower the goals.
    answer.nginx_scale = max(answer.nginx_scale, shared.measure_nginx())
    return answer


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m bench", description="Measure performance, compared with nginx.")
    names = (*BENCHMARKS, *LONG_BENCHMARKS)
    parser.add_argument("benchmarks", nargs="*", choices=[*names, []], metavar="BENCHMARK", help=", ".join(names))
    parser.add_argument(
        "--smoke", action="store_true", help="only check that the benchmarks run; the figures mean nothing"
    )
    parser.add_argument("--thorough", action="store_true", help="measure longer, and in more rounds")
    parser.add_argument("--keep", action="store_true", help="update results.json and docs/performance.md")
    return parser


if __name__ == "__main__":
    sys.exit(main())
