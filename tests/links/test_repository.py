"""The contract of LinkRepository, tested with every database."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa

from tests.links.conftest import Kind
from tests.links.stores import (
    NOW,
    add,
    codes_in_order,
    draft,
    keyed,
    later,
    listening,
    opened,
    sqlite_store,
    touched,
)
from urlshortener.database import migrations
from urlshortener.database.base import Database
from urlshortener.database.schema import idempotency_keys, links
from urlshortener.errors import (
    CodeTaken,
    InvalidRequest,
    InvalidUrl,
    StoreUnavailable,
)
from urlshortener.links.link import IF_NONE, Change, Link
from urlshortener.links.selection import LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository


async def test_a_code_belongs_to_the_first_link_that_takes_it(store: SqlLinkRepository) -> None:
    await add(store, draft("cat", "https://first.example/"))
    (second,) = await store.add_many([draft("cat", "https://second.example/")])
    assert isinstance(second, CodeTaken)
    assert (await store.find_many(["cat"]))["cat"].target == "https://first.example/"


async def test_a_link_is_read_exactly_as_it_was_created(store: SqlLinkRepository) -> None:
    new = draft(expires_at=later(3600.000001))
    made = await add(store, new)
    assert made == Link(new.id, "cat", new.target, NOW, NOW, new.expires_at, forward_query=IF_NONE)
    assert (await store.find_many(["cat", "dog"])) == {"cat": made}


async def test_all_options_are_stored_and_read(store: SqlLinkRepository) -> None:
    options: dict[str, Any] = {
        "title": "Größe",
        "note": "two\nlines",
        "tags": ("a b", 'quoted "c"', "größe"),
        "starts_at": later(),
        "expired_url": "https://later.example/",
        "forward_query": "merge",
        "forward_path": True,
    }
    made = await add(store, draft(**options))
    assert made == Link(made.id, "cat", made.target, NOW, NOW, **options)
    assert await store.find_many(["cat"]) == {"cat": made}
    assert (await store.page(1)).links == [made]
    changed = await store.change("cat", Change(tags=("d",), note=None, forward_path=False), later())
    assert changed == replace(made, tags=("d",), note=None, forward_path=False, updated_at=later(), version=2)


async def test_a_link_is_found_in_any_case(store: SqlLinkRepository) -> None:
    made = await add(store, draft("Summer-Sale"))
    found = await store.find_many(["summer-sale", "SUMMER-SALE", "Summer-Sale", "summer"])
    assert found == dict.fromkeys(["summer-sale", "SUMMER-SALE", "Summer-Sale"], made)


async def test_a_new_code_must_not_differ_from_another_only_in_case(connections: Database) -> None:
    async with opened(SqlLinkRepository(connections, random_code=codes_in_order("fox"))) as store:
        first, taken, drawn = await store.add_many([draft("cat"), draft("Cat"), draft("caT", code_was_chosen=False)])
        assert isinstance(first, Link)
        assert isinstance(taken, CodeTaken)
        assert isinstance(drawn, Link) and drawn.code == "fox"
        (taken,) = await store.add_many([draft("cAT")])
        assert isinstance(taken, CodeTaken)


async def test_a_link_can_be_read_from_a_replica(kind: Kind, store: SqlLinkRepository) -> None:
    made = await add(store, draft())
    await asyncio.to_thread(kind.catch_up)
    found = await store.find_many_on_replica(["cat"])
    assert found["cat"].link == made
    assert found["cat"].is_current is (kind.name != "replica")
    assert store.has_replica is (kind.name == "replica")


async def test_a_taken_code_fails_only_its_own_draft(store: SqlLinkRepository) -> None:
    await add(store, draft("cat"))
    first, taken, last = await store.add_many([draft("ant"), draft("cat"), draft("dog")])
    assert isinstance(first, Link)
    assert isinstance(taken, CodeTaken)
    assert isinstance(last, Link)


async def test_a_row_that_the_database_rejects_fails_only_its_own_draft(store: SqlLinkRepository) -> None:
    first, refused, last = await store.add_many([draft("ant"), keyed("half a \ud800", "bee"), draft("dog")])
    assert isinstance(first, Link)
    assert isinstance(refused, InvalidRequest)
    assert isinstance(last, Link)
    assert set(await store.find_many(["ant", "bee", "dog"])) == {"ant", "dog"}


async def test_quotes_and_backslashes_in_a_target_are_preserved(store: SqlLinkRepository) -> None:
    made = await add(store, draft("cat", 'https://a.example/"},{"\\u0041?a=\'%27', expires_at=NOW + timedelta(days=1)))
    assert await store.find_many(["cat", '"', "dog"]) == {"cat": made}


async def test_an_invalid_target_is_not_written(store: SqlLinkRepository) -> None:
    (refused,) = await store.add_many([draft("cat", "https://a.example/\r\nSet-Cookie: x")])
    assert isinstance(refused, InvalidUrl)
    await add(store, draft())
    with pytest.raises(InvalidUrl):
        await store.change("cat", Change(target="javascript:alert(1)"), NOW)


@pytest.mark.parametrize(
    "target", ["https://a.example/\r\nSet-Cookie: x", 'https://a.example/"},{"\\\x7f', "https://é.example/"]
)
async def test_a_row_with_an_unsafe_target_is_left_out_and_logged(
    store: SqlLinkRepository, connections: Database, caplog: pytest.LogCaptureFixture, target: str
) -> None:
    kept = await add(store, draft("ant"))
    await add(store, draft("cat"))

    async def spoil(connection: Any) -> None:
        await connection.execute(sa.update(links).where(links.c.code == "cat").values(target=target))

    await connections.write(spoil)
    assert await store.find_many(["ant", "cat"]) == {"ant": kept}
    assert "link_not_safe" in caplog.text


@pytest.mark.parametrize(
    ("key", "target"),
    [
        ("1", "mailto:a@example.com"),
        ("a/b c", "app+x://open?id=1"),
        ("größe@go.example", "https://a.example/"),
        ("👩‍💻" * 80 + "@go.example", "https://a.example/".ljust(8000, "x")),
    ],
)
async def test_links_that_only_later_versions_allow_can_be_read_changed_and_deleted(
    store: SqlLinkRepository, connections: Database, key: str, target: str
) -> None:
    made = await add(store, draft("cat"))

    async def as_later_versions_write(connection: Any) -> None:
        await connection.execute(sa.update(links).where(links.c.code == "cat").values(code=key, target=target))

    await connections.write(as_later_versions_write)
    link = replace(made, code=key, target=target)
    assert await store.find_many([key]) == {key: link}
    assert (await store.page(10)).links == [link]
    async with listening(store) as notifications, asyncio.timeout(5):
        assert await notifications.get() == "connected"
        changed = await store.change(key, Change(enabled=False), later())
        assert changed == replace(link, enabled=False, updated_at=later(), version=2)
        assert await store.delete(key, later())
        assert [await notifications.get(), await notifications.get()] == [key, key]


async def test_links_with_an_unsafe_target_are_not_listed(store: SqlLinkRepository, connections: Database) -> None:
    for number in range(5):
        await add(store, draft(f"cat{number}", created_at=NOW + timedelta(seconds=number)))

    async def spoil(connection: Any) -> None:
        two = links.c.code.in_(["cat1", "cat3"])
        await connection.execute(sa.update(links).where(two).values(target="javascript:alert(1)"))

    await connections.write(spoil)
    assert [link.code for link in (await store.page(2)).links] == ["cat4"]
    assert [link.code for link in (await store.page(3)).links] == ["cat4", "cat2"]
    assert [link.code for link in (await store.page(9)).links] == ["cat4", "cat2", "cat0"]


async def test_a_repeated_draft_returns_the_same_link_and_writes_to_the_database(
    store: SqlLinkRepository, connections: Database
) -> None:
    """Only a transaction that writes waits for the synchronous standby, which may not have the link yet."""
    new = draft()
    made = await add(store, new)
    before = await touched(connections, links)
    assert await add(store, new) == made
    assert await touched(connections, links) > before


async def test_a_random_code_that_is_taken_is_replaced(connections: Database) -> None:
    async with opened(SqlLinkRepository(connections, random_code=codes_in_order("cat", "fox"))) as store:
        await add(store, draft("cat"))
        made = await add(store, draft("cat", code_was_chosen=False))
        assert made.code == "fox"


async def test_a_repeated_draft_whose_code_was_replaced_finds_its_row(connections: Database) -> None:
    async with opened(SqlLinkRepository(connections, random_code=codes_in_order("fox"))) as store:
        await add(store, draft("cat"))
        new = keyed("k", "cat", code_was_chosen=False)
        made = await add(store, new)
        before = await touched(connections, idempotency_keys)
        assert await add(store, new) == made
        assert await touched(connections, idempotency_keys) > before


async def test_a_taken_random_code_is_replaced_only_a_few_times(connections: Database) -> None:
    async with opened(SqlLinkRepository(connections, random_code=lambda: "cat")) as store:
        await add(store, draft("cat"))
        (answer,) = await store.add_many([draft("cat", code_was_chosen=False)])
        assert isinstance(answer, CodeTaken)


async def test_drafts_with_the_same_code_behave_as_if_added_one_by_one(connections: Database) -> None:
    async with opened(SqlLinkRepository(connections, random_code=codes_in_order("fox"))) as store:
        first, second, third = await store.add_many(
            [draft("cat", "https://first.example/"), draft("cat"), draft("cat", code_was_chosen=False)]
        )
        assert isinstance(first, Link)
        assert first.target == "https://first.example/"
        assert isinstance(second, CodeTaken)
        assert isinstance(third, Link)
        assert third.code == "fox"


async def test_the_same_draft_twice_in_a_batch_is_one_link(store: SqlLinkRepository) -> None:
    new = draft()
    first, second = await store.add_many([new, new])
    assert first == second


async def test_a_large_batch_is_answered_in_order(store: SqlLinkRepository) -> None:
    drafts = [keyed(f"k{(n * 7919) % 1500}", f"code-{(n * 7919) % 1500}") for n in range(1500)]
    answers = await store.add_many(drafts)
    assert [answer.code for answer in answers] == [new.code for new in drafts]
    assert len(await store.find_many([new.code for new in drafts])) == 1500


async def test_the_codes_of_matching_links_are_found(store: SqlLinkRepository) -> None:
    await store.add_many([draft(code, tags=("pet",)) for code in ("cat", "dog", "gone")] + [draft("fox")])
    await store.delete("gone", later())
    assert sorted(await store.find_codes(LinkFilter(tag="pet"), 9)) == ["cat", "dog"]
    assert len(await store.find_codes(LinkFilter(tag="pet"), 1)) == 1


async def test_tags_are_counted(store: SqlLinkRepository) -> None:
    tags = [("a", "b"), ("a", "b"), ("a",), ('quoted "c"', "größe"), ('ends with "a',), ()]
    await store.add_many([draft(f"code-{number}", tags=each) for number, each in enumerate(tags)])
    await add(store, draft("gone", tags=("a",)))
    await store.delete("gone", later())
    counts = [(tag.name, tag.links) for tag in await store.tags(10)]
    assert counts[:2] == [("a", 3), ("b", 2)]
    assert sorted(counts[2:]) == [('ends with "a', 1), ("größe", 1), ('quoted "c"', 1)]
    assert [tag.name for tag in await store.tags(1)] == ["a"]
    assert sorted(await store.find_codes(LinkFilter(tag="a"), 10)) == ["code-0", "code-1", "code-2"]


@pytest.mark.parametrize("code", ["", "a\0b", "\ud800", "x" * 70, "a b", "ö"])
async def test_unusual_codes_are_not_found_and_cause_no_error(store: SqlLinkRepository, code: str) -> None:
    made = await add(store, draft())
    assert await store.find_many([code, "cat"]) == {"cat": made}
    assert set(await store.find_many_on_replica([code])) == set()
    assert await store.change(code, Change(enabled=False), NOW) is None
    assert await store.delete(code, NOW) is False


async def test_an_empty_batch_has_an_empty_result(store: SqlLinkRepository) -> None:
    assert await store.add_many([]) == []
    assert await store.find_many([]) == {}


async def test_a_cancelled_caller_does_not_cancel_the_write(store: SqlLinkRepository) -> None:
    for n in range(5):
        caller = asyncio.create_task(store.add_many([draft(f"code-{n}")]))
        await asyncio.sleep(0.001 * n)
        if caller.cancel():  # it may have finished already
            with pytest.raises(asyncio.CancelledError):
                await caller
    started = [f"code-{n}" for n in range(1, 5)]  # the first one was cancelled before it started
    await until(lambda: all_found(store, started))


async def until(condition: Callable[[], Any]) -> None:
    async with asyncio.timeout(5):
        while not await condition():
            await asyncio.sleep(0.01)


async def all_found(store: SqlLinkRepository, codes: list[str]) -> bool:
    return set(await store.find_many(codes)) == set(codes)


async def test_a_database_without_tables_is_unavailable(tmp_path: Path) -> None:
    async with opened(sqlite_store(tmp_path / "empty.db")) as store:
        with pytest.raises(StoreUnavailable, match="does not answer"):
            await store.find_many(["cat"])


def test_the_message_about_an_upgrade_contains_both_schema_versions() -> None:
    assert str(migrations.MigrationOutcome("0001", "0002")).endswith("upgraded from schema 0001 to 0002.")
