"""Stores the records of closed days in the links database. More recent days are in the analytics store."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cache, partial
from typing import Any, TypeVar

import msgspec
from sqlalchemy import Executable, Table, and_, bindparam, delete, func, select, tuple_, union_all
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.analytics.access_record import DAYS_OPEN, date_of, day_number
from urlshortener.analytics.day_record import DayClicks, DayRecord, merge, only_quarter_hours, without_quarter_hours
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.database.base import Database, RowRefused, fetch_all
from urlshortener.database.schema import link_days, link_months, link_quarter_hours
from urlshortener.errors import StoreUnavailable
from urlshortener.messages import Message

Result = TypeVar("Result")

_MAX_ROWS = 500  # in one statement
_ROWS_PER_STEP = 500  # reading this many rows blocks other tasks for a few milliseconds
_READERS = 2  # maximum number of concurrent reads, so that redirects always find a free connection
_WAIT_SECONDS = 5.0
_MAX_DELETED = 1_000  # rows in one transaction

_decode_clicks = msgspec.json.Decoder(DayClicks).decode


@dataclass(frozen=True, slots=True)
class Retention:
    """How long the parts of a record are kept. Totals of a link are kept forever."""

    quarter_hours: timedelta
    days: timedelta  # afterwards, the days of a month are merged into one record
    months: timedelta

    def first_single_day(self, today: date) -> date:
        """The first day whose record is not merged into a month. It is always the first day of a month."""
        return (today - self.days).replace(day=1)

    def first_day(self, today: date) -> date:
        """The first day whose counts have not been deleted. It is always the first day of a month."""
        return (today - self.months).replace(day=1)


def next_month(day: date) -> date:
    """The first day of the following month."""
    return (day.replace(day=1) + timedelta(days=31)).replace(day=1)


def may_be_archived(day: int, today: int) -> bool:
    """Whether the records of a day may have been moved to the archive. Both days are counted from 1970."""
    # The stores close days by the date in UTC, which may already be one day later than `today`.
    return day <= today - DAYS_OPEN.days


class DayArchive:
    """Stores the final records of days, and merges them into months.

    Storing a day again changes nothing, and several replicas may store or merge the same days at the same time. Every
    method raises StoreUnavailable or OutcomeUnknown if the database does not answer.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._readers = asyncio.Semaphore(_READERS)
        self._find_statement = cache(partial(_find_statement, database))

    async def save(self, day: int, records: Mapping[str, DayRecord]) -> None:
        """Store the final records of some links for one day."""
        codes = sorted(records)

        async def work(connection: AsyncConnection) -> None:
            for start in range(0, len(codes), _MAX_ROWS):
                part = codes[start : start + _MAX_ROWS]
                values = {code: without_quarter_hours(records[code]) for code in part}
                quarter_hours = {code: only_quarter_hours(records[code]) for code in part}
                await self._insert(connection, link_days, day, values)
                await self._insert(connection, link_quarter_hours, day, quarter_hours)

        await self._write(work)

    async def _insert(
        self, connection: AsyncConnection, table: Table, day: int, records: Mapping[str, DayRecord]
    ) -> None:
        rows = [
            {"code": code, "day": day, "clicks": msgspec.json.encode(record).decode()}
            for code, record in records.items()
            if record
        ]
        if rows:
            insert = self._database.insert(table, ["code", "day", "clicks"])
            insert = insert.on_conflict_do_nothing(index_elements=["code", "day"])  # a stored record is final
            await connection.execute(insert, self._database.parameters(rows))

    async def _write(self, work: Callable[[AsyncConnection], Awaitable[Result]]) -> Result:
        try:
            return await self._database.write(work)
        except RowRefused as error:
            raise StoreUnavailable(Message("The database rejected the counts of a day.")) from error

    async def clean_up(self, today: date, retention: Retention) -> None:
        """Merge old days into months, and delete expired records."""
        while await self._merge_month(day_number(retention.first_single_day(today))):
            pass
        await self._delete_before(link_quarter_hours, day_number(today - retention.quarter_hours))
        await self._delete_before(link_months, day_number(retention.first_day(today)))

    async def merged_until(self) -> date:
        """Return the day after the last merged month, or `date.min` if there is none."""
        ((day,),) = await self._database.read(partial(fetch_all, statement=select(func.max(link_months.c.day))))
        return date.min if day is None else next_month(date_of(day))

    async def _merge_month(self, before: int) -> bool:
        """Merge the days of the oldest month for some links. Return whether there was anything to merge."""
        oldest = select(link_days.c.day, link_days.c.code).where(link_days.c.day < before)
        oldest = oldest.order_by(link_days.c.day).limit(_MAX_ROWS)

        async def work(connection: AsyncConnection) -> bool:
            rows = (await connection.execute(oldest)).all()
            if not rows:
                return False
            first = date_of(rows[0].day).replace(day=1)
            month = range(day_number(first), day_number(next_month(first)))
            codes = sorted({row.code for row in rows if row.day in month})
            records = await self._take(connection, month, codes)
            merged = {code: merge(parts) for code, parts in records.items()}
            await self._insert(connection, link_months, month.start, merged)
            return True

        return await self._write(work)

    async def _take(
        self, connection: AsyncConnection, month: range, codes: Sequence[str]
    ) -> Mapping[str, Sequence[DayRecord]]:
        """Delete and return the daily records of these links in a month, and its merged record if there is one."""
        taken: defaultdict[str, list[DayRecord]] = defaultdict(list)
        for table in (link_days, link_months):
            which = and_(self._database.any_of(table.c.code, codes), table.c.day.between(month.start, month.stop - 1))
            for code, clicks in await connection.execute(
                delete(table).where(which).returning(table.c.code, table.c.clicks)
            ):
                taken[code].append(msgspec.json.decode(clicks))
        return taken

    async def delete(self, codes: Collection[str]) -> None:
        """Delete all records of these links."""

        async def work(connection: AsyncConnection) -> None:
            for table in (link_days, link_months, link_quarter_hours):
                await connection.execute(delete(table).where(self._database.any_of(table.c.code, codes)))

        await self._write(work)

    async def _delete_before(self, table: Table, day: int) -> None:
        expired = select(table.c.code, table.c.day).where(table.c.day < day).limit(_MAX_DELETED)
        statement = delete(table).where(tuple_(table.c.code, table.c.day).in_(expired)).returning(table.c.day)

        async def work(connection: AsyncConnection) -> int:
            return len((await connection.execute(statement)).all())

        while await self._database.write(work) == _MAX_DELETED:
            pass

    async def find_clicks(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Sequence[tuple[int, DayClicks]]]:
        """Like `find`, but without merged months, and with only the numbers that lists of links need."""
        return await self._find((link_days,), codes, first, last, _decode_clicks)

    async def find(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Return the (day, record) pairs of each link from `first` to `last` inclusive, without quarter-hours.

        A merged month is listed as its first day. Links without records are left out.
        """
        return await self._find((link_days, link_months), codes, first, last)

    async def find_quarter_hours(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Return the quarter-hours of each link as (day, record) pairs, from `first` to `last` inclusive.

        Links without records are left out.
        """
        return await self._find((link_quarter_hours,), codes, first, last)

    async def _find(
        self,
        tables: tuple[Table, ...],
        codes: Collection[str],
        first: int,
        last: int,
        decode: Callable[[str], Any] = msgspec.json.decode,
    ) -> Mapping[str, Sequence[tuple[int, Any]]]:
        if not codes:
            return {}
        statement, values = self._find_statement(tables), {"codes": list(codes), "first": first, "last": last}

        async def work(connection: AsyncConnection) -> Mapping[str, Sequence[tuple[int, Any]]]:
            found: defaultdict[str, list[tuple[int, Any]]] = defaultdict(list)
            for position, (code, day, clicks) in enumerate((await connection.execute(statement, values)).all(), 1):
                found[code].append((day, decode(clicks)))
                if position % _ROWS_PER_STEP == 0:
                    await asyncio.sleep(0)
            return found

        try:
            async with asyncio.timeout(_WAIT_SECONDS), self._readers:
                return await self._database.read(work)
        except TimeoutError:
            raise StoreUnavailable(Message("Too many requests for analytics at once.")) from None


async def read_daily_clicks(
    repository: AnalyticsRepository, archive: DayArchive, codes: Collection[str], days: range, today: int
) -> Mapping[str, Mapping[int, DayClicks]]:
    """Return the clicks on open and archived days, by code and day. Links and days without clicks are left out."""
    first, last = days.start, days.stop - 1
    found = {code: dict(by_day) for code, by_day in (await repository.clicks_by_day(codes, first, last)).items()}
    if may_be_archived(first, today):  # read the archive last, because days are moved from the repository to it
        for code, archived in (await archive.find_clicks(codes, first, last)).items():
            found.setdefault(code, {}).update(archived)
    return found


def _find_statement(database: Database, tables: tuple[Table, ...]) -> Executable:
    return union_all(
        *(
            select(table.c.code, table.c.day, table.c.clicks).where(
                database.any_of(table.c.code, bindparam("codes")),
                table.c.day.between(bindparam("first"), bindparam("last")),
            )
            for table in tables
        )
    )
