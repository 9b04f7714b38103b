"""Logs a warning if forwarded headers are ignored. The setting TRUSTED_PROXIES may then be missing or wrong."""

import re

from urlshortener.telemetry import LOG

_HEADER = re.compile(rb"\n(x-forwarded-(?:for|host|proto)|forwarded):", re.IGNORECASE)


class IgnoredHeader:
    """Logs a forwarded header from a client that is not a trusted proxy, once per process."""

    is_logged = False

    @classmethod
    def look_for(cls, peer: str | None, request: bytes) -> None:
        """Log the first forwarded header in a request, if there is one.

        Do not call this for every redirect: searching the headers is slow.
        """
        found = None if cls.is_logged else _HEADER.search(request.partition(b"\r\n\r\n")[0])
        if found is None:
            return
        cls.is_logged = True
        hint = "If this client is your reverse proxy, add its address or network to TRUSTED_PROXIES."
        LOG.warning("forwarded_header_ignored", extra={"header": found[1].decode(), "client": peer, "hint": hint})
