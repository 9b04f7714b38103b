"""Creates accesses, the form of an event that an AnalyticsRepository counts."""

from datetime import UTC, datetime, timedelta
from typing import Any

from urlshortener.analytics.access_record import Access, AccessReader, day_number
from urlshortener.analytics.locations import Locations
from urlshortener.events.event import AccessEvent, EventId

RETENTION = timedelta(days=400)
# Noon of yesterday, so that events a few hours earlier or later are on the same day and recent enough to be counted.
NOON = datetime.now(UTC).replace(hour=12, minute=0, second=0, microsecond=0) - timedelta(days=1)
CHROME = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/130.0.0.0 Safari/537.36"
SECOND, DAY = timedelta(seconds=1), timedelta(days=1)
TODAY = day_number(NOON)

READER = AccessReader(Locations())


def access(identity: EventId | str, code: str, at: datetime, *details: Any, **named: Any) -> Access:
    """Return the access for an event with these fields."""
    return READER.read(AccessEvent(identity, code, at, *details, **named))


def event(
    seq: int | str,
    code: str = "cat",
    *,
    at: datetime = NOON,
    epoch: str = "epoch",
    user_agent: str | None = CHROME,
    visitor: str | None = None,
    request: str | None = None,
    address: str | None = None,
    referrer: str | None = None,
) -> Access:
    """Create an access. If `seq` is text, it is an event id, as sent by other publishers than shortener-service."""
    event_id = seq if isinstance(seq, str) else EventId(epoch, seq)
    return access(event_id, code, at, user_agent, address, referrer, visitor, request)
