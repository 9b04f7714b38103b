"""A fixture that runs a test with every back end of AnalyticsRepository."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.analytics.stores import open_redis, open_sqlite
from urlshortener.analytics.repository import AnalyticsRepository


@pytest.fixture(params=["sqlite", "redis"])
async def stats(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[AnalyticsRepository]:
    store: AnalyticsRepository = open_redis(request) if request.param == "redis" else open_sqlite(tmp_path)
    yield store
    await store.close()
