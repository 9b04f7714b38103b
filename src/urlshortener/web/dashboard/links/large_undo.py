"""Undoes the action that has just changed more than one page of links in the list."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.web.dashboard.activity.cursor import format_change_cursor, parse_change_cursor, parse_change_time
from urlshortener.web.dashboard.forms import COUNT, parse_count
from urlshortener.web.dashboard.links.list_undo import Undo, apply_undo, find_undo, is_result_of, is_undone_from_history
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE

_LINKS_PER_STEP = 100


@dataclass(frozen=True, slots=True)
class LargeChange:
    """A change that was made in one request. Its codes would not fit into a URL, so its time identifies it."""

    action: str
    at: datetime
    count: int

    @classmethod
    def read(cls, fields: Mapping[str, str]) -> "LargeChange | None":
        """Read a query or a form. Return None if it is invalid, or if the action cannot be undone."""
        action, at, count = fields.get("done", ""), parse_change_time(fields.get("at", "")), fields.get("count", "")
        if at and COUNT.fullmatch(count) and (action == "delete" or is_undone_from_history(action)):
            return cls(action, at, int(count))
        return None

    @property
    def fields(self) -> Mapping[str, str]:
        return {"done": self.action, "count": str(self.count), "at": self.at.isoformat()}


@dataclass(frozen=True, slots=True)
class UndoProgress:
    """The result of the steps so far. The form passes it to the next step."""

    undone: int = 0
    failed: int = 0
    failed_codes: Sequence[str] = ()  # at most one page of them
    cursor: ChangeCursor | None = None  # None before the first step and after the last one
    restored_as_disabled: int = 0  # because their domain is blocked

    @classmethod
    def read(cls, fields: Sequence[tuple[str, str]]) -> "UndoProgress":
        """Raises InvalidBody."""
        form = dict(fields)
        undone, failed, disabled = (parse_count(form.get(name, "0")) for name in ("undone", "failed", "disabled"))
        codes = [value for name, value in fields if name == "failed_code"][:LINKS_ON_A_PAGE]
        return cls(undone, failed, codes, parse_change_cursor(form.get("cursor", "")), disabled)

    @property
    def fields(self) -> Sequence[tuple[str, object]]:
        cursor = format_change_cursor(self.cursor) if self.cursor else ""
        codes = [("failed_code", code) for code in self.failed_codes]
        counts = {"undone": self.undone, "failed": self.failed, "disabled": self.restored_as_disabled}
        return [*counts.items(), ("cursor", cursor), *codes]


async def find_undo_time(
    links: LinkService, principal: Principal, action: str, changed: Sequence[Link], own_hosts: OwnHosts
) -> datetime | None:
    """Return the time of the action that has just written these links, or None if "Undo" should not be offered.

    Only the first page of links is checked for old values that are no longer allowed.
    """
    times = {link.updated_at for link in changed}  # they differ if the clock has gone back since an earlier change
    if len(times) != 1:
        return None
    is_possible = action == "delete" or await find_undo(links, principal, action, changed[:LINKS_ON_A_PAGE], own_hosts)
    return times.pop() if is_possible else None


async def undo_step(
    links: LinkService, principal: Principal, change: LargeChange, progress: UndoProgress, own_hosts: OwnHosts
) -> UndoProgress:
    """Undo a change of this principal for up to 100 links, with the same rules as for a single page of links.

    After an Unavailable error, the call can be repeated.
    """
    before = progress.cursor or ChangeCursor(change.at + timedelta.resolution, "", 0)
    found = await links.activity(principal, ActivityFilter(principal.name, change.at), _LINKS_PER_STEP + 1, before)
    entries = [entry for entry in found[:_LINKS_PER_STEP] if _belongs_to(entry, change)]
    versions = {entry.code: entry.change.version for entry in entries}
    if change.action == "delete":
        failed, disabled = await _restore(links, principal, versions, own_hosts)
    else:
        failed, disabled = await apply_undo(links, principal, Undo(change.action, versions), own_hosts), 0
    return UndoProgress(
        progress.undone + len(versions) - len(failed),
        progress.failed + len(failed),
        [*progress.failed_codes, *failed][:LINKS_ON_A_PAGE],
        found[_LINKS_PER_STEP - 1].cursor if len(found) > _LINKS_PER_STEP else None,
        progress.restored_as_disabled + disabled,
    )


def _belongs_to(entry: ActivityEntry, change: LargeChange) -> bool:
    fields = entry.change.fields
    if entry.change.changed_at != change.at or not fields:
        return False
    if change.action == "delete":
        return "deleted_at" in fields and fields["deleted_at"][1] is not None
    return is_result_of(entry.change, change.action)


async def _restore(
    links: LinkService, principal: Principal, versions: Mapping[str, int], own_hosts: OwnHosts
) -> tuple[Sequence[str], int]:
    """Restore the links that still have these versions.

    Return the codes of those that stay deleted, and the number of restored links that lead to a blocked domain.
    """
    current = await links.get_many(principal, versions)
    deleted = [code for code, link in current.items() if link.is_deleted and link.version == versions[code]]
    if deleted:
        await links.change_many(principal, deleted, BulkChange(restore=True), own_hosts)
    failed = [code for code in versions if code not in deleted and (code not in current or current[code].is_deleted)]
    return failed, sum(bool(links.blocked_domains_of(current[code])) for code in deleted)
