"""Estimates from a sample of links how well the search index narrows down a text.

The index lists the links for each trigram, a group of three characters. A search must go through the lists of all its
trigrams, and some contain nearly every link, for example those of `https`. So it is faster to look up only a part of
the text without such trigrams, and to check the whole text in the links that are found.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import groupby

_TRIGRAM = 3
_MAX_USEFUL_SHARE = 0.2  # a trigram in a larger share of links makes a search slower instead of faster


class TextSample:
    """The searched texts of random links. `as_indexed` is `Database.as_indexed`.

    `size` is the number of links that were requested. In a database with far fewer links, nothing counts as common.
    """

    def __init__(self, texts: Iterable[str], size: int, as_indexed: Callable[[str], str]) -> None:
        self._texts = [as_indexed(text) for text in texts]
        self._size = size
        self._as_indexed = as_indexed

    def share_found(self, text: str) -> float:
        """Return the share of links that have all trigrams of a text, from 0 to 1."""
        found, indexed = self._texts, self._as_indexed(text)
        for start in range(len(indexed) - _TRIGRAM + 1):
            trigram = indexed[start : start + _TRIGRAM]
            if not trigram.endswith("  "):  # pg_trgm puts two spaces before a word, but only one after it
                found = [each for each in found if trigram in each]
        return len(found) / self._size

    def rarest_part(self, text: str) -> str:
        """Return the part of a text that the index finds fastest. If no part is rare, return the whole text."""
        return min(self._rare_parts(text), key=lambda part: (self.share_found(part), -len(part)), default=text)

    def _rare_parts(self, text: str) -> Iterator[str]:
        starts = range(len(text) - _TRIGRAM + 1)
        shares = [self.share_found(text[start : start + _TRIGRAM]) for start in starts]
        for is_rare, group in groupby(starts, lambda start: shares[start] <= _MAX_USEFUL_SHARE):
            if is_rare:
                rare = list(group)
                yield text[rare[0] : rare[-1] + _TRIGRAM]
