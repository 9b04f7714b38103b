"""The history of links, with SQLite and PostgreSQL."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa

from tests.links.stores import NOW, draft, later, migrated_database, opened
from urlshortener.database.base import Database
from urlshortener.database.schema import link_changes
from urlshortener.errors import InvalidBody
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.history import ActivityFilter, LinkChange, LinkHistory
from urlshortener.links.link import Change
from urlshortener.links.selection import LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> Database:
    return await migrated_database(request.param, request, tmp_path)


@pytest.fixture
async def store(database: Database) -> AsyncIterator[SqlLinkRepository]:
    async with opened(SqlLinkRepository(database)) as store:
        yield store


async def changes_of(store: SqlLinkRepository, code: str) -> list[tuple[str, dict[str, Any]]]:
    """Return who has changed a link, and the changed fields, newest first."""
    history = await store.history(code, 100)
    assert history is not None
    return [(change.changed_by, dict(change.fields)) for change in history.changes]


async def test_a_new_link_has_only_its_creator(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat", created_by="ana"), draft("dog")])
    assert await store.history("cat", 100) == LinkHistory(NOW, "ana", [], None)
    assert await store.history("dog", 100) == LinkHistory(NOW, None, [], None)
    assert await store.history("nobody", 100) is None


async def test_the_history_has_the_values_before_and_after_each_change(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat", "https://first.example/", tags=("a",))])
    await store.change("cat", Change(target="https://new.example/", title="Cat", tags=("a", "b")), later(), by="ana")
    await store.change("cat", Change(expires_at=later(60), enabled=False), later(2), by="ben")
    history = await store.history("cat", 100)
    assert history is not None
    assert history.changes == [
        LinkChange(3, later(2), "ben", {"expires_at": (None, "2026-11-23T10:01:00.123456Z"), "enabled": (True, False)}),
        LinkChange(
            2,
            later(),
            "ana",
            {
                "target": ("https://first.example/", "https://new.example/"),
                "title": (None, "Cat"),
                "tags": (["a"], ["a", "b"]),
            },
        ),
    ]


async def test_the_latest_changes_of_several_links_are_read_together(store: SqlLinkRepository) -> None:
    codes = ["new", "changed", "often", "deleted", "purged"]
    await store.add_many([*(draft(code, created_by="ana") for code in codes), draft("other", space="acme")])
    for code, count in (("changed", 3), ("often", 4)):
        for number in range(count):
            await store.change(code, Change(title=str(number)), later(number), by="ben")
    for _ in range(5):  # these raise the version, but are not changes
        await store.change("changed", Change(title="2"), later(9))
    await store.delete("deleted", later())
    await store.purge("purged", later())
    histories = await store.histories([*codes, "other", "nobody"], 3)
    assert histories == {code: await store.history(code, 3) for code in ("new", "changed", "often", "deleted")}
    assert (histories["changed"].next, histories["often"].next) == (None, 3)


async def test_a_change_to_the_same_values_is_not_in_the_history(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat", title="Cat")])
    await store.change("cat", Change(title="Cat"), later(), by="ana")
    await store.change_many(["cat"], BulkChange(enabled=True), later(2), by="ana")
    assert await changes_of(store, "cat") == []


async def test_a_deleted_link_keeps_its_history(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat")])
    await store.delete("cat", later(), by="ana")
    deleted = ("ana", {"deleted_at": (None, "2026-11-23T10:00:01.123456Z")})
    assert await changes_of(store, "cat") == [deleted]
    await store.delete("cat", later(2), by="ben")
    await store.restore("cat", later(3), by="eva")
    assert await changes_of(store, "cat") == [("eva", {"deleted_at": ("2026-11-23T10:00:01.123456Z", None)}), deleted]


async def test_purging_a_link_erases_its_history(store: SqlLinkRepository, database: Database) -> None:
    await store.add_many([draft("cat", created_by="ana"), draft("dog")])
    for code in ("cat", "dog"):
        await store.change(code, Change(title="Secret"), later(), by="ana")
    await store.purge("cat", later(2))
    assert await store.history("cat", 100) is None

    async def read_codes(connection: Any) -> list[str]:
        return list((await connection.execute(sa.select(link_changes.c.code))).scalars())

    assert await database.read(read_codes) == ["dog"]


async def test_each_link_of_a_bulk_change_has_the_change_in_its_history(store: SqlLinkRepository) -> None:
    codes = [f"code-{number}" for number in range(1000)]
    await store.add_many([draft(code, tags=("old",)) for code in codes])
    await store.change_many(codes, BulkChange(enabled=False), later(), by="ana")
    await store.change_page(1000, None, LinkFilter(tag="old"), BulkChange(remove_tags=("old",)), later(2), by="ben")
    for code in (codes[0], codes[-1]):
        assert await changes_of(store, code) == [("ben", {"tags": (["old"], [])}), ("ana", {"enabled": (True, False)})]


async def test_a_failed_bulk_change_is_not_in_the_history(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee", tags=tuple(f"tag{number}" for number in range(32)))])
    with pytest.raises(InvalidBody):
        await store.change_many(["ant", "bee"], BulkChange(add_tags=("new",)), later(), by="ana")
    assert await changes_of(store, "ant") == []


async def test_simultaneous_changes_form_an_unbroken_chain(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat", title="0")])
    titles = [str(number) for number in range(1, 11)]
    await asyncio.gather(*(store.change("cat", Change(title=title), later(), by=title) for title in titles))
    changes = [fields["title"] for _, fields in await changes_of(store, "cat")]
    assert {new for _, new in changes} == {*titles}
    assert [old for old, _ in changes] == [*(new for _, new in changes[1:]), "0"]


async def test_a_long_history_is_read_in_pages(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat")])
    for number in range(5):
        await store.change("cat", Change(title=str(number)), later(number))
    pages: list[list[str]] = []
    before: int | None = None
    while not pages or before is not None:
        history = await store.history("cat", 2, before)
        assert history is not None
        pages.append([change.fields["title"][1] for change in history.changes])
        before = history.next
    assert pages == [["4", "3"], ["2", "1"], ["0"]]


async def test_the_activity_has_the_changes_and_creations_in_one_space(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat"), draft("dog", created_by="ana"), draft("fox", created_by="ana")])
    await store.change("dog", Change(title="1"), later(1), by="ana")
    await store.change("dog", Change(title="2"), later(2), by="ana")
    await store.change("cat", Change(title="3"), later(2), by="ana")
    await store.change("cat", Change(title="4"), later(3), by="ben")

    async def versions(selection: ActivityFilter) -> list[str]:
        """Read one entry at a time."""
        entries = [*await store.activity(selection, 1)]
        while page := await store.activity(selection, 1, entries[-1].cursor):
            entries += page
        assert entries == await store.activity(selection, 10)
        return [f"{entry.code}{entry.change.version}" for entry in entries]

    assert await versions(ActivityFilter()) == ["cat3", "dog3", "cat2", "dog2", "fox1", "dog1", "cat1"]
    assert await versions(ActivityFilter("ana")) == ["dog3", "cat2", "dog2", "fox1", "dog1"]
    assert await versions(ActivityFilter("ana", later(2))) == ["dog3", "cat2"]
    assert await versions(ActivityFilter("ana", only_latest=True)) == ["dog3", "cat2", "fox1"]
    assert await versions(ActivityFilter(code="cat")) == ["cat3", "cat2", "cat1"]
    assert await store.activity(ActivityFilter(), 10, space="other") == []
    await store.delete("fox", later(4), by="ben")
    await store.purge("dog", later(4))
    assert await versions(ActivityFilter()) == ["fox2", "cat3", "cat2", "fox1", "cat1"]
    assert await versions(ActivityFilter("ana")) == ["cat2", "fox1"]
