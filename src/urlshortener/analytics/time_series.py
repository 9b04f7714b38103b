"""Accesses by hour or day in any time zone."""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import lru_cache
from itertools import accumulate, pairwise
from typing import Literal
from zoneinfo import ZoneInfo

from urlshortener.analytics.access_record import first_quarter_hour
from urlshortener.clock import find_zone
from urlshortener.errors import InvalidParameter
from urlshortener.messages import Message

Interval = Literal["hour", "day"]

MAX_BUCKETS = 1_000

_HOUR = timedelta(hours=1)
_DAY = timedelta(days=1)
_SECOND = timedelta(seconds=1)


@dataclass(frozen=True, slots=True)
class Buckets:
    """Consecutive periods of time without gaps. All times are UTC."""

    starts: Sequence[datetime]
    end: datetime  # of the last bucket

    @property
    def start(self) -> datetime:
        return self.starts[0]


def parse_zone(name: str) -> ZoneInfo:
    """Return the time zone with this IANA name. Raises InvalidParameter for unknown names."""
    zone = find_zone(name)
    if zone is None:
        raise InvalidParameter(Message("timezone must be an IANA name, such as Europe/Berlin."), "timezone")
    return zone


def make_buckets(interval: Interval, start: datetime, end: datetime, zone: tzinfo) -> Buckets:
    """Return the local hours or days that overlap [start, end). The first and last buckets are not truncated.

    A day is a calendar date. It has 23 to 25 hours, and begins later than midnight if the clocks skip midnight. An hour
    begins at minute 00 of local time, so a repeated hour has two buckets. Where clocks change by half an hour, a short
    bucket begins at the change. A date that the time zone skipped has no bucket.

    Raises InvalidParameter if the end is not after the start, or if there are more than MAX_BUCKETS.
    """
    if start >= end:
        raise InvalidParameter(Message("end must be after start."), "end")
    try:
        edges = _edges_around(interval, start, end, zone)
    except OverflowError:
        raise InvalidParameter(Message("start and end must be between the years 1 and 9999."), "start") from None
    return Buckets(edges[:-1], edges[-1])


def _edges_around(interval: Interval, start: datetime, end: datetime, zone: tzinfo) -> list[datetime]:
    edges: list[datetime] = []
    for edge in _hours(start, zone) if interval == "hour" else _days(start, zone):
        edges.append(edge)
        if edge >= end:
            break
        if len(edges) > MAX_BUCKETS:
            unit = Message("hours") if interval == "hour" else Message("days")
            raise InvalidParameter(
                Message("There are more than %(max)s %(unit)s between start and end.", max=str(MAX_BUCKETS), unit=unit),
                "start",
            )
    return edges


def buckets_before(buckets: Buckets, interval: Interval, zone: tzinfo) -> Buckets:
    """Return the same number of hours or days, immediately before `buckets`."""
    length = len(buckets.starts)
    if interval == "hour":
        return make_buckets(interval, buckets.start - length * _HOUR, buckets.start, zone)
    first_day = buckets.start.astimezone(zone).date() - length * _DAY
    return make_buckets(interval, start_of_day(first_day, zone), buckets.start, zone)


def sum_by_bucket(quarter_hours: Mapping[int, int], buckets: Buckets) -> list[tuple[datetime, int]]:
    """Return the start and count of each bucket, including empty ones.

    `quarter_hours` maps the number of a quarter-hour since 1970 to its count. A quarter-hour belongs to the
    bucket in which it begins. This is exact for every time zone in which hours, days and clock changes begin at a
    quarter-hour. Since 2012, the only exception has been a station in Antarctica.
    """
    numbers = sorted(quarter_hours)
    sums = [0, *accumulate(quarter_hours[number] for number in numbers)]
    before = [sums[bisect_left(numbers, first_quarter_hour(edge))] for edge in (*buckets.starts, buckets.end)]
    return [(start, high - low) for start, (low, high) in zip(buckets.starts, pairwise(before), strict=True)]


def _hours(start: datetime, zone: tzinfo) -> Iterator[datetime]:
    """Yield the start of the hour that contains `start`, then of every later hour."""
    edge = _start_of_hour(start.astimezone(UTC).replace(microsecond=0), zone)
    while True:
        yield edge
        edge = _next_hour(edge, zone)


def _start_of_hour(at: datetime, zone: tzinfo) -> datetime:
    full_hour = at - _since_full_hour(at, zone)
    return _find_change(full_hour, at, _offset_minutes(zone)) or full_hour


def _next_hour(edge: datetime, zone: tzinfo) -> datetime:
    full_hour = edge + _HOUR - _since_full_hour(edge, zone)
    return _find_change(edge, full_hour, _offset_minutes(zone)) or full_hour


def _since_full_hour(at: datetime, zone: tzinfo) -> timedelta:
    local = at.astimezone(zone)
    return timedelta(minutes=local.minute, seconds=local.second, microseconds=local.microsecond)


def _days(start: datetime, zone: tzinfo) -> Iterator[datetime]:
    """Yield the start of the day that contains `start`, then of every later day."""
    day = start.astimezone(zone).date()
    last = start_of_day(day, zone)
    yield last
    while True:
        day += _DAY
        edge = start_of_day(day, zone)
        if edge > last:  # else the time zone skipped this date
            yield edge
            last = edge


@lru_cache(1024)
def start_of_day(day: date, zone: tzinfo) -> datetime:
    """Return the first moment of this local date, in UTC. If the date is skipped, return the next moment after it."""
    midnight = datetime.combine(day, time(), zone)
    # If midnight is skipped, one of these times is before the clock change, and the other one is not.
    early, late = sorted(midnight.replace(fold=fold).astimezone(UTC) for fold in (0, 1))
    exists = early.astimezone(zone).replace(tzinfo=None) == midnight.replace(tzinfo=None)
    return early if exists else _find_change(early, late, _offset(zone)) or late


_OffsetAt = Callable[[datetime], timedelta]


def _offset(zone: tzinfo) -> _OffsetAt:
    """The time zone's offset from UTC at a given time."""
    return lambda at: at.astimezone(zone).utcoffset() or timedelta()


def _offset_minutes(zone: tzinfo) -> _OffsetAt:
    """The time zone's offset modulo one hour. It determines at which minute of UTC a local hour begins."""
    return lambda at: _offset(zone)(at) % _HOUR


def _find_change(after: datetime, until: datetime, offset_at: _OffsetAt) -> datetime | None:
    """Return when the offset changed in (after, until], or None.

    Both limits must be whole seconds, with at most one change between them.
    """
    before = offset_at(after)
    if offset_at(until) == before:
        return None
    low, high = after, until
    while high - low > _SECOND:
        middle = low + (high - low) // _SECOND // 2 * _SECOND
        low, high = (middle, high) if offset_at(middle) == before else (low, middle)
    return high
