"""Fixtures: the applications of both services with real SQLite files, a manual clock and a fake spool."""

import asyncio
import functools
import shutil
import time
import warnings
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from ipaddress import ip_network
from pathlib import Path
from typing import Any, cast

import httpx
import msgspec
import pytest
from pydantic import TypeAdapter
from pydantic.warnings import UnsupportedFieldAttributeWarning
from starlette.types import ASGIApp

from tests.analytics.accesses import access
from tests.web.dashboard.pages import shorten
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.history import AccountHistory
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.access_record import Access
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive, Retention
from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.link_groups import LinkGroups
from urlshortener.analytics.link_spaces import LinkSpaces
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.service import AnalyticsService
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.analytics.tag_sums import TagSums
from urlshortener.blocklist.store import BlockedDomainStore
from urlshortener.branding.brand import Brand
from urlshortener.branding.store import BrandStore
from urlshortener.database import sqlite
from urlshortener.database.base import Database
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.events.event import PlainAccess
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors
from urlshortener.findings import Finding
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.service import LinkService
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.links.tagged_links import TaggedLinks
from urlshortener.principal import Role
from urlshortener.server.readiness import Readiness
from urlshortener.web.api.analytics import analytics_router
from urlshortener.web.app import analytics_app, shortener_app
from urlshortener.web.auth import ApiKeyAuth
from urlshortener.web.dashboard.accounts.proxy_auth import ProxyAuth
from urlshortener.web.dashboard.clicks import reader
from urlshortener.web.dashboard.health_page import HealthPage
from urlshortener.web.dashboard.routes import dashboard_routes
from urlshortener.web.pages import use_brand
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.trusted_proxies import TrustedProxies

SERIES_RETENTION = timedelta(days=400)
RETENTION = Retention(SERIES_RETENTION, days=timedelta(days=60), months=timedelta(days=800))
API_KEY = "a-key-of-the-tests"
PROXIES = (ip_network("10.0.0.0/8"),)


class Clock:
    """A clock that only tests advance."""

    def __init__(self) -> None:
        self.at = datetime(2026, 11, 23, 10, 0, 0, 123456, tzinfo=UTC)

    def __call__(self) -> datetime:
        return self.at

    def advance(self, **by: float) -> None:
        self.at += timedelta(**by)


@dataclass
class Appended:
    """An access that a redirect appended to the spool."""

    code: str
    at: datetime
    user_agent: str | None
    ip_address: str | None
    referer: str | None
    visitor: str | None
    request_id: str | None = None
    traceparent: str | None = None
    via: str | None = None


@dataclass
class FakeSpool:
    """Records appended accesses. If `is_slow`, a test must complete the returned futures itself."""

    appended: list[Appended] = field(default_factory=list)
    is_slow: bool = False
    futures: list[asyncio.Future[None]] = field(default_factory=list)

    def append(self, *access: Any) -> asyncio.Future[None]:
        self.appended.append(Appended(*access))
        return self._future()

    def append_plain(self, at: datetime, accesses: Sequence[PlainAccess]) -> asyncio.Future[None]:
        for code, user_agent, ip_address, referer, visitor, _ in accesses:
            agent, address, source = map(msgspec.json.decode, (user_agent, ip_address, referer))
            self.appended.append(Appended(code.decode(), at, agent, address, source, visitor.decode()))
        return self._future()

    def _future(self) -> asyncio.Future[None]:
        future = asyncio.get_running_loop().create_future()
        self.futures.append(future)
        if not self.is_slow:
            future.set_result(None)
        return future


class _LazyTypeAdapter:
    """A TypeAdapter that is built on first use."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self._adapter = functools.cache(lambda: TypeAdapter(*arguments, **options))

    def __getattr__(self, name: str) -> Any:
        with warnings.catch_warnings(action="ignore", category=UnsupportedFieldAttributeWarning):  # as FastAPI does
            return getattr(self._adapter(), name)


@pytest.fixture(autouse=True)
def _lazy_validators(monkeypatch: pytest.MonkeyPatch) -> None:
    """Build only the validators that a test uses. Building those of all routes takes longer than most tests."""
    monkeypatch.setattr("fastapi._compat.v2.TypeAdapter", _LazyTypeAdapter)


@pytest.fixture(scope="session")
def migrated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An empty link database with the current schema. Tests copy it, because migrating takes longer than most tests."""
    path = tmp_path_factory.mktemp("links") / "links.db"
    asyncio.run(sqlite.migrate(path))
    return path


@dataclass
class Links:
    """The parts of the shortener application that deal with links."""

    service: LinkService
    resolver: LinkResolver
    blocked_domains: BlockedDomains = field(default_factory=BlockedDomains)


def fake_links(resolver: Any, service: Any = None) -> Links:
    return Links(service, resolver)


@asynccontextmanager
async def open_links(migrated: Path, folder: Path, clock: Clock) -> AsyncIterator[Links]:
    shutil.copy(migrated, folder / "links.db")
    store = SqlLinkRepository(sqlite.SqliteDatabase(folder / "links.db"), now=clock)
    resolver = LinkResolver(store, cache_max_bytes=1 << 20, warm_links=0, stale_max=timedelta(hours=1))
    blocked_domains = BlockedDomains()
    service = LinkService(store, resolver, now=clock, blocked_domains=blocked_domains)
    await resolver.start()
    try:
        yield Links(service, resolver, blocked_domains)
    finally:
        await service.stop()
        await resolver.stop()
        await store.close()


@pytest.fixture
async def links(migrated: Path, tmp_path: Path, clock: Clock) -> AsyncIterator[Links]:
    async with open_links(migrated, tmp_path, clock) as links:
        yield links


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def spool() -> FakeSpool:
    return FakeSpool()


@pytest.fixture
def readiness() -> Readiness:
    return Readiness({"links": lambda: "ok"})


def make_shortener(
    links: Links, spool: FakeSpool | Spool, clock: Clock, readiness: Readiness, public_url: str = "", **settings: Any
) -> ASGIApp:
    return shortener_app(
        links.service,
        links.resolver,
        cast(Spool, spool),
        Visitors("a-secret-of-sixteen", False),
        readiness,
        now=clock,
        public_url=PublicUrl(TrustedProxies(PROXIES), public_url),
        trusted_proxies=PROXIES,
        blocked_domains=links.blocked_domains,
        **{"auth": ApiKeyAuth(API_KEY), **settings},
    )


@dataclass
class Analytics:
    """The parts of the analytics application."""

    service: AnalyticsService
    explainer: CountExplainer
    archive: DayArchive

    def app(self, readiness: Readiness, **settings: Any) -> ASGIApp:
        routes = analytics_router(self.service, self.explainer)
        return analytics_app(routes, readiness, **{"auth": ApiKeyAuth(API_KEY), **settings})


@asynccontextmanager
async def open_archive(migrated: Path, folder: Path) -> AsyncIterator[DayArchive]:
    shutil.copy(migrated, folder / "archive.db")
    database = sqlite.SqliteDatabase(folder / "archive.db")
    try:
        yield DayArchive(database)
    finally:
        await database.close()


@pytest.fixture
async def archive(migrated: Path, tmp_path: Path) -> AsyncIterator[DayArchive]:
    async with open_archive(migrated, tmp_path) as archive:
        yield archive


def open_analytics(
    stats: SqliteAnalytics,
    archive: DayArchive,
    resolve: Any,
    clock: Clock,
    database: Database | None = None,
    *,
    calendar: Calendar | None = None,
) -> Analytics:
    """Open the analytics services. `database` is the links database, which only spaces and tags need."""
    database = database or archive._database
    index = TaggedLinks(SqlLinkRepository(database))
    calendar = calendar or Calendar(clock, RETENTION)
    groups = LinkGroups(stats, archive, index, TagSums(database), time.monotonic, calendar=calendar)
    service = AnalyticsService(stats, archive, resolve, LinkSpaces(database), groups, calendar=calendar)

    async def waiting() -> int:
        return 0

    explainer = CountExplainer(service, stats, resolve, waiting=waiting, stores=lambda: {"stats": "ok"}, now=clock)
    return Analytics(service, explainer, archive)


def client_for(app: ASGIApp, peer: str = "203.0.113.7", api_key: str = API_KEY) -> httpx.AsyncClient:
    """Return a client that connects from the address `peer`. An empty `api_key` is not sent."""
    transport = httpx.ASGITransport(app, client=(peer, 50000))
    headers = {"X-Api-Key": api_key} if api_key else {}
    return httpx.AsyncClient(transport=transport, base_url="http://s.example", headers=headers)


@pytest.fixture
async def shortener(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> AsyncIterator[httpx.AsyncClient]:
    async with client_for(make_shortener(links, spool, clock, readiness)) as client:
        yield client


@pytest.fixture
async def stats(tmp_path: Path, clock: Clock) -> AsyncIterator[SqliteAnalytics]:
    store = SqliteAnalytics(tmp_path / "stats.db", retention=SERIES_RETENTION, clock=clock)
    try:
        yield store
    finally:
        await store.close()


@pytest.fixture
async def analytics(
    stats: SqliteAnalytics, archive: DayArchive, links: Links, clock: Clock, readiness: Readiness
) -> AsyncIterator[httpx.AsyncClient]:
    async with client_for(
        open_analytics(stats, archive, links.resolver.resolve_exactly, clock).app(readiness)
    ) as client:
        yield client


def access_event(code: str, number: int, at: datetime, **details: Any) -> Access:
    return access(f"event-{number}", code, at, **details)


@pytest.fixture(params=["shortener", "analytics"])
def service(request: pytest.FixtureRequest) -> tuple[str, httpx.AsyncClient]:
    """Each service in turn: its name, and a client for its main port."""
    return request.param, request.getfixturevalue(request.param)


SAME_ORIGIN = {"Origin": "http://s.example"}


@pytest.fixture
async def sessions(links: Links, tmp_path: Path, clock: Clock) -> AsyncIterator[Sessions]:
    database = SqliteDatabase(tmp_path / "links.db", is_shared=True)
    yield Sessions(database, API_KEY, clock)
    await database.close()


@pytest.fixture
def people(sessions: Sessions, clock: Clock) -> People:
    return People(sessions._database, clock)


@pytest.fixture
def brands(sessions: Sessions, clock: Clock) -> Iterator[BrandStore]:
    """The brand of all pages. Tests may change its default."""
    store = BrandStore(sessions._database, Brand(), clock)
    use_brand(lambda: store.current)
    yield store
    use_brand(Brand)


@pytest.fixture
def calendar(clock: Clock) -> Calendar:
    """The calendar of the pages. Tests may change its time zone and retention."""
    return Calendar(clock, RETENTION)


@pytest.fixture
def findings() -> list[Finding]:
    """What the page "Health" shows. Tests may add findings."""
    return []


@pytest.fixture
async def visitor(
    links: Links,
    stats: SqliteAnalytics,
    archive: DayArchive,
    sessions: Sessions,
    people: People,
    brands: BrandStore,
    clock: Clock,
    calendar: Calendar,
    readiness: Readiness,
    findings: list[Finding],
    monkeypatch: pytest.MonkeyPatch,
) -> AsyncIterator[httpx.AsyncClient]:
    """A browser that has not signed in."""
    monkeypatch.setattr(reader, "_MAX_SECONDS", 60.0)  # reading takes longer on a busy machine
    analytics = open_analytics(
        stats, archive, links.resolver.resolve_exactly, clock, sessions._database, calendar=calendar
    )
    origin = PublicUrl(TrustedProxies(PROXIES), "")

    async def examine() -> Sequence[Finding]:
        return findings

    pages = dashboard_routes(
        links.service,
        analytics.service,
        analytics.explainer,
        Locations(),
        people=people,
        proxy_auth=ProxyAuth(
            people,
            TrustedProxies(PROXIES),
            header="Remote-User",
            groups_header="Remote-Groups",
            group_roles={"staff": Role.EDITOR, "guests": Role.VIEWER},
        ),
        sessions=sessions,
        api_keys=ApiKeys(sessions._database, clock),
        account_history=AccountHistory(sessions._database),
        brands=brands,
        blocked_domains=BlockedDomainStore(sessions._database, links.blocked_domains, clock),
        auth=ApiKeyAuth(API_KEY),
        public_url=origin,
        health=HealthPage(examine, analytics.explainer.read_waiting, TrustedProxies(PROXIES), origin, {}),
        systems={"links": "PostgreSQL", "stats": "Redis"},
        now=clock,
    )
    app = analytics.app(readiness, pages=pages)
    async with client_for(app, api_key="") as client:
        client.headers.update({**SAME_ORIGIN, "User-Agent": "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0"})
        yield client


@pytest.fixture
async def browser(visitor: httpx.AsyncClient) -> httpx.AsyncClient:
    """A browser that has signed in."""
    response = await visitor.post("/ui/sign-in", data={"key": API_KEY})
    assert response.status_code == 303
    return visitor


@pytest.fixture
async def campaign(browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock) -> httpx.AsyncClient:
    """Three links, of which `cat` and `dog` have the tag `spring sale`. Each was followed daily for nine days."""
    for code, tags in {"cat": "spring sale", "dog": "pets, spring sale", "fox": ""}.items():
        await shorten(browser, "https://example.com/", code=code, tags=tags, title=f"The {code}")
    codes = ["cat", "dog", "dog", "fox", "fox", "fox"]
    for day in range(9):
        at = clock.at - timedelta(days=day, hours=1)
        await stats.record([access_event(code, 10 * day + n, at) for n, code in enumerate(codes)])
    return browser
