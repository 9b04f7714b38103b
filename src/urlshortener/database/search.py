"""The interface for finding links by a text or a tag (docs/decisions/0019-finding-links.md)."""

from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from sqlalchemy import ColumnElement, Executable

TRIGRAM_LENGTH = 3

Expansions = Mapping[str, Sequence[str]]
"""The results of `LinkSearch.expand`, by text."""

Fetch = Callable[[Executable], Awaitable[Sequence[Sequence[Any]]]]
"""Runs a statement, and returns its rows."""


@dataclass(frozen=True, slots=True)
class SearchScope:
    """Limits that make a lookup faster. A database may ignore them."""

    since: datetime | None = None  # links created earlier may be skipped
    until: datetime | None = None  # links created later may be skipped
    newest: int | None = None  # if set, the lookup may stop after about this many matches, beginning with the newest
    allows_gaps: bool = False  # whether such a lookup may skip some of the newest matches
    letter: str = ""  # links without this ASCII character may be skipped; set it only if few links remain


class LinkSearch(Hashable, Protocol):
    """Builds the SQL conditions for searches in one kind of database.

    The searched text of a link consists of its code, its title, its tags (as JSON) and the first 256 characters of its
    target. Case is ignored. A lookup takes time in proportion to the number of links that it finds.
    """

    finds_newest_texts: bool
    """Whether `look_up_texts` uses the limit `newest`. If not, it uses `since` and `until`."""

    def contains(self, text: str) -> ColumnElement[bool]:
        """Return the condition that a link contains a text. It checks each link, and uses no index.

        This is several times faster if `has_only_ascii_case(text)`.
        """
        ...

    async def expand(self, text: str, fetch: Fetch) -> Sequence[str] | None:
        """Return the terms of the index for a text of one or two characters, or None if there are too many.

        New links may add terms, so the result is valid for only one search.
        """
        ...

    def look_up_texts(
        self, alternatives: Sequence[Sequence[str]], scope: SearchScope, expansions: Expansions
    ) -> ColumnElement[bool]:
        """Return a condition that uses an index to find the links that contain all texts of one of the alternatives.

        It may find other links too. A text of one or two characters must be in `expansions`, or be the only text of
        its alternative.
        """
        ...

    def look_up_tag(self, tag: str, scope: SearchScope) -> ColumnElement[bool] | None:
        """Return the condition that a link has a tag. It uses the index of tags, and the limit `newest`.

        Return None if looking up the tag as a text is faster.
        """
        ...


def is_in_many_trigrams(text: str) -> bool:
    """Whether a text is a single ASCII character. Thousands of trigrams may contain it, which makes a lookup slow."""
    return len(text) == 1 and text.isascii()


def has_only_ascii_case(text: str) -> bool:
    """Whether only ASCII letters in a text have an upper and a lower case. This is also true for Japanese."""
    return all(character.isascii() or character.lower() == character.upper() for character in text)
