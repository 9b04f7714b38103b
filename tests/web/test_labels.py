"""Targets in a readable form."""

import pytest

from urlshortener.web.dashboard.labels import split_address


@pytest.mark.parametrize(
    "parts",
    [
        ("shop.example.com", "/blog/2026", "/story"),
        ("shop.example.com", "/customers", "/story/"),
        ("http://example.com:8080", "/blog", "/story?next=/a/b"),
        ("example.com/blog/story", "", ""),
        ("http://example.com/a-story-with-a-long-name", "", ""),
        ("example.com/?next=/blog/2026/story", "", ""),
        ("example.com/#/blog/2026/a-story", "", ""),
    ],
)
def test_a_long_address_is_split_around_its_directory(parts: tuple[str, str, str]) -> None:
    assert split_address("".join(parts)) == parts
