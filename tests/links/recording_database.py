"""Records the statements of a repository, so that tests can check their query plans."""

from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database

T = TypeVar("T")
Work = Callable[[AsyncConnection], Awaitable[T]]


class RecordingDatabase:
    """A database that records its statements and explains their plans."""

    has_replica = False

    def __init__(self, database: Database) -> None:
        self._database = database
        self._sent: list[tuple[str, Any]] = []

    def __getattr__(self, name: str) -> Any:
        return getattr(self._database, name)

    async def read(self, work: Work[T]) -> T:
        return await self._database.read(lambda connection: self._recording(connection, work))

    async def read_slowly(self, work: Work[T]) -> T:
        return await self.read(work)

    async def scan(self, work: Work[T]) -> T:
        return await self.read(work)

    async def read_replica(self, work: Work[T]) -> T:
        return await self.read(work)

    async def write(self, work: Work[T]) -> T:
        return await self._database.write(lambda connection: self._recording(connection, work))

    def count_statements(self) -> int:
        """Return the number of statements since the last call of this method or of `plan`."""
        count = len(self._sent)
        self._sent.clear()
        return count

    async def plan(self, position: int = 0) -> str:
        """Return the query plan of one of the statements since the last call of this method."""
        text, values = self._sent[position]
        self._sent.clear()

        async def explain(connection: AsyncConnection) -> str:
            word = "EXPLAIN QUERY PLAN" if connection.dialect.name == "sqlite" else "EXPLAIN"
            lines = await connection.exec_driver_sql(f"{word} {text}", values)
            return "\n".join(str(line[-1]) for line in lines)

        return await self._database.read(explain)

    async def _recording(self, connection: AsyncConnection, work: Work[T]) -> T:
        def note(_: Any, __: Any, text: str, values: Any, *___: Any) -> None:
            if not text.startswith("BEGIN"):
                self._sent.append((text, values))

        sa.event.listen(connection.sync_connection, "before_cursor_execute", note)
        try:
            return await work(connection)
        finally:
            sa.event.remove(connection.sync_connection, "before_cursor_execute", note)
