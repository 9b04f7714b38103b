"""Builds the SQL statements that list and count links."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from typing import Any

import msgspec
from sqlalchemy import (
    ColumnElement,
    FromClause,
    Select,
    Text,
    and_,
    exists,
    func,
    literal,
    or_,
    select,
    tuple_,
    type_coerce,
)

from urlshortener.database.base import Database, columns_of
from urlshortener.database.schema import HAS_CODE, IS_IN_OTHER_SPACE, UtcTime, link_clicks, links, without_index
from urlshortener.link_key import is_link_key
from urlshortener.links.link import PURGED_TARGET, Link
from urlshortener.links.selection import (
    ACTIVE,
    CHANGED,
    CLICKS,
    CREATED,
    DELETED,
    DISABLED,
    EXPIRED,
    LAST_CLICK,
    SCHEDULED,
    LinkFilter,
    PageCursor,
)
from urlshortener.principal import FIRST_SPACE

IS_NOT_DELETED = links.c.deleted_at.is_(None)
IS_RESTORABLE = and_(links.c.deleted_at.is_not(None), links.c.target != PURGED_TARGET)
_COLUMNS = columns_of(Link, links)
_ASCII_WORD = re.compile(r"[\w.:/?&=%+-]+", re.ASCII)
_SAMPLE_SIZE = 200
_NEVER = datetime(1970, 1, 1, tzinfo=UTC)

# The columns by which a list is sorted. The second one makes the order unique.
_ORDERS: dict[str, tuple[ColumnElement[Any], ColumnElement[Any]]] = {
    CREATED: (links.c.created_at, links.c.id),
    CHANGED: (links.c.updated_at, links.c.id),
    CLICKS: (link_clicks.c.clicks, link_clicks.c.code),
    LAST_CLICK: (link_clicks.c.last_click_at, link_clicks.c.code),
}
_WITHOUT_CLICKS: dict[str, ColumnElement[Any]] = {CLICKS: literal(0), LAST_CLICK: literal(_NEVER, UtcTime())}


@dataclass(frozen=True, slots=True)
class CommonTerms:
    """Whether the text and the tag of a filter match so many links that they are searched without their index."""

    text: bool = False
    tag: bool = False


NO_COMMON_TERMS = CommonTerms()


def page_statements(
    conditions: Sequence[ColumnElement[bool]], sort: str, after: PageCursor | None, limit: int
) -> Sequence[Select[Any]]:
    """Return one or two statements. If the first selects too few links, the second selects the rest of the page.

    Each row consists of the columns of a Link and the value by which the list is sorted.
    """
    value, unique = _ORDERS[sort]
    page = select(*_COLUMNS, value).where(*conditions).order_by(value.desc(), unique.desc()).limit(limit)
    if sort in (CREATED, CHANGED):
        return [page if after is None else page.where(tuple_(value, unique) < tuple_(after.value, after.link))]
    none = _WITHOUT_CLICKS[sort]
    has_clicks = and_(links.c.code == link_clicks.c.code, value != none)  # a link that only bots followed has 0 clicks
    followed = page.join_from(links, link_clicks, has_clicks)
    others = select(*_COLUMNS, none).where(*conditions, ~exists().where(has_clicks))
    others = others.order_by(links.c.code.desc()).limit(limit)
    if after is None:
        return [followed, others]
    if after.value in (0, _NEVER):
        return [others.where(links.c.code < after.link)]
    return [followed.where(tuple_(value, unique) < tuple_(after.value, after.link)), others]


def sorting_statement(
    conditions: Sequence[ColumnElement[bool]], sort: str, after: PageCursor | None, limit: int
) -> Select[Any]:
    """Like `page_statements`, but find all matches first, and then sort them. This is faster if there are few."""
    value = func.coalesce(_ORDERS[sort][0], _WITHOUT_CLICKS.get(sort))  # no index has this order
    unique = links.c.code if sort in _WITHOUT_CLICKS else links.c.id
    rows = links.outerjoin(link_clicks, links.c.code == link_clicks.c.code)
    page = select(*_COLUMNS, value).select_from(rows).where(*conditions).order_by(value.desc(), unique.desc())
    return (page if after is None else page.where(tuple_(value, unique) < tuple_(after.value, after.link))).limit(limit)


def count_statement(conditions: Sequence[ColumnElement[bool]], limit: int | None) -> Select[Any]:
    matches = select(literal(1)).select_from(links).where(*conditions).limit(limit)
    return select(func.count()).select_from(matches.subquery())


def scanning_count_statement(
    conditions: Sequence[ColumnElement[bool]], state: str | None, now: datetime
) -> Select[Any]:
    """Count the links that meet the conditions and have this state, by checking each one.

    If many links have a state, this is faster than the index of the state, which needs a lookup for each link.
    """
    has_state = [] if state is None else [without_index(_has_state(state, now))]
    return count_statement([*conditions, *has_state, HAS_CODE], None)


def common_text_statement(database: Database, text: str) -> Select[Any] | None:
    """Return a statement that checks whether a text is common, or None if only the search index can find it."""
    if not _ASCII_WORD.fullmatch(text):
        return None
    sample, is_common = _sample(_SAMPLE_SIZE)
    return is_common.where(database.row_contains_word(sample, text))


def common_tag_statement(tag: str) -> Select[Any]:
    """Return a statement that checks whether a tag is common."""
    sample, is_common = _sample(_SAMPLE_SIZE)
    return is_common.where(_row_has_tag(sample, tag))


@cache
def _sample(size: int) -> tuple[FromClause, Select[Any]]:
    """Return a sample of links, and a statement that checks whether at least a tenth of them match."""
    searched = links.c.code, links.c.title, links.c.tags, links.c.target
    sample = select(*searched).order_by(links.c.id).limit(size).subquery()  # ids are random
    return sample, select(func.count() >= size // 10).select_from(sample)


def _row_has_tag(rows: FromClause, tag: str) -> ColumnElement[bool]:
    """Like `Database.link_has_tag`, but check each row. Searching the JSON text is faster than parsing it."""
    tags = type_coerce(rows.c.tags, Text)
    # Match the preceding `[` or `,` too, so that an escaped quotation mark inside another tag does not match.
    return without_index(or_(*(tags.contains(before + _as_json(tag), autoescape=True) for before in "[,")))


def conditions_of(
    database: Database,
    selection: LinkFilter,
    now: datetime,
    newest: int | None = None,
    after: PageCursor | None = None,
    *,
    common: CommonTerms = NO_COMMON_TERMS,
) -> Sequence[ColumnElement[bool]]:
    """Return the conditions of a filter.

    `newest` limits the search for a text, a tag or a domain to about this number of links after the cursor, newest
    first. `common` says whether to search for the text and the tag without their indexes.
    """
    is_deleted = selection.state == DELETED
    conditions: list[ColumnElement[bool]] = [IS_RESTORABLE if is_deleted else IS_NOT_DELETED]
    before = after.value if after is not None and isinstance(after.value, datetime) else None
    newest = None if is_deleted else newest
    if common.text:
        conditions.append(database.row_contains_word(links, selection.text))
    elif selection.text:
        spellings = {selection.text, _as_json(selection.text)[1:-1]}  # tags escape quotation marks and backslashes
        limit = newest if len(spellings) == 1 else None  # with two spellings, a limit could skip matches
        conditions.append(or_(*(database.link_contains(text, limit, before) for text in spellings)))
    if selection.tag is not None:
        tag = selection.tag
        conditions.append(_row_has_tag(links, tag) if common.tag else database.link_has_tag(tag, newest, before))
    conditions += _is_in_space(database, selection)
    if selection.created_by is not None:
        conditions.append(links.c.created_by == selection.created_by)
    if selection.domain is not None:
        is_found = database.link_contains(selection.domain, newest, before)
        conditions.append(_leads_to(selection.domain, is_found))
        if newest is not None:  # older matches of `expired_url` would fill the page, and hide matches of the target
            oldest = select(func.min(links.c.created_at)).where(is_found).correlate(None)
            conditions.append(links.c.created_at > oldest.scalar_subquery())
    if selection.target is not None:
        conditions.append(links.c.target == selection.target)
    if selection.state is not None and not is_deleted:
        conditions.append(_has_state(selection.state, now))
    if selection.created_after is not None:
        conditions.append(links.c.created_at >= selection.created_after)
    if selection.created_before is not None:
        conditions.append(links.c.created_at < selection.created_before)
    if selection.codes is not None:
        conditions.append(database.any_of(links.c.code, [code for code in selection.codes if is_link_key(code)]))
    return conditions


def _is_in_space(database: Database, selection: LinkFilter) -> Sequence[ColumnElement[bool]]:
    if selection.space is None:
        return []
    is_in_space = links.c.space == selection.space
    if selection.space == FIRST_SPACE or selection.target is not None:
        return [database.likely(is_in_space)]
    return [is_in_space, IS_IN_OTHER_SPACE]  # not with a target: SQLite would not use the index of targets


def _as_json(text: str) -> str:
    return msgspec.json.encode(text).decode()


def _leads_to(domain: str, is_found: ColumnElement[bool]) -> ColumnElement[bool]:
    """Return the condition that a link leads to a domain, now or after it expires.

    `is_found` is the condition that the search index contains the domain.
    """
    pattern = rf"^[^:]+://([^/]+\.)?{re.escape(domain)}\.?[:/]"
    return or_(
        and_(is_found, links.c.target.regexp_match(pattern)),
        and_(links.c.expired_url.is_not(None), links.c.expired_url.regexp_match(pattern)),
    )


def _has_state(state: str, now: datetime) -> ColumnElement[bool]:
    has_expired = and_(links.c.expires_at.is_not(None), links.c.expires_at <= now)
    has_started = or_(links.c.starts_at.is_(None), links.c.starts_at <= now)
    return {
        DISABLED: ~links.c.enabled,
        EXPIRED: and_(links.c.enabled, has_expired),
        SCHEDULED: and_(links.c.enabled, ~has_expired, links.c.starts_at > now),
        # Otherwise, SQLite would expect few matches, and read all links to sort them by clicks.
        ACTIVE: without_index(and_(links.c.enabled, ~has_expired, has_started)),
    }[state]
