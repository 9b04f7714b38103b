"""The table `unclicked_links` stays in sync with the links and their clicks."""

import random
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.stores import NOW, draft, later, migrated_database, opened, read, write
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.database.base import Database
from urlshortener.database.schema import link_clicks, links, unclicked_links
from urlshortener.links.selection import CHANGED, CREATED, UNCLICKED, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository

_UNCLICKED = LinkFilter(state=UNCLICKED, space="")


async def expected_rows(database: Database) -> set[tuple[Any, ...]]:
    clicked = sa.select(link_clicks.c.code).where(link_clicks.c.clicks > 0)
    statement = sa.select(*links.c["space", "created_at", "id"]).where(links.c.deleted_at.is_(None))
    return await read(database, statement.where(links.c.code.not_in(clicked)))


@pytest.mark.slow
async def test_the_rows_follow_random_changes(store: SqlLinkRepository, connections: Database) -> None:
    dice = random.Random(1)
    for step in range(300):
        code = dice.choice(("ant", "bee"))
        update = sa.update(links).where(links.c.code == code).values
        statements = [
            update(created_at=later(step)),
            update(deleted_at=NOW),
            update(deleted_at=None),
            update(space=dice.choice(("", "team"))),
            update(code=f"renamed-{step}"),
            sa.delete(links).where(links.c.code == code),
            sa.delete(link_clicks).where(link_clicks.c.code == code),
        ]
        await store.add_many([draft(code)])
        if dice.random() < 0.4:
            await LinkClicks(connections).save([LinkStats(code, dice.randint(1, 2), 1, 0, later(step))])
        else:
            await write(connections, dice.choice(statements))
        assert await read(connections, sa.select(unclicked_links)) == await expected_rows(connections), step


async def test_a_link_with_clicks_is_not_listed_even_if_it_has_a_row(
    store: SqlLinkRepository, connections: Database
) -> None:
    cat = draft("cat")
    await store.add_many([cat, draft("dog")])
    await LinkClicks(connections).save([LinkStats("cat", 1, 0, 1, NOW)])
    await write(connections, sa.insert(unclicked_links).values(space="", created_at=cat.created_at, id=cat.id))
    for sort in (CREATED, CHANGED):
        assert await store.find_codes(_UNCLICKED, 5, sort) == ["dog"]
    assert await store.count(_UNCLICKED) == 1


async def test_a_link_is_deleted_while_a_process_that_saves_its_first_click_is_frozen(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    database = await migrated_database("postgresql", request, tmp_path)
    async with opened(SqlLinkRepository(database)) as store:

        async def freeze(connection: AsyncConnection) -> None:
            await connection.execute(sa.insert(link_clicks).values(code="cat", clicks=1, last_click_at=NOW))
            await store.delete("cat", later(1))

        await store.add_many([draft("cat"), draft("dog")])
        await database.long_transaction(freeze)
        await store.restore("cat", later(2))
        assert await store.find_codes(_UNCLICKED, 5) == ["dog"]
