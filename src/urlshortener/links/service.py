"""The rules for links: who may manage them, and which links are valid."""

import asyncio
import dataclasses
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from urlshortener.clock import limit_time, utc_now
from urlshortener.errors import (
    CodeTaken,
    ExpiryInPast,
    Gone,
    InvalidBody,
    InvalidCode,
    InvalidParameter,
    InvalidRequest,
    InvalidUrl,
    NotFound,
)
from urlshortener.link_key import fold_case, is_link_key
from urlshortener.links import codes, idempotency_keys
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.bulk_change import MAX_CHANGED_LINKS, BulkChange, ChangedLinks, TagCount
from urlshortener.links.history import ActivityEntry, ChangeCursor, LinkHistory
from urlshortener.links.link import FORWARD_QUERY, UNCHANGED, Change, ClickTotal, Draft, Link, Unchanged
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.repository import LinkRepository
from urlshortener.links.resolver import PAGE_SECONDS, LinkResolver, timeout_as_unavailable
from urlshortener.links.selection import (
    ACTIVE,
    ALL,
    CREATED,
    MIN_SEARCH_LENGTH,
    LinkFilter,
    LinkPage,
    PageCursor,
    normalise_search,
)
from urlshortener.links.tags import TagSummary, normalise_tag, normalise_tags
from urlshortener.links.target_url import DEFAULT_SCHEMES, normalise_domain, normalise_url
from urlshortener.links.writer import LinkWriter
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role

MAX_TITLE_LENGTH = 512
MAX_NOTE_LENGTH = 4096
_MAX_COMPARED = 100  # how many links with the same target are considered for reuse, newest first
_OPTIONS = ["title", "note", "tags", "starts_at", "expires_at", "expired_url", "forward_query", "forward_path"]
MAX_LISTED_TAGS = 1_000
MAX_CREATED_TAGS = 1_000  # in each space; concurrent requests may exceed it slightly
_LINKS_IN_A_STEP = 100  # validating them takes a few milliseconds
_LAST_CHARACTER = "\x7f"  # sorted after every character of an idempotency key


@dataclass(frozen=True, slots=True)
class NewLink:
    """A request for a new link that is not validated yet. None means that the client did not send the field."""

    url: str
    code: str | None = None  # if None, a random code is generated
    expires_at: datetime | None = None
    title: str | None = None
    note: str | None = None
    tags: Sequence[str] | None = None
    starts_at: datetime | None = None
    expired_url: str | None = None
    forward_query: str | None = None
    forward_path: bool | None = None
    idempotency_key: str | None = None
    reuse: bool | None = None  # only `create_or_reuse` considers this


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
        self._random_code = random_code
        self._allowed_schemes = allowed_schemes
        self._blocked_domains = blocked_domains or BlockedDomains()

    async def stop(self) -> None:
        """Wait for writes in progress, but at most a few seconds."""
        await self._writer.stop()

    async def create(self, principal: Principal, new: NewLink, own_hosts: OwnHosts) -> Link:
        """Create a link, or return the link that was created earlier with the same idempotency key.

        Raises InvalidUrl, InvalidCode, InvalidBody, InvalidParameter, ExpiryInPast, CodeTaken or KeyReused, or Gone if
        the earlier link was deleted.
        """
        principal.require(Role.EDITOR)
        link = await self._writer.create(self._draft(principal, new, own_hosts, self._now()))
        if link.is_deleted:
            raise _deleted()
        return link

    async def create_or_reuse(self, principal: Principal, new: NewLink, own_hosts: OwnHosts) -> tuple[Link, bool]:
        """Like `create`, but if `new.reuse` is set, return an active link with the same values if there is one.

        The values are the target, the options and, if the client has chosen one, the code. Also return whether the link
        is new. Two concurrent requests may still create two links.
        """
        if new.reuse:
            principal.require(Role.EDITOR)
            link = await self._find_same(principal, self._draft(principal, new, own_hosts, self._now()))
            if link is not None:
                return link, False
        return await self.create(principal, new, own_hosts), True

    async def _find_same(self, principal: Principal, draft: Draft) -> Link | None:
        """Return an active link with the values of this draft, unless its idempotency key was already used."""
        if draft.key and await self._repository.find_created(draft.key, draft.key, space=principal.space):
            return None
        selection = LinkFilter(target=draft.target, state=ACTIVE)
        page = await self.list(principal, _MAX_COMPARED, selection=selection)
        return next((link for link in page.links if _is_same(link, draft)), None)

    async def create_many(
        self, principal: Principal, new: Sequence[NewLink], own_hosts: OwnHosts
    ) -> Sequence[Link | InvalidRequest]:
        """Create many links. Return the link or the error of each request in `new`, in the same order.

        The errors are those that `create` would raise.
        """
        principal.require(Role.EDITOR)
        now = self._now()
        ids = sorted((codes.random_id() for _ in new), reverse=True)  # so that lists keep the order of the request
        drafts = [self._draft_or_error(principal, each, own_hosts, now, id_) async for each, id_ in _in_steps(new, ids)]
        created = iter(await self._writer.create_many([draft for draft in drafts if isinstance(draft, Draft)]))
        outcomes = [next(created) if isinstance(draft, Draft) else draft for draft in drafts]
        return [_deleted() if isinstance(each, Link) and each.is_deleted else each for each in outcomes]

    async def check_many(
        self, principal: Principal, new: Sequence[NewLink], own_hosts: OwnHosts
    ) -> Sequence[InvalidRequest | None]:
        """Return for each new link the error that would prevent its creation, or None. Nothing is created.

        If a code is used for several of the links, all of them have an error. Idempotency keys are ignored. Another
        request may still take a code before the links are created.
        """
        principal.require(Role.EDITOR)
        now = self._now()
        without_keys = (dataclasses.replace(each, idempotency_key=None) for each in new)
        drafts = [self._draft_or_error(principal, each, own_hosts, now) async for (each,) in _in_steps(without_keys)]
        chosen = [draft.code for draft in drafts if isinstance(draft, Draft) and draft.code_was_chosen]
        taken = await self._repository.find_many(chosen)
        counts = Counter(map(fold_case, chosen))
        return [_conflict(each, taken, counts) if isinstance(each, Draft) else each for each in drafts]

    async def find_created(self, principal: Principal, key_prefix: str, limit: int | None = None) -> Sequence[Link]:
        """Return the links that were created in the last 30 days with idempotency keys that begin with this text.

        They are sorted by key. Deleted links are left out.
        """
        principal.require(Role.EDITOR)
        return await self._repository.find_created(
            key_prefix, key_prefix + _LAST_CHARACTER, limit, space=principal.space
        )

    async def count_created(self, principal: Principal, key_prefix: str) -> int:
        """Count the links that `find_created` would return without a limit."""
        principal.require(Role.EDITOR)
        return await self._repository.count_created(key_prefix, key_prefix + _LAST_CHARACTER, space=principal.space)

    async def update(self, principal: Principal, code: str, change: Change, own_hosts: OwnHosts) -> Link:
        """Change a link. Return its new state. `change.target` is the URL as the client sent it.

        Raises NotFound, InvalidUrl, InvalidBody, InvalidParameter or ExpiryInPast.
        """
        principal.require(Role.EDITOR)
        now = self._now()
        if change == Change():
            raise InvalidBody(Message("The body must contain at least one field."))
        change = self._check_change(change, own_hosts, now)
        await self._check_new_order(principal, code, change)
        link = None
        if is_link_key(code):
            link = await self._writer.change(code, change, now, space=principal.space, by=principal.name)
        if link is None:
            raise _not_found()
        return link

    async def delete(self, principal: Principal, code: str) -> None:
        """Delete a link. Its code is never reused. Raises NotFound."""
        principal.require(Role.EDITOR)
        is_deleted = is_link_key(code) and await self._writer.delete(
            code, self._now(), space=principal.space, by=principal.name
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

    async def restore(self, principal: Principal, code: str) -> Link:
        """Restore a deleted link. Return the link, even if it was not deleted. Raises NotFound."""
        principal.require(Role.EDITOR)
        link = None
        if is_link_key(code):
            link = await self._writer.restore(code, self._now(), space=principal.space, by=principal.name)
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
        change = self._check_bulk_change(change, own_hosts, now)
        if isinstance(selected, LinkFilter):
            selected = self._check_bulk_filter(principal, selected)
            return await self._writer.change_page(MAX_CHANGED_LINKS, after, selected, change, now, by=principal.name)
        changed = await self._writer.change_many(selected, change, now, space=principal.space, by=principal.name)
        return ChangedLinks(changed)

    async def count_changes(
        self, principal: Principal, selected: Collection[str] | LinkFilter, change: BulkChange, own_hosts: OwnHosts
    ) -> int:
        """Return how many links `change_many` would change in all calls together. Raises the same errors."""
        principal.require(Role.EDITOR)
        self._check_bulk_change(change, own_hosts, self._now())
        if isinstance(selected, LinkFilter):
            return await self.count(principal, self._check_bulk_filter(principal, selected))
        found = await self._repository.find_many(selected)
        return sum(
            (link.code, link.space, link.is_deleted) == (code, principal.space, change.restore)
            for code, link in found.items()
        )

    async def tags(self, principal: Principal) -> Sequence[TagCount]:
        """Return at most 1,000 tags and the number of their links, the most used tags first."""
        principal.require(Role.VIEWER)
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                used = await self._repository.tags(MAX_LISTED_TAGS, space=principal.space)
                created = await self._repository.created_tags(space=principal.space)
        names = {tag.name for tag in used}
        return [*used, *(TagCount(name, 0) for name in created if name not in names)][:MAX_LISTED_TAGS]

    async def tag_summaries(self, principal: Principal, first: str, limit: int) -> Sequence[TagSummary]:
        """Return the tags in use, sorted by name, beginning with `first` or the next name after it."""
        principal.require(Role.VIEWER)
        first = first.lower().replace("\0", "")
        return await self._repository.tag_summaries(first, limit, space=principal.space)

    async def create_tag(self, principal: Principal, name: str) -> TagCount:
        """Create a tag that exists until it is deleted, even if no link has it. The tag may already exist.

        Raises InvalidBody if the name is invalid, or if the space has too many such tags.
        """
        principal.require(Role.EDITOR)
        name = normalise_tag(name, "name")
        created = await self._repository.created_tags(space=principal.space)
        if name not in created and len(created) >= MAX_CREATED_TAGS:
            detail = Message("At most %(max)s tags can be created. Delete another tag first.", max=MAX_CREATED_TAGS)
            raise InvalidBody(detail, "name")
        links = await self.count(principal, LinkFilter(tag=name))
        await self._repository.create_tag(name, space=principal.space)
        return TagCount(name, links)

    async def rename_tag(self, principal: Principal, tag: str, name: str) -> int:
        """Rename a tag on all links. Return the number of changed links. Some links may already have the new tag.

        Raises InvalidBody, Incomplete if there was not enough time for all links, or NotFound if neither tag exists.
        After any Unavailable error, call this method again to change the remaining links.
        """
        principal.require(Role.EDITOR)
        old, new = normalise_tag(tag), normalise_tag(name, "name")
        changed = 0
        if old != new:
            await self._repository.rename_created_tag(old, new, space=principal.space)
            change = BulkChange(add_tags=(new,), remove_tags=(old,))
            changed = await self._writer.change_tagged(
                old, change, self._now(), space=principal.space, by=principal.name
            )
        if not changed and not await self._has_tag(principal.space, new):
            raise NotFound(Message("No link has this tag."))
        return changed

    async def _has_tag(self, space: str, tag: str) -> bool:
        is_created = tag in await self._repository.created_tags(space=space)
        return is_created or bool(await self._repository.find_codes(LinkFilter(tag=tag, space=space), 1))

    async def delete_tag(self, principal: Principal, tag: str) -> None:
        """Delete a tag, and remove it from all links. Raises InvalidBody, or Incomplete like `rename_tag`."""
        principal.require(Role.EDITOR)
        tag = normalise_tag(tag)
        await self._repository.delete_created_tag(tag, space=principal.space)
        change = BulkChange(remove_tags=(tag,))
        await self._writer.change_tagged(tag, change, self._now(), space=principal.space, by=principal.name)

    async def get(self, principal: Principal, code: str) -> Link:
        """Read a link from the primary database. Raises NotFound."""
        principal.require(Role.VIEWER)
        link = await self._resolver.find(code) if is_link_key(code) else None
        if link is None or link.space != principal.space:
            raise _not_found()
        return link

    async def history(self, principal: Principal, code: str, limit: int, before: int | None = None) -> LinkHistory:
        """Return the newest changes of a link, or those before a version. The link may be deleted. Raises NotFound."""
        principal.require(Role.VIEWER)
        history = None
        if is_link_key(code):
            history = await self._repository.history(code, limit, before, space=principal.space)
        if history is None:
            raise _not_found()
        return history

    async def activity(
        self, principal: Principal, name: str, limit: int, before: ChangeCursor | None = None
    ) -> Sequence[ActivityEntry]:
        """Return the changes that a person or an API key has made, newest first. Only admins may read them."""
        principal.require(Role.ADMIN)
        if "\0" in name:  # PostgreSQL would reject the statement
            return []
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                return await self._repository.activity(name, limit, before, space=principal.space)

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
        selection = self._check_filter(principal, selection)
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
        selection = self._check_filter(principal, selection)
        with timeout_as_unavailable():
            async with asyncio.timeout(PAGE_SECONDS):
                return await self._repository.count(selection, limit)

    def _check_filter(self, principal: Principal, selection: LinkFilter) -> LinkFilter:
        """Return the filter as it is applied to stored links. It selects only links in the principal's space."""
        text = selection.text if selection.by_words else normalise_search(selection.text)
        if text and len(dataclasses.replace(selection, text=text).required_texts[0]) < MIN_SEARCH_LENGTH:
            raise InvalidParameter(Message("q must have at least %(min)s characters.", min=MIN_SEARCH_LENGTH), "q")
        if "\0" in text:
            raise InvalidParameter(Message("q must not contain NUL."), "q")
        if "\0" in (selection.created_by or ""):
            raise InvalidParameter(Message("created_by must not contain NUL."), "created_by")
        return dataclasses.replace(
            selection,
            text=text,
            tag=selection.tag and normalise_tag(selection.tag, "tag"),
            target=selection.target and normalise_url(selection.target, self._allowed_schemes),
            domain=None if selection.domain is None else normalise_domain(selection.domain),
            created_after=_in_utc(selection.created_after),
            created_before=_in_utc(selection.created_before),
            space=principal.space,
        )

    def _check_bulk_filter(self, principal: Principal, selection: LinkFilter) -> LinkFilter:
        """Like `_check_filter`, but reject an empty filter. It selects all links, which is probably a mistake."""
        selection = self._check_filter(principal, selection)
        if selection == LinkFilter(space=principal.space):
            raise InvalidBody(Message("filter must contain at least one field."), "filter")
        if selection.short_text:  # deleting matches would bring older links into the search
            raise InvalidBody(Message("q must have at least %(min)s characters.", min=MIN_SEARCH_LENGTH), "q")
        return selection

    def _check_change(self, change: Change, own_hosts: OwnHosts, now: datetime) -> Change:
        """Validate the new values, and return them as they are stored."""
        checks: dict[str, Callable[[Any], Any]] = {
            "target": lambda url: self._check_url(url, own_hosts),
            "expires_at": lambda at: _future(at, now),
            "title": lambda title: _check_text(title, "title", MAX_TITLE_LENGTH),
            "note": lambda note: _check_text(note, "note", MAX_NOTE_LENGTH),
            "tags": normalise_tags,
            "starts_at": _in_utc,
            "expired_url": lambda url: self._check_expired_url(url, own_hosts),
            "forward_query": _check_forward_query,
        }
        values = {
            name: check(value) for name, check in checks.items() if (value := getattr(change, name)) is not UNCHANGED
        }
        return dataclasses.replace(change, **values)

    def _check_bulk_change(self, change: BulkChange, own_hosts: OwnHosts, now: datetime) -> BulkChange:
        """Validate the new values, and return them as they are stored."""
        if change == BulkChange():
            raise InvalidBody(Message("change must contain at least one field."), "change")
        if change.delete and change != BulkChange(delete=True):
            raise InvalidBody(Message("delete cannot be combined with other changes."), "delete")
        add_tags = normalise_tags(change.add_tags, "add_tags")
        remove_tags = normalise_tags(change.remove_tags, "remove_tags")
        if not {*add_tags}.isdisjoint(remove_tags):
            raise InvalidBody(Message("A tag cannot be both added and removed."), "remove_tags")
        expires_at = change.expires_at if isinstance(change.expires_at, Unchanged) else _future(change.expires_at, now)
        expired_url = change.expired_url
        if not isinstance(expired_url, Unchanged):
            expired_url = self._check_expired_url(expired_url, own_hosts)
        return dataclasses.replace(
            change, expires_at=expires_at, expired_url=expired_url, add_tags=add_tags, remove_tags=remove_tags
        )

    async def _check_new_order(self, principal: Principal, code: str, change: Change) -> None:
        """Reject a change after which the link would end before it starts."""
        starts_at, expires_at = change.starts_at, change.expires_at
        if isinstance(starts_at, Unchanged) and isinstance(expires_at, Unchanged):
            return
        if isinstance(starts_at, Unchanged):
            starts_at = (await self.get(principal, code)).starts_at
        if isinstance(expires_at, Unchanged):
            expires_at = (await self.get(principal, code)).expires_at
        _check_order(starts_at, expires_at)

    def _draft_or_error(
        self, principal: Principal, new: NewLink, own_hosts: OwnHosts, now: datetime, id_: UUID | None = None
    ) -> Draft | InvalidRequest:
        try:
            return self._draft(principal, new, own_hosts, now, id_)
        except InvalidRequest as error:
            return error

    def _draft(
        self, principal: Principal, new: NewLink, own_hosts: OwnHosts, now: datetime, id_: UUID | None = None
    ) -> Draft:
        """Validate a new link. Generate its id and code, because they must stay the same when the write is retried."""
        key = new.idempotency_key
        idempotency_keys.check_key(key)
        target = self._check_url(new.url, own_hosts)
        # With an idempotency key, the repository checks the expiry, because a repeated request must return its link
        # even if the link has expired in the meantime.
        expires_at = _in_utc(new.expires_at) if key else _future(new.expires_at, now)
        options: dict[str, Any] = {
            "title": _check_text(new.title, "title", MAX_TITLE_LENGTH),
            "note": _check_text(new.note, "note", MAX_NOTE_LENGTH),
            "tags": normalise_tags(new.tags or ()) or None,
            "starts_at": _in_utc(new.starts_at),
            "expired_url": self._check_expired_url(new.expired_url, own_hosts),
            "forward_query": new.forward_query and _check_forward_query(new.forward_query),
            "forward_path": new.forward_path,
        }
        _check_order(options["starts_at"], expires_at)
        sent = {name: value for name, value in options.items() if value is not None}
        return Draft(
            id=id_ or codes.random_id(),
            code=self._random_code() if new.code is None else codes.check_new_code(new.code),
            target=target,
            created_at=now,
            created_by=principal.name,
            expires_at=expires_at,
            code_was_chosen=new.code is not None,
            space=principal.space,
            key=key,
            body_digest=idempotency_keys.digest(target, new.code, expires_at, **sent) if key else b"",
            **sent,
        )

    def _check_expired_url(self, url: str | None, own_hosts: OwnHosts) -> str | None:
        """Like `_check_url`, but an empty text means that there is no URL."""
        return self._check_url(url, own_hosts, "expired_url") if url else None

    def _check_url(self, url: str, own_hosts: OwnHosts, field: str = "url") -> str:
        """Return the normalised URL. Raises InvalidUrl if it is invalid or blocked, or leads to this service."""
        try:
            return self._blocked_domains.check(own_hosts.check(normalise_url(url, self._allowed_schemes)))
        except InvalidUrl as error:
            error.field = field
            raise


async def _in_steps(*items: Iterable[Any]) -> AsyncIterator[tuple[Any, ...]]:
    """Like `zip`, but lets other tasks run after each _LINKS_IN_A_STEP items."""
    for number, each in enumerate(zip(*items, strict=True), 1):
        yield each
        if number % _LINKS_IN_A_STEP == 0:
            await asyncio.sleep(0)


def _conflict(draft: Draft, taken: Collection[str], counts: Mapping[str, int]) -> InvalidRequest | None:
    """Return the error if the chosen code is in use, or was chosen for several links."""
    if not draft.code_was_chosen:
        return None
    if draft.code in taken:
        return CodeTaken(draft.code)
    if counts[fold_case(draft.code)] > 1:
        return InvalidCode(Message("The code %(code)s is used for several links here.", code=draft.code))
    return None


def _is_same(link: Link, draft: Draft) -> bool:
    """Return whether a link has the same options as a draft. If the client chose a code, it must match too."""
    has_code = not draft.code_was_chosen or link.code == draft.code
    return has_code and all(getattr(link, name) == getattr(draft, name) for name in _OPTIONS)


def _check_text(text: str | None, field: str, max_length: int) -> str | None:
    """Return the text without surrounding spaces, or None if it is empty. Raises InvalidBody."""
    text = (text or "").strip()
    if len(text) > max_length or "\0" in text:
        raise InvalidBody(
            Message("%(field)s must have at most %(max)s characters, without NUL.", field=field, max=max_length), field
        )
    return text or None


def _check_forward_query(text: str) -> str:
    if text not in FORWARD_QUERY:
        raise InvalidBody(
            Message("forward_query must be %(values)s.", values=", ".join(FORWARD_QUERY)), "forward_query"
        )
    return text


def _check_order(starts_at: datetime | None, expires_at: datetime | None) -> None:
    if starts_at is not None and expires_at is not None and starts_at >= expires_at:
        raise InvalidParameter(Message("starts_at must be before expires_at."), "starts_at")


def _in_utc(at: datetime | None) -> datetime | None:
    return at and limit_time(at)


def _future(expires_at: datetime | None, now: datetime) -> datetime | None:
    at = _in_utc(expires_at)
    if at is not None and at <= now:
        raise ExpiryInPast
    return at


def _deleted() -> Gone:
    return Gone(Message("The link that was created with this Idempotency-Key has been deleted."), "Idempotency-Key")


def _not_found() -> NotFound:
    return NotFound(Message("No link has this code."))
