"""Shows the pages in the language of the reader, and lets them choose another one."""

import re
from datetime import timedelta

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from urlshortener.errors import InvalidBody
from urlshortener.messages import Message
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.accounts.sign_in import SignIn
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.render import load_dashboard, redirect
from urlshortener.web.translation import COOKIE, LANGUAGES, language_of, preload, use_language

_COOKIE_LIFETIME = timedelta(days=365)
_PAGE = re.compile(r"https?://[^/]+(/ui[/?][!-~]*)")


def translated(route: Route) -> Route:
    """Return a route that responds like this one, in the language of the reader."""

    async def endpoint(request: Request) -> Response:
        language = language_of(request)
        await preload(load_dashboard, language)
        with use_language(language):
            response: Response = await route.endpoint(request)
        response.headers.add_vary_header("Accept-Language, Cookie")
        return response

    return Route(route.path, endpoint, methods=route.methods)


def language_route(sign_in: SignIn) -> Route:
    """Stores the chosen language in a cookie, and returns to the page. It works without signing in."""

    async def choose(request: Request) -> Response:
        sign_in.check_same_origin(request)
        language = (await read_form(request)).get("language", "")
        if language not in LANGUAGES:
            raise InvalidBody(Message("The form is not complete."))
        page = _PAGE.fullmatch(request.headers.get("referer", ""))
        response = redirect(page[1] if page else HOME)
        response.set_cookie(COOKIE, language, max_age=int(_COOKIE_LIFETIME.total_seconds()), path=HOME, httponly=True)
        return response

    return Route(f"{HOME}/language", choose, methods=["POST"])
