"""Sends requests to the JSON API, and checks the form of its responses."""

from typing import Any

import httpx

from urlshortener.errors import StoreUnavailable


async def created(client: httpx.AsyncClient, **body: Any) -> dict[str, Any]:
    answer = await client.post("/api/v1/urls", json={"url": "https://example.com/", **body})
    assert answer.status_code == 201, answer.text
    return dict(answer.json())


def problem(answer: httpx.Response) -> tuple[int, str, str | None]:
    """Return status, code and field of a response, which must be a complete problem document."""
    assert answer.headers["content-type"] == "application/problem+json"
    document = answer.json()
    assert document["type"] == "about:blank" and document["title"] and document["detail"]
    assert document["status"] == answer.status_code
    return answer.status_code, document["code"], document.get("field")


async def create_in_bulk(client: httpx.AsyncClient, *items: Any) -> list[dict[str, Any]]:
    answer = await client.post("/api/v1/urls/bulk", json={"items": items})
    assert answer.status_code == 200, answer.text
    outcomes: list[dict[str, Any]] = answer.json()["items"]
    assert len(outcomes) == len(items)
    return outcomes


def summarise(outcome: dict[str, Any]) -> tuple[int, str, str | None]:
    """Return the status, and either the link's code or the problem's code and field."""
    if outcome["status"] == 201:
        assert set(outcome) == {"status", "link"}
        return 201, outcome["link"]["code"], None
    assert set(outcome) == {"status", "problem"} and outcome["problem"]["status"] == outcome["status"]
    return outcome["status"], outcome["problem"]["code"], outcome["problem"].get("field")


async def count_tags(client: httpx.AsyncClient) -> dict[str, int]:
    items = (await client.get("/api/v1/tags")).json()["items"]
    return {tag["name"]: tag["links"] for tag in items}


async def no_database(_: str) -> None:
    raise StoreUnavailable("The link database does not answer.")
