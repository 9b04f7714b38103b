"""Idempotency keys: the digests of request bodies, and the removal of expired keys."""

import asyncio
import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import msgspec
import pytest

from tests.links.fake_repository import NOON, FakeLinkRepository, until
from urlshortener.errors import StoreUnavailable
from urlshortener.links import idempotency_keys

URL = "https://example.com/"
EXPIRY = datetime(2030, 1, 1, tzinfo=UTC)


@pytest.mark.parametrize(("code", "expires_at"), [(None, None), ("cat", None), (None, EXPIRY), ("cat", EXPIRY)])
def test_fields_that_are_not_sent_do_not_change_the_digest(code: str | None, expires_at: datetime | None) -> None:
    """Otherwise a request could not be repeated after an upgrade to a version with more fields."""
    stored = hashlib.sha256(msgspec.json.encode([URL, code, expires_at])).digest()
    assert idempotency_keys.digest(URL, code, expires_at) == stored
    assert idempotency_keys.digest(URL, code, expires_at, title=None, tags=None) == stored


def test_the_digest_depends_on_the_names_and_values_of_optional_fields() -> None:
    digests = [
        idempotency_keys.digest(URL, None, None),
        idempotency_keys.digest(URL, None, None, title="a"),
        idempotency_keys.digest(URL, None, None, title="b"),
        idempotency_keys.digest(URL, None, None, note="a"),
    ]
    assert len(set(digests)) == 4
    one, other = ({"title": "a", "note": "b"}, {"note": "b", "title": "a", "tags": None})
    assert idempotency_keys.digest(URL, None, None, **one) == idempotency_keys.digest(URL, None, None, **other)


@asynccontextmanager
async def removing(store: FakeLinkRepository, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[None]:
    monkeypatch.setattr(idempotency_keys, "FIRST_REMOVAL_SECONDS", 0)
    monkeypatch.setattr(idempotency_keys, "REMOVAL_SECONDS", 0.01)
    removal = asyncio.create_task(idempotency_keys.remove_expired_keys(store, lambda: NOON))
    yield
    removal.cancel()
    await asyncio.wait((removal,))


async def test_expired_keys_are_regularly_removed_in_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    store = FakeLinkRepository()
    store.old_keys = 2_500
    async with removing(store, monkeypatch):
        await until(lambda: len(store.swept_before) >= 4)
    assert store.old_keys == 0
    assert set(store.swept_before) == {NOON - timedelta(hours=1)}


async def test_a_failed_removal_is_logged_and_repeated(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    store = FakeLinkRepository()
    store.fail(StoreUnavailable("unavailable"), "delete_old_keys")
    async with removing(store, monkeypatch):
        await until(lambda: len(store.called("delete_old_keys")) >= 2)
        store.recover()
        await until(lambda: bool(store.swept_before))
    assert "keys_not_forgotten" in caplog.text
