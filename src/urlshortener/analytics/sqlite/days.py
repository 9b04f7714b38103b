"""Stores the records of open and closed days in SQLite, until they are old enough to be merged into months."""

import math
import sqlite3
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from itertools import chain

import msgspec

from urlshortener.analytics.access_record import QUARTER_HOUR_US, Access
from urlshortener.analytics.day_record import (
    ALL_LINKS,
    BOTS,
    CLICKS,
    TOP_LINKS,
    VISITORS,
    DayClicks,
    DayRecord,
    add_values,
    in_space,
    quarter_hour_keys,
    update_top_links,
)
from urlshortener.analytics.sqlite.bulk_insert import execute_with_rows
from urlshortener.analytics.sqlite.deduplication import to_json

DayAndCode = tuple[int, str]

_decode_record = msgspec.json.Decoder(dict[str, int]).decode
_split_records = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode_clicks = msgspec.json.Decoder(dict[str, tuple[int | None, int | None]]).decode
_RECORDS_IN_A_STEP = 1_000  # limits the memory that a large batch needs
_EMPTY = msgspec.Raw(b"{}")

# All records are in one row, because the driver waits for the GIL after each row.
_STORED = """
SELECT '{' || coalesce(group_concat(json_quote(code) || ':' || clicks), '') || '}' FROM day_values
WHERE day = ? AND code IN (SELECT value FROM json_each(?))
"""
_STORE = "INSERT INTO day_values {rows} ON CONFLICT (day, code) DO UPDATE SET clicks = excluded.clicks"
_FIND = """
WITH RECURSIVE days (day) AS (
    SELECT max(?, (SELECT min(day) FROM day_values)) UNION ALL
    SELECT day + 1 FROM days WHERE day < min(?, (SELECT max(day) FROM day_values))
)
SELECT day, clicks FROM days JOIN day_values USING (day) WHERE code = ? AND day <= ?
"""
_FROM_DAYS_AND_CODES = """
FROM day_values WHERE day IN (SELECT value FROM json_each(?)) AND code IN (SELECT value FROM json_each(?))
"""
_FIND_RECORDS = f"SELECT code, day, clicks {_FROM_DAYS_AND_CODES}"
# One row per day is a compromise: the driver reacquires the GIL for each row, and decoding one large row would hold
# it too long.
_FIND_CLICKS = f"""
SELECT day, json_group_object(code, json_extract(clicks, '$.{CLICKS}', '$.{BOTS}')) {_FROM_DAYS_AND_CODES}
GROUP BY day
"""
_OLDEST_CLOSED_DAY = """
SELECT day, code, clicks FROM day_values
WHERE day = (SELECT min(day) FROM day_values) AND day < (SELECT first_open_day FROM summary) AND day < ?
ORDER BY code LIMIT ?
"""


def count_days(
    connection: sqlite3.Connection, accesses: Sequence[Access], new_visitors: Mapping[DayAndCode, int]
) -> None:
    """Add accesses of open days to the records of their links, and to the records ALL_LINKS and TOP_LINKS."""
    groups: defaultdict[tuple[int, str], list[Access]] = defaultdict(list)
    for access in accesses:
        groups[access.day, access.space].append(access)
    for (day, space), group in groups.items():
        _count_day(connection, day, space, group, new_visitors)


def _count_day(
    connection: sqlite3.Connection,
    day: int,
    space: str,
    accesses: Sequence[Access],
    new_visitors: Mapping[DayAndCode, int],
) -> None:
    keys = _keys_by_code(day, accesses, new_visitors)
    codes = sorted(keys)  # rows are written faster in the order of the table
    clicks: dict[str, int] = {}
    for first in range(0, len(codes), _RECORDS_IN_A_STEP):
        rows = []
        for code, text in _read_records(connection, day, codes[first : first + _RECORDS_IN_A_STEP]).items():
            record = _increment(text, keys[code])
            clicks[code] = record[CLICKS]
            rows.append((day, code, to_json(record)))
        execute_with_rows(connection, _STORE, rows)
    all_name, top_name = in_space(ALL_LINKS, space), in_space(TOP_LINKS, space)
    stored = _read_records(connection, day, [all_name, top_name])
    sums = {all_name: _decode_record(stored[all_name])}
    add_values(sums[all_name], Counter(chain.from_iterable(keys.values())))
    if update_top_links(top_links := _decode_record(stored[top_name]), clicks):
        sums[top_name] = top_links
    execute_with_rows(connection, _STORE, [(day, name, to_json(record)) for name, record in sums.items()])


def _keys_by_code(
    day: int, accesses: Sequence[Access], new_visitors: Mapping[DayAndCode, int]
) -> Mapping[str, Sequence[str]]:
    """The keys to increment in the record of each link. A key is repeated for each click or visitor."""
    by_code: defaultdict[str, list[str]] = defaultdict(list)
    for access in accesses:
        keys = by_code[access.code]
        keys += access.values
        keys += _total_keys(access.at_us // QUARTER_HOUR_US, day, access.is_bot)
    for code, keys in by_code.items():
        keys.extend([VISITORS] * new_visitors.get((day, code), 0))
    return by_code


@lru_cache(256)
def _total_keys(quarter_hour: int, day: int, is_bot: bool) -> Sequence[str]:
    """The keys to increment for a click, apart from those of dimensions."""
    return (CLICKS, *([BOTS] if is_bot else []), *quarter_hour_keys(quarter_hour, day, is_bot=is_bot))


def _read_records(connection: sqlite3.Connection, day: int, codes: Sequence[str]) -> Mapping[str, msgspec.Raw]:
    """Return the record of each code as JSON. A code without clicks on this day has an empty record."""
    (found,) = connection.execute(_STORED, (day, to_json(codes))).fetchone()
    return dict.fromkeys(codes, _EMPTY) | _split_records(found)


def _increment(stored: msgspec.Raw, keys: Sequence[str]) -> dict[str, int]:
    """Return a stored record with 1 added for each occurrence of a key."""
    record = _decode_record(stored)
    new: dict[str, int] = {}
    for key in keys:
        if key in record:
            record[key] += 1
        else:
            new[key] = new.get(key, 0) + 1
    if new:
        add_values(record, new, size=len(stored))
    return record


def find_days(connection: sqlite3.Connection, code: str, first: int, last: int) -> Mapping[int, DayRecord]:
    """Return the records of a link by day, from `first` to `last` inclusive."""
    return {day: msgspec.json.decode(text) for day, text in connection.execute(_FIND, (first, last, code, last))}


def find_records(
    connection: sqlite3.Connection, codes: Collection[str], first: int, last: int
) -> Mapping[str, Mapping[int, DayRecord]]:
    """Return the records of several links by code and day, from `first` to `last` inclusive."""
    found: defaultdict[str, dict[int, DayRecord]] = defaultdict(dict)
    for code, day, text in connection.execute(_FIND_RECORDS, _days_and_codes(first, last, codes)):
        found[code][day] = _decode_record(text)
    return found


def find_clicks(
    connection: sqlite3.Connection, codes: Collection[str], first: int, last: int
) -> Mapping[str, Mapping[int, DayClicks]]:
    """Like `find_records`, but return only the clicks."""
    found: defaultdict[str, dict[int, DayClicks]] = defaultdict(dict)
    for day, text in connection.execute(_FIND_CLICKS, _days_and_codes(first, last, codes)):
        for code, (clicks, bots) in _decode_clicks(text).items():
            found[code][day] = DayClicks(clicks or 0, bots or 0)
    return found


def _days_and_codes(first: int, last: int, codes: Collection[str]) -> tuple[str, str]:
    return to_json(list(range(first, last + 1))), to_json(list(codes))


def find_closed_day(
    connection: sqlite3.Connection, limit: int, before: int | None
) -> tuple[int, Mapping[str, DayRecord]] | None:
    """Return the oldest closed day and up to `limit` of its records, by code. Return None if no closed day is left.

    With `before`, only earlier days are considered.
    """
    rows = connection.execute(_OLDEST_CLOSED_DAY, (math.inf if before is None else before, limit)).fetchall()
    return (rows[0][0], {code: msgspec.json.decode(text) for _, code, text in rows}) if rows else None


def delete_records(connection: sqlite3.Connection, day: int, last_code: str) -> None:
    """Delete the records of a day from the first code to `last_code` inclusive, in alphabetical order."""
    connection.execute("DELETE FROM day_values WHERE day = ? AND code <= ?", (day, last_code))
