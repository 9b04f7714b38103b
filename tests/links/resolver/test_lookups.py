"""How LinkResolver reads links from the replica and the primary, and how requests share a query."""

import asyncio
import time

import pytest

from tests.links.fake_repository import FakeLinkRepository, ManualClock, a_link, until
from tests.links.resolvers import OUTAGE, READS, move
from urlshortener.errors import StoreUnavailable
from urlshortener.links import resolver as resolver_module
from urlshortener.links.resolver import LinkResolver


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


async def test_find_reads_the_primary(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.replica = {"cat": a_link("cat", "https://old.example/")}
    move(store, "cat", "https://new.example/", 2)
    assert await resolver.resolve("cat") == store.replica["cat"].destination
    assert await resolver.find("cat") == store.primary["cat"]
    assert resolver.known("cat") == store.primary["cat"].destination
    assert await resolver.find("never") is None
