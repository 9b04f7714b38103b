"""Converts the rows of a spreadsheet to links, and links to rows."""

import csv
import io
import itertools
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import Any

from urlshortener.errors import InvalidBody, InvalidRequest
from urlshortener.field_synonyms import find, nearest, plain_name
from urlshortener.links.link import ClickTotal, Link
from urlshortener.links.tags import split_tags
from urlshortener.links.url_parameters import EXPORTED_UTM_PARAMETERS, exported_utm_values
from urlshortener.links.validation import NewLink
from urlshortener.messages import Message
from urlshortener.transfer.csv_reader import TableRow, read_table
from urlshortener.transfer.formulas import escape_formula, unescape_formula
from urlshortener.transfer.times import parse_time

_MAX_SHOWN = 64  # longer names are truncated in error messages

# `field_synonyms` treats these names as synonyms of fields, but columns with these names contain something else:
# a whole URL instead of a code, a duration instead of a time, or the opposite of `enabled`.
_NOT_SYNONYMS = {"shorturl", "expiresin", "expirein", "ttl", "disabled", "archived", "paused"}
# Exported columns that repeat a parameter of the URL. Without the suffix, the import page would add them to the URL.
_UTM_COLUMNS = {f"{name}_in_url": name for name in EXPORTED_UTM_PARAMETERS}
# Columns that an export or an error file contains in addition to the fields of a new link.
_IGNORED = {"id", "created", "createdat", "datecreated", "updatedat", "clicks", "lastclickat", "error"}
_IGNORED.update(map(plain_name, _UTM_COLUMNS))
TRUE_WORDS = {"true", "yes", "1", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar"}
FALSE_WORDS = {"false", "no", "0", "falsch", "faux", "falso", "onwaar"}


@dataclass(frozen=True, slots=True)
class LinkRow:
    """A row of a spreadsheet, with the link to create, or with an error if the row cannot be converted to a link.

    `LinkService` detects other errors, for example that the code is in use.
    """

    number: int  # as a spreadsheet program shows it
    cells: Sequence[str]
    link: NewLink | InvalidRequest


def read_links(content: bytes | str, zone: tzinfo) -> Iterator[LinkRow]:
    """Read the rows of a CSV file, or of cells that were copied from a spreadsheet. Empty rows are left out.

    Dates and times without a time zone are in `zone`. Raises InvalidBody if the header row is not valid. The returned
    iterator raises InvalidBody if a later part of the file cannot be read.
    """
    table = read_table(io.BytesIO(content.encode() if isinstance(content, str) else content))
    columns = match_columns(table.names)
    return (LinkRow(row.number, row.cells, _link_or_error(columns, row, zone)) for row in table.rows)


def match_columns(names: Sequence[str]) -> Sequence[str | None]:
    """Return the field of each column: None for ignored columns, and an empty string for those without a name.

    Raises InvalidBody if a column is unknown, if two have the same field, or if none has the field `url`.
    """
    has_code = any(_field_of(name) == "code" for name in names)
    columns = [_match(name, has_code=has_code) for name in names]
    for field, count in Counter(filter(None, columns)).items():
        if count > 1:
            same = [name for name, each in zip(names, columns, strict=True) if each == field]
            raise InvalidBody(
                Message("These columns have the same meaning: %(names)s. Keep one of them.", names=", ".join(same)),
                field,
            )
    if "url" not in columns:
        raise InvalidBody(
            Message("The first row must contain the names of the columns. One of them must be url."), "url"
        )
    return columns


def unknown_columns(names: Sequence[str]) -> Collection[str]:
    """Return the names that `match_columns` rejects."""
    has_code = any(_field_of(name) == "code" for name in names)
    unknown = set()
    for name in names:
        try:
            _match(name, has_code=has_code)
        except InvalidBody:
            unknown.add(name)
    return unknown


def redundant_columns(names: Sequence[str]) -> Collection[str]:
    """Return column names that are synonyms of another column, such as `Campaign` if there is also `Tags`."""
    present = set(map(plain_name, names))
    fields = {name: plain_name(field) for name in names if (field := _field_of(name))}
    return {name for name, field in fields.items() if field in present and field != plain_name(name)}


def _match(name: str, *, has_code: bool) -> str | None:
    plain = plain_name(name)
    if not name:
        return ""
    if plain in _IGNORED or (plain == "shorturl" and has_code):
        return None
    if field := _field_of(name):
        return field
    meant = nearest(name, list(_PARSERS))
    hint = (
        Message("Did you mean %(meant)s?", meant=meant)
        if meant
        else Message("Known: %(names)s.", names=", ".join(_PARSERS))
    )
    raise InvalidBody(
        Message("%(name)s is not a known column. %(hint)s", name=name[:_MAX_SHOWN], hint=hint), name[:_MAX_SHOWN]
    )


def _field_of(name: str) -> str | None:
    return None if plain_name(name) in _NOT_SYNONYMS else find(name, list(_PARSERS))


def _link_or_error(columns: Sequence[str | None], row: TableRow, zone: tzinfo) -> NewLink | InvalidRequest:
    try:
        return _link(columns, row.cells, zone)
    except InvalidRequest as error:
        return error


def _link(columns: Sequence[str | None], cells: Sequence[str], zone: tzinfo) -> NewLink:
    values: dict[str, Any] = {}
    for field, cell in itertools.zip_longest(columns, cells, fillvalue=""):
        if field is None or not cell:
            continue
        if not field:
            raise InvalidBody(
                Message(
                    "%(text)s is in a column without a name. Cells that contain the separator must be quoted.",
                    text=cell[:_MAX_SHOWN],
                )
            )
        try:
            values[field] = _PARSERS[field](unescape_formula(cell), zone)
        except ValueError as error:
            raise InvalidBody(Message("%(column)s: %(reason)s", column=field, reason=error.args[0]), field) from None
    if not values.pop("enabled", True):
        raise InvalidBody(Message("enabled must be true or empty, because new links are always enabled."), "enabled")
    if "url" not in values:
        raise InvalidBody(Message("url is missing."), "url")
    return NewLink(**values)


def _text(text: str, _: tzinfo) -> str:
    return text


def _word(text: str, _: tzinfo) -> str:
    return text.lower()


def _tags(text: str, _: tzinfo) -> list[str]:
    return split_tags(text)


def _yes_or_no(text: str, _: tzinfo) -> bool:
    if text.lower() not in TRUE_WORDS | FALSE_WORDS:
        raise ValueError(Message("must be true or false."))
    return text.lower() in TRUE_WORDS


def _start(text: str, zone: tzinfo) -> datetime:
    return parse_time(text, zone, is_end=False)


def _end(text: str, zone: tzinfo) -> datetime:
    return parse_time(text, zone, is_end=True)


_PARSERS: dict[str, Callable[[str, tzinfo], Any]] = {
    "url": _text,
    "code": _text,
    "title": _text,
    "note": _text,
    "tags": _tags,
    "starts_at": _start,
    "expires_at": _end,
    "expired_url": _text,
    "forward_query": _word,
    "forward_path": _yes_or_no,
    "enabled": _yes_or_no,
    "idempotency_key": _text,
}

EXPORTED_COLUMNS = (
    "code",
    "short_url",
    "url",
    "title",
    "clicks",
    "last_click_at",
    "tags",
    "note",
    "starts_at",
    "expires_at",
    "expired_url",
    "forward_query",
    "forward_path",
    "enabled",
    "created_at",
    *_UTM_COLUMNS,
)


def format_rows(rows: Iterable[Sequence[str]], separator: str = ",") -> str:
    """Return rows in CSV format."""
    text = io.StringIO()
    csv.writer(text, delimiter=separator).writerows(rows)
    return text.getvalue()


def link_cells(link: Link, origin: str, clicks: ClickTotal | None) -> Sequence[str]:
    """Return the cells of EXPORTED_COLUMNS. `origin` is the scheme and host of short URLs.

    `clicks` is None if the link has no clicks.

    Unless the link is disabled or has expired, `read_links` converts the cells back to the same values.
    """
    campaign = exported_utm_values(link.target)
    special = {
        **{column: campaign[name] for column, name in _UTM_COLUMNS.items()},
        "url": link.target,
        "short_url": f"{origin}/{link.code}",
        "clicks": 0 if clicks is None else clicks.clicks,
        "last_click_at": clicks and clicks.last_click_at,
    }
    values = (special[name] if name in special else getattr(link, name) for name in EXPORTED_COLUMNS)
    return [escape_formula(format_cell(value)) for value in values]


def format_cell(value: object) -> str:
    """Return the text of a value in an export. Times are in UTC, and tags are separated by commas."""
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, tuple | list):
        return ",".join(value)
    return "" if value is None else str(value)
