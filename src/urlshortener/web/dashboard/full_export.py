"""Sends all links and their stored clicks as one ZIP file."""

from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from datetime import date
from functools import partial

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.access_record import date_of
from urlshortener.analytics.breakdown import values_in
from urlshortener.analytics.day_record import ALL_LINKS, BOTS, VISITORS, DayRecord, add_numbers, clicks_by_people
from urlshortener.analytics.service import AnalyticsService
from urlshortener.links.selection import ALL, DELETED, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import EXPORTED_COLUMNS
from urlshortener.web.csv_export import LINKS_PER_PAGE, Rows, StreamedDownload, link_rows, read_with_retries
from urlshortener.web.dashboard.audit_tables import README as AUDIT_README
from urlshortener.web.dashboard.audit_tables import AuditTables
from urlshortener.web.dashboard.link_counts import click_totals
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.zip_stream import MAX_ROWS, Table, zip_stream

_LINKS_PER_STEP = 10  # a link can have a hundred records of 5 kB each
_TOTALS = ("clicks", "bots", "visitors_with_bots")

_README = """\
Links and clicks of {origin}, exported on {now:%Y-%m-%d} at {now:%H:%M} ({zone}).

links.csv            All links, with their settings and total clicks. The active ones can be imported again.
deleted-links.csv    Deleted links that can still be restored.
clicks-by-day.csv    The clicks of each link by day, since {first_day_with_clicks}.
clicks-by-month.csv  The clicks of each link by month, since {first_day}.
breakdowns.csv       The clicks of each link by source, country, city, browser, system and device, since {first_day}.

- "clicks" are clicks by people. Bots are counted separately. "visitors_with_bots" counts each visitor once a day.
- Before {first_single_day}, breakdowns and visitors are only stored by month. Those breakdowns have no day, and
  clicks-by-day.csv has no visitors for those days.
- In breakdowns.csv, each click by a person appears once for every dimension. Filter by one dimension before you add
  them up. Clicks from an unknown city have no row for the city. Rare values may be combined as "other".
- The dimension "source" is called "Referrer" on the pages. It is not the utm_source of the link.
- Days begin at midnight in {zone}. Times in links.csv and deleted-links.csv are in UTC.
- The files are written one after another, so a later one can include more of today's clicks. If a link is deleted
  during the download, it may be missing. If it is restored, it may be in both links.csv and deleted-links.csv.
- A table with more than {max_rows:,} rows continues in additional files, such as breakdowns-2.csv.
- This is not a backup: clicks and history cannot be imported.
"""

_Records = Sequence[tuple[int, DayRecord]]  # (day, record) pairs of one link


class FullExport:
    """Downloads all links with their clicks and breakdowns."""

    def __init__(
        self, links: LinkService, analytics: AnalyticsService, audit: AuditTables, public_url: PublicUrl
    ) -> None:
        self._links = links
        self._analytics = analytics
        self._audit = audit
        self._public_url = public_url

    async def download(self, request: Request, principal: Principal) -> Response:
        """Send the ZIP file. If a database stays unavailable, the download fails."""
        return await self._send(request, principal, "links-and-clicks")

    async def download_for_audit(self, request: Request, principal: Principal) -> Response:
        """Like `download`, with all activity, people, API keys and blocked domains. Raises Forbidden."""
        return await self._send(request, principal, "audit", await self._audit.read(principal), AUDIT_README)

    async def _send(
        self, request: Request, principal: Principal, name: str, more_tables: Sequence[Table] = (), more_text: str = ""
    ) -> Response:
        await self._analytics.all_records([ALL_LINKS])  # an error can only be shown before the response begins
        origin, calendar = self._public_url.of(request.scope), self._analytics.calendar
        now = calendar.now().astimezone(calendar.zone)
        readme = _README.format(
            origin=origin,
            now=now,
            zone=calendar.zone,
            first_single_day=calendar.first_single_day,
            first_day_with_clicks=min(calendar.first_single_day, calendar.first_series_day),
            first_day=calendar.first_record_day,
            max_rows=MAX_ROWS,
        )
        tables = _Tables(self._links, self._analytics, principal, origin).in_order()
        headers = {"Content-Disposition": f'attachment; filename="{name}_{now:%Y-%m-%d}.zip"'}
        content = zip_stream({"README.txt": readme + more_text}, [*tables, *more_tables], now)
        return StreamedDownload(content, headers=headers, media_type="application/zip")


class _Tables:
    """The tables of one export. They must be read in order, because the first ones collect the codes with clicks."""

    def __init__(self, links: LinkService, analytics: AnalyticsService, principal: Principal, origin: str) -> None:
        self._links = links
        self._analytics = analytics
        self._principal = principal
        self._origin = origin
        self._clicked: list[str] = []  # one newline-separated string of codes per page, to save memory
        self._deleted: set[str] = set()  # so that the clicks of a link that is restored meanwhile appear only once

    def in_order(self) -> Sequence[Table]:
        analytics = self._analytics
        by_day = self._click_rows(analytics.all_daily_totals, _totals_by_day)
        by_month = self._click_rows(analytics.all_records, _totals_by_month)
        breakdowns = self._click_rows(analytics.all_records, partial(_breakdowns, analytics.calendar.first_single_day))
        return (
            Table("deleted-links", EXPORTED_COLUMNS, self._link_rows(LinkFilter(state=DELETED))),
            Table("links", EXPORTED_COLUMNS, self._link_rows(ALL)),
            Table("clicks-by-day", ("code", "day", *_TOTALS), by_day),
            Table("clicks-by-month", ("code", "month", *_TOTALS), by_month),
            Table("breakdowns", ("code", "month", "day", "dimension", "value", "clicks"), breakdowns),
        )

    async def _link_rows(self, selection: LinkFilter) -> AsyncIterator[Rows]:
        after = None
        while True:
            page = await read_with_retries(partial(self._links.list, self._principal, LINKS_PER_PAGE, after, selection))
            stats = await read_with_retries(partial(self._analytics.get_many, [link.code for link in page.links]))
            clicked = [link for link in page.links if link.code in stats and link.code not in self._deleted]
            self._clicked.append("\n".join(link.code for link in clicked))
            self._deleted.update(link.code for link in clicked if link.is_deleted)
            async for rows in link_rows(page.links, self._origin, click_totals(stats)):
                yield rows
            if (after := page.next) is None:
                return

    async def _click_rows(
        self,
        read: Callable[[Sequence[str]], Awaitable[Mapping[str, _Records]]],
        batches_of: Callable[[_Records], Iterable[Rows]],
    ) -> AsyncIterator[Rows]:
        """Yield the rows of all links with clicks. `batches_of` yields those of one link, without its code."""
        for codes in map(str.splitlines, self._clicked):
            for start in range(0, len(codes), _LINKS_PER_STEP):
                found = await read_with_retries(partial(read, codes[start : start + _LINKS_PER_STEP]))
                for code, records in found.items():
                    cell = escape_formula(code)
                    for rows in batches_of(records):
                        yield [(cell, *row) for row in rows]


def _totals_by_day(records: _Records) -> Iterable[Rows]:
    yield [(*dates, *_totals(record)) for dates, record in _add_up(records, lambda day: (str(day),))]


def _totals_by_month(records: _Records) -> Iterable[Rows]:
    yield [(*dates, *_totals(record)) for dates, record in _add_up(records, lambda day: (f"{day:%Y-%m}",))]


def _breakdowns(first_single_day: date, records: _Records) -> Iterable[Rows]:
    """Older days are added up by month, even if they have not been merged yet."""
    for dates, record in _add_up(records, lambda day: (f"{day:%Y-%m}", str(day) if day >= first_single_day else "")):
        values = sorted(values_in(record))
        yield [(*dates, dimension, escape_formula(value), str(clicks)) for dimension, value, clicks in values]


def _add_up(
    records: _Records, cells_of: Callable[[date], tuple[str, ...]]
) -> Iterable[tuple[tuple[str, ...], DayRecord]]:
    """Add up the records whose days have the same cells. Yield the cells and the sum of each group, in order."""
    groups = defaultdict[tuple[str, ...], list[DayRecord]](list)
    for day, record in records:
        groups[cells_of(date_of(day))].append(record)
    for cells in sorted(groups):
        total: dict[str, int] = {}
        for record in groups[cells]:
            add_numbers(total, record)
        yield cells, total


def _totals(record: DayRecord) -> Sequence[str]:
    """Return the cells of _TOTALS. The visitors are empty if they are not known."""
    return str(clicks_by_people(record)), str(record.get(BOTS, 0)), str(record.get(VISITORS, ""))
