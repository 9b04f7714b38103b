"""How much memory cached links need, when they are evicted, and that the garbage collector ignores them."""

import gc
import random
import string
import tracemalloc
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest

from tests.links.fake_repository import NOON, ManualClock, a_link
from urlshortener.links.cache import LIFE_SECONDS, LinkCache, microseconds
from urlshortener.links.link import Link

_MAX_BYTES_PER_LINK = 262  # so that a million links fit into 250 MiB


def keep(cache: LinkCache, link: Link, *, from_primary: bool = True) -> bool:
    with cache.reading() as reading:
        return cache.put(link, reading, from_primary=from_primary)


def cache_with_listener(max_bytes: int, clock: ManualClock | None = None) -> LinkCache:
    cache = LinkCache(max_bytes, clock or ManualClock())
    cache.connected(None)
    return cache


def test_the_least_recently_used_entries_are_evicted_first() -> None:
    links = [a_link(code) for code in ("ant", "bee", "cat")]
    cache = cache_with_listener(1 << 20)
    for link in links:
        keep(cache, link)
    cache._max_bytes = cache.bytes
    assert cache.live_location(b"ant", b"", 0) is not None
    keep(cache, a_link("dog"))
    keep(cache, a_link("elk"))
    held = [code for code in ("ant", "bee", "cat", "dog", "elk") if cache._entry(code)]
    assert held == ["ant", "dog", "elk"]


def test_an_entry_larger_than_the_cache_is_not_kept() -> None:
    cache = cache_with_listener(300)
    keep(cache, a_link("cat", "https://example.org/" + "x" * 400))
    assert (len(cache), cache.bytes) == (0, 0)


def test_the_cache_stays_below_its_limit_and_reports_the_size_of_its_entries() -> None:
    cache = cache_with_listener(50_000)
    chance = random.Random(7)
    for _ in range(5000):
        code = chance.choice(("Ab", "AB")) + str(chance.randrange(200))
        match chance.randrange(4):
            case 0:
                cache.remove(code)
            case 1:
                cache.changed(code)
            case _:
                keep(cache, a_link(code, "https://example.org/" + "x" * chance.randrange(500)))
        assert cache.bytes <= 50_000
    entries = cache._entries
    assert len(entries) == len(cache) > 20
    assert cache.bytes == sum(135 + len(code) + len(entry) for code, entry in entries.items())
    assert sorted(code for code in cache._ring if code) == sorted(entries)
    assert sorted(b"".join(cache._spellings._buckets.values()).split()) == sorted(entries)
    assert len(cache._ring) == len(cache._marks) == len(entries) + len(cache._free_slots)


def _some_links(number: int) -> list[Link]:
    chance = random.Random(7)
    at = datetime(2026, 1, 1, tzinfo=UTC)
    codes = ("".join(chance.choices(string.ascii_letters + string.digits, k=8)) for _ in range(number))
    target = "https://example.org/some/page"  # with the random suffix, 59 bytes on average, as in practice
    return [Link(UUID(int=0), code, target + "x" * chance.randrange(60), at, at) for code in codes]


@pytest.mark.parametrize("number", [21_900, 43_600])
def test_the_estimated_size_matches_the_allocated_memory_and_a_million_links_fit_into_250_mebibytes(
    number: int,
) -> None:
    """The cache's dictionary doubles its size when it is two thirds full.

    With 21,900 links, it has just grown, so each link needs the most memory. With 43,600, it is about to grow again, so
    each link needs the least.
    """
    cache = cache_with_listener(1 << 40)
    links = _some_links(number)
    tracemalloc.start()
    try:
        before, _ = tracemalloc.get_traced_memory()
        for link in links:
            keep(cache, link)
        taken = tracemalloc.get_traced_memory()[0] - before
    finally:
        tracemalloc.stop()
    assert 0.85 * taken < cache.bytes < 1.25 * taken
    assert taken / number < _MAX_BYTES_PER_LINK


def test_links_that_only_later_versions_allow_are_cached() -> None:
    cache = cache_with_listener(1 << 20)
    link = a_link("größe-👩‍💻@go.example", "https://example.org/".ljust(8000, "x"))
    keep(cache, link)
    assert cache.known(link.code) == link.destination
    assert cache.live_location(link.code.encode(), b"", 0) == link.target.encode()


def test_the_garbage_collector_does_not_track_entries() -> None:
    cache = cache_with_listener(1 << 30)
    for link in _some_links(1000):
        keep(cache, link)
    assert not gc.is_tracked(cache._entries)
    assert not any(map(gc.is_tracked, cache._entries.values()))


def test_a_link_has_a_location_until_its_expiry() -> None:
    cache = cache_with_listener(1 << 20)
    expires_at = NOON + timedelta(microseconds=1)
    keep(cache, Link(UUID(int=0), "cat", "https://example.org/", NOON, NOON, expires_at))
    assert cache.live_location(b"cat", b"", microseconds(NOON)) == b"https://example.org/"
    assert cache.live_location(b"cat", b"", microseconds(expires_at)) is None
    known = cache.known("cat")
    assert known is not None and known.expires_at == expires_at


@pytest.mark.parametrize("state", [{"enabled": False}, {"deleted_at": NOON}])
def test_a_disabled_or_deleted_link_is_cached_without_a_location(state: dict[str, object]) -> None:
    cache = cache_with_listener(1 << 20)
    keep(cache, Link(UUID(int=0), "cat", "https://example.org/", NOON, NOON, **state))  # type: ignore[arg-type]
    assert cache.live_location(b"cat", b"", 0) is None
    known = cache.known("cat")
    assert known is not None and known.is_gone


def test_a_location_is_returned_only_while_the_entry_is_fresh() -> None:
    clock = ManualClock()
    cache = cache_with_listener(1 << 20, clock)
    keep(cache, a_link("cat"), from_primary=False)
    clock.advance(LIFE_SECONDS - 0.1)
    assert cache.live_location(b"cat", b"", 0) is not None
    clock.advance(0.1)
    assert cache.live_location(b"cat", b"", 0) is None
    keep(cache, a_link("cat"))
    clock.advance(86400)
    assert cache.live_location(b"cat", b"", 0) is not None
    cache.changed("cat")
    assert cache.live_location(b"cat", b"", 0) is None
    keep(cache, a_link("cat"))
    cache.lost(0)
    assert cache.live_location(b"cat", b"", 0) is not None
    cache.expire_if_disconnected()
    assert cache.live_location(b"cat", b"", 0) is None
