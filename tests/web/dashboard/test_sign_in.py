"""Signing in to the dashboard, and what a session allows."""

import html
import re
from typing import Any

import httpx
import pytest

from tests.web.conftest import API_KEY
from tests.web.dashboard.pages import text_of
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import ADMIN


@pytest.mark.parametrize("path", ["/ui", "/ui/links/cat"])
async def test_pages_redirect_to_the_sign_in_page_without_a_session(visitor: httpx.AsyncClient, path: str) -> None:
    response = await visitor.get(path)
    assert (response.status_code, response.headers["Location"].partition("?")[0]) == (303, "/ui/sign-in")


@pytest.mark.parametrize("path", ["/ui", "/ui/links/cat"])
async def test_a_form_without_a_session_is_not_redirected(visitor: httpx.AsyncClient, path: str) -> None:
    """So the browser can send it again after signing in."""
    response = await visitor.post(path, headers={"Accept": "text/html"})
    assert response.status_code == 401
    assert "Sign in again in another tab" in text_of(response)


async def test_a_partial_page_update_without_a_session_gets_a_401(visitor: httpx.AsyncClient) -> None:
    response = await visitor.get("/ui", headers={"HX-Request": "true"})
    assert response.status_code == 401
    assert "signed out" in response.json()["detail"]


async def test_a_sign_in_link_works_once(visitor: httpx.AsyncClient, sessions: Sessions) -> None:
    link = f"/ui/sign-in/{await sessions.create_sign_in_link()}"
    assert (await visitor.get(link)).headers["Location"] == "/ui"
    assert (await visitor.get("/ui")).status_code == 200
    assert (await visitor.get(link)).headers["Location"] == "/ui", "the same browser is signed in already"
    visitor.cookies.clear()
    response = await visitor.get(link)
    assert response.status_code == 410
    assert "has already been used" in response.text


@pytest.mark.parametrize(("wanted", "page"), [("/ui/live", "/ui/live"), ("//other.example/ui", "/ui")])
async def test_a_sign_in_link_can_open_one_of_our_pages(
    visitor: httpx.AsyncClient, sessions: Sessions, wanted: str, page: str
) -> None:
    response = await visitor.get(f"/ui/sign-in/{await sessions.create_sign_in_link()}", params={"next": wanted})
    assert response.headers["Location"] == page


async def test_previews_do_not_use_up_a_sign_in_link(visitor: httpx.AsyncClient, sessions: Sessions) -> None:
    link = f"/ui/sign-in/{await sessions.create_sign_in_link()}"
    assert (await visitor.get(link, headers={"Sec-Purpose": "prefetch;prerender"})).status_code == 503
    assert (await visitor.head(link)).status_code == 503
    assert "Automated browsers" in (await visitor.get(link, headers={"User-Agent": "Slackbot 1.0"})).text
    assert (await visitor.get(link)).status_code == 303


async def test_a_wrong_key_does_not_sign_in(visitor: httpx.AsyncClient) -> None:
    response = await visitor.post("/ui/sign-in", data={"key": API_KEY + "x"})
    assert "This is not the admin API key." in response.text
    assert not visitor.cookies


@pytest.mark.parametrize(
    ("headers", "peer", "name", "secure"),
    [
        ({}, "203.0.113.7", "session-80", ""),
        (
            {"Host": "s.example:8080"},
            "203.0.113.7",
            "session-8080",
            "",
        ),
        (
            {"X-Forwarded-Proto": "https"},
            "10.0.0.1",
            "session-443",
            "; Secure",
        ),
        (
            {"Host": "127.0.0.1:8080", "Origin": "https://s.example", "Sec-Fetch-Site": "same-origin"},
            "127.0.0.1",
            "session-8080",
            "; Secure",
        ),
    ],
)
async def test_the_name_and_attributes_of_the_cookie_depend_on_port_and_scheme(
    visitor: httpx.AsyncClient, headers: dict[str, str], peer: str, name: str, secure: str
) -> None:
    transport: Any = visitor._transport
    transport.client = (peer, 50000)
    host = headers.get("Host", "s.example")
    response = await visitor.post("/ui/sign-in", data={"key": API_KEY}, headers={"Origin": f"http://{host}", **headers})
    cookie = re.sub("=[^;]{43};", "=…;", response.headers["Set-Cookie"])
    assert cookie == f"{name}=…; HttpOnly; Max-Age=2592000; Path=/ui; SameSite=lax{secure}"


@pytest.mark.parametrize(
    "headers",
    [
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Sec-Fetch-Site": "none"},
        {"Origin": "http://evil.example"},
        {"Origin": "http://s.example:8080"},
        {"Origin": "null"},
        {"Origin": ""},
    ],
)
async def test_requests_from_other_sites_change_nothing(browser: httpx.AsyncClient, headers: dict[str, str]) -> None:
    response = await browser.post("/ui", data={"url": "https://example.com/"}, headers=headers)
    assert response.status_code == 401
    assert "You have no links yet" in (await browser.get("/ui")).text


async def test_a_session_does_not_give_access_to_the_api(browser: httpx.AsyncClient) -> None:
    assert (await browser.get("/api/v1/analytics")).status_code == 401


async def test_signing_out_ends_the_session(browser: httpx.AsyncClient) -> None:
    cookie = dict(browser.cookies)
    assert (await browser.post("/ui/sign-out")).status_code == 303
    browser.cookies.update(cookie)
    assert (await browser.get("/ui")).status_code == 303


async def test_the_sign_in_page_asks_for_a_password_only_if_somebody_has_one(
    visitor: httpx.AsyncClient, people: People
) -> None:
    invitation = await people.invite(ADMIN, "ana@example.org")
    assert 'name="password"' not in (await visitor.get("/ui/sign-in")).text
    await people.accept(invitation, "correct horse")
    assert 'name="password"' in (await visitor.get("/ui/sign-in")).text


async def test_the_sign_in_page_appears_without_the_database(
    visitor: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object) -> None:
        raise StoreUnavailable("no answer")

    monkeypatch.setattr(People, "has_passwords", fail)
    assert 'name="password"' in (await visitor.get("/ui/sign-in")).text


@pytest.mark.parametrize(
    "address",
    [
        "/ui/links/cat?period=7d&country=DE",
        "/ui?tag=spring+sale&sort=clicks",
        "/ui/tags/sale",
        "/ui/clicks/compare?period=7d&code=cat&code=dog",
        "/ui/branding",
        "/ui/blocked-domains",
        "/ui/health",
        "/ui/tags/wait...",
        "/ui/tags/spring%20sale?period=7d",
        "/ui/tags/%E7%A6%8F%E8%A2%8B",
        "/ui/tags/a%2Fb%3Fc%23d%25?period=7d",
    ],
)
async def test_after_signing_in_the_requested_page_is_shown(visitor: httpx.AsyncClient, address: str) -> None:
    form = await visitor.get((await visitor.get(address)).headers["Location"])
    following = re.search(r'name="next" value="([^"]*)"', form.text)
    assert following is not None
    signed_in = await visitor.post("/ui/sign-in", data={"key": API_KEY, "next": html.unescape(following[1])})
    assert signed_in.headers["Location"] == address
    for foreign in (
        "//evil.example/",
        "https://evil.example/",
        "/ui/links/\\evil",
        "/other",
        "/ui/links/a\nb",
        "/ui/tags/../../cat",
        "/ui/tags/%2e%2E/.%2e/cat",
        "/ui/tags/..?a",
    ):
        answer = await visitor.post("/ui/sign-in", data={"key": API_KEY, "next": foreign})
        assert answer.headers["Location"] == "/ui"


async def test_qr_codes_on_pages_require_a_session(visitor: httpx.AsyncClient) -> None:
    assert (await visitor.get("/ui/qr/cat.svg")).status_code == 303
