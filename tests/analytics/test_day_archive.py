"""Day records move to the links database when a day is closed. Later, they are merged into months and deleted."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import msgspec
import pytest

from tests.analytics.accesses import CHROME, access
from tests.analytics.stored_clicks import find
from tests.links.stores import migrated_database
from tests.local_servers.redis import Redis
from tests.local_servers.waiting import wait_until
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive, Retention
from urlshortener.analytics.day_record import DayClicks
from urlshortener.analytics.maintenance import archive_days, archive_days_regularly
from urlshortener.analytics.redis.connection import RedisClient, RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.clock import utc_now


@pytest.fixture(params=["sqlite", "postgresql"])
async def archive(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[DayArchive]:
    database = await migrated_database(request.param, request, tmp_path)
    yield DayArchive(database)
    await database.close()


RETENTION = Retention(quarter_hours=timedelta(days=400), days=timedelta(days=60), months=timedelta(days=800))


def day(year: int, month: int, of_month: int) -> int:
    return day_number(date(year, month, of_month))


async def test_a_day_can_be_saved_repeatedly(archive: DayArchive) -> None:
    for _ in range(2):
        await archive.save(20_000, {"cat": {"1DE": 3, "948": 3}, "dog": {"1FR": 1}})
    await archive.save(20_001, {"cat": {"1DE": 4}})
    assert await find(archive, "cat", 20_000, 20_001) == [(20_000, {"1DE": 3}), (20_001, {"1DE": 4})]
    assert await find(archive, "cat", 20_001, 20_005) == [(20_001, {"1DE": 4})]
    assert await find(archive, "Cat", 0, 30_000) == []
    assert await archive.find_quarter_hours(["cat"], 0, 30_000) == {"cat": [(20_000, {"948": 3})]}


async def test_the_job_tells_the_calendar_which_months_were_merged_earlier(archive: DayArchive, tmp_path: Path) -> None:
    assert await archive.merged_until() == date.min
    await archive.save(day(2030, 1, 5), {"cat": {"8c": 1}})
    await archive.clean_up(date(2030, 4, 30), RETENTION)
    calendar = Calendar(lambda: datetime(2030, 4, 30, tzinfo=UTC), replace(RETENTION, days=timedelta(days=365)))
    repository = SqliteAnalytics(tmp_path / "stats.db", retention=RETENTION.quarter_hours)
    job = asyncio.create_task(archive_days_regularly(repository, archive, calendar))
    try:
        await asyncio.to_thread(wait_until, lambda: calendar.first_single_day == date(2030, 2, 1), "the job", 30)
    finally:
        job.cancel()
        await asyncio.wait([job])
        await repository.close()


async def test_days_are_merged_into_months(archive: DayArchive) -> None:
    records = {f"link{number}": {"0Google": 1, "0": 1, "8c": 2, "948": 2} for number in range(600)}
    for saved in (day(2030, 1, 1), day(2030, 1, 31), day(2030, 2, 1), day(2030, 3, 1)):
        await archive.save(saved, records)
    for _ in range(2):
        await archive.clean_up(date(2030, 4, 30), RETENTION)
    for link in ("link0", "link599"):
        assert sorted(await find(archive, link, 0, 100_000)) == [
            (day(2030, 1, 1), {"0Google": 2, "8c": 4}),
            (day(2030, 2, 1), {"0Google": 1, "8c": 2}),
            (day(2030, 3, 1), {"0Google": 1, "0": 1, "8c": 2}),
        ]
        assert len((await archive.find_quarter_hours([link], 0, 100_000))[link]) == 4


async def test_the_clicks_of_several_links_are_read_without_their_breakdown(archive: DayArchive) -> None:
    await archive.save(day(2030, 1, 5), {"cat": {"8c": 4, "8b": 1, "0QR code": 2, "1DE": 3}, "dog": {"8c": 1}})
    await archive.save(day(2030, 1, 6), {"cat": {"8c": 1}})
    assert await archive.find_clicks(["cat", "elk"], day(2030, 1, 5), day(2030, 1, 5)) == {
        "cat": [(day(2030, 1, 5), DayClicks(4, bots=1))]
    }


async def test_a_day_that_arrives_after_its_month_was_merged_is_added(archive: DayArchive) -> None:
    for saved in (1, 2):
        await archive.save(day(2030, 1, saved), {"cat": {"8c": 1}})
        await archive.clean_up(date(2030, 6, 1), RETENTION)
    assert await find(archive, "cat", 0, 100_000) == [(day(2030, 1, 1), {"8c": 2})]


async def test_several_processes_can_merge_days_at_the_same_time(archive: DayArchive) -> None:
    for saved in range(1, 29):
        await archive.save(day(2030, 1, saved), {f"link{number}": {"8c": 1} for number in range(40)})
    await asyncio.gather(*(archive.clean_up(date(2030, 6, 1), RETENTION) for _ in range(3)))
    assert await find(archive, "link39", 0, 100_000) == [(day(2030, 1, 1), {"8c": 28})]


async def test_records_are_deleted_after_their_retention_period(archive: DayArchive) -> None:
    await archive.save(day(2030, 1, 5), {"cat": {"8c": 1, "948": 1}})
    await archive.clean_up(date(2031, 2, 10), RETENTION)
    assert await archive.find_quarter_hours(["cat"], 0, 100_000) == {}
    assert len(await find(archive, "cat", 0, 100_000)) == 1
    await archive.clean_up(date(2032, 5, 1), RETENTION)
    assert await find(archive, "cat", 0, 100_000) == []


async def test_only_closed_days_move_from_redis_to_the_archive(
    archive: DayArchive, redis_server: Redis, redis_database: int
) -> None:
    server = RedisServer(redis_server.host, redis_server.port, redis_server.password, database=redis_database)
    repository = RedisAnalytics(RedisClient(server), retention=timedelta(days=400))
    client = RedisClient(server)
    today = day_number(utc_now())
    packed = msgspec.msgpack.encode({"1DE": 2})
    many = [part for number in range(1_200) for part in (f"link{number}", packed)]
    try:
        await client.read(("HSET", f"us:d:{today - 12}", *many), ("HSET", f"us:d:{today - 3}", "link7", packed))
        await check_move(repository, archive, today)
    finally:
        await repository.close()
        await client.close()


async def test_only_closed_days_move_from_sqlite_to_the_archive(archive: DayArchive, tmp_path: Path) -> None:
    now = utc_now()
    clock = now - timedelta(days=12)
    repository = SqliteAnalytics(tmp_path / "stats.db", retention=timedelta(days=400), clock=lambda: clock)
    await repository.record(
        [access(f"old {number}", f"link{number}", clock, CHROME, "84.200.1.0") for number in range(1_200)]
    )
    await repository.record([access("again", "link7", clock, CHROME, "84.200.1.0")])
    clock = now
    await repository.record([access("new", "link7", now - timedelta(days=3), CHROME, "84.200.1.0")])
    await repository.clean_up(now)
    try:
        await check_move(repository, archive, day_number(now))
    finally:
        await repository.close()


async def test_sqlite_keeps_closed_days_until_they_can_be_merged(archive: DayArchive, tmp_path: Path) -> None:
    clicked, first, last = datetime(2030, 1, 31, tzinfo=UTC), day(2030, 1, 1), day(2030, 1, 31)
    repository = SqliteAnalytics(tmp_path / "stats.db", retention=timedelta(days=400), clock=lambda: clicked)
    try:
        await repository.record([access("event", "cat", clicked, CHROME, "84.200.1.0")])
        for age, kept, archived in ((59, [last], []), (60, [], [(last, 1)]), (61, [], [(first, 1)])):
            now = clicked + timedelta(days=age)
            await repository.clean_up(now)
            await archive_days(repository, archive, now.date(), RETENTION)
            assert list(await repository.days("cat", first, last)) == kept
            assert [(at, record["1DE"]) for at, record in await find(archive, "cat", first, last)] == archived
    finally:
        await repository.close()


async def check_move(repository: AnalyticsRepository, archive: DayArchive, today: int) -> None:
    """Move the closed days, and check the result. 1,200 links were followed 12 days ago, and link7 also 3 days ago."""
    before = await repository.days("link7", today - 20, today)
    assert before.keys() == {today - 12, today - 3}
    for _ in range(2):
        await repository.move_closed_days(archive.save)
    ((moved, record),) = await find(archive, "link7", 0, today)
    assert (moved, record["1DE"]) == (today - 12, 2)
    assert len(await find(archive, "link1199", 0, today)) == 1
    assert (await repository.days("link7", today - 20, today)).keys() == {today - 3}
