"""Stores the brand in the links database, and keeps a copy in each process."""

import asyncio
from contextlib import suppress
from dataclasses import asdict

from sqlalchemy import delete, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.branding.brand import Brand
from urlshortener.database.base import Database, columns_of, fetch_all
from urlshortener.database.schema import brands
from urlshortener.errors import Unavailable
from urlshortener.principal import FIRST_SPACE, Principal, Role
from urlshortener.telemetry import LOG

RELOAD_SECONDS = 10
_READ = select(*columns_of(Brand, brands)).where(brands.c.space == FIRST_SPACE)


class BrandStore:
    """The brand that an admin has saved, or else the default from the settings.

    Reading `current` needs no query, so the pages for visitors keep their brand during a database outage. The other
    methods raise StoreUnavailable or OutcomeUnknown if the database does not answer.
    """

    def __init__(self, database: Database, default: Brand) -> None:
        self._database = database
        self.default = default
        self.current = default

    async def reload(self) -> Brand:
        """Update `current` from the database, and return it."""
        rows = await self._database.read(lambda connection: fetch_all(connection, _READ))
        self.current = Brand(*rows[0]) if rows else self.default
        return self.current

    async def reload_regularly(self) -> None:
        """Call `reload` at once and then every RELOAD_SECONDS, until cancelled."""
        while True:
            with suppress(Unavailable):
                await self.reload()
            await asyncio.sleep(RELOAD_SECONDS)

    async def save(self, principal: Principal, brand: Brand) -> None:
        """Replace the brand. Saving the default deletes the row, so that later changes of the settings apply again.

        Raises Forbidden unless the principal is an admin.
        """
        principal.require(Role.ADMIN)
        values = asdict(brand)
        row = {"space": principal.space, **values}
        upsert = self._database.insert(brands, list(row)).on_conflict_do_update(index_elements=["space"], set_=values)

        async def work(connection: AsyncConnection) -> None:
            if brand == self.default:
                await connection.execute(delete(brands).where(brands.c.space == principal.space))
            else:
                await connection.execute(upsert, self._database.parameters([row]))

        await self._database.write(work)
        LOG.info("brand_changed", extra={"by": principal.name})
        await self.reload()
