"""The page on which people change their password, see where they are signed in, and end sessions."""

from collections.abc import Mapping
from heapq import nlargest

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.people import MIN_PASSWORD_LENGTH, People
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.user_agents import read_user_agent
from urlshortener.errors import InvalidBody, Unavailable
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import ACCOUNT
from urlshortener.web.dashboard.accounts.sign_in import SignIn
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.link_form import error_messages
from urlshortener.web.dashboard.render import reader_zone, redirect, render
from urlshortener.web.limits import RequestLimits
from urlshortener.web.public_url import PublicUrl

_MAX_SHOWN_SESSIONS = 10


class AccountPage:
    """Shows people only their own account."""

    def __init__(self, people: People, sessions: Sessions, sign_in: SignIn, public_url: PublicUrl) -> None:
        self._people = people
        self._sessions = sessions
        self._sign_in = sign_in
        self._public_url = public_url

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the sessions of the principal, and a form for a new password if they have one."""
        return await self._page(request, principal)

    async def submit(self, request: Request, principal: Principal) -> Response:
        """End sessions, or change the password."""
        form = await read_form(request)
        if "end" in form:
            await self._sessions.end_listed(principal, form["end"])
            return redirect(ACCOUNT)
        if "end_others" in form:
            await self._sessions.end_others(principal, self._sign_in.token(request))
            return redirect(ACCOUNT)
        try:
            await self._change_password(request, principal, form)
        except InvalidBody as error:
            return await self._page(request, principal, error)
        # This browser gets a new token too, because the old one may have been copied.
        return await self._sign_in.start_session(request, principal.name, form["password"], f"{ACCOUNT}?saved=1")

    async def _change_password(self, request: Request, principal: Principal, form: Mapping[str, str]) -> None:
        """Change the password, or raise InvalidBody. A wrong password counts as a failed sign-in."""
        current, new = form.get("current", ""), form.get("password", "")
        limits: RequestLimits = request.app.state.limits
        limits.begin_sign_in(request.scope, principal.name)
        try:
            is_changed = await self._people.change_password(principal, current, new)
        except (InvalidBody, Unavailable):
            limits.undo_sign_in(request.scope, principal.name)
            raise
        if not is_changed:
            raise InvalidBody(Message("This is not your current password."), "current")
        limits.undo_sign_in(request.scope, principal.name)

    async def _page(self, request: Request, principal: Principal, error: InvalidBody | None = None) -> Response:
        sessions = await self._sessions.list(principal, self._sign_in.token(request))
        shown = nlargest(_MAX_SHOWN_SESSIONS, sessions, key=lambda session: (session.is_current, session.last_used_at))
        return await render(
            "account.html",
            has_password=await self._people.has_password(principal.name),
            min_length=MIN_PASSWORD_LENGTH,
            errors=error_messages(error, ("current", "password")),
            is_saved="saved" in request.query_params and error is None,
            sessions=[(session, read_user_agent(session.user_agent)) for session in shown],
            hidden_count=len(sessions) - len(shown),
            origin=self._public_url.of(request.scope),
            zone=reader_zone(request),
        )
