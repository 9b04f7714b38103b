"""Describes which clicks a page shows: their period and their filter."""

import dataclasses
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta, tzinfo
from urllib.parse import urlencode

from starlette.datastructures import QueryParams

from urlshortener.analytics.dimensions import DIMENSIONS
from urlshortener.analytics.time_series import start_of_day
from urlshortener.messages import Message

_DAY = timedelta(days=1)
_MAX_VALUE_LENGTH = 64

ALL_TIME = "all"
"""A period that begins when a link was created. For a tag, it begins when its first link was created."""

MAX_LINKS_FOR_GRAPH = 10
"""Larger tags have only totals for ALL_TIME, because a graph needs about a hundred records for each link."""

YESTERDAY = Message("Yesterday")

PERIODS = {
    "today": Message("Today"),
    "week": Message("This week"),
    "7d": Message("7 days"),
    "30d": Message("30 days"),
    "12m": Message("12 months"),
}

CALENDAR_PERIODS = {
    "yesterday": YESTERDAY,
    "last_week": Message("Last week"),
    "month": Message("This month"),
    "last_month": Message("Last month"),
}
"""Reports link to these periods by their dates. The form for exports sends their names."""


def days_of(name: str, today: date) -> tuple[date, int]:
    """Return the first day of a period that ends today, and how many days earlier the previous period begins."""
    if name == "week":
        return today - today.weekday() * _DAY, 7
    if name == "12m":  # whole months, because breakdowns are merged into months
        first_of_next_year = (today.replace(day=1) + 31 * _DAY).replace(day=1)
        return first_of_next_year.replace(year=first_of_next_year.year - 1), 365
    days = {"today": 1, "7d": 7, "30d": 30}[name]
    return today - (days - 1) * _DAY, days


def dates_of(name: str, today: date) -> tuple[date, date]:
    """Return the first and the last day of one of CALENDAR_PERIODS."""
    monday, first_of_month = today - today.weekday() * _DAY, today.replace(day=1)
    return {
        "yesterday": (today - _DAY, today - _DAY),
        "last_week": (monday - 7 * _DAY, monday - _DAY),
        "month": (first_of_month, today),
        "last_month": ((first_of_month - _DAY).replace(day=1), first_of_month - _DAY),
    }[name]


def calendar_periods(oldest: date, today: date) -> Mapping[str, tuple[date, date]]:
    """Return the first and the last day of common reporting periods, by label.

    None of them begins before `oldest`.
    """
    periods = {label: dates_of(name, today) for name, label in CALENDAR_PERIODS.items()}
    return {label: days for label, days in periods.items() if days[0] >= oldest}


def format_start_of_day(day: date, zone: tzinfo, reader_zone: tzinfo) -> str:
    """Return when a day of `zone` begins for the reader, such as `09:00`. Empty if it begins at the same moment."""
    start = start_of_day(day, zone)
    return "" if start == start_of_day(day, reader_zone) else f"{start.astimezone(reader_zone):%H:%M}"


@dataclass(frozen=True, slots=True)
class View:
    """What a page shows. It is encoded in the URL, so that a view can be shared."""

    path: str  # of the page
    period: str  # a key of PERIODS, or ALL_TIME; empty if `dates` is set
    dates: tuple[date, date] | None = None  # the first and the last day
    value: tuple[str, str] | None = None  # a dimension and a value: show only clicks with this value
    is_explained: bool = False
    zone: tzinfo | None = None  # in which days begin, if it is not the zone of the service
    start: str = ""  # the name at which the list of tags begins
    is_sorted: bool = False  # whether the list of tags is sorted by clicks
    codes: Sequence[str] = ()  # of the links that are compared
    all_time_start: date | None = None  # the first day of the period ALL_TIME; not in the URL

    @classmethod
    def read(
        cls, path: str, query: QueryParams, default_period: str, periods: Collection[str] = tuple(PERIODS)
    ) -> "View":
        """Read the query of a request. Unknown values are ignored."""
        period = query.get("period", "")
        dates = _read_dates(query)
        values = ((name, query[name][:_MAX_VALUE_LENGTH]) for name in DIMENSIONS if query.get(name))
        return cls(
            path,
            "" if dates else period if period in periods else default_period,
            dates,
            next(values, None),
            "why" in query,
        )

    def url(self, **changes: object) -> str:
        """The URL of this view with some changes."""
        view = dataclasses.replace(self, **changes)  # type: ignore[arg-type]
        query = view.period_parameters
        if view.value is not None:
            query[view.value[0]] = view.value[1]
        if view.zone:
            query["zone"] = view.zone
        if view.is_explained:
            query["why"] = "1"
        if view.start:
            query["start"] = view.start
        if view.is_sorted:
            query["sort"] = "clicks"
        if view.codes:
            query["code"] = view.codes
        return f"{view.path}?{urlencode(query, doseq=True)}" if query else view.path

    def first_day(self, today: date) -> date | None:
        """Return the day on which the period begins, if it is known."""
        if self.dates:
            return self.dates[0]
        return days_of(self.period, today)[0] if self.period in PERIODS else self.all_time_start

    @property
    def period_parameters(self) -> dict[str, object]:
        """The query parameters for the period. There are none if it has not been chosen."""
        if self.dates is not None:
            return {"from": self.dates[0], "to": self.dates[1]}
        return {"period": self.period} if self.period else {}


def _read_dates(query: QueryParams) -> tuple[date, date] | None:
    try:
        first, last = date.fromisoformat(query["from"]), date.fromisoformat(query["to"])
    except (KeyError, ValueError):
        return None
    return min(first, last), max(first, last)
