"""Sends the entries of the page "Activity" as a CSV file, for example for an audit."""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from functools import partial

from starlette.responses import Response

from urlshortener.links.history import ActivityEntry, ChangeCursor, LinkChange
from urlshortener.links.link import Link
from urlshortener.links.reversal import SEARCHED_CHANGES, URL_FIELDS
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_cell, format_rows
from urlshortener.web.csv_export import Rows, read_with_retries, stream_csv
from urlshortener.web.dashboard.activity.rows import AccountEntry, Entry, ReadEntries
from urlshortener.web.dashboard.clicks.downloads import csv_headers
from urlshortener.web.zip_stream import Table

_COLUMNS = "time", "by", "action", "subject", "field", "old_value", "new_value"
_ENTRIES_PER_READ = 100  # an entry can need 100 kB

_Urls = Mapping[str, str | None]  # by field


async def download_activity(links: LinkService, principal: Principal, read: ReadEntries, name: str) -> Response:
    """Return all entries, newest first, with a row for each changed field. Times are in UTC.

    `name` becomes a part of the file name.
    """

    async def read_part(before: ChangeCursor | None) -> tuple[str, ChangeCursor | None]:
        rows, cursor = await _read_rows(links, principal, read, before)
        return format_rows(rows), cursor

    return await stream_csv(_COLUMNS, read_part, csv_headers(["activity", name]))


def activity_table(links: LinkService, principal: Principal, read: ReadEntries) -> Table:
    """Like `download_activity`, for a ZIP file."""

    async def batches() -> AsyncIterator[Rows]:
        before = None
        while True:
            rows, before = await read_with_retries(partial(_read_rows, links, principal, read, before))
            yield rows
            if before is None:
                return

    return Table("activity", _COLUMNS, batches())


async def _read_rows(
    links: LinkService, principal: Principal, read: ReadEntries, before: ChangeCursor | None
) -> tuple[Rows, ChangeCursor | None]:
    """Return the rows of some entries, and the cursor of the next ones."""
    entries = await read(_ENTRIES_PER_READ, before)
    created = [entry.code for entry in entries if isinstance(entry, ActivityEntry) and not entry.change.fields]
    urls = await _original_urls(links, principal, created)
    return _rows_of(entries, urls), entries[-1].cursor if len(entries) == _ENTRIES_PER_READ else None


async def _original_urls(links: LinkService, principal: Principal, codes: Sequence[str]) -> Mapping[str, _Urls]:
    """Return the URLs with which links were created, by code. Links with too many changes are left out."""
    found = await links.get_many(principal, codes)
    urls = {code: _urls_before(link, []) for code, link in found.items() if link.version == 1}
    for code, history in (await links.histories(principal, found.keys() - urls.keys(), SEARCHED_CHANGES)).items():
        if history.next is None:
            urls[code] = _urls_before(found[code], history.changes)
    return urls


def _urls_before(link: Link, changes: Sequence[LinkChange]) -> _Urls:
    """Return the URLs that a link had before these changes, which are newest first."""
    urls = {field: getattr(link, field) for field in URL_FIELDS}
    for change in changes:
        urls |= {field: change.fields[field][0] for field in URL_FIELDS & change.fields.keys()}
    return urls


def _rows_of(entries: Sequence[Entry], original_urls: Mapping[str, _Urls]) -> Rows:
    rows = (
        (entry.change.changed_at, entry.change.changed_by, *row)
        for entry in entries
        for row in _details(entry, original_urls)
    )
    return [[escape_formula(format_cell(value)) for value in row] for row in rows]


def _details(entry: Entry, original_urls: Mapping[str, _Urls]) -> Iterator[tuple[object, ...]]:
    """Yield the action, the subject, the field, and its old and new value."""
    if isinstance(entry, AccountEntry):
        change = entry.change
        yield change.action, change.account, change.role and "role", None, change.role
    elif not entry.change.fields:
        urls = original_urls.get(entry.code, {})
        yield "link_created", entry.code, "url", None, urls.get("target")
        if urls.get("expired_url"):
            yield "link_created", entry.code, "expired_url", None, urls["expired_url"]
    else:
        for field, (old, new) in entry.change.fields.items():
            yield "link_changed", entry.code, "url" if field == "target" else field, old, new
