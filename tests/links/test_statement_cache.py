"""The statements of lists are cached where the garbage collector does not scan them."""

import asyncio
import gc
from itertools import product

import pytest
from sqlalchemy import Compiled

from tests.links.stores import draft
from urlshortener.database import statement_cache
from urlshortener.garbage_collection import freeze_startup_objects
from urlshortener.links.selection import SORTS, LinkFilter
from urlshortener.links.sql_repository import SqlLinkRepository


def _count_scanned_statements() -> int:
    gc.collect()
    return sum(issubclass(type(tracked), Compiled) for tracked in gc.get_objects())


async def test_different_searches_leave_few_statements_to_scan(
    store: SqlLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(statement_cache, "_MAX_STATEMENTS", 8)
    monkeypatch.setattr(statement_cache, "_STATEMENTS_PER_FREEZE", 4)
    await store.add_many([draft("sale", title="Black Friday poster")])
    await store.page(10, None, LinkFilter("black"))  # caches the statement for the sample
    freeze_startup_objects()
    for text, sort in product(("black", "black friday", "poster black friday"), SORTS):
        page = await store.page(10, None, LinkFilter(text, by_words=True), sort)
        assert [link.code for link in page.links] == ["sale"]
    await asyncio.sleep(0)
    assert _count_scanned_statements() == 0
