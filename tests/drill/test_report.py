"""The report of a drill, its figures, and the goals that it lists as missed."""

import json
import xml.etree.ElementTree as ElementTree
from pathlib import Path
from typing import Any

import pytest

from drill.checkers import Violation
from drill.goals import missed
from drill.impact import Injection, figures
from drill.report import chart_of, write_report
from drill.request_log import Outcome, Request, RequestLog, Stream
from drill.run_scenario import Result, with_fault
from drill.sampler import Sample
from drill.suites import describe_failure, has_passed, short

SECOND = 1_000_000_000


def redirect(at: float, outcome: Outcome = Outcome.OK, seconds: float = 0.002) -> Request:
    ns = int(at * SECOND)
    detail = "307" if outcome is Outcome.OK else "broken"
    return Request(0, Stream.HOT, "hot", ns, ns, ns + int(seconds * SECOND), outcome, detail)


def result(*violations: Violation) -> Result:
    """Return the result of a scenario: a server is killed after one second, and redirects fail for half a second."""
    scenario = Result("kills", 1, 3.0, 0.5, 4.0, {"hot": 40}, 1.0, list(violations))
    requests = [
        redirect(number / 10, Outcome.UNKNOWN if 10 <= number < 15 else Outcome.OK, 0.02 if number > 15 else 0.002)
        for number in range(40)
    ]
    reads = [Request(0, Stream.COUNT, "hot", 0, int(0.5 * SECOND), int(0.6 * SECOND), Outcome.OK, "4")]
    injected = Injection("Redis master, killed", "Redis master", "redis on 127.0.1.1", SECOND, SECOND + 1, 2 * SECOND)
    scenario.add(injected, RequestLog([*requests, *reads]), [Sample(SECOND + 5, 7, 100.0, 0.75)], 0, 4 * SECOND)
    return scenario


def save_result(folder: Path, **fields: Any) -> None:
    """Write a result file as the drill does."""
    data = {
        **result(Violation("lost", "hot: 9 < 10", 3)).as_json(),
        "description": "Redis master, killed",
        "commit": "abc1234",
        **fields,
    }
    (folder / f"{data['step']}.json").write_text(json.dumps(data))


def test_the_figures_of_a_fault_include_only_requests_after_its_start() -> None:
    (injected,) = result().injections
    figures = injected["figures"]
    assert figures["redirects"] == {"requests": 30, "broken": 5}
    assert figures["redirect_gap_seconds"] == pytest.approx(0.1)
    assert figures["redirect_ms"]["p99"] == pytest.approx(20)
    assert figures["redirect_ms_before"]["p99"] == pytest.approx(2)
    assert figures["queue_peak"] == 7
    assert figures["max_cpu_usage"] == 0.75
    assert sum(injected["curves"]["failed"]) == 5


def test_a_period_without_creates_belongs_to_the_fault_during_which_it_ends() -> None:
    created = [Request(0, Stream.CREATE, str(n), n, n, n * SECOND, Outcome.OK, "code") for n in (1, 2, 3, 9, 10)]
    injections = [Injection("a", "a", "a", 2 * SECOND, 0, 0), Injection("b", "b", "b", 4 * SECOND, 0, 0)]
    first, second = (
        figures(RequestLog(created), [], each, each.started_ns - 1, until * SECOND)["create_gap_seconds"]
        for each, until in zip(injections, (4, 12), strict=True)
    )
    assert (first, second) == (1, 6)


def test_the_chart_of_a_fault_is_valid_svg() -> None:
    drawing = ElementTree.fromstring(chart_of(result().injections[0]))
    assert drawing.tag == "{http://www.w3.org/2000/svg}svg"
    assert len(drawing.findall(".//{http://www.w3.org/2000/svg}path")) > 5


def test_a_scenario_passes_without_violations_and_a_control_only_with_the_expected_ones() -> None:
    assert has_passed({"found": {}, "expected": []})
    assert not has_passed({"found": {"lost": 1}, "expected": []})
    assert has_passed({"found": {"lost": 1, "not delivered": 2}, "expected": ["lost"]})
    assert not has_passed({"found": {"duplicated": 1}, "expected": ["lost"]})


def test_the_report_contains_every_step_and_no_external_resources(tmp_path: Path) -> None:
    folder = tmp_path / "short-4"
    folder.mkdir()
    save_result(folder, step="kill", control="", expected=[])
    control = next(step for step in short(4) if step.control)
    save_result(folder, step=control.name, control="without deduplication", expected=["lost"])
    page = write_report(folder).read_text()
    assert "Redis master, killed" in page
    assert "deduplication" in page
    assert "redirects of known links failed" in page  # a goal that was missed
    assert "commit abc1234" in page
    assert 'href="http' not in page
    assert "<script" not in page
    assert json.loads((folder / "report.json").read_text())["done"] == 2


def injection(role: str, how: str, **figures: Any) -> dict[str, Any]:
    """A fault without any impact except for these figures."""
    quiet = {"p99": 5.0}
    well = {
        "redirects": {"requests": 100},
        "redirect_ms_before": quiet,
        "redirect_ms": quiet,
        "cold_ms": quiet,
        "create_gap_seconds": 0.1,
        "fresh_after_seconds": 0.0,
        "max_cpu_usage": 0.9,
        "promoted_seconds": None,
        "cold": {"requests": 9},
        "creates": {"requests": 9},
    }
    return {"fault": f"{role}, {how}", "role": role, "fault_seconds": 15.0, "figures": {**well, **figures}}


@pytest.mark.parametrize(
    ("role", "how", "figures", "goal"),
    [
        ("Redis master", "killed", {"redirects": {"requests": 9, "broken": 2}}, "redirects"),
        ("all Redis", "down 30 s", {"redirects": {"requests": 9, "broken": 2}}, "redirects"),
        ("etcd leader", "killed", {"redirect_ms": {"p99": 25.0}}, "p99"),
        ("PostgreSQL primary", "killed", {"create_gap_seconds": 4.0}, "creates"),
        ("PostgreSQL primary", "frozen 15 s", {"create_gap_seconds": 16.0}, "creates"),
        ("Redis master", "killed", {"fresh_after_seconds": 4.0}, "counts"),
        ("RabbitMQ follower", "killed", {"fresh_after_seconds": 1.0}, "counts"),
        ("analytics", "frozen 15 s", {"fresh_after_seconds": 20.0}, "counts"),
        ("RabbitMQ leader", "frozen 15 s", {"cold_ms": {"p99": 1001.0}}, "cold codes"),
        ("all PostgreSQL", "down 30 s", {"cold": {"requests": 9, "503-retry-after": 5, "504": 2}}, "answers"),
        ("all PostgreSQL", "down 30 s", {"creates": {"requests": 9, "503-retry-after": 5, "timeout": 1}}, "answers"),
    ],
)
def test_a_missed_goal_is_reported(role: str, how: str, figures: dict[str, Any], goal: str) -> None:
    assert missed(injection(role, how)) == []
    assert [each.goal for each in missed(injection(role, how, **figures))] == [goal]


def test_503_with_retry_after_is_expected_while_postgresql_is_down() -> None:
    answers = {"requests": 9, "503-retry-after": 9}
    assert missed(injection("all PostgreSQL", "down 30 s", cold=answers, creates=answers)) == []


@pytest.mark.parametrize(("role", "how"), [("nginx", "killed"), ("shortener", "frozen 15 s"), ("node", "frozen 2 s")])
def test_no_missed_goal_is_reported_for_faults_that_have_no_goal(role: str, how: str) -> None:
    assert missed(injection(role, how, redirects={"requests": 9, "broken": 2})) == []


def test_a_failure_is_described_by_its_step_and_an_example_of_each_violation() -> None:
    found = result(Violation("lost", "hot: 7 < 10", 3), Violation("lost", "cold: 0 < 1")).as_json()
    failed = {**found, "step": "control-4", "control": "without deduplication", "expected": ["duplicated"]}
    assert describe_failure(failed).splitlines() == [
        "FAILED: control-4 without deduplication",
        "  expected, but not found: duplicated",
        "  lost (4): hot: 7 < 10",
    ]


@pytest.mark.parametrize(
    ("at", "detail"),
    [(0, "gone"), (9, "gone (fault: first)"), (19, "gone (fault: first)"), (29, "gone (fault: second)")],
)
def test_a_violation_of_a_single_request_names_the_closest_fault(at: int, detail: str) -> None:
    injections = [Injection("first", "", "", 10, 11, 20), Injection("second", "", "", 30, 31, 40)]
    assert with_fault(Violation("lost create", "gone", at_ns=at), injections).detail == detail
