"""Parses dates and times as spreadsheet programs write them."""

import re
from datetime import date, datetime, time, timedelta, tzinfo

from urlshortener.messages import Message

_ISO_TIME = re.compile(
    r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d{1,6})?)?(?:Z|[+-]\d\d:\d\d)?", re.ASCII | re.IGNORECASE
)
_YEAR_FIRST = re.compile(r"(\d{4})([-/.]) ?(\d{1,2})\2 ?(\d{1,2})\.?", re.ASCII)
_YEAR_LAST = re.compile(r"(\d{1,2})([-/.]) ?(\d{1,2})\2 ?(\d{4}|\d{2})", re.ASCII)
_FULL_WIDTH_TO_ASCII = {code + 0xFEE0: code for code in range(0x21, 0x7F)}
_JAPANESE_DATE = re.compile(r"(\d{4})年 ?(\d{1,2})月 ?(\d{1,2})日", re.ASCII)
_JAPANESE_WEEKDAY = re.compile(r"\(?[月火水木金土日](?:曜日?)?\)?|[㈪-㈰]")
_JAPANESE_CLOCK = re.compile(r"(?<!\d)(\d{1,2})時(?:(\d{1,2})分(?:(\d{1,2})秒)?)?$", re.ASCII)
_DAY_AND_MONTH = re.compile(r"(?P<day>\d{1,2})\.?[ -](?P<month>[a-zä]{3,})\.?,?[ -](?P<year>\d{4})", re.ASCII)
_MONTH_AND_DAY = re.compile(r"(?P<month>[a-z]{3,})\.? (?P<day>\d{1,2}),? (?P<year>\d{4})", re.ASCII)
_MONTHS = (  # English and German; any beginning of at least three letters is accepted
    ("january", "januar"),
    ("february", "februar"),
    ("march", "märz", "mrz"),
    ("april",),
    ("may", "mai"),
    ("june", "juni"),
    ("july", "juli"),
    ("august",),
    ("september",),
    ("october", "oktober"),
    ("november",),
    ("december", "dezember"),
)
_CLOCK = re.compile(r",? (\d{1,2})[:.](\d\d)(?:[:.](\d\d))?(?: ?([ap])\.?m\.?|\suhr)?$", re.ASCII | re.IGNORECASE)


def parse_time(text: str, zone: tzinfo, *, is_end: bool) -> datetime:
    """Parse a date or a time, such as 2030-12-31, 31.12.2030 or 12/31/2030 6:00 PM.

    A date without a time means the end of the day if `is_end` is set, or else its beginning. `zone` applies unless the
    text contains a time zone. Raises ValueError if the text is not a time, or can mean different days. The message of
    the error is a sentence for users.
    """
    text = " ".join(text.translate(_FULL_WIDTH_TO_ASCII).split())
    try:
        if _ISO_TIME.fullmatch(text):
            at = datetime.fromisoformat(text.upper())
            return at if at.tzinfo else at.replace(tzinfo=zone)
        plain = _rewrite_japanese(text)
        clock = _CLOCK.search(plain)
        day = _parse_date(plain[: clock.start()] if clock else plain)
        if clock:
            return datetime.combine(day, _parse_clock(clock), zone)
        if not is_end:
            return datetime.combine(day, time(), zone)
        return (
            datetime.combine(day + timedelta(days=1), time(), zone)
            if day < date.max
            else datetime.max.replace(tzinfo=zone)
        )
    except AmbiguousDate:
        raise
    except (ValueError, OverflowError):
        raise ValueError(
            Message("%(text)s is not a date. Write it as 2030-12-31 or 2030-12-31 18:00.", text=text[:64])
        ) from None


class AmbiguousDate(ValueError):
    """A date that means different days in different countries."""


def _rewrite_japanese(text: str) -> str:
    """Rewrite a Japanese date or time, such as 2030年12月31日(火) 18時5分, as 2030-12-31 18:05:00."""
    text = _JAPANESE_DATE.sub(r"\1-\2-\3 ", text)  # first, because 月 and 日 are also weekdays
    text = _JAPANESE_WEEKDAY.sub(" ", text)
    text = _JAPANESE_CLOCK.sub(lambda clock: ":".join(part.zfill(2) for part in clock.groups("0")), text)
    return " ".join(text.split())


def _parse_date(text: str) -> date:
    if found := _YEAR_FIRST.fullmatch(text):
        return date(int(found[1]), int(found[3]), int(found[4]))
    if found := _DAY_AND_MONTH.fullmatch(text.lower()) or _MONTH_AND_DAY.fullmatch(text.lower()):
        month = [any(name.startswith(found["month"]) for name in names) for names in _MONTHS].index(True) + 1
        return date(int(found["year"]), month, int(found["day"]))
    found = _YEAR_LAST.fullmatch(text)
    if not found:
        raise ValueError
    first, second, year = int(found[1]), int(found[3]), int(found[4])
    if len(found[4]) == 2:
        year += 2000
    if found[2] == ".":
        return date(year, second, first)
    is_short = found[2] == "-" and len(found[4]) == 2  # 30-12-25 is a day in 2025 or in 2030
    if is_short or (first != second and max(first, second) <= 12):
        raise AmbiguousDate(
            Message(
                "%(text)s means different days in different countries. Write the year first: 2030-12-31.", text=text
            )
        )
    return date(year, min(first, second), max(first, second))


def _parse_clock(found: re.Match[str]) -> time:
    hour = int(found[1])
    if found[4] and hour <= 12:
        hour = hour % 12 + (12 if found[4] in "pP" else 0)
    elif found[4] in ("a", "A"):
        raise ValueError
    return time(hour, int(found[2]), int(found[3] or 0))
