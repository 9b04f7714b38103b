"""The position in the activity, as text for URLs and forms."""

import re
from datetime import UTC, datetime

from urlshortener.link_key import is_link_key
from urlshortener.links.history import ChangeCursor

YEARS = range(1970, 9000)  # other years may overflow when they are converted to a time zone

_CURSOR = re.compile(r"([^,]+),([0-9]{1,9}),(.+)")


def format_change_cursor(cursor: ChangeCursor) -> str:
    return f"{cursor.changed_at.isoformat()},{cursor.version},{cursor.code}"


def parse_change_cursor(text: str) -> ChangeCursor | None:
    """Return None if the text is invalid, so that the first page is shown."""
    parts = _CURSOR.fullmatch(text)
    if not parts or not is_link_key(parts[3]):
        return None
    at = parse_change_time(parts[1])
    return ChangeCursor(at, parts[3], int(parts[2])) if at else None


def parse_change_time(text: str) -> datetime | None:
    """Parse a time in ISO 8601 format. Return None if it is invalid, or not in YEARS."""
    try:
        at = datetime.fromisoformat(text).astimezone(UTC)
    except (ValueError, OverflowError):
        return None
    return at if at.year in YEARS else None
