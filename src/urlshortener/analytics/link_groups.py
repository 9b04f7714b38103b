"""Adds up the clicks on many links, for example on all links with a tag."""

import asyncio
import math
from collections import OrderedDict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum

from urlshortener.analytics.access_record import DAYS_OPEN
from urlshortener.analytics.day_archive import DayArchive, may_be_archived, read_daily_clicks
from urlshortener.analytics.day_record import (
    ALL_LINKS,
    BOTS,
    CLICKS,
    LINK,
    NO_CLICKS,
    DayClicks,
    DayRecord,
    add_numbers,
    merge,
    only_quarter_hours,
)
from urlshortener.analytics.repository import AnalyticsRepository

MAX_LINKS = 1_000
"""How many links a group may have."""

_MAX_GROUPS = 8  # how many groups have their sums in memory; each may need a few hundred kilobytes
_DAYS_PER_STEP = 4
_CHECK_SECONDS = 2.0  # how often sums are checked for new clicks; in between, all parts of a page use the same sums


@dataclass(frozen=True, slots=True)
class LinkGroup:
    """Links whose clicks are added up."""

    codes: tuple[str, ...]


class Detail(IntEnum):
    """What a sum must contain. Each level includes the previous ones, and takes longer to read."""

    TOTALS = 1  # clicks, and clicks by bots
    VALUES = 2  # clicks by source, country and so on, and by link
    QUARTER_HOURS = 3


@dataclass(frozen=True, slots=True)
class _Sum:
    record: DayRecord
    detail: Detail


@dataclass(slots=True)
class _Sums:
    by_day: dict[int, _Sum] = field(default_factory=dict)
    all_clicks: Mapping[int, DayClicks] = field(default_factory=dict)  # of ALL_LINKS on open days, at the last check
    next_check: float = -math.inf
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)  # so that requests at the same time read a day only once


class LinkGroups:
    """Adds up the records of the links in a group, separately for each day. The links must be in the first space.

    The sum of a day stays in memory until another click is counted for this day. So the first view of a group reads all
    days, and the following ones usually read only the current day. `clock` returns seconds.
    """

    def __init__(self, repository: AnalyticsRepository, archive: DayArchive, clock: Callable[[], float]) -> None:
        self._repository = repository
        self._archive = archive
        self._clock = clock
        self._groups: OrderedDict[LinkGroup, _Sums] = OrderedDict()

    async def days(self, group: LinkGroup, days: range, today: int, detail: Detail) -> Mapping[int, DayRecord]:
        """Return the sums by day. Days that have been merged into months are not supported.

        With Detail.VALUES or higher, the key `7cat` is the number of clicks by people on the link `cat`.
        """
        sums = self._sums_of(group)
        days = days[: max(0, today + 2 - days.start)]  # the clock of a shortener may be ahead
        async with sums.lock:
            if self._clock() >= sums.next_check:
                await self._forget_changed_days(sums, today)
            missing = [day for day in days if day not in sums.by_day or sums.by_day[day].detail < detail]
            for start in range(0, len(missing), _DAYS_PER_STEP):
                step = missing[start : start + _DAYS_PER_STEP]
                add_up = self._add_up_totals if detail is Detail.TOTALS else self._add_up_records
                sums.by_day.update(await add_up(group.codes, range(step[0], step[-1] + 1), today, detail))
            return {day: sums.by_day[day].record for day in days}

    def _sums_of(self, group: LinkGroup) -> _Sums:
        sums = self._groups.setdefault(group, _Sums())
        self._groups.move_to_end(group)
        if len(self._groups) > _MAX_GROUPS:
            self._groups.popitem(last=False)
        return sums

    async def _forget_changed_days(self, sums: _Sums, today: int) -> None:
        """Forget the sums of the days on which the clicks on all links have changed since the last check."""
        open_days = range(today - DAYS_OPEN.days - 1, today + 2)
        found = (await self._repository.clicks_by_day([ALL_LINKS], open_days[0], open_days[-1])).get(ALL_LINKS, {})
        before, now = sums.all_clicks, {day: found.get(day, NO_CLICKS) for day in open_days}
        # A day that has been closed since then is only in `before`, so it is read once more.
        sums.by_day = {day: total for day, total in sums.by_day.items() if before.get(day) == now.get(day)}
        sums.all_clicks, sums.next_check = now, self._clock() + _CHECK_SECONDS

    async def _add_up_totals(self, codes: Sequence[str], days: range, today: int, detail: Detail) -> Mapping[int, _Sum]:
        links = (await read_daily_clicks(self._repository, self._archive, codes, days, today)).values()
        return {day: _Sum(_totals([link[day] for link in links if day in link]), detail) for day in days}

    async def _add_up_records(
        self, codes: Sequence[str], days: range, today: int, detail: Detail
    ) -> Mapping[int, _Sum]:
        if not may_be_archived(days.start, today):  # only the archive stores quarter-hours separately
            detail = Detail.QUARTER_HOURS
        sums = {}
        for day, records in (await self._read(codes, days, today, detail is Detail.QUARTER_HOURS)).items():
            sums[day] = _Sum(_add_up(records), detail)
            await asyncio.sleep(0)  # so that other tasks can run in between
        return sums

    async def _read(
        self, codes: Sequence[str], days: range, today: int, with_quarter_hours: bool
    ) -> Mapping[int, Mapping[str, DayRecord]]:
        """Return the records by day and code."""
        records: dict[int, dict[str, DayRecord]] = {day: {} for day in days}
        for code, by_day in (await self._repository.records_by_day(codes, days[0], days[-1])).items():
            for day, record in by_day.items():
                records[day][code] = record
        if not may_be_archived(days.start, today):
            return records
        # Read the archive last, because days are moved from the repository to it.
        for code, of_code in (await self._archive.find(codes, days[0], days[-1])).items():
            for day, record in of_code:
                records[day][code] = record
        if with_quarter_hours:
            for code, of_code in (await self._archive.find_quarter_hours(codes, days[0], days[-1])).items():
                for day, record in of_code:
                    records[day][code] = {**records[day].get(code, {}), **record}
        return records


def _totals(clicks: Collection[DayClicks]) -> DayRecord:
    return {CLICKS: sum(each.clicks for each in clicks), BOTS: sum(each.bots for each in clicks)}


def _add_up(records: Mapping[str, DayRecord]) -> DayRecord:
    total: dict[str, int] = {}
    for record in records.values():
        add_numbers(total, record)
    by_link = {LINK + code: record.get(CLICKS, 0) - record.get(BOTS, 0) for code, record in records.items()}
    return {**merge([total]), **by_link, **only_quarter_hours(total)}
