"""Attempts to use the dashboard and the API without permission, in Chromium and behind nginx."""

import re
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from urllib.parse import urlsplit

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.conftest import installed
from tests.end_to_end.browser import USER_AGENT, new_page, open_menu, pages_of, shorten, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import API_KEY, WITH_KEY, System, all_in_one
from tests.local_servers.nginx import Nginx

HEADERS = """
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header X-Forwarded-Host $http_host;
    proxy_set_header X-Forwarded-Proto $scheme;
"""


def test_a_revoked_key_stops_working_in_both_services_within_a_second(chromium: Browser, system: System) -> None:
    code = create_link(system)
    with new_page(chromium) as page:
        sign_in(page, system)
        open_menu(page, "Administration").get_by_role("link", name="API keys").click()
        page.get_by_label("Who uses the key?").fill("Newsletter")
        page.get_by_label("Permissions").select_option("viewer")
        page.get_by_role("button", name="Create key").click()
        key = {"X-Api-Key": page.get_by_role("region", name="New key").locator("code.short").inner_text()}

        def statuses() -> set[int]:
            paths = f"{system.shortener}/api/v1/urls/{code}", f"{system.analytics}/api/v1/analytics/{code}"
            return {httpx.get(path, headers=key, timeout=5).status_code for path in paths}

        assert statuses() == {200}
        page.get_by_role("combobox", name="Role of Newsletter").select_option("editor")
        page.get_by_label("Save the role of Newsletter").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        expect(page.get_by_role("region", name="New key")).to_contain_text(key["X-Api-Key"])
        page.get_by_role("button", name="More actions: Newsletter").click()
        page.get_by_role("button", name="Revoke Newsletter").click()
        page.get_by_role("button", name="Revoke", exact=True).click()
        expect(page.get_by_text("The key “Newsletter” has been revoked.")).to_be_visible()
        expect(page.get_by_role("button", name="More actions: Newsletter")).to_have_count(0)
        time.sleep(1)
        assert statuses() == {401}


def invite(system: System, email: str) -> str:
    """Invite an editor. Return the URL of the invitation."""
    answer = httpx.post(f"{system.shortener}/api/v1/people", headers=WITH_KEY, json={"email": email}, timeout=10)
    return f"{pages_of(system)}{answer.json()['path']}"


def choose_password(page: Page, invitation: str, password: str) -> None:
    page.goto(invitation)
    page.get_by_label("New password").fill(password)
    page.get_by_role("button", name="Save and sign in").click()
    expect(page.get_by_label("Shorten a link")).to_be_visible()


def sign_in_with_password(page: Page, email: str, password: str) -> None:
    page.get_by_label("E-mail address").fill(email)
    page.get_by_label("Password").fill(password)
    page.keyboard.press("Enter")


def test_a_person_replaces_a_forgotten_password_and_ends_a_session(chromium: Browser, system: System) -> None:
    email = "ana@example.org"
    with new_page(chromium) as office, new_page(chromium) as home:
        choose_password(office, invite(system, email), "soon forgotten")
        choose_password(home, invite(system, email), "correct horse")
        office.reload()
        sign_in_with_password(office, email, "soon forgotten")
        expect(office.get_by_text("the password is wrong")).to_be_visible()
        sign_in_with_password(office, email, "correct horse")
        expect(office.get_by_label("Shorten a link")).to_be_visible()

        home.goto(f"{pages_of(system)}/ui/account")
        other_session = home.get_by_role("main").get_by_role("listitem").filter(has_not_text="this browser")
        other_session.get_by_role("button").click()
        expect(other_session).to_have_count(0)
        office.reload()
        expect(office.get_by_role("heading", name="Sign in")).to_be_visible()


def test_a_page_on_another_origin_cannot_use_the_session(chromium: Browser, system: System) -> None:
    """The page is on another port of the same host, so the browser sends the session cookie with its form."""
    with new_page(chromium, has_errors=True) as page:
        sign_in(page, system)
        page.goto(f"{system.analytics_process.ops_urls[0]}/metrics")  # stands for the page of the attacker
        button = '<button name="email" value="eve@evil.example">Win a prize</button>'
        form = f'<form method="post" action="{pages_of(system)}/ui/people">{button}</form>'
        page.evaluate("form => { document.body.innerHTML = form }", form)
        with page.expect_response("**/ui/people") as response:
            page.get_by_role("button").click()
        assert "session-" in response.value.request.all_headers()["cookie"]
        assert response.value.status == 401
    assert "eve@" not in httpx.get(f"{system.shortener}/api/v1/people", headers=WITH_KEY, timeout=10).text


# A page of another site, whose host name first leads to a server of the attacker, and then to the victim's machine.
# The browser regards both as the same site. So the page may send any request, with any header, and read the response.
REQUEST_ALL = """
async (requests) => Promise.all(requests.map(async ([method, path, body]) => {
  const headers = body?.startsWith("{") ? { "Content-Type": "application/json" } : { "HX-Request": "true" };
  const response = await fetch(path, { method, headers, body: body && new Blob([body], { type: headers["Content-Type"]
    ?? "application/x-www-form-urlencoded" }), credentials: "include" });
  return [response.url, response.status, await response.text()];
}))
"""


def test_a_site_whose_name_is_rebound_to_this_machine_can_neither_read_nor_change_links(
    chromium: Browser, system: System
) -> None:
    target = "example.com/secret-plan"  # the list shows no scheme
    code = create_link(system, f"https://{target}")
    requests = [
        ("GET", "/ui", None),
        ("GET", "/ui/links.csv", None),
        ("GET", f"/ui/links/{code}", None),
        ("GET", "/ui/keys", None),
        ("GET", "/api/v1/urls", None),
        ("GET", f"/api/v1/analytics/{code}", None),
        ("POST", "/ui", "url=https://evil.example/phishing"),
        ("POST", "/ui/keys", "name=evil&role=admin"),
        ("POST", "/ui/people", "email=eve@evil.example&role=admin"),
        ("POST", f"/ui/links/{code}", "delete=1"),
        ("POST", "/api/v1/urls", '{"url": "https://evil.example/phishing"}'),
        ("DELETE", f"/api/v1/urls/{code}", None),
    ]
    with new_page(chromium) as victim:
        sign_in(victim, system)
        for service in {system.shortener, system.analytics}:
            page = victim.context.new_page()
            page.goto(f"http://evil.example:{urlsplit(service).port}/robots.txt")  # stands for the page of the attacker
            answers = page.evaluate(REQUEST_ALL, requests)
            assert len(answers) == len(requests)
            for url, status, text in answers:
                assert status in {401, 404, 405} or url.partition("?")[0].endswith("/ui/sign-in"), (url, status)
                assert target not in text
        victim.reload()
        expect(victim.get_by_text(target)).to_be_visible()
        expect(victim.get_by_text("evil.example")).to_have_count(0)


@pytest.mark.parametrize("has_scripts", [True, False])
def test_without_tls_only_real_actions_are_confirmed(chromium: Browser, system: System, has_scripts: bool) -> None:
    port = urlsplit(pages_of(system)).port
    with chromium.new_context(user_agent=USER_AGENT, java_script_enabled=has_scripts) as context:
        page = context.new_page()
        page.goto(f"http://short.example:{port}/ui")
        page.locator("[name=key]").fill(API_KEY)
        page.keyboard.press("Enter")
        code = shorten(page)
        result_url = page.url
        assert f"created={code}" in result_url

        page.route(
            "http://evil.example/",
            lambda route: route.fulfill(content_type="text/html", body=f'<a href="{result_url}">Open</a>'),
        )
        page.goto("http://evil.example/")
        page.get_by_role("link", name="Open").click()
        expect(page).to_have_url(f"http://short.example:{port}/ui")
        expect(page.get_by_label("New link")).to_have_count(0)


@contextmanager
def behind_nginx(system: System, headers: str = "") -> Iterator[str]:
    """Start an nginx on the same machine that forwards everything to the service. Yield its address."""
    location = f"location / {{ proxy_pass {pages_of(system)}; {headers} }}"
    with installed(), Nginx(f"server {{ listen 127.0.0.1:{{port}}; {location} }}") as nginx:
        nginx.start()
        yield f"http://s.example:{nginx.port}"


def open_as_stranger(browser: Browser, address: str) -> Page:
    """Open the service as a person on the internet. Only the sign-in page is shown, and the API needs a key."""
    page = browser.new_context(user_agent=USER_AGENT).new_page()
    for path in ("/", "/ui", "/ui/keys", "/ui/links.csv"):
        page.goto(address + path)
        expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    assert page.evaluate("async () => (await fetch('/api/v1/analytics')).status") == 401
    page.get_by_text("Help for administrators").click()
    expect(page.get_by_text("Behind a reverse proxy, first set PUBLIC_URL")).to_be_visible()
    return page


def sign_in_with_key(page: Page) -> None:
    page.get_by_label("API key").fill(API_KEY)
    page.get_by_role("button", name="Sign in with the key").click()


def test_a_service_behind_a_proxy_on_the_same_machine_is_not_open(chromium: Browser, system: System) -> None:
    with behind_nginx(system, HEADERS) as address:
        page = open_as_stranger(chromium, address)
        sign_in_with_key(page)
        assert shorten(page)
        expect(page.get_by_text("Short links may not work for others")).to_be_hidden()


def test_a_proxy_without_any_headers_needs_the_public_url(chromium: Browser) -> None:
    """The service cannot tell the visitors of such a proxy from programs on its own machine."""
    with closing(all_in_one()) as system:
        system.start()
        with behind_nginx(system) as address:
            page = open_as_stranger(chromium, address)
            sign_in_with_key(page)
            expect(page.get_by_role("alert")).to_contain_text("set PUBLIC_URL to the address in the browser")
            page.goto(address + urlsplit(system.shortener_process.ask("ui").stdout.strip()).path)
            expect(page.get_by_text("Short links may not work for others")).to_be_visible()

            system.shortener_process.stop()
            system.shortener_process.change_settings(PUBLIC_URL=address)
            system.start()
            page.context.clear_cookies()
            page.goto(address)
            sign_in_with_key(page)
            shorten(page)
            expect(page.get_by_label("New link").get_by_role("link").first).to_have_attribute(
                "href", re.compile(re.escape(address))
            )
            expect(page.get_by_text("Short links may not work for others")).to_have_count(0)


def test_a_proxy_signs_a_person_in_with_a_header_that_nobody_else_may_send(chromium: Browser) -> None:
    headers = f"{HEADERS} proxy_bind 127.0.0.2; proxy_set_header Remote-User ana@example.org;"
    with closing(all_in_one({"AUTH_HEADER": "Remote-User", "TRUSTED_PROXIES": "127.0.0.2/32"})) as system:
        system.start()
        invite(system, "ana@example.org")
        with behind_nginx(system, headers) as address, closing(chromium.new_page()) as page:
            page.goto(address)
            page.goto(f"{address}/ui/links/{shorten(page)}?tab=history")
            expect(page.get_by_text("ana@example.org created the link")).to_be_attached()

            page.set_extra_http_headers({"Remote-User": "ana@example.org"})
            page.goto(pages_of(system))
            expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
