"""Blocked domains on running services, and their page in a real browser."""

from collections.abc import Mapping
from contextlib import closing
from datetime import UTC, datetime, timedelta
from functools import partial

import httpx
from axe_playwright_python.sync_playwright import Axe  # type: ignore[import-untyped]
from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import new_page, open_menu, pages_of, sign_in
from tests.end_to_end.client import create_link, in_eight_threads
from tests.end_to_end.systems import API_KEY, WITH_KEY, System, all_in_one
from tests.local_servers.waiting import wait_until
from urlshortener.links.blocked_domains import RELOAD_SECONDS

TARGET = "https://login.phishing.example/"


def is_rejected(system: System, url: str = TARGET) -> bool:
    response = httpx.post(f"{system.shortener}/api/v1/urls", json={"url": url}, headers=WITH_KEY, timeout=10)
    return response.status_code == 422


def block(system: System, domain: str) -> None:
    url = pages_of(system)
    with httpx.Client(base_url=url, headers={"Origin": url}, timeout=10) as browser:
        browser.post("/ui/sign-in", data={"key": API_KEY})
        assert browser.post("/ui/blocked-domains", data={"domain": domain}).status_code == 303


def test_an_admin_blocks_a_domain_and_disables_its_links(chromium: Browser, system: System) -> None:
    code = create_link(system, TARGET)
    with new_page(chromium, viewport={"width": 360, "height": 740}) as page:
        sign_in(page, system)
        open_menu(page, "Menu").get_by_role("link", name="Blocked domains").click()
        page.get_by_label("Domain or URL").fill("https://phishing.example/offer")
        page.keyboard.press("Enter")
        page.get_by_role("button", name="Block only").click()
        expect(page.get_by_text("phishing.example is blocked.")).to_be_visible()
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()

        page.get_by_role("button", name="Disable 1 link").click()
        expect(page.get_by_text(f"Disabled /{code}.")).to_be_visible()
    wait_until(lambda: is_rejected(system), "shortener-service knows the domain", 3 * RELOAD_SECONDS, 0.5)
    wait_until(lambda: httpx.head(f"{system.shortener}/{code}").status_code == 410, "the link is disabled", 10)
    assert "Link blocked" in httpx.get(f"{system.shortener}/{code}", headers={"Accept": "text/html"}).text


def test_an_admin_blocks_a_parent_domain_and_disables_its_links_in_one_step(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://secure.acme-login.example/")
    create_link(system, "https://www.acme-login.example/")
    with new_page(chromium, viewport={"width": 360, "height": 740}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/blocked-domains?link={code}")
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
        page.get_by_label("acme-login.example and all its subdomains (2 links)").check()
        page.get_by_role("button", name="Block and disable the links").click()
        expect(page.get_by_role("status").filter(has_text="Disabled /")).to_contain_text(code)
        expect(page.get_by_role("link", name="This domain is blocked")).to_be_visible()


def test_concurrent_requests_cannot_both_enable_a_link_and_remove_its_expiry_date(system: System) -> None:
    """Each change is allowed on its own, because the link still does not redirect after it."""
    url, codes = "https://spam.example/", [f"spam-{number}" for number in range(20)]
    end = datetime.now(UTC) + timedelta(seconds=5)
    items = [{"code": code, "url": url, "expires_at": end.isoformat()} for code in codes]
    with httpx.Client(base_url=system.shortener, headers=WITH_KEY, timeout=10) as client:

        def patch(code: str, values: Mapping[str, object]) -> int:
            return client.patch(f"/api/v1/urls/{code}", json=values).status_code

        assert client.post("/api/v1/urls/bulk", json={"items": items}).is_success
        block(system, "spam.example")
        wait_until(lambda: is_rejected(system, url), "shortener-service knows the domain", 3 * RELOAD_SECONDS, 0.5)
        wait_until(lambda: datetime.now(UTC) > end, "the links have expired", 10)
        changes: list[Mapping[str, object]] = [{"enabled": True}, {"expires_at": None}]
        for code in codes:
            assert patch(code, {"enabled": False}) == 200
            assert sorted(in_eight_threads(partial(patch, code), changes)) == [200, 422]
            assert client.head(f"/{code}").status_code == 410


def test_a_domain_is_blocked_from_the_first_request_after_a_restart() -> None:
    with closing(all_in_one()) as system:
        system.start()
        block(system, "phishing.example")
        (process,) = system.processes
        process.stop()
        process.start()
        assert is_rejected(system)
