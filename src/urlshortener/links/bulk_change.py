"""A change of many links."""

import dataclasses
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime

from urlshortener.errors import InvalidBody, InvalidUrl
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.link import UNCHANGED, Link, Unchanged
from urlshortener.links.selection import PageCursor
from urlshortener.links.tags import MAX_TAGS
from urlshortener.links.target_url import MAX_TARGET_BYTES, is_http, normalise_url
from urlshortener.links.url_parameters import copy_query_and_fragment, copy_utm_parameters, split_origin
from urlshortener.messages import Message

MAX_CHANGED_LINKS = 1_000  # in one transaction


@dataclass(frozen=True, slots=True)
class BulkChange:
    """New values for many links. Fields that are UNCHANGED keep their value.

    Applying a change again sets the same values, so a request can be repeated.
    """

    target: str | Unchanged = UNCHANGED  # see `new_target_of`
    keep_parameters: bool = False  # of the old target
    only_host: bool = False  # whether `target` replaces only the scheme, the host and the port
    enabled: bool | Unchanged = UNCHANGED
    expires_at: datetime | Unchanged | None = UNCHANGED
    expired_url: str | Unchanged | None = UNCHANGED
    adds_utm_after_expiry: bool = False  # whether each link adds the UTM parameters of its target to `expired_url`
    promotes_expired_url: bool = False  # whether a target after expiry that has taken effect becomes the target
    add_tags: tuple[str, ...] = ()
    remove_tags: tuple[str, ...] = ()
    delete: bool = False
    restore: bool = False  # undoes a deletion; all other changes skip deleted links
    only_tagged: str | None = None  # links without this tag are not changed
    blocked_domains: BlockedDomains | None = None  # set by LinkValidator

    def affects(self, link: Link) -> bool:
        return self.only_tagged is None or self.only_tagged in link.tags

    def new_target_of(self, link: Link) -> str:
        """Return the new target of a link. Raises InvalidBody if it is too long.

        The links of a campaign differ in their UTM parameters, so each link keeps the ones that the new URL does not
        set. With `keep_parameters`, the same applies to its other parameters and its fragment. Only HTTP and HTTPS
        URLs keep anything. With `only_host`, other URLs are not changed.
        """
        if isinstance(self.target, Unchanged):
            return link.target
        if self.only_host and not is_http(link.target):
            return link.target
        if self.only_host:
            return _with_parts_of(link, self.target, _copy_all_after_host, "url")
        copy = copy_query_and_fragment if self.keep_parameters else copy_utm_parameters
        return _with_parts_of(link, self.target, copy, "url")

    def _new_expired_url_of(self, link: Link) -> str | None:
        if isinstance(self.expired_url, Unchanged):
            return link.expired_url
        if self.expired_url and self.adds_utm_after_expiry:
            return _with_parts_of(link, self.expired_url, copy_utm_parameters, "expired_url")
        return self.expired_url

    def apply(self, link: Link, now: datetime) -> Link:
        """Return the changed link. Raises InvalidBody or InvalidUrl if the result is not valid."""
        tags = {*link.tags}.difference(self.remove_tags).union(self.add_tags)
        if len(tags) > max(MAX_TAGS, len(link.tags)):
            raise InvalidBody(
                Message(
                    "%(code)s would have more than %(max)s tags. This request changed nothing.",
                    code=link.code,
                    max=MAX_TAGS,
                ),
                "add_tags",
            )
        expires_at = link.expires_at if isinstance(self.expires_at, Unchanged) else self.expires_at
        if expires_at != link.expires_at and expires_at and link.starts_at and expires_at <= link.starts_at:
            raise InvalidBody(
                Message("%(code)s would end before it starts. This request changed nothing.", code=link.code),
                "expires_at",
            )
        current = dataclasses.replace(link, target=link.target_at(now)) if self.promotes_expired_url else link
        changed = dataclasses.replace(
            link,
            target=self.new_target_of(current),
            enabled=link.enabled if isinstance(self.enabled, Unchanged) else self.enabled,
            expires_at=expires_at,
            expired_url=self._new_expired_url_of(current),
            tags=tuple(sorted(tags)),
            deleted_at=now if self.delete else None,  # a deleted link only gets here to be restored
            updated_at=max(link.updated_at, now),
            version=link.version + 1,
        )
        return self.blocked_domains.enforce(link, changed, now) if self.blocked_domains else changed


def _with_parts_of(link: Link, url: str, copy: Callable[[str, str], str], field: str) -> str:
    """Copy parts of the link's target to an HTTP or HTTPS URL. Raises InvalidBody if the result is too long."""
    if not is_http(url):
        return url
    try:
        return normalise_url(copy(link.target, url))
    except InvalidUrl:
        detail = Message(
            "The target of %(code)s would be longer than %(max)s bytes. This request changed nothing.",
            code=link.code,
            max=MAX_TARGET_BYTES,
        )
        raise InvalidBody(detail, field) from None


def _copy_all_after_host(source: str, url: str) -> str:
    return split_origin(url)[0] + split_origin(source)[1]


@dataclass(frozen=True, slots=True)
class ChangedLinks:
    """The outcome of a request to change many links."""

    links: Sequence[Link]  # with their new values
    next: PageCursor | None = None  # where the next request continues, or None if all links were changed
    unmodified: frozenset[str] = frozenset()  # the codes of the links that already had these values

    @property
    def count(self) -> int:
        return len(self.links)

    @property
    def modified(self) -> Sequence[Link]:
        """The links that got a different value."""
        return [link for link in self.links if link.code not in self.unmodified]


@dataclass(frozen=True, slots=True)
class TagCount:
    """A tag and the number of links that have it."""

    name: str
    links: int
