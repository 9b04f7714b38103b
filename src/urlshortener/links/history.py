"""The history of a link: who changed it, when, and how."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from urlshortener.links.link import Link

EXPIRY_FIELDS = "expires_at", "expired_url"

_FIELDS = [name for name in Link.__slots__ if name not in ("id", "code", "created_at", "updated_at", "version")]


@dataclass(frozen=True, slots=True)
class LinkChange:
    """A change of a link."""

    version: int  # of the link after the change
    changed_at: datetime
    changed_by: str  # the name of a principal
    fields: Mapping[str, tuple[Any, Any]]
    """The values of each changed field of Link before and after the change. Times are text (RFC 3339)."""

    @property
    def changed_tags(self) -> Mapping[str, bool]:
        """The tags that were added (True) or removed (False)."""
        old, new = self.fields.get("tags", ((), ()))
        return {tag: tag in new for tag in {*old} ^ {*new}}

    @property
    def replaced_tag(self) -> tuple[str, str | None] | None:
        """The old and the new tag, if the change could be a rename. There is no new tag if it could be a merge."""
        old, new = map(set, self.fields.get("tags", ((), ())))
        removed, added = old - new, new - old
        if len(self.fields) == len(removed) == 1 and len(added) <= 1:
            return removed.pop(), next(iter(added), None)
        return None

    @property
    def superseded_url(self) -> str | None:
        """The target after expiry, if visitors were being sent to it and the change replaced it with a new target."""
        (end, new_end), (url, new_url), (_, target) = (
            self.fields.get(name, (None, None)) for name in (*EXPIRY_FIELDS, "target")
        )
        had_expired = end and datetime.fromisoformat(end) <= self.changed_at
        return url if had_expired and not (new_end or new_url) and target not in (None, url) else None

    @property
    def effective_fields(self) -> Mapping[str, tuple[Any, Any]]:
        """Like `fields`, but replacing a target after expiry that was in use counts as a plain change of target."""
        if not (url := self.superseded_url):
            return self.fields
        others = {name: values for name, values in self.fields.items() if name not in EXPIRY_FIELDS}
        return others | {"target": (url, self.fields["target"][1])}


@dataclass(frozen=True, slots=True)
class LinkHistory:
    """Who created a link, and a page of its changes."""

    created_at: datetime
    created_by: str | None  # None if an earlier version of this program created the link
    changes: Sequence[LinkChange]  # newest first
    next: int | None  # the version before which the next page begins, or None on the last page
    renamed_tags: Mapping[str, str] = field(default_factory=dict)
    """The new names of the tags that these changes have removed, if those tags were renamed."""

    def find(self, version: int) -> LinkChange | None:
        """Return the change that created this version, if it is on this page."""
        return next((change for change in self.changes if change.version == version), None)


def has_original_value(link: Link, history: LinkHistory | None, name: str) -> bool:
    """Return whether a field of a link is known to have had the same value since the link was created."""
    if history is None or history.next is not None:
        return link.version == 1
    return not any(name in change.fields for change in history.changes)


class ChangeCursor(NamedTuple):
    """The position of a change among the changes of all links."""

    changed_at: datetime
    code: str
    version: int


@dataclass(frozen=True, slots=True)
class ActivityFilter:
    """Selects changes and creations. Fields without a value do not restrict the selection."""

    name: str | None = None  # of a principal
    since: datetime | None = None
    only_latest: bool = False  # only the latest entry of each name and link
    code: str | None = None


@dataclass(frozen=True, slots=True)
class ActivityEntry:
    """A change of a link, or its creation. A creation has version 1, no fields, and no name if that is unknown."""

    code: str
    change: LinkChange

    @property
    def cursor(self) -> ChangeCursor:
        return ChangeCursor(self.change.changed_at, self.code, self.change.version)


def changed_fields(before: Link, after: Link) -> dict[str, tuple[Any, Any]]:
    """Return the old and new values of the fields that differ."""
    return {name: (old, new) for name in _FIELDS if (old := getattr(before, name)) != (new := getattr(after, name))}
