"""Writes CSV tables of clicks, in total and by day, with a row for each link or for each campaign source."""

from collections import Counter, defaultdict
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Mapping, Sequence
from datetime import date
from typing import NamedTuple

from urlshortener.analytics.access_record import date_of, day_number
from urlshortener.analytics.calendar import Period
from urlshortener.analytics.link_groups import MAX_LINKS
from urlshortener.analytics.service import AnalyticsService
from urlshortener.links.link import Link
from urlshortener.links.service import LinkService
from urlshortener.links.url_parameters import EXPORTED_UTM_PARAMETERS, exported_utm_values
from urlshortener.principal import FIRST_SPACE, Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_rows
from urlshortener.web.dashboard.link_counts import find_links
from urlshortener.web.dashboard.utm_parameters import SourceNames

_LINKS_PER_STEP = 20  # so that redirects do not wait for a large table

_Columns = Mapping[str, Sequence[int]]


class ClickedLink(NamedTuple):
    code: str
    link: Link | None  # None if it has been deleted
    clicks: int  # by people
    by_day: Mapping[int, int]
    previous_clicks: int | None = None  # None if they are unknown or were not requested


async def clicked_links(
    analytics: AnalyticsService,
    links: LinkService,
    principal: Principal,
    chosen: Sequence[str] | None,
    *,
    period: Period,
    before: Period | None,
    value: tuple[str, str] | None,
) -> AsyncIterator[ClickedLink]:
    """Yield the links with the chosen codes, or else the MAX_LINKS most clicked links.

    If `value` is given, only the clicks with this value of a dimension are counted. Links without clicks are left
    out, except chosen ones without such a filter. `before` is the period to compare with. It is ignored with a filter.
    """
    codes = chosen if chosen is not None else (await analytics.top_of_period(FIRST_SPACE, period, MAX_LINKS, 0))[0]
    for step in _steps(codes):
        by_code = await find_links(links, principal, step)
        previous = await analytics.previous_clicks(step, period, None if value else before)
        for code, by_day in (await analytics.clicks_by_link_and_day(step, period, value)).items():
            if (clicks := sum(by_day.values())) or (chosen is not None and not value):
                yield ClickedLink(code, by_code.get(code), clicks, by_day, sum(previous[code]) if previous else None)


async def links_with_totals(
    links: LinkService, principal: Principal, totals: Mapping[str, int]
) -> AsyncIterator[ClickedLink]:
    """Yield the links with these codes, for a table without columns for days."""
    for step in _steps(list(totals)):
        by_code = await find_links(links, principal, step)
        for code in step:
            yield ClickedLink(code, by_code.get(code), totals[code], {})


def _steps(codes: Sequence[str]) -> Iterable[Sequence[str]]:
    return (codes[start : start + _LINKS_PER_STEP] for start in range(0, len(codes), _LINKS_PER_STEP))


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
    async for code, link, clicks, by_day, previous in links:
        cells = [link.title or "", link.target, ",".join(link.tags)] if link else ["", "", ""]
        cells += exported_utm_values(link.target if link else "").values()
        rows.append(_row([code, *cells], [clicks, previous], by_day, columns))
    return _table(
        ["code", "title", "url", "tags", *EXPORTED_UTM_PARAMETERS, "clicks", "previous_clicks", *columns], rows
    )


async def table_by_source(links: AsyncIterable[ClickedLink], columns: _Columns) -> str:
    """Return a row for each `utm_source`, most clicks first. Deleted links count as having no source."""
    totals, by_source = Counter[str](), defaultdict[str, Counter[int]](Counter)
    previous, names = dict[str, int](), SourceNames()
    async for clicked in links:
        source = names.of(clicked.link) if clicked.link else ""
        totals[source] += clicked.clicks
        if clicked.previous_clicks is not None:
            previous[source] = previous.get(source, 0) + clicked.previous_clicks
        by_source[source].update(clicked.by_day)
    rows = (
        _row([source], [clicks, previous.get(source)], by_source[source], columns) for source, clicks in totals.items()
    )
    return _table(["utm_source", "clicks", "previous_clicks", *columns], rows)


def _row(
    cells: Sequence[str], totals: Sequence[int | None], by_day: Mapping[int, int], columns: _Columns
) -> tuple[int, str]:
    """Return the first total, by which the row is sorted, and the text of the row. Unknown totals are left empty."""
    counts = [*totals, *(sum(by_day.get(day, 0) for day in days) for days in columns.values())]
    numbers = ("" if count is None else str(count) for count in counts)
    return totals[0] or 0, format_rows([[*map(escape_formula, cells), *numbers]])


def _table(header: Sequence[str], rows: Iterable[tuple[int, str]]) -> str:
    in_order = sorted(rows, key=lambda row: row[0], reverse=True)
    return format_rows([header]) + "".join(text for _, text in in_order)
