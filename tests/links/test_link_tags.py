"""The tables `link_tags` and `link_tags_by_change` agree with the links and their clicks, whatever is changed."""

import asyncio
import random
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.recording_database import RecordingDatabase
from tests.links.stores import NOW, draft, later, migrated_database, opened, read, write
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.database.base import Database
from urlshortener.database.schema import link_clicks, link_tags, link_tags_by_change, links
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import Change
from urlshortener.links.selection import CHANGED, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository

_NEVER = datetime(1970, 1, 1, tzinfo=UTC)
_TAGS = "sale", "2027", '7" größe', "null"


async def expected_rows(database: Database) -> set[tuple[Any, ...]]:
    joined = links.outerjoin(link_clicks, links.c.code == link_clicks.c.code)
    statement = sa.select(*links.c["code", "tags", "space"], *link_clicks.c["clicks", "last_click_at"])
    rows = await read(database, statement.select_from(joined).where(links.c.deleted_at.is_(None)))
    return {(code, tag, space, clicks or 0, last or _NEVER) for code, tags, space, clicks, last in rows for tag in tags}


async def expected_rows_by_change(database: Database) -> set[tuple[Any, ...]]:
    statement = sa.select(*links.c["tags", "space", "updated_at", "id"]).where(links.c.deleted_at.is_(None))
    return {(tag, *rest) for tags, *rest in await read(database, statement) for tag in tags}


async def listed_by_change(store: SqlLinkRepository, tag: str) -> list[str]:
    """Return the codes of all pages."""
    selection = LinkFilter(tag=tag, space="")
    pages = [await store.page(2, None, selection, CHANGED)]
    while pages[-1].next is not None:
        pages.append(await store.page(2, pages[-1].next, selection, CHANGED))
    return [link.code for page in pages for link in page.links]


@pytest.mark.slow
async def test_the_rows_follow_random_changes(store: SqlLinkRepository, connections: Database) -> None:
    dice, clicks, most_rows = random.Random(1), LinkClicks(connections), 0
    for step in range(200):
        code, tags = dice.choice(("ant", "bee", "cat")), tuple(dice.sample(_TAGS, dice.randint(0, 3)))
        update = sa.update(links).where(links.c.code == code).values
        statements = [
            update(tags=tags),
            update(updated_at=later(step)),
            update(deleted_at=NOW),
            update(deleted_at=None),
            update(deleted_at=None, tags=tags),
            update(space=dice.choice(("", "team"))),
            update(code=f"renamed-{step}"),
            sa.delete(links).where(links.c.code == code),
            sa.delete(link_clicks).where(link_clicks.c.code == code),
        ]
        await store.add_many([draft(code, tags=tags[1:])])
        if dice.random() < 0.3:
            await clicks.save([LinkStats(code, step + 1, 1, 0, later(step))])
        else:
            await write(connections, dice.choice(statements))
        rows = await read(connections, sa.select(link_tags))
        assert rows == await expected_rows(connections), step
        assert await read(connections, sa.select(link_tags_by_change)) == await expected_rows_by_change(connections)
        most_rows = max(most_rows, len(rows))
    assert most_rows > 5


async def test_every_kind_of_change_moves_a_link_to_the_top_of_its_tags(store: SqlLinkRepository) -> None:
    codes = "ant", "bee", "cat", "dog", "eel"
    await store.add_many([draft(code, tags=("a",), created_at=later(-age)) for age, code in enumerate(codes)])
    await store.change("eel", Change(title="Eel"), later(1))
    await store.change_many(["dog"], BulkChange(add_tags=("b",)), later(2))
    await store.change("bee", Change(tags=("b",)), later(3))
    await store.delete("cat", later(4))
    assert await listed_by_change(store, "a") == ["dog", "eel", "ant"]
    assert await listed_by_change(store, "b") == ["bee", "dog"]
    await store.restore("cat", later(5))
    assert await listed_by_change(store, "a") == ["cat", "dog", "eel", "ant"]
    selected = LinkFilter(tag="a", space="", codes=("ant", "bee", "cat"))
    assert await store.find_codes(selected, 5, CHANGED) == ["cat", "ant"]


async def test_links_are_created_and_edited_while_a_process_that_saves_clicks_is_frozen(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    database = await migrated_database("postgresql", request, tmp_path)
    async with opened(SqlLinkRepository(database)) as store:

        async def freeze(connection: AsyncConnection) -> None:
            clicks = [{"code": code, "clicks": 7, "last_click_at": NOW} for code in ("cat", "dog")]
            await connection.execute(sa.insert(link_clicks).values(clicks))
            await store.add_many([draft("eel", tags=("sale",), created_at=later(1))])
            await store.change("cat", Change(title="Cat"), later(2))
            await store.change_many(["dog"], BulkChange(enabled=False), later(3))

        await store.add_many([draft(code, tags=("sale",)) for code in ("cat", "dog")])
        await database.long_transaction(freeze)
        assert await listed_by_change(store, "sale") == ["dog", "cat", "eel"]


async def test_concurrent_changes_and_clicks_keep_the_order_of_changes_exact(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    database = await migrated_database("postgresql", request, tmp_path)
    dice, codes = random.Random(1), [f"code{number}" for number in range(30)]
    async with opened(SqlLinkRepository(database)) as store:
        await store.add_many([draft(code, tags=_TAGS[:3]) for code in codes])
        for step in range(30):
            tags = tuple(dice.sample(_TAGS, 2))
            await asyncio.gather(
                LinkClicks(database).save([LinkStats(code, step + 1, 0, 0, later(step)) for code in codes]),
                store.change_many(dice.sample(codes, 20), BulkChange(enabled=bool(step % 2)), later(step)),
                store.change_many(codes, BulkChange(add_tags=tags[:1], remove_tags=tags[1:]), later(step + 0.1)),
                store.change(dice.choice(codes), Change(tags=tags), later(step + 0.2)),
            )
            assert await read(database, sa.select(link_tags_by_change)) == await expected_rows_by_change(database)


async def test_a_tag_that_is_added_while_clicks_are_saved_gets_them_with_the_next_check(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    database = await migrated_database("postgresql", request, tmp_path)
    clicks, totals = LinkClicks(database), [LinkStats("cat", 7, 0, 0, NOW)]

    async def overlap(connection: AsyncConnection) -> None:
        await connection.execute(sa.update(links).values(tags=("sale",)))
        await clicks.save(totals)

    async with opened(SqlLinkRepository(database)) as store:
        await store.add_many([draft("cat")])
        await database.write(overlap)
        assert await read(database, sa.select(link_tags.c.clicks)) == {(0,)}
        await clicks.save(totals)
        assert await read(database, sa.select(link_tags)) == {("cat", "sale", "", 7, NOW)}


async def test_triggers_use_the_primary_key_even_if_the_table_is_empty(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """PostgreSQL keeps using such a plan during the first large import."""
    database = await migrated_database("postgresql", request, tmp_path)

    async def explain(connection: AsyncConnection) -> str:
        await connection.execute(sa.text("SET LOCAL enable_seqscan = off"))
        return "".join(await connection.scalars(sa.text("EXPLAIN UPDATE link_tags SET clicks = 1 WHERE code = 'cat'")))

    async with opened(SqlLinkRepository(database)):
        assert "link_tags_pkey" in await database.write(explain)


async def disable_autovacuum(connection: AsyncConnection) -> None:
    """Keep the tables without statistics. With them, a nested loop can be the best plan."""
    for table in (links, link_tags, link_clicks):
        await connection.exec_driver_sql(f"ALTER TABLE {table.name} SET (autovacuum_enabled = false)")


async def test_saved_clicks_are_checked_without_a_nested_loop_after_a_first_import(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """Without statistics, PostgreSQL may choose a sequential scan as the inner side of a nested loop."""
    database = RecordingDatabase(await migrated_database("postgresql", request, tmp_path))
    codes = [f"code{number}" for number in range(2_000)]
    totals = [LinkStats(code, 7, 0, 0, NOW) for code in codes]
    async with opened(SqlLinkRepository(database)) as store:
        await database.write(disable_autovacuum)
        await store.add_many([draft(code, tags=("sale",)) for code in codes])
        await LinkClicks(database).save(totals)
        await LinkClicks(database).save(totals)
        plan = await database.plan(-1)
    assert "Anti Join" in plan and "Nested Loop" not in plan, plan
