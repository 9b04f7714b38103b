"""The page "Live": the latest clicks, how many are waiting to be counted, and the state of each system."""

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, tzinfo
from heapq import nlargest
from operator import itemgetter
from typing import NamedTuple

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.service import MAX_RANKED_LINKS, AnalyticsService
from urlshortener.errors import NotFound, Unavailable
from urlshortener.links.link import Link
from urlshortener.links.selection import LAST_CLICK
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.dashboard.chart import HEIGHT, bars, round_up
from urlshortener.web.dashboard.link_counts import find_links
from urlshortener.web.dashboard.live_history import MAX_LINKS, SHOWN_SECONDS, LiveHistory, RecentLinks
from urlshortener.web.dashboard.render import reader_zone, render
from urlshortener.web.translation import local_time

_KEPT_SECONDS = 0.9  # the page asks every second
_MAX_LOOKUP_SECONDS = 0.5
_SHOWN_HOURS = 24
_HOURS_PER_LABEL = 6


@dataclass(frozen=True, slots=True)
class LiveCounts:
    """The clicks of today on all links. `waiting` is None if it is unknown."""

    at: datetime
    counted: int  # including bots
    bots: int
    waiting: int | None
    hours: Sequence[tuple[datetime, int]]  # the start of each of the last 24 hours, and its clicks by people
    hours_of_yesterday: int  # how many of these hours are before today
    most_clicked: Mapping[str, int]  # by code, without bots
    has_other_spaces: bool
    is_current: bool = True

    @property
    def by_people(self) -> int:
        return self.counted - self.bots

    @property
    def answered(self) -> int | None:
        return None if self.waiting is None else self.counted + self.waiting

    @property
    def by_hour(self) -> Sequence[int]:
        return [count for _, count in self.hours]

    def hour_labels(self, zone: tzinfo) -> Sequence[str]:
        return [local_time(start, zone, "HH:mm") for start, _ in self.hours[::_HOURS_PER_LABEL]]


class SystemState(NamedTuple):
    name: str
    state: str  # as in /ready


class _ListedLinks(NamedTuple):
    last_clicked: Sequence[tuple[Link, datetime]] = ()  # with the time of the last click, latest first
    most_clicked: Sequence[tuple[Link, int]] = ()  # with today's clicks by people, most clicks first
    is_available: bool = True


class LivePage:
    """Reads the counts at most once a second, however many people look at the page. Only links are read each time.

    `systems` contains the name of each system that `explainer` reports the state of.
    """

    def __init__(
        self,
        links: LinkService,
        analytics: AnalyticsService,
        explainer: CountExplainer,
        systems: Mapping[str, str],
        now: Callable[[], datetime],
    ) -> None:
        self._links = links
        self._analytics = analytics
        self._explainer = explainer
        self._systems = systems
        self._now = now
        self._reading: asyncio.Future[None] | None = None
        self._read_at = float("-inf")
        self._counts: LiveCounts | None = None
        self._history = LiveHistory()
        self._recent_links = RecentLinks()
        self._unknown_at = float("-inf")  # the last time at which the number of waiting clicks was unknown

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the page. In the browser, it updates itself every second while it is visible.

        The counts include all spaces. If there are several, only admins may see them. Others get NotFound.
        """
        if not principal.has(Role.ADMIN) and await self._analytics.has_other_spaces():
            raise NotFound(Message("This page includes the clicks of other spaces, so only admins can open it."))
        loop_time = asyncio.get_running_loop().time()
        if self._reading is None or (self._reading.done() and loop_time - self._read_at > _KEPT_SECONDS):
            self._reading, self._read_at = asyncio.ensure_future(self._read(loop_time)), loop_time
        await asyncio.shield(self._reading)
        return await render(
            "live.html",
            counts=self._counts,
            systems=self._with_names(self._explainer.states()),
            history=self._history,
            listed=await self._list_links(principal),
            bars=bars,
            round_up=round_up,
            height=HEIGHT,
            calendar=self._analytics.calendar,
            is_incomplete=loop_time - self._unknown_at < SHOWN_SECONDS,
            zone=reader_zone(request),
        )

    async def show_systems(self) -> Response:
        """Show the page while sessions cannot be checked, because the links database is down.

        It contains only the states of the systems, which /ready also shows to everybody.
        """
        states = {**self._explainer.states(), "links": "unavailable"}
        return await render("live.html", counts=None, history=None, systems=self._with_names(states))

    async def _list_links(self, principal: Principal) -> _ListedLinks:
        """Deleted links are left out."""
        if not self._counts or not self._counts.is_current:
            return _ListedLinks(is_available=False)
        most_clicked = self._counts.most_clicked
        try:
            async with asyncio.timeout(_MAX_LOOKUP_SECONDS):
                # This order is up to a minute old, so add the links that were clicked since then.
                page = await self._links.list(principal, MAX_LINKS, sort=LAST_CLICK)
                links = {link.code: link for link in page.links}
                links |= await find_links(self._links, principal, {*self._recent_links.latest(), *most_clicked})
                totals = await self._analytics.get_many(links)
        except (TimeoutError, Unavailable):
            return _ListedLinks(is_available=False)
        times = [(links[code], total.last_accessed_at) for code, total in totals.items() if total.last_accessed_at]
        return _ListedLinks(
            nlargest(MAX_LINKS, times, key=itemgetter(1)),
            [(links[code], clicks) for code, clicks in most_clicked.items() if code in links],
        )

    def _with_names(self, states: Mapping[str, str]) -> Mapping[str, SystemState]:
        return {key: SystemState(name, states[key]) for key, name in self._systems.items() if key in states}

    async def _read(self, loop_time: float) -> None:
        try:
            today, waiting = await self._explainer.count_today()
            by_link = await self._analytics.clicks_of_today()
            await self._update_recent_links(loop_time, by_link)
            most_clicked = await self._rank_without_bots(by_link)
            hours = await self._analytics.hourly_clicks_of_all_spaces()
            has_other_spaces = await self._analytics.has_other_spaces()
        except Unavailable:
            self._counts = self._counts and replace(self._counts, waiting=None, is_current=False)
            self._unknown_at = loop_time
            self._history.repeat_last(loop_time)
            return
        if waiting is None:
            self._unknown_at = loop_time
        hours, calendar = hours[-_SHOWN_HOURS:], self._analytics.calendar
        of_yesterday = sum(start.astimezone(calendar.zone).date() < calendar.today for start, _ in hours)
        self._counts = LiveCounts(
            self._now(), today.clicks, today.bots, waiting, hours, of_yesterday, most_clicked, has_other_spaces
        )
        self._history.add(loop_time, today.clicks, waiting or 0)

    async def _update_recent_links(self, loop_time: float, by_link: Mapping[str, int]) -> None:
        """Add a sample. Read the times of the last clicks only for the first one, because there may be 1,000 links."""
        if not self._recent_links.needs_restart(loop_time):
            self._recent_links.add(loop_time, by_link)
            return
        totals, now = await self._analytics.get_many(by_link), self._now()
        times = {code: total.last_accessed_at for code, total in totals.items() if total.last_accessed_at}
        self._recent_links.restart(loop_time, by_link, {code: (now - at).total_seconds() for code, at in times.items()})

    async def _rank_without_bots(self, by_link: Mapping[str, int]) -> Mapping[str, int]:
        """Return today's clicks by people on the most clicked links. `by_link` has the clicks including bots."""
        found = await self._analytics.recent_clicks(nlargest(MAX_RANKED_LINKS, by_link, key=by_link.__getitem__), 1)
        clicks = Counter({code: sum(day.clicks - day.bots for day in days) for code, days in found.items()})
        return {code: count for code, count in clicks.most_common(MAX_LINKS) if count}
