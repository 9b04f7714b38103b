"""Divides the rows of a table into CSV files that the API accepts."""

import hashlib
import json
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from urlshortener.transfer.csv_reader import Table, TableRow
from urlshortener.transfer.spreadsheet import format_rows, match_columns

MAX_ROWS = 1_000  # in one request
_MAX_BYTES = 3 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Batch:
    """Rows that are sent in one request."""

    rows: Sequence[TableRow]
    content: bytes


def batches(table: Table) -> Iterator[Batch]:
    """Divide the rows into batches. In each row, a new first column contains the idempotency key."""
    columns = match_columns(table.names)
    keys = _Keys(columns)
    old_keys = columns.index("idempotency_key") if "idempotency_key" in columns else None
    names = _line("idempotency_key", table.names, old_keys)
    rows: list[TableRow] = []
    lines, size = [names], len(names)
    for row in table.rows:
        line = _line(keys.key_of(row.cells), row.cells, old_keys)
        if rows and (len(rows) == MAX_ROWS or size + len(line) > _MAX_BYTES):
            yield Batch(rows, b"".join(lines))
            rows, lines, size = [], [names], len(names)
        rows.append(row)
        lines.append(line)
        size += len(line)
    if rows:
        yield Batch(rows, b"".join(lines))


def _line(key: str, cells: Sequence[str], old_keys: int | None) -> bytes:
    """Return a CSV line with the key in a new first column.

    If the table already has an idempotency key column, `old_keys` is its index, and that cell is left empty.
    """
    others = ["" if place == old_keys else cell for place, cell in enumerate(cells)]
    return format_rows([[key, *others]]).encode()


class _Keys:
    """Derives the idempotency key of a row from its values, unless the row already contains a key.

    So a row keeps its key if other rows are added, corrected or removed before the next import. If several rows have
    the same values, their keys are numbered, so that each row creates a link. Identical rows with a code all get the
    same key, because only one link can have the code.
    """

    def __init__(self, columns: Sequence[str | None]) -> None:
        self._columns = columns
        self._counts: Counter[bytes] = Counter()

    def key_of(self, cells: Sequence[str]) -> str:
        values = {field: cell for field, cell in zip(self._columns, cells, strict=False) if field and cell}
        if "idempotency_key" in values:
            return values["idempotency_key"]
        digest = hashlib.sha256(json.dumps(values, sort_keys=True).encode()).digest()[:16]
        if "code" not in values:
            self._counts[digest] += 1
        return f"import-{digest.hex()}-{self._counts[digest]}"
