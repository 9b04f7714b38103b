"""Handles the requests for short links that the fast path does not answer."""

import re
from collections.abc import Callable, Sequence
from datetime import datetime

from starlette.types import Receive, Scope, Send

from urlshortener.errors import (
    ChannelUnavailable,
    Gone,
    GoneAndBlocked,
    NotFound,
    NotStarted,
    StoreUnavailable,
    TooManyRequests,
)
from urlshortener.events.event import MAX_REFERER_LENGTH, MAX_USER_AGENT_LENGTH, VIA_QR_CODE
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors
from urlshortener.link_key import fold_case
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.codes import codes_in_path, split_path
from urlshortener.links.forwarding import escape_query, forwarded_target, without_qr_parameter
from urlshortener.links.link import Destination, RedirectOptions
from urlshortener.links.resolver import LinkResolver
from urlshortener.telemetry import FOUND_IN, REDIRECTS, SPECULATIVE_REQUESTS, current_span, spool_span
from urlshortener.web.limits import RequestLimits
from urlshortener.web.middleware.metrics import SPECULATIVE
from urlshortener.web.problems import SpeculativeRequest
from urlshortener.web.trusted_proxies import TrustedProxies, header

_FOUND = REDIRECTS.labels("found")
_PREVIEW = re.compile(r"/[^/]+\+")  # see web/redirect/preview.py
_NO_OPTIONS = RedirectOptions()

PURPOSE_HEADERS = (b"sec-purpose", b"purpose", b"x-purpose", b"x-moz")
"""The headers by which browsers mark prefetch and preview requests."""
_SPECULATIVE_PURPOSE = re.compile(rb"\b(?:prefetch|prerender|preview)\b", re.IGNORECASE)


def is_speculative(scope: Scope) -> bool:
    """Return whether the request is a prefetch or preview instead of a click."""
    return any(name in PURPOSE_HEADERS and _SPECULATIVE_PURPOSE.search(value) for name, value in scope["headers"])


def redirect_headers(location: bytes, referrer_policy: str) -> list[tuple[bytes, bytes]]:
    """Return the headers of a redirect without `Date`, in the order in which they are sent."""
    headers = [
        (b"location", location),
        (b"cache-control", b"private, no-store"),
        (b"x-robots-tag", b"noindex"),
        (b"content-length", b"0"),
    ]
    if referrer_policy:
        headers.append((b"referrer-policy", referrer_policy.encode("ascii")))
    return headers


class RedirectHandler:
    """The ASGI application for `GET` and `HEAD` requests to short links."""

    def __init__(
        self,
        resolver: LinkResolver,
        spool: Spool,
        visitors: Visitors,
        proxies: TrustedProxies,
        limits: RequestLimits,
        *,
        blocked_domains: BlockedDomains,
        referrer_policy: str,
        request_id_header: str,
        now: Callable[[], datetime],
    ) -> None:
        self._resolver = resolver
        self._spool = spool
        self._visitors = visitors
        self._proxies = proxies
        self._limits = limits
        self._blocked_domains = blocked_domains
        self._referrer_policy = referrer_policy
        self._request_id_header = request_id_header.lower().encode("ascii")
        self._now = now

    async def accepts(self, scope: Scope) -> bool:
        """Return whether the request follows a short link. If the link forwards paths, a path may follow the code."""
        if _PREVIEW.fullmatch(scope["path"]):
            return False
        if codes_in_path(scope["path"]):
            return True
        parts = split_path(scope.get("raw_path", b""))
        if parts is None:
            return False
        link = await self._find(scope, parts[0])
        if link is None:
            self._limits.count_unknown_code(scope, parts[0])
        return link is not None and _forwards_path(link)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Redirect a request that `accepts` has accepted."""
        if is_speculative(scope):
            SPECULATIVE_REQUESTS.inc()
            scope["route_template"] = SPECULATIVE
            raise SpeculativeRequest("Short links are not prefetched or previewed. Follow the link to open it.")
        at = self._now()
        code, path = split_path(scope.get("raw_path", b"")) or ("", b"")
        query, is_scan = without_qr_parameter(scope["query_string"])
        link = await self._find_link(scope, codes_in_path(scope["path"]) or (code,))
        if fold_case(code) != fold_case(link.code) or not _forwards_path(link):
            path = b""
        location = _location(link, escape_query(query), path, at, self._blocked_domains)
        if scope["method"] == "GET":
            try:
                await self._record_access(scope, link.code, at, VIA_QR_CODE if is_scan else None)
            except ChannelUnavailable:  # only with SPOOL_MODE=strict
                REDIRECTS.labels("unavailable").inc()
                raise
        _FOUND.inc()
        headers = redirect_headers(location, self._referrer_policy)
        await send({"type": "http.response.start", "status": 307, "headers": headers})
        await send({"type": "http.response.body", "body": b""})

    async def find_target(self, scope: Scope, code: str) -> tuple[Destination, str]:
        """Return the link with this code, and where it leads now. Raises the same errors as following the link."""
        codes = codes_in_path(f"/{code}")
        if not codes:
            raise unknown_link()
        link = await self._find_link(scope, codes)
        return link, _location(link, b"", b"", self._now(), self._blocked_domains).decode("ascii")

    async def _find_link(self, scope: Scope, codes: Sequence[str]) -> Destination:
        try:
            link = await self._find_first(scope, codes)
        except StoreUnavailable:
            REDIRECTS.labels("unavailable").inc()
            raise
        if link is None:
            self._limits.count_unknown_code(scope, codes[0])
            raise unknown_link()
        return link

    async def _find_first(self, scope: Scope, codes: Sequence[str]) -> Destination | None:
        """Look up the codes in this order, and return the first link that exists.

        Usually, there is only one code. But the path `/v1.2` may contain the code `v1.2` or `v1`. If the first one
        cannot be looked up now, the second one may still be in memory.
        """
        unavailable: StoreUnavailable | TooManyRequests | None = None
        for code in codes:
            try:
                if (link := await self._find(scope, code)) is not None:
                    return link
            except (StoreUnavailable, TooManyRequests) as error:
                unavailable = error
        if unavailable is not None:
            raise unavailable
        return None

    async def _find(self, scope: Scope, code: str) -> Destination | None:
        link = self._resolver.known(code)
        if link is None:
            return await self._look_up(scope, code)
        if (span := current_span()) is not None:
            span.set_attribute(FOUND_IN, "memory")
        return link

    async def _look_up(self, scope: Scope, code: str) -> Destination | None:
        """Look up a link. Raises TooManyRequests if it is not cached and the client is over its limit."""
        if self._resolver.cache.get(code) is None:
            self._limits.check_unknown_codes(scope)
        return await self._resolver.resolve(code)

    async def _record_access(self, scope: Scope, code: str, at: datetime, via: str | None) -> None:
        """Write the access to the spool. This must be finished before the redirect is sent."""
        address = self._proxies.client(scope)
        user_agent = header(scope, b"user-agent")[:MAX_USER_AGENT_LENGTH] or None
        with spool_span() as traceparent:
            await self._spool.append(
                code,
                at,
                user_agent,
                self._visitors.mask_address(address),
                header(scope, b"referer")[:MAX_REFERER_LENGTH] or None,
                self._visitors.hash(code, address, user_agent, at),
                self._proxies.request_id(scope, self._request_id_header),
                traceparent,
                via,
            )


def _forwards_path(link: Destination) -> bool:
    return link.options is not None and link.options.forwards_path


def _location(link: Destination, query: bytes, path: bytes, at: datetime, blocked_domains: BlockedDomains) -> bytes:
    """Return the URL to redirect to at this time.

    Raises NotStarted if the link has not started yet, and Gone if it no longer redirects.
    """
    options = link.options or _NO_OPTIONS
    has_expired = link.expires_at is not None and at >= link.expires_at
    if link.is_gone or (has_expired and options.expired_url is None):
        REDIRECTS.labels("gone").inc()
        is_blocked = any(blocked_domains.matches(url) for url in (link.target, options.expired_url) if url)
        raise (GoneAndBlocked if is_blocked else Gone)("This link has expired or was removed.")
    if options.starts_at is not None and at < options.starts_at:
        REDIRECTS.labels("unknown").inc()
        raise NotStarted("This link does not work yet.")
    if has_expired:
        return (options.expired_url or "").encode("ascii")
    return forwarded_target(link, path, query)


def unknown_link() -> NotFound:
    REDIRECTS.labels("unknown").inc()
    return NotFound("No link has this code.")
