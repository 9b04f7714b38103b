"""The contract of LinkRepository for lists, filters and searches, tested with every database."""

from dataclasses import replace
from datetime import timedelta
from itertools import product
from uuid import UUID

import pytest

from tests.links.stores import (
    NOW,
    draft,
    later,
)
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.database import sqlite_search
from urlshortener.database.base import Database
from urlshortener.links import filter_sample, sql_lists, sql_tags
from urlshortener.links.link import Change, ClickTotal
from urlshortener.links.selection import SORTS, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.tags import TagSummary
from urlshortener.links.target_url import normalise_url


async def test_pages_contain_every_link_once_newest_first_without_deleted_links(store: SqlLinkRepository) -> None:
    drafts = [draft(f"code-{n}", created_at=later(n // 3)) for n in range(20)]
    await store.add_many(drafts)
    await store.delete("code-7", later())
    page = await store.page(4)
    seen = [*page.links]
    while page.next is not None:
        page = await store.page(4, page.next)
        assert 0 < len(page.links) <= 4
        seen += page.links
    expected = sorted((new for new in drafts if new.code != "code-7"), key=lambda new: (new.created_at, new.id))
    assert [link.code for link in seen] == [new.code for new in reversed(expected)]


@pytest.mark.parametrize(
    ("selection", "expected"),
    [
        (LinkFilter(expired_url_search=""), {"ant", "bee"}),
        (LinkFilter(expired_url_search="VIDEO"), {"ant"}),
        (LinkFilter(expired_url_search="video fair"), {"ant"}),
        (LinkFilter(expired_url_search="fair"), {"ant", "bee"}),
        (LinkFilter(expired_url_search="v_deo"), set()),
        (LinkFilter(expired_url_search="a/b"), {"bee"}),
        (LinkFilter(expired_url_search="fair", tag="sale"), {"bee"}),
    ],
)
async def test_a_search_of_scheduled_targets_covers_both_urls(
    store: SqlLinkRepository, selection: LinkFilter, expected: set[str]
) -> None:
    fair, video = "https://example.com/fair", "https://example.com/video"
    new = [
        draft("ant", fair, expires_at=later(60), expired_url=video),
        draft("bee", fair, expires_at=later(60), expired_url="https://example.com/?to=a%2Fb", tags=("sale",)),
        draft("cat", video, expires_at=later(60)),
        draft("dog", fair, expired_url=video),
    ]
    await store.add_many(new)
    for sort in SORTS:
        assert {link.code for link in (await store.page(9, None, selection, sort=sort)).links} == expected
    assert await store.count(selection, 9) == await store.count(selection, None) == len(expected)


def _scan_for_every_term(monkeypatch: pytest.MonkeyPatch) -> None:
    """Search for texts, tags and domains without their indexes, as if most links had them."""
    monkeypatch.setattr(filter_sample.FilterSample, "terms_to_check", property(lambda sample: sample.filter.terms))


@pytest.fixture
async def shop(store: SqlLinkRepository) -> SqlLinkRepository:
    """Links with different targets, titles, tags and states."""
    url = "https://shop.example/"
    new = [
        draft("ant", f"{url}shoes", tags=("summer",)),
        draft("bee", f"{url}shoes?red", tags=("sale", "summer"), expires_at=later(60)),
        draft("cat", url, title="Größe", starts_at=NOW + timedelta(days=36_500)),
        draft("dog", f"{url}100%25", title="100% off", tags=("summer sale",)),
        draft("elk", url, title="ΠΡΟΣΦΟΡΕΣ İstanbul", tags=("a", 'a 7" disc', "mer s")),
        draft("fox", f"{url}shoes", title='Größe 100% red 7" disc', tags=("a", "summer")),
        draft("gnu", f"{url}shoes", title="Größe 100% red", tags=("a", "summer")),
    ]
    await store.add_many([replace(each, created_at=later(number)) for number, each in enumerate(new)])
    await store.change("dog", Change(enabled=False), later(100))
    await store.delete("gnu", later(101))
    return store


@pytest.mark.parametrize(
    ("selection", "codes"),
    [
        (LinkFilter(), "fox elk dog cat bee ant"),
        (LinkFilter("SHOES"), "fox bee ant"),
        (LinkFilter("größe"), "fox cat"),
        (LinkFilter("100%"), "fox dog"),
        (LinkFilter("mer s"), "elk dog"),
        (LinkFilter("ant"), "ant"),
        (LinkFilter("ΠΡΟΣΦΟΡΕΣ"), "elk"),  # Σ at the end of a word has another lower-case letter
        (LinkFilter("İstan"), "elk"),
        (LinkFilter('7" disc'), "fox elk"),
        (LinkFilter('7" disc', tag="summer"), "fox"),
        (LinkFilter("nothing"), ""),
        (LinkFilter(tag="summer"), "fox bee ant"),
        (LinkFilter(tag="a"), "fox elk"),
        (LinkFilter(tag='a 7" disc'), "elk"),
        (LinkFilter("red", tag="summer"), "fox bee"),
        (LinkFilter(target="https://shop.example/shoes"), "fox ant"),
        (LinkFilter(domain="shop.example"), "fox elk dog cat bee ant"),
        (LinkFilter("red", domain="shop.example", tag="summer"), "fox bee"),
        (LinkFilter(state="disabled"), "dog"),
        (LinkFilter(state="expired"), "bee"),
        (LinkFilter(state="scheduled"), "cat"),
        (LinkFilter(state="active"), "fox elk ant"),
        (LinkFilter(created_after=later(2), created_before=later(4)), "dog cat"),
        (LinkFilter(codes=("ant", "elk", "gnu", "no\0code")), "elk ant"),
        (LinkFilter(tag="a", codes=("ant", "elk")), "elk"),
        (LinkFilter(codes=()), ""),
    ],
)
async def test_links_are_listed_and_counted_by_filter(
    shop: SqlLinkRepository, selection: LinkFilter, codes: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert [link.code for link in (await shop.page(10, selection=selection)).links] == codes.split()
    assert await shop.count(selection) == len(codes.split())
    assert await shop.count(selection, limit=2) == min(2, len(codes.split()))
    _scan_for_every_term(monkeypatch)
    assert [link.code for link in (await shop.page(10, selection=selection)).links] == codes.split()
    assert await shop.count(selection) == len(codes.split())
    monkeypatch.setattr(sql_lists, "_MANY", 0)  # so every filter seems to match many links
    assert await shop.count(selection) == len(codes.split())


async def test_old_links_with_an_expired_url_do_not_hide_links_to_the_same_domain(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sql_lists, "_NEWEST", 1)
    url = "https://evil.example/"
    for number, code in enumerate(("ant", "bee")):
        await store.add_many([draft(code, expired_url=url, created_at=later(number))])
    for number, code in enumerate(("cat", "dog"), 2):
        await store.add_many([draft(code, url, created_at=later(number))])
    page = await store.page(2, selection=LinkFilter(domain="evil.example"))
    assert [link.code for link in page.links] == ["dog", "cat"]


async def test_links_to_a_domain_and_its_subdomains_are_found(store: SqlLinkRepository) -> None:
    targets = {
        "the-domain": "https://evil.example/",
        "subdomain": "http://a.b.evil.example/?x",
        "port": "https://evil.example:8443/",
        "root-dot": "https://www.evil.example./",
        "other-name": "https://not-evil.example/",
        "other-end": "https://evil.example.org/",
        "in-path": "https://good.example/https://evil.example/",
        "in-query": "https://good.example/?u=https://www.evil.example/",
        "no-dot": "https://evilxexample.org/",
    }
    await store.add_many([draft(code, target) for code, target in targets.items()])
    await store.add_many([draft("after-end", "https://good.example/", expired_url="https://evil.example/")])
    found = (await store.page(10, selection=LinkFilter(domain="evil.example"))).links
    assert {link.code for link in found} == {"the-domain", "subdomain", "port", "root-dot", "after-end"}


async def test_a_search_continues_after_the_newest_matches(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sql_lists, "_NEWEST", 5)
    monkeypatch.setattr(sqlite_search, "_MAX_DISORDER", 2)
    drafts = [replace(draft(f"code-{n}", tags=("a",) * (n % 3 > 0)), created_at=later(n // 2)) for n in range(40)]
    for each in drafts:
        await store.add_many([each])
    found = await store.page(4, selection=LinkFilter(tag="a"))
    codes = [link.code for link in found.links]
    while found.next is not None:
        found = await store.page(4, found.next, LinkFilter(tag="a"))
        codes += [link.code for link in found.links]
    expected = sorted((each for each in drafts if each.tags), key=lambda each: (each.created_at, each.id), reverse=True)
    assert codes == [each.code for each in expected]


@pytest.mark.parametrize("selection", [LinkFilter("sale"), LinkFilter(tag="sale")])
async def test_a_search_skips_none_of_the_links_that_were_created_together(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch, selection: LinkFilter
) -> None:
    monkeypatch.setattr(sql_lists, "_NEWEST", 3)
    await store.add_many([draft(f"code-{n}", id=UUID(int=9 - n), tags=("sale",)) for n in range(5)])
    assert [link.code for link in (await store.page(2, selection=selection)).links] == ["code-0", "code-1"]


async def test_a_search_with_a_quotation_mark_skips_no_links(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sql_lists, "_NEWEST", 4)
    await store.add_many([draft(f"tag-{n}", tags=('24" screen',), created_at=later(n)) for n in range(5)])
    await store.add_many([draft(f"title-{n}", title='24" screen', created_at=later(n)) for n in range(5, 10)])
    page = await store.page(5, selection=LinkFilter('24" screen'))
    assert [link.code for link in page.links] == ["title-9", "title-8", "title-7", "title-6", "title-5"]


@pytest.mark.parametrize(
    ("text", "codes"),
    [
        ("東京タワー", ["title", "path"]),
        ("wiki/東京", ["path"]),
        ("https://münchen.example/größe 7", ["host"]),
        ("%E6%9D%B1%E4%BA%AC", ["path"]),
        ("München.example/größe", ["host"]),
        ("e 7", ["host"]),
        ("https://ja.example/ü/..", []),
        (f"https://example.com/{'長' * 40}-other", []),  # the same first 256 characters after escaping
        ("大阪タワー", []),
        ("feature/login", ["query"]),
        ("utm_content=feature/login", ["query"]),
        ("R&D 東", ["query"]),
        ("&", ["query"]),
        ("feature&login", []),
    ],
)
async def test_a_target_is_found_by_the_characters_that_were_escaped_in_it(
    store: SqlLinkRepository, text: str, codes: list[str]
) -> None:
    targets = {
        "path": "https://ja.example/wiki/東京タワー",
        "host": "https://münchen.example/größe 7",
        "long": f"https://example.com/{'長' * 40}",
        "query": "https://example.com/?utm_content=feature%2Flogin%2CR%26D%20%E6%9D%B1",
    }
    await store.add_many([draft(code, normalise_url(target)) for code, target in targets.items()])
    await store.add_many([draft("title", title="東京タワー", created_at=later(1))])
    assert [link.code for link in (await store.page(9, selection=LinkFilter(text))).links] == codes


async def test_the_search_index_follows_changes(shop: SqlLinkRepository) -> None:
    await shop.change("ant", Change(title="Boots", tags=("winter",), target="https://other.example/"), later())
    for text, codes in (("boots", ["ant"]), ("winter", ["ant"]), ("other.ex", ["ant"]), ("shoes", ["fox", "bee"])):
        assert [link.code for link in (await shop.page(10, selection=LinkFilter(text))).links] == codes
    for tag, codes in (("winter", ["ant"]), ("summer", ["fox", "bee"])):
        assert [link.code for link in (await shop.page(10, selection=LinkFilter(tag=tag))).links] == codes


@pytest.mark.parametrize("is_common", [True, False], ids=["as a common tag", "as a rare tag"])
async def test_a_tag_does_not_match_parts_of_other_tags(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch, is_common: bool
) -> None:
    if is_common:
        _scan_for_every_term(monkeypatch)
    tags = ["sale", 'a"sale', 'sale"', '["sale"]', "sale\\", "s_le", "s%", "sales", "セール", "sa/le"]
    await store.add_many([draft(f"only{n}", tags=(tag,)) for n, tag in enumerate(tags)])
    await store.add_many([draft(f"last{n}", tags=("!", tag)) for n, tag in enumerate(tags)])
    for n, tag in enumerate(tags):
        selection = LinkFilter(tag=tag)
        assert [link.code for link in (await store.page(9, None, selection, "clicks")).links] == [
            f"only{n}",
            f"last{n}",
        ]
        assert sorted(await store.find_codes(selection, 9)) == [f"last{n}", f"only{n}"]
        assert await store.count(selection) == 2


@pytest.mark.parametrize("word", ["word", "2027"])
async def test_only_the_beginning_of_a_target_is_searched(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch, word: str
) -> None:
    await store.add_many([draft(f"ends-{n}", "https://a.example/".ljust(n - 4, "x") + word) for n in (256, 257)])
    assert await store.count(LinkFilter(word)) == 1
    _scan_for_every_term(monkeypatch)
    assert await store.count(LinkFilter(word)) == await store.count(LinkFilter(word.upper())) == 1


async def test_a_scan_finds_a_number_in_every_field(store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch) -> None:
    fields = [draft("a2027"), draft("b", title="In 2027"), draft("c", tags=("2027",)), draft("d", "https://a.b/2027")]
    await store.add_many([*fields, draft("e20", title="27")])
    _scan_for_every_term(monkeypatch)
    assert await store.count(LinkFilter("2027")) == len(fields)


@pytest.mark.parametrize(
    ("sort", "codes"),
    [
        ("created", "fox elk dog cat bee ant"),
        ("changed", "dog fox elk cat bee ant"),
        ("clicks", "bee ant elk fox dog cat"),
        ("last_click", "elk ant bee dog fox cat"),
    ],
)
async def test_links_are_sorted_and_paged(
    shop: SqlLinkRepository, connections: Database, sort: str, codes: str
) -> None:
    totals = [
        LinkStats("ant", 2, 0, 0, later(2)),
        LinkStats("bee", 7, 0, 0, later(1)),
        LinkStats("elk", 1, 0, 0, later(3)),
        LinkStats("dog", 1, 1, 0, later(0)),  # only followed by a bot
    ]
    await LinkClicks(connections).save(totals)
    assert await shop.clicks(["ant", "cat"]) == {"ant": ClickTotal(2, later(2))}
    few_matches = LinkFilter(created_after=NOW)  # these are sorted without an index
    for size, selection in product((1, 2, 3, 6), (LinkFilter(), few_matches)):
        page = await shop.page(size, None, selection, sort)
        seen = [*page.links]
        while page.next is not None:
            page = await shop.page(size, page.next, selection, sort)
            seen += page.links
        assert [link.code for link in seen] == codes.split()


async def test_tags_are_listed_by_name(store: SqlLinkRepository) -> None:
    async def names(first: str, limit: int, space: str = "") -> list[str]:
        return [tag.name for tag in await store.tag_summaries(first, limit, space=space)]

    tags = [("a b", "ab"), ("ab", "z"), ("größe", "セール"), ("only deleted", "z"), ()]
    await store.add_many([draft(f"code-{number}", tags=each) for number, each in enumerate(tags)])
    await store.add_many([draft("foreign", tags=("ab", "other space"), space="team")])
    await store.delete("code-3", later())
    assert await names("", 10) == ["a b", "ab", "größe", "z", "セール"]
    assert await names("ab", 3) == ["ab", "größe", "z"]
    assert await names("h", 1) == ["z"]
    assert await names("ン", 10) == []
    assert await names("", 10, "team") == ["ab", "other space"]


async def test_the_clicks_of_small_tags_are_added_up(
    store: SqlLinkRepository, connections: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    tags = {"ant": ("a", "b"), "bee": ("a", "b"), "cat": ("c",), "deleted": ("a",)}
    await store.add_many(
        [*(draft(code, tags=tags[code]) for code in tags), draft("foreign", tags=("c",), space="team")]
    )
    await store.delete("deleted", later())
    clicks = {"ant": 1, "bee": 2, "deleted": 4, "foreign": 8}
    await LinkClicks(connections).save([LinkStats(code, count + 1, 1, 0, NOW) for code, count in clicks.items()])
    a, b, c = TagSummary("a", 2, 3), TagSummary("b", 2, 3), TagSummary("c", 1, 0)
    assert await store.tag_summaries("", 10) == [a, b, c]
    monkeypatch.setattr(sql_tags, "_MAX_LINKS_PER_TAG", 1)
    assert await store.tag_summaries("", 10) == [TagSummary("a"), TagSummary("b"), c]
