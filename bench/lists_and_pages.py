"""Measure the response times of lists and pages with a million links, in SQLite and in PostgreSQL."""

import asyncio
import contextlib
import io
import random
import re
import sqlite3
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any
from urllib.parse import urlencode
from zipfile import ZipFile

import httpx

from bench.harness import cores, links, traffic
from bench.harness.day_records import QUARTER_HOURS, RECORD, TOP
from bench.harness.page_views import (
    PAGES_PER_SECOND,
    REDIRECTS_PER_SECOND,
    compare_redirects,
    compare_redirects_with_download,
    repeated_requests,
)
from bench.harness.response_times import p95, response_ms, signed_in
from bench.harness.results import Goal
from bench.harness.run import Run
from bench.harness.services import Service
from tests.end_to_end.systems import migrate
from tests.local_servers.waiting import wait_until
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.analytics.access_record import day_number
from urlshortener.analytics.day_record import ALL_LINKS, BOTS, CLICKS, TOP_LINKS, VISITORS
from urlshortener.analytics.repository import LinkCounts, LinkStats
from urlshortener.bootstrap.backends import open_analytics, open_database, open_day_archive
from urlshortener.clock import utc_now
from urlshortener.links.selection import DELETED, MIN_SEARCH_LENGTH, SORTS, STATES
from urlshortener.principal import ADMIN, Role
from urlshortener.settings import Settings
from urlshortener.web.dashboard import FULL_EXPORT

_KEYS = 6
TITLE = "Lists and pages with a million links"
INTERPRETATION = (
    "A quarter of the links have clicks, and there are 256 tags with about 240 links each. The newest links and those "
    "with the requested tags were followed on each of the last 60 days. Their sums are stored in advance by an "
    "hourly job, whose duration includes a pause of 50 ms after each tag. If a tag gains or loses a link, the first "
    "view also reads the days of this link, until the job runs again. `Updates` are the requests that an open page "
    "sends every few seconds. "
    "`Different searches` are parts of the code, tags or target of random links. `Different views` combine such a "
    "search, the tag of a random link, a state and an order at random. Each of the other rows repeats one request. "
    f"One person has created 3,900 links. {_KEYS} API keys, each of which replaced the previous one, have created "
    "10,400 links each. "
    "`During a slow search`, another user repeats the search that matches 1 link in 4, without a pause. "
    "A filtered list reads a sample of links at most once a minute, which is too rare to affect its p95. "
    f"Finally, {REDIRECTS_PER_SECOND:,} redirects a second are measured with and without {PAGES_PER_SECOND} page views "
    "a second. With SQLite, one process on one core does everything. With PostgreSQL, analytics-service serves the "
    "pages from another core than that of the redirects. The same is then done with a download of all links and clicks."
)

_LINKS = 1_000_000
_DAYS = 60
_DAYS_IN_REDIS = 10
_OPEN_PAGES = 5
_UPDATES = 13  # of each open page, which takes about a minute
_UPDATE_SECONDS = 5
_TAGS = [f"campaign-{number:02x}" for number in range(20)]
_TAG = _TAGS[0]
_SMALL_TAG = "fair"
_LARGE_TAG = "season"  # of all links with one of _TAGS
_PERSON = "created_by=bo@example.org"
_ALL_KEYS = f"created_by=key+shop-{_KEYS}&earlier_keys=key+shop-{_KEYS}"
_FIRST_VIEWS = 20
_FAST_MS, _SLOW_MS = 50, 1_000
_REQUESTS = {_FAST_MS: 40, _SLOW_MS: 20}
_FILTERS = {
    "newest first": "",
    "search with one match": f"q={traffic.code_of(7)}",
    "search without a match": "q=giraffe",
    "search that matches every link": "q=newsletter",
    "search with 60,000 matches, all old": "q=imported",
    "search without a match, for words that every link has": "q=com/news",
    "a common tag and a common text that no link has both": "tag=shop&q=unused",
    "a domain without links": "domain=shop.example.com",
    "a tag": f"tag={_TAG}",
    "a tag of 60,000 old links": "tag=imported",
    "disabled links": "state=disabled",
    "expired links": "state=expired",
}
_ORDERS_AND_TOTALS = {
    "last changed": "sort=changed",
    "most clicks": "sort=clicks",
    "last click": "sort=last_click",
    "a tag, most clicks": f"tag={_TAG}&sort=clicks",
    "a tag of 1 link in 8, most clicks": "tag=shop&sort=clicks",
    "a tag of 1 link in 4, all without clicks, most clicks": "tag=unused&sort=clicks",
    "a search that matches these links, most clicks": "q=unused&sort=clicks",
    "a tag of 60,000 old links, last click": "tag=imported&sort=last_click",
    "deleted links, most clicks": "state=deleted&sort=clicks",
    "old links, last changed": "created_before=2026-01-01T00:00:01Z&sort=changed",
    "total of active links": "state=active&total=true",
    "total": "total=true",
    "total of a tag": f"tag={_TAG}&total=true",
    "total of a tag of 1 link in 8": "tag=shop&total=true",
    "total of a search that matches every link": "q=newsletter&total=true",
    "total of a search that matches 1 link in 16": "q=page/a&total=true",
}
_SLOWEST_PAGES = {  # see "Slow cases" in docs/decisions/0019-finding-links.md
    "a search that matches 1 link in 4, all without clicks, most clicks": "/ui?q=unused&sort=clicks",
    "links without clicks, and a character that begins 256 trigrams": "/ui?q=-&state=unclicked",
    "links without clicks, and a search for 60,000 links with clicks": "/ui?q=campaign&state=unclicked",
    "links of the oldest key, last click": "/ui?created_by=key+shop-1&sort=last_click",
    "links of all keys, and a search that matches every link": f"/ui?{_ALL_KEYS}&q=newsletter",
}
_PAGES_DURING_SLOW_SEARCH = {
    "a search": "/ui?q=imported",
    "clicks of a tag": f"/ui/tags/{_TAG}",
    "activity": "/ui/activity",
}
_FEW_UNCLICKED_PAGES = {
    "links without clicks, if only 1 in 1,000 has none": "/ui?state=unclicked",
    "a search that matches all of these links": "/ui?state=unclicked&q=newsletter",
}
_CLICK_ALMOST_ALL = (
    "INSERT INTO link_clicks (code, clicks, last_click_at) "
    "SELECT code, 1, created_at FROM links WHERE code < 'ffc' ON CONFLICT DO NOTHING"
)
_SEARCHES = 400


def measure(run: Run) -> None:
    count = run.scaled(_LINKS)
    run.log(f"creating {count:,} links in SQLite")
    service = _with_sqlite(run, count)
    _measure_all(run, "SQLite", service, service, count)
    compare_redirects(run, "One process", service, service, list(_pages(count).values()))
    compare_redirects_with_download(run, "One process", service, service, FULL_EXPORT)
    _run_in_sqlite(service, _CLICK_ALMOST_ALL)
    _measure(run, "SQLite, page", service, _FEW_UNCLICKED_PAGES, _FAST_MS)
    service.close()
    run.log(f"creating {count:,} links in PostgreSQL")
    settings, database = _with_postgresql(run, count)
    shortener, analytics = run.start(Service("shortener", settings)), run.start(Service("analytics", settings))
    _measure_all(run, "PostgreSQL", shortener, analytics, count)
    analytics.close()
    analytics = run.start(Service("analytics", settings), cores.LOAD)
    _wait_for_tag_sums(run, "PostgreSQL, adding up all tags again", analytics)
    compare_redirects(run, "Two services", shortener, analytics, list(_pages(count).values()))
    compare_redirects_with_download(run, "Two services", shortener, analytics, FULL_EXPORT)
    _run_in_postgresql(run, database, _CLICK_ALMOST_ALL)
    _measure(run, "PostgreSQL, page", analytics, _FEW_UNCLICKED_PAGES, _FAST_MS)


def _measure_all(run: Run, database: str, api: Service, pages: Service, count: int) -> None:
    _wait_for_tag_sums(run, f"{database}, adding up all tags for the first time", pages)
    for queries, limit in ((_FILTERS, _FAST_MS), (_ORDERS_AND_TOTALS, _SLOW_MS)):
        _measure(run, f"{database}, API", api, {name: f"/api/v1/urls?{q}" for name, q in queries.items()}, limit)
    _measure_searches(run, database, api, count)
    _measure(run, f"{database}, page", pages, _pages(count), _FAST_MS)
    _measure(run, f"{database}, page", pages, _SLOWEST_PAGES, _FAST_MS)
    with repeated_requests(pages, next(iter(_SLOWEST_PAGES.values()))):
        _measure(run, f"{database}, page during a slow search", pages, _PAGES_DURING_SLOW_SEARCH, _FAST_MS)
    download = {"clicks by link and day, 1,000 links": f"/ui/tags/{_LARGE_TAG}?csv=links"}
    _measure(run, f"{database}, download", pages, download, _SLOW_MS)
    _measure_views(run, database, api, pages, count)
    _measure_first_views(run, f"{database}, first view", pages)
    _measure_first_views_in_another_zone(run, database, pages)
    _measure_updates(run, database, api, pages)
    _measure_changed_tags(run, database, api, pages)
    _measure_activity_after_bulk_change(run, database, api, pages)
    _measure_blocked_domain(run, database, pages)
    _measure_full_export(run, database, pages, count)
    _measure_activity_download(run, database, pages, count)


def _measure_blocked_domain(run: Run, database: str, service: Service) -> None:
    with signed_in(service.urls[0]) as client:
        path = client.post("/ui/blocked-domains", data={"domain": "example.com"}).headers["Location"]
        _measure(run, f"{database}, page", service, {"a blocked domain that every link has": path}, _FAST_MS)
        others = ["shop.example.com", "spam.example"]  # without links
        for domain in others:
            client.post("/ui/blocked-domains", data={"domain": domain})
        _measure(run, f"{database}, page", service, {"three blocked domains": "/ui/blocked-domains"}, _FAST_MS)
        for domain in ("example.com", *others):
            client.post("/ui/blocked-domains", data={"unblock": domain})


def _measure_full_export(run: Run, database: str, service: Service, count: int) -> None:
    with signed_in(service.urls[0]) as client:
        started = time.perf_counter()
        content = client.get(FULL_EXPORT).raise_for_status().content
        run.figure(f"{database}, download: all links and clicks", "s", [time.perf_counter() - started], scales=False)
    with ZipFile(io.BytesIO(content)) as archive:
        rows = {name: archive.read(name).count(b"\n") - 1 for name in archive.namelist() if name.endswith(".csv")}
    link_rows = sum(number for name, number in rows.items() if "links" in name)
    others = sum(rows.values()) - link_rows
    words = f"{database}: the ZIP file has {len(content) / 1e6:.0f} MB, {link_rows:,} links and {others:,} other rows"
    run.check(words, holds=link_rows == count and others > 0)


def _measure_activity_download(run: Run, database: str, service: Service, count: int) -> None:
    with signed_in(service.urls[0]) as client:
        started = time.perf_counter()
        content = client.get("/ui/activity.csv").raise_for_status().content
        run.figure(f"{database}, download: all activity", "s", [time.perf_counter() - started], scales=False)
    creations = content.count(b",link_created,")
    run.check(f"{database}: the activity file has {creations:,} creations", holds=creations == count)


def _measure_searches(run: Run, database: str, service: Service, count: int) -> None:
    dice = random.Random(1)
    texts = [_part_of(link, dice) for link in _random_links(run, service, count, dice)]
    paths = [f"/api/v1/urls?{urlencode({'q': text})}" for text in texts]
    _measure_together(run, f"{database}, API: different searches", service, paths, _FAST_MS)


def _random_links(run: Run, service: Service, count: int, dice: random.Random) -> Sequence[Mapping[str, Any]]:
    codes = [traffic.code_of(dice.randint(1, count)) for _ in range(run.scaled(_SEARCHES) + 1)]
    with signed_in(service.urls[0]) as client:
        return [client.get(f"/api/v1/urls/{code}").json() for code in codes]


def _part_of(link: Mapping[str, Any], dice: random.Random) -> str:
    """Return a random search that finds this link."""
    field: str = dice.choice([link["code"], link["original_url"], *link["tags"]])
    length = dice.randint(MIN_SEARCH_LENGTH, min(len(field), 20))
    start = dice.randint(0, len(field) - length)
    return field[start : start + length]


def _measure_views(run: Run, database: str, api: Service, pages: Service, count: int) -> None:
    dice = random.Random(2)
    paths = [f"/ui?{urlencode(_view_for(link, dice))}" for link in _random_links(run, api, count, dice)]
    _measure_together(run, f"{database}, page: different views", pages, paths, _FAST_MS)


def _view_for(link: Mapping[str, Any], dice: random.Random) -> Mapping[str, str]:
    """Return the parameters of a random list. Each parameter is present in half of the lists, if it has a value."""
    parameters = {
        "q": _part_of(link, dice),
        "tag": next(iter(link["tags"]), ""),
        "state": dice.choice([*STATES, DELETED]),
        "sort": dice.choice(SORTS),
    }
    return {name: value for name, value in parameters.items() if value and dice.random() < 0.5}


def _wait_for_tag_sums(run: Run, name: str, service: Service) -> None:
    """Wait for the job that runs soon after the start and then every hour, and add its duration."""

    def durations() -> list[str]:
        return re.findall(r"tag_sums_updated.*seconds\W+([\d.]+)", service.log_tail(1_000))

    wait_until(lambda: bool(durations()), "the sums of all tags are stored", within_seconds=600, every_seconds=1)
    run.figure(name, "s", [float(durations()[0])], scales=False)


def _measure_first_views(run: Run, what: str, service: Service) -> None:
    """View more tags in turn than the service keeps in memory, so that each view is like the first."""
    paths = [f"/ui/tags/{tag}" for tag in (_LARGE_TAG, f"{_SMALL_TAG}?period=all", *_TAGS[1:])]
    with signed_in(service.urls[0]) as client:
        rounds = [[response_ms(client, path) for path in paths] for _ in range(run.scaled(_FIRST_VIEWS) + 1)]
    _add_p95(run, f"{what}: a tag", [took for times in rounds for took in times[2:]], _FAST_MS)
    _add_p95(run, f"{what}: a tag with 10 links, all time", [times[1] for times in rounds], _FAST_MS)
    _add_p95(run, f"{what}: a tag with 4,800 links", [times[0] for times in rounds], _FAST_MS)


def _measure_first_views_in_another_zone(run: Run, database: str, service: Service) -> None:
    for days in (7, 30):
        paths = [f"/ui/tags/{tag}?period={days}d&zone=Asia/Tokyo" for tag in _TAGS] * (run.scaled(_FIRST_VIEWS) + 1)
        _measure_together(
            run, f"{database}, first view in another time zone: a tag, {days} days", service, paths, _FAST_MS
        )


def _measure_changed_tags(run: Run, database: str, api: Service, pages: Service) -> None:
    """Move the most clicked link of each tag to the next tag. The large tag loses one link too."""
    with signed_in(api.urls[0]) as client:

        def most_clicked(tag: str) -> str:
            query = {"tag": tag, "sort": "clicks", "limit": "1"}
            return str(client.get("/api/v1/urls", params=query).json()["items"][0]["code"])

        new_tags = {most_clicked(tag): [other, _LARGE_TAG] for tag, other in pairwise([*_TAGS, _TAGS[0]])}
        for code, tags in {**new_tags, most_clicked(_LARGE_TAG): []}.items():
            client.patch(f"/api/v1/urls/{code}", json={"tags": tags}).raise_for_status()
    _measure_first_views(run, f"{database}, first view after its links have changed", pages)


def _measure_activity_after_bulk_change(run: Run, database: str, api: Service, pages: Service) -> None:
    with signed_in(api.urls[0]) as client:
        change = {"filter": {"tag": "shop"}, "change": {"add_tags": ["changed"]}}
        client.post("/api/v1/urls/changes", json=change).raise_for_status()
    _measure(run, f"{database}, page", pages, {"activity after a change of 1,000 links": "/ui/activity"}, _FAST_MS)


def _measure_updates(run: Run, database: str, shortener: Service, pages: Service) -> None:
    """Request the clicks of some tags as open pages do, while a link is followed."""
    times = []
    with signed_in(pages.urls[0]) as client:
        client.headers["HX-Request"] = "true"
        for _ in range(run.scaled(_UPDATES)):
            httpx.get(f"{shortener.urls[0]}/{traffic.code_of(1)}")
            time.sleep(_UPDATE_SECONDS)
            times += [response_ms(client, f"/ui/tags/{tag}") for tag in _TAGS[-_OPEN_PAGES:]]
    _add_p95(run, f"{database}, open page of a tag: updates", times, _FAST_MS)


def _pages(count: int) -> Mapping[str, str]:
    compared = [f"code={traffic.code_of(count - number)}" for number in range(25)]
    comparison = "/ui/clicks/compare?" + "&".join(compared)
    return {
        **{name: f"/ui?{query}" for name, query in _FILTERS.items()},
        "two characters without a match": "/ui?q=福袋",
        "the same with an umlaut": "/ui?q=öl",
        "one letter without a match": "/ui?q=z",
        "two characters, 4,800 matches": "/ui?q=as",
        "two characters, 60,000 matches, all old": "/ui?q=im",
        "a word that every link has, and two characters without a match": "/ui?q=newsletter+zz",
        "two short words, 27,000 matches each and 450 together": "/ui?q=7a+3c",
        "a common word and a common short word that no link has both": "/ui?q=unused+im",
        "a common word and a common letter that never occur together": "/ui?q=unused+i",
        "a character that begins 256 trigrams": "/ui?q=-",
        "a character that begins 256 trigrams, and a word in the same links": "/ui?q=campaign+-",
        "a word that every link has, and a character that begins 256 trigrams": "/ui?q=newsletter+-",
        "two characters that begin 16 trigrams, 3,900 matches": "/ui?q=-0",
        "two single letters": "/ui?q=u+i",
        "two characters that every link has, most clicks": "/ui?q=ex&sort=clicks",
        "two words that no link has both": "/ui?q=newsletter+giraffe",
        "two words, 60,000 matches, all old": "/ui?q=newsletter+imported",
        "a domain that every link has": "/ui?domain=example.com",
        "most clicks": "/ui?sort=clicks",
        "links without clicks": "/ui?state=unclicked",
        "links without clicks, with a tag of 1 link in 4": "/ui?state=unclicked&tag=unused",
        "a tag of 1 link in 8, most clicks": "/ui?tag=shop&sort=clicks",
        "a tag of 1 link in 4, all without clicks, most clicks": "/ui?tag=unused&sort=clicks",
        "a tag of 60,000 old links, last changed": "/ui?tag=imported&sort=changed",
        "links of a person": f"/ui?{_PERSON}",
        "links of a person, most clicks": f"/ui?{_PERSON}&sort=clicks",
        "links of all keys": f"/ui?{_ALL_KEYS}",
        "links of all keys, and a tag": f"/ui?{_ALL_KEYS}&tag={_TAG}",
        "links of all keys, and a search with 60,000 matches, all old": f"/ui?{_ALL_KEYS}&q=imported",
        "clicks of a link": f"/ui/links/{traffic.code_of(count)}",
        "settings of a link": f"/ui/links/{traffic.code_of(count)}?tab=settings",
        "scheduling a change of target": f"/ui/schedule/{traffic.code_of(count)}",
        "clicks of a tag": f"/ui/tags/{_TAG}",
        "a tag with 4,800 links, all time": f"/ui/tags/{_LARGE_TAG}?period=all",
        "a tag with 10 links, all time": f"/ui/tags/{_SMALL_TAG}?period=all",
        "a tag with 10 links, and the trends of their sources": f"/ui/tags/{_SMALL_TAG}",
        "clicks of all links": "/ui/clicks",
        "10 links compared with the previous period": "/ui/clicks/compare?" + "&".join(compared[:10]),
        "25 links compared": comparison,
        "25 links compared by hour": f"{comparison}&period=today",
        "clicks of a tag from one source": f"/ui/tags/{_TAG}?source=Google",
        "clicks of a tag in another time zone": f"/ui/tags/{_TAG}?zone=Asia/Tokyo",
        "total of a tag in the list of tags": f"/ui/tags/{_TAG}?period=30d&total=1",
        "activity of somebody who changed 1 link in 4": "/ui/activity?name=ana",
        "activity of a link": f"/ui/activity?link={traffic.code_of(count)}",
        "what undoing this activity would change": "/ui/activity/undo?name=ana&since=2020-01-01",
        **{
            name: f"/ui/{name}"
            for name in ("tags", "activity", "account", "people", "keys", "import", "live", "health", "qr-codes")
        },
    }


def _measure(run: Run, what: str, service: Service, paths: Mapping[str, str], limit_ms: int) -> None:
    for name, path in paths.items():
        _measure_together(run, f"{what}: {name}", service, [path] * (run.scaled(_REQUESTS[limit_ms]) + 1), limit_ms)


def _measure_together(run: Run, name: str, service: Service, paths: Sequence[str], limit_ms: int) -> None:
    """Add one figure for the response times of all these requests."""
    with signed_in(service.urls[0]) as client:
        _add_p95(run, name, [response_ms(client, path) for path in paths], limit_ms)


def _add_p95(run: Run, name: str, times: Sequence[float], limit_ms: int) -> None:
    run.figure(name, "ms, p95", [p95(times)], goal=Goal(limit_ms, less_is_better=True), scales=False)


def _with_sqlite(run: Run, count: int) -> Service:
    service = Service("run", {})
    folder = service.folder / "data"
    migrate({"DATA_DIR": str(folder)})
    links.fill_sqlite(folder / "links.db", count)
    _run_in_sqlite(service, *_tags_and_totals(count))
    settings = Settings.read({"DATA_DIR": str(folder)})
    asyncio.run(_store_days(settings, count, open_days=_DAYS))
    asyncio.run(_create_keys(settings))
    return run.start(service, what="urlshortener run")


def _with_postgresql(run: Run, count: int) -> tuple[Mapping[str, str], str]:
    """Return the settings for the services, and the name of the database."""
    fresh = run.settings()
    links.fill_postgresql(run.postgresql(), fresh.database, count)
    asyncio.run(_store_days(Settings.read(fresh.settings), count, open_days=_DAYS_IN_REDIS))
    asyncio.run(_create_keys(Settings.read(fresh.settings)))
    _run_in_postgresql(run, fresh.database, *_tags_and_totals(count))
    return fresh.settings, fresh.database


def _run_in_sqlite(service: Service, *statements: str) -> None:
    with contextlib.closing(sqlite3.connect(service.folder / "data" / "links.db")) as connection:
        connection.executescript(";".join(statements))


def _run_in_postgresql(run: Run, database: str, *statements: str) -> None:
    run.postgresql().run_sql(*statements, "VACUUM ANALYZE", database=database, limit_seconds=900)


async def _store_days(settings: Settings, count: int, open_days: int) -> None:
    """Store the records of each day. The last `open_days` go to the analytics store, and the others to the archive."""
    codes = traffic.codes(count)
    followed = [*codes[-100:], *(code for code in codes if code < f"0{len(_TAGS):02x}")]
    records = {**dict.fromkeys([*followed, ALL_LINKS], RECORD | QUARTER_HOURS), TOP_LINKS: TOP}
    now = datetime.now(UTC)
    today = day_number(now.date())
    stats, database = open_analytics(settings), open_database(settings)
    clicks, bots, visitors = (_DAYS * RECORD[key] for key in (CLICKS, BOTS, VISITORS))
    await stats.load([LinkCounts(code, LinkStats(code, clicks, bots, visitors, now), {}) for code in followed])
    for age in range(_DAYS):
        if age < open_days:
            await stats.load([LinkCounts(code, None, {today - age: record}) for code, record in records.items()])
        else:
            await open_day_archive(database).save(today - age, records)
    await stats.close()
    await database.close()


async def _create_keys(settings: Settings) -> None:
    database, replaced = open_database(settings), None
    for number in range(1, _KEYS + 1):
        key, _ = await ApiKeys(database, utc_now).create(ADMIN, f"shop-{number}", Role.CREATOR, replaces=replaced)
        replaced = key.id
    await database.close()


def _tags_and_totals(count: int) -> list[str]:
    """Return statements that work in both databases."""
    return [
        """UPDATE links SET tags = '["campaign-' || substr(code, 2, 2) || '"]' WHERE code < '1'""",
        f"""UPDATE links SET tags = replace(tags, ']', ',"{_LARGE_TAG}"]') WHERE code < '0{len(_TAGS):02x}'""",
        f"""UPDATE links SET tags = replace(tags, ']', ',"{_SMALL_TAG}"]') WHERE code IN """
        "(SELECT code FROM links WHERE code < '01' ORDER BY code LIMIT 10)",
        "UPDATE links SET target = target || '&utm_source=' || substr(code, 8, 1) "
        f"""WHERE code < '01' AND tags LIKE '%"{_SMALL_TAG}"%'""",
        """UPDATE links SET tags = '["shop"]' WHERE code >= '3' AND code < '5'""",
        """UPDATE links SET tags = '["unused"]' WHERE code >= '8' AND code < 'c'""",
        """UPDATE links SET tags = '["imported"]' WHERE id IN """
        f"(SELECT id FROM links WHERE tags = '[]' AND deleted_at IS NULL ORDER BY created_at LIMIT {count * 6 // 100})",
        "UPDATE links SET created_by = 'key shop-' || parts.number FROM "
        f"(SELECT id, ntile({_KEYS}) OVER (ORDER BY created_at) AS number FROM links WHERE substr(code, 4, 1) = '0') "
        "parts WHERE parts.id = links.id",
        "UPDATE links SET created_by = 'bo@example.org' WHERE substr(code, 4, 2) = 'f0'",
        "UPDATE links SET enabled = false WHERE code >= 'ffff'",
        "INSERT INTO link_clicks (code, clicks, last_click_at) "
        "SELECT code, row_number() OVER (ORDER BY id), created_at FROM links WHERE code < '4'",
        "UPDATE links SET version = version + 1 WHERE code >= 'c'",  # version 1 is the creation
        "INSERT INTO link_changes (code, version, changed_at, changed_by, changes) "
        """SELECT code, version, created_at, 'ana', '{"target":["https://example.com/","' || target || '"]}' """
        "FROM links WHERE code >= 'c'",
    ]
