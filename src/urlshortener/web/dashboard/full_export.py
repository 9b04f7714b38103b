"""Sends all links and all their stored clicks as one ZIP file."""

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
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
from urlshortener.web.dashboard.link_counts import click_totals
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.zip_stream import MAX_ROWS, Table, zip_stream

_LINKS_PER_STEP = 10  # a link can have a hundred records of 5 kB each

_README = """\
Links and clicks of {origin}, exported on {now:%Y-%m-%d} at {now:%H:%M} ({zone}).

links.csv          All links, with their settings and total clicks. This file can be imported again.
deleted-links.csv  Deleted links that can still be restored.
clicks.csv         The clicks, bots and visitors of each link, by day.
breakdowns.csv     The clicks of each link by day, and by source, country, city, browser, system and device.

- "clicks" are clicks by people. Bots are counted separately. "visitors" counts each visitor once a day, including bots.
- Days begin at midnight in {zone}. Times in the files of links are in UTC.
- Days before {first_single_day} are only stored by month. Their rows have a month, but no day.
- Clicks before {first_day} are only included in the total of their link.
- In breakdowns.csv, each click appears once for every dimension. Filter by one dimension before you add them up.
  Clicks from an unknown city have no row for the city. Rare values may be combined as "other".
- The files are written one after another, so a later one can include more of today's clicks.
- A table with more than {max_rows:,} rows continues in further files, such as clicks-2.csv.
- This is not a backup: it has no history, people or API keys, and clicks cannot be imported.
"""


class FullExport:
    """Downloads everything that the pages show about links and their clicks."""

    def __init__(self, links: LinkService, analytics: AnalyticsService, public_url: PublicUrl) -> None:
        self._links = links
        self._analytics = analytics
        self._public_url = public_url

    async def download(self, request: Request, principal: Principal) -> Response:
        """Send the ZIP file. If a database becomes unavailable for long, the download fails."""
        await self._analytics.all_records([ALL_LINKS])  # an error can only be shown before the response begins
        origin, calendar = self._public_url.of(request.scope), self._analytics.calendar
        now = calendar.now().astimezone(calendar.zone)
        readme = _README.format(
            origin=origin,
            now=now,
            zone=calendar.zone,
            first_single_day=calendar.first_single_day,
            first_day=calendar.first_day,
            max_rows=MAX_ROWS,
        )
        tables = _Tables(self._links, self._analytics, principal, origin).in_order()
        headers = {"Content-Disposition": f'attachment; filename="links-and-clicks_{now:%Y-%m-%d}.zip"'}
        content = zip_stream({"README.txt": readme}, tables, now)
        return StreamedDownload(content, headers=headers, media_type="application/zip")


class _Tables:
    """The tables of one export. Those with links must be read first, because they collect the codes with clicks."""

    def __init__(self, links: LinkService, analytics: AnalyticsService, principal: Principal, origin: str) -> None:
        self._links = links
        self._analytics = analytics
        self._principal = principal
        self._origin = origin
        self._clicked: list[str] = []  # one text for each page, with a code in each line; this saves memory

    def in_order(self) -> Sequence[Table]:
        link_and_date = ("code", "month", "day")
        return (
            Table("links", EXPORTED_COLUMNS, self._link_rows(ALL)),
            Table("deleted-links", EXPORTED_COLUMNS, self._link_rows(LinkFilter(state=DELETED))),
            Table("clicks", (*link_and_date, "clicks", "bots", "visitors"), self._day_rows(_totals)),
            Table("breakdowns", (*link_and_date, "dimension", "value", "clicks"), self._day_rows(_values)),
        )

    async def _link_rows(self, selection: LinkFilter) -> AsyncIterator[Rows]:
        after = None
        while True:
            page = await read_with_retries(partial(self._links.list, self._principal, LINKS_PER_PAGE, after, selection))
            stats = await read_with_retries(partial(self._analytics.get_many, [link.code for link in page.links]))
            self._clicked.append("\n".join(link.code for link in page.links if link.code in stats))
            async for rows in link_rows(page.links, self._origin, click_totals(stats)):
                yield rows
            if (after := page.next) is None:
                return

    async def _day_rows(self, cells_of: Callable[[DayRecord], Rows]) -> AsyncIterator[Rows]:
        """Yield the rows of each record. `cells_of` returns them without the code and the date."""
        first_single_day = self._analytics.calendar.first_single_day
        for codes in map(str.splitlines, self._clicked):
            for start in range(0, len(codes), _LINKS_PER_STEP):
                step = codes[start : start + _LINKS_PER_STEP]
                for code, records in (await read_with_retries(partial(self._analytics.all_records, step))).items():
                    for dates, record in _by_date(records, first_single_day):
                        yield [(escape_formula(code), *dates, *cells) for cells in cells_of(record)]


def _by_date(
    records: Sequence[tuple[int, DayRecord]], first_single_day: date
) -> Sequence[tuple[tuple[str, str], DayRecord]]:
    """Return each record with its month and day, in order. Older days are added up, even if they are not merged yet."""
    sums = defaultdict[tuple[str, str], dict[str, int]](dict)
    for number, record in records:
        day = date_of(number)
        add_numbers(sums[f"{day:%Y-%m}", str(day) if day >= first_single_day else ""], record)
    return sorted(sums.items())


def _totals(record: DayRecord) -> Rows:
    return [[str(count) for count in (clicks_by_people(record), record.get(BOTS, 0), record.get(VISITORS, 0))]]


def _values(record: DayRecord) -> Rows:
    return [(dimension, escape_formula(value), str(clicks)) for dimension, value, clicks in sorted(values_in(record))]
