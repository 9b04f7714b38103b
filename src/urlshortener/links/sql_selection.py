"""Converts a filter for links to SQL conditions."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

import msgspec
from sqlalchemy import ColumnElement, Select, Text, and_, false, func, literal, or_, select, type_coerce

from urlshortener.database.base import Database
from urlshortener.database.schema import (
    HAS_CODE,
    IS_IN_OTHER_SPACE,
    SEARCHED_TEXT,
    has_only_ascii_case,
    links,
    without_index,
)
from urlshortener.link_key import is_link_key
from urlshortener.links.link import PURGED_TARGET
from urlshortener.links.selection import ACTIVE, DELETED, DISABLED, EXPIRED, SCHEDULED, LinkFilter, PageCursor
from urlshortener.principal import FIRST_SPACE

Conditions = Sequence[ColumnElement[bool]]

Term = Literal["text", "tag", "domain"]
"""A field of a filter whose index does not return links in the order of a list."""

IS_NOT_DELETED = links.c.deleted_at.is_(None)
IS_RESTORABLE = and_(links.c.deleted_at.is_not(None), links.c.target != PURGED_TARGET)
_TERMS: Sequence[Term] = ("text", "tag", "domain")
_SAMPLED = links.alias("sampled")


@dataclass(frozen=True, slots=True)
class FilterConditions:
    """The conditions of a filter at a point in time. The methods differ in which indexes the database can use."""

    database: Database
    selection: LinkFilter
    now: datetime
    indexed_text: str | None = None  # if set, only this part of the text is looked up in the index

    @property
    def terms(self) -> frozenset[Term]:
        """The terms that the filter has."""
        values = self.selection.text or None, self.selection.tag, self.selection.domain
        return frozenset(term for term, value in zip(_TERMS, values, strict=True) if value is not None)

    @property
    def terms_for_scan(self) -> frozenset[Term]:
        """The terms that are cheap enough to check in every link."""
        return self.terms if has_only_ascii_case(self.selection.text) else self.terms - {"text"}

    def all(self, scanned: Collection[Term] = ()) -> Conditions:
        """Return conditions for all matches. The terms in `scanned` are checked in each link, without their index."""
        terms = (self._check(term) if term in scanned else self._look_up(term) for term in sorted(self.terms))
        return [*self._fields(), *self._state(), *terms]

    @property
    def can_search_newest(self) -> bool:
        """Whether `among_newest` is faster than finding all matches."""
        return bool(self._ordered_terms) and self.selection.state != DELETED

    @property
    def _ordered_terms(self) -> frozenset[Term]:
        return self.terms if self.database.finds_newest_texts else self.terms & {"tag"}

    def among_newest(self, count: int, after: PageCursor | None = None) -> Conditions:
        """Return conditions for the newest matches after a cursor. Each index returns about `count` links."""
        before = after.value if after is not None and isinstance(after.value, datetime) else None
        found = (self._look_up(term, count, before) for term in sorted(self._ordered_terms))
        return [*self._fields(), *self._state(), *found, *map(self._check, sorted(self.terms - self._ordered_terms))]

    def without_indexes(self) -> ColumnElement[bool]:
        """Return one condition for all matches, for which the database uses no index."""
        return without_index(and_(*self.all(self.terms)))

    def for_scan(self) -> Conditions:
        """Return conditions for checking every link that is not deleted.

        If many links have a state, this is faster than the index of the state, which needs a lookup for each link.
        """
        return [*self._fields(), *map(without_index, self._state()), *map(self._check, sorted(self.terms)), HAS_CODE]

    def sample_statement(self, size: int) -> Select[bool, bool, str]:
        """Select for each link of a random sample whether it matches, whether it has the tag, and its searched text."""
        sample = select(_SAMPLED.c.id).order_by(_SAMPLED.c.id).limit(size)  # ids are random
        has_tag = self._check("tag") if "tag" in self.terms else false()
        text = SEARCHED_TEXT if self.terms - {"tag"} else literal("")
        return select(self.without_indexes(), has_tag, text).where(links.c.id.in_(sample))

    def _look_up(self, term: Term, newest: int | None = None, before: datetime | None = None) -> ColumnElement[bool]:
        """Return the condition for a term that uses its index. See `Database.link_contains` for the arguments."""
        value: str = getattr(self.selection, term)
        if term == "tag":
            return self.database.link_has_tag(value, newest, before)
        if term == "text":
            indexed = self.indexed_text or value
            spellings = _spellings(indexed)
            limit = newest if len(spellings) == 1 else None  # with two spellings, a limit could skip matches
            is_found = or_(*(self.database.link_contains(text, limit, before) for text in spellings))
            return is_found if indexed == value else and_(is_found, self._check(term))
        is_found = self.database.link_contains(value, newest, before)
        if newest is None:
            return _leads_to(value, is_found)
        # Without a lower bound, older matches of `expired_url` would fill the page, and hide matches of the target.
        oldest = select(func.min(links.c.created_at)).where(is_found).correlate(None)
        return and_(_leads_to(value, is_found), links.c.created_at > oldest.scalar_subquery())

    def _check(self, term: Term) -> ColumnElement[bool]:
        """Return the condition for a term that checks each link."""
        value: str = getattr(self.selection, term)
        if term == "tag":
            return _has_tag(value)
        if term == "text":
            return or_(*map(self.database.row_contains, _spellings(value)))
        return without_index(_leads_to(value, links.c.target.contains(value, autoescape=True)))

    def _state(self) -> Conditions:
        state = self.selection.state
        return [] if state is None or state == DELETED else [_has_state(state, self.now)]

    def _fields(self) -> Conditions:
        """Return the conditions for everything except the terms and the state."""
        selection = self.selection
        conditions = [IS_RESTORABLE if selection.state == DELETED else IS_NOT_DELETED, *self._space()]
        if selection.created_by is not None:
            conditions.append(links.c.created_by == selection.created_by)
        if selection.target is not None:
            conditions.append(links.c.target == selection.target)
        if selection.created_after is not None:
            conditions.append(links.c.created_at >= selection.created_after)
        if selection.created_before is not None:
            conditions.append(links.c.created_at < selection.created_before)
        if selection.codes is not None:
            conditions.append(self.database.any_of(links.c.code, list(filter(is_link_key, selection.codes))))
        return conditions

    def _space(self) -> Conditions:
        if self.selection.space is None:
            return []
        is_in_space = links.c.space == self.selection.space
        if self.selection.space == FIRST_SPACE or self.selection.target is not None:
            return [self.database.likely(is_in_space)]
        return [is_in_space, IS_IN_OTHER_SPACE]  # not with a target: SQLite would not use the index of targets


def count_statement(conditions: Conditions, limit: int | None) -> Select[Any]:
    matches = select(literal(1)).select_from(links).where(*conditions).limit(limit)
    return select(func.count()).select_from(matches.subquery())


def _spellings(text: str) -> Sequence[str]:
    """Return the ways in which a text can be stored. Tags are stored as JSON, which escapes some characters."""
    return sorted({text, _as_json(text)[1:-1]})


def _has_tag(tag: str) -> ColumnElement[bool]:
    """Like `Database.link_has_tag`, but check each row. Searching the JSON text is faster than parsing it."""
    tags = type_coerce(links.c.tags, Text)
    # Match the preceding `[` or `,` too, so that an escaped quotation mark inside another tag does not match.
    return without_index(or_(*(tags.contains(before + _as_json(tag), autoescape=True) for before in "[,")))


def _as_json(text: str) -> str:
    return msgspec.json.encode(text).decode()


def _leads_to(domain: str, is_found: ColumnElement[bool]) -> ColumnElement[bool]:
    """Return the condition that a link leads to a domain, now or after it expires.

    `is_found` is a faster condition that is true if the target contains the domain anywhere.
    """
    pattern = rf"^[^:]+://([^/]+\.)?{re.escape(domain)}\.?[:/]"
    usual = (links.c.target.startswith(f"https://{www}{domain}/", autoescape=True) for www in ("", "www."))
    return or_(
        and_(is_found, or_(*usual, links.c.target.regexp_match(pattern))),  # the regular expression is slow
        and_(links.c.expired_url.is_not(None), links.c.expired_url.regexp_match(pattern)),
    )


def _has_state(state: str, now: datetime) -> ColumnElement[bool]:
    has_expired = and_(links.c.expires_at.is_not(None), links.c.expires_at <= now)
    has_started = or_(links.c.starts_at.is_(None), links.c.starts_at <= now)
    return {
        DISABLED: ~links.c.enabled,
        EXPIRED: and_(links.c.enabled, has_expired),
        SCHEDULED: and_(links.c.enabled, ~has_expired, links.c.starts_at > now),
        # Most links are active. Without this hint, SQLite would expect few matches.
        ACTIVE: without_index(and_(links.c.enabled, ~has_expired, has_started)),
    }[state]
