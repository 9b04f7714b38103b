"""Writes a CSV table with a row for each link, and a column for each day."""

from collections.abc import Mapping, Sequence
from datetime import date

from urlshortener.analytics.access_record import date_of, day_number
from urlshortener.analytics.link_groups import MAX_LINKS, LinkGroup
from urlshortener.analytics.service import AnalyticsService, Period
from urlshortener.links.link import Link
from urlshortener.links.selection import LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.principal import FIRST_SPACE, Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_rows

_LINKS_PER_STEP = 20  # so that redirects do not wait for a large table
_LINK_COLUMNS = ("code", "title", "url", "tags")


async def clicks_by_link(
    analytics: AnalyticsService,
    links: LinkService,
    principal: Principal,
    group: LinkGroup | None,
    *,
    period: Period,
    value: tuple[str, str] | None,
) -> str:
    """Return the clicks by people on the links of a group, or on the MAX_LINKS most clicked links, most clicks first.

    Links without clicks are left out, and a deleted link has only its code. A merged month has a single column. If
    `value` is given, only the clicks with this value of a dimension are counted.
    """
    codes = sorted(group.codes) if group else (await analytics.top_of_period(FIRST_SPACE, period, MAX_LINKS, 0))[0]
    columns = _time_columns(period, analytics.first_single_day)
    rows: list[tuple[int, str]] = []
    for start in range(0, len(codes), _LINKS_PER_STEP):
        step = codes[start : start + _LINKS_PER_STEP]
        page = await links.list(principal, len(step), None, LinkFilter(codes=tuple(step)))
        by_code = {link.code: link for link in page.links}
        for code, by_day in (await analytics.clicks_by_link_and_day(step, period, value)).items():
            counts = [sum(by_day.get(day, 0) for day in days) for days in columns.values()]
            if total := sum(counts):
                cells = [*_link_cells(code, by_code.get(code)), *map(str, [total, *counts])]
                rows.append((total, format_rows([cells])))
    rows.sort(key=lambda row: row[0], reverse=True)
    return format_rows([[*_LINK_COLUMNS, "clicks", *columns]]) + "".join(text for _, text in rows)


def _time_columns(period: Period, first_single_day: date) -> Mapping[str, Sequence[int]]:
    """Return the day numbers of each column, by its name: `2026-09` for a merged month, or else `2026-10-01`."""
    columns: dict[str, list[int]] = {}
    for day in period.day_numbers:
        time_format = "%Y-%m" if day < day_number(first_single_day) else "%Y-%m-%d"
        columns.setdefault(date_of(day).strftime(time_format), []).append(day)
    return columns


def _link_cells(code: str, link: Link | None) -> Sequence[str]:
    cells = [link.title or "", link.target, ",".join(link.tags)] if link else ["", "", ""]
    return [escape_formula(cell) for cell in (code, *cells)]
