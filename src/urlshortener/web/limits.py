"""Rate limits for new links, failed sign-ins and requests for unknown codes."""

import math
import time
from collections.abc import Callable, Hashable
from functools import lru_cache
from ipaddress import ip_address

from starlette.types import Scope

from urlshortener.errors import TooManyRequests
from urlshortener.links.cache import ExpiringSet
from urlshortener.principal import Principal, Role
from urlshortener.telemetry import REQUESTS_REJECTED
from urlshortener.web.trusted_proxies import TrustedProxies

NEW_LINKS = 6_000
FAILED_SIGN_INS = 10
UNKNOWN_CODES = 60
_MINUTE = 60.0
_SIGN_IN_SECONDS = 10 * _MINUTE
_MAX_CLIENTS = 16_384
_MAX_EMAIL_LENGTH = 254  # longer texts would use too much memory


class RateLimit:
    """Allows each client a number of uses in a period. The periods of all clients begin at the same time."""

    def __init__(self, name: str, limit: int, seconds: float, clock: Callable[[], float]) -> None:
        self._name = name
        self._limit = limit
        self._seconds = seconds
        self._clock = clock
        self._ends_at = 0.0
        self._uses: dict[Hashable, int] = {}

    def check(self, client: Hashable, number: int = 1) -> None:
        """Raise TooManyRequests if the client does not have this number of uses left."""
        now = self._clock()
        if now >= self._ends_at:
            self._ends_at = now + self._seconds
            self._uses.clear()
        if self._uses.get(client, 0) + number > self._limit:
            REQUESTS_REJECTED.labels(self._name).inc()
            raise TooManyRequests(math.ceil(self._ends_at - now))

    def uncount(self, client: Hashable) -> None:
        """Undo `count` for one use."""
        self._uses[client] = max(0, self._uses.get(client, 0) - 1)

    def count(self, client: Hashable, number: int = 1) -> None:
        """Count uses. If there are too many clients, the least recently seen one is forgotten."""
        self._uses[client] = self._uses.pop(client, 0) + number
        if len(self._uses) > _MAX_CLIENTS:
            del self._uses[next(iter(self._uses))]


class RequestLimits:
    """The limits of a process.

    Clients are distinguished by network: /24 for IPv4, and /64 for IPv6. Clients with a private address are not
    limited, because all visitors may share that address: it could be a proxy that is missing from TRUSTED_PROXIES. Only
    their failed sign-ins are limited, for each e-mail address.
    """

    def __init__(self, proxies: TrustedProxies, clock: Callable[[], float] = time.monotonic) -> None:
        self._proxies = proxies
        self._new_links = RateLimit("new_links", NEW_LINKS, _MINUTE, clock)
        self._failed_sign_ins = RateLimit("failed_sign_ins", FAILED_SIGN_INS, _SIGN_IN_SECONDS, clock)
        self._unknown_codes = RateLimit("unknown_codes", UNKNOWN_CODES, _MINUTE, clock)
        self._counted_codes = ExpiringSet(_MINUTE, _MAX_CLIENTS, clock)

    def count_new_links(self, scope: Scope, principal: Principal, number: int = 1) -> None:
        """Count links before they are created. Raises Forbidden, or TooManyRequests if there are too many."""
        principal.require(Role.CREATOR)
        if self._network(scope) is not None:
            self._new_links.check(principal.name, number)
            self._new_links.count(principal.name, number)

    def begin_sign_in(self, scope: Scope, email: str) -> None:
        """Count an attempt to sign in. Raises TooManyRequests.

        Call this before checking the password, so that simultaneous attempts cannot exceed the limit. Call
        `undo_sign_in` unless the password was wrong.
        """
        if client := self._network(scope) or email[:_MAX_EMAIL_LENGTH]:
            self._failed_sign_ins.check(client)
            self._failed_sign_ins.count(client)

    def undo_sign_in(self, scope: Scope, email: str) -> None:
        """Do not count the attempt as a failure."""
        if client := self._network(scope) or email[:_MAX_EMAIL_LENGTH]:
            self._failed_sign_ins.uncount(client)

    def check_unknown_codes(self, scope: Scope) -> None:
        """Raise TooManyRequests if the client has requested too many codes without a link."""
        if (network := self._network(scope)) is not None:
            self._unknown_codes.check(network)

    def count_unknown_code(self, scope: Scope, code: str) -> None:
        """Count a code without a link. Repeated requests for the same code, such as a misprinted one, count once."""
        network = self._network(scope)
        if network is not None and (key := f"{network} {code}") not in self._counted_codes:
            self._counted_codes.add(key)
            self._unknown_codes.count(network)

    def _network(self, scope: Scope) -> int | None:
        """Return a number that identifies the client's network, or None if the client is not limited."""
        return _network_of(self._proxies.client(scope))


@lru_cache(1024)
def _network_of(address: str | None) -> int | None:
    if address is None or not (parsed := ip_address(address)).is_global:
        return None
    return int(parsed) >> (8 if parsed.version == 4 else 64)
