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
    try:
        return ChangeCursor(datetime.fromisoformat(parts[1]).astimezone(UTC), parts[3], int(parts[2]))
    except (ValueError, OverflowError):
        return None
