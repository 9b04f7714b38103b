import httpx
import pytest

from tests.web.api import created
from tests.web.conftest import Clock, FakeSpool


@pytest.mark.parametrize("path", ["/cat+", "/cat%2B", "/CAT+", "/cat+?x=1"])
async def test_a_plus_after_the_code_shows_the_target_instead_of_redirecting(
    shortener: httpx.AsyncClient, spool: FakeSpool, path: str
) -> None:
    await created(shortener, code="cat", url="https://example.com/?a=1&b=<script>")
    page = await shortener.get(path)
    assert (page.status_code, page.headers["Content-Type"]) == (200, "text/html; charset=utf-8")
    assert "https://example.com/?a=1&amp;b=%3Cscript%3E</p>" in page.text
    assert '<p class="host">example.com</p>' in page.text
    assert 'href="/cat"' in page.text
    assert (await shortener.head(path)).status_code == 200
    assert spool.appended == []


async def test_text_in_a_target_is_escaped(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat", url="https://example.com/#'&lt;")
    assert "https://example.com/#&#39;&amp;lt;</p>" in (await shortener.get("/cat+")).text


async def test_an_expired_link_shows_where_it_leads_now(shortener: httpx.AsyncClient, clock: Clock) -> None:
    end = "2026-11-23T11:00:00Z"
    await created(shortener, code="cat", expires_at=end)
    await created(shortener, code="dog", expires_at=end, expired_url="https://example.org/over")
    clock.advance(hours=2)
    assert (await shortener.get("/cat+")).status_code == 410
    assert "https://example.org/over" in (await shortener.get("/dog+")).text


async def test_a_path_that_a_link_forwards_may_end_with_a_plus(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat", forward_path=True)
    assert "https://example.com/</p>" in (await shortener.get("/cat+")).text
    assert (await shortener.get("/cat/c++")).headers["Location"] == "https://example.com/c++"


@pytest.mark.parametrize("path", ["/nobody+", "/+", "/api+", "/docs+", "/%00+"])
async def test_there_is_no_preview_without_a_link(shortener: httpx.AsyncClient, path: str) -> None:
    assert (await shortener.get(path)).status_code == 404
