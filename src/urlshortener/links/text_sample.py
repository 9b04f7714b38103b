"""Estimates from a sample of links how well the search index narrows down a text.

The index lists the links for each trigram, a group of three characters. A search must go through the lists of all its
trigrams, and some contain nearly every link, for example those of `https`. So it is faster to look up only the parts of
the text that narrow down the search, and to check the whole text in the links that are found.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from urlshortener.database.search import TRIGRAM_LENGTH

_MAX_USEFUL_SHARE = 0.2  # a trigram in a larger share of links makes a search for a rare text slower instead of faster
_MIN_RELIABLE_SHARE = 0.05  # below this share, the sample has too few links to show which trigrams are redundant


class TextSample:
    """The searched texts of random links.

    `size` is the number of links that were requested. In a database with far fewer links, nothing counts as common.
    """

    def __init__(self, texts: Iterable[str], size: int) -> None:
        self._texts = [text.lower() for text in texts]
        self._size = size
        self._found: dict[str, set[int]] = {}

    def share_found(self, *texts: str) -> float:
        """Return the share of links that have all trigrams of these texts, from 0 to 1."""
        if not texts:
            return 1.0
        found = (self._find(trigram.lower()) for text in texts for trigram in _trigrams(text))
        return len(set.intersection(*found)) / self._size

    def parts_to_look_up(self, text: str) -> Sequence[str]:
        """Return the parts of a text with which the index finds its links fastest."""
        rarest = min(self._rare_parts(text), key=lambda part: (self.share_found(part), -len(part)), default=None)
        if rarest is not None and self.share_found(rarest) < _MIN_RELIABLE_SHARE:
            return [rarest]
        if self.share_found(text) - self._share_with(text) >= _MIN_RELIABLE_SHARE:
            return [self._shortest_part(text)]  # SQLite then skips links that have the trigrams in another order
        return self._fewest_trigrams(text)

    def _share_with(self, text: str) -> float:
        return sum(text.lower() in each for each in self._texts) / self._size

    def _shortest_part(self, text: str) -> str:
        """Shorten a text at both ends, as long as no more links in the sample contain it."""
        share = self._share_with(text)
        while len(text) > TRIGRAM_LENGTH and self._share_with(text[1:]) == share:
            text = text[1:]
        while len(text) > TRIGRAM_LENGTH and self._share_with(text[:-1]) == share:
            text = text[:-1]
        return text

    def _find(self, trigram: str) -> set[int]:
        if trigram not in self._found:
            self._found[trigram] = {number for number, text in enumerate(self._texts) if trigram in text}
        return self._found[trigram]

    def _rare_parts(self, text: str) -> Iterator[str]:
        shares = [self.share_found(trigram) for trigram in _trigrams(text)]
        for is_rare, group in groupby(range(len(shares)), lambda start: shares[start] <= _MAX_USEFUL_SHARE):
            if is_rare:
                rare = list(group)
                yield text[rare[0] : rare[-1] + TRIGRAM_LENGTH]

    def _fewest_trigrams(self, text: str) -> Sequence[str]:
        """Return a few trigrams of a text that find the same links in the sample as all of its trigrams."""
        chosen: list[str] = []
        share = self.share_found(text)
        while not chosen or self.share_found(*chosen) > share:
            chosen.append(min(_trigrams(text), key=lambda trigram: self.share_found(*chosen, trigram)))
        return chosen


def _trigrams(text: str) -> Sequence[str]:
    return [text[start : start + TRIGRAM_LENGTH] for start in range(len(text) - TRIGRAM_LENGTH + 1)] or [text]
