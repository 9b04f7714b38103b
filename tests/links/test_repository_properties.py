"""Tests the link repository with random batches of drafts.

The results must be the same as if the drafts were added one by one. Two processes that write concurrently must never
give a code or an idempotency key to different links.
"""

import asyncio
import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import sqlalchemy as sa
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.links.stores import draft, servers
from urlshortener.database import postgresql, sqlite
from urlshortener.database.base import Database
from urlshortener.database.schema import idempotency_keys, links
from urlshortener.errors import CodeTaken, InvalidRequest, KeyReused
from urlshortener.links.link import Draft, Link
from urlshortener.links.sql_repository import SqlLinkRepository

pytestmark = pytest.mark.slow

_NEW = st.builds(
    lambda code, key, body, chosen: draft(code, key=key, body_digest=body, code_was_chosen=chosen),
    st.sampled_from(["ant", "bee", "cat", "dog"]),
    st.sampled_from([None, None, "k1", "k2", "k3"]),
    st.sampled_from([b"one", b"two"]),
    st.booleans(),
)
# In each step, a number stands for an earlier draft.
_STEPS = st.lists(st.lists(st.one_of(_NEW, st.integers(0, 30)), min_size=1, max_size=6), min_size=1, max_size=5)


def batches_of(steps: Sequence[Sequence[Draft | int]]) -> list[list[Draft]]:
    """Replace each number with an earlier draft, so that some drafts are added again."""
    earlier: list[Draft] = []
    batches = []
    for step in steps:
        batch = [earlier[one % len(earlier)] if isinstance(one, int) else one for one in step]
        earlier += batch
        batches.append(batch)
    return batches


def without_dangling(steps: list[list[Draft | int]]) -> list[list[Draft | int]]:
    """Remove numbers that have no draft before them."""
    seen = False
    kept: list[list[Draft | int]] = []
    for step in steps:
        kept.append([one for one in step if seen or not isinstance(one, int)])
        seen = seen or any(not isinstance(one, int) for one in step)
    return kept


BATCHES = _STEPS.map(without_dangling).map(batches_of)


@dataclass
class Model:
    """The expected results for drafts that are added one by one."""

    codes: set[str] = field(default_factory=set)
    keys: dict[str, tuple[UUID, bytes]] = field(default_factory=dict)
    made: set[UUID] = field(default_factory=set)

    def add(self, new: Draft) -> UUID | type[InvalidRequest]:
        if new.key in self.keys:
            link_id, body = self.keys[new.key]
            return link_id if body == new.body_digest else KeyReused
        if new.id in self.made:
            return new.id
        if new.code in self.codes and new.code_was_chosen:
            return CodeTaken
        self.codes.add(new.code)
        self.made.add(new.id)
        if new.key is not None:
            self.keys[new.key] = (new.id, new.body_digest)
        return new.id


def shape(answer: Link | InvalidRequest) -> UUID | type[InvalidRequest]:
    return answer.id if isinstance(answer, Link) else type(answer)


def unique_codes() -> Callable[[], str]:
    numbers = itertools.count()
    return lambda: f"drawn-{next(numbers)}"


async def empty(database: Database) -> None:
    async def work(connection: Any) -> None:
        await connection.execute(sa.delete(links))
        await connection.execute(sa.delete(idempotency_keys))

    await database.write(work)


@pytest.fixture(params=["sqlite", "postgresql"])
def connect(request: pytest.FixtureRequest, tmp_path: Path) -> Callable[[], Database]:
    if request.param == "sqlite":
        path = tmp_path / "links.db"
        asyncio.run(sqlite.migrate(path))
        return lambda: sqlite.SqliteDatabase(path)
    address = servers(request.getfixturevalue("database"), request.getfixturevalue("postgresql"))
    asyncio.run(postgresql.migrate(address))
    return lambda: postgresql.PostgresqlDatabase(address)


def test_a_batch_has_the_same_result_as_adding_its_drafts_one_by_one(connect: Callable[[], Database]) -> None:
    with asyncio.Runner() as runner:
        connections = runner.run(_made(connect))

        @settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))
        @given(BATCHES)
        def holds(batches: list[list[Draft]]) -> None:
            runner.run(follows_the_model(connections, batches))

        try:
            holds()
        finally:
            runner.run(connections.close())


async def _made(connect: Callable[[], Database]) -> Database:
    return connect()


async def follows_the_model(connections: Database, batches: list[list[Draft]]) -> None:
    await empty(connections)
    store, model = SqlLinkRepository(connections, random_code=unique_codes()), Model()
    for batch in batches:
        expected = [model.add(new) for new in batch]
        assert [shape(answer) for answer in await store.add_many(batch)] == expected
    kept = (await store.page(100)).links
    assert {link.id for link in kept} == model.made


def test_two_processes_that_write_concurrently_agree_on_every_code_and_key(request: pytest.FixtureRequest) -> None:
    address = servers(request.getfixturevalue("database"), request.getfixturevalue("postgresql"))
    with asyncio.Runner() as runner:
        runner.run(postgresql.migrate(address))
        replicas = [runner.run(_made(lambda: postgresql.PostgresqlDatabase(address))) for _ in range(2)]

        @settings(max_examples=40, deadline=None, suppress_health_check=list(HealthCheck))
        @given(BATCHES, BATCHES)
        def holds(one: list[list[Draft]], other: list[list[Draft]]) -> None:
            runner.run(agree(replicas, (one, other)))

        try:
            holds()
        finally:
            for replica in replicas:
                runner.run(replica.close())


async def agree(replicas: Sequence[Database], lists: Sequence[list[list[Draft]]]) -> None:
    await empty(replicas[0])
    random_code = unique_codes()
    stores = [SqlLinkRepository(replica, random_code=random_code) for replica in replicas]

    async def play(store: SqlLinkRepository, batches: list[list[Draft]]) -> list[tuple[Draft, Link | InvalidRequest]]:
        return [pair for batch in batches for pair in zip(batch, await store.add_many(batch), strict=True)]

    answered = list(itertools.chain(*await asyncio.gather(*map(play, stores, lists))))
    kept = {link.id: link for link in (await stores[0].page(100)).links}
    assert len({link.code for link in kept.values()}) == len(kept)
    winners: dict[str, tuple[UUID, bytes]] = {}
    for new, answer in answered:
        if isinstance(answer, Link):
            assert kept[answer.id] == answer
            if new.key is not None:
                assert winners.setdefault(new.key, (answer.id, new.body_digest)) == (answer.id, new.body_digest)
        elif isinstance(answer, CodeTaken):
            assert new.code_was_chosen
            assert new.code in {link.code for link in kept.values()}
    assert {shape(answer) for _, answer in answered if isinstance(answer, Link)} == set(kept)
    again = await stores[1].add_many([new for new, answer in answered if isinstance(answer, Link)])
    assert [shape(answer) for answer in again] == [shape(answer) for _, answer in answered if isinstance(answer, Link)]
