"""Converts access events to the fields that the analytics stores need, without personal data."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, tzinfo
from functools import lru_cache
from hashlib import blake2b

import msgspec

from urlshortener.analytics.bots import is_bot
from urlshortener.analytics.dimensions import values_of
from urlshortener.analytics.locations import Locations
from urlshortener.events.event import AccessEvent, EventId
from urlshortener.principal import FIRST_SPACE

QUARTER_HOUR_US = 900 * 1_000_000
VISITOR_BYTES = 8
REQUEST_BYTES = 8  # with two million stored requests, one access in 10^13 is mistaken for a retry

# How long a store keeps the identities of the events that it has counted, and the visitors of a day. Spools never send
# events older than 7 days. So the visitors of a day are complete after 8 days, and no event is redelivered after 14
# days.
EPOCH_RETENTION = timedelta(days=14)
FOREIGN_ID_RETENTION = timedelta(hours=24)
DAYS_OPEN = timedelta(days=8)

_EPOCH_START = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_EVENTS_IN_A_STEP = 128  # such a step takes a few milliseconds if all user agents are new


class Access(msgspec.Struct, frozen=True, gc=False):
    """An event as the stores count it, without personal data."""

    id: EventId | str
    code: str
    at_us: int  # microseconds since 1970
    day: int  # days since 1970, see `day_of`
    is_bot: bool
    visitor: bytes | None  # hash with VISITOR_BYTES; the same for all accesses of a visitor to this link on one day
    request: bytes | None  # hash of request id and code, with REQUEST_BYTES
    values: Sequence[str]  # see `values_of` in analytics/dimensions.py; empty for bots
    space: str = FIRST_SPACE  # of the link

    @property
    def quarter_hour(self) -> int:
        """The number of the quarter-hour since 1970."""
        return self.at_us // QUARTER_HOUR_US


class AccessReader:
    """Converts each event to an Access. Days begin at midnight in `zone`.

    `find_spaces` returns the spaces of the events' links by code. It may leave out links of the first space.
    """

    def __init__(
        self,
        locations: Locations,
        zone: tzinfo = UTC,
        find_spaces: Callable[[Sequence[AccessEvent]], Awaitable[Mapping[str, str]]] | None = None,
    ) -> None:
        self._find_spaces = find_spaces
        self._locations = locations
        self._zone = zone

    async def read_all(self, events: Sequence[AccessEvent]) -> list[Access]:
        """Read a batch in short steps, so that other tasks can run in between."""
        spaces = await self._find_spaces(events) if self._find_spaces else {}
        read = (lambda event: self.read(event, spaces.get(event.code, FIRST_SPACE))) if spaces else self.read
        accesses: list[Access] = []
        for start in range(0, len(events), _EVENTS_IN_A_STEP):
            accesses += map(read, events[start : start + _EVENTS_IN_A_STEP])
            await asyncio.sleep(0)
        return accesses

    def read(self, event: AccessEvent, space: str = FIRST_SPACE) -> Access:
        bot = is_bot(event.user_agent)
        at_us = to_microseconds(event.at)
        return Access(
            event.id,
            event.code,
            at_us,
            day_of(at_us // QUARTER_HOUR_US, self._zone),
            bot,
            None if event.visitor is None else _hash_visitor(event.visitor),
            _hash_request(event),
            () if bot else values_of(event, self._locations),
            space,
        )


@lru_cache(4096)
def day_of(quarter_hour: int, zone: tzinfo) -> int:
    """The number of the local day in which a quarter-hour begins. Both are numbered since 1970.

    It is never negative, because Redis would reject the whole batch. West of UTC, the time 0 is on a day in 1969.
    """
    return max(0, day_number(from_microseconds(quarter_hour * QUARTER_HOUR_US).astimezone(zone).date()))


def day_number(day: date) -> int:
    """The number of days since 1970."""
    return day.toordinal() - _EPOCH_START.toordinal()


def date_of(day: int) -> date:
    """The inverse of `day_number`."""
    return date.fromordinal(day + _EPOCH_START.toordinal())


@dataclass(frozen=True, slots=True)
class RetryDetection:
    """How many request ids are stored, and for how long. A retry with a stored id is not counted again."""

    # A crashed process may restart minutes later, and only then send the event of the first request.
    window: timedelta = timedelta(minutes=10)
    max_requests: int = 2_000_000  # stored within one window

    @property
    def window_seconds(self) -> int:
        return int(self.window.total_seconds())


def _hash_request(event: AccessEvent) -> bytes | None:
    """Hash the request id together with the code.

    So if a proxy uses the same request id for several links, the accesses to all of them are counted.
    """
    if event.request_id is None:
        return None
    return blake2b(f"{event.code} {event.request_id}".encode(), digest_size=REQUEST_BYTES).digest()


def _hash_visitor(visitor: str) -> bytes:
    # `visitor` is usually a hash already, but other programs may send any text of any length.
    return blake2b(visitor.encode("utf-8", "surrogatepass"), digest_size=VISITOR_BYTES).digest()


def to_microseconds(at: datetime) -> int:
    """Microseconds since 1970, exactly."""
    since = at - _EPOCH_START  # adding up its parts is faster than dividing it
    return (since.days * 86_400 + since.seconds) * 1_000_000 + since.microseconds


def from_microseconds(at_us: int) -> datetime:
    """The inverse of `to_microseconds`."""
    return _EPOCH_START + at_us * _MICROSECOND


def quarter_hours_between(start: datetime, end: datetime) -> range:
    """The numbers of the quarter-hours that begin in [start, end)."""
    return range(first_quarter_hour(start), first_quarter_hour(end))


def first_quarter_hour(at: datetime) -> int:
    """The first quarter-hour that begins at that time or later."""
    return -(-to_microseconds(at) // QUARTER_HOUR_US)
