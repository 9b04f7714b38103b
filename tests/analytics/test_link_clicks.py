"""The totals of links are copied to the links database, also after outages and when processes were killed."""

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from datetime import timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from tests.analytics.accesses import access
from tests.analytics.jobs import running, until
from tests.analytics.stored_clicks import NOW, saved, totals
from tests.links.stores import draft, migrated_database
from urlshortener.analytics import maintenance
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database.base import Database
from urlshortener.errors import StoreUnavailable
from urlshortener.links.sql_repository import SqlLinkRepository

SECOND = timedelta(seconds=1)


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Database]:
    made = await migrated_database(request.param, request, tmp_path)
    yield made
    await made.close()


@pytest.fixture
def link_clicks(database: Database) -> LinkClicks:
    return LinkClicks(database)


# ---- saving


async def test_only_later_totals_replace_those_of_a_link(link_clicks: LinkClicks, database: Database) -> None:
    await link_clicks.save([totals("cat", 5), totals("Cat", 1)])
    for earlier in (totals("cat", 5), totals("cat", 4), totals("cat", 6, NOW - SECOND)):
        await link_clicks.save([earlier])
        assert await saved(database) == {"cat": (5, NOW), "Cat": (1, NOW)}
    await link_clicks.save([totals("cat", 6)])  # an event that arrived late
    assert (await saved(database))["cat"] == (6, NOW)
    await link_clicks.save([totals("cat", 1, NOW + SECOND)])  # the analytics store has lost its data
    assert (await saved(database))["cat"] == (1, NOW + SECOND)


async def test_several_replicas_can_save_the_same_links_at_the_same_time(database: Database) -> None:
    codes = [f"link{number}" for number in range(2_500)]
    await asyncio.gather(
        *(
            LinkClicks(database).save([totals(code, clicks) for code in codes[::order]])
            for clicks, order in ((1, 1), (3, -1), (2, 1))
        )
    )
    assert await saved(database) == dict.fromkeys(codes, (3, NOW))


async def test_the_clicks_of_a_deleted_link_remain(link_clicks: LinkClicks, database: Database) -> None:
    links = SqlLinkRepository(database)
    await links.add_many([draft("cat")])
    await link_clicks.save([totals("cat", 1)])
    await links.delete("cat", NOW)
    await link_clicks.save([totals("cat", 2)])  # an event that arrived after the deletion
    assert await saved(database) == {"cat": (2, NOW)}


# ---- the background task


@pytest.fixture
async def stats(tmp_path: Path) -> AsyncIterator[SqliteAnalytics]:
    repository = SqliteAnalytics(tmp_path / "stats.db", retention=timedelta(days=1), clock=lambda: NOW)
    yield repository
    await repository.close()


@pytest.fixture(autouse=True)
def _short_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maintenance, "_SAVE_SECONDS", 0.01)


_event_numbers = count()


async def follow(stats: SqliteAnalytics, codes: Sequence[str]) -> None:
    await stats.record([access(f"event-{next(_event_numbers)}", code, NOW) for code in codes])


async def until_saved(database: Database, clicks: dict[str, int]) -> None:
    async with asyncio.timeout(10):
        while {code: row[0] for code, row in (await saved(database)).items()} != clicks:
            await asyncio.sleep(0.01)


async def test_totals_that_a_killed_process_did_not_save_are_saved_after_a_restart(
    stats: SqliteAnalytics, link_clicks: LinkClicks, database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "_LINKS_PER_STEP", 2)
    monkeypatch.setattr(maintenance, "_STEPS_PER_RUN", 1)
    await follow(stats, ["a", "b", "c", "d", "e", "e"])
    async with running(maintenance.save_clicks_regularly(stats, link_clicks, set())):
        await until_saved(database, {"a": 1, "b": 1, "c": 1, "d": 1, "e": 2})
        await follow(stats, ["a", "d"])  # counted by another process, which is killed as well
        await until_saved(database, {"a": 2, "b": 1, "c": 1, "d": 2, "e": 2})


@pytest.fixture
def _only_counted_links(monkeypatch: pytest.MonkeyPatch) -> None:
    """Save only the links that were counted, not all others in small steps."""
    monkeypatch.setattr(maintenance, "_STEPS_PER_RUN", 0)


@pytest.mark.usefixtures("_only_counted_links")
async def test_counted_links_are_saved_after_an_outage_of_the_database(
    stats: SqliteAnalytics, database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    class FailingLinkClicks(LinkClicks):
        is_available = False
        calls = 0

        async def save(self, totals: Collection[LinkStats]) -> None:
            self.calls += 1
            if not self.is_available:
                raise StoreUnavailable("unavailable")
            await super().save(totals)

    monkeypatch.setattr(maintenance, "_LINKS_PER_STEP", 2)
    link_clicks, counted_codes = FailingLinkClicks(database), {"a", "b", "c"}
    await follow(stats, ["a", "b", "c"])
    async with running(maintenance.save_clicks_regularly(stats, link_clicks, counted_codes)):
        await until(lambda: link_clicks.calls == 3)
        await follow(stats, ["c", "d"])
        counted_codes.add("d")
        link_clicks.is_available = True
        await until_saved(database, {"a": 1, "b": 1, "c": 2, "d": 1})
        await until(lambda: not counted_codes)


@pytest.mark.usefixtures("_only_counted_links")
async def test_counted_links_are_saved_at_shutdown(
    stats: SqliteAnalytics, database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "_SAVE_SECONDS", 3600)
    monkeypatch.setattr(maintenance, "_MAX_LAST_SAVE_SECONDS", 30)
    await follow(stats, ["a", "b"])
    counted_codes = {"a"}
    async with running(maintenance.save_clicks_regularly(stats, LinkClicks(database), counted_codes)):
        await until_saved(database, {"a": 1})
        counted_codes.add("b")
    await until_saved(database, {"a": 1, "b": 1})


@pytest.mark.usefixtures("_only_counted_links")
async def test_links_that_are_not_saved_at_shutdown_are_logged(
    stats: SqliteAnalytics, database: Database, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(maintenance, "_MAX_LAST_SAVE_SECONDS", 0.01)
    monkeypatch.setattr(stats, "get_many", lambda _: asyncio.Event().wait())
    counted_codes = {"a", "b"}
    job = asyncio.create_task(maintenance.save_clicks_regularly(stats, LinkClicks(database), counted_codes))
    await asyncio.sleep(0)
    job.cancel()
    await asyncio.wait([job])
    assert [vars(record)["links"] for record in caplog.records if record.msg == "clicks_not_saved"] == [2]


@pytest.mark.usefixtures("_only_counted_links")
async def test_two_replicas_save_the_clicks_that_either_has_counted(stats: SqliteAnalytics, database: Database) -> None:
    replicas: list[set[str]] = [set(), set()]
    jobs: list[Any] = [maintenance.save_clicks_regularly(stats, LinkClicks(database), codes) for codes in replicas]
    async with running(jobs[0]), running(jobs[1]):
        for number in range(20):
            followed = ["both", f"link{number % 3}"]
            await follow(stats, followed)
            replicas[number % 2].update(followed)
        await until_saved(database, {"both": 20, "link0": 7, "link1": 7, "link2": 6})
