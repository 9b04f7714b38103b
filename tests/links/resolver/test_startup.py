"""LinkResolver loads the newest links at startup."""

import asyncio
import time
from datetime import timedelta

import pytest

from tests.links.fake_repository import NOON, FakeLinkRepository, ManualClock, a_link, until
from tests.links.resolvers import OUTAGE, READS, STALE_MAX
from urlshortener.links import resolver as resolver_module
from urlshortener.links.link import Link
from urlshortener.links.resolver import LinkResolver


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
