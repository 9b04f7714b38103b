"""Counts requests, measures their duration, and converts unexpected errors to responses."""

import time
from collections.abc import Sequence
from typing import Any

from prometheus_client import Counter, Histogram
from starlette.requests import Request
from starlette.routing import BaseRoute, Route
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from urlshortener.telemetry import LOG, REQUEST_SECONDS, REQUESTS, current_exemplar, set_log_context
from urlshortener.web.problems import INTERNAL, problem_response
from urlshortener.web.trusted_proxies import header

METHODS = frozenset(("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"))

SPECULATIVE = "speculative"
"""The route label of prefetch and preview requests for short links. They have their own label, because their 503
responses are not errors. A handler sets it as `route_template` in the scope."""

_MAX_REQUEST_ID_LENGTH = 64


class MetricsMiddleware:
    """Measures every request, and handles all exceptions.

    An unexpected error is logged with its traceback, and the client gets a problem response without details. The
    middleware adds `route_template` and `response_status` to the scope, for outer middleware.
    """

    def __init__(self, app: ASGIApp, routes: Sequence[BaseRoute], service_name: str) -> None:
        self._app = app
        self._service_name = service_name
        self._metrics: dict[tuple[str, str, int], tuple[Counter, Histogram]] = {}
        # The label of a request is the template of its route, such as `/{code}`. The path would add a value for each
        # link.
        self._templates: dict[Any, str] = {route.endpoint: route.path for route in routes if isinstance(route, Route)}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return
        if scope["path"].endswith("\n"):
            # The `$` in a route's pattern also matches before a newline at the end, so `/docs%0A` would reach `/docs`.
            # A second newline prevents this.
            scope["path"] += "\n"
        set_log_context(lambda: _log_context(scope))
        status = 0
        start = time.perf_counter()

        async def send_and_note_status(message: Message) -> None:
            nonlocal status
            status = message.get("status", status)
            await send(message)

        try:
            await self._app(scope, receive, send_and_note_status)
        except Exception as error:
            extra = {"service": self._service_name, "route": self._route(scope), "method": scope["method"]}
            LOG.error("unexpected_error", exc_info=error, extra=extra)
            if not status:
                response = await problem_response(Request(scope), INTERNAL)
                await response(scope, receive, send_and_note_status)
        finally:
            self._measure(scope, status, time.perf_counter() - start)

    def _route(self, scope: Scope) -> str:
        return scope.get("route_template") or self._templates.get(scope.get("endpoint"), "unmatched")

    def _measure(self, scope: Scope, status: int, seconds: float) -> None:
        route = scope["route_template"] = self._route(scope)
        scope["response_status"] = status
        method = scope["method"] if scope["method"] in METHODS else "other"
        requests, durations = self._metrics_of(route, method, status)
        requests.inc()
        durations.observe(seconds, current_exemplar())

    def _metrics_of(self, route: str, method: str, status: int) -> tuple[Counter, Histogram]:
        """Return the metrics with these labels. They are cached, because `labels` takes longer than counting."""
        metrics = self._metrics.get((route, method, status))
        if metrics is None:
            metrics = self._metrics[route, method, status] = (
                REQUESTS.labels(self._service_name, route, method, str(status)),
                REQUEST_SECONDS.labels(self._service_name, route),
            )
        return metrics


def _log_context(scope: Scope) -> dict[str, str]:
    """Return the request id that the client or a proxy has sent, if any. The trace id is added to logs elsewhere."""
    request_id = header(scope, b"x-request-id")
    return {"request_id": request_id[:_MAX_REQUEST_ID_LENGTH]} if request_id else {}
