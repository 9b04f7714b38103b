"""Finds and enables the links that an undo has repaired, but that somebody had disabled before it."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from urlshortener.errors import InvalidRequest
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX, UndoScope
from urlshortener.links.history import LinkChange, LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.web.dashboard.forms import parse_count


@dataclass(frozen=True, slots=True)
class DisabledLink:
    """A link in the result of an undo that does not redirect yet."""

    link: Link
    is_from_incident: bool  # whether it was disabled in the period of the undo, and so probably because of the misuse
    is_blocked: bool  # whether it leads to a blocked domain, and so cannot be enabled

    @property
    def field_value(self) -> str:
        """The value for `enable_unchanged`."""
        return f"{self.link.version},{self.link.code}"


async def find_still_disabled(service: LinkService, scope: UndoScope, links: Iterable[Link]) -> Sequence[DisabledLink]:
    """Return the disabled links, sorted by code, except those that this undo or an earlier one may have disabled."""
    disabled = {link.code: link for link in links if not (link.enabled or link.is_deleted)}
    histories = await service.histories(scope.admin, disabled, SEARCHED_CHANGES)
    found = []
    for code, history in sorted(histories.items()):
        change = _find_disabling(history)
        may_be_from_undo = change.changed_by.startswith(UNDO_NAME_PREFIX) if change else history.next is not None
        if not may_be_from_undo:
            is_from_incident = change is not None and change.changed_at >= scope.since
            found.append(
                DisabledLink(disabled[code], is_from_incident, bool(service.blocked_domains_of(disabled[code])))
            )
    return found


async def enable_unchanged(
    service: LinkService, principal: Principal, field_values: Iterable[str], own_hosts: OwnHosts
) -> Sequence[str]:
    """Enable the links that have not changed since they were shown. Return the codes of all requested links.

    Raises InvalidBody before any change if a value is not valid. After an Unavailable error, the call can be repeated.
    """
    versions = {code: parse_count(version) for version, _, code in (value.partition(",") for value in field_values)}
    for code, version in versions.items():
        with suppress(InvalidRequest):  # the link has been changed or deleted, or its domain has been blocked
            await service.update(principal, code, Change(enabled=True), own_hosts, version=version)
    return list(versions)


def _find_disabling(history: LinkHistory) -> LinkChange | None:
    return next((change for change in history.changes if "enabled" in change.fields), None)
