"""Selects and sorts links for lists."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from uuid import UUID

from urlshortener.links.link import Link

MIN_SEARCH_LENGTH = 3  # in the API; a search by words has no minimum
MAX_WORDS = 8  # a text with more words is searched for as a whole
_PHRASE = re.compile(r'(?<!\S)["“„]([^"“”„]+)["“”]')  # phones type typographic quotation marks
STATES = ACTIVE, SCHEDULED, EXPIRED, DISABLED = "active", "scheduled", "expired", "disabled"
DELETED = "deleted"  # only in lists: deleted links can be restored, but not changed
UNCLICKED = "unclicked"  # only in filters: not deleted, and without clicks by people; usually a minute behind
SORTS = CREATED, CHANGED, CLICKS, LAST_CLICK = "created", "changed", "clicks", "last_click"
"""The orders of a list, all descending. With `clicks` and `last_click`, links without clicks come last."""


@dataclass(frozen=True, slots=True)
class LinkFilter:
    """Selects links. Fields without a value do not restrict the selection.

    Deleted links are only selected with the state DELETED. Purged links are never selected.
    """

    text: str = ""  # in the code, the title, a tag or the first 256 characters of the target, regardless of case
    tag: str | None = None
    target: str | None = None  # exactly this URL
    state: str | None = None  # one of STATES, DELETED or UNCLICKED
    created_after: datetime | None = None
    created_before: datetime | None = None
    domain: str | None = None  # of the target or of `expired_url`; subdomains are included
    created_by: str | None = None  # the name of a principal
    with_earlier_keys: bool = False  # if `created_by` is an API key, also select the links of the keys it has replaced
    space: str | None = None  # None: all spaces. LinkService always sets the principal's space
    codes: tuple[str, ...] | None = None  # only links with one of these codes
    by_words: bool = False  # the words of the text may be in any order and field; see `search_words`
    expired_url_search: str | None = None
    """Only links with `expires_at` and `expired_url`. Each word must be in that URL, or in a field that `text` covers.

    An empty text selects all such links. The search index lacks that URL, so every link that has one is checked.
    """

    @property
    def required_texts(self) -> tuple[str, ...]:
        """The texts that a link must contain, the longest first."""
        return search_words(self.text) if self.by_words else (self.text,)

    @property
    def without_terms(self) -> "LinkFilter":
        """This filter without its text, tag and domain."""
        return replace(self, text="", by_words=False, tag=None, domain=None)


ALL = LinkFilter()


def effective_sort(state: str | None, sort: str) -> str:
    """Return the order in which to read a list. Unclicked links cannot be sorted by clicks, so use CREATED instead."""
    return CREATED if state == UNCLICKED and sort in (CLICKS, LAST_CLICK) else sort


def normalise_search(text: str) -> str:
    """Remove spaces and the punctuation of JSON lists around a search text.

    The searched text contains the tags as a JSON list, so almost every link would match this punctuation.
    """
    return text.strip(' \t\r\n[]",')


@lru_cache(8)  # a search needs its words dozens of times
def search_words(text: str) -> tuple[str, ...]:
    """Split a search text into its distinct words, the longest first. A text with too many words is not split.

    A phrase in quotation marks counts as one word. So does a text that has only single ASCII characters, such as `q 3`:
    nearly every link contains each of them.
    """
    unquoted = normalise_search(_PHRASE.sub(" ", text)).split()
    found = [*map(normalise_search, _PHRASE.findall(text)), *(word.strip(",") for word in unquoted)]
    words = sorted(dict.fromkeys(filter(None, found)), key=len, reverse=True)
    if all(len(word) == 1 and word.isascii() for word in words):  # also if there are no words
        return (" ".join(filter(None, found)),)
    return tuple(words) if len(words) <= MAX_WORDS else (normalise_search(text),)


@dataclass(frozen=True, slots=True)
class PageCursor:
    """Identifies the last link on a page. The next page begins with the link after it."""

    value: datetime | int  # the link's time or number of clicks, by which the list is sorted
    link: UUID | str  # the id, or the code if the list is sorted by clicks


@dataclass(frozen=True, slots=True)
class LinkPage:
    """Some links in the order of the list. `next` is the cursor for the next page, or None on the last page."""

    links: Sequence[Link]
    next: PageCursor | None
    total: int | None = None  # the number of matches on all pages, or None if it is unknown
    min_total: int = 0  # there are at least this many matches
