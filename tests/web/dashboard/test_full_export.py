"""The ZIP file with all links and clicks."""

import csv
import io
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import timedelta
from typing import Any
from zipfile import BadZipFile, ZipFile
from zoneinfo import ZoneInfo

import httpx
import pytest

from tests.analytics.accesses import CHROME
from tests.web.conftest import RETENTION, Clock, access_event
from tests.web.dashboard.blocked_domains import submit
from tests.web.dashboard.pages import change, shorten
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.errors import StoreUnavailable
from urlshortener.links.service import LinkService
from urlshortener.principal import ADMIN, Role
from urlshortener.transfer.spreadsheet import format_cell
from urlshortener.web import csv_export, zip_stream
from urlshortener.web.csv_export import Rows
from urlshortener.web.dashboard import full_export
from urlshortener.web.dashboard.activity import download as activity_download
from urlshortener.web.zip_stream import Table


async def download(browser: httpx.AsyncClient, path: str = "/ui/export.zip") -> ZipFile:
    response = await browser.get(path)
    assert response.headers["Content-Type"] == "application/zip"
    archive = ZipFile(io.BytesIO(response.content))
    assert archive.testzip() is None
    return archive


def rows_of(archive: ZipFile, name: str) -> list[dict[str, str]]:
    return list(csv.DictReader(io.StringIO(archive.read(name).decode("utf-8-sig"), newline="")))


async def test_the_clicks_of_each_link_add_up_to_its_total(
    campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(full_export, "LINKS_PER_PAGE", 2)
    monkeypatch.setattr(full_export, "_LINKS_PER_STEP", 1)
    await shorten(campaign, "https://example.com/", code="new")
    await change(campaign, action="delete", code="dog")
    archive = await download(campaign)
    assert archive.read("links.csv") == (await campaign.get("/ui/links.csv")).content
    links = [*rows_of(archive, "links.csv"), *rows_of(archive, "deleted-links.csv")]
    totals = {link["code"]: int(link["clicks"]) for link in links}
    assert totals == {"new": 0, "fox": 27, "cat": 9, "dog": 18}
    countries = [row for row in rows_of(archive, "breakdowns.csv") if row["dimension"] == "country"]
    for rows in (rows_of(archive, "clicks-by-day.csv"), rows_of(archive, "clicks-by-month.csv"), countries):
        assert {code: sum(int(row["clicks"]) for row in rows if row["code"] == code) for code in totals} == totals


async def test_bots_are_separate_and_formulas_are_escaped(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    agents = CHROME, CHROME, "curl/8.0"
    await stats.record([access_event("cat", n, clock.at, user_agent=agent) for n, agent in enumerate(agents)])
    await archive.save(day_number(clock.at) - 20, {"cat": {"8c": 1, "0": 1, "0=cmd": 1}})
    files = await download(browser)
    assert [(row["day"], row["clicks"], row["bots"]) for row in rows_of(files, "clicks-by-day.csv")] == [
        ("2026-11-03", "1", "0"),
        ("2026-11-23", "2", "1"),
    ]
    values = [(row["dimension"], row["value"], row["clicks"]) for row in rows_of(files, "breakdowns.csv")]
    assert values[0] == ("source", "'=cmd", "1") and ("browser", "Chrome", "2") in values


@pytest.mark.parametrize("is_merged", [False, True])
async def test_old_days_have_clicks_but_their_visitors_and_breakdowns_are_by_month(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, archive: DayArchive, clock: Clock, is_merged: bool
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await stats.record([access_event("cat", 0, clock.at)])
    record = {"8c": 3, "8b": 1, "8v": 2, "1DE": 2, "948": 2, "949": 1, "9b49": 1}
    for days in (100, 101):
        await archive.save(day_number(clock.at - timedelta(days)), {"cat": record})
    if is_merged:
        await archive.clean_up(clock.at.date(), RETENTION)
    files = await download(browser)

    def old_rows(name: str) -> list[str]:
        return [line for line in files.read(name).decode().splitlines() if "2026-08" in line]

    assert old_rows("clicks-by-day.csv") == ["cat,2026-08-14,2,1,", "cat,2026-08-15,2,1,"]
    assert old_rows("clicks-by-month.csv") == ["cat,2026-08,4,2,4"]
    assert old_rows("breakdowns.csv") == ["cat,2026-08,,country,DE,4"]


async def test_days_may_be_kept_for_longer_than_months(campaign: httpx.AsyncClient, calendar: Calendar) -> None:
    calendar.retention = replace(RETENTION, days=timedelta(days=400), months=timedelta(days=30))
    assert len(rows_of(await download(campaign), "clicks-by-day.csv")) == 27


async def test_a_link_that_is_restored_during_the_download_is_counted_once(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    await change(campaign, action="delete", code="dog")
    get_many = stats.get_many

    async def restore_and_read(codes: list[str]) -> Any:
        if codes == ["dog"]:
            await change(campaign, action="restore", code="dog")
        return await get_many(codes)

    monkeypatch.setattr(stats, "get_many", restore_and_read)
    archive = await download(campaign)
    assert len(rows_of(archive, "links.csv")) == 3
    assert [row["clicks"] for row in rows_of(archive, "clicks-by-month.csv") if row["code"] == "dog"] == ["18"]


async def test_a_head_request_reads_no_links(campaign: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LinkService, "list", None)
    assert (await campaign.head("/ui/export.zip")).headers["Content-Type"] == "application/zip"


async def test_without_links_the_files_have_only_a_header(browser: httpx.AsyncClient, calendar: Calendar) -> None:
    calendar.zone = ZoneInfo("Asia/Tokyo")
    archive = await download(browser)
    readme = archive.read("README.txt").decode()
    assert "at 19:00 (Asia/Tokyo)" in readme
    for name in archive.namelist()[1:]:
        assert name in readme and archive.read(name).count(b"\n") == 1


async def test_an_outage_is_reported_before_the_download_begins(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object) -> None:
        raise StoreUnavailable("down")

    monkeypatch.setattr(stats, "records_by_day", fail)
    assert (await browser.get("/ui/export.zip")).status_code == 503


async def test_a_short_outage_does_not_end_the_download(
    campaign: httpx.AsyncClient, stats: SqliteAnalytics, monkeypatch: pytest.MonkeyPatch
) -> None:
    get_many, failures = stats.get_many, [StoreUnavailable("down")] * 2

    async def fail_twice(*arguments: Any) -> Any:
        if failures:
            raise failures.pop()
        return await get_many(*arguments)

    monkeypatch.setattr(stats, "get_many", fail_twice)
    monkeypatch.setattr(csv_export, "_FIRST_DELAY_SECONDS", 0.001)
    assert len(rows_of(await download(campaign), "clicks-by-day.csv")) == 27
    assert not failures


async def numbers(count: int, error: Exception | None = None) -> AsyncIterator[Rows]:
    for number in range(count):
        yield [[str(number)]]
    if error:
        raise error


@pytest.mark.parametrize(("limit", "value"), [("MAX_ROWS", 2), ("_MAX_BYTES", 12)])
async def test_a_long_table_continues_in_additional_files(
    clock: Clock, monkeypatch: pytest.MonkeyPatch, limit: str, value: int
) -> None:
    monkeypatch.setattr(zip_stream, limit, value)
    parts = [part async for part in zip_stream.zip_stream({}, [Table("t", ["n"], numbers(5))], clock.at)]
    archive = ZipFile(io.BytesIO(b"".join(parts)))
    found = {name: "".join(row["n"] for row in rows_of(archive, name)) for name in archive.namelist()}
    assert found == {"t.csv": "01", "t-2.csv": "23", "t-3.csv": "4"}


async def test_a_failed_download_is_not_a_valid_zip_file(clock: Clock) -> None:
    received = io.BytesIO()
    with pytest.raises(StoreUnavailable):
        async for part in zip_stream.zip_stream(
            {}, [Table("t", ["n"], numbers(5, StoreUnavailable("down")))], clock.at
        ):
            received.write(part)
    assert received.tell()
    with pytest.raises(BadZipFile):
        ZipFile(received)


async def test_the_file_for_an_audit_also_says_who_has_access_and_who_did_what(
    campaign: httpx.AsyncClient, people: People, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(activity_download, "_ENTRIES_PER_READ", 2)
    keys = ApiKeys(people._database, clock)
    token = await people.invite(ADMIN, "=ana@example.org", Role.VIEWER)
    old, _ = await keys.create(ADMIN, "old", Role.EDITOR)
    await keys.revoke(ADMIN, old.id)
    _, secret = await keys.create(ADMIN, "new", Role.CREATOR)
    await submit(campaign, domain="evil.example")
    usual, audit = await download(campaign), await download(campaign, "/ui/audit.zip")
    added = {"activity.csv", "api-keys.csv", "blocked-domains.csv", "people.csv"}
    assert {*audit.namelist()} ^ {*usual.namelist()} == added
    assert all(name in audit.read("README.txt").decode() for name in added)
    assert audit.read("activity.csv") == (await campaign.get("/ui/activity.csv")).content
    assert [tuple(row.values()) for row in rows_of(audit, "people.csv")] == [
        ("admin", "admin", "built-in", "", ""),
        ("'=ana@example.org", "viewer", "invited", format_cell(clock.at + timedelta(days=1)), ""),
    ]
    listed = [(key["name"], key["role"], bool(key["revoked_at"])) for key in rows_of(audit, "api-keys.csv")]
    assert listed == [("new", "creator", False), ("old", "editor", True)]
    assert [row["domain"] for row in rows_of(audit, "blocked-domains.csv")] == ["evil.example"]
    content = b"".join(map(audit.read, audit.namelist())).decode()
    assert secret not in content and token not in content
