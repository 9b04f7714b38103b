"""The page "Health": shows admins what `urlshortener doctor` reports."""

import asyncio
import shlex
import sys
from collections.abc import Awaitable, Callable, Sequence

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import Unavailable
from urlshortener.findings import MISSING_CLICKS, Finding, Level
from urlshortener.principal import Principal
from urlshortener.web.dashboard.render import render

_KEPT_SECONDS = 5.0
_MAX_COUNT_SECONDS = 1.0


class HealthPage:
    """Runs the checks at most every 5 seconds, however many people look at the page."""

    def __init__(
        self, examine: Callable[[], Awaitable[Sequence[Finding]]], read_waiting: Callable[[], Awaitable[int | None]]
    ) -> None:
        self._examine = examine
        self._read_waiting = read_waiting
        self._checks: asyncio.Future[Sequence[Finding]] | None = None
        self._started_at = 0.0

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show all findings, problems first."""
        findings, waiting = await asyncio.gather(self._find(), self._count_waiting())
        return await render(
            "health.html",
            findings={level.name: [f for f in findings if f.level is level] for level in Level},
            no_clicks_missing=any(f.subject == MISSING_CLICKS and f.level is Level.OK for f in findings),
            waiting=waiting,
            host=request.url.netloc,
            command=shlex.join([sys.executable, "-m", "urlshortener"]),
        )

    async def _count_waiting(self) -> int | None:
        """Return how many clicks are waiting to be counted, or None if this is unknown."""
        try:
            async with asyncio.timeout(_MAX_COUNT_SECONDS):
                return await self._read_waiting()
        except (Unavailable, TimeoutError):
            return None

    async def _find(self) -> Sequence[Finding]:
        now = asyncio.get_running_loop().time()
        if self._checks is None or (self._checks.done() and now > self._started_at + _KEPT_SECONDS):
            self._checks, self._started_at = asyncio.ensure_future(self._examine()), now
        return await asyncio.shield(self._checks)
