"""People, invitations and passwords, stored in SQLite and in PostgreSQL."""

import asyncio
from datetime import timedelta
from typing import Any
from uuid import UUID, uuid4

import pytest
from sqlalchemy import insert, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.accounts.conftest import Clock
from urlshortener.accounts import passwords
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import INVITATION_LIFETIME, People
from urlshortener.accounts.sessions import SESSION_LIFETIME, Sessions
from urlshortener.database import schema
from urlshortener.database.base import Database
from urlshortener.errors import Forbidden, InvalidBody, NotFound
from urlshortener.principal import ADMIN, Principal, Role

PASSWORD = "correct horse"
ANA = Principal("ana@example.org", Role.EDITOR)


@pytest.fixture
def people(database: Database, clock: Clock) -> People:
    return People(database, clock)


@pytest.fixture
def sessions(database: Database, clock: Clock) -> Sessions:
    return Sessions(database, "the-api-key", clock)


async def person_with(people: People, email: str, password: str) -> UUID | None:
    verified = await people.check_password(email, password)
    return verified.person_id if verified else None


async def test_an_invitation_sets_a_password_once(people: People) -> None:
    token = await people.invite(ADMIN, " Ana@Example.org ", Role.EDITOR)
    assert await people.check_password("ana@example.org", "") is None
    assert await people.find_invited(token) == "ana@example.org"
    id_ = await people.accept(token, PASSWORD)
    assert id_ is not None
    assert await person_with(people, "ANA@example.org", PASSWORD) == id_
    assert await people.check_password("ana@example.org", PASSWORD + "x") is None
    assert await people.find_invited(token) is None
    assert await people.accept(token, "another password") is None
    assert await person_with(people, "ana@example.org", PASSWORD) == id_


async def test_concurrent_uses_of_an_invitation_set_one_password(people: People) -> None:
    token = await people.invite(ADMIN, "ana@example.org")
    tried = [f"{PASSWORD} {number}" for number in range(3)]
    accepted = await asyncio.gather(*(people.accept(token, password) for password in tried))
    valid = [await person_with(people, "ana@example.org", password) for password in tried]
    assert [id_ for id_ in accepted if id_] == [id_ for id_ in valid if id_]
    assert accepted == valid


async def test_the_last_use_is_that_of_the_most_recently_used_session(
    people: People, sessions: Sessions, clock: Clock
) -> None:
    await people.invite(ADMIN, "ana@example.org")
    [ana] = await people.list(ADMIN)
    await sessions.start()
    assert await people.last_uses(ADMIN) == {}
    first = await sessions.start(ana.id)
    clock.now += timedelta(hours=1)
    await sessions.start(ana.id)
    assert await people.last_uses(ADMIN) == {ana.id: clock.now}
    clock.now += timedelta(hours=1)
    await sessions.find(first)
    await sessions.last_uses.save()
    assert await people.last_uses(ADMIN) == {ana.id: clock.now}
    clock.now += SESSION_LIFETIME
    assert await people.last_uses(ADMIN) == {}
    with pytest.raises(Forbidden):
        await people.last_uses(Principal(ana.email, Role.EDITOR))


async def test_an_invitation_expires(people: People, clock: Clock) -> None:
    token = await people.invite(ADMIN, "ana@example.org")
    clock.now += INVITATION_LIFETIME
    assert await people.find_invited(token) is None
    assert await people.accept(token, PASSWORD) is None


async def test_a_short_password_does_not_use_up_the_invitation(people: People) -> None:
    token = await people.invite(ADMIN, "ana@example.org")
    with pytest.raises(InvalidBody):
        await people.accept(token, "too short")
    assert await people.accept(token, PASSWORD)


async def test_changing_a_password_ends_the_sessions_and_invitations_of_the_person(
    people: People, sessions: Sessions
) -> None:
    ana = await people.accept(await people.invite(ADMIN, ANA.name), PASSWORD)
    ben = await people.accept(await people.invite(ADMIN, "ben@example.org"), PASSWORD)
    tokens = [await sessions.start(person) for person in (ana, ana, ben, None)]
    invitation = await people.invite(ADMIN, ANA.name)
    assert await people.change_password(ANA, PASSWORD, "battery staple")
    assert [bool(await sessions.find(token)) for token in tokens] == [False, False, True, True]
    assert await people.find_invited(invitation) is None
    assert await people.check_password(ANA.name, PASSWORD) is None
    assert await person_with(people, ANA.name, "battery staple") == ana
    assert await person_with(people, "ben@example.org", PASSWORD) == ben


async def test_a_refused_password_changes_nothing(people: People, sessions: Sessions) -> None:
    ana = await people.accept(await people.invite(ADMIN, ANA.name), PASSWORD)
    other_session = await sessions.start(ana)
    assert not await people.change_password(ANA, "a wrong guess", "battery staple")
    with pytest.raises(InvalidBody):
        await people.change_password(ANA, PASSWORD, "short")
    assert await person_with(people, ANA.name, PASSWORD) == ana
    assert await sessions.find(other_session) == ANA


async def test_a_first_password_needs_an_invitation(people: People) -> None:
    await people.invite(ADMIN, ANA.name)
    assert not await people.change_password(ANA, "", PASSWORD)
    assert not await people.has_password(ANA.name)


async def test_only_one_of_several_concurrent_changes_of_a_password_succeeds(people: People) -> None:
    await people.accept(await people.invite(ADMIN, ANA.name), PASSWORD)
    tried = [f"battery staple {number}" for number in range(3)]
    changed = await asyncio.gather(*(people.change_password(ANA, PASSWORD, new) for new in tried))
    assert changed == [await person_with(people, ANA.name, new) is not None for new in tried]
    assert changed.count(True) == 1


@pytest.mark.parametrize("by_invitation", [True, False])
async def test_a_sign_in_fails_if_the_password_is_changed_meanwhile(
    people: People, sessions: Sessions, by_invitation: bool
) -> None:
    await people.accept(await people.invite(ADMIN, ANA.name), PASSWORD)
    verified = await people.check_password(ANA.name, PASSWORD)
    assert verified and await sessions.start_with_password(verified)
    if by_invitation:
        await people.accept(await people.invite(ADMIN, ANA.name), "battery staple")
    else:
        await people.change_password(ANA, PASSWORD, "battery staple")
    assert await sessions.start_with_password(verified) is None
    assert await sessions.list(ANA, "") == []


async def test_a_sign_in_waits_for_a_new_password_that_is_not_committed_yet(
    people: People, sessions: Sessions, database: Database
) -> None:
    await people.accept(await people.invite(ADMIN, ANA.name), PASSWORD)
    verified = await people.check_password(ANA.name, PASSWORD)
    assert verified

    async def change(connection: AsyncConnection) -> "asyncio.Task[str | None]":
        await connection.execute(update(schema.people).values(password_hash="another"))
        sign_in = asyncio.create_task(sessions.start_with_password(verified))
        await asyncio.wait([sign_in], timeout=0.3)  # time in which a sign-in without the lock would succeed
        return sign_in

    assert await (await database.write(change)) is None


async def test_an_invitation_is_neither_a_session_nor_a_sign_in_link(people: People, sessions: Sessions) -> None:
    token = await people.invite(ADMIN, "ana@example.org")
    assert await sessions.find(token) is None
    assert await sessions.start_from_link(token) is None
    assert await people.accept(await sessions.create_sign_in_link(), PASSWORD) is None


async def test_a_new_password_ends_the_sessions_of_the_person(people: People, sessions: Sessions) -> None:
    session = await sessions.start(await people.accept(await people.invite(ADMIN, "ana@example.org"), PASSWORD))
    invitation = await people.invite(ADMIN, "ana@example.org")
    admin = await sessions.start()
    assert await sessions.find(session) == ANA
    assert await people.accept(invitation, PASSWORD)
    assert await sessions.find(session) is None
    assert await sessions.find(admin) == ADMIN


async def test_a_new_invitation_replaces_the_earlier_one_of_the_person(people: People) -> None:
    tokens = [await people.invite(ADMIN, f"{name}@example.org") for name in ("ana", "ben", "ana")]
    assert [await people.find_invited(token) for token in tokens] == [None, "ben@example.org", "ana@example.org"]


async def test_a_second_invitation_can_replace_the_role(people: People) -> None:
    for invited, role in ((Role.VIEWER, Role.VIEWER), (None, Role.VIEWER), (Role.ADMIN, Role.ADMIN)):
        await people.invite(ADMIN, "ana@example.org", invited, replace_role=True)
        assert await people.find("ana@example.org") == Principal("ana@example.org", role)
    assert len(await people.list(ADMIN)) == 1


async def test_a_changed_role_applies_to_current_sessions(people: People, sessions: Sessions) -> None:
    await people.invite(ADMIN, "ana@example.org", Role.EDITOR)
    [ana] = await people.list(ADMIN)
    session = await sessions.start(ana.id)
    await people.change_role(ADMIN, ana.id, Role.VIEWER)
    assert await sessions.find(session) == Principal("ana@example.org", Role.VIEWER)
    with pytest.raises(NotFound):
        await people.change_role(ADMIN, uuid4(), Role.VIEWER)


async def test_a_change_of_role_needs_no_read_after_its_commit(people: People, monkeypatch: pytest.MonkeyPatch) -> None:
    """If such a read failed, the error would wrongly say that nothing was changed."""
    await people.invite(ADMIN, "ana@example.org")
    [ana] = await people.list(ADMIN)
    monkeypatch.setattr(people._database, "read", None)
    assert (await people.change_role(ADMIN, ana.id, Role.VIEWER)).role == Role.VIEWER


async def test_a_removed_person_is_signed_out_and_cannot_return(people: People, sessions: Sessions) -> None:
    id_ = await people.accept(await people.invite(ADMIN, "ana@example.org"), PASSWORD)
    assert id_ is not None
    invitation = await people.invite(ADMIN, "ana@example.org")
    session = await sessions.start(id_)
    await people.remove(ADMIN, id_)
    assert await people.list(ADMIN) == []
    assert await sessions.find(session) is None
    assert await people.accept(invitation, PASSWORD) is None
    assert await people.check_password("ana@example.org", PASSWORD) is None
    assert await sessions.find(await sessions.start(id_)) is None, "a sign-in at the same moment"


async def test_members_of_other_spaces_cannot_use_the_pages(
    people: People, sessions: Sessions, database: Database
) -> None:
    id_ = await people.accept(await people.invite(ADMIN, "ana@example.org"), PASSWORD)
    assert id_ is not None

    async def join_other_space(connection: AsyncConnection) -> None:
        member = {"space": "team", "person_id": id_, "role": "admin"}
        await connection.execute(insert(schema.memberships).values(member))

    await database.write(join_other_space)
    await people.remove(ADMIN, id_)
    with pytest.raises(Forbidden, match="You are not a member"):
        await people.check_password("ana@example.org", PASSWORD)
    assert await people.check_password("ana@example.org", "wrong") is None
    assert await people.find("ana@example.org") is None
    assert await sessions.find(await sessions.start(id_)) is None
    await people.remove(ADMIN, id_)  # has no effect, because Ana is not a member
    await people.invite(ADMIN, "ana@example.org")
    assert await person_with(people, "ana@example.org", PASSWORD) == id_


async def test_only_admins_manage_people(people: People) -> None:
    calls = (people.invite(ANA, "a@b.c"), people.list(ANA), people.remove(ANA, uuid4()))
    for call in (*calls, people.change_role(ANA, uuid4(), Role.ADMIN)):
        with pytest.raises(Forbidden):
            await call


@pytest.mark.parametrize("email", ["", "ana", "a b@example.org", "a@b@c", "a" * 65 + "@example.org"])
async def test_an_invalid_email_address_is_rejected(people: People, email: str) -> None:
    with pytest.raises(InvalidBody):
        await people.invite(ADMIN, email)


@pytest.mark.parametrize("email", ["unknown@example.org", "invited@example.org", "", "\0"])
async def test_a_hash_is_computed_even_if_nobody_has_the_address_or_there_is_no_password(
    people: People, email: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    await people.invite(ADMIN, "invited@example.org")
    verified: list[str] = []
    verify = passwords._verify

    def record(password_hash: str, password: str) -> bool:
        verified.append(password_hash)
        return verify(password_hash, password)

    monkeypatch.setattr(passwords, "_verify", record)
    assert await people.check_password(email, PASSWORD) is None
    parameters = (await passwords.hash_password(PASSWORD)).rpartition("p=1$")[0]
    assert [each.rpartition("p=1$")[0] for each in verified] == [parameters]


async def test_one_password_is_hashed_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    running, most = 0, 0
    verify: Any = passwords._verify

    def count(*arguments: Any) -> bool:
        nonlocal running, most
        running += 1
        most = max(most, running)
        try:
            return bool(verify(*arguments))
        finally:
            running -= 1

    monkeypatch.setattr(passwords, "_verify", count)
    await asyncio.gather(*(passwords.is_correct(PASSWORD, None) for _ in range(4)))
    assert most == 1


async def test_people_see_and_end_only_their_own_sessions(people: People, sessions: Sessions, clock: Clock) -> None:
    await people.invite(ADMIN, "ana@example.org")
    [ana] = await people.list(ADMIN)
    current, other = await sessions.start(ana.id, "Firefox"), await sessions.start(ana.id)
    admin = await sessions.start()
    listed = await sessions.list(ANA, current)
    assert sorted((each.user_agent, each.is_current) for each in listed) == [("", False), ("Firefox", True)]
    [of_admin] = await sessions.list(ADMIN, admin)
    for id_ in (of_admin.id, next(each.id for each in listed if not each.is_current), "x"):
        await sessions.end_listed(ANA, id_)
    assert await sessions.find(admin) == ADMIN
    assert await sessions.find(current) == ANA
    assert await sessions.find(other) is None


async def test_the_last_use_of_a_session_is_saved(sessions: Sessions, clock: Clock) -> None:
    token = await sessions.start()
    clock.now += INVITATION_LIFETIME
    await sessions.find(token)
    await sessions.last_uses.save()
    assert [each.last_used_at for each in await sessions.list(ADMIN, token)] == [clock.now]


async def test_the_database_contains_no_passwords_tokens_or_api_keys(
    people: People, sessions: Sessions, database: Database, clock: Clock
) -> None:
    id_ = await people.accept(await people.invite(ADMIN, ANA.name), PASSWORD)
    session, invitation = await sessions.start(id_), await people.invite(ADMIN, "ben@example.org")
    _, key = await ApiKeys(database, clock).create(ADMIN, "newsletter", Role.EDITOR)

    async def read(connection: AsyncConnection) -> str:
        tables = (schema.people, schema.sessions, schema.api_keys)
        return str([(await connection.execute(select(table))).all() for table in tables])

    stored = await database.read(read)
    assert ANA.name in stored and "newsletter" in stored
    assert [secret for secret in (PASSWORD, session, invitation, key) if secret in stored] == []
