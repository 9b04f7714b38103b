"""Chooses the parts of a text that are looked up in the search index."""

import pytest

from urlshortener.links.text_sample import TextSample

_TEXTS = [
    f"https://example.com/{'red' if n < 50 else 'blue'}/{'hat' if n % 2 else 'cap'}/{n:03}?f=news" for n in range(100)
]


@pytest.mark.parametrize(
    ("text", "part"),
    [
        ("https://example.com/red/shoes?f=news", "d/shoes?f"),
        ("HTTPS://EXAMPLE.COM/RED/Shoes", "D/Shoes"),
        ("giraffe", "giraffe"),
        ("com/news", "m/ne"),  # every link has these words
        ("/042?f=newsletter", "wsletter"),  # rarer than `/042?f`, which one link has
        ("io", "io"),
    ],
)
def test_trigrams_that_most_links_have_are_not_looked_up(text: str, part: str) -> None:
    assert TextSample(_TEXTS, len(_TEXTS)).parts_to_look_up(text) == [part]


@pytest.mark.parametrize(("text", "parts"), [("example.com", ["exa"]), ("example.com/red", ["m/r"]), ("İİİ", ["İİİ"])])
def test_one_trigram_is_enough_if_the_others_find_the_same_links(text: str, parts: list[str]) -> None:
    assert TextSample([f"{each} İİİ" for each in _TEXTS], len(_TEXTS)).parts_to_look_up(text) == parts


def test_common_trigrams_are_combined_if_they_narrow_down_the_search() -> None:
    sample = TextSample(["abcd", "abc", "bcd", "other"], 4)
    assert sample.parts_to_look_up("abcd") == ["abc", "bcd"]
    assert (sample.share_found("abc"), sample.share_found("abc", "bcd")) == (0.5, 0.25)


def test_a_longer_part_is_looked_up_if_many_links_have_the_trigrams_in_another_order() -> None:
    assert TextSample(["summer sale for kids"] * 9, 9).parts_to_look_up("summer kids") == ["er k"]


def test_a_small_database_is_searched_for_the_whole_text() -> None:
    assert TextSample(_TEXTS, 10_000).parts_to_look_up("example.com/red/shoes") == ["example.com/red/shoes"]
