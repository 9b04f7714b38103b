"""Links of different spaces, stored in SQLite and in PostgreSQL: nobody finds or changes the links of another space."""

import dataclasses
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest

from tests.links.stores import NOW, draft, keyed, later, migrated_database, opened
from urlshortener.errors import CodeTaken, Forbidden, InvalidRequest, NotFound
from urlshortener.links.bulk_change import BulkChange, TagCount
from urlshortener.links.creation import Creation
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.selection import CHANGED, CLICKS, CREATED, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Role, admin_of

HOSTS = OwnHosts((), ())
TEAM = admin_of("team")
URL = "https://example.com/"


@pytest.fixture(params=["sqlite", "postgresql"])
async def store(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[SqlLinkRepository]:
    async with opened(SqlLinkRepository(await migrated_database(request.param, request, tmp_path))) as store:
        yield store


@pytest.fixture
async def links(store: SqlLinkRepository) -> AsyncIterator[LinkService]:
    resolver = LinkResolver(store, cache_max_bytes=1 << 20, warm_links=0, stale_max=timedelta(hours=1))
    service = LinkService(store, resolver)
    await resolver.start()
    yield service
    await service.stop()
    await resolver.stop()


async def only(store: SqlLinkRepository, code: str) -> Link:
    return (await store.find_many([code]))[code]


async def test_a_link_is_only_changed_in_its_own_space(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat", space="team", tags=("pets",))])
    cat = await only(store, "cat")
    assert cat.space == "team"
    for space in ("", "tea"):
        assert await store.change("cat", Change(title="Cat"), NOW, space=space) is None
        assert not await store.delete("cat", NOW, space=space)
        assert not await store.purge("cat", NOW, space=space)
        assert await store.restore("cat", NOW, space=space) is None
        assert (await store.change_many(["cat"], BulkChange(delete=True), NOW, space=space)).count == 0
        everything = LinkFilter(space=space)
        assert not (await store.change_page(10, None, everything, BulkChange(delete=True), NOW)).links
        assert await store.history("cat", 10, space=space) is None
        assert await store.find_codes(LinkFilter(tag="pets", space=space), 10) == []
        assert await store.tags(10, space=space) == []
        assert await store.count(everything) == 0
    assert await only(store, "cat") == cat
    assert await store.tags(10, space="team") == [TagCount("pets", 1)]
    assert await store.find_codes(LinkFilter(tag="pets", space="team"), 10) == ["cat"]
    assert await store.history("cat", 10, space="team")
    assert await store.change("cat", Change(title="Cat"), NOW, space="team")
    assert await store.delete("cat", NOW, space="team")
    assert await store.restore("cat", NOW, space="") is None
    assert await store.restore("cat", NOW, space="team")
    assert await store.purge("cat", NOW, space="team")


async def test_lists_have_only_the_links_of_a_space(store: SqlLinkRepository) -> None:
    spaces = ("", "team", "", "team", "other")
    await store.add_many([draft(f"c{n}", space=space, created_at=later(n)) for n, space in enumerate(spaces)])
    for sort in (CREATED, CHANGED, CLICKS):
        for space, codes in (("", ["c2", "c0"]), ("team", ["c3", "c1"]), ("none", [])):
            found, after = [], None
            while True:
                page = await store.page(1, after, LinkFilter(space=space), sort)
                found += [link.code for link in page.links]
                if (after := page.next) is None:
                    break
            assert found == codes
    assert len((await store.page(10)).links) == 5, "the cache is filled with links of all spaces"


async def test_codes_are_unique_over_all_spaces(links: LinkService) -> None:
    await links.create(TEAM, NewLink(URL, "cat"), HOSTS)
    with pytest.raises(CodeTaken):
        await links.create(ADMIN, NewLink(URL, "cat"), HOSTS)
    [error] = await links.check_many(ADMIN, [NewLink(URL, "cat")], HOSTS)
    assert type(error) is CodeTaken, "LinkExists would reveal the target"


async def test_other_spaces_do_not_learn_that_a_link_was_deleted(store: SqlLinkRepository) -> None:
    await store.add_many([draft("cat")])
    await store.delete("cat", later())
    [error] = await store.add_many([draft("cat", space="team")])
    assert type(error) is CodeTaken


async def test_codes_of_other_spaces_and_of_deleted_links_are_not_free(links: LinkService) -> None:
    await links.create(TEAM, NewLink(URL, "cat"), HOSTS)
    await links.create(ADMIN, NewLink(URL, "dog"), HOSTS)
    await links.delete(ADMIN, "dog")
    assert await links.free_codes(ADMIN, ["eel", "CAT", "dog", "ant"]) == ["eel", "ant"]
    with pytest.raises(Forbidden):
        await links.free_codes(dataclasses.replace(ADMIN, role=Role.VIEWER), ["ant"])


async def test_urls_find_only_active_links_of_the_same_space(links: LinkService) -> None:
    await links.create(TEAM, NewLink(URL, "cat"), HOSTS)
    await links.create(TEAM, NewLink(URL, "disabled", enabled=False), HOSTS)
    assert await links.find_by_urls(TEAM, ["HTTPS://example.com", "?"], HOSTS) == {"HTTPS://example.com": "cat"}
    assert await links.find_by_urls(TEAM, [], HOSTS) == {}
    assert await links.find_by_urls(ADMIN, [URL], HOSTS) == {}
    await links.delete(TEAM, "cat")
    assert await links.find_by_urls(TEAM, [URL], HOSTS) == {}


async def test_an_idempotency_key_finds_no_link_of_another_space(links: LinkService, store: SqlLinkRepository) -> None:
    new = NewLink(URL, idempotency_key="key")
    first, other = await links.create(ADMIN, new, HOSTS), await links.create(TEAM, new, HOSTS)
    assert first.code != other.code
    [in_bulk] = await links.create_many(TEAM, [new], HOSTS)
    assert in_bulk == Creation(other, is_replayed=True)
    assert await links.find_created(ADMIN, "key") == {"key": first}
    [error] = await store.add_many([keyed("key", "dog", b"another body", space="team")])
    assert isinstance(error, InvalidRequest)


async def test_a_link_of_another_space_is_not_reused(links: LinkService) -> None:
    new = NewLink(URL, reuse=True)
    first = await links.create_or_reuse(ADMIN, new, HOSTS)
    other = await links.create_or_reuse(TEAM, new, HOSTS)
    assert not other.is_reused and other.link.code != first.link.code
    for principal, link in ((ADMIN, first.link), (TEAM, other.link)):
        assert await links.create_or_reuse(principal, new, HOSTS) == Creation(link, is_reused=True)


async def test_a_cached_link_is_not_shown_in_another_space(links: LinkService) -> None:
    cat = await links.create(TEAM, NewLink(URL, "cat", tags=["pets"]), HOSTS)
    assert await links.get(TEAM, "cat") == cat
    for call in (
        links.get(ADMIN, "cat"),
        links.update(ADMIN, "cat", Change(expires_at=None), HOSTS),
        links.tags.rename(ADMIN, "pets", "animals"),
    ):
        with pytest.raises(NotFound):
            await call
    disabling = BulkChange(enabled=False)
    for selected in (["cat"], LinkFilter(tag="pets"), LinkFilter(tag="pets", space="team")):
        assert await links.count_changes(ADMIN, selected, disabling, HOSTS) == 0
        assert (await links.change_many(ADMIN, selected, disabling, HOSTS)).count == 0
        assert await links.count_changes(TEAM, selected, disabling, HOSTS) == 1
    await links.tags.delete(ADMIN, "pets")
    assert dataclasses.replace(await links.get(TEAM, "cat"), updated_at=cat.updated_at) == cat


async def test_each_space_has_its_own_tags_and_limit(links: LinkService, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("urlshortener.links.tag_service.MAX_CREATED_TAGS", 2)
    for principal in (ADMIN, TEAM):
        for name in ("pets", "cats", "pets"):
            await links.tags.create(principal, name)
    with pytest.raises(InvalidRequest, match="At most 2 tags"):
        await links.tags.create(TEAM, "dogs")
    for name in ("pets", "cats"):
        await links.tags.rename(TEAM, name, "animals")
    await links.tags.delete(ADMIN, "animals")
    await links.tags.delete(ADMIN, "cats")
    assert await links.tags.most_used(TEAM) == [TagCount("animals", 0)]
    assert await links.tags.most_used(ADMIN) == [TagCount("pets", 0)]
