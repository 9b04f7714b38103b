"""Reads access counts, for the API and the pages."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, tzinfo
from itertools import islice

from urlshortener.analytics.access_record import date_of, day_number, day_of, quarter_hours_between
from urlshortener.analytics.day_archive import DayArchive, Retention, may_be_archived, next_month, read_daily_clicks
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
    add_numbers,
    clicks_by_people,
    in_space,
    quarter_hours,
    sum_records,
)
from urlshortener.analytics.dimensions import DIMENSIONS
from urlshortener.analytics.link_groups import LinkGroup, LinkGroups
from urlshortener.analytics.link_spaces import LinkSpaces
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
from urlshortener.analytics.user_agents import OTHER
from urlshortener.errors import InvalidParameter, NotFound
from urlshortener.link_key import is_link_key
from urlshortener.messages import Message
from urlshortener.principal import FIRST_SPACE

_DAY = timedelta(days=1)
_DEFAULT_DAYS = 30
_DEFAULT_PERIOD = {"hour": timedelta(hours=24), "day": timedelta(days=_DEFAULT_DAYS)}
_MANY_LINKS = 200  # ranking fewer links is fast
_KEYS_PER_STEP = 10_000  # adding up this many numbers blocks other tasks for a few milliseconds
_RANKING_LIFETIME = timedelta(minutes=1)

MAX_RANKED_LINKS = 40
"""How many links a ranking has. It is short, because a filter needs the complete records of these links."""


@dataclass(frozen=True, slots=True)
class Period:
    """The days from `start` up to, but not including, `end`."""

    start: date
    end: date

    @property
    def day_numbers(self) -> range:
        """The days, counted from 1970."""
        return range(day_number(self.start), day_number(self.end))


@dataclass(frozen=True, slots=True)
class PeriodStats:
    """The counts of a link in a period."""

    code: str
    period: Period
    access_count: int  # bots included
    bots: int
    visitors: int  # distinct visitors of each day, summed over all days; accurate to 2 %


@dataclass(frozen=True, slots=True)
class Breakdown:
    """The clicks by people (not bots) in a period, broken down by dimension: by source, country and so on."""

    period: Period
    clicks: Mapping[str, Mapping[str, int]]  # dimension -> value -> clicks, most frequent first
    other: Mapping[str, int]  # dimension -> clicks with a value that is not listed in `clicks`
    total: int  # clicks by people, with any value
    bots: int  # clicks by bots, which are not in `clicks`
    incomplete_days: Sequence[date]  # days whose breakdown lacks some clicks; a month is listed as its first day


@dataclass(frozen=True, slots=True)
class Series:
    """The clicks of a link in consecutive hours or days."""

    buckets: Sequence[tuple[datetime, int]]  # start of the hour or day, and its clicks
    previous: Sequence[int] | None = None  # clicks in the previous period; None if not requested, or already deleted


@dataclass(frozen=True, slots=True)
class _Ranking:
    """The most clicked links of a period."""

    period: Period
    codes: Sequence[str]
    read_at: datetime


class AnalyticsService:
    """Reads how often links were followed.

    The `resolve` callback looks up a link by its code, and returns None if the link never existed or was purged. Days
    begin at midnight in `zone`. Methods that read a period or a series also accept ALL_LINKS instead of a code. For a
    LinkGroup, the clicks of a merged month count as those of its first day. Every method raises StoreUnavailable if a
    database does not answer.
    """

    def __init__(
        self,
        repository: AnalyticsRepository,
        archive: DayArchive,
        resolve: Callable[[str], Awaitable[object | None]],
        spaces: LinkSpaces,
        groups: LinkGroups,
        *,
        now: Callable[[], datetime],
        retention: Retention,
        zone: tzinfo = UTC,
    ) -> None:
        self._repository = repository
        self._archive = archive
        self._resolve = resolve
        self._spaces = spaces
        self.now = now
        self._retention = retention
        self.zone = zone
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

    async def count_all_spaces(self, period: Period) -> int:
        """Return the clicks on the links of all spaces in a period, including those of bots."""
        names = [in_space(ALL_LINKS, space) for space in await self._spaces.names()]
        return sum(stats.access_count for stats in (await self.period_stats_of(names, period)).values())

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
        start = max(self.today - (days - 1) * _DAY, self._retention.first_single_day(self.today))
        day_numbers = Period(start, self.today + _DAY).day_numbers
        found = await read_daily_clicks(self._repository, self._archive, codes, day_numbers, day_number(self.today))
        return {code: [by_day.get(day, NO_CLICKS) for day in day_numbers] for code, by_day in found.items()}

    # ---- periods

    async def find_group(self, tag: str) -> LinkGroup:
        """Return the links of the first space with a normalised tag, to read their clicks. Raises NotFound."""
        group = await self._groups.find(tag)
        if not group.codes:
            raise NotFound(Message("No link has this tag."))
        return group

    def period(self, start: date | None = None, end: date | None = None) -> Period:
        """Return the requested period, extended to whole months where days have been merged into months.

        By default, the period ends today and is 30 days long. Raises InvalidParameter.
        """
        today = self.today
        oldest = self.first_day
        end = min(end or today + _DAY, today + _DAY)
        if start is None:
            start = max(max(end, oldest) - _DEFAULT_DAYS * _DAY, oldest)
        if not oldest <= start < end:
            raise InvalidParameter(
                Message(
                    "start must be before end, not in the future, and not before %(oldest)s: older counts are removed.",
                    oldest=oldest,
                ),
                "start",
            )
        first_single_day = self._retention.first_single_day(today)
        if start < first_single_day:
            start = start.replace(day=1)
        if end < first_single_day and end.day > 1:
            end = next_month(end)
        return Period(start, end)

    def period_before(self, period: Period) -> Period | None:
        """Return the period of the same length that ends where `period` begins.

        If this earlier period would begin in a month whose days have been merged, it is extended or shortened to begin
        on the first of a month. Return None if its counts have been deleted.
        """
        try:
            start = period.start - (period.end - period.start)
            if start < self._retention.first_single_day(self.today):
                start = (start + 15 * _DAY).replace(day=1)  # the nearest first of a month
            return self.period(start, period.start)
        except (InvalidParameter, OverflowError):
            return None

    async def period_stats_of(self, codes: Collection[str], period: Period) -> Mapping[str, PeriodStats]:
        """Return the counts of existing links, by code."""
        found: dict[str, PeriodStats] = {}
        for code, records in (await self._records_of(codes, period)).items():
            totals = (sum(record.get(key, 0) for _, record in records) for key in (CLICKS, BOTS, VISITORS))
            found[code] = PeriodStats(code, period, *totals)
        return found

    async def top_of_period(self, space: str, period: Period, limit: int, offset: int) -> tuple[Sequence[str], int]:
        """Rank the links in a space by their clicks in a period.

        Return a page of their codes, and the number of codes on all pages. The ranking includes a link if it was among
        the 1,000 most clicked links of its space on a day or in a merged month.
        """
        clicks = await _sum_in_steps(await self._records(in_space(TOP_LINKS, space), period))
        links = sorted((-count, key[1:]) for key, count in clicks.items() if key[0] == LINK)
        page = [code for _, code in links[offset : offset + limit]]
        # Filter by space: earlier versions stored the links of every space in the first space's ranking.
        return await self._spaces.select(space, page), len(links)

    async def clicks_of_today(self) -> Mapping[str, int]:
        """Return today's clicks on the links of the first space by code, including those of bots.

        If more than 1,000 links were followed today, the result may lack the less clicked ones.
        """
        today = day_number(self.today)
        record = (await self._repository.days(TOP_LINKS, today, today)).get(today, {})
        return {key[1:]: clicks for key, clicks in record.items() if key[0] == LINK and len(key) > 1}

    async def top_links(self, period: Period, limit: int) -> Mapping[str, int]:
        """Return how often people followed the most clicked links of the first space, by code, most clicks first.

        The counts are current. If many links were followed, a link may enter the list up to a minute late. The result
        has at most MAX_RANKED_LINKS links.
        """
        codes = (await self._top_codes(period))[:limit]
        if period.start < self.first_single_day:
            stats = await self.period_stats_of(codes, period)
            clicks = {code: each.access_count - each.bots for code, each in stats.items()}
        else:  # without merged months, two queries are enough
            today = day_number(self.today)
            found = await read_daily_clicks(self._repository, self._archive, codes, period.day_numbers, today)
            clicks = {code: sum(day.clicks - day.bots for day in found.get(code, {}).values()) for code in codes}
        return {code: count for code, count in Counter(clicks).most_common() if count}

    async def top_links_of(self, group: LinkGroup, period: Period, limit: int) -> Mapping[str, int]:
        """Like `top_links`, for the links of a group."""
        clicks = await self._groups.clicks_by_link(group, period.day_numbers, day_number(self.today))
        return dict(islice(clicks.items(), limit))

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
        days, key = period.day_numbers, value and _value_key(*value)
        open_days = await self._repository.records_by_day(codes, days[0], days[-1])
        archived = await self._archive.find(codes, days[0], days[-1])  # last, because days are moved to the archive
        clicks = {code: Counter[int]() for code in codes}
        for code in codes:
            for day, record in _combine(open_days.get(code, {}), archived.get(code, [])):
                clicks[code][day] += record.get(key, 0) if key else clicks_by_people(record)
        return clicks

    async def _top_codes(self, period: Period) -> Sequence[str]:
        """Return the most clicked codes. A large ranking is cached, because open pages request it every few seconds."""
        last = self._ranking
        if last and last.period == period and self.now() < last.read_at + _RANKING_LIFETIME:
            return last.codes
        codes, total = await self.top_of_period(FIRST_SPACE, period, MAX_RANKED_LINKS, 0)
        if total > _MANY_LINKS:
            self._ranking = _Ranking(period, codes, self.now())
        return codes

    async def breakdown(self, code: str | LinkGroup, period: Period) -> Breakdown:
        """Return the breakdown of the clicks on an existing link."""
        records = await self._records(code, period)
        total = await _sum_in_steps(records)
        by_dimension: list[Counter[str]] = [Counter() for _ in DIMENSIONS]
        for key, clicks in total.items():
            if key[0] < LINK and int(key[0]) < len(DIMENSIONS):  # a newer version may have stored more dimensions
                by_dimension[int(key[0])][key[1:]] += clicks
        other = {dimension: clicks.pop(OTHER, 0) for dimension, clicks in zip(DIMENSIONS, by_dimension, strict=True)}
        return Breakdown(
            period,
            {dimension: dict(clicks.most_common()) for dimension, clicks in zip(DIMENSIONS, by_dimension, strict=True)},
            other,
            total[CLICKS] - total[BOTS],
            total[BOTS],
            _incomplete_days(records),
        )

    async def value_series(
        self, code: str | LinkGroup, dimension: str, value: str, period: Period, *, before: Period | None = None
    ) -> Series:
        """Return the daily clicks for one value of a dimension, such as one country. Bots are not counted.

        `before` is the period to compare with. Raises InvalidParameter if `period` begins before `first_single_day`.
        """
        if period.start < self.first_single_day:
            raise InvalidParameter(
                Message(
                    "start must not be before %(day)s: older breakdowns are kept by month.", day=self.first_single_day
                ),
                "start",
            )
        counts = await self._count_value(code, dimension, value, period)
        if before is None or before.start < self.first_single_day:
            return Series(counts)
        return Series(counts, [count for _, count in await self._count_value(code, dimension, value, before)])

    @property
    def first_day(self) -> date:
        """The first day whose counts have not been deleted."""
        return self._retention.first_day(self.today)

    @property
    def first_single_day(self) -> date:
        """The first day whose record has not been merged into a month."""
        return self._retention.first_single_day(self.today)

    @property
    def first_series_day(self) -> date:
        """The first day whose quarter-hours have not been deleted."""
        return self.today - self._retention.quarter_hours

    async def _count_value(
        self, code: str | LinkGroup, dimension: str, value: str, period: Period
    ) -> Sequence[tuple[datetime, int]]:
        key = _value_key(dimension, value)
        clicks = Counter[int]()
        for day, record in await self._records(code, period):
            clicks[day] += record.get(key, 0)
        buckets = make_buckets("day", *self._times(period), self.zone)
        return [(start, clicks[day]) for start, day in zip(buckets.starts, period.day_numbers, strict=False)]

    async def _records(self, code: str | LinkGroup, period: Period) -> Sequence[tuple[int, DayRecord]]:
        """Return (day, record) pairs. A day may occur twice. A merged month is listed as its first day."""
        if isinstance(code, LinkGroup):
            sums = await self._groups.days(code, period.day_numbers, day_number(self.today), Detail.VALUES)
            return list(sums.items())
        return (await self._records_of([code], period))[code]

    async def _records_of(
        self, codes: Collection[str], period: Period
    ) -> Mapping[str, Sequence[tuple[int, DayRecord]]]:
        """Like `_records`, for several links."""
        first, last = day_number(period.start), day_number(period.end) - 1
        open_days = await asyncio.gather(*(self._repository.days(code, first, last) for code in codes))
        archived: Mapping[str, Sequence[tuple[int, DayRecord]]] = {}
        # Read the archive last, because days are moved from the repository to it.
        if may_be_archived(first, day_number(self.today)):
            archived = await self._archive.find(codes, first, last)
        quarter_hours = quarter_hours_between(*self._times(period))
        earlier = await asyncio.gather(*(self._repository.earlier_quarter_hours(code, quarter_hours) for code in codes))
        records = {}
        for code, days, clicks in zip(codes, open_days, earlier, strict=True):
            records[code] = [*_combine(days, archived.get(code, [])), *self._by_day(clicks)]
        return records

    def _by_day(self, quarter_hours: Mapping[int, int]) -> Iterable[tuple[int, DayRecord]]:
        clicks = Counter[int]()
        for quarter_hour, count in quarter_hours.items():
            clicks[day_of(quarter_hour, self.zone)] += count
        return ((day, {CLICKS: count}) for day, count in clicks.items())

    @property
    def today(self) -> date:
        """The date in `zone`."""
        return self.now().astimezone(self.zone).date()

    def _times(self, period: Period) -> tuple[datetime, datetime]:
        """When a period begins and ends."""
        return start_of_day(period.start, self.zone), start_of_day(period.end, self.zone)

    # ---- hours and days in any time zone

    async def series(
        self,
        code: str,
        interval: Interval,
        start: datetime | None,
        end: datetime | None,
        zone: tzinfo,
        *,
        compare: bool = False,
    ) -> Series:
        """Return the number of clicks on an existing link for each hour or day in [start, end). Numbers may be 0.

        By default, the series ends now, and begins 24 hours (or 30 days, if the interval is a day) before its end. If
        `compare` is true, the result also has the clicks in the previous period. Raises InvalidParameter if the counts
        of the requested time have been deleted, or if there are too many hours or days.
        """
        oldest = self.now() - self._retention.quarter_hours
        end = self.now() if end is None else _check_retention(end, "end", oldest)
        if start is None:
            start = max(end - _DEFAULT_PERIOD[interval], oldest)
        else:
            start = _check_retention(start, "start", oldest)
        return await self._count(code, interval, make_buckets(interval, start, end, zone), zone, compare=compare)

    async def people_series(
        self, code: str | LinkGroup, interval: Interval, period: Period, *, before: Period | None = None
    ) -> Series:
        """Return the clicks by people in each hour or day of a period.

        `before` is the period to compare with. If `period` has not ended, only the same part of `before` is counted.
        """
        buckets = make_buckets(interval, *self._times(period), self.zone)
        series = await self._count_people(code, interval, buckets, buckets.end)
        if before is None or start_of_day(before.start, self.zone) < self.now() - self._retention.quarter_hours:
            return Series(series)
        earlier = make_buckets(interval, *self._times(before), self.zone)
        elapsed = self.now() - buckets.start
        end = earlier.end if buckets.end <= self.now() else min(earlier.end, earlier.start + elapsed)
        return Series(series, [count for _, count in await self._count_people(code, interval, earlier, end)])

    async def _count_people(
        self, code: str | LinkGroup, interval: Interval, buckets: Buckets, end: datetime
    ) -> Sequence[tuple[datetime, int]]:
        """Return the clicks by people before `end`, which is in the last bucket."""
        if interval == "hour" or not isinstance(code, LinkGroup):
            counts = await self._quarter_hours(code, quarter_hours_between(buckets.start, end), with_bots=False)
            return sum_by_bucket(counts, buckets)
        # Reading the quarter-hours of many links is slow, so they are only used for a day that is not complete.
        last = buckets.starts[-1]
        rest = await self._quarter_hours(code, quarter_hours_between(last, end), with_bots=False)
        days = [day_number(start.astimezone(self.zone).date()) for start in buckets.starts[:-1]]
        whole_days = range(days[0], days[-1] + 1) if days else range(0)
        records = await self._groups.days(code, whole_days, day_number(self.today), Detail.TOTALS)
        clicks = [clicks_by_people(records[day]) for day in days]
        return [*zip(buckets.starts, clicks, strict=False), (last, sum(rest.values()))]

    async def _count(self, code: str, interval: Interval, buckets: Buckets, zone: tzinfo, *, compare: bool) -> Series:
        before = buckets_before(buckets, interval, zone) if compare else None
        if before is None or before.start < self.now() - self._retention.quarter_hours:
            counts = await self._quarter_hours(code, quarter_hours_between(buckets.start, buckets.end))
            return Series(sum_by_bucket(counts, buckets))
        counts = await self._quarter_hours(code, quarter_hours_between(before.start, buckets.end))
        previous = [count for _, count in sum_by_bucket(counts, before)]
        return Series(sum_by_bucket(counts, buckets), previous[-len(buckets.starts) :])

    async def _quarter_hours(
        self, code: str | LinkGroup, wanted: range, *, with_bots: bool = True
    ) -> Mapping[int, int]:
        if not wanted:
            return {}
        # Read one more day on each side: if TIMEZONE was changed, earlier days began at a different time.
        first, last = day_of(wanted[0], self.zone) - 1, day_of(wanted[-1], self.zone) + 1
        counts = Counter[int]()
        if isinstance(code, LinkGroup):
            days = await self._groups.days(code, range(first, last + 1), day_number(self.today), Detail.QUARTER_HOURS)
        else:
            days = await self._single_days(code, first, last)
            counts.update(await self._repository.earlier_quarter_hours(code, wanted))
        for day, record in days.items():
            counts.update(quarter_hours(record, day, with_bots=with_bots))
        return {quarter_hour: count for quarter_hour, count in counts.items() if quarter_hour in wanted}

    async def _single_days(self, code: str, first: int, last: int) -> Mapping[int, DayRecord]:
        """Return the records of a link by day, with quarter-hours."""
        days = dict(await self._repository.days(code, first, last))
        # Read the archive last, because days are moved from the repository to it.
        if may_be_archived(first, day_number(self.today)):
            days |= dict((await self._archive.find_quarter_hours([code], first, last)).get(code, []))
        return days


def _value_key(dimension: str, value: str) -> str:
    return f"{DIMENSIONS.index(dimension)}{value}"


def _combine(
    open_days: Mapping[int, DayRecord], archived: Sequence[tuple[int, DayRecord]]
) -> Sequence[tuple[int, DayRecord]]:
    """Return the (day, record) pairs of both stores. A day that is being moved is taken only from the archive."""
    return [*archived, *((day, open_days[day]) for day in open_days.keys() - dict(archived).keys())]


async def _sum_in_steps(records: Sequence[tuple[int, DayRecord]]) -> Counter[str]:
    """Add up (day, record) pairs, and let other tasks run in between."""
    total: dict[str, int] = {}
    keys = 0
    for _, record in records:
        add_numbers(total, record)
        keys += len(record)
        if keys >= _KEYS_PER_STEP:
            keys = 0
            await asyncio.sleep(0)
    return sum_records([total])


def _not_found() -> NotFound:
    return NotFound(Message("No link has this code."))


def _check_retention(at: datetime, name: str, oldest: datetime) -> datetime:
    """Return `at`. Raises InvalidParameter if the counts of that time have been deleted: they would appear as zeros."""
    if at < oldest:
        raise InvalidParameter(
            Message(
                "%(name)s must not be before %(oldest)s: older counts are removed.",
                name=name,
                oldest=oldest.strftime("%Y-%m-%dT%H:%M:%SZ"),
            ),
            name,
        )
    return at


def _incomplete_days(records: Iterable[tuple[int, DayRecord]]) -> Sequence[date]:
    """The days whose breakdown lacks some clicks by people.

    The records of a day are added up, because the previous version stored its clicks and their sources separately.
    """
    missing = Counter[int]()
    for day, record in records:
        sources = sum(clicks for key, clicks in record.items() if key[0] == "0" and len(key) > 1)
        missing[day] += clicks_by_people(record) - sources
    return sorted(date_of(day) for day, clicks in missing.items() if clicks > 0)
