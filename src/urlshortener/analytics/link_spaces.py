"""Looks up the space (tenant) that owns a link, so that nobody sees the counts of another space."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial

from sqlalchemy import func, select

from urlshortener.database.base import Database, fetch_all
from urlshortener.database.schema import api_keys, link_clicks, links
from urlshortener.errors import Unavailable
from urlshortener.events.event import AccessEvent
from urlshortener.principal import FIRST_SPACE
from urlshortener.telemetry import LOG

_CHECK_SECONDS = 1.0
NEW_SPACE_SECONDS = 2 * _CHECK_SECONDS  # after this time, every process that reaches the database knows a new space
_CODES_IN_QUERY = 1_000
_MAX_KNOWN_CODES = 100_000  # about 15 MB


class LinkSpaces:
    """Reads the spaces of links from the links database.

    As long as there is only the first space, its links need no query. Otherwise, the space of each link is read once,
    because links never change their space. Methods raise StoreUnavailable if the database does not answer and the
    space of a link is not known yet.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._other_spaces: Sequence[str] | None = None  # None if they were not read yet
        self._known: dict[str, str] = {}
        self.waiting_events = 0  # how many events are waiting in `of_events`

    async def check_regularly(self) -> None:
        """Check every second whether there are other spaces, until cancelled.

        During an outage of the database, the last result remains valid, because no space can be created.
        """
        while True:
            with suppress(Unavailable):
                await self._check()
            await asyncio.sleep(_CHECK_SECONDS)

    async def has_other_spaces(self) -> bool:
        """Return whether links may belong to other spaces than the first."""
        return len(await self.names()) > 1

    async def names(self) -> Sequence[str]:
        """Return all spaces."""
        if self._other_spaces is None:
            await self._check()
        return [FIRST_SPACE, *(self._other_spaces or ())]

    async def of_events(self, events: Sequence[AccessEvent]) -> Mapping[str, str]:
        """Return the spaces of the events' links by code, or nothing if there is only the first space.

        Instead of raising StoreUnavailable, wait for the database. After an error, the events would be delivered again
        and again, and finally become dead letters.
        """
        self.waiting_events += len(events)
        try:
            while True:
                with suppress(Unavailable):
                    return await self._find({event.code for event in events}) if await self.has_other_spaces() else {}
                LOG.warning("spaces_unknown")
                await asyncio.sleep(_CHECK_SECONDS)
        finally:
            self.waiting_events -= len(events)

    async def select(self, space: str, codes: Sequence[str]) -> Sequence[str]:
        """Return the codes whose links belong to a space. Codes without a link belong to the first space."""
        if space == FIRST_SPACE and not await self.has_other_spaces():
            return codes
        spaces = await self._find(codes)
        return [code for code in codes if spaces.get(code, FIRST_SPACE) == space]

    async def top(self, space: str, limit: int, offset: int) -> tuple[Sequence[str], int]:
        """Return the codes of the links with the most clicks in a space, and the number of its links with clicks."""
        clicks = link_clicks.c
        page = select(clicks.code).where(clicks.space == space)
        page = page.order_by(clicks.clicks.desc(), clicks.code.desc()).limit(limit).offset(offset)
        count = select(func.count()).where(clicks.space == space)
        codes = await self._database.read_slowly(partial(fetch_all, statement=page))
        ((total,),) = await self._database.read_slowly(partial(fetch_all, statement=count))
        # Versions before schema 0021 save all totals in the first space, until `LinkClicks` corrects them.
        return await self.select(space, [code for (code,) in codes]), int(total)

    async def _check(self) -> None:
        """Read which other spaces have API keys. Only keys can create links there, and keys are never deleted."""
        statement = select(api_keys.c.space).where(api_keys.c.space != FIRST_SPACE).distinct()
        self._other_spaces = [space for (space,) in await self._database.read(partial(fetch_all, statement=statement))]

    async def _find(self, codes: Collection[str]) -> Mapping[str, str]:
        found = {code: self._known[code] for code in codes if code in self._known}
        unknown = [code for code in codes if code not in found]
        for start in range(0, len(unknown), _CODES_IN_QUERY):
            is_asked = self._database.any_of(links.c.code, unknown[start : start + _CODES_IN_QUERY])
            statement = select(links.c.code, links.c.space).where(is_asked)
            rows = await self._database.read(partial(fetch_all, statement=statement))
            found.update((code, space) for code, space in rows)
        self._remember(found)
        return found

    def _remember(self, found: Mapping[str, str]) -> None:
        if len(self._known) + len(found) > _MAX_KNOWN_CODES:
            self._known.clear()
        if len(found) <= _MAX_KNOWN_CODES:
            self._known.update(found)
