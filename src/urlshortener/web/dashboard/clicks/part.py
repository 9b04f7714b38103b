"""The part of a page that shows clicks. The browser refreshes it every few seconds."""

import hashlib
from collections.abc import Mapping, Sequence
from datetime import tzinfo

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.links.link import Link
from urlshortener.web.dashboard.clicks.reader import Clicks
from urlshortener.web.dashboard.clicks.source_trends import Trend, expects_trend_in_last_week
from urlshortener.web.dashboard.clicks.view import View
from urlshortener.web.dashboard.render import html_response, render_text
from urlshortener.web.dashboard.utm_parameters import clicks_by_source


async def render_clicks(
    view: View,
    clicks: Clicks | None,
    explanation: Sequence[str],
    zone: tzinfo,
    *,
    other_view: View,
    target_changes: Mapping[str, int] | None = None,
    links: Mapping[str, Link] | None = None,
    trends: Mapping[str, Trend] | None = None,
    short_url: str = "",
) -> str:
    """Return the part as HTML, with a hash of its content.

    `other_view` is the same view in the other time zone (`ClicksReader.in_other_zone`). `target_changes` is the result
    of `find_target_changes`. `links` has the link of the page, or the most clicked links, by code. `trends` is the
    result of `read_source_trends`. `short_url` is shown as a link if there are no clicks yet.
    """
    part = await render_text(
        "clicks.html",
        view=view,
        other_view=other_view,
        shown=clicks,
        explanation=explanation,
        zone=zone,
        target_changes=target_changes or {},
        links=links or {},
        trends=trends,
        suggests_week=clicks and trends and view.period == "30d" and expects_trend_in_last_week(clicks, trends),
        short_url=short_url,
        by_source=clicks_by_source(clicks.top_links if clicks else {}, links or {}),
    )
    return with_version(part)


async def render_totals(view: View, total: int, ranking: Mapping[str, int], links: Mapping[str, Link]) -> str:
    """Like `render_clicks`, for the clicks since the links were created. `ranking` and `links` are by code."""
    by_source = clicks_by_source(ranking, links)
    part = await render_text("totals.html", view=view, total=total, ranking=ranking, links=links, by_source=by_source)
    return with_version(part)


def with_version(part: str) -> str:
    """Append a hash of the content, which `refresh` needs."""
    return part + _version(part)


def refresh(request: Request, part: str) -> Response:
    """Respond to a refresh. If the browser already shows this content, the response is empty, and the page stays."""
    shown = request.query_params.get("shown", "")
    return Response(status_code=204) if f'value="{shown}"' in part[-_VERSION_LENGTH:] else html_response(part)


def _version(part: str) -> str:
    return f'<input type="hidden" id="shown" name="shown" value="{hashlib.sha256(part.encode()).hexdigest()[:16]}">'


_VERSION_LENGTH = len(_version(""))
