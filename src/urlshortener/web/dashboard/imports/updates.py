"""Updates the titles or the targets of existing links from a table that is imported again."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from urlshortener.errors import CodeTaken, InvalidRequest, LinkChanged, LinkExists, NotFound
from urlshortener.link_key import fold_case
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal

MAX_UPDATES = 100
"""How many links one request updates. Each update is a transaction of its own."""


class Update(NamedTuple):
    """A change that would give a saved link the value of its row."""

    link: Link
    change: Change

    @property
    def version_key(self) -> str:
        """Identifies the version of the link that the user has seen. It contains no spaces."""
        return f"{self.link.id.hex}:{self.link.version}"


class UpdateResult(NamedTuple):
    """What happened to the previewed updates."""

    saved: int
    conflicts: int  # links that have changed since the preview, and were therefore not updated


async def find_new_titles(
    links: LinkService, principal: Principal, rows: Mapping[int, NewLink], errors: Mapping[int, InvalidRequest]
) -> Mapping[int, Update]:
    """Return the first MAX_UPDATES titles that differ from the saved ones, by the position of their row.

    Only rows with the code and the target of a saved link are compared. Empty cells are ignored. If a link has several
    rows with a title, the first one counts.
    """
    first_rows: dict[str, tuple[int, str]] = {}
    for position, error in sorted(errors.items()):
        if isinstance(error, LinkExists) and (title := (rows[position].title or "").strip()):
            first_rows.setdefault(error.taken, (position, title))
    saved = await links.get_many(principal, list(first_rows)) if first_rows else {}
    different = (
        (position, Update(saved[code], Change(title=title)))
        for code, (position, title) in first_rows.items()
        if code in saved and _without_line_breaks(saved[code].title or "") != _without_line_breaks(title)
    )
    return dict(islice(different, MAX_UPDATES))


def _without_line_breaks(title: str) -> str:
    """Remove line breaks, because browsers change them in a form."""
    return title.replace("\r", "").replace("\n", "")


async def find_new_targets(
    links: LinkService, principal: Principal, rows: Mapping[int, NewLink], errors: Mapping[int, InvalidRequest]
) -> Mapping[int, Update]:
    """Return the first MAX_UPDATES targets that differ from the saved ones, by the position of their row.

    A row must have exactly the code of a link that is not deleted, and no other error. A code that is used in several
    rows is ignored, because the intended target is unclear.
    """
    uses = Counter(fold_case(row.code) for row in rows.values() if row.code)
    positions = {
        error.taken: position
        for position, error in sorted(errors.items())
        if isinstance(error, CodeTaken) and not isinstance(error, LinkExists)
        if error.taken == rows[position].code and uses[fold_case(error.taken)] == 1
    }
    saved = await links.get_many(principal, list(positions)) if positions else {}
    different = (
        (position, Update(saved[code], Change(target=rows[position].url)))
        for code, position in positions.items()
        if code in saved and not saved[code].is_deleted
    )
    return dict(islice(different, MAX_UPDATES))


async def save_updates(
    links: LinkService,
    principal: Principal,
    updates: Iterable[Update],
    previewed: Collection[str],
    own_hosts: OwnHosts,
) -> UpdateResult:
    """Save the updates whose `version_key` is in `previewed`.

    A link that has changed since the preview is left alone. After Unavailable, the call can be repeated.
    """
    previewed_ids = {key.partition(":")[0] for key in previewed}
    requested = [update for update in updates if update.link.id.hex in previewed_ids]
    saved = 0
    for update in requested:
        if update.version_key in previewed:
            with suppress(LinkChanged, NotFound):
                await links.update(principal, update.link.code, update.change, own_hosts, version=update.link.version)
                saved += 1
    return UpdateResult(saved, len(requested) - saved)
