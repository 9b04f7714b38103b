"""Converts a filter for links to SQL conditions."""

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import lru_cache
from itertools import chain, product
from typing import Any, Literal
from uuid import UUID

import msgspec
from sqlalchemy import ColumnElement, Select, Table, Text, and_, func, or_, select, type_coerce

from urlshortener.database.base import Database
from urlshortener.database.schema import (
    HAS_CODE,
    IS_IN_OTHER_SPACE,
    SEARCHED_LENGTH,
    SEARCHED_TEXT,
    api_keys,
    link_clicks,
    link_tags,
    links,
    unclicked_links,
    without_index,
)
from urlshortener.database.search import TRIGRAM_LENGTH, Expansions, LinkSearch, SearchScope
from urlshortener.link_key import is_link_key
from urlshortener.links.link import PURGED_TARGET
from urlshortener.links.selection import (
    ACTIVE,
    ALL,
    DELETED,
    DISABLED,
    EXPIRED,
    SCHEDULED,
    UNCLICKED,
    LinkFilter,
    search_words,
)
from urlshortener.links.target_url import escaped_spellings
from urlshortener.principal import FIRST_SPACE, KEY_NAME_PREFIX

Conditions = Sequence[ColumnElement[bool]]

Term = Literal["text", "tag", "domain"]
"""A field of a filter whose index does not return links in the order of a list."""

Spelling = tuple[str, ...]
"""Substrings that a matching link must all contain: one for each word that is looked up."""

IS_NOT_DELETED = links.c.deleted_at.is_(None)
IS_RESTORABLE = and_(links.c.deleted_at.is_not(None), links.c.target != PURGED_TARGET)
# Every id passes this comparison. Without it, SQLite would not use the index `links_expired_url`.
_HAS_EXPIRED_URL = and_(links.c.expired_url.is_not(None), links.c.id >= UUID(int=0))
_TERMS: Sequence[Term] = ("text", "tag", "domain")
_TAGS = type_coerce(links.c.tags, Text)
_HAS_SHORT_TARGET = func.length(links.c.target) <= SEARCHED_LENGTH
_SAMPLED = links.alias("sampled")
# With NOT EXISTS, PostgreSQL might read the clicks of all links in order to check a few.
_CLICK_COUNT = select(link_clicks.c.clicks).where(link_clicks.c.code == links.c.code).correlate(links)
_MAX_LOOKED_UP_WORDS = 3  # each further word would multiply the number of spellings
_CACHE_SIZE = 8  # a list and its total need the same conditions in several statements, and building them is slow


@dataclass(frozen=True, slots=True)
class FilterConditions:
    """The conditions of a filter at a point in time. The methods differ in which indexes the database can use."""

    database: Database
    selection: LinkFilter
    now: datetime
    until: datetime | None = None  # if set, lookups may skip links that were created later
    parts: Mapping[str, Sequence[str]] = field(default_factory=dict)  # only these parts of a text are looked up
    expansions: Expansions = field(default_factory=dict)  # these short texts are looked up like longer ones
    short_word: str = ""  # if set, this word of the text is looked up instead of all terms
    letter: str = ""  # a word of one character that hardly any link with all other terms contains
    earlier_keys: Sequence[str] = ()  # the result of `earlier_keys_statement`, if the filter includes them

    @property
    def terms(self) -> frozenset[Term]:
        """The terms that the filter has."""
        values = self.selection.text or None, self.selection.tag, self.selection.domain
        return frozenset(term for term, value in zip(_TERMS, values, strict=True) if value is not None)

    @property
    def spellings(self) -> Mapping[Term, Sequence[Spelling]]:
        """For each term, the ways in which it can appear in the searched text of a link, without `short_words`."""
        spellings: dict[Term, Sequence[Spelling]] = {
            "text": list(product(*map(_spellings_of, self._looked_up_words))),
            "tag": [(_as_json(self.selection.tag or ""),)],
            "domain": [(f"{before}{self.selection.domain}",) for before in "/."],
        }
        return {term: spellings[term] for term in self.terms}

    @property
    def short_words(self) -> Mapping[str, Sequence[Spelling]]:
        """The words of one or two characters that can only be looked up on their own, with their spellings."""
        words = (word for word in self.selection.required_texts if 0 < len(word) < TRIGRAM_LENGTH)
        return {word: [(text,) for text in _spellings_of(word)] for word in words if word not in self._looked_up_words}

    @property
    def needs_only_link_tags(self) -> bool:
        """Whether `in_link_tags` selects exactly the matches, so that the links themselves need not be read."""
        return self.can_use_link_tags and replace(self.selection, tag=None, space=None, codes=None) == ALL

    @property
    def can_use_link_tags(self) -> bool:
        """Whether `in_link_tags` selects a row for every match."""
        return self.selection.tag is not None and self.selection.space is not None and self.selection.state != DELETED

    @property
    def can_use_unclicked_table(self) -> bool:
        """Whether `in_unclicked_table` selects a row for every match, and no field has a better index."""
        selection = self.selection
        has_better_index = any(value is not None for value in (selection.codes, selection.target, selection.created_by))
        return selection.state == UNCLICKED and selection.space is not None and not has_better_index

    @property
    def has_single_word(self) -> bool:
        """Whether there is nothing to look up but one word."""
        return self.terms == {"text"} and len(self.selection.required_texts) == 1

    @property
    def has_single_short_word(self) -> bool:
        """Whether there is nothing to look up but one word of one or two characters."""
        return self.has_single_word and bool(self.short_words)

    @property
    def has_short_words(self) -> bool:
        """Whether words of one or two characters are looked up."""
        return bool(self.short_word or self.expansions or self.letter)

    @property
    def _looked_up_words(self) -> Sequence[str]:
        """The words that are looked up together."""
        words = (
            word for word in self.selection.required_texts if len(word) >= TRIGRAM_LENGTH or self._is_expanded(word)
        )
        return list(words)[:_MAX_LOOKED_UP_WORDS]

    def _is_expanded(self, word: str) -> bool:
        return all(text in self.expansions for text in _spellings_of(word) if len(text) < TRIGRAM_LENGTH)

    def can_look_up(self, terms: Collection[Term]) -> bool:
        """Whether these terms contain anything to look up. Short words count only if `short_word` is set."""
        return all(self.alternatives(terms))

    @property
    def can_search_newest(self) -> bool:
        """Whether `among_newest` is faster than finding all matches."""
        return bool(self.terms) and not self.can_search_periods and self.selection.state != DELETED

    @property
    def can_search_periods(self) -> bool:
        """Whether `created_since` makes a search faster, because the search index contains the time of creation."""
        return bool(self.terms - {"tag"}) and not self.database.search.finds_newest_texts

    def parts_of(self, texts: Iterable[str]) -> Sequence[str]:
        """Return the parts of these texts that are looked up."""
        return [part for text in texts for part in self.parts.get(text, [text])]

    def created_since(self, time: datetime) -> "FilterConditions":
        """Return the conditions for the matches that were created at this time or later."""
        since = max(time, self.selection.created_after or time)
        return replace(self, selection=replace(self.selection, created_after=since))

    def by_creator(self) -> Sequence["FilterConditions"]:
        """Split the conditions for a key and its earlier keys into those for each key, the newest first."""
        selection, names = self.selection, (self.selection.created_by, *self.earlier_keys)
        selections = (replace(selection, created_by=name, with_earlier_keys=False) for name in names)
        return [replace(self, selection=each, earlier_keys=()) for each in selections]

    def all(self, checked: Collection[Term] = ()) -> Conditions:
        """Return conditions for all matches. For the terms in `checked`, no index is used."""
        return [*self._look_up(self.terms.difference(checked)), *map(self._check, sorted(checked))]

    def among_newest(self, count: int, *, allows_gaps: bool) -> Conditions:
        """Return conditions for the newest matches. The index returns about `count` links.

        With `allows_gaps`, the lookup is faster but may skip matches, so do not use it for sorted lists.
        """
        return self._look_up(self.terms, count, allows_gaps=allows_gaps)

    def rest(self) -> Conditions:
        """Return the conditions for the rest of the filter: everything except its terms."""
        return [*self._fields(), *self._dates(), *self._state()]

    def in_link_tags(self, table: Table = link_tags) -> Conditions:
        """Return conditions for `link_tags` or a similar table: the tag, the space and the codes of the filter."""
        has_tag = [table.c.space == self.selection.space, table.c.tag == self.selection.tag]
        if self.selection.codes is None:
            return has_tag
        return [*self._codes(table.c.code), without_index(and_(*has_tag))]  # the index of codes is faster

    def in_unclicked_table(self) -> Conditions:
        """Return conditions for `unclicked_links`: the space and the dates of the filter."""
        return [unclicked_links.c.space == self.selection.space, *self._dates(unclicked_links)]

    def via_unclicked_table(self) -> Conditions:
        """Return conditions for all matches, which are read from `unclicked_links`. This is fast if it has few rows."""
        return [links.c.id.in_(select(unclicked_links.c.id).where(*self.in_unclicked_table())), self.without_indexes()]

    def without_indexes(self) -> ColumnElement[bool]:
        """Return one condition for all matches, for which the database uses no index."""
        return without_index(and_(*self.all(self.terms)))

    def for_scan(self) -> Conditions:
        """Return conditions for checking every link that is not deleted.

        If many links have a state, this is faster than the index of the state, which needs a lookup for each link.
        """
        checks = *map(without_index, self._state()), *map(self._check, sorted(self.terms))
        return [*self._fields(), *self._dates(), *checks, HAS_CODE]

    def sample_statement(self, size: int) -> Select[Any]:
        """Select a random sample of links: their searched text, their creation time, and whether they match `rest`."""
        sample = select(_SAMPLED.c.id).order_by(_SAMPLED.c.id).limit(size)  # ids are random
        return select(SEARCHED_TEXT, links.c.created_at, without_index(and_(*self.rest()))).where(
            links.c.id.in_(sample)
        )

    def _look_up(self, terms: Collection[Term], newest: int | None = None, *, allows_gaps: bool = False) -> Conditions:
        """Return the conditions of the filter, but only for these terms. They are looked up in an index."""
        if not self.can_look_up(terms):
            return [*self.rest(), *map(self._check, terms)]
        # With another index, PostgreSQL would compute the trigrams of each link, and SQLite would read too many links.
        rest = without_index(and_(*self.rest()))
        until = min(filter(None, (self.until, self.selection.created_before)), default=None)
        scope = SearchScope(self.selection.created_after, until, newest, allows_gaps, self.letter)
        has_tag = self.database.search.look_up_tag(self.selection.tag or "", scope) if self.terms == {"tag"} else None
        if has_tag is not None:
            return [has_tag, rest]
        is_found = self.database.search.look_up_texts(self.alternatives(terms), scope, self.expansions)
        checks = [rest, *map(self._recheck, sorted(terms))]
        if "domain" not in terms:
            return [is_found, *checks]
        conditions = [or_(is_found, _HAS_EXPIRED_URL), *checks]
        if newest is None or allows_gaps:
            return conditions
        # Without a lower bound, older matches of `expired_url` would fill the page, and hide matches of the target.
        oldest = select(func.min(links.c.created_at)).where(is_found).correlate(None)
        return [*conditions, without_index(links.c.created_at > oldest.scalar_subquery())]

    def alternatives(self, terms: Collection[Term]) -> Sequence[Sequence[str]]:
        """Return what to look up in the search index. Combining it with the index of tags would be slower."""
        if self.short_word and "text" in terms:
            return [self.parts_of(spelling) for spelling in self.short_words[self.short_word]]
        combinations = product(*(self.spellings[term] for term in sorted(terms)))
        return [self.parts_of(chain(*spellings)) for spellings in combinations]

    def _recheck(self, term: Term) -> ColumnElement[bool]:
        """Like `_check`, for links that an index has found. It is faster if most of them have the term."""
        return self._has_texts(_recheck_text) if term == "text" else self._check(term)

    def _has_texts(self, has_text: Callable[[LinkSearch, str], ColumnElement[bool]]) -> ColumnElement[bool]:
        return and_(*(has_text(self.database.search, text) for text in self.selection.required_texts))

    def _check(self, term: Term) -> ColumnElement[bool]:
        """Return the condition for a term that checks each link."""
        value: str = getattr(self.selection, term)
        if term == "tag":
            return _has_tag(value)
        if term == "text":
            return self._has_texts(_has_text)
        return without_index(_leads_to(value))

    def _state(self) -> Conditions:
        state = self.selection.state
        return [] if state is None or state == DELETED else [_has_state(state, self.now)]

    def _dates(self, table: Table = links) -> Conditions:
        conditions = []
        if self.selection.created_after is not None:
            conditions.append(table.c.created_at >= self.selection.created_after)
        if self.selection.created_before is not None:
            conditions.append(table.c.created_at < self.selection.created_before)
        return conditions

    def _fields(self) -> Conditions:
        """Return the conditions for everything except `terms`, the dates and the state."""
        selection = self.selection
        conditions = [IS_RESTORABLE if selection.state == DELETED else IS_NOT_DELETED, *self._space()]
        if self.earlier_keys:
            conditions.append(self.database.any_of(links.c.created_by, [selection.created_by, *self.earlier_keys]))
        elif selection.created_by is not None:
            conditions.append(links.c.created_by == selection.created_by)
        if selection.target is not None:
            conditions.append(links.c.target == selection.target)
        return [*conditions, *self._codes(links.c.code), *self._expired_url_search()]

    def _expired_url_search(self) -> Conditions:
        text = self.selection.expired_url_search
        if text is None:
            return []
        words = filter(None, search_words(text))
        has_words = (or_(_expired_url_contains(word), _has_text(self.database.search, word)) for word in words)
        return [_HAS_EXPIRED_URL, without_index(and_(links.c.expires_at.is_not(None), *has_words))]

    def _codes(self, column: ColumnElement[str]) -> Conditions:
        codes = self.selection.codes
        return [] if codes is None else [self.database.any_of(column, list(filter(is_link_key, codes)))]

    def _space(self) -> Conditions:
        if self.selection.space is None:
            return []
        is_in_space = links.c.space == self.selection.space
        if self.selection.space == FIRST_SPACE or self.selection.target is not None:
            return [self.database.likely(is_in_space)]
        return [is_in_space, IS_IN_OTHER_SPACE]  # not with a target: SQLite would not use the index of targets


def earlier_keys_statement(name: str, space: str | None) -> Select[Any]:
    """Select the keys that a key has replaced, directly or indirectly, newest first. All names have the prefix."""
    key_name = KEY_NAME_PREFIX + api_keys.c.name
    is_in_space = [] if space is None else [api_keys.c.space == space]
    replaced = select(api_keys.c.replaces).where(key_name == name, *is_in_space).cte("replaced", recursive=True)
    replaced = replaced.union(select(api_keys.c.replaces).join(replaced, api_keys.c.id == replaced.c.replaces))
    return select(key_name).where(api_keys.c.id.in_(select(replaced))).order_by(api_keys.c.created_at.desc())


def count_statement(rows: Select[Any], limit: int | None) -> Select[Any]:
    return select(func.count()).select_from(rows.limit(limit).subquery())


@lru_cache(_CACHE_SIZE)
def _spellings_of(text: str) -> Sequence[str]:
    return tuple(dict.fromkeys([text, _as_in_tag(text), *escaped_spellings(text)]))


@lru_cache(_CACHE_SIZE)
def _has_text(search: LinkSearch, text: str) -> ColumnElement[bool]:
    return or_(*map(search.contains, _spellings_of(text)))


@lru_cache(_CACHE_SIZE)
def _recheck_text(search: LinkSearch, text: str) -> ColumnElement[bool]:
    """Like `_has_text`, but first check single columns."""
    is_in_target = and_(links.c.target.contains(text, autoescape=True), _HAS_SHORT_TARGET)
    is_in_column = (column.contains(text, autoescape=True) for column in (_TAGS, links.c.title))
    return without_index(or_(*is_in_column, is_in_target, _has_text(search, text)))


def _expired_url_contains(text: str) -> ColumnElement[bool]:
    return or_(*(links.c.expired_url.icontains(each, autoescape=True) for each in (text, *escaped_spellings(text))))


def _as_in_tag(text: str) -> str:
    """Return a text as it is stored in a tag. Tags are stored as JSON, which escapes some characters."""
    return _as_json(text)[1:-1]


@lru_cache(_CACHE_SIZE)
def _has_tag(tag: str) -> ColumnElement[bool]:
    """Like `LinkSearch.look_up_tag`, but check each row. Searching the JSON text is faster than parsing it."""
    # Match the preceding `[` or `,` too, so that an escaped quotation mark inside another tag does not match.
    return without_index(or_(*(_TAGS.contains(before + _as_json(tag), autoescape=True) for before in "[,")))


def _as_json(text: str) -> str:
    return msgspec.json.encode(text).decode()


@lru_cache(_CACHE_SIZE)
def _leads_to(domain: str) -> ColumnElement[bool]:
    """Return the condition that a link leads to a domain, now or after it expires."""
    pattern = rf"^[^:]+://([^/]+\.)?{re.escape(domain)}\.?[:/]"
    usual = (links.c.target.startswith(f"https://{www}{domain}/", autoescape=True) for www in ("", "www."))
    is_possible = links.c.target.contains(domain, autoescape=True)
    return or_(
        and_(is_possible, or_(*usual, links.c.target.regexp_match(pattern))),  # the regular expression is slow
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
        UNCLICKED: without_index(func.coalesce(_CLICK_COUNT.scalar_subquery(), 0) <= 0),
    }[state]
