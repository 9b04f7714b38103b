"""Reads the clicks that analytics-service keeps in the links database."""

from collections.abc import Sequence
from datetime import UTC, datetime

import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.day_record import DayRecord
from urlshortener.analytics.repository import LinkStats
from urlshortener.database.base import Database
from urlshortener.database.schema import link_clicks as table

NOW = datetime(2026, 11, 23, 10, 0, 0, 123456, tzinfo=UTC)
Rows = dict[str, tuple[int, datetime]]


def totals(code: str, clicks: int, last: datetime = NOW) -> LinkStats:
    return LinkStats(code, clicks, bots=0, visitors=0, last_accessed_at=last)


async def saved(database: Database) -> Rows:
    async def work(connection: AsyncConnection) -> Rows:
        return {code: (clicks, last) for code, clicks, last, _ in await connection.execute(sa.select(table))}

    return await database.read(work)


async def find(archive: DayArchive, code: str, first: int, last: int) -> Sequence[tuple[int, DayRecord]]:
    return (await archive.find([code], first, last)).get(code, [])
