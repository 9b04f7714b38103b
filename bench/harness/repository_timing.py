"""Measure how long a link repository takes to find, list and create links."""

import random
import statistics
import time
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, datetime, timedelta
from uuid import uuid4

from bench.harness import traffic
from urlshortener.links import codes
from urlshortener.links.link import Draft, Link
from urlshortener.links.repository import LinkRepository
from urlshortener.links.selection import PageCursor

_PAGE = 100
_BATCH = 64
_MADE_FROM = datetime(2026, 1, 1, tzinfo=UTC)  # links.py creates one link for each millisecond since then


async def milliseconds_to_read(store: LinkRepository, links: int, times: int = 200) -> Mapping[str, float]:
    """Return the median times to find and to list links."""

    async def look_up() -> None:
        wanted = [traffic.code_of(random.randint(1, links)) for _ in range(_BATCH)]
        assert len(await store.find_many(wanted)) == len(set(wanted))

    async def miss() -> None:
        assert not await store.find_many([codes.random_code() for _ in range(_BATCH)])

    async def newest() -> None:
        assert len((await store.page(_PAGE)).links) == _PAGE

    async def deep() -> None:
        middle = _MADE_FROM + timedelta(milliseconds=links / 2)
        assert len((await store.page(_PAGE, PageCursor(middle, uuid4()))).links) == _PAGE

    return {
        f"{_BATCH} lookups": await _median(look_up, times),
        f"{_BATCH} lookups of unknown codes": await _median(miss, times),
        f"listing the newest {_PAGE} links": await _median(newest, times),
        f"listing {_PAGE} links in the middle": await _median(deep, times),
    }


async def milliseconds_to_create(store: LinkRepository, links: int, times: int = 200) -> Mapping[str, float]:
    """Return the median time to create links."""

    async def create() -> None:
        now = datetime.now(UTC)
        drafts = [Draft(uuid4(), codes.random_code(), traffic.target_of(1), now) for _ in range(_BATCH)]
        assert all(isinstance(made, Link) for made in await store.add_many(drafts))

    return {f"{_BATCH} creates": await _median(create, times)}


async def _median(call: Callable[[], Awaitable[None]], times: int) -> float:
    took = []
    for _ in range(times):
        started = time.perf_counter()
        await call()
        took.append(time.perf_counter() - started)
    return 1000 * statistics.median(took)
