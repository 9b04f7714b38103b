"""Adds up the records of a period, and breaks their clicks down by source, country and so on."""

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from urlshortener.analytics.access_record import date_of
from urlshortener.analytics.calendar import Period
from urlshortener.analytics.day_record import BOTS, CLICKS, DayRecord, add_numbers, clicks_by_people, sum_records
from urlshortener.analytics.dimensions import DIMENSIONS
from urlshortener.analytics.user_agents import OTHER

_KEYS_PER_STEP = 10_000  # adding up this many numbers blocks other tasks for a few milliseconds
_DIMENSIONS_BY_PREFIX = {str(position): dimension for position, dimension in enumerate(DIMENSIONS)}


@dataclass(frozen=True, slots=True)
class Breakdown:
    """The clicks by people (not bots) in a period, broken down by dimension: by source, country and so on."""

    period: Period
    clicks: Mapping[str, Mapping[str, int]]  # dimension -> value -> clicks, most frequent first
    other: Mapping[str, int]  # dimension -> clicks with a value that is not listed in `clicks`
    total: int  # clicks by people, with any value
    bots: int  # clicks by bots, which are not in `clicks`
    incomplete_days: Sequence[date]  # days whose breakdown lacks some clicks; a month is listed as its first day

    @property
    def dimensions_with_clicks(self) -> Sequence[str]:
        return [dimension for dimension, clicks in self.clicks.items() if clicks or self.other[dimension]]


async def break_down(records: Sequence[tuple[int, DayRecord]], period: Period) -> Breakdown:
    """Return the breakdown of the (day, record) pairs of a period."""
    total = await sum_in_steps(records)
    by_dimension = {dimension: Counter[str]() for dimension in DIMENSIONS}
    for dimension, value, clicks in values_in(total):
        by_dimension[dimension][value] += clicks
    other = {dimension: clicks.pop(OTHER, 0) for dimension, clicks in by_dimension.items()}
    return Breakdown(
        period,
        {dimension: dict(clicks.most_common()) for dimension, clicks in by_dimension.items()},
        other,
        total[CLICKS] - total[BOTS],
        total[BOTS],
        _incomplete_days(records),
    )


def values_in(record: DayRecord) -> Iterator[tuple[str, str, int]]:
    """Yield the dimension, the value and the clicks of each value in a record, such as `("country", "DE", 3)`."""
    for key, clicks in record.items():
        if len(key) > 1 and key[0] in _DIMENSIONS_BY_PREFIX:  # a newer version may have stored more dimensions
            yield _DIMENSIONS_BY_PREFIX[key[0]], key[1:], clicks


def value_key(dimension: str, value: str) -> str:
    """Return the key of a record that counts one value of a dimension, such as one country."""
    return f"{DIMENSIONS.index(dimension)}{value}"


async def sum_in_steps(records: Sequence[tuple[int, DayRecord]]) -> Counter[str]:
    """Add up (day, record) pairs, and let other tasks run in between."""
    total: dict[str, int] = {}
    keys = 0
    for _, record in records:
        add_numbers(total, record)
        keys += len(record)
        if keys >= _KEYS_PER_STEP:
            keys = 0
            await asyncio.sleep(0)
    return sum_records([total])


def _incomplete_days(records: Iterable[tuple[int, DayRecord]]) -> Sequence[date]:
    """The days whose breakdown lacks some clicks by people.

    The records of a day are added up, because the previous version stored its clicks and their sources separately.
    """
    missing = Counter[int]()
    for day, record in records:
        sources = sum(clicks for key, clicks in record.items() if key[0] == "0" and len(key) > 1)
        missing[day] += clicks_by_people(record) - sources
    return sorted(date_of(day) for day, clicks in missing.items() if clicks > 0)
