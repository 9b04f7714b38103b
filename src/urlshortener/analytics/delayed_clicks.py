"""Tracks how many clicks are waiting in the spools of processes that cannot send them to RabbitMQ.

The counts are passed through the links database, because analytics-service cannot connect to shortener-service, and
RabbitMQ may be down.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable
from datetime import datetime, timedelta

from sqlalchemy import delete, func, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.database.schema import delayed_clicks as table
from urlshortener.errors import Unavailable

_CHECK_SECONDS = 0.1
_REPORT_SECONDS = 1.0
_VALID = timedelta(seconds=10)  # a process that has ended reports nothing more
_KEPT = timedelta(days=1)


class DelayedClicks:
    """Every method raises StoreUnavailable or OutcomeUnknown if the database does not answer."""

    def __init__(self, database: Database, now: Callable[[], datetime]) -> None:
        self._database = database
        self._now = now

    async def total(self) -> int:
        """Return the sum of what all processes have reported in the last seconds."""
        recent = table.c.reported_at > self._now() - _VALID
        statement = select(func.coalesce(func.sum(table.c.clicks), 0)).where(recent)

        async def work(connection: AsyncConnection) -> int:
            return int((await connection.execute(statement)).scalar_one())

        return await self._database.read(work)

    async def report(self, epoch: str, clicks: int) -> None:
        """Store how many clicks are delayed in this process. The epoch identifies the process."""
        now = self._now()
        outdated = delete(table).where(or_(table.c.epoch == epoch, table.c.reported_at < now - _KEPT))
        insert = self._database.insert(table, ["epoch", "clicks", "reported_at"])
        new = insert.excluded
        upsert = insert.on_conflict_do_update(
            index_elements=["epoch"], set_={"clicks": new.clicks, "reported_at": new.reported_at}
        )
        row = {"epoch": epoch, "clicks": clicks, "reported_at": now}

        async def work(connection: AsyncConnection) -> None:
            if clicks:
                await connection.execute(upsert, self._database.parameters([row]))
            else:
                await connection.execute(outdated)

        await self._database.write(work)

    async def report_regularly(self, epoch: str, count: Callable[[], int]) -> None:
        """Report every second, until cancelled. While no clicks are delayed, write nothing.

        The end of a delay is reported at once. Otherwise, clicks would briefly appear as both counted and waiting.
        """
        is_reported, next_at = False, 0.0
        while True:
            await asyncio.sleep(_CHECK_SECONDS)
            clicks, now = count(), time.monotonic()
            is_due = now >= next_at if clicks else is_reported
            if not is_due:
                continue
            next_at = now + _REPORT_SECONDS
            with contextlib.suppress(Unavailable):  # the next report contains a newer number
                is_reported = is_reported or clicks > 0  # the outcome of a write may be unknown
                await self.report(epoch, clicks)
                is_reported = clicks > 0
