"""Updates the titles or the targets of existing links from a table that is imported again."""

import asyncio
import zlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from urlshortener.errors import CodeTaken, ExpiryInPast, InvalidRequest, LinkChanged, LinkExists, NotFound
from urlshortener.link_key import fold_case
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal
from urlshortener.web.dashboard.imports.table import LinkTable

MAX_UPDATES = 100
"""How many links one request updates. Each update is a transaction of its own."""


class Update(NamedTuple):
    """A change that would give a saved link the value of its row."""

    link: Link
    change: Change

    @property
    def preview_key(self) -> str:
        """Identifies the version of the link and the new target that the user has seen. It contains no spaces."""
        target = self.change.values.get("target", "")
        return f"{self.link.id.hex}:{self.link.version}:{zlib.crc32(target.encode()):x}"


class UpdateResult(NamedTuple):
    """What happened to the previewed updates."""

    saved: Sequence[Link]  # with their new values
    conflicts: int  # links that were not updated, because they or their rows have changed since the preview


class LinkUpdates:
    """Compares the first part of a table with the saved links. `errors` are those of its rows, by position."""

    def __init__(self, links: LinkService, principal: Principal, own_hosts: OwnHosts) -> None:
        self._links = links
        self._principal = principal
        self._own_hosts = own_hosts

    async def find_existing(self, table: LinkTable, errors: Mapping[int, InvalidRequest]) -> dict[int, InvalidRequest]:
        """Return LinkExists for rows that match a saved link, but have an error in `enabled` or a past expiry date."""
        positions = [
            position
            for position, error in errors.items()
            if isinstance(error, ExpiryInPast) or error.field == "enabled"
        ]
        checked = await self._check(table, positions)
        return {position: error for position, _, error in checked if isinstance(error, LinkExists)}

    async def find_titles(self, table: LinkTable, errors: Mapping[int, InvalidRequest]) -> Mapping[int, Update]:
        """Return the first MAX_UPDATES titles that differ from the saved ones, by the position of their row.

        Only rows with the code and the target of a saved link are compared. Empty cells are ignored. If a link has
        several rows with a title, the first one counts.
        """
        codes = {position: error.taken for position, error in errors.items() if isinstance(error, LinkExists)}
        first_rows: dict[str, tuple[int, str]] = {}
        for position, row in (await _read(table, codes)).items():
            if title := (row.title or "").strip():
                first_rows.setdefault(codes[position], (position, title))
        saved = await self._links.get_many(self._principal, list(first_rows)) if first_rows else {}
        different = (
            (position, Update(saved[code], Change(title=title)))
            for code, (position, title) in first_rows.items()
            if code in saved and _without_line_breaks(saved[code].title or "") != _without_line_breaks(title)
        )
        return dict(islice(different, MAX_UPDATES))

    async def find_targets(self, table: LinkTable, errors: Mapping[int, InvalidRequest]) -> Mapping[int, Update]:
        """Return the first MAX_UPDATES targets that differ from the saved ones, by the position of their row.

        A row must have a valid URL, and exactly the code of a link that is not deleted. A code that is in several rows
        of `table` is ignored, because the intended target is unclear.
        """
        positions = [position for position, error in errors.items() if not isinstance(error, LinkExists)]
        rows = {
            error.taken: (position, row.url)
            for position, row, error in await self._check(table, positions)
            if isinstance(error, CodeTaken) and not isinstance(error, LinkExists) and error.taken == row.code
        }
        if not rows:
            return {}
        uses = await asyncio.to_thread(lambda: Counter(table.folded_codes))
        saved = await self._links.get_many(self._principal, list(rows))
        different = (
            (position, Update(saved[code], Change(target=url)))
            for code, (position, url) in rows.items()
            if code in saved and not saved[code].is_deleted and uses[fold_case(code)] == 1
        )
        return dict(islice(different, MAX_UPDATES))

    async def save(self, updates: Iterable[Update], previewed: Collection[str]) -> UpdateResult:
        """Save the updates whose `preview_key` is in `previewed`. After Unavailable, the call can be repeated."""
        previewed_ids = {key.partition(":")[0] for key in previewed}
        requested = [update for update in updates if update.link.id.hex in previewed_ids]
        saved = []
        for link, change in (update for update in requested if update.preview_key in previewed):
            with suppress(LinkChanged, NotFound):
                saved.append(
                    await self._links.update(self._principal, link.code, change, self._own_hosts, version=link.version)
                )
        return UpdateResult(saved, len(requested) - len(saved))

    async def _check(
        self, table: LinkTable, positions: Collection[int]
    ) -> Sequence[tuple[int, NewLink, InvalidRequest | None]]:
        """Check only the code, the target and the title of these rows."""
        rows = await _read(table, positions)
        errors = await self._links.check_many(self._principal, list(rows.values()), self._own_hosts) if rows else []
        return list(zip(rows, rows.values(), errors, strict=True))


async def _read(table: LinkTable, positions: Collection[int]) -> Mapping[int, NewLink]:
    return await asyncio.to_thread(table.updatable_values, sorted(positions)) if positions else {}


def _without_line_breaks(title: str) -> str:
    """Remove line breaks, because browsers change them in a form."""
    return title.replace("\r", "").replace("\n", "")
