"""A sample of links shows in which periods to search, and which terms to look up."""

from pathlib import Path
from typing import Any, cast

import pytest

from tests.links.stores import NOW, draft, later, migrated_database, opened
from urlshortener.links import filter_sample
from urlshortener.links.filter_sample import FilterSample, SampledLink, SampledLinks, texts_to_expand
from urlshortener.links.link import Change
from urlshortener.links.selection import LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.sql_selection import FilterConditions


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


@pytest.mark.parametrize(
    ("text", "expanded"),
    [
        ("in", ["in"]),
        ("in to", ["to", "in"]),
        ("common q4", ["q4"]),
        ("in to 福袋", ["福袋", "to"]),
        ("rare in", []),
        ("q4 in", ["q4"]),
        ("co", []),
    ],
)
def test_short_words_are_looked_up_unless_they_are_far_more_common_than_the_other_terms(
    text: str, expanded: list[str]
) -> None:
    links_with = {"common": 200, "in": 80, "to": 70, "福袋": 40, "q4": 2, "rare": 1}
    texts = (" ".join(word for word in links_with if number < links_with[word]) for number in range(200))
    conditions = FilterConditions(cast(Any, None), LinkFilter(text, by_words=True), NOW)
    assert texts_to_expand(conditions, [SampledLink(each, NOW, True) for each in texts]) == expanded


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
async def test_one_sample_serves_different_searches_for_a_minute(
    kind: str, request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(filter_sample, "SAMPLE_SIZE", 4)
    database = await migrated_database(kind, request, tmp_path)
    sampled = SampledLinks(database)

    async def share(selection: LinkFilter, seconds: int = 0) -> float:
        conditions = FilterConditions(database, selection, later(seconds))
        return FilterSample.of(conditions, await sampled.read(conditions)).matching_share

    async with opened(SqlLinkRepository(database)) as store:
        await store.add_many([draft("cat", tags=("pets",), title="Größe"), draft("dog", tags=("pets", "big"))])
        assert await share(LinkFilter(tag="pets")) == 0.5
        await store.add_many([draft("fox", tags=("no pets",)), draft("owl", tags=("pets",))])
        assert await share(LinkFilter(tag="pets")) == 0.75  # the previous sample was too small to be kept
        assert await share(LinkFilter("GRÖßE", tag="pets")) == 0.25
        assert [await share(LinkFilter(domain=domain)) for domain in ("first.example", "first.ex")] == [1, 0]
        assert await share(LinkFilter(tag="pets", state="disabled")) == 0
        await store.change("owl", Change(tags=()), NOW)
        assert [await share(LinkFilter(tag="pets"), seconds) for seconds in (59, 60)] == [0.75, 0.5]
