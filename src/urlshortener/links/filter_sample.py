"""Estimates from a random sample of links how many links match a filter, and when they were created.

A filter consists of its terms (a text, a tag and a domain) and the rest, such as a state or dates.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple

from urlshortener.database.base import Database, fetch_all
from urlshortener.database.search import TRIGRAM_LENGTH, is_in_many_trigrams
from urlshortener.links.selection import ACTIVE, LinkFilter
from urlshortener.links.sql_selection import FilterConditions, Spelling, Term
from urlshortener.links.text_sample import TextSample

SAMPLE_SIZE = 200
_LIFETIME = timedelta(minutes=1)
_MAX_SAMPLES = 8
RARE = 0.02  # reading up to this share of all links is fast
_MIN_SHARE_FOR_SCAN = 0.6  # if this share of links has a term, checking every link is faster than a lookup
_MIN_SHARE_FOR_LETTER = 0.1  # checking fewer links for a single letter is faster than looking it up
_MAX_EXPANDED_WORDS = 2  # each further word would multiply the number of lookups in PostgreSQL
_LOOKUPS_PER_CHECK = 10  # checking one link takes about as long as reading this many entries of the search index
_MAX_MISSING = 5  # if the newest links in the sample lack more matches than this, it is probably not by chance
_RECENT = 10  # the tenth newest link in the sample marks the start of the recent links


class SampledLink(NamedTuple):
    text: str  # the searched text, in lower case
    created_at: datetime
    matches_rest: bool


class SampledLinks:
    """Reads samples. A sample does not depend on the terms, so it can be reused while somebody types a search."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._by_rest: dict[LinkFilter, tuple[datetime, Sequence[SampledLink]]] = {}

    async def read(self, conditions: FilterConditions) -> Sequence[SampledLink]:
        """Return up to SAMPLE_SIZE random links, newest first. A full sample is cached for a minute."""
        rest = conditions.selection.without_terms if conditions.terms else conditions.selection
        read_at, sampled = self._by_rest.get(rest, (conditions.now, ()))
        if len(sampled) == SAMPLE_SIZE and abs(conditions.now - read_at) < _LIFETIME:
            return sampled
        rows = await self._database.read_slowly(partial(fetch_all, statement=conditions.sample_statement(SAMPLE_SIZE)))
        sampled = [SampledLink(text.lower(), created_at, matches) for text, created_at, matches in rows]
        sampled.sort(key=lambda link: link.created_at, reverse=True)
        if len(self._by_rest) >= _MAX_SAMPLES:
            self._by_rest.clear()
        self._by_rest[rest] = conditions.now, sampled
        return sampled


@dataclass(frozen=True, slots=True)
class FilterSample:
    """What a sample says about a filter. Shares are from 0 to 1. By default, all links are expected to match."""

    filter: FilterConditions  # looks up only the useful parts of its texts
    matching_share: float = 1.0
    rest_share: float = 1.0  # the share of links that match the rest of the filter
    term_shares: Mapping[Term, float] = field(default_factory=dict)  # the share of links that a lookup finds
    # The links after the cursor that match the rest, newest first. Each has its time, and whether it has the terms.
    timeline: Sequence[tuple[datetime, bool]] = ()

    @classmethod
    def of(cls, conditions: FilterConditions, sampled: Sequence[SampledLink]) -> "FilterSample":
        """`sampled` is the result of `SampledLinks.read`."""
        texts, spellings = TextSample((link.text for link in sampled), SAMPLE_SIZE), conditions.spellings
        wanted = {text for term in spellings for spelling in spellings[term] for text in spelling}
        conditions = replace(conditions, parts={text: texts.parts_to_look_up(text) for text in wanted})
        term_shares = {
            term: max(texts.share_found(*conditions.parts_of(spelling)) for spelling in spellings[term])
            for term in spellings
        }
        if "tag" in spellings:
            term_shares["tag"] = len(_with_term(sampled, "tag", spellings["tag"])) / SAMPLE_SIZE
        matching_rest = [link for link in sampled if link.matches_rest]
        matching = _with_all_terms(matching_rest, conditions)
        if len(matching) == 1 and len(conditions.expansions) > 1:
            matching = []  # one link may have several short words by chance, so it does not stand for thousands
        for word, share in _short_word_shares(conditions, sampled).items():
            if share < min(term_shares.values()) and (share < RARE or not is_in_many_trigrams(word)):
                conditions = replace(conditions, short_word=word)
                term_shares["text"] = share
        until, matches = conditions.until, set(matching)
        listed = (link for link in matching_rest if until is None or link.created_at < until)
        sample = cls(
            conditions,
            matching_share=len(matching) / SAMPLE_SIZE,
            rest_share=len(matching_rest) / SAMPLE_SIZE,
            term_shares=term_shares,
            timeline=[(link.created_at, link in matches) for link in listed],
        )
        looked_up = conditions.terms - sample.terms_to_check
        return replace(sample, filter=replace(conditions, letter=_selective_letter(conditions, looked_up, texts)))

    @property
    def is_rest_selective(self) -> bool:
        """Whether the rest of the filter excludes many links."""
        return self.rest_share < _MIN_SHARE_FOR_SCAN

    @property
    def share_with_terms(self) -> float:
        """Of the links that match the rest of the filter, the share that has the terms."""
        if self.rest_share < RARE:  # the sample has too few such links
            return min(self.term_shares.values(), default=1.0)
        return self.matching_share / self.rest_share

    @property
    def has_only_old_matches(self) -> bool:
        """Whether the newest links have far fewer matches than the others."""
        positions = [position for position, (_, matches) in enumerate(self.timeline) if matches]
        return bool(positions) and positions[0] * len(positions) / len(self.timeline) > _MAX_MISSING

    @property
    def period_starts(self) -> Sequence[datetime]:
        """Times since which the matches may fill a page, latest first.

        Each match in the sample stands for many others. There are usually enough since the newest one, and nearly
        always since the third newest.
        """
        match_times = [time for time, matches in self.timeline if matches]
        recent = [] if self.has_only_old_matches else [time for time, _ in self.timeline[_RECENT - 1 : _RECENT]]
        return sorted({*recent, *match_times[:1], *match_times[2:3]}, reverse=True)

    @property
    def terms_to_check(self) -> frozenset[Term]:
        """The terms that are faster to check than to look up: most links have them, or the rest selects fewer."""
        min_share = min(max(2 * self.rest_share, RARE), _MIN_SHARE_FOR_SCAN)
        return frozenset(term for term, share in self.term_shares.items() if share >= min_share)

    @property
    def checks_all_terms(self) -> bool:
        """Whether no term is worth looking up."""
        return self.terms_to_check == self.filter.terms

    @property
    def reads_many_links(self) -> bool:
        """Whether finding all matches may read a large part of the links."""
        if looked_up := self.term_shares.keys() - self.terms_to_check:
            return min(self.term_shares[term] for term in looked_up) >= RARE
        return self.rest_share >= RARE or self.filter.selection.state == ACTIVE  # this state has no index


def texts_to_expand(conditions: FilterConditions, sampled: Sequence[SampledLink]) -> Sequence[str]:
    """Choose the short words to look up together with the other terms. Return their spellings that need `expand`.

    A lookup takes longer the more links have the word, and saves time only if many links would have to be checked.
    """
    shares, texts = _short_word_shares(conditions, sampled), []
    if not shares:
        return []
    for term, spellings in conditions.spellings.items():
        sampled = _with_term(sampled, term, spellings)
    words = conditions.short_words
    selective = [word for word in shares if len(_with_term(sampled, "text", words[word])) < len(sampled)]
    for word in sorted(selective, key=shares.__getitem__)[:_MAX_EXPANDED_WORDS]:
        if shares[word] < _LOOKUPS_PER_CHECK * len(sampled) / SAMPLE_SIZE:
            sampled = _with_term(sampled, "text", words[word])
            texts += [text for (text,) in words[word] if len(text) < TRIGRAM_LENGTH]
    return texts


def _selective_letter(conditions: FilterConditions, terms: Collection[Term], texts: TextSample) -> str:
    """If a lookup of these terms finds many links, return a word of one ASCII character that none of them contains."""
    letters = [word for word, spellings in conditions.short_words.items() if spellings == [(word,)]]
    for letter in filter(is_in_many_trigrams, letters):
        lookups = conditions.alternatives(terms)
        is_common = any(texts.share_found(*parts) >= _MIN_SHARE_FOR_LETTER for parts in lookups)
        if is_common and not any(texts.share_found(*parts, letter) for parts in lookups):
            return letter
    return ""


def _short_word_shares(conditions: FilterConditions, sampled: Sequence[SampledLink]) -> Mapping[str, float]:
    """Return the share of links with each short word, except for the words that are too common to look up."""
    words = conditions.short_words
    shares = {word: len(_with_term(sampled, "text", words[word])) / SAMPLE_SIZE for word in words}
    return {word: share for word, share in shares.items() if share < _MIN_SHARE_FOR_SCAN}


def _with_all_terms(sampled: Sequence[SampledLink], conditions: FilterConditions) -> Sequence[SampledLink]:
    for term, spellings in conditions.spellings.items():
        sampled = _with_term(sampled, term, spellings)
    for spellings in conditions.short_words.values():
        sampled = _with_term(sampled, "text", spellings)
    return sampled


def _with_term(sampled: Sequence[SampledLink], term: Term, spellings: Sequence[Spelling]) -> list[SampledLink]:
    """Return the links that seem to have a term. This is close enough for an estimate, but not for a list."""
    endings = ("/", ":") if term == "domain" else ("",)  # so that example.co does not match example.com
    wanted = [[text.lower() + ending for text in spelling] for spelling in spellings for ending in endings]
    found = {link.text for texts in wanted for link in _with_texts(sampled, texts)}
    return [link for link in sampled if link.text in found]


def _with_texts(sampled: Sequence[SampledLink], texts: Sequence[str]) -> Sequence[SampledLink]:
    for text in texts:
        sampled = [link for link in sampled if text in link.text]
    return sampled
