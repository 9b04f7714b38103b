"""Compares the clicks of each campaign source with the previous period."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import Unavailable
from urlshortener.links.link import Link
from urlshortener.web.dashboard.clicks.comparison import MAX_LINKS_WITH_PREVIOUS, MIN_FOR_PERCENT, format_change
from urlshortener.web.dashboard.clicks.reader import Clicks, time_limit
from urlshortener.web.dashboard.utm_parameters import SourceNames, clicks_by_source

_MAX_SECONDS = 1.0  # after this time, the page is shown without the trends


@dataclass(frozen=True, slots=True)
class Trend:
    """The clicks by people on several links together, in a period and in the previous one."""

    clicks: int
    previous: int
    change: str  # see `format_change`


def trends_by_source(
    totals: Mapping[str, int], previous: Mapping[str, Sequence[int]], links: Mapping[str, Link]
) -> Mapping[str, Trend]:
    """Return the trend of each `utm_source`, most clicks first. The key is empty for links without a source.

    All arguments are by code. `previous` has the daily clicks in the previous period.
    """
    codes, names = defaultdict[str, list[str]](list), SourceNames()
    for code in totals:
        codes[names.of(links[code])].append(code)
    trends = {source: _trend_of(each, totals, previous) for source, each in codes.items()}
    return dict(sorted(trends.items(), key=lambda item: -item[1].clicks))


async def read_source_trends(
    analytics: AnalyticsService, clicks: Clicks, links: Mapping[str, Link]
) -> Mapping[str, Trend]:
    """Return `trends_by_source` for a small tag with several sources. Empty if there is nothing to compare."""
    has_all_links = clicks.link_count == len(links) <= MAX_LINKS_WITH_PREVIOUS
    has_sources = len(clicks_by_source(clicks.top_links, links)) > 1
    if clicks.is_filtered or not (has_all_links and has_sources and clicks.previous_total):
        return {}
    try:
        async with time_limit(_MAX_SECONDS):
            previous = await analytics.previous_clicks(list(links), clicks.period, clicks.before)
    except Unavailable:
        return {}
    return trends_by_source(clicks.top_links, previous, links) if previous else {}


def expects_trend_in_last_week(clicks: Clicks, trends: Mapping[str, Trend]) -> bool:
    """Return whether the last 7 of 30 days should have a trend for a source, although a late start prevents one now.

    This needs no further reads: if the average source had enough clicks in the week before, at least one source did.
    """
    week_before = clicks.series.buckets[-14:-8]  # without its last day, which is only counted in part
    sources = sum(1 for trend in trends.values() if trend.clicks)
    return bool(clicks.late_start and sources) and sum(count for _, count in week_before) >= MIN_FOR_PERCENT * sources


def _trend_of(codes: Collection[str], totals: Mapping[str, int], previous: Mapping[str, Sequence[int]]) -> Trend:
    clicks = sum(totals[code] for code in codes)
    by_day = [sum(day) for day in zip(*(previous[code] for code in codes), strict=True)]
    return Trend(clicks, sum(by_day), format_change(clicks, by_day, "day"))
