"""Manages links for every front end. It checks permissions, and validates input with `validation.py`."""

import asyncio
import dataclasses
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any
from uuid import UUID

from urlshortener.clock import utc_now
from urlshortener.errors import (
    CodeTaken,
    InvalidBody,
    InvalidRequest,
    LinkChanged,
    LinkExists,
    NotFound,
    RepeatedCode,
    StoreUnavailable,
)
from urlshortener.link_key import fold_case, is_link_key
from urlshortener.links import codes
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.bulk_change import MAX_CHANGED_LINKS, BulkChange, ChangedLinks
from urlshortener.links.creation import Creation, is_same, outcome_for
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkHistory
from urlshortener.links.link import NO_CHANGE, PURGED_TARGET, Change, ClickTotal, Draft, Link, redirect_periods
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.repository import LinkRepository
from urlshortener.links.resolver import PAGE_SECONDS, LinkResolver, timeout_as_unavailable
from urlshortener.links.reversal import DATE_FIELDS, URL_FIELDS
from urlshortener.links.selection import (
    ACTIVE,
    ALL,
    CREATED,
    LinkFilter,
    LinkPage,
    PageCursor,
)
from urlshortener.links.tag_service import TagService
from urlshortener.links.target_url import DEFAULT_SCHEMES, domain_of, normalise_domain
from urlshortener.links.validation import LinkValidator, NewLink, check_order
from urlshortener.links.writer import LinkWriter
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role

_MAX_COMPARED = 100  # how many links with the same target are considered for reuse, newest first
_MAX_ATTEMPTS = 3  # for a link that somebody else changes at the same time
_STEP_SECONDS = 0.002  # a usual link is validated in microseconds, but one with a huge host name takes 10 ms
_LAST_CHARACTER = "\x7f"  # sorted after every character of an idempotency key


class LinkService:
    """Creates, changes, deletes and lists the links in the space of a principal.

    The links of other spaces are treated as missing. However, codes are unique across all spaces.

    Every method raises Forbidden if the role of the principal does not allow it, and StoreUnavailable if the database
    is not available. In both cases, nothing was changed. Methods that write raise OutcomeUnknown after at most 8 s if
    it is unknown whether the change was made. Links must not lead to this service, so some methods receive its
    `own_hosts`.
    """

    def __init__(
        self,
        repository: LinkRepository,
        resolver: LinkResolver,
        *,
        now: Callable[[], datetime] = utc_now,
        random_code: Callable[[], str] = codes.random_code,
        allowed_schemes: Collection[str] = DEFAULT_SCHEMES,
        blocked_domains: BlockedDomains | None = None,
    ) -> None:
        self._repository = repository
        self._resolver = resolver
        self._writer = LinkWriter(repository, resolver.cache)
        self._now = now
        self._blocked_domains = blocked_domains or BlockedDomains()
        self._validator = LinkValidator(random_code, allowed_schemes, self._blocked_domains)
        self.tags = TagService(repository, self._writer, now)

    async def stop(self) -> None:
        """Wait for writes in progress, but at most a few seconds."""
        await self._writer.stop()

    async def create(self, principal: Principal, new: NewLink, own_hosts: OwnHosts) -> Link:
        """Create a link, or return the link that was created earlier with the same idempotency key.

        Raises InvalidUrl, InvalidCode, InvalidBody, InvalidParameter, ExpiryInPast, CodeTaken or KeyReused, or Gone if
        the earlier link was deleted.
        """
        return (await self._create(principal, new, own_hosts)).link

    async def _create(self, principal: Principal, new: NewLink, own_hosts: OwnHosts) -> Creation:
        principal.require(Role.CREATOR)
        draft = self._validator.draft(principal, new, own_hosts, self._now())
        outcome = outcome_for(principal, draft, await self._writer.create(draft))
        if isinstance(outcome, InvalidRequest):
            raise outcome
        return outcome

    async def create_or_reuse(self, principal: Principal, new: NewLink, own_hosts: OwnHosts) -> Creation:
        """Like `create`, but if `new.reuse` is set, return an active link with the same values if there is one.

        The values are the target, the options and, if the client has chosen one, the code. Two concurrent requests may
        still create two links. A creator only gets its own, unchanged links.
        """
        if new.reuse:
            principal.require(Role.CREATOR)
            link = await self._find_same(principal, self._validator.draft(principal, new, own_hosts, self._now()))
            if link is not None:
                return Creation(link, is_reused=True)
        return await self._create(principal, new, own_hosts)

    async def _find_same(self, principal: Principal, draft: Draft) -> Link | None:
        """Return an active link with the values of this draft, unless its idempotency key was already used."""
        if draft.key and await self._repository.find_created(draft.key, draft.key, space=principal.space):
            return None
        created_by = None if principal.has(Role.VIEWER) else principal.name
        selection = LinkFilter(target=draft.target, state=ACTIVE, created_by=created_by, space=principal.space)
        page = await self._read_page(_MAX_COMPARED, None, selection, CREATED)
        visible = (link for link in page.links if principal.has(Role.VIEWER) or link.version == 1)
        return next((link for link in visible if is_same(link, draft)), None)

    async def create_many(
        self, principal: Principal, new: Sequence[NewLink], own_hosts: OwnHosts
    ) -> Sequence[Creation | InvalidRequest]:
        """Create many links. Return the link or the error of each request in `new`, in the same order.

        The errors are those that `create` would raise.
        """
        principal.require(Role.CREATOR)
        now = self._now()
        ids = sorted((codes.random_id() for _ in new), reverse=True)  # so that lists keep the order of the request
        drafts = [self._draft_or_error(principal, each, own_hosts, now, id_) async for each, id_ in _in_steps(new, ids)]
        created = iter(await self._writer.create_many([draft for draft in drafts if isinstance(draft, Draft)]))
        return [outcome_for(principal, each, next(created)) if isinstance(each, Draft) else each for each in drafts]

    async def check_many(
        self, principal: Principal, new: Sequence[NewLink], own_hosts: OwnHosts
    ) -> Sequence[InvalidRequest | None]:
        """Return for each new link the error that would prevent its creation, or None. Nothing is created.

        The error is LinkExists if a link has the same code and target. If a code is used for several of the new links,
        all of them have an error. Idempotency keys are ignored. Another request may still take a code before the links
        are created.
        """
        principal.require(Role.EDITOR)
        now = self._now()
        without_keys = (dataclasses.replace(each, idempotency_key=None) for each in new)
        drafts = [self._draft_or_error(principal, each, own_hosts, now) async for (each,) in _in_steps(without_keys)]
        chosen = [draft.code for draft in drafts if isinstance(draft, Draft) and draft.code_was_chosen]
        taken = await self._repository.find_many(chosen)
        counts = Counter(map(fold_case, chosen))
        return [_conflict(each, taken, counts) if isinstance(each, Draft) else each for each in drafts]

    async def free_codes(self, principal: Principal, codes: Sequence[str]) -> Sequence[str]:
        """Return the codes that have never been used in any space, in the same order. Case is ignored."""
        principal.require(Role.EDITOR)
        taken = await self._repository.find_many(codes)
        return [code for code in codes if code not in taken]

    async def find_by_urls(self, principal: Principal, urls: Iterable[str], own_hosts: OwnHosts) -> Mapping[str, str]:
        """Return the code of an active link for each URL that already has one.

        Some may be missing if thousands of links lead to these URLs.
        """
        principal.require(Role.EDITOR)
        now = self._now()
        drafts = {
            url: self._draft_or_error(principal, NewLink(url), own_hosts, now) async for (url,) in _in_steps(urls)
        }
        targets = {url: draft.target for url, draft in drafts.items() if isinstance(draft, Draft)}
        links = await self._repository.find_by_targets(set(targets.values()))
        found = {
            link.target: link.code for link in links if link.space == principal.space and link.destination.is_live(now)
        }
        return {url: found[target] for url, target in targets.items() if target in found}

    async def find_created(self, principal: Principal, key_prefix: str, limit: int | None = None) -> Mapping[str, Link]:
        """Return the links that were created in the last 30 days with idempotency keys that begin with this text.

        The result maps each key to its link, and is sorted by key. Deleted links are left out.
        """
        principal.require(Role.EDITOR)
        return await self._repository.find_created(
            key_prefix, key_prefix + _LAST_CHARACTER, limit, space=principal.space
        )

    async def count_created(self, principal: Principal, key_prefix: str) -> int:
        """Count the links that `find_created` would return without a limit."""
        principal.require(Role.EDITOR)
        return await self._repository.count_created(key_prefix, key_prefix + _LAST_CHARACTER, space=principal.space)

    async def find_used_keys(self, principal: Principal, keys: Collection[str]) -> Collection[str]:
        """Return the idempotency keys that were already used to create a link, even if it was later deleted."""
        principal.require(Role.EDITOR)
        return await self._repository.find_used_keys(keys, space=principal.space)

    async def update(
        self, principal: Principal, code: str, change: Change, own_hosts: OwnHosts, *, version: int | None = None
    ) -> Link:
        """Change a link. Return its new state. `change.target` is the URL as the client sent it.

        Raises NotFound, InvalidUrl, InvalidBody, InvalidParameter or ExpiryInPast. With a `version`, this method,
        `delete` and `restore` raise LinkChanged unless the link still has that version.
        """
        principal.require(Role.EDITOR)
        if change == NO_CHANGE:
            raise InvalidBody(Message("The body must contain at least one field."))
        if version is not None:
            return await self._update(principal, code, change, own_hosts, version)
        for _ in range(_MAX_ATTEMPTS):
            with suppress(LinkChanged):  # `_update` may still detect a concurrent change
                return await self._update(principal, code, change, own_hosts, None)
        raise StoreUnavailable(Message("Somebody else is changing this link. Try again in a moment."))

    async def _update(
        self, principal: Principal, code: str, change: Change, own_hosts: OwnHosts, version: int | None
    ) -> Link:
        """Check and write a change. A link to a blocked domain must still have the version that was checked."""
        now = self._now()
        may_add_redirects = change.enabled is True or change.values.keys() & {*URL_FIELDS, *DATE_FIELDS}
        current = await self._find_including_deleted(principal, code) if may_add_redirects else None
        if current and current.is_deleted:  # otherwise, a concurrent restore could bypass the checks below
            raise _not_found()
        blocked = self._blocked_domains.blocked_urls(current) if current else {}
        # Some clients send all fields. They must still be able to edit or disable a link to a blocked domain.
        values = {name: value for name, value in change.values.items() if (name, value) not in blocked.items()}
        change = self._validator.check_change(Change(**values), own_hosts, now)
        _check_new_order(current, change)
        if current and blocked and change.enabled is not False:
            self._blocked_domains.enforce(current, dataclasses.replace(current, **change.values), now)
            version = current.version if version is None else version
        link = None
        if is_link_key(code):
            link = await self._writer.change(
                code, change, now, space=principal.space, by=principal.name, version=version
            )
        if link is None:
            raise _not_found()
        return link

    async def _find_including_deleted(self, principal: Principal, code: str) -> Link | None:
        return (await self.get_many(principal, [code])).get(code)

    def is_valid(self, change: Change, own_hosts: OwnHosts) -> bool:
        """Return whether each value of a change is allowed on its own."""
        try:
            self._validator.check_change(change, own_hosts, self._now())
        except InvalidRequest:
            return False
        return True

    def find_blocked_domain(self, domain: str) -> str:
        """Return the domain if it is blocked, or else its nearest blocked parent, or "". Raises InvalidUrl."""
        return self._blocked_domains.find(normalise_domain(domain))

    def blocked_domains_of(self, link: Link) -> Sequence[str]:
        """Return the blocked domains to which a link would redirect, now or later, if it were enabled and not deleted.

        For a URL on a subdomain, the result has the nearest blocked parent.
        """
        periods = redirect_periods(dataclasses.replace(link, enabled=True, deleted_at=None), self._now())
        return sorted({self._blocked_domains.find(domain_of(url)) for _, url in periods} - {""})

    def blocked_domains_added_by(self, link: Link, change: Change) -> Sequence[str]:
        """Return the blocked domains to which a link would lead again if it were changed and, if needed, restored."""
        changed = dataclasses.replace(link, **change.values, deleted_at=None)
        urls = self._blocked_domains.added_urls(link, changed, self._now())
        return sorted({self._blocked_domains.find(domain_of(url)) for url in urls.values()})

    async def delete(self, principal: Principal, code: str, *, version: int | None = None) -> None:
        """Delete a link. Its code is never reused. Raises NotFound."""
        principal.require(Role.EDITOR)
        is_deleted = is_link_key(code) and await self._writer.delete(
            code, self._now(), space=principal.space, by=principal.name, version=version
        )
        if not is_deleted:
            raise _not_found()

    async def purge(self, principal: Principal, code: str) -> None:
        """Delete a link, and erase everything about it except its code. It cannot be restored.

        The link may already be deleted or purged. Its clicks are deleted about a minute later. Raises NotFound.
        """
        principal.require(Role.EDITOR)
        if not is_link_key(code) or not await self._writer.purge(code, self._now(), space=principal.space):
            raise _not_found()

    async def restore(
        self, principal: Principal, code: str, change: Change, own_hosts: OwnHosts, *, version: int | None = None
    ) -> Link:
        """Restore a deleted link, and apply a change to it in the same transaction. The change may be NO_CHANGE.

        A link that is not deleted is returned unchanged. One that would lead to a blocked domain is restored as
        disabled. Raises the same errors as `update`.
        """
        principal.require(Role.EDITOR)
        now, link = self._now(), None
        change = self._validator.check_change(change, own_hosts, now)
        current = await self._find_including_deleted(principal, code)
        _check_new_order(current, change)
        # Treat the link as deleted: another request may delete it between this check and the write.
        if current and self.blocked_domains_added_by(dataclasses.replace(current, deleted_at=now), change):
            change = dataclasses.replace(change, enabled=False)
        if is_link_key(code):
            link = await self._writer.restore(
                code, now, change, space=principal.space, by=principal.name, version=version
            )
        if link is None:
            raise _not_found()
        return link

    async def change_many(
        self,
        principal: Principal,
        selected: Collection[str] | LinkFilter,
        change: BulkChange,
        own_hosts: OwnHosts,
        after: PageCursor | None = None,
    ) -> ChangedLinks:
        """Change the links with these codes, or up to 1,000 links that match a filter, in one transaction.

        Codes without a link are ignored. If more links match the filter, the result contains a cursor (`next`). Call
        this method again with the cursor as `after`, until `next` is None. Each link is changed once, even if it no
        longer matches after the change. Links that are created in the meantime are not changed. Every call can be
        repeated.

        Raises InvalidUrl, InvalidBody, InvalidParameter or ExpiryInPast.
        """
        principal.require(Role.EDITOR)
        now = self._now()
        change = self._validator.check_bulk_change(change, own_hosts, now)
        if isinstance(selected, LinkFilter):
            selected = self._validator.check_bulk_filter(principal, selected)
            return await self._writer.change_page(MAX_CHANGED_LINKS, after, selected, change, now, by=principal.name)
        return await self._writer.change_many(selected, change, now, space=principal.space, by=principal.name)

    async def count_changes(
        self, principal: Principal, selected: Collection[str] | LinkFilter, change: BulkChange, own_hosts: OwnHosts
    ) -> int:
        """Return how many links `change_many` would change in all calls together.

        Raises the same errors, except those that depend on a link, such as too many tags.
        """
        principal.require(Role.EDITOR)
        self._validator.check_bulk_change(change, own_hosts, self._now())
        if isinstance(selected, LinkFilter):
            return await self.count(principal, self._validator.check_bulk_filter(principal, selected))
        found = await self._repository.find_many(selected)
        return sum(
            (link.code, link.space, link.is_deleted) == (code, principal.space, change.restore)
            for code, link in found.items()
        )

    def preview_targets(self, links: Iterable[Link], change: BulkChange, own_hosts: OwnHosts) -> Sequence[str]:
        """Return the targets that `change_many` would give these links. Raises InvalidUrl or InvalidBody."""
        change = self._validator.check_bulk_change(change, own_hosts, self._now())
        return [change.new_target_of(link) for link in links]

    async def get(self, principal: Principal, code: str) -> Link:
        """Read a link from the primary database. Raises NotFound."""
        principal.require(Role.VIEWER)
        link = await self._resolver.find(code) if is_link_key(code) else None
        if link is None or link.space != principal.space:
            raise _not_found()
        return link

    async def find_ignoring_case(self, principal: Principal, code: str) -> Link | None:
        """Return the link to which a short URL with this code refers. It may be deleted, but not purged."""
        principal.require(Role.VIEWER)
        link = (await self._repository.find_many([code])).get(code) if is_link_key(code) else None
        return link if link and link.space == principal.space and link.target != PURGED_TARGET else None

    async def history(self, principal: Principal, code: str, limit: int, before: int | None = None) -> LinkHistory:
        """Return the newest changes of a link, or those before a version. The link may be deleted. Raises NotFound."""
        principal.require(Role.VIEWER)
        history = None
        if is_link_key(code):
            history = await self._repository.history(code, limit, before, space=principal.space)
        if history is None:
            raise _not_found()
        return history

    async def histories(self, principal: Principal, codes: Collection[str], limit: int) -> Mapping[str, LinkHistory]:
        """Return the newest changes of several links, by code. Purged links are left out."""
        principal.require(Role.VIEWER)
        codes = list(filter(is_link_key, codes))
        return await self._repository.histories(codes, limit, space=principal.space) if codes else {}

    async def get_many(self, principal: Principal, codes: Collection[str]) -> Mapping[str, Link]:
        """Return the links with these codes, by code. Deleted links are included, unless they were purged."""
        principal.require(Role.VIEWER)
        found = (await self._repository.find_many(codes)).items()
        return {
            code: link
            for code, link in found
            if (link.code, link.space) == (code, principal.space) and link.target != PURGED_TARGET
        }

    async def activity(
        self, principal: Principal, selection: ActivityFilter, limit: int, before: ChangeCursor | None = None
    ) -> Sequence[ActivityEntry]:
        """Return who has created and changed links, newest first. Editors may read only their own entries."""
        principal.require(Role.EDITOR if selection.name == principal.name else Role.ADMIN)
        if "\0" in f"{selection.name}{selection.code}":  # PostgreSQL would reject the statement
            return []
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                return await self._repository.activity(selection, limit, before, space=principal.space)

    async def list(
        self,
        principal: Principal,
        limit: int,
        after: PageCursor | None = None,
        selection: LinkFilter = ALL,
        sort: str = CREATED,
    ) -> LinkPage:
        """Return at most `limit` links. `sort` is one of SORTS. Raises InvalidParameter if the filter is invalid."""
        principal.require(Role.VIEWER)
        return await self._read_page(limit, after, self._validator.check_filter(principal, selection), sort)

    async def _read_page(self, limit: int, after: PageCursor | None, selection: LinkFilter, sort: str) -> LinkPage:
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                return await self._repository.page(limit, after, selection, sort)

    async def clicks(self, principal: Principal, links: Iterable[Link]) -> Mapping[str, ClickTotal]:
        """Return the clicks of these links by code, as they were up to a minute ago.

        Links without clicks are left out.
        """
        principal.require(Role.VIEWER)
        return await self._repository.clicks([link.code for link in links])

    async def count(self, principal: Principal, selection: LinkFilter = ALL, limit: int | None = None) -> int:
        """Return how many links match a filter, but at most `limit`. Raises InvalidParameter for an invalid filter."""
        principal.require(Role.VIEWER)
        selection = self._validator.check_filter(principal, selection)
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                return await self._repository.count(selection, limit)

    def _draft_or_error(
        self, principal: Principal, new: NewLink, own_hosts: OwnHosts, now: datetime, id_: UUID | None = None
    ) -> Draft | InvalidRequest:
        try:
            return self._validator.draft(principal, new, own_hosts, now, id_)
        except InvalidRequest as error:
            return error


async def _in_steps(*items: Iterable[Any]) -> AsyncIterator[tuple[Any, ...]]:
    """Like `zip`, but lets other tasks run whenever the caller has worked for _STEP_SECONDS."""
    step_start = time.monotonic()
    for each in zip(*items, strict=True):
        yield each
        if time.monotonic() - step_start >= _STEP_SECONDS:
            await asyncio.sleep(0)
            step_start = time.monotonic()


def _check_new_order(link: Link | None, change: Change) -> None:
    """Reject a change after which the link would end before it starts."""
    if link and change.values.keys() & DATE_FIELDS:
        changed = dataclasses.replace(link, **change.values)
        check_order(changed.starts_at, changed.expires_at)


def _conflict(draft: Draft, taken: Mapping[str, Link], counts: Mapping[str, int]) -> InvalidRequest | None:
    """Return the error if the chosen code is in use, or was chosen for several links."""
    if not draft.code_was_chosen:
        return None
    if link := taken.get(draft.code):  # its code may differ in case
        if (link.space, link.target, link.is_deleted) == (draft.space, draft.target, False):
            return LinkExists(link.code)
        return CodeTaken(link.code if link.space == draft.space else draft.code)
    if counts[fold_case(draft.code)] > 1:
        return RepeatedCode(draft.code)
    return None


def _not_found() -> NotFound:
    return NotFound(Message("No link has this code."))
