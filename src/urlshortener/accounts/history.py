"""The history of people and API keys: who has granted or removed access, and when."""

import dataclasses
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from uuid import uuid4

from sqlalchemy import ColumnElement, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, columns_of
from urlshortener.database.schema import account_changes
from urlshortener.principal import FIRST_SPACE, Principal, Role

_COLUMNS = account_changes.c


class Action(StrEnum):
    """What happened to an account."""

    KEY_CREATED = "key_created"
    KEY_REVOKED = "key_revoked"
    INVITED = "invited"
    INVITED_AGAIN = "invited_again"  # whoever has the new link can replace the person's password
    PASSWORD_SET = "password_set"  # noqa: S105 (not a password)
    ROLE_CHANGED = "role_changed"
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class AccountChange:
    """A change of a person or an API key."""

    changed_at: datetime
    changed_by: str  # the name of a principal
    action: str  # a value of Action; a later version may store others
    account: str  # the name that the person or key has as a principal
    role: str | None = None  # afterwards; None if the action grants no role
    space: str = FIRST_SPACE
    id: str = field(default_factory=lambda: uuid4().hex)


async def record(connection: AsyncConnection, database: Database, change: AccountChange) -> None:
    """Store a change, in the transaction that makes it. Storing it again has no effect, so retries are safe."""
    row = dataclasses.asdict(change)
    insert = database.insert(account_changes, list(row)).on_conflict_do_nothing()
    await connection.execute(insert, database.parameters([row]))


class AccountHistory:
    """Reads the changes in the space of an admin, newest first.

    Every method raises Forbidden for other roles, and StoreUnavailable if the database does not answer.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    async def list(
        self, principal: Principal, name: str | None, limit: int, before: tuple[datetime, str] | None = None
    ) -> Sequence[AccountChange]:
        """Return changes, or with a name, only those that this person or key has made or was affected by.

        `before` is the time and the id of the last change on the previous page.
        """
        is_older = [tuple_(_COLUMNS.changed_at, _COLUMNS.id) < before] if before else []
        if name is None:
            return await self._read(principal, limit, *is_older)
        made = await self._read(principal, limit, _COLUMNS.changed_by == name, *is_older)
        received = await self._read(principal, limit, _COLUMNS.account == name, *is_older)
        return sorted({*made, *received}, key=lambda change: (change.changed_at, change.id), reverse=True)[:limit]

    async def made_by(self, principal: Principal, name: str, since: datetime, limit: int) -> Sequence[AccountChange]:
        """Return the changes that a person or key has made at this time or later."""
        return await self._read(principal, limit, _COLUMNS.changed_by == name, _COLUMNS.changed_at >= since)

    async def _read(
        self, principal: Principal, limit: int, *conditions: ColumnElement[bool]
    ) -> Sequence[AccountChange]:
        principal.require(Role.ADMIN)
        statement = select(*columns_of(AccountChange, account_changes))
        statement = statement.where(_COLUMNS.space == principal.space, *conditions)
        statement = statement.order_by(_COLUMNS.changed_at.desc(), _COLUMNS.id.desc()).limit(limit)

        async def work(connection: AsyncConnection) -> Sequence[AccountChange]:
            return [AccountChange(*row) for row in await connection.execute(statement)]

        return await self._database.read(work)
