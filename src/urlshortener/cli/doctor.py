"""`urlshortener doctor`: check everything that the services need, and explain how to fix each problem.

All checks run at the same time, each with a time limit. The command changes nothing, with one exception: if the
exchange or the queues are missing on the broker, it creates them, as every service does when it starts.
"""

import argparse
import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from concurrent.futures import Future
from pathlib import Path
from threading import Thread
from typing import Any

from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.bootstrap import folder_checks
from urlshortener.cli import checks, machine_checks, public_url_check
from urlshortener.cli.explain_count import explain_count
from urlshortener.errors import ConfigError, Unavailable
from urlshortener.findings import BACKUP, MISSING_CLICKS, PUBLIC_URL, Finding, Level, error
from urlshortener.messages import Message
from urlshortener.settings import Settings

_MAX_SECONDS = 15.0
_MAX_SECONDS_ON_PAGE = 5.0

Check = Callable[[Settings], Awaitable[list[Finding]]]

_CHECKS: Mapping[str, Check] = {
    Message("settings"): checks.check_names,
    Message("disk"): machine_checks.check_disk,
    PUBLIC_URL: public_url_check.check_public_url,
    BACKUP: machine_checks.check_backup,
    Message("clock"): machine_checks.check_clock,
    Message("links"): checks.check_links,
    Message("events"): checks.check_events,
    Message("spool"): checks.check_spool,
    Message("counts"): checks.check_analytics,
    MISSING_CLICKS: checks.check_reconciliation,
}


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Print all findings. Return 1 if one of them is an error, otherwise 0."""
    logging.disable(logging.CRITICAL)  # the findings contain the same information
    findings = await examine(settings, arguments.code)
    print("\n".join(map(str, findings)))
    return int(any(finding.level is Level.ERROR for finding in findings))


async def examine(settings: Settings, code: str | None = None) -> list[Finding]:
    """Return the findings of all checks. If `code` is given, also explain the access count of its link."""
    findings = await _run_checks({Message("service"): checks.check_service, **_CHECKS}, settings, _MAX_SECONDS)
    if code is not None:
        has_errors = any(finding.level is Level.ERROR for finding in findings)
        findings += await _limited(f"count of {code!r}", explain_count(settings, code, has_errors=has_errors))
    return findings


async def examine_running(settings: Settings, command: str, analytics: AnalyticsRepository) -> list[Finding]:
    """Return the findings for the page "Health". The service is running, so `check_service` is left out.

    `analytics` is the repository of the service, because its SQLite file should not be opened twice.
    """

    async def check_reconciliation(_: Settings) -> list[Finding]:
        return checks.describe_gaps(await analytics.find_gaps())

    selected = {**_CHECKS}
    del selected[MISSING_CLICKS]
    if command == "analytics":
        del selected["spool"]  # only machines with shortener-service have a spool
    return [
        *await _in_thread(_run_checks(selected, settings, _MAX_SECONDS_ON_PAGE)),
        *await _run_checks({MISSING_CLICKS: check_reconciliation}, settings, _MAX_SECONDS_ON_PAGE),
    ]


async def _in_thread(work: Coroutine[Any, Any, list[Finding]]) -> list[Finding]:
    """Run the checks in another event loop, because redirects must not wait for them.

    For example, loading the root certificates takes a tenth of a second.
    """
    result: Future[list[Finding]] = Future()

    async def run() -> None:
        try:
            result.set_result(await work)
        except Exception as problem:
            result.set_exception(problem)

    # Not `asyncio.to_thread`: it would also wait for name servers that do not answer.
    Thread(target=lambda: asyncio.run(run()), name="checks", daemon=True).start()
    return await asyncio.wrap_future(result)


async def _run_checks(selected: Mapping[str, Check], settings: Settings, max_seconds: float) -> list[Finding]:
    results = await asyncio.gather(
        *(_limited(subject, check(settings), max_seconds) for subject, check in selected.items())
    )
    return [finding for result in results for finding in result]


async def _limited(subject: str, check: Awaitable[list[Finding]], max_seconds: float = _MAX_SECONDS) -> list[Finding]:
    """Return the findings of a check, or an error if the check fails or takes too long."""
    try:
        async with asyncio.timeout(max_seconds):
            return await check
    except ConfigError as problem:
        return [error(subject, problem.message)]
    except Unavailable as problem:
        return [error(subject, problem.message, Message("See the findings about the servers above."))]
    except (OSError, TimeoutError) as problem:
        if isinstance(problem, PermissionError) and problem.filename:
            return [error(subject, folder_checks.explain_file(problem, Path(problem.filename)))]
        description = Message("the check failed (%(reason)s)", reason=type(problem).__name__)
        return [error(subject, description, Message("Try again, and check this machine."))]
