"""The fast path: answers plain requests for short links without the HTTP parser and the framework.

**The idea.** Nearly all requests for short links are plain: `GET`, a code, and the headers that browsers and proxies
send. So all input is checked here before it reaches the HTTP parser. A request is answered here if request_head.py can
parse it completely and its link is cached. **All other input is passed to the framework unchanged**: incomplete
requests, other methods or versions, bodies, upgrades, codes that are not cached, expired links, and requests that are
selected for the access log. For the requests that are answered here, the framework would produce the same response,
event and spans. tests/web/test_fast_path.py checks this, also with random input.

**Batches.** All requests that arrive in one event-loop iteration are handled together at the beginning of the next
iteration, and their events are written to the spool with one `write`. The responses are sent immediately afterwards or,
with SPOOL_MODE=strict, when the events are confirmed or counted. A batch contains the input of at most 128 connections,
so that the data fits into the CPU cache.

**Order.** A connection must receive its responses in the order of its requests. So while a request is in a batch,
further input from its connection is buffered, and reading is paused. While the framework is handling a request, all
further input from its connection is also passed to the framework.
"""

import asyncio
import math
import time
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import lru_cache
from typing import Any, NamedTuple, TypeAlias

import msgspec

from urlshortener.events.event import PlainAccess
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors
from urlshortener.links.cache import microseconds
from urlshortener.links.resolver import LinkResolver
from urlshortener.web.ignored_headers import IgnoredHeader
from urlshortener.web.limited_protocol import LimitedProtocol
from urlshortener.web.middleware.tracing import SLOW_SECONDS, Tracing
from urlshortener.web.redirect import request_head
from urlshortener.web.redirect.fast_responses import RequestCounters, Responses
from urlshortener.web.redirect.fast_tracing import FastTracing, TracedBatch
from urlshortener.web.redirect.request_head import MAX_BYTES, PlainHead, has_plain_lines
from urlshortener.web.trusted_proxies import TrustedProxies

_MAX_BATCH = 128
_MAX_ADDRESSES = 16_384
_MAX_HEADER_VALUES = 4_096

# The client's IP address: in full for the hash of the visitor, and as JSON for events (normally truncated).
# A NamedTuple would be slower to unpack.
ClientAddress: TypeAlias = tuple[bytes, bytes]


class _Batch(NamedTuple):
    """When the first request of a batch arrived: as a date, by `perf_counter`, and in nanoseconds since 1970."""

    at: datetime
    started: float
    started_ns: int


# The connection, the location to redirect to, and the head of the request (request line and headers), first parsed and
# then as received.
_Redirect: TypeAlias = "tuple[FastProtocol, bytes, PlainHead, bytes]"


class FastRedirects:
    """The state that all connections to the main port of shortener-service share.

    `is_logged` decides for each request whether it must appear in the access log. If so, the request is passed to the
    framework, which writes the log.
    """

    def __init__(
        self,
        resolver: LinkResolver,
        spool: Spool,
        visitors: Visitors,
        proxies: TrustedProxies,
        *,
        referrer_policy: str,
        request_id_header: str,
        service_name: str,
        now: Callable[[], datetime],
        is_logged: Callable[[], bool] | None = None,
        tracing: Tracing | None = None,
    ) -> None:
        self._live_location = resolver.live_location
        self._code_of_alias = resolver.code_of_alias
        self._spool = spool
        self._visitors = visitors
        self._proxies = proxies
        self._now = now
        self._is_logged = is_logged
        self._tracing = None if tracing is None else FastTracing(tracing)
        self._responses = Responses(referrer_policy)
        self._counters = RequestCounters(service_name)
        self._addresses: dict[bytes, ClientAddress] = {}  # the keys are X-Forwarded-For headers
        self._batch: _Batch | None = None
        self.received: list[tuple[FastProtocol, bytes]] = []  # input of the current batch
        self._read_trusted = request_head.reader(request_id_header)
        self._read_untrusted = request_head.reader(None)

    def connection(self, *args: Any, **kwargs: Any) -> "FastProtocol":
        """Create the protocol for a new connection."""
        return FastProtocol(*args, redirects=self, **kwargs)

    def reader(self, peer: str | None) -> request_head.Reader:
        """Return the function that parses requests from this address.

        The function ignores forwarded headers unless this is the address of a trusted proxy.
        """
        return self._read_trusted if self.trusts(peer) else self._read_untrusted

    def trusts(self, peer: str | None) -> bool:
        """Return whether this is the address of a trusted proxy."""
        return self._proxies.is_trusted(peer)

    def client_address(self, peer: str | None, forwarded_for: bytes = b"") -> ClientAddress:
        """Return the address of the client, which may be connected through the proxy `peer`."""
        address = self._proxies.address(peer, forwarded_for.decode("latin-1"))
        return (address or "").encode(), msgspec.json.encode(self._visitors.mask_address(address))

    def _forwarded_address(self, connection: "FastProtocol", forwarded_for: bytes) -> ClientAddress:
        """Return the client's address from the X-Forwarded-For header of a trusted proxy, and cache it."""
        address = self.client_address(connection.peer, forwarded_for)
        if address == connection.address:  # the header contains no valid address
            return address
        if len(self._addresses) >= _MAX_ADDRESSES:
            self._addresses.clear()  # simpler than an LRU cache, which would be slower for every request
        return self._addresses.setdefault(forwarded_for, address)

    def start_batch(self, loop: asyncio.AbstractEventLoop) -> None:
        """Start a batch. Call this when its first request arrives."""
        self._batch = _Batch(self._now(), time.perf_counter(), time.time_ns())
        loop.call_soon(self.process_batch)

    def process_batch(self) -> None:
        """Write the events of the received requests to the spool, and then send the responses."""
        batch, received = self._batch, self.received[:]
        if batch is None:  # the batch was full and has already been processed
            return
        self._batch = None
        self.received.clear()
        try:
            redirects = self._find_redirects(received, microseconds(batch.at))
            events = self._create_events(redirects, batch.at)
        except Exception:  # a bug: close the connections, because they would never receive a response
            for connection, _ in received:
                connection.transport.abort()
            raise
        if not redirects:
            return
        traced = None if self._tracing is None else self._tracing.start_batch(redirects, batch.started_ns)
        if traced is not None:
            traced.add_traceparents(events)
        written = self._spool.append_plain(batch.at, events)
        if written.done():
            self._respond(redirects, traced, batch, written.exception())
        else:
            written.add_done_callback(lambda written: self._respond(redirects, traced, batch, written.exception()))

    def _find_redirects(self, received: "Sequence[tuple[FastProtocol, bytes]]", now: int) -> list[_Redirect]:
        """Return the plain requests for cached links that redirect now. Pass all other input to the framework."""
        are_plain = has_plain_lines(b"".join([data for _, data in received]))
        parsed = [connection.read(data) if are_plain or has_plain_lines(data) else [] for connection, data in received]
        redirects: list[_Redirect] = []
        for (connection, data), heads in zip(received, parsed, strict=True):
            before = len(redirects)
            for head, raw in heads:
                location = self._live_location(head[0], head[1], now)
                if location is None and (code := self._code_of_alias(head[0])) is not None:
                    head = (code, *head[1:])  # noqa: PLW2901 (the access is recorded with the code of the link)
                    location = self._live_location(code, head[1], now)
                if location is None or (self._is_logged is not None and self._is_logged()):
                    del redirects[before:]
                    break
                redirects.append((connection, location, head, raw))
            if len(redirects) > before:
                connection.pending = len(heads)
            else:
                connection.loop.call_soon(connection.fall_back, data)
        return redirects

    def _create_events(self, redirects: Sequence[_Redirect], at: datetime) -> list[PlainAccess]:
        """Return the access events, without the fields that the spool adds.

        Each step is done for all events before the next step begins, so that its code and data stay in the CPU cache.
        """
        known = self._addresses.get
        addresses = [
            (known(head[4]) or self._forwarded_address(connection, head[4])) if head[4] else connection.address
            for connection, _, head, _ in redirects
        ]
        agents = [_header_value(head[2]) for _, _, head, _ in redirects]
        visits = [
            (head[0], address, text)
            for (_, _, head, _), (address, _), (_, text) in zip(redirects, addresses, agents, strict=True)
        ]
        visitors = self._visitors.hash_batch(visits, at)
        return [
            (
                code,
                agent,
                address,
                _header_value(referer)[0],
                visitor,
                b',"request_id":"%b"' % request_id if request_id else b"",
            )
            for (_, _, (code, _, _, referer, _, _, request_id), _), (_, address), (agent, _), visitor in zip(
                redirects, addresses, agents, visitors, strict=True
            )
        ]

    def _respond(
        self, redirects: list[_Redirect], traced: TracedBatch | None, batch: _Batch, error: BaseException | None
    ) -> None:
        """Send the responses. `error` is set if the spool is strict and the events were not confirmed in time."""
        if traced is not None:
            traced.end_spooling(error)
        start, end = self._responses.around_location(redirects[0][0].server_state.default_headers)
        idle_until = redirects[0][0].idle_until()
        for connection, location, _, raw in redirects:
            response = b"".join((start, location, end)) if error is None else self._responses.unavailable(raw, error)
            connection.respond(response, idle_until)
        seconds = time.perf_counter() - batch.started
        self._counters.add(len(redirects), seconds, error, None if traced is None else traced.exemplar)
        status = 307 if error is None else 503
        if traced is not None:
            traced.finish(status)
        if self._tracing is not None and (error is not None or seconds > SLOW_SECONDS):
            untraced = [one for place, one in enumerate(redirects) if traced is None or place not in traced]
            self._tracing.record_unsampled(untraced, status, batch.started_ns, seconds)


@lru_cache(_MAX_HEADER_VALUES)
def _header_value(header: bytes) -> tuple[bytes, bytes]:
    """Return the value as JSON for the event, and as UTF-8 for the hash of the visitor."""
    text = header.decode("latin-1")
    return msgspec.json.encode(text or None), text.encode()


class FastProtocol(LimitedProtocol):
    """A connection to the main port of shortener-service."""

    def __init__(self, *args: Any, redirects: FastRedirects, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._redirects = redirects
        self._received = redirects.received
        self._buffered = b""  # input that was received while responses were pending
        self._is_shutting_down = False
        self.pending = 0  # number of responses that wait for the spool; at least 1 while input is in a batch
        self.peer: str | None = None
        self.address: ClientAddress = b"", b"null"
        self.read = redirects.reader(None)

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.peer = self.client[0] if self.client else None
        self.address = self._redirects.client_address(self.peer)
        self.read = self._redirects.reader(self.peer)
        if not IgnoredHeader.is_logged and not self._redirects.trusts(self.peer):
            self.read = self._read_first

    def _read_first(self, data: bytes) -> list[tuple[PlainHead, bytes]]:
        """Parse the first input of a connection, and warn about forwarded headers from an untrusted client.

        The search is slow, so later input is parsed without it.
        """
        self.read = self._redirects.reader(self.peer)
        IgnoredHeader.look_for(self.peer, data)
        return self.read(data)

    def _use_framework(self, data: bytes) -> None:
        """Warn about forwarded headers from an untrusted client, and pass the input to the HTTP parser."""
        if not IgnoredHeader.is_logged and not self._redirects.trusts(self.peer):
            IgnoredHeader.look_for(self.peer, data)
        super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self._buffered = b""
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if self.pending or self.flow.write_paused:
            self._buffered += data
            self.flow.pause_reading()
        elif self._bytes or (self.cycle is not None and not self.cycle.response_complete):
            super().data_received(data)  # the framework is still handling earlier input
        elif len(data) > MAX_BYTES or not data.startswith(b"GET /"):
            self._use_framework(data)  # cannot be a plain request
        else:
            self.pending = 1  # process_batch sets the exact number
            if not self._received:
                self._redirects.start_batch(self.loop)
            self._received.append((self, data))
            if len(self._received) == _MAX_BATCH:
                self._redirects.process_batch()

    def fall_back(self, data: bytes) -> None:
        """Pass this input to the framework, and then continue with the buffered input."""
        self.pending = 0
        self._use_framework(data)
        if self._buffered:
            self._resume()
        if self._is_shutting_down:
            super().shutdown()

    def respond(self, response: bytes, idle_until: float) -> None:
        """Send a pending response. After the last one, continue with the buffered input."""
        self.pending -= 1
        if self.transport.is_closing():
            return
        if self._is_shutting_down and not self.pending:
            head, blank, body = response.partition(b"\r\n\r\n")
            self.transport.write(head + b"\r\nconnection: close" + blank + body)
            self.transport.close()
            return
        self.transport.write(response)
        self.due_at = idle_until
        if self._buffered:
            self._resume()

    def _resume(self) -> None:
        if self.pending or self.flow.write_paused or self.transport.is_closing():
            return
        data, self._buffered = self._buffered, b""
        self.flow.resume_reading()
        if data:
            self.data_received(data)

    def pause_writing(self) -> None:
        """Stop reading requests, because the client does not read its responses."""
        super().pause_writing()
        self.flow.pause_reading()

    def resume_writing(self) -> None:
        super().resume_writing()
        self._resume()

    def idle_since(self) -> float:
        return math.inf if self.pending else super().idle_since()

    def on_timeout(self) -> None:
        if not self.pending:
            super().on_timeout()

    def shutdown(self) -> None:
        if self.pending:
            self._is_shutting_down = True
        else:
            super().shutdown()
