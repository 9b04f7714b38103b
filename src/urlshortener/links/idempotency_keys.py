"""Idempotency keys allow clients to repeat a create without creating a second link.

This module validates keys, computes the digests that are stored with them, and removes expired keys.
"""

import asyncio
import hashlib
import re
from collections.abc import Callable
from datetime import datetime, timedelta

import msgspec

from urlshortener.errors import InvalidParameter
from urlshortener.links.repository import LinkRepository
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.telemetry import LOG

MAX_KEY_LENGTH = 128
_KEY = re.compile(rf"[\x20-\x7e]{{1,{MAX_KEY_LENGTH}}}", re.ASCII)
_CREATOR_PREFIX = "creator\t"  # no client can send a key with a tab

FIRST_REMOVAL_SECONDS = 60.0
REMOVAL_SECONDS = 3600.0
MAX_REMOVED = 1_000  # keys in one transaction
# How long an expired key is kept, because a request that began before the expiry may still be retried.
GRACE = timedelta(hours=1)


def check_key(key: str | None) -> None:
    """Raise InvalidParameter unless the key is None or has 1 to 128 printable ASCII characters."""
    if key is not None and not _KEY.fullmatch(key):
        raise InvalidParameter(
            Message("Idempotency-Key must be 1 to %(max)s printable characters.", max=MAX_KEY_LENGTH), "Idempotency-Key"
        )


def stored_key(key: str | None, principal: Principal) -> str | None:
    """Return a key as it is stored. Raises InvalidParameter.

    Creators have their own namespace, so that guessing a key cannot reveal an editor's link. All creators of a space
    share it, so that a request can still be repeated after the API key is replaced.
    """
    check_key(key)
    return key if key is None or principal.has(Role.VIEWER) else _CREATOR_PREFIX + key


def key_of_item(key: str, position: int) -> str:
    """Derive the key of one item from the key of its bulk request. Raises InvalidParameter."""
    check_key(key)
    return f"bulk-{hashlib.sha256(key.encode()).hexdigest()[:32]}-{position}"


def digest(target: str, code: str | None, expires_at: datetime | None, **others: object) -> bytes:
    """Return a hash of the fields that a client sent. Reusing a key with different fields is an error.

    Fields in `others` are included with their names, and only if they were sent. So stored digests remain valid when a
    later version adds an optional field.
    """
    fields: list[object] = [target, code, expires_at]
    sent = {name: value for name, value in sorted(others.items()) if value is not None}
    return hashlib.sha256(msgspec.json.encode([*fields, sent] if sent else fields)).digest()


async def remove_expired_keys(repository: LinkRepository, now: Callable[[], datetime]) -> None:
    """Remove expired keys once an hour, until cancelled."""
    await asyncio.sleep(FIRST_REMOVAL_SECONDS)
    while True:
        try:
            while await repository.delete_old_keys(now() - GRACE, MAX_REMOVED) == MAX_REMOVED:
                pass
        except Exception as error:  # the next attempt is in an hour
            LOG.warning("keys_not_forgotten", extra={"reason": type(error).__name__})
        await asyncio.sleep(REMOVAL_SECONDS)
