"""Reads CSV files as spreadsheet programs save them. The encoding and the separator are detected."""

import codecs
import csv
import io
import itertools
import re
from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import BinaryIO, TextIO

from urlshortener.errors import InvalidBody
from urlshortener.field_synonyms import find
from urlshortener.messages import Message

MAX_COLUMNS = 100
_MAX_TITLE_LINES = 10
_CHUNK_BYTES = 1 << 20
_SEPARATORS = ",;\t"
_NO_SEPARATOR = "\x1f"  # not used in text, so that the cells of a single column may contain any separator
_QUOTED = re.compile(r'"[^"]*"')
# Kana and common kanji in Shift_JIS. In Windows-1252, a curly apostrophe and a letter have the same bytes as a kanji.
# So a word needs two characters, and one of them must be kana or have no ASCII byte.
_JAPANESE = rb"[\x81-\x9f][\x40-\xfc]"
_CLEARLY_JAPANESE = rb"(?:[\x82\x83][\x40-\xfc]|[\x81-\x9f][\x80-\xfc])"
_JAPANESE_WORD = re.compile(_CLEARLY_JAPANESE + _JAPANESE + b"|" + _JAPANESE + _CLEARLY_JAPANESE)
_URL = re.compile(r"https?://", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class TableRow:
    """A row with at least one value."""

    number: int  # as a spreadsheet program shows it: the first row of the file is 1
    cells: Sequence[str]  # without surrounding spaces, and without empty cells at the end


@dataclass(frozen=True, slots=True)
class Table:
    """The rows of a file, without empty ones. They are read during the iteration, which may raise InvalidBody."""

    names: Sequence[str]  # the cells of the first row
    separator: str
    rows: Iterator[TableRow]
    skipped_lines: Sequence[str] = ()  # the lines above the names, such as a title


def read_table(file: BinaryIO, other_url_names: Container[str] = ()) -> Table:
    """Read the first row of a file. Raises InvalidBody if this row does not contain the names of the columns.

    A file that is only a list of URLs does not need names. `other_url_names` are lower-case aliases of the column
    `url`. They are only used to find the header row below a title.
    """
    encoding = _encoding(file)
    file.seek(0)
    text = io.TextIOWrapper(file, encoding, newline="")
    try:
        skipped = _skip_title(text, other_url_names)
        separator = _separator(text)
    except UnicodeDecodeError:
        raise _not_text() from None
    rows = _rows(text, separator, len(skipped))
    first = next(rows, None)
    if first is None:
        raise InvalidBody(Message("The file is empty."))
    if len(first.cells) > MAX_COLUMNS:
        raise InvalidBody(Message("The file has more than %(max)s columns.", max=MAX_COLUMNS))
    if not any(map(_URL.match, first.cells)):
        return Table(first.cells, separator, rows, skipped)
    if len(list(filter(None, first.cells))) > 1:
        raise InvalidBody(Message("The first row must contain the names of the columns, such as url, code and title."))
    names = ["url" if cell else "" for cell in first.cells]
    return Table(names, separator, itertools.chain([first], rows))


def _encoding(file: BinaryIO) -> str:
    """Return UTF-16, UTF-8, or else what Excel uses: Shift_JIS if the text looks Japanese, or Windows-1252."""
    if next(_chunks(file), b"").startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    if _is_valid(file, "utf-8"):
        return "utf-8-sig"
    looks_japanese = any(map(_JAPANESE_WORD.search, _chunks(file)))
    return "cp932" if looks_japanese and _is_valid(file, "cp932") else "cp1252"


def _is_valid(file: BinaryIO, encoding: str) -> bool:
    try:
        for _ in codecs.iterdecode(_chunks(file), encoding):
            pass
    except UnicodeDecodeError:
        return False
    return True


def _chunks(file: BinaryIO) -> Iterator[bytes]:
    """Read a file from its start."""
    file.seek(0)
    return iter(partial(file.read, _CHUNK_BYTES), b"")


def _skip_title(text: TextIO, other_url_names: Container[str]) -> Sequence[str]:
    """Skip and return the lines above the names of the columns, such as a title or Excel's `sep=;`.

    Lines are only skipped if they contain no URL, and if a later line has the name of the column `url`.
    `other_url_names` are a fallback, because a title may contain them too.
    """
    lines: list[str] = []
    fallback = None
    while len(lines) <= _MAX_TITLE_LINES:
        start, line = text.tell(), text.readline()
        if _URL.search(line) or line.count('"') % 2:  # a link, or a cell with several lines
            break
        cells = re.split(f"[{_SEPARATORS}]", line)
        if any(find(cell, ["url"]) for cell in cells):
            text.seek(start)
            return lines
        if not fallback and any(cell.strip(' ":\r\n').lower() in other_url_names for cell in cells):
            fallback = start, len(lines)
        lines.append(line)
    start, count = fallback or (0, 0)
    text.seek(start)
    return lines[:count]


def _separator(text: TextIO) -> str:
    """Return the most frequent separator in the next line with a value, without changing the position in the text."""
    start = text.tell()
    line = next((line for line in iter(text.readline, "") if line.strip(f"{_SEPARATORS} \r\n")), "")
    text.seek(start)
    unquoted = _QUOTED.sub("", line)
    separator = max(_SEPARATORS, key=unquoted.count)
    return separator if separator in unquoted else _NO_SEPARATOR


def _rows(text: TextIO, separator: str, skipped: int) -> Iterator[TableRow]:
    number = skipped
    try:
        for record in csv.reader(text, delimiter=separator, strict=True):
            number += 1
            cells = [cell.strip() for cell in record]
            while cells and not cells[-1]:
                cells.pop()
            if cells:
                yield TableRow(number, cells)
    except csv.Error:
        raise InvalidBody(
            Message(
                "Row %(row)s cannot be read. If a cell begins with a quotation mark, it must also end with one, "
                "and quotation marks inside the cell must be doubled.",
                row=number + 1,
            )
        ) from None
    except UnicodeDecodeError:
        raise _not_text() from None


def _not_text() -> InvalidBody:
    return InvalidBody(Message("The file is not a CSV file in UTF-8, UTF-16, Windows-1252 or Shift_JIS."))
