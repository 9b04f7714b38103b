"""The page "Health"."""

import asyncio
import os
import re
import shlex
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from ipaddress import ip_network
from itertools import repeat
from pathlib import Path
from unittest.mock import AsyncMock

import httpx
import pytest
from starlette.datastructures import Headers
from starlette.requests import Request

from tests.web.dashboard.pages import text_of
from urlshortener.bootstrap.backup import suggest_command
from urlshortener.bootstrap.listeners import _doctor_variables
from urlshortener.cli.machine_checks import check_backup
from urlshortener.errors import StoreUnavailable
from urlshortener.findings import BACKUP, MISSING_CLICKS, Finding, Level, error, note, ok
from urlshortener.principal import Principal, Role
from urlshortener.settings import Settings
from urlshortener.web.dashboard.health_page import HealthPage
from urlshortener.web.dashboard.render import PRINCIPAL
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.trusted_proxies import TrustedProxies

PROXIES = TrustedProxies([ip_network("10.0.0.1")])


def health_page(
    examine: Callable[[], Awaitable[Sequence[Finding]]] | None = None,
    waiting: int | Exception | None = 0,
    public_url: str = "",
    **variables: str | None,
) -> HealthPage:
    examine = examine or AsyncMock(return_value=[ok(MISSING_CLICKS, "none")])
    return HealthPage(
        examine, AsyncMock(side_effect=repeat(waiting)), PROXIES, PublicUrl(PROXIES, public_url), variables
    )


async def show(page: HealthPage, peer: str = "192.0.2.1", headers: Mapping[str, str] | None = None) -> str:
    PRINCIPAL.set(ana := Principal("ana", Role.ADMIN))
    raw = Headers({"host": "go.example", **(headers or {})}).raw
    request = Request({"type": "http", "path": "/ui/health", "query_string": b"", "headers": raw, "client": (peer, 1)})
    return text_of(httpx.Response(200, content=bytes((await page.show(request, ana)).body)))


async def test_admins_see_problems_and_how_to_fix_them(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings += [
        ok("links", "answers"),
        note("replica", "does not answer", "Start it."),
        error("queue", "<nothing> is counted", "Run `urlshortener migrate`."),
    ]
    page = await browser.get("/ui/health")
    text = text_of(page)
    assert text.index("Queue") < text.index("Replica") < text.index("Links answers")
    assert "Run <code>urlshortener migrate</code>." in page.text
    assert "&lt;nothing&gt;" in page.text
    assert "Everything works." not in text


async def test_a_long_command_can_be_copied(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    command = f"urlshortener backup /{'long' * 15}"
    findings.append(note("backup", "none", f"Run `{command}`"))
    assert f'data-copy="{command}"' in (await browser.get("/ui/health")).text


async def test_examples_can_be_copied_separately_and_with_the_problems(
    browser: httpx.AsyncClient, findings: list[Finding]
) -> None:
    findings.append(Finding("proxy", Level.NOTE, "none", "Add one.", {"For Caddy:": "a {\n\t<b>\n}"}))
    page = await browser.get("/ui/health")
    assert 'data-copy="a {\n\t&lt;b&gt;\n}"' in page.text
    assert 'Add one.\nFor Caddy:\na {\n\t&lt;b&gt;\n}"' in page.text


async def test_only_long_advice_is_folded(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings += [note("clock", "wrong", "Set it."), note("backup", "none", "Make one. " * 40)]
    text = text_of(await browser.get("/ui/health"))
    assert "wrong Set it." in text and "none How to fix this" in text


@pytest.mark.parametrize("subject", ["PUBLIC_URL", "PUBLIC_URL http://localhost"])
async def test_a_link_can_open_the_advice_on_the_public_address(
    browser: httpx.AsyncClient, findings: list[Finding], subject: str
) -> None:
    advice = "Change it. " * 40
    findings += [note("backup", "none", advice), ok(subject, "answers"), note(subject, "is local", advice)]
    page = await browser.get("/ui/health?help=address")
    assert f"Public address ({subject}) is local" in text_of(page)
    before, row = page.text.split('<div id="address">')
    assert "<details open>" not in before and "<details open>" in row.partition("</div>")[0]
    assert "requires access to the server" in row and "requires access to the server" not in before
    assert "<details open>" not in (await browser.get("/ui/health")).text


async def test_the_page_says_that_everything_works(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings.append(ok("links", "answers"))
    assert "Everything works." in text_of(await browser.get("/ui/health"))


async def test_the_page_begins_with_a_summary(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings += [ok(MISSING_CLICKS, "none"), error("clock", "wrong")]
    page = text_of(await browser.get("/ui/health"))
    assert "1 check failed 1 check passed All clicks have been counted. Watch clicks live Needs attention" in page


async def test_missing_clicks_are_not_denied(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings += [ok("links", "answers"), error(MISSING_CLICKS, "7")]
    page = text_of(await browser.get("/ui/health"))
    assert "No clicks are missing" not in page and "All clicks have been counted" not in page


async def test_the_checks_run_once_for_all_who_look_at_the_page() -> None:
    runs = 0

    async def examine() -> Sequence[Finding]:
        nonlocal runs
        runs += 1
        await asyncio.sleep(0)
        return [ok("links", "answers")]

    page = health_page(examine)
    await asyncio.gather(*(show(page) for _ in range(3)))
    assert runs == 1


@pytest.mark.parametrize(
    ("result", "shown"),
    [
        (7, "7 clicks are waiting to be counted"),
        (None, "Waiting clicks: unknown"),
        (StoreUnavailable("Redis does not answer."), "Waiting clicks: unknown"),
    ],
)
async def test_waiting_clicks_are_shown(result: int | Exception | None, shown: str) -> None:
    text = await show(health_page(waiting=result))
    assert shown in text and "No clicks are missing" in text and "All clicks have been counted" not in text


FORWARDED = {"x-forwarded-for": "203.0.113.9", "x-forwarded-proto": "https"}


@pytest.mark.parametrize(
    ("peer", "headers", "shown"),
    [
        ("10.0.0.1", FORWARDED, "is trusted, and reports that you opened https://go.example from 203.0.113.9"),
        ("10.0.0.2", FORWARDED, "is not trusted, so all clicks through it appear to come from 10.0.0.2"),
        ("10.0.0.1", {"x-forwarded-proto": "https"}, "does not forward IP addresses"),
        ("10.0.0.1", {"x-forwarded-for": "unknown"}, "does not forward IP addresses"),
        ("10.0.0.1", {"x-forwarded-for": "203.0.113.9:5678"}, "is trusted"),
        ("10.0.0.1", {}, "does not forward IP addresses"),
    ],
)
async def test_the_reverse_proxy_of_the_request_is_checked(peer: str, headers: dict[str, str], shown: str) -> None:
    assert f"Reverse proxy {shown}" in await show(health_page(public_url="https://go.example"), peer, headers)


@pytest.mark.parametrize("peer", ["10.0.0.1", "192.0.2.1"])
async def test_a_direct_request_has_no_proxy_to_check(peer: str) -> None:
    page = health_page(public_url="https://go.example")
    assert "Reverse proxy" not in await show(page, peer, {"host": "127.0.0.1:8080"})


async def test_the_doctor_command_has_the_settings_and_names_the_secrets() -> None:
    text = await show(health_page(DATA_DIR="/my data", SHORTENER_PORT="80", LINKS_URL=None))
    assert f"DATA_DIR='/my data' SHORTENER_PORT=80 {shlex.quote(sys.executable)} -m urlshortener doctor" in text
    assert "secret environment variables: LINKS_URL" in text


@pytest.mark.parametrize("command", ["python -m urlshortener backup /data/backups", None])
async def test_backup_commands_are_shown_only_if_they_support_the_databases(command: str | None) -> None:
    examine, waiting = AsyncMock(return_value=[]), AsyncMock(return_value=0)
    text = await show(HealthPage(examine, waiting, PROXIES, PublicUrl(PROXIES, ""), {}, backup_command=command))
    commands = re.findall("-m urlshortener ([a-z]+)", text)
    assert commands == (["backup", "restore", "doctor"] if command else ["doctor"])
    assert "Create a backup" in text and ("Restore a backup" in text) == bool(command)


async def test_the_page_shows_the_same_backup_command_as_its_check(tmp_path: Path) -> None:
    variables = {"DATA_DIR": str(tmp_path), "SHORTENER_PORT": "80", "TIMEZONE": "Asia/Tokyo"}
    settings = Settings.read(variables)
    (tmp_path / "links.db").touch()
    command, examine, waiting = suggest_command(settings), partial(check_backup, settings), AsyncMock(return_value=0)
    text = await show(HealthPage(examine, waiting, PROXIES, PublicUrl(PROXIES, ""), variables, backup_command=command))
    assert command and text.count(command) == text.count("backup --keep") == 3  # the advice, its crontab line, the list


async def test_a_recent_backup_is_shown_before_the_warnings(
    browser: httpx.AsyncClient, findings: list[Finding]
) -> None:
    findings += [note("clock", "not synchronised"), ok(BACKUP, "the last one was made today")]
    assert "Backups: the last one was made today. The service is working, but" in text_of(
        await browser.get("/ui/health")
    )


async def test_with_a_warning_the_page_does_not_say_that_everything_works(
    browser: httpx.AsyncClient, findings: list[Finding]
) -> None:
    findings.append(note("clock", "not synchronised"))
    text = text_of(await browser.get("/ui/health"))
    assert "The service is working, but check the following" in text
    assert "Everything works." not in text


async def test_the_commands_work_in_any_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    paths = {"DATA_DIR": "data", "SPOOL_DIR": "spool", "BLOCKED_DOMAINS": "blocked", "EVENTS_PASSWORD_FILE": "secret"}
    environ = {**paths, "LINKS_URL": "sqlite:///links.db", "STATS_URL": "redis://:hidden@cache/0"}
    (tmp_path / "secret").write_text("hidden")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(os, "environ", environ)
    variables = _doctor_variables(Settings.read(environ))
    absolute = {name: str(tmp_path / path) for name, path in paths.items()}
    assert variables == {**absolute, "LINKS_URL": f"sqlite:///{tmp_path}/links.db", "STATS_URL": None}
