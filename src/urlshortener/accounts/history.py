"""The history of people, API keys, the brand and blocked domains: who changed them, and when."""

import dataclasses
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from functools import partial
from typing import NamedTuple
from uuid import uuid4

from sqlalchemy import ColumnElement, func, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, columns_of, fetch_all
from urlshortener.database.schema import account_changes
from urlshortener.principal import FIRST_SPACE, Principal, Role

_COLUMNS = account_changes.c


class Action(StrEnum):
    """What happened to an account, the brand or a domain."""

    KEY_CREATED = "key_created"
    KEY_REVOKED = "key_revoked"
    INVITED = "invited"
    INVITED_AGAIN = "invited_again"  # the new link can be used to replace the person's password
    INVITATION_ACCEPTED = "invitation_accepted"  # the person has set their first password
    RESET_LINK_USED = "reset_link_used"
    INVITATION_USED = "invitation_used"  # earlier versions stored this for both of the above
    PASSWORD_CHANGED = "password_changed"  # noqa: S105 (not a password)
    ROLE_CHANGED = "role_changed"
    REMOVED = "removed"
    BRAND_CHANGED = "brand_changed"
    BRAND_REMOVED = "brand_removed"  # the brand from the settings applies again
    DOMAIN_BLOCKED = "domain_blocked"
    DOMAIN_UNBLOCKED = "domain_unblocked"


@dataclass(frozen=True, slots=True)
class AccountChange:
    """A change to a person, an API key, the brand or a blocked domain."""

    changed_at: datetime
    changed_by: str  # the name of a principal
    action: str  # a value of Action; a later version may store others
    account: str  # the domain, or the name that the person or key has as a principal; empty for the brand
    role: str | None = None  # the new role; None if the action sets no role
    space: str = FIRST_SPACE
    id: str = field(default_factory=lambda: uuid4().hex)


class Grant(NamedTuple):
    """All changes with the same action that somebody has made to one account."""

    changed_by: str
    account: str
    action: str
    first_at: datetime
    last_at: datetime


_GRANTING = (Action.KEY_CREATED, Action.INVITED, Action.INVITED_AGAIN, Action.ROLE_CHANGED)
_REMOVING = (Action.REMOVED, Action.KEY_REVOKED)


async def record(connection: AsyncConnection, database: Database, change: AccountChange) -> None:
    """Store a change, in the transaction that makes it. Storing the same id again has no effect."""
    row = dataclasses.asdict(change)
    insert = database.insert(account_changes, list(row)).on_conflict_do_nothing()
    await connection.execute(insert, database.parameters([row]))


class AccountHistory:
    """Reads the changes in the space of an admin.

    Every method raises Forbidden for other roles, and StoreUnavailable if the database does not answer.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    async def list(
        self, principal: Principal, name: str | None, limit: int, before: tuple[datetime, str] | None = None
    ) -> Sequence[AccountChange]:
        """Return changes, newest first. With a name, return only those made by or to this person or key.

        `before` is the time and the id of the last change on the previous page.
        """
        is_older = [tuple_(_COLUMNS.changed_at, _COLUMNS.id) < before] if before else []
        if name is None:
            return await self._read(principal, limit, *is_older)
        made = await self._read(principal, limit, _COLUMNS.changed_by == name, *is_older)
        received = await self._read(principal, limit, _COLUMNS.account == name, *is_older)
        return sorted({*made, *received}, key=lambda change: (change.changed_at, change.id), reverse=True)[:limit]

    async def grants(self, principal: Principal) -> Sequence[Grant]:
        """Return who has given access to which account. This reads the whole history, and may take seconds."""
        principal.require(Role.ADMIN)
        group = _COLUMNS.changed_by, _COLUMNS.account, _COLUMNS.action
        times = func.min(_COLUMNS.changed_at), func.max(_COLUMNS.changed_at)
        statement = select(*group, *times).where(_COLUMNS.space == principal.space, _COLUMNS.action.in_(_GRANTING))
        rows = await self._database.read_slowly(partial(fetch_all, statement=statement.group_by(*group)))
        return [Grant(*row) for row in rows]

    async def former_accounts(self, principal: Principal, limit: int) -> Sequence[str]:
        """Return the names of removed people and revoked keys, the latest first. This may read the whole history."""
        principal.require(Role.ADMIN)
        statement = select(_COLUMNS.account).where(_COLUMNS.space == principal.space, _COLUMNS.action.in_(_REMOVING))
        statement = statement.order_by(_COLUMNS.changed_at.desc()).limit(limit)
        return [name for (name,) in await self._database.read_slowly(partial(fetch_all, statement=statement))]

    async def _read(
        self, principal: Principal, limit: int, *conditions: ColumnElement[bool]
    ) -> Sequence[AccountChange]:
        principal.require(Role.ADMIN)
        statement = select(*columns_of(AccountChange, account_changes))
        statement = statement.where(_COLUMNS.space == principal.space, *conditions)
        statement = statement.order_by(_COLUMNS.changed_at.desc(), _COLUMNS.id.desc()).limit(limit)
        return [AccountChange(*row) for row in await self._database.read(partial(fetch_all, statement=statement))]
