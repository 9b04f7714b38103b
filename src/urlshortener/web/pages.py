"""HTML pages for errors, previews and the API documentation. They contain no scripts and load no other files."""

from base64 import b64encode
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from hashlib import sha256
from typing import Any
from urllib.parse import urlsplit

from starlette.responses import HTMLResponse, Response

from urlshortener.branding.brand import Brand
from urlshortener.messages import Message
from urlshortener.web.dashboard import HOME
from urlshortener.web.negotiation import preferences
from urlshortener.web.translation import ENGLISH, load_catalogue, load_templates, use_language

_TEMPLATES = load_templates(__package__)
_TEMPLATES.globals["current_brand"] = Brand

_HEADERS = {
    "X-Content-Type-Options": "nosniff",
    "X-Robots-Tag": "noindex",
    "Referrer-Policy": "no-referrer",
}

BLOCKED = "BLOCKED"
"""Used instead of an error code for the page that warns about a link to a blocked domain."""

# The title and text of each error page, by error code or HTTP status. The error code takes precedence.
_PROBLEMS: dict[int | str, tuple[str, str]] = {
    "NOT_STARTED": (
        Message("This link does not work yet"),
        Message("It will become active later. Try again then, or ask the person who shared it."),
    ),
    BLOCKED: (
        Message("Link blocked"),
        Message("This link points to a blocked site. Be careful with the message or page that contained it."),
    ),
    403: (Message("Not allowed"), Message("Your role does not allow this. Ask an admin for help.")),
    404: (
        Message("Link not found"),
        Message("Check that the address is complete and spelled correctly."),
    ),
    410: (
        Message("Link no longer available"),
        Message("This link has expired, or was disabled or removed. Ask the person who shared it for a new one."),
    ),
    429: (Message("Too many requests"), Message("Try again later.")),
    503: (
        Message("Temporarily unavailable"),
        Message("The link cannot be opened right now. Try again in a few seconds."),
    ),
}
_OTHER_PROBLEM = (Message("Something went wrong"), Message("The request could not be processed."))

_HTML_TYPES = frozenset(("text/html", "application/xhtml+xml"))
_JSON_TYPES = frozenset(("application/json", "application/problem+json", "application/*", "*/*"))


def use_brand(current_brand: Callable[[], Brand]) -> None:
    """Show the brand that this function returns on all pages of this process."""
    _TEMPLATES.globals["current_brand"] = current_brand


def load(language: str) -> None:
    """Load everything that the pages for visitors need. Pass this function to `preload`."""
    load_catalogue(language)
    for name in ("page.html", "problem.html", "preview.html"):
        _TEMPLATES.get_template(name)


def page(
    html: str, status: int = 200, headers: Mapping[str, str] | None = None, *, is_example: bool = False
) -> Response:
    """Return a response with an HTML page that contains its own style. The headers forbid scripts and other files.

    With `is_example`, the dashboard may show the page in a frame, and add a logo that has not been saved yet.
    """
    head, _, body = html.partition("</style>")
    has_logo = is_example or '<img src="data:' in body
    policy = _policy(head.partition("<style>")[2], has_logo, "self" if is_example else "none")
    return HTMLResponse(html, status, {**_HEADERS, "Content-Security-Policy": policy, **(headers or {})})


@lru_cache(16)
def _policy(style: str, has_logo: bool, ancestors: str) -> str:
    digest = b64encode(sha256(style.encode()).digest()).decode()
    images = "img-src data:; " if has_logo else ""
    return (
        f"default-src 'none'; {images}style-src 'sha256-{digest}'; base-uri 'none'; form-action 'none'; "
        f"frame-ancestors '{ancestors}'"
    )


def problem_page(status: int, code: str, language: str) -> str:
    """Return the page that a visitor sees for a problem. Its texts are in `_PROBLEMS`."""
    title, text = _PROBLEMS.get(code) or _PROBLEMS.get(status, _OTHER_PROBLEM)
    return _render("problem.html", language, title=title, text=text, status=status, home="")


def dashboard_problem_page(status: int, detail: str, language: str) -> str:
    """Return the page for a problem in the dashboard. It names the cause, and leads back to the list of links."""
    title, text = _PROBLEMS.get(status, _OTHER_PROBLEM)
    title = Message("Not found") if status == 404 else title  # a tag or a page may be missing, not only a link
    text = text if status == 403 else detail  # the detail of a 403 does not say what to do
    advice = Message("Reload this page in a moment to try again.") if status == 503 else ""
    return _render("problem.html", language, title=title, text=text, status=status, home=HOME, advice=advice)


def preview_page(continue_path: str, target: str, language: str) -> str:
    """Return the page that shows where a link leads. Its button "Continue" opens `continue_path`."""
    title = Message("This short link leads to")
    host = urlsplit(target).hostname
    return _render("preview.html", language, title=title, path=continue_path, target=target, host=host)


def api_documentation(
    info: Mapping[str, Any],
    tags: Sequence[Mapping[str, str]],
    routes: Sequence[Mapping[str, Any]],
    schemas: Mapping[str, Any],
) -> str:
    """Return the API documentation. web/api/docs_page.py prepares its content from the OpenAPI document."""
    return _render("docs.html", ENGLISH, title=info["title"], info=info, tags=tags, routes=routes, schemas=schemas)


def wants_page(accept: Iterable[str]) -> bool:
    """Return whether the client prefers HTML to JSON.

    The type with the highest weight in the Accept headers decides. If several types have this weight, the first one
    decides.
    """
    known = (each for each in preferences(accept) if each in _HTML_TYPES or each in _JSON_TYPES)
    return next(known, None) in _HTML_TYPES


def _render(template: str, language: str, **values: Any) -> str:
    with use_language(language):
        return _TEMPLATES.get_template(template).render(values)
