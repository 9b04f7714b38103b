"""A sample of links shows in which periods to search, and which terms to look up."""

from typing import Any, cast

import pytest

from tests.links.stores import later
from urlshortener.links.filter_sample import FilterSample


def _sample(matching_ages: range) -> FilterSample:
    """The links are 0 to 199 seconds old."""
    timeline = [(later(-age), age in matching_ages) for age in range(200)]
    return FilterSample(cast(Any, None), len(matching_ages) / 200, 1.0, {}, timeline)


@pytest.mark.parametrize(
    ("matching_ages", "starts"),
    [
        (range(0), [9]),
        (range(200), [0, 2, 9]),
        (range(30, 200, 50), [9, 30, 130]),
        (range(188, 200), [188, 190]),
    ],
    ids=["no matches", "every link", "a few links of any age", "only old links"],
)
def test_the_first_period_is_short_unless_only_old_links_match(matching_ages: range, starts: list[int]) -> None:
    assert _sample(matching_ages).period_starts == [later(-age) for age in starts]


@pytest.mark.parametrize(("rest", "checked"), [(1.0, {"domain"}), (0.1, {"domain", "tag"}), (0.0, {"domain", "tag"})])
def test_a_term_is_checked_if_most_links_have_it_or_the_rest_of_the_filter_selects_fewer(
    rest: float, checked: set[str]
) -> None:
    sample = FilterSample(cast(Any, None), 0.0, rest, {"text": 0.01, "tag": 0.3, "domain": 0.9})
    assert sample.terms_to_check == checked
