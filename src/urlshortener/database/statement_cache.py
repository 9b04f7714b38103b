"""A cache of compiled SQL statements that the garbage collector does not scan."""

from collections.abc import Hashable

from sqlalchemy import Compiled, Executable
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Rows
from urlshortener.garbage_collection import freeze_soon

_MAX_STATEMENTS = 500
_STATEMENTS_PER_FREEZE = 20


class StatementCache(dict[Hashable, Compiled]):
    """Use this instead of the engine's cache for statements that have hundreds of variants.

    Each statement consists of about 600 objects, so the garbage collector would need 0.3 s to scan a full cache.
    They are frozen instead. Frozen objects in reference cycles are never freed, so nothing is evicted. Once the cache
    is full, other statements are compiled each time, which takes about 2 ms.
    """

    def __setitem__(self, key: Hashable, statement: Compiled) -> None:
        if len(self) < _MAX_STATEMENTS:
            super().__setitem__(key, statement)
            if len(self) % _STATEMENTS_PER_FREEZE == 0:
                freeze_soon()

    async def fetch_all(self, connection: AsyncConnection, statement: Executable) -> Rows:
        """Run a statement, and return all its rows."""
        return (await connection.execute(statement, execution_options={"compiled_cache": self})).all()
