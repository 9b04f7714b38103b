"""Responses and metrics of the fast path. They equal those of the framework, but parts are prepared in advance."""

import re

from starlette.requests import Request

from urlshortener.errors import ChannelUnavailable
from urlshortener.telemetry import FAST_REDIRECTS, REDIRECTS, REQUEST_SECONDS, REQUESTS, add_many, observe_many
from urlshortener.web.problems import problem_of, render_problem
from urlshortener.web.redirect.handler import redirect_headers

_ACCEPT = re.compile(rb"\r\n(accept|accept-language):[ \t]*([^\r]*)", re.IGNORECASE)
_REDIRECT = b"HTTP/1.1 307 Temporary Redirect\r\n"
_UNAVAILABLE = b"HTTP/1.1 503 Service Unavailable\r\n"


class Responses:
    """Creates the same responses as the framework and uvicorn, as bytes.

    A redirect consists of the location, and of the bytes before and after it, which are the same for all links. These
    bytes change only once a second, with the `Date` header.
    """

    def __init__(self, referrer_policy: str) -> None:
        lines = _lines(redirect_headers(b"{}", referrer_policy))
        self._before, _, self._after = (lines + b"\r\n").partition(b"{}")
        self._default_headers: list[tuple[bytes, bytes]] = []
        self._around = _REDIRECT + self._before, self._after

    def around_location(self, default_headers: list[tuple[bytes, bytes]]) -> tuple[bytes, bytes]:
        """Return the bytes before the location of a redirect, and those after it."""
        if default_headers is not self._default_headers:
            self._default_headers = default_headers
            self._around = _REDIRECT + _lines(default_headers) + self._before, self._after
        return self._around

    def unavailable(self, head: bytes, error: BaseException) -> bytes:
        """Return the 503 response to a request: as JSON or as an HTML page, depending on its Accept headers."""
        accept = [(name.lower(), value) for name, value in _ACCEPT.findall(head)]
        request = Request({"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": accept})
        assert isinstance(error, ChannelUnavailable), "the spool reports no other exception"
        response = render_problem(request, problem_of(error))
        return _UNAVAILABLE + _lines([*self._default_headers, *response.raw_headers]) + b"\r\n" + bytes(response.body)


def _lines(headers: list[tuple[bytes, bytes]]) -> bytes:
    return b"".join(b"%b: %b\r\n" % header for header in headers)


class RequestCounters:
    """Updates the same metrics as web/middleware/metrics.py, but once for a whole batch of requests."""

    def __init__(self, service_name: str) -> None:
        route = service_name, "/{code}"
        self._redirected = REDIRECTS.labels("found"), REQUESTS.labels(*route, "GET", "307"), FAST_REDIRECTS
        self._unavailable = REDIRECTS.labels("unavailable"), REQUESTS.labels(*route, "GET", "503")
        self._seconds = REQUEST_SECONDS.labels(*route)

    def add(
        self, count: int, seconds: float, error: BaseException | None, exemplar: dict[str, str] | None = None
    ) -> None:
        """Count requests. The exemplar refers to the trace of one of them."""
        for counter in self._redirected if error is None else self._unavailable:
            add_many(counter, count)
        observe_many(self._seconds, seconds, count, exemplar)
