"""The history of a link: who changed it, when, and how."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from urlshortener.links.link import Change, Link

_FIELDS = [name for name in Link.__slots__ if name not in ("id", "code", "created_at", "updated_at", "version")]


@dataclass(frozen=True, slots=True)
class LinkChange:
    """A change of a link."""

    version: int  # of the link after the change
    changed_at: datetime
    changed_by: str  # the name of a principal
    fields: Mapping[str, tuple[Any, Any]]
    """The values of each changed field of Link before and after the change. Times are text (RFC 3339)."""

    def reversal(self, link: Link, now: datetime) -> Change:
        """Return the change that undoes this one, for the link as it is now. It is empty if nothing is left to undo.

        A field that was changed again later keeps its value, except for the target. A deletion is not undone.
        If the old end has passed, it cannot be set again, so the link is disabled instead.
        """
        values: dict[str, Any] = {}
        for name in self.fields.keys() & set(Change.__slots__):
            old, new = (_parse(name, value) for value in self.fields[name])
            current = getattr(link, name)
            if current != old and (current == new or name == "target"):
                values[name] = old
        if values.get("expires_at") and values["expires_at"] <= now:
            del values["expires_at"]
            values.pop("enabled", None)
            if link.enabled:
                values["enabled"] = False
        return Change(**values)


@dataclass(frozen=True, slots=True)
class LinkHistory:
    """Who created a link, and a page of its changes."""

    created_at: datetime
    created_by: str | None  # None if an earlier version of this program created the link
    changes: Sequence[LinkChange]  # newest first
    next: int | None  # the version before which the next page begins, or None on the last page


class ChangeCursor(NamedTuple):
    """The position of a change among the changes of all links."""

    changed_at: datetime
    code: str
    version: int


@dataclass(frozen=True, slots=True)
class ActivityEntry:
    """A change, and the link that it belongs to."""

    code: str
    is_link_deleted: bool
    change: LinkChange

    @property
    def cursor(self) -> ChangeCursor:
        return ChangeCursor(self.change.changed_at, self.code, self.change.version)


def _parse(name: str, value: Any) -> Any:
    """Convert a value in `LinkChange.fields` to the type that it has in Link."""
    if value is not None and name in ("starts_at", "expires_at"):
        return datetime.fromisoformat(value)
    return tuple(value) if name == "tags" else value


def changed_fields(before: Link, after: Link) -> dict[str, tuple[Any, Any]]:
    """Return the old and new values of the fields that differ."""
    return {name: (old, new) for name in _FIELDS if (old := getattr(before, name)) != (new := getattr(after, name))}
