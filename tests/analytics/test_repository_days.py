"""The contract of AnalyticsRepository for day records: what was counted for a link on one day."""

from datetime import UTC, datetime, timedelta
from itertools import count
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from tests.analytics.accesses import CHROME, DAY, NOON, TODAY, access, event
from tests.analytics.stores import clicks_by_quarter_hour, counted, quarter_hour, record, record_of_day
from urlshortener.analytics.access_record import AccessReader, day_number
from urlshortener.analytics.day_record import ALL_LINKS, MAX_VALUES, TOP_LINKS, DayClicks, in_space, quarter_hours
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.events.event import AccessEvent

PHONE = (
    "Mozilla/5.0 (iPhone; CPU iPhone OS 18_3 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.3 "
    "Mobile/15E148 Safari/604.1"
)


async def test_accesses_are_counted_by_quarter_hour(stats: AnalyticsRepository) -> None:
    end_of_first = NOON + timedelta(minutes=14, seconds=59, microseconds=999_999)
    times = [NOON, end_of_first, NOON + timedelta(minutes=15), NOON + timedelta(hours=5), NOON - 3 * DAY]
    await record(stats, *(event(seq, at=at) for seq, at in enumerate(times)), event(9, "dog"))
    await record(stats, event(10, at=NOON))
    first = quarter_hour(NOON)
    assert await clicks_by_quarter_hour(stats) == {first - 3 * 96: 1, first: 3, first + 1: 1, first + 20: 1}


async def test_days_outside_the_range_are_not_returned(stats: AnalyticsRepository) -> None:
    await record(stats, *(event(back, at=NOON - back * DAY) for back in range(4)))
    assert sorted(await stats.days("cat", TODAY - 2, TODAY - 1)) == [TODAY - 2, TODAY - 1]
    assert len(await stats.days("cat", 0, 3_000_000)) == 4
    assert await stats.days("cat", 0, TODAY - 9) == {}


async def test_the_records_of_many_links_are_returned_by_code_and_day(stats: AnalyticsRepository) -> None:
    await record(stats, event(0), event(1, "dog"), event(2, "dog", at=NOON - DAY), event(3, "fox"))
    found = await stats.records_by_day(["cat", "dog", "owl"], TODAY - 1, TODAY)
    clicks = {code: {day: record["8c"] for day, record in by_day.items()} for code, by_day in found.items()}
    assert clicks == {"cat": {TODAY: 1}, "dog": {TODAY - 1: 1, TODAY: 1}}
    assert (await stats.records_by_day(["cat", "dog"], TODAY - 2, TODAY - 1)).keys() == {"dog"}
    assert await stats.records_by_day([], TODAY, TODAY) == {}


async def test_the_clicks_of_several_links_are_read_in_one_request(stats: AnalyticsRepository) -> None:
    await record(
        stats,
        event(0),
        access("scan", "cat", NOON, user_agent=CHROME, via="qr"),
        event(2, at=NOON - DAY),
        event(3, "dog", user_agent="curl/8.0"),
    )
    await record(stats, event(4, at=NOON - 3 * DAY), event(5, "elk"))
    assert await stats.clicks_by_day(["cat", "dog", "fox"], TODAY - 2, TODAY) == {
        "cat": {TODAY - 1: DayClicks(1), TODAY: DayClicks(2)},
        "dog": {TODAY: DayClicks(1, bots=1)},
    }
    assert await stats.clicks_by_day([], TODAY, TODAY) == await stats.clicks_by_day(["cat"], 0, 9) == {}


async def test_a_day_record_contains_clicks_bots_and_visitors(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, visitor="ann"), event(1, visitor="ann"), event(2, user_agent="curl/8.0"))
    await record(stats, event(3, visitor="ann"), event(4, visitor="bob"), event(5, visitor="bob", at=NOON - DAY))
    found = await record_of_day(stats)
    assert (found["8c"], found["8b"], found["8v"]) == (5, 1, 2)


async def test_each_space_has_its_own_records_of_all_links(stats: AnalyticsRepository) -> None:
    of_team = [replace(event(number, "ant", visitor=str(number)), space="top") for number in (1, 2)]
    await record(stats, event(0, "cat", visitor="ann"), *of_team)
    for space, code, clicks in (("", "cat", 1), ("top", "ant", 2)):
        found = await record_of_day(stats, in_space(ALL_LINKS, space))
        assert (found["8c"], found["8v"], found["2Chrome"]) == (clicks, clicks, clicks)
        assert await record_of_day(stats, in_space(TOP_LINKS, space)) == {f"7{code}": clicks}


async def test_there_is_a_day_record_of_all_links_together(stats: AnalyticsRepository) -> None:
    await record(stats, event(0, "cat", visitor="ann"), event(1, "dog", visitor="ann"), event(2, "cat", visitor="ann"))
    await record(stats, event(3, "cat", user_agent="curl/8.0"))
    found = await record_of_day(stats, ALL_LINKS)
    assert (found["8c"], found["8b"], found["8v"], found["2Chrome"]) == (4, 1, 2, 3)
    assert await record_of_day(stats, TOP_LINKS) == {"7cat": 3, "7dog": 1}
    assert (await stats.top(10, 0)).total == 2, "the records of all links together are not listed as links"


async def test_a_day_record_lists_the_links_with_the_most_clicks(stats: AnalyticsRepository) -> None:
    """This works even if the record has no room for all followed links, so that some are removed for a while."""
    codes = [f"link{number}" for number in range(2500)]
    seq = 0
    for followed in (codes, codes[:1200], codes[1100:1300], codes[:50], codes[-5:]):
        await record(stats, *(event(seq + number, code) for number, code in enumerate(followed)))
        seq += len(followed)
    top = await record_of_day(stats, TOP_LINKS)
    assert 1000 <= len(top) <= 2000
    assert {top[f"7{code}"] for code in codes[:50] + codes[1100:1200]} == {3}
    assert {top[f"7{code}"] for code in codes[-5:]} == {2}


async def test_an_event_that_is_more_than_eight_days_late_is_only_added_to_the_total(
    stats: AnalyticsRepository,
) -> None:
    await stats.clean_up(NOON + DAY)
    await record(stats, event(0, at=NOON - 10 * DAY), event(1))
    assert (await counted(stats), await clicks_by_quarter_hour(stats)) == (2, {quarter_hour(NOON): 1})


@pytest.mark.parametrize("zone", ["Pacific/Pago_Pago", "UTC", "Asia/Tokyo"])
async def test_the_earliest_and_the_latest_valid_time_are_counted_in_every_time_zone(
    stats: AnalyticsRepository, zone: str
) -> None:
    reader = AccessReader(Locations(), ZoneInfo(zone))
    times = (datetime(1970, 1, 1, tzinfo=UTC), NOON, datetime(2099, 12, 31, 23, 59, 59, tzinfo=UTC))
    await record(stats, *(reader.read(AccessEvent(str(at), "cat", at, visitor="ann")) for at in times))
    assert await counted(stats) == 3


async def clicks_by_value(stats: AnalyticsRepository) -> dict[str, int]:
    return {key: clicks for key, clicks in (await record_of_day(stats)).items() if key < "7"}


async def test_clicks_are_counted_by_source_country_browser_system_and_device(stats: AnalyticsRepository) -> None:
    for seq in range(3):
        found = event(seq, user_agent=PHONE, address="84.200.1.0", referrer="https://www.google.de/search")
        await record(stats, found)
    await record(stats, event(3, user_agent=PHONE))
    assert await clicks_by_value(stats) == {
        "0Google": 3,
        "0direct": 1,
        "1DE": 3,
        "1unknown": 1,
        "2Safari": 4,
        "3iOS": 4,
        "4phone": 4,
    }


async def test_a_redelivered_event_is_counted_once_for_each_value(stats: AnalyticsRepository) -> None:
    for _ in range(2):
        await record(stats, event(1, user_agent=PHONE))
    assert (await clicks_by_value(stats))["4phone"] == 1


async def test_bots_are_not_counted_by_value(stats: AnalyticsRepository) -> None:
    await record(stats, event(1, user_agent="curl/8.0"))
    assert await clicks_by_value(stats) == {}


async def test_too_many_different_referrers_are_counted_together(stats: AnalyticsRepository) -> None:
    for start in range(0, 300, 100):
        sites = (f"https://site{number}.example/" for number in range(start, start + 100))
        await record(stats, *(event(start + n, referrer=site) for n, site in enumerate(sites)))
    clicks = await clicks_by_value(stats)
    sources = {key: count for key, count in clicks.items() if key[0] == "0"}
    assert len(sources) <= MAX_VALUES + 1
    assert sources["0other"] >= 100
    assert sum(sources.values()) == 300


async def test_frequent_values_are_kept_if_there_are_too_many_different_referrers(stats: AnalyticsRepository) -> None:
    seq = count()
    for start in range(0, 400, 50):
        name = "x" * 40  # long names, so that the record also reaches its maximum size
        sites = (f"https://{name}{number}.example/" for number in range(start, start + 50))
        await record(stats, *(event(next(seq), referrer=site) for site in sites))
    visitors = [
        event(next(seq), user_agent=PHONE, address="84.200.1.0", referrer="https://ecosia.org") for _ in range(30)
    ]
    for visitor in visitors:
        await record(stats, visitor)
    clicks = await clicks_by_value(stats)
    assert [clicks[value] for value in ("0Ecosia", "1DE", "2Safari", "3iOS", "4phone")] == [30] * 5
    assert sum(number for key, number in clicks.items() if key[0] == "0" and len(key) > 1) == 430


async def test_quarter_hours_of_bots_are_stored_in_keys_that_the_previous_version_can_read(
    stats: AnalyticsRepository,
) -> None:
    await record(stats, event(0), event(1, user_agent="Googlebot/2.1"))
    day = day_number(NOON)
    stored = (await stats.days("cat", day, day))[day]
    assert all(key[0].isdigit() for key in stored)
    assert quarter_hours(stored, day) == {96 * day + 48: 2}
    assert quarter_hours(stored, day, with_bots=False) == {96 * day + 48: 1}
