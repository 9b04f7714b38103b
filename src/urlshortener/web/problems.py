"""Converts errors to responses: problem documents (RFC 9457) for programs, and HTML pages for browsers.

Below /api/, browsers also get problem documents.
"""

import dataclasses
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

import msgspec
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import Match

from urlshortener import errors
from urlshortener.errors import InvalidRequest, Unavailable, UrlShortenerError
from urlshortener.messages import Message
from urlshortener.web import pages
from urlshortener.web.dashboard import is_dashboard
from urlshortener.web.translation import language_of, load_catalogue, preload, translate, use_language

PROBLEM_TYPE = "application/problem+json"


class NotJson(errors.InvalidBody):
    """The body is not JSON. If it is JSON with invalid fields, the error is InvalidBody."""


class BodyTooLarge(InvalidRequest):
    code = "BODY_TOO_LARGE"


class UnsupportedMediaType(InvalidRequest):
    code = "UNSUPPORTED_MEDIA_TYPE"


class InvalidHost(InvalidRequest):
    code = "INVALID_HOST"


class SpeculativeRequest(InvalidRequest):
    """A prefetch or preview of a short link.

    The response has no `Retry-After`, because the visitor can follow the link at any time.
    """

    code = "SPECULATIVE_REQUEST"


_STATUS: dict[type[UrlShortenerError], int] = {
    NotJson: 400,
    InvalidHost: 400,
    errors.Unauthorized: 401,
    errors.Forbidden: 403,
    errors.NotFound: 404,
    errors.CodeTaken: 409,
    errors.Gone: 410,
    BodyTooLarge: 413,
    UnsupportedMediaType: 415,
    errors.TooManyRequests: 429,
    SpeculativeRequest: 503,
    InvalidRequest: 422,
    Unavailable: 503,
    UrlShortenerError: 500,
}

# Errors that the framework raises.
_FRAMEWORK_ERRORS = {
    404: ("NOT_FOUND", Message("There is nothing at this address.")),
    405: ("METHOD_NOT_ALLOWED", Message("This address does not support this method.")),
}


@dataclass(frozen=True, slots=True)
class Problem:
    """An error that is reported to the client."""

    status: int
    code: str
    detail: str
    field: str | None = None  # the invalid field, parameter or header, if any
    headers: Mapping[str, str] = dataclasses.field(default_factory=dict)
    page_key: str = ""  # selects the visitor's page in web/pages.py; by default, `code` does

    @property
    def title(self) -> str:
        return HTTPStatus(self.status).phrase

    def as_dict(self) -> dict[str, Any]:
        """Return the members of the problem document."""
        members = {
            "type": "about:blank",  # means that `title` is the name of the status; `code` identifies the problem
            "title": self.title,
            "status": self.status,
            "detail": str(self.detail),  # msgspec does not encode a Message
            "code": self.code,
        }
        return members if self.field is None else {**members, "field": self.field}

    def as_json(self) -> bytes:
        return msgspec.json.encode(self.as_dict())


_CLIENT_CLOSED_REQUEST = 499

# Responses must not be cached: a code that does not exist now may belong to a new link a second later.
_NO_STORE = {"Cache-Control": "no-store"}
NO_SNIFFING = {"X-Content-Type-Options": "nosniff"}  # browsers must not interpret JSON with user input as HTML

INTERNAL = Problem(500, "INTERNAL", Message("An unexpected error occurred. It was logged."))


def problem_body(status: int, code: str, detail: str) -> tuple[str, bytes]:
    """Return the reason phrase and the body of a problem, for responses that are sent without the framework."""
    problem = Problem(status, code, detail)
    return problem.title, problem.as_json()


def problem_of(error: UrlShortenerError) -> Problem:
    """Return the problem that describes an error to the client. Internal errors are reported without details."""
    status = next(_STATUS[kind] for kind in type(error).__mro__ if kind in _STATUS)
    if status == 500:
        return INTERNAL
    headers: dict[str, str] = {}
    if isinstance(error, Unavailable):
        headers["Retry-After"] = str(error.retry_after_seconds)
    if isinstance(error, errors.Unauthorized):
        headers["WWW-Authenticate"] = "Bearer"
    detail = error.message or Message("This is not possible at the moment.")
    page_key = pages.BLOCKED if isinstance(error, errors.GoneAndBlocked) else ""
    return Problem(status, error.code, detail, getattr(error, "field", None), headers, page_key)


async def problem_response(request: Request, problem: Problem) -> Response:
    """Return the problem as JSON, or as an HTML page for browsers unless the path begins with /api/."""
    if _gets_page(request):
        await preload(pages.load, language_of(request))
    elif is_dashboard(request.scope["path"]):  # script.js shows the detail
        await preload(load_catalogue, language_of(request))
        with use_language(language_of(request)):
            problem = dataclasses.replace(problem, detail=translate(problem.detail))
    return render_problem(request, problem)


def _gets_page(request: Request) -> bool:
    return not request.scope["path"].startswith("/api/") and pages.wants_page(request.headers.getlist("accept"))


def render_problem(request: Request, problem: Problem) -> Response:
    """A synchronous version of `problem_response`.

    If the templates or translations for the page are not loaded yet, loading them blocks the event loop.
    """
    headers = {**_NO_STORE, **problem.headers}
    if _gets_page(request):
        if is_dashboard(request.scope["path"]):
            html = pages.dashboard_problem_page(problem.status, problem.detail, language_of(request))
        else:
            html = pages.problem_page(problem.status, problem.page_key or problem.code, language_of(request))
        return pages.page(html, problem.status, {**headers, "Vary": "Accept, Accept-Language"})
    if not request.scope["path"].startswith("/api/"):
        headers["Vary"] = "Accept"
    return Response(problem.as_json(), problem.status, {**headers, **NO_SNIFFING}, PROBLEM_TYPE)


def closed_response() -> Response:
    """Return a response for a client that has disconnected. Only metrics, logs and traces contain its status."""
    return Response(status_code=_CLIENT_CLOSED_REQUEST)


async def _handle_our_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, UrlShortenerError)
    return await problem_response(request, problem_of(error))


async def _handle_framework_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    code, detail = _FRAMEWORK_ERRORS.get(error.status_code, ("REFUSED", Message("The request is not valid.")))
    headers = dict(error.headers or {})
    if error.status_code == 405:
        headers["Allow"] = ", ".join(_allowed_methods(request))
    elif error.status_code == 404 and request.scope["path"].startswith("/api/"):
        detail = Message("This API path does not exist. See /docs for the available paths.")
    return await problem_response(request, Problem(error.status_code, code, detail, headers=headers))


async def _handle_unexpected_error(request: Request, error: Exception) -> Response:
    return await problem_response(request, INTERNAL)  # web/middleware/metrics.py logs it


async def _handle_disconnect(request: Request, error: Exception) -> Response:
    return closed_response()


HANDLERS: dict[Any, Callable[[Request, Exception], Any]] = {
    UrlShortenerError: _handle_our_error,
    HTTPException: _handle_framework_error,
    ClientDisconnect: _handle_disconnect,
    Exception: _handle_unexpected_error,
}


def _allowed_methods(request: Request) -> list[str]:
    """Return the methods of all routes that match the path. The framework only reports those of the first route."""
    methods: set[str] = set()
    for route in request.app.router.routes:
        if route.matches(request.scope)[0] is not Match.NONE:
            methods |= getattr(route, "methods", None) or set()
    return sorted(methods)


def json_response(value: object, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    """Return a response with compact JSON, which must not be cached."""
    headers = {**_NO_STORE, **NO_SNIFFING, **(headers or {})}
    return Response(msgspec.json.encode(value), status, headers, "application/json")
