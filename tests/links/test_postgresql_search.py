"""The search index of PostgreSQL finds exactly the links that were created in a range of time."""

import random
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import sqlalchemy as sa

from tests.links.stores import draft, migrated_database, opened
from urlshortener.database.postgresql_search import periods_between
from urlshortener.database.schema import links
from urlshortener.database.search import SearchScope
from urlshortener.links.sql_repository import SqlLinkRepository

_BOUNDARY = datetime.fromtimestamp(7 * 16**7, UTC)  # a period of every level begins here
_OFFSETS = sorted({sign * 16**level + step for sign in (-1, 1) for level in range(8) for step in (-1, 0, 1)})
_TIMES = [_BOUNDARY + timedelta(seconds=offset, microseconds=999_999) for offset in _OFFSETS]
_FIRST, _LAST = datetime(1, 1, 2, tzinfo=UTC), datetime(9999, 12, 30, tzinfo=UTC)


async def test_a_lookup_finds_the_links_between_two_times(request: pytest.FixtureRequest, tmp_path: Path) -> None:
    database = await migrated_database("postgresql", request, tmp_path)

    async def find(since: datetime | None, until: datetime | None) -> list[datetime]:
        is_found = database.search.look_up_texts([["link"]], SearchScope(since, until), {})
        statement = sa.select(links.c.created_at).where(is_found).order_by(links.c.created_at)
        return list(await database.read(lambda connection: connection.scalars(statement)))

    async with opened(SqlLinkRepository(database)) as store:
        await store.add_many([draft(f"link-{n}", created_at=time) for n, time in enumerate([_FIRST, *_TIMES, _LAST])])
        dice = random.Random(1)
        for _ in range(100):
            since, until = sorted(dice.choices(_TIMES, k=2))
            assert await find(since, until) == [time for time in _TIMES if since <= time <= until]
        assert await find(None, _FIRST) == [_FIRST]
        assert await find(_LAST, None) == [_LAST]
        assert await find(_TIMES[1], _TIMES[0]) == []


def test_any_range_needs_only_a_few_periods() -> None:
    assert max(len(list(periods_between(since, until))) for since in _TIMES for until in _TIMES) <= 2 * 15 * 8
