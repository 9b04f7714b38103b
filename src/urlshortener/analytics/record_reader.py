"""Reads day records, whether they are still in the analytics store or already in the archive."""

import asyncio
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence

from urlshortener.analytics.access_record import day_number, day_of, quarter_hours_between
from urlshortener.analytics.calendar import Calendar, Period
from urlshortener.analytics.day_archive import DayArchive, may_be_archived, read_daily_clicks
from urlshortener.analytics.day_record import CLICKS, DayClicks, DayRecord, quarter_hours
from urlshortener.analytics.link_groups import LinkGroup, LinkGroups
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.tag_sums import Detail


class RecordReader:
    """Reads the records of links and groups. Every method raises Unavailable if a database does not answer."""

    def __init__(
        self, repository: AnalyticsRepository, archive: DayArchive, groups: LinkGroups, calendar: Calendar
    ) -> None:
        self._repository = repository
        self._archive = archive
        self._groups = groups
        self._calendar = calendar

    async def records(self, code: str | LinkGroup, period: Period) -> Sequence[tuple[int, DayRecord]]:
        """Return (day, record) pairs. A day may occur twice. A merged month is listed as its first day."""
        if isinstance(code, LinkGroup):
            sums = await self._groups.days(code, period.day_numbers, day_number(self._calendar.today), Detail.VALUES)
            return list(sums.items())
        return (await self.records_of([code], period))[code]

    async def records_of(self, codes: Collection[str], period: Period) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Like `records`, for several links."""
        first, last = day_number(period.start), day_number(period.end) - 1
        open_days = await asyncio.gather(*(self._repository.days(code, first, last) for code in codes))
        archived: Mapping[str, Sequence[tuple[int, DayRecord]]] = {}
        # Read the archive last, because days are moved from the repository to it.
        if may_be_archived(first, day_number(self._calendar.today)):
            archived = await self._archive.find(codes, first, last)
        quarter_hours = quarter_hours_between(*self._calendar.times(period))
        earlier = await asyncio.gather(*(self._repository.earlier_quarter_hours(code, quarter_hours) for code in codes))
        records = {}
        for code, days, clicks in zip(codes, open_days, earlier, strict=True):
            records[code] = [*_combine(days, archived.get(code, [])), *self._by_day(clicks)]
        return records

    async def records_without_legacy_clicks(
        self, codes: Sequence[str], period: Period
    ) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Like `records_of`, but faster. Clicks that were counted by versions without day records are left out."""
        days = period.day_numbers
        open_days = await self._repository.records_by_day(codes, days[0], days[-1])
        archived = await self._archive.find(codes, days[0], days[-1])  # last, because days are moved to the archive
        return {code: _combine(open_days.get(code, {}), archived.get(code, [])) for code in codes}

    async def daily_clicks(self, codes: Collection[str], days: range) -> Mapping[str, Mapping[int, DayClicks]]:
        """Return the clicks by code and day, without merged months. Links and days without clicks are left out."""
        return await read_daily_clicks(self._repository, self._archive, codes, days, day_number(self._calendar.today))

    def _by_day(self, quarter_hours: Mapping[int, int]) -> Iterable[tuple[int, DayRecord]]:
        clicks = Counter[int]()
        for quarter_hour, count in quarter_hours.items():
            clicks[day_of(quarter_hour, self._calendar.zone)] += count
        return ((day, {CLICKS: count}) for day, count in clicks.items())

    async def quarter_hours(self, code: str | LinkGroup, wanted: range, *, with_bots: bool = True) -> Mapping[int, int]:
        """Return the clicks in these quarter-hours, which are counted from 1970. Empty ones may be left out."""
        if not wanted:
            return {}
        # Read one more day on each side: if TIMEZONE was changed, earlier days began at a different time.
        first, last = day_of(wanted[0], self._calendar.zone) - 1, day_of(wanted[-1], self._calendar.zone) + 1
        counts = Counter[int]()
        if isinstance(code, LinkGroup):
            days = await self._groups.days(
                code, range(first, last + 1), day_number(self._calendar.today), Detail.QUARTER_HOURS
            )
        else:
            days = await self._single_days(code, first, last)
            counts.update(await self._repository.earlier_quarter_hours(code, wanted))
        for day, record in days.items():
            counts.update(quarter_hours(record, day, with_bots=with_bots))
        return {quarter_hour: count for quarter_hour, count in counts.items() if quarter_hour in wanted}

    async def clicks_in_part_of_day(self, codes: Collection[str], day: int, wanted: range) -> Counter[str]:
        """Return the clicks by people in some quarter-hours of a day, by code."""
        clicks = Counter[str]()
        for code, records in (await self.records_with_quarter_hours(codes, day, day)).items():
            for _, record in records:
                counts = quarter_hours(record, day, with_bots=False)
                clicks[code] = sum(count for quarter_hour, count in counts.items() if quarter_hour in wanted)
        return clicks

    async def records_with_quarter_hours(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Return (day, record) pairs by code, including day `last`. Archived ones have only quarter-hours."""
        found = await self._repository.records_by_day(codes, first, last)
        archived: Mapping[str, Sequence[tuple[int, DayRecord]]] = {}
        # Read the archive last, because days are moved from the repository to it.
        if may_be_archived(first, day_number(self._calendar.today)):
            archived = await self._archive.find_quarter_hours(codes, first, last)
        return {code: _combine(found.get(code, {}), archived.get(code, [])) for code in codes}

    async def _single_days(self, code: str, first: int, last: int) -> Mapping[int, DayRecord]:
        """Return the records of a link by day, with quarter-hours."""
        days = dict(await self._repository.days(code, first, last))
        # Read the archive last, because days are moved from the repository to it.
        if may_be_archived(first, day_number(self._calendar.today)):
            days |= dict((await self._archive.find_quarter_hours([code], first, last)).get(code, []))
        return days


def _combine(
    open_days: Mapping[int, DayRecord], archived: Sequence[tuple[int, DayRecord]]
) -> Sequence[tuple[int, DayRecord]]:
    """Return the (day, record) pairs of both stores. A day that is being moved is taken only from the archive."""
    return [*archived, *((day, open_days[day]) for day in open_days.keys() - dict(archived).keys())]
