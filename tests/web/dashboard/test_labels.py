"""Targets in a readable form."""

import pytest

from urlshortener.web.dashboard.labels import split_address


@pytest.mark.parametrize(
    "parts",
    [
        ("example.com", "/blog/2026", "/customer-story"),
        ("example.com", "/products", "/red-shoes/index.html"),
        ("http://example.com:8080", "/blog", "/customer-story?next=/a/b"),
        ("a.example/blog/a-short-story", "", ""),
        ("example.com/de/a-story-with-a-long-name", "", ""),
        ("http://example.com/a-story-with-a-long-name", "", ""),
        ("example.com/?next=/blog/2026/customer-story", "", ""),
        ("example.com/#/blog/2026/customer-story", "", ""),
    ],
)
def test_a_long_address_is_split_around_its_directory(parts: tuple[str, str, str]) -> None:
    assert split_address("".join(parts)) == parts
