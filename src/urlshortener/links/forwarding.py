"""Adds the query and the path of a request to the target of a link.

All values are bytes, because they are copied into the Location header. If the result would be longer than a target may
be, the target is returned unchanged.
"""

import re
from urllib.parse import quote_from_bytes, unquote_to_bytes

import ada_url

from urlshortener.links.link import Destination
from urlshortener.links.target_url import MAX_TARGET_BYTES

QR_PARAMETER = b"qr"
"""The first query parameter of the short URL in a QR code. It marks the access as a scan, and is not forwarded."""

# All printable ASCII characters except those that browsers escape in queries: space, " # ' < and >.
_SAFE_IN_QUERY = "!$%&()*+,-./:;=?@[\\]^_`{|}~"
_HAS_HOST = re.compile(rb"[^:]+://[^/?#]")


def forwarded_target(link: Destination, path: bytes, query: bytes) -> bytes:
    """Return the target with the visitor's path and the forwarded parameters. `query` must be escaped."""
    location = link.target.encode("ascii")
    if path:
        location = append_path(location, path)
    if query and link.appends_query:
        location = append_query(location, query)
    if query and link.options and link.options.merges_query:
        location = merge_query(location, query)
    return location


def without_qr_parameter(query: bytes) -> tuple[bytes, bool]:
    """Return the query without the parameter that marks a scan, and whether the query had this parameter."""
    first, _, rest = query.partition(b"&")
    return (rest, True) if first.partition(b"=")[0] == QR_PARAMETER else (query, False)


def escape_query(query: bytes) -> bytes:
    """Escape the characters that browsers escape. Existing escapes are kept."""
    return quote_from_bytes(query, safe=_SAFE_IN_QUERY).encode()


def append_query(target: bytes, query: bytes) -> bytes:
    """Add an escaped query to a target that has none, before its fragment."""
    url, separator, fragment = target.partition(b"#")
    return _unless_too_long(b"%b?%b%b%b" % (url, query, separator, fragment), target)


def merge_query(target: bytes, query: bytes) -> bytes:
    """Add the parameters of an escaped query to the target, except those that the target already has."""
    url, separator, fragment = target.partition(b"#")
    own = url.partition(b"?")[2]
    own_names = {_name(parameter) for parameter in own.split(b"&")}
    added = [parameter for parameter in query.split(b"&") if parameter and _name(parameter) not in own_names]
    joined = b"&".join([url, *added] if own else [url + b"&".join(added)])
    return _unless_too_long(joined + separator + fragment, target)


def append_path(target: bytes, path: bytes) -> bytes:
    """Add an absolute path to the path of the target. Dot segments cannot lead out of the target's path.

    A target without a host is not changed, because the visitor could choose the host, or add a recipient to `mailto:`.
    """
    if not _HAS_HOST.match(target):
        return target
    end = min((place for mark in b"?#" if (place := target.find(mark)) >= 0), default=len(target))
    resolved = ada_url.URL("http://host" + path.decode("utf-8", "replace")).pathname.encode()
    return _unless_too_long(target[:end].rstrip(b"/") + resolved + target[end:], target)


def _name(parameter: bytes) -> bytes:
    return unquote_to_bytes(parameter.partition(b"=")[0].replace(b"+", b" "))


def _unless_too_long(location: bytes, target: bytes) -> bytes:
    return location if len(location) <= MAX_TARGET_BYTES else target
