"""Runs a LinkResolver with a fake repository."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

from tests.links.fake_repository import FakeLinkRepository, ManualClock, a_link
from urlshortener.errors import StoreUnavailable
from urlshortener.links.resolver import LinkResolver

OUTAGE = StoreUnavailable("unavailable")
READS = ("find_many", "find_many_on_replica", "page")
STALE_MAX = timedelta(hours=24)


@asynccontextmanager
async def started_resolver(store: FakeLinkRepository, clock: ManualClock) -> AsyncIterator[LinkResolver]:
    """Start a resolver with a connected listener and an empty cache."""
    resolver = LinkResolver(store, cache_max_bytes=1 << 24, warm_links=0, stale_max=STALE_MAX, clock=clock)
    starting = asyncio.create_task(resolver.start())
    (await store.wait_for_listener()).connected(None)
    await starting
    yield resolver
    store.recover()
    await resolver.stop()


async def target_of(resolver: LinkResolver, code: str) -> str | None:
    link = await resolver.resolve(code)
    return link.target if link else None


def move(store: FakeLinkRepository, code: str, target: str, version: int) -> None:
    """Change a link as another process would."""
    store.primary[code] = a_link(code, target, version)


async def lose_listener(store: FakeLinkRepository) -> None:
    """Make all cached links stale, and disconnect the listener."""
    (await store.wait_for_listener()).connected(None)
    (await store.wait_for_listener()).lost(0)
