"""The benchmark harness: a complete short run, and the calculations behind its reports."""

import math
import re
import shutil
from xml.etree import ElementTree

import pytest

from bench import lag
from bench.__main__ import BENCHMARKS, run_all
from bench.harness import cores, histogram_metric, page, traffic
from bench.harness.results import Answer, Results
from bench.harness.run import SMOKE
from bench.harness.services import Lost
from tests.local_servers.postgresql import Postgresql
from urlshortener.telemetry import REGISTRY


@pytest.mark.skipif(not shutil.which("wrk") or not cores.enough(), reason="needs wrk, and two cores")
@pytest.mark.slow
def test_a_benchmark_runs_and_checks_its_results(postgresql: Postgresql) -> None:
    results = run_all(["redirects"], SMOKE, postgresql)
    [answer] = results.answers
    assert not answer.failure
    assert any(check.endswith("events in the spool") for check in answer.checks)
    assert any(line.startswith("core 1: wrk") for line in answer.processes)
    assert any(line == "core 0: shortener-service" for line in answer.processes)
    assert Results.from_json(results.as_json()) == results
    assert "× nginx" in page.as_text(results)


def test_every_benchmark_has_a_title() -> None:
    for name in BENCHMARKS:
        assert __import__(f"bench.{name}", fromlist=["TITLE"]).TITLE


def test_the_load_contains_ten_thousand_visitors_and_links() -> None:
    visits = traffic.visits(traffic.codes(traffic.CODES), 20_000)
    assert len({code for code, _, _ in visits}) == traffic.CODES
    assert len({address for _, address, _ in visits}) == traffic.VISITORS


def test_the_lag_report_contains_the_measurements_and_a_chart() -> None:
    seen: list[tuple[float, float | None]] = [(-1.0, 0.0), (0.0, None), (1.0, 7.0)]
    outage = lag.Outage(500, 60, 12, 1.5, 30_000, 30_000, -1, dict.fromkeys(lag._QUERIES, seen))
    page = lag.page(outage, {"cores": "2"})
    for words in ("500 redirects", "| counted | 30,000 |", "| 14 events |", "| 7 s |", "| cores | 2 |"):
        assert words in page
    drawing = ElementTree.fromstring(lag.chart(outage))
    text = "".join(drawing.itertext())
    assert {name for name in lag._QUERIES if name in text} == set(lag._QUERIES)
    names = {name for query in lag._QUERIES.values() for name in re.findall(r"[a-z]+(?:_[a-z]+)+", query)}
    assert names - {"clamp_min"} <= set(REGISTRY._names_to_collectors)


def test_new_results_replace_old_ones_and_are_in_the_order_of_the_benchmarks() -> None:
    def results(*names: str, seconds: float) -> Results:
        return Results({"cores": "2"}, "usual", "", [Answer(name, "", "", seconds=seconds) for name in names])

    before, now = results("creates", "gone", "bulk", seconds=1), results("bulk", "redirects", seconds=2)
    kept = page.merge(before, now, ["redirects", "creates", "bulk", "size"])
    assert [(answer.benchmark, answer.seconds) for answer in kept.answers] == [
        ("redirects", 2),
        ("creates", 1),
        ("bulk", 2),
    ]


def test_results_from_other_hardware_are_kept_with_its_description() -> None:
    processors = {"creates": "Xeon", "bulk": "EPYC", "redirects": "Graviton"}
    kept = Results({}, "usual", "")
    for name, processor in processors.items():
        now = Results({"processor": processor}, "usual", "", [Answer(name, name, "")])
        kept = page.merge(kept, now, list(processors))
    head, creates, bulk, redirects = page.as_page(kept).split("\n## ")
    assert "Graviton" in head and "Xeon" in creates and "EPYC" in bulk
    assert "another machine" not in redirects


def test_percentiles_include_only_the_values_between_two_scrapes() -> None:
    name = "event_loop_delay_seconds"
    before = {f'{name}_bucket{{le="{bound}"}}': 5.0 for bound in ("0.01", "0.02", "+Inf")}
    added = {"0.01": 90.0, "0.02": 99.0, "+Inf": 100.0}
    after = {f'{name}_bucket{{le="{bound}"}}': 5.0 + count for bound, count in added.items()}
    counts = histogram_metric.recorded(before, after, name)
    assert [histogram_metric.percentile_bound(counts, share) for share in (0.5, 0.95, 0.99, 0.999)] == [
        0.01,
        0.02,
        0.02,
        math.inf,
    ]
    assert histogram_metric.percentile(counts, 0.45) == pytest.approx(0.005)
    with pytest.raises(Lost, match="nothing"):
        histogram_metric.recorded(after, after, name)


@pytest.mark.parametrize(
    ("there", "places"),
    [
        (range(2), cores.Placement((0, 1), (0, 1), (0, 1))),
        (range(4), cores.Placement((2, 3), (0,), (1,))),
        (range(8), cores.Placement((4, 5, 6, 7), (0, 2, 3), (1,))),
    ],
)
def test_service_proxy_and_load_have_separate_cores_when_there_are_at_least_four(
    there: range, places: cores.Placement, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("os.sched_getaffinity", lambda _: set(there))
    assert cores.placement() == places
