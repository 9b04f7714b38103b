"""The history of people and API keys, stored in SQLite and in PostgreSQL."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import timedelta
from itertools import count
from typing import Any
from uuid import uuid4

import pytest
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.accounts.conftest import Clock
from urlshortener.accounts import api_keys
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.history import AccountHistory, Action
from urlshortener.accounts.people import People
from urlshortener.database.base import Database
from urlshortener.errors import Forbidden, InvalidBody, StoreUnavailable
from urlshortener.principal import ADMIN, Principal, Role, admin_of

ANA = Principal("ana@example.org", Role.ADMIN)
PASSWORD = "correct horse"


@pytest.fixture
def keys(database: Database, clock: Clock) -> ApiKeys:
    return ApiKeys(database, clock)


@pytest.fixture
def history(database: Database) -> AccountHistory:
    return AccountHistory(database)


async def entries(history: AccountHistory, name: str | None = None) -> list[tuple[str, str, str, str | None]]:
    """Return the changes in the first space, oldest first."""
    changes = reversed(await history.list(ADMIN, name, 100))
    return [(change.changed_by, change.action, change.account, change.role) for change in changes]


async def test_every_change_to_a_person_or_key_is_recorded(
    database: Database, history: AccountHistory, clock: Clock
) -> None:
    times = (clock() + timedelta(seconds=second) for second in count())
    people, keys = People(database, times.__next__), ApiKeys(database, times.__next__)
    person_id = await people.accept(await people.invite(ADMIN, "Ana@example.org", Role.VIEWER), PASSWORD)
    assert person_id is not None
    await people.change_role(ADMIN, person_id, Role.ADMIN)
    await people.change_password(ANA, PASSWORD, "battery staple")
    key, _ = await keys.create(ANA, "ci", Role.VIEWER)
    await keys.change_role(ANA, key.id, Role.EDITOR)
    await people.invite(ADMIN, ANA.name, Role.VIEWER)  # she keeps her role
    await people.remove(ADMIN, person_id)
    await keys.revoke(ADMIN, key.id)
    assert await entries(history) == [
        ("admin", Action.INVITED, ANA.name, "viewer"),
        (ANA.name, Action.INVITATION_ACCEPTED, ANA.name, None),
        ("admin", Action.ROLE_CHANGED, ANA.name, "admin"),
        (ANA.name, Action.PASSWORD_CHANGED, ANA.name, None),
        (ANA.name, Action.KEY_CREATED, "key ci", "viewer"),
        (ANA.name, Action.ROLE_CHANGED, "key ci", "editor"),
        ("admin", Action.INVITED_AGAIN, ANA.name, None),
        ("admin", Action.REMOVED, ANA.name, None),
        ("admin", Action.KEY_REVOKED, "key ci", None),
    ]
    assert await entries(history, ANA.name) == (await entries(history))[:-1]


async def test_requests_that_change_nothing_are_not_recorded(
    database: Database, keys: ApiKeys, history: AccountHistory, clock: Clock
) -> None:
    people = People(database, clock)
    token = await people.invite(ADMIN, ANA.name, Role.ADMIN)
    person_id = await people.accept(token, PASSWORD)
    key, _ = await keys.create(ADMIN, "ci", Role.VIEWER)
    before = await entries(history)

    assert person_id and (await people.change_role(ADMIN, person_id, Role.ADMIN)).role == "admin"
    assert await keys.change_role(ADMIN, key.id, Role.VIEWER) == key
    assert not await people.accept(token, PASSWORD) and not await people.change_password(ANA, "wrong", PASSWORD)
    assert not await keys.revoke(admin_of("team"), key.id)
    await people.remove(ADMIN, uuid4())
    with pytest.raises(InvalidBody):
        await keys.create(ADMIN, "ci", Role.ADMIN)
    assert await entries(history) == before


async def test_a_change_that_cannot_be_recorded_is_not_made(keys: ApiKeys, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: Any) -> None:
        raise StoreUnavailable("The disk is full.")

    monkeypatch.setattr(api_keys, "record", fail)
    with pytest.raises(StoreUnavailable):
        await keys.create(ADMIN, "ci", Role.ADMIN)
    assert await keys.list(ADMIN) == []


async def test_a_repeated_transaction_is_recorded_once(
    database: Database, history: AccountHistory, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = database.write

    async def write_twice(work: Callable[[AsyncConnection], Awaitable[Any]]) -> Any:
        await write(work)
        return await write(work)

    monkeypatch.setattr(database, "write", write_twice)
    await People(database, clock).invite(ADMIN, ANA.name)
    assert await entries(history) == [("admin", Action.INVITED, ANA.name, "editor")]


async def test_a_role_that_an_invitation_replaces_is_recorded(
    database: Database, history: AccountHistory, clock: Clock
) -> None:
    for role in (Role.VIEWER, Role.ADMIN, Role.ADMIN):
        await People(database, clock).invite(ADMIN, ANA.name, role, replace_role=True)
    assert [role for _, action, _, role in await entries(history) if action == Action.ROLE_CHANGED] == ["admin"]


async def test_concurrent_changes_to_a_person_are_recorded_as_they_happened(
    database: Database, history: AccountHistory, clock: Clock
) -> None:
    people = People(database, clock)
    for number in range(10):
        email = f"{number}@example.org"
        await asyncio.gather(people.invite(ADMIN, email), people.invite(ADMIN, email))
        [person] = [person for person in await people.list(ADMIN) if person.email == email]
        await asyncio.gather(people.remove(ADMIN, person.id), people.invite(ADMIN, email))
        actions = [action for _, action, _, _ in await entries(history, email)]
        assert actions.count(Action.INVITED) - actions.count(Action.REMOVED) == bool(await people.find(email))


async def test_only_admins_of_the_same_space_see_a_change(keys: ApiKeys, history: AccountHistory) -> None:
    await keys.create(admin_of("team"), "ci", Role.VIEWER)
    assert await entries(history) == await entries(history, "key ci") == []
    assert len(await history.list(admin_of("team"), None, 10)) == 1
    with pytest.raises(Forbidden):
        await history.list(Principal("bo@example.org", Role.EDITOR, "team"), None, 10)


@pytest.mark.parametrize("name", [None, "admin"])
async def test_pages_contain_each_change_once_even_if_they_have_the_same_time(
    keys: ApiKeys, history: AccountHistory, name: str | None
) -> None:
    for number in range(5):
        await keys.create(ADMIN, str(number), Role.VIEWER)
    accounts, before = list[str](), None
    while page := await history.list(ADMIN, name, 2, before):
        accounts += [change.account for change in page]
        before = page[-1].changed_at, page[-1].id
    assert sorted(accounts) == [f"key {number}" for number in range(5)]
