"""Compresses HTML pages and SVG images with gzip.

gzip replaces repeated text with references. If a page contains a secret and text from an attacker, its size therefore
shows whether they match (BREACH). Where another site may have chosen the URL, private pages are compressed without
references, with Huffman coding only, except for marked parts.

A template marks a part with `<!--compress-->` and `<!--/compress-->`. References are then used within this part. It
must not contain both a secret and free text from the URL or from a visitor, such as a filter or a referrer. For the
exceptions, see docs/decisions/0017-pages.md. Users cannot insert these markers, because their text is escaped.
"""

import asyncio
import gzip
import struct
import zlib
from collections.abc import Iterator

from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from urlshortener.web.negotiation import preferences

_LEVEL = 6
_GZIP_HEADER = bytes.fromhex("1f8b08000000000000ff")  # RFC 1952: deflate, without a file name or a time
_START, _END = b"<!--compress-->", b"<!--/compress-->"
_MAX_BYTES_IN_LOOP = 64 * 1024  # larger pages are compressed in a thread, so that redirects do not wait


def accepts_gzip(request: Request) -> bool:
    return "gzip" in preferences(request.headers.getlist("accept-encoding"))


async def compress_page(request: Request, response: Response, *, fully: bool) -> Response:
    """Compress the response if it is HTML or SVG and the client accepts gzip. Return the same response.

    Set `fully` only if the page is public, or if no other site can have chosen its URL.
    """
    if not isinstance(response, HTMLResponse) and response.media_type != "image/svg+xml":
        return response
    response.headers.add_vary_header("Accept-Encoding")
    if not response.body or not accepts_gzip(request):
        return response
    compress = _gzip_fully if fully else _gzip_marked_parts
    content = bytes(response.body)
    is_large = len(content) > _MAX_BYTES_IN_LOOP
    response.body = await asyncio.to_thread(compress, content) if is_large else compress(content)
    response.headers.update({"Content-Encoding": "gzip", "Content-Length": str(len(response.body))})
    return response


def is_chosen_by_reader(request: Request) -> bool:
    """Whether the browser says that the request comes from one of our pages, a bookmark or the address bar.

    This is false for a reload, because script.js may reload a page that another site has opened. Browsers send the
    same header with some other requests, such as a form without scripts. These pages are just less compressed.
    """
    is_reload = "cache-control" in request.headers
    return request.headers.get("sec-fetch-site") in ("same-origin", "none") and not is_reload


def _gzip_fully(content: bytes) -> bytes:
    return gzip.compress(content, _LEVEL, mtime=0)


def _gzip_marked_parts(content: bytes) -> bytes:
    """Compress the marked parts fully, and the rest with Huffman coding only."""
    parts = list(_split(content))
    blocks = [_deflate(part, strategy, zlib.Z_SYNC_FLUSH) for part, strategy in parts]
    text = b"".join(part for part, _ in parts)
    end = _deflate(b"", zlib.Z_DEFAULT_STRATEGY, zlib.Z_FINISH) + struct.pack("<II", zlib.crc32(text), len(text))
    return b"".join([_GZIP_HEADER, *blocks, end])


def _split(content: bytes) -> Iterator[tuple[bytes, int]]:
    """Yield the parts between the markers, each with its zlib strategy. Unpaired markers have no effect."""
    *closed, rest = content.split(_END)
    for section in closed:
        before, start, part = section.rpartition(_START)
        yield before, zlib.Z_HUFFMAN_ONLY
        yield part, zlib.Z_DEFAULT_STRATEGY if start else zlib.Z_HUFFMAN_ONLY
    yield rest, zlib.Z_HUFFMAN_ONLY


def _deflate(part: bytes, strategy: int, flush_mode: int) -> bytes:
    """Compress a part without references to other parts. The results can be concatenated."""
    compressor = zlib.compressobj(_LEVEL, wbits=-zlib.MAX_WBITS, strategy=strategy)
    return compressor.compress(part) + compressor.flush(flush_mode)
