"""The sums of the clicks on the links with a tag, with real databases."""

import asyncio
import random
from collections import Counter
from collections.abc import AsyncIterator, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch
from uuid import uuid4

import pytest
import sqlalchemy as sa

from tests.analytics.accesses import access
from tests.links.stores import draft, migrated_database
from urlshortener.analytics import day_record, link_groups, maintenance
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive, Retention
from urlshortener.analytics.day_record import DayRecord
from urlshortener.analytics.link_clicks import LinkClicks
from urlshortener.analytics.link_groups import LinkGroups
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.analytics.tag_sums import Detail, Sums, TagSums
from urlshortener.database.base import Database
from urlshortener.database.schema import links, tag_sums
from urlshortener.errors import StoreUnavailable
from urlshortener.links import tagged_links
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.tagged_links import TaggedLinks
from urlshortener.messages import Message

NOW = datetime(2026, 11, 23, 10, tzinfo=UTC)
TODAY = day_number(NOW)
DAY = timedelta(days=1)
CODES = ("cat", "dog", "fox", "owl")
BROWSER, BOT = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0", "curl/8.0"
RETENTION = Retention(400 * DAY, 400 * DAY, 800 * DAY)


class Zoo:
    """Four links, their stores and a clock. At first, `cat` and `dog` have the tag `pets`."""

    def __init__(self, database: Database, path: Path) -> None:
        self.now = NOW
        self.database = database
        self.stats = SqliteAnalytics(path, retention=400 * DAY, clock=lambda: self.now)
        self.archive = DayArchive(database)
        self.index = TaggedLinks(SqlLinkRepository(database))
        self.stored = TagSums(database)
        self.calendar = Calendar(lambda: self.now, RETENTION)
        self.restart()

    def restart(self) -> None:
        self.groups = LinkGroups(
            self.stats, self.archive, self.index, self.stored, self._seconds, calendar=self.calendar
        )

    def _seconds(self) -> float:
        return self.now.timestamp()

    async def write(self, statement: sa.Executable) -> None:
        await self.database.write(lambda connection: connection.execute(statement))

    async def set_tags(self, code: str, *tags: str) -> None:
        await self.write(sa.update(links).where(links.c.code == code).values(tags=tags))

    async def follow(self, *codes: str, days_ago: int = 0, source: str = "news.example", is_bot: bool = False) -> None:
        at, fields = (
            self.now - days_ago * DAY,
            {"referer": f"https://{source}/", "user_agent": BOT if is_bot else BROWSER},
        )
        await self.stats.record([access(str(uuid4()), code, at, **fields) for code in codes])

    async def move_closed_days(self) -> None:
        await self.stats.clean_up(self.now)
        await self.stats.move_closed_days(self.archive.save)

    async def store(self) -> None:
        await maintenance.store_tag_sums(self.groups, self.calendar)

    async def view(self) -> Mapping[int, int]:
        """Read what the page of `pets` needs for 30 days. Return the clicks of the last 60 days, by day."""
        group, today = await self.groups.find("pets"), day_number(self.now)
        days: dict[int, DayRecord] = {}
        for first, last, detail in (
            (today - 59, today - 31, Detail.TOTALS),
            (today - 31, today - 29, Detail.QUARTER_HOURS),
            (today - 29, today, Detail.VALUES),
        ):
            days |= await self.groups.days(group, range(first, last + 1), today, detail)
        return {day: record["8c"] for day, record in days.items() if record.get("8c")}

    async def records(self) -> Mapping[int, DayRecord]:
        """Return the complete sums of `pets` for 30 days, by day."""
        today = day_number(self.now)
        days = range(today - 29, today + 1)
        return await self.groups.days(await self.groups.find("pets"), days, today, Detail.QUARTER_HOURS)

    async def records_from_scratch(self) -> Mapping[int, DayRecord]:
        """Like `records`, without any sums in memory or in the database."""
        groups = self.groups
        self.restart()
        with patch.object(self.stored, "load", return_value=Sums()):
            records = await self.records()
        self.groups = groups
        return records

    async def days_read_by_view(self) -> list[int]:
        """Return the days for which a view reads the records of `cat`."""
        with (
            patch.object(self.stats, "records_by_day", wraps=self.stats.records_by_day) as records,
            patch.object(self.stats, "clicks_by_day", wraps=self.stats.clicks_by_day) as clicks,
        ):
            await self.view()
        reads = [call.args for call in (*records.call_args_list, *clicks.call_args_list)]
        return sorted(day for codes, first, last in reads if "cat" in codes for day in range(first, last + 1))


@pytest.fixture(params=["sqlite", "postgresql"])
async def zoo(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Zoo]:
    monkeypatch.setattr(link_groups, "_MIN_LINKS_TO_STORE", 2)
    monkeypatch.setattr(maintenance, "_PAUSE_BETWEEN_TAGS_SECONDS", 0)
    database = await migrated_database(request.param, request, tmp_path)
    drafts = [draft(code, tags=("pets",) if code in ("cat", "dog") else ()) for code in CODES]
    await SqlLinkRepository(database).add_many(drafts)
    zoo = Zoo(database, tmp_path / "stats.db")
    yield zoo
    await zoo.stats.close()
    await database.close()


async def test_the_largest_tags_are_found_in_several_steps(zoo: Zoo, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tagged_links, "_TAGS_PER_STEP", 2)
    await zoo.set_tags("cat", "a", "b", "pets", "z", "福袋")
    await zoo.set_tags("dog", "c", "pets", "福袋")
    assert await zoo.index.count_by_tag(2) == {"pets": 2, "福袋": 2}
    assert len(await zoo.index.count_by_tag(100)) == 6


async def test_the_job_does_not_wait_an_hour_after_a_failure(zoo: Zoo, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maintenance, "_FIRST_SUM_SECONDS", 0)
    monkeypatch.setattr(maintenance, "_RETRY_SUM_SECONDS", 0)
    outcomes = [StoreUnavailable("The database is busy."), RuntimeError("second attempt")]
    with patch.object(zoo.index, "count_by_tag", side_effect=outcomes), pytest.raises(RuntimeError, match="second"):
        await asyncio.wait_for(maintenance.store_tag_sums_regularly(zoo.groups, zoo.calendar), 10)


@pytest.mark.parametrize("is_archived", [False, True])
@pytest.mark.parametrize("is_stored", [False, True])
async def test_sums_do_not_depend_on_where_they_are_read(zoo: Zoo, is_archived: bool, is_stored: bool) -> None:
    await zoo.follow("cat", "dog", "dog", "fox")
    zoo.now += 20 * DAY
    if is_archived:
        await zoo.move_closed_days()
    if is_stored:
        await zoo.store()
    group, days = await zoo.groups.find("pets"), range(TODAY, TODAY + 1)
    assert (await zoo.groups.days(group, days, TODAY + 20, Detail.TOTALS))[TODAY]["8c"] == 3
    record = (await zoo.groups.days(group, days, TODAY + 20, Detail.QUARTER_HOURS))[TODAY]
    assert (record["8c"], record["940"]) == (3, 3)
    assert list((await zoo.groups.clicks_by_link(group, days, TODAY + 20)).items()) == [("dog", 2), ("cat", 1)]


async def test_new_and_late_clicks_appear_after_two_seconds(zoo: Zoo) -> None:
    await zoo.follow("cat")
    assert await zoo.view() == {TODAY: 1}
    await zoo.follow("dog")
    await zoo.follow("dog", days_ago=3)
    assert await zoo.view() == {TODAY: 1}
    zoo.now += timedelta(seconds=2)
    assert await zoo.view() == {TODAY - 3: 1, TODAY: 2}


async def test_tomorrow_is_read_only_if_a_shortener_has_recorded_clicks_for_it(zoo: Zoo) -> None:
    group, days = await zoo.groups.find("pets"), range(TODAY, TODAY + 3)
    assert list(await zoo.groups.days(group, days, TODAY, Detail.VALUES)) == [TODAY]
    await zoo.follow("cat", days_ago=-1)
    zoo.now += timedelta(seconds=2)
    assert (await zoo.groups.days(group, days, TODAY, Detail.VALUES))[TODAY + 1]["8c"] == 1


async def test_only_days_with_new_clicks_are_read_again(zoo: Zoo) -> None:
    await zoo.follow("cat", days_ago=1)
    assert len(set(await zoo.days_read_by_view())) == 60
    await zoo.follow("cat")
    zoo.now += timedelta(hours=1)
    assert await zoo.days_read_by_view() == [TODAY]


async def test_a_day_that_was_closed_between_two_views_has_all_its_clicks(zoo: Zoo) -> None:
    assert await zoo.view() == {}
    await zoo.follow("cat")
    zoo.now += 20 * DAY
    assert await zoo.view() == {TODAY: 1}


async def test_with_stored_sums_the_first_view_of_another_process_reads_only_today(zoo: Zoo) -> None:
    await zoo.follow("cat", days_ago=1)
    await zoo.store()
    zoo.restart()
    assert await zoo.days_read_by_view() == [TODAY]


@pytest.mark.parametrize("is_archived", [False, True])
@pytest.mark.parametrize("tagged", [("cat",), ("cat", "dog", "fox")])
async def test_if_a_link_gains_or_loses_the_tag_the_records_of_other_links_are_not_read_again(
    zoo: Zoo, tagged: tuple[str, ...], is_archived: bool
) -> None:
    for days in (30, 15):  # the stored sums of the first day have only totals
        await zoo.follow("cat", "dog", "fox")
        await zoo.follow("dog", "fox", source="blog.example")
        await zoo.follow("dog", "fox", is_bot=True)
        zoo.now += days * DAY
    if is_archived:
        await zoo.move_closed_days()
    await zoo.store()
    for code in CODES:
        await zoo.set_tags(code, *(["pets"] if code in tagged else []))
    assert await zoo.days_read_by_view() == [TODAY + 45]
    assert await zoo.view() == dict.fromkeys((TODAY, TODAY + 30), 3 * len(tagged) - 2)
    assert await zoo.records() == await zoo.records_from_scratch()


async def test_if_many_links_gain_the_tag_only_the_days_of_their_clicks_are_read_again(
    zoo: Zoo, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(link_groups, "_MAX_ADJUSTED_LINKS", 1)
    await zoo.follow("cat", "fox", days_ago=2)
    await zoo.store()
    await zoo.set_tags("fox", "pets")
    await zoo.set_tags("owl", "pets")
    assert await zoo.days_read_by_view() == [TODAY - 2, TODAY]
    assert await zoo.view() == {TODAY - 2: 2}


@pytest.mark.parametrize("is_still_stored", [True, False])
async def test_the_job_restores_values_that_a_removed_link_had_displaced(
    zoo: Zoo, monkeypatch: pytest.MonkeyPatch, is_still_stored: bool
) -> None:
    await zoo.follow("cat", days_ago=1)
    await zoo.follow("dog", "dog", days_ago=1, source="spam.example")
    monkeypatch.setattr(day_record, "MAX_VALUES", 1)
    await zoo.store()
    if is_still_stored:
        await zoo.set_tags("fox", "pets")
    await zoo.set_tags("dog")
    assert (await zoo.records())[TODAY - 1]["0other"] == 1
    await zoo.store()
    assert (await zoo.records())[TODAY - 1]["0news.example"] == 1


async def test_a_click_that_is_not_in_the_sum_yet_is_not_subtracted(zoo: Zoo) -> None:
    await zoo.follow("cat", "dog")
    assert await zoo.view() == {TODAY: 2}
    await zoo.follow("dog")
    await zoo.set_tags("dog")
    assert await zoo.view() == {TODAY: 1}


async def test_the_clicks_on_a_purged_link_are_removed_from_the_sums(zoo: Zoo) -> None:
    await zoo.follow("cat", "dog", days_ago=1)
    await zoo.store()
    await SqlLinkRepository(zoo.database).purge("dog", zoo.now)
    await zoo.stats.delete(["dog"])
    assert await zoo.view() == {TODAY - 1: 1}


async def test_rare_values_of_a_removed_link_are_subtracted_from_other(
    zoo: Zoo, monkeypatch: pytest.MonkeyPatch
) -> None:
    await zoo.follow("cat", "cat", days_ago=1)
    await zoo.follow("dog", days_ago=1, source="rare.example")
    monkeypatch.setattr(day_record, "MAX_VALUES", 1)
    await zoo.store()
    assert (await zoo.records())[TODAY - 1]["0other"] == 1
    await zoo.set_tags("dog")
    assert await zoo.records() == await zoo.records_from_scratch()


async def test_sums_are_saved_only_if_they_have_changed(zoo: Zoo) -> None:
    await zoo.follow("cat", days_ago=1)
    with patch.object(zoo.stored, "save", wraps=zoo.stored.save) as save:
        await zoo.store()
        await zoo.follow("cat")
        await zoo.store()
        assert save.call_count == 1
        zoo.now += DAY
        await zoo.store()
        assert save.call_count == 2
    assert sorted((await zoo.stored.load("pets")).by_day) == list(range(TODAY - 59, TODAY + 1))


async def test_the_job_notices_late_clicks_on_other_links(zoo: Zoo) -> None:
    await zoo.store()
    await zoo.follow("owl", days_ago=2)
    await zoo.store()
    assert await zoo.days_read_by_view() == [TODAY]


async def test_the_sums_of_a_tag_with_few_links_are_deleted(zoo: Zoo) -> None:
    await zoo.store()
    assert (await zoo.stored.load("pets")).codes == ("cat", "dog")
    await zoo.set_tags("dog")
    await zoo.store()
    assert await zoo.stored.load("pets") == Sums()


async def test_stored_sums_in_an_unknown_format_are_ignored(zoo: Zoo) -> None:
    await zoo.follow("cat", days_ago=1)
    await zoo.store()
    await zoo.write(sa.update(tag_sums).values(sums='{"codes": 2}'))
    assert await zoo.view() == {TODAY - 1: 1}


async def test_an_error_for_one_tag_does_not_stop_the_others(zoo: Zoo) -> None:
    for code in CODES:
        await zoo.set_tags(code, "animals", *(["pets"] if code != "fox" else []))
    with patch.object(zoo.index, "find_most_clicked", side_effect=[StoreUnavailable(Message("Too slow.")), ["cat"]]):
        await zoo.store()
    assert [(await zoo.stored.load(tag)).codes for tag in ("animals", "pets")] == [(), ("cat",)]


async def test_the_links_of_a_large_tag_are_chosen_when_its_sums_are_stored(
    zoo: Zoo, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(link_groups, "MAX_LINKS", 1)
    monkeypatch.setattr(link_groups, "_MIN_LINKS_TO_STORE", 1)

    async def follow(*codes: str) -> None:
        await zoo.follow(*codes, days_ago=1)
        await LinkClicks(zoo.database).save(await zoo.stats.get_many(codes))

    await follow("cat")
    assert await zoo.view() == {TODAY - 1: 1}
    await follow("dog", "dog")
    assert (await zoo.groups.find("pets")).codes == {"cat"}
    await zoo.store()
    assert await zoo.view() == {TODAY - 1: 2}
    await zoo.set_tags("fox", "pets")
    await zoo.set_tags("dog")
    assert await zoo.view() == {TODAY - 1: 1}
    await zoo.set_tags("fox")
    await zoo.store()
    assert await zoo.groups.find("pets") == link_groups.LinkGroup("pets", frozenset({"cat"}), is_capped=False)


async def test_a_large_tag_keeps_its_selection_after_it_has_lost_a_few_links(
    zoo: Zoo, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(link_groups, "MAX_LINKS", 2)
    for code in CODES:
        await zoo.set_tags(code, "pets")
    await zoo.store()
    lost, kept = (await zoo.groups.find("pets")).codes
    await zoo.set_tags(lost)
    assert await zoo.groups.find("pets") == link_groups.LinkGroup("pets", frozenset({kept}), is_capped=True)
    await zoo.view()
    await zoo.set_tags(lost, "pets")
    assert (await zoo.groups.find("pets")).codes == {lost, kept}
    other, _ = set(CODES) - {lost, kept}
    await zoo.set_tags(lost)
    await zoo.set_tags(other)
    assert await zoo.groups.find("pets") == link_groups.LinkGroup("pets", frozenset(CODES) - {lost, other})


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.slow
async def test_a_view_is_correct_after_any_sequence_of_events(zoo: Zoo, seed: int) -> None:
    dice, tagged, clicks = random.Random(seed), {"cat", "dog"}, list[tuple[str, int]]()
    for _ in range(150):
        code, days_ago = dice.choice(CODES), dice.choice([0, 0, 1, 7])
        match dice.choice(["click", "click", "tag", "wait", "store", "archive", "restart", "view"]):
            case "click":
                await zoo.follow(code, days_ago=days_ago, source=dice.choice(["a.example", "b.example"]))
                clicks.append((code, day_number(zoo.now) - days_ago))
            case "tag":
                tagged ^= {code}
                await zoo.set_tags(code, *(["pets"] if code in tagged else []))
            case "wait":
                zoo.now += dice.choice([1, 1, 3, 12]) * DAY
            case "store":
                await zoo.store()
            case "archive":
                await zoo.move_closed_days()
            case "restart":
                zoo.restart()
            case "view":
                zoo.now += timedelta(seconds=2)
                today, shown = day_number(zoo.now), [(code, day) for code, day in clicks if code in tagged]
                assert await zoo.view() == Counter(day for _, day in shown if day > today - 60)
                by_link = await zoo.groups.clicks_by_link(
                    await zoo.groups.find("pets"), range(today - 29, today + 1), today
                )
                assert by_link == Counter(code for code, day in shown if day > today - 30)
                assert await zoo.records() == await zoo.records_from_scratch()
