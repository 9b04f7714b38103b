"""LinkResolver serves cached links while the database is unavailable."""

import asyncio
import time
from datetime import timedelta

import pytest

from tests.links.fake_repository import FakeLinkRepository, ManualClock, a_link, until
from tests.links.resolvers import OUTAGE, READS, STALE_MAX, lose_listener, move, target_of
from urlshortener import telemetry
from urlshortener.errors import StoreUnavailable
from urlshortener.links import resolver as resolver_module
from urlshortener.links.resolver import LinkResolver


async def cache_stale_links(resolver: LinkResolver, store: FakeLinkRepository, *codes: str) -> None:
    """Cache links, make them stale, and disconnect the listener."""
    for code in codes:
        store.primary[code] = a_link(code)
        await resolver.resolve(code)
    await lose_listener(store)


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
