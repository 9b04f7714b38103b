"""Dates and times as spreadsheet programs write them in different countries."""

from datetime import UTC, date, datetime
from zoneinfo import ZoneInfo

import pytest

from urlshortener.transfer.times import parse_time

BERLIN = ZoneInfo("Europe/Berlin")


@pytest.mark.parametrize(
    "text",
    [
        "2030-12-31",
        "2030/12/31",
        "2030. 12. 31.",
        "31.12.2030",
        "31.12.30",
        "31/12/2030",
        "12/31/2030",
        "12/31/30",
        "31-12-2030",
        "31. Dezember 2030",
        "31. Dez. 2030",
        "2030年12月31日",
        "2030年12月31日（火）",
        "2030年12月31日 火曜日",
        "2030年12月31日（火曜日）",
        "2030年12月31日 火",
        "2030年12月31日㈫",
        "2030/12/31(火)",
        "２０３０／１２／３１",
    ],
)
def test_a_date_is_the_beginning_or_the_end_of_the_day(text: str) -> None:
    assert parse_time(text, BERLIN, is_end=False).astimezone(UTC) == datetime(2030, 12, 30, 23, tzinfo=UTC)
    assert parse_time(text, BERLIN, is_end=True).astimezone(UTC) == datetime(2030, 12, 31, 23, tzinfo=UTC)


@pytest.mark.parametrize(
    ("name", "month"), [("März", 3), ("Mrz", 3), ("Mar", 3), ("Mai", 5), ("Juni", 6), ("Okt.", 10)]
)
def test_months_have_english_and_german_names(name: str, month: int) -> None:
    assert parse_time(f"4. {name} 2030", UTC, is_end=False) == datetime(2030, month, 4, tzinfo=UTC)


def test_the_last_possible_day_has_an_end() -> None:
    assert parse_time("9999-12-31", BERLIN, is_end=True).date() == date.max


@pytest.mark.parametrize(
    "text",
    [
        "2030-12-31 18:05",
        "2030-12-31T18:05:00",
        "2030-12-31T17:05:00Z",
        "2030-12-31T12:05:00-05:00",
        "31.12.2030 18:05",
        "31.12.2030 18.05",
        "31/12/2030, 18:05:00",
        "12/31/2030 6:05 PM",
        "12/31/30 6:05:00\u202fp.m.",
        "2030. 12. 31. 18:05",
        "31.12.2030 18:05 Uhr",
        "2030-12-31 18:05 PM",
        "2030年12月31日 18:05",
        "2030年12月31日 18時05分00秒",
        "2030年12月31日(火)18時5分",
    ],
)
def test_a_time_without_a_time_zone_is_in_the_given_one(text: str) -> None:
    assert parse_time(text, BERLIN, is_end=True).astimezone(UTC) == datetime(2030, 12, 31, 17, 5, tzinfo=UTC)


@pytest.mark.parametrize(("text", "hour"), [("12:30 AM", 0), ("12:30 PM", 12), ("1:30 AM", 1), ("11:30 pm", 23)])
def test_hours_can_be_written_with_am_and_pm(text: str, hour: int) -> None:
    assert parse_time(f"2030-12-31 {text}", UTC, is_end=True) == datetime(2030, 12, 31, hour, 30, tzinfo=UTC)


@pytest.mark.parametrize("text", ["03/04/2030", "3/4/30", "03-04-2030", "30-12-25", "03/04/2030 10:00"])
def test_a_date_with_several_meanings_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="different countries"):
        parse_time(text, UTC, is_end=True)


def test_a_date_with_the_same_day_and_month_has_one_meaning() -> None:
    assert parse_time("04/04/2030", UTC, is_end=False) == datetime(2030, 4, 4, tzinfo=UTC)


@pytest.mark.parametrize(
    "text",
    [
        "soon",
        "12/31/2030 18:00 AM",
        "2030-12-31 99:00 pm",
        "12月31日",
        "47477",
        "31.02.2030",
        "2030-13-01",
        "31.12.",
        "2030-12-31 25:00",
        "18:00",
        "1/2.30",
        "2030-12-1²",
        "12月31日",
        "2030年12月31日 午後6時",
    ],
)
def test_other_texts_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="is not a date"):
        parse_time(text, UTC, is_end=True)


@pytest.mark.parametrize("text", ["3 Sep 2030", "03-SEP-2030", "3. September 2030", "Sept. 3, 2030", "Sep 3 2030 0:00"])
def test_a_month_can_be_written_in_english(text: str) -> None:
    assert parse_time(text, UTC, is_end=False) == datetime(2030, 9, 3, tzinfo=UTC)
