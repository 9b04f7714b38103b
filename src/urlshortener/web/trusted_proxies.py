"""Finds the client's address, and the scheme and host of a request, even if there are proxies in between."""

import re
from collections.abc import Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

from starlette.types import Scope

from urlshortener.events.event import REQUEST_ID
from urlshortener.web.problems import InvalidHost

Network = IPv4Network | IPv6Network

_HOST = re.compile(r"([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(:[0-9]{1,5})?", re.ASCII)
_ADDRESS_WITH_OPTIONAL_PORT = re.compile(r"(?:([0-9.]{7,15})|\[([0-9A-Fa-f:.]{2,45})\])(?::[0-9]{1,5})?", re.ASCII)


class TrustedProxies:
    """The proxies whose forwarded headers are used. Forwarded headers of all other clients are ignored."""

    def __init__(self, trusted: Sequence[Network]) -> None:
        self._trusted = tuple(trusted)

    def client(self, scope: Scope) -> str | None:
        """Return the client's address."""
        return self.address(_peer(scope), header(scope, b"x-forwarded-for"))

    def address(self, peer: str | None, forwarded_for: str) -> str | None:
        """Return the client's address: `peer` or, if that is a trusted proxy, an address from X-Forwarded-For.

        From the header, the last address that is not a trusted proxy is used. The client may have forged the addresses
        before it.
        """
        address = _parsed(peer or "")
        if address is None or not self._trusted:
            return None if address is None else str(address)
        for part in reversed(forwarded_for.split(",")):
            before = _parsed(_without_port(part.strip())) if self._trusts(address) else None
            if before is None:
                break
            address = before
        return str(address)

    def is_from_proxy(self, scope: Scope) -> bool:
        """Return whether a trusted proxy has sent the request."""
        return self.is_trusted(_peer(scope))

    def is_trusted(self, peer: str | None) -> bool:
        """Return whether this is the address of a trusted proxy."""
        address = _parsed(peer or "") if self._trusted else None
        return address is not None and self._trusts(address)

    def request_id(self, scope: Scope, name: bytes) -> str | None:
        """Return the request id that a trusted proxy has sent in the header `name`, or None.

        Ids from other clients are ignored, because clicks with the same id are counted only once.
        """
        given = header(scope, name)
        return given if given and REQUEST_ID.fullmatch(given) and self.is_from_proxy(scope) else None

    def origin(self, scope: Scope) -> str:
        """Return the scheme and host of the request, such as `https://s.example`. Raises InvalidHost."""
        scheme = str(scope.get("scheme", "http"))
        host = header(scope, b"host")
        if self.is_from_proxy(scope):
            scheme = _last(header(scope, b"x-forwarded-proto")).lower() or scheme
            host = _last(header(scope, b"x-forwarded-host")) or host
        if not _HOST.fullmatch(host) or scheme not in ("http", "https"):
            raise InvalidHost("The Host header is not a valid host.", "Host")
        return f"{scheme}://{host}"

    def _trusts(self, address: IPv4Address | IPv6Address) -> bool:
        return any(address in network for network in self._trusted)


def header(scope: Scope, name: bytes) -> str:
    """Return all values of a header, separated by commas and decoded as Latin-1, or an empty string."""
    return b",".join(value for key, value in scope["headers"] if key == name).decode("latin-1")


def has_forwarded_address(scope: Scope) -> bool:
    """Return whether X-Forwarded-For ends with a valid IP address."""
    return _parsed(_without_port(_last(header(scope, b"x-forwarded-for")))) is not None


def first_header(scope: Scope, name: bytes) -> str | None:
    """Return the first value of a header, decoded as Latin-1, or None."""
    for key, value in scope["headers"]:
        if key == name:
            return str(value, "latin-1")
    return None


def _peer(scope: Scope) -> str | None:
    peer = scope.get("client")
    return peer[0] if peer else None


def _last(values: str) -> str:
    return values.rpartition(",")[2].strip()


def _without_port(address: str) -> str:
    """Remove the port from `192.0.2.1:5678` or `[2001:db8::1]:5678`. Some proxies include it."""
    match = _ADDRESS_WITH_OPTIONAL_PORT.fullmatch(address) if ":" in address else None
    return (match[1] or match[2]) if match else address


@lru_cache(1024)
def _parsed(text: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(text)
    except ValueError:
        return None
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return mapped or address
