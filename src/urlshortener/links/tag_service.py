"""Manages tags for every front end."""

import asyncio
from collections.abc import Callable, Sequence
from datetime import datetime

from urlshortener.errors import InvalidBody, NotFound
from urlshortener.links.bulk_change import BulkChange, TagCount
from urlshortener.links.repository import LinkRepository
from urlshortener.links.resolver import PAGE_SECONDS, timeout_as_unavailable
from urlshortener.links.selection import LinkFilter
from urlshortener.links.tags import TagSummary, normalise_tag
from urlshortener.links.writer import LinkWriter
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role

MAX_LISTED_TAGS = 1_000
MAX_CREATED_TAGS = 1_000  # in each space; concurrent requests may exceed it slightly


class TagService:
    """Lists, creates, renames and deletes the tags in the space of a principal. It is available as `LinkService.tags`.

    Like LinkService, its methods raise Forbidden, StoreUnavailable and OutcomeUnknown.
    """

    def __init__(self, repository: LinkRepository, writer: LinkWriter, now: Callable[[], datetime]) -> None:
        self._repository = repository
        self._writer = writer
        self._now = now

    async def most_used(self, principal: Principal) -> Sequence[TagCount]:
        """Return at most 1,000 tags and the number of their links, the most used tags first."""
        principal.require(Role.VIEWER)
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                used = await self._repository.tags(MAX_LISTED_TAGS, space=principal.space)
                created = await self._repository.created_tags(space=principal.space)
        names = {tag.name for tag in used}
        return [*used, *(TagCount(name, 0) for name in created if name not in names)][:MAX_LISTED_TAGS]

    async def names(self, principal: Principal, limit: int) -> Sequence[str]:
        """Return the first tags in use, sorted by name."""
        return [tag.name for tag in await self.summaries(principal, "", limit)]

    async def summaries(self, principal: Principal, first: str, limit: int) -> Sequence[TagSummary]:
        """Return the tags in use, sorted by name, beginning with `first` or the next name after it."""
        principal.require(Role.VIEWER)
        first = first.lower().replace("\0", "")
        return await self._repository.tag_summaries(first, limit, space=principal.space)

    async def create(self, principal: Principal, name: str) -> TagCount:
        """Create a tag that exists until it is deleted, even if no link has it. The tag may already exist.

        Raises InvalidBody if the name is invalid, or if the space has too many such tags.
        """
        principal.require(Role.EDITOR)
        name = normalise_tag(name, "name")
        created = await self._repository.created_tags(space=principal.space)
        if name not in created and len(created) >= MAX_CREATED_TAGS:
            detail = Message("At most %(max)s tags can be created. Delete another tag first.", max=MAX_CREATED_TAGS)
            raise InvalidBody(detail, "name")
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                links = await self._repository.count(LinkFilter(tag=name, space=principal.space), None)
        await self._repository.create_tag(name, space=principal.space)
        return TagCount(name, links)

    async def rename(self, principal: Principal, tag: str, name: str) -> int:
        """Rename a tag on all links. Return the number of changed links. Some links may already have the new tag.

        Raises InvalidBody, Incomplete if there was not enough time for all links, or NotFound if neither tag exists.
        After any Unavailable error, call this method again to change the remaining links.
        """
        principal.require(Role.EDITOR)
        old, new = normalise_tag(tag), normalise_tag(name, "name")
        changed = 0
        if old != new:
            await self._repository.rename_created_tag(old, new, space=principal.space)
            change = BulkChange(add_tags=(new,), remove_tags=(old,))
            changed = await self._writer.change_tagged(
                old, change, self._now(), space=principal.space, by=principal.name
            )
        if changed:  # otherwise, a concurrent request may have given the links another name
            await self._repository.record_tag_rename(old, new, space=principal.space)
        elif not await self._exists(principal.space, new):
            raise NotFound(Message("No link has this tag."))
        return changed

    async def finish_rename(self, principal: Principal, tag: str, name: str) -> None:
        """Complete a rename after `LinkService.change_many` has changed the links of a tag. Raises InvalidBody."""
        principal.require(Role.EDITOR)
        old, new = normalise_tag(tag), normalise_tag(name, "name")
        if old != new:
            await self._repository.rename_created_tag(old, new, space=principal.space)
            await self._repository.record_tag_rename(old, new, space=principal.space)

    async def find_new_name(self, principal: Principal, tag: str) -> str | None:
        """Return the current name of a renamed tag, or None while a link has the old name. Raises InvalidBody."""
        principal.require(Role.VIEWER)
        return await self._repository.find_new_tag_name(normalise_tag(tag), space=principal.space)

    async def _exists(self, space: str, tag: str) -> bool:
        is_created = tag in await self._repository.created_tags(space=space)
        return is_created or bool(await self._repository.find_codes(LinkFilter(tag=tag, space=space), 1))

    async def delete(self, principal: Principal, tag: str) -> None:
        """Delete a tag, and remove it from all links. Raises InvalidBody, or Incomplete like `rename`."""
        principal.require(Role.EDITOR)
        tag = normalise_tag(tag)
        await self._repository.forget_tag(tag, space=principal.space)
        change = BulkChange(remove_tags=(tag,))
        await self._writer.change_tagged(tag, change, self._now(), space=principal.space, by=principal.name)
