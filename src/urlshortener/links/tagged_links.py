"""Finds the links whose clicks are added up for a tag."""

from collections.abc import Collection, Mapping, Sequence

from urlshortener.links.link import PURGED_TARGET
from urlshortener.links.repository import LinkRepository
from urlshortener.links.selection import CLICKS, LinkFilter
from urlshortener.principal import FIRST_SPACE


class TaggedLinks:
    """Implements `TagIndex` of analytics/link_groups.py."""

    def __init__(self, repository: LinkRepository) -> None:
        self._repository = repository

    async def count_by_tag(self, limit: int) -> Mapping[str, int]:
        return {tag.name: tag.links for tag in await self._repository.tags(limit, space=FIRST_SPACE)}

    async def find_codes(self, tag: str, limit: int) -> Sequence[str]:
        return await self._repository.find_codes(LinkFilter(tag=tag, space=FIRST_SPACE), limit)

    async def find_among(self, tag: str, codes: Sequence[str]) -> Sequence[str]:
        return await self._repository.find_codes(LinkFilter(tag=tag, codes=tuple(codes), space=FIRST_SPACE), len(codes))

    async def is_any_purged(self, codes: Collection[str]) -> bool:
        return any(link.target == PURGED_TARGET for link in (await self._repository.find_many(codes)).values())

    async def find_most_clicked(self, tag: str, limit: int) -> Sequence[str]:
        return await self._repository.find_codes(LinkFilter(tag=tag, space=FIRST_SPACE), limit, CLICKS)
