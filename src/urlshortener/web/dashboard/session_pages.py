"""The page on which people see where they are signed in, and end sessions."""

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.user_agents import read_user_agent
from urlshortener.principal import Principal
from urlshortener.web.dashboard import SESSIONS
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.render import reader_zone, redirect, render
from urlshortener.web.dashboard.sign_in import SignIn


class SessionPages:
    """Shows people only their own sessions."""

    def __init__(self, sessions: Sessions, sign_in: SignIn) -> None:
        self._sessions = sessions
        self._sign_in = sign_in

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the sessions of the principal."""
        sessions = await self._sessions.list(principal, self._sign_in.token(request))
        shown = [(session, read_user_agent(session.user_agent)) for session in sessions]
        return await render("sessions.html", sessions=shown, zone=reader_zone(request))

    async def end(self, request: Request, principal: Principal) -> Response:
        """End a session."""
        await self._sessions.end_listed(principal, (await read_form(request)).get("end", ""))
        return redirect(SESSIONS)
