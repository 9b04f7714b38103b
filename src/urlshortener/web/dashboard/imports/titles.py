"""Updates the titles of existing links from a table that is imported again."""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from urlshortener.errors import LinkChanged, NotFound
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal

MAX_NEW_TITLES = 100
"""How many titles one request shows and updates. Each update is a transaction of its own."""


class NewTitle(NamedTuple):
    """A title in the table that differs from the saved title of its link."""

    link: Link
    title: str

    @property
    def version_key(self) -> str:
        """Identifies the version of the link that the user has seen. It contains no spaces."""
        return f"{self.link.id.hex}:{self.link.version}"


class TitleUpdateResult(NamedTuple):
    """What happened to the previewed titles."""

    saved: int
    conflicts: int  # links that have changed since the preview, and therefore keep their titles


async def find_new_titles(
    links: LinkService, principal: Principal, rows: Mapping[int, NewLink], existing: Mapping[int, str]
) -> Mapping[int, NewTitle]:
    """Return the first MAX_NEW_TITLES titles that differ from the saved ones, by the position of their row.

    `existing` has the code of each row whose link exists. Empty cells are ignored. If a link has several rows with a
    title, the first one counts.
    """
    first_rows: dict[str, tuple[int, str]] = {}
    for position, code in sorted(existing.items()):
        if title := (rows[position].title or "").strip():
            first_rows.setdefault(code, (position, title))
    saved = await links.get_many(principal, list(first_rows)) if first_rows else {}
    different = (
        (position, NewTitle(saved[code], title))
        for code, (position, title) in first_rows.items()
        if code in saved and _without_line_breaks(saved[code].title or "") != _without_line_breaks(title)
    )
    return dict(islice(different, MAX_NEW_TITLES))


def _without_line_breaks(title: str) -> str:
    """Remove line breaks, because browsers change them in a form."""
    return title.replace("\r", "").replace("\n", "")


async def save_titles(
    links: LinkService,
    principal: Principal,
    titles: Iterable[NewTitle],
    previewed: Collection[str],
    own_hosts: OwnHosts,
) -> TitleUpdateResult:
    """Save the titles whose `version_key` is in `previewed`.

    A link that has changed since the preview keeps its title. After Unavailable, the call can be repeated.
    """
    previewed_ids = {key.partition(":")[0] for key in previewed}
    requested = [new for new in titles if new.link.id.hex in previewed_ids]
    saved = 0
    for new in requested:
        if new.version_key in previewed:
            with suppress(LinkChanged, NotFound):
                await links.update(
                    principal, new.link.code, Change(title=new.title), own_hosts, version=new.link.version
                )
                saved += 1
    return TitleUpdateResult(saved, len(requested) - saved)
