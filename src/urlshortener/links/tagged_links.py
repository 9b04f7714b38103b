"""Finds the links whose clicks are added up for a tag."""

from collections.abc import Mapping, Sequence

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

    async def count_among(self, tag: str, codes: Sequence[str]) -> int:
        return await self._repository.count(LinkFilter(tag=tag, codes=tuple(codes), space=FIRST_SPACE))

    async def find_most_clicked(self, tag: str, limit: int) -> Sequence[str]:
        return await self._repository.find_codes(LinkFilter(tag=tag, space=FIRST_SPACE), limit, CLICKS)
