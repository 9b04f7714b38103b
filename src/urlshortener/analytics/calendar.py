"""Date ranges and retention limits for analytics."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, tzinfo

from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_archive import Retention, next_month
from urlshortener.analytics.time_series import start_of_day
from urlshortener.errors import InvalidParameter
from urlshortener.messages import Message

_DAY = timedelta(days=1)

DEFAULT_DAYS = 30
"""The length of a period without a start."""


@dataclass(frozen=True, slots=True)
class Period:
    """The days from `start` up to, but not including, `end`."""

    start: date
    end: date

    @property
    def last_day(self) -> date:
        return self.end - _DAY

    @property
    def day_numbers(self) -> range:
        """The days, counted from 1970."""
        return range(day_number(self.start), day_number(self.end))


@dataclass(slots=True)
class Calendar:
    """Computes periods, and which of their counts are still stored. Days begin at midnight in `zone`."""

    now: Callable[[], datetime]
    retention: Retention
    zone: tzinfo = UTC
    merged_until: date = date.min
    """The day after the last month that has been merged. It matters only after the retention of days was raised."""

    @property
    def today(self) -> date:
        """The date in `zone`."""
        return self.now().astimezone(self.zone).date()

    @property
    def first_day(self) -> date:
        """The first day whose counts have not been deleted."""
        return self.retention.first_day(self.today)

    @property
    def first_single_day(self) -> date:
        """The first day whose record has not been merged into a month. It is the first day of a month."""
        today = self.today
        return max(self.retention.first_single_day(today), min(self.merged_until, today.replace(day=1)))

    @property
    def first_record_day(self) -> date:
        """The first day with a record of either kind. Single days may be kept for longer than months."""
        return min(self.first_day, self.first_single_day)

    @property
    def first_series_day(self) -> date:
        """The first day whose quarter-hours have not been deleted."""
        return self.today - self.retention.quarter_hours

    @property
    def first_series_time(self) -> datetime:
        """The time before which quarter-hours may have been deleted."""
        return self.now() - self.retention.quarter_hours

    def first_day_in(self, zone: tzinfo) -> date:
        """Return the first day of another zone that can be added up from quarter-hours, for links and for groups."""
        oldest = start_of_day(max(self.first_single_day, self.first_series_day), self.zone)
        day = oldest.astimezone(zone).date()
        return day if start_of_day(day, zone) >= oldest else day + _DAY

    def times(self, period: Period) -> tuple[datetime, datetime]:
        """Return when a period begins and ends."""
        return start_of_day(period.start, self.zone), start_of_day(period.end, self.zone)

    def end_of_comparison(self, period: Period, before: Period) -> datetime:
        """Return the current time of day on the last day of `before`, or the end of `before` if `period` has ended.

        If `before` has no matching day (March 30 compared with February), return its end. If daylight saving time
        skipped this time of day, the result is later by the skipped interval, usually one hour.
        """
        now, end = self.now().astimezone(self.zone), start_of_day(before.end, self.zone)
        if period.end <= now.date():
            return end
        return min(end, datetime.combine(before.start + (now.date() - period.start), now.timetz()).astimezone(UTC))

    def period(self, start: date | None = None, end: date | None = None) -> Period:
        """Return the requested period, extended to whole months where days have been merged into months.

        By default, the period ends today and is 30 days long. Raises InvalidParameter.
        """
        if start is not None and start == end:
            raise InvalidParameter(Message("end is not included, so it must be at least one day after start."), "end")
        today = self.today
        oldest = self.first_day
        end = min(end or today + _DAY, today + _DAY)
        if start is None:
            start = max(max(end, oldest) - DEFAULT_DAYS * _DAY, oldest)
        if not oldest <= start < end:
            raise InvalidParameter(
                Message(
                    "start must be before end, not in the future, and not before %(oldest)s: older counts are removed.",
                    oldest=oldest,
                ),
                "start",
            )
        first_single_day = self.first_single_day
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
            if start < self.first_single_day:
                start = (start + 15 * _DAY).replace(day=1)  # the nearest first of a month
            return self.period(start, period.start)
        except (InvalidParameter, OverflowError):
            return None
