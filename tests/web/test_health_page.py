"""The page "Health"."""

import asyncio
from collections.abc import Sequence
from unittest.mock import AsyncMock

import httpx
import pytest
from starlette.requests import Request

from tests.web.pages import text_of
from urlshortener.errors import StoreUnavailable
from urlshortener.findings import MISSING_CLICKS, Finding, Level, error, note, ok
from urlshortener.principal import Principal, Role
from urlshortener.web.dashboard.health import HealthPage
from urlshortener.web.dashboard.render import PRINCIPAL

SCOPE = {"type": "http", "path": "/ui/health", "headers": [(b"host", b"go.example")]}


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
    assert 'Add one.\n\nFor Caddy:\na {\n\t&lt;b&gt;\n}"' in page.text


async def test_only_long_advice_is_folded(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings += [note("clock", "wrong", "Set it."), note("backup", "none", "Make one. " * 40)]
    text = text_of(await browser.get("/ui/health"))
    assert "wrong Set it." in text and "none How to fix this" in text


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

    page = HealthPage(examine, AsyncMock(return_value=0))
    request, ana = Request(SCOPE), Principal("ana", Role.ADMIN)
    PRINCIPAL.set(ana)
    await asyncio.gather(*(page.show(request, ana) for _ in range(3)))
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
    page = HealthPage(AsyncMock(return_value=[ok(MISSING_CLICKS, "none")]), AsyncMock(side_effect=[result]))
    PRINCIPAL.set(ana := Principal("ana", Role.ADMIN))
    body = (await page.show(Request(SCOPE), ana)).body
    assert shown.encode() in body and b"No clicks are missing" in body and b"All clicks have been counted" not in body


async def test_with_a_warning_the_page_does_not_say_that_everything_works(
    browser: httpx.AsyncClient, findings: list[Finding]
) -> None:
    findings.append(note("clock", "not synchronised"))
    text = text_of(await browser.get("/ui/health"))
    assert "No errors, but check this The service is working." in text
    assert "Everything works." not in text
