"""Converts page cursors to text for URLs, and back. A cursor identifies the last link on a page."""

import base64
from datetime import UTC, datetime
from uuid import UUID

import msgspec

from urlshortener.errors import InvalidParameter
from urlshortener.link_key import is_link_key
from urlshortener.links.selection import CLICKS, CREATED, LAST_CLICK, PageCursor
from urlshortener.messages import Message

_MAX_LENGTH = 2048
_MAX_CLICKS = 2**63 - 1
_decode = msgspec.json.Decoder(tuple[str, datetime | int, str]).decode


def format_cursor(cursor: PageCursor, sort: str = CREATED) -> str:
    """Return the cursor as text for a URL. Clients should not interpret it."""
    return base64.urlsafe_b64encode(msgspec.json.encode((sort, cursor.value, str(cursor.link)))).decode().rstrip("=")


def parse_cursor(text: str, sort: str = CREATED) -> PageCursor:
    """Parse the result of `format_cursor`.

    Raises InvalidParameter if the text is invalid or from a list with another sort order.
    """
    try:
        if len(text) > _MAX_LENGTH:
            raise ValueError
        cursor_sort, value, link = _decode(base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)))
        if cursor_sort != sort or isinstance(value, int) is not (sort == CLICKS):
            raise ValueError
        value = _check_value(value)
        if sort not in (CLICKS, LAST_CLICK):
            return PageCursor(value, UUID(link))
        if not is_link_key(link):
            raise ValueError
        return PageCursor(value, link)
    except (ValueError, OverflowError, msgspec.DecodeError):
        raise InvalidParameter(
            Message("cursor must be the next_cursor of another page of the same list."), "cursor"
        ) from None


def _check_value(value: datetime | int) -> datetime | int:
    """Return a value that the database can compare. Raises ValueError or OverflowError."""
    if isinstance(value, int) and 0 <= value <= _MAX_CLICKS:
        return value
    if isinstance(value, datetime) and value.tzinfo is not None:
        return value.astimezone(UTC)
    raise ValueError
