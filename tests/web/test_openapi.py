"""Rules for the OpenAPI documents. test_invalid_requests.py (in tests/end_to_end) compares responses with them."""

import asyncio
import json
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
import uvicorn

from tests.web.conftest import (
    SERIES_RETENTION,
    Clock,
    FakeSpool,
    access_event,
    make_shortener,
    open_analytics,
    open_archive,
    open_links,
)
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.links.codes import RESERVED
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.server.readiness import Readiness


class RunningServices:
    """Both applications in uvicorn, in a thread with its own event loop."""

    def __init__(self, migrated: Path, folder: Path) -> None:
        self._migrated = migrated
        self._folder = folder
        self._is_up = threading.Event()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._servers: list[uvicorn.Server] = []
        self.urls: list[str] = []

    async def serve(self) -> None:
        clock, readiness = Clock(), Readiness({"links": lambda: "ok"})
        readiness.set_ready()
        stats = SqliteAnalytics(self._folder / "stats.db", retention=SERIES_RETENTION, clock=clock)
        async with (
            open_links(self._migrated, self._folder, clock) as links,
            open_archive(self._migrated, self._folder) as archive,
        ):
            await stats.record([access_event("cat", 1, clock.at)])
            await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), OwnHosts((), ()))
            apps = [
                make_shortener(links, FakeSpool(), clock, readiness),
                open_analytics(stats, archive, links.resolver.resolve, clock).app(readiness),
            ]
            await self._serve(apps)
        await stats.close()

    async def _serve(self, apps: list[Any]) -> None:
        self._servers = [
            uvicorn.Server(
                uvicorn.Config(app, port=0, lifespan="off", log_config=None, access_log=False, server_header=False)
            )
            for app in apps
        ]
        tasks = [asyncio.create_task(server.serve()) for server in self._servers]
        while not all(server.started for server in self._servers):
            await asyncio.sleep(0.01)
        self.urls = [f"http://127.0.0.1:{server.servers[0].sockets[0].getsockname()[1]}" for server in self._servers]
        self._is_up.set()
        await asyncio.gather(*tasks)

    @contextmanager
    def open(self) -> Iterator["RunningServices"]:
        thread = threading.Thread(target=lambda: asyncio.run(self.serve()), daemon=True)
        thread.start()
        assert self._is_up.wait(30)
        try:
            yield self
        finally:
            for server in self._servers:
                server.should_exit = True
            thread.join(30)


@pytest.fixture(scope="module")
def services(migrated: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServices]:
    with RunningServices(migrated, tmp_path_factory.mktemp("services")).open() as services:
        yield services


@pytest.mark.parametrize("service", [0, 1])
def test_no_link_can_have_the_first_path_segment_of_a_route_as_its_code(
    services: RunningServices, service: int
) -> None:
    document = httpx.get(f"{services.urls[service]}/openapi.json").json()
    assert {path.split("/")[1] for path in document["paths"]} - {"{code}", "{code}+"} <= RESERVED


@pytest.mark.parametrize("service", [0, 1])
def test_every_operation_has_an_id_a_summary_and_descriptions(services: RunningServices, service: int) -> None:
    document = httpx.get(f"{services.urls[service]}/openapi.json").json()
    assert document["info"]["title"] and document["info"]["description"] and document["servers"]
    tags = {tag["name"] for tag in document["tags"]}
    for path, operations in document["paths"].items():
        for operation in operations.values():
            assert re.fullmatch("[a-z]+([A-Z][a-z]+)+", operation["operationId"])
            assert operation["summary"] and set(operation["tags"]) <= tags
            assert "500" in operation["responses"]
            assert all(response["description"] for response in operation["responses"].values())
            named = {name for requirement in operation.get("security", []) for name in requirement}
            assert named == (document["components"]["securitySchemes"].keys() if path.startswith("/api/") else set())


@pytest.mark.parametrize("service", [0, 1])
def test_errors_are_problem_documents_and_other_responses_json_or_files(
    services: RunningServices, service: int
) -> None:
    document = httpx.get(f"{services.urls[service]}/openapi.json").json()
    for operations in document["paths"].values():
        for operation in operations.values():
            for response in operation["responses"].values():
                for media_type, content in response.get("content", {}).items():
                    if media_type in ("text/csv", "text/html", "image/png", "image/svg+xml"):
                        continue
                    is_problem = content["schema"]["$ref"].endswith("/Problem")
                    assert media_type == ("application/problem+json" if is_problem else "application/json")


@pytest.mark.parametrize("service", [0, 1])
def test_schemas_have_date_formats_and_no_null_defaults(services: RunningServices, service: int) -> None:
    text = httpx.get(f"{services.urls[service]}/openapi.json").text
    assert '"default":null' not in text
    schemas = json.loads(text)["components"]["schemas"]
    for schema in schemas.values():
        for name, field in schema["properties"].items():
            assert not name.endswith("_at") or "date-time" in json.dumps(field)
    if service == 0:
        assert schemas["LinkCreate"]["required"] == ["url"]


@pytest.mark.parametrize("service", [0, 1])
def test_every_operation_with_a_path_parameter_documents_a_404(services: RunningServices, service: int) -> None:
    """Some values match no route, such as a tag with a line break."""
    paths = httpx.get(f"{services.urls[service]}/openapi.json").json()["paths"]
    for path in filter(lambda path: "{" in path, paths):
        assert all("404" in operation["responses"] for operation in paths[path].values()), path


def test_the_analytics_document_is_also_served_below_the_api_prefix(services: RunningServices) -> None:
    above, below = (httpx.get(f"{services.urls[1]}{prefix}/openapi.json") for prefix in ("", "/api/v1/analytics"))
    assert above.status_code == below.status_code == 200
    assert above.content == below.content
    assert httpx.get(f"{services.urls[1]}/api/v1/analytics/docs").text == httpx.get(f"{services.urls[1]}/docs").text


def test_a_redirect_has_a_date_and_no_server_header(services: RunningServices) -> None:
    answer = httpx.get(f"{services.urls[0]}/cat")
    assert answer.status_code == 307
    assert "date" in answer.headers and "server" not in answer.headers
