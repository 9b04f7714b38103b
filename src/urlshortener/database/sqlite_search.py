"""Finds links by a text or a tag in SQLite.

Both indexes return row numbers in order, and rows are numbered in the order of their creation. So a lookup can begin
with the newest match, and stop early.

A text of one or two characters is looked up as the beginning of a trigram. The indexed text ends with two spaces, so
that a trigram begins at each of its characters. Usually, the index has only a few such trigrams, and the query lists
them. Otherwise, all their entries are read, which returns row numbers in no particular order.
"""

import sys
from collections.abc import Sequence
from datetime import datetime

from sqlalchemy import ColumnElement, Select, and_, column, func, literal_column, or_, select, table, union_all

from urlshortener.database.schema import SEARCHED_TEXT, links
from urlshortener.database.search import TRIGRAM_LENGTH, Expansions, Fetch, SearchScope, has_only_ascii_case

_TEXTS = table("links_search", column("rowid"), column("links_search"))  # a full-text index, see migration 0010
_TRIGRAMS = table("links_search_trigrams", column("term"), column("doc"))  # its entries, see migration 0028
_TERMS = table("links_search_terms", column("term"))  # its distinct trigrams, see migration 0039
_TAGS = table("links_search_tags", column("tag"), column("link"))  # see migration 0020

_MAX_TRIGRAMS = 100  # each one in a query makes it slower
_MAX_SUFFIX = 2 * chr(sys.maxunicode)
_NO_MATCH = '""'  # an empty phrase

_ROW: ColumnElement[int] = literal_column("links.rowid")
_MAX_ROW = 2**63 - 1
_MAX_DISORDER = 1_000
# Letters that neither `upper` nor `casefold` returns: capital ß, final sigma, and the micro, ohm and angstrom signs.
_SECOND_FORMS = "\u1e9e\u03c2\u00b5\u2126\u212b"


class SqliteSearch:
    """Implements LinkSearch (search.py)."""

    finds_newest_texts = True

    def contains(self, text: str) -> ColumnElement[bool]:
        if has_only_ascii_case(text):  # LIKE only ignores the case of ASCII letters
            return SEARCHED_TEXT.contains(text, autoescape=True)
        in_any_case = SEARCHED_TEXT.bool_op("GLOB")(f"*{''.join(map(_in_any_case, text))}*")
        return or_(links.c.title.contains(text, autoescape=True), in_any_case)  # the first check is faster

    async def expand(self, text: str, fetch: Fetch) -> Sequence[str] | None:
        trigrams = []
        for form in _indexed_forms(text):
            statement = select(_TERMS.c.term).where(_begins_with(_TERMS.c.term, form)).limit(_MAX_TRIGRAMS + 1)
            trigrams += [row[0] for row in await fetch(statement)]
        return trigrams if len(trigrams) <= _MAX_TRIGRAMS else None

    def look_up_texts(
        self, alternatives: Sequence[Sequence[str]], scope: SearchScope, expansions: Expansions
    ) -> ColumnElement[bool]:
        short = [first for first, *_ in alternatives if len(first) < TRIGRAM_LENGTH and first not in expansions]
        query = " OR ".join(_query_for(texts, expansions) for texts in alternatives if texts[0] not in short)
        lookups = [select(_TEXTS.c.rowid).where(_TEXTS.c.links_search.match(query))] if query else []
        if not short:
            return _is_among(lookups[0], scope)
        lookups += [_with_prefix(form) for text in short for form in _indexed_forms(text)]
        matches = select(union_all(*lookups).subquery()).distinct()
        if scope.allows_gaps:  # sorting would read all matches
            return _ROW.in_(matches.limit(scope.newest))
        return _is_among(matches, scope)

    def look_up_tag(self, tag: str, scope: SearchScope) -> ColumnElement[bool]:
        return _is_among(select(_TAGS.c.link).where(_TAGS.c.tag == tag), scope)


def _indexed_forms(text: str) -> set[str]:
    """Return how a text may be spelled in the index. SQLite does not fold newer letters, such as Georgian capitals."""
    folded = _fold_all(text)
    return {folded} if text.isascii() else {form for form in (folded, text, text.upper()) if _fold_all(form) == folded}


def _with_prefix(prefix: str) -> Select[tuple[int]]:
    return select(_TRIGRAMS.c.doc).where(_begins_with(_TRIGRAMS.c.term, prefix))


def _begins_with(term: ColumnElement[str], prefix: str) -> ColumnElement[bool]:
    return term.between(prefix, prefix + _MAX_SUFFIX)


def _query_for(texts: Sequence[str], expansions: Expansions) -> str:
    """Return a full-text query for the links that contain all these texts."""
    choices = (" OR ".join(map(_as_phrase, expansions.get(text, [text]))) for text in texts)
    return " AND ".join(f"({choice or _NO_MATCH})" for choice in choices)


def _as_phrase(text: str) -> str:
    return '"{}"'.format(text.replace('"', '""'))


def _in_any_case(character: str) -> str:
    """Return a GLOB pattern for all characters that the search index treats like this one."""
    folded = _fold(character)
    forms = {character, folded, folded.upper(), folded.title(), *_SECOND_FORMS}
    same = sorted(form for form in forms if len(form) == 1 and _fold(form) == folded)
    return f"[{''.join(same)}]" if len(same) > 1 or character in "*?[" else character


def _fold_all(text: str) -> str:
    return "".join(map(_fold, text))


def _fold(character: str) -> str:
    """Apply Unicode's simple case folding, which never turns one letter into two."""
    return next(form for form in (character.casefold(), character.lower(), character) if len(form) == 1)


def _is_among(matches: Select[tuple[int]], scope: SearchScope) -> ColumnElement[bool]:
    """Return the condition that a search in an index finds a link. `matches` selects row numbers."""
    (row,) = matches.selected_columns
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
