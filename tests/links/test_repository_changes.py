"""The contract of LinkRepository for changing, deleting, restoring and purging links, tested with every database."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from tests.links.stores import (
    NOW,
    add,
    draft,
    keyed,
    keys_in,
    later,
    listening,
)
from urlshortener.database.base import Database
from urlshortener.errors import (
    CodeTaken,
    InvalidBody,
    LinkChanged,
    LinkRestorable,
)
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import IF_NONE, PURGED_TARGET, Change, Link
from urlshortener.links.selection import LinkFilter, LinkPage
from urlshortener.links.sql_repository import SqlLinkRepository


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
    assert isinstance(again, LinkRestorable)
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
    assert type(again) is CodeTaken, "it cannot be restored"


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
        changed = (await store.change_many([*codes, "nobody", "a b"], change, later(2))).links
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


async def test_a_change_tells_which_links_it_has_modified_even_in_a_retry(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee")])
    disable = BulkChange(enabled=False)
    await store.change_many(["ant"], disable, later())
    changed = await store.change_many(["ant", "bee"], disable, later(2))
    assert (changed.count, [link.code for link in changed.modified]) == (2, ["bee"])
    retried = await store.change_many(["ant", "bee"], disable, later(2))
    assert "bee" not in retried.unmodified


async def test_many_links_can_be_deleted_together(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee"), draft("cat")])
    deleted = await store.change_many(["ant", "cat"], BulkChange(delete=True), later())
    assert {link.code: link.deleted_at for link in deleted.links} == {"ant": later(), "cat": later()}
    assert (await store.change_many(["ant", "cat"], BulkChange(delete=True), later(2))).count == 0
    assert [link.code for link in (await store.page(9)).links] == ["bee"]


async def test_many_links_can_be_restored_together(store: SqlLinkRepository) -> None:
    await store.add_many([draft("ant"), draft("bee"), draft("cat")])
    await store.delete("ant", later())
    await store.purge("bee", later())
    restored = await store.change_many(["ant", "bee", "cat"], BulkChange(restore=True), later(2))
    assert [(link.code, link.version) for link in restored.links] == [("ant", 3)]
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


async def test_a_listener_is_notified_of_changes_and_deletions_but_not_of_new_links(store: SqlLinkRepository) -> None:
    async with listening(store) as notifications, asyncio.timeout(5):
        assert await notifications.get() == "connected"
        await store.add_many([draft("cat"), draft("dog")])
        await store.change("cat", Change(enabled=False), later())
        await store.delete("nobody", later())
        await store.delete("dog", later())
        assert [await notifications.get(), await notifications.get()] == ["cat", "dog"]
        assert notifications.empty()
