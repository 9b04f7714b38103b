"""The description of error responses in the OpenAPI documents."""

from dataclasses import dataclass
from typing import Annotated, Any

from pydantic import Field, TypeAdapter, with_config

from urlshortener.web.problems import PROBLEM_TYPE

OMITTED: Any = None
"""The default of a field that may be missing but is never null."""


@with_config(
    json_schema_extra={
        "example": {
            "type": "about:blank",
            "title": "Unprocessable Entity",
            "status": 422,
            "detail": "limit must be at most 100.",
            "code": "INVALID_PARAMETER",
            "field": "limit",
        }
    }
)
@dataclass(frozen=True, slots=True)
class Problem:
    """An error, as in RFC 9457. Programs should rely on `code`; `detail` is for people."""

    type: Annotated[str, Field(description="Always about:blank.")]
    title: Annotated[str, Field(description="The name of the HTTP status.")]
    status: int
    detail: str
    code: Annotated[str, Field(description="The kind of error, as a stable name in capitals.")]
    field: Annotated[str, Field(description="The invalid field, parameter or header, if any.")] = OMITTED


PROBLEM_SCHEMA = TypeAdapter(Problem).json_schema()
_CONTENT = {PROBLEM_TYPE: {"schema": {"$ref": "#/components/schemas/Problem"}}}
_DESCRIPTIONS = {
    400: "The body is not JSON (`INVALID_BODY`), or the Host header is not a host name (`INVALID_HOST`).",
    401: "The API key is missing or wrong (`UNAUTHORIZED`).",
    403: "The role of the API key does not allow this (`FORBIDDEN`).",
    404: "The link, tag, key or person does not exist (`NOT_FOUND`).",
    409: "The code is in use, or belongs to a deleted link (`CODE_TAKEN`).",
    410: "The link has expired, or was disabled or deleted (`GONE`).",
    413: "The body is too large (`BODY_TOO_LARGE`).",
    415: "The Content-Type is not supported (`UNSUPPORTED_MEDIA_TYPE`).",
    422: (
        "A field or parameter is unknown or invalid (`INVALID_BODY`, `INVALID_PARAMETER`). For links, also: the URL is "
        "invalid (`INVALID_URL`) or blocked (`DOMAIN_BLOCKED`), the code is invalid (`INVALID_CODE`), or the "
        "idempotency key was used with another body (`KEY_REUSED`)."
    ),
    429: "There were too many requests (`TOO_MANY_REQUESTS`). Try again later.",
    500: "An unexpected error, which was logged (`INTERNAL`).",
    503: "Temporarily unavailable. Try again. With `OUTCOME_UNKNOWN`, the change may have been made.",
}


def problems(*statuses: int) -> dict[int | str, dict[str, Any]]:
    """Return the `responses` of a route that can fail with these statuses. 500 is always included.

    401 implies 403, because no operation is allowed for every role.
    """
    implied = (403, 500) if 401 in statuses else (500,)
    responses: dict[int | str, dict[str, Any]] = {
        status: {"description": _DESCRIPTIONS[status], "content": _CONTENT} for status in sorted({*statuses, *implied})
    }
    for status in {429, 503} & responses.keys():
        wait = {"description": "Seconds to wait.", "schema": {"type": "string"}}
        responses[status]["headers"] = {"Retry-After": wait}
    return responses
