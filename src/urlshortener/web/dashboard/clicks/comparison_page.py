"""The page that compares the clicks on several links."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import date, timedelta

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.calendar import Period
from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import InvalidParameter
from urlshortener.links.link import Link
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import COMPARE
from urlshortener.web.dashboard.clicks.comparison import Comparison, days_in_first_half, format_cutoff
from urlshortener.web.dashboard.clicks.downloads import MAX_DOWNLOAD_SECONDS, csv_download
from urlshortener.web.dashboard.clicks.part import refresh, with_version
from urlshortener.web.dashboard.clicks.reader import ClicksReader, format_period, time_limit
from urlshortener.web.dashboard.clicks.source_trends import trends_by_source
from urlshortener.web.dashboard.clicks.tables import clicked_links, table_by_link, time_columns
from urlshortener.web.dashboard.clicks.view import ALL_TIME, PERIODS, View
from urlshortener.web.dashboard.link_counts import find_links
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE, ListView
from urlshortener.web.dashboard.render import is_partial, reader_zone, render, render_text
from urlshortener.web.public_url import PublicUrl

MAX_COMPARED_LINKS = LINKS_ON_A_PAGE
TOO_MANY_LINKS = Message("At most %(max)s links can be compared.", max=MAX_COMPARED_LINKS)
_MAX_SUGGESTIONS = 8


class ComparisonPage:
    """Shows the links in the query parameters `code`, and suggests others that match the search in `q`."""

    def __init__(
        self, links: LinkService, analytics: AnalyticsService, clicks: ClicksReader, public_url: PublicUrl
    ) -> None:
        self._links = links
        self._analytics = analytics
        self._clicks = clicks
        self._public_url = public_url

    async def show(self, request: Request, principal: Principal) -> Response:
        """Return the page, or a CSV file if the parameter `csv` is set.

        For an update by htmx, return only the suggestions if `q` is set, and otherwise only the clicks.
        """
        requested = list(dict.fromkeys(request.query_params.getlist("code")))
        if len(requested) > MAX_COMPARED_LINKS:
            raise InvalidParameter(TOO_MANY_LINKS, "code")
        links = await find_links(self._links, principal, requested)
        periods, first_day = self._clicks.group_periods(), self._start_of_all_time(links.values())
        view, is_period_replaced = self._view(request, first_day)
        view = replace(view, codes=[code for code in requested if code in links])
        if "csv" in request.query_params:
            return await self._download(principal, view)
        search = ListView.read(request.query_params, self._public_url.of(request.scope), reader_zone(request)).q
        if is_partial(request) and "q" in request.query_params:
            suggestions = await self._suggest(principal, search, links)
            return await render("comparison_suggestions.html", view=view, search=search, suggestions=suggestions)
        part = await self._render_clicks(request, view, links, has_missing_links=len(links) < len(requested))
        if is_partial(request):
            return refresh(request, part)
        return await render(
            "comparison.html",
            clicks=part,
            view=view,
            periods={**periods, ALL_TIME: Message("All time")} if first_day else periods,
            days=self._clicks.available_days(is_group=True),
            is_period_replaced=is_period_replaced,
            is_full=len(links) == MAX_COMPARED_LINKS,
            too_many_links=TOO_MANY_LINKS,
            search=search,
            suggestions=await self._suggest(principal, search, links),
        )

    def _view(self, request: Request, first_day: date | None) -> tuple[View, bool]:
        """Return a view without links, and whether its period replaces one that begins before the daily counts."""
        query, default = request.query_params, list(self._clicks.group_periods())[-1]
        view = View.read(COMPARE, query, default, [*PERIODS, ALL_TIME])
        if self._clicks.is_too_old_for_groups(query) or (view.period == ALL_TIME and first_day is None):
            return View(COMPARE, default), True
        all_time_start = first_day if view.period == ALL_TIME else None
        return View(COMPARE, view.period, view.dates, all_time_start=all_time_start), False

    def _start_of_all_time(self, links: Iterable[Link]) -> date | None:
        """Return the day on which the oldest link was created, or None if it is before the daily counts begin."""
        calendar = self._analytics.calendar
        first = min([calendar.today, *map(self._creation_day, links)])
        return first if first >= calendar.first_single_day else None

    def _creation_day(self, link: Link) -> date:
        return link.created_at.astimezone(self._analytics.calendar.zone).date()

    def _is_new(self, link: Link, period: Period, before: Period) -> bool:
        """Return whether a link existed in the period, but was created too late to have a trend."""
        second_half_start = before.start + timedelta(days=days_in_first_half(len(before.day_numbers)))
        return second_half_start <= self._creation_day(link) < period.end

    async def _render_clicks(
        self, request: Request, view: View, links: Mapping[str, Link], *, has_missing_links: bool
    ) -> str:
        period, before = self._clicks.periods(view, is_group=True)
        shown = await self._clicks.compare(view.codes, period, before) if view.codes else None
        without_previous = [code for code, counts in shown.previous.items() if not any(counts)] if shown else []
        part = await render_text(
            "comparison_clicks.html",
            view=view,
            shown=shown,
            suggests_week=shown and view.period == "30d" and await self._last_week_has_more_trends(view, shown),
            links=links,
            sources=trends_by_source(shown.totals, shown.previous, links) if shown and shown.previous_total else {},
            new_codes=[code for code in without_previous if before and self._is_new(links[code], period, before)],
            has_missing_links=has_missing_links,
            period=period,
            dates=format_period(period),
            previous_dates=before and format_period(before),
            cutoff=format_cutoff(self._analytics.calendar, period, before),
            zone=reader_zone(request),
        )
        return with_version(part)

    async def _last_week_has_more_trends(self, view: View, shown: Comparison) -> bool:
        """Whether the last 7 days have a trend for a link that has none in `shown`."""
        without_trend = [code for code, change in shown.changes.items() if not change and shown.totals[code]]
        periods = self._clicks.periods(replace(view, period="7d"), is_group=True)
        week = await self._clicks.compare(view.codes, *periods) if without_trend else None
        return week is not None and any(map(week.changes.get, without_trend))

    async def _suggest(self, principal: Principal, search: str, chosen: Mapping[str, Link]) -> Sequence[Link]:
        """Return the newest links that match the search.

        Without a search, suggest links only until there are two to compare. Links that have the first tag of the chosen
        link come first.
        """
        if len(chosen) == MAX_COMPARED_LINKS or (not search and len(chosen) > 1):
            return []
        tag_views = [ListView(tag=link.tags[0]) for link in chosen.values() if link.tags and not search]
        found: dict[str, Link] = {}
        for view in (*tag_views, ListView(q=search)):
            page = await self._links.list(principal, _MAX_SUGGESTIONS + len(chosen), None, view.selection)
            found |= {link.code: link for link in page.links if link.code not in chosen}
        return list(found.values())[:_MAX_SUGGESTIONS]

    async def _download(self, principal: Principal, view: View) -> Response:
        period, before = self._clicks.periods(view, is_group=True)
        async with time_limit(MAX_DOWNLOAD_SECONDS):
            clicked = clicked_links(
                self._analytics, self._links, principal, view.codes, period=period, before=before, value=None
            )
            table = await table_by_link(clicked, time_columns(period, self._analytics.calendar.first_single_day))
        return csv_download(table, ["clicks", "by", "link"], period, self._analytics.calendar.zone)
