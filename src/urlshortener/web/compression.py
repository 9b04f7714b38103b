"""Compresses HTML pages and SVG images with gzip.

gzip replaces repeated text with references. If a page contains a secret and text from an attacker, its size therefore
shows whether they match (BREACH). Where another site may have chosen the URL, private pages are compressed without
references, with Huffman coding only.
"""

import asyncio
import zlib

from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from urlshortener.web.negotiation import preferences

_LEVEL = 4
_GZIP = 16 + zlib.MAX_WBITS
_MAX_BYTES_IN_LOOP = 64 * 1024  # larger pages are compressed in a thread, so that redirects do not wait


def accepts_gzip(request: Request) -> bool:
    return "gzip" in preferences(request.headers.getlist("accept-encoding"))


async def compress_page(request: Request, response: Response, *, always_fully: bool = False) -> Response:
    """Compress the response if it is HTML or SVG and the client accepts gzip. Return the same response.

    Set `always_fully` if BREACH would reveal nothing new about the page.
    """
    if not isinstance(response, HTMLResponse) and response.media_type != "image/svg+xml":
        return response
    response.headers.add_vary_header("Accept-Encoding")
    if not response.body or not accepts_gzip(request):
        return response
    strategy = zlib.Z_DEFAULT_STRATEGY if always_fully or _is_chosen_by_reader(request) else zlib.Z_HUFFMAN_ONLY
    if len(response.body) > _MAX_BYTES_IN_LOOP:
        response.body = await asyncio.to_thread(_gzip, response.body, strategy)
    else:
        response.body = _gzip(response.body, strategy)
    response.headers.update({"Content-Encoding": "gzip", "Content-Length": str(len(response.body))})
    return response


def _is_chosen_by_reader(request: Request) -> bool:
    """Whether the browser says that the request comes from one of our pages, a bookmark or the address bar."""
    return request.headers.get("sec-fetch-site") in ("same-origin", "none")


def _gzip(content: bytes | memoryview, strategy: int) -> bytes:
    compressor = zlib.compressobj(_LEVEL, wbits=_GZIP, strategy=strategy)
    return compressor.compress(content) + compressor.flush()
