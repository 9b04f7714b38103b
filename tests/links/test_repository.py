"""The contract of LinkRepository, tested with every database."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
import sqlalchemy as sa

from tests.links.conftest import Kind
from tests.links.stores import (
    NOW,
    codes_in_order,
    draft,
    keyed,
    later,
    listening,
    opened,
    sqlite_store,
)
from urlshortener.database import migrations
from urlshortener.database.base import Database
from urlshortener.database.schema import idempotency_keys, links
from urlshortener.errors import (
    CodeTaken,
    ExpiryInPast,
    InvalidBody,
    InvalidRequest,
    InvalidUrl,
    KeyReused,
    LinkChanged,
    StoreUnavailable,
)
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import IF_NONE, PURGED_TARGET, Change, Draft, Link
from urlshortener.links.selection import LinkFilter, LinkPage
from urlshortener.links.sql_repository import SqlLinkRepository


async def add(store: SqlLinkRepository, new: Draft) -> Link:
    (answer,) = await store.add_many([new])
    assert isinstance(answer, Link)
    return answer


async def keys_in(connections: Database) -> set[str]:
    async def work(connection: Any) -> set[str]:
        return set((await connection.execute(sa.select(idempotency_keys.c.key))).scalars())

    return await connections.read(work)


async def touched(connections: Database, table: sa.Table) -> Any:
    async def work(connection: Any) -> Any:
        return (await connection.execute(sa.select(table.c.touched_at))).scalar_one()

    return await connections.read(work)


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


async def test_the_same_draft_twice_in_a_batch_is_one_link(store: SqlLinkRepository) -> None:
    new = draft()
    first, second = await store.add_many([new, new])
    assert first == second


async def test_a_large_batch_is_answered_in_order(store: SqlLinkRepository) -> None:
    drafts = [keyed(f"k{(n * 7919) % 1500}", f"code-{(n * 7919) % 1500}") for n in range(1500)]
    answers = await store.add_many(drafts)
    assert [answer.code for answer in answers] == [new.code for new in drafts]
    assert len(await store.find_many([new.code for new in drafts])) == 1500


async def test_a_change_affects_only_its_fields(store: SqlLinkRepository) -> None:
    made = await add(store, draft(expires_at=later(60)))
    changed = await store.change("cat", Change(enabled=False), later())
    assert changed == replace(made, enabled=False, updated_at=later(), version=2)
    changed = await store.change("cat", Change(expires_at=None), later(2))
    assert changed == replace(made, enabled=False, expires_at=None, updated_at=later(2), version=3)
    assert await store.find_many(["cat"]) == {"cat": changed}


async def test_updated_at_never_goes_back(store: SqlLinkRepository) -> None:
    await add(store, draft())
    await store.change("cat", Change(enabled=False), later(60))
    changed = await store.change("cat", Change(enabled=True), later(1))
    assert changed is not None
    assert changed.updated_at == later(60)
    assert changed.version == 3


async def test_a_link_that_does_not_exist_cannot_be_changed_or_deleted(store: SqlLinkRepository) -> None:
    assert await store.change("cat", Change(enabled=False), NOW) is None
    assert await store.delete("cat", NOW) is False


async def test_a_deleted_link_keeps_its_code_and_cannot_be_changed(store: SqlLinkRepository) -> None:
    await add(store, draft())
    assert await store.delete("cat", later()) is True
    assert await store.delete("cat", later()) is False
    assert await store.change("cat", Change(enabled=True), later()) is None
    (again,) = await store.add_many([draft("cat")])
    assert isinstance(again, CodeTaken)
    deleted = (await store.find_many(["cat"]))["cat"]
    assert deleted.deleted_at == later()
    assert deleted.version == 2


async def test_concurrent_changes_each_increase_the_version(store: SqlLinkRepository) -> None:
    await add(store, draft())
    await asyncio.gather(*(store.change("cat", Change(enabled=n % 2 == 0), later(n)) for n in range(10)))
    assert (await store.find_many(["cat"]))["cat"].version == 11


async def test_only_one_of_several_changes_to_the_same_version_succeeds(store: SqlLinkRepository) -> None:
    await add(store, draft())
    changes = (store.change("cat", Change(title=str(n)), later(n), version=1) for n in range(10))
    outcomes = await asyncio.gather(*changes, return_exceptions=True)
    assert sum(isinstance(outcome, LinkChanged) for outcome in outcomes) == 9
    assert (await store.find_many(["cat"]))["cat"] in outcomes


async def test_a_link_is_not_deleted_or_restored_if_it_has_another_version(store: SqlLinkRepository) -> None:
    await add(store, draft())
    with pytest.raises(LinkChanged):
        await store.delete("cat", later(), version=2)
    assert await store.delete("cat", later(), version=1)
    with pytest.raises(LinkChanged):
        await store.restore("cat", later(2), version=1)
    assert await store.restore("cat", later(2), version=2)
    with pytest.raises(LinkChanged):
        await store.restore("cat", later(3), version=2)


async def test_a_deleted_link_can_be_restored(store: SqlLinkRepository) -> None:
    made = await add(store, draft())
    await store.delete("cat", later())
    async with listening(store) as notifications, asyncio.timeout(5):
        assert await notifications.get() == "connected"
        restored = await store.restore("cat", later(2))
        assert restored == replace(made, updated_at=later(2), version=3)
        assert await notifications.get() == "cat"
    assert await store.restore("cat", later(3)) == restored
    assert await store.find_many(["cat"]) == {"cat": restored}
    assert await store.restore("CAT", later(3)) is None
    assert await store.restore("dog", later(3)) is None


async def test_a_link_can_be_changed_while_it_is_restored(store: SqlLinkRepository) -> None:
    made = await add(store, draft())
    await store.delete("cat", later())
    restored = await store.restore("cat", later(2), Change(target="https://other.example/"))
    assert restored == replace(made, target="https://other.example/", updated_at=later(2), version=3)
    assert await store.restore("cat", later(3), Change(title="Too late")) == restored


async def test_everything_about_a_purged_link_is_erased_except_its_code(
    store: SqlLinkRepository, connections: Database
) -> None:
    options: dict[str, Any] = {"title": "Secret", "note": "Secret", "tags": ("secret",)}
    secret = keyed("key", "cat", expires_at=later(9), expired_url="https://secret.example/", **options)
    await store.add_many([secret, keyed("other key", "dog")])
    async with listening(store) as notifications, asyncio.timeout(5):
        assert await notifications.get() == "connected"
        assert await store.purge("cat", later()) is True
        assert await notifications.get() == "cat"
    purged = (await store.find_many(["cat"]))["cat"]
    assert purged == Link(
        secret.id, "cat", PURGED_TARGET, NOW, later(), deleted_at=later(), version=2, forward_query=IF_NONE
    )
    assert await keys_in(connections) == {"other key"}
    (again,) = await store.add_many([draft("cat")])
    assert isinstance(again, CodeTaken)


async def test_a_purged_link_cannot_be_restored(store: SqlLinkRepository) -> None:
    await add(store, draft())
    await store.purge("cat", later())
    assert await store.restore("cat", later(2)) is None
    assert (await store.find_many(["cat"]))["cat"].is_deleted


async def test_a_deleted_link_can_be_purged_any_number_of_times(store: SqlLinkRepository) -> None:
    await add(store, draft())
    await store.delete("cat", later())
    for seconds in (2, 3):
        assert await store.purge("cat", later(seconds)) is True
    purged = (await store.find_many(["cat"]))["cat"]
    assert (purged.target, purged.deleted_at) == (PURGED_TARGET, later())
    assert await store.purge("CAT", later()) is False
    assert await store.purge("dog", later()) is False


async def test_many_links_are_changed_together_and_every_listener_is_notified(store: SqlLinkRepository) -> None:
    codes = [f"code-{number}" for number in range(1000)]
    await store.add_many([draft(code, tags=(code, "old")) for code in codes])
    await store.delete("code-7", later())
    change = BulkChange(
        enabled=False,
        expires_at=later(60),
        expired_url="https://example.com/end",
        add_tags=("new",),
        remove_tags=("old",),
    )
    async with listening(store) as notifications, asyncio.timeout(20):
        assert await notifications.get() == "connected"
        changed = await store.change_many([*codes, "nobody", "a b"], change, later(2))
        assert {await notifications.get() for _ in changed} == {*codes} - {"code-7"}
        assert notifications.empty()
    assert len(changed) == 999
    found = await store.find_many(codes)
    assert {link.code: link for link in changed} == {code: found[code] for code in codes if code != "code-7"}
    link = found["code-8"]
    assert (link.enabled, link.expires_at, link.tags) == (False, later(60), ("code-8", "new"))
    assert link.expired_url == "https://example.com/end"
    assert (link.updated_at, link.version) == (later(2), 2)
    assert found["code-7"].tags == ("code-7", "old")


async def test_many_links_can_be_deleted_together(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee"), draft("cat")])
    deleted = await store.change_many(["ant", "cat"], BulkChange(delete=True), later())
    assert {link.code: link.deleted_at for link in deleted} == {"ant": later(), "cat": later()}
    assert await store.change_many(["ant", "cat"], BulkChange(delete=True), later(2)) == []
    assert [link.code for link in (await store.page(9)).links] == ["bee"]


async def test_many_links_can_be_restored_together(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee"), draft("cat")])
    await store.delete("ant", later())
    await store.purge("bee", later())
    restored = await store.change_many(["ant", "bee", "cat"], BulkChange(restore=True), later(2))
    assert [(link.code, link.version) for link in restored] == [("ant", 3)]
    assert {link.code for link in (await store.page(9)).links} == {"ant", "cat"}


async def test_if_one_link_would_have_too_many_tags_none_is_changed(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee", tags=tuple(f"tag{number}" for number in range(32)))])
    with pytest.raises(InvalidBody, match="bee would have more than 32 tags"):
        await store.change_many(["ant", "bee"], BulkChange(add_tags=("new",)), later())
    assert (await store.find_many(["ant"]))["ant"].tags == ()


async def test_simultaneous_changes_of_the_same_links_all_succeed(store: SqlLinkRepository) -> None:
    codes = [f"code-{number}" for number in range(50)]
    await store.add_many([draft(code) for code in codes])
    changes = [BulkChange(add_tags=(f"tag{number}",)) for number in range(6)]
    await asyncio.gather(
        *(store.change_many(codes if number % 2 else codes[::-1], each, NOW) for number, each in enumerate(changes))
    )
    assert {link.tags for link in (await store.find_many(codes)).values()} == {tuple(f"tag{n}" for n in range(6))}


async def test_every_link_of_a_filter_is_changed_once_even_if_it_no_longer_matches(store: SqlLinkRepository) -> None:
    await store.add_many([draft(f"code-{number}", tags=("old",), created_at=later(number // 3)) for number in range(9)])
    await add(store, draft("other"))
    change = BulkChange(remove_tags=("old",), add_tags=("new",))
    page = await store.change_page(4, None, LinkFilter(tag="old"), change, later(20))
    changed = [*page.links]
    await add(store, draft("later", tags=("old",), created_at=later(99)))
    while page.next is not None:
        page = await store.change_page(4, page.next, LinkFilter(tag="old"), change, later(20))
        changed += page.links
    assert sorted(link.code for link in changed) == [f"code-{number}" for number in range(9)]
    assert {(link.tags, link.version) for link in changed} == {(("new",), 2)}
    assert await store.find_codes(LinkFilter(tag="old"), 10) == ["later"]


async def test_a_link_that_stops_matching_before_it_is_changed_is_left_out(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    await store.add_many([draft(code, tags=("old",)) for code in ("ant", "bee", "cat")])
    read_page = store.page

    async def read_before_other_changes(*arguments: Any) -> LinkPage:
        page = await read_page(*arguments)
        await store.change("ant", Change(tags=()), later())
        await store.change("bee", Change(title="Bee"), later())
        return page

    monkeypatch.setattr(store, "page", read_before_other_changes)
    page = await store.change_page(9, None, LinkFilter(tag="old"), BulkChange(enabled=False), later())
    assert sorted((link.code, link.title) for link in page.links) == [("bee", "Bee"), ("cat", None)]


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


async def test_ping_succeeds(store: SqlLinkRepository) -> None:
    await store.ping()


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


async def test_a_listener_is_notified_of_changes_and_deletions_but_not_of_new_links(store: SqlLinkRepository) -> None:
    async with listening(store) as notifications, asyncio.timeout(5):
        assert await notifications.get() == "connected"
        await store.add_many([draft("cat"), draft("dog")])
        await store.change("cat", Change(enabled=False), later())
        await store.delete("nobody", later())
        await store.delete("dog", later())
        assert [await notifications.get(), await notifications.get()] == ["cat", "dog"]
        assert notifications.empty()


async def test_a_database_without_tables_is_unavailable(tmp_path: Path) -> None:
    async with opened(sqlite_store(tmp_path / "empty.db")) as store:
        with pytest.raises(StoreUnavailable, match="does not answer"):
            await store.find_many(["cat"])


def test_the_message_about_an_upgrade_contains_both_schema_versions() -> None:
    assert str(migrations.MigrationOutcome("0001", "0002")).endswith("upgraded from schema 0001 to 0002.")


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
