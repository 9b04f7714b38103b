"""LinkService: the rules for links that API and dashboard share.

tests/web/test_links_api_validation.py tests invalid requests.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from tests.links.fake_repository import NOON, FakeLinkRepository, a_link
from urlshortener.errors import ExpiryInPast, Forbidden, Incomplete, InvalidUrl, NotFound
from urlshortener.links import writer
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.creation import Creation
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role

URL = "https://example.com/"
HOSTS = OwnHosts(("https://s.example",), ())

VIEWER = Principal("a viewer", Role.VIEWER)


@pytest.fixture
def store() -> FakeLinkRepository:
    return FakeLinkRepository()


@pytest.fixture
async def links(store: FakeLinkRepository) -> AsyncIterator[LinkService]:
    resolver = LinkResolver(store, cache_max_bytes=1 << 20, warm_links=0, stale_max=timedelta(hours=1))
    links = LinkService(store, resolver, now=lambda: NOON)
    yield links
    await links.stop()
    await resolver.stop()


@pytest.mark.parametrize(
    "call",
    [
        lambda links: links.create(VIEWER, NewLink(URL), HOSTS),
        lambda links: links.create_many(VIEWER, [NewLink(URL)], HOSTS),
        lambda links: links.update(VIEWER, "cat", Change(enabled=False), HOSTS),
        lambda links: links.delete(VIEWER, "cat"),
        lambda links: links.purge(VIEWER, "cat"),
        lambda links: links.restore(VIEWER, "cat", Change(), HOSTS),
        lambda links: links.change_many(VIEWER, ["cat"], BulkChange(delete=True), HOSTS),
        lambda links: links.count_changes(VIEWER, ["cat"], BulkChange(delete=True), HOSTS),
        lambda links: links.tags.rename(VIEWER, "summer", "winter"),
        lambda links: links.tags.delete(VIEWER, "summer"),
    ],
)
async def test_viewers_cannot_change_links(
    links: LinkService, store: FakeLinkRepository, call: Callable[[LinkService], Awaitable[object]]
) -> None:
    store.primary["cat"] = a_link("cat")
    with pytest.raises(Forbidden):
        await call(links)
    assert store.calls == []


async def test_a_target_is_normalised_and_must_not_lead_back_to_the_service(links: LinkService) -> None:
    assert (await links.create(ADMIN, NewLink("HTTPS://Example.com"), HOSTS)).target == URL
    with pytest.raises(InvalidUrl):
        await links.create(ADMIN, NewLink("https://s.example/cat"), HOSTS)


async def test_new_and_changed_links_must_not_lead_to_a_blocked_domain(
    store: FakeLinkRepository, links: LinkService, tmp_path: Path
) -> None:
    (tmp_path / "blocked").write_text("evil.example")
    store.primary["cat"] = a_link("cat")
    links = LinkService(store, links._resolver, now=lambda: NOON, blocked_domains=BlockedDomains(tmp_path / "blocked"))
    url = "https://www.evil.example/"
    for call in (
        links.create(ADMIN, NewLink(url), HOSTS),
        links.create(ADMIN, NewLink(URL, expired_url=url), HOSTS),
        links.update(ADMIN, "cat", Change(target=url), HOSTS),
    ):
        with pytest.raises(InvalidUrl, match="blocked"):
            await call
    assert (await links.create(ADMIN, NewLink(URL), HOSTS)).target == URL


async def test_an_expiry_in_the_past_is_rejected(links: LinkService, store: FakeLinkRepository) -> None:
    store.primary["cat"] = a_link("cat")
    with pytest.raises(ExpiryInPast):
        await links.create(ADMIN, NewLink(URL, expires_at=NOON), HOSTS)
    with pytest.raises(ExpiryInPast):
        await links.update(ADMIN, "cat", Change(expires_at=NOON), HOSTS)


async def test_one_invalid_link_does_not_affect_the_others(links: LinkService) -> None:
    first, second, third = await links.create_many(ADMIN, [NewLink(URL), NewLink("x"), NewLink(URL)], HOSTS)
    assert isinstance(first, Creation) and isinstance(second, InvalidUrl) and isinstance(third, Creation)


async def test_an_unknown_link_is_not_found(links: LinkService) -> None:
    for call in (
        links.get(ADMIN, "cat"),
        links.delete(ADMIN, "cat"),
        links.update(ADMIN, "cat", Change(enabled=True), HOSTS),
    ):
        with pytest.raises(NotFound):
            await call


async def test_renaming_a_tag_of_very_many_links_stops_in_time_and_a_repeat_continues(
    links: LinkService, store: FakeLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    store.primary = {f"cat{number}": replace(a_link(f"cat{number}"), tags=("summer",)) for number in range(2500)}
    monkeypatch.setattr(writer, "BATCHES_SECONDS", 0)
    with pytest.raises(Incomplete, match="Repeat the request to continue"):
        await links.tags.rename(ADMIN, "summer", "winter")
    monkeypatch.undo()
    assert await links.tags.rename(ADMIN, "summer", "winter") == 2500
    assert {link.tags for link in store.primary.values()} == {("winter",)}
    assert [len(codes) for codes in store.called("change_many")] == [1000, 1000, 500]
