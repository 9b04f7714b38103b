"""The stored brand, in SQLite and in PostgreSQL."""

import pytest

from urlshortener.accounts.history import AccountHistory, Action
from urlshortener.branding.brand import Brand
from urlshortener.branding.store import BrandStore
from urlshortener.database.base import Database
from urlshortener.errors import Forbidden
from urlshortener.principal import ADMIN, Principal, Role, admin_of

DEFAULT = Brand("From the settings")
SAVED = Brand("Müller & Co", "data:image/png;base64,AAAA", "#0a7d5a")


async def test_another_process_loads_the_brand_that_was_saved_last(database: Database) -> None:
    store, other = BrandStore(database, DEFAULT), BrandStore(database, DEFAULT)
    assert await other.reload() == DEFAULT
    for brand in (SAVED, Brand()):
        await store.save(ADMIN, brand)
        assert store.current == await other.reload() == brand


async def test_after_saving_the_default_new_settings_apply(database: Database) -> None:
    store = BrandStore(database, DEFAULT)
    await store.save(ADMIN, SAVED)
    await store.save(ADMIN, DEFAULT)
    assert await BrandStore(database, Brand("New")).reload() == Brand("New")


async def test_only_real_changes_are_recorded(database: Database) -> None:
    store, other = BrandStore(database, DEFAULT), BrandStore(database, DEFAULT)
    await store.save(ADMIN, DEFAULT)
    await store.save(ADMIN, SAVED)
    await other.save(ADMIN, SAVED)  # its copy is outdated
    await other.save(ADMIN, DEFAULT)
    changes = await AccountHistory(database).list(ADMIN, None, 10)
    assert [change.action for change in changes] == [Action.BRAND_REMOVED, Action.BRAND_CHANGED]


async def test_only_admins_of_the_first_space_change_the_brand(database: Database) -> None:
    store = BrandStore(database, DEFAULT)
    with pytest.raises(Forbidden):
        await store.save(Principal("ana@example.com", Role.EDITOR), SAVED)
    await store.save(admin_of("team"), SAVED)
    assert await store.reload() == DEFAULT
