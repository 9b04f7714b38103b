"""Validates new links, changes and filters, without reading the database."""

import dataclasses
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from urlshortener.clock import limit_time
from urlshortener.errors import (
    ExpiryInPast,
    InvalidBody,
    InvalidParameter,
    InvalidUrl,
)
from urlshortener.links import codes, idempotency_keys
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import FORWARD_QUERY, UNCHANGED, Change, Draft, Unchanged
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.selection import (
    MIN_SEARCH_LENGTH,
    LinkFilter,
    normalise_search,
)
from urlshortener.links.tags import normalise_tag, normalise_tags
from urlshortener.links.target_url import is_http, normalise_domain, normalise_url
from urlshortener.links.url_parameters import split_origin
from urlshortener.messages import Message
from urlshortener.principal import Principal, is_principal_name

MAX_TITLE_LENGTH = 512
MAX_NOTE_LENGTH = 4096
REUSE_FIELDS = ["title", "note", "tags", "starts_at", "expires_at", "expired_url", "forward_query", "forward_path"]
"""The fields of a new link that must match for an existing link to be reused."""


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
    enabled: bool | None = None  # only the copy of a disabled link is created disabled


class LinkValidator:
    """Converts values from clients to their stored form. Raises InvalidRequest for invalid input."""

    def __init__(
        self, random_code: Callable[[], str], allowed_schemes: Collection[str], blocked_domains: BlockedDomains
    ) -> None:
        self._random_code = random_code
        self._allowed_schemes = allowed_schemes
        self._blocked_domains = blocked_domains

    def draft(
        self, principal: Principal, new: NewLink, own_hosts: OwnHosts, now: datetime, id_: UUID | None = None
    ) -> Draft:
        """Validate a new link. Generate its id and code, because they must stay the same when the write is retried."""
        key = idempotency_keys.stored_key(new.idempotency_key, principal)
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
            "enabled": new.enabled,
        }
        check_order(options["starts_at"], expires_at)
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

    def check_filter(self, principal: Principal, selection: LinkFilter) -> LinkFilter:
        """Return the filter as it is applied to stored links. It selects only links in the principal's space."""
        text = selection.text if selection.by_words else normalise_search(selection.text)
        if not selection.by_words and 0 < len(text) < MIN_SEARCH_LENGTH:
            raise InvalidParameter(Message("q must have at least %(min)s characters.", min=MIN_SEARCH_LENGTH), "q")
        if "\0" in text:
            raise InvalidParameter(Message("q must not contain NUL."), "q")
        if selection.created_by is not None:
            _check_creator(selection.created_by)
        return dataclasses.replace(
            selection,
            text=text,
            tag=selection.tag and normalise_tag(selection.tag, "tag"),
            target=selection.target and normalise_url(selection.target, self._allowed_schemes),
            domain=None if selection.domain is None else normalise_domain(selection.domain),
            with_earlier_keys=selection.with_earlier_keys and selection.created_by is not None,
            created_after=_in_utc(selection.created_after),
            created_before=_in_utc(selection.created_before),
            space=principal.space,
        )

    def check_bulk_filter(self, principal: Principal, selection: LinkFilter) -> LinkFilter:
        """Like `check_filter`, but reject an empty filter. It selects all links, which is probably a mistake."""
        selection = self.check_filter(principal, selection)
        if selection == LinkFilter(space=principal.space):
            raise InvalidBody(Message("filter must contain at least one field."), "filter")
        return selection

    def check_change(self, change: Change, own_hosts: OwnHosts, now: datetime) -> Change:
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

    def check_bulk_change(self, change: BulkChange, own_hosts: OwnHosts, now: datetime) -> BulkChange:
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
        target = change.target if isinstance(change.target, Unchanged) else self._check_url(change.target, own_hosts)
        # A path would be added again each time that the request is repeated.
        if change.only_host and not (isinstance(target, str) and is_http(target) and split_origin(target)[1] == "/"):
            raise InvalidBody(
                Message("To change only the domain, enter it without a path, such as example.com."), "url"
            )
        return dataclasses.replace(
            change,
            target=target,
            expires_at=expires_at,
            expired_url=expired_url,
            add_tags=add_tags,
            remove_tags=remove_tags,
            blocked_domains=self._blocked_domains,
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


def check_order(starts_at: datetime | None, expires_at: datetime | None) -> None:
    """Raise InvalidParameter unless a link starts before it ends."""
    if starts_at is not None and expires_at is not None and starts_at >= expires_at:
        raise InvalidParameter(Message("starts_at must be before expires_at."), "starts_at")


def _check_creator(name: str) -> None:
    """Reject a name that cannot match. Adding a prefix instead could select the links of somebody else."""
    if "\0" in name:
        raise InvalidParameter(Message("created_by must not contain NUL."), "created_by")
    if not is_principal_name(name):
        message = Message(
            "created_by must be an e-mail address, 'admin', 'key NAME' for an API key, or 'user NAME' for a user of "
            "a sign-in proxy. For example, use 'key newsletter' for the key 'newsletter'."
        )
        raise InvalidParameter(message, "created_by")


def _in_utc(at: datetime | None) -> datetime | None:
    return at and limit_time(at)


def _future(expires_at: datetime | None, now: datetime) -> datetime | None:
    at = _in_utc(expires_at)
    if at is not None and at <= now:
        raise ExpiryInPast
    return at
