"""Finds the links whose clicks are added up for a tag."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from urlshortener.links.link import PURGED_TARGET
from urlshortener.links.repository import LinkRepository
from urlshortener.links.selection import CLICKS, LinkFilter
from urlshortener.principal import FIRST_SPACE

_TAGS_PER_STEP = 100  # counting all links in one statement would keep lists waiting for seconds


class TaggedLinks:
    """Implements `TagIndex` of analytics/link_groups.py."""

    def __init__(self, repository: LinkRepository) -> None:
        self._repository = repository

    async def count_by_tag(self, limit: int) -> Mapping[str, int]:
        largest, first = dict[str, int](), ""
        while True:
            sizes = await self._repository.tag_sizes(first, _TAGS_PER_STEP, space=FIRST_SPACE)
            largest = dict(Counter({**largest, **sizes}).most_common(limit))
            if len(sizes) < _TAGS_PER_STEP:
                return largest
            first = max(sizes)

    async def find_among(self, tag: str, codes: Sequence[str]) -> Sequence[str]:
        return await self._repository.find_codes(LinkFilter(tag=tag, codes=tuple(codes), space=FIRST_SPACE), len(codes))

    async def is_any_purged(self, codes: Collection[str]) -> bool:
        return any(link.target == PURGED_TARGET for link in (await self._repository.find_many(codes)).values())

    async def find_most_clicked(self, tag: str, limit: int) -> Sequence[str]:
        return await self._repository.find_codes(LinkFilter(tag=tag, space=FIRST_SPACE), limit, CLICKS)
