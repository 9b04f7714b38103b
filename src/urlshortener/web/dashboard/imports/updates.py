"""Updates the targets, titles and tags of existing links from a table that is imported again."""

import asyncio
import json
import zlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from urlshortener.errors import CodeTaken, ExpiryInPast, InvalidRequest, LinkChanged, LinkExists, NotFound
from urlshortener.link_key import fold_case
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.links.tags import MAX_TAGS, normalise_tags, split_tags
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal
from urlshortener.web.dashboard.imports.table import LinkTable
from urlshortener.web.dashboard.link_form import as_tag
from urlshortener.web.dashboard.links.list_undo import Undo, find_undo
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE

MAX_UPDATES = 100
"""How many links one request updates. Each update is a transaction of its own."""

_CheckedRow = tuple[int, NewLink, InvalidRequest | None]  # the position of a row, its values and its error


class Update(NamedTuple):
    """A change that would give a saved link the values of its row."""

    link: Link
    change: Change

    @property
    def preview_key(self) -> str:
        """Identifies the version of the link and the new values that the user has seen. It contains no spaces."""
        values = self.change.values
        seen = values.get("target"), _without_line_breaks(values.get("title", "")), values.get("tags")
        return f"{self.link.id.hex}:{self.link.version}:{zlib.crc32(json.dumps(seen).encode()):x}"

    @property
    def removed_tags(self) -> Collection[str]:
        return {*self.link.tags} - {*self.change.values.get("tags", self.link.tags)}


class UpdateResult(NamedTuple):
    """What happened to the previewed updates."""

    saved: Sequence[Link]  # with their new values
    conflicts: int  # links that were not updated, because they or their rows have changed since the preview
    undo: Undo  # without links if the list cannot undo these updates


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

    async def find(self, table: LinkTable, errors: Mapping[int, InvalidRequest]) -> Mapping[int, Update]:
        """Return the updates by the position of their row, in order. If a link has several rows, the first is used.

        A new target needs exactly the code of a link. This code must be in no other row of `table`, because the
        intended target would be unclear. Deleted links are ignored.
        """
        checked = await self._check(table, errors)
        rows = await asyncio.to_thread(_choose_rows, table, checked) if checked else {}
        saved = await self._links.get_many(self._principal, list(rows)) if rows else {}
        updates = {
            position: Update(saved[code], _differences(saved[code], row, error, table.added_tags))
            for code, (position, row, error) in rows.items()
            if code in saved and not saved[code].is_deleted
        }
        return {position: update for position, update in updates.items() if update.change != NO_CHANGE}

    async def save(self, updates: Iterable[Update], previewed: Collection[str]) -> UpdateResult:
        """Save the updates whose `preview_key` is in `previewed`. After Unavailable, the call can be repeated."""
        previewed_ids = {key.partition(":")[0] for key in previewed}
        requested = [update for update in updates if update.link.id.hex in previewed_ids][:MAX_UPDATES]
        saved = []
        for link, change in (update for update in requested if update.preview_key in previewed):
            with suppress(LinkChanged, NotFound):
                saved.append(
                    await self._links.update(self._principal, link.code, change, self._own_hosts, version=link.version)
                )
        return UpdateResult(saved, len(requested) - len(saved), await self._find_undo(saved))

    async def _find_undo(self, saved: Sequence[Link]) -> Undo:
        if not 0 < len(saved) <= LINKS_ON_A_PAGE:
            return Undo()
        return await find_undo(self._links, self._principal, "update", saved, self._own_hosts) or Undo()

    async def _check(self, table: LinkTable, positions: Collection[int]) -> Sequence[_CheckedRow]:
        """Check only the code, the target, the title and the tags of these rows."""
        rows = await asyncio.to_thread(table.updatable_values, sorted(positions)) if positions else {}
        errors = await self._links.check_many(self._principal, list(rows.values()), self._own_hosts) if rows else []
        return list(zip(rows, rows.values(), errors, strict=True))


def _choose_rows(table: LinkTable, checked: Iterable[_CheckedRow]) -> Mapping[str, _CheckedRow]:
    """Return the row that may update each link, by the code of the link."""
    uses = Counter(table.without(table.copies).folded_codes)
    rows: dict[str, _CheckedRow] = {}
    for position, row, error in checked:
        if isinstance(error, LinkExists):
            if row.tags or (row.title or "").strip():
                rows.setdefault(error.taken, (position, row, error))
        elif isinstance(error, CodeTaken) and error.taken == row.code and uses[fold_case(error.taken)] == 1:
            rows[error.taken] = position, row, error
    return rows


def _differences(link: Link, row: NewLink, error: InvalidRequest | None, added_tags: str) -> Change:
    """Return the values of a valid row that differ from those of its link. Empty cells are ignored.

    Saved tags that are in `added_tags` are kept, because an earlier import may have added them.
    """
    values: dict[str, Any] = {} if isinstance(error, LinkExists) else {"target": row.url}
    title = (row.title or "").strip()
    if title and _without_line_breaks(title) != _without_line_breaks(link.title or ""):
        values["title"] = title
    tags = _with_kept_tags(normalise_tags(row.tags), link, added_tags) if row.tags else ()
    if tags and {*tags} != {*split_tags(",".join(link.tags))}:  # a saved tag may contain a Japanese comma
        values["tags"] = tags
    return Change(**values)


def _with_kept_tags(tags: Sequence[str], link: Link, added_tags: str) -> tuple[str, ...]:
    added = {*map(as_tag, split_tags(added_tags))}
    kept = [tag for tag in link.tags if tag in added and tag not in tags]
    return normalise_tags([*tags, *kept][:MAX_TAGS])


def _without_line_breaks(title: str) -> str:
    """Remove line breaks, because browsers change them in a form."""
    return title.replace("\r", "").replace("\n", "")
