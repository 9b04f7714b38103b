"""Reads request bodies, with a size limit."""

import re

from starlette.requests import ClientDisconnect, Request

from urlshortener.messages import Message
from urlshortener.web.problems import BodyTooLarge
from urlshortener.web.trusted_proxies import first_header

_LENGTH = re.compile(r"[0-9]+", re.ASCII)


async def read_body(request: Request, max_bytes: int) -> bytes:
    """Read the body. Raises BodyTooLarge if the body is larger than `max_bytes`, or ClientDisconnect."""
    declared = first_header(request.scope, b"content-length") or ""
    if _LENGTH.fullmatch(declared) and (len(declared) > 9 or int(declared) > max_bytes):
        raise _too_large(max_bytes)
    parts: list[bytes] = []
    size, has_more = 0, True
    while has_more:  # the bytes are also counted, because Content-Length may be missing
        message = await request.receive()
        if message["type"] == "http.disconnect":
            raise ClientDisconnect
        parts.append(message.get("body", b""))
        size += len(parts[-1])
        if size > max_bytes:
            raise _too_large(max_bytes)
        has_more = message.get("more_body", False)
    return b"".join(parts)


def _too_large(max_bytes: int) -> BodyTooLarge:
    limit = f"{max_bytes >> 20} MiB" if max_bytes >> 20 else f"{max_bytes >> 10} KiB"
    return BodyTooLarge(Message("The body is larger than %(limit)s.", limit=limit))
