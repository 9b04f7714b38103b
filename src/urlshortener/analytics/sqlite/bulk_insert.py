"""Passes many rows to SQLite with few statements.

`executemany` would be slow: it releases the interpreter lock for each row, and must then wait until the thread that
handles requests releases it.
"""

import sqlite3
from collections.abc import Sequence
from functools import cache
from itertools import chain
from typing import Any

# Shorter chunks are padded, so that prepared statements can be reused. LIMIT drops the padding.
_CHUNK_ROWS = 500
_SMALL_CHUNK_ROWS = 10


def execute_with_rows(connection: sqlite3.Connection, statement: str, rows: Sequence[Sequence[object]]) -> list[Any]:
    """Execute a statement in which `{rows}` stands for these rows.

    The statement is executed for up to 500 rows at a time. Return all result rows.
    """
    returned: list[Any] = []
    size = _SMALL_CHUNK_ROWS if len(rows) <= _SMALL_CHUNK_ROWS else _CHUNK_ROWS
    for start in range(0, len(rows), size):
        columns, values = len(rows[0]), list(chain.from_iterable(rows[start : start + size]))
        padding = [0] * (size * columns - len(values))
        returned += connection.execute(
            _with_placeholders(statement, size, columns), [*values, *padding, len(rows) - start]
        )
    return returned


@cache
def _with_placeholders(statement: str, size: int, columns: int) -> str:
    rows = ",".join([f"({','.join('?' * columns)})"] * size)
    return statement.format(rows=f"SELECT * FROM (VALUES {rows}) LIMIT ?")  # noqa: S608
