"""Reads what a page shows about a few links: their click counts, or the links themselves."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import pairwise

from urlshortener.analytics.repository import LinkStats
from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import Unavailable
from urlshortener.links.link import ClickTotal, Link
from urlshortener.links.selection import CLICKS, LAST_CLICK, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal

_MAX_SECONDS = 1.0  # afterwards, the list appears without the counts
_NEVER = datetime.min.replace(tzinfo=UTC)
_HEIGHT = 20
_MIN_POINTS = 2  # needed to draw a line
_MIN_TOP = 5  # in clicks, so that the graph of a link with few clicks stays low


@dataclass(frozen=True, slots=True)
class LinkCounts:
    """The clicks by people on one link."""

    total: int = 0  # since the link was created
    last_click_at: datetime | None = None
    by_day: Sequence[int] = ()  # in the period of the view, which ends today; empty without clicks
    bots: int = 0  # not included in the other numbers

    @property
    def recent(self) -> int:
        return sum(self.by_day)

    @property
    def drawn_days(self) -> Sequence[int]:
        """The counts in the sparkline. Today is left out while it is below yesterday, because it is not complete."""
        days = self.by_day
        return days[:-1] if len(days) > _MIN_POINTS and days[-1] < days[-2] else days

    @property
    def sparkline(self) -> str:
        return sparkline(self.drawn_days)


async def read_counts(
    analytics: AnalyticsService, codes: Collection[str], days: int
) -> Mapping[str, LinkCounts] | None:
    """Return the counts of these links by code, or None if analytics is not available or too slow."""
    try:
        async with asyncio.timeout(_MAX_SECONDS):
            totals, recent = await asyncio.gather(analytics.get_many(codes), analytics.recent_clicks(codes, days))
    except (TimeoutError, Unavailable):
        return None
    counts = {}
    for code in codes:
        total = totals.get(code, LinkStats(code, 0, 0, 0, None))
        by_day = [day.clicks - day.bots for day in recent.get(code, [])]
        counts[code] = LinkCounts(total.clicks, total.last_accessed_at, by_day, total.bots)
    return counts


def sorted_by_counts(links: Sequence[Link], counts: Mapping[str, LinkCounts] | None, sort: str) -> Sequence[Link]:
    """Sort one page of a list by the counts that it shows. The database has used counts that are up to a minute old."""
    if counts is None or sort not in (CLICKS, LAST_CLICK):
        return links
    if sort == CLICKS:
        return sorted(links, key=lambda link: counts[link.code].total, reverse=True)
    return sorted(links, key=lambda link: counts[link.code].last_click_at or _NEVER, reverse=True)


class ExportedClicks:
    """Reads the clicks for one CSV file, so that it has the same numbers as the list.

    Once analytics is unavailable or too slow, it uses the copy in the links database, which is updated every minute.
    """

    def __init__(self, links: LinkService, analytics: AnalyticsService) -> None:
        self._links = links
        self._analytics = analytics
        self._has_failed = False

    async def read(self, principal: Principal, links: Sequence[Link]) -> Mapping[str, ClickTotal]:
        """Return the clicks of these links by code. Links without clicks are left out."""
        if self._has_failed:
            return await self._links.clicks(principal, links)
        try:
            async with asyncio.timeout(_MAX_SECONDS):
                totals = await self._analytics.get_many(link.code for link in links)
        except (TimeoutError, Unavailable):
            self._has_failed = True
            return await self._links.clicks(principal, links)
        return click_totals(totals)


def click_totals(stats: Mapping[str, LinkStats]) -> Mapping[str, ClickTotal]:
    """Return the clicks by people, by code. Links without clicks are left out."""
    return {
        code: ClickTotal(total.clicks, total.last_accessed_at)
        for code, total in stats.items()
        if total.last_accessed_at
    }


def sparkline(counts: Sequence[int]) -> str:
    """Return the `d` attribute of an SVG path: a line, and the area below it.

    The picture is `len(counts) - 1` wide and 20 high. The path continues outside, so that only the line is visible.
    """
    top = max(_MIN_TOP, *counts)
    heights = [round(_HEIGHT - (_HEIGHT - 2) * count / top - 1) for count in counts]
    points = [
        (position, height)
        for position, height in enumerate(heights)
        if heights[position - 1 : position + 2] != [height] * 3  # a horizontal line needs only its ends
    ]
    steps = ((x - last_x, y - last_y) for (last_x, last_y), (x, y) in pairwise([(-1, heights[0]), *points]))
    line = "".join(f"l{dx} {dy}" for dx, dy in steps).replace(" -", "-")  # shorter than absolute positions
    return f"M-1 {_HEIGHT + 2}V{heights[0]}{line}H{len(counts)}V{_HEIGHT + 2}z"


async def find_links(links: LinkService, principal: Principal, codes: Collection[str]) -> Mapping[str, Link]:
    """Return the links with these codes, by code, except deleted ones."""
    if not codes:
        return {}
    page = await links.list(principal, len(codes), None, LinkFilter(codes=tuple(codes)))
    return {link.code: link for link in page.links}
