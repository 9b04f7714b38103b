"""Parses JSON request bodies.

This is done with msgspec, which is fast. If msgspec rejects a body, the standard library parses it again. That parser
accepts some invalid strings, so the error can name the field that contains one.
"""

import json
import re
from typing import Any, ClassVar

import msgspec
from pydantic import BaseModel, ConfigDict
from starlette.requests import Request

from urlshortener.web.problems import NotJson, UnsupportedMediaType
from urlshortener.web.trusted_proxies import first_header

_SURROGATE = re.compile("[\ud800-\udfff]")
_UNDECODABLE = re.compile("[\udc80-\udcff]")  # with `surrogateescape`, Python decodes invalid UTF-8 to these characters
_MAX_OBJECT_DEPTH = 5  # no route accepts objects that are nested more deeply


class UnpairedSurrogate:
    """Replaces a field that contains an unpaired surrogate (`"\\ud83c"`), which is valid JSON but not valid text."""


def parse_json(body: bytes) -> object:
    """Parse a request body, or raise NotJson."""
    try:
        return msgspec.json.decode(body)
    except (ValueError, RecursionError):  # invalid JSON, or a number or string that only the standard library accepts
        return _without_surrogates(_load(body, "strict"))


def parse_json_items(body: bytes) -> object:
    """Parse `{"items": […]}`. Replace each item that contains invalid UTF-8 with a NotJson error."""
    try:
        return msgspec.json.decode(body)
    except (ValueError, RecursionError):
        value = _load(body, "surrogateescape")
    if isinstance(value, dict) and isinstance(items := value.get("items"), list):
        value["items"] = [NotJson(_NOT_JSON) if _is_undecodable(item) else _without_surrogates(item) for item in items]
    return value


class RequestBody(BaseModel):
    """The JSON object that a route accepts. Unknown fields are rejected."""

    model_config = ConfigDict(extra="forbid", strict=True)

    max_bytes: ClassVar[int] = 64 * 1024  # enough for two long URLs and a note with escaped characters
    media_types: ClassVar[tuple[str, ...]] = ("application/json",)
    parse: ClassVar[Any] = parse_json


def media_type_of(request: Request, body_model: type[RequestBody]) -> str:
    """Return the media type of the body. Raises UnsupportedMediaType if the route does not accept it."""
    media_type = (first_header(request.scope, b"content-type") or "").partition(";")[0].strip().lower()
    if media_type not in body_model.media_types:
        raise UnsupportedMediaType(f"Content-Type must be {' or '.join(body_model.media_types)}.", "Content-Type")
    return media_type


_NOT_JSON = "The body is not JSON."


def _load(body: bytes, errors: str) -> Any:
    """Parse with the standard library, which accepts unpaired surrogates.

    Each number is replaced by the length of its text, because Python refuses to parse very long numbers. This does not
    affect valid requests: none of their fields is a number.
    """
    try:
        return json.loads(str(body, "utf-8", errors), parse_int=len, parse_float=len, parse_constant=_refuse)
    except (ValueError, RecursionError):
        raise NotJson(_NOT_JSON) from None


def _refuse(constant: str) -> None:
    raise ValueError(constant)  # NaN and Infinity are not JSON


def _without_surrogates(value: object, depth: int = _MAX_OBJECT_DEPTH) -> object:
    if not (depth and isinstance(value, dict)):
        return value
    return {
        name: UnpairedSurrogate() if _has_surrogate(field) else _without_surrogates(field, depth - 1)
        for name, field in value.items()
    }


def _has_surrogate(field: object) -> bool:
    items = field if isinstance(field, list) else [field]
    return any(isinstance(item, str) and _SURROGATE.search(item) for item in items)


def _is_undecodable(item: object) -> bool:
    try:
        return _UNDECODABLE.search(json.dumps(item, ensure_ascii=False)) is not None
    except RecursionError:
        return True
