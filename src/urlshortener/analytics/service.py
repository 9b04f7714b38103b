"""Reads access counts, for the API and the pages."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta, tzinfo
from itertools import islice

from urlshortener.analytics.access_record import day_number, quarter_hours_between
from urlshortener.analytics.breakdown import Breakdown, break_down, sum_in_steps, value_key
from urlshortener.analytics.calendar import DEFAULT_DAYS, Calendar, Period
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.day_record import (
    ALL_LINKS,
    BOTS,
    CLICKS,
    LINK,
    NO_CLICKS,
    TOP_LINKS,
    VISITORS,
    DayClicks,
    DayRecord,
    clicks_by_people,
    in_space,
    sum_of_quarter_hours,
)
from urlshortener.analytics.link_groups import LinkGroup, LinkGroups
from urlshortener.analytics.link_spaces import LinkSpaces
from urlshortener.analytics.record_reader import RecordReader
from urlshortener.analytics.repository import AnalyticsRepository, LinkStats, StatsPage
from urlshortener.analytics.tag_sums import Detail
from urlshortener.analytics.time_series import (
    Buckets,
    Interval,
    buckets_before,
    make_buckets,
    start_of_day,
    sum_by_bucket,
)
from urlshortener.errors import InvalidParameter, NotFound
from urlshortener.link_key import is_link_key
from urlshortener.messages import Message
from urlshortener.principal import FIRST_SPACE

_DAY = timedelta(days=1)
_DEFAULT_PERIOD = {"hour": timedelta(hours=24), "day": timedelta(days=DEFAULT_DAYS)}
_MANY_LINKS = 200  # ranking fewer links is fast
_RANKING_LIFETIME = timedelta(minutes=1)

MAX_RANKED_LINKS = 40
"""How many links a ranking has. It is short, because a filter needs the complete records of these links."""


@dataclass(frozen=True, slots=True)
class PeriodStats:
    """The counts of a link in a period."""

    period: Period
    access_count: int  # bots included
    bots: int
    visitors: int  # distinct visitors of each day, summed over all days; accurate to 2 %

    @classmethod
    def of(cls, period: Period, records: Sequence[tuple[int, DayRecord]]) -> "PeriodStats":
        return cls(period, *(sum(record.get(key, 0) for _, record in records) for key in (CLICKS, BOTS, VISITORS)))

    @property
    def clicks(self) -> int:
        """The clicks by people."""
        return self.access_count - self.bots


@dataclass(frozen=True, slots=True)
class Series:
    """The clicks of a link in consecutive hours or days."""

    buckets: Sequence[tuple[datetime, int]]  # start of the hour or day, and its clicks
    previous: Sequence[int] | None = None  # clicks in the previous period; None if not requested, or already deleted

    @property
    def starts(self) -> Sequence[datetime]:
        return [start for start, _ in self.buckets]

    def position_at(self, time: datetime) -> int:
        """Return the position of the bucket that contains a time, or of the nearest one."""
        return sum(start <= time for start, _ in self.buckets[1:])


@dataclass(frozen=True, slots=True)
class _Ranking:
    """The most clicked links of a period."""

    period: Period
    codes: Sequence[str]
    read_at: datetime


class AnalyticsService:
    """Reads how often links were followed.

    The `resolve` callback looks up a link by its code, and returns None if the link never existed or was purged.
    Methods that read a period or a series also accept ALL_LINKS instead of a code. For a LinkGroup, the clicks of a
    merged month count as those of its first day. Every method raises StoreUnavailable if a database does not answer.
    """

    def __init__(
        self,
        repository: AnalyticsRepository,
        archive: DayArchive,
        resolve: Callable[[str], Awaitable[object | None]],
        spaces: LinkSpaces,
        groups: LinkGroups,
        *,
        calendar: Calendar,
    ) -> None:
        self._repository = repository
        self._reader = RecordReader(repository, archive, groups, calendar)
        self._resolve = resolve
        self._spaces = spaces
        self.calendar = calendar
        self._groups = groups
        self._ranking: _Ranking | None = None

    # ---- spaces

    async def check_link(self, space: str, code: str) -> None:
        """Raise NotFound if a link belongs to another space."""
        if is_link_key(code) and not await self._spaces.select(space, [code]):
            raise _not_found()

    async def has_other_spaces(self) -> bool:
        """Return whether there are other spaces than the first."""
        return await self._spaces.has_other_spaces()

    async def count_all_spaces(self, period: Period) -> DayClicks:
        """Return the clicks on the links of all spaces in a period."""
        names = [in_space(ALL_LINKS, space) for space in await self._spaces.names()]
        found = (await self.period_stats_of(names, period)).values()
        return DayClicks(sum(stats.access_count for stats in found), sum(stats.bots for stats in found))

    async def hourly_clicks_of_all_spaces(self) -> Sequence[tuple[datetime, int]]:
        """Return the start of each hour of the last day, and the clicks by people on the links of all spaces."""
        now, names = self.calendar.now(), [in_space(ALL_LINKS, space) for space in await self._spaces.names()]
        buckets = make_buckets("hour", now - _DAY, now, self.calendar.zone)
        found = [await self._count_people(name, buckets, buckets.end, use_day_records=False) for name in names]
        return [(hour[0][0], sum(count for _, count in hour)) for hour in zip(*found, strict=True)]

    async def only_in(self, space: str, codes: Sequence[str]) -> Sequence[str]:
        """Return the codes whose links belong to a space."""
        return await self._spaces.select(space, [code for code in codes if is_link_key(code)])

    # ---- totals

    async def get(self, code: str) -> LinkStats:
        """Return the totals of a link. Raises NotFound."""
        if is_link_key(code):
            stats = await self._repository.get(code)
            # If a code has counts, its link exists. So the links database is queried only for codes without counts.
            if stats is not None or await self._resolve(code) is not None:
                return stats or LinkStats(code, 0, 0, 0, None)
        raise _not_found()

    async def get_existing(self, codes: Sequence[str]) -> list[LinkStats]:
        """Return the totals of these links in the same order. Codes without a link are left out."""
        found = await self.get_many(codes)
        others = [code for code in codes if code not in found]
        links = await asyncio.gather(*map(self._resolve, others))
        found |= {code: LinkStats(code, 0, 0, 0, None) for code, link in zip(others, links, strict=True) if link}
        return [found[code] for code in codes if code in found]

    async def get_many(self, codes: Iterable[str]) -> dict[str, LinkStats]:
        """Return the totals of the links that have been followed, by code."""
        return {stats.code: stats for stats in await self._repository.get_many(list(codes))}

    async def top(self, space: str, limit: int, offset: int) -> StatsPage:
        """Return a page of the links in a space, most accesses first.

        If there are several spaces, bots do not affect the order, and the order may be a minute old.
        """
        if space == FIRST_SPACE and not await self._spaces.has_other_spaces():
            return await self._repository.top(limit, offset)
        codes, total = await self._spaces.top(space, limit, offset)
        stats = await self.get_many(codes)
        return StatsPage([stats[code] for code in codes if code in stats], total)

    async def recent_clicks(self, codes: Collection[str], days: int) -> Mapping[str, Sequence[DayClicks]]:
        """Return the daily clicks of several links for recent days, by code. Links without clicks are left out.

        Days that have been merged into months are left out, so a list may have fewer than `days` entries. Clicks that
        were counted by versions without day records are not included.
        """
        start = max(self.calendar.today - (days - 1) * _DAY, self.calendar.first_single_day)
        day_numbers = Period(start, self.calendar.today + _DAY).day_numbers
        found = await self._reader.daily_clicks(codes, day_numbers)
        return {code: [by_day.get(day, NO_CLICKS) for day in day_numbers] for code, by_day in found.items()}

    # ---- periods

    async def find_group(self, tag: str) -> LinkGroup:
        """Return the links of the first space with a normalised tag, to read their clicks. Raises NotFound."""
        group = await self._groups.find(tag)
        if not group.codes:
            raise NotFound(Message("No link has this tag."))
        return group

    async def period_stats(self, code: str | LinkGroup, period: Period) -> PeriodStats:
        """Return the counts of a link or a group."""
        return PeriodStats.of(period, await self._reader.records(code, period))

    async def period_stats_of(self, codes: Collection[str], period: Period) -> Mapping[str, PeriodStats]:
        """Return the counts of existing links, by code."""
        found = await self._reader.records_of(codes, period)
        return {code: PeriodStats.of(period, records) for code, records in found.items()}

    async def top_of_period(self, space: str, period: Period, limit: int, offset: int) -> tuple[Sequence[str], int]:
        """Rank the links in a space by their clicks in a period.

        Return a page of their codes, and the number of codes on all pages. The ranking includes a link if it was among
        the 1,000 most clicked links of its space on a day or in a merged month.
        """
        clicks = await sum_in_steps(await self._reader.records(in_space(TOP_LINKS, space), period))
        links = sorted((-count, key[1:]) for key, count in clicks.items() if key[0] == LINK)
        page = [code for _, code in links[offset : offset + limit]]
        # Filter by space: earlier versions stored the links of every space in the first space's ranking.
        return await self._spaces.select(space, page), len(links)

    async def clicks_of_today(self) -> Mapping[str, int]:
        """Return today's clicks on the links of the first space by code, including those of bots.

        If more than 1,000 links were followed today, the result may lack the less clicked ones.
        """
        today = day_number(self.calendar.today)
        record = (await self._repository.days(TOP_LINKS, today, today)).get(today, {})
        return {key[1:]: clicks for key, clicks in record.items() if key[0] == LINK and len(key) > 1}

    async def top_links(self, period: Period, limit: int) -> Mapping[str, int]:
        """Return how often people followed the most clicked links of the first space, by code, most clicks first.

        The counts are current. If many links were followed, a link may enter the list up to a minute late. The result
        has at most MAX_RANKED_LINKS links.
        """
        codes = (await self._top_codes(period))[:limit]
        if period.start < self.calendar.first_single_day:
            stats = await self.period_stats_of(codes, period)
            clicks = {code: each.clicks for code, each in stats.items()}
        else:  # without merged months, two queries are enough
            found = await self._reader.daily_clicks(codes, period.day_numbers)
            clicks = {code: sum(day.clicks - day.bots for day in found.get(code, {}).values()) for code in codes}
        return {code: count for code, count in Counter(clicks).most_common() if count}

    async def top_links_of(self, group: LinkGroup, period: Period, limit: int) -> Mapping[str, int]:
        """Like `top_links`, for the links of a group."""
        clicks = await self._groups.clicks_by_link(group, period.day_numbers, day_number(self.calendar.today))
        return dict(islice(clicks.items(), limit))

    async def all_time_clicks_of(self, group: LinkGroup) -> Mapping[str, int]:
        """Return the clicks by people on every link of a group, by code, most clicks first."""
        links = await self.get_many(group.codes)
        clicks = Counter(dict.fromkeys(sorted(group.codes), 0))
        clicks.update({code: link.clicks for code, link in links.items()})
        return dict(clicks.most_common())

    async def top_links_by_value(
        self, group: LinkGroup | None, dimension: str, value: str, period: Period, limit: int
    ) -> Mapping[str, int]:
        """Like `top_links` or `top_links_of`, but count only the clicks with one value, such as one country.

        Only the MAX_RANKED_LINKS links with the most clicks of any value are considered.
        """
        codes = list(await (self.top_links_of(group, period, MAX_RANKED_LINKS) if group else self._top_codes(period)))
        found = await self.clicks_by_link_and_day(codes, period, (dimension, value))
        clicks = Counter({code: sum(by_day.values()) for code, by_day in found.items()})
        return {code: count for code, count in clicks.most_common(limit) if count}

    async def clicks_by_link_and_day(
        self, codes: Sequence[str], period: Period, value: tuple[str, str] | None = None
    ) -> Mapping[str, Mapping[int, int]]:
        """Return the clicks by people on a few links, by code and day number. Days without a record are left out.

        A merged month is listed as its first day. `value` is a dimension and one of its values, such as a country.
        If it is given, only these clicks are counted.
        """
        if value is None and period.start >= self.calendar.first_single_day:  # the totals of days are faster to read
            found = await self._reader.daily_clicks(codes, period.day_numbers)
            return {code: {day: each.clicks - each.bots for day, each in found.get(code, {}).items()} for code in codes}
        key = value and value_key(*value)
        clicks = {code: Counter[int]() for code in codes}
        for code, records in (await self._reader.records_without_legacy_clicks(codes, period)).items():
            for day, record in records:
                clicks[code][day] += record.get(key, 0) if key else clicks_by_people(record)
        return clicks

    async def all_records(self, codes: Sequence[str]) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Return all stored (day, record) pairs of a few links by code, in any order.

        A merged month is listed as its first day. Clicks that were counted by versions without day records are not
        included.
        """
        period = Period(self.calendar.first_record_day, self.calendar.today + _DAY)
        return await self._reader.records_without_legacy_clicks(codes, period)

    async def all_daily_totals(self, codes: Sequence[str]) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Like `all_records`, but with a record for each day instead of merged months.

        The days of merged months are added up from their quarter-hours, as long as those are stored. They have only
        clicks and bots.
        """
        single_days = Period(self.calendar.first_single_day, self.calendar.today + _DAY)
        first, first_single = day_number(self.calendar.first_series_day), day_number(single_days.start)
        found = await self._reader.records_without_legacy_clicks(codes, single_days)
        if first >= first_single:
            return found
        older = await self._reader.records_with_quarter_hours(codes, first, first_single - 1)
        return {
            code: [*((day, sum_of_quarter_hours(each)) for day, each in older[code]), *found[code]] for code in codes
        }

    async def _top_codes(self, period: Period) -> Sequence[str]:
        """Return the most clicked codes. A large ranking is cached, because open pages request it every few seconds."""
        last = self._ranking
        if last and last.period == period and self.calendar.now() < last.read_at + _RANKING_LIFETIME:
            return last.codes
        codes, total = await self.top_of_period(FIRST_SPACE, period, MAX_RANKED_LINKS, 0)
        if total > _MANY_LINKS:
            self._ranking = _Ranking(period, codes, self.calendar.now())
        return codes

    async def breakdown(self, code: str | LinkGroup, period: Period) -> Breakdown:
        """Return the breakdown of the clicks on an existing link."""
        return await break_down(await self._reader.records(code, period), period)

    async def value_series(
        self, code: str | LinkGroup, dimension: str, value: str, period: Period, *, before: Period | None = None
    ) -> Series:
        """Return the daily clicks for one value of a dimension, such as one country. Bots are not counted.

        `before` is the period to compare with. Raises InvalidParameter if `period` begins before `first_single_day`.
        """
        if period.start < self.calendar.first_single_day:
            raise InvalidParameter(
                Message(
                    "start must not be before %(day)s: older breakdowns are kept by month.",
                    day=self.calendar.first_single_day,
                ),
                "start",
            )
        counts = await self._count_value(code, dimension, value, period)
        if before is None or before.start < self.calendar.first_single_day:
            return Series(counts)
        return Series(counts, [count for _, count in await self._count_value(code, dimension, value, before)])

    async def _count_value(
        self, code: str | LinkGroup, dimension: str, value: str, period: Period
    ) -> Sequence[tuple[datetime, int]]:
        key = value_key(dimension, value)
        clicks = Counter[int]()
        for day, record in await self._reader.records(code, period):
            clicks[day] += record.get(key, 0)
        buckets = make_buckets("day", *self.calendar.times(period), self.calendar.zone)
        return [(start, clicks[day]) for start, day in zip(buckets.starts, period.day_numbers, strict=False)]

    # ---- hours and days in any time zone

    async def series(
        self,
        code: str | LinkGroup,
        interval: Interval,
        start: datetime | None,
        end: datetime | None,
        zone: tzinfo,
        *,
        compare: bool = False,
        with_bots: bool = True,
    ) -> Series:
        """Return the number of clicks on an existing link for each hour or day in [start, end). Numbers may be 0.

        By default, the series ends now, and begins 24 hours (or 30 days, if the interval is a day) before its end. If
        `compare` is true, the result also has the clicks in the previous period. Raises InvalidParameter if the counts
        of the requested time are no longer kept, or if there are too many hours or days.
        """
        oldest = self.calendar.first_series_time
        if isinstance(code, LinkGroup):
            oldest = max(oldest, start_of_day(self.calendar.first_day_in(zone), zone))
        end = self.calendar.now() if end is None else _check_retention(end, "end", oldest)
        if start is None:
            start = max(end - _DEFAULT_PERIOD[interval], oldest)
        else:
            start = _check_retention(start, "start", oldest)
        buckets = make_buckets(interval, start, end, zone)
        before = buckets_before(buckets, interval, zone) if compare else None
        if before is not None and before.start < oldest:
            before = None
        return await self._count(code, buckets, before, with_bots=with_bots)

    async def people_series(
        self,
        code: str | LinkGroup,
        interval: Interval,
        period: Period,
        *,
        before: Period | None = None,
        zone: tzinfo | None = None,
    ) -> Series:
        """Return the clicks by people in each hour or day of a period.

        `before` is the period to compare with. If `period` has not ended, only the same part of `before` is counted.
        Days begin in `zone`, or else in the zone of the calendar. With a `zone`, neither period may begin before
        `calendar.first_day_in(zone)`.
        """
        calendar = replace(self.calendar, zone=zone) if zone else self.calendar
        use_day_records = interval == "day" and zone is None
        buckets = make_buckets(interval, *calendar.times(period), calendar.zone)
        series = await self._count_people(code, buckets, buckets.end, use_day_records=use_day_records)
        if before is None or not self._is_within_series_retention(before):
            return Series(series)
        earlier = make_buckets(interval, *calendar.times(before), calendar.zone)
        end = calendar.end_of_comparison(period, before)
        previous = await self._count_people(code, earlier, end, use_day_records=use_day_records)
        return Series(series, [count for _, count in previous])

    async def previous_clicks(
        self, codes: Collection[str], period: Period, before: Period | None
    ) -> Mapping[str, Sequence[int]]:
        """Return the clicks by people on each day of `before`, by code. The result is empty if they are not known.

        If `period` has not ended, only the same part of `before` is counted. Clicks that were counted by versions
        without day records are not included.
        """
        if before is None or not self.has_previous_clicks(before):
            return {}
        days, end = before.day_numbers, self.calendar.end_of_comparison(period, before)
        found = await self._reader.daily_clicks(codes, days)
        clicks = {code: _daily_people(found.get(code, {}), days) for code in codes}
        if end < start_of_day(before.end, self.calendar.zone):
            wanted = quarter_hours_between(start_of_day(before.last_day, self.calendar.zone), end)
            counts = await self._reader.clicks_in_part_of_day(codes, days[-1], wanted)
            for code in codes:
                clicks[code][-1] = counts[code]
        return clicks

    def has_previous_clicks(self, before: Period) -> bool:
        """Return whether the counts that `previous_clicks` needs for this period are still stored."""
        return before.start >= self.calendar.first_single_day and self._is_within_series_retention(before)

    def _is_within_series_retention(self, period: Period) -> bool:
        return start_of_day(period.start, self.calendar.zone) >= self.calendar.first_series_time

    async def daily_people_series(self, codes: Sequence[str], period: Period) -> Mapping[str, Series]:
        """Return the clicks by people on each day, by code. The period must not include merged months.

        Clicks that were counted by versions without day records are not included.
        """
        found = await self._reader.daily_clicks(codes, period.day_numbers)
        starts = make_buckets("day", *self.calendar.times(period), self.calendar.zone).starts
        days = [day_number(start.astimezone(self.calendar.zone).date()) for start in starts]
        return {
            code: Series(list(zip(starts, _daily_people(found.get(code, {}), days), strict=True))) for code in codes
        }

    async def _count_people(
        self, code: str | LinkGroup, buckets: Buckets, end: datetime, *, use_day_records: bool
    ) -> Sequence[tuple[datetime, int]]:
        """Return the clicks by people before `end`, which is in the last bucket.

        Set `use_day_records` if each bucket covers the same time as a day record.
        """
        if not (use_day_records and isinstance(code, LinkGroup)):
            counts = await self._reader.quarter_hours(code, quarter_hours_between(buckets.start, end), with_bots=False)
            return sum_by_bucket(counts, buckets)
        # Reading the quarter-hours of many links is slow, so they are only used for a day that is not complete.
        last = buckets.starts[-1]
        rest = await self._reader.quarter_hours(code, quarter_hours_between(last, end), with_bots=False)
        days = [day_number(start.astimezone(self.calendar.zone).date()) for start in buckets.starts[:-1]]
        whole_days = range(days[0], days[-1] + 1) if days else range(0)
        records = await self._groups.days(code, whole_days, day_number(self.calendar.today), Detail.TOTALS)
        clicks = [clicks_by_people(records[day]) for day in days]
        return [*zip(buckets.starts, clicks, strict=False), (last, sum(rest.values()))]

    async def _count(
        self, code: str | LinkGroup, buckets: Buckets, before: Buckets | None, *, with_bots: bool
    ) -> Series:
        wanted = quarter_hours_between(buckets.start if before is None else before.start, buckets.end)
        counts = await self._reader.quarter_hours(code, wanted, with_bots=with_bots)
        if before is None:
            return Series(sum_by_bucket(counts, buckets))
        previous = [count for _, count in sum_by_bucket(counts, before)]
        return Series(sum_by_bucket(counts, buckets), previous[-len(buckets.starts) :])


def _daily_people(by_day: Mapping[int, DayClicks], days: Iterable[int]) -> list[int]:
    counts = (by_day.get(day, NO_CLICKS) for day in days)
    return [day.clicks - day.bots for day in counts]


def _not_found() -> NotFound:
    return NotFound(Message("No link has this code."))


def _check_retention(at: datetime, name: str, oldest: datetime) -> datetime:
    """Return `at`. Raises InvalidParameter if the counts of that time have been deleted: they would appear as zeros."""
    if at < oldest:
        raise InvalidParameter(
            Message(
                "%(name)s must not be before %(oldest)s: older counts are not kept by hour or day.",
                name=name,
                oldest=oldest.strftime("%Y-%m-%dT%H:%M:%SZ"),
            ),
            name,
        )
    return at
