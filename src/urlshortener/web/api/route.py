"""The route class of all API endpoints."""

from collections.abc import Callable, Coroutine
from typing import Any

from fastapi import APIRouter
from fastapi.exceptions import RequestValidationError
from fastapi.routing import APIRoute
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.web.api import openapi
from urlshortener.web.api.csv_body import CSV, read_csv_items
from urlshortener.web.api.known_names import check_parameters
from urlshortener.web.api.problem_schema import problems
from urlshortener.web.api.request_body import RequestBody, media_type_of
from urlshortener.web.api.validation import invalid_body, invalid_parameter
from urlshortener.web.auth import SECURITY_SCHEMES, ApiKeyAuth
from urlshortener.web.body import read_body


class ApiRoute(APIRoute):
    """A route that requires the API key and rejects unknown query parameters.

    FastAPI reads the body before it calls any dependency, so the first checks are made here: the API key, the query
    parameters, the size of the body, and whether the body can be parsed. `request.state.principal` tells handlers who
    has sent the request.
    """

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        options["responses"] = (options.get("responses") or {}) | problems(429)
        security: dict[str, Any] = {"security": [{name: []} for name in SECURITY_SCHEMES]}
        options["openapi_extra"] = security | (options.get("openapi_extra") or {})
        super().__init__(path, endpoint, **options)

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handle = super().get_route_handler()
        parameters = [
            parameter.alias
            for dependant in (self.dependant, *self.dependant.dependencies)
            for parameter in dependant.query_params
        ]
        body_model: Any = self.body_field.field_info.annotation if self.body_field else None

        async def handle_api_request(request: Request) -> Response:
            auth: ApiKeyAuth = request.app.state.auth
            request.state.principal = await auth.authenticate(request.scope)
            check_parameters(request, parameters)
            if body_model is not None:
                request = await _parse_body(request, body_model)
            try:
                response = await handle(request)
            except RequestValidationError as error:
                raise _invalid_request(error, body_model) from None
            if response.status_code != 204:
                response.raw_headers += _HEADERS
            return response

        return handle_api_request


class ParsedRequest(Request):
    """A request whose body has already been read and parsed.

    If the Content-Type is JSON, FastAPI validates the result of `json`. Otherwise, it validates the result of `body`.
    """

    def __init__(self, request: Request, body: Any, value: object) -> None:
        super().__init__(request.scope, request.receive)
        self._content = body
        self._value = value

    async def body(self) -> Any:
        return self._content

    async def json(self) -> object:
        return self._value


async def _parse_body(request: Request, body_model: type[RequestBody]) -> ParsedRequest:
    if media_type_of(request, body_model) == CSV:
        value = await read_csv_items(request)
        return ParsedRequest(request, value, value)
    body = await read_body(request, body_model.max_bytes)
    return ParsedRequest(request, body, body_model.parse(body))


def api_router(prefix: str, tag: str) -> APIRouter:
    """Return a router that creates an ApiRoute for each endpoint."""
    return APIRouter(prefix=prefix, tags=[tag], route_class=ApiRoute, generate_unique_id_function=openapi.operation_id)


# Responses must not be cached, and browsers must not interpret JSON with user input as HTML.
_HEADERS = [(b"cache-control", b"no-store"), (b"x-content-type-options", b"nosniff")]


def _invalid_request(error: RequestValidationError, body_model: type[RequestBody] | None) -> Exception:
    errors = error.errors()
    first = errors[0]
    if first["loc"][0] != "body" or body_model is None:
        return invalid_parameter(first)
    return invalid_body([{**each, "loc": each["loc"][1:]} for each in errors], error.body, body_model)
