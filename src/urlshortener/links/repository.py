"""The interface of the repository that stores links."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from urlshortener.database.base import ChangeListener
from urlshortener.errors import InvalidRequest
from urlshortener.links.bulk_change import BulkChange, ChangedLinks, TagCount
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkHistory
from urlshortener.links.link import NO_CHANGE, Change, ClickTotal, Draft, Link
from urlshortener.links.selection import ALL, CREATED, LinkFilter, LinkPage, PageCursor
from urlshortener.links.tags import TagSummary


@dataclass(frozen=True, slots=True)
class StoredLink:
    """A link that was read from a replica."""

    link: Link
    is_current: bool
    """Whether the link includes every change that listeners were notified of before the read."""


class LinkRepository(Protocol):
    """Links in a database. tests/links/test_repository*.py test every implementation.

    Every method except `listen` returns or fails within a few seconds. StoreUnavailable means that nothing was changed.
    OutcomeUnknown means that a write may or may not have been committed. `add_many` can then be called again with the
    same drafts, any number of times. It always returns the same links.

    Methods with a `space` treat the links of other spaces as missing. `find_many` reads the links of all spaces, and so
    do `page` and `count` if the filter has no space.

    `by` is the name of the principal who makes a change. It is stored in the history of the link, together with the old
    and new values, in the same transaction as the change.

    If the target of a stored link would be unsafe in a Location header, the link is logged and treated as missing.
    """

    @property
    def has_replica(self) -> bool:
        """Whether `find_many_on_replica` may query a different server than `find_many`."""
        ...

    async def add_many(self, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        """Create links, if possible in one transaction. Return a link or an error for each draft, in the same order.

        The errors are CodeTaken, KeyReused, ExpiryInPast, or InvalidRequest if the database rejects the link. An error
        of one draft never affects another draft. CodeTaken is a LinkRestorable if the link can be restored.

        If the idempotency key of a draft was used in the last 30 days, the result is the link that was created with it,
        in its current state, even if it was deleted. If the request body was different, the result is KeyReused. After
        an error, the key can be used again. Drafts that share a key or a code are processed one after the other. If a
        random code is already in use, it is replaced.

        When this method returns, all links are stored durably on the primary and, with synchronous replication, on a
        standby.
        """
        ...

    async def find_many(self, codes: Collection[str]) -> Mapping[str, Link]:
        """Read links from the primary, including deleted ones. A code that is not in the result never had a link."""
        ...

    async def find_many_on_replica(self, codes: Collection[str]) -> Mapping[str, StoredLink]:
        """Read links from a replica, or from the primary if there is no replica.

        If a code is missing in the result, the primary may still have its link.
        """
        ...

    async def find_by_targets(self, targets: Collection[str]) -> Sequence[Link]:
        """Return at most 3,000 links with these targets, from all spaces. Deleted links are left out.

        A replica may be read, so very new links may be missing.
        """
        ...

    async def find_case_variants(self) -> Collection[str]:
        """Return the codes that are only found with their exact spelling, because another code differs only in case.

        Only earlier versions could create them, so the result never changes.
        """
        ...

    async def change(
        self, code: str, change: Change, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> Link | None:
        """Change a link and notify every listener. Return None if the link does not exist or was deleted.

        With a `version`, this method, `delete` and `restore` raise LinkChanged if the link has another version, or
        if it is deleted (for `restore`: not deleted).
        """
        ...

    async def delete(
        self, code: str, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> bool:
        """Mark a link as deleted and notify every listener. Return False if it does not exist or is already deleted."""
        ...

    async def purge(self, code: str, now: datetime, *, space: str = "") -> bool:
        """Delete a link, erase everything except its code, and notify every listener.

        The link may already be deleted or purged. Return False if it never existed.
        """
        ...

    async def find_purged(self, since: datetime) -> Sequence[str]:
        """Return the codes of the links that were purged at this time or later."""
        ...

    async def restore(
        self,
        code: str,
        now: datetime,
        change: Change = NO_CHANGE,
        *,
        space: str = "",
        by: str = "",
        version: int | None = None,
    ) -> Link | None:
        """Restore a deleted link, apply a change to it in the same transaction, and notify every listener.

        A link that is not deleted is returned unchanged. Return None if it never existed or was purged.
        """
        ...

    async def change_many(
        self, codes: Collection[str], change: BulkChange, now: datetime, *, space: str = "", by: str = ""
    ) -> ChangedLinks:
        """Change links in one transaction and notify every listener.

        Return the changed links, and which of them already had these values. Unknown codes are ignored. Only
        `change.restore` affects deleted links.
        """
        ...

    async def change_page(
        self,
        limit: int,
        after: PageCursor | None,
        selection: LinkFilter,
        change: BulkChange,
        now: datetime,
        *,
        by: str = "",
    ) -> ChangedLinks:
        """Read a page of links, newest first, and change them like `change_many`. Return the changed links.

        A link is left out if it no longer matches the filter at the time of the change.
        """
        ...

    async def history(self, code: str, limit: int, before: int | None = None, *, space: str = "") -> LinkHistory | None:
        """Read the newest changes of a link, or those before a version. The link may be deleted.

        Return None if the link never existed or was purged.
        """
        ...

    async def histories(self, codes: Collection[str], limit: int, *, space: str = "") -> Mapping[str, LinkHistory]:
        """Like `history`, for several links. The result is by code, and leaves out those without a history."""
        ...

    async def activity(
        self, selection: ActivityFilter, limit: int, before: ChangeCursor | None = None, *, space: str = ""
    ) -> Sequence[ActivityEntry]:
        """Read changes and creations, newest first. Deleted links are included, unless they were purged."""
        ...

    async def find_created(
        self, first_key: str, last_key: str, limit: int | None = None, *, space: str = ""
    ) -> Mapping[str, Link]:
        """Return the links whose idempotency key is between `first_key` and `last_key`, inclusive.

        The result maps each key to its link, and is sorted by key.
        Deleted links, and those whose key has been deleted, are left out.
        """
        ...

    async def count_created(self, first_key: str, last_key: str, *, space: str = "") -> int:
        """Count the links that `find_created` would return without a limit."""
        ...

    async def find_used_keys(self, keys: Collection[str], *, space: str = "") -> Collection[str]:
        """Return the idempotency keys that were already used to create a link, even if it was later deleted."""
        ...

    async def tags(self, limit: int, *, space: str = "") -> Sequence[TagCount]:
        """Return at most `limit` tags that links have, the most used tags first."""
        ...

    async def tag_summaries(self, first: str, limit: int, *, space: str = "") -> Sequence[TagSummary]:
        """Return at most `limit` tags in use, sorted by code points. Names before `first` are left out.

        Unlike `tags`, this is fast even if many links have a tag. Only tags with at most 500 links have numbers.
        """
        ...

    async def tag_sizes(self, first: str, limit: int, *, space: str = "") -> Mapping[str, int]:
        """Return the same tags as `tag_summaries`, each with its number of links. Counting stops at 501."""
        ...

    async def created_tags(self, *, space: str = "") -> Sequence[str]:
        """Return the tags that were stored with `create_tag`, sorted by name."""
        ...

    async def create_tag(self, name: str, *, space: str = "") -> None:
        """Store a tag, so that it exists even if no link has it. It may already exist."""
        ...

    async def rename_created_tag(self, old: str, new: str, *, space: str = "") -> None:
        """Rename a tag if it was stored with `create_tag`. The new name may already exist. No link is changed."""
        ...

    async def record_tag_rename(self, old: str, new: str, *, space: str = "") -> None:
        """Store the new name of a tag. It is forgotten if the old name is created or deleted. No link is changed."""
        ...

    async def find_new_tag_name(self, old: str, *, space: str = "") -> str | None:
        """Return the current name of a tag after one or more renames. Return None while a link has the old name."""
        ...

    async def forget_tag(self, name: str, *, space: str = "") -> None:
        """Undo `create_tag`, if the tag exists, and forget renames from and to it. No link is changed."""
        ...

    async def page(
        self, limit: int, after: PageCursor | None = None, selection: LinkFilter = ALL, sort: str = CREATED
    ) -> LinkPage:
        """Read a page of links from the primary. `sort` is one of SORTS.

        If the list has no filter and is sorted by creation, later pages are as fast as the first. A page can have fewer
        links than `limit`, because unsafe links are left out. Raises StoreUnavailable if there are too many slow
        requests.
        """
        ...

    async def find_codes(self, selection: LinkFilter, limit: int, sort: str | None = None) -> Sequence[str]:
        """Return the codes of the links that match the filter, but at most `limit`. Without `sort`, in any order."""
        ...

    async def count(self, selection: LinkFilter = ALL, limit: int | None = None) -> int:
        """Count the links that match the filter. Counting stops at `limit`, which is faster if many links match.

        With a limit and the state UNCLICKED, the result may be slightly too high.
        """
        ...

    async def clicks(self, codes: Collection[str]) -> Mapping[str, ClickTotal]:
        """Return the clicks of links by code. Links without clicks are left out.

        analytics-service writes these numbers, and updates them every minute.
        """
        ...

    async def delete_old_keys(self, expired_before: datetime, limit: int) -> int:
        """Delete at most `limit` idempotency keys that expired before this time. Return their number.

        Several processes can do this at the same time without waiting for each other. A key is not deleted while a
        request is using it again.
        """
        ...

    async def listen(self, listener: ChangeListener) -> None:
        """Notify the listener of all changes and deletions until cancelled. Reconnect automatically."""
        ...

    async def close(self) -> None: ...
