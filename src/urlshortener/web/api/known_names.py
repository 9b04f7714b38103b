"""Rejects unknown JSON fields and query parameters, and suggests the name that was probably meant."""

import re
from collections.abc import Sequence

from starlette.requests import Request

from urlshortener.errors import InvalidBody, InvalidParameter
from urlshortener.field_synonyms import nearest, plain_name

_MAX_SHOWN = 64  # longer names are truncated in error messages
# The most similar parameters are created_after and created_before, which would miss changes.
_TIME_OF_CHANGE = re.compile("(updated|changed|modified)(after|since|before|until)")


def unknown_field(name: str, known: Sequence[str]) -> InvalidBody:
    """Return the error for an unknown field in a JSON body."""
    return InvalidBody(_reason(name, "field", known), name[:_MAX_SHOWN])


def check_parameters(request: Request, known: Sequence[str]) -> None:
    """Raise InvalidParameter if the request has a query parameter that is not known."""
    if not request.scope["query_string"]:
        return
    for name in request.query_params:
        if name not in known:
            raise InvalidParameter(_reason(name, "query parameter", known), name[:_MAX_SHOWN])


def _reason(name: str, what: str, known: Sequence[str]) -> str:
    name = name[:_MAX_SHOWN]
    meant = nearest(name, known)
    if "created_after" in known and _TIME_OF_CHANGE.fullmatch(plain_name(name)):
        return f"{name} is not a known {what}. To find changes, list the links with sort=changed."
    hint = f"Did you mean {meant}?" if meant else f"Known: {', '.join(known) or 'none'}."
    return f"{name} is not a known {what}. {hint}"
