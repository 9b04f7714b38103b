"""Queries use the intended indexes. This needs 50,000 links, because a database may scan a small table instead."""

import re
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from datetime import timedelta
from itertools import product
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.links.recording_database import RecordingDatabase, Work
from tests.links.stores import NOW, draft, later, migrated_copy, migrated_database, migrated_file, opened, servers
from tests.local_servers.postgresql import Postgresql
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.database.base import Database
from urlshortener.database.postgresql import PostgresqlDatabase
from urlshortener.database.schema import idempotency_keys, link_clicks, links
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.links.link import Change
from urlshortener.links.selection import CHANGED, CLICKS, CREATED, LAST_CLICK, SORTS, UNCLICKED, LinkFilter, PageCursor
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.principal import ADMIN, FIRST_SPACE, Role

pytestmark = pytest.mark.slow

ROWS = 50_000
_FIRST_SPACE = LinkFilter(space=FIRST_SPACE)
_SQLITE_NAMES = {"links_code_key": "sqlite_autoindex_links_2"}  # SQLite numbers the indexes of constraints

# Filling a database takes 10 s, so each test gets a copy.
_filled_file: list[bytes] = []
_filled_templates: dict[Postgresql, str] = {}


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[RecordingDatabase]:
    """50,000 links with idempotency keys. A tenth of the links are deleted."""
    made = await (_sqlite_copy(tmp_path) if request.param == "sqlite" else _postgresql_copy(request))
    async with opened(SqlLinkRepository(made)):
        yield RecordingDatabase(made)


async def _sqlite_copy(folder: Path) -> Database:
    path = await migrated_file(folder)
    if not _filled_file:
        await _fill(SqliteDatabase(path))
        _filled_file.append(path.read_bytes())
    path.write_bytes(_filled_file[0])
    return SqliteDatabase(path)


async def _postgresql_copy(request: pytest.FixtureRequest) -> Database:
    server = request.getfixturevalue("postgresql")
    if server not in _filled_templates:
        filled = await migrated_copy(server, request)
        await _fill(PostgresqlDatabase(servers(filled, server)))
        _filled_templates[server] = server.fresh_database(filled)
    name = server.fresh_database(_filled_templates[server])
    request.addfinalizer(lambda: server.drop_database(name))
    return PostgresqlDatabase(servers(name, server))


async def _fill(database: Database) -> None:
    for first in range(0, ROWS, 5_000):
        await database.long_transaction(_filling(range(first, first + 5_000)))
    await database.write(_analysing_postgresql)
    await database.close()


def _filling(numbers: range) -> Work[None]:
    async def work(connection: AsyncConnection) -> None:
        new = [
            {
                "id": UUID(int=number),
                "code": f"code{number}",
                "target": "https://example.com/",
                "created_at": later(number),
                "updated_at": later(number),
                "touched_at": NOW,
                "deleted_at": NOW if number % 10 == 0 else None,
            }
            for number in numbers
        ]
        keys = [
            {
                "owner": "",
                "key": f"key{number}",
                "link_id": UUID(int=number),
                "body_digest": b"",
                "created_at": later(number),
                "expires_at": later(number) + timedelta(days=30),
                "touched_at": NOW,
            }
            for number in numbers
        ]
        clicks = [{"code": f"code{number}", "clicks": number, "last_click_at": later(number)} for number in numbers]
        await connection.execute(sa.insert(links), new)
        await connection.execute(sa.insert(link_clicks), clicks)
        await connection.execute(sa.insert(idempotency_keys), keys)

    return work


async def _tagging_sampled_links(connection: AsyncConnection) -> None:
    for count, tags in ((200, ["common"]), (30, ["common", "some"])):  # the links with the lowest ids are sampled
        await connection.execute(sa.update(links).where(links.c.id < UUID(int=count)).values(tags=tags))


async def _update(database: Database, condition: sa.ColumnElement[bool], **values: object) -> None:
    statement = sa.update(links).where(condition).values(values)
    await database.long_transaction(lambda connection: connection.execute(statement))


async def _rotate_keys(database: Database, count: int) -> LinkFilter:
    """Create the keys `0`, `1` and so on, each replacing the previous one. Return the filter for all their links."""
    keys, replaced = ApiKeys(database, lambda: NOW), None
    for number in range(count):
        replaced = (await keys.create(ADMIN, str(number), Role.EDITOR, replaces=replaced))[0].id
    return replace(_FIRST_SPACE, created_by=f"key {count - 1}", with_earlier_keys=True)


async def _statements_to_find_giraffes(database: RecordingDatabase, all_keys: LinkFilter, newest: int) -> int:
    """Check the page and the total for the tag and for the text `giraffe`. Return the higher number of statements."""
    store, counts = SqlLinkRepository(database), []
    for selection in (replace(all_keys, tag="giraffe"), replace(all_keys, text="giraffe")):
        database.count_statements()
        page = await store.page(9, None, selection)
        assert [link.code for link in page.links] == [f"code{newest - step}" for step in range(9)]
        assert await store.count(selection, 1_000) == 90
        counts.append(database.count_statements())
    return max(counts)


async def _analysing_postgresql(connection: AsyncConnection) -> None:
    if connection.dialect.name == "postgresql":  # as autovacuum does; SQLite has no statistics in production either
        await connection.execute(sa.text("ANALYZE"))


async def test_every_statement_uses_an_index(database: RecordingDatabase) -> None:
    store = SqlLinkRepository(database)
    asked: list[tuple[str, str, Callable[[], Awaitable[Any]]]] = [
        ("a lookup of one code", "links_lookup_code", lambda: store.find_many(["code7"])),
        # With 500 codes, PostgreSQL would prefer a full scan.
        ("a lookup of many codes", "links_lookup_code", lambda: store.find_many([f"code{n}" for n in range(50)])),
        ("the first page", "links_created", lambda: store.page(100)),
        (
            "a page in the middle",
            "links_created",
            lambda: store.page(100, PageCursor(later(ROWS / 2), UUID(int=ROWS // 2))),
        ),
        (
            "the links with the most clicks",
            "link_clicks_most",
            lambda: store.page(100, None, _FIRST_SPACE, sort=CLICKS),
        ),
        (
            "the links that were last clicked",
            "link_clicks_latest",
            lambda: store.page(100, None, _FIRST_SPACE, sort=LAST_CLICK),
        ),
        ("a change", "links_code_key", lambda: store.change("code7", Change(enabled=False), NOW)),
        ("a deletion", "links_code_key", lambda: store.delete("code8", NOW)),
        (
            "a deletion of expired keys",
            "idempotency_keys_expires_at",
            lambda: store.delete_old_keys(NOW + timedelta(days=30), 100),
        ),
    ]
    for name, index, ask in asked:
        await ask()
        plan = await database.plan()
        name_in_plan = index if index in plan else _SQLITE_NAMES.get(index, index)
        assert name_in_plan in plan, f"{name}: {plan}"
        assert not re.search(r"Seq Scan|\bSCAN links$", plan, re.MULTILINE), f"{name}: {plan}"
        assert name == "a deletion of expired keys" or not re.search("Sort|TEMP B-TREE", plan), f"{name}: {plan}"
    for selection, index in (
        (LinkFilter("code4321"), r"links_search\b"),
        (LinkFilter("code4321", tag="sale"), r"links_search\b"),
        (LinkFilter(domain="evil.example"), r"(?s)links_search\b.*links_expired_url"),
        (LinkFilter(tag="sale"), r"links_search(_tags)?\b"),
        (LinkFilter("example zz", by_words=True), r"links_search\b"),
        (LinkFilter(state="disabled"), "links_disabled"),
        (LinkFilter(state="expired"), "links_with_end"),
        (LinkFilter(state="scheduled"), "links_with_start"),
        (LinkFilter(expired_url_search=""), r"(?s)^(?!.*links_created).*links_expired_url"),
        (LinkFilter(expired_url_search="video"), r"(?s)^(?!.*links_created).*links_expired_url"),
    ):
        await store.page(100, selection=replace(selection, space=FIRST_SPACE))
        assert re.search(index, await database.plan(-1)), selection
    await store.page(100, selection=LinkFilter("example", space=FIRST_SPACE), sort=CLICKS)
    assert "link_clicks_most" in await database.plan(-1)
    await database.long_transaction(_tagging_sampled_links)
    store = SqlLinkRepository(database)  # without the previous sample
    # The most clicked links have neither text. Reading all clicks only beats sorting if most links have the text.
    for text, expected in (("common", "link_clicks_most"), ("some", "Sort|TEMP B-TREE")):
        await store.page(100, selection=LinkFilter(text, space=FIRST_SPACE), sort=CLICKS)
        assert re.search(expected, await database.plan(-1)), text
    await store.page(100, selection=LinkFilter(tag="common", space=FIRST_SPACE))  # only old links have the tag
    assert "links_search_tags" in await database.plan(-1)
    await store.page(100, selection=LinkFilter(created_before=later(50), space=FIRST_SPACE), sort="changed")
    assert "links_created" in await database.plan(-1)
    await store.count(LinkFilter("example", space=FIRST_SPACE), limit=1_000)
    assert "Seq Scan" not in await database.plan()
    for selection, index in (
        (LinkFilter("example", state="active", target="https://other.example/", space=FIRST_SPACE), "links_target"),
        (LinkFilter("example", state="active", space="other"), "links_space"),
        (LinkFilter("example", state="active", created_by="ann", space=FIRST_SPACE), "links_creator"),
        (LinkFilter("example", state="disabled", space=FIRST_SPACE), "links_disabled"),
    ):
        await store.count(selection)
        assert index in await database.plan(-1), selection


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
@pytest.mark.parametrize("selection", [LinkFilter("code1"), LinkFilter("code1", created_after=later(5))])
async def test_postgresql_searches_old_links_by_period(database: RecordingDatabase, selection: LinkFilter) -> None:
    """A fifth of the links match, but none of the newest 30,000. The sample has the oldest links."""
    page = await SqlLinkRepository(database).page(10, selection=replace(selection, space=FIRST_SPACE))
    assert page.links[0].code == "code19999"
    plan = await database.plan(-1)
    assert re.search("Index Cond: .*links_search_trigrams.*links_search_periods", plan), plan
    assert "links_created" not in plan, plan


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
async def test_postgresql_does_not_compute_trigrams_during_a_search(database: RecordingDatabase) -> None:
    for selection in (
        LinkFilter("größe", space="new"),  # the statistics have no links in this space
        LinkFilter("größe", domain="evil.example", created_after=NOW),
        LinkFilter("größe", state="deleted"),
        LinkFilter("öl", created_after=NOW),
        LinkFilter("z"),
        LinkFilter("福袋 q4 größe", by_words=True),
    ):
        await SqlLinkRepository(database).count(selection)
        plan = await database.plan(-1)
        assert "Index Scan on links_search " in plan, plan
        assert not re.search("Filter: .*links_search_(trigrams|other_endings)", plan), plan


async def test_the_links_of_a_tag_are_read_in_the_order_of_their_clicks(database: RecordingDatabase) -> None:
    await _update(database, links.c.id < UUID(int=3_000), tags=["old"])
    await database.long_transaction(_analysing_postgresql)
    for sort, index in ((CLICKS, "link_tags_most"), (LAST_CLICK, "link_tags_latest")):
        page = await SqlLinkRepository(database).page(10, None, replace(_FIRST_SPACE, tag="old"), sort)
        plan = await database.plan()
        assert page.links[0].code == "code2999"
        assert index in plan and not re.search("Sort|TEMP B-TREE|Seq Scan", plan), plan


async def test_the_links_of_a_tag_are_read_in_the_order_of_their_last_change(database: RecordingDatabase) -> None:
    await _update(database, links.c.id < UUID(int=3_000), tags=["old"])
    await database.long_transaction(_analysing_postgresql)
    after = None
    for first in ("code2999", "code2988"):
        page = await SqlLinkRepository(database).page(10, after, replace(_FIRST_SPACE, tag="old"), CHANGED)
        plan, after = await database.plan(), page.next
        assert page.links[0].code == first
        assert "link_tags_by_change" in plan and not re.search("Sort|TEMP B-TREE|Seq Scan|SCAN", plan), plan


async def test_the_links_of_a_key_and_its_earlier_keys_are_merged_without_sorting(database: RecordingDatabase) -> None:
    """Both keys were used at the same time, and all their links are old."""
    keys = ApiKeys(database, lambda: NOW)
    old, _ = await keys.create(ADMIN, "old", Role.EDITOR)
    await keys.create(ADMIN, "new", Role.EDITOR, replaces=old.id)
    creator = sa.case((links.c.code.like("%3"), "key new"), else_="key old")
    await _update(database, links.c.id < UUID(int=3_000), created_by=creator)
    await database.long_transaction(_analysing_postgresql)
    store, after = SqlLinkRepository(database), None
    selection = replace(_FIRST_SPACE, created_by="key new", with_earlier_keys=True)
    for first in (2999, 2989):
        page = await store.page(9, after, selection)
        plan, after = await database.plan(-1), page.next
        assert [link.code for link in page.links] == [f"code{first - step}" for step in range(9)]
        assert "links_creator" in plan and not re.search("Sort|TEMP B-TREE|Seq Scan|SCAN", plan), plan
    for text, sort in product(("", "example"), SORTS):
        page = await store.page(9, None, replace(selection, text=text), sort)
        assert [link.code for link in page.links] == [f"code{2999 - step}" for step in range(9)]
    assert [await store.count(selection, limit) for limit in (None, 1_000, 5_000)] == [2_700, 1_000, 2_700]


async def test_a_rare_tag_or_text_is_looked_up_once_for_a_key_and_its_earlier_keys(database: RecordingDatabase) -> None:
    all_keys = await _rotate_keys(database, 10)
    creator = sa.literal("key ") + sa.func.substr(links.c.code, 8, 1)  # the last digit
    is_changed = links.c.id.between(UUID(int=2_000), UUID(int=2_099))
    await _update(database, is_changed, created_by=creator, tags=["giraffe"])
    assert await _statements_to_find_giraffes(database, all_keys, newest=2099) < 10


async def test_earlier_keys_without_newer_links_need_one_statement_each(database: RecordingDatabase) -> None:
    all_keys = await _rotate_keys(database, 10)
    creator = sa.literal("key ") + sa.func.substr(links.c.code, 6, 1)  # the second digit
    await _update(database, links.c.id.between(UUID(int=2_000), UUID(int=2_999)), created_by=creator)
    selection = replace(all_keys, text="example")
    database.count_statements()
    page = await SqlLinkRepository(database).page(9, None, selection)
    assert [link.code for link in page.links] == [f"code{2999 - step}" for step in range(9)]
    assert database.count_statements() < 2 * 10


async def test_a_term_that_only_the_oldest_key_has_used_is_searched_once(database: RecordingDatabase) -> None:
    """The sample has the term and none of the keys, so it suggests checking the links of each key."""
    all_keys = await _rotate_keys(database, 6)
    for number in range(6):
        first = 1_000 + 3_000 * number
        is_own = links.c.id.between(UUID(int=first), UUID(int=first + 2_999))
        await _update(database, is_own, created_by=f"key {number}")
    await _update(database, sa.or_(links.c.id < UUID(int=20), links.c.code.like("code10__")), tags=["giraffe"])
    assert await _statements_to_find_giraffes(database, all_keys, newest=1099) < 15


async def test_old_links_of_several_keys_are_searched_without_checking_newer_links(database: RecordingDatabase) -> None:
    keys = ApiKeys(database, lambda: NOW)
    old, _ = await keys.create(ADMIN, "old", Role.EDITOR)
    await keys.create(ADMIN, "new", Role.EDITOR, replaces=old.id)
    tags = sa.case((links.c.code.like("%3"), '["giraffe"]'), else_="[]")
    await _update(database, links.c.id < UUID(int=3_000), created_by="key old", tags=tags)
    selection = replace(_FIRST_SPACE, created_by="key new", with_earlier_keys=True, text="giraffe")
    database.count_statements()
    page = await SqlLinkRepository(database).page(9, None, selection)
    assert page.links[0].code == "code2993"
    assert "links_search" in await database.plan(2)  # after the keys and the sample


async def test_the_targets_of_an_import_are_looked_up_in_their_index(database: RecordingDatabase) -> None:
    await SqlLinkRepository(database).find_by_targets([f"https://example.org/{number}" for number in range(100)])
    plan = await database.plan()
    assert "links_target" in plan and not re.search(r"(Seq Scan on|SCAN) links\b", plan), plan


async def test_a_few_links_without_clicks_are_found_without_checking_the_others(database: RecordingDatabase) -> None:
    reset = sa.delete(link_clicks).where(link_clicks.c.code.in_(["code7", "code30007"]))
    await database.long_transaction(lambda connection: connection.execute(reset))
    await database.long_transaction(_analysing_postgresql)
    for text, sort in product(("", "example"), (CREATED, CHANGED)):
        page = await SqlLinkRepository(database).page(10, None, replace(_FIRST_SPACE, text=text, state=UNCLICKED), sort)
        plan = await database.plan(-1)
        assert [link.code for link in page.links] == ["code30007", "code7"]
        assert "unclicked_links" in plan and not re.search(r"(Seq Scan on|SCAN) (links|link_clicks)\b", plan), plan


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
async def test_postgresql_looks_up_a_letter_together_with_a_common_word(database: RecordingDatabase) -> None:
    """In the sample, many links have the word, many others have the letter, and none has both."""
    store = SqlLinkRepository(database)
    titles = {
        **dict.fromkeys(range(20, 50), "Plan"),
        **dict.fromkeys(range(11, 19), "B"),
        777: "Plan B",
        778: "Plan ÖB",
    }
    for number, title in titles.items():
        await store.change(f"code{number}", Change(title=title), NOW)
    for domain in (None, "example.com"):
        page = await store.page(10, None, LinkFilter("plan b", by_words=True, domain=domain, space=FIRST_SPACE))
        plan = await database.plan(-1)
        assert [link.code for link in page.links] == ["code778", "code777"]
        assert re.search("Index Cond: .*@>.*&&", plan), plan
        assert not re.search("Seq Scan|Filter: .*links_search_(trigrams|other_endings)", plan), plan


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
async def test_sqlite_counts_many_matches_with_the_search_text_index(database: RecordingDatabase) -> None:
    await database.long_transaction(lambda connection: connection.execute(sa.update(links).values(expires_at=NOW)))
    store = SqlLinkRepository(database, now=lambda: later(1))
    for selection in (
        LinkFilter("EXAMPLE"),
        LinkFilter("example", state="expired"),
        LinkFilter("example", created_after=NOW),
        LinkFilter(state="expired"),
    ):
        assert await store.count(replace(selection, space=FIRST_SPACE)) == ROWS - ROWS // 10
        assert "links_search_text" in await database.plan(-1), selection


async def test_a_search_is_not_repeated_for_each_link_right_after_an_import(
    request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """PostgreSQL has no statistics about the new links yet."""
    database = RecordingDatabase(made := await migrated_database("postgresql", request, tmp_path))
    async with opened(SqlLinkRepository(made)) as store:
        await store.add_many([draft(f"code{number}", tags=("summer",)) for number in range(100)])
        assert len(await SqlLinkRepository(database).find_codes(LinkFilter(tag="summer"), 5_000)) == 100
        assert "Nested Loop" not in await database.plan()


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
async def test_clicks_are_read_only_once_if_postgresql_expects_too_few_matches(database: RecordingDatabase) -> None:
    """The tag is newer than the statistics, and its links have the fewest clicks."""
    await database.long_transaction(_tagging_sampled_links)
    selection = LinkFilter("some", created_before=later(100), space=FIRST_SPACE)
    assert len((await SqlLinkRepository(database).page(10, selection=selection, sort=CLICKS)).links) == 10
    plan = await database.plan(-1)
    assert "Sort" in plan
    assert "Nested Loop Left Join" not in plan, plan
