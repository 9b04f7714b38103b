"""Sends the entries of the page "Activity" as a CSV file, for example for an audit."""

from collections.abc import AsyncIterator, Iterator, Sequence
from functools import partial

from starlette.responses import Response

from urlshortener.errors import Unavailable
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_cell, format_rows
from urlshortener.web.csv_export import BYTE_ORDER_MARK, INCOMPLETE, StreamedDownload, read_with_retries
from urlshortener.web.dashboard.activity.rows import AccountEntry, Entry, ReadEntries
from urlshortener.web.dashboard.clicks.downloads import csv_headers

_COLUMNS = "time", "by", "action", "subject", "field", "old_value", "new_value"
_ENTRIES_PER_READ = 100  # an entry can need 100 kB


async def download_activity(read: ReadEntries, name: str) -> Response:
    """Return all entries, newest first, with a row for each changed field. Times are in UTC.

    `name` becomes a part of the file name. The first entries are read before the response begins, so that an error
    can still change the status.
    """
    first = await read(_ENTRIES_PER_READ, None)

    async def parts() -> AsyncIterator[str]:
        yield BYTE_ORDER_MARK + format_rows([_COLUMNS])
        entries = first
        while entries:
            yield _format(entries)
            try:
                entries = await read_with_retries(partial(read, _ENTRIES_PER_READ, entries[-1].cursor))
            except Unavailable:
                yield format_rows([[INCOMPLETE]])
                raise

    return StreamedDownload(parts(), headers=csv_headers(["activity", name]), media_type="text/csv")


def _format(entries: Sequence[Entry]) -> str:
    rows = ((entry.change.changed_at, entry.change.changed_by, *row) for entry in entries for row in _details(entry))
    return format_rows([escape_formula(format_cell(value)) for value in row] for row in rows)


def _details(entry: Entry) -> Iterator[tuple[object, ...]]:
    """Yield the action, the subject, the field, and its old and new value."""
    if isinstance(entry, AccountEntry):
        change = entry.change
        yield change.action, change.account, change.role and "role", None, change.role
    elif not entry.change.fields:
        yield "link_created", entry.code, None, None, None
    else:
        for field, (old, new) in entry.change.fields.items():
            yield "link_changed", entry.code, "url" if field == "target" else field, old, new
