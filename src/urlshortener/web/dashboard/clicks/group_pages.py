"""The pages with the clicks on all links and on the links with a tag, and the list of tags."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import date
from itertools import islice
from typing import Any
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from urlshortener.analytics.day_record import ALL_LINKS
from urlshortener.analytics.link_groups import LinkGroup
from urlshortener.analytics.service import MAX_RANKED_LINKS, AnalyticsService
from urlshortener.analytics.time_series import MAX_BUCKETS
from urlshortener.errors import InvalidRequest, NotFound, Unavailable
from urlshortener.links.link import Link
from urlshortener.links.selection import DELETED, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.tags import MAX_TAG_LENGTH, TagSummary, normalise_tag
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.api.csv_format import to_csv
from urlshortener.web.dashboard import ALL_CLICKS, TAGS
from urlshortener.web.dashboard.clicks.downloads import MAX_DOWNLOAD_SECONDS, csv_download, download_clicks
from urlshortener.web.dashboard.clicks.part import refresh, render_clicks, render_totals
from urlshortener.web.dashboard.clicks.reader import ClicksReader, format_period, time_limit
from urlshortener.web.dashboard.clicks.source_trends import read_source_trends
from urlshortener.web.dashboard.clicks.tables import (
    clicked_links,
    links_with_totals,
    table_by_link,
    table_by_source,
    time_columns,
)
from urlshortener.web.dashboard.clicks.view import (
    ALL_TIME,
    CALENDAR_PERIODS,
    MAX_LINKS_FOR_GRAPH,
    PERIODS,
    View,
    dates_of,
)
from urlshortener.web.dashboard.link_counts import find_links
from urlshortener.web.dashboard.links.change_messages import tag_message
from urlshortener.web.dashboard.links.list_view import ListView
from urlshortener.web.dashboard.render import (
    is_partial,
    is_scripted,
    reader_zone,
    redirect,
    render,
    tag_url,
)
from urlshortener.web.dashboard.utm_parameters import find_campaign_link

_DEFAULT_PERIOD = "30d"
_TABLES = {"links": table_by_link, "utm_source": table_by_source}  # by the query parameter `csv`
_FILE_NAMES = {"links": ("clicks", "by", "link"), "utm_source": ("clicks", "by", "utm", "source")}
_SUGGESTED_TAGS = 100
_TAGS_ON_A_PAGE = 50
_MAX_DELETED_LINKS = 100  # counting stops here
_MAX_COUNT_SECONDS = 1.0


class GroupPages:
    """Shows the clicks on a group of links, in the same layout as for a single link."""

    def __init__(self, links: LinkService, analytics: AnalyticsService, clicks: ClicksReader) -> None:
        self._links = links
        self._analytics = analytics
        self._clicks = clicks
        self._download_lock = asyncio.Lock()  # each download reads the records of many links

    async def show_all(self, request: Request, principal: Principal) -> Response:
        """Show the clicks on all links. With the parameter `tag`, as in the list, redirect to the page of that tag."""
        parameters = dict(request.query_params)
        if tag := parameters.pop("tag", "").strip():
            return redirect(f"{tag_url(normalise_tag(tag, 'tag'))}?{urlencode(parameters)}".removesuffix("?"))
        view = View.read(ALL_CLICKS, request.query_params, _DEFAULT_PERIOD, [*PERIODS, *CALENDAR_PERIODS])
        if view.period in CALENDAR_PERIODS:
            view = replace(view, period="", dates=dates_of(view.period, self._analytics.calendar.today))
        return await self._show(request, principal, view, None)

    async def show_tags(self, request: Request, principal: Principal) -> Response:
        """Show the tags by name, beginning at the query parameter `start`.

        With a period in the URL, the browser then loads the clicks of one tag at a time. Adding them all up at once
        could take seconds. With the parameter `csv`, send the tags of the page as a file. With `names`, send only
        the first names as a JSON array, which tag fields suggest. With `renamed`, send the current name of that tag
        as JSON, or null if it has not been renamed.
        """
        if "names" in request.query_params:
            names = await self._links.tags.names(principal, _SUGGESTED_TAGS)
            return JSONResponse(names, headers={"Cache-Control": "no-store"})
        if old_name := request.query_params.get("renamed"):
            name = await self._links.tags.find_new_name(principal, old_name)
            return JSONResponse(name, headers={"Cache-Control": "no-store"})
        first = request.query_params.get("start", "").strip()[:MAX_TAG_LENGTH]
        view = replace(self._view_of_tags(request), start=first, is_sorted=request.query_params.get("sort") == "clicks")
        period = self._clicks.periods(view, is_group=True)[0] if view.period_parameters else None
        tags = await self._links.tags.summaries(principal, first, _TAGS_ON_A_PAGE + 1)
        shown = list(tags[:_TAGS_ON_A_PAGE])
        if "csv" in request.query_params:
            return csv_download(await self._tags_as_csv(view, shown), ["tags"], period, self._analytics.calendar.zone)
        if view.is_sorted:  # with a period, the browser sorts them again
            shown.sort(key=lambda tag: -1 if tag.clicks is None else tag.clicks, reverse=True)
        return await render(
            "tags.html",
            message=tag_message(request.query_params),
            tags=shown,
            first=first,
            next_name=tags[-1].name if len(tags) > _TAGS_ON_A_PAGE else "",
            view=view,
            dates=period and format_period(period),
            is_period_replaced=self._clicks.is_too_old_for_groups(request.query_params),
            periods={**self._clicks.group_periods(), "": Message("All time")},
            days=self._clicks.available_days(is_group=True),
        )

    async def _tags_as_csv(self, view: View, tags: Sequence[TagSummary]) -> str:
        rows = []
        async with time_limit(MAX_DOWNLOAD_SECONDS), self._download_lock:
            for tag in tags:
                with suppress(NotFound):  # the tag has lost its last link meanwhile
                    rows.append(await self._row_of_tag(view, tag))
        if view.is_sorted:
            rows.sort(key=lambda row: row["clicks"] or 0, reverse=True)
        return to_csv({"items": rows}, ["tag", "links", "clicks"])

    async def _row_of_tag(self, view: View, tag: TagSummary) -> Mapping[str, Any]:
        """Return the cells of a tag. The row has a note if its numbers are missing or incomplete."""
        if not view.period_parameters:
            row = {"tag": tag.name, "links": tag.links, "clicks": tag.clicks}
            return row if tag.clicks is not None else {**row, "note": "Choose a period to get these numbers."}
        group = await self._analytics.find_group(tag.name)
        total = await self._clicks.read_total(view, group)
        row = {"tag": tag.name, "links": len(group.codes), "clicks": total.clicks, "previous_clicks": total.previous}
        return {**row, "note": "Only the most clicked links are included."} if group.is_capped else row

    def _view_of_tags(self, request: Request) -> View:
        """Return the requested view. A period that is too old is replaced with the longest possible one."""
        if self._clicks.is_too_old_for_groups(request.query_params):
            return View(TAGS, list(self._clicks.group_periods())[-1])
        return View.read(TAGS, request.query_params, "")

    async def show_tag(self, request: Request, principal: Principal) -> Response:
        """Show the clicks on the links with a tag. With the parameter `total`, send cells for the list of tags."""
        tag = normalise_tag(request.path_params["tag"], "tag")
        try:
            group = await self._analytics.find_group(tag)
        except NotFound:
            if name := await self._links.tags.find_new_name(principal, tag):
                return _open_renamed(request, tag, name)
            if is_scripted(request):  # the browser shows the error on the current page
                raise
            return await render("unknown_tag.html", status=404, tag=tag)
        periods = self._clicks.group_periods()
        view = View.read(tag_url(group.tag), request.query_params, list(periods)[-1], [*periods, ALL_TIME])
        is_page = not (is_partial(request) or "csv" in request.query_params)
        if is_page and self._clicks.is_too_old_for_groups(request.query_params):
            view = replace(view, period=list(periods)[-1], dates=None)
        if view.period == ALL_TIME and "total" in request.query_params:
            return await render("tag_all_time.html", by_link=await self._clicks.read_all_time_by_link(group), view=view)
        if view.period == ALL_TIME:
            view = replace(view, all_time_start=await self._start_of_all_time(principal, group))
            if view.all_time_start is None:
                return await self._show_totals(request, principal, replace(view, value=None), group)
        if "total" in request.query_params:
            return await render("tag_total.html", total=await self._clicks.read_total(view, group), group=group)
        return await self._show(request, principal, view, group)

    async def _start_of_all_time(self, principal: Principal, group: LinkGroup) -> date | None:
        """Return when the first link was created, or None if the group is too large or too old for a graph."""
        if len(group.codes) > MAX_LINKS_FOR_GRAPH:
            return None
        links = (await find_links(self._links, principal, group.codes)).values()
        zone, today = self._analytics.calendar.zone, self._analytics.calendar.today
        first = min([today, *(link.created_at.astimezone(zone).date() for link in links)])
        fits_series = (today - first.replace(day=1)).days < MAX_BUCKETS
        return first if fits_series and first >= self._analytics.calendar.first_day else None

    async def _show(self, request: Request, principal: Principal, view: View, group: LinkGroup | None) -> Response:
        """Return the page, a CSV file, or only the clicks for a page that is open."""
        view, zone = self._clicks.in_requested_zone(view, request.query_params), reader_zone(request)
        if request.query_params.get("csv"):
            return await self._download(request, principal, view, group)
        subject = group or ALL_LINKS
        clicks, explanation = await asyncio.gather(self._clicks.read(view, subject), self._clicks.explain(view))
        links = await find_links(self._links, principal, clicks.top_links if clicks else ())
        other_view = self._clicks.in_other_zone(view, zone)
        trends = await read_source_trends(self._analytics, clicks, links) if clicks else {}
        part = await render_clicks(view, clicks, explanation, zone, other_view=other_view, links=links, trends=trends)
        return await self._respond(request, principal, view, group, part=part, links=links)

    async def _show_totals(self, request: Request, principal: Principal, view: View, group: LinkGroup) -> Response:
        """Like `_show`, for the totals of the links with a tag. They have no graph and no breakdowns."""
        totals = await self._clicks.read_all_time_by_link(group)
        if content := request.query_params.get("csv"):
            if content not in _TABLES:
                raise NotFound(Message("There is no such table."))
            async with time_limit(MAX_DOWNLOAD_SECONDS), self._download_lock:
                table = await _TABLES[content](links_with_totals(self._links, principal, totals), {})
            return csv_download(table, [group.tag, *_FILE_NAMES[content]], None, self._analytics.calendar.zone)
        ranking = dict(islice(totals.items(), MAX_RANKED_LINKS))
        links = await find_links(self._links, principal, ranking)
        part = await render_totals(view, sum(totals.values()), ranking, links)
        return await self._respond(request, principal, view, group, part=part, links=links)

    async def _was_renamed(self, principal: Principal, old_name: str | None, group: LinkGroup | None) -> bool:
        """Whether the tag had this name. Bookmarks and other sites lead here, so the URL alone proves nothing."""
        if not (old_name and group):
            return False
        try:
            return await self._links.tags.find_new_name(principal, old_name) == group.tag
        except InvalidRequest:
            return False

    async def _respond(
        self,
        request: Request,
        principal: Principal,
        view: View,
        group: LinkGroup | None,
        *,
        part: str,
        links: Mapping[str, Link],
    ) -> Response:
        if is_partial(request):
            return refresh(request, part)
        return await render(
            "group.html",
            message=tag_message(request.query_params),
            clicks=part,
            view=view,
            view_in_service_zone=self._clicks.in_service_zone(view),
            periods={**self._clicks.group_periods(), ALL_TIME: Message("All time")} if group else PERIODS,
            days=self._clicks.available_days(is_group=group is not None, zone=view.zone),
            group=group,
            deleted_count=await self._count_deleted(principal, group) if group else 0,
            is_period_replaced=group is not None and self._clicks.is_too_old_for_groups(request.query_params),
            is_renamed=await self._was_renamed(principal, request.query_params.get("old_name"), group),
            is_editing="edit" in request.query_params,
            campaign_link=group and find_campaign_link(links.values(), group.tag),
            all_links=ListView(),
        )

    async def _count_deleted(self, principal: Principal, group: LinkGroup) -> int | None:
        """Return how many deleted links have the tag, or None if there are too many links or counting fails."""
        if group.is_capped:
            return None
        selection = LinkFilter(tag=group.tag, state=DELETED)
        try:
            async with asyncio.timeout(_MAX_COUNT_SECONDS):
                count = await self._links.count(principal, selection, _MAX_DELETED_LINKS)
        except (TimeoutError, Unavailable):
            return None
        return count if count < _MAX_DELETED_LINKS else None

    async def _download(self, request: Request, principal: Principal, view: View, group: LinkGroup | None) -> Response:
        """Send the table that the query parameter `csv` names."""
        content, name = request.query_params["csv"], group.tag if group else "all"
        if content not in _TABLES:
            clicks = await self._clicks.read(view, group or ALL_LINKS)
            return download_clicks(clicks, view, name, content, reader_zone(request))
        period, before = self._clicks.periods(view, is_group=group is not None)
        if group is None and content != "links":  # the sums would lack the links that only had clicks before
            before = None
        async with time_limit(MAX_DOWNLOAD_SECONDS), self._download_lock:
            codes = sorted(group.codes) if group else None
            clicked = clicked_links(
                self._analytics, self._links, principal, codes, period=period, before=before, value=view.value
            )
            table = await _TABLES[content](clicked, time_columns(period, self._analytics.calendar.first_single_day))
        name_parts = [name, *(view.value or ()), *_FILE_NAMES[content]]
        return csv_download(table, name_parts, period, self._analytics.calendar.zone)


def _open_renamed(request: Request, old_name: str, name: str) -> Response:
    """Redirect to the same view of a renamed tag. A page that is being refreshed shows a message instead."""
    if is_partial(request):
        raise NotFound(Message("This tag has been renamed to “%(tag)s”.", tag=name))
    return redirect(f"{tag_url(name)}?{urlencode({**request.query_params, 'old_name': old_name})}")
