"""Undoes the action that has just changed links in the list."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from urlshortener.errors import InvalidRequest, Unavailable
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import is_undone, values_to_restore
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.web.dashboard.change_descriptions import find_change

_MAX_LINKS = 25  # as many as can be selected in the list

_CHANGED_FIELDS = {
    "add_tag": "tags",
    "remove_tag": "tags",
    "set_target": "target",
    "set_end": "expires_at",
    "remove_end": "expires_at",
    "set_expired_url": "expired_url",
    "remove_expired_url": "expired_url",
    "enable": "enabled",
    "disable": "enabled",
}
"""The actions of the list that are undone from the history, and the field that each of them changes."""

_VERSION_OF_LINK = re.compile("([0-9]{1,9}),(.+)")


@dataclass(frozen=True, slots=True)
class Undo:
    """The action that has just changed links in the list, and the new version of each link by code."""

    action: str = ""
    versions: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def read(cls, action: str, texts: Iterable[str]) -> "Undo":
        """Parse the result of `texts`. Invalid texts are ignored. An action that cannot be undone has no links."""
        if action not in _CHANGED_FIELDS:
            return cls()
        matches = list(filter(None, map(_VERSION_OF_LINK.fullmatch, texts)))
        return cls(action, {match[2]: match[1] for match in matches[:_MAX_LINKS]})

    @property
    def texts(self) -> list[str]:
        """A text for each link, to be used in a URL or a form."""
        return [f"{version},{code}" for code, version in self.versions.items()]


async def find_undo(links: LinkService, principal: Principal, action: str, versions: Mapping[str, int]) -> Undo | None:
    """Return how to undo the action that has created these versions. Links that it left as they were are omitted.

    Return None if the action cannot be undone, or if the histories cannot be read.
    """
    if action not in _CHANGED_FIELDS:
        return None
    try:
        histories = await links.histories(principal, versions, 1)
    except Unavailable:  # the action has succeeded, so this must not look like an error
        return None
    latest = {code: change.version for code, history in histories.items() for change in history.changes}
    return Undo(action, {code: str(version) for code, version in versions.items() if latest.get(code, 0) >= version})


async def undo_action(links: LinkService, principal: Principal, undo: Undo, own_hosts: OwnHosts) -> list[str]:
    """Undo an action of this principal. Return the codes of the links for which this is not possible.

    Each link is changed in a transaction of its own. After an Unavailable error, the call can be repeated.
    """
    failed = []
    for code in undo.versions:
        try:
            has_old_value = await _undo_own_change(links, principal, undo, code, own_hosts)
        except InvalidRequest:  # for example, the link was deleted, or its old expiry date has passed
            has_old_value = False
        if not has_old_value:
            failed.append(code)
    return failed


async def _undo_own_change(
    links: LinkService, principal: Principal, undo: Undo, code: str, own_hosts: OwnHosts
) -> bool:
    link = await links.get(principal, code)
    change = await find_change(links, principal, link.code, undo.versions[code])
    # Anybody can send a URL that shows "Undo". It must not revert a change other than the one in its message.
    if not change or change.changed_by != principal.name or list(change.fields) != [_CHANGED_FIELDS[undo.action]]:
        return False
    if values := values_to_restore(change, link, None):
        await links.update(principal, link.code, Change(**values), own_hosts, version=link.version)
        return True
    return is_undone(change, link)
