"""LinkResolver caches links, and looks them up again when they may have changed."""

import asyncio
from datetime import timedelta

import pytest

from tests.links.fake_repository import NOON, FakeLinkRepository, ManualClock, a_link, until
from tests.links.resolvers import lose_listener, move, target_of
from urlshortener import telemetry
from urlshortener.links import resolver as resolver_module
from urlshortener.links.cache import LISTENER_GRACE_SECONDS
from urlshortener.links.link import Link
from urlshortener.links.resolver import LinkResolver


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


async def test_a_failed_listener_is_restarted(resolver: LinkResolver, store: FakeLinkRepository) -> None:
    store.break_listening()
    again = await store.wait_for_listener()
    assert not resolver.is_listening
    again.connected(None)
    assert resolver.is_listening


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
