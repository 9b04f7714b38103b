"""Writes a CSV file with imported rows and their short URLs, or with failed rows and the reasons."""

import itertools
from collections.abc import Sequence
from pathlib import Path
from typing import Self, TextIO

from urlshortener.transfer.csv_reader import Table, TableRow
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_rows

_RESULT_COLUMNS = {"error", "short_url"}


class ResultFile:
    """A file next to the imported one, with the result of each row in the first column.

    If `source` is `links.csv` and `name` is `errors`, the file is named `links.errors.csv`. It is created when the
    first row is added. If the imported file is itself such a file, its old results are left out.
    """

    def __init__(self, source: Path, table: Table, name: str, column: str) -> None:
        self.path: Path | None = None
        self._source = source
        self._name = name
        self._column = column
        self._names = table.names
        self._separator = table.separator if table.separator in ",;\t" else ","
        self._old_results = {place for place, name in enumerate(table.names) if name.lower() in _RESULT_COLUMNS}
        self._file: TextIO | None = None

    def add(self, result: str, row: TableRow) -> None:
        if self._file is None:
            self._file = self._create()
            self._write(self._column, self._names)
        self._write(escape_formula(result), row.cells)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._file is not None:
            self._file.close()

    def _create(self) -> TextIO:
        """Create a new file, because an existing one may already contain corrections."""
        for number in itertools.count(1):
            suffix = f".{self._name}.csv" if number == 1 else f".{self._name}-{number}.csv"
            self.path = self._source.with_suffix(suffix)
            try:
                return self.path.open("x", encoding="utf-8-sig", newline="")
            except FileExistsError:
                continue
        raise AssertionError

    def _write(self, result: str, cells: Sequence[str]) -> None:
        assert self._file is not None
        others = [cell for place, cell in enumerate(cells) if place not in self._old_results]
        self._file.write(format_rows([[result, *others]], self._separator))
