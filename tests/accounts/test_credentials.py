"""The accounts that an intruder may still control."""

from collections.abc import Callable
from datetime import datetime, timedelta
from itertools import count
from unittest.mock import AsyncMock

import pytest
from sqlalchemy import delete

from tests.accounts.conftest import Clock
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.accounts.history import AccountHistory
from urlshortener.accounts.people import People
from urlshortener.database.base import Database
from urlshortener.database.schema import account_changes
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import ADMIN, Principal, Role

INTRUDER = Principal("key stolen", Role.ADMIN)
ANA = Principal("ana@example.org", Role.ADMIN)


@pytest.fixture
def now(clock: Clock) -> Callable[[], datetime]:
    """A clock that advances with each call."""
    return (clock() + timedelta(seconds=second) for second in count()).__next__


@pytest.fixture
def keys(database: Database, now: Callable[[], datetime]) -> ApiKeys:
    return ApiKeys(database, now)


@pytest.fixture
def people(database: Database, now: Callable[[], datetime]) -> People:
    return People(database, now)


@pytest.fixture
def finder(database: Database, people: People, keys: ApiKeys, clock: Clock) -> CredentialFinder:
    return CredentialFinder(people, keys, AccountHistory(database), clock)


async def changed_accounts(finder: CredentialFinder) -> list[str]:
    accounts = (await finder.find(ADMIN, INTRUDER.name)).changed_accounts
    assert accounts is not None
    return [account for account, _ in accounts]


@pytest.mark.parametrize("is_recorded", [True, False], ids=["recorded", "created by an earlier version"])
async def test_accounts_are_found_through_a_revoked_key(
    database: Database, finder: CredentialFinder, people: People, keys: ApiKeys, is_recorded: bool
) -> None:
    key, _ = await keys.create(INTRUDER, "second", Role.ADMIN)
    if not is_recorded:
        await database.write(lambda connection: connection.execute(delete(account_changes)))
    second = Principal(key.principal_name, Role.ADMIN)
    await people.invite(second, "eve@example.org", Role.ADMIN)
    await keys.change_role(Principal("eve@example.org", Role.ADMIN), key.id, Role.VIEWER)  # the changes form a cycle
    await keys.revoke(second, key.id)
    assert await changed_accounts(finder) == ["eve@example.org"]


async def test_what_an_account_did_before_the_intruder_changed_it_is_not_included(
    finder: CredentialFinder, people: People, keys: ApiKeys
) -> None:
    await people.invite(ADMIN, ANA.name, Role.ADMIN)
    await keys.create(ANA, "before", Role.ADMIN)
    await people.invite(INTRUDER, ANA.name)
    await keys.create(ANA, "after", Role.ADMIN)
    assert await changed_accounts(finder) == ["key after", ANA.name]


async def test_later_role_changes_do_not_hide_a_new_key(finder: CredentialFinder, keys: ApiKeys) -> None:
    legitimate, _ = await keys.create(ADMIN, "legitimate", Role.EDITOR)
    await keys.create(INTRUDER, "backdoor", Role.ADMIN)
    await keys.change_role(INTRUDER, legitimate.id, Role.VIEWER)
    assert await changed_accounts(finder) == ["key backdoor", "key legitimate"]


async def test_other_spaces_are_not_included(finder: CredentialFinder, keys: ApiKeys) -> None:
    await keys.create(Principal(INTRUDER.name, Role.ADMIN, "team"), "elsewhere", Role.ADMIN)
    assert await changed_accounts(finder) == []


async def test_the_own_key_is_found_even_if_the_history_cannot_be_read(
    finder: CredentialFinder, keys: ApiKeys, monkeypatch: pytest.MonkeyPatch
) -> None:
    key, _ = await keys.create(ADMIN, "stolen", Role.ADMIN)
    monkeypatch.setattr(AccountHistory, "grants", AsyncMock(side_effect=StoreUnavailable("It took too long.")))
    credentials = await finder.find(ADMIN, INTRUDER.name)
    assert credentials.keys == [key] and credentials.changed_accounts is None
