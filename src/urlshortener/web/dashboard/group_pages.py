"""The pages with the clicks on all links, and on the links with a tag."""

import asyncio
import time
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.day_record import ALL_LINKS
from urlshortener.analytics.link_groups import MAX_LINKS, LinkGroup
from urlshortener.errors import NotFound
from urlshortener.links.selection import CLICKS, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.tags import normalise_tag
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import ALL_CLICKS
from urlshortener.web.dashboard.clicks import PERIODS, Clicks, ClicksReader, View
from urlshortener.web.dashboard.clicks_part import refresh, render_clicks
from urlshortener.web.dashboard.list_view import ListView
from urlshortener.web.dashboard.render import has_run_script, is_partial, reader_zone, render, render_text, tag_url

_DEFAULT_PERIOD = "30d"
_TAG_PERIODS = {name: label for name, label in PERIODS.items() if name != "12m"}  # older days are merged into months
_MAX_KEPT = 16
# How long the most clicked links of a large tag are reused, because finding them is slow.
_KEPT_SECONDS = 60.0
_KEPT_SECONDS_IN_OPEN_PAGE = 600.0
_MAX_LINKS_WITHOUT_DEFERRING = 40  # adding up the clicks on more links would delay the page


@dataclass(slots=True)
class _Tagged:
    """The links with a tag."""

    codes: frozenset[str]  # at most MAX_LINKS + 1
    found_at: float = field(default_factory=time.monotonic)
    group: LinkGroup | None = None  # set when the clicks are first needed
    shown_periods: set[str] = field(default_factory=set)

    def is_current(self, codes: frozenset[str], max_age: float) -> bool:
        """Whether this can be reused after a new search has found these codes."""
        if min(len(codes), len(self.codes)) > MAX_LINKS:  # both are only some of the links
            return time.monotonic() < self.found_at + max_age
        return codes == self.codes


class GroupPages:
    """Shows the clicks on a group of links, in the same layout as for a single link."""

    def __init__(self, links: LinkService, clicks: ClicksReader) -> None:
        self._links = links
        self._clicks = clicks
        self._tagged: OrderedDict[tuple[str, str], _Tagged] = OrderedDict()

    async def show_all(self, request: Request, principal: Principal) -> Response:
        """Show the clicks on all links."""
        view = View.read(ALL_CLICKS, request.query_params, _DEFAULT_PERIOD)
        if content := request.query_params.get("csv"):
            return await self._clicks.download(view, ALL_LINKS, "all", content, reader_zone(request))
        return await self._respond(request, view, await self._render_clicks(request, principal, view, ALL_LINKS))

    async def show_tag(self, request: Request, principal: Principal) -> Response:
        """Show the clicks on the links with a tag.

        The first view of a period must add up the clicks on all these links. If there are many, the page is sent
        without them, and the browser then requests them.
        """
        tag = normalise_tag(request.path_params["tag"], "tag")
        tagged = await self._find_tagged(request, principal, tag)
        total = len(tagged.codes)
        if not total:
            raise NotFound(Message("No link has this tag."))
        view = View.read(tag_url(tag), request.query_params, _DEFAULT_PERIOD, _TAG_PERIODS)
        if content := request.query_params.get("csv"):
            group = await self._group(principal, tag, tagged)
            return await self._clicks.download(view, group, tag, content, reader_zone(request))
        is_first_view = view.period not in tagged.shown_periods
        tagged.shown_periods.add(view.period)
        if is_first_view and total > _MAX_LINKS_WITHOUT_DEFERRING and _can_defer(request, view):
            part = await render_text("clicks_loading.html", view=view, total=min(total, MAX_LINKS))
        else:
            part = await self._render_clicks(request, principal, view, await self._group(principal, tag, tagged))
        return await self._respond(request, view, part, tag, total)

    async def _find_tagged(self, request: Request, principal: Principal, tag: str) -> _Tagged:
        """Find the links with a tag. If they are the same as last time, return the same object."""
        codes = frozenset(await self._links.find_codes(principal, LinkFilter(tag=tag), MAX_LINKS + 1))
        key = principal.space, tag
        known = self._tagged.get(key)
        max_age = _KEPT_SECONDS_IN_OPEN_PAGE if is_partial(request) else _KEPT_SECONDS
        tagged = self._tagged[key] = known if known and known.is_current(codes, max_age) else _Tagged(codes)
        self._tagged.move_to_end(key)
        if len(self._tagged) > _MAX_KEPT:
            self._tagged.popitem(last=False)
        return tagged

    async def _group(self, principal: Principal, tag: str, tagged: _Tagged) -> LinkGroup:
        """Return the links whose clicks are shown. If there are too many, choose those with the most clicks."""
        if tagged.group is None:
            codes: Iterable[str] = tagged.codes
            if len(tagged.codes) > MAX_LINKS:
                page = await self._links.list(principal, MAX_LINKS, None, LinkFilter(tag=tag), CLICKS)
                codes = (link.code for link in page.links)
            tagged.group = LinkGroup(tuple(sorted(codes)))  # sorted, so that it stays the same if the order changes
        return tagged.group

    async def _render_clicks(self, request: Request, principal: Principal, view: View, subject: str | LinkGroup) -> str:
        clicks, explanation = await asyncio.gather(self._clicks.read(view, subject), self._clicks.explain(view))
        titles = await self._find_titles(principal, clicks)
        return await render_clicks(view, clicks, explanation, reader_zone(request), titles=titles)

    async def _respond(
        self, request: Request, view: View, part: str, tag: str | None = None, total: int = 0
    ) -> Response:
        if is_partial(request):
            return refresh(request, part)
        return await render(
            "group.html",
            clicks=part,
            view=view,
            periods=_TAG_PERIODS if tag else PERIODS,
            days=self._clicks.available_days(is_group=tag is not None),
            tag=tag,
            total=total,
            max_links=MAX_LINKS,
            all_links=ListView(),
        )

    async def _find_titles(self, principal: Principal, clicks: Clicks | None) -> Mapping[str, str | None]:
        """Return the titles of the most clicked links, by code. Deleted links are left out."""
        if not clicks or not clicks.top_links:
            return {}
        codes = tuple(clicks.top_links)
        page = await self._links.list(principal, len(codes), None, LinkFilter(codes=codes))
        return {link.code: link.title for link in page.links}


def _can_defer(request: Request, view: View) -> bool:
    """Whether the browser can request the clicks after the page.

    Custom dates are excluded, because invalid ones need an error page. So is the explanation, because the browser
    scrolls to it when the page arrives.
    """
    return has_run_script(request) and not is_partial(request) and view.dates is None and not view.is_explained
