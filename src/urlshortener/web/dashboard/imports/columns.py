"""Recognises the columns of a pasted table by their names and cells, and warns about text that is not imported."""

import itertools
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from urlshortener.field_synonyms import find, plain_name
from urlshortener.messages import Message
from urlshortener.transfer.csv_reader import Table, TableRow
from urlshortener.transfer.spreadsheet import FALSE_WORDS, TRUE_WORDS, match_columns, redundant_columns, unknown_columns
from urlshortener.web.dashboard.labels import FORWARD_QUERY_LABELS
from urlshortener.web.dashboard.link_form import with_scheme
from urlshortener.web.dashboard.render import truncate
from urlshortener.web.dashboard.utm_parameters import PARAMETERS, parameters_of
from urlshortener.web.translation import translate

LINK_COLUMNS = {
    "url": Message("Target URL"),
    "code": Message("Short link (code)"),
    "title": Message("Title"),
    "tags": Message("Tags"),
    "note": Message("Note"),
    "starts_at": Message("Valid from"),
    "expires_at": Message("Valid until"),
    "expired_url": Message("Target after expiry"),
    "forward_query": Message("Pass on parameters"),
    "forward_path": Message("Subpages"),
    "enabled": Message("Enabled"),
}
COLUMNS = {**LINK_COLUMNS, **{name: label for name, (label, _) in PARAMETERS.items()}}
"""The label of each column. UTM parameters have columns of their own, so that correcting a URL does not remove them."""

_VALUE_LABELS = {
    "forward_query": FORWARD_QUERY_LABELS,
    "forward_path": {"true": Message("Also forward to subpages"), "false": Message("Do not forward")},
}

OTHER_URL_NAMES = ("ziel", "ziel-url", "zieladresse", "zielseite", "リンク先")
_AMBIGUOUS_NAMES = {
    **dict.fromkeys(("source", "channel", "quelle", "kanal"), "utm_source"),
    "medium": "utm_medium",
    **dict.fromkeys(("campaign", "kampagne"), "utm_campaign"),
}
# Names that people use instead of the translated labels.
_OTHER_LABELS = {
    **dict.fromkeys(("kurzlink", "kurzname", "kürzel", "短縮リンク"), "code"),
    **dict.fromkeys(("bezeichnung", "名称"), "title"),
    **dict.fromkeys(("schlagwort", "schlagwörter", "schlagworte"), "tags"),
    **dict.fromkeys(("bemerkung", "kommentar", "備考"), "note"),
}
_DATE_NAMES = {
    **dict.fromkeys(("start", "startdate", "firstday", "validfrom"), "starts_at"),
    **dict.fromkeys(("end", "enddate", "endson", "lastday", "expirydate"), "expires_at"),
    **dict.fromkeys(("until", "activeuntil", "runsuntil", "validuntil"), "expires_at"),
}
_LIKELY_CODE = re.compile("[a-z0-9_-]*")  # a column "Name" with other cells may contain names of people
_HYPHENATED = re.compile(r"[a-z]\w*-\w")  # `spring-sale`, but not a date
# A host alone is not enough, because `flyer.pdf` and `anna.meier` look the same.
_URL = re.compile(r"(?i:https?://|www\.)|(?:[\w-]+\.)+[a-z]{2,}/")
_SAMPLED_ROWS = 100
_MAX_QUOTED_LENGTH = 64  # in a warning
NAME_IS_CODE = Message("The column “Name” is used as the short link (code).")


class Cells(NamedTuple):
    """The content of a table, grouped by field."""

    values: Sequence[Mapping[str | None, str]]  # for each row, its cells by their name in COLUMNS
    unused: Sequence[Sequence[str]]  # the other columns: the name, followed by a cell for each row
    warnings: Sequence[str]


def read_cells(table: Table, rows: Sequence[TableRow]) -> Cells:
    """Assign the columns of a table to fields. Raises InvalidBody.

    If several columns could contain the targets, none of them is used, so that the user has to choose one.
    """
    names = _with_field_names(table.names, rows)
    warnings = list(_skipped_text(table))
    if any(plain_name(old) == "name" and new == "code" for old, new in zip(table.names, names, strict=True)):
        warnings.append(NAME_IS_CODE)
    places = _find_url_columns(names, rows)
    if len(places) == 1:
        names = ["url" if place in places else name for place, name in enumerate(names)]
        if (name := table.names[places[0]]) and not _is_url_name(name):
            warnings.append(
                Message("The column “%(name)s” is used as the target URL.", name=truncate(name, _MAX_QUOTED_LENGTH))
            )
    elif places:
        warnings.append(Message("Several columns contain URLs. Choose which one is the target URL."))
    warnings += [*_without_name(names, rows), *_merged_rows(rows, table.separator)]
    unknown = {*unknown_columns(names), *redundant_columns(names)}
    known = ["" if name in unknown else name for name in names]
    # `match_columns` requires the column `url`, even if the user still has to choose it.
    fields = match_columns([*known, "url"])[:-1] if len(places) > 1 else match_columns(known)
    parameters = _parameter_columns(names, rows)
    all_columns = itertools.zip_longest(names, *(row.cells[: len(names)] for row in rows), fillvalue="")
    unused = [column for column in all_columns if column[0] in unknown and column[0] not in parameters]
    return Cells([_values(fields, names, parameters, row) for row in rows], unused, warnings)


def cell_options(column: str, cell: str) -> Mapping[str, str]:
    """Return the label of each value that a cell can have, or nothing if it is empty, invalid or free text.

    The current value keeps its spelling, so that the form sends the row back unchanged.
    """
    labels, word = _VALUE_LABELS.get(column, {}), cell.lower()
    current = "true" if word in TRUE_WORDS else "false" if word in FALSE_WORDS else word
    return {cell if value == current else value: label for value, label in labels.items()} if current in labels else {}


def _parameter_columns(names: Sequence[str], rows: Sequence[TableRow]) -> Mapping[str, str]:
    """Return the campaign parameter of each column that has one, such as `UTM Source` or `Campaign source`.

    A name such as `Source` may mean something else, so it is used only if there is another campaign column.
    """
    known = {text.lower(): name for name, (label, _) in PARAMETERS.items() for text in (name, label, translate(label))}
    found = {name: known.get(name.lower()) or known.get(name.lower().replace(" ", "_")) for name in names}
    explicit = {name: parameter for name, parameter in found.items() if parameter}
    columns = dict(explicit)
    words = [name.lower() for name in names]
    for word, parameter in _AMBIGUOUS_NAMES.items():
        if word in words and parameter not in columns.values():
            place = words.index(word)
            # In a table of redirects, the column `Source` has paths or URLs.
            if word not in ("source", "quelle") or not any("/" in cell for cell in _column(rows, place)):
                columns[names[place]] = parameter
    return columns if len(columns) > 1 else explicit


def _values(
    fields: Sequence[str | None], names: Sequence[str], parameters: Mapping[str, str], row: TableRow
) -> Mapping[str | None, str]:
    """Return the cells of a row by their field. `parameters` is the result of `_parameter_columns`."""
    values = dict(zip(fields, row.cells, strict=False))
    present = parameters_of(values.get("url", "")) if parameters else {}
    for name, cell in zip(names, row.cells, strict=False):
        # A column with an ambiguous name does not replace a parameter of the URL.
        if name in parameters and not (name.lower() in _AMBIGUOUS_NAMES and parameters[name] in present):
            values[parameters[name]] = cell
    return values


def _with_field_names(names: Sequence[str], rows: Sequence[TableRow]) -> Sequence[str]:
    """Replace the labels of the page with the names of their fields, unless the table already has that field."""
    unknown = unknown_columns(names)
    missing = [column for column in LINK_COLUMNS if not any(find(name, [column]) for name in names)]
    labels = [*LINK_COLUMNS.items(), ("code", Message("Code"))]
    by_label = {translate(label).lower(): column for column, label in labels}
    fields = {name: by_label.get(name.lower()) or _DATE_NAMES.get(plain_name(name)) for name in unknown}
    for place, name in enumerate(names):
        if (other := _OTHER_LABELS.get(name.lower())) and other not in fields.values():
            has_urls = other == "code" and any("/" in cell for cell in _column(rows, place))
            fields[name] = None if has_urls else other
    if "code" not in fields.values():
        fields |= {name: "code" for place, name in enumerate(names) if _is_name_with_codes(names, rows, place)}
    renamed: list[str] = []
    for name in names:
        field = fields.get(name)
        renamed.append(field if field and field in missing and field not in renamed else name)
    return renamed


def _is_name_with_codes(names: Sequence[str], rows: Sequence[TableRow], place: int) -> bool:
    """Whether this is a column "Name" with codes. Without a column "Title", most cells must have a hyphen."""
    if plain_name(names[place]) != "name":
        return False
    cells = list(filter(None, _column(rows, place)))
    hyphenated = set(filter(_HYPHENATED.match, cells))
    has_title = "title" in map(plain_name, names)
    return all(map(_LIKELY_CODE.fullmatch, cells)) and (has_title or 2 * len(hyphenated) > len(cells))


def _find_url_columns(names: Sequence[str], rows: Sequence[TableRow]) -> Sequence[int]:
    """If the column `url` is missing, return the positions of the columns that could be meant."""
    if any(find(name, ["url"]) or _URL.match(name) for name in names):  # the first row may be a link
        return []
    unknown = {"", *unknown_columns(names)}
    columns = {
        place: list(_column(rows[:_SAMPLED_ROWS], place))
        for place, name in enumerate(names)
        if name in unknown and name.lower() not in {*_OTHER_LABELS, *_AMBIGUOUS_NAMES}
    }
    # The name is not enough, because the German `Ziel` also means "goal".
    by_name = [place for place, cells in columns.items() if _is_url_name(names[place]) and _has_host(cells)]
    places = by_name or [place for place, cells in columns.items() if _is_url_column(cells)]
    if len(places) > 1 and not all(names[place] for place in places):
        return []  # the page cannot offer a column that has no name
    return places


def _column(rows: Sequence[TableRow], place: int) -> Iterable[str]:
    return (row.cells[place] if place < len(row.cells) else "" for row in rows)


def _has_host(cells: Sequence[str]) -> bool:
    return any(_URL.match(with_scheme(cell)) for cell in cells)


def _is_url_column(cells: Sequence[str]) -> bool:
    """Whether the first cell is a URL, or most cells are."""
    are_urls = [bool(_URL.match(cell)) for cell in cells]
    return are_urls[0] or 2 * sum(are_urls) > len(cells)


def _is_url_name(name: str) -> bool:
    return name.lower().rstrip(": ") in OTHER_URL_NAMES


def _skipped_text(table: Table) -> Iterable[str]:
    """Yield a sentence for each line with text above the names of the columns."""
    for number, line in enumerate(table.skipped_lines, 1):
        if (text := " ".join(line.split()).strip(",; ")) and text != "sep=":
            yield Message(
                "Row %(row)s is not imported, because it is above the names of the columns: “%(text)s”",
                row=number,
                text=truncate(text, _MAX_QUOTED_LENGTH),
            )


def _without_name(names: Sequence[str], rows: Sequence[TableRow]) -> Iterable[str]:
    """Yield a sentence if there is text in columns without a name."""
    for row in rows:
        for name, cell in itertools.zip_longest(names, row.cells, fillvalue=""):
            if cell and not name:
                yield Message(
                    "“%(text)s” is in a column without a name. Cells that contain the separator must be quoted.",
                    text=cell[:_MAX_QUOTED_LENGTH],
                )
                return


def _merged_rows(rows: Sequence[TableRow], separator: str) -> Iterable[str]:
    """Yield a sentence if a cell seems to contain other rows. This happens between two stray quotation marks."""
    for row in rows:
        lines = (line for cell in row.cells for line in cell.splitlines()[1:] if separator in line)
        if any(_URL.match(part) for line in lines for part in line.split(separator)):
            yield Message(
                "A cell in row %(row)s seems to contain further rows. Look for a stray quotation mark.",
                row=row.number,
            )
            return
