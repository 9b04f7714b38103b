"""Shows the clicks on a link, on the links with a tag, or on all links: totals, graph, breakdowns and explanation.

Days begin at midnight in the time zone of the service, so that all numbers on the page cover the same clicks. A view
with another zone has no breakdowns, because they are only stored for the service's days.
"""

import asyncio
import dataclasses
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo

from starlette.datastructures import QueryParams

from urlshortener.analytics.breakdown import Breakdown, break_down
from urlshortener.analytics.calendar import Period
from urlshortener.analytics.day_archive import next_month
from urlshortener.analytics.day_record import ALL_LINKS
from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.link_groups import LinkGroup
from urlshortener.analytics.locations import Attribution, Locations
from urlshortener.analytics.service import MAX_RANKED_LINKS, AnalyticsService, Series
from urlshortener.analytics.time_series import Interval, start_of_day
from urlshortener.clock import find_zone
from urlshortener.errors import InvalidParameter, Unavailable
from urlshortener.messages import Message
from urlshortener.web.dashboard import chart
from urlshortener.web.dashboard.clicks.comparison import (
    Comparison,
    format_change,
    format_cutoff,
    format_late_start,
    read_comparison,
)
from urlshortener.web.dashboard.clicks.time_axis import MAX_POINTS, TimeAxis, by_month
from urlshortener.web.dashboard.clicks.view import PERIODS, View, days_of
from urlshortener.web.translation import format_range

_DAY = timedelta(days=1)
_MAX_SCALE_FOR_BARS = 4  # in clicks
_MAX_LINKS_FOR_ALL_TIME = 100  # larger tags show this number only in the period "All time", to keep the others fast
_MAX_SECONDS = 3.0  # after this time, the page is shown without numbers, and loads them later
_TOO_OLD = Message("Clicks from this period can no longer be filtered. Choose later dates.")


@dataclass(frozen=True, slots=True)
class AllTime:
    """The clicks on some links since they were created."""

    clicks: int  # by people
    has_bots: bool
    last_click_at: datetime | None  # by a person or a bot


@dataclass(frozen=True, slots=True)
class Clicks:
    """The clicks that a view shows. Bots are counted separately, in `breakdown`."""

    all_time: AllTime | None  # None if there are too many links to add up
    period: Period
    before: Period | None  # the period to compare with
    cutoff: str  # the time until which the last day of `before` is counted; empty for the whole day
    series: Series
    interval: Interval
    graph: Series  # like `series`, but by month if there are many days
    zone: tzinfo  # in which days begin
    service_zone: tzinfo
    breakdown: Breakdown
    top_links: Mapping[str, int]  # code -> clicks; empty for a single link
    attribution: Attribution | None
    total: int  # the clicks in the series, and those that are too old for it
    has_ended: bool  # whether the period is over
    is_filtered: bool
    read_at: datetime
    series_start: date | None  # set if the first days of the period are too old for the series
    first_single_day: date | None  # set if `series` contains merged months; show `graph` instead
    can_compare_links: bool  # whether the clicks on each link in the previous period are still stored
    link_count: int | None  # only for a LinkGroup

    @property
    def has_only_months(self) -> bool:
        return self.first_single_day is not None

    @property
    def has_bars(self) -> bool:
        """Whether the graph has bars. A line would mislead for a few months, and be hard to read for a few clicks."""
        return self.has_only_months or self.scale <= _MAX_SCALE_FOR_BARS

    @property
    def previous_total(self) -> int | None:
        return None if self.series.previous is None else sum(self.series.previous)

    @property
    def compares_without_today(self) -> bool:
        """Whether today is left out of the comparison with the previous period, because a filter needs whole days."""
        return self.is_filtered and not self.has_ended and self.series.previous is not None

    @property
    def compared_total(self) -> int:
        """The clicks that are compared with `previous_total`."""
        return self.total - self.series.buckets[-1][1] if self.compares_without_today else self.total

    @property
    def change(self) -> str:
        return format_change(self.compared_total, self.series.previous, self.interval)

    @property
    def late_start(self) -> str:
        """The first day with clicks in the previous period, if it is the reason why `change` is empty."""
        if self.interval != "day":
            return ""
        return format_late_start(self.series.previous or (), self.before, self.read_at.astimezone(self.zone).date())

    @property
    def shows_previous(self) -> bool:
        """Whether the graph includes the previous period. One that begins halfway would look like an error."""
        return bool(self.previous_total) and not self.late_start

    @property
    def _drawn_previous(self) -> Sequence[int]:
        return (self.graph.previous or []) if self.shows_previous else []

    @property
    def last_day(self) -> date:
        return self.period.last_day

    @property
    def previous_dates(self) -> str:
        return format_period(self.before) if self.before else ""

    @property
    def dates(self) -> str:
        return format_period(self.period)

    @property
    def scale(self) -> int:
        """The number at the top of the graph."""
        return chart.round_up(max([*(count for _, count in self.graph.buckets), *self._drawn_previous], default=0))

    @property
    def paths(self) -> Mapping[str, str]:
        """The SVG paths of the graph by CSS class, from back to front.

        `current` leads to the hour, day or month that has not ended yet. `previous` stops before it.
        """
        complete, scale = self._complete_points, self.scale
        counts = [count for _, count in self.graph.buckets[: complete + 1]]
        previous = self._drawn_previous[:complete]
        if self.has_bars:
            parts = {"bars": counts[:complete], "bars current": [0] * complete + counts[complete:]}
            bars = {name: chart.bars(part, scale, gap=0.6) for name, part in parts.items()}
            return {"bars earlier": chart.bars(previous, scale), **bars}
        return {
            "area": chart.area(counts, scale),
            "previous": chart.line(previous, scale),
            "complete": chart.line(counts[:complete], scale),
            "current": "" if self.has_ended else chart.line(counts, scale, start=max(0, complete - 1)),
            "dot": "" if self.has_ended else chart.line(counts, scale, start=len(counts) - 1),
        }

    @property
    def _complete_points(self) -> int:
        if self.has_ended:
            return len(self.graph.buckets)
        return self.graph.position_at(self.read_at)

    @property
    def axis(self) -> TimeAxis:
        interval = self.interval if self.graph is self.series else "month"
        return TimeAxis(self.graph.starts, interval, self.zone, None if self.zone is self.service_zone else self.zone)


@dataclass(frozen=True, slots=True)
class GroupTotal:
    """The clicks by people on the links of a group in a period."""

    clicks: int
    change: str  # from the previous period, such as `+12%`; empty if it is unknown or misleading
    previous: int | None  # the clicks in that period, if they are known
    percent_of_all: int  # of the clicks on all links


class ClicksReader:
    """Reads the clicks for a view."""

    def __init__(self, analytics: AnalyticsService, explainer: CountExplainer, locations: Locations) -> None:
        self._analytics = analytics
        self._calendar = analytics.calendar
        self._explainer = explainer
        self._locations = locations

    def in_requested_zone(self, view: View, query: QueryParams) -> View:
        """Apply the query parameter `zone`. It is ignored if it is unknown, and for downloads other than the graph."""
        zone = find_zone(query.get("zone", ""))
        return self._in_zone(view, zone) if zone and query.get("csv", "") in ("", "clicks") else view

    def in_other_zone(self, view: View, reader_zone: tzinfo) -> View:
        """Switch a view from the service's zone to the reader's, if that is possible, or back."""
        return self.in_service_zone(view) if view.zone else self._in_zone(view, reader_zone)

    def in_service_zone(self, view: View) -> View:
        """Return the view without its zone. Dates that have not begun for the service are replaced with today."""
        if view.zone and view.dates and view.dates[0] > self._calendar.today:
            return dataclasses.replace(view, zone=None, period="today", dates=None)
        return dataclasses.replace(view, zone=None)

    def _in_zone(self, view: View, zone: tzinfo) -> View:
        """Return the view with days that begin in this zone, or the same view if that is impossible.

        Another zone needs quarter-hours, so it does not work with a filter, for all time, or for old or future dates.
        """
        if view.value or view.all_time_start or str(zone) == str(self._calendar.zone):
            return view
        today = self._today(zone)
        first = view.first_day(today)
        if first is None or not self._calendar.first_day_in(zone) <= first <= today:
            return view
        return dataclasses.replace(view, zone=zone)

    def available_days(self, *, is_group: bool, zone: tzinfo | None = None) -> tuple[date, date]:
        """Return the first and the last day that a view can have. `is_group` is true for a LinkGroup."""
        if zone:
            return self._calendar.first_day_in(zone), self._today(zone)
        return self._calendar.first_single_day if is_group else self._calendar.first_day, self._calendar.today

    def group_periods(self) -> Mapping[str, str]:
        """Return the periods for a LinkGroup, the longest last. Their days must not have been merged into months."""
        first, today = self.available_days(is_group=True)
        return {name: label for name, label in PERIODS.items() if name != "12m" and days_of(name, today)[0] >= first}

    def is_too_old_for_groups(self, query: QueryParams) -> bool:
        """Whether the requested period begins before the daily counts of a LinkGroup, for example in a bookmark."""
        view = View.read("", query, "")
        if view.dates:
            return view.dates[0] < self._calendar.first_single_day
        return view.period not in ("", *self.group_periods())

    async def read(self, view: View, subject: str | LinkGroup) -> Clicks | None:
        """Return the clicks of an existing link, of a group or of ALL_LINKS. Return None while they cannot be read.

        Raises InvalidParameter for dates that are in the future or whose counts have been deleted.
        """
        period, before = self.periods(view, is_group=isinstance(subject, LinkGroup))
        if view.zone and before and isinstance(subject, LinkGroup):
            age = self._calendar.today - before.start
            before = before if subject.can_read_quarter_hours_quickly(age.days) else None
        try:
            async with asyncio.timeout(_MAX_SECONDS):
                return await self._read(view, subject, period, before)
        except (Unavailable, TimeoutError):
            return None

    async def compare(self, codes: Sequence[str], period: Period, before: Period | None) -> Comparison | None:
        """Compare the clicks on existing links. Return None while they cannot be read."""
        try:
            async with asyncio.timeout(_MAX_SECONDS):
                return await read_comparison(self._analytics, codes, period, before)
        except (Unavailable, TimeoutError):
            return None

    async def read_total(self, view: View, group: LinkGroup) -> GroupTotal:
        """Return the clicks on a group and their change. Filters are ignored.

        Raises InvalidParameter or Unavailable.
        """
        period, before = self.periods(view, is_group=True)
        async with time_limit(_MAX_SECONDS):
            series, of_all = await asyncio.gather(
                self._read_series(dataclasses.replace(view, value=None), group, "day", period, before),
                self._analytics.period_stats_of([ALL_LINKS], period),
            )
        clicks = sum(count for _, count in series.buckets)
        all_clicks = of_all[ALL_LINKS].access_count - of_all[ALL_LINKS].bots
        previous = None if series.previous is None else sum(series.previous)
        change = format_change(clicks, series.previous, "day")
        return GroupTotal(clicks, change, previous, 100 * clicks // max(all_clicks, clicks, 1))

    async def read_all_time_by_link(self, group: LinkGroup) -> Mapping[str, int]:
        """Return the clicks by people since the links were created, by code, most clicks first. Raises Unavailable."""
        async with time_limit(_MAX_SECONDS):
            return await self._analytics.all_time_clicks_of(group)

    async def explain(self, view: View, code: str | None = None) -> Sequence[str]:
        """Return sentences that explain the clicks, if the view shows them. This also works during an outage."""
        return await self._explainer.describe(code) if view.is_explained else []

    async def _read(self, view: View, subject: str | LinkGroup, period: Period, before: Period | None) -> Clicks:
        interval: Interval = "hour" if period.end - period.start == _DAY and view.value is None else "day"
        zone = view.zone or self._calendar.zone
        now, has_ended = self._calendar.now(), self._has_ended(view, period)  # midnight may pass during the reads
        if view.value and before and not has_ended:
            # Filtered clicks are only stored by day, so a day that has not ended cannot be compared.
            before = _first_days(before, (period.last_day - period.start).days)
        series, breakdown, all_time, top_links = await asyncio.gather(
            self._read_series(view, subject, interval, period, before),
            break_down([], period) if view.zone else self._analytics.breakdown(subject, period),
            self._read_all_time(subject),
            self._top_links(view, subject, period),
        )
        first_day = self._first_day_of_graph(view, subject)
        is_shortened = period.start < first_day
        has_only_months = False
        if _reads_months(view, subject) and series.buckets:
            series = _from_first_month_with_clicks(series, self._calendar.zone)
            has_only_months = series.buckets[0][0] < start_of_day(self._calendar.first_single_day, self._calendar.zone)
        is_by_month = has_only_months or len(series.buckets) > MAX_POINTS
        return Clicks(
            all_time,
            period,
            before,
            format_cutoff(dataclasses.replace(self._calendar, zone=zone), period, before),
            series,
            interval,
            by_month(series, zone) if is_by_month else series,
            zone,
            self._calendar.zone,
            breakdown,
            top_links,
            None if view.zone else self._locations.attribution,
            _total_of(breakdown, view.value) if is_shortened else sum(count for _, count in series.buckets),
            has_ended,
            view.value is not None,
            now,
            first_day if is_shortened else None,
            self._calendar.first_single_day if has_only_months else None,
            before is not None and self._analytics.has_previous_clicks(before),
            len(subject.codes) if isinstance(subject, LinkGroup) else None,
        )

    async def _read_all_time(self, subject: str | LinkGroup) -> AllTime | None:
        codes = subject.codes if isinstance(subject, LinkGroup) else [subject]
        if subject == ALL_LINKS or len(codes) > _MAX_LINKS_FOR_ALL_TIME:
            return None
        links = (await self._analytics.get_many(codes)).values()
        return AllTime(
            sum(link.clicks for link in links),
            any(link.bots for link in links),
            max((link.last_accessed_at for link in links if link.last_accessed_at), default=None),
        )

    async def _top_links(self, view: View, subject: str | LinkGroup, period: Period) -> Mapping[str, int]:
        group = subject if isinstance(subject, LinkGroup) else None
        if view.zone or (group is None and subject != ALL_LINKS):
            return {}
        if view.value:
            return await self._analytics.top_links_by_value(group, *view.value, period, MAX_RANKED_LINKS)
        if group:
            clicks = await self._analytics.top_links_of(group, period, MAX_RANKED_LINKS)
            is_small = len(group.codes) <= MAX_RANKED_LINKS  # then the links without clicks are listed too
            return {**clicks, **dict.fromkeys(sorted(group.codes.difference(clicks)), 0)} if is_small else clicks
        return await self._analytics.top_links(period, MAX_RANKED_LINKS)

    def _first_day_of_graph(self, view: View, subject: str | LinkGroup) -> date:
        """Return the first day that the graph can show. Earlier clicks are only kept as sums."""
        if view.value is not None:
            return self._calendar.first_single_day
        return self._calendar.first_day if _reads_months(view, subject) else self._calendar.first_series_day

    def periods(self, view: View, *, is_group: bool) -> tuple[Period, Period | None]:
        """Return the period of a view, and the one to compare it with. Raises InvalidParameter like `read`."""
        if view.all_time_start is not None:
            return self._calendar.period(view.all_time_start), None
        today = self._today(view.zone)
        make_period = Period if view.zone else self._calendar.period  # other zones never include merged months
        if view.dates is None:
            start, days = days_of(view.period, today)
            period = make_period(start, today + _DAY)
        else:
            first, last = view.dates
            period = make_period(first, min(last, today) + _DAY)
            days = (period.end - period.start).days
        try:
            before = Period(period.start - days * _DAY, period.end - days * _DAY)
            if view.dates and _is_calendar_month(period, today):
                before = _month_before(period, has_ended=self._has_ended(view, period))
        except OverflowError:
            return period, None
        if view.zone and before.start < self._calendar.first_day_in(view.zone):
            return period, None
        if is_group:
            if period.start < self._calendar.first_single_day:
                raise InvalidParameter(_TOO_OLD, "from")
            if before.start < self._calendar.first_single_day:
                return period, None
        return period, before

    async def _read_series(
        self, view: View, subject: str | LinkGroup, interval: Interval, period: Period, before: Period | None
    ) -> Series:
        period = Period(max(period.start, self._first_day_of_graph(view, subject)), period.end)
        if period.start >= period.end:
            return Series([])
        if view.value is None:
            return await self._analytics.people_series(subject, interval, period, before=before, zone=view.zone)
        return await self._analytics.value_series(subject, *view.value, period, before=before)

    def _has_ended(self, view: View, period: Period) -> bool:
        return period.end <= self._today(view.zone)

    def _today(self, zone: tzinfo | None) -> date:
        return self._calendar.now().astimezone(zone or self._calendar.zone).date()


@asynccontextmanager
async def time_limit(seconds: float) -> AsyncIterator[None]:
    """Raise Unavailable if the block takes longer than this."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except TimeoutError:
        raise Unavailable(Message("Adding up these clicks took too long. A shorter period may help.")) from None


def _reads_months(view: View, subject: str | LinkGroup) -> bool:
    """Whether the graph includes merged months. The graph of a link uses 15-minute buckets instead."""
    return view.all_time_start is not None and isinstance(subject, LinkGroup)


def _from_first_month_with_clicks(series: Series, zone: tzinfo) -> Series:
    """Leave out the months before the first click. If the rest has no merged months, the graph can show days."""
    first_click = next((at for at, count in series.buckets if count), series.buckets[0][0])
    start = start_of_day(first_click.astimezone(zone).date().replace(day=1), zone)
    return Series([(at, count) for at, count in series.buckets if at >= start])


def _is_calendar_month(period: Period, today: date) -> bool:
    """Whether a period is a whole month, or the current month so far."""
    return period.start.day == 1 and period.end == min(next_month(period.start), today + _DAY)


def _month_before(month: Period, *, has_ended: bool) -> Period:
    """Return the previous month. If `month` has not ended, return at most as many days as it has."""
    start = (month.start - _DAY).replace(day=1)
    return Period(start, month.start if has_ended else min(month.start, start + (month.end - month.start)))


def _first_days(period: Period, days: int) -> Period | None:
    return Period(period.start, min(period.end, period.start + days * _DAY)) if days else None


def format_period(period: Period) -> str:
    """Return the first and the last day of a period, in the language of the reader."""
    return format_range(period.start, period.last_day)


def _total_of(breakdown: Breakdown, selected: tuple[str, str] | None) -> int:
    """Return the clicks by people: all of them, or those with the selected value of a dimension."""
    if selected is None:
        return breakdown.total
    dimension, value = selected
    return {**breakdown.clicks[dimension], "other": breakdown.other[dimension]}.get(value, 0)
