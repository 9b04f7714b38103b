"""Copies each link's total clicks (without bots) and last click to the links database, for sorting lists."""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime

from sqlalchemy import delete, exists, func, or_, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.analytics.repository import LinkStats
from urlshortener.database.base import Database, RowRefused
from urlshortener.database.schema import IS_IN_OTHER_SPACE, link_clicks, link_tags, links
from urlshortener.errors import StoreUnavailable
from urlshortener.messages import Message
from urlshortener.principal import FIRST_SPACE

_MAX_ROWS = 200  # in one transaction, which also updates a row of `link_tags` for each of their tags


class LinkClicks:
    """Stores the totals of links.

    Stored totals are replaced only by newer totals, which have a later last click, or the same last click and more
    clicks. So saving the same totals again changes nothing, and several replicas may save them at the same time.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    async def save(self, totals: Collection[LinkStats]) -> None:
        """Store the totals of links. Each link may occur only once. Raises StoreUnavailable or OutcomeUnknown."""
        ordered = sorted(totals, key=lambda link: link.code)  # so that concurrent transactions cannot deadlock
        for start in range(0, len(ordered), _MAX_ROWS):
            await self._save(ordered[start : start + _MAX_ROWS])

    async def delete(self, codes: Collection[str]) -> None:
        """Delete the totals of purged links. Raises StoreUnavailable or OutcomeUnknown."""
        statement = delete(link_clicks).where(self._database.any_of(link_clicks.c.code, codes))

        async def work(connection: AsyncConnection) -> None:
            await connection.execute(statement)

        await self._database.write(work)

    async def _save(self, totals: Sequence[LinkStats]) -> None:
        # Write only changed totals: an upsert locks its row, and so writes to disk, even if it changes nothing.
        stored = await self._find([link.code for link in totals])
        new = {link.code: (link.clicks, link.last_accessed_at) for link in totals}
        rows = [
            {"code": code, "clicks": clicks, "last_click_at": last}
            for code, (clicks, last) in new.items()
            if (clicks, last) != stored.get(code)
        ]
        if rows:
            await self._upsert(rows)

    async def _find(self, codes: Collection[str]) -> Mapping[str, tuple[int, datetime]]:
        """Return the stored totals, except those that must be written again.

        Versions before schema 0021 save no space. And if a link gains a tag while its totals are being saved, the new
        row in `link_tags` has the previous totals.
        """
        is_outdated = (link_tags.c[name] != link_clicks.c[name] for name in ("clicks", "last_click_at"))
        # PostgreSQL could turn EXISTS into a join that reads the whole table.
        outdated_tags = select(func.count()).where(link_tags.c.code == link_clicks.c.code, or_(*is_outdated))
        is_misplaced = exists().where(
            links.c.code == link_clicks.c.code, IS_IN_OTHER_SPACE, links.c.space != link_clicks.c.space
        )
        statement = select(*link_clicks.c["code", "clicks", "last_click_at"])
        # With `== 0`, PostgreSQL would expect a single row, and might scan all links for each row.
        statement = statement.where(outdated_tags.scalar_subquery() <= 0)
        statement = statement.where(self._database.any_of(link_clicks.c.code, codes), ~is_misplaced)

        async def work(connection: AsyncConnection) -> Mapping[str, tuple[int, datetime]]:
            return {code: (clicks, last) for code, clicks, last in await connection.execute(statement)}

        return await self._database.read(work)

    async def _upsert(self, rows: Sequence[Mapping[str, object]]) -> None:
        insert = self._database.insert(link_clicks, ["code", "clicks", "last_click_at", "space"])
        old, new = link_clicks.c, insert.excluded
        upsert = insert.on_conflict_do_update(
            index_elements=["code"],
            set_={"clicks": new.clicks, "last_click_at": new.last_click_at, "space": new.space},
            where=tuple_(new.last_click_at, new.clicks) >= tuple_(old.last_click_at, old.clicks),
        )
        is_saved = self._database.any_of(links.c.code, [row["code"] for row in rows])

        async def work(connection: AsyncConnection) -> None:
            found = await connection.execute(select(links.c.code, links.c.space).where(is_saved, IS_IN_OTHER_SPACE))
            spaces = {row[0]: row[1] for row in found}
            complete = [{**row, "space": spaces.get(row["code"], FIRST_SPACE)} for row in rows]
            await connection.execute(upsert, self._database.parameters(complete))

        try:
            await self._database.write(work)
        except RowRefused as error:
            raise StoreUnavailable(Message("The database rejected the clicks of links.")) from error
