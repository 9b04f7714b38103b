"""The page "Health": shows admins what `urlshortener doctor` reports."""

import asyncio
import shlex
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import Unavailable
from urlshortener.findings import BACKUP, MISSING_CLICKS, PUBLIC_URL, Finding, Level, note, ok
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard.render import render
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.trusted_proxies import TrustedProxies, has_forwarded_address

_KEPT_SECONDS = 5.0
_MAX_COUNT_SECONDS = 1.0


class HealthPage:
    """Runs the checks at most every 5 seconds, however many people look at the page.

    `variables` are the environment variables that configure the service. Secrets have the value None.
    `backup_command` is the one that `doctor` suggests. It is None if `backup` does not support the databases.
    """

    def __init__(
        self,
        examine: Callable[[], Awaitable[Sequence[Finding]]],
        read_waiting: Callable[[], Awaitable[int | None]],
        proxies: TrustedProxies,
        public_url: PublicUrl,
        variables: Mapping[str, str | None],
        *,
        backup_command: str | None = None,
    ) -> None:
        self._examine = examine
        self._read_waiting = read_waiting
        self._proxies = proxies
        self._public_url = public_url
        self._variables = variables
        self._backup_command = backup_command
        self._checks: asyncio.Future[Sequence[Finding]] | None = None
        self._started_at = 0.0

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show all findings, problems first. With `help=address` in the query, open the advice on PUBLIC_URL."""
        findings, waiting = await asyncio.gather(self._find(), self._count_waiting())
        findings = [*self._check_proxy(request), *findings]
        about_address = [f for f in findings if f.subject.partition(" ")[0] == PUBLIC_URL]
        assignments = [f"{name}={shlex.quote(value)}" for name, value in self._variables.items() if value]
        return await render(
            "health.html",
            findings={level.name: [f for f in findings if f.level is level] for level in Level},
            no_clicks_missing=any(f.subject == MISSING_CLICKS and f.level is Level.OK for f in findings),
            recent_backup=next((f for f in findings if f.subject == BACKUP and f.level is Level.OK), None),
            about_address=about_address,
            address_problem=next((f for f in reversed(about_address) if f.level is not Level.OK), None),
            opens_address_help=request.query_params.get("help") == "address",
            waiting=waiting,
            host=request.url.netloc,
            program=" ".join([*assignments, shlex.quote(sys.executable), "-m urlshortener"]),
            backup_command=self._backup_command,
            secret_names=[name for name, value in self._variables.items() if value is None],
        )

    def _check_proxy(self, request: Request) -> list[Finding]:
        """Check the reverse proxy that has forwarded this request, if there is one."""
        scope, subject = request.scope, Message("reverse proxy")
        has_proxy_headers = "x-forwarded-for" in request.headers or "x-forwarded-proto" in request.headers
        if not (has_proxy_headers or self._public_url.uses_tls(scope)):
            return []
        address = self._proxies.client(scope)
        if not self._proxies.is_from_proxy(scope):
            description = Message("is not trusted, so all clicks through it appear to come from %(ip)s", ip=address)
            advice = Message(
                "If this is your proxy, add `%(ip)s` to `TRUSTED_PROXIES`, and restart the service.", ip=address
            )
            return [note(subject, description, advice)]
        if not has_forwarded_address(scope):
            description = Message("does not forward IP addresses, so all clicks appear to come from %(ip)s", ip=address)
            advice = Message("Configure it to send the visitor’s IP address in `X-Forwarded-For`.")
            return [note(subject, description, advice)]
        origin = self._public_url.of_page(scope)
        return [
            ok(subject, Message("is trusted, and reports that you opened %(url)s from %(ip)s", url=origin, ip=address))
        ]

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
