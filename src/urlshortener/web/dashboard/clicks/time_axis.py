"""The hours, days or months of a graph, and their labels."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, tzinfo

from urlshortener.analytics.service import Series
from urlshortener.messages import Message
from urlshortener.web.dashboard import chart
from urlshortener.web.translation import DAY_AND_MONTH, local_time

MAX_POINTS = 100
"""A graph with more days has a point for each month instead."""

_DAYS_IN_A_WEEK = 7
# Translators: a date pattern. Four such dates must fit side by side on a phone.
_SHORT_DAY_PATTERN = Message("E d")
# Translators: a date pattern
_DAY_PATTERN = Message("E, MMM d")
# Translators: a date pattern
_DAY_AND_YEAR_PATTERN = Message("E, MMM d, yyyy")
# Translators: a date pattern
_MONTH_PATTERN = Message("MMM yyyy")
_NAMES = {"hour": Message("Hour"), "day": Message("Day"), "month": Message("Month")}


@dataclass(frozen=True, slots=True)
class TimeAxis:
    """The points of a graph. Days are labelled in `zone`, and hours in `hourly_zone` or the reader's zone."""

    starts: Sequence[datetime]  # of the points
    interval: str  # what a point stands for: `hour`, `day` or `month`
    zone: tzinfo  # in which days begin
    hourly_zone: tzinfo | None = None

    @property
    def name(self) -> str:
        """The heading for a column of labels."""
        return _NAMES[self.interval]

    def label(self, at: datetime, reader_zone: tzinfo) -> str:
        """Format a time. A day has its weekday, and a year only if the graph covers more than one."""
        if self.interval == "hour":
            return local_time(at, self.hourly_zone or reader_zone, "HH:mm")
        if self.interval == "month":
            return local_time(at, self.zone, _MONTH_PATTERN)
        first, last = (self.starts[end].astimezone(self.zone) for end in (0, -1))
        return local_time(at, self.zone, _DAY_PATTERN if first.year == last.year else _DAY_AND_YEAR_PATTERN)

    def ticks(self, reader_zone: tzinfo) -> Mapping[float, str]:
        """Return a few labels by their position in percent. They are short enough for a phone.

        Days have no year. In a graph of up to a week, they have the weekday instead of the month.
        """
        times = {x: self.starts[position] for position, x in chart.label_positions(len(self.starts)).items()}
        if self.interval == "day":
            pattern = _SHORT_DAY_PATTERN if len(self.starts) <= _DAYS_IN_A_WEEK else DAY_AND_MONTH
            return {x: local_time(at, self.zone, pattern) for x, at in times.items()}
        return {x: self.label(at, reader_zone) for x, at in times.items()}


def by_month(series: Series, zone: tzinfo) -> Series:
    """Add up the days of each month. Days of the previous period are added to the month that they are compared with."""
    months = [at.astimezone(zone).replace(day=1).date() for at, _ in series.buckets]
    firsts = [position for position, month in enumerate(months) if not position or month != months[position - 1]]
    parts = [slice(first, end) for first, end in zip(firsts, [*firsts[1:], None], strict=True)]
    counts = [count for _, count in series.buckets]
    previous = series.previous
    return Series(
        [(series.buckets[part.start][0], sum(counts[part])) for part in parts],
        None if previous is None else [sum(previous[part]) for part in parts],
    )
