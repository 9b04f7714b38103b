"""The principal: who makes a request, and what they may do."""

import re
from dataclasses import dataclass
from enum import StrEnum

from urlshortener.errors import Forbidden, InvalidParameter
from urlshortener.messages import Message

FIRST_SPACE = ""
"""The space of ADMIN_TOKEN. It always exists, and is the only one that the pages show."""

KEY_NAME_PREFIX = "key "  # distinguishes keys from people in the history of links
USER_NAME_PREFIX = "user "  # for people whom a proxy signs in without an e-mail address


class Role(StrEnum):
    """What somebody may do."""

    CREATOR = "creator"  # create links, but read nothing
    VIEWER = "viewer"  # read links and counts
    EDITOR = "editor"  # read, create, change and delete links and tags
    ADMIN = "admin"  # also manage people and API keys


PERSON_ROLES = (Role.VIEWER, Role.EDITOR, Role.ADMIN)
"""The roles that people can have, the lowest first. Only API keys can be creators, because every page reads links."""

_INCLUDED_ROLES = {
    Role.CREATOR: {Role.CREATOR},
    Role.VIEWER: {Role.VIEWER},
    Role.EDITOR: {Role.CREATOR, Role.VIEWER, Role.EDITOR},
    Role.ADMIN: set(Role),
}
_NAMES = {
    Role.CREATOR: Message("creator"),
    Role.VIEWER: Message("viewer"),
    Role.EDITOR: Message("editor"),
    Role.ADMIN: Message("admin"),
}
_SUFFICIENT_ROLES = {
    Role.CREATOR: Message("creator, editor or admin"),
    Role.VIEWER: Message("viewer, editor or admin"),
    Role.EDITOR: Message("editor or admin"),
    Role.ADMIN: Message("admin"),
}
_SPACE = re.compile(r"[a-z0-9]([a-z0-9-]{0,62}[a-z0-9])?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Principal:
    """Who makes a request: a person, or the holder of an API key."""

    name: str
    role: Role
    space: str = FIRST_SPACE  # whose links, tags and keys they may see

    @property
    def is_built_in_admin(self) -> bool:
        """Whether this is the holder of ADMIN_TOKEN, rather than a person or another key."""
        return self == ADMIN

    def has(self, role: Role) -> bool:
        """Return whether the principal may do everything that this role allows."""
        return role in _INCLUDED_ROLES[self.role]

    def require(self, role: Role) -> None:
        """Raise Forbidden unless the principal may do everything that this role allows."""
        if not self.has(role):
            raise Forbidden(
                Message(
                    "This requires the role %(role)s, but %(name)s has the role %(actual)s.",
                    role=_SUFFICIENT_ROLES[role],
                    name=self.name,
                    actual=_NAMES[self.role],
                )
            )


ADMIN = Principal("admin", Role.ADMIN)
"""The holder of the first API key (the setting ADMIN_TOKEN)."""


def is_principal_name(name: str) -> bool:
    """Return whether a principal could have this name. The name of an API key needs its prefix."""
    return name == ADMIN.name or "@" in name or name.startswith((KEY_NAME_PREFIX, USER_NAME_PREFIX))


def admin_of(space: str) -> Principal:
    """Return an admin of a space, for operators. Raises InvalidParameter if the name of the space is not valid."""
    if space != FIRST_SPACE and not _SPACE.fullmatch(space):
        raise InvalidParameter(
            Message("A space must have 1 to 64 lower-case letters, digits or hyphens, such as team-a."), "space"
        )
    return Principal(ADMIN.name, ADMIN.role, space)
