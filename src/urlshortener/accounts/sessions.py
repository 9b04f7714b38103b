"""Login sessions for the dashboard, stored in the links database.

A sign-in link is stored as a session that has not started yet. Opening the link starts it.
"""

import hashlib
import hmac
import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Executable, and_, bindparam, delete, insert, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.accounts.last_uses import LastUses
from urlshortener.database.base import Database
from urlshortener.database.schema import memberships, people, sessions
from urlshortener.principal import ADMIN, FIRST_SPACE, Principal, Role

SIGN_IN_LINK_LIFETIME = timedelta(hours=1)
SESSION_LIFETIME = timedelta(days=30)
_MAX_USER_AGENT_LENGTH = 512


def _is_valid(now: datetime | ColumnElement[datetime]) -> tuple[ColumnElement[bool], ...]:
    return sessions.c.started_at.is_not(None), sessions.c.expires_at > now


_FIND = (  # built once, because every page needs it
    select(sessions.c.digest, sessions.c.person_id, people.c.email, memberships.c.role)
    .outerjoin(people, people.c.id == sessions.c.person_id)
    .outerjoin(memberships, and_(memberships.c.person_id == people.c.id, memberships.c.space == FIRST_SPACE))
    .where(sessions.c.digest.in_((bindparam("of_admin"), bindparam("of_person"))), *_is_valid(bindparam("now")))
)


@dataclass(frozen=True, slots=True)
class Session:
    """A session as its user sees it."""

    id: str
    user_agent: str
    started_at: datetime
    last_used_at: datetime  # up to a minute old
    is_current: bool


@dataclass(frozen=True, slots=True)
class VerifiedPassword:
    """The hash of a password that a person has just entered correctly."""

    person_id: UUID
    password_hash: str = field(repr=False)


class Sessions:
    """Starts, finds and ends sessions. The database contains only hashes of the session tokens.

    A session belongs to a person, or to the holder of the first API key (the setting ADMIN_TOKEN). In the second case,
    the hash depends on ADMIN_TOKEN, so changing the setting ends the session. Every method raises StoreUnavailable or
    OutcomeUnknown if the database does not answer within a few seconds.
    """

    def __init__(self, database: Database, api_key: str, now: Callable[[], datetime]) -> None:
        self._database = database
        self._api_key = api_key.encode()
        self._now = now
        self.last_uses = LastUses(database, sessions, sessions.c.digest)

    async def create_sign_in_link(self) -> str:
        """Return the token of a sign-in link. It can be used once, within SIGN_IN_LINK_LIFETIME."""
        token = new_token()
        await self._add(self._digest(token), SIGN_IN_LINK_LIFETIME)
        return token

    async def start(self, person_id: UUID | None = None, user_agent: str = "") -> str:
        """Start a session for a person, or for a user who has entered the API key. Return the session's token."""
        token = new_token()
        digest = digest_of(token) if person_id else self._digest(token)
        started = {"started_at": self._now(), "user_agent": user_agent[:_MAX_USER_AGENT_LENGTH]}
        await self._add(digest, SESSION_LIFETIME, person_id=person_id, **started)
        return token

    async def start_with_password(self, verified: VerifiedPassword, user_agent: str = "") -> str | None:
        """Like `start`, but return None if the person's password has been changed since it was verified."""
        token = await self.start(verified.person_id, user_agent)
        # The lock waits for a change that is in progress. A later change finds the session, and ends it.
        is_unchanged = people.c.id == verified.person_id, people.c.password_hash == verified.password_hash
        if await self._write(select(people.c.id).where(*is_unchanged).with_for_update(read=True)):
            return token
        await self.end(token)
        return None

    async def start_from_link(self, link: str, user_agent: str = "") -> str | None:
        """Start a session with the token of a sign-in link, and return the token of the session.

        Return None if the link was used before or has expired.
        """
        now, token = self._now(), new_token()
        is_unused = (
            sessions.c.digest == self._digest(link),
            sessions.c.started_at.is_(None),
            sessions.c.expires_at > now,
        )
        started = {"digest": self._digest(token), "started_at": now, "expires_at": now + SESSION_LIFETIME}
        started["user_agent"] = user_agent[:_MAX_USER_AGENT_LENGTH]
        statement = update(sessions).where(*is_unused).values(started).returning(sessions.c.digest)
        return token if await self._write(statement) else None

    async def find(self, token: str) -> Principal | None:
        """Return the user of a session with their current role, or None if no valid session has this token."""
        values = {"of_admin": self._digest(token), "of_person": digest_of(token), "now": self._now()}
        found = await self._database.read(lambda connection: _first(connection, _FIND, values))
        if found is None or (found.person_id and not found.role):
            return None
        self.last_uses.add(found.digest, self._now())
        return Principal(found.email, Role(found.role)) if found.person_id else ADMIN

    async def list(self, principal: Principal, token: str) -> Sequence[Session]:
        """Return the principal's sessions, the newest first. `token` is that of the current session."""
        current = (self._digest(token), digest_of(token))
        columns = (sessions.c.digest, sessions.c.user_agent, sessions.c.started_at, sessions.c.last_used_at)
        statement = select(*columns).where(_belongs_to(principal), *_is_valid(self._now()))

        async def read(connection: AsyncConnection) -> Sequence[Session]:
            rows = await connection.execute(statement.order_by(sessions.c.started_at.desc()))
            return [
                Session(digest.hex(), agent or "", started_at, used_at or started_at, digest in current)
                for digest, agent, started_at, used_at in rows
            ]

        return await self._database.read(read)

    async def end(self, token: str) -> None:
        """End a session, if there is one with this token."""
        await self._write(delete(sessions).where(sessions.c.digest.in_((self._digest(token), digest_of(token)))))

    async def end_listed(self, principal: Principal, session_id: str) -> None:
        """End one of the principal's sessions, if there is one with this id."""
        found = [session for session in await self.list(principal, "") if session.id == session_id]
        if found:
            await self._write(delete(sessions).where(sessions.c.digest == bytes.fromhex(found[0].id)))

    async def end_others(self, principal: Principal, token: str) -> None:
        """End all of the principal's sessions, except the one with this token."""
        is_other = sessions.c.digest.not_in((self._digest(token), digest_of(token)))
        await self._write(delete(sessions).where(_belongs_to(principal), *_is_valid(self._now()), is_other))

    def _digest(self, token: str) -> bytes:
        """Hash the token of a session or sign-in link that belongs to the holder of ADMIN_TOKEN."""
        return hmac.digest(self._api_key, token.encode("utf-8", "surrogatepass"), "sha256")

    async def _add(self, digest: bytes, lifetime: timedelta, **values: Any) -> None:
        """Store a session, and delete those that have expired."""
        now = self._now()
        await self._write(delete(sessions).where(sessions.c.expires_at <= now))
        row = {"digest": digest, "created_at": now, "expires_at": now + lifetime, **values}
        await self._write(insert(sessions).values(row))

    async def _write(self, statement: Executable) -> Any:
        return await self._database.write(lambda connection: _first(connection, statement))


def new_token() -> str:
    """Return a random token for a session or link."""
    return secrets.token_urlsafe(32)


def digest_of(token: str) -> bytes:
    """Hash the token of a person's session or invitation.

    These tokens are hashed differently from ADMIN_TOKEN sessions, so that versions without personal accounts cannot
    find them. Those versions treat every session as an admin's.
    """
    return hashlib.sha256(token.encode("utf-8", "surrogatepass")).digest()


def _belongs_to(principal: Principal) -> ColumnElement[bool]:
    if principal.is_built_in_admin:
        return sessions.c.person_id.is_(None)
    return sessions.c.person_id == select(people.c.id).where(people.c.email == principal.name).scalar_subquery()


async def _first(connection: AsyncConnection, statement: Executable, values: Mapping[str, Any] | None = None) -> Any:
    """Return the first row of the result, if there is one."""
    result = await connection.execute(statement, values)
    return result.first() if result.returns_rows else None
