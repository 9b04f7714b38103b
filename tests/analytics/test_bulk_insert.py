"""Inserting many rows into SQLite."""

import sqlite3
from contextlib import closing

import pytest

from urlshortener.analytics.sqlite.bulk_insert import execute_with_rows


@pytest.mark.parametrize("count", [0, 1, 10, 11, 500, 501])
def test_all_rows_are_inserted_without_the_padding(count: int) -> None:
    rows = [(number, str(number)) for number in range(count)]
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute("CREATE TABLE numbers (number, text)")
        assert sorted(execute_with_rows(connection, "INSERT INTO numbers {rows} RETURNING *", rows)) == rows
