"""Shows where a link leads, without following it."""

from fastapi import FastAPI
from fastapi.responses import HTMLResponse
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.web import pages
from urlshortener.web.api.problem_schema import problems
from urlshortener.web.redirect.handler import RedirectHandler
from urlshortener.web.translation import language_of, preload

PATH = "/{code}+"


def add_preview_route(app: FastAPI, redirects: RedirectHandler) -> None:
    """Add the route. Call this before adding the route `/{code}`, which matches the same paths."""

    @app.get(PATH, response_class=HTMLResponse, responses=problems(404, 410, 429, 503), tags=["redirects"])
    async def preview_link(request: Request, code: str) -> Response:
        """Show where a link leads.

        The page has a link to continue. The request is not counted.
        """
        link, target = await redirects.find_target(request.scope, code)
        await preload(pages.load, language_of(request))
        html = pages.preview_page(f"/{link.code}", target, language_of(request))
        return pages.page(html, headers={"Vary": "Accept-Language", "Cache-Control": "no-store"})
