"""LinkResolver with a fake repository."""

import asyncio
import time
from collections.abc import AsyncIterator
from datetime import timedelta

import pytest

from tests.links.fake_repository import NOON, FakeLinkRepository, ManualClock, a_link, until
from tests.links.resolvers import OUTAGE, READS, STALE_MAX, move, started_resolver, target_of
from urlshortener import telemetry
from urlshortener.errors import StoreUnavailable
from urlshortener.links import resolver as resolver_module
from urlshortener.links.cache import LISTENER_GRACE_SECONDS
from urlshortener.links.link import Link
from urlshortener.links.resolver import LinkResolver


@pytest.fixture
def clock() -> ManualClock:
    return ManualClock()


@pytest.fixture
def store() -> FakeLinkRepository:
    return FakeLinkRepository()


@pytest.fixture
async def resolver(store: FakeLinkRepository, clock: ManualClock) -> AsyncIterator[LinkResolver]:
    async with started_resolver(store, clock) as resolver:
        yield resolver


# fresh and stale links


async def test_a_resolved_link_is_cached(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.primary["cat"] = a_link("cat")
    assert resolver.known("cat") is None
    await resolver.resolve("cat")
    assert resolver.known("cat") == store.primary["cat"].destination
    await resolver.resolve("cat")
    assert len(store.calls) == 1


async def test_deleted_links_are_returned(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.primary["cat"] = Link(a_link("cat").id, "cat", "https://x.example/", NOON, NOON, deleted_at=NOON)
    link = await resolver.resolve("cat")
    assert link is not None
    assert not link.is_live(NOON)


async def test_changed_links_are_looked_up_again_after_the_listener_has_reconnected(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    for code in ("cat", "dog"):
        store.primary[code] = a_link(code, "https://old.example/")
        await resolver.resolve(code)
    listener = await store.wait_for_listener()
    listener.lost(0)
    assert not resolver.is_listening
    assert resolver.known("cat") is not None
    move(store, "cat", "https://new.example/", 2)
    listener.connected({"cat"})
    assert resolver.known("dog") is not None
    assert resolver.known("cat") is None
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_all_links_are_looked_up_again_if_the_listener_reconnects_without_the_missed_changes(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat", "https://old.example/")
    await resolver.resolve("cat")
    move(store, "cat", "https://new.example/", 2)
    (await store.wait_for_listener()).connected(None)
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_links_become_stale_at_once_if_the_lost_listener_was_silent_for_too_long(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    """For example, after the process was frozen."""
    store.primary["cat"] = a_link("cat")
    await resolver.resolve("cat")
    (await store.wait_for_listener()).lost(LISTENER_GRACE_SECONDS)
    assert resolver.known("cat") is None


@pytest.mark.parametrize("is_back", [False, True])
async def test_links_become_stale_after_a_grace_period_unless_the_listener_reconnects(
    resolver: LinkResolver, store: FakeLinkRepository, monkeypatch: pytest.MonkeyPatch, is_back: bool
) -> None:
    monkeypatch.setattr(resolver_module, "LISTENER_GRACE_SECONDS", 0.05)
    store.primary["cat"] = a_link("cat")
    await resolver.resolve("cat")
    (await store.wait_for_listener()).lost(0)
    if is_back:
        (await store.wait_for_listener()).connected(())
        await asyncio.sleep(0.1)
        assert resolver.known("cat") is not None
    else:
        await until(lambda: resolver.known("cat") is None)


async def test_a_notification_causes_a_new_lookup(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.primary["cat"] = a_link("cat", "https://old.example/")
    await resolver.resolve("cat")
    move(store, "cat", "https://new.example/", 2)
    (await store.wait_for_listener()).changed("cat")
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_a_lookup_is_repeated_if_the_link_changes_meanwhile(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat", "https://old.example/")
    release = store.hold("find_many_on_replica")
    resolving = asyncio.create_task(target_of(resolver, "cat"))
    await until(lambda: bool(store.calls))
    move(store, "cat", "https://new.example/", 2)
    (await store.wait_for_listener()).changed("cat")
    release.set()
    assert await resolving == "https://new.example/"
    assert resolver.known("cat") == store.primary["cat"].destination


async def test_a_lookup_without_a_result_is_repeated_if_the_link_changes_meanwhile(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    release = store.hold("find_many")
    resolving = asyncio.create_task(target_of(resolver, "cat"))
    await until(lambda: bool(store.called("find_many")))
    move(store, "cat", "https://new.example/", 2)
    (await store.wait_for_listener()).changed("cat")
    release.set()
    assert await resolving == "https://new.example/"


async def test_a_recently_changed_link_is_read_from_the_primary(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    old = a_link("cat", "https://old.example/")
    store.replica = {"cat": old}
    move(store, "cat", "https://new.example/", 2)
    (await store.wait_for_listener()).changed("cat")  # the link is not cached
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_the_primary_is_read_if_the_replica_has_an_older_version_than_the_cache(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.replica = {}
    move(store, "cat", "https://new.example/", 2)
    await resolver.resolve("cat")
    store.replica = {"cat": a_link("cat", "https://old.example/")}
    await lose_listener(store)
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_links_from_a_current_replica_stay_fresh(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    store.replica = {"cat": a_link("cat")}
    await resolver.resolve("cat")
    clock.advance(timedelta(days=7))
    assert resolver.known("cat") is not None
    assert store.called("find_many") == []


async def test_a_replica_that_is_behind_is_ignored_while_the_listener_is_connected(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.replica, store.replica_is_behind = {"cat": a_link("cat", "https://old.example/")}, True
    move(store, "cat", "https://new.example/", 2)
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_without_a_listener_links_from_a_replica_are_fresh_for_a_minute(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    await lose_listener(store)
    store.replica, store.replica_is_behind = {"cat": a_link("cat")}, True
    await resolver.resolve("cat")
    assert store.called("find_many") == []
    clock.advance(59)
    assert resolver.known("cat") is not None
    clock.advance(1)
    assert resolver.known("cat") is None


# lookups


async def test_lookups_of_one_event_loop_iteration_share_a_query(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    codes = [f"code{number}" for number in range(100)]
    store.primary = {code: a_link(code) for code in codes}
    links = await asyncio.gather(*map(resolver.resolve, codes))
    assert links == [store.primary[code].destination for code in codes]
    assert store.called("find_many_on_replica") == [frozenset(codes)]
    assert store.called("find_many") == []


async def test_concurrent_requests_for_a_code_share_a_lookup(
    resolver: LinkResolver, store: FakeLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With the default timeout, a slow test run would query the primary too.
    monkeypatch.setattr(resolver_module, "REPLICA_TIMEOUT_SECONDS", 60)
    store.primary["cat"] = a_link("cat")
    release = store.hold("find_many_on_replica")
    visitors = []
    for _ in range(10):  # in ten event-loop iterations
        visitors += [asyncio.create_task(resolver.resolve("cat")) for _ in range(100)]
        await asyncio.sleep(0.001)
    release.set()
    assert set(await asyncio.gather(*visitors)) == {store.primary["cat"].destination}
    assert len(store.calls) == 1


async def test_a_cancelled_request_does_not_cancel_a_shared_lookup(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat")
    release = store.hold("find_many_on_replica")
    cancelled, remaining = asyncio.create_task(resolver.resolve("cat")), asyncio.create_task(resolver.resolve("cat"))
    await until(lambda: bool(store.calls))
    cancelled.cancel()
    await asyncio.wait((cancelled,))
    release.set()
    assert await remaining == store.primary["cat"].destination


async def test_a_miss_on_the_replica_is_looked_up_on_the_primary(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.replica = {}
    store.primary["cat"] = a_link("cat")
    assert await resolver.resolve("cat") == store.primary["cat"].destination
    assert await resolver.resolve("unknown") is None


async def test_without_a_replica_a_lookup_is_one_query(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.has_replica = False
    store.primary["cat"] = a_link("cat")
    assert await resolver.resolve("cat") == store.primary["cat"].destination
    assert await resolver.resolve("unknown") is None
    assert store.called("find_many") == [{"cat"}, {"unknown"}]
    assert store.called("find_many_on_replica") == []


async def test_a_link_is_reported_as_missing_only_after_a_read_that_began_after_the_request(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    release = store.hold("find_many")
    early = asyncio.create_task(resolver.resolve("cat"))
    await until(lambda: bool(store.called("find_many")))
    store.primary["cat"] = a_link("cat")  # created by another process before the second request
    late = asyncio.create_task(resolver.resolve("cat"))
    await asyncio.sleep(0)
    release.set()
    assert await early is None
    assert await late == store.primary["cat"].destination


async def test_after_a_miss_only_the_primary_is_read_for_a_few_seconds(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    assert await resolver.resolve("cat") is None
    store.primary["cat"] = a_link("cat")  # created by another process: new links cause no notification
    assert await resolver.resolve("cat") == store.primary["cat"].destination
    assert len(store.called("find_many_on_replica")) == 1
    assert len(store.called("find_many")) == 2

    assert await resolver.resolve("dog") is None
    clock.advance(5)
    assert await resolver.resolve("dog") is None
    assert len(store.called("find_many_on_replica")) == 3


async def test_an_unreachable_primary_is_an_error_and_not_a_missing_link(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.replica = {}
    store.fail(OUTAGE, "find_many")
    with pytest.raises(StoreUnavailable):
        await resolver.resolve("cat")


async def test_a_replica_that_fails_or_hangs_is_skipped(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.primary = {"cat": a_link("cat"), "dog": a_link("dog")}
    store.fail(OUTAGE, "find_many_on_replica")
    assert await resolver.resolve("cat") is not None
    store.recover()
    store.hold("find_many_on_replica")
    assert await resolver.resolve("dog") is not None


async def test_an_uncached_link_is_unavailable_within_a_second_if_the_database_hangs(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.hold(*READS)
    began = time.monotonic()
    with pytest.raises(StoreUnavailable):
        await resolver.resolve("cat")
    assert time.monotonic() - began < 1.0


async def test_a_lookup_is_rejected_at_once_if_too_many_are_waiting(
    resolver: LinkResolver, store: FakeLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(resolver._replica, "_max_waiting", 10)
    outcomes = await asyncio.gather(*(resolver.resolve(f"c{n}") for n in range(11)), return_exceptions=True)
    assert outcomes[:10] == [None] * 10
    assert isinstance(outcomes[10], StoreUnavailable)


# outages


async def cache_stale_links(resolver: LinkResolver, store: FakeLinkRepository, *codes: str) -> None:
    """Cache links, make them stale, and disconnect the listener."""
    for code in codes:
        store.primary[code] = a_link(code)
        await resolver.resolve(code)
    await lose_listener(store)


async def lose_listener(store: FakeLinkRepository) -> None:
    """Make all cached links stale, and disconnect the listener."""
    (await store.wait_for_listener()).connected(None)
    (await store.wait_for_listener()).lost(0)


async def test_cached_links_are_served_at_once_during_an_outage(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    await cache_stale_links(resolver, store, "cat")
    store.fail(OUTAGE, *READS)
    served = telemetry.STALE_SERVED._value.get()
    began = time.monotonic()
    for _ in range(100):
        assert await target_of(resolver, "cat") == "https://example.org/"
    assert time.monotonic() - began < 0.1
    assert telemetry.STALE_SERVED._value.get() - served == 100


async def test_a_hanging_database_delays_only_the_first_request_by_100_ms(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    await cache_stale_links(resolver, store, "cat", "dog")
    store.hold(*READS)
    began = time.monotonic()
    assert await target_of(resolver, "cat") is not None
    assert 0.09 < time.monotonic() - began < 0.15
    began = time.monotonic()
    for code in ("cat", "dog") * 50:
        assert await target_of(resolver, code) is not None
    assert time.monotonic() - began < 0.1


async def test_a_lookup_that_takes_too_long_continues_and_refreshes_the_cache(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    await cache_stale_links(resolver, store, "cat")
    move(store, "cat", "https://new.example/", 2)
    release = store.hold(*READS)
    assert await target_of(resolver, "cat") == "https://example.org/"
    release.set()
    await until(lambda: resolver.known("cat") == store.primary["cat"].destination)


async def test_an_unavailable_database_is_probed_once_per_second(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    await cache_stale_links(resolver, store, "cat")
    store.fail(OUTAGE, *READS)
    await resolver.resolve("cat")
    asked = len(store.called("find_many"))
    for _ in range(100):
        clock.advance(0.1)
        await resolver.resolve("cat")
        await asyncio.sleep(0.001)
    assert 8 <= len(store.called("find_many")) - asked <= 10


async def test_no_request_waits_for_a_hanging_probe(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    await cache_stale_links(resolver, store, "cat", "dog")
    store.hold(*READS)
    await resolver.resolve("cat")
    began = time.monotonic()
    for _ in range(4):
        clock.advance(0.75 * resolver_module.OUTAGE_SECONDS)
        assert await target_of(resolver, "dog") is not None
    assert time.monotonic() - began < 0.09


async def test_links_are_refreshed_after_an_outage(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    await cache_stale_links(resolver, store, "cat", "dog")
    store.fail(OUTAGE, *READS)
    await resolver.resolve("cat")
    store.recover()
    move(store, "cat", "https://new.example/", 2)
    move(store, "dog", "https://new.example/", 2)
    clock.advance(resolver_module.PROBE_SECONDS)
    assert await target_of(resolver, "cat") == "https://example.org/"
    await until(lambda: resolver.known("cat") is not None)
    assert await target_of(resolver, "cat") == "https://new.example/"
    assert await target_of(resolver, "dog") == "https://new.example/"


async def test_a_stale_link_is_looked_up_again_some_seconds_after_a_failure(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    await cache_stale_links(resolver, store, "cat")
    store.fail(OUTAGE, *READS)
    await resolver.resolve("cat")
    store.recover()
    move(store, "cat", "https://new.example/", 2)
    clock.advance(resolver_module.OUTAGE_SECONDS)
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_a_cached_link_is_served_until_stale_max_after_the_listener_was_lost(
    resolver: LinkResolver, store: FakeLinkRepository, clock: ManualClock
) -> None:
    store.primary["cat"] = a_link("cat")
    await resolver.resolve("cat")
    clock.advance(timedelta(days=30))  # the link stays fresh
    await lose_listener(store)
    store.fail(OUTAGE, *READS)
    clock.advance(STALE_MAX)
    assert await resolver.resolve("cat") is not None
    clock.advance(1)
    with pytest.raises(StoreUnavailable):
        await resolver.resolve("cat")


async def test_the_old_version_of_a_changed_link_is_served_during_an_outage(
    resolver: LinkResolver, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat")
    await resolver.resolve("cat")
    (await store.wait_for_listener()).changed("cat")
    store.fail(OUTAGE, *READS)
    assert await target_of(resolver, "cat") == "https://example.org/"


# startup


async def test_the_newest_links_are_loaded_at_startup_and_stay_fresh(
    clock: ManualClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(resolver_module, "WARM_PAGE", 4)
    links = [
        Link(a_link("x").id, f"code{age}", "https://example.org/", NOON - timedelta(hours=age), NOON)
        for age in range(20)
    ]
    store = FakeLinkRepository(*links)
    resolver = LinkResolver(store, cache_max_bytes=1 << 24, warm_links=10, stale_max=STALE_MAX, clock=clock)
    starting = asyncio.create_task(resolver.start())
    (await store.wait_for_listener()).connected(None)
    await starting
    clock.advance(3600)
    assert [link.code for link in links if resolver.known(link.code)] == [f"code{age}" for age in range(10)]
    assert store.called("find_many_on_replica") == []
    await resolver.stop()


async def test_loading_links_at_startup_ends_after_the_last_link(clock: ManualClock) -> None:
    store = FakeLinkRepository(a_link("cat"))
    resolver = LinkResolver(store, cache_max_bytes=1 << 24, warm_links=10, stale_max=STALE_MAX, clock=clock)
    starting = asyncio.create_task(resolver.start())
    (await store.wait_for_listener()).connected(None)
    async with asyncio.timeout(0.5):
        await starting
    assert resolver.known("cat") is not None
    await resolver.stop()


async def test_loading_links_at_startup_stops_when_the_cache_is_full(clock: ManualClock) -> None:
    links = [Link(a_link("x").id, f"{n}", "https://example.org/", NOON - timedelta(hours=n), NOON) for n in range(100)]
    store = FakeLinkRepository(*links)
    resolver = LinkResolver(store, cache_max_bytes=14_000, warm_links=100, stale_max=STALE_MAX, clock=clock)
    starting = asyncio.create_task(resolver.start())
    (await store.wait_for_listener()).connected(None)
    await starting
    loaded = [n for n in range(100) if resolver.known(f"{n}")]
    assert loaded == list(range(len(loaded)))
    assert 10 < len(loaded) < 40
    await resolver.stop()


@pytest.mark.parametrize("how", ["fails", "hangs"])
async def test_an_unavailable_database_delays_startup_by_at_most_two_seconds(
    store: FakeLinkRepository, how: str
) -> None:
    store.primary["cat"] = a_link("cat")
    if how == "fails":
        store.fail(OUTAGE, *READS)
    else:
        store.hold(*READS)
    resolver = LinkResolver(store, cache_max_bytes=1 << 24, warm_links=100, stale_max=STALE_MAX)
    began = time.monotonic()
    await resolver.start()
    assert time.monotonic() - began < 2.2
    store.recover()
    await until(lambda: resolver.known("cat") is not None)
    await resolver.stop()


async def test_a_failed_listener_is_restarted(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.break_listening()
    again = await store.wait_for_listener()
    assert not resolver.is_listening
    again.connected(None)
    assert resolver.is_listening


# management and metrics


async def test_find_reads_the_primary(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.replica = {"cat": a_link("cat", "https://old.example/")}
    move(store, "cat", "https://new.example/", 2)
    assert await resolver.resolve("cat") == store.replica["cat"].destination
    assert await resolver.find("cat") == store.primary["cat"]
    assert resolver.known("cat") == store.primary["cat"].destination
    assert await resolver.find("never") is None


async def test_the_cache_has_metrics(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    def counted(held: str) -> float:
        return telemetry.REGISTRY.get_sample_value("link_cache_lookups_total", {"held": held}) or 0

    before = {held: counted(held) for held in ("fresh", "expired", "absent")}
    store.primary["cat"] = a_link("cat")
    await resolver.resolve("cat")
    resolver.known("cat")
    resolver.known("never")
    await resolver.resolve("cat")
    (await store.wait_for_listener()).changed("cat")
    await resolver.resolve("cat")
    await until(lambda: counted("fresh") > before["fresh"])
    assert {held: counted(held) - before[held] for held in before} == {"fresh": 2, "expired": 1, "absent": 1}
    assert telemetry.REGISTRY.get_sample_value("link_cache_links") == 1
    assert telemetry.REGISTRY.get_sample_value("link_listener_connected") == 1
    assert (telemetry.REGISTRY.get_sample_value("link_cache_bytes") or 0) > 150


# other spellings during an outage


@pytest.mark.parametrize(
    ("cached", "requested", "expected"),
    [
        (["sale"], "SALE", "sale"),
        (["SummerSale"], "summersale", "SummerSale"),
        (["SummerSale"], "summer", None),
        (["DOG"], "Dog", None),
        (["Dog"], "DOG", None),
        (["Dog"], "dog", None),
        (["Dog", "DOG"], "dog", "DOG"),
        (["Dog", "DOG"], "Dog", "Dog"),
    ],
)
async def test_a_new_spelling_finds_its_cached_link_during_an_outage_but_never_another_link(
    resolver: LinkResolver, store: FakeLinkRepository, cached: list[str], requested: str, expected: str | None
) -> None:
    store.case_variants.add("Dog")  # an earlier version has created both DOG and Dog
    for code in cached:
        store.primary[code] = a_link(code)
        await resolver.resolve(code)
    store.fail(OUTAGE, *READS)
    if expected is None:
        with pytest.raises(StoreUnavailable):
            await resolver.resolve(requested)
    else:
        assert await resolver.resolve(requested) == store.primary[expected].destination
        calls = len(store.calls)
        assert await resolver.resolve(requested) == store.primary[expected].destination
        assert len(store.calls) == calls, "once the outage is known, no request waits for the database"


async def test_no_other_spelling_is_served_before_the_case_variants_are_read(store: FakeLinkRepository) -> None:
    resolver = LinkResolver(store, cache_max_bytes=1 << 20, warm_links=0, stale_max=STALE_MAX)
    store.primary["sale"] = a_link("sale")
    await resolver.resolve("sale")
    store.fail(OUTAGE, *READS)
    with pytest.raises(StoreUnavailable):
        await resolver.resolve("SALE")
