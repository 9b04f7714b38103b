"""Exports the counts of links from SQLite, and loads counts that were exported from another store."""

import sqlite3
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence

import msgspec

from urlshortener.analytics.access_record import VISITOR_BYTES, to_microseconds
from urlshortener.analytics.day_record import DayRecord
from urlshortener.analytics.repository import LinkCounts, LinkStats
from urlshortener.analytics.sqlite.deduplication import to_json
from urlshortener.errors import InvalidRequest

_DAYS = 31  # closed days are moved to the links database before an export
_RECORDS = """
SELECT code, day, clicks FROM day_values
WHERE day IN (SELECT value FROM json_each(?)) AND code IN (SELECT value FROM json_each(?))
"""
_VISITORS = """
SELECT code, day, visitor FROM visitors
WHERE day IN (SELECT value FROM json_each(?)) AND code IN (SELECT value FROM json_each(?))
"""
# An upsert, because REPLACE would fire the trigger that counts links again.
_LOAD_TOTALS = """
INSERT INTO links (code, access_count, bots, visitors, last_us) VALUES (?, ?, ?, ?, ?)
ON CONFLICT (code) DO UPDATE SET access_count = excluded.access_count, bots = excluded.bots,
    visitors = excluded.visitors, last_us = excluded.last_us
"""


def export_links(
    connection: sqlite3.Connection, codes: Collection[str], totals: Mapping[str, LinkStats], today: int
) -> Sequence[LinkCounts]:
    """See AnalyticsRepository.export. `totals` has the totals of these links."""
    selected = to_json(list(codes))
    days: defaultdict[str, dict[int, DayRecord]] = defaultdict(dict)
    for code, day, clicks in connection.execute(_RECORDS, (to_json(list(range(today - _DAYS, today + 2))), selected)):
        days[code][day] = msgspec.json.decode(clicks)
    visitors: defaultdict[str, defaultdict[int, list[bytes]]] = defaultdict(lambda: defaultdict(list))
    # In the time zone of the service, today can be the day before or after.
    for code, day, visitor in connection.execute(_VISITORS, (to_json([today - 1, today, today + 1]), selected)):
        visitors[code][day].append(visitor.to_bytes(VISITOR_BYTES, "big", signed=True))
    found = [code for code in codes if code in totals or code in days]
    return [
        LinkCounts(code, totals.get(code), days[code], *max(visitors[code].items(), default=(0, ()))) for code in found
    ]


def begin_load(connection: sqlite3.Connection) -> None:
    """See AnalyticsRepository.begin_load. The table `loading` exists during a load."""
    tables = [name for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
    (links,) = connection.execute("SELECT count(*) FROM links").fetchone()
    if links and "loading" not in tables:
        raise InvalidRequest(f"The analytics store already has the counts of {links} links.")
    connection.execute("CREATE TABLE IF NOT EXISTS loading (started)")
    for table in tables:
        if table not in ("summary", "loading"):
            connection.execute(f"DELETE FROM {table}")  # noqa: S608 (a name from the schema)
    connection.execute("UPDATE summary SET total = 0")


def load_links(connection: sqlite3.Connection, links: Sequence[LinkCounts]) -> None:
    """See AnalyticsRepository.load."""
    totals = [
        (each.code, each.access_count, each.bots, each.visitors, to_microseconds(each.last_accessed_at))
        for link in links
        if (each := link.totals) and each.last_accessed_at
    ]
    connection.executemany(_LOAD_TOTALS, totals)
    records = [(day, link.code, to_json(record)) for link in links for day, record in link.days.items()]
    connection.executemany("REPLACE INTO day_values (day, code, clicks) VALUES (?, ?, ?)", records)
    visitors = [
        (link.visitors_day, link.code, int.from_bytes(visitor, "big", signed=True))
        for link in links
        for visitor in link.visitors
    ]
    connection.executemany("INSERT OR IGNORE INTO visitors (day, code, visitor) VALUES (?, ?, ?)", visitors)


def end_load(connection: sqlite3.Connection) -> None:
    """See AnalyticsRepository.end_load."""
    connection.execute("DROP TABLE IF EXISTS loading")
