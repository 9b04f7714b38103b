"""Fixtures that run a LinkResolver with a fake repository."""

from collections.abc import AsyncIterator

import pytest

from tests.links.fake_repository import FakeLinkRepository, ManualClock
from tests.links.resolvers import started_resolver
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
