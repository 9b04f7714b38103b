"""Renders the pages, and serves the files that they load. They load nothing from other hosts."""

import asyncio
import gzip
import hashlib
import re
import time
from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from datetime import UTC, tzinfo
from functools import cache
from importlib import resources
from typing import Any
from urllib.parse import quote, urlencode

from rjsmin import jsmin  # type: ignore[import-untyped]
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Route

from urlshortener.accounts.credentials import Credentials
from urlshortener.analytics.link_groups import MAX_LINKS
from urlshortener.analytics.service import MAX_RANKED_LINKS
from urlshortener.analytics.time_series import parse_zone
from urlshortener.branding.brand import Brand, is_color
from urlshortener.errors import InvalidParameter, NotFound
from urlshortener.links.history import has_original_value
from urlshortener.links.own_hosts import is_loopback
from urlshortener.links.tags import MAX_TAG_LENGTH
from urlshortener.messages import Message, plural
from urlshortener.principal import KEY_NAME_PREFIX, Principal
from urlshortener.web.compression import accepts_gzip, compress_page, is_chosen_by_reader
from urlshortener.web.dashboard import ACTIVITY, SCHEDULE, TAGS, UNDO, chart
from urlshortener.web.dashboard.clicks.comparison import MAX_GRAPH_LINES, MAX_LINKS_WITH_PREVIOUS
from urlshortener.web.dashboard.clicks.value_icons import value_icon
from urlshortener.web.dashboard.clicks.view import MAX_LINKS_FOR_GRAPH, YESTERDAY, calendar_periods, format_start_of_day
from urlshortener.web.dashboard.labels import (
    DIMENSION_NAMES,
    FORWARD_QUERY_LABELS,
    ROLE_NAMES,
    author_name,
    country_flag,
    readable_url,
    short_target,
    split_address,
    tag_color,
    utm_values,
    value_name,
)
from urlshortener.web.dashboard.scheduled_changes import was_removed_after_use, with_schedule
from urlshortener.web.dashboard.utm_parameters import channels_of, is_campaign, parameters_of
from urlshortener.web.translation import LANGUAGES, load_catalogue, load_formats, load_templates

_HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
        "frame-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "Referrer-Policy": "same-origin",  # with no-referrer, browsers would send `Origin: null` with forms
    "X-Content-Type-Options": "nosniff",
    "X-Robots-Tag": "noindex",
}
_STATIC_HEADERS = {"Cache-Control": "public, max-age=31536000, immutable", "X-Content-Type-Options": "nosniff"}

_STEP_SECONDS = 0.00025

_TYPES = {
    "script.js": "text/javascript",
    "branding.js": "text/javascript",
    "import.js": "text/javascript",
    "live.js": "text/javascript",
    "password.js": "text/javascript",
    "tags.js": "text/javascript",
    "style.css": "text/css",
    "health.css": "text/css",
    "history.css": "text/css",
    "import.css": "text/css",
    "live.css": "text/css",
    "icon.svg": "image/svg+xml",
    "values.svg": "image/svg+xml",
}
_OMITTED = {
    "text/css": rb'/\*.*?\*/\s*|(?<=[{};:,>\n])\s+(?!["\s])|;?\s+(?=})| (?=[{>])',  # comments and needless spaces
    "image/svg+xml": rb"<!--.*?-->|\n",
}


def _read_static_file(name: str) -> bytes:
    """Read a file without its comments and needless spaces, which would add to the size of a first visit."""
    folder = resources.files(__package__) / "static"
    content = (folder / name).read_bytes()
    if name == "script.js":  # includes htmx, because one file transfers fewer bytes than two
        return b'"use strict";' + (folder / "htmx.min.js").read_bytes() + bytes(jsmin(content))
    if name.endswith(".js"):
        return bytes(jsmin(content))
    return re.sub(_OMITTED[_TYPES[name]], b"", content)


_FILES = {name: _read_static_file(name) for name in _TYPES}


@cache
def _compressed_files() -> dict[str, bytes]:
    return {name: gzip.compress(content) for name, content in _FILES.items()}


def static_route() -> Route:
    """Serve scripts, styles and icons. Their URLs contain a hash of their content, so browsers may keep them."""
    compressed = _compressed_files()

    async def static(request: Request) -> Response:
        name = request.path_params["name"]
        if name not in _FILES:
            raise NotFound(Message("There is no such file."))
        headers = {**_STATIC_HEADERS, "Vary": "Accept-Encoding"}
        if accepts_gzip(request):
            return Response(compressed[name], headers={**headers, "Content-Encoding": "gzip"}, media_type=_TYPES[name])
        return Response(_FILES[name], headers=headers, media_type=_TYPES[name])

    return Route("/ui/static/{name}", static, methods=["GET"])


def color_route() -> Route:
    """Serve styles that replace the accent color. The URL contains the color, so browsers may keep them."""

    async def styles(request: Request) -> Response:
        brand = Brand(color=f"#{request.path_params['color']}")
        if not is_color(brand.color):
            raise NotFound(Message("There is no such file."))
        light, dark = (f":root {{ --accent: {color} }}" for color in (brand.color_on_light, brand.color_on_dark))
        content = f"{light} @media screen and (prefers-color-scheme: dark) {{ {dark} }}"
        return Response(content, headers=_STATIC_HEADERS, media_type="text/css")

    return Route("/ui/static/colors/{color}.css", styles, methods=["GET"])


def with_compression(route: Route) -> Route:
    """Return a route that responds like this one, with compressed pages.

    Automatic updates are not fully compressed. They appear to come from our own site, but use the URL of the page,
    which another site may have chosen (see web/compression.py).
    """

    async def endpoint(request: Request) -> Response:
        fully = is_chosen_by_reader(request) and not is_partial(request)
        return await compress_page(request, await route.endpoint(request), fully=fully)

    return Route(route.path, endpoint, methods=route.methods)


PRINCIPAL: ContextVar[Principal | None] = ContextVar("principal", default=None)
"""Who has signed in. The templates read it, so that a page offers only what the role allows."""

ASSUMED_ORIGIN: ContextVar[str] = ContextVar("assumed_origin", default="")
"""The address of the page, if it is only known from the request. script.js compares it with the real one."""


def load_dashboard(language: str) -> None:
    """Load everything that the pages need. Pass this function to `preload`."""
    load_catalogue(language)
    load_formats(language)
    for name in _TEMPLATES.list_templates(["html"]):
        _TEMPLATES.get_template(name)


async def render(template: str, *, status: int = 200, **values: Any) -> Response:
    """Render a page. After an error, a form is shown again with status 200, because browsers log error statuses."""
    return html_response(await render_text(template, **values), status)


async def show_progress(
    title: str, action: str, fields: Sequence[tuple[str, object]], count: int, total: int | None = None
) -> Response:
    """Show how many links have been changed so far. With JavaScript, the page sends the fields to `action` at once."""
    response = await render("progress.html", title=title, action=action, fields=fields, count=count, total=total)
    response.headers["HX-Push-Url"] = "false"
    return response


async def ask_to_confirm(
    path: str,
    fields: Mapping[str, object],
    question: str,
    consequence: str,
    button_label: str,
    *,
    warning: str = "",
    cancel_url: str = "",
    credentials: Credentials | None = None,
    preserved_id: str = "",
) -> Response:
    """Render a question. Its button sends the fields and the field `confirmed` to `path`.

    If the question is about ending somebody's access, `credentials` lists the other accounts that they may control.
    htmx keeps the element `preserved_id` of the previous page, hidden, so that the next page can show it again.
    """
    return await render(
        "confirm.html",
        preserved_id=preserved_id,
        credentials=credentials,
        path=path,
        cancel_url=cancel_url or path,
        fields=fields,
        question=question,
        warning=warning,
        consequence=consequence,
        button_label=button_label,
    )


def html_response(content: str, status: int = 200) -> Response:
    """Send a page, or a part of it."""
    return HTMLResponse(content, status, _HEADERS)


async def render_text(template: str, **values: Any) -> str:
    """Render a template, and yield to the event loop about every 0.25 ms.

    A thread would delay redirects for longer, because it keeps Python's global lock (GIL) for 5 ms at a time.
    """
    values |= {"principal": PRINCIPAL.get(), "assumed_origin": ASSUMED_ORIGIN.get()}
    pieces, pause_at = [], time.monotonic() + _STEP_SECONDS
    for piece in _TEMPLATES.get_template(template).generate(values):
        pieces.append(piece)
        if time.monotonic() >= pause_at:
            await asyncio.sleep(0)
            pause_at = time.monotonic() + _STEP_SECONDS
    return "".join(pieces)


def redirect(url: str) -> Response:
    """Redirect the browser to another page with GET, also after a form.

    The referrer is reduced to its origin, which `is_same_origin` needs. Its path may contain a token.
    """
    return RedirectResponse(url, 303, {"Cache-Control": "no-store", "Referrer-Policy": "strict-origin"})


def is_scripted(request: Request) -> bool:
    """Whether script.js displays errors on the current page, which keeps what the user has typed."""
    return "hx-request" in request.headers


def is_partial(request: Request) -> bool:
    """Whether the response updates only a part of the page in the browser."""
    return "hx-request" in request.headers and "hx-boosted" not in request.headers


def page_start(request: Request, parameter: str) -> int:
    """Return the position of the first item to show, from a query parameter; 0 if it is missing or invalid."""
    text = request.query_params.get(parameter, "")
    return int(text) if re.fullmatch("[0-9]{1,4}", text) else 0


def reader_zone(request: Request) -> tzinfo:
    """The time zone of the reader, which script.js stores in a cookie; UTC without one."""
    try:
        return parse_zone(request.cookies.get("timezone", "UTC"))
    except InvalidParameter:
        return UTC


def truncate(text: str, max_length: int) -> str:
    """Shorten a text to this many characters, and add an ellipsis if any were removed."""
    return text if len(text) <= max_length else f"{text[:max_length]}…"


def count_links(count: int) -> str:
    return plural("%(num)s link", "%(num)s links", count)


@cache
def _static_url(name: str) -> str:
    return f"/ui/static/{name}?v={hashlib.sha256(_FILES[name]).hexdigest()[:12]}"


def link_url(code: str) -> str:
    """The page of a link. Codes may contain any printable character."""
    return "/ui/links/" + quote(code, safe="")


def _schedule_url(code: str) -> str:
    return f"{SCHEDULE}/{quote(code, safe='')}"


def tag_url(tag: str) -> str:
    """The page with the clicks on the links with this tag."""
    if tag in (".", ".."):  # browsers would resolve these as relative paths; `normalise_tag` removes the space
        tag += " "
    return f"{TAGS}/{quote(tag, safe='')}"


def undo_url(name: str, since: str, skip: str = "") -> str:
    """The preview of undoing what a person or a key has done since a time (RFC 3339). For `skip`, see UndoPage."""
    return f"{UNDO}?{urlencode({'name': name, 'since': since} | ({'skip': skip} if skip else {}))}"


def _activity_url(name: str) -> str:
    return f"{ACTIVITY}?{urlencode({'name': name})}"


def return_fields(form: Mapping[str, str]) -> Mapping[str, str]:
    """Return the fields of a form that `return_url` reads."""
    return {name: form.get(name, "") for name in ("since", "skip", "from_activity")}


def return_url(name: str, form: Mapping[str, str]) -> str:
    """Return the URL of the undo preview or the activity page that sent the form, or an empty string.

    After a confirmation, the activity page reports that the key was revoked or the person was removed.
    """
    if form.get("since"):
        return undo_url(name, form["since"], form.get("skip", ""))
    if not form.get("from_activity"):
        return ""
    return _activity_url(name) + ("&revoked=1" if "confirmed" in form else "")


_TEMPLATES = load_templates(__package__)
_TEMPLATES.globals |= {
    "static_url": _static_url,
    "link_url": link_url,
    "schedule_url": _schedule_url,
    "tag_color": tag_color,
    "tag_url": tag_url,
    "activity_url": _activity_url,
    "key_name_prefix": KEY_NAME_PREFIX,
    "undo_url": undo_url,
    "count_links": count_links,
    "scale_ticks": chart.ticks,
    "yesterday_label": YESTERDAY,
    "calendar_periods": calendar_periods,
    "format_start_of_day": format_start_of_day,
    "has_original_value": has_original_value,
    "was_removed_after_use": was_removed_after_use,
    "with_schedule": with_schedule,
    "readable_url": readable_url,
    "is_campaign": is_campaign,
    "parameters_of": parameters_of,
    "channels_of": channels_of,
    "short_target": short_target,
    "utm_values": utm_values,
    "split_address": split_address,
    "is_loopback": is_loopback,
    "max_group_links": MAX_LINKS,
    "max_graph_lines": MAX_GRAPH_LINES,
    "max_links_for_graph": MAX_LINKS_FOR_GRAPH,
    "max_links_with_previous": MAX_LINKS_WITH_PREVIOUS,
    "max_ranked_links": MAX_RANKED_LINKS,
    "max_tag_length": MAX_TAG_LENGTH,
    "languages": LANGUAGES,
    "dimension_names": DIMENSION_NAMES,
    "forward_query_labels": FORWARD_QUERY_LABELS,
    "role_names": ROLE_NAMES,
    "country_flag": country_flag,
    "value_icon": value_icon,
    "value_name": value_name,
}
_TEMPLATES.filters["author_name"] = author_name
