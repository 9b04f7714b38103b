"""Each checker detects its own kind of violation and no other."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from drill.checkers import Evidence, check
from drill.load_generator import LoadPlan, code_of, target_of
from drill.request_log import Outcome, Request, RequestLog, Stream
from drill.visitors import BOTS, visitor_of

PLAN = LoadPlan("d", 1, [("127.0.1.10", 8080, 8081)], "", 10, {Stream.ONE_SHOT: 1.0}, hot_codes=2, started_ns=0)
ONE_SHOT, HOT = code_of("d", Stream.ONE_SHOT, 0), code_of("d", Stream.HOT, 0)
KEY, CREATED = code_of("d", Stream.CREATE, 0), "Xy12"
COUNTS = {ONE_SHOT: 1, HOT: 1, code_of("d", Stream.ONE_SHOT, 9): 0}


def request(stream: Stream, key: str, outcome: Outcome = Outcome.OK, detail: str = "307", at: float = 0) -> Request:
    ns = int(at * 1e9)
    return Request(0, stream, key, ns, ns, ns + 1000, outcome, detail)


def breakdown(clicks: int, /, **changes: int) -> dict[str, int]:
    """Return the breakdown of this many clicks by visitor 0, who sends all requests in these tests.

    `changes` replaces some of its numbers.
    """
    return {**dict.fromkeys(visitor_of(0).counted_as, clicks), BOTS: 0, **changes}


def evidence(*requests: Request, counts: Mapping[str, int] = COUNTS, **changes: Any) -> Evidence:
    """Return valid evidence of two redirects, one create and one read of a count.

    `requests` are added to the log, and `changes` replaces fields.
    """
    usual = [
        request(Stream.ONE_SHOT, ONE_SHOT),
        request(Stream.HOT, HOT),
        request(Stream.CREATE, KEY, detail=CREATED),
        request(Stream.COUNT, HOT, detail="0"),
    ]
    links = {node: {CREATED: target_of(KEY)} for node in ("1", "2", "3")}
    valid = Evidence(
        plan=PLAN,
        log=RequestLog([*usual, *requests]),
        counts=counts,
        breakdowns={code: breakdown(clicks) for code, clicks in counts.items()},
        unexpected_codes=0,
        links=links,
        keys={node: {KEY: [CREATED]} for node in links},
        undelivered={"queue": 0},
        digests={"1": "a", "2": "a", "3": "a"},
        published={"e": {0, 1}},
        counted={"e": {0, 1}},
    )
    return replace(valid, **changes)


def violations(evidence: Evidence) -> dict[str, int]:
    return {violation.checker: violation.count for violation in check(evidence)}


def test_valid_evidence_has_no_violations() -> None:
    assert violations(evidence()) == {}


@pytest.mark.parametrize(
    ("invalid", "checker"),
    [
        (evidence(counts={ONE_SHOT: 1, HOT: 1, "d-one-shot-9": 1}), "phantom"),
        (evidence(unexpected_codes=1), "phantom"),
        (evidence(request(Stream.HOT, HOT, Outcome.WRONG, "404"), counts={ONE_SHOT: 1, HOT: 1}), "wrong answer"),
        (evidence(links={"1": {}}), "lost create"),
        (evidence(links={"1": {CREATED: "https://elsewhere.example/"}}), "lost create"),
        (evidence(links={"1": {CREATED: target_of(KEY), "twin": target_of(KEY)}}), "duplicated create"),
        (evidence(request(Stream.CREATE, KEY, detail="twin"), links={}), "duplicated create"),
        (evidence(digests={"1": "a", "2": "b"}), "unequal replicas"),
        (evidence(undelivered={"queue": 3}), "not delivered"),
        (evidence(dead_letters=1), "dead letters"),
        (evidence(published={"e": {0, 2}}, counted={"e": {0, 2}}), "not published"),
        (evidence(counted={"e": {0}}), "not counted"),
        (evidence(published={"e": {0, 1}}, counted={"e": {0, 1, 2}}), "not published"),
    ],
)
def test_each_violation_is_detected_by_its_checker(invalid: Evidence, checker: str) -> None:
    assert set(violations(invalid)) == {checker}


@pytest.mark.parametrize(
    ("counts", "violation"),
    [
        ({ONE_SHOT: 0, HOT: 1}, "lost"),
        ({ONE_SHOT: 2, HOT: 1}, "duplicated"),
        ({ONE_SHOT: 1, HOT: 0}, "lost"),
    ],
)
def test_lost_and_duplicated_clicks_are_detected_in_totals_and_in_breakdowns(
    counts: Mapping[str, int], violation: str
) -> None:
    assert set(violations(evidence(counts=counts))) == {violation, f"{violation} value"}


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ({"country DE": 0}, {"lost value", "wrong sum"}),
        ({"country DE": 2}, {"duplicated value", "wrong sum"}),
        ({"country DE": 0, "country JP": 1}, {"lost value", "duplicated value"}),
        ({"country DE": 0, "country other": 1}, {"lost value", "duplicated value"}),
        ({"clicks": 0}, {"lost value"}),
        ({"bots": 1}, {"duplicated value", "wrong sum"}),
    ],
)
def test_a_wrong_breakdown_is_detected_even_if_the_total_is_right(changes: dict[str, int], found: set[str]) -> None:
    breakdowns = {ONE_SHOT: breakdown(1), HOT: breakdown(1, **changes)}
    assert set(violations(evidence(breakdowns=breakdowns))) == found


def test_a_click_that_is_missing_from_one_dimension_is_detected_even_if_its_outcome_is_unknown() -> None:
    unknown = request(Stream.HOT, HOT, Outcome.UNKNOWN, "broken")
    breakdowns = {ONE_SHOT: breakdown(1), HOT: breakdown(2, **{"browser Chrome": 1})}
    found = violations(evidence(unknown, counts={ONE_SHOT: 1, HOT: 2}, breakdowns=breakdowns))
    assert found == {"wrong sum": 1}


def test_a_request_with_an_unknown_outcome_may_be_counted_once_or_not_at_all() -> None:
    unknown = request(Stream.HOT, HOT, Outcome.UNKNOWN, "broken")
    for count in (1, 2):
        assert violations(evidence(unknown, counts={ONE_SHOT: 1, HOT: count})) == {}
    assert violations(evidence(unknown, counts={ONE_SHOT: 1, HOT: 3}))["duplicated"] == 1


def test_a_request_that_was_not_sent_must_not_be_counted() -> None:
    refused = request(Stream.HOT, HOT, Outcome.NOT_SENT, "refused")
    assert violations(evidence(refused, counts={ONE_SHOT: 1, HOT: 2}))["duplicated"] == 1


@pytest.mark.parametrize(("until", "is_violation"), [(31.5, False), (32.5, True)])
def test_a_count_that_decreases_must_recover_within_30_seconds(until: float, is_violation: bool) -> None:
    reads = [
        request(Stream.COUNT, HOT, detail=count, at=at) for count, at in (("9", 1), ("4", 2), ("5", 3), ("9", until))
    ]
    assert ("decreased count" in violations(evidence(*reads))) is is_violation


@pytest.mark.parametrize(("last", "is_violation"), [(31.5, False), (32.5, True)])
def test_a_count_that_never_recovers_is_a_violation_after_30_seconds(last: float, is_violation: bool) -> None:
    reads = [request(Stream.COUNT, HOT, detail=count, at=at) for count, at in (("9", 1), ("4", 2), ("4", last))]
    assert violations(evidence(*reads)) == ({"decreased count": 5} if is_violation else {})


@pytest.mark.parametrize(
    ("outage", "is_violation"),
    [((0, 16), False), ((10, 24), False), ((0, 14), True), ((33, 90), True), ((50, 90), True)],
)
def test_a_count_does_not_have_to_recover_while_rabbitmq_is_down(outage: tuple[int, int], is_violation: bool) -> None:
    reads = [request(Stream.COUNT, HOT, detail=count, at=at) for count, at in (("9", 1), ("4", 2), ("9", 45))]
    outages = [(outage[0] * 10**9, outage[1] * 10**9)]
    assert ("decreased count" in violations(evidence(*reads, broker_outages=outages))) is is_violation


def test_overlapping_reads_of_a_count_may_return_in_any_order() -> None:
    early = Request(0, Stream.COUNT, HOT, 0, 0, int(3e9), Outcome.OK, "4")
    late = Request(1, Stream.COUNT, HOT, 0, int(1e9), int(2e9), Outcome.OK, "9")
    assert violations(evidence(early, late)) == {}
