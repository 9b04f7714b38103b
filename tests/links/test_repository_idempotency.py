"""The contract of LinkRepository for idempotency keys, tested with every database."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

from tests.links.conftest import Kind
from tests.links.stores import (
    NOW,
    add,
    draft,
    keyed,
    keys_in,
    later,
    touched,
)
from urlshortener.database.base import Database
from urlshortener.database.schema import idempotency_keys
from urlshortener.errors import (
    CodeTaken,
    ExpiryInPast,
    KeyReused,
)
from urlshortener.links.link import Change, Link
from urlshortener.links.sql_repository import SqlLinkRepository


async def test_a_reused_key_returns_the_current_state_of_its_link_and_writes_to_the_database(
    store: SqlLinkRepository, connections: Database
) -> None:
    await add(store, keyed("k", "cat"))
    before = await touched(connections, idempotency_keys)
    changed = await store.change("cat", Change(target="https://other.example/"), later())
    assert await add(store, keyed("k", "dog")) == changed
    assert await touched(connections, idempotency_keys) > before
    assert await store.find_many(["dog"]) == {}


async def test_a_reused_key_returns_a_deleted_link_too(store: SqlLinkRepository) -> None:
    await add(store, keyed("k", "cat"))
    await store.delete("cat", later())
    assert (await add(store, keyed("k", "cat"))).is_deleted


async def test_a_key_with_another_body_is_rejected(store: SqlLinkRepository) -> None:
    await add(store, keyed("k", "cat"))
    (refused,) = await store.add_many([keyed("k", "dog", b"another body")])
    assert isinstance(refused, KeyReused)


async def test_keys_of_different_spaces_are_independent(store: SqlLinkRepository) -> None:
    await add(store, keyed("k", "cat", space="ann"))
    assert (await add(store, keyed("k", "dog", b"another body", space="bob"))).code == "dog"


async def test_a_failed_draft_does_not_use_its_key(store: SqlLinkRepository, connections: Database) -> None:
    await add(store, draft("cat"))
    (refused,) = await store.add_many([keyed("k", "cat")])
    assert isinstance(refused, CodeTaken)
    assert await keys_in(connections) == set()
    assert (await add(store, keyed("k", "dog", b"another body"))).code == "dog"


async def test_a_draft_whose_expiry_has_passed_is_rejected_unless_its_key_already_has_a_link(
    store: SqlLinkRepository, connections: Database
) -> None:
    end = later(60)
    late = [keyed("k", "cat", created_at=end, expires_at=end), draft("dog")]
    refused, kept = await store.add_many(late)
    assert isinstance(refused, ExpiryInPast)
    assert isinstance(kept, Link)
    assert await keys_in(connections) == set()
    made = await add(store, keyed("k", "cat", expires_at=end))
    assert await add(store, keyed("k", "fox", created_at=later(86_400), expires_at=end)) == made


async def test_a_key_can_be_used_again_after_thirty_days(store: SqlLinkRepository) -> None:
    await add(store, keyed("k", "cat"))
    almost = NOW + timedelta(days=30) - timedelta(seconds=1)
    (replayed,) = await store.add_many([keyed("k", "dog", created_at=almost)])
    assert isinstance(replayed, Link)
    assert replayed.code == "cat"
    new = keyed("k", "dog", b"another body", created_at=NOW + timedelta(days=30))
    assert (await add(store, new)).code == "dog"
    assert (await add(store, replace(new, id=uuid4(), code="fox"))).code == "dog"


async def test_drafts_with_the_same_key_behave_as_if_added_one_by_one(store: SqlLinkRepository) -> None:
    first, second, third = await store.add_many([keyed("k", "cat"), keyed("k", "dog"), keyed("k", "fox", b"other")])
    assert isinstance(first, Link)
    assert second == first
    assert isinstance(third, KeyReused)


async def test_the_key_of_a_rejected_draft_is_free_for_the_next(store: SqlLinkRepository) -> None:
    _, taken, next_one = await store.add_many([draft("cat"), keyed("k", "cat"), keyed("k", "dog", b"other")])
    assert isinstance(taken, CodeTaken)
    assert isinstance(next_one, Link)
    assert next_one.code == "dog"


async def test_links_are_found_by_their_idempotency_keys(store: SqlLinkRepository) -> None:
    await store.add_many([keyed("a-2", "second"), keyed("a-1", "first"), keyed("a-3", "gone"), keyed("b-1", "other")])
    await add(store, draft("none"))
    await store.delete("gone", later())
    assert [link.code for link in (await store.find_created("a-", "a-~")).values()] == ["first", "second"]
    assert [link.code for link in (await store.find_created("a-2", "a-2")).values()] == ["second"]
    assert await store.find_created("c-", "c-~") == {}
    assert [link.code for link in (await store.find_created("a-", "a-~", 1)).values()] == ["first"]
    assert [await store.count_created(prefix, prefix + "~") for prefix in ("a-", "b-", "c-")] == [2, 1, 0]
    assert list(await store.find_created("a-", "a-~")) == ["a-1", "a-2"]
    assert await store.find_used_keys(["a-", "a-2", "a-3", "a-4"]) == {"a-2", "a-3"}
    assert not await store.find_used_keys([]) and not await store.find_used_keys(["a-2"], space="team")


async def test_keys_are_deleted_after_thirty_days_and_not_before(
    store: SqlLinkRepository, connections: Database
) -> None:
    await add(store, keyed("old", "cat"))
    await add(store, keyed("young", "dog", created_at=later(1)))
    expired_at = NOW + timedelta(days=30)
    assert await store.delete_old_keys(expired_at - timedelta(microseconds=1), 10) == 0
    assert await store.delete_old_keys(expired_at, 10) == 1
    assert await keys_in(connections) == {"young"}
    assert set(await store.find_many(["cat", "dog"])) == {"cat", "dog"}


async def test_the_oldest_keys_are_deleted_first_up_to_the_limit(
    store: SqlLinkRepository, connections: Database
) -> None:
    await store.add_many([keyed(f"key{day}", f"code{day}", created_at=later(day)) for day in range(5)])
    assert await store.delete_old_keys(NOW + timedelta(days=31), 3) == 3
    assert await keys_in(connections) == {"key3", "key4"}


async def test_concurrent_deletions_of_old_keys_delete_each_key_once(kind: Kind, store: SqlLinkRepository) -> None:
    await store.add_many([keyed(f"key{number}", f"code{number}") for number in range(40)])
    expired_at = NOW + timedelta(days=30)
    forgotten = await asyncio.gather(*(store.delete_old_keys(expired_at, 10) for _ in range(4)))
    # A deletion skips keys that another one has locked, so some may be left.
    while more := await store.delete_old_keys(expired_at, 10):
        forgotten.append(more)
    assert sum(forgotten) == 40


async def test_an_expired_key_that_is_used_again_while_old_keys_are_deleted_is_kept(store: SqlLinkRepository) -> None:
    expired_at = NOW + timedelta(days=30)
    await add(store, keyed("k", "cat"))
    new = keyed("k", "dog", b"another body", created_at=expired_at)
    await asyncio.gather(add(store, new), store.delete_old_keys(expired_at, 10))
    assert (await add(store, new)).code == "dog"
    assert (await add(store, keyed("k", "cow", b"another body", created_at=expired_at))).code == "dog"
