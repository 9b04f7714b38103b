"""People who may sign in to the dashboard, stored in the links database."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID, uuid4

from sqlalchemy import ColumnElement, and_, delete, exists, func, insert, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.accounts.history import AccountChange, Action, record
from urlshortener.accounts.passwords import hash_password, is_correct
from urlshortener.accounts.sessions import VerifiedPassword, digest_of, new_token
from urlshortener.database.base import Database, fetch_all
from urlshortener.database.schema import account_changes, memberships, people, sessions
from urlshortener.errors import Forbidden, InvalidBody, NotFound
from urlshortener.messages import Message
from urlshortener.principal import FIRST_SPACE, Principal, Role

INVITATION_LIFETIME = timedelta(hours=24)
MIN_PASSWORD_LENGTH = 10

_EMAIL = re.compile(r"[^\s@\x00-\x1f]{1,64}@[^\s@\x00-\x1f]{1,189}")
_IS_MEMBER = and_(memberships.c.person_id == people.c.id, memberships.c.space == FIRST_SPACE)
_IS_UNUSED = sessions.c.started_at.is_(None)  # true for an invitation, false for a session
_MEMBERS = people.join(memberships, _IS_MEMBER)


@dataclass(frozen=True, slots=True)
class Person:
    """Somebody who may sign in."""

    id: UUID
    email: str  # in lower case
    role: str  # a value of Role
    has_password: bool


class People:
    """Invites, finds and removes the members of the first space, which is the only one that the pages show.

    Changes are stored in the AccountHistory. Every method raises StoreUnavailable or OutcomeUnknown if the database
    does not answer within a few seconds.
    """

    def __init__(self, database: Database, now: Callable[[], datetime]) -> None:
        self._database = database
        self._now = now

    async def invite(
        self, principal: Principal, email: str, role: Role | None = None, *, replace_role: bool = False
    ) -> str:
        """Return the token of an invitation, with which a person can set a password once within INVITATION_LIFETIME.

        New people get `role`, or become editors. Known people keep their role, unless `replace_role` is true and a role
        is given. Their earlier invitations stop working. Raises Forbidden or InvalidBody.
        """
        _require_admin(principal)
        email = normalise_email(email)
        if not _EMAIL.fullmatch(email):
            raise InvalidBody(Message("Enter an e-mail address, such as ana@example.org."), "email")
        now, token = self._now(), new_token()
        person = {"id": uuid4(), "email": email, "created_at": now}
        add_person = self._database.insert(people, list(person))
        add_person = add_person.on_conflict_do_update(index_elements=["email"], set_={"email": email})  # locks the row
        add_role = self._database.insert(memberships, ["space", "person_id", "role"])
        key = ["space", "person_id"]
        if role is None or not replace_role:
            add_role = add_role.on_conflict_do_nothing(index_elements=key)
        else:
            add_role = add_role.on_conflict_do_update(index_elements=key, set_={"role": role.value})
        invitation = {"digest": digest_of(token), "created_at": now, "expires_at": now + INVITATION_LIFETIME}

        async def work(connection: AsyncConnection) -> None:
            await connection.execute(add_person, self._database.parameters([person]))
            id_ = (await connection.execute(select(people.c.id).where(people.c.email == email))).scalar_one()
            if await connection.scalar(select(exists().where(sessions.c.digest == invitation["digest"]))):
                return  # an earlier attempt was committed
            known = await _read_members(connection, people.c.id == id_)
            member = {"space": FIRST_SPACE, "person_id": id_, "role": (role or Role.EDITOR).value}
            await connection.execute(add_role, self._database.parameters([member]))
            await connection.execute(delete(sessions).where(sessions.c.person_id == id_, _IS_UNUSED))
            await connection.execute(insert(sessions).values(**invitation, person_id=id_))
            change = partial(AccountChange, self._now(), principal.name, account=email)  # the time after locking
            invited = change(Action.INVITED_AGAIN) if known else change(Action.INVITED, role=role or Role.EDITOR)
            await record(connection, self._database, invited)
            if known and replace_role and role not in (None, known[0].role):
                role_change = change(Action.ROLE_CHANGED, role=role)
                await record(connection, self._database, role_change)
                await cancel_invitations(connection, role_change)

        await self._database.write(work)
        return token

    async def find_invited(self, token: str) -> str | None:
        """Return the e-mail address of an invitation, or None if it was used before or has expired."""
        statement = select(people.c.email).join(sessions, sessions.c.person_id == people.c.id)

        async def read(connection: AsyncConnection) -> str | None:
            return (await connection.execute(statement.where(*self._is_invitation(token)))).scalar_one_or_none()

        return await self._database.read(read)

    async def accept(self, token: str, password: str) -> UUID | None:
        """Accept an invitation: set the person's password, and end their sessions.

        Return the id of the person, or None if the invitation was used before or has expired. Raises InvalidBody if
        the password is too short.
        """
        _check_length(password)
        if (email := await self.find_invited(token)) is None:
            return None
        password_hash = await hash_password(password)
        use = delete(sessions).where(*self._is_invitation(token)).returning(sessions.c.person_id)
        action = Action.RESET_LINK_USED if await self.has_password(email) else Action.INVITATION_ACCEPTED
        change = AccountChange(self._now(), email, action, email)

        async def work(connection: AsyncConnection) -> UUID | None:
            await _lock(connection, people.c.email == email)
            id_: UUID | None = (await connection.execute(use)).scalar_one_or_none()
            if id_ is not None:
                await connection.execute(update(people).where(people.c.id == id_).values(password_hash=password_hash))
                await connection.execute(delete(sessions).where(sessions.c.person_id == id_))
                await record(connection, self._database, change)
            return id_

        return await self._database.write(work)

    async def change_password(self, principal: Principal, current: str, new: str) -> bool:
        """Replace the principal's password, and end all their sessions and invitations.

        Return False if `current` is wrong. Raises InvalidBody if the new password is too short.
        """
        _check_length(new)
        old_hash = await self._password_hash(principal.name)
        if not await is_correct(current, old_hash):
            return False
        new_hash = await hash_password(new)
        # Do not overwrite a password that was set in the meantime. A repeated transaction may find the new hash.
        is_unchanged = people.c.email == principal.name, people.c.password_hash.in_((old_hash, new_hash))
        statement = update(people).where(*is_unchanged).values(password_hash=new_hash).returning(people.c.id)
        change = AccountChange(self._now(), principal.name, Action.PASSWORD_CHANGED, principal.name)

        async def work(connection: AsyncConnection) -> bool:
            id_ = (await connection.execute(statement)).scalar_one_or_none()
            if id_ is not None:
                await connection.execute(delete(sessions).where(sessions.c.person_id == id_))
                await record(connection, self._database, change)
            return id_ is not None

        return await self._database.write(work)

    async def has_password(self, email: str) -> bool:
        """Whether the person with this e-mail address exists and has set a password."""
        return await self._password_hash(email) is not None

    async def check_password(self, email: str, password: str) -> VerifiedPassword | None:
        """Return the verified password, or None if the address or the password is wrong.

        It takes the same time whether the person does not exist or the password is wrong. Raises Forbidden if the
        person is not a member of the first space, because the pages show no other.
        """
        columns = (people.c.id, people.c.password_hash, memberships.c.role)
        statement = select(*columns).select_from(people.outerjoin(memberships, _IS_MEMBER))

        async def read(connection: AsyncConnection) -> tuple[UUID | None, str | None, str | None]:
            row = (await connection.execute(statement.where(people.c.email == normalise_email(email)))).first()
            return (None, None, None) if row is None else (row.id, row.password_hash, row.role)

        id_, password_hash, role = await self._database.read(read)
        if not await is_correct(password, password_hash) or id_ is None or password_hash is None:
            return None
        if role is None:
            raise Forbidden(
                Message("You are not a member of the space that these pages show. Ask an admin to invite you.")
            )
        return VerifiedPassword(id_, password_hash)

    async def has_passwords(self) -> bool:
        """Whether anybody has set a password. In a new installation, nobody has."""
        statement = select(exists().where(people.c.password_hash.is_not(None)))

        async def read(connection: AsyncConnection) -> bool:
            return bool(await connection.scalar(statement))

        return await self._database.read(read)

    async def find(self, email: str) -> Principal | None:
        """Return the person with this e-mail address, or None."""
        found = await self._read(people.c.email == normalise_email(email))
        return Principal(found[0].email, Role(found[0].role)) if found else None

    async def list(self, principal: Principal) -> Sequence[Person]:
        """Return all people, sorted by e-mail address. Raises Forbidden."""
        _require_admin(principal)
        return await self._read()

    async def invitation_expiries(self, principal: Principal) -> Mapping[UUID, datetime]:
        """Return the expiry time of each valid invitation, by person id. Raises Forbidden."""
        _require_admin(principal)
        is_valid = sessions.c.person_id.is_not(None), _IS_UNUSED, sessions.c.expires_at > self._now()
        statement = select(sessions.c.person_id, sessions.c.expires_at).where(*is_valid)
        rows = await self._database.read(partial(fetch_all, statement=statement))
        return {row.person_id: row.expires_at for row in rows}

    async def last_uses(self, principal: Principal) -> Mapping[UUID, datetime]:
        """Return when each person who is signed in last used a session, by person id. Raises Forbidden.

        The times can lag by up to a minute.
        """
        _require_admin(principal)
        conditions = sessions.c.person_id.is_not(None), ~_IS_UNUSED, sessions.c.expires_at > self._now()
        used_at = func.max(func.coalesce(sessions.c.last_used_at, sessions.c.started_at)).label("used_at")
        statement = select(sessions.c.person_id, used_at).where(*conditions).group_by(sessions.c.person_id)
        rows = await self._database.read(partial(fetch_all, statement=statement))
        return {row.person_id: row.used_at for row in rows}

    async def change_role(self, principal: Principal, id_: UUID, role: Role) -> Person:
        """Change a person's role, also for their current sessions. Return the person. Raises Forbidden or NotFound.

        A former admin's unused invitations are cancelled.
        """
        _require_admin(principal)
        statement = update(memberships).where(memberships.c.person_id == id_, memberships.c.space == FIRST_SPACE)
        statement = statement.where(memberships.c.role != role.value).values(role=role.value)

        async def work(connection: AsyncConnection) -> Sequence[Person]:
            is_changed = (await connection.execute(statement)).rowcount
            members = await _read_members(connection, people.c.id == id_)
            if is_changed:
                change = AccountChange(self._now(), principal.name, Action.ROLE_CHANGED, members[0].email, role)
                await record(connection, self._database, change)
                await cancel_invitations(connection, change)
            return members

        found = await self._database.write(work)
        if not found:
            raise NotFound(Message("There is no such person."))
        return found[0]

    async def remove(self, principal: Principal, id_: UUID) -> None:
        """Remove a person, if they are a member. End their sessions, and cancel the invitations that they created.

        See `cancel_invitations` for the exception. Memberships in other spaces are kept. Raises Forbidden.
        """
        _require_admin(principal)
        membership = (memberships.c.person_id == id_, memberships.c.space == FIRST_SPACE)
        is_member_elsewhere = exists().where(memberships.c.person_id == id_)

        async def work(connection: AsyncConnection) -> None:
            email = await _lock(connection, people.c.id == id_)
            if email and (await connection.execute(delete(memberships).where(*membership))).rowcount:
                change = AccountChange(self._now(), principal.name, Action.REMOVED, email)
                await record(connection, self._database, change)
                await connection.execute(delete(sessions).where(sessions.c.person_id == id_))
                await connection.execute(delete(people).where(people.c.id == id_, ~is_member_elsewhere))
                await cancel_invitations(connection, change)

        await self._database.write(work)

    async def _password_hash(self, email: str) -> str | None:
        statement = select(people.c.password_hash).where(people.c.email == normalise_email(email))
        return await self._database.read(lambda connection: connection.scalar(statement))

    def _is_invitation(self, token: str) -> tuple[ColumnElement[bool], ...]:
        return sessions.c.digest == digest_of(token), _IS_UNUSED, sessions.c.expires_at > self._now()

    async def _read(self, *conditions: ColumnElement[bool]) -> Sequence[Person]:
        return await self._database.read(lambda connection: _read_members(connection, *conditions))


async def cancel_invitations(connection: AsyncConnection, change: AccountChange) -> None:
    """Cancel the unused invitations that a person or key has created, if this change leaves them without admin rights.

    Otherwise, they could get back in with a link that they have kept. If admins give up their own rights, only their
    password reset links are cancelled, because they may just have invited their successor.
    """
    if change.role == Role.ADMIN:
        return
    was_created_by_account = exists().where(
        people.c.id == sessions.c.person_id,
        account_changes.c.account == people.c.email,
        account_changes.c.changed_by == change.account,
        account_changes.c.action.in_((Action.INVITED, Action.INVITED_AGAIN)),
        account_changes.c.changed_at >= sessions.c.created_at,  # earlier invitations have been replaced
    )
    if change.changed_by == change.account:
        was_created_by_account = was_created_by_account.where(people.c.password_hash.is_not(None))
    await connection.execute(delete(sessions).where(_IS_UNUSED, was_created_by_account))


async def _read_members(connection: AsyncConnection, *conditions: ColumnElement[bool]) -> Sequence[Person]:
    columns = (people.c.id, people.c.email, memberships.c.role, people.c.password_hash.is_not(None))
    statement = select(*columns).select_from(_MEMBERS).where(*conditions).order_by(people.c.email)
    return [Person(*row) for row in await connection.execute(statement)]


async def _lock(connection: AsyncConnection, is_person: ColumnElement[bool]) -> str | None:
    """Lock a person's row, and return their e-mail address. To avoid deadlocks, do this before changing sessions."""
    email: str | None = await connection.scalar(select(people.c.email).where(is_person).with_for_update())
    return email


def _check_length(password: str) -> None:
    if len(password) < MIN_PASSWORD_LENGTH:
        raise InvalidBody(
            Message("The password must have at least %(min)s characters.", min=MIN_PASSWORD_LENGTH), "password"
        )


def _require_admin(principal: Principal) -> None:
    """Raise Forbidden unless the principal is an admin, and NotFound for an admin of another space."""
    principal.require(Role.ADMIN)
    if principal.space != FIRST_SPACE:
        raise NotFound(Message("People can only be managed in the first space."))


def normalise_email(email: str) -> str:
    """Return the address in the form in which it is stored."""
    return email.strip().lower().replace("\0", "")
