"""Signs people in to the dashboard. The API does not accept the session cookie."""

import re
from collections.abc import Awaitable, Callable, Mapping
from urllib.parse import unquote, urlencode

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from urlshortener.accounts.people import MIN_PASSWORD_LENGTH, People, normalise_email
from urlshortener.accounts.sessions import SESSION_LIFETIME, Sessions
from urlshortener.analytics.bots import is_bot
from urlshortener.branding.store import BrandStore
from urlshortener.errors import Forbidden, InvalidBody, Unauthorized, Unavailable
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.auth import ApiKeyAuth
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.accounts.proxy_auth import ProxyAuth
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.link_form import error_messages
from urlshortener.web.dashboard.render import ASSUMED_ORIGIN, PRINCIPAL, is_partial, is_scripted, redirect, render
from urlshortener.web.dashboard.same_origin import is_same_origin, without_results
from urlshortener.web.limits import RequestLimits
from urlshortener.web.problems import SpeculativeRequest
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.redirect.handler import is_speculative

PATH = "/ui/sign-in"
INVITATION = "/ui/invitation"

# Without spaces, control characters and backslashes.
_OWN_PAGE = re.compile(
    r"/ui(/links/|/(tags|clicks|import|keys|people|activity|account|live|blocked-domains|branding|health|qr-codes)|\?)"
    r"[!-\[\]-~]{0,2000}"
)
_NOT_FOR_BOTS = Message("Automated browsers cannot use sign-in links. Use another browser, or the admin API key.")

Handler = Callable[[Request, Principal], Awaitable[Response]]


class SignIn:
    """Starts and ends sessions, and protects the other pages."""

    def __init__(
        self,
        sessions: Sessions,
        people: People,
        proxy_auth: ProxyAuth,
        auth: ApiKeyAuth,
        public_url: PublicUrl,
        *,
        brands: BrandStore,
    ) -> None:
        self._sessions = sessions
        self._people = people
        self._proxy_auth = proxy_auth
        self._auth = auth
        self._public_url = public_url
        self._brands = brands

    def routes(self) -> list[Route]:
        """The routes for signing in and out."""
        return [
            Route(PATH, self._show_form, methods=["GET"]),
            Route(PATH, self._submit_form, methods=["POST"]),
            Route(PATH + "/{link}", self._use_link, methods=["GET"]),
            Route(INVITATION + "/{token}", self._show_invitation, methods=["GET"]),
            Route(INVITATION + "/{token}", self._accept_invitation, methods=["POST"]),
            Route("/ui/", self._redirect_home, methods=["GET"]),
            Route("/ui/sign-out", self._sign_out, methods=["POST"]),
        ]

    def protect(
        self,
        path: str,
        handler: Handler,
        method: str = "GET",
        role: Role = Role.VIEWER,
        *,
        during_outage: Callable[[], Awaitable[Response]] | None = None,
    ) -> Route:
        """A route whose handler is only called for people who have signed in and have this role or a higher one.

        While sessions cannot be checked, `during_outage` is called instead. Its response must contain nothing private.
        The handler never gets a URL from another site that confirms an action (see same_origin.py).
        """

        async def endpoint(request: Request) -> Response:
            try:
                principal = await self._find_principal(request)
            except Unavailable:
                if during_outage is None:
                    raise
                return await during_outage()
            if principal is None:
                return _to_sign_in(request)
            if method != "GET":
                self.check_same_origin(request)
            elif url := self._url_without_forged_results(request):
                return redirect(url)
            principal.require(role)
            before = PRINCIPAL.set(principal), ASSUMED_ORIGIN.set(self._public_url.assumed(request.scope))
            try:
                response = await handler(request, principal)
            finally:
                PRINCIPAL.reset(before[0])
                ASSUMED_ORIGIN.reset(before[1])
            response.headers.update({"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"})
            return response

        return Route(path, endpoint, methods=[method])

    def token(self, request: Request) -> str:
        """Return the session token that the browser has sent, or an empty text."""
        return request.cookies.get(self._cookie_name(request), "")

    async def start_session(self, request: Request, email: str, password: str, page: str = HOME) -> Response:
        """Sign in a person who has just set their password, and redirect to a page.

        The password is checked again, because it may have been replaced already.
        """
        try:
            token = await self._sign_in({"email": email, "password": password}, _user_agent(request))
        except Unavailable:
            token = None
        if token is None:
            return await self._form_page(HOME, Message("Your password has been saved. Sign in with it."), email=email)
        return self._signed_in(request, token, page)

    async def _find_principal(self, request: Request) -> Principal | None:
        """Return who makes the request. A sign-in at the proxy takes precedence over an older session."""
        if principal := await self._proxy_auth.find(request):
            return principal
        token = self.token(request)
        return await self._sessions.find(token) if token else None

    async def _redirect_home(self, request: Request) -> Response:
        return redirect(HOME)

    async def _show_form(self, request: Request) -> Response:
        return await self._form_page(request.query_params.get("next"))

    async def _form_page(
        self, next_page: str | None, error: str = "", status: int = 200, email: str = "", *, key_error: str = ""
    ) -> Response:
        """The sign-in page. It asks for a password only if somebody may have one."""
        try:
            has_passwords = await self._people.has_passwords()
        except Unavailable:
            has_passwords = True
        return await render(
            "sign_in.html",
            status=status,
            brand=self._brands.current,
            next=_page_after(next_page),
            error=error,
            key_error=key_error,
            email=email,
            has_passwords=has_passwords,
        )

    async def _submit_form(self, request: Request) -> Response:
        self.check_same_origin(request)
        form = await read_form(request)
        limits: RequestLimits = request.app.state.limits
        email = normalise_email(form.get("email", ""))  # empty if the form contains an API key
        limits.begin_sign_in(request.scope, email)
        try:
            token = await self._sign_in(form, _user_agent(request))
        except Unavailable:
            limits.undo_sign_in(request.scope, email)
            raise
        except Forbidden as refusal:
            return await self._form_page(form.get("next"), refusal.message, 403)
        if token is None and "key" in form:
            return await self._form_page(form.get("next"), key_error=Message("This is not the admin API key."))
        if token is None:
            error = Message("The e-mail address or the password is wrong.")
            return await self._form_page(form.get("next"), error, email=form.get("email", ""))
        limits.undo_sign_in(request.scope, email)
        return self._signed_in(request, token, _page_after(form.get("next")))

    async def _sign_in(self, form: Mapping[str, str], user_agent: str) -> str | None:
        """Start a session with the API key, or with an e-mail address and a password. Return None if they are wrong."""
        if "key" in form:
            return await self._sessions.start(None, user_agent) if self._auth.is_admin_token(form["key"]) else None
        verified = await self._people.check_password(form.get("email", ""), form.get("password", ""))
        return await self._sessions.start_with_password(verified, user_agent) if verified else None

    async def _show_invitation(self, request: Request) -> Response:
        """Show a form for a new password. The invitation remains valid, because mail scanners open every link."""
        if email := await self._people.find_invited(request.path_params["token"]):
            return await self._invitation_page(email)
        if principal := await self._find_principal(request):  # usually after accepting the invitation and pressing Back
            return await render("already_signed_in.html", status=410, brand=self._brands.current, name=principal.name)
        return await self._invalid_invitation_page()

    async def _accept_invitation(self, request: Request) -> Response:
        self.check_same_origin(request)
        token, password = request.path_params["token"], (await read_form(request)).get("password", "")
        email = await self._people.find_invited(token)
        if email is None:
            return await self._invalid_invitation_page()
        try:
            if await self._people.accept(token, password) is None:
                return await self._invalid_invitation_page()
        except InvalidBody as error:
            return await self._invitation_page(email, error)
        return await self.start_session(request, email, password)

    async def _invitation_page(self, email: str, error: InvalidBody | None = None) -> Response:
        return await render(
            "invitation.html",
            brand=self._brands.current,
            email=email,
            is_reset=await self._people.has_password(email),
            min_length=MIN_PASSWORD_LENGTH,
            errors=error_messages(error, ["password"]),
        )

    async def _invalid_invitation_page(self) -> Response:
        return await render("invalid_invitation.html", status=410, brand=self._brands.current)

    async def _use_link(self, request: Request) -> Response:
        if request.method == "HEAD" or is_speculative(request.scope):  # must not use up the link
            raise SpeculativeRequest(Message("Sign-in links are neither previewed nor prefetched."))
        if is_bot(request.headers.get("user-agent")):
            return await self._form_page(HOME, _NOT_FOR_BOTS, 403)
        token = await self._sessions.start_from_link(request.path_params["link"], _user_agent(request))
        if token is None:
            if await self._find_principal(request):  # the same link again, in the same browser
                return redirect(HOME)
            return await self._form_page(HOME, Message("This sign-in link has already been used or has expired."), 410)
        return self._signed_in(request, token, _page_after(request.query_params.get("next")))

    async def _sign_out(self, request: Request) -> Response:
        self.check_same_origin(request)
        if token := self.token(request):
            await self._sessions.end(token)
        response = redirect(PATH)
        response.delete_cookie(self._cookie_name(request), path="/ui")
        return response

    def _signed_in(self, request: Request, token: str, page: str = HOME) -> Response:
        # With htmx, load the page normally. Otherwise, screen readers do not notice that the sign-in has succeeded.
        response = Response(headers={"HX-Redirect": page}) if is_scripted(request) else redirect(page)
        # The browser's Origin header reveals TLS even if a proxy forwards neither the host nor the scheme.
        uses_tls = self._public_url.uses_tls(request.scope) or request.headers.get("origin", "").startswith("https:")
        response.set_cookie(
            self._cookie_name(request),
            token,
            max_age=int(SESSION_LIFETIME.total_seconds()),
            path="/ui",
            secure=uses_tls,
            httponly=True,
            samesite="lax",
        )
        return response

    def check_same_origin(self, request: Request) -> None:
        """Raise Unauthorized if a page of another site may have sent this request."""
        if not is_same_origin(request, self._public_url):
            raise Unauthorized(
                Message(
                    "This request came from another site. Reload the page and try again. If the service is behind a "
                    "reverse proxy, set PUBLIC_URL to the address in the browser."
                )
            )

    def _url_without_forged_results(self, request: Request) -> str:
        """Return the URL to open instead, or an empty string if the requested one can be trusted."""
        requested = _requested_url(request)
        url = without_results(requested)
        return "" if url == requested or is_same_origin(request, self._public_url) else url

    def _cookie_name(self, request: Request) -> str:
        """The name includes the port, because browsers send cookies to every port of a host."""
        return f"session-{self._public_url.port(request.scope)}"


def _user_agent(request: Request) -> str:
    return request.headers.get("user-agent", "")


def _requested_url(request: Request) -> str:
    """Return the path and the query as they were sent. `request.url` decodes the path, which would break some tags."""
    return b"?".join(filter(None, (request.scope["raw_path"], request.scope["query_string"]))).decode("latin-1")


def _to_sign_in(request: Request) -> Response:
    """Redirect to the sign-in page. Raises Unauthorized instead if leaving the page could discard typed text."""
    if request.method == "POST" and not is_scripted(request):  # reloading sends the form again
        raise Unauthorized(Message("You are signed out. Sign in again in another tab, and then reload this page."))
    if request.method == "POST" or is_partial(request):
        raise Unauthorized(Message("You are signed out. Sign in again in another tab, and then continue here."))
    page = _requested_url(request)
    return redirect(PATH if page == HOME else f"{PATH}?{urlencode({'next': page})}")


def _page_after(requested: str | None) -> str:
    """Return the page to show after signing in: the requested one if it shows links, otherwise HOME."""
    is_own = requested and _OWN_PAGE.fullmatch(requested) and ".." not in re.split("[/?#]", unquote(requested))
    return without_results(requested) if requested and is_own else HOME
