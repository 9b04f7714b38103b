"""Check after a scenario whether the stored links and counts match the responses that the clients received.

The checkers do not use the services' own metrics, because a bug could affect these in the same way. Each kind of
violation has a name. The negative controls (negative_controls.py) define which names must be found.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field

from drill.load_generator import LoadPlan, target_of
from drill.request_log import REDIRECTS, Outcome, Request, RequestLog, Stream
from drill.visitors import BOTS, CLICKS, DIMENSIONS, visitor_of

# How long a count may be too low. A new Redis master accepts no writes until it has a replica, and Sentinel checks
# the other servers only every 10 s. Shorter drops are listed in the report. The time during which RabbitMQ is down is
# not included, because lost counts are restored from the events in its queue.
_RECOVERY_SECONDS = 30.0


@dataclass(frozen=True)
class Violation:
    checker: str
    detail: str
    count: int = 1  # of accesses, links or events
    at_ns: int = 0  # when the request was sent, if the violation concerns a single one


@dataclass(frozen=True)
class Evidence:
    """The data that the checkers compare. It is collected when all requests have ended and all events are delivered."""

    plan: LoadPlan
    log: RequestLog
    counts: Mapping[str, int]  # code → clicks, for all codes of the plan, from the analytics API
    breakdowns: Mapping[str, Mapping[str, int]]  # followed code → name, such as `country DE` → clicks
    unexpected_codes: int  # number of codes that were counted but are not part of the plan
    links: Mapping[str, Mapping[str, str]]  # node → code → target
    keys: Mapping[str, Mapping[str, Sequence[str]]]  # node → idempotency key → codes
    undelivered: Mapping[str, float] = field(default_factory=dict)  # queue or spool → what it still contains
    dead_letters: int = 0
    digests: Mapping[str, str] = field(default_factory=dict)  # node → digest of all data in its Redis
    published: Mapping[str, Set[int]] = field(default_factory=dict)  # epoch → event numbers in the audit queue
    counted: Mapping[str, Set[int]] = field(default_factory=dict)  # epoch → event numbers in the counts
    broker_outages: Sequence[tuple[int, int]] = ()  # when all RabbitMQ nodes failed, and when they had recovered (ns)


def check(evidence: Evidence) -> list[Violation]:
    return [violation for checker in CHECKERS for violation in checker(evidence)]


@dataclass
class _Followed:
    """How often a code was followed, as seen by the clients."""

    ok: int = 0  # successful redirects
    at_most: int = 0  # successful redirects, and requests with an unknown outcome
    first: Request | None = None

    def compare(self, count: int, what: str, *, lost: str, duplicated: str) -> Iterator[Violation]:
        """Check that successful redirects ≤ count ≤ successful redirects + redirects with an unknown outcome."""
        at_ns = self.first.sent_ns if self.first and self.first.stream is Stream.ONE_SHOT else 0
        if count < self.ok:
            yield Violation(lost, f"{what}: {self.ok} redirects, {count} counted", self.ok - count, at_ns)
        if count > self.at_most:
            detail = f"{what}: at most {self.at_most} redirects, {count} counted"
            yield Violation(duplicated, detail, count - self.at_most, at_ns)


def _followed(evidence: Evidence) -> dict[str, dict[str, _Followed]]:
    """Return the redirects of each code by the names under which they must be counted, such as `country DE`."""
    followed: dict[str, dict[str, _Followed]] = defaultdict(lambda: defaultdict(_Followed))
    for request in evidence.log.of(*REDIRECTS):
        for name in visitor_of(request.number).counted_as:
            redirects = followed[request.key][name]
            redirects.ok += request.is_ok
            redirects.at_most += request.outcome is not Outcome.NOT_SENT
            redirects.first = redirects.first or request
    return followed


def lost_and_duplicated(evidence: Evidence) -> Iterator[Violation]:
    """Check that each click is counted exactly once."""
    for code, followed in _followed(evidence).items():
        yield from followed[CLICKS].compare(evidence.counts[code], code, lost="lost", duplicated="duplicated")


def breakdowns(evidence: Evidence) -> Iterator[Violation]:
    """Check that each click is counted once under its country, browser and so on, and under no others."""
    for code, followed in _followed(evidence).items():
        counted = evidence.breakdowns[code]
        for name in sorted({*followed, *counted}):
            what = f"{code}, {name}"
            count = counted.get(name, 0)
            yield from followed[name].compare(count, what, lost="lost value", duplicated="duplicated value")


def sums_of_breakdowns(evidence: Evidence) -> Iterator[Violation]:
    """Check that every click is counted either in the total and in all dimensions, or not at all."""
    for code, counted in evidence.breakdowns.items():
        for dimension in DIMENSIONS:
            people = sum(clicks for name, clicks in counted.items() if name.startswith(dimension))
            if people + counted[BOTS] != evidence.counts[code]:
                detail = f"{code}, {dimension}: {people} + {counted[BOTS]} bots, but {evidence.counts[code]} in total"
                yield Violation("wrong sum", detail)


def phantom(evidence: Evidence) -> Iterator[Violation]:
    """Check that only codes that were followed have counts."""
    followed = {request.key for request in evidence.log.of(*REDIRECTS)}
    for code, count in evidence.counts.items():
        if count and code not in followed:
            yield Violation("phantom", f"{code}: never followed, {count} counted", count)
    if evidence.unexpected_codes:
        yield Violation("phantom", f"{evidence.unexpected_codes} unknown codes were counted")


def wrong_answers(evidence: Evidence) -> Iterator[Violation]:
    """Check that even during faults, no link led to a wrong target, and no existing link was reported as missing."""
    for request in evidence.log.requests:
        if request.outcome is Outcome.WRONG:
            detail = f"{request.stream} {request.key}: {request.detail}"
            yield Violation("wrong answer", detail, at_ns=request.sent_ns)


def creates(evidence: Evidence) -> Iterator[Violation]:
    """Check that every node has all acknowledged links, and that no idempotency key has created two links."""
    acknowledged: dict[str, dict[str, int]] = defaultdict(dict)  # key → code → when the request was sent
    for request in evidence.log.of(Stream.CREATE):
        if request.is_ok:
            acknowledged[request.key][request.detail] = request.sent_ns
    for key, codes in acknowledged.items():
        if len(codes) > 1:
            yield Violation("duplicated create", f"{key} returned {sorted(codes)}", len(codes) - 1)
    requested = {request.key for request in evidence.log.of(Stream.CREATE)}
    for node, links in evidence.links.items():
        for key, codes in acknowledged.items():
            for code, at_ns in codes.items():
                if links.get(code) != target_of(key):
                    yield Violation("lost create", f"{key}: {code} on {node} leads to {links.get(code)}", at_ns=at_ns)
        created = Counter(links.values())
        for key in requested:
            if created[target_of(key)] > 1:
                yield Violation("duplicated create", f"{key} has {created[target_of(key)]} links on {node}")
            if len(evidence.keys[node].get(key, ())) > 1:
                yield Violation("duplicated create", f"{key} is stored {len(evidence.keys[node][key])} times on {node}")


@dataclass(frozen=True)
class CountDrop:
    """A period in which a count was lower than it had been before."""

    code: str
    depth: int  # by how much it was too low
    started_ns: int
    seconds: float  # until it had recovered, or until it was read for the last time

    def seconds_between(self, start_ns: int, end_ns: int) -> float:
        """Return how many seconds of the drop fall within this interval."""
        ended_ns = self.started_ns + self.seconds * 1e9
        return max(0.0, min(ended_ns, end_ns) - max(self.started_ns, start_ns)) / 1e9


def count_drops(log: RequestLog) -> list[CountDrop]:
    reads: dict[str, list[Request]] = defaultdict(list)
    for request in log.of(Stream.COUNT):
        if request.is_ok:
            reads[request.key].append(request)
    return [drop for code, of_code in reads.items() for drop in _drops(code, of_code)]


def _drops(code: str, reads: list[Request]) -> Iterator[CountDrop]:
    """Compare each read with those that had ended before it was sent. Overlapping reads may return in any order."""
    reads.sort(key=lambda read: read.ended_ns)
    highest = depth = position = 0
    first_low: Request | None = None
    for read in sorted(reads, key=lambda read: read.sent_ns):
        while position < len(reads) and reads[position].ended_ns <= read.sent_ns:
            highest = max(highest, int(reads[position].detail))
            position += 1
        count = int(read.detail)
        if count < highest:
            first_low = first_low or read
            depth = max(depth, highest - count)
        elif first_low:
            yield CountDrop(code, depth, first_low.sent_ns, (read.ended_ns - first_low.sent_ns) / 1e9)
            first_low, depth = None, 0
    if first_low:  # the final counts show whether it recovered later
        yield CountDrop(code, depth, first_low.sent_ns, (reads[-1].ended_ns - first_low.sent_ns) / 1e9)


def decreasing_counts(evidence: Evidence) -> Iterator[Violation]:
    """Check that decreased counts recover soon. They decrease if Redis loses its latest writes."""
    for drop in count_drops(evidence.log):
        outage = sum(drop.seconds_between(start, end) for start, end in evidence.broker_outages)
        if drop.seconds - outage > _RECOVERY_SECONDS:
            detail = f"{drop.code} was {drop.depth} too low for {drop.seconds:.1f} s ({outage:.1f} s without RabbitMQ)"
            yield Violation("decreased count", detail, drop.depth, drop.started_ns)


def replicas(evidence: Evidence) -> Iterator[Violation]:
    """Check that all nodes have the same data."""
    if len(set(evidence.digests.values())) > 1:
        yield Violation("unequal replicas", f"Redis: {dict(evidence.digests)}")
    nodes = [set(links.items()) for links in evidence.links.values()]
    if any(links != nodes[0] for links in nodes):
        sizes = {node: len(links) for node, links in evidence.links.items()}
        yield Violation("unequal replicas", f"PostgreSQL: links {sizes}")


def delivery(evidence: Evidence) -> Iterator[Violation]:
    """Check that every event was delivered within the time limit, and that none became a dead letter."""
    for place, remaining in evidence.undelivered.items():
        if remaining:
            yield Violation("not delivered", f"{place}: {remaining:g}", int(remaining) or 1)
    if evidence.dead_letters:
        yield Violation("dead letters", f"{evidence.dead_letters} valid events", evidence.dead_letters)


def audit(evidence: Evidence) -> Iterator[Violation]:
    """Compare the counts with the audit queue, to see whether a missing event was not published or not counted."""
    for epoch, numbers in evidence.published.items():
        if missing := max(numbers) + 1 - len(numbers):
            yield Violation("not published", f"epoch {epoch}: {missing} of {max(numbers) + 1} events", missing)
        counted = evidence.counted.get(epoch, frozenset())
        if missing := len(numbers - counted):
            yield Violation("not counted", f"epoch {epoch}: {missing} published events", missing)
        if extra := len(counted - numbers):
            yield Violation("not published", f"epoch {epoch}: {extra} counted events", extra)


CHECKERS: Sequence[Callable[[Evidence], Iterator[Violation]]] = (
    lost_and_duplicated,
    phantom,
    wrong_answers,
    creates,
    decreasing_counts,
    replicas,
    delivery,
    audit,
    breakdowns,  # last, because they may find many violations, and only the first 200 are saved
    sums_of_breakdowns,
)
