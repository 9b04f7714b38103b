"""Writes many rows to SQLite with few statements.

`executemany` would be slow: it releases the interpreter lock for each row, and must then wait until the thread that
handles requests releases it.
"""

import sqlite3
from collections.abc import Sequence
from functools import cache
from itertools import chain
from typing import Any

# Shorter chunks are padded, so that a statement is prepared only once. LIMIT drops the padding.
_CHUNK_ROWS = 500


def insert_rows(connection: sqlite3.Connection, statement: str, rows: Sequence[Sequence[object]]) -> list[Any]:
    """Execute a statement in which `{rows}` stands for these rows.

    Return the rows of its RETURNING clause.
    """
    returned: list[Any] = []
    for start in range(0, len(rows), _CHUNK_ROWS):
        columns, values = len(rows[0]), list(chain.from_iterable(rows[start : start + _CHUNK_ROWS]))
        padding = [0] * (_CHUNK_ROWS * columns - len(values))
        returned += connection.execute(_with_placeholders(statement, columns), [*values, *padding, len(rows) - start])
    return returned


@cache
def _with_placeholders(statement: str, columns: int) -> str:
    rows = ",".join([f"({','.join('?' * columns)})"] * _CHUNK_ROWS)
    return statement.format(rows=f"SELECT * FROM (VALUES {rows}) LIMIT ?")  # noqa: S608
