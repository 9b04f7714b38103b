"""Stores the sums of the clicks on the links with a tag. They can be computed again at any time."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from functools import partial
from typing import Any

import msgspec
from sqlalchemy import Executable, delete, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.analytics.day_record import DayClicks, DayRecord
from urlshortener.database.base import Database, RowRefused, fetch_all
from urlshortener.database.schema import tag_sums
from urlshortener.errors import StoreUnavailable
from urlshortener.messages import Message


class Detail(IntEnum):
    """What a sum must contain. Each level includes the previous ones, and takes longer to read."""

    TOTALS = 1  # clicks, and clicks by bots
    VALUES = 2  # clicks by source, country and so on, and by link
    QUARTER_HOURS = 3


@dataclass(frozen=True, slots=True)
class DaySum:
    record: DayRecord
    detail: Detail
    # The clicks by people on each link, in the order of `Sums.codes`. Links that were added later are left out.
    by_link: tuple[int, ...] = ()


@dataclass(slots=True)
class Sums:
    """The sums of the clicks on some links, and what is needed to check that they are still correct."""

    codes: tuple[str, ...] = ()
    is_capped: bool = False  # whether more links have the tag
    by_day: dict[int, DaySum] = field(default_factory=dict)
    all_clicks: Mapping[int, DayClicks] = field(default_factory=dict)  # of ALL_LINKS on open days, at the last check


class TagSums:
    """The table of sums. Every method raises StoreUnavailable or OutcomeUnknown if the database does not answer."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def load(self, tag: str) -> Sums:
        """Return the stored sums. They are empty if there are none, or if another version has used another format."""
        statement = select(tag_sums.c.sums).where(tag_sums.c.tag == tag)
        rows = await self._database.read(partial(fetch_all, statement=statement))
        try:
            return msgspec.json.decode(rows[0].sums, type=Sums) if rows else Sums()
        except msgspec.DecodeError:
            return Sums()

    async def save(self, tag: str, sums: Sums) -> None:
        insert = self._database.insert(tag_sums, ["tag", "sums"])
        upsert = insert.on_conflict_do_update(index_elements=["tag"], set_={"sums": insert.excluded.sums})
        await self._write(upsert, self._database.parameters([{"tag": tag, "sums": msgspec.json.encode(sums).decode()}]))

    async def keep_only(self, tags: Collection[str]) -> None:
        """Delete the sums of all other tags."""
        rows = await self._database.read(partial(fetch_all, statement=select(tag_sums.c.tag)))
        if others := {row.tag for row in rows}.difference(tags):
            await self._write(delete(tag_sums).where(self._database.any_of(tag_sums.c.tag, others)))

    async def _write(self, statement: Executable, parameters: Any = None) -> None:
        async def work(connection: AsyncConnection) -> None:
            await connection.execute(statement, parameters)

        try:
            await self._database.write(work)
        except RowRefused as error:
            raise StoreUnavailable(Message("The database rejected the sums of a tag.")) from error
