"""API keys, stored in SQLite and in PostgreSQL."""

import asyncio
from datetime import UTC, datetime, timedelta, timezone
from typing import Any
from unittest.mock import AsyncMock
from uuid import uuid4

import pytest

from tests.accounts.conftest import Clock
from urlshortener.accounts import api_keys, last_uses
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.database.base import Database
from urlshortener.errors import Forbidden, InvalidBody, InvalidParameter, StoreUnavailable
from urlshortener.principal import ADMIN, Principal, Role, admin_of

EDITOR = Principal("key newsletter", Role.EDITOR)


class Seconds:
    """A monotonic clock that only tests advance."""

    now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def seconds() -> Seconds:
    return Seconds()


@pytest.fixture
def keys(database: Database, clock: Clock, seconds: Seconds) -> ApiKeys:
    return ApiKeys(database, clock, seconds)


async def test_a_key_has_40_characters_and_identifies_its_holder(keys: ApiKeys) -> None:
    key, secret = await keys.create(ADMIN, " newsletter ", Role.EDITOR)
    assert len(secret) == 40 and secret.startswith("us_")
    assert await keys.find(secret) == EDITOR
    assert await keys.find(secret[:-1] + ("a" if secret[-1] != "a" else "b")) is None
    assert await keys.list(ADMIN) == [key]


async def test_a_revoked_key_stops_working_in_every_process_within_a_second(
    keys: ApiKeys, database: Database, clock: Clock, seconds: Seconds
) -> None:
    key, secret = await keys.create(ADMIN, "newsletter", Role.EDITOR)
    assert await keys.find(secret) == EDITOR
    assert await ApiKeys(database, clock).revoke(ADMIN, key.id)
    seconds.now += 0.99
    assert await keys.find(secret) is None
    assert await keys.list(ADMIN) == []
    assert not await keys.revoke(ADMIN, uuid4())


async def test_a_key_remembers_which_key_it_replaces(keys: ApiKeys) -> None:
    old, old_secret = await keys.create(ADMIN, "old", Role.EDITOR)
    await keys.create(ADMIN, "new", Role.EDITOR, replaces=old.id)
    assert {key.name: key.replaces for key in await keys.list(ADMIN)} == {"old": None, "new": old.id}
    assert await keys.find(old_secret) is not None


async def test_a_key_expires(keys: ApiKeys, clock: Clock) -> None:
    _, secret = await keys.create(ADMIN, "newsletter", Role.EDITOR, clock.now + timedelta(days=1))
    assert await keys.find(secret) == EDITOR
    clock.now += timedelta(days=1)
    assert await keys.find(secret) is None


async def test_known_keys_can_only_read_during_an_outage_of_at_most_an_hour(
    keys: ApiKeys, database: Database, seconds: Seconds, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, secret = await keys.create(ADMIN, "newsletter", Role.EDITOR)
    _, unknown = await keys.create(ADMIN, "other", Role.EDITOR)
    await keys.find(secret)

    async def fail(_: Any) -> None:
        raise StoreUnavailable("down")

    monkeypatch.setattr(database, "read", fail)
    seconds.now += 3599
    assert await keys.find(secret, is_read=True) == EDITOR
    with pytest.raises(StoreUnavailable):
        await keys.find(secret)
    with pytest.raises(StoreUnavailable):
        await keys.find(unknown, is_read=True)
    seconds.now += 2
    with pytest.raises(StoreUnavailable):
        await keys.find(secret, is_read=True)


async def test_a_revoked_key_does_not_work_again_during_an_outage(
    keys: ApiKeys, database: Database, clock: Clock, seconds: Seconds, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, valid = await keys.create(ADMIN, "newsletter", Role.EDITOR)
    key, stolen = await keys.create(ADMIN, "stolen", Role.EDITOR)
    assert await keys.find(valid) and await keys.find(stolen)
    await ApiKeys(database, clock).revoke(ADMIN, key.id)
    await keys.forget_revoked()

    monkeypatch.setattr(database, "read", AsyncMock(side_effect=StoreUnavailable("down")))
    seconds.now += 60
    assert await keys.find(valid, is_read=True) == EDITOR
    with pytest.raises(StoreUnavailable):
        await keys.find(stolen, is_read=True)


async def test_the_last_use_of_a_key_is_saved(keys: ApiKeys, clock: Clock) -> None:
    _, secret = await keys.create(ADMIN, "newsletter", Role.EDITOR)
    await keys.create(ADMIN, "unused", Role.EDITOR)
    await keys.find(secret)
    await keys.last_uses.save()
    assert {key.name: key.last_used_at for key in await keys.list(ADMIN)} == {"newsletter": clock.now, "unused": None}


async def test_the_first_use_of_a_key_is_saved_without_waiting_a_minute(
    keys: ApiKeys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(last_uses, "_MIN_INTERVAL_SECONDS", 0)
    _, secret = await keys.create(ADMIN, "newsletter", Role.EDITOR)
    async with asyncio.timeout(20), asyncio.TaskGroup() as tasks:
        saving = tasks.create_task(keys.last_uses.save_regularly())
        await keys.find(secret)
        while not (await keys.list(ADMIN))[0].last_used_at:
            pass
        saving.cancel()


async def test_only_admins_manage_keys(keys: ApiKeys) -> None:
    for call in (keys.create(EDITOR, "a", Role.VIEWER), keys.list(EDITOR), keys.revoke(EDITOR, uuid4())):
        with pytest.raises(Forbidden):
            await call


async def test_admins_manage_only_the_keys_of_their_own_space(keys: ApiKeys) -> None:
    team = admin_of("team")
    key, secret = await keys.create(team, "a key", Role.ADMIN)
    assert await keys.find(secret) == Principal("key a key", Role.ADMIN, "team")
    assert await keys.list(ADMIN) == []
    assert not await keys.revoke(ADMIN, key.id)
    assert await keys.list(team) == await keys.list_all() == [key]
    assert await keys.revoke(team, key.id)


@pytest.mark.parametrize("space", ["Team", "a b", "-a", "a\n", "a" * 65])
def test_an_invalid_name_of_a_space_is_rejected(space: str) -> None:
    with pytest.raises(InvalidParameter, match="A space must have"):
        admin_of(space)


@pytest.mark.parametrize("name", ["", " ", "a" * 65, "a\0b"])
async def test_an_invalid_name_is_rejected(keys: ApiKeys, name: str) -> None:
    with pytest.raises(InvalidBody):
        await keys.create(ADMIN, name, Role.EDITOR)


async def test_the_memory_for_known_keys_is_limited(keys: ApiKeys, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(api_keys, "_MAX_KNOWN_KEYS", 2)
    secrets = [(await keys.create(ADMIN, f"key{number}", Role.EDITOR))[1] for number in range(4)]
    for secret in secrets * 2:
        assert await keys.find(secret) is not None
    assert len(keys._known) == 2


async def test_names_are_never_reused(keys: ApiKeys) -> None:
    """The history of links contains them."""
    key, _ = await keys.create(ADMIN, "newsletter", Role.EDITOR)
    await keys.revoke(ADMIN, key.id)
    assert not await keys.revoke(ADMIN, key.id)
    with pytest.raises(InvalidBody, match="already used by a current or former key"):
        await keys.create(ADMIN, "newsletter", Role.VIEWER)


async def test_an_extreme_end_is_replaced_by_the_nearest_limit(keys: ApiKeys) -> None:
    end = datetime.max.replace(tzinfo=timezone(timedelta(hours=-5)))
    key, _ = await keys.create(ADMIN, "newsletter", Role.EDITOR, end)
    assert key.expires_at == datetime(9999, 12, 31, tzinfo=UTC)


async def test_a_new_role_takes_effect_within_a_second(keys: ApiKeys, seconds: Seconds) -> None:
    key, secret = await keys.create(ADMIN, "newsletter", Role.ADMIN)
    assert await keys.find(secret) != EDITOR
    await keys.change_role(ADMIN, key.id, Role.EDITOR)
    seconds.now += 1
    assert await keys.find(secret) == EDITOR
