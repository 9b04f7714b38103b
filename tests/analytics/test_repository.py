"""The contract of AnalyticsRepository, tested with every back end."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from datetime import timedelta
from itertools import count, product
from pathlib import Path
from random import Random

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.analytics.accesses import CHROME, DAY, NOON, SECOND, TODAY, event
from tests.analytics.stores import (
    clicks_by_quarter_hour,
    counted,
    open_redis,
    open_sqlite,
    quarter_hour,
    record,
    record_of_day,
)
from urlshortener.analytics.access_record import Access, RetryDetection
from urlshortener.analytics.day_record import ALL_LINKS
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository, LinkStats


async def visitors(stats: AnalyticsRepository, code: str = "cat") -> int:
    of_link = await stats.get(code)
    assert of_link
    return of_link.visitors


# ---- every event is counted once


async def test_an_access_is_counted(stats: AnalyticsRepository) -> None:
    assert await record(stats, event(0, at=NOON, visitor="ann")) == (1, 0)
    assert await stats.get("cat") == LinkStats("cat", access_count=1, bots=0, visitors=1, last_accessed_at=NOON)


async def test_a_link_without_accesses_has_no_counts(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, "cat"))
    assert await stats.get("dog") is None
    assert await clicks_by_quarter_hour(stats, "dog") == {}


async def test_a_redelivered_event_is_counted_once(stats: AnalyticsRepository) -> None:
    assert await record(stats, event(7), event(8)) == (2, 0)
    assert await record(stats, event(8), event(9)) == (1, 1)
    assert await record(stats, event(7), event(8), event(9)) == (0, 3)
    assert await counted(stats) == 3


async def test_a_repeated_event_in_one_batch_is_counted_once(stats: AnalyticsRepository) -> None:
    assert await record(stats, event(1), event(1), event("x"), event(1), event("x")) == (2, 3)
    assert await counted(stats) == 2


async def test_events_may_arrive_in_any_order(stats: AnalyticsRepository) -> None:
    numbers = [4096, 3, 70_000, 0, 65_536, 8_191, 65_535, 1, 4095, 1_000_000_000_000]
    for number in numbers:
        assert await record(stats, event(number)) == (1, 0)
    for number in sorted(numbers):
        assert await record(stats, event(number)) == (0, 1)
    assert await record(stats, event(2), event(69_999)) == (2, 0)
    assert await counted(stats) == len(numbers) + 2


async def test_events_in_full_blocks_are_still_recognised_as_duplicates(stats: AnalyticsRepository) -> None:
    most = 70_000  # more than one block in both back ends
    for first in range(0, most, 5_000):
        assert await record(stats, *(event(seq) for seq in range(first, first + 5_000))) == (5_000, 0)
    for first in (0, 4_090, 60_000, most - 100):
        assert await record(stats, *(event(seq) for seq in range(first, first + 100))) == (0, 100)
    assert await record(stats, event(most)) == (1, 0)
    assert await counted(stats) == most + 1


async def test_events_with_the_same_number_in_different_epochs_are_different(stats: AnalyticsRepository) -> None:
    both = [event(seq, epoch=epoch) for seq in range(10) for epoch in ("one", "two")]
    assert await record(stats, *both) == (20, 0)
    assert await record(stats, *reversed(both)) == (0, 20)
    assert await counted(stats) == 20


async def test_events_of_other_publishers_are_counted_once(stats: AnalyticsRepository) -> None:
    assert await record(stats, event("a"), event("b")) == (2, 0)
    assert await record(stats, event("b"), event("c")) == (1, 1)
    assert await counted(stats) == 3


async def test_ids_of_other_publishers_are_not_confused_with_epochs_and_numbers(stats: AnalyticsRepository) -> None:
    mixed = [event(0), event("0"), event("epoch"), event("epoch:0"), event(1, epoch="0")]
    assert await record(stats, *mixed) == (5, 0)
    assert await record(stats, *mixed) == (0, 5)


async def test_an_empty_batch_counts_nothing(stats: AnalyticsRepository) -> None:
    assert await record(stats) == (0, 0)
    assert (await stats.top(10, 0)).total == 0


# ---- requests that a proxy sent to two shorteners, because the first did not respond


async def test_a_request_is_counted_once_if_a_proxy_retries_it(stats: AnalyticsRepository) -> None:
    assert await record(stats, event(0, epoch="dying", request="r1", visitor="ann")) == (1, 0)
    retry = event(0, epoch="living", request="r1", at=NOON + SECOND, visitor="bob")
    recorded = await stats.record([retry, event(1, epoch="living", request="r2")])
    assert (recorded.counted, recorded.duplicates, recorded.retries) == (1, 0, 1)
    assert (await counted(stats), await visitors(stats)) == (2, 1)


async def test_a_redelivered_retry_is_a_duplicate(stats: AnalyticsRepository) -> None:
    both = [event(0, epoch="dying", request="r1"), event(0, epoch="living", request="r1")]
    assert (await stats.record(both)).retries == 1
    for again in (both, both[:1], both[1:], both[::-1]):
        assert await record(stats, *again) == (0, len(again))
    assert await counted(stats) == 1


async def test_the_first_try_may_arrive_long_after_its_retry(stats: AnalyticsRepository) -> None:
    """For example, it may arrive from the spool of a crashed process. Only the timestamps of both must be close."""
    await stats.record([event(0, epoch="living", request="r1")])
    await stats.record([event(seq, at=NOON + timedelta(minutes=5), request=f"other {seq}") for seq in range(10)])
    assert (await stats.record([event(0, epoch="dying", at=NOON - 3 * SECOND, request="r1")])).retries == 1


async def test_the_same_request_id_on_another_link_is_not_a_retry(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, "cat", request="r1"), event(1, "dog", request="r1"))
    assert (await counted(stats, "cat"), await counted(stats, "dog")) == (1, 1)


async def test_retries_are_recognised_in_events_of_other_publishers(stats: AnalyticsRepository) -> None:
    recorded = await stats.record([event("a", request="r1"), event("b", request="r1"), event(0, request="r1")])
    assert (recorded.counted, recorded.retries) == (1, 2)


@pytest.mark.parametrize("seconds", range(0, 300, 25))
async def test_a_retry_is_recognised_within_30_seconds_at_any_time(stats: AnalyticsRepository, seconds: int) -> None:
    at = NOON + seconds * SECOND
    for late in (1, 29):
        one, two = f"{late}-{seconds}", f"{late}+{seconds}"
        await stats.record([event(0, epoch=one, at=at, request=one), event(1, epoch=one, at=at, request=two)])
        late_and_early = [
            event(2, epoch=one, at=at + late * SECOND, request=one),
            event(3, epoch=one, at=at - late * SECOND, request=two),
        ]
        assert (await stats.record(late_and_early)).retries == 2


async def test_an_event_is_counted_even_if_its_request_id_cannot_be_stored(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    small = RetryDetection(max_requests=3)
    for stats in (open_sqlite(tmp_path, small), open_redis(request, small)):
        recorded = await stats.record([event(seq, request=f"r{seq}") for seq in range(3)])
        assert (recorded.counted, recorded.unstored_requests) == (3, 0)
        recorded = await stats.record([event(3, request="r3"), event(4, request="r1")])
        assert (recorded.counted, recorded.retries, recorded.unstored_requests) == (1, 1, 1)
        await stats.close()


async def test_a_window_of_zero_disables_retry_detection(request: pytest.FixtureRequest, tmp_path: Path) -> None:
    never = RetryDetection(window=timedelta(0))
    for stats in (open_sqlite(tmp_path, never), open_redis(request, never)):
        assert await record(stats, event(0, request="r"), event(1, request="r")) == (2, 0)
        await stats.close()


async def test_request_ids_are_forgotten_after_the_window(request: pytest.FixtureRequest, tmp_path: Path) -> None:
    short = RetryDetection(window=timedelta(seconds=1))
    for stats in (open_sqlite(tmp_path, short), open_redis(request, short)):
        await stats.record([event(0, request="r")])
        assert (await stats.record([event(1, request="r")])).retries == 1
        await asyncio.sleep(1.1)
        assert await record(stats, event(2, request="r")) == (1, 0)
        await stats.close()


EXAMPLE = count()  # gives each example its own epochs and codes, because all examples use the same repository


@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    deliveries=st.lists(
        st.lists(
            st.tuples(
                st.sampled_from(["one", "two", "foreign"]),
                st.integers(0, 12) | st.sampled_from([4095, 4096, 65_535, 65_536]),
                st.none() | st.integers(0, 3),
            ),
            max_size=25,
        ),
        max_size=8,
    ),
    shuffle=st.randoms(use_true_random=False),
)
async def test_counts_equal_the_number_of_distinct_events(
    stats: AnalyticsRepository, deliveries: list[list[tuple[str, int, int | None]]], shuffle: Random
) -> None:
    """This is true for any order, batches and repetitions of the events, and for any retries by proxies."""
    example = f"e{next(EXAMPLE)}-"
    requests: dict[tuple[str, int], int | None] = {}  # a repeated event must have the same request id as before
    for epoch, seq, request in (one for delivery in deliveries for one in delivery):
        requests.setdefault((epoch, seq), request)
    again = [one for delivery in deliveries for one in delivery]
    shuffle.shuffle(again)
    known: set[tuple[str, int]] = set()
    for delivery in [*deliveries, again]:
        identities = [(epoch, seq) for epoch, seq, _ in delivery]
        clicks_before = _clicks(known, requests)
        fresh = set(identities) - known
        known |= fresh
        clicks = _clicks(known, requests)
        recorded = await stats.record([_event(example, *one, requests[one]) for one in identities])
        assert recorded.counted == len(clicks) - len(clicks_before)
        assert recorded.duplicates == len(identities) - len(fresh)
        assert recorded.retries == len(fresh) - recorded.counted
    by_code = Counter(code for code, _ in _clicks(known, requests))
    for code, expected in by_code.items():
        assert await counted(stats, f"{example}{code}") == expected


def _clicks(known: set[tuple[str, int]], requests: dict[tuple[str, int], int | None]) -> set[tuple[int, object]]:
    """Return the expected clicks: one for each pair of code and request id, and one for each event without an id."""
    return {(seq % 3, one if (request := requests[one]) is None else request) for one in known for seq in one[1:]}


def _event(example: str, epoch: str, seq: int, request: int | None) -> Access:
    code = f"{example}{seq % 3}"
    request_id = None if request is None else f"{example}{request}"
    if epoch == "foreign":
        return event(f"{example}{seq}", code, request=request_id)
    return event(seq, code, epoch=example + epoch, request=request_id)


# ---- the counts of a link


async def test_the_last_access_has_the_latest_timestamp_even_if_events_arrive_out_of_order(
    stats: AnalyticsRepository,
) -> None:
    latest = NOON + timedelta(microseconds=123_456)
    await record(stats, event(0, at=latest), event(1, at=NOON))
    await record(stats, event(2, at=NOON - 3 * SECOND))
    of_link = await stats.get("cat")
    assert of_link and of_link.last_accessed_at == latest


async def test_bots_are_counted_separately(stats: AnalyticsRepository) -> None:
    bots = ["Googlebot/2.1 (+http://www.google.com/bot.html)", "curl/7.88.1"]
    agents = [*bots, CHROME, None]
    assert await record(stats, *(event(seq, user_agent=agent) for seq, agent in enumerate(agents))) == (4, 0)
    of_link = await stats.get("cat")
    assert of_link and (of_link.access_count, of_link.bots) == (4, 2)


async def test_codes_are_case_sensitive(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, "cat"), event(1, "Cat"), event(2, "Cat"))
    assert (await counted(stats, "cat"), await counted(stats, "Cat")) == (1, 2)


async def test_the_totals_of_many_links_are_those_of_each_link(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, "cat"), event(1, "dog"), event(2, "dog", at=NOON + SECOND), event(3, "cow"))
    found = await stats.get_many(["dog", "unknown", "cat"])
    assert {of_link.code: of_link for of_link in found} == {code: await stats.get(code) for code in ("cat", "dog")}
    assert list(await stats.get_many([])) == []


LINK_KEYS = {
    "another domain": "cat@go.example",
    "colons, which separate the parts of Redis keys": "cat:1:2",
    "spaces and quotes": "a 'b' \"c\" %s $1 \\",
    "only digits": "0123",
    "the longest code and domain": "c" * 255 + "@" + "d" * 253,
    "the longest code in bytes": "🐈" * 255,
}


@pytest.mark.parametrize("code", LINK_KEYS.values(), ids=LINK_KEYS)
async def test_links_with_any_code_and_domain_can_be_counted(stats: AnalyticsRepository, code: str) -> None:
    similar = [code[:-1], f"{code}x", f"{code}:1"]
    # 20 visitors on each of two days are enough to create every kind of Redis key.
    events = [
        event(seq, code, at=NOON - seq % 2 * DAY, visitor=f"visitor {seq}", request=f"r{seq}") for seq in range(40)
    ]
    others = [event(100 + seq, other, visitor="ann", request="r0") for seq, other in enumerate(similar)]
    recorded = await stats.record([*events, *others])
    assert (recorded.counted, recorded.duplicates) == (43, 0)
    assert (await stats.record(events)).duplicates == 40
    expected = LinkStats(code, access_count=40, bots=0, visitors=40, last_accessed_at=NOON)
    assert await stats.get(code) == expected
    assert await stats.get_many([code]) == [expected]
    assert (await stats.top(1, 0)).items == [expected]
    counts = await clicks_by_quarter_hour(stats, code)
    assert counts == {quarter_hour(NOON - DAY): 20, quarter_hour(NOON): 20}
    assert [await counted(stats, other) for other in similar] == [1, 1, 1]


async def test_a_visitor_is_counted_once_a_day(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, visitor="ann"), event(1, visitor="ann"), event(2, visitor="bob"), event(3))
    await record(stats, event(4, visitor="ann", at=NOON + timedelta(hours=11)))
    assert await visitors(stats) == 2


async def test_new_visitors_are_counted_in_a_large_batch_with_returning_ones(stats: AnalyticsRepository) -> None:
    codes = [f'"ü\\{number}' for number in range(600)]
    await record(stats, *(event(number, code, visitor="ann") for number, code in enumerate(codes)))
    visits = product(codes, ("ann", "bob"))
    await record(stats, *(event(number, code, visitor=name) for number, (code, name) in enumerate(visits, 600)))
    assert [link.visitors for link in await stats.get_many(codes)] == [2] * 600


async def test_a_visitor_is_counted_again_on_another_day(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, visitor="ann"), event(1, visitor="ann", at=NOON - DAY))
    assert await visitors(stats) == 2


async def test_a_visitor_is_counted_for_each_link(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, "cat", visitor="ann"), event(1, "dog", visitor="ann"))
    assert (await visitors(stats, "cat"), await visitors(stats, "dog")) == (1, 1)


async def test_the_number_of_visitors_is_accurate_to_two_percent(stats: AnalyticsRepository) -> None:
    many, few = 20_000, 2_000
    days = [*((number, NOON) for number in range(many))]
    days += [(number, NOON - DAY * back) for number in range(few) for back in (1, 2)]
    for first in range(0, len(days), 2_000):
        batch = [
            event(first + seq, at=at, visitor=f"visitor {number}")
            for seq, (number, at) in enumerate(days[first : first + 2_000])
        ]
        await stats.record(batch)
    assert await visitors(stats) == pytest.approx(many + 2 * few, rel=0.02)


async def test_a_closed_day_keeps_its_visitors(stats: AnalyticsRepository) -> None:
    await record(stats, *(event(seq, visitor=f"visitor {seq % 5}") for seq in range(10)))
    await stats.clean_up(NOON + 10 * DAY)
    assert await visitors(stats) == 5
    await stats.clean_up(NOON + 11 * DAY)
    assert await visitors(stats) == 5


async def test_late_events_of_a_closed_day_add_no_visitors(
    stats: AnalyticsRepository, request: pytest.FixtureRequest
) -> None:
    if isinstance(stats, RedisAnalytics):
        reason = "Redis closes a day of a link only with its next access, see test_redis_visitors.py"
        request.applymarker(pytest.mark.xfail(strict=True, reason=reason))
    await record(stats, event(0, visitor="ann"))
    await stats.clean_up(NOON + 10 * DAY)
    assert await record(stats, event(1, visitor="ann"), event(2, visitor="bob")) == (2, 0)
    assert (await counted(stats), await visitors(stats)) == (3, 1)


async def test_a_day_stays_open_for_a_week(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, visitor="ann"))
    await stats.clean_up(NOON + 7 * DAY)
    await record(stats, event(1, visitor="ann"), event(2, visitor="bob"))
    assert await visitors(stats) == 2


# ---- the list of links, sorted by clicks


async def record_accesses(stats: AnalyticsRepository, **times: int) -> None:
    codes = [code for code, often in times.items() for _ in range(often)]
    await record(stats, *(event(seq, code) for seq, code in enumerate(codes)))


async def top_links(stats: AnalyticsRepository, limit: int, offset: int = 0) -> Sequence[tuple[str, int]]:
    return [(of_link.code, of_link.access_count) for of_link in (await stats.top(limit, offset)).items]


async def test_links_are_sorted_by_accesses_and_then_by_code(stats: AnalyticsRepository) -> None:
    await record_accesses(stats, cat=3, dog=5, ant=3, Bee=3, eel=1)
    assert await top_links(stats, 10) == [("dog", 5), ("Bee", 3), ("ant", 3), ("cat", 3), ("eel", 1)]


async def test_pages_do_not_overlap(stats: AnalyticsRepository) -> None:
    await record_accesses(stats, cat=3, dog=5, ant=3, bee=3, eel=1)
    pages = [await top_links(stats, 2, offset) for offset in (0, 2, 4, 6)]
    assert pages == [[("dog", 5), ("ant", 3)], [("bee", 3), ("cat", 3)], [("eel", 1)], []]


async def test_each_page_contains_the_total_number_of_links(stats: AnalyticsRepository) -> None:
    await record_accesses(stats, cat=1, dog=2, ant=2)
    await record(stats, event(100, "cat"), event(101, "new"), event(102, "new"))
    for limit, offset in ((1, 0), (10, 0), (1, 50)):
        assert (await stats.top(limit, offset)).total == 4


async def test_a_page_contains_the_same_counts_as_a_request_for_a_single_link(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, visitor="ann"), event(1, user_agent="curl/7.88.1"), event(2, "dog", at=NOON - DAY))
    shown = (await stats.top(10, 0)).items
    assert list(shown) == [await stats.get("cat"), await stats.get("dog")]


async def test_new_accesses_change_the_order(stats: AnalyticsRepository) -> None:
    await record_accesses(stats, cat=3, dog=2)
    await record(stats, event(100, "dog"), event(101, "dog"))
    assert await top_links(stats, 10) == [("dog", 4), ("cat", 3)]


# ---- deleting the counts of links


async def test_all_counts_of_deleted_links_are_removed(stats: AnalyticsRepository) -> None:
    await record(stats, *(event(seq, "cat", at=NOON - seq * DAY, visitor="ann") for seq in range(8)))
    await record(stats, event(100, "dog", visitor="ann"), event(101, "eel"))
    await stats.delete(["cat", "eel", "never followed"])
    assert await stats.get_many(["cat", "eel"]) == []
    assert await stats.days("cat", TODAY - 20, TODAY) == {}
    assert await top_links(stats, 10) == [("dog", 1)]
    assert (await stats.top(10, 0)).total == 1
    assert (await record_of_day(stats, ALL_LINKS))["8c"] == 3


async def test_late_events_of_a_deleted_link_are_counted_from_zero(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, visitor="ann"), event(1, visitor="bob", at=NOON - DAY))
    await stats.delete(["cat"])
    assert await record(stats, event(0, visitor="ann"), event(2, visitor="ann")) == (1, 1)
    assert (await counted(stats), await visitors(stats)) == (1, 1)
    await stats.delete(["cat"])
    assert await stats.get("cat") is None


async def test_links_can_be_deleted_while_others_are_counted(stats: AnalyticsRepository) -> None:
    async def count_and_list() -> None:
        for seq in range(100):
            await record(stats, event(seq, "cat"), event(1000 + seq, "dog"))
            await stats.top(10, 0)

    async with asyncio.TaskGroup() as group:
        counting = group.create_task(count_and_list())
        while not counting.done():
            await stats.delete(["cat"])
    assert await counted(stats, "dog") == 100


async def test_ping_and_clean_up_work_without_data(stats: AnalyticsRepository) -> None:
    await stats.ping()  # raises an error if the store is not available
    await stats.clean_up(NOON)
    await stats.ping()
