"""Converts between a time and its form fields: a date, a time of day, and a hidden field with the exact time."""

from collections.abc import Mapping
from datetime import UTC, datetime, time, timedelta, tzinfo

from urlshortener.analytics.time_series import parse_zone
from urlshortener.clock import limit_time
from urlshortener.errors import InvalidBody
from urlshortener.messages import Message
from urlshortener.transfer.times import parse_time

_MIN_YEAR = 1900  # browsers turn a typed 27 into the year 0027


def time_fields(name: str, at: datetime | None, zone: tzinfo) -> dict[str, str]:
    """Return the fields for a date and a time of day. An end at midnight appears as its last day, without a time.

    The hidden field keeps fractions of a second, and identifies a time that occurs twice when the clocks go back.
    """
    if at is None:
        return {name: "", f"{name}_time": "", f"{name}_exact": ""}
    local = at.astimezone(zone)
    is_midnight = local.time() == time()
    day = local.date() - timedelta(days=1) if is_midnight and name == "expires_at" else local.date()
    time_of_day = "" if is_midnight else f"{local:%H:%M:%S}".removesuffix(":00")
    return {name: day.isoformat(), f"{name}_time": time_of_day, f"{name}_exact": at.isoformat()}


def exact_time(form: Mapping[str, str], name: str) -> datetime | None:
    """Return the time that the server put into the form, or None."""
    try:
        return limit_time(parse_time(form.get(f"{name}_exact", ""), UTC, is_end=False))
    except ValueError:
        return None


def differs_from_prefilled(form: Mapping[str, str], field: str) -> bool:
    """Whether a date or a time of day differs from what the server has filled in."""
    name = field.removesuffix("_time")
    filled_in = time_fields(name, exact_time(form, name), parse_zone(form.get("zone", "UTC")))
    return form.get(field, "") != filled_in[field]


def read_time(form: Mapping[str, str], name: str) -> datetime | None:
    """Read the fields of `time_fields`. Without a time of day, the whole day is included. Raises InvalidRequest."""
    day, time_of_day = form.get(name, ""), form.get(f"{name}_time", "")
    is_time_new = differs_from_prefilled(form, f"{name}_time")
    if not day and not (time_of_day and is_time_new):  # clearing the date is enough to remove a start or an end
        return None
    if not differs_from_prefilled(form, name) and not is_time_new:
        return exact_time(form, name)
    try:
        at = parse_time(f"{day} {time_of_day}", parse_zone(form.get("zone", "UTC")), is_end=name == "expires_at")
    except ValueError:
        raise InvalidBody(Message("%(field)s is missing or invalid.", field=name), name) from None
    if at.year < _MIN_YEAR:
        raise InvalidBody(Message("Enter the year with four digits, such as 2030."), name)
    if time_of_day and _is_skipped(at):
        raise InvalidBody(Message("This time does not exist, because the clocks go forward on that day."), name)
    return at


def _is_skipped(at: datetime) -> bool:
    """Whether a local time is in the gap at the start of daylight saving time (PEP 495)."""
    return (at.utcoffset() or timedelta()) < (at.replace(fold=1).utcoffset() or timedelta())
