"""A list has the same links in the same order, whichever queries are chosen for it."""

import random
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock
from uuid import UUID

import pytest
import sqlalchemy as sa

from tests.links.stores import NOW, draft, later, migrated_database, migrated_file, opened
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.database import sqlite_search
from urlshortener.database.base import Rows, fetch_all
from urlshortener.database.schema import links
from urlshortener.database.search import SearchScope
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.links import filter_sample, sql_lists
from urlshortener.links.filter_sample import FilterSample
from urlshortener.links.link import Change, Link
from urlshortener.links.selection import CHANGED, CLICKS, CREATED, LAST_CLICK, SORTS, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.sql_selection import FilterConditions

_LINKS = 48
_TITLES = None, "Summer SALE", "GRÖßE [x]*", "Προσφορές", "夏のセール"
_FILTERS: Sequence[tuple[LinkFilter, Callable[[Link], bool]]] = (
    (LinkFilter(tag="often"), lambda link: "often" in link.tags),
    (LinkFilter(tag="old"), lambda link: "old" in link.tags),
    (LinkFilter(tag="often", space=""), lambda link: "often" in link.tags),
    (LinkFilter(tag="often", space="", state="disabled"), lambda link: "often" in link.tags and not link.enabled),
    (LinkFilter(tag="often", space="", state="deleted"), lambda link: "often" in link.tags),
    (LinkFilter("b.ex", tag="often", space=""), lambda link: "often" in link.tags and "b.ex" in link.target),
    (LinkFilter("mer sale"), lambda link: link.title == _TITLES[1]),
    (LinkFilter("größe [X]*"), lambda link: link.title == _TITLES[2]),
    (LinkFilter("ΠΡΟΣΦΟΡΈ"), lambda link: link.title == _TITLES[3]),
    (LinkFilter("セール", tag="often"), lambda link: link.title == _TITLES[4] and "often" in link.tags),
    (LinkFilter("sale summer", by_words=True), lambda link: link.title == _TITLES[1]),
    (LinkFilter("夏 example セール", by_words=True), lambda link: link.title == _TITLES[4]),
    (
        LinkFilter("often B.example su", by_words=True),
        lambda link: link.title == _TITLES[1] and "often" in link.tags and "b.example" in link.target,
    ),
    (LinkFilter("ル 夏", by_words=True), lambda link: link.title == _TITLES[4]),
    (LinkFilter(domain="b.example"), lambda link: "b.example" in link.target),
    (LinkFilter("sale", domain="b.example"), lambda link: link.title == _TITLES[1] and "b.example" in link.target),
    (LinkFilter("example", tag="old"), lambda link: "old" in link.tags),
    (LinkFilter("example", state="deleted"), lambda link: True),
    (
        LinkFilter("a.example/", created_after=later(3), created_before=later(12)),
        lambda link: "a.example" in link.target and later(3) <= link.created_at < later(12),
    ),
    (LinkFilter("夏"), lambda link: link.title == _TITLES[4]),
    (LinkFilter("öß", tag="often"), lambda link: link.title == _TITLES[2] and "often" in link.tags),
    (LinkFilter("su", domain="b.example"), lambda link: link.title == _TITLES[1] and "b.example" in link.target),
    (LinkFilter("EX", tag="often"), lambda link: "often" in link.tags),
    (LinkFilter("EX", state="deleted"), lambda link: True),
    (LinkFilter(state="disabled"), lambda link: not link.enabled),
    (LinkFilter(created_before=later(9)), lambda link: link.created_at < later(9)),
    (LinkFilter(tag="often", state="deleted"), lambda link: "often" in link.tags),
    (LinkFilter(state="unclicked"), lambda link: True),
    (LinkFilter(state="unclicked", space=""), lambda link: True),
    (LinkFilter(state="unclicked", space="", tag="often"), lambda link: "often" in link.tags),
    (LinkFilter("b.ex", state="unclicked", space=""), lambda link: "b.ex" in link.target),
    (
        LinkFilter(state="unclicked", space="", created_after=later(3), created_before=later(12)),
        lambda link: later(3) <= link.created_at < later(12),
    ),
)


@dataclass
class Catalogue:
    """A repository with random links, and what it should contain."""

    store: SqlLinkRepository
    links: Sequence[Link]
    clicks: dict[str, LinkStats]

    def sort_key(self, link: Link, sort: str) -> tuple[Any, Any]:
        stats = self.clicks.get(link.code)
        return {
            CREATED: (link.created_at, link.id),
            CHANGED: (link.updated_at, link.id),
            CLICKS: (stats.access_count - stats.bots if stats else 0, link.code),
            LAST_CLICK: (stats.last_accessed_at if stats else NOW, link.code),
        }[sort]

    async def read_all_pages(self, size: int, selection: LinkFilter, sort: str) -> list[str]:
        page = await self.store.page(size, None, selection, sort)
        codes = [link.code for link in page.links]
        while page.next is not None:
            assert len(page.links) == size
            page = await self.store.page(size, page.next, selection, sort)
            codes += [link.code for link in page.links]
        return codes


@pytest.fixture(params=["sqlite", "postgresql"])
async def catalogue(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Catalogue]:
    """Many links have the same time or number of clicks, so that the second column of each order matters."""
    dice = random.Random(3)
    drafts = [
        draft(
            f"{dice.choice('abc')}-{number}",
            dice.choice(["https://a.example/", "https://b.example/", "http://shop.b.example:81/"]),
            id=UUID(int=dice.getrandbits(128)),
            created_at=later(number // 3),
            title=dice.choice(_TITLES),
            tags=("often",) * (dice.random() < 0.6) + ("old",) * (number < 9),
        )
        for number in range(_LINKS)
    ]
    clicks = {
        new.code: LinkStats(new.code, dice.randint(1, 4), 1, 0, later(dice.randint(1, 9)))
        for new in dice.sample(drafts, _LINKS // 2)
    }
    database = await migrated_database(request.param, request, tmp_path)
    async with opened(SqlLinkRepository(database)) as store:
        for new in drafts:  # one by one, so that SQLite numbers them in this order
            await store.add_many([new])
        for new in dice.sample(drafts, 16):
            change = dice.choice([Change(enabled=False), Change(tags=("often",)), Change(tags=())])
            await store.change(new.code, change, later(dice.randint(20, 25)))
        for new in dice.sample(drafts, 8):
            await store.delete(new.code, later(30))
        await LinkClicks(database).save(clicks.values())
        yield Catalogue(store, list((await store.find_many([new.code for new in drafts])).values()), clicks)


@pytest.mark.parametrize(
    ("estimate", "rest", "checked"),
    [(0.0, 1.0, 5), (0.05, 1.0, 9), (0.05, 0.0, 99), (1.0, 1.0, 9), (1.0, 1.0, 1_000)],
    ids=["rare", "some links", "the rest of the filter is rare", "common", "common, and all links are checked"],
)
@pytest.mark.slow
async def test_lists_and_totals_do_not_depend_on_the_sample(
    catalogue: Catalogue, monkeypatch: pytest.MonkeyPatch, estimate: float, rest: float, checked: int
) -> None:
    async def sample(_: object, conditions: FilterConditions, **_options: bool) -> FilterSample:
        spellings = [spelling for of_term in conditions.spellings.values() for spelling in of_term]
        parts = {text: [text[:3], text[-3:]] for spelling in spellings for text in spelling}
        short_word = min(conditions.short_words, default="") if estimate < 1 else ""
        narrowed = replace(conditions, parts=parts, short_word=short_word)
        candidates = dict.fromkeys(conditions.terms, estimate)
        return FilterSample(narrowed, estimate, rest, candidates, [(later(time), True) for time in (13, 7.5, 1)])

    monkeypatch.setattr(sql_lists.SqlLinkLists, "_sample", sample)
    monkeypatch.setattr(sql_lists, "_MAX_CHECKED", checked)
    monkeypatch.setattr(sql_lists, "_FIRST_CHECKED", 4)
    monkeypatch.setattr(sql_lists, "_FULL_SORT_COST", 12)
    monkeypatch.setattr(sql_lists, "_NEWEST", 8)
    monkeypatch.setattr(sql_lists, "_SPARE_MATCHES", 1)
    monkeypatch.setattr(sqlite_search, "_MAX_DISORDER", 3)
    for (selection, is_match), sort in product(_FILTERS, SORTS):
        is_deleted = selection.state == "deleted"
        matches = [link for link in catalogue.links if is_match(link) and (link.deleted_at is not None) == is_deleted]
        if selection.state == "unclicked":
            matches = [link for link in matches if catalogue.sort_key(link, CLICKS)[0] == 0]
        matches.sort(key=lambda link: catalogue.sort_key(link, sort), reverse=True)
        expected = [link.code for link in matches]
        assert expected, selection
        assert await catalogue.read_all_pages(3, selection, sort) == expected, (selection, sort)
        page = await catalogue.store.page(3, None, selection, sort)
        assert page.total == len(expected) or (page.total is None and len(expected) > 3), (selection, sort)
        assert page.min_total <= len(expected), (selection, sort)
        if sort == CREATED:
            assert await catalogue.store.count(selection) == len(expected), selection
            assert await catalogue.store.count(selection, 4) == min(4, len(expected)), selection


async def test_only_the_first_page_of_a_rare_search_has_its_total(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(filter_sample.SampledLinks, "read", AsyncMock(return_value=[]))
    await store.add_many([draft(f"link-{number}", title="Zebra" if number else "Okapi") for number in range(6)])
    first = await store.page(2, None, LinkFilter("zebra"), CLICKS)
    second = await store.page(2, first.next, LinkFilter("zebra"), CLICKS)
    assert (first.total, second.total) == (5, None)


@pytest.mark.parametrize(
    ("search", "newest", "expanded"),
    [
        pytest.param("z", [199], [], id="in the newest links"),
        pytest.param("qx", [], [], id="in no link"),
        pytest.param("old vw", [40], [], id="excludes no links"),
        pytest.param("vw", [40], ["vw"], id="in many old links"),
        pytest.param("old z", [39], ["z"], id="excludes many links"),
        pytest.param("old j z", [39], ["j", "z"], id="two words exclude the same links"),
    ],
)
async def test_a_short_word_is_expanded_only_if_this_saves_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, search: str, newest: list[int], expanded: list[str]
) -> None:
    expand = AsyncMock(wraps=sqlite_search.SqliteSearch().expand)
    monkeypatch.setattr(sqlite_search.SqliteSearch, "expand", expand)
    titles = [None, *["old vw j z", "old vw"] * 20, *["z", None] * 79, "z"]
    async with opened(SqlLinkRepository(SqliteDatabase(await migrated_file(tmp_path)))) as store:
        await store.add_many([draft(f"link-{n}", title=title, created_at=later(n)) for n, title in enumerate(titles)])
        page = await store.page(1, None, LinkFilter(search, by_words=True))
    assert [link.code for link in page.links] == [f"link-{n}" for n in newest]
    assert [call.args[0] for call in expand.call_args_list] == expanded


@pytest.mark.parametrize("max_trigrams", [2, 100], ids=["too many trigrams for some words", "few trigrams"])
@pytest.mark.slow
async def test_any_combination_of_short_and_long_words_is_found(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch, max_trigrams: int
) -> None:
    monkeypatch.setattr(sqlite_search, "_MAX_TRIGRAMS", max_trigrams)
    monkeypatch.setattr(sql_lists, "_is_worth_scanning", lambda *_: False)
    monkeypatch.setattr(sql_lists, "_NEWEST", 8)
    monkeypatch.setattr(filter_sample, "SAMPLE_SIZE", 60)
    dice, words = random.Random(5), ("福袋", "春", "Öl", "Q4", "z", "7'", "zoo", "winter", "セール")
    titles = [dice.choice(("", " ", "-")).join(dice.sample(words, 4)) for _ in range(60)]
    for number, title in enumerate(titles):
        await store.add_many([draft(f"link-{number}", title=title, created_at=later(number))])
    for _ in range(60):
        wanted = dice.sample([*(word.lower() for word in words), "qx"], dice.randint(1, 4))
        selection = LinkFilter(" ".join(wanted), by_words=True)
        expected = [
            title for title in reversed(titles) if all(word in title.lower() for word in selection.required_texts)
        ]
        assert [link.title for link in (await store.page(3, None, selection)).links] == expected[:3], wanted
        assert await store.count(selection) == await store.count(selection, 99) == len(expected), wanted


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
@pytest.mark.slow
async def test_a_text_is_found_in_the_same_links_with_and_without_the_index(
    kind: str, request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    titles = [
        *("Προσφορές", "ΠΡΟΣΦΟΡΈΣ", "Straße", "STRAẞE", "STRASSE", "İstanbul", "istanbul", "ısparta", "ISPARTA"),
        *("5 \u00b5m", "5 \u03bcm", "ö [x]", "ö x", "ö ?x*", "ö [^É]", "夏のセール", "50% off", "50 % off"),
    ]
    database = await migrated_database(kind, request, tmp_path)

    async def find(condition: sa.ColumnElement[bool]) -> set[str | None]:
        statement = sa.select(links.c.title).where(condition)
        return set(await database.read(lambda connection: connection.scalars(statement)))

    async def fetch(statement: sa.Executable) -> Rows:
        return await database.read(partial(fetch_all, statement=statement))

    async with opened(SqlLinkRepository(database)) as store:
        await store.add_many([draft(f"link-{number}", title=title) for number, title in enumerate(titles)])
        for title in titles:
            with_index = await find(database.search.look_up_texts([[title]], SearchScope(), {}))
            assert title in with_index
            assert await find(database.search.contains(title)) == with_index, title
        await store.add_many([draft("Qz", "https://example.com/#vw", title="新Q4版 J'y🐈 ᲐᲑ")])
        for text in (*titles, "Qz 新Q4版 J'y🐈 აბ [] https://example.com/#vw"):
            for short in {text[start : start + length] for start in range(len(text)) for length in (1, 2)}:
                with_index = await find(database.search.look_up_texts([[short]], SearchScope(), {}))
                # SQLite also finds the spaces at the end of the indexed text.
                assert short.endswith(" ") or await find(database.search.contains(short)) == with_index, short
                if (terms := await database.search.expand(short, fetch)) is not None:
                    together = database.search.look_up_texts([[short, "example"]], SearchScope(), {short: terms})
                    assert await find(together) == with_index, short
                elif kind == "postgresql":
                    in_groups = database.search.look_up_texts([["example"]], SearchScope(letter=short), {})
                    assert await find(in_groups) == with_index, short
