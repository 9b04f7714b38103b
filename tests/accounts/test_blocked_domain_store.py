"""The domains that admins have blocked, in SQLite and in PostgreSQL."""

import pytest

from urlshortener.accounts.history import AccountHistory, Action
from urlshortener.blocklist.store import BlockedDomainStore
from urlshortener.database.base import Database
from urlshortener.errors import Forbidden, InvalidBody
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.principal import ADMIN, Principal, Role, admin_of


@pytest.fixture
def store(database: Database) -> BlockedDomainStore:
    return BlockedDomainStore(database, BlockedDomains())


async def test_a_change_applies_in_every_process_after_a_reload(store: BlockedDomainStore, database: Database) -> None:
    other = BlockedDomainStore(database, BlockedDomains())
    await store.block(ADMIN, "Bücher.example")
    await other.reload()
    assert other.current.find("shop.xn--bcher-kva.example") == "xn--bcher-kva.example"
    await store.unblock(ADMIN, "bücher.example")
    await other.reload()
    assert not other.current.find("xn--bcher-kva.example")
    assert await store.list(ADMIN, 10) == []


async def test_only_real_changes_are_recorded(store: BlockedDomainStore, database: Database) -> None:
    for change in (store.unblock, store.block, store.block, store.unblock, store.unblock):
        await change(ADMIN, "evil.example")
    changes = await AccountHistory(database).list(ADMIN, "evil.example", 10)
    assert [change.action for change in changes] == [Action.DOMAIN_UNBLOCKED, Action.DOMAIN_BLOCKED]


async def test_the_number_of_domains_is_limited(store: BlockedDomainStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("urlshortener.blocklist.store.MAX_BLOCKED_DOMAINS", 2)
    for domain in ("a.example", "b.example", "a.example"):
        await store.block(ADMIN, domain)
    with pytest.raises(InvalidBody, match="At most 2 domains"):
        await store.block(ADMIN, "c.example")
    assert [each.domain for each in await store.list(ADMIN, 10)] == ["b.example", "a.example"]


@pytest.mark.parametrize("principal", [Principal("ana@example.org", Role.EDITOR), admin_of("team")])
async def test_only_admins_of_the_first_space_manage_domains(store: BlockedDomainStore, principal: Principal) -> None:
    for change in (store.block, store.unblock):
        with pytest.raises(Forbidden):
            await change(principal, "evil.example")
    with pytest.raises(Forbidden):
        await store.list(principal, 10)
