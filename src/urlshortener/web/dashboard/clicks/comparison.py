"""Compares the clicks on several links with each other, and with the previous period."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta

from urlshortener.analytics.access_record import QUARTER_HOUR_US, first_quarter_hour
from urlshortener.analytics.calendar import Calendar, Period
from urlshortener.analytics.service import AnalyticsService, Series
from urlshortener.analytics.time_series import Interval
from urlshortener.web.dashboard import chart
from urlshortener.web.dashboard.clicks.time_axis import MAX_POINTS, TimeAxis, by_month
from urlshortener.web.translation import DAY_AND_MONTH, format_date, format_percent

MAX_GRAPH_LINES = 5
"""More lines would be hard to tell apart. `comparison_clicks.html` has a style for each."""

MAX_LINKS_WITH_PREVIOUS = 10
"""Larger comparisons leave out the previous period. With 25 links, reading it made the page 33 % slower."""

MIN_FOR_PERCENT = 20  # percentages of fewer clicks would be misleading


@dataclass(frozen=True, slots=True)
class Comparison:
    """The clicks by people on some links in a period."""

    totals: Mapping[str, int]  # of all links by code, most clicks first
    lines: Mapping[str, Sequence[int]]  # of the most clicked links by code, with a count for each point of the axis
    axis: TimeAxis
    current: int | None  # the position of the point that has not ended yet
    previous: Mapping[str, Sequence[int]]  # daily clicks by code; empty if they are unknown or were left out
    is_previous_left_out: bool  # whether they are known, but there are too many links

    @property
    def previous_total(self) -> int:
        return sum(map(sum, self.previous.values()))

    @property
    def changes(self) -> Mapping[str, str]:
        """The change of each link from the previous period, by code. See `format_change`."""
        return {code: format_change(self.totals[code], counts, "day") for code, counts in self.previous.items()}

    @property
    def late_starts(self) -> Collection[str]:
        """The codes of the links that have no trend because their clicks began late in the previous period."""
        return {code for code, counts in self.previous.items() if _starts_late(counts)}

    @property
    def scale(self) -> int:
        """The number at the top of the graph."""
        return chart.round_up(max(map(max, self.lines.values())))

    def paths(self, code: str) -> tuple[str, str]:
        """Return two SVG paths for the line of a link: its complete points, and the step to the current point."""
        counts, scale = self.lines[code], self.scale
        if self.current is None:
            return chart.line(counts, scale), ""
        last_step = chart.line(counts[: self.current + 1], scale, start=max(0, self.current - 1))
        return chart.line(counts[: self.current], scale), last_step


async def read_comparison(
    analytics: AnalyticsService, codes: Sequence[str], period: Period, before: Period | None
) -> Comparison:
    """Compare one or more existing links. The period must not include merged months. Raises Unavailable.

    The lines have the order of `codes`, so that they keep their colours when one link overtakes another.
    """
    calendar = analytics.calendar
    daily = await analytics.daily_people_series(codes, period)
    totals = Counter({code: _total(daily[code]) for code in codes})
    most_clicked = dict(totals.most_common(MAX_GRAPH_LINES))
    drawn = {code: daily[code] for code in codes if code in most_clicked}
    interval = _interval(period, calendar.first_series_day)
    if interval == "hour":
        drawn = {code: await analytics.people_series(code, "hour", period) for code in drawn}
        totals = Counter({**totals, **{code: _total(series) for code, series in drawn.items()}})  # they may have grown
    elif interval == "month":
        drawn = {code: by_month(series, calendar.zone) for code, series in drawn.items()}
    is_large = len(codes) > MAX_LINKS_WITH_PREVIOUS
    previous = {} if is_large else await analytics.previous_clicks(codes, period, before)
    first = next(iter(drawn.values()))
    return Comparison(
        dict(totals.most_common()),
        {code: [count for _, count in series.buckets] for code, series in drawn.items()},
        TimeAxis(first.starts, interval, calendar.zone),
        first.position_at(calendar.now()) if period.end > calendar.today else None,
        previous,
        is_large and before is not None and analytics.has_previous_clicks(before),
    )


def format_change(total: int, previous: Sequence[int] | None, interval: Interval) -> str:
    """Return the change from the previous period, such as `+12%`. Empty if the comparison would be misleading.

    That is the case if the previous period has few clicks, or none in the first half of its days. Then the links were
    probably not in use yet.
    """
    before = sum(previous or ())
    if previous is None or before < MIN_FOR_PERCENT:
        return ""
    if interval == "day" and _starts_late(previous):
        return ""
    percent = round(100 * (total - before) / before)
    return ("+" if percent > 0 else "") + format_percent(percent)


def format_late_start(daily_clicks: Sequence[int], period: Period | None, today: date) -> str:
    """Return the first day with clicks in a previous period, if it is the reason why `format_change` is empty.

    The year is included if the day is at least a year ago.
    """
    if period is None or not _starts_late(daily_clicks):
        return ""
    position = next(position for position, count in enumerate(daily_clicks) if count)
    day = period.start + timedelta(days=position)
    return format_date(day, DAY_AND_MONTH) if (today - day).days < 365 else format_date(day)


def format_cutoff(calendar: Calendar, period: Period, before: Period | None) -> str:
    """Return the time until which the last day of `before` is counted, such as `03:30`. Empty if all of it counts.

    The time is rounded up, because clicks are counted in 15-minute buckets.
    """
    if before is None:
        return ""
    next_bucket = first_quarter_hour(calendar.end_of_comparison(period, before))
    end = datetime.fromtimestamp(next_bucket * QUARTER_HOUR_US / 1e6, calendar.zone)
    return f"{end:%H:%M}" if end.date() < before.end else ""


def days_in_first_half(days: int) -> int:
    """Return the number of days in the first half of a period."""
    return (days + 1) // 2


def _starts_late(daily_clicks: Sequence[int]) -> bool:
    """Return whether a period has enough clicks for a trend, but none in its first half."""
    first_half = daily_clicks[: days_in_first_half(len(daily_clicks))]
    return sum(daily_clicks) >= MIN_FOR_PERCENT and not any(first_half)


def _interval(period: Period, first_day_with_hours: date) -> str:
    days = len(period.day_numbers)
    if days == 1 and period.start >= first_day_with_hours:
        return "hour"
    return "day" if days <= MAX_POINTS else "month"


def _total(series: Series) -> int:
    return sum(count for _, count in series.buckets)
