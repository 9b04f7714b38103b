"""Parses the head (request line and headers) of plain requests with regular expressions, for the fast path.

All other requests are rejected here, and left to the HTTP parser. So a valid request may be rejected. But if a request
is accepted, the result must be exactly that of an HTTP parser. Therefore, only one method, one version and one line
ending are accepted, and no header that changes how a request is processed. If the value of a header is needed, the
header must not be repeated, and the value must not have spaces around it.
"""

import re
from collections.abc import Callable
from typing import TypeAlias

from urlshortener.events.event import MAX_REFERER_LENGTH, MAX_USER_AGENT_LENGTH
from urlshortener.links.forwarding import QR_PARAMETER
from urlshortener.web.limited_protocol import MAX_HEADERS, MAX_PIPELINED
from urlshortener.web.redirect.handler import PURPOSE_HEADERS

MAX_BYTES = 16 * 1024  # maximum size of the input for a reader

_END = b"\r\n\r\n"
_CONTROL = frozenset([*range(32), 127]) - {ord("\t")}
_TEXT = bytes(byte for byte in range(256) if byte not in _CONTROL)

# Rejects two kinds of queries: those with characters that must be escaped, and those that mark the scan of a QR code.
_QUERY = rb"\?(?!%b[=& ])([!$-&(-;=?-~]*+)" % QR_PARAMETER
_REQUEST_LINE = rb"GET /([A-Za-z0-9_-]{1,64}+)(?:%b)? HTTP/1\.1\r\n" % _QUERY

_CAPTURED = {
    b"user-agent": rb"(?![ \t])([^\r]{1,%d}+)(?<![ \t])" % MAX_USER_AGENT_LENGTH,
    b"referer": rb"(?![ \t])([^\r]{1,%d}+)(?<![ \t])" % MAX_REFERER_LENGTH,
}
_CAPTURED_FROM_PROXIES = {
    b"x-forwarded-for": rb"([^\r]{1,256}+)",
    b"traceparent": rb"(00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})",
}
# Like REQUEST_ID in events/event.py, but without characters that JSON escapes.
_REQUEST_ID = rb"([!#-+\--\[\]-~]{1,64}+)"

# Exactly one Host header is required. Nearly all clients send it first, so this case has a separate, faster pattern.
_HOST = rb"[hH](?i:ost): [A-Za-z0-9._-]++(?::[0-9]*+)?"
# Groups 1 to 7 capture values. Group 8 captures an empty string after a Host header, so that a second Host header can
# be rejected.
_HOST_LATER = rb"(?(8)(?!))%b()" % _HOST

_IN_NAMES = rb"[!#$%&'*+\-.^_`|~0-9A-Za-z]"

# Headers that may require another response than a plain redirect. Requests with them are rejected, except for the
# common values in _ACCEPTED.
_SPECIAL = [b"connection", b"proxy-connection", b"content-length", b"transfer-encoding", b"upgrade", b"expect"]
_SPECIAL += PURPOSE_HEADERS
_ACCEPTED = [rb"[cC](?i:onnection: keep-alive)", rb"[uU](?i:pgrade-insecure-requests): 1"]


# The values that are needed: code, query, User-Agent, Referer, X-Forwarded-For, traceparent, and the request ID of the
# proxy. Missing values are empty.
PlainHead: TypeAlias = tuple[bytes, bytes, bytes, bytes, bytes, bytes, bytes]

# Splits the input into requests, and returns the head of each: parsed, and as received. If any part of the input is not
# a plain request, the list is empty.
Reader: TypeAlias = Callable[[bytes], list[tuple[PlainHead, bytes]]]


def has_plain_lines(data: bytes) -> bool:
    """Return whether CR and LF only occur as pairs, and there are no other control characters except tabs.

    This must be true for the input of a reader. It is a separate function, because one call for the joined input of a
    batch takes half as long as a call for each request.
    """
    control = data.translate(None, _TEXT)
    return control == b"\r\n" * (len(control) // 2)


def reader(request_id_header: str | None) -> Reader:
    """Create a reader for requests from trusted proxies, which send request IDs in the header `request_id_header`.

    If `request_id_header` is None, create a reader for requests from other clients.

    `has_plain_lines` must be true for the input of the reader. Then there is no LF without a CR, so `[^\\r]` matches
    all characters of a line.
    """
    host_first = _head(request_id_header, is_host_first=True).fullmatch
    host_later = _head(request_id_header, is_host_first=False).fullmatch

    def parse(text: bytes) -> PlainHead | None:
        head = host_first(text) or host_later(text)
        return head and head.groups(b"")[:7]  # type: ignore[return-value]

    def read(data: bytes) -> list[tuple[PlainHead, bytes]]:
        if head := host_first(data):
            return [(head.groups(b""), data)]  # type: ignore[list-item]
        if head := host_later(data):
            return [(head.groups(b"")[:7], data)]  # type: ignore[list-item]
        *texts, rest = [text + _END for text in data.split(_END, MAX_PIPELINED + 1)]
        if len(texts) > MAX_PIPELINED:
            return []
        heads = [(plain, text) for text in texts if (plain := parse(text))]
        return heads if rest == _END and len(heads) == len(texts) else []

    return read


def _head(request_id_header: str | None, *, is_host_first: bool) -> re.Pattern[bytes]:
    """Return a pattern for the request line, all headers and the empty line. Its groups are those of a PlainHead."""
    captured = dict(_CAPTURED)
    if request_id_header is not None:
        captured |= _CAPTURED_FROM_PROXIES | {request_id_header.lower().encode(): _REQUEST_ID}
    special = [*_SPECIAL, *captured, b"host"]
    lines = [
        # Most headers can be recognised as ordinary by a single letter: the first one, or the first one after `Sec-` or
        # `X-`. Browsers and proxies send many of these headers, so their patterns come first.
        *[_ordinary_header(prefix, special) for prefix in (b"", b"sec-", b"x-")],
        *[
            rb"%b(?(%d)(?!)): %b" % (_name(name), group, value)
            for group, (name, value) in enumerate(captured.items(), 3)
        ],
        *[rb"(?!)()"] * (5 - len(captured)),  # never match, but keep the number of groups the same
        *_ACCEPTED,
        rb"(?!%b)%b++:[^\r]*+" % (b"|".join(_name(name) + b":" for name in special), _IN_NAMES),
    ]
    start, end = (_HOST + rb"\r\n", b"") if is_host_first else (b"", b"(?(8)|(?!))")
    if not is_host_first:
        lines.append(_HOST_LATER)
    # The lookbehind is needed for Python 3.11, where a possessive repetition may include what its last, failed attempt
    # has matched (python/cpython#100061). Without it, the headers could end right after `Connection:`.
    rest = rb"(?:(?:%b)\r\n){0,%d}+(?<=\n)\r\n" % (b"|".join(lines), MAX_HEADERS - 1)
    return re.compile(_REQUEST_LINE + start + rest + end)


def _ordinary_header(prefix: bytes, special: list[bytes]) -> bytes:
    """Return a pattern for header names with this prefix, whose next letter rules out all special headers."""
    taken = {name[len(prefix)] for name in special if name.startswith(prefix)}
    letters = bytes(letter for letter in range(ord("a"), ord("z") + 1) if letter not in taken)
    return rb"%b[%b%b]%b*+:[^\r]*+" % (prefix and _name(prefix), letters, letters.upper(), _IN_NAMES)


def _name(name: bytes) -> bytes:
    """Return a pattern for a header name regardless of case. The set for the first letter makes it faster."""
    first, rest = re.escape(name[:1]), re.escape(name[1:])
    return rb"[%b%b](?i:%b)" % (first, first.upper(), rest)
