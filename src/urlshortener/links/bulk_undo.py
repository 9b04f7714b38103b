"""Undoes what a person or an API key (the author) has done to links after a time, for example because a key was stolen.

Their new links are disabled. In other links, their earlier changes are trusted, and later changes by others are kept.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, NamedTuple

from urlshortener.errors import InvalidRequest, NotFound
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.history import ActivityFilter, ChangeCursor, LinkChange, LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import URL_FIELDS, find_invalid_fields, parse_value
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal

_LINKS_IN_A_STEP = 100
_CHANGES_IN_A_PAGE = 1_000
_MAX_CHANGES = 10_000  # that are read for one link; a step also ends after reading this many


@dataclass(frozen=True, slots=True)
class UndoScope:
    """Whose actions are undone, and by whom. `since` is inclusive."""

    author: str
    since: datetime
    admin: Principal


@dataclass(frozen=True, slots=True)
class UndoPlan:
    """How to return one link to its earlier state."""

    link: Link
    first_changed_at: datetime  # by the author, within the scope
    values: Mapping[str, Any]  # the fields of Change to set
    fields: Mapping[str, tuple[Any, Any]] = field(default_factory=dict)  # earlier and current values, as in LinkChange
    is_new: bool = False  # whether the author has created the link within the scope
    needs_review: bool = False  # whether a part cannot be undone automatically


@dataclass(frozen=True, slots=True)
class UndoStep:
    """The plans for some links. `next` is the cursor of the next step, or None after the last one."""

    plans: Sequence[UndoPlan]
    next: ChangeCursor | None


class _Edit(NamedTuple):
    by: str
    old: Any
    new: Any


def plan_undo(link: Link, history: LinkHistory, scope: UndoScope, now: datetime) -> UndoPlan | None:
    """Return the plan for a link, or None if there is nothing to undo. A link that others have deleted has no plan."""
    changes = [change for change in reversed(history.changes) if change.changed_at >= scope.since]
    edits = _edits_by_field(changes)
    if history.created_by == scope.author and history.created_at >= scope.since:
        last_edits = edits.get(("enabled", ""), [])[-1:]
        is_approved = any(edit.by == scope.admin.name != scope.author for edit in last_edits)
        is_live = link.enabled and not link.is_deleted
        return UndoPlan(link, link.created_at, {}, is_new=True) if is_live and not is_approved else None
    first = next((change.changed_at for change in changes if change.changed_by == scope.author), scope.since)
    if not _reaches(history, scope.since):  # the earlier target is unknown
        return UndoPlan(link, first, {"enabled": False}, needs_review=True)
    edits = {key: each for key, each in edits.items() if any(edit.by == scope.author for edit in each)}
    fields = _net_changes(link, edits, scope.author)
    # Another name may belong to the same intruder, so the admin has to decide whether its URL is right.
    latest_url_edits = (edits[name, ""][-1] for name in URL_FIELDS.difference(fields) if (name, "") in edits)
    has_unknown_url = any(edit.by not in (scope.author, scope.admin.name) for edit in latest_url_edits)
    if not (fields or has_unknown_url) or (link.is_deleted and "deleted_at" not in fields):
        return None
    values = {name: parse_value(name, old) for name, (old, _) in fields.items() if name != "deleted_at"}
    invalid = find_invalid_fields(values, link, now)
    valid = {name: value for name, value in values.items() if name not in invalid}
    return UndoPlan(link, first, valid, fields, needs_review=has_unknown_url or bool(invalid))


def _reaches(history: LinkHistory, since: datetime) -> bool:
    """Whether a page of a history has all changes since this time."""
    return history.next is None or history.changes[-1].changed_at < since


def _edits_by_field(changes: Sequence[LinkChange]) -> Mapping[tuple[str, str], Sequence[_Edit]]:
    """Group changes by field and tag. Each tag is treated as a field that is true or false, and so is `deleted_at`."""
    edits = defaultdict(list)
    for change in changes:
        for name, (old, new) in change.fields.items():
            if name == "tags":
                for tag in set(old).symmetric_difference(new):
                    edits[name, tag].append(_Edit(change.changed_by, tag in old, tag in new))
            elif name == "deleted_at":
                edits[name, ""].append(_Edit(change.changed_by, bool(old), bool(new)))
            else:
                edits[name, ""].append(_Edit(change.changed_by, old, new))
    return edits


def _net_changes(
    link: Link, edits: Mapping[tuple[str, str], Sequence[_Edit]], author: str
) -> dict[str, tuple[Any, Any]]:
    """Return the last trusted value and the current value of each field in which they differ."""
    fields, has_tag = {}, dict.fromkeys(link.tags, True)
    for (name, tag), each in edits.items():
        trusted = _last_trusted_value(each, author)
        if name == "tags":
            has_tag[tag] = trusted
        elif trusted != each[-1].new:
            fields[name] = trusted, each[-1].new
    tags = tuple(sorted(filter(has_tag.get, has_tag)))
    return fields if set(tags) == set(link.tags) else {**fields, "tags": (tags, link.tags)}


def _last_trusted_value(edits: Sequence[_Edit], author: str) -> Any:
    """Return the value that somebody else has set last, or the value before these edits, which are oldest first.

    An earlier undo, with a later start or for another name, may have returned to a text that the author had introduced.
    That does not make the text trusted. It only cancels the edits in between.
    """
    value = edits[0].old
    trusted = {value}
    value_before: dict[str, Any] = {}  # for each text that the author has introduced
    for by, _, new in edits:
        if by != author:
            value = value_before.get(new, new)
            trusted.add(value)
        elif isinstance(new, str) and new not in trusted:
            value_before[new] = value
    return value


class BulkUndo:
    """Works in short steps, each of which can be repeated. Raises the errors of LinkService."""

    def __init__(self, links: LinkService, now: Callable[[], datetime]) -> None:
        self._links = links
        self._now = now

    async def plan_step(self, scope: UndoScope, before: ChangeCursor | None = None) -> UndoStep:
        """Return the plans for up to 100 links, in the order of the author's last action, newest first."""
        selection = ActivityFilter(scope.author, scope.since, only_latest=True)
        entries = await self._links.activity(scope.admin, selection, _LINKS_IN_A_STEP + 1, before)
        codes = [entry.code for entry in entries[:_LINKS_IN_A_STEP]]
        links = await self._links.get_many(scope.admin, codes)
        histories = await self._links.histories(scope.admin, codes)
        plans, read = list[UndoPlan](), 0
        for position, entry in enumerate(entries):
            if position == _LINKS_IN_A_STEP or read >= _MAX_CHANGES:
                return UndoStep(plans, entries[position - 1].cursor)
            if entry.code in links and entry.code in histories:  # otherwise, it has just been purged
                history = await self._complete(scope, entry.code, histories[entry.code])
                read += len(history.changes)
                plans += filter(None, [plan_undo(links[entry.code], history, scope, self._now())])
        return UndoStep(plans, None)

    async def _complete(self, scope: UndoScope, code: str, history: LinkHistory) -> LinkHistory:
        """Add earlier pages to a history, until it reaches the start of the scope."""
        while not _reaches(history, scope.since) and len(history.changes) < _MAX_CHANGES:
            page = await self._links.history(scope.admin, code, _CHANGES_IN_A_PAGE, history.next)
            history = replace(page, changes=[*history.changes, *page.changes])
        return history

    async def apply(self, scope: UndoScope, step: UndoStep, own_hosts: OwnHosts) -> Sequence[str]:
        """Change the links of a step. Return the codes of those that need a review.

        An earlier value may be refused, such as a blocked domain. If it is a URL, the link is disabled instead.
        """
        if new := [plan.link.code for plan in step.plans if plan.is_new]:
            await self._links.change_many(scope.admin, new, BulkChange(enabled=False), own_hosts)
        plans = (plan for plan in step.plans if not plan.is_new)
        return [plan.link.code for plan in plans if not await self._apply(scope.admin, plan, own_hosts)]

    async def _apply(self, admin: Principal, plan: UndoPlan, own_hosts: OwnHosts) -> bool:
        link = plan.link
        try:
            if link.is_deleted:
                if plan.needs_review:  # for example, it would be restored without its expiry date
                    return False
                link = await self._links.restore(admin, link.code, Change(**plan.values), own_hosts)
            # `restore` changes nothing if somebody else has just restored the link.
            values = {name: value for name, value in plan.values.items() if value != getattr(link, name)}
            is_complete = await self._update(admin, link.code, values, own_hosts)
            if "deleted_at" in plan.fields and not plan.link.is_deleted:
                await self._links.delete(admin, link.code)
        except InvalidRequest:
            return False
        return is_complete and not plan.needs_review

    async def _update(self, admin: Principal, code: str, values: Mapping[str, Any], own_hosts: OwnHosts) -> bool:
        """Set as many of the values as possible. Return whether all were accepted."""
        if not values or await self._try_update(admin, code, values, own_hosts):
            return True
        refused = {name for name in values if not await self._try_update(admin, code, {name: values[name]}, own_hosts)}
        if refused & URL_FIELDS:
            await self._links.update(admin, code, Change(enabled=False), own_hosts)
        return not refused

    async def _try_update(self, admin: Principal, code: str, values: Mapping[str, Any], own_hosts: OwnHosts) -> bool:
        try:
            await self._links.update(admin, code, Change(**values), own_hosts)
        except NotFound:
            raise
        except InvalidRequest:
            return False
        return True
