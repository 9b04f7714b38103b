"""Saves when API keys and sessions were last used, in batches."""

import asyncio
from contextlib import suppress
from datetime import datetime
from typing import Any

from sqlalchemy import Column, Table, bindparam, or_, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.errors import Unavailable
from urlshortener.telemetry import LOG

_SAVE_SECONDS = 60.0
_MIN_INTERVAL_SECONDS = 1.0


class LastUses:
    """Collects the last uses of a table's rows, and saves them in its column `last_used_at`.

    `key` is the column that identifies a row.
    """

    def __init__(self, database: Database, table: Table, key: Column[Any]) -> None:
        self._database = database
        is_later = or_(table.c.last_used_at.is_(None), table.c.last_used_at < bindparam("used_at"))
        self._statement = update(table).where(key == bindparam("row_key"), is_later)
        self._used: dict[Any, datetime] = {}
        self._has_first_use = asyncio.Event()

    def add(self, key: Any, at: datetime, *, is_first: bool = False) -> None:
        """Record a use. `save_regularly` saves it within about a minute, or within a second if it is the first."""
        self._used[key] = at
        if is_first:
            self._has_first_use.set()

    async def save_regularly(self) -> None:
        """Save the uses every minute and after each first use, until cancelled."""
        while True:
            await asyncio.sleep(_MIN_INTERVAL_SECONDS)
            with suppress(TimeoutError):
                async with asyncio.timeout(_SAVE_SECONDS - _MIN_INTERVAL_SECONDS):
                    await self._has_first_use.wait()
            self._has_first_use.clear()
            try:
                await self.save()
            except Unavailable:
                LOG.info("last_uses_not_saved")

    async def save(self) -> None:
        """Save the uses. Raises StoreUnavailable or OutcomeUnknown."""
        used, self._used = self._used, {}
        if not used:
            return
        rows = [{"row_key": key, "used_at": at} for key, at in sorted(used.items())]

        async def work(connection: AsyncConnection) -> None:
            await connection.execute(self._statement.values(last_used_at=bindparam("used_at")), rows)

        try:
            await self._database.write(work)
        except Unavailable:
            self._used = used | self._used
            raise
