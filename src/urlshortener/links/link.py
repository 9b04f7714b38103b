"""Links, drafts of new links, and changes."""

from dataclasses import dataclass, fields
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

FORWARD_QUERY = IF_NONE, MERGE, NEVER = "if_none", "merge", "never"
"""How the query of a request is forwarded to the target of a link.

if_none  the query is added if the target has no query
merge    the query is added, but without parameters that the target already has
never    the query is not added
"""


PURGED_TARGET = "about:purged"
"""The target of purged links. It marks them, and replaces the target that was erased."""

_FOREVER = datetime.max.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class RedirectOptions:
    """Options that few links have. Redirects of links with these options do not use the fast path."""

    starts_at: datetime | None = None
    expired_url: str | None = None
    merges_query: bool = False
    forwards_path: bool = False


@dataclass(frozen=True, slots=True)
class Destination:
    """The fields of a link that redirects need. The cache contains no others, because it may hold millions of links."""

    code: str
    target: str
    expires_at: datetime | None = None
    is_gone: bool = False  # disabled or deleted
    version: int = 1
    appends_query: bool = False  # the query of a request is added to the target, which has no query itself
    options: RedirectOptions | None = None

    def is_live(self, now: datetime) -> bool:
        """Return whether the link leads to its target at this time."""
        starts_at = None if self.options is None else self.options.starts_at
        has_started = starts_at is None or starts_at <= now
        return not self.is_gone and has_started and (self.expires_at is None or now < self.expires_at)


@dataclass(frozen=True, slots=True)
class Link:
    """A short code and its target. The fields have the names of their database columns.

    Every change increments `version`, so that the newer of two results can be recognised. A deleted link keeps its row,
    so that its code is never reused.
    """

    id: UUID
    code: str  # the text of its LinkKey
    target: str  # printable ASCII
    created_at: datetime
    updated_at: datetime
    expires_at: datetime | None = None
    enabled: bool = True
    deleted_at: datetime | None = None
    version: int = 1
    title: str | None = None
    note: str | None = None
    tags: tuple[str, ...] = ()  # sorted
    starts_at: datetime | None = None
    expired_url: str | None = None  # where the link leads after expires_at
    forward_query: str = NEVER
    forward_path: bool = False
    space: str = ""  # never changes

    @property
    def is_deleted(self) -> bool:
        return self.deleted_at is not None

    def has_expired(self, now: datetime) -> bool:
        return self.expires_at is not None and self.expires_at <= now

    def has_scheduled_target(self, now: datetime) -> bool:
        """Whether the target after expiry will take effect later."""
        return bool(self.expired_url) and self.expires_at is not None and self.expires_at > now

    def uses_expired_url(self, now: datetime) -> bool:
        """Whether the target after expiry has taken effect."""
        return bool(self.expired_url) and self.has_expired(now)

    def target_at(self, now: datetime) -> str:
        """Return the target after expiry if it has taken effect, otherwise the target."""
        return self.expired_url if self.expired_url and self.has_expired(now) else self.target

    @property
    def destination(self) -> Destination:
        is_gone = not self.enabled or self.is_deleted
        forwards_query = self.forward_query != NEVER and self.target.startswith("http")
        has_query = "?" in self.target.partition("#")[0]
        merges_query = forwards_query and has_query and self.forward_query == MERGE
        options = None
        if self.starts_at or self.expired_url or merges_query or self.forward_path:
            options = RedirectOptions(self.starts_at, self.expired_url, merges_query, self.forward_path)
        appends_query = forwards_query and not has_query
        return Destination(self.code, self.target, self.expires_at, is_gone, self.version, appends_query, options)


def added_redirects(before: Link, after: Link, now: datetime) -> dict[str, str]:
    """Return the URLs to which `after` redirects at a time when `before` does not, by field. The past is ignored."""
    earlier = redirect_periods(before, now)
    return {
        field: url
        for (field, url), (start, end) in redirect_periods(after, now).items()
        if (field, url) not in earlier or start < earlier[field, url][0] or end > earlier[field, url][1]
    }


def redirect_periods(link: Link, now: datetime) -> dict[tuple[str, str], tuple[datetime, datetime]]:
    """Return the start and end of the period in which a link redirects to each URL, by field and URL."""
    if link.is_deleted or not link.enabled:
        return {}
    start, end = max(now, link.starts_at or now), max(now, link.expires_at or _FOREVER)
    periods = {("target", link.target): (start, end), ("expired_url", link.expired_url or ""): (end, _FOREVER)}
    return {(field, url): (first, last) for (field, url), (first, last) in periods.items() if url and first < last}


@dataclass(frozen=True, slots=True)
class ClickTotal:
    """The clicks by people since a link was created."""

    clicks: int
    last_click_at: datetime


@dataclass(frozen=True, slots=True)
class Draft:
    """A link to be created. Fields with the name of a database column are stored in that column.

    The id and the code are set before the first attempt to write the link, and stay the same in every retry. So if the
    outcome of an attempt is unknown, a retry does not create a second link.
    """

    id: UUID
    code: str
    target: str
    created_at: datetime
    created_by: str | None = None  # the name of a principal
    expires_at: datetime | None = None
    code_was_chosen: bool = False  # if False, the code is random, and is replaced if it is in use
    space: str = ""  # of the link and its idempotency key
    key: str | None = None  # the Idempotency-Key
    body_digest: bytes = b""  # hash of the request, see idempotency_keys.digest
    title: str | None = None
    note: str | None = None
    tags: tuple[str, ...] = ()
    starts_at: datetime | None = None
    expired_url: str | None = None
    forward_query: str = IF_NONE
    forward_path: bool = False
    enabled: bool = True

    @property
    def has_expired(self) -> bool:
        """Whether the link had already expired when it was requested.

        If so, no new link is created. But if an earlier request with the same idempotency key has created a link, this
        link is returned.
        """
        return self.expires_at is not None and self.expires_at <= self.created_at


class Unchanged:
    """The type of UNCHANGED, which marks fields that a change does not affect."""


UNCHANGED = Unchanged()


@dataclass(frozen=True, slots=True)
class Change:
    """New values for the fields of a link. Fields that are UNCHANGED keep their value."""

    target: str | Unchanged = UNCHANGED
    expires_at: datetime | Unchanged | None = UNCHANGED
    enabled: bool | Unchanged = UNCHANGED
    title: str | Unchanged | None = UNCHANGED
    note: str | Unchanged | None = UNCHANGED
    tags: tuple[str, ...] | Unchanged = UNCHANGED
    starts_at: datetime | Unchanged | None = UNCHANGED
    expired_url: str | Unchanged | None = UNCHANGED
    forward_query: str | Unchanged = UNCHANGED
    forward_path: bool | Unchanged = UNCHANGED

    @property
    def values(self) -> dict[str, Any]:
        """The new values by field name, without the unchanged fields."""
        return {field.name: value for field in fields(self) if (value := getattr(self, field.name)) is not UNCHANGED}


NO_CHANGE = Change()
