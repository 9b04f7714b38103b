"""Detects URLs that lead back to this service. A link to such a URL could cause a redirect loop."""

import contextlib
import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from ipaddress import IPv6Address, ip_address

import ada_url

from urlshortener.errors import InvalidUrl
from urlshortener.messages import Message

_START = re.compile(r"(https?)://(\[[^]]+\]|[^:/]+)(?::([0-9]+))?/")
_IP = re.compile(r"[0-9.]+|\[.*\]")
_LOOPBACK = "localhost"
_LOOPBACK_NAMES = (".localhost", "localhost.localdomain")  # the latter is in Fedora's /etc/hosts
_DEFAULT_PORTS = {"http": 80, "https": 443}


class OwnHosts:
    """The hosts and ports of this service.

    If the service is reached through a domain name on port 80 or 443, all ports of that domain are treated as its own.
    An IP address, `localhost`, or a host with another port may also run other programs, such as a development server at
    `http://127.0.0.1:3000/`. For these, only the ports of the service itself count.
    """

    def __init__(self, origins: Iterable[str], ports: Collection[int]) -> None:
        self._domains: set[str] = set()
        self._endpoints: set[tuple[str, int]] = set()
        for origin in origins:
            with contextlib.suppress(ValueError):  # an invalid Host header
                self._add(*_host_and_port(ada_url.normalize_url(origin)), ports)

    def _add(self, host: str, port: int, ports: Collection[int]) -> None:
        is_default = port in _DEFAULT_PORTS.values()
        if is_default and "." in host and not _IP.fullmatch(host):
            self._domains.add(host)
        reached_at = _DEFAULT_PORTS.values() if is_default else (port,)
        self._endpoints |= {(host, each) for each in (*reached_at, *ports)}

    def check(self, target: str) -> str:
        """Return the URL, which must be normalised. Raises InvalidUrl if it leads to the service."""
        if not target.startswith(("http:", "https:")):
            return target
        host, port = _host_and_port(target)
        if host in self._domains or (host, port) in self._endpoints:
            raise InvalidUrl(Message("The URL leads to this URL shortener itself."))
        return target


@lru_cache(64)
def own_hosts(origins: tuple[str, ...], ports: tuple[int, ...]) -> OwnHosts:
    """Return an OwnHosts from a cache, because nearly all requests have the same host."""
    return OwnHosts(origins, ports)


def is_loopback(origin: str) -> bool:
    """Return whether URLs with this scheme and host only work on the machine that opens them."""
    try:
        return _host_and_port(f"{origin.lower()}/")[0] == _LOOPBACK
    except ValueError:
        return False


def _host_and_port(url: str) -> tuple[str, int]:
    """Return the host and port of a normalised URL. Different spellings of a host give the same result."""
    parts = _START.match(url)
    if parts is None:
        raise ValueError
    scheme, host, port = parts.groups()
    return _canonical(host), int(port or _DEFAULT_PORTS[scheme])


def _canonical(host: str) -> str:
    """Remove trailing dots, convert IPv4-mapped IPv6 addresses to IPv4, and loopback addresses to `localhost`."""
    name = host.rstrip(".")
    if not _IP.fullmatch(name):
        return _LOOPBACK if name.endswith(_LOOPBACK_NAMES) else name
    address = ip_address(name.strip("[]"))
    if isinstance(address, IPv6Address):
        address = address.ipv4_mapped or address
    return _LOOPBACK if address.is_loopback or address.is_unspecified else str(address)
