"""Finds links by a text or a tag in PostgreSQL.

The search index (migration 0028) has these keys for each link: the trigrams of its searched text, and the eight
periods in which it was created. A period of level n lasts 16**n seconds, so a few periods cover any range of time. The
index cannot return links in an order, but it can return only the matches in these periods.

A text of one or two characters is looked up as the ending of a trigram. Most trigrams consist of 50 usual characters
(ASCII letters, digits, the space and common punctuation), so all those with this ending can be listed. The index has
additional keys for the endings of all other trigrams, and for the first two characters of the searched text.
"""

import math
from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import lru_cache
from itertools import product
from typing import Any

from sqlalchemy import (
    BigInteger,
    ColumnElement,
    Select,
    Text,
    and_,
    any_,
    case,
    collate,
    column,
    func,
    literal,
    or_,
    select,
    table,
    true,
    type_coerce,
)
from sqlalchemy.dialects.postgresql import ARRAY, array

from urlshortener.database.schema import (
    SEARCHED_LENGTH,
    SEARCHED_TEXT,
    START_OF_TARGET,
    UtcTime,
    links,
    searched_text,
    without_index,
)
from urlshortener.database.search import (
    TRIGRAM_LENGTH,
    Expansions,
    Fetch,
    SearchScope,
    has_only_ascii_case,
    is_in_many_trigrams,
)

_TAGS = table("links_search_tags", column("tag"), column("created_at", UtcTime()), column("link"))  # migration 0023
_KEYS = ARRAY(BigInteger)
_TRIGRAMS = func.links_search_trigrams(SEARCHED_TEXT, type_=_KEYS)
_KEYS_PER_GROUP = 50
_LEVELS = 8
_LAST_SECOND = 0xFFFF_FFFF  # in the year 2106


class PostgresqlSearch:
    """Implements LinkSearch (search.py)."""

    finds_newest_texts = False

    def contains(self, text: str) -> ColumnElement[bool]:
        if not has_only_ascii_case(text):
            is_in_title = links.c.title.contains(text, autoescape=True)  # faster than converting the case
            return without_index(or_(is_in_title, _contains_in_any_case(text)))
        # This may be evaluated for every link, so it avoids two slow operations: `substr`, and the rules of a locale.
        is_short = func.octet_length(links.c.target) <= SEARCHED_LENGTH
        target = case((is_short, links.c.target), else_=START_OF_TARGET)
        if text.lower() == text.upper() and " " not in text:  # twice as fast, for example for Japanese or a number
            columns = links.c.code, links.c.title, links.c.tags, target
            return without_index(or_(*(func.strpos(each, text) > 0 for each in columns)))
        searched = searched_text(target)
        is_in_target = and_(is_short, links.c.target.contains(text, autoescape=True))  # faster than converting the case
        contains = or_(is_in_target, func.strpos(func.lower(collate(searched, "C")), text.lower()) > 0)
        if "i" in text.lower():  # it is also the lower case of the Turkish İ
            has_turkish_i = or_(links.c.title.contains("İ"), type_coerce(links.c.tags, Text).contains("İ"))
            contains = or_(contains, and_(has_turkish_i, _contains_in_any_case(text)))
        return without_index(contains)

    async def expand(self, text: str, fetch: Fetch) -> Sequence[str] | None:
        """Return the text unchanged, because the lookup itself lists its trigrams. None if there are too many."""
        return None if is_in_many_trigrams(text) else [text]

    def look_up_texts(
        self, alternatives: Sequence[Sequence[str]], scope: SearchScope, expansions: Expansions
    ) -> ColumnElement[bool]:
        in_time = []
        if scope.since is not None or scope.until is not None:
            periods = list(periods_between(scope.since, scope.until))
            in_time = [func.links_search_periods(links.c.created_at, type_=_KEYS).overlap(periods)]
        # Unless each alternative is one complete lookup, PostgreSQL may check it again for each link.
        lookups = [and_(*keys, *in_time) for texts in alternatives for keys in product(*map(_lookups, texts))]
        return _with_letter(lookups, scope.letter) if scope.letter else or_(*lookups)

    def look_up_tag(self, tag: str, scope: SearchScope) -> ColumnElement[bool] | None:
        if scope.newest is None:  # each entry of the index would need a separate lookup of its link
            return None
        tagged = select(_TAGS.c.link).where(_TAGS.c.tag == tag)
        if scope.until is not None:
            tagged = tagged.where(_TAGS.c.created_at <= scope.until)
        tagged = tagged.order_by(_TAGS.c.created_at.desc(), _TAGS.c.link.desc()).limit(scope.newest)
        # With IN, PostgreSQL could repeat the subquery for each link if it has no statistics yet.
        return links.c.id == any_(func.array(tagged.scalar_subquery()))


def periods_between(since: datetime | None, until: datetime | None) -> Iterator[int]:
    """Return the keys of the periods that exactly cover the seconds from `since` to `until`, including both."""
    second = 0 if since is None else _second_of(since)
    last = _LAST_SECOND if until is None else _second_of(until)
    while second <= last:
        level = max(n for n in range(_LEVELS) if second % 16**n == 0 and second + 16**n - 1 <= last)
        yield second // 16**level * _LEVELS + level
        second += 16**level


def _second_of(time: datetime) -> int:
    return min(max(math.floor(time.timestamp()), 0), _LAST_SECOND)


@lru_cache(16)  # a list needs the same conditions in several statements, and building them is slow
def _lookups(text: str) -> Sequence[ColumnElement[bool]]:
    """Return conditions for the index. A link that contains the text meets at least one of them."""
    if len(text) >= TRIGRAM_LENGTH:
        return [_TRIGRAMS.contains(func.links_search_trigrams(text))]
    if not all(letter.lower()[0].isascii() for letter in text):  # no usual trigram ends with such a text
        return [_has_other_ending(text)]
    # Without the subquery, the planner would expect that every link has one of so many keys.
    return [_TRIGRAMS.overlap(_usual_trigrams(text).scalar_subquery()), _has_other_ending(text)]


def _with_letter(lookups: Sequence[ColumnElement[bool]], letter: str) -> ColumnElement[bool]:
    """Return the condition that one of the lookups finds a link, and that it contains an ASCII character.

    For each link, the index goes through all keys of a lookup, even those that no link has. So the 2,500 trigrams of
    the character are looked up in small groups. OFFSET keeps the planner from merging the subqueries.
    """

    def find(condition: ColumnElement[bool]) -> Select[Any]:
        return select(links.c.id).where(or_(*(and_(lookup, condition) for lookup in lookups))).correlate_except(links)

    (keys,) = _usual_trigrams(letter).offset(0).subquery().c
    start = func.generate_series(1, func.cardinality(keys), _KEYS_PER_GROUP)
    groups = select(keys[start : start + _KEYS_PER_GROUP - 1].label("trigrams")).offset(0).subquery()
    found = find(_TRIGRAMS.overlap(groups.c.trigrams)).offset(0).lateral()
    ids = select(found.c.id).join_from(groups, found, true()).union_all(find(_has_other_ending(letter)))
    return links.c.id == any_(func.array(ids.scalar_subquery()))


def _usual_trigrams(text: str) -> Select[Any]:
    return select(func.links_search_usual_trigrams(_ending(text), type_=_KEYS))


def _has_other_ending(text: str) -> ColumnElement[bool]:
    return func.links_search_other_endings(SEARCHED_TEXT, type_=ARRAY(Text)).contains(array([_ending(text)]))


def _ending(text: str) -> ColumnElement[str]:
    return func.right(func.lower(text), 2)  # in some locales, the lower case of İ has two characters


def _contains_in_any_case(text: str) -> ColumnElement[bool]:
    """The database converts `text` to lower case too, because Python converts some letters differently."""
    searched, wanted = (func.lower(collate(each, "default")) for each in (SEARCHED_TEXT, literal(text, Text)))
    return func.strpos(searched, wanted) > 0
