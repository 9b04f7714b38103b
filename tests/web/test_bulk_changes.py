"""Changes of many links, restoring deleted links, and the API for tags."""

import json
from datetime import datetime
from itertools import takewhile
from typing import Any

import httpx
import pytest

from tests.web.api import count_tags, created, problem
from tests.web.conftest import Clock, Links
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal, Role

CHANGES = "/api/v1/urls/changes"


async def changed(client: httpx.AsyncClient, **body: Any) -> dict[str, Any]:
    answer = await client.post(CHANGES, json=body)
    assert answer.status_code == 200, answer.text
    return dict(answer.json())


async def test_links_are_changed_by_code_and_unknown_codes_are_listed(shortener: httpx.AsyncClient) -> None:
    for code in ("ant", "bee", "cat"):
        await created(shortener, code=code, tags=["old"])
        assert (await shortener.get(f"/{code}")).status_code == 307
    change = {"enabled": False, "add_tags": ["New"], "remove_tags": ["old"], "expires_at": "2030-01-01T00:00:00Z"}
    body: dict[str, Any] = {"codes": ["ant", "bee", "bee", "nobody"], "change": change}
    expected = {"changed": 2, "next_cursor": None, "unknown_codes": ["nobody"]}
    assert await changed(shortener, **body, dry_run=True) == expected
    assert (await shortener.get("/ant")).status_code == 307
    assert await changed(shortener, **body) == expected
    assert [(await shortener.get(f"/{code}")).status_code for code in ("ant", "bee", "cat")] == [410, 410, 307]
    link = (await shortener.get("/api/v1/urls/ant")).json()
    assert (link["enabled"], link["tags"], link["expires_at"]) == (False, ["new"], "2030-01-01T00:00:00Z")


async def test_more_than_a_thousand_links_are_deleted_by_filter_in_several_requests(
    shortener: httpx.AsyncClient,
) -> None:
    for start in (0, 1000):
        items = [{"url": f"https://example.com/{start + n}", "tags": ["old"]} for n in range(600)]
        assert (await shortener.post("/api/v1/urls/bulk", json={"items": items})).status_code == 200
    await created(shortener, code="cat")
    body: dict[str, Any] = {"filter": {"tag": "old"}, "change": {"delete": True}}
    assert await changed(shortener, **body, dry_run=True) == {"changed": 1200, "next_cursor": None}
    first = await changed(shortener, **body)
    assert first["changed"] == 1000
    again = await changed(shortener, **body, cursor=first["next_cursor"])
    assert again == {"changed": 200, "next_cursor": None}
    assert await changed(shortener, **body, cursor=first["next_cursor"]) == {"changed": 0, "next_cursor": None}
    assert [link["code"] for link in (await shortener.get("/api/v1/urls")).json()["items"]] == ["cat"]


@pytest.mark.parametrize("dry_run", [True, False])
async def test_a_deleted_link_is_unknown_but_one_that_needs_no_change_is_not(
    shortener: httpx.AsyncClient, dry_run: bool
) -> None:
    for code in ("ant", "bee"):
        await created(shortener, code=code)
    await shortener.delete("/api/v1/urls/bee")
    body: dict[str, Any] = {"change": {"enabled": True}, "dry_run": dry_run}
    assert await changed(shortener, **body, codes=["ant"]) == {"changed": 1, "next_cursor": None}
    result = await changed(shortener, **body, codes=["bee", "ant", "bee", "ANT", "not a code\0"])
    assert result["unknown_codes"] == ["bee", "ANT", "not a code\0"]


async def test_nothing_is_changed_if_a_code_is_not_valid_unicode(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    body = rb'{"codes": ["cat", "a\ud800"], "change": {"delete": true}}'
    response = await shortener.post("/api/v1/urls/changes", content=body, headers={"Content-Type": "application/json"})
    assert problem(response) == (422, "INVALID_BODY", "codes") and "unpaired surrogate" in response.text
    assert (await shortener.get("/cat")).status_code == 307


@pytest.mark.parametrize("field", ["q", "tag", "url", "domain", "created_by"])
async def test_a_filter_must_be_valid_unicode(shortener: httpx.AsyncClient, field: str) -> None:
    body = json.dumps({"filter": {field: "cat\ud800"}, "change": {"delete": True}})
    response = await shortener.post("/api/v1/urls/changes", content=body, headers={"Content-Type": "application/json"})
    assert response.status_code == 422 and "unpaired surrogate" in response.text


async def test_all_links_to_a_domain_are_disabled_together(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="bad", url="https://login.Evil.example/")
    await created(shortener, code="good", url="https://example.com/?u=https://evil.example/")
    selected = {"filter": {"domain": " *.EVIL.example. "}, "change": {"enabled": False}}
    assert await changed(shortener, **selected) == {"changed": 1, "next_cursor": None}
    assert [(await shortener.get(f"/{code}")).status_code for code in ("bad", "good")] == [410, 307]


@pytest.mark.parametrize("domain", ["", ".", "*", "%", "com", "a b.c", "https://evil.example/", "x/evil.example"])
async def test_a_text_that_is_no_domain_selects_no_links(shortener: httpx.AsyncClient, domain: str) -> None:
    await created(shortener, code="cat")
    body = {"filter": {"domain": domain}, "change": {"delete": True}}
    assert problem(await shortener.post(CHANGES, json=body)) == (422, "INVALID_URL", "domain")
    assert (await shortener.get("/cat")).status_code == 307


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"change": {"enabled": True}}, None),
        ({"codes": ["cat"], "filter": {"tag": "a"}, "change": {"enabled": True}}, None),
        ({"codes": [], "change": {"enabled": True}}, "codes"),
        ({"codes": ["cat"] * 1001, "change": {"enabled": True}}, "codes"),
        ({"codes": ["cat"]}, "change"),
        ({"codes": ["cat"], "change": {}}, "change"),
        ({"codes": ["cat"], "change": 5}, "change"),
        ({"codes": ["cat"], "change": {"delete": False}}, "change"),
        ({"codes": ["cat"], "change": {"delete": True, "enabled": True}}, "delete"),
        ({"codes": ["cat"], "change": {"title": "Cat"}}, "title"),
        ({"codes": ["cat"], "change": {"enabled": None}}, "enabled"),
        ({"codes": ["cat"], "change": {"add_tags": ["a,b"]}}, "add_tags"),
        ({"codes": ["cat"], "change": {"add_tags": ["a"], "remove_tags": ["A"]}}, "remove_tags"),
        ({"filter": {}, "change": {"delete": True}}, "filter"),
        ({"filter": {"q": ""}, "change": {"delete": True}}, "q"),
        ({"filter": {"q": "   "}, "change": {"delete": True}}, "filter"),
        ({"filter": {"q": '"[]"'}, "change": {"delete": True}}, "filter"),
        ({"change": {f"f{number}": 1 for number in range(20_000)}}, "f0"),
        ({"filter": {"tag": None}, "change": {"delete": True}}, "tag"),
        ({"filter": {"tags": "a"}, "change": {"delete": True}}, "tags"),
        ({"filter": {"state": "gone"}, "change": {"delete": True}}, "state"),
    ],
)
@pytest.mark.parametrize("dry_run", [True, False])
async def test_an_invalid_change_is_rejected_with_the_field(
    shortener: httpx.AsyncClient, body: dict[str, Any], field: str | None, dry_run: bool
) -> None:
    link = await created(shortener, code="cat")
    assert problem(await shortener.post(CHANGES, json={**body, "dry_run": dry_run})) == (422, "INVALID_BODY", field)
    assert (await shortener.get("/api/v1/urls/cat")).json() == link


async def test_an_invalid_expiry_or_cursor_is_rejected(shortener: httpx.AsyncClient) -> None:
    late = {"codes": ["cat"], "change": {"expires_at": "2000-01-01T00:00:00Z"}}
    assert problem(await shortener.post(CHANGES, json=late)) == (422, "INVALID_PARAMETER", "expires_at")
    body = {"filter": {"tag": "a"}, "change": {"delete": True}, "cursor": "x"}
    assert problem(await shortener.post(CHANGES, json=body)) == (422, "INVALID_PARAMETER", "cursor")


@pytest.mark.parametrize("method", ["GET", "PUT", "PATCH", "DELETE"])
async def test_the_error_for_a_deleted_link_says_how_to_restore_it(
    shortener: httpx.AsyncClient, clock: Clock, method: str
) -> None:
    await created(shortener, code="cat")
    body = None if method in ("GET", "DELETE") else {"url": "https://example.com/"}
    await shortener.delete("/api/v1/urls/cat")
    clock.advance(seconds=1)
    response = await shortener.request(method, "/api/v1/urls/cat", json=body)
    assert problem(response) == (404, "NOT_FOUND", None) and "POST /api/v1/urls/cat/restore" in response.text
    await shortener.delete("/api/v1/urls/cat?purge=true")
    assert "restore" not in (await shortener.request(method, "/api/v1/urls/cat", json=body)).text


async def test_two_lists_contain_all_changes_since_a_time(shortener: httpx.AsyncClient, clock: Clock) -> None:
    """docs/api.md describes how to keep a copy of all links up to date in this way."""
    for code in ("edited", "tagged", "restored", "deleted", "deleted-in-bulk", "deleted-before", "unchanged"):
        await created(shortener, code=code)
    await changed(shortener, codes=["restored", "deleted-before"], change={"delete": True})
    clock.advance(hours=1)
    await created(shortener, code="new")
    await shortener.patch("/api/v1/urls/edited", json={"title": "Edited"})
    await shortener.post("/api/v1/urls/restored/restore")
    await shortener.delete("/api/v1/urls/deleted")
    await changed(shortener, codes=["tagged"], change={"add_tags": ["sale"]})
    await changed(shortener, codes=["deleted-in-bulk"], change={"delete": True})

    async def recent(**filters: str) -> set[str]:
        items = (await shortener.get("/api/v1/urls", params={"sort": "changed", **filters})).json()["items"]
        links = takewhile(lambda link: datetime.fromisoformat(link["updated_at"]) >= clock.at, items)
        return {link["code"] for link in links}

    assert await recent() == {"new", "edited", "tagged", "restored"}
    assert await recent(state="deleted") == {"deleted", "deleted-in-bulk"}


@pytest.mark.parametrize("name", ["updated_after", "modifiedSince", "updated_before"])
async def test_a_filter_by_the_time_of_a_change_is_not_mistaken_for_created_after(
    shortener: httpx.AsyncClient, name: str
) -> None:
    response = await shortener.get("/api/v1/urls", params={name: "2026-01-01T00:00:00Z"})
    assert problem(response) == (422, "INVALID_PARAMETER", name)
    assert "sort=changed" in response.text and "created_after" not in response.text


async def test_a_deleted_link_works_again_after_it_is_restored(shortener: httpx.AsyncClient) -> None:
    link = await created(shortener, code="cat")
    await shortener.delete("/api/v1/urls/cat")
    assert (await shortener.get("/cat")).status_code == 410
    restored = await shortener.post("/api/v1/urls/cat/restore")
    assert (restored.status_code, restored.json()) == (200, link)
    assert (await shortener.get("/cat")).status_code == 307
    assert (await shortener.post("/api/v1/urls/cat/restore")).json() == link
    assert problem(await shortener.post("/api/v1/urls/nobody/restore")) == (404, "NOT_FOUND", None)


async def test_a_purged_link_cannot_be_restored(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    for path in ("/api/v1/urls/cat", "/api/v1/urls/cat?purge=true", "/api/v1/urls/cat?purge=true"):
        assert (await shortener.delete(path)).status_code == 204
        assert (await shortener.get("/cat")).status_code == 410
    assert problem(await shortener.post("/api/v1/urls/cat/restore")) == (404, "NOT_FOUND", None)
    assert problem(await shortener.post("/api/v1/urls", json={"url": "https://new.example/", "code": "cat"}))[0] == 409
    assert problem(await shortener.delete("/api/v1/urls/nobody?purge=true"))[0] == 404


async def test_a_tag_is_renamed_on_all_links_and_merged_with_an_existing_one(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="ant", tags=["summer/24", "sale"])
    await created(shortener, code="bee", tags=["summer/24", "summer"])
    await created(shortener, code="cat", tags=["summer"])
    assert await count_tags(shortener) == {"summer": 2, "summer/24": 2, "sale": 1}
    renamed = await shortener.patch("/api/v1/tags/summer%2F24", json={"name": "Summer"})
    assert (renamed.status_code, renamed.json()) == (200, {"name": "summer", "changed": 2})
    assert await count_tags(shortener) == {"summer": 3, "sale": 1}
    again = await shortener.patch("/api/v1/tags/summer%2F24", json={"name": "Summer"})
    assert (again.status_code, again.json()) == (200, {"name": "summer", "changed": 0})
    unknown = await shortener.patch("/api/v1/tags/nothing", json={"name": "none"})
    assert problem(unknown) == (404, "NOT_FOUND", None)
    invalid = await shortener.patch("/api/v1/tags/summer", json={"name": "a,b"})
    assert problem(invalid) == (422, "INVALID_BODY", "name")


async def test_a_created_tag_exists_without_links(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="ant", tags=["summer", "sale"])
    for name, links in (("Autumn", 0), ("autumn", 0), ("summer", 1)):
        answer = await shortener.post("/api/v1/tags", json={"name": name})
        assert (answer.status_code, answer.json()) == (201, {"name": name.lower(), "links": links})
    assert await count_tags(shortener) == {"summer": 1, "sale": 1, "autumn": 0}
    await shortener.delete("/api/v1/urls/ant")
    assert await count_tags(shortener) == {"summer": 0, "autumn": 0}
    assert problem(await shortener.post("/api/v1/tags", json={"name": "a,b"})) == (422, "INVALID_BODY", "name")


async def test_a_tag_is_removed_from_all_links(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="ant", tags=["summer", "sale"])
    for _ in range(2):
        assert (await shortener.delete("/api/v1/tags/Summer")).status_code == 204
    assert await count_tags(shortener) == {"sale": 1}


async def test_all_links_that_a_key_has_created_are_disabled_together(
    shortener: httpx.AsyncClient, links: Links
) -> None:
    await created(shortener, code="good")
    thief = Principal("key stolen", Role.EDITOR)
    await links.service.create(thief, NewLink("https://example.com/", "bad"), OwnHosts((), ()))
    await changed(shortener, filter={"created_by": "key stolen"}, change={"enabled": False})
    assert [(await shortener.get(f"/{code}")).status_code for code in ("bad", "good")] == [410, 307]


async def test_the_name_of_a_key_without_its_prefix_is_rejected_with_advice(shortener: httpx.AsyncClient) -> None:
    for response in (
        await shortener.get("/api/v1/urls", params={"created_by": "shop"}),
        await shortener.post(CHANGES, json={"filter": {"created_by": "shop"}, "change": {"delete": True}}),
    ):
        assert problem(response) == (422, "INVALID_PARAMETER", "created_by") and "'key NAME'" in response.text
    for name in ("admin", "ana@example.org", "key shop", "user ana"):
        assert (await shortener.get("/api/v1/urls", params={"created_by": name})).status_code == 200


async def test_a_creator_with_nul_is_rejected(shortener: httpx.AsyncClient) -> None:
    body = {"filter": {"created_by": "\0"}, "change": {"enabled": False}}
    assert problem(await shortener.post(CHANGES, json=body)) == (422, "INVALID_PARAMETER", "created_by")


async def test_an_empty_expired_url_means_that_there_is_none(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="ant", expired_url="")
    for code in ("bee", "cat"):
        await created(shortener, code=code, expired_url="https://example.com/over")
    await shortener.patch("/api/v1/urls/bee", json={"expired_url": ""})
    await changed(shortener, codes=["cat"], change={"expired_url": ""})
    assert [link["expired_url"] for link in (await shortener.get("/api/v1/urls")).json()["items"]] == [None] * 3
