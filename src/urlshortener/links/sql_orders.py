"""Builds the SQL statements that read links in the order of a list.

Each row consists of the requested columns and, if the list is sorted, the value by which it is sorted.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from sqlalchemy import Column, ColumnElement, FromClause, Select, exists, func, literal, select, tuple_

from urlshortener.database.schema import UtcTime, link_clicks, link_tags, link_tags_by_change, links, unclicked_links
from urlshortener.links.selection import CHANGED, CLICKS, CREATED, DELETED, LAST_CLICK, PageCursor
from urlshortener.links.sql_selection import IS_NOT_DELETED, Conditions, FilterConditions

_NEVER = datetime(1970, 1, 1, tzinfo=UTC)
_HAS_SAME_CODE = links.c.code == link_clicks.c.code

# The columns by which a list is sorted. The second one makes the order unique.
_ORDERS: dict[str, tuple[ColumnElement[Any], ColumnElement[Any]]] = {
    CREATED: (links.c.created_at, links.c.id),
    CHANGED: (links.c.updated_at, links.c.id),
    CLICKS: (link_clicks.c.clicks, link_clicks.c.code),
    LAST_CLICK: (link_clicks.c.last_click_at, link_clicks.c.code),
}
_ORDERS_OF_TAGS: dict[str, tuple[Column[Any], Column[Any]]] = {
    CHANGED: (link_tags_by_change.c.updated_at, link_tags_by_change.c.id),
    CLICKS: (link_tags.c.clicks, link_tags.c.code),
    LAST_CLICK: (link_tags.c.last_click_at, link_tags.c.code),
}
_WITHOUT_CLICKS: dict[str, ColumnElement[Any]] = {CLICKS: literal(0), LAST_CLICK: literal(_NEVER, UtcTime())}


@dataclass(frozen=True, slots=True)
class ListQuery:
    """A request for at most `limit` links after a cursor."""

    columns: Sequence[ColumnElement[Any]]
    filter: FilterConditions
    limit: int
    sort: str = CREATED
    after: PageCursor | None = None
    is_sorted: bool = True  # if not, the result may have any of the matches, in any order

    @property
    def is_for_deleted(self) -> bool:
        return self.filter.selection.state == DELETED

    @property
    def can_use_tag_index_order(self) -> bool:
        """Whether an index has the links of the tag in the order of this list."""
        if self.sort == CHANGED and self.filter.selection.codes is not None:  # this index has no codes
            return False
        return self.sort in _ORDERS_OF_TAGS and self.filter.can_use_link_tags

    @property
    def can_use_unclicked_order(self) -> bool:
        """Whether `unclicked_links` has the matches in the order of this list."""
        return self.sort == CREATED and self.filter.can_use_unclicked_table


@dataclass(frozen=True, slots=True)
class IndexRange:
    """A range of an index that has links in the order of a list. It is read backwards."""

    key: Sequence[ColumnElement[Any]]  # the columns of the index
    bounds: Conditions  # refer only to the indexed table
    rows: Select[Any]

    def select_links(self, conditions: Conditions, limit: int) -> Select[Any]:
        return self._in_order(self.rows).where(*conditions).limit(limit)

    def select_last_key(self, count: int) -> Select[Any]:
        """Select the key of entry number `count`. The result has no row if the range is shorter."""
        return self._in_order(select(*self.key)).offset(count - 1).limit(1)

    def where(self, conditions: Conditions) -> "IndexRange":
        return replace(self, bounds=[*self.bounds, *conditions])

    def after(self, cursor: PageCursor | None) -> "IndexRange":
        return self if cursor is None else self.starting_after(cursor.value, cursor.link)

    def starting_after(self, *key: object) -> "IndexRange":
        return self.where([tuple_(*self.key) < key])

    def ending_with(self, *key: object) -> "IndexRange":
        return self.where([tuple_(*self.key) >= key])

    def _in_order(self, statement: Select[Any]) -> Select[Any]:
        return statement.where(*self.bounds).order_by(*(column.desc() for column in self.key))


def index_ranges(query: ListQuery) -> Sequence[IndexRange]:
    """Return the ranges that contain the links after a cursor, in the order of the list.

    Without a tag, a list by clicks has two: the links with clicks, and then all others by code.
    """
    sort, after, columns = query.sort, query.after, query.columns
    if query.can_use_tag_index_order:
        tag_value, tag_unique = _ORDERS_OF_TAGS[sort]
        table = tag_value.table
        rows = select(*columns, tag_value).join_from(table, links, links.c[tag_unique.key] == tag_unique)
        return [IndexRange((tag_value, tag_unique), query.filter.in_link_tags(table), rows).after(after)]
    if query.can_use_unclicked_order:
        created_at, link_id = unclicked_links.c["created_at", "id"]
        rows = select(*columns, created_at) if query.is_sorted else select(*columns)
        rows = rows.join_from(unclicked_links, links, links.c.id == link_id)
        return [IndexRange((created_at, link_id), query.filter.in_unclicked_table(), rows).after(after)]
    key = value, _ = _ORDERS[sort]
    if sort in (CREATED, CHANGED):
        rows = select(*columns, value) if query.is_sorted else select(*columns)  # parsing timestamps is slow
        every = IndexRange(key, [~IS_NOT_DELETED if query.is_for_deleted else IS_NOT_DELETED], rows)
        return [every.after(after)]
    none = _WITHOUT_CLICKS[sort]
    has_clicks = value > none  # a link that only bots followed has a row with 0 clicks
    followed = IndexRange(key, [has_clicks], select(*columns, value).join_from(links, link_clicks, _HAS_SAME_CODE))
    others = IndexRange([links.c.code], [], select(*columns, none).where(~exists().where(_HAS_SAME_CODE, has_clicks)))
    if after is not None and after.value in (0, _NEVER):
        return [others.starting_after(after.link)]
    return [followed.after(after), others]


def tagged_codes_statement(conditions: FilterConditions) -> Select[Any]:
    """Select the codes for a filter that `needs_only_link_tags`, most clicks first. It reads only an index."""
    order = (column.desc() for column in _ORDERS_OF_TAGS[CLICKS])
    return select(link_tags.c.code).where(*conditions.in_link_tags()).order_by(*order)


def sorting_statement(
    query: ListQuery, conditions: Conditions, *, is_rare: bool, with_total: bool = False
) -> Select[Any]:
    """Return a statement that finds all matches first, and then sorts them.

    `is_rare` says that few links match. `with_total` adds a last column with the number of matches after the cursor.
    """
    sort, after, database = query.sort, query.after, query.filter.database
    rows: FromClause = links
    value, unique = _ORDERS[sort]
    if sort in _WITHOUT_CLICKS:
        unique = links.c.code
        if is_rare:  # for a join, PostgreSQL would read the clicks of all links
            value = select(value).where(_HAS_SAME_CODE).scalar_subquery()
        else:
            rows = links.outerjoin(link_clicks, links.c.code == database.for_large_join(link_clicks.c.code))
    value = func.coalesce(value, _WITHOUT_CLICKS.get(sort))  # no index has this order
    if after is not None:
        conditions = [*conditions, tuple_(value, unique) < (after.value, after.link)]
    # Sorting only the keys is about twice as fast as sorting whole rows.
    keys = select(sorted_by := value.label("value"), unique.label("link")).select_from(rows).where(*conditions)
    if with_total:
        keys = keys.add_columns(func.count().over().label("total"))
    first = keys.order_by(sorted_by.desc(), unique.desc()).limit(query.limit).subquery()
    page = select(*query.columns, first.c.value).join_from(first, links, unique == first.c.link)
    if with_total:
        page = page.add_columns(first.c.total)
    return page.order_by(first.c.value.desc(), first.c.link.desc())
