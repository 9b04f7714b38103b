"""Finds and enables the links that an undo has repaired, but that somebody had disabled before it."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from urlshortener.errors import InvalidRequest
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.history import LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.web.dashboard.forms import parse_count


async def find_still_disabled(service: LinkService, principal: Principal, links: Iterable[Link]) -> Sequence[Link]:
    """Return the disabled links, except those that this undo or an earlier one has disabled."""
    disabled = {link.code: link for link in links if not (link.enabled or link.is_deleted)}
    histories = await service.histories(principal, disabled, SEARCHED_CHANGES)
    return [disabled[code] for code in sorted(histories) if not _may_be_disabled_by_undo(histories[code])]


async def enable_unchanged(
    service: LinkService, principal: Principal, field_values: Iterable[str], own_hosts: OwnHosts
) -> Sequence[str]:
    """Enable the links that have not changed since they were shown. Return the codes of all requested links.

    Each value is a version and a code, such as `3,cat`. Raises InvalidBody before any change if one is not valid.
    After an Unavailable error, the call can be repeated.
    """
    versions = {code: parse_count(version) for version, _, code in (value.partition(",") for value in field_values)}
    for code, version in versions.items():
        with suppress(InvalidRequest):  # the link has been changed or deleted, or its domain has been blocked
            await service.update(principal, code, Change(enabled=True), own_hosts, version=version)
    return list(versions)


def _may_be_disabled_by_undo(history: LinkHistory) -> bool:
    """Whether an undo has disabled this link. Also true if the loaded history is too short to tell."""
    name = next((change.changed_by for change in history.changes if "enabled" in change.fields), None)
    return history.next is not None if name is None else name.startswith(UNDO_NAME_PREFIX)
