"""Recognises scheduled changes of target in the history, which stores them as an expiry date and a URL.

Described as an expiry, a change on 1 March would appear as "valid until 28 February".
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from urlshortener.links.history import EXPIRY_FIELDS, LinkChange, LinkHistory
from urlshortener.links.link import Link
from urlshortener.links.url_parameters import raw_utm_parameters, replace_parameters

_MAX_SHARED_URL_LENGTH = 200

_Fields = Mapping[str, tuple[Any, Any]]  # as in LinkChange


class Schedule(NamedTuple):
    """From the time `at`, a link leads to `url`."""

    at: datetime
    url: str


class SharedSchedule(NamedTuple):
    """The schedule of several links."""

    at: datetime
    url: str
    has_different_utm: bool  # if so, `url` has no UTM parameters


def with_schedule(change: LinkChange, link: Link | None, history: LinkHistory | None) -> _Fields:
    """Return the fields of a change for `describe`.

    A scheduled change that was added or removed becomes the field `schedule`, whose values are a Schedule or None.
    One that was edited becomes `scheduled_at` and `scheduled_url`. Otherwise, return its `effective_fields`.
    """
    if change.effective_fields.keys().isdisjoint(EXPIRY_FIELDS):
        return change.effective_fields
    stored = {name: _value_after(change, name, link, history) for name in EXPIRY_FIELDS}
    return _convert_fields(change.fields, stored, change.changed_at)


def with_current_schedule(fields: _Fields, link: Link, now: datetime) -> _Fields:
    """Like `with_schedule`, for the changes that an undo would reverse now."""
    shown = _convert_fields(fields, {name: _as_text(getattr(link, name)) for name in EXPIRY_FIELDS}, now)
    return fields if "expires_at" in shown else shown  # do not show an expiry change that the undo would not make


def _convert_fields(fields: _Fields, stored: Mapping[str, str | None], now: datetime) -> _Fields:
    """Replace the expiry fields as `with_schedule` describes. `stored` has the values of those that did not change."""
    ends, urls = (fields.get(name, (stored[name], stored[name])) for name in EXPIRY_FIELDS)
    old, new = (_pending(end, url, now) for end, url in zip(ends, urls, strict=True))
    others = {name: values for name, values in fields.items() if name not in EXPIRY_FIELDS}
    if old and new:
        edited = {"scheduled_at": ends, "scheduled_url": urls}
        return others | {name: (before, after) for name, (before, after) in edited.items() if before != after}
    if old and urls[1] is None:  # if the date remains, the link now expires
        return others | {"schedule": (old, None)} | ({"expires_at": (None, ends[1])} if ends[1] else {})
    if new and urls[0] is None:  # it may replace an expiry date
        replaced = {"expires_at": (ends[0], None)} if ends[0] not in (None, ends[1]) else {}
        return others | replaced | {"schedule": (None, new)}
    if new and ends[0] and fields.get("target", (None, None))[1] == urls[0]:  # it follows an earlier one
        return others | {"schedule": (None, new)}
    return fields


def _value_after(change: LinkChange, name: str, link: Link | None, history: LinkHistory | None) -> str | None:
    """Return the value of a field after a change, or None if the history does not go back so far."""
    if link is None or history is None or history.find(change.version) is None:
        return None
    later = _later_changes(change, name, history)
    return _as_text(later[0].fields[name][0] if later else getattr(link, name))


def _later_changes(change: LinkChange, name: str, history: LinkHistory) -> Sequence[LinkChange]:
    """Return the later changes of a field, oldest first."""
    return [each for each in reversed(history.changes) if each.version > change.version and name in each.fields]


def _as_text(value: datetime | str | None) -> str | None:
    return value.isoformat() if isinstance(value, datetime) else value


def _pending(end: str | None, url: str | None, now: datetime) -> Schedule | None:
    return Schedule(at, url) if end and url and (at := datetime.fromisoformat(end)) > now else None


def new_schedule(change: LinkChange) -> Schedule | None:
    """Return the schedule if a change has set its time and its URL, and has no immediate effect on visitors."""
    if change.fields.keys() != {*EXPIRY_FIELDS}:
        return None
    (old_end, end), (_, url) = (change.fields[name] for name in EXPIRY_FIELDS)
    had_expired = old_end and datetime.fromisoformat(old_end) <= change.changed_at
    return None if had_expired else _pending(end, url, change.changed_at)


def was_removed_after_use(change: LinkChange, link: Link, history: LinkHistory | None) -> bool:
    """Whether a scheduled change had taken effect when it was removed. Such a removal does not count as an undo."""
    if history is None or change.effective_fields.keys().isdisjoint(EXPIRY_FIELDS):
        return False
    removals = [each for each in history.changes if each.version > change.version and _clears_expiry_field(each)]
    if not removals:
        return False
    first = removals[-1]
    end, url = (_value_before(first, name, link, history) for name in EXPIRY_FIELDS)
    return bool(end and url) and not _pending(end, url, first.changed_at)


def _clears_expiry_field(change: LinkChange) -> bool:
    return any(change.fields[name][1] is None for name in EXPIRY_FIELDS if name in change.fields)


def _value_before(change: LinkChange, name: str, link: Link, history: LinkHistory) -> str | None:
    return change.fields[name][0] if name in change.fields else _value_after(change, name, link, history)


def shared_schedule(changes: Sequence[LinkChange]) -> SharedSchedule | None:
    """Return the schedule that all these changes have set.

    Return None if they differ in more than UTM parameters, or if the URL is too long to show.
    """
    schedules = {new_schedule(change) for change in changes}
    varies = len(schedules) > 1
    shared, *others = {each and _without_utm(each) for each in schedules} if varies else schedules
    if others or shared is None or len(shared.url) > _MAX_SHARED_URL_LENGTH:
        return None
    return SharedSchedule(shared.at, shared.url, varies)


def _without_utm(schedule: Schedule) -> Schedule:
    return Schedule(schedule.at, replace_parameters(schedule.url, raw_utm_parameters(schedule.url), ()))
