"""The query parameters and the JSON objects of the analytics API."""

from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Annotated, Literal

from fastapi import Query
from pydantic import Field, with_config

from urlshortener.analytics import breakdown, service
from urlshortener.analytics.dimensions import DIMENSIONS
from urlshortener.analytics.explanation import Explanation as CountExplanation
from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.service import PeriodStats
from urlshortener.analytics.time_series import Interval
from urlshortener.web.api.problem_schema import OMITTED

Dimension = Literal["source", "country", "browser", "system", "device", "city"]

_ACCESS_COUNT = "All redirects, including those of bots."
_CLICKS = "Clicks by people: `access_count` minus `bots`. This is the number that the dashboard shows."
_PREVIOUS = (
    "The previous period. Omitted if its counts were deleted. It has whole days, while the dashboard compares a period "
    "that includes today only up to the current time of day."
)
TAG_LIMIT = (
    "The period of a tag must not include days that were merged into months, by default after 60 days. For the "
    "all-time counts of a tag, use `GET /api/v1/analytics?tag=…` without start and end."
)
_START = (
    f"A time with a time zone, or a date. Default: 24 hours before the end, or 30 days for interval=day. {TAG_LIMIT}"
)
_END = "A time with a time zone, or a date (exclusive). Default: now."


_Value = Annotated[
    str | None,
    Query(min_length=1, description="Only count clicks with this value, without bots. Requires interval=day."),
]


@dataclass(frozen=True, slots=True)
class SeriesQuery:
    """The query parameters of a time series."""

    interval: Annotated[Interval, Query(description="Whether to count by hour or by day.")] = "hour"
    start: Annotated[str | None, Query(description=_START)] = None
    end: Annotated[str | None, Query(description=_END)] = None
    timezone: Annotated[str, Query(description="The IANA time zone in which hours and days begin.")] = "UTC"
    previous: Annotated[bool, Query(description="Also return the counts of the previous period.")] = False
    bots: Annotated[bool, Query(description="Whether to count bots. With a filter, they are never counted.")] = True
    source: _Value = None
    country: _Value = None
    browser: _Value = None
    system: _Value = None
    device: _Value = None
    city: _Value = None

    @property
    def values(self) -> list[tuple[str, str]]:
        """The filters in the request: dimensions and their values."""
        return [(name, value) for name in DIMENSIONS if (value := getattr(self, name)) is not None]


@dataclass(frozen=True, slots=True)
class Totals:
    """The counts of a period."""

    start: date
    end: Annotated[date, Field(description="The day after the last day.")]
    access_count: Annotated[int, Field(description=_ACCESS_COUNT)]
    bots: int
    visitors: int
    clicks: Annotated[int, Field(description=_CLICKS)]

    @classmethod
    def of(cls, stats: PeriodStats) -> "Totals":
        period = stats.period
        return cls(period.start, period.end, stats.access_count, stats.bots, stats.visitors, stats.clicks)


@with_config(
    json_schema_extra={
        "example": {
            "code": "cat",
            "access_count": 1204,
            "last_accessed_at": "2030-01-01T10:00:00.123456Z",
            "bots": 31,
            "visitors": 870,
            "clicks": 1173,
        }
    }
)
@dataclass(frozen=True, slots=True)
class LinkAnalytics:
    """How often a link was followed. `start`, `end` and `previous` are present only if a period was requested."""

    code: str
    access_count: Annotated[int, Field(description=_ACCESS_COUNT)]
    last_accessed_at: Annotated[
        datetime | None, Field(description="The last redirect ever, even if it is outside the period.")
    ]
    bots: Annotated[int, Field(description="Redirects of bots.")]
    visitors: Annotated[
        int, Field(description="The sum of each day's distinct visitors, including bots. Accurate to 2 %.")
    ]
    clicks: Annotated[int, Field(description=_CLICKS)]
    start: Annotated[date, Field(description="The first day.")] = OMITTED
    end: Annotated[date, Field(description="The day after the last day.")] = OMITTED
    previous: Annotated[Totals, Field(description=_PREVIOUS)] = OMITTED

    @classmethod
    def of(cls, stats: LinkStats) -> "LinkAnalytics":
        return cls(
            stats.code, stats.access_count, _utc(stats.last_accessed_at), stats.bots, stats.visitors, stats.clicks
        )

    @classmethod
    def of_period(cls, link: LinkStats, stats: PeriodStats, previous: PeriodStats | None) -> "LinkAnalytics":
        return cls(
            link.code,
            stats.access_count,
            _utc(link.last_accessed_at),
            stats.bots,
            stats.visitors,
            stats.clicks,
            stats.period.start,
            stats.period.end,
            OMITTED if previous is None else Totals.of(previous),
        )


@dataclass(frozen=True, slots=True)
class LinkAnalyticsPage:
    """A page of links, most followed first."""

    items: list[LinkAnalytics]
    total: Annotated[
        int,
        Field(
            description="The number of links in the whole list. If a period is requested, the list may omit "
            "links that were not in the daily top 1,000 on any day of that period."
        ),
    ]


@dataclass(frozen=True, slots=True)
class Summary:
    """The total counts of all links, or of the links with a tag, in a period."""

    as_of: datetime
    start: date
    end: Annotated[date, Field(description="The day after the last day.")]
    access_count: Annotated[int, Field(description=_ACCESS_COUNT)]
    bots: int
    visitors: Annotated[int, Field(description="The sum of each link's distinct visitors on each day, including bots.")]
    clicks: Annotated[int, Field(description=_CLICKS)]
    previous: Annotated[Totals, Field(description=_PREVIOUS)] = OMITTED

    @classmethod
    def of(cls, as_of: datetime, stats: PeriodStats, previous: PeriodStats | None) -> "Summary":
        totals = Totals.of(stats)
        return cls(
            as_of,
            totals.start,
            totals.end,
            totals.access_count,
            totals.bots,
            totals.visitors,
            totals.clicks,
            OMITTED if previous is None else Totals.of(previous),
        )


@dataclass(frozen=True, slots=True)
class Bucket:
    """An hour or a day in the requested time zone."""

    at: Annotated[datetime, Field(description="The start of the hour or day.")]
    count: int
    previous: Annotated[int, Field(description="The count of the same hour or day in the previous period.")] = OMITTED


@dataclass(frozen=True, slots=True)
class Series:
    """How often a link was followed in each hour or day. Empty buckets are included."""

    interval: Interval
    items: list[Bucket]

    @classmethod
    def of(cls, interval: Interval, series: service.Series) -> "Series":
        previous = series.previous or [OMITTED] * len(series.buckets)
        pairs = zip(series.buckets, previous, strict=True)
        return cls(interval, [Bucket(at, count, before) for (at, count), before in pairs])


@dataclass(frozen=True, slots=True)
class ValueCount:
    """The number of clicks with one value, such as one country. Clicks by bots are not included."""

    value: str
    count: int


@dataclass(frozen=True, slots=True)
class Breakdown:
    """A period's clicks, grouped by a dimension such as country. Bots are excluded. The largest group comes first."""

    by: Dimension
    start: Annotated[date, Field(description="The first day.")]
    end: Annotated[date, Field(description="The day after the last day.")]
    items: list[ValueCount]
    other: Annotated[int, Field(description="Clicks with less frequent values, which are not listed.")]
    total: Annotated[int, Field(description="All clicks by people, including those without a recorded value.")]
    incomplete_days: Annotated[
        list[date],
        Field(
            description="Days on which the values of some clicks were not recorded, because an earlier version "
            "counted the clicks, or because Redis was almost full."
        ),
    ]

    @classmethod
    def of(cls, by: Dimension, found: breakdown.Breakdown) -> "Breakdown":
        items = [ValueCount(value, count) for value, count in found.clicks[by].items()]
        period = found.period
        return cls(by, period.start, period.end, items, found.other[by], found.total, list(found.incomplete_days))


@dataclass(frozen=True, slots=True)
class Explanation:
    """An explanation of a link's count. A number is null if its database is unavailable."""

    code: str
    answered: Annotated[
        int | None,
        Field(description="Recorded redirects of this link. Null while clicks of any link are waiting or missing."),
    ]
    counted: int | None
    waiting: Annotated[int | None, Field(description="Uncounted clicks on all links. Null if unknown.")]
    missing: Annotated[
        int | None, Field(description="Clicks that were recorded but have not arrived, on all links together.")
    ]
    bots: int | None
    last_accessed_at: datetime | None
    stores: Annotated[dict[str, str], Field(description="The state of each database and of the broker.")]
    notes: Annotated[list[str], Field(description="Explanations for people.")]

    @classmethod
    def of(cls, found: CountExplanation) -> "Explanation":
        return cls(
            found.code,
            found.answered,
            found.counted,
            found.waiting,
            found.missing,
            found.bots,
            _utc(found.last_accessed_at),
            dict(found.stores),
            [str(note) for note in found.notes],
        )


def _utc(at: datetime | None) -> datetime | None:
    return at and at.astimezone(UTC)
