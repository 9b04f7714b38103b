"""The previous names of tags, stored in SQLite and in PostgreSQL."""

import asyncio
from collections.abc import AsyncIterator
from datetime import timedelta

import pytest

from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.service import LinkService
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, admin_of

HOSTS = OwnHosts((), ())
URL = "https://example.com/"


@pytest.fixture
async def links(store: SqlLinkRepository) -> AsyncIterator[LinkService]:
    """The link `cat`, whose tag was renamed from `first` to `second`."""
    resolver = LinkResolver(store, cache_max_bytes=1 << 20, warm_links=0, stale_max=timedelta(hours=1))
    links = LinkService(store, resolver)
    await links.create(ADMIN, NewLink(URL, "cat", tags=["first"]), HOSTS)
    await links.tags.rename(ADMIN, "First", "Second")
    yield links
    await links.stop()


async def new_names(links: LinkService) -> list[str | None]:
    return [await links.tags.find_new_name(ADMIN, tag) for tag in ("First", "second", "third")]


async def test_all_previous_names_lead_to_the_current_one(links: LinkService) -> None:
    assert await new_names(links) == ["second", None, None]
    await links.tags.rename(ADMIN, "second", "third")
    assert await new_names(links) == ["third", "third", None]
    await links.tags.rename(ADMIN, "third", "first")
    assert await new_names(links) == [None, "first", "first"]
    await links.delete(ADMIN, "cat")
    assert await new_names(links) == [None, "first", "first"]


async def test_a_previous_name_can_be_used_again(links: LinkService) -> None:
    await links.create(ADMIN, NewLink(URL, "dog", tags=["first"]), HOSTS)
    assert await new_names(links) == [None, None, None]
    await links.tags.rename(ADMIN, "first", "third")
    assert await new_names(links) == ["third", None, None]


async def test_a_rename_is_ignored_after_it_was_undone(links: LinkService) -> None:
    await links.update(ADMIN, "cat", Change(tags=("first",)), HOSTS)
    assert await new_names(links) == [None, None, None]


async def test_a_previous_name_does_not_lead_to_a_name_that_was_used_again(links: LinkService) -> None:
    await links.tags.rename(ADMIN, "second", "third")
    await links.create(ADMIN, NewLink(URL, "dog", tags=["second"]), HOSTS)
    assert await new_names(links) == ["third", None, None]


async def test_creating_the_old_tag_forgets_the_rename(links: LinkService) -> None:
    await links.tags.create(ADMIN, "first")
    assert await new_names(links) == [None, None, None]


@pytest.mark.parametrize("tag", ["first", "second"])
async def test_deleting_either_tag_forgets_the_rename(links: LinkService, tag: str) -> None:
    await links.tags.delete(ADMIN, tag)
    assert await new_names(links) == [None, None, None]


async def test_of_two_concurrent_renames_the_one_that_changed_the_link_is_recorded(links: LinkService) -> None:
    await asyncio.gather(*(links.tags.rename(ADMIN, "second", name) for name in "xy"), return_exceptions=True)
    [tag] = (await links.get(ADMIN, "cat")).tags
    assert await new_names(links) == [tag, tag, None]


async def test_renaming_a_tag_that_does_not_exist_is_not_recorded(links: LinkService) -> None:
    assert await links.tags.rename(ADMIN, "third", "second") == 0
    assert await new_names(links) == ["second", None, None]


async def test_a_rename_applies_only_to_its_space(links: LinkService) -> None:
    team = admin_of("team")
    await links.create(team, NewLink(URL, "dog", tags=["second"]), HOSTS)
    assert await links.tags.find_new_name(team, "first") is None
    await links.tags.delete(team, "second")
    assert await new_names(links) == ["second", None, None]


async def test_a_history_has_the_current_names_of_its_renamed_tags(links: LinkService) -> None:
    await links.tags.rename(ADMIN, "second", "third")
    await links.create(ADMIN, NewLink(URL, "dog", tags=["second"]), HOSTS)
    renamed = {"first": "third", "second": "third"}
    assert (await links.history(ADMIN, "cat", 10)).renamed_tags == renamed
    assert (await links.histories(ADMIN, ["cat", "dog"], 10))["cat"].renamed_tags == renamed
