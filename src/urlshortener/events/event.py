"""Access events and their JSON format. The shortener creates an event for each redirect."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache
from typing import Annotated, Any, TypeAlias

import msgspec

from urlshortener.link_key import KEY_PATTERN


class EventId(msgspec.Struct, frozen=True, gc=False):
    """The identity of an event. It is the same on every redelivery, so that no event is counted twice.

    An epoch is one run of a process that writes events. `seq` numbers the events of an epoch from 0.
    """

    epoch: str
    seq: int


class AccessEvent(msgspec.Struct, frozen=True, gc=False):
    """One use of a short link, as the shortener reports it to the analytics service.

    `id` is an EventId or, if another program has published the event without epoch and sequence number, its `event_id`.
    Unless KEEP_FULL_ADDRESS is set, the IP address is shortened before the event is created. `request_id` is the
    proxy's id for the request. If a replica fails and the proxy sends the request to another replica, both events have
    the same `request_id`. `via` is VIA_QR_CODE if the short URL was read from a QR code.
    """

    id: EventId | str
    code: str  # the text of a LinkKey
    at: datetime  # UTC
    user_agent: str | None = None
    ip_address: str | None = None
    referer: str | None = None
    visitor: str | None = None
    request_id: str | None = None
    via: str | None = None


VIA_QR_CODE = "qr"


@dataclass(frozen=True, slots=True)
class Progress:
    """The state of an epoch when a batch was sent. The analytics service uses it to detect events that are missing."""

    epoch: str
    host: str  # host name of the shortener that sent the batch
    highest_seq: int  # the highest sequence number assigned so far, or -1
    is_last: bool  # whether the epoch has ended, and this is its last batch


class InvalidEvent(ValueError):
    """A message is neither an access event nor an array of them. The text explains why, without message content."""


MAX_USER_AGENT_LENGTH = 512  # characters
MAX_REFERER_LENGTH = 1024
_MAX_BODY_BYTES = 2 * 1024 * 1024  # we send at most 256 KiB; earlier versions sent up to 0.9 MiB
_FIRST_YEAR, _LAST_YEAR = 1970, 2099  # every analytics back end can store these years

# Excludes commas, because the values of repeated headers are joined with commas.
REQUEST_ID = re.compile(r"[\x21-\x2b\x2d-\x7e]{1,64}")

_EPOCH = re.compile(r"[A-Za-z0-9_-]{1,64}")

# Matching a pattern costs as much as decoding the whole event, so `_event_id` checks the characters instead.
_Identifier = Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
_Code = Annotated[str, msgspec.Meta(pattern=KEY_PATTERN)]
_Sequence = Annotated[int, msgspec.Meta(ge=0, lt=2**48)]  # the range that every analytics back end supports
_Time = Annotated[datetime, msgspec.Meta(tz=True)]


class _EventJson(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """The JSON format of an event. The constraints apply only to decoding."""

    event_id: _Identifier | None = None
    code: _Code
    accessed_at: _Time
    user_agent: str | None = None
    ip_address: str | None = None
    referer: str | None = None
    visitor: str | None = None
    epoch: _Identifier | None = None
    seq: _Sequence | None = None
    # Other programs may use these names for anything, so invalid values are ignored.
    request_id: Any = msgspec.UNSET  # omitted if there is none
    traceparent: Any = msgspec.UNSET  # see decode_traced
    via: Any = msgspec.UNSET


_json = msgspec.json.Encoder()


def encode(  # noqa: PLR0917 (called for every redirect; keyword arguments would double the cost)
    epoch: str,
    seq: int,
    event_id: str,
    code: str,
    at: datetime,
    user_agent: str | None,
    ip_address: str | None,
    referer: str | None,
    visitor: str | None,
    request_id: str | None = None,
    traceparent: str | None = None,
    via: str | None = None,
) -> bytes:
    """Encode an event as a compact JSON object.

    `user_agent` and `referer` may contain any text, and are truncated if they are too long.

    `traceparent` (W3C) is set only if the redirect is traced.
    """
    event = _EventJson(
        event_id=event_id,
        code=code,
        accessed_at=at,
        user_agent=user_agent and user_agent[:MAX_USER_AGENT_LENGTH],
        ip_address=ip_address,
        referer=referer and referer[:MAX_REFERER_LENGTH],
        visitor=visitor,
        epoch=epoch,
        seq=seq,
        request_id=request_id or msgspec.UNSET,
        traceparent=traceparent or msgspec.UNSET,
        via=via or msgspec.UNSET,
    )
    try:
        return _json.encode(event)
    except UnicodeEncodeError:  # a lone surrogate, from header bytes that are not UTF-8
        headers = {"user_agent": _replace_surrogates(event.user_agent), "referer": _replace_surrogates(event.referer)}
        return _json.encode(msgspec.structs.replace(event, **headers))


def _replace_surrogates(header: str | None) -> str | None:
    return header and header.encode("utf-8", "replace").decode()


PlainAccess: TypeAlias = tuple[bytes, bytes, bytes, bytes, bytes, bytes]
"""An access whose fields are already encoded, in this order: code, user agent, IP address, referer, visitor, and more
JSON members to append, such as `,"request_id":"…"`. User agent, IP address and referer are JSON: "…" or null."""

# The template is formatted twice: with the values that all events of a batch share, then with those of each event (%%).
_PLAIN = (
    b'{"event_id":"%b%%08x","code":"%%b","accessed_at":%b,"user_agent":%%b,"ip_address":%%b,"referer":%%b,'
    b'"visitor":"%%b","epoch":"%b","seq":%%d%%b}'
)


def encode_plain(
    epoch: str, seq: int, event_id_prefix: str, at: datetime, accesses: Sequence[PlainAccess]
) -> list[bytes]:
    """Encode accesses with the same timestamp, numbered from `seq`. Returns the same bytes as `encode`, but faster.

    An event's id is `event_id_prefix` followed by the low 32 bits of its sequence number.
    """
    plain = _PLAIN % (event_id_prefix.encode(), _json.encode(at), epoch.encode())
    return [
        plain % (n & 0xFFFFFFFF, code, user_agent, ip_address, referer, visitor, n, more)
        for n, (code, user_agent, ip_address, referer, visitor, more) in enumerate(accesses, seq)
    ]


_decode_one = msgspec.json.Decoder(_EventJson).decode
_decode_array = msgspec.json.Decoder(list[_EventJson]).decode
_split_array = msgspec.json.Decoder(list[msgspec.Raw]).decode


def decode(body: bytes) -> list[AccessEvent]:
    """Decode a message: one event, or an array of events. Unknown fields are ignored, and long headers are truncated.

    Raises InvalidEvent for any other message, and if any event of an array is invalid. Times in the future are
    accepted, because the sender's clock may be the correct one. Every analytics back end can store the result.
    """
    if len(body) > _MAX_BODY_BYTES:
        raise InvalidEvent(f"more than {_MAX_BODY_BYTES} bytes")
    try:
        events = _decode_array(body) if body[:64].lstrip()[:1] == b"[" else [_decode_one(body)]
        return [_access_event(event) for event in events]
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError, OverflowError) as error:
        raise InvalidEvent(_reason(error)) from None


def split(body: bytes) -> list[bytes]:
    """Return the JSON of each event in an array, so that an invalid event can be separated from the others.

    Raises InvalidEvent if the body is not a JSON array.
    """
    try:
        return [bytes(event) for event in _split_array(body)]
    except msgspec.DecodeError as error:
        raise InvalidEvent(_reason(error)) from None


def _reason(error: Exception) -> str:
    """Return a reason without message content: msgspec names the field and the problem, but not the value."""
    return str(error)[:200] if isinstance(error, msgspec.DecodeError) else "not readable as JSON"


@lru_cache(1024)
def _intern(text: str) -> str:
    """Return the same object for equal texts, so that a large batch of events needs less memory."""
    return text


def _access_event(event: _EventJson) -> AccessEvent:
    user_agent, referer = event.user_agent, event.referer
    at = event.accessed_at.astimezone(UTC)
    if not _FIRST_YEAR <= at.year <= _LAST_YEAR:
        raise InvalidEvent(f"accessed_at is not between {_FIRST_YEAR} and {_LAST_YEAR}")
    return AccessEvent(
        _event_id(event),
        event.code,
        at,
        user_agent and _intern(user_agent[:MAX_USER_AGENT_LENGTH]),
        event.ip_address,
        referer and _intern(referer[:MAX_REFERER_LENGTH]),
        event.visitor,
        None if event.seq is None else _request_id(event.request_id),  # only our events have `seq`
        VIA_QR_CODE if event.via == VIA_QR_CODE else None,
    )


def _request_id(value: object) -> str | None:
    return value if isinstance(value, str) and REQUEST_ID.fullmatch(value) else None


def _event_id(event: _EventJson) -> EventId | str:
    if event.event_id is not None and not (event.event_id.isascii() and event.event_id.isprintable()):
        raise InvalidEvent("event_id must consist of printable ASCII characters")
    if event.epoch is not None and event.seq is not None:
        return EventId(_valid_epoch(event.epoch), event.seq)
    if event.epoch is not None or event.seq is not None:
        raise InvalidEvent("epoch and seq must be sent together")
    if event.event_id is None:
        raise InvalidEvent("either epoch and seq or event_id is required")
    return event.event_id


@lru_cache(256)
def _valid_epoch(epoch: str) -> str:
    if not _EPOCH.fullmatch(epoch):
        raise InvalidEvent("epoch must consist of letters, digits, _ and -")
    return epoch


class _TraceJson(msgspec.Struct):
    """The fields of an event that are needed for its trace."""

    accessed_at: datetime
    traceparent: str = ""


_TRACEPARENT = b'"traceparent":"'  # cannot be part of a JSON string, because its quotes would be escaped
_decode_traces = msgspec.json.Decoder(list[_TraceJson]).decode


def decode_traced(events: bytes) -> list[tuple[datetime, str]]:
    """Return the time and traceparent of each traced event.

    `events` is a JSON array of events, with or without brackets. If it is invalid, the result is empty. If no event is
    traced, the JSON is not decoded.
    """
    if _TRACEPARENT not in events:
        return []
    try:
        traces = _decode_traces(b"[%b]" % events.strip(b"[]"))
    except msgspec.DecodeError:
        return []
    return [(trace.accessed_at, trace.traceparent) for trace in traces if trace.traceparent]
