"""The counts of one link on one day, or in one month.

They are stored as one record, which maps keys to numbers. The first character of a key shows what is counted:

0–6  Clicks by people with one value of a dimension, such as the country. The character is the position in DIMENSIONS,
     and the value follows: `1DE` is the clicks from Germany.
     The key `1` alone is the number of different countries in the record.
7    Clicks of one link, only in the record of TOP_LINKS: `7cat`.
     The key `7` alone is a threshold: the record may lack links that have at most this many clicks.
8    Totals: `8c` clicks, `8b` clicks by bots, `8v` distinct visitors.
9    Clicks in one quarter-hour. They are numbered from 00:00 UTC of the date: `948` is the clicks in quarter-hour 48,
     which begins at 12:00 UTC.
     If days begin in another time zone, some numbers are negative or above 95.
     `9b48` is the clicks by bots in this quarter-hour.

Every key must begin with a digit, because the previous version cannot read a record with any other key.

`redis/functions/counts.lua` follows the same rules.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from heapq import nlargest

import msgspec

from urlshortener.analytics.user_agents import OTHER

DayRecord = Mapping[str, int]


class DayClicks(msgspec.Struct, frozen=True, gc=False):
    """The numbers in a record that lists of links show. They are decoded without the rest of the record."""

    clicks: int = msgspec.field(default=0, name="8c")  # bots included
    bots: int = msgspec.field(default=0, name="8b")


NO_CLICKS = DayClicks()

ALL_LINKS = "#"
"""Used instead of a code for the record of all links of a space (see `in_space`). No code contains this character."""
TOP_LINKS = "#top"
"""Used instead of a code for the record of the most clicked links of a day."""

CLICKS, BOTS, VISITORS = "8c", "8b", "8v"
LINK = "7"
_QUARTER_HOUR, _QUARTER_HOUR_OF_BOTS = "9", "9b"
QUARTER_HOURS_PER_DAY = 96
# These map each key to its quarter-hour. A graph reads thousands of keys, and a lookup is faster than parsing.
_NUMBERS = range(-QUARTER_HOURS_PER_DAY, 2 * QUARTER_HOURS_PER_DAY)  # no time zone is a day away from UTC
_QUARTER_HOURS = {f"{_QUARTER_HOUR}{number}": number for number in _NUMBERS}
_QUARTER_HOURS_OF_BOTS = {f"{_QUARTER_HOUR_OF_BOTS}{number}": number for number in _NUMBERS}

MAX_VALUES = 200
"""How many values are kept for each link, day and dimension. Less frequent values are counted as OTHER. The number is
limited because anybody can invent referrers."""
MAX_VALUES_BYTES = 5120
"""If a stored record is larger than this, a new source or city replaces a less frequent one."""
_MIN_VALUES = 50  # a dimension may have this many values even in a larger record
_UNBOUNDED = ("0", "5")  # source and city: dimensions with any number of values
TOP_LINKS_KEPT = 1000
"""The record of TOP_LINKS is reduced to this many links when it has more than twice as many."""


def in_space(name: str, space: str) -> str:
    """The name of the record ALL_LINKS or TOP_LINKS of a space. Those of the first space have no suffix."""
    return f"{name}:{space}" if space else name


def clicks_by_people(record: DayRecord) -> int:
    return record.get(CLICKS, 0) - record.get(BOTS, 0)


def quarter_hour_keys(quarter_hour: int, day: int, *, is_bot: bool) -> list[str]:
    """The keys to increment for a click. Both arguments are counted from 1970-01-01 00:00 UTC."""
    number = quarter_hour - QUARTER_HOURS_PER_DAY * day
    return [_QUARTER_HOUR + str(number), *([_QUARTER_HOUR_OF_BOTS + str(number)] if is_bot else [])]


def quarter_hours(record: DayRecord, day: int, *, with_bots: bool = True) -> dict[int, int]:
    """The clicks in each quarter-hour of a day. Quarter-hours and days are counted from 1970-01-01 00:00 UTC."""
    first = QUARTER_HOURS_PER_DAY * day
    counts = {first + _QUARTER_HOURS[key]: clicks for key, clicks in record.items() if key in _QUARTER_HOURS}
    if not with_bots:
        for key in record.keys() & _QUARTER_HOURS_OF_BOTS.keys():
            counts[first + _QUARTER_HOURS_OF_BOTS[key]] -= record[key]
    return counts


def sum_of_quarter_hours(record: DayRecord) -> DayRecord:
    """The totals CLICKS and BOTS of a day, for a record that has only quarter-hours."""
    return {
        CLICKS: sum(record[key] for key in record.keys() & _QUARTER_HOURS.keys()),
        BOTS: sum(record[key] for key in record.keys() & _QUARTER_HOURS_OF_BOTS.keys()),
    }


def only_quarter_hours(record: DayRecord) -> DayRecord:
    return {key: number for key, number in record.items() if key[0] >= _QUARTER_HOUR}


def without_quarter_hours(record: DayRecord) -> DayRecord:
    return {key: number for key, number in record.items() if key[0] < _QUARTER_HOUR}


def add_numbers(total: dict[str, int], record: DayRecord) -> None:
    """Add each number of a record to `total`, without a limit on the number of keys."""
    for key, number in record.items():
        total[key] = total.get(key, 0) + number


def subtract_numbers(total: dict[str, int], record: DayRecord) -> None:
    """Subtract a record from a sum that includes it. If the sum lacks a value, subtract its clicks from OTHER."""
    for key, number in record.items():
        missing = number - _subtract_up_to(total, key, number)
        is_value = len(key) > 1 and key[0] < LINK
        if missing and is_value:
            _subtract_up_to(total, key[0] + OTHER, missing)


def _subtract_up_to(total: dict[str, int], key: str, number: int) -> int:
    """Subtract at most this number, and remove the key if nothing is left. Return how much was subtracted."""
    if total.get(key, 0) <= number:
        return total.pop(key, 0)
    total[key] -= number
    return number


def add_values(record: dict[str, int], values: Mapping[str, int], *, size: int = 0) -> None:
    """Add numbers to a record. Rare values of a dimension may be counted as OTHER.

    `size` is the size of the stored record in bytes.
    """
    before: dict[str, int] = {}
    new = {key for key in values if key < LINK and key not in record and key[1:] != OTHER}
    for key in new:
        distinct = record.get(key[0], 0)
        before.setdefault(key[0], distinct)
        record[key[0]] = distinct + 1
    add_numbers(record, values)
    for dimension, distinct in before.items():
        limit = MAX_VALUES
        if size > MAX_VALUES_BYTES and dimension in _UNBOUNDED:
            limit = min(max(distinct, _MIN_VALUES), MAX_VALUES)
        if record[dimension] > limit:
            _remove_rare_values(record, dimension, limit, new)


def _remove_rare_values(record: dict[str, int], dimension: str, limit: int, new: Collection[str]) -> None:
    """Keep only the most frequent values of a dimension, and count the others as OTHER.

    Among equally frequent values, new ones are kept. Otherwise, no new value could become frequent once the limit is
    reached.
    """
    other = dimension + OTHER
    keys = [key for key in record if key[0] == dimension and len(key) > 1 and key != other]
    keys.sort(key=lambda key: (record[key], key in new), reverse=True)
    record[other] = record.get(other, 0) + sum(record.pop(key) for key in keys[limit:])
    record[dimension] = limit


def update_top_links(record: dict[str, int], clicks: Mapping[str, int]) -> bool:
    """Update the record of TOP_LINKS. Return whether it has changed.

    `clicks` maps the code of each recently followed link to its total clicks on this day.
    """
    highest_missing = record.get(LINK, 0)
    new = {LINK + code: count for code, count in clicks.items() if count > highest_missing}
    record.update(new)
    if len(record) > 2 * TOP_LINKS_KEPT:
        kept = _most_clicked(record, TOP_LINKS_KEPT)
        record.clear()
        record.update(kept)
        record[LINK] = min(kept.values())
    return bool(new)


def merge(records: Iterable[DayRecord]) -> DayRecord:
    """Sum the records of several days, and keep only the most frequent values. Quarter-hours are left out."""
    total = sum_records(records)
    if len(total) <= MAX_VALUES:
        return {key: number for key, number in total.items() if number}
    merged = {key: total[key] for key in (CLICKS, BOTS, VISITORS) if total[key]}
    for kind in sorted({key[0] for key in total if key[0] <= LINK}):
        limit = TOP_LINKS_KEPT if kind == LINK else MAX_VALUES
        clicks = {key: count for key, count in total.items() if key[0] == kind}
        kept = _most_clicked(clicks, limit)
        merged |= kept
        if kind != LINK and len(kept) < len(clicks):
            merged[kind + OTHER] = merged.get(kind + OTHER, 0) + sum(clicks.values()) - sum(kept.values())
    return merged


def sum_records(records: Iterable[DayRecord]) -> Counter[str]:
    """Sum the numbers of each key. Quarter-hours and keys with only one character, such as `1`, are left out."""
    total: dict[str, int] = {}  # faster than a Counter
    for record in records:
        add_numbers(total, record)
    return Counter({key: number for key, number in total.items() if len(key) > 1 and key[0] < _QUARTER_HOUR})


def _most_clicked(clicks: Mapping[str, int], limit: int) -> dict[str, int]:
    links = ((key, count) for key, count in clicks.items() if len(key) > 1)
    return dict(nlargest(limit, links, key=lambda link: link[1]))
