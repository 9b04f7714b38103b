"""Undoes what a person or an API key (the author) has done to links after a time, for example because a key was stolen.

Their new links are disabled. In other links, their earlier changes are trusted, and later changes by others are kept.
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from itertools import dropwhile, takewhile
from typing import Any, NamedTuple

from urlshortener.errors import InvalidRequest, LinkChanged, NotFound
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.history import ActivityFilter, ChangeCursor, LinkChange, LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import DATE_FIELDS, URL_FIELDS, find_invalid_fields, parse_value
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal

# Precedes the name of the admin in the history, so that a later undo can tell these changes from manual ones.
UNDO_NAME_PREFIX = "undo by "

# A change can need 100 kB, so these limits also bound the memory of a step.
_LINKS_PER_STEP = 50
_FIRST_CHANGES = 5  # read for all links of a step together
_HISTORY_PAGE_SIZE = 50
_MAX_CHANGES = 300  # read per link; a step also ends after reading this many
_MAX_ATTEMPTS = 3  # for a link that somebody changes at the same time


@dataclass(frozen=True, slots=True)
class UndoScope:
    """Whose actions are undone, and by whom. `since` is inclusive."""

    author: str
    since: datetime
    admin: Principal
    skipped: frozenset[str] = frozenset()  # the codes of links to leave unchanged


@dataclass(frozen=True, slots=True)
class UndoPlan:
    """How to return one link to its earlier state."""

    link: Link
    first_changed_at: datetime  # by the author, within the scope
    values: Mapping[str, Any]  # the fields of Change to set
    fields: Mapping[str, tuple[Any, Any]] = field(default_factory=dict)  # earlier and current values, as in LinkChange
    is_new: bool = False  # whether the author has created the link within the scope
    urls_changed_by: Sequence[str] = ()  # who last changed each URL of a new link, unless it was an undo
    needs_review: bool = False  # whether a part cannot be undone automatically
    may_be_hijacked: bool = False  # whether the link may still be hijacked afterwards; this needs a review


@dataclass(frozen=True, slots=True)
class UndoStep:
    """The plans for some links. `next` is the cursor of the next step, or None after the last one."""

    plans: Sequence[UndoPlan]
    cursors: Mapping[str, ChangeCursor]  # by code: where a step begins that continues after this link
    next: ChangeCursor | None


class _Edit(NamedTuple):
    by: str
    old: Any
    new: Any


def plan_undo(link: Link, history: LinkHistory, scope: UndoScope, now: datetime) -> UndoPlan | None:
    """Return the plan for a link, or None if there is nothing to undo."""
    changes = [change for change in reversed(history.changes) if change.changed_at >= scope.since]
    if history.created_by == scope.author and history.created_at >= scope.since:
        return _plan_for_new_link(link, changes, scope)
    first = next((change.changed_at for change in changes if change.changed_by == scope.author), scope.since)
    if not _covers(history, scope.since):  # the earlier target is unknown
        is_repaired = _is_approved(changes, scope)
        return None if is_repaired else UndoPlan(link, first, {"enabled": False}, needs_review=True)
    edits = _edits_by_field(changes)
    fields = _net_changes(link, edits, scope)
    url_edits = [edits[name, ""] for name in URL_FIELDS if (name, "") in edits]
    may_be_hijacked = any(_is_untrusted(each, scope) for each in url_edits)
    if link.is_deleted and "deleted_at" not in fields:  # it cannot be changed, but somebody may restore it later
        is_hijacked = may_be_hijacked or URL_FIELDS & fields.keys()
        is_deleted_while_in_use = _is_deleted_by(scope.author, changes) and _is_used_by_others(changes, scope)
        return UndoPlan(link, first, {}, fields, needs_review=True) if is_hijacked or is_deleted_while_in_use else None
    is_in_use = "deleted_at" in fields and not link.is_deleted and _is_used_by_others(changes, scope)
    if is_in_use:  # deleting it again would discard the work of somebody else
        del fields["deleted_at"]
    if may_be_hijacked or _has_url_of_third_party(history, url_edits, scope):
        # A second stolen key may have set the URL, so the undo must not make the link redirect again.
        activating = _activating_fields(link).intersection(fields)
        fields = {name: values for name, values in fields.items() if name not in activating}
        may_be_hijacked = may_be_hijacked or link.is_deleted or bool(activating)
    if "deleted_at" in fields and not link.is_deleted and not link.enabled:
        fields.pop("enabled", None)  # it would redirect until it is deleted again
    values = {name: parse_value(name, old) for name, (old, _) in fields.items() if name != "deleted_at"}
    invalid = find_invalid_fields(values, link, now)
    valid = {name: value for name, value in values.items() if name not in invalid}
    needs_review = may_be_hijacked or is_in_use or bool(invalid)
    plan = UndoPlan(link, first, valid, fields, needs_review=needs_review, may_be_hijacked=may_be_hijacked)
    return plan if fields or needs_review else None


def _activating_fields(link: Link) -> set[str]:
    """Return the fields whose earlier values could make a link redirect again."""
    return {*DATE_FIELDS} if link.enabled else {*DATE_FIELDS, "enabled"}


def _plan_for_new_link(link: Link, changes: Sequence[LinkChange], scope: UndoScope) -> UndoPlan | None:
    if not link.enabled or _is_approved(changes, scope):
        return None
    if not link.is_deleted:
        by_field = {name: change.changed_by for change in changes for name in URL_FIELDS & change.fields.keys()}
        names = sorted({name for name in by_field.values() if not name.startswith(UNDO_NAME_PREFIX)})
        return UndoPlan(link, link.created_at, {}, is_new=True, urls_changed_by=tuple(names))
    # It cannot be disabled, and somebody may restore it together with other links.
    is_deleted_by_admin = scope.author != scope.admin.name and _is_deleted_by(scope.admin.name, changes)
    return None if is_deleted_by_admin else UndoPlan(link, link.created_at, {}, needs_review=True)


def _is_deleted_by(name: str, changes: Sequence[LinkChange]) -> bool:
    """Whether this principal deleted the link. The link must be deleted, so that the deletion is its last change."""
    return bool(changes) and changes[-1].changed_by == name


def _covers(history: LinkHistory, since: datetime) -> bool:
    """Whether a page of a history has all changes since this time."""
    return history.next is None or history.changes[-1].changed_at < since


def _is_approved(changes: Sequence[LinkChange], scope: UndoScope) -> bool:
    """Whether an undo has disabled a link after the author's last change, and the admin has then enabled it.

    Before an undo, the admin may have enabled many links without looking at them. `changes` are oldest first.
    """
    later = takewhile(lambda change: change.changed_by != scope.author, reversed(changes))
    switches = [(change.changed_by, change.fields["enabled"][1]) for change in later if "enabled" in change.fields]
    is_disabled_by_undo = any(name.startswith(UNDO_NAME_PREFIX) and not enabled for name, enabled in switches)
    return is_disabled_by_undo and switches[0] == (scope.admin.name, True)


def _is_used_by_others(changes: Sequence[LinkChange], scope: UndoScope) -> bool:
    """Whether somebody else has edited a link since the author restored it. `changes` are oldest first.

    Enabling and disabling do not count, because they are often applied to many links at once.
    """
    is_used = False
    for change in changes:
        if change.changed_by == scope.author:
            continue
        if "deleted_at" in change.fields:
            is_used = False
        elif change.fields.keys() != {"enabled"} and not change.changed_by.startswith(UNDO_NAME_PREFIX):
            is_used = True
    return is_used


def _is_untrusted(edits: Sequence[_Edit], scope: UndoScope) -> bool:
    """Whether the URL that the undo leaves was introduced by the author, or set by another account after the author.

    The intruder may control that account too. A URL that the admin has set is always trusted, and so is the
    one that the link had before the scope.
    """
    kept = _without_reverted(edits, scope, is_url=True)
    final = _last_by_others(kept, scope.author)
    introduced = {edit.new for edit in edits if edit.by == scope.author} - {edits[0].old}
    is_later = final in dropwhile(lambda edit: edit.by != scope.author, kept)
    return final.by != scope.admin.name and final.new != edits[0].old and (is_later or final.new in introduced)


def _has_url_of_third_party(history: LinkHistory, url_edits: Sequence[Sequence[_Edit]], scope: UndoScope) -> bool:
    """Whether the undo leaves a URL that was set within the scope, by neither the admin nor an undo."""
    names = [history.created_by or ""] if history.created_at >= scope.since else []
    for edits in url_edits:
        final = _last_by_others(_without_reverted(edits, scope, is_url=True), scope.author)
        names += [final.by] if final.new != edits[0].old else []
    return any(name != scope.admin.name and not name.startswith(UNDO_NAME_PREFIX) for name in names)


def _last_by_others(edits: Sequence[_Edit], author: str) -> _Edit:
    return [edit for edit in edits if edit.by != author][-1]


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


def _without_reverted(edits: Sequence[_Edit], scope: UndoScope, *, is_url: bool) -> Sequence[_Edit]:
    """Remove the edits that have been reverted, and those that reverted them. The first item has the original value.

    If an earlier undo has restored one of the author's values, that value is still the author's. The same applies to a
    URL that another account has changed and then changed back.
    """
    kept = [_Edit("", edits[0].old, edits[0].old)]
    starts = [0]  # for each kept edit, the position before the consecutive edits by its principal
    for edit in edits:
        start, is_same_principal = starts[-1], edit.by == kept[-1].by
        is_other = edit.by not in (scope.author, scope.admin.name)
        if is_other and edit.by.startswith(UNDO_NAME_PREFIX):
            restored = next((place for place in range(start, len(kept)) if kept[place].new == edit.new), None)
            if restored is None:  # it has also reverted earlier edits
                kept, starts = [edit], [0]
            else:
                del kept[restored + 1 :], starts[restored + 1 :]
        elif is_other and is_url and is_same_principal and edit.new == kept[start].new:
            del kept[start + 1 :], starts[start + 1 :]
        else:
            starts.append(start if is_same_principal else len(kept) - 1)
            kept.append(edit)
    return kept


def _net_changes(
    link: Link, edits: Mapping[tuple[str, str], Sequence[_Edit]], scope: UndoScope
) -> dict[str, tuple[Any, Any]]:
    """Return the last value by somebody else and the current value of each field in which they differ."""
    fields, has_tag = {}, dict.fromkeys(link.tags, True)
    for (name, tag), each in edits.items():
        earlier = _last_by_others(_without_reverted(each, scope, is_url=name in URL_FIELDS), scope.author).new
        if name == "tags":
            has_tag[tag] = earlier
        elif earlier != each[-1].new:
            fields[name] = earlier, each[-1].new
    tags = tuple(sorted(filter(has_tag.get, has_tag)))
    return fields if set(tags) == set(link.tags) else {**fields, "tags": (tags, link.tags)}


class BulkUndo:
    """Works in short steps, each of which can be repeated. Raises the errors of LinkService."""

    def __init__(self, links: LinkService, now: Callable[[], datetime]) -> None:
        self._links = links
        self._now = now

    async def plan_step(self, scope: UndoScope, before: ChangeCursor | None = None) -> UndoStep:
        """Return the plans for up to 50 links, in the order of the author's last action, newest first."""
        selection = ActivityFilter(scope.author, scope.since, only_latest=True)
        entries = await self._links.activity(scope.admin, selection, _LINKS_PER_STEP + 1, before)
        codes = [entry.code for entry in entries[:_LINKS_PER_STEP] if entry.code not in scope.skipped]
        links = await self._links.get_many(scope.admin, codes)
        histories = await self._links.histories(scope.admin, codes, _FIRST_CHANGES)
        plans, cursors, read = list[UndoPlan](), {entry.code: entry.cursor for entry in entries}, 0
        for position, entry in enumerate(entries):
            if position == _LINKS_PER_STEP or read >= _MAX_CHANGES:
                return UndoStep(plans, cursors, entries[position - 1].cursor)
            if entry.code in links and entry.code in histories:  # otherwise, it is skipped or has just been purged
                history = await self._with_earlier_changes(scope, entry.code, histories[entry.code])
                read += len(history.changes)
                plans += filter(None, [plan_undo(links[entry.code], history, scope, self._now())])
        return UndoStep(plans, cursors, None)

    async def _with_earlier_changes(self, scope: UndoScope, code: str, history: LinkHistory) -> LinkHistory:
        """Add earlier pages to a history, until it covers the start of the scope."""
        while not _covers(history, scope.since) and len(history.changes) < _MAX_CHANGES:
            page = await self._links.history(scope.admin, code, _HISTORY_PAGE_SIZE, history.next)
            history = replace(page, changes=[*history.changes, *page.changes])
        return history

    def mark_refused(self, step: UndoStep, own_hosts: OwnHosts) -> UndoStep:
        """For a preview, mark the plans with an earlier value that is no longer allowed, such as a blocked domain."""
        plans = [replace(plan, needs_review=True) if self._is_refused(plan, own_hosts) else plan for plan in step.plans]
        return replace(step, plans=plans)

    def _is_refused(self, plan: UndoPlan, own_hosts: OwnHosts) -> bool:
        change = Change(**plan.values)
        if not self._links.is_valid(change, own_hosts):
            return True
        return bool(self._links.blocked_domains_added_by(plan.link, change))

    async def apply(self, scope: UndoScope, step: UndoStep, own_hosts: OwnHosts) -> Sequence[UndoPlan]:
        """Change the links of a step. Return the plans of those that need a review.

        An earlier value may be refused, such as a blocked domain. If it is a URL, the link is disabled instead.
        """
        admin = replace(scope.admin, name=UNDO_NAME_PREFIX + scope.admin.name)
        not_disabled = await self._disable_new(admin, [plan for plan in step.plans if plan.is_new], own_hosts)
        outcomes = [await self._undo_link(scope, admin, plan, own_hosts) for plan in step.plans if not plan.is_new]
        return [*not_disabled, *filter(None, outcomes)]

    async def _disable_new(
        self, admin: Principal, plans: Sequence[UndoPlan], own_hosts: OwnHosts
    ) -> Sequence[UndoPlan]:
        """Disable new links. Return the plans of those that stay enabled because they have just been deleted."""
        if not (codes := [plan.link.code for plan in plans]):
            return []
        changed = await self._links.change_many(admin, codes, BulkChange(enabled=False), own_hosts)
        if changed.count == len(codes):
            return []
        enabled = {code for code, link in (await self._links.get_many(admin, codes)).items() if link.enabled}
        return [replace(plan, may_be_hijacked=True) for plan in plans if plan.link.code in enabled]

    async def _undo_link(
        self, scope: UndoScope, admin: Principal, plan: UndoPlan, own_hosts: OwnHosts
    ) -> UndoPlan | None:
        """Apply a plan, and plan again if the link has changed. Return the last plan if the link needs a review."""
        for _ in range(_MAX_ATTEMPTS):
            with suppress(LinkChanged, NotFound):
                return None if await self._apply(admin, plan, own_hosts) else plan
            if (current := await self._plan_again(scope, plan.link.code)) is None:
                return None
            plan = current
        return replace(plan, may_be_hijacked=True)  # somebody is still changing the link

    async def _plan_again(self, scope: UndoScope, code: str) -> UndoPlan | None:
        link = (await self._links.get_many(scope.admin, [code])).get(code)
        history = (await self._links.histories(scope.admin, [code], _FIRST_CHANGES)).get(code)
        if link is None or history is None:  # it has just been purged
            return None
        return plan_undo(link, await self._with_earlier_changes(scope, code, history), scope, self._now())

    async def _apply(self, admin: Principal, plan: UndoPlan, own_hosts: OwnHosts) -> bool:
        """Return whether the link was fully restored. Raises LinkChanged or NotFound."""
        link = plan.link
        if link.is_deleted:
            if plan.needs_review or self._is_refused(plan, own_hosts):  # for example, its expiry date would be lost
                return False
            restore = self._links.restore(admin, link.code, Change(**plan.values), own_hosts, version=link.version)
            return await _unless_refused(restore) is not None
        values = {name: value for name, value in plan.values.items() if value != getattr(link, name)}
        link = await self._update(admin, link, values, own_hosts)
        if "deleted_at" in plan.fields:
            await self._links.delete(admin, link.code, version=link.version)
        return not plan.needs_review and all(getattr(link, name) == value for name, value in values.items())

    async def _update(self, admin: Principal, link: Link, values: Mapping[str, Any], own_hosts: OwnHosts) -> Link:
        """Set as many of the values as possible, and return the link. Disable it if it keeps the author's URL."""
        if not values:
            return link
        update = partial(self._links.update, admin, link.code, own_hosts=own_hosts)
        if changed := await _unless_refused(update(Change(**values), version=link.version)):
            return changed
        remaining = dict(values)
        for name in sorted(URL_FIELDS & values.keys()):  # first, so that a hijacked link is never enabled
            if changed := await _unless_refused(update(Change(**{name: values[name]}), version=link.version)):
                link = changed
            elif getattr(link, name) is not None:
                link = await update(Change(enabled=False), version=link.version)
                remaining.pop("enabled", None)
            del remaining[name]
        for name, value in remaining.items():
            link = await _unless_refused(update(Change(**{name: value}), version=link.version)) or link
        return link


async def _unless_refused(write: Awaitable[Link]) -> Link | None:
    """Return the changed link, or None if a value is not allowed."""
    try:
        return await write
    except (LinkChanged, NotFound):
        raise
    except InvalidRequest:
        return None
