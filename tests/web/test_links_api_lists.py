"""The API that lists links: pages, cursors and filters."""

import base64

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock


async def test_cursors_page_through_all_links_newest_first(shortener: httpx.AsyncClient, clock: Clock) -> None:
    for number in range(5):
        await created(shortener, code=f"cat{number}")
        clock.advance(seconds=1)
    seen: list[str] = []
    cursor: str | None = None
    for _ in range(3):
        answer = await shortener.get("/api/v1/urls", params={"limit": 2} | ({"cursor": cursor} if cursor else {}))
        seen += [link["code"] for link in answer.json()["items"]]
        cursor = answer.json()["next_cursor"]
    assert seen == ["cat4", "cat3", "cat2", "cat1", "cat0"]
    assert cursor is None


async def test_the_last_page_has_no_cursor_even_if_it_is_full(shortener: httpx.AsyncClient) -> None:
    await created(shortener)
    page = (await shortener.get("/api/v1/urls?limit=1")).json()
    assert (len(page["items"]), page["next_cursor"]) == (1, None)


@pytest.mark.parametrize("limit", ["0", "101", "-1", "x", "1.5", "", "9" * 5000])
async def test_limit_must_be_1_to_100(shortener: httpx.AsyncClient, limit: str) -> None:
    assert problem(await shortener.get("/api/v1/urls", params={"limit": limit})) == (422, "INVALID_PARAMETER", "limit")


HUGE_CURSOR = base64.urlsafe_b64encode(b'["clicks",99999999999999999999,"cat"]').decode()
EARLY_CURSOR = base64.urlsafe_b64encode(b'["last_click","0001-01-01T00:00:00+23:00","cat"]').decode()
NUL_CURSOR = base64.urlsafe_b64encode(b'["clicks",1,"\\u0000"]').decode()


@pytest.mark.parametrize(
    ("sort", "cursor"), [("clicks", HUGE_CURSOR), ("clicks", NUL_CURSOR), ("last_click", EARLY_CURSOR)]
)
async def test_an_edited_cursor_is_rejected(shortener: httpx.AsyncClient, sort: str, cursor: str) -> None:
    answer = await shortener.get("/api/v1/urls", params={"sort": sort, "cursor": cursor.rstrip("=")})
    assert problem(answer) == (422, "INVALID_PARAMETER", "cursor")


@pytest.mark.parametrize("cursor", ["", "x", "ü", "A" * 32 + "=", "f" + "_" * 31, "\u0000", "AAAA" * 1000])
async def test_an_invalid_cursor_is_rejected(shortener: httpx.AsyncClient, cursor: str) -> None:
    answer = await shortener.get("/api/v1/urls", params={"cursor": cursor})
    assert problem(answer) == (422, "INVALID_PARAMETER", "cursor")


async def test_links_are_listed_by_filter_with_their_number(shortener: httpx.AsyncClient, clock: Clock) -> None:
    for code, tags in (("ant", ["summer"]), ("bee", ["summer", "sale"]), ("cat", [])):
        clock.advance(seconds=1)
        await created(shortener, code=code, tags=tags, url=f"https://example.com/{code}?long")
    for query, codes in (
        ("q=LONG", ["cat", "bee", "ant"]),
        ("tag=Summer&limit=1", ["bee"]),
        ("url=https://example.com/ant?long", ["ant"]),
        ("state=disabled", []),
        ("sort=clicks", ["cat", "bee", "ant"]),
    ):
        page = (await shortener.get(f"/api/v1/urls?total=true&{query}")).json()
        assert [link["code"] for link in page["items"]] == codes
        assert page["total"] == (2 if "limit" in query else len(codes))
    assert "total" not in (await shortener.get("/api/v1/urls")).json()


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("q=ab", "q"),
        ("q=" + "a" * 201, "q"),
        ("tag=,", "tag"),
        ("url=x", "url"),
        ("state=old", "state"),
        ("sort=name", "sort"),
        ("created_after=2026", "created_after"),
        ("total=maybe", "total"),
        ("search=abc", "search"),
    ],
)
async def test_an_invalid_filter_is_rejected(shortener: httpx.AsyncClient, query: str, field: str) -> None:
    answer = await shortener.get(f"/api/v1/urls?{query}")
    assert (answer.status_code, answer.json()["field"]) == (422, field)


async def test_a_cursor_of_a_list_in_another_order_is_rejected(shortener: httpx.AsyncClient) -> None:
    for _ in range(2):
        await created(shortener)
    cursor = (await shortener.get("/api/v1/urls?limit=1")).json()["next_cursor"]
    assert problem(await shortener.get(f"/api/v1/urls?sort=clicks&cursor={cursor}"))[:2] == (422, "INVALID_PARAMETER")
