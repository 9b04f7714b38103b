"""A table of new links, as people paste it from a spreadsheet and correct it on the page."""

import base64
import csv
import dataclasses
import io
import itertools
import re
import zlib
from collections import defaultdict
from collections.abc import Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from datetime import UTC, tzinfo
from functools import cached_property
from typing import Annotated

import msgspec

from urlshortener.errors import InvalidBody, InvalidRequest
from urlshortener.link_key import fold_case
from urlshortener.links.tags import split_tags
from urlshortener.links.validation import NewLink
from urlshortener.messages import Message
from urlshortener.transfer.csv_reader import MAX_COLUMNS, read_table
from urlshortener.transfer.formulas import unescape_formula
from urlshortener.transfer.spreadsheet import format_rows, read_links
from urlshortener.web.dashboard.imports.columns import COLUMNS, LINK_COLUMNS, OTHER_URL_NAMES, read_cells
from urlshortener.web.dashboard.link_form import with_scheme
from urlshortener.web.dashboard.utm_parameters import PARAMETERS, add_parameters
from urlshortener.web.translation import translate

MAX_ROWS = 100_000
PART_ROWS = 1_000
"""How many rows are checked, shown and created in one request."""
MAX_ADDED_TAGS_LENGTH = 256
ADVICE = Message("To create more, use the command `urlshortener import`.")

_ALWAYS_SHOWN = ("url", "code", "title", "tags")
_FORMER = "former_"  # with its old name, a column would be used again after "Edit as text"
# A comma or a semicolon in the first line could be mistaken for the separator.
_PLAIN_URL = re.compile("https?://[^,;]+", re.IGNORECASE)
_ZIP_FILE = b"PK\x03\x04"  # Excel and LibreOffice files begin with this
_MAX_ROW_NUMBER = 999_999
_MAX_CELLS = 2_000_000  # short rows are filled with empty cells, so a small file can use a lot of memory
_MAX_UNPACKED_BYTES = 16 * 1024 * 1024
_MAX_COMPRESSION_RATIO = 50  # limits the memory that a small forged form can use


class _PackedRows(msgspec.Struct):
    """Rows that a form contains in a single field."""

    cells: dict[str, list[str]] = {}  # by column
    numbers: list[int] = []  # as in LinkTable
    unused: Annotated[list[list[str]], msgspec.Meta(max_length=MAX_COLUMNS)] = []  # as in LinkTable


@dataclass(frozen=True)
class LinkTable:
    """The rows of a table. Every row has a cell for each column."""

    columns: Sequence[str]  # names in COLUMNS
    rows: Sequence[Sequence[str]]
    numbers: Sequence[int]  # of the rows, as in the spreadsheet that they came from
    unused: Sequence[Sequence[str]] = ()  # unknown or replaced columns: the name, followed by a cell for each row
    warnings: Sequence[str] = ()
    added_tags: str = ""  # separated by commas; added to every link
    is_reassigned: bool = False  # whether the form has just moved or replaced a column
    # The original cells of left-out rows, by row number. `rows` and `unused` have empty cells in their place.
    left_out: Mapping[int, Sequence[str]] = dataclasses.field(default_factory=dict)

    @classmethod
    def read(cls, content: bytes) -> "LinkTable":
        """Read a CSV file or cells that were copied from a spreadsheet. Raises InvalidBody."""
        if content.startswith(_ZIP_FILE):
            raise InvalidBody(
                Message("This is not a CSV file. Copy the cells and paste them here, or save the table as CSV.")
            )
        table = read_table(io.BytesIO(content), OTHER_URL_NAMES)
        rows = list(itertools.islice(table.rows, MAX_ROWS + 1))
        if not rows:
            raise InvalidBody(Message("There are no rows below the names of the columns."))
        if len(rows) > MAX_ROWS:
            raise InvalidBody(Message("The table has more than %(max)s links. %(advice)s", max=MAX_ROWS, advice=ADVICE))
        if len(rows) * len(table.names) > _MAX_CELLS:
            raise InvalidBody(
                Message(
                    "The table has more than %(max)s cells. Remove the columns that you do not need.", max=_MAX_CELLS
                )
            )
        values, unused, warnings = read_cells(table, rows)
        columns = [name for name in COLUMNS if name in _ALWAYS_SHOWN or any(each.get(name) for each in values)]
        cells = [[_normalise_cell(each.get(name, "")) for name in columns] for each in values]
        unused = [[*map(_normalise_cell, column)] for column in unused]
        return cls(columns, cells, [row.number for row in rows], unused, warnings)

    @classmethod
    def from_form(cls, fields: Iterable[tuple[str, str]]) -> "LinkTable":
        """Read the fields of the table on the page. Raises InvalidBody.

        Columns are used as chosen there. Rows that are left out become empty, so the others keep their numbers.
        """
        form = defaultdict(list)
        for name, text in fields:
            form[name].append(_normalise_cell(text.strip()))
        rest = _unpack("".join(form["rest"]))
        cells = {name: column for name in COLUMNS if (column := form[name] + rest.cells.get(name, []))}
        pairs = itertools.zip_longest(map(_read_column, form["unused"]), rest.unused, fillvalue=())
        unknown = [[*shown, *packed[1:]] if shown else [*packed] for shown, packed in pairs]
        lengths = {*map(len, cells.values()), *(len(column) - 1 for column in unknown)}
        if "url" not in cells or len(lengths) > 1 or len(cells["url"]) > MAX_ROWS or len(unknown) > MAX_COLUMNS:
            raise InvalidBody(Message("The form is not complete."))
        unused, is_reassigned = _assign_columns(cells, unknown, form)
        columns = [name for name in COLUMNS if name in cells]
        rows = list(zip(*(cells[name] for name in columns), strict=True))
        numbers = [*map(int, re.findall("[0-9]{1,9}", " ".join(form["numbers"]))), *rest.numbers]
        # A form from the previous version has no numbers. With repeated numbers, a left-out row would be copied to
        # other rows, which could exhaust memory.
        if not len(numbers) == len(set(numbers)) == len(rows):
            numbers = list(range(1, len(rows) + 1))
        tags = "".join(form["added_tags"])
        if len(tags) > MAX_ADDED_TAGS_LENGTH:
            raise InvalidBody(Message("The tags must have at most %(max)s characters.", max=MAX_ADDED_TAGS_LENGTH))
        table = cls(columns, rows, numbers, unused, added_tags=tags, is_reassigned=is_reassigned)
        return table._leave_out(set(form["leave_out"]))

    def _leave_out(self, positions: Container[str]) -> "LinkTable":
        left_out = {
            number: [*self.rows[position], *(column[position + 1] for column in self.unused)]
            for position, number in enumerate(self.numbers[:PART_ROWS])
            if str(position) in positions
        }
        empty = {number: [""] * len(cells) for number, cells in left_out.items()}
        return dataclasses.replace(self._with_cells(empty), left_out=left_out)

    def with_left_out_cells(self) -> "LinkTable":
        """Return the table as the page shows it, so that the user can include a row again."""
        return self._with_cells(self.left_out)

    def _with_cells(self, by_number: Mapping[int, Sequence[str]]) -> "LinkTable":
        """Replace the cells of some rows, including the unused ones."""
        rows, unused, width = list(self.rows), [list(column) for column in self.unused], len(self.columns)
        for position, number in enumerate(self.numbers[:PART_ROWS]):
            if cells := by_number.get(number):
                rows[position] = cells[:width]
                for column, cell in zip(unused, cells[width:], strict=True):
                    column[position + 1] = cell
        return dataclasses.replace(self, rows=rows, unused=unused)

    @property
    def text(self) -> str:
        """The table as tab-separated text. Empty lines are inserted to preserve the row numbers.

        All numbers increase by one if the table had no header, but needs one now.
        """
        all_rows = enumerate([self.columns, *self.rows])
        header, *rows = ([*row, *(column[place] for column in self.unused)] for place, row in all_rows)
        lines, numbers = [header], self.numbers
        if numbers[0] == 1 and not any(rows[0]):
            rows, numbers = rows[1:], numbers[1:]  # row 1 was cleared, so the header can use that line
        elif numbers[0] == 1:  # the table was a list of URLs without a header
            rows[0][0] = with_scheme(rows[0][0])
            if _PLAIN_URL.fullmatch(rows[0][0]) and not any(any(row[1:]) for row in rows):
                lines = []
            else:
                numbers = [number + 1 for number in numbers]
        for number, row in zip(numbers, rows, strict=True):
            lines += [[]] * max(0, min(number, _MAX_ROW_NUMBER) - len(lines) - 1)
            lines.append(row)
        return format_rows(lines, "\t")

    def checksum(self, position: int) -> str:
        """Return a checksum of the number and the cells of a row."""
        words = map(str.split, self.rows[position])  # ignore whitespace, because browsers change line breaks
        cells = sorted(zip(self.columns, words, strict=True))
        return f"{zlib.crc32(msgspec.json.encode([self.numbers[position], cells])):x}"

    @property
    def unused_fields(self) -> Sequence[tuple[str, str]]:
        """The label of each unused column, and the value of the form field that contains the column."""
        return [(_label_of_unused(column[0]), format_rows([column]).strip()) for column in self.unused]

    @property
    def filled_columns(self) -> Sequence[str]:
        """The names of the columns that are used and not empty."""
        return [name for place, name in enumerate(self.columns) if any(row[place] for row in self.rows)]

    @property
    def untagged_campaign(self) -> str:
        """The campaign in lower case, if all rows have the same one (ignoring case) and none has tags."""
        cells = dict(zip(self.columns, zip(*self.rows, strict=True), strict=True))
        campaigns = set(map(str.lower, cells.get("utm_campaign", ())))
        return campaigns.pop() if len(campaigns) == 1 and not any(cells.get("tags", ())) else ""

    @cached_property
    def repeated_rows(self) -> Mapping[int, int]:
        """Maps the position of each repeated row to the number of its first occurrence. All columns are compared."""
        first_numbers: dict[tuple[str, ...], int] = {}
        repeated = {}
        for position, (row, number) in enumerate(zip(self.rows, self.numbers, strict=True)):
            first = first_numbers.setdefault((*row, *(column[position + 1] for column in self.unused)), number)
            if any(row) and first != number:
                repeated[position] = first
        return repeated

    @cached_property
    def copies(self) -> Set[int]:
        """The positions of the repeated rows that have a code. They are skipped, because a code has only one link."""
        if "code" not in self.columns:
            return set()
        place = self.columns.index("code")
        return {position for position in self.repeated_rows if self.rows[position][place].strip()}

    @property
    def copies_checksum(self) -> str:
        """Identifies the rows in `copies` by their numbers. Leaving out a copy does not change it."""
        all_copies = self.with_left_out_cells().copies if self.left_out else ()
        left_out = {position for position in all_copies if self.numbers[position] in self.left_out}
        numbers = sorted(self.numbers[position] for position in self.copies | left_out)
        return f"{zlib.crc32(str(numbers).encode()):x}"

    def without(self, positions: Container[int]) -> "LinkTable":
        """Return a table without these rows. The others keep their numbers."""
        return self.only([position for position in range(len(self.rows)) if position not in positions])

    def first_part(self) -> "LinkTable":
        """Return the rows that one request handles."""
        return dataclasses.replace(self.only(range(len(self.rows))[:PART_ROWS]), warnings=self.warnings)

    def pack(self, start: int = 0) -> str:
        """Return the rows from this position as the value of the form field `rest`.

        They are compressed, because a field for each cell would make the form larger than proxies allow.
        Very repetitive rows are padded to the smallest size that `from_form` accepts.
        """
        cells = {name: [row[place] for row in self.rows[start:]] for place, name in enumerate(self.columns)}
        unused = [[name, *column[start:]] for name, *column in self.unused]
        content = msgspec.json.encode(_PackedRows(cells, list(self.numbers[start:]), unused))
        min_size = len(content) // _MAX_COMPRESSION_RATIO + 1
        return base64.b64encode(zlib.compress(content, 1).ljust(min_size, b"\0")).decode()

    def only(self, positions: Sequence[int]) -> "LinkTable":
        """Return a table with only these rows, in this order."""
        unused = [[column[0], *(column[position + 1] for position in positions)] for column in self.unused]
        rows = [self.rows[position] for position in positions]
        numbers = [self.numbers[position] for position in positions]
        return dataclasses.replace(self, rows=rows, numbers=numbers, unused=unused, warnings=())

    def links(self, zone: tzinfo) -> Mapping[int, NewLink | InvalidRequest]:
        """Return the link or the error of each row that is not empty, by its position."""
        found = read_links(format_rows(self._with_parameters_in_urls()), zone)
        tags = split_tags(self.added_tags)
        links = {row.number - 2: _complete(row.link, tags) for row in found}
        no_url = InvalidBody(Message("url is missing."), "url")  # for rows that have only UTM parameters
        return {position: links.get(position, no_url) for position, row in enumerate(self.rows) if any(row)}

    def updatable_values(self, positions: Sequence[int]) -> Mapping[int, NewLink]:
        """Return the code, the target, the title and the tags of these rows, by position.

        Rows without a code are left out. The other columns are ignored, so their errors do not matter.
        """
        names = "url", "code", "title", "tags", *PARAMETERS
        places = [place for place, name in enumerate(self.columns) if name in names]
        rows = [[self.rows[position][place] for place in places] for position in positions]
        found = LinkTable([self.columns[place] for place in places], rows, positions).links(UTC)
        return {positions[index]: row for index, row in found.items() if isinstance(row, NewLink) and row.code}

    @property
    def folded_codes(self) -> Sequence[str]:
        """The code of each row, after `fold_case`. The table must have the column `code`."""
        place = self.columns.index("code")
        return [fold_case(unescape_formula(row[place].strip())) for row in self.rows]

    def _with_parameters_in_urls(self) -> Iterable[Sequence[str]]:
        """Yield the header and the rows. The values of the UTM columns are moved into the URLs."""
        columns = [name for name in self.columns if name in LINK_COLUMNS]
        yield columns
        for row in self.rows:
            cells = dict(zip(self.columns, row, strict=True))
            cells["url"] = add_parameters(cells["url"], cells)
            yield [cells[name] for name in columns]


def _normalise_cell(text: str) -> str:
    """Replace CRLF, which browsers send for each line break. Otherwise, rows in the form and in `rest` would differ."""
    return text.replace("\r\n", "\n")


def _unpack(text: str) -> _PackedRows:
    """Read the result of `LinkTable.pack`, or an empty text. Raises InvalidBody."""
    if not text:
        return _PackedRows()
    try:
        packed = base64.b64decode(text)
        max_size = min(len(packed) * _MAX_COMPRESSION_RATIO, _MAX_UNPACKED_BYTES)
        content = zlib.decompressobj().decompress(packed, max_size)  # ignores the padding
        return msgspec.json.decode(content, type=_PackedRows)
    except (ValueError, zlib.error, RecursionError):
        raise InvalidBody(Message("The form is not complete.")) from None


def _read_column(text: str) -> Sequence[str]:
    """Return the cells in a value of `LinkTable.unused_fields`, or none if the value is not valid."""
    try:
        return next(csv.reader([text]))
    except csv.Error:
        return []


def _assign_columns(
    cells: dict[str, list[str]], unused: Sequence[list[str]], form: Mapping[str, Sequence[str]]
) -> tuple[list[list[str]], bool]:
    """Apply the fields that were chosen in the form to `cells`. No cell is lost: a replaced column becomes unused.

    Return the unused columns, and whether a column was moved or replaced.
    """
    moves = {name: field for name in cells if (field := "".join(form.get(f"column-{name}", [name]))) != name}
    moved = {name: cells.pop(name) for name in moves}
    cells |= {name: [""] * len(column) for name, column in moved.items() if name in _ALWAYS_SHOWN}
    replaced, unassigned = [], []
    for name, field in moves.items():
        if field in COLUMNS:
            replaced += _replace_column(cells, field, moved[name])
        else:
            unassigned.append([_FORMER + name, *moved[name]])
    for place, (name, *column) in enumerate(unused):
        field = "".join(form.get(f"column-{place}", ()))
        if field == "tags":
            pairs = itertools.zip_longest(cells.get(field, []), column, fillvalue="")
            cells[field] = [", ".join(filter(None, pair)) for pair in pairs]
        elif field in COLUMNS:
            replaced += _replace_column(cells, field, column)
        else:
            unassigned.append([name, *column])
    return unassigned + replaced, bool(moves or replaced)


def _replace_column(cells: dict[str, list[str]], field: str, column: list[str]) -> list[list[str]]:
    """Set the cells of a field. Return its previous cells as an unused column, or nothing if they were empty."""
    old, cells[field] = cells.get(field, []), column
    return [[_FORMER + field, *old]] if any(old) else []


def _label_of_unused(name: str) -> str:
    label = name.startswith(_FORMER) and COLUMNS.get(name.removeprefix(_FORMER))
    return translate(Message("Previously “%(column)s”", column=label)) if label else name


def _complete(link: NewLink | InvalidRequest, added_tags: Sequence[str]) -> NewLink | InvalidRequest:
    """Add these tags to a link, and schemes to its URLs if they have none."""
    if isinstance(link, InvalidRequest):
        return link
    expired_url = link.expired_url and with_scheme(link.expired_url)
    tags = [*(link.tags or ()), *added_tags] if added_tags else link.tags
    return dataclasses.replace(link, url=with_scheme(link.url), expired_url=expired_url, tags=tags)
