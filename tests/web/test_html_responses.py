"""When errors and documentation are HTML pages, and what these pages must not contain."""

import re
from html import unescape
from uuid import uuid4

import httpx
import pytest

from urlshortener.web.pages import wants_page


@pytest.mark.parametrize(
    ("accept", "wants"),
    [
        ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", True),
        ("text/html", True),
        ("TEXT/HTML ; q=0.5", True),
        ("application/xhtml+xml", True),
        ("", False),
        ("*/*", False),
        ("application/json", False),
        ("application/json, text/plain, */*", False),
        ("application/json, text/html", False),
        ("text/html;q=0.5, application/json", False),
        ("text/html;q=0", False),
        ("text/html;q=nonsense, */*", False),
        (";;;,,,q=", False),
        ("\xff", False),
    ],
)
def test_the_accept_header_decides_between_html_and_json(accept: str, wants: bool) -> None:
    assert wants_page([accept]) is wants


def test_several_accept_headers_are_combined() -> None:
    assert wants_page(["application/json;q=0.1", "text/html"])


@pytest.mark.parametrize("path", ["/docs", "/unknown"])
async def test_pages_use_no_scripts_and_no_external_resources(
    service: tuple[str, httpx.AsyncClient], path: str
) -> None:
    _, client = service
    answer = await client.get(path, headers={"Accept": "text/html"})
    assert answer.headers["content-type"] == "text/html; charset=utf-8"
    html = answer.text
    assert re.findall(r"<(script|link|img|iframe|object|embed|base|form)\b", html) == []
    assert re.findall(r"\b(?:src|srcset|style|on\w+)=", html) == []
    assert "@import" not in html and "url(" not in html
    assert all(target.startswith(("#", "/", "./")) for target in re.findall(r'href="([^"]*)"', html))


async def test_the_documentation_page_lists_all_routes(shortener: httpx.AsyncClient) -> None:
    html = (await shortener.get("/docs")).text
    document = (await shortener.get("/openapi.json")).json()
    for path, operations in document["paths"].items():
        for method in operations:
            assert f"{method.upper()}</b> {path}</code>" in html
    anchors = set(re.findall(r'id="([^"]+)"', html))
    assert set(re.findall(r'href="#([^"]+)"', html)) <= anchors


async def test_the_documentation_page_lists_allowed_values(shortener: httpx.AsyncClient) -> None:
    html = (await shortener.get("/docs")).text
    for first, second in (("created", "changed"), ("active", "scheduled"), ("if_none", "merge")):
        assert f"One of <code>{first}</code>, <code>{second}</code>" in html


async def test_the_documentation_page_has_the_range_and_the_default_of_a_number(shortener: httpx.AsyncClient) -> None:
    assert "From 1 to 100. Default: 20." in (await shortener.get("/docs")).text


async def test_the_example_of_a_csv_body_creates_a_link(shortener: httpx.AsyncClient) -> None:
    [example] = re.findall("text/csv</code>:</p><pre>(.*?)</pre>", (await shortener.get("/docs")).text, re.DOTALL)
    response = await shortener.post("/api/v1/urls/bulk", content=example, headers={"Content-Type": "text/csv"})
    assert [item["status"] for item in response.json()["items"]] == [201]


async def test_every_example_request_in_the_documentation_passes_validation(shortener: httpx.AsyncClient) -> None:
    examples = []
    for section in (await shortener.get("/docs")).text.split("<h3>Responses</h3>"):
        if body := re.search("<h3>Request body</h3>.*?<pre>(.*?)</pre>", section, re.DOTALL):
            method, path = re.findall(r"([A-Z]+)</b> (/\S+)</code>", section)[-1]
            examples.append((method, path.format(code="cat", tag="summer", id=uuid4()), unescape(body[1])))
    assert len(examples) > 5
    for method, path, text in examples:
        response = await shortener.request(method, path, content=text, headers={"Content-Type": "application/json"})
        assert response.status_code in (200, 201, 404, 409), (path, response.text)


async def test_each_operation_that_returns_access_count_says_that_it_includes_bots(
    analytics: httpx.AsyncClient,
) -> None:
    operations, _, schemas = (await analytics.get("/docs")).text.partition('<h2 id="schemas">')
    with_count = [each for each in operations.split("<details>") if "access_count&#34;:" in each]
    assert with_count and all("<code>access_count</code> also includes bots." in each for each in with_count)
    fields = re.findall("<code>access_count</code>.*", schemas)
    assert fields and all("including those of bots" in each for each in fields)
