"""Reads HTML forms."""

import re
from urllib.parse import parse_qsl
from uuid import UUID

from starlette.requests import Request

from urlshortener.errors import InvalidBody
from urlshortener.messages import Message
from urlshortener.web.body import read_body

# The form for a link contains two URLs of up to 8,000 bytes and a note, each twice. Escaped, they can be much longer.
_MAX_BYTES = 256 * 1024
_MAX_FIELDS = 150  # the codes of 100 links, and others

COUNT = re.compile("[0-9]{1,12}")
_BOUNDARY = re.compile(r'multipart/form-data;.*\bboundary="?([^";,]{1,70})', re.IGNORECASE)
_NAME = re.compile(rb'[; ]name="([^"]*)"')


async def read_form(request: Request) -> dict[str, str]:
    """Return the fields of a form, without surrounding spaces. Raises BodyTooLarge and InvalidBody."""
    return dict(await read_fields(request))


async def read_fields(request: Request) -> list[tuple[str, str]]:
    """Like `read_form`, for forms with several fields of the same name."""
    body = await read_body(request, _MAX_BYTES)
    try:
        fields = parse_qsl(body.decode(), keep_blank_values=True, max_num_fields=_MAX_FIELDS, errors="strict")
    except ValueError:
        raise _not_a_form() from None
    return [(name, value.strip()) for name, value in fields]


async def read_parts(request: Request, max_bytes: int) -> list[tuple[str, bytes]]:
    """Return the fields and files of a form with the type `multipart/form-data`, in their order.

    Raises BodyTooLarge and InvalidBody.
    """
    boundary = _BOUNDARY.match(request.headers.get("content-type", ""))
    body = await read_body(request, max_bytes)
    if boundary is None:
        raise _not_a_form()
    return [_read_part(part) for part in (b"\r\n" + body).split(b"\r\n--" + boundary[1].encode())[1:-1]]


def parse_id(text: str) -> UUID:
    """Return the id in a form. Raises InvalidBody."""
    try:
        return UUID(text)
    except ValueError:
        raise InvalidBody(Message("The form is not complete.")) from None


def parse_count(text: str) -> int:
    """Return the number in a hidden field. Raises InvalidBody."""
    if not COUNT.fullmatch(text):
        raise InvalidBody(Message("The form is not complete."))
    return int(text)


def _read_part(part: bytes) -> tuple[str, bytes]:
    head, _, content = part.partition(b"\r\n\r\n")
    name = _NAME.search(head)
    if name is None:
        raise _not_a_form()
    return name[1].decode(errors="replace"), content


def _not_a_form() -> InvalidBody:
    return InvalidBody(Message("The body is not an HTML form."))
