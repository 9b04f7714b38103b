"""Show the results as text on a terminal, or write them to docs/performance.md with charts."""

import importlib
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from bench.harness.charts import Chart, draw
from bench.harness.results import Answer, Figure, Results

_ROOT = Path(__file__).parent.parent.parent
RESULTS = _ROOT / "bench" / "results.json"
PAGE = _ROOT / "docs" / "performance.md"
CHARTS = _ROOT / "docs" / "performance"

_HEAD = """# Performance

Written by `make bench ARGS=--keep` from [bench/results.json](../bench/results.json). The command in each section
repeats its measurement. Sections with different dates are from different versions and runs.

- **Setup.** The measured process has core 0 to itself. The load generator and the back ends share core 1, unless a
  section says otherwise.
- **Ratios** compare with the stated baseline, measured in the same run. The baseline nginx is Debian's version on the
  same core, with one worker, `map`, `return` and an access log.
- **Goals without a ratio** are for a machine on which nginx serves 84,000 redirects a second. Before a result is
  compared with such a goal, it is scaled by the speed of nginx in the same run, which is stated above each table.
- **Correctness** is checked after each measurement. If anything was lost or counted twice, the section has no figures.
"""


def keep(results: Results, order: Sequence[str]) -> None:
    """Merge the results into results.json, in the order of these benchmarks, and write the page."""
    if RESULTS.exists():
        results = merge(Results.from_json(RESULTS.read_bytes()), results, order)
    RESULTS.write_bytes(results.as_json())
    write()


def merge(before: Results, now: Results, order: Sequence[str]) -> Results:
    """Replace the previous results of the same benchmarks, and drop benchmarks that no longer exist.

    Previous results from other hardware are kept, with a description of that hardware.
    """
    earlier = before.answers
    if _hardware(before) != _hardware(now):
        earlier = [replace(answer, hardware=answer.hardware or _hardware(before)) for answer in earlier]
    answers = {answer.benchmark: answer for answer in (*earlier, *now.answers)}
    return Results(now.machine, now.effort, now.started, [answers[name] for name in order if name in answers])


def _hardware(results: Results) -> str:
    return "; ".join(f"{name}: {results.machine.get(name)}" for name in ("processor", "cores", "memory"))


def write() -> None:
    """Write the page and its charts from results.json."""
    results = Results.from_json(RESULTS.read_bytes())
    CHARTS.mkdir(exist_ok=True)
    for old in CHARTS.glob("*.svg"):
        old.unlink()
    for path, text in charts(results).items():
        path.write_text(text)
    PAGE.write_text(as_page(results))


def charts(results: Results) -> dict[Path, str]:
    return {
        CHARTS / _file(curve.title): draw([Chart(f"{curve.title} ({curve.up})", curve.lines)], curve.across)
        for answer in results.answers
        for curve in answer.curves
    }


def as_page(results: Results) -> str:
    machine = "\n".join(f"| {name} | {value} |" for name, value in results.machine.items())
    parts = [
        _HEAD,
        _overview(results),
        f"| machine, {results.started} | |\n|---|---|\n{machine}\n",
        *(_section(answer) for answer in results.answers),
    ]
    return "\n".join(parts)


def _overview(results: Results) -> str:
    """A table of contents with the most important figure of each section: the first that has a goal."""
    rows = ["| section | figure | median | ratio |", "|---|---|---|---|"]
    for answer in results.answers:
        anchor = re.sub(r"[^a-z0-9 -]", "", answer.title.lower()).replace(" ", "-")
        link = f"[{answer.title}](#{anchor})"
        figure = next((each for each in answer.figures if each.goal), answer.figures[0]) if answer.figures else None
        if figure is None:
            rows.append(f"| {link} | failed | | |")
        else:
            rows.append(f"| {link} | {figure.name} | {_number(figure.median)} {figure.unit} | {_ratio(figure)} |")
    return "\n".join([*rows, ""])


def _section(answer: Answer) -> str:
    scale = answer.nginx_scale
    rows = "\n".join(_row(figure, scale) for figure in answer.figures)
    lines = [
        f"## {answer.title}",
        "",
        f"`{answer.command}` · {answer.date} · {answer.seconds:.0f} s · nginx {84_000 * scale:,.0f}/s",
        "",
    ]
    if answer.hardware:
        lines += [f"Measured on another machine ({answer.hardware}).", ""]
    if answer.failure:
        return "\n".join([*lines, "The measurement failed, so there are no figures.", ""])
    lines += ["| | median | range | ratio | goal | |", "|---|---|---|---|---|---|", rows, ""]
    lines += [*_what_limits(answer), *_interpretation(answer)]
    lines += [f"![{curve.title}](performance/{_file(curve.title)})" for curve in answer.curves]
    lines += ["", "Processes: " + "; ".join(answer.processes) + ".", ""]
    return "\n".join(lines)


def _what_limits(answer: Answer) -> list[str]:
    """The BOTTLENECK of the benchmark, unless all its figures have reached their targets."""
    is_limited = any(
        figure.goal is not None and not figure.goal.is_surpassed_by(_measured_by_goal(figure, answer.nginx_scale))
        for figure in answer.figures
    )
    why = getattr(importlib.import_module(f"bench.{answer.benchmark}"), "BOTTLENECK", "")
    return [f"**Bottleneck.** {why}", ""] if is_limited and why else []


def _interpretation(answer: Answer) -> list[str]:
    """The INTERPRETATION of the benchmark, if it has one."""
    interpretation = getattr(importlib.import_module(f"bench.{answer.benchmark}"), "INTERPRETATION", "")
    return [f"**How to read this.** {interpretation}", ""] if interpretation else []


def _row(figure: Figure, scale: float) -> str:
    spread = f"{_number(min(figure.values))} to {_number(max(figure.values))}" if len(figure.values) > 1 else "once"
    median = f"{_number(figure.median)} {figure.unit}"
    return f"| {figure.name} | {median} | {spread} | {_ratio(figure)} | {_goal(figure, scale)} |"


def _ratio(figure: Figure) -> str:
    return f"{figure.ratio:.2f} × {figure.baseline_name}" if figure.ratio is not None else ""


def _goal(figure: Figure, scale: float) -> str:
    goal = figure.goal
    if goal is None:
        return "|"
    value = _measured_by_goal(figure, scale)
    sign = "≤" if goal.less_is_better else "≥"
    better = "" if goal.target is None else f", target {sign} {_number(goal.target)}"
    return f"{sign} {_number(goal.threshold)}{better} | {_verdict(figure, value)}"


def _measured_by_goal(figure: Figure, scale: float) -> float:
    if figure.ratio is not None:
        return figure.ratio
    if not figure.scales or not scale:
        return figure.median
    return figure.median * scale if figure.goal and figure.goal.less_is_better else figure.median / scale


def _verdict(figure: Figure, value: float) -> str:
    goal = figure.goal
    assert goal is not None
    if goal.target is not None and goal.is_surpassed_by(value):
        return "target met"
    if goal.is_met_by(value):
        return "met"
    return f"**missed**: {_number(value)}"


def _number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 1000 else f"{value:.3g}"


def _file(title: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", title.lower()).strip("-") + ".svg"


def as_text(results: Results) -> str:
    lines = [f"{name}: {value}" for name, value in results.machine.items()]
    for answer in results.answers:
        lines += ["", f"{answer.title}   ({answer.command}, {answer.seconds:.0f} s)"]
        lines += [f"  {line}" for line in answer.processes]
        lines += [f"  {_line(figure, answer.nginx_scale)}" for figure in answer.figures]
        lines += [f"  checked: {words}" for words in answer.checks]
        lines += [f"  FAILED: {answer.failure}"] if answer.failure else []
    return "\n".join(lines)


def _line(figure: Figure, scale: float) -> str:
    spread = f"{_number(min(figure.values))} to {_number(max(figure.values))}" if len(figure.values) > 1 else "once"
    text = f"{figure.name}: {_number(figure.median)} {figure.unit} ({spread})"
    if figure.ratio is not None:
        text += f" = {figure.ratio:.2f} × {figure.baseline_name}"
    return text if figure.goal is None else f"{text}; goal {_goal(figure, scale).replace(' | ', ': ')}"
