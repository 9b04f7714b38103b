"""Ordinary lists and pages do not wait for a search that reads many links."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import AsyncMock
from uuid import UUID

import pytest
import sqlalchemy as sa

from tests.links.stores import NOW, draft, migrated_database, opened, write
from urlshortener.database.base import Database
from urlshortener.database.schema import link_clicks, links, unclicked_links
from urlshortener.links import sql_lists
from urlshortener.links.filter_sample import SAMPLE_SIZE
from urlshortener.links.history import ActivityFilter
from urlshortener.links.selection import ACTIVE, CLICKS, CREATED, DELETED, DISABLED, UNCLICKED, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository

_LIMIT = 25


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> Database:
    return await migrated_database(request.param, request, tmp_path)


@pytest.fixture
async def store(database: Database) -> AsyncIterator[SqlLinkRepository]:
    """Half of the links have the tag `summer`. The others have `winter`, and are disabled. One more has `giraffe`."""
    tags = [*["summer", "winter"] * (SAMPLE_SIZE // 2), "giraffe"]
    async with opened(SqlLinkRepository(database)) as store:
        await store.add_many(
            [draft(f"code{n}", id=UUID(int=n), tags=(tag,), enabled=tag != "winter") for n, tag in enumerate(tags)]
        )
        yield store


@asynccontextmanager
async def _during_a_scan(database: Database) -> AsyncIterator[None]:
    started, may_end = asyncio.Event(), asyncio.Event()

    async def work(_: object) -> None:
        started.set()
        await may_end.wait()

    scan = asyncio.create_task(database.scan(work))
    await asyncio.wait_for(started.wait(), 10)
    try:
        yield
    finally:
        may_end.set()
        await scan  # raises an error if the block has waited for the time limit of the scan


async def test_ordinary_lists_do_not_wait_for_a_scan(database: Database, store: SqlLinkRepository) -> None:
    async with _during_a_scan(database):
        rare = await store.page(_LIMIT, None, LinkFilter("giraffe", space=""), CLICKS)
        common = await store.page(_LIMIT, None, LinkFilter("summer", space=""), CREATED)
        total = await store.count(LinkFilter("summer", space=""), _LIMIT)
        tagged = await store.find_codes(LinkFilter(tag="summer", space=""), _LIMIT, CLICKS)
        deleted = await store.count(LinkFilter(tag="summer", space="", state=DELETED), _LIMIT)
        exact_totals = [await store.count(LinkFilter(tag=tag, space=""), None) for tag in ("giraffe", "unused")]
        activity = await store.activity(ActivityFilter(), _LIMIT)
    assert (len(rare.links), deleted, exact_totals) == (1, 0, [1, 0])
    assert len(common.links) == total == len(tagged) == len(activity) == _LIMIT


@pytest.mark.parametrize(
    "selection",
    [
        LinkFilter("summer", tag="winter", space=""),
        LinkFilter("summer", state=DISABLED, space=""),
        LinkFilter("u", state=DISABLED, space=""),
    ],
)
async def test_a_search_for_common_values_that_never_occur_together_is_a_scan(
    database: Database, store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch, selection: LinkFilter
) -> None:
    monkeypatch.setattr(database, "scan", scan := AsyncMock(wraps=database.scan))
    assert not (await store.page(_LIMIT, None, selection, CLICKS)).links
    scan.assert_awaited_once()


async def test_counting_few_active_links_is_a_scan(
    database: Database, store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    await write(database, sa.update(links).values(enabled=links.c.code == "code0"))
    monkeypatch.setattr(database, "scan", scan := AsyncMock(wraps=database.scan))
    assert await store.count(LinkFilter("summer", state=ACTIVE, space=""), None) == 1
    assert await store.count(LinkFilter(state=ACTIVE, space=""), None) == 1
    assert scan.await_count == 2


async def test_the_exact_total_of_links_without_clicks_ignores_stale_rows(
    database: Database, store: SqlLinkRepository
) -> None:
    await write(database, sa.insert(link_clicks).values(code="code0", clicks=1, last_click_at=NOW))
    await write(database, sa.insert(unclicked_links).values(id=UUID(int=0), space="", created_at=NOW))
    assert await store.count(LinkFilter(state=UNCLICKED, space=""), None) == SAMPLE_SIZE


async def test_exact_totals_of_many_links_are_scans(
    database: Database, store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sql_lists, "_MAX_QUICK_COUNT", _LIMIT)
    monkeypatch.setattr(database, "scan", scan := AsyncMock(wraps=database.scan))
    assert await store.count(LinkFilter(space=""), None) == SAMPLE_SIZE + 1
    assert await store.count(LinkFilter("summer", space=""), None) == SAMPLE_SIZE // 2
    assert await store.count(LinkFilter(tag="summer", space=""), None) == SAMPLE_SIZE // 2
    assert len(await store.tags(_LIMIT)) == 3
    assert scan.await_count == 4
