"""The page "Branding": shows the operator's name, logo and color, and examples of the pages for visitors."""

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.principal import Principal
from urlshortener.web import pages
from urlshortener.web.dashboard import BRANDING
from urlshortener.web.dashboard.render import render
from urlshortener.web.translation import language_of

_EXAMPLE_TARGET = "https://example.com/summer-sale"


async def show_branding(request: Request, principal: Principal) -> Response:
    """Show the current settings. With `example=404`, `410` or `preview`, return that page as a visitor gets it."""
    example, language = request.query_params.get("example"), language_of(request)
    if example in ("404", "410"):
        html = pages.problem_page(int(example), "", language)
    elif example == "preview":
        html = pages.preview_page(BRANDING, _EXAMPLE_TARGET, language)
    else:
        return await render("branding.html", brand=pages.current_brand())
    return pages.page(html, headers={"Cache-Control": "no-store"})
