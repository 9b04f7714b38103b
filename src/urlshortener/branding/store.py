"""Stores the brand in the links database, and keeps a copy in each process."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict
from datetime import datetime

from sqlalchemy import delete, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.accounts.history import AccountChange, Action, record
from urlshortener.branding.brand import Brand
from urlshortener.clock import utc_now
from urlshortener.database.base import Database, columns_of, fetch_all
from urlshortener.database.schema import brands
from urlshortener.errors import Unavailable
from urlshortener.principal import FIRST_SPACE, Principal, Role
from urlshortener.telemetry import LOG

RELOAD_SECONDS = 10


class BrandStore:
    """The brand that an admin has saved, or else the default from the settings.

    Reading `current` needs no query, so the pages for visitors keep their brand during a database outage. The other
    methods raise StoreUnavailable or OutcomeUnknown if the database does not answer.
    """

    def __init__(self, database: Database, default: Brand, now: Callable[[], datetime] = utc_now) -> None:
        self._database = database
        self._now = now
        self.default = default
        self.current = default

    async def reload(self) -> Brand:
        """Update `current` from the database, and return it."""
        self.current = await self._database.read(lambda connection: self._read(connection, FIRST_SPACE))
        return self.current

    async def _read(self, connection: AsyncConnection, space: str) -> Brand:
        rows = await fetch_all(connection, select(*columns_of(Brand, brands)).where(brands.c.space == space))
        return Brand(*rows[0]) if rows else self.default

    async def reload_regularly(self) -> None:
        """Call `reload` at once and then every RELOAD_SECONDS, until cancelled."""
        while True:
            with suppress(Unavailable):
                await self.reload()
            await asyncio.sleep(RELOAD_SECONDS)

    async def save(self, principal: Principal, brand: Brand) -> None:
        """Replace the brand. Saving the default deletes the row, so that later changes of the settings apply again.

        A change is recorded in the history of accounts. Raises Forbidden unless the principal is an admin.
        """
        principal.require(Role.ADMIN)
        values = asdict(brand)
        row = {"space": principal.space, **values}
        upsert = self._database.insert(brands, list(row)).on_conflict_do_update(index_elements=["space"], set_=values)
        action = Action.BRAND_REMOVED if brand == self.default else Action.BRAND_CHANGED
        change = AccountChange(self._now(), principal.name, action, "", space=principal.space)

        async def work(connection: AsyncConnection) -> None:
            if brand != await self._read(connection, principal.space):
                await record(connection, self._database, change)
            if brand == self.default:
                await connection.execute(delete(brands).where(brands.c.space == principal.space))
            else:
                await connection.execute(upsert, self._database.parameters([row]))

        await self._database.write(work)
        LOG.info("brand_changed", extra={"by": principal.name})
        await self.reload()
