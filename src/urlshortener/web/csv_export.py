"""Sends links as a CSV file."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import TypeVar

from starlette.concurrency import iterate_in_threadpool
from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

from urlshortener.backoff import Backoff
from urlshortener.errors import Unavailable
from urlshortener.links.link import ClickTotal, Link
from urlshortener.links.selection import LinkFilter, PageCursor
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.telemetry import LOG
from urlshortener.transfer.spreadsheet import EXPORTED_COLUMNS, format_rows, link_cells

LINKS_PER_PAGE = 500
_LINKS_PER_STEP = 20
BYTE_ORDER_MARK = "\ufeff"  # without it, Excel does not read the file as UTF-8
_HEADERS = {"Content-Disposition": 'attachment; filename="links.csv"'}
_MAX_ATTEMPTS = 5
_FIRST_DELAY_SECONDS = 0.5
_MAX_DELAY_SECONDS = 4.0
_INCOMPLETE = "This file is incomplete, because the database did not respond. Download it again."

Result = TypeVar("Result")
Cursor = TypeVar("Cursor")
Rows = Sequence[Sequence[str]]
ReadClicks = Callable[[Principal, Sequence[Link]], Awaitable[Mapping[str, ClickTotal]]]
"""Returns the clicks of links by code. Links without clicks may be left out."""


async def csv_file(read_clicks: ReadClicks, principal: Principal, listed: Sequence[Link], origin: str) -> Response:
    """Return the links in `listed`."""
    parts = [BYTE_ORDER_MARK + format_rows([EXPORTED_COLUMNS])]
    for start in range(0, len(listed), LINKS_PER_PAGE):
        parts.append(await _rows(read_clicks, principal, listed[start : start + LINKS_PER_PAGE], origin))
    return Response("".join(parts), headers=_HEADERS, media_type="text/csv")


async def _rows(read_clicks: ReadClicks, principal: Principal, listed: Sequence[Link], origin: str) -> str:
    clicks = await read_clicks(principal, listed)
    return "".join([format_rows(rows) async for rows in link_rows(listed, origin, clicks)])


async def link_rows(listed: Sequence[Link], origin: str, clicks: Mapping[str, ClickTotal]) -> AsyncIterator[Rows]:
    """Yield the rows of these links in small batches, and let redirects run in between."""
    for start in range(0, len(listed), _LINKS_PER_STEP):
        await asyncio.sleep(0)
        yield [link_cells(link, origin, clicks.get(link.code)) for link in listed[start : start + _LINKS_PER_STEP]]


async def export_links(
    links: LinkService, principal: Principal, selection: LinkFilter, sort: str, origin: str, *, read_clicks: ReadClicks
) -> StreamingResponse:
    """Return all links that match the filter. Only one page of links is in memory at a time."""

    async def read(after: PageCursor | None) -> tuple[str, PageCursor | None]:
        """Return the rows of a page, and the cursor of the next page."""
        page = await links.list(principal, LINKS_PER_PAGE, after, selection, sort)
        return await _rows(read_clicks, principal, page.links, origin), page.next

    return await stream_csv(EXPORTED_COLUMNS, read, _HEADERS)


async def stream_csv(
    columns: Sequence[str],
    read: Callable[[Cursor | None], Awaitable[tuple[str, Cursor | None]]],
    headers: Mapping[str, str],
) -> StreamingResponse:
    """Send a table page by page. `read` returns the rows of a page, and the cursor of the next one or None.

    The first page is read before the response begins, so that an error can still change the status.
    """
    first = await read(None)

    async def parts() -> AsyncIterator[str]:
        yield BYTE_ORDER_MARK + format_rows([columns])
        rows, after = first
        while True:
            yield rows
            if after is None:
                return
            try:
                rows, after = await read_with_retries(partial(read, after))
            except Unavailable:
                yield format_rows([[_INCOMPLETE]])
                raise

    return StreamedDownload(parts(), headers=headers, media_type="text/csv")


async def read_with_retries(read: Callable[[], Awaitable[Result]]) -> Result:
    """Repeat a read while it raises Unavailable, so that a short outage does not end a long download."""
    backoff = Backoff(_FIRST_DELAY_SECONDS, _MAX_DELAY_SECONDS)
    for _ in range(_MAX_ATTEMPTS - 1):
        try:
            return await read()
        except Unavailable:
            await asyncio.sleep(backoff.next_seconds())
    return await read()


class StreamedDownload(StreamingResponse):
    """A response that is not completed if the database becomes unavailable.

    The server then closes the connection, so that clients report a failed download.
    """

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["method"] == "HEAD":  # the server would discard the content
            self.body_iterator = iterate_in_threadpool(())
        await super().__call__(scope, receive, send)

    async def stream_response(self, send: Send) -> None:
        try:
            await super().stream_response(send)
        except Unavailable as error:
            LOG.warning("export_aborted", extra={"detail": error.detail})
