"""The spaces of links, read from SQLite and from PostgreSQL."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from tests.analytics.jobs import running, until
from tests.analytics.stored_clicks import NOW, totals
from tests.links.stores import draft, migrated_database
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.analytics import link_spaces
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.link_spaces import LinkSpaces
from urlshortener.database.base import Database
from urlshortener.database.schema import link_clicks
from urlshortener.errors import StoreUnavailable
from urlshortener.events.event import AccessEvent
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.principal import Role, admin_of


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Database]:
    """A database with the links `cat` and `dog` in the first space, and `ant` and `bee` in the space `team`."""
    made = await migrated_database(request.param, request, tmp_path)
    spaces = {"cat": "", "dog": "", "ant": "team", "bee": "team"}
    await SqlLinkRepository(made).add_many([draft(code, space=space) for code, space in spaces.items()])
    yield made
    await made.close()


async def add_space(database: Database) -> None:
    await ApiKeys(database, lambda: NOW).create(admin_of("team"), "a key", Role.VIEWER)


def fail(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    async def read(_: Any) -> None:
        raise StoreUnavailable("down")

    monkeypatch.setattr(database, "read", read)


async def test_links_are_selected_by_their_space(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link_spaces, "_CODES_IN_QUERY", 2)
    await add_space(database)
    spaces, codes = LinkSpaces(database), ["bee", "unknown", "cat", "ant", "dog"]
    for _ in range(2):
        assert await spaces.select("", codes) == ["unknown", "cat", "dog"]
        assert await spaces.select("team", codes) == ["bee", "ant"]
        assert await spaces.select("other", codes) == []
    fail(database, monkeypatch)
    assert await spaces.select("team", ["bee", "cat"]) == ["bee"]
    with pytest.raises(StoreUnavailable):
        await spaces.select("team", ["unknown"])


async def test_while_there_is_one_space_links_need_no_query(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    spaces = LinkSpaces(database)
    assert not await spaces.has_other_spaces()
    fail(database, monkeypatch)
    assert await spaces.select("", ["cat", "unknown"]) == ["cat", "unknown"]
    assert await spaces.of_events([AccessEvent("1", "cat", NOW)]) == {}
    with pytest.raises(StoreUnavailable):  # the key of a new space
        await spaces.select("team", ["cat"])
    with pytest.raises(StoreUnavailable):
        await LinkSpaces(database).select("", ["cat"])


async def test_events_wait_until_their_space_can_be_read(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link_spaces, "_CHECK_SECONDS", 0.01)
    await add_space(database)
    spaces = LinkSpaces(database)
    with monkeypatch.context() as outage:
        fail(database, outage)
        finding = asyncio.create_task(spaces.of_events([AccessEvent("1", "ant", NOW)]))
        await until(lambda: spaces.waiting_events == 1)
    assert await finding == {"ant": "team"}
    assert spaces.waiting_events == 0


async def test_a_new_space_is_noticed(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link_spaces, "_CHECK_SECONDS", 0.01)
    spaces = LinkSpaces(database)
    assert not await spaces.has_other_spaces()
    async with running(spaces.check_regularly()):
        await add_space(database)
        await until(lambda: spaces._other_spaces == ["team"])


async def test_the_links_of_a_space_are_ranked_by_clicks(database: Database) -> None:
    await LinkClicks(database).save([totals("cat", 4), totals("ant", 1), totals("bee", 3)])
    spaces = LinkSpaces(database)
    assert await spaces.top("team", 10, 0) == (["bee", "ant"], 2)
    assert await spaces.top("team", 1, 1) == (["ant"], 2)
    assert await spaces.top("", 10, 0) == (["cat"], 1)


async def test_totals_that_an_earlier_version_saved_get_their_space(database: Database) -> None:
    without_space = link_clicks.insert().values(code="ant", clicks=1, last_click_at=NOW)
    await database.write(lambda connection: connection.execute(without_space))
    await LinkClicks(database).save([totals("ant", 1)])
    assert await LinkSpaces(database).top("team", 10, 0) == (["ant"], 1)
