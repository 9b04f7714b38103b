"""All requests below /api/ need a key, including reads. Redirects, health checks and documentation do not."""

from itertools import count, product
from pathlib import Path
from typing import Any
from uuid import UUID

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import (
    API_KEY,
    Clock,
    FakeSpool,
    Links,
    access_event,
    client_for,
    make_shortener,
    open_analytics,
)
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.access_record import AccessReader
from urlshortener.analytics.day_archive import DayArchive
from urlshortener.analytics.day_record import DayClicks
from urlshortener.analytics.link_spaces import LinkSpaces
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.database.sqlite import SqliteDatabase
from urlshortener.events.event import AccessEvent
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Role, admin_of
from urlshortener.server.readiness import Readiness
from urlshortener.web.auth import ApiKeyAuth


@pytest.fixture(params=["shortener", "analytics"])
async def app(
    request: pytest.FixtureRequest,
    links: Links,
    spool: FakeSpool,
    stats: SqliteAnalytics,
    archive: DayArchive,
    clock: Clock,
    readiness: Readiness,
    sessions: Sessions,
    people: People,
) -> Any:
    """The application of each service, with a link `cat`."""
    keys = ApiKeys(sessions._database, clock)
    shortener = make_shortener(links, spool, clock, readiness, api_keys=keys, people=people)
    async with client_for(shortener) as client:
        await created(client, code="cat")
    return (
        shortener
        if request.param == "shortener"
        else open_analytics(stats, archive, links.resolver.resolve, clock).app(readiness)
    )


async def documented_operations(client: httpx.AsyncClient) -> list[tuple[str, str]]:
    """Return method and path of each operation below /api/ in the OpenAPI document."""
    paths = (await client.get("/openapi.json")).json()["paths"]
    return [
        (method.upper(), path)
        for path, operations in paths.items()
        for method in operations
        if path.startswith("/api/")
    ]


async def api_operations(client: httpx.AsyncClient) -> list[tuple[str, str]]:
    """Return the same operations for the link `cat`."""
    return [
        (method, path.replace("{code}", "cat").replace("{id}", str(UUID(int=1))))
        for method, path in await documented_operations(client)
    ]


async def test_every_api_operation_rejects_requests_without_the_key(app: Any) -> None:
    attempts: list[dict[str, Any]] = [
        {},
        {"Authorization": "Bearer wrong"},
        {"Authorization": f"Basic {API_KEY}"},
        {"Authorization": "Bearer"},
        {"Authorization": f"Bearer {API_KEY}x", "X-Api-Key": API_KEY[:-1]},
        {"X-Api-Key": ""},
        {"X-Api-Key": b"\xff\xfe"},
        {"Host": "127.0.0.1:8080", "Origin": "http://127.0.0.1:8080", "Sec-Fetch-Site": "same-origin"},
        # DNS rebinding: the name of another site leads to this service
        {"Host": "evil.example:8080", "Origin": "http://evil.example:8080", "Sec-Fetch-Site": "same-origin"},
    ]
    async with client_for(app, peer="127.0.0.1", api_key="") as client:
        operations = await api_operations(client)
        assert len(operations) >= 3
        for (method, path), headers in product(operations, attempts):
            answer = await client.request(method, f"{path}?limit=0", headers=headers, content=b"{")
            assert problem(answer) == (401, "UNAUTHORIZED", None), (method, path, headers)
            assert answer.headers["www-authenticate"] == "Bearer"


@pytest.mark.parametrize(("key", "reason"), [("", "is missing"), ("us_unknown", "is wrong, expired or revoked")])
async def test_the_error_says_whether_a_key_was_sent(app: Any, key: str, reason: str) -> None:
    async with client_for(app, api_key="") as client:
        method, path = next(iter(await api_operations(client)))
        answer = await client.request(method, path, headers={"X-Api-Key": key})
    assert reason in answer.json()["detail"]


@pytest.mark.parametrize("headers", [{"Authorization": f"bearer {API_KEY}"}, {"X-Api-Key": API_KEY}])
async def test_the_key_is_accepted_in_both_headers_for_any_host(app: Any, headers: dict[str, str]) -> None:
    async with client_for(app, api_key="") as client:
        for method, path in await api_operations(client):
            answer = await client.request(method, path, headers={**headers, "Host": "other.example", "Origin": "null"})
            assert answer.status_code not in (401, 403), (method, path)


def valid_request(method: str, path: str, code: str, id_: UUID) -> dict[str, Any]:
    """Return a valid request for an operation. It is about a link with this code and tag, or about this id."""
    bodies: dict[tuple[str, str], dict[str, Any]] = {
        ("POST", "/api/v1/urls"): {"url": "https://example.com/"},
        ("POST", "/api/v1/urls/bulk"): {"items": [{"url": "https://example.com/"}]},
        ("PUT", "/api/v1/urls/{code}"): {"url": "https://example.com/new"},
        ("PATCH", "/api/v1/urls/{code}"): {"enabled": False},
        ("POST", "/api/v1/urls/changes"): {"codes": [code], "change": {"enabled": False}},
        ("POST", "/api/v1/tags"): {"name": "new"},
        ("PATCH", "/api/v1/tags/{tag}"): {"name": f"new-{code}"},
        ("POST", "/api/v1/keys"): {"name": f"new {code}"},
        ("PATCH", "/api/v1/keys/{id}"): {"role": "viewer"},
        ("POST", "/api/v1/people"): {"email": "ben@example.org"},
        ("PATCH", "/api/v1/people/{id}"): {"role": "viewer"},
    }
    url = path.replace("{code}", code).replace("{tag}", code).replace("{id}", str(id_))
    parameters = {"by": "country"} if path.endswith("/breakdown") else {}
    return {"method": method, "url": url, "params": parameters, "json": bodies.get((method, path))}


def roles_for(method: str, path: str) -> set[Role]:
    """Return the roles that may use an operation."""
    if path.startswith(("/api/v1/keys", "/api/v1/people")):
        return {Role.ADMIN}
    if method == "GET":
        return {Role.VIEWER, Role.EDITOR, Role.ADMIN}
    if path in ("/api/v1/urls", "/api/v1/urls/bulk"):
        return {Role.CREATOR, Role.EDITOR, Role.ADMIN}
    return {Role.EDITOR, Role.ADMIN}


async def test_the_documentation_names_the_roles_of_every_operation(app: Any) -> None:
    async with client_for(app) as client:
        paths = (await client.get("/openapi.json")).json()["paths"]
        for method, path in await documented_operations(client):
            description = paths[path][method.lower()]["responses"]["403"]["description"]
            assert {role for role in Role if f"`{role}`" in description} == roles_for(method, path), (method, path)
        assert "must have the role <code>viewer</code>" in (await client.get("/docs")).text


@pytest.mark.slow
@pytest.mark.parametrize("role", Role)
@pytest.mark.parametrize(("space_of_key", "space"), [("", ""), ("team", "team"), ("team", ""), ("", "team")])
async def test_every_operation_accepts_exactly_the_roles_that_it_needs_in_their_own_space(
    links: Links,
    spool: FakeSpool,
    stats: SqliteAnalytics,
    archive: DayArchive,
    clock: Clock,
    readiness: Readiness,
    tmp_path: Path,
    role: Role,
    space_of_key: str,
    space: str,
) -> None:
    """Other spaces seem empty."""
    database = SqliteDatabase(tmp_path / "links.db", is_shared=True)
    keys, owner = ApiKeys(database, clock), admin_of(space)
    _, secret = await keys.create(admin_of(space_of_key), "a key", role)
    await keys.create(owner, "another key", role)
    people = People(database, clock)
    await people.invite(ADMIN, "ana@example.org")
    (person,) = await people.list(ADMIN)
    auth = ApiKeyAuth(API_KEY, keys)
    apps = (
        make_shortener(links, spool, clock, readiness, auth=auth, api_keys=keys, people=people),
        open_analytics(stats, archive, links.resolver.resolve_exactly, clock, database).app(readiness, auth=auth),
    )
    numbers = count()
    for app in apps:
        async with client_for(app, api_key=secret) as client:
            for method, path in await documented_operations(client):
                code = f"link{next(numbers)}"
                new = NewLink("https://example.com/", code, tags=[code])
                link = await links.service.create(owner, new, OwnHosts((), ()))
                await stats.record([access_event(code, next(numbers), clock.at)])
                key, _ = await keys.create(owner, f"key of {code}", role)
                resource = path.split("/")[3]
                id_ = person.id if resource == "people" else key.id
                answer = await client.request(**valid_request(method, path, code, id_))
                if role not in roles_for(method, path):
                    expected = {403}
                elif resource == "people":  # they belong to the first space
                    expected = {404} if space_of_key else {200, 201, 204}
                elif space == space_of_key or "{" not in path:
                    expected = {200, 201, 204}
                else:
                    expected = {204} if path.startswith("/api/v1/tags") and method == "DELETE" else {404}
                assert answer.status_code in expected, (method, path, answer.text)
                if space != space_of_key:
                    assert code not in answer.text or "{" in path or method == "POST", (method, path, answer.text)
                    assert await links.service.get(owner, code) == link, (method, path)
                    assert key in await keys.list(owner)
    await database.close()


async def test_counts_of_all_links_include_only_the_space_of_the_key(
    links: Links, stats: SqliteAnalytics, archive: DayArchive, clock: Clock, readiness: Readiness, sessions: Sessions
) -> None:
    database = sessions._database
    keys = ApiKeys(database, clock)
    _, secret = await keys.create(admin_of("team"), "a key", Role.VIEWER)
    for space, code in (("", "cat"), ("team", "ant")):
        await links.service.create(admin_of(space), NewLink("https://example.com/", code), OwnHosts((), ()))
    events = [AccessEvent(str(number), code, clock.at) for number, code in enumerate(("cat", "ant", "ant"))]
    await stats.record(await AccessReader(Locations(), find_spaces=LinkSpaces(database).of_events).read_all(events))
    analytics = open_analytics(stats, archive, links.resolver.resolve_exactly, clock, database)
    app = analytics.app(readiness, auth=ApiKeyAuth(API_KEY, keys))
    paths = "/summary", "/summary/series", "/summary/breakdown?by=source", "?start=2026-11-23"
    for key, code, clicks in ((API_KEY, "cat", 1), (secret, "ant", 2)):
        async with client_for(app, api_key=key) as client:
            summary, series, sources, top = [(await client.get(f"/api/v1/analytics{path}")).json() for path in paths]
            assert (await client.get("/api/v1/analytics/%23:team/series")).status_code == 404
        assert summary["access_count"] == series["items"][-1]["count"] == sources["total"] == clicks
        assert ([link["code"] for link in top["items"]], top["total"]) == ([code], 1)
    assert await analytics.explainer.count_today() == (DayClicks(3), 0)


async def test_the_key_is_not_read_from_the_query(app: Any) -> None:
    async with client_for(app, api_key="") as client:
        for method, path in await api_operations(client):
            answer = await client.request(method, path, params={"x-api-key": API_KEY, "token": API_KEY})
            assert answer.status_code == 401


async def test_health_checks_and_documentation_need_no_key(app: Any) -> None:
    async with client_for(app, api_key="") as client:
        for path in ("/", "/health", "/docs", "/openapi.json", "/robots.txt"):
            assert (await client.get(path)).status_code == 200


async def test_a_redirect_needs_no_key(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness, shortener: httpx.AsyncClient
) -> None:
    await created(shortener, code="cat")
    async with client_for(make_shortener(links, spool, clock, readiness), api_key="") as client:
        assert (await client.get("/cat")).status_code == 307
