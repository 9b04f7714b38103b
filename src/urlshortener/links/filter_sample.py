"""Estimates from a random sample of links how many links match a filter, and when they were created."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from urlshortener.database.base import Rows
from urlshortener.links.sql_selection import FilterConditions, Term
from urlshortener.links.text_sample import TextSample

SAMPLE_SIZE = 200
RARE = 0.02  # below this share of links, reading all of them is fast
_MOST = 0.6  # if this share of links has a term, checking every link is faster than a lookup
_MAX_MISSING = 5  # if this many expected matches are missing among the newest links, that is hardly chance
_RECENT = 10  # the time of the tenth newest link in the sample is the start of the first period to search


@dataclass(frozen=True, slots=True)
class FilterSample:
    """What a sample says about a filter. Shares are from 0 to 1."""

    filter: FilterConditions  # looks up only the useful parts of its texts
    matches: float  # the share of links that match the whole filter
    matches_without_terms: float
    candidates: Mapping[Term, float]  # the share of links that a lookup of each term returns
    # For the links after the cursor that match without the terms, newest first: their time, and whether they match.
    timeline: Sequence[tuple[datetime, bool]] = ()

    @classmethod
    def from_rows(cls, conditions: FilterConditions, rows: Rows) -> "FilterSample":
        """`rows` is the result of `conditions.sample_statement(SAMPLE_SIZE)`."""
        texts = TextSample((row.text for row in rows), SAMPLE_SIZE)
        spellings = conditions.spellings
        parts = {text: texts.parts_to_look_up(text) for term in spellings for text in spellings[term]}
        candidates = {term: max(texts.share_found(*parts[text]) for text in spellings[term]) for term in spellings}
        if "tag" in candidates:
            candidates["tag"] = sum(row.has_tag for row in rows) / SAMPLE_SIZE
        until = conditions.until
        listed = (row for row in rows if row.matches_without_terms and (until is None or row.created_at < until))
        return cls(
            replace(conditions, parts=parts),
            sum(row.matches for row in rows) / SAMPLE_SIZE,
            sum(row.matches_without_terms for row in rows) / SAMPLE_SIZE,
            candidates,
            sorted(((row.created_at, row.matches) for row in listed), reverse=True),
        )

    @property
    def has_narrow_rest(self) -> bool:
        """Whether the filter excludes many links even without its terms."""
        return self.matches_without_terms < _MOST

    @property
    def matches_in_rest(self) -> float:
        """Of the links that match the filter without its terms, the share that has the terms."""
        if self.matches_without_terms < RARE:  # the sample has too few such links
            return min(self.candidates.values(), default=1.0)
        return self.matches / self.matches_without_terms

    @property
    def has_only_old_matches(self) -> bool:
        """Whether the newest links have far fewer matches than the others."""
        positions = [position for position, (_, matches) in enumerate(self.timeline) if matches]
        return bool(positions) and positions[0] * len(positions) / len(self.timeline) > _MAX_MISSING

    @property
    def period_starts(self) -> Sequence[datetime]:
        """Times since which the matches may fill a page, latest first."""
        match_times = [time for time, matches in self.timeline if matches]
        recent = [] if self.has_only_old_matches else [time for time, _ in self.timeline[_RECENT - 1 : _RECENT]]
        return sorted({*recent, *match_times[:1], *match_times[2:3]}, reverse=True)

    @property
    def terms_to_check(self) -> frozenset[Term]:
        """The terms that are faster to check than to look up, because the rest of the filter selects fewer links."""
        min_share = min(max(2 * self.matches_without_terms, RARE), _MOST)
        return frozenset(term for term, share in self.candidates.items() if share >= min_share)
