"""Chooses the part of a text that is looked up in the search index."""

from collections.abc import Callable

import pytest

from urlshortener.database.postgresql import PostgresqlDatabase
from urlshortener.links.text_sample import TextSample

_TEXTS = [f"https://example.com/page/{number:03}?from=news" for number in range(100)]
_IN_WORDS = PostgresqlDatabase.as_indexed


def _sample(as_indexed: Callable[[str], str] = str.lower, size: int = len(_TEXTS)) -> TextSample:
    return TextSample(_TEXTS, size, as_indexed)


@pytest.mark.parametrize(
    ("text", "part"),
    [
        ("https://example.com/page/shoes?from=news", "e/shoes?f"),
        ("HTTPS://EXAMPLE.COM/PAGE/Shoes", "E/Shoes"),
        ("giraffe", "giraffe"),
        ("example.com", "example.com"),  # no part is rare
        ("/042?from=newsletter", "wsletter"),  # rarer than `/042?f`, which one link has
        ("", ""),
    ],
)
def test_trigrams_that_most_links_have_are_not_looked_up(text: str, part: str) -> None:
    assert _sample().rarest_part(text) == part


def test_a_small_database_is_searched_for_the_whole_text() -> None:
    assert _sample(size=10_000).rarest_part("example.com/page/shoes") == "example.com/page/shoes"


def test_postgresql_finds_links_that_have_the_same_words_in_another_order() -> None:
    assert _sample().share_found("com/news") == 0
    assert _sample(_IN_WORDS).share_found("com/news") == 1
    assert _sample(_IN_WORDS).share_found("com/ews") == 0
