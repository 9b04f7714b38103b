"""Writes CSV tables with a column for each day, and a row for each link or for each campaign source."""

from collections import Counter, defaultdict
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Mapping, Sequence
from datetime import date
from typing import NamedTuple

from urlshortener.analytics.access_record import date_of, day_number
from urlshortener.analytics.link_groups import MAX_LINKS, LinkGroup
from urlshortener.analytics.service import AnalyticsService, Period
from urlshortener.links.link import Link
from urlshortener.links.selection import LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.principal import FIRST_SPACE, Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_rows
from urlshortener.web.dashboard.utm_parameters import source_of

_LINKS_PER_STEP = 20  # so that redirects do not wait for a large table

_Columns = Mapping[str, Sequence[int]]


class ClickedLink(NamedTuple):
    code: str
    link: Link | None  # None if it has been deleted
    by_day: Mapping[int, int]  # clicks by people


async def read_links(
    analytics: AnalyticsService,
    links: LinkService,
    principal: Principal,
    group: LinkGroup | None,
    *,
    period: Period,
    value: tuple[str, str] | None,
) -> AsyncIterator[ClickedLink]:
    """Yield the links of a group, or the MAX_LINKS most clicked links. Links without clicks are left out.

    If `value` is given, only the clicks with this value of a dimension are counted.
    """
    codes = sorted(group.codes) if group else (await analytics.top_of_period(FIRST_SPACE, period, MAX_LINKS, 0))[0]
    for start in range(0, len(codes), _LINKS_PER_STEP):
        step = codes[start : start + _LINKS_PER_STEP]
        page = await links.list(principal, len(step), None, LinkFilter(codes=tuple(step)))
        by_code = {link.code: link for link in page.links}
        for code, by_day in (await analytics.clicks_by_link_and_day(step, period, value)).items():
            if any(by_day.values()):
                yield ClickedLink(code, by_code.get(code), by_day)


def time_columns(period: Period, first_single_day: date) -> _Columns:
    """Return the day numbers of each column, by its name: `2026-09` for a merged month, or else `2026-10-01`."""
    columns: dict[str, list[int]] = {}
    for day in period.day_numbers:
        time_format = "%Y-%m" if day < day_number(first_single_day) else "%Y-%m-%d"
        columns.setdefault(date_of(day).strftime(time_format), []).append(day)
    return columns


async def table_by_link(links: AsyncIterable[ClickedLink], columns: _Columns) -> str:
    """Return a row for each link, most clicks first. A deleted link has only its code."""
    rows = []
    async for code, link, by_day in links:
        cells = [link.title or "", link.target, ",".join(link.tags)] if link else ["", "", ""]
        rows.append(_row([code, *cells], by_day, columns))
    return _table(["code", "title", "url", "tags"], rows, columns)


async def table_by_source(links: AsyncIterable[ClickedLink], columns: _Columns) -> str:
    """Return a row for each `utm_source`, most clicks first. It is empty for deleted links and those without one."""
    sums = defaultdict[str, Counter[int]](Counter)
    async for _, link, by_day in links:
        sums[source_of(link) if link else ""].update(by_day)
    return _table(["utm_source"], (_row([source], by_day, columns) for source, by_day in sums.items()), columns)


def _row(cells: Sequence[str], by_day: Mapping[int, int], columns: _Columns) -> tuple[int, str]:
    """Return the total of a row, and its text."""
    counts = [sum(by_day.get(day, 0) for day in days) for days in columns.values()]
    return sum(counts), format_rows([[*map(escape_formula, cells), *map(str, [sum(counts), *counts])]])


def _table(names: Sequence[str], rows: Iterable[tuple[int, str]], columns: _Columns) -> str:
    in_order = sorted(rows, key=lambda row: row[0], reverse=True)
    return format_rows([[*names, "clicks", *columns]]) + "".join(text for _, text in in_order)
