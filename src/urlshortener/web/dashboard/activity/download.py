"""Sends the entries of the page "Activity" as a CSV file, for example for an audit."""

from collections.abc import Iterator, Mapping, Sequence

from starlette.responses import Response

from urlshortener.links.history import ActivityEntry, ChangeCursor
from urlshortener.links.reversal import SEARCHED_CHANGES
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_cell, format_rows
from urlshortener.web.csv_export import stream_csv
from urlshortener.web.dashboard.activity.rows import AccountEntry, Entry, ReadEntries
from urlshortener.web.dashboard.clicks.downloads import csv_headers

_COLUMNS = "time", "by", "action", "subject", "field", "old_value", "new_value"
_ENTRIES_PER_READ = 100  # an entry can need 100 kB


async def download_activity(links: LinkService, principal: Principal, read: ReadEntries, name: str) -> Response:
    """Return all entries, newest first, with a row for each changed field. Times are in UTC.

    `name` becomes a part of the file name.
    """

    async def read_part(before: ChangeCursor | None) -> tuple[str, ChangeCursor | None]:
        """Return the rows of some entries, and the cursor of the next ones."""
        entries = await read(_ENTRIES_PER_READ, before)
        created = [entry.code for entry in entries if isinstance(entry, ActivityEntry) and not entry.change.fields]
        targets = await _first_targets(links, principal, created)
        return _format(entries, targets), entries[-1].cursor if len(entries) == _ENTRIES_PER_READ else None

    return await stream_csv(_COLUMNS, read_part, csv_headers(["activity", name]))


async def _first_targets(links: LinkService, principal: Principal, codes: Sequence[str]) -> Mapping[str, str]:
    """Return the targets with which links were created, by code. Links with too many changes are left out."""
    found = await links.get_many(principal, codes)
    targets = {code: link.target for code, link in found.items() if link.version == 1}
    for code, history in (await links.histories(principal, found.keys() - targets.keys(), SEARCHED_CHANGES)).items():
        if history.next is None:
            earlier = [change.fields["target"][0] for change in history.changes if "target" in change.fields]
            targets[code] = earlier[-1] if earlier else found[code].target
    return targets


def _format(entries: Sequence[Entry], first_targets: Mapping[str, str]) -> str:
    rows = (
        (entry.change.changed_at, entry.change.changed_by, *row)
        for entry in entries
        for row in _details(entry, first_targets)
    )
    return format_rows([escape_formula(format_cell(value)) for value in row] for row in rows)


def _details(entry: Entry, first_targets: Mapping[str, str]) -> Iterator[tuple[object, ...]]:
    """Yield the action, the subject, the field, and its old and new value."""
    if isinstance(entry, AccountEntry):
        change = entry.change
        yield change.action, change.account, change.role and "role", None, change.role
    elif not entry.change.fields:
        yield "link_created", entry.code, "url", None, first_targets.get(entry.code)
    else:
        for field, (old, new) in entry.change.fields.items():
            yield "link_changed", entry.code, "url" if field == "target" else field, old, new
