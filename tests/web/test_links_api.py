"""The API that creates, reads, changes and deletes links."""

from datetime import timedelta
from typing import Any
from uuid import UUID

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock, FakeSpool, Links, client_for, fake_links, make_shortener
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.server.readiness import Readiness

TOKEN = "a-token-of-the-tests"


async def test_creating_a_link_returns_it_as_compact_json(shortener: httpx.AsyncClient) -> None:
    answer = await shortener.post("/api/v1/urls", json={"url": "HTTP://Example.com:80/ü?q=1#f", "code": "cat"})
    assert answer.status_code == 201
    assert answer.headers["location"] == "/api/v1/urls/cat"
    assert answer.headers["content-type"] == "application/json"
    link = answer.json()
    assert str(UUID(link.pop("id")))
    assert link == {
        "code": "cat",
        "domain": None,
        "short_url": "http://s.example/cat",
        "original_url": "http://example.com/%C3%BC?q=1#f",
        "created_at": "2026-11-23T10:00:00.123456Z",
        "updated_at": "2026-11-23T10:00:00.123456Z",
        "expires_at": None,
        "enabled": True,
        "title": None,
        "note": None,
        "tags": [],
        "starts_at": None,
        "expired_url": None,
        "forward_query": "if_none",
        "forward_path": False,
    }
    assert b": " not in answer.content and b", " not in answer.content


async def test_a_random_code_has_eight_characters(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener)
    assert len(link["code"]) == 8 and link["code"].isalnum()


async def test_expires_at_is_converted_to_utc(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, expires_at="2027-01-01T05:45:00+05:45")
    assert link["expires_at"] == "2027-01-01T00:00:00Z"


async def test_extreme_times_are_replaced_by_the_nearest_limit(shortener: httpx.AsyncClient) -> None:
    """Programs send them for "not set" and "never"."""
    times = {"starts_at": "0001-01-01T00:00:00Z", "expires_at": "9999-12-31T23:59:59.999999-14:00"}
    created = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "code": "cat", **times})
    assert (created.json()["starts_at"], created.json()["expires_at"]) == (
        "1970-01-01T00:00:00Z",
        "9999-12-31T00:00:00Z",
    )
    assert (await shortener.get("/cat")).status_code == 307
    listed = await shortener.get("/api/v1/urls", params={"created_before": "9999-12-31T23:59:59-10:00"})
    assert [link["code"] for link in listed.json()["items"]] == ["cat"]


async def test_a_code_that_is_in_use_gets_a_409(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    again = await shortener.post("/api/v1/urls", json={"url": "https://example.com/2", "code": "cat"})
    assert problem(again) == (409, "CODE_TAKEN", "code")


async def test_the_409_for_a_deleted_link_says_how_to_restore_it(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    await shortener.delete("/api/v1/urls/cat")
    again = await shortener.post("/api/v1/urls", json={"url": "https://example.com/2", "code": "cat"})
    assert problem(again) == (409, "CODE_TAKEN", "code")
    assert (await shortener.post(again.json()["detail"].partition("POST ")[2])).status_code == 200


async def test_get_returns_a_link(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, code="cat")
    answer = await shortener.get("/api/v1/urls/cat")
    assert (answer.status_code, answer.json()) == (200, link)


async def test_a_title_can_be_set_listed_changed_and_removed(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, code="cat", title=" Größer 🐱 ")
    assert link["title"] == "Größer 🐱"
    assert (await shortener.get("/api/v1/urls")).json()["items"] == [link]
    for title, expected in (("x" * 512, "x" * 512), (None, None), ("", None)):
        changed = await shortener.patch("/api/v1/urls/cat", json={"title": title})
        assert (changed.status_code, changed.json()["title"]) == (200, expected)
        assert (await shortener.get("/api/v1/urls/cat")).json()["title"] == expected
    many = await shortener.post("/api/v1/urls/bulk", json={"items": [{"url": "https://example.com/", "title": "a"}]})
    assert many.json()["items"][0]["link"]["title"] == "a"


async def test_put_replaces_the_target(shortener: httpx.AsyncClient, clock: Clock) -> None:
    link = await created(shortener, code="cat")
    clock.advance(seconds=1)
    answer = await shortener.put("/api/v1/urls/cat", json={"url": "https://other.example/"})
    assert answer.status_code == 200
    moved = {"original_url": "https://other.example/", "updated_at": "2026-11-23T10:00:01.123456Z"}
    assert answer.json() == link | moved


async def test_patch_changes_only_the_given_fields(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat", expires_at="2030-01-01T00:00:00Z")
    disabled = (await shortener.patch("/api/v1/urls/cat", json={"enabled": False})).json()
    assert (disabled["enabled"], disabled["expires_at"]) == (False, "2030-01-01T00:00:00Z")
    for_good = (await shortener.patch("/api/v1/urls/cat", json={"expires_at": None, "enabled": True})).json()
    assert (for_good["enabled"], for_good["expires_at"]) == (True, None)
    moved = (await shortener.patch("/api/v1/urls/cat", json={"url": "https://other.example"})).json()
    assert moved["original_url"] == "https://other.example/"


async def test_the_code_of_a_deleted_link_cannot_be_used_again(shortener: httpx.AsyncClient, clock: Clock) -> None:
    await created(shortener, code="cat")
    deleted = await shortener.delete("/api/v1/urls/cat")
    assert (deleted.status_code, deleted.content) == (204, b"")
    clock.advance(seconds=1)  # a repeated delete with the same timestamp would succeed, as a retry
    assert problem(await shortener.delete("/api/v1/urls/cat"))[0] == 404
    assert problem(await shortener.get("/api/v1/urls/cat"))[0] == 404
    assert (await shortener.get("/api/v1/urls")).json()["items"] == []
    again = await shortener.post("/api/v1/urls", json={"url": "https://example.com/", "code": "cat"})
    assert problem(again)[0] == 409


@pytest.mark.parametrize("code", ["unknown", "a", "x" * 65, "%00", "%ff", "%C3%BC", "a%20b", "a.b", "%0a"])
async def test_an_unknown_code_gets_a_404_for_every_method(shortener: httpx.AsyncClient, code: str) -> None:
    path = f"/api/v1/urls/{code}"
    answers = [
        await shortener.get(path),
        await shortener.put(path, json={"url": "https://example.com/"}),
        await shortener.patch(path, json={"enabled": True}),
        await shortener.delete(path),
    ]
    assert [problem(answer)[:2] for answer in answers] == [(404, "NOT_FOUND")] * 4


async def test_short_urls_begin_with_the_public_url(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    app = make_shortener(links, spool, clock, readiness, public_url="https://go.example")
    async with client_for(app) as client:
        assert (await created(client, code="cat"))["short_url"] == "https://go.example/cat"


class Unavailable:
    """Replaces LinkService and LinkResolver. Every operation raises the given error."""

    def __init__(self, error: Exception) -> None:
        self._error = error
        self.cache: dict[str, Any] = {}

    def known(self, code: str) -> None:
        return None

    async def refuse(self, *_: object) -> None:
        raise self._error

    resolve = create_or_reuse = create_many = update = delete = get = list = refuse


def unavailable(error: Exception) -> Links:
    fake = Unavailable(error)
    return fake_links(fake, fake)


async def test_a_browser_gets_an_html_page_while_the_database_is_down(
    spool: FakeSpool, clock: Clock, readiness: Readiness
) -> None:
    async with client_for(make_shortener(unavailable(StoreUnavailable()), spool, clock, readiness)) as client:
        answer = await client.get("/cat", headers={"Accept": "text/html"})
    assert (answer.status_code, answer.headers["content-type"]) == (503, "text/html; charset=utf-8")
    assert answer.headers["retry-after"] == "1"
    assert "<h1>" in answer.text


@pytest.mark.parametrize(
    ("error", "code"),
    [(StoreUnavailable("The database does not answer."), "STORE_UNAVAILABLE"), (OutcomeUnknown(), "OUTCOME_UNKNOWN")],
)
async def test_every_route_returns_a_503_with_retry_after_while_the_database_is_down(
    spool: FakeSpool, clock: Clock, readiness: Readiness, error: Exception, code: str
) -> None:
    async with client_for(make_shortener(unavailable(error), spool, clock, readiness)) as client:
        answers = [
            await client.post("/api/v1/urls", json={"url": "https://example.com/"}),
            await client.post("/api/v1/urls/bulk", json={"items": [{"url": "https://example.com/"}]}),
            await client.get("/api/v1/urls"),
            await client.get("/api/v1/urls/cat"),
            await client.put("/api/v1/urls/cat", json={"url": "https://example.com/"}),
            await client.patch("/api/v1/urls/cat", json={"enabled": True}),
            await client.delete("/api/v1/urls/cat"),
            await client.get("/cat"),
        ]
    assert [problem(answer)[:2] for answer in answers] == [(503, code)] * 8
    assert {answer.headers["retry-after"] for answer in answers} == {"1"}


async def test_an_unexpected_error_gets_a_500_without_details_and_is_logged_once(
    spool: FakeSpool, clock: Clock, readiness: Readiness, caplog: pytest.LogCaptureFixture
) -> None:
    async with client_for(make_shortener(unavailable(RuntimeError("hunter2")), spool, clock, readiness)) as client:
        answers = [await client.get("/api/v1/urls/cat"), await client.get("/cat")]
        page = await client.get("/cat", headers={"accept": "text/html"})
    for answer in answers:
        assert problem(answer)[:2] == (500, "INTERNAL")
    assert (page.status_code, page.headers["content-type"]) == (500, "text/html; charset=utf-8")
    for answer in [*answers, page]:
        assert "hunter2" not in answer.text and "Traceback" not in answer.text
    assert [record.message for record in caplog.records] == ["unexpected_error"] * 3


@pytest.mark.parametrize("path", ["/", "/docs", "/openapi.json", "/health", "/ready", "/robots.txt"])
async def test_paths_of_the_service_are_not_treated_as_codes(shortener: httpx.AsyncClient, path: str) -> None:
    assert (await shortener.get(path)).status_code != 404
    assert (await shortener.head(path)).status_code != 404


async def test_an_existing_link_can_be_reused(shortener: httpx.AsyncClient, clock: Clock) -> None:
    end = (clock.at + timedelta(hours=1)).isoformat()
    plain = await created(shortener, url="https://example.com")
    tagged = await created(shortener, url="https://example.com/", tags=["a"], expires_at=end)

    async def reuse(**fields: object) -> tuple[int, str]:
        answer = await shortener.post("/api/v1/urls", json={"url": "https://EXAMPLE.com", "reuse": True, **fields})
        return answer.status_code, answer.json()["code"]

    assert await reuse() == (200, plain["code"])
    assert await reuse(tags=["A"], expires_at=end) == (200, tagged["code"])
    assert await reuse(title="Other") not in [(200, plain["code"]), (200, tagged["code"])]
    assert await reuse(code="new") == (201, "new")
    await shortener.patch(f"/api/v1/urls/{plain['code']}", json={"enabled": False})
    assert (await reuse(url="https://example.com/"))[0] == 200  # the link "new" has the same options
