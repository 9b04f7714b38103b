"""Sends CSV files: the graph or a breakdown of some clicks, or any other table."""

from collections.abc import Mapping, Sequence
from datetime import timedelta, tzinfo
from urllib.parse import quote

from starlette.responses import Response

from urlshortener.analytics.calendar import Period
from urlshortener.analytics.dimensions import DIMENSIONS
from urlshortener.errors import NotFound, Unavailable
from urlshortener.messages import Message
from urlshortener.web.api.csv_format import to_csv
from urlshortener.web.csv_export import BYTE_ORDER_MARK
from urlshortener.web.dashboard.clicks.reader import Clicks
from urlshortener.web.dashboard.clicks.view import View
from urlshortener.web.translation import country_name

MAX_DOWNLOAD_SECONDS = 25.0

_DAY = timedelta(days=1)
_CSV_FORMATS = {"hour": "%Y-%m-%d %H:%M", "day": "%Y-%m-%d", "month": "%Y-%m"}


def download_clicks(clicks: Clicks | None, view: View, name: str, content: str, reader_zone: tzinfo) -> Response:
    """Return the graph (`clicks`) or the breakdown by a dimension as CSV. The name of the file begins with `name`.

    Raises NotFound for other content or a period without a graph, and Unavailable if `clicks` is None.
    """
    if clicks is None:
        raise Unavailable(Message("The counts cannot be read at the moment."))
    columns, period, zone = [content, "clicks"], clicks.period, clicks.zone
    if content == "clicks":
        zone = view.zone or (reader_zone if clicks.interval == "hour" else clicks.zone)
        rows = _graph_rows(clicks, zone)
        if not rows:
            raise NotFound(Message("There is no such table."))
        period = Period(clicks.series_start or period.start, period.end)
    elif content in DIMENSIONS:
        counts = {**clicks.breakdown.clicks[content], "other": clicks.breakdown.other[content]}
        rows = [{content: value, "clicks": count} for value, count in counts.items() if count]
        if content == "country":
            columns.append("name")
            rows = [{**row, "name": country_name(str(row[content]))} for row in rows]
    else:
        raise NotFound(Message("There is no such table."))
    parts = [name, *(view.value if view.value and content == "clicks" else ()), content]
    return csv_download(to_csv({"items": rows}, columns), parts, period, zone)


def csv_download(table: str, name_parts: Sequence[str], period: Period | None, zone: tzinfo) -> Response:
    """Send a table as a file. If it covers a period, its name ends with the dates and the time zone of its rows."""
    suffix = f"_{period.start}_{period.last_day}_{str(zone).replace('/', '-')}" if period else ""
    return Response(BYTE_ORDER_MARK + table, headers=csv_headers(name_parts, suffix), media_type="text/csv")


def csv_headers(name_parts: Sequence[str], suffix: str = "") -> Mapping[str, str]:
    """Return the Content-Disposition header for a CSV file. `name_parts` may contain any text."""
    name = f"{'_'.join(filter(None, map(_safe_name, name_parts)))}{suffix}.csv"
    return {"Content-Disposition": f"attachment; filename*=UTF-8''{quote(name)}"}


def _safe_name(text: str) -> str:
    return "".join(filter(str.isalnum, text))[:40]


def _graph_rows(clicks: Clicks, zone: tzinfo) -> Sequence[dict[str, object]]:
    interval, series = ("month", clicks.graph) if clicks.has_only_months else (clicks.interval, clicks.series)
    rows: list[dict[str, object]] = [
        {interval: at.astimezone(zone).strftime(_CSV_FORMATS[interval]), "clicks": count}
        for at, count in series.buckets
    ]
    previous = series.previous or []
    rows += [{} for _ in previous[len(rows) :]]  # the previous month may have more days
    for position, count in enumerate(previous):
        rows[position]["previous_clicks"] = count
        if clicks.before and interval == "day":
            rows[position]["previous_day"] = clicks.before.start + position * _DAY
    if previous and not (clicks.has_ended or clicks.compares_without_today):
        current = series.position_at(clicks.read_at)
        rows[current]["note"] = _partial_note(clicks, zone)
    return rows


def _partial_note(clicks: Clicks, zone: tzinfo) -> str:
    """Say how far each period is counted. For the previous one, the time is rounded up to a quarter hour."""
    note = f"Partial: counted up to {clicks.read_at.astimezone(zone):%H:%M} ({zone})."
    return f"{note} The previous period is counted up to {clicks.cutoff or '24:00'} ({clicks.zone})."
