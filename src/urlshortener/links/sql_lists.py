"""Lists and counts the links that match a filter.

The fastest query depends on how many links match. Neither database can estimate this for a text, and SQLite has no
statistics at all. So this module checks a sample of links and chooses the query (docs/decisions/0019-finding-links.md).
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from sqlalchemy import Row, Select, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.database.schema import links
from urlshortener.links.link import Link
from urlshortener.links.selection import ACTIVE, ALL, CHANGED, CREATED, DELETED, LinkFilter, LinkPage, PageCursor
from urlshortener.links.sql_orders import index_ranges, sorting_statement
from urlshortener.links.sql_selection import Conditions, FilterConditions, Term, count_statement

Rows = Sequence[Row[*tuple[Any, ...]]]

_SAMPLE_SIZE = 200
_RARE = 0.02
_COMMON = 0.1  # if this share of links has a term, a scan soon finds a limited number of them
_NEWEST = 2_000  # how many of the newest links are searched before all links are searched
_NEWEST_IF_COMMON = 200  # tried first if the sample has a match, because all matches that are found get sorted
_CHECKED_PER_LISTED = 200  # how many links are checked in the order of the list, for each link that the page needs
_MAX_CHECKED = 20_000
_MANY = 20_000  # if this many links have a state, checking every link is faster than using the index of the state


@dataclass(frozen=True, slots=True)
class _Sample:
    """Estimates from a random sample of links, as shares from 0 to 1."""

    matches: float  # the links that match the whole filter
    candidates: Mapping[Term, float]  # the links that the index of a term returns

    def terms_above(self, share: float) -> frozenset[Term]:
        return frozenset(term for term, candidates in self.candidates.items() if candidates >= share)


_NO_TERMS = _Sample(1.0, {})


@dataclass(frozen=True, slots=True)
class _Query:
    filter: FilterConditions
    sort: str
    after: PageCursor | None
    limit: int


class SqlLinkLists:
    """Implements the methods of LinkRepository that take a filter."""

    def __init__(self, database: Database, now: Callable[[], datetime]) -> None:
        self._database = database
        self._now = now

    async def page(self, limit: int, after: PageCursor | None, selection: LinkFilter, sort: str) -> LinkPage:
        query = _Query(self._conditions(selection), sort, after, limit + 1)  # one more, to detect another page
        has_filter = replace(selection, space=None) != ALL
        if selection.is_search or (has_filter and sort != CREATED):
            rows = await self._search(query)
        else:
            rows = await self._read_in_order(query, query.filter.all(), is_fast=sort == CREATED and not has_filter)
        found = [Link(*row[:-1]) for row in rows[:limit]]
        if len(rows) <= limit:
            return LinkPage(found, None)
        unique = found[-1].id if sort in (CREATED, CHANGED) else found[-1].code
        return LinkPage(found, PageCursor(rows[limit - 1][-1], unique))

    async def _search(self, query: _Query) -> Rows:
        """Read a page for which no index has both the filter and the order.

        If many links match, the first links of the list fill the page. Otherwise, all matches are found and sorted.
        """
        sample = await self._sample(query.filter)
        is_deleted = query.filter.selection.state == DELETED  # these links are only indexed for a list without search
        if query.sort == CREATED and not is_deleted and (rows := await self._search_newest(query, sample)):
            return rows
        can_read_in_order = not (is_deleted and query.sort == CHANGED)
        if sample.matches and can_read_in_order and (rows := await self._check_first_links(query)):
            return rows
        conditions = await self._for_all_matches(query.filter, sample)
        is_rare = sample.matches < _RARE
        return await self._read(sorting_statement(conditions, query.sort, query.after, query.limit, is_rare=is_rare))

    async def _search_newest(self, query: _Query, sample: _Sample) -> Rows | None:
        """Search the newest links with the indexes. Return None if this does not fill the page."""
        is_short = query.limit < _NEWEST_IF_COMMON
        for count in (_NEWEST_IF_COMMON, _NEWEST) if sample.matches and is_short else (_NEWEST,):
            rows = await self._read_in_order(query, query.filter.among_newest(count, query.after))
            if len(rows) == query.limit:
                return rows
        return None

    async def _check_first_links(self, query: _Query) -> Rows | None:
        """Check a limited number of links in the order of the list. Return None if the page needs more of them."""
        count = min(_CHECKED_PER_LISTED * query.limit, _MAX_CHECKED)
        conditions = [query.filter.without_indexes()]
        rows: Rows = []
        for whole in index_ranges(query.sort, query.after, deleted=query.filter.selection.state == DELETED):
            end = await self._read(whole.select_key(count))
            part = whole.ending_before(*end[0]) if end else whole
            rows = [*rows, *await self._read(part.select_links(conditions, query.limit - len(rows)))]
            if len(rows) == query.limit:
                break
            if end:
                return None
        return rows

    async def _read_in_order(self, query: _Query, conditions: Conditions, *, is_fast: bool = False) -> Rows:
        rows: Rows = []
        for part in index_ranges(query.sort, query.after, deleted=query.filter.selection.state == DELETED):
            if missing := query.limit - len(rows):
                rows = [*rows, *await self._read(part.select_links(conditions, missing), is_fast=is_fast)]
        return rows

    async def find_codes(self, selection: LinkFilter, limit: int) -> Sequence[str]:
        conditions = self._conditions(selection)
        sample = await self._sample(conditions)
        return await self._read_codes(conditions.all(sample.terms_above(_COMMON)), limit)

    async def find_tagged(self, tag: str, limit: int, space: str) -> Sequence[str]:
        conditions = self._conditions(LinkFilter(tag=tag, space=space))
        # If many links have the tag, a search in the newest links is faster.
        newest = await self._read_codes(conditions.among_newest(limit), limit)
        return newest or await self._read_codes(conditions.all(), limit)

    async def count(self, selection: LinkFilter, limit: int | None) -> int:
        conditions = self._conditions(selection)
        sample = await self._sample(conditions) if conditions.terms else _NO_TERMS
        if limit is None:
            return await self._count(await self._for_all_matches(conditions, sample))
        common = sample.terms_above(_COMMON)
        if conditions.terms - common and await self._count(conditions.among_newest(_NEWEST), limit) == limit:
            return limit
        return await self._count(conditions.all(common), limit)

    async def _for_all_matches(self, conditions: FilterConditions, sample: _Sample) -> Conditions:
        """Return the conditions that find all matches fastest."""
        scanned = sample.terms_above(self._database.min_share_for_scan)
        if scanned == conditions.terms and await self._needs_scan(conditions.selection):
            return conditions.for_scan()
        return conditions.all(scanned)

    async def _needs_scan(self, selection: LinkFilter) -> bool:
        """Whether checking every link finds all matches fastest, if no term of the filter should use its index."""
        if selection.state is None:
            return bool(selection.text)
        if selection.state == ACTIVE:  # this state has no index
            return True
        if selection.state == DELETED:  # the index that a scan reads has no deleted links
            return False
        return await self.count(replace(selection, text="", tag=None, domain=None), _MANY) == _MANY

    async def _sample(self, conditions: FilterConditions) -> _Sample:
        terms = sorted(conditions.terms_for_scan)
        (counts,) = await self._read(conditions.sample_statement(_SAMPLE_SIZE, terms))
        matches, *candidates = (count / _SAMPLE_SIZE for count in counts)
        return _Sample(matches, dict(zip(terms, candidates, strict=True)))

    def _conditions(self, selection: LinkFilter) -> FilterConditions:
        return FilterConditions(self._database, selection, self._now())

    async def _count(self, conditions: Conditions, limit: int | None = None) -> int:
        ((count,),) = await self._read(count_statement(conditions, limit))
        return int(count)

    async def _read_codes(self, conditions: Conditions, limit: int) -> Sequence[str]:
        return [code for (code,) in await self._read(select(links.c.code).where(*conditions).limit(limit))]

    async def _read(self, statement: Select[*tuple[Any, ...]], *, is_fast: bool = False) -> Rows:
        async def work(connection: AsyncConnection) -> Rows:
            return (await connection.execute(statement)).all()

        return await (self._database.read if is_fast else self._database.read_slowly)(work)
