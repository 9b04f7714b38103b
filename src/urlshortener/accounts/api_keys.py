"""API keys, stored in the links database. Only the hash and the last four characters of a key are stored."""

import asyncio
import dataclasses
import hashlib
import secrets
import string
import time
from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID, uuid4

from sqlalchemy import ColumnElement, Executable, Select, and_, insert, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.accounts.history import AccountChange, Action, record
from urlshortener.accounts.last_uses import LastUses
from urlshortener.accounts.people import cancel_invitations
from urlshortener.clock import limit_time
from urlshortener.database.base import Database, RowRefused, columns_of
from urlshortener.database.schema import api_keys
from urlshortener.errors import InvalidBody, StoreUnavailable
from urlshortener.messages import Message
from urlshortener.principal import FIRST_SPACE, KEY_NAME_PREFIX, Principal, Role

MAX_NAME_LENGTH = 64
_PREFIX = "us_"
_LENGTH = 40
_ENDING_LENGTH = 4
_LETTERS = string.ascii_letters + string.digits

_FRESH_SECONDS = 0.5  # how long a key is cached; a revoked key stops working after this time
_STALE_SECONDS = 3600.0  # how long a known key can read while the database is unavailable
_CHECK_SECONDS = 1.0
_MAX_KNOWN_KEYS = 10_000
_MAX_REVOKED_KEYS = 1_000


@dataclass(frozen=True, slots=True)
class ApiKey:
    """An API key without its secret."""

    id: UUID
    name: str
    role: str  # a value of Role
    created_at: datetime
    created_by: str  # the name of a principal
    expires_at: datetime | None
    last_used_at: datetime | None  # up to a minute old
    revoked_at: datetime | None
    space: str = FIRST_SPACE
    ends_with: str | None = None  # the last characters of the secret; None if an earlier version created the key
    replaces: UUID | None = None  # the id of an older key, which keeps working until it is revoked

    @property
    def principal_name(self) -> str:
        """The name of this key in the history of links."""
        return KEY_NAME_PREFIX + self.name

    def is_valid(self, now: datetime) -> bool:
        return self.revoked_at is None and (self.expires_at is None or now < self.expires_at)


@dataclass(frozen=True, slots=True)
class _KnownKey:
    key: ApiKey
    read_at: float


class ApiKeys:
    """Creates, finds and revokes API keys. Each key belongs to the space of the principal who created it.

    Changes are stored in the AccountHistory. Every method raises StoreUnavailable or OutcomeUnknown if the database
    does not answer within a few seconds.
    """

    def __init__(
        self, database: Database, now: Callable[[], datetime], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._database = database
        self._now = now
        self._clock = clock
        self._known: dict[bytes, _KnownKey] = {}
        self._reads: dict[bytes, asyncio.Task[_KnownKey | None]] = {}
        self.last_uses = LastUses(database, api_keys, api_keys.c.id)

    async def create(
        self,
        principal: Principal,
        name: str,
        role: Role,
        expires_at: datetime | None = None,
        *,
        replaces: UUID | None = None,
    ) -> tuple[ApiKey, str]:
        """Create a key. Return it with its secret, which cannot be read again. Raises Forbidden or InvalidBody."""
        principal.require(Role.ADMIN)
        now = self._now()
        name = " ".join(name.split())
        if not 0 < len(name) <= MAX_NAME_LENGTH or not name.isprintable():
            raise InvalidBody(Message("name must have 1 to %(max)s characters.", max=MAX_NAME_LENGTH), "name")
        expires_at = expires_at and limit_time(expires_at)
        if expires_at is not None and expires_at <= now:
            raise InvalidBody(Message("expires_at must be in the future."), "expires_at")
        secret = _PREFIX + "".join(secrets.choice(_LETTERS) for _ in range(_LENGTH - len(_PREFIX)))
        ending = secret[-_ENDING_LENGTH:]
        key = ApiKey(
            uuid4(), name, role, now, principal.name, expires_at, None, None, principal.space, ending, replaces
        )
        row = {**dataclasses.asdict(key), "digest": _digest(secret)}
        change = AccountChange(now, principal.name, Action.KEY_CREATED, key.principal_name, role, key.space)

        async def work(connection: AsyncConnection) -> None:
            await connection.execute(insert(api_keys).values(row))
            await record(connection, self._database, change)

        try:
            await self._database.write(work)
        except RowRefused:  # the names of keys are unique, because the history of links refers to them
            raise InvalidBody(
                Message("This name is already used by a current or former key. Choose another one."), "name"
            ) from None
        return key, secret

    async def list(self, principal: Principal) -> Sequence[ApiKey]:
        """Return the keys of the principal's space that are not revoked, the newest first. Raises Forbidden."""
        principal.require(Role.ADMIN)
        return [key for key in await self.list_all() if key.space == principal.space]

    async def list_created_by(self, principal: Principal, creator: str) -> Sequence[ApiKey]:
        """Return the valid keys that a person or key has created, the newest first. Raises Forbidden."""
        return [key for key in await self.list(principal) if key.created_by == creator and key.is_valid(self._now())]

    async def list_all(self) -> Sequence[ApiKey]:
        """Return the keys of all spaces that are not revoked, the newest first. Only for operators."""
        statement = select(*columns_of(ApiKey, api_keys)).where(api_keys.c.revoked_at.is_(None))
        statement = statement.order_by(api_keys.c.created_at.desc())
        return await self._database.read(lambda connection: _read_keys(connection, statement))

    async def list_revoked(self, principal: Principal) -> Sequence[ApiKey]:
        """Return up to 1,000 revoked keys of the principal's space, most recently revoked first. Raises Forbidden."""
        principal.require(Role.ADMIN)
        is_listed = api_keys.c.revoked_at.is_not(None), api_keys.c.space == principal.space
        statement = select(*columns_of(ApiKey, api_keys)).where(*is_listed)
        statement = statement.order_by(api_keys.c.revoked_at.desc()).limit(_MAX_REVOKED_KEYS)
        return await self._database.read(lambda connection: _read_keys(connection, statement))

    async def find_newest_replacement(self, principal: Principal, name: str) -> str | None:
        """Return the newest key that has replaced a key, directly or indirectly. Both are names of principals.

        If nothing has replaced the key, but it is itself a replacement, return its own name. Otherwise, return None.
        """
        principal.require(Role.VIEWER)
        if not name.startswith(KEY_NAME_PREFIX):
            return None
        statement = _select_newest_replacement(name.removeprefix(KEY_NAME_PREFIX), principal.space)
        newest = await self._database.read(lambda connection: connection.scalar(statement))
        return None if newest is None else KEY_NAME_PREFIX + newest

    async def change_role(self, principal: Principal, id_: UUID, role: Role) -> ApiKey | None:
        """Change the role of a key in the principal's space. The change takes effect within a second.

        Return the key, or None if there is no such key. Raises Forbidden.
        """
        principal.require(Role.ADMIN)
        is_selected = _is_not_revoked(id_, principal.space)
        statement = update(api_keys).where(is_selected, api_keys.c.role != role.value).values(role=role.value)

        async def work(connection: AsyncConnection) -> Sequence[ApiKey]:
            name = await connection.scalar(statement.returning(api_keys.c.name))
            if name is not None:
                account = KEY_NAME_PREFIX + name
                change = AccountChange(self._now(), principal.name, Action.ROLE_CHANGED, account, role, principal.space)
                await record(connection, self._database, change)
                await cancel_invitations(connection, change)
            return await _read_keys(connection, select(*columns_of(ApiKey, api_keys)).where(is_selected))

        return next(iter(await self._database.write(work)), None)

    async def revoke(self, principal: Principal, id_: UUID) -> bool:
        """Revoke a key of the principal's space. It stops working within a second.

        Its unused invitations are cancelled, as described in `cancel_invitations`.
        Return False if there is no such key. Raises Forbidden.
        """
        principal.require(Role.ADMIN)
        now = self._now()
        statement = update(api_keys).where(_is_not_revoked(id_, principal.space)).values(revoked_at=now)

        async def work(connection: AsyncConnection) -> bool:
            name = await connection.scalar(statement.returning(api_keys.c.name))
            if name is None:
                return False
            account = KEY_NAME_PREFIX + name
            change = AccountChange(now, principal.name, Action.KEY_REVOKED, account, space=principal.space)
            await record(connection, self._database, change)
            await cancel_invitations(connection, change)
            return True

        return await self._database.write(work)

    async def revoke_created_by(self, principal: Principal, creator: str, ids: Container[UUID]) -> int:
        """Revoke the keys of `list_created_by` that have one of these ids. Return their number. Raises Forbidden."""
        chosen = [key for key in await self.list_created_by(principal, creator) if key.id in ids]
        for key in chosen:
            await self.revoke(principal, key.id)
        return len(chosen)

    async def find(self, secret: str, *, is_read: bool = False) -> Principal | None:
        """Return the holder of a key, or None if the key does not exist, has expired or was revoked.

        While the database is unavailable, keys that were used within the last hour still work for requests that only
        read (`is_read`).
        """
        if len(secret) != _LENGTH or not secret.startswith(_PREFIX):
            return None
        digest = _digest(secret)
        known = self._known.get(digest)
        if known is None or self._clock() - known.read_at > _FRESH_SECONDS:
            try:
                known = await self._read(digest)
            except StoreUnavailable:
                if not is_read or known is None or self._clock() - known.read_at > _STALE_SECONDS:
                    raise
        if known is None or not known.key.is_valid(now := self._now()):
            return None
        self.last_uses.add(known.key.id, now, is_first=known.key.last_used_at is None)
        return Principal(known.key.principal_name, Role(known.key.role), known.key.space)

    async def forget_revoked_regularly(self) -> None:
        """Call `forget_revoked` every second, until cancelled."""
        while True:
            await asyncio.sleep(_CHECK_SECONDS)
            with suppress(StoreUnavailable):
                await self.forget_revoked()

    async def forget_revoked(self) -> None:
        """Remove revoked keys from memory. Otherwise, they would be accepted again during a database outage."""
        ids = [known.key.id for known in self._known.values() if self._clock() - known.read_at <= _STALE_SECONDS]
        if not ids:
            return
        is_revoked = self._database.any_of(api_keys.c.id, ids), api_keys.c.revoked_at.is_not(None)

        async def read(connection: AsyncConnection) -> Sequence[bytes]:
            return (await connection.execute(select(api_keys.c.digest).where(*is_revoked))).scalars().all()

        for digest in await self._database.read(read):
            self._known.pop(digest, None)

    async def _read(self, digest: bytes) -> _KnownKey | None:
        """Read a key from the database. Concurrent requests share a query."""
        if digest not in self._reads:
            self._reads[digest] = asyncio.create_task(self._find(digest))
            self._reads[digest].add_done_callback(lambda _: self._reads.pop(digest))
        known = await asyncio.shield(self._reads[digest])
        self._known.pop(digest, None)
        if known is None:
            return None
        if len(self._known) >= _MAX_KNOWN_KEYS:
            del self._known[next(iter(self._known))]  # the one that was read least recently
        self._known[digest] = known
        return known

    async def _find(self, digest: bytes) -> _KnownKey | None:
        started_at = self._clock()
        statement = select(*columns_of(ApiKey, api_keys)).where(api_keys.c.digest == digest)
        found = await self._database.read(lambda connection: _read_keys(connection, statement))
        return _KnownKey(found[0], started_at) if found else None


def _select_newest_replacement(name: str, space: str) -> Select[Any]:
    later = select(api_keys.c.id).where(api_keys.c.name == name, api_keys.c.space == space).cte("later", recursive=True)
    later = later.union(select(api_keys.c.id).join(later, api_keys.c.replaces == later.c.id))
    replacements = select(api_keys.c.name).where(api_keys.c.id.in_(select(later)), api_keys.c.replaces.is_not(None))
    return replacements.order_by(api_keys.c.created_at.desc()).limit(1)


def _is_not_revoked(id_: UUID, space: str) -> ColumnElement[bool]:
    return and_(api_keys.c.id == id_, api_keys.c.space == space, api_keys.c.revoked_at.is_(None))


async def _read_keys(connection: AsyncConnection, statement: Executable) -> Sequence[ApiKey]:
    return [ApiKey(*row) for row in await connection.execute(statement)]


def _digest(secret: str) -> bytes:
    """Hash a key. A fast hash is enough, because keys are random and long."""
    return hashlib.sha256(secret.encode("utf-8", "surrogatepass")).digest()
