"""The QR codes of many links, as a page to print or as a ZIP file with a PNG and an SVG image of each."""

import asyncio
import io
import re
import zipfile
from collections.abc import Sequence
from datetime import datetime
from urllib.parse import urlencode

from pydantic import TypeAdapter, ValidationError
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import InvalidParameter
from urlshortener.links.link import Link
from urlshortener.messages import Message
from urlshortener.web.dashboard.render import page_start, reader_zone, render
from urlshortener.web.qr_code import FileType, QrCodeStyle, inline_qr_code, qr_code

MAX_QR_CODES = 1_000
QR_CODES_ON_A_PAGE = 20  # each takes about a millisecond to compute
_MAX_LOADED_AUTOMATICALLY = 40  # these count towards the size limit of a page
_MAX_TOTAL_URL_LENGTH = 1_300  # of the QR codes that are loaded automatically; longer URLs have larger QR codes
_STYLE = QrCodeStyle(size=1024)
_STYLES = TypeAdapter(QrCodeStyle)
_PATHS_IN_ZIP_FILE: dict[FileType, str] = {"png": "{}.png", "svg": "svg/{}.svg"}
_NOT_IN_FILE_NAMES = re.compile(r"[^\w .-]+")


def read_style(request: Request) -> QrCodeStyle:
    """Return the appearance in the query, which has the same parameters as in the API. Raises InvalidParameter."""
    try:
        return _STYLES.validate_python(dict(request.query_params))
    except ValidationError:
        raise InvalidParameter(Message("The form is not complete.")) from None


def links_to_load(request: Request) -> int:
    """Return how many links to load for `show_qr_codes`, counted from the first."""
    if "zip" in request.query_params:
        return MAX_QR_CODES
    return min(page_start(request, "start") + QR_CODES_ON_A_PAGE, MAX_QR_CODES)


async def show_qr_codes(
    request: Request, links: Sequence[Link], origin: str, back_url: str, *, total: int, now: datetime
) -> Response:
    """Return a page that begins at the query parameter `start`, or a ZIP file of all links if `zip` is set.

    `links` may end with the requested page; `total` is the number on all pages.
    """
    if "zip" in request.query_params:
        headers = {"Content-Disposition": 'attachment; filename="qr-codes.zip"'}
        return Response(await _zip_file(links, origin), headers=headers, media_type="application/zip")
    start = page_start(request, "start")
    end = start + QR_CODES_ON_A_PAGE
    return await qr_codes_page(
        request, links[start:end], origin, back_url, total=total, cursor="" if end < total else None, now=now
    )


async def qr_codes_page(
    request: Request,
    links: Sequence[Link],
    origin: str,
    back_url: str,
    *,
    total: int,
    cursor: str | None,
    now: datetime,
) -> Response:
    """Return a page with these links. `cursor` is passed to the next page; it is None if this is the last one.

    If the query contains `all`, the browser loads the following pages and appends them. It does so automatically
    if there are only a few more.
    """
    start = page_start(request, "start")
    end = start + len(links)
    address = f"{request.url.path}?{request.url.remove_query_params(['start', 'cursor', 'all']).query}"
    has_next = cursor is not None and end < MAX_QR_CODES
    return await render(
        "qr_codes.html",
        links=links,
        inline_qr_code=inline_qr_code,
        start=start,
        end=end,
        total=total,
        next_url=f"{address}&{urlencode({'start': end, 'cursor': cursor})}" if has_next else "",
        loads_all="all" in request.query_params,
        loads_automatically=_can_load_automatically(links, origin, total),
        origin=origin,
        back_url=back_url,
        address=address,
        limit=MAX_QR_CODES,
        now=now,
        zone=reader_zone(request),
    )


def _can_load_automatically(links: Sequence[Link], origin: str, total: int) -> bool:
    """Whether all QR codes stay within the size limit. This is estimated from the first page."""
    url_length = max((len(f"{origin}/{link.code}") for link in links), default=0)
    return total <= _MAX_LOADED_AUTOMATICALLY and total * url_length <= _MAX_TOTAL_URL_LENGTH


async def _zip_file(links: Sequence[Link], origin: str) -> bytes:
    """Return the ZIP file. Each image is drawn separately, because redirects must not wait for all of them."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as file:
        for link in links:
            name = _NOT_IN_FILE_NAMES.sub(" ", f"{(link.title or '')[:80]} {link.code}").strip()
            for file_type, path in _PATHS_IN_ZIP_FILE.items():
                image = await asyncio.to_thread(qr_code, origin, link.code, file_type, _STYLE)
                file.writestr(path.format(name), image.body)
    return content.getvalue()
