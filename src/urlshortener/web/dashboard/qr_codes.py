"""The QR codes of many links, as a page to print or as a ZIP file with an image for each link."""

import asyncio
import io
import re
import zipfile
from collections.abc import Sequence

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.links.link import Link
from urlshortener.web.dashboard.render import page_start, render
from urlshortener.web.qr_code import QrCodeStyle, inline_qr_code, qr_code

MAX_QR_CODES = 1_000
_QR_CODES_ON_A_PAGE = 40
_STYLE = QrCodeStyle(size=1024)
_NOT_IN_FILE_NAMES = re.compile(r"[^\w .-]+")


async def show_qr_codes(request: Request, links: Sequence[Link], origin: str, back_url: str) -> Response:
    """Return the page, or the ZIP file if the query contains `zip`. There may be at most MAX_QR_CODES links.

    A page has 40 QR codes, from the position `start`. With `all`, the browser appends the following pages to it.
    """
    if "zip" in request.query_params:
        headers = {"Content-Disposition": 'attachment; filename="qr-codes.zip"'}
        return Response(await _zip_file(links, origin), headers=headers, media_type="application/zip")
    start = page_start(request, "start", len(links))
    shown = links[start : start + _QR_CODES_ON_A_PAGE]
    images = await asyncio.to_thread(lambda: [(link, inline_qr_code(origin, link.code)) for link in shown])
    return render(
        "qr_codes.html",
        images=images,
        start=start,
        total=len(links),
        loads_all="all" in request.query_params,
        origin=origin,
        back_url=back_url,
        address=f"{request.url.path}?{request.url.remove_query_params(['start', 'all']).query}",
        limit=MAX_QR_CODES,
    )


async def _zip_file(links: Sequence[Link], origin: str) -> bytes:
    """Return the ZIP file. Each image is drawn separately, because redirects must not wait for all of them."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as file:
        for link in links:
            image = await asyncio.to_thread(qr_code, origin, link.code, "png", _STYLE)
            name = _NOT_IN_FILE_NAMES.sub(" ", f"{(link.title or '')[:80]} {link.code}").strip()
            file.writestr(f"{name}.png", image.body)
    return content.getvalue()
