"""Finds links by a text or a tag in SQLite.

Both indexes return row numbers in order, and rows are numbered in the order of their creation. So a lookup can begin
with the newest match, and stop early.
"""

from collections.abc import Sequence
from datetime import datetime

from sqlalchemy import ColumnElement, and_, column, func, literal_column, or_, select, table

from urlshortener.database.schema import SEARCHED_TEXT, links
from urlshortener.database.search import SearchScope, has_only_ascii_case

_TEXTS = table("links_search", column("rowid"), column("links_search"))  # a full-text index, see migration 0010
_TAGS = table("links_search_tags", column("tag"), column("link"))  # see migration 0020

_ROW: ColumnElement[int] = literal_column("links.rowid")
_MAX_ROW = 2**63 - 1
_MAX_DISORDER = 1_000
# Letters that neither `upper` nor `casefold` returns: capital ß, final sigma, and the micro, ohm and angstrom signs.
_SECOND_FORMS = "\u1e9e\u03c2\u00b5\u2126\u212b"


class SqliteSearch:
    """Implements LinkSearch (search.py)."""

    finds_newest_texts = True
    tags = _TAGS
    link_reference = _ROW

    def contains(self, text: str) -> ColumnElement[bool]:
        if has_only_ascii_case(text):  # LIKE only ignores the case of ASCII letters
            return SEARCHED_TEXT.contains(text, autoescape=True)
        in_any_case = SEARCHED_TEXT.bool_op("GLOB")(f"*{''.join(map(_in_any_case, text))}*")
        return or_(links.c.title.contains(text, autoescape=True), in_any_case)  # the first check is faster

    def look_up_texts(self, alternatives: Sequence[Sequence[str]], scope: SearchScope) -> ColumnElement[bool]:
        query = " OR ".join(" AND ".join(map(_as_phrase, texts)) for texts in alternatives)
        return _is_among(_TEXTS.c.rowid, _TEXTS.c.links_search.match(query), scope)

    def look_up_tag(self, tag: str, scope: SearchScope) -> ColumnElement[bool]:
        return _is_among(_TAGS.c.link, _TAGS.c.tag == tag, scope)


def _as_phrase(text: str) -> str:
    return '"{}"'.format(text.replace('"', '""'))


def _in_any_case(character: str) -> str:
    """Return a GLOB pattern for all characters that the search index treats like this one."""
    folded = _fold(character)
    forms = {character, folded, folded.upper(), folded.title(), *_SECOND_FORMS}
    same = sorted(form for form in forms if len(form) == 1 and _fold(form) == folded)
    return f"[{''.join(same)}]" if len(same) > 1 or character in "*?[" else character


def _fold(character: str) -> str:
    """Apply Unicode's simple case folding, which never turns one letter into two."""
    return next(form for form in (character.casefold(), character.lower(), character) if len(form) == 1)


def _is_among(row: ColumnElement[int], condition: ColumnElement[bool], scope: SearchScope) -> ColumnElement[bool]:
    """Return the condition that a search in an index finds a link. `row` is the column with the link's row number."""
    matches = select(row).where(condition)
    if scope.newest is None:
        return _ROW.in_(matches)
    if scope.until is not None:
        matches = matches.where(row <= _last_row(scope.until))
    newest = matches.order_by(row.desc()).limit(scope.newest)
    if scope.allows_gaps:
        return _ROW.in_(newest)
    (found,) = newest.cte().c
    return and_(_ROW.in_(select(found)), _is_newer_than(select(func.min(found)).scalar_subquery()))


def _is_newer_than(row: ColumnElement[int]) -> ColumnElement[bool]:
    """Return the condition that a link is newer than all links up to this row number.

    Links that are created together have the same time, and are listed by id. If a search found only some of them, the
    list would skip the others.
    """
    latest = select(func.max(links.c.created_at)).where(_ROW.between(row - _MAX_DISORDER, row)).correlate(None)
    return (links.c.created_at > latest.scalar_subquery()).is_(True)  # IS keeps SQLite from using the index of times


def _last_row(until: datetime) -> ColumnElement[int]:
    """Return an upper bound for the row numbers of the links created at this time or earlier.

    Links that are created at almost the same time may be stored in another order. So the bound includes up to
    _MAX_DISORDER later links.
    """
    later = select(_ROW).where(links.c.deleted_at.is_(None), links.c.created_at > until)
    found = later.order_by(links.c.created_at, links.c.id).offset(_MAX_DISORDER).limit(1).scalar_subquery()
    return func.coalesce(found, _MAX_ROW)
