"""Lists and counts the links that match a filter.

The fastest query depends on how many links match. Neither database can estimate this for a text, and SQLite has no
statistics at all. So this module checks a sample of links and chooses the query (docs/decisions/0019-finding-links.md).
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from sqlalchemy import Executable, select

from urlshortener.database.base import Database, Rows, fetch_all
from urlshortener.database.schema import links
from urlshortener.links.link import Link
from urlshortener.links.selection import (
    ACTIVE,
    ALL,
    CHANGED,
    CLICKS,
    CREATED,
    DELETED,
    LAST_CLICK,
    LinkFilter,
    LinkPage,
    PageCursor,
)
from urlshortener.links.sql_orders import IndexRange, index_ranges, sorting_statement
from urlshortener.links.sql_selection import Conditions, FilterConditions, Term, count_statement
from urlshortener.links.text_sample import TextSample

_SAMPLE_SIZE = 200
_RARE = 0.02  # below this share of links, the clicks of each match are looked up separately
_COMMON = 0.1  # if this share of links has a term, a scan soon finds a limited number of them
_NEWEST = 2_000  # how many of the newest matches an index returns before all matches are searched
_NEWEST_IF_COMMON = 200  # tried first if the sample has a match, because all returned links get sorted
# How many links may be checked for each link on a page. In the order of clicks, each check reads another disk page.
_CHECKED_PER_LISTED = {CREATED: 400, CHANGED: 400, CLICKS: 200, LAST_CLICK: 200}
_FIRST_CHECKED = 2_000
_MAX_CHECKED = 20_000
_FULL_SORT_COST = 100_000  # sorting a million links takes about as long as checking this many
_MANY = 20_000  # if this many links have a state, checking every link is faster than using the index of the state


@dataclass(frozen=True, slots=True)
class _Sample:
    """What a random sample of links says about a filter. Shares are from 0 to 1."""

    filter: FilterConditions  # looks up only the rarest part of its text
    matches: float  # the share of links that match the whole filter
    candidates: Mapping[Term, float]  # the share of links that the index of a term returns

    def terms_above(self, share: float) -> frozenset[Term]:
        return frozenset(term for term, candidates in self.candidates.items() if candidates >= share)


@dataclass(frozen=True, slots=True)
class _Query:
    filter: FilterConditions
    sort: str
    after: PageCursor | None
    limit: int

    @property
    def is_for_deleted(self) -> bool:
        return self.filter.selection.state == DELETED

    @property
    def can_search_newest(self) -> bool:
        return self.sort == CREATED and self.filter.can_search_newest


class SqlLinkLists:
    """Implements the methods of LinkRepository that take a filter."""

    def __init__(self, database: Database, now: Callable[[], datetime]) -> None:
        self._database = database
        self._now = now

    async def page(self, limit: int, after: PageCursor | None, selection: LinkFilter, sort: str) -> LinkPage:
        query = _Query(self._conditions(selection), sort, after, limit + 1)  # one more, to detect another page
        has_filter = replace(selection, space=None) != ALL
        if query.filter.terms or (has_filter and sort != CREATED):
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
        query = replace(query, filter=sample.filter)
        if query.can_search_newest and (rows := await self._search_newest(query, sample)):
            return rows
        if _is_worth_scanning(query, sample) and (rows := await self._scan_first_links(query, sample)) is not None:
            return rows
        return await self._sort_all_matches(query, sample)

    async def _search_newest(self, query: _Query, sample: _Sample) -> Rows | None:
        """Search the newest links with the indexes. Return None if this does not fill the page."""
        is_short = query.limit < _NEWEST_IF_COMMON
        for count in (_NEWEST_IF_COMMON, _NEWEST) if sample.matches and is_short else (_NEWEST,):
            rows = await self._read_in_order(query, query.filter.among_newest(count, query.after))
            if len(rows) == query.limit:
                return rows
        return None

    async def _scan_first_links(self, query: _Query, sample: _Sample) -> Rows | None:
        """Check links in the order of the list. Return None if too few of them match to fill the page."""
        rows: Rows = []
        for part in index_ranges(query.sort, query.after, deleted=query.is_for_deleted):
            found = await self._scan_range(replace(query, limit=query.limit - len(rows)), part, sample)
            if found is None:
                return None
            rows = [*rows, *found]
            if len(rows) == query.limit:
                break
        return rows

    async def _scan_range(self, query: _Query, part: IndexRange, sample: _Sample) -> Rows | None:
        """Return the first matches in a range, or None if finding them would take longer than sorting all matches."""
        conditions = [query.filter.without_indexes()]
        max_checked = min(max(_CHECKED_PER_LISTED[query.sort] * query.limit, _FIRST_CHECKED), _MAX_CHECKED)
        rows: Rows = []
        for start, end in ((0, _FIRST_CHECKED), (_FIRST_CHECKED, max_checked)):
            will_fill_page = len(rows) * max_checked >= query.limit * start  # at the rate of matches so far
            if not will_fill_page:
                break
            last = await self._read(part.select_last_key(end - start))
            step = part.ending_with(*last[0]) if last else part
            rows = [*rows, *await self._read(step.select_links(conditions, query.limit - len(rows)))]
            if len(rows) == query.limit or not last:
                return rows
            part = part.starting_after(*last[0])
        # The rest of the range may be short, for example because few links have clicks.
        is_long = await self._read(part.select_last_key(1 + int(sample.matches * _FULL_SORT_COST)))
        return None if is_long else [*rows, *await self._read(part.select_links(conditions, query.limit - len(rows)))]

    async def _sort_all_matches(self, query: _Query, sample: _Sample) -> Rows:
        conditions, is_rare = await self._for_all_matches(sample), sample.matches < _RARE
        statement = sorting_statement(self._database, conditions, query.sort, query.after, query.limit, is_rare=is_rare)
        return await self._read(statement)

    async def _read_in_order(self, query: _Query, conditions: Conditions, *, is_fast: bool = False) -> Rows:
        rows: Rows = []
        for part in index_ranges(query.sort, query.after, deleted=query.is_for_deleted):
            if missing := query.limit - len(rows):
                rows = [*rows, *await self._read(part.select_links(conditions, missing), is_fast=is_fast)]
        return rows

    async def find_codes(self, selection: LinkFilter, limit: int) -> Sequence[str]:
        sample = await self._sample(self._conditions(selection))
        return await self._read_codes(sample.filter.all(sample.terms_above(_COMMON)), limit)

    async def find_tagged(self, tag: str, limit: int, space: str) -> Sequence[str]:
        conditions = self._conditions(LinkFilter(tag=tag, space=space))
        # If many links have the tag, a search in the newest links is faster.
        newest = await self._read_codes(conditions.among_newest(limit), limit)
        return newest or await self._read_codes(conditions.all(), limit)

    async def count(self, selection: LinkFilter, limit: int | None) -> int:
        conditions = self._conditions(selection)
        sample = await self._sample(conditions) if conditions.terms else _Sample(conditions, 1.0, {})
        if limit is None:
            return await self._count(await self._for_all_matches(sample))
        conditions, common = sample.filter, sample.terms_above(_COMMON)
        tries_newest = conditions.terms - common and conditions.can_search_newest
        if tries_newest and await self._count(conditions.among_newest(_NEWEST), limit) == limit:
            return limit
        return await self._count(conditions.all(common), limit)

    async def _for_all_matches(self, sample: _Sample) -> Conditions:
        """Return the conditions that find all matches fastest."""
        conditions, scanned = sample.filter, sample.terms_above(self._database.min_share_for_scan)
        if scanned == conditions.terms and await self._needs_scan(conditions.selection):
            return conditions.for_scan()
        return conditions.all(scanned)

    async def _needs_scan(self, selection: LinkFilter) -> bool:
        """Whether a full scan is fastest. Assumes that no term uses its index."""
        if selection.state is None:
            return bool(selection.text)
        if selection.state == ACTIVE:  # this state has no index
            return True
        if selection.state == DELETED:  # the index that a scan reads has no deleted links
            return False
        return await self.count(replace(selection, text="", tag=None, domain=None), _MANY) == _MANY

    async def _sample(self, conditions: FilterConditions) -> _Sample:
        rows = await self._read(conditions.sample_statement(_SAMPLE_SIZE))
        texts = TextSample((text for _, _, text in rows), _SAMPLE_SIZE, self._database.as_indexed)
        indexed_text = texts.rarest_part(conditions.selection.text)
        candidates: Mapping[Term, float] = {
            "text": texts.share_found(indexed_text),
            "tag": sum(has_tag for _, has_tag, _ in rows) / _SAMPLE_SIZE,
            "domain": texts.share_found(conditions.selection.domain or ""),
        }
        return _Sample(
            replace(conditions, indexed_text=indexed_text),
            sum(matches for matches, _, _ in rows) / _SAMPLE_SIZE,
            {term: candidates[term] for term in conditions.terms_for_scan},
        )

    def _conditions(self, selection: LinkFilter) -> FilterConditions:
        return FilterConditions(self._database, selection, self._now())

    async def _count(self, conditions: Conditions, limit: int | None = None) -> int:
        ((count,),) = await self._read(count_statement(conditions, limit))
        return int(count)

    async def _read_codes(self, conditions: Conditions, limit: int) -> Sequence[str]:
        return [code for (code,) in await self._read(select(links.c.code).where(*conditions).limit(limit))]

    async def _read(self, statement: Executable, *, is_fast: bool = False) -> Rows:
        read = self._database.read if is_fast else self._database.read_slowly
        return await read(partial(fetch_all, statement=statement))


def _is_worth_scanning(query: _Query, sample: _Sample) -> bool:
    """Whether checking links in the order of the list may fill the page."""
    if query.is_for_deleted and query.sort == CHANGED:  # no index has this order
        return False
    # The newest links may differ from the sample, so they are checked unless an index has already searched them.
    return sample.matches > 0 or (query.sort == CREATED and not query.can_search_newest)
