"""Lists and counts the links that match a filter.

The fastest query depends on how many links match. Neither database can estimate this for a text, and SQLite has no
statistics at all. So this module checks a sample of links and chooses the query (docs/decisions/0019-finding-links.md).
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from heapq import nlargest
from operator import attrgetter
from typing import Any, NamedTuple

from sqlalchemy import Executable, Select, literal, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, Rows
from urlshortener.database.schema import links, unclicked_links
from urlshortener.database.statement_cache import StatementCache
from urlshortener.links.filter_sample import RARE, FilterSample, SampledLinks, texts_to_expand
from urlshortener.links.link import Link
from urlshortener.links.selection import (
    ACTIVE,
    ALL,
    CHANGED,
    CLICKS,
    CREATED,
    DELETED,
    LAST_CLICK,
    UNCLICKED,
    LinkFilter,
    LinkPage,
    PageCursor,
)
from urlshortener.links.sql_orders import IndexRange, ListQuery, index_ranges, sorting_statement, tagged_codes_statement
from urlshortener.links.sql_rows import LINK_COLUMNS
from urlshortener.links.sql_selection import Conditions, FilterConditions, count_statement, earlier_keys_statement

_NEWEST = 2_000  # how many of the newest matches an index returns before all matches are searched
_SPARE_MATCHES = 175  # extra matches to request in the first lookup if the text is common
# How many links may be checked for each link on a page. In the order of clicks, each check reads another disk page.
_CHECKED_PER_LISTED = {CREATED: 400, CHANGED: 400, CLICKS: 200, LAST_CLICK: 200}
_FIRST_CHECKED = 2_000
_MAX_CHECKED = 20_000
_FULL_SORT_COST = 100_000  # sorting a million links takes about as long as checking this many
_MANY = 20_000  # if this many links have a state, checking every link is faster than using the index of the state
_MAX_QUICK_COUNT = 5_000  # counting this many links takes a few milliseconds

_Reader = Callable[[Callable[[AsyncConnection], Awaitable[Rows]]], Awaitable[Rows]]


class _Found(NamedTuple):
    rows: Rows
    total: int | None = None  # all matches, if they were counted too
    min_total: int = 0


class SqlLinkLists:
    """Implements the methods of LinkRepository that take a filter."""

    def __init__(self, database: Database, now: Callable[[], datetime]) -> None:
        self._database = database
        self._now = now
        self._sampled = SampledLinks(database)
        self._statements = StatementCache()

    async def page(self, limit: int, after: PageCursor | None, selection: LinkFilter, sort: str) -> LinkPage:
        until = after.value if after is not None and sort == CREATED and isinstance(after.value, datetime) else None
        conditions = replace(await self.conditions(selection), until=until)
        query = ListQuery(LINK_COLUMNS, conditions, limit + 1, sort, after)  # one more, to detect another page
        read = self._list_by_creator if sort == CREATED and conditions.earlier_keys else self._list
        rows, total, min_total = await read(query)
        found = [Link(*row[: len(LINK_COLUMNS)]) for row in rows[:limit]]
        if len(rows) <= limit:
            return LinkPage(found, None, None if after else len(found))
        unique = found[-1].id if sort in (CREATED, CHANGED) else found[-1].code
        return LinkPage(found, PageCursor(rows[limit - 1][len(LINK_COLUMNS)], unique), total, min_total)

    async def _list_by_creator(self, query: ListQuery) -> _Found:
        """Merge the newest links of several creators. The index of creators has this order only for one at a time.

        If the terms are rare in the newest links of any creator, all creators share one search instead.
        """
        sample = await self._sample(query.filter) if query.filter.terms else None
        if sample and not sample.checks_all_terms:
            return await self._list(query)
        rows: Rows = []
        for part in query.filter.by_creator():
            is_full = len(rows) == query.limit
            own = replace(query, filter=part.created_since(rows[-1].created_at) if is_full else part)
            if is_full and sample and not await self._count(_select_matches(own.filter.rest()), 1):
                continue  # no link of this key is new enough, and a scan would need several statements
            found = await self._scan_first_links(own, sample) if sample else (await self._list(own)).rows
            if found is None:
                return await self._list(query)
            rows = nlargest(query.limit, [*rows, *found], key=attrgetter("created_at", "id"))
        return _Found(rows)

    async def _list(self, query: ListQuery) -> _Found:
        if query.can_use_tag_index_order and query.filter.needs_only_link_tags:
            return _Found(await self._read_in_order(query, []))
        if query.filter.selection.expired_url_search is not None:
            return await self._list_with_expired_url(query)
        has_filter = replace(query.filter.selection, space=None) != ALL
        if query.filter.terms or (has_filter and query.sort != CREATED):
            return await self._search(query)
        if query.can_use_unclicked_order:
            return _Found(await self._read_in_order(query, [query.filter.without_indexes()]))
        is_fast = query.sort == CREATED and not has_filter
        return _Found(await self._read_in_order(query, query.filter.all(), is_fast=is_fast))

    async def _list_with_expired_url(self, query: ListQuery) -> _Found:
        """Check and sort all links with a target after expiry. They are usually few, and may all be old."""
        with_total, sample = query.is_sorted and not query.after, FilterSample(query.filter, matching_share=0)
        conditions = query.filter.all(checked=query.filter.terms)
        rows = await self._read(_select_page(query, conditions, sample, with_total=with_total), self._database.scan)
        return _Found(rows, rows[0].total if rows and with_total else None)

    async def _search(self, query: ListQuery) -> _Found:
        """Read a page for which no index has both the filter and the order.

        If many links match, the first links of the list fill the page. Otherwise, all matches are found and sorted.
        """
        # Expanding a short word can be slow. It is only needed to combine terms, or to look up many matches in order.
        sample = await self._sample(query.filter, expand_short_words=not query.filter.has_single_word)
        if _is_worth_scanning(query, sample) and (rows := await self._scan_first_links(query, sample)) is not None:
            return _Found(rows)
        if query.is_sorted and query.filter.has_single_short_word and sample.term_shares["text"] > 0:
            sample = await self._sample(query.filter)
        return await self._look_up(replace(query, filter=sample.filter), sample)

    async def _look_up(self, query: ListQuery, sample: FilterSample) -> _Found:
        """Read a page with the indexes of the filter. In the default order, try the newest matches first."""
        for conditions in _searches_of_newest_links(query, sample):
            rows = await self._read(_select_page(query, conditions, sample, with_total=True))
            if len(rows) == query.limit:
                return _Found(rows, min_total=rows[0].total if query.is_sorted else 0)
        # Counting a few matches while sorting them is faster than finding them again for the total.
        with_total = query.is_sorted and not query.after and not sample.matching_share
        statement = _select_page(query, await self._for_all_matches(sample), sample, with_total=with_total)
        rows = await self._read(statement, self._reader_for(sample))
        return _Found(rows, rows[0].total if rows else 0) if with_total else _Found(rows)

    async def _scan_first_links(self, query: ListQuery, sample: FilterSample) -> Rows | None:
        """Check links in the order of the list. Return None if too few of them match to fill the page."""
        rows: Rows = []
        # The indexes of states, creators and spaces are in the order of creation, so they can narrow such a scan.
        narrowed = query.filter.rest() if query.sort == CREATED and not query.can_use_unclicked_order else []
        for part in index_ranges(query):
            found = await self._scan_range(replace(query, limit=query.limit - len(rows)), part.where(narrowed), sample)
            if found is None:
                return None
            rows = [*rows, *found]
            if len(rows) == query.limit:
                break
        return rows

    async def _scan_range(self, query: ListQuery, part: IndexRange, sample: FilterSample) -> Rows | None:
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
        if query.sort == CREATED:  # a lookup of the newest matches is faster than a longer scan
            return None
        # The rest of the range may be short, for example because few links have clicks.
        if await self._read(part.select_last_key(1 + int(sample.matching_share * _FULL_SORT_COST))):
            return None
        return [*rows, *await self._read(part.select_links(conditions, query.limit - len(rows)), self._database.scan)]

    async def _read_in_order(self, query: ListQuery, conditions: Conditions, *, is_fast: bool = False) -> Rows:
        rows: Rows = []
        reader = self._database.read if is_fast else self._database.read_slowly
        for part in index_ranges(query):
            if missing := query.limit - len(rows):
                rows = [*rows, *await self._read(part.select_links(conditions, missing), reader)]
        return rows

    async def find_codes(self, selection: LinkFilter, limit: int, sort: str | None = None) -> Sequence[str]:
        conditions = await self.conditions(selection)
        if conditions.needs_only_link_tags and sort in (None, CLICKS):
            return [row[0] for row in await self._read(tagged_codes_statement(conditions).limit(limit))]
        if selection.codes is not None and sort is None:  # the index of codes is fastest
            statement = select(links.c.code).where(*conditions.all(checked=conditions.terms)).limit(limit)
            return [row[0] for row in await self._read(statement, self._database.read)]
        query = ListQuery([links.c.code], conditions, limit, sort or CREATED, is_sorted=bool(sort))
        return [row[0] for row in (await self._list(query)).rows]

    async def count(self, selection: LinkFilter, limit: int | None) -> int:
        conditions = await self.conditions(selection)
        if limit is None:
            return await self._count_all(conditions)
        if conditions.needs_only_link_tags:
            return await self._count(tagged_codes_statement(conditions), limit)
        if conditions.earlier_keys and conditions.terms and (await self._sample(conditions)).checks_all_terms:
            return await self._count(_select_matches(conditions.all(checked=conditions.terms)), limit)
        if conditions.terms:
            return len(await self.find_codes(selection, limit))
        if conditions.can_use_unclicked_table:  # stale rows are rare, and verifying each row would be slow
            return await self._count(select(unclicked_links.c.id).where(*conditions.in_unclicked_table()), limit)
        return await self._count(_select_matches(conditions.all()), limit)

    async def _count_all(self, conditions: FilterConditions) -> int:
        """Count all matches. If an index has only a few, this does not wait for a scan."""
        # Active links have no index, and `unclicked_links` may have stale rows.
        has_exact_index = not conditions.terms and conditions.selection.state not in (ACTIVE, UNCLICKED)
        if has_exact_index or conditions.needs_only_link_tags:
            count = await self.count(conditions.selection, _MAX_QUICK_COUNT)
            if count < _MAX_QUICK_COUNT:
                return count
        if conditions.needs_only_link_tags:
            return await self._count(tagged_codes_statement(conditions), reader=self._database.scan)
        sample = await self._sample(conditions) if conditions.terms else FilterSample(conditions)
        return await self._count(_select_matches(await self._for_all_matches(sample)), reader=self._reader_for(sample))

    async def _for_all_matches(self, sample: FilterSample) -> Conditions:
        """Return the conditions that find all matches fastest."""
        conditions, checked = sample.filter, sample.terms_to_check
        if checked != conditions.terms:
            return conditions.all(checked)
        if await self._needs_scan(conditions.selection):
            return conditions.for_scan()
        return conditions.via_unclicked_table() if conditions.can_use_unclicked_table else conditions.all(checked)

    async def _needs_scan(self, selection: LinkFilter) -> bool:
        """Whether a full scan is fastest. Assumes that no term uses its index."""
        if selection.state is None:
            return bool(selection.text)
        if selection.state == ACTIVE:  # this state has no index
            return True
        if selection.state == DELETED:  # the index that a scan reads has no deleted links
            return False
        return await self.count(selection.without_terms, _MANY) == _MANY

    async def _sample(self, conditions: FilterConditions, *, expand_short_words: bool = True) -> FilterSample:
        sampled, expansions = await self._sampled.read(conditions), {}
        for text in texts_to_expand(conditions, sampled) if expand_short_words else ():
            if (terms := await self._database.search.expand(text, self._read)) is not None:
                expansions[text] = terms
        sample = FilterSample.of(replace(conditions, expansions=expansions), sampled)
        await asyncio.sleep(0)  # let redirects run before the next statement is built
        return sample

    async def conditions(self, selection: LinkFilter) -> FilterConditions:
        """Return the conditions of a filter at this moment."""
        rows: Rows = []
        if selection.with_earlier_keys and selection.created_by:
            rows = await self._read(earlier_keys_statement(selection.created_by, selection.space), self._database.read)
        return FilterConditions(self._database, selection, self._now(), earlier_keys=[name for (name,) in rows])

    async def _count(self, rows: Select[Any], limit: int | None = None, reader: _Reader | None = None) -> int:
        ((count,),) = await self._read(count_statement(rows, limit), reader)
        return int(count)

    def _reader_for(self, sample: FilterSample) -> _Reader:
        """Return `scan` if finding all matches may read many links, and otherwise `read_slowly`."""
        return self._database.scan if sample.reads_many_links else self._database.read_slowly

    async def _read(self, statement: Executable, reader: _Reader | None = None) -> Rows:
        return await (reader or self._database.read_slowly)(partial(self._statements.fetch_all, statement=statement))


def _select_page(query: ListQuery, conditions: Conditions, sample: FilterSample, *, with_total: bool) -> Select[Any]:
    if not query.is_sorted:
        return select(*query.columns).where(*conditions).limit(query.limit)
    return sorting_statement(query, conditions, is_rare=sample.matching_share < RARE, with_total=with_total)


def _select_matches(conditions: Conditions) -> Select[Any]:
    return select(literal(1)).select_from(links).where(*conditions)


def _is_worth_scanning(query: ListQuery, sample: FilterSample) -> bool:
    """Whether checking links in the order of the list may fill the page."""
    if query.sort == CREATED and query.filter.earlier_keys:  # no index has several creators in this order
        return False
    if query.sort == CREATED:
        # A lookup of the newest matches is faster than a long scan, unless the rest of the filter excludes them.
        checked = _MAX_CHECKED if sample.is_rest_selective else _FIRST_CHECKED
        return not sample.has_only_old_matches and sample.share_with_terms * checked >= query.limit
    if query.is_for_deleted and query.sort == CHANGED:  # no index has this order
        return False
    return sample.matching_share > 0


def _searches_of_newest_links(query: ListQuery, sample: FilterSample) -> Iterable[Conditions]:
    """Return the searches to try before all links are searched. Each finds all matches since some time."""
    conditions, limit = query.filter, query.limit
    if query.sort != CREATED or not conditions.can_look_up(conditions.terms):
        return []
    if (len(conditions.terms) > 1 or conditions.has_short_words) and not sample.matching_share:
        return []  # with so few matches, a lookup could not stop early, and would take as long as finding all
    if not query.is_sorted and not sample.matching_share:
        return []  # there are usually fewer matches than the limit, so the full search would follow anyway
    if conditions.can_search_periods:
        return (conditions.created_since(start).all() for start in sample.period_starts)
    if not conditions.can_search_newest:
        return []
    counts = [limit + _SPARE_MATCHES] if sample.matching_share else []
    return map(partial(conditions.among_newest, allows_gaps=not query.is_sorted), [*counts, max(_NEWEST, 2 * limit)])
