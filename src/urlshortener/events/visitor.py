"""Anonymises visitors. Events contain a shortened IP address, and a hash that is different for each link and day."""

import ipaddress
from collections.abc import Iterable
from datetime import UTC, date, datetime, tzinfo
from functools import lru_cache
from hashlib import blake2b

_CACHED_ADDRESSES = 8192
_KEY_BYTES = 32
_HASH_BYTES = 12  # 96 bits make collisions practically impossible


class Visitors:
    """Shortens IP addresses and hashes visitors. Replicas with the same secret return the same results.

    The hash includes the code, and its key is derived from the secret and the day in `zone`. So a visitor cannot be
    recognised on another link or another day. Anyone who has the secret can test whether a hash, even an old one,
    belongs to a given address and user agent.
    """

    def __init__(self, secret: str, keep_full_address: bool, zone: tzinfo = UTC) -> None:
        self._secret = blake2b(secret.encode(), digest_size=_KEY_BYTES, person=b"visitor-secret").digest()
        self._zone = zone
        self._day = date.min
        self._hash_of_day = blake2b()
        self.mask_address = lru_cache(_CACHED_ADDRESSES)(_full_address if keep_full_address else _network_address)
        """Return the part of an address that events contain: the /24 (IPv4) or /48 (IPv6) network, or the full address
        if `keep_full_address` is set. Return None if the text is not an address."""

    def hash(self, code: str, address: str | None, user_agent: str | None, at: datetime) -> str:
        """Return the hash of a visitor, 24 hexadecimal digits. `address` is the full IP address."""
        visit = _encode(code), _encode(address), _encode(user_agent)
        return self.hash_batch([visit], at)[0].decode()

    def hash_batch(self, visits: Iterable[tuple[bytes, bytes, bytes]], at: datetime) -> list[bytes]:
        """Hash the visitors of simultaneous visits. A visit is a code, a full IP address and a user agent, in UTF-8."""
        keyed = self._keyed_hash(at)
        hashes = []
        for visit in visits:
            visitor = keyed.copy()
            visitor.update(b"\0".join(visit))
            hashes.append(visitor.hexdigest().encode())
        return hashes

    def _keyed_hash(self, at: datetime) -> blake2b:
        day = at.astimezone(self._zone).date()
        if day != self._day:
            key = blake2b(day.isoformat().encode(), key=self._secret, digest_size=_KEY_BYTES).digest()
            # With BLAKE2, prepending the key to the data is as secure as the parameter `key`, and saves one block.
            self._hash_of_day = blake2b(key, digest_size=_HASH_BYTES)
            self._day = day
        return self._hash_of_day


def _encode(text: str | None) -> bytes:
    return (text or "").encode("utf-8", "surrogatepass")


def _parse(text: str | None) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        address = ipaddress.ip_address((text or "").partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def _full_address(text: str | None) -> str | None:
    address = _parse(text)
    return None if address is None else str(address)


def _network_address(text: str | None) -> str | None:
    address = _parse(text)
    if address is None:
        return None
    prefix_bits = 24 if address.version == 4 else 48
    host_bits = address.max_prefixlen - prefix_bits
    return str(type(address)(int(address) >> host_bits << host_bits))
