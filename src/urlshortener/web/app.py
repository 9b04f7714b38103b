"""Creates the applications that both services run on their main ports."""

import asyncio
import copy
import functools
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, tzinfo

import msgspec
from fastapi import APIRouter, FastAPI
from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp

from urlshortener import __version__
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.service import LinkService
from urlshortener.server.readiness import Readiness
from urlshortener.web import dashboard, problems
from urlshortener.web.api import docs_page, openapi
from urlshortener.web.api.analytics import PATH as ANALYTICS_PATH
from urlshortener.web.api.changes import changes_router
from urlshortener.web.api.history import history_router
from urlshortener.web.api.keys import keys_router
from urlshortener.web.api.links import links_router
from urlshortener.web.api.people import people_router
from urlshortener.web.api.problem_schema import problems as problem_responses
from urlshortener.web.api.tags import tags_router
from urlshortener.web.auth import ApiKeyAuth
from urlshortener.web.compression import compress_page
from urlshortener.web.health import add_health_routes
from urlshortener.web.limits import RequestLimits
from urlshortener.web.middleware.metrics import MetricsMiddleware
from urlshortener.web.pages import page as html_page
from urlshortener.web.pages import wants_page
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.redirect import routing
from urlshortener.web.redirect.handler import RedirectHandler, unknown_link
from urlshortener.web.redirect.preview import add_preview_route
from urlshortener.web.trusted_proxies import Network, TrustedProxies

SHORTENER = "shortener-service"
ANALYTICS = "analytics-service"

_ERRORS = "Every error is a problem document (RFC 9457) with a stable code. Times are RFC 3339 in UTC."
_TAGS = [
    {"name": "links", "description": "Create, change and delete links."},
    {"name": "tags", "description": "List, rename and remove the tags of links."},
    {"name": "keys", "description": "Create, list and revoke API keys."},
    {"name": "people", "description": "Invite, list and remove the people who use the dashboard."},
    {"name": "redirects", "description": "Follow short links."},
    {"name": "analytics", "description": "How often, when and by whom links were followed."},
    {"name": "health", "description": "For load balancers and monitoring."},
]

# Crawlers may follow short links, so that chat programs can show previews, but must not use the API.
_ROBOTS = "User-agent: *\nDisallow: /api/\n"


def shortener_app(
    links: LinkService,
    resolver: LinkResolver,
    spool: Spool,
    visitors: Visitors,
    readiness: Readiness,
    *,
    now: Callable[[], datetime],
    auth: ApiKeyAuth,
    api_keys: ApiKeys | None = None,
    people: People | None = None,
    public_url: PublicUrl,
    trusted_proxies: Sequence[Network] = (),
    referrer_policy: str = "",
    request_id_header: str = "X-Edge-Request-Id",
    zone: tzinfo = UTC,
    analytics_routes: APIRouter | None = None,
    pages: Sequence[Route] = (),
    limits: RequestLimits | None = None,
    blocked_domains: BlockedDomains | None = None,
) -> ASGIApp:
    """Return an application with redirects and the links API. The analytics API and the dashboard are optional.

    In CSV files, times without a time zone are in `zone`.
    """
    proxies = TrustedProxies(trusted_proxies)
    limits = limits or RequestLimits(proxies)
    redirects = RedirectHandler(
        resolver,
        spool,
        visitors,
        proxies,
        limits,
        blocked_domains=blocked_domains or BlockedDomains(),
        referrer_policy=referrer_policy,
        request_id_header=request_id_header,
        now=now,
    )
    app = _new_app("URL shortener", f"Short links: create, change and follow them. {_ERRORS}", auth, limits)
    app.state.zone = zone
    _add_routes(app, links_router(links, public_url))
    _add_routes(app, changes_router(links, public_url))
    _add_routes(app, history_router(links))
    _add_routes(app, tags_router(links))
    if api_keys is not None:
        _add_routes(app, keys_router(api_keys))
    if people is not None:
        _add_routes(app, people_router(people))
    if analytics_routes is not None:
        _add_routes(app, analytics_routes)
    app.router.routes.extend(pages)
    add_health_routes(app, SHORTENER, readiness)
    _add_front_page(app, SHORTENER)
    add_preview_route(app, redirects)
    _add_redirect_route(app)  # last, because its pattern also matches the paths of other routes
    _add_documents(app)
    _answer_head(app)
    return MetricsMiddleware(routing.ShortLinkRouter(app, redirects), app.routes, SHORTENER)


def analytics_app(
    analytics_routes: APIRouter,
    readiness: Readiness,
    *,
    auth: ApiKeyAuth,
    pages: Sequence[Route] = (),
    limits: RequestLimits | None = None,
) -> ASGIApp:
    """Return an application with the analytics API. `pages` are the routes of the dashboard."""
    limits = limits or RequestLimits(TrustedProxies(()))
    app = _new_app("URL shortener: analytics", f"How often short links were followed. {_ERRORS}", auth, limits)
    _add_routes(app, analytics_routes)
    app.router.routes.extend(pages)
    add_health_routes(app, ANALYTICS, readiness)
    _add_documents(app, ANALYTICS_PATH)  # an Ingress sends only paths with this prefix to this service
    _add_front_page(app, ANALYTICS)
    _answer_head(app)
    return MetricsMiddleware(app, app.routes, ANALYTICS)


def _new_app(title: str, description: str, auth: ApiKeyAuth, limits: RequestLimits) -> FastAPI:
    """Return an application with error handlers but without routes."""
    app = FastAPI(
        title=title,
        version=__version__,
        description=description,
        license_info={"name": "Apache-2.0", "identifier": "Apache-2.0"},
        servers=[{"url": "/"}],
        openapi_url=None,
        docs_url=None,
        redoc_url=None,
        redirect_slashes=False,
        exception_handlers=problems.HANDLERS,
        generate_unique_id_function=openapi.operation_id,
        # Disabled, because FastAPI's spans would contain paths with codes. web/middleware/tracing.py traces requests.
        telemetry={"tracing": False, "metrics": False, "logs": False, "auto_configure": False},
    )
    app.state.auth = auth
    app.state.limits = limits
    return app


def _add_routes(app: FastAPI, router: APIRouter) -> None:
    """Add the routes directly, because `include_router` would match every request twice."""
    app.router.routes.extend(router.routes)


def _add_redirect_route(app: FastAPI) -> None:
    @app.get(
        routing.PATH,
        status_code=307,
        response_class=RedirectResponse,
        responses=problem_responses(404, 410, 429, 503),
        tags=["redirects"],
    )
    async def follow_link(code: str) -> None:
        """Follow a link.

        GET requests are counted, HEAD requests are not. A request that a browser marks as a prefetch or preview gets
        503, and is not counted. Browsers get errors as HTML pages.
        """
        raise unknown_link()  # only reached by paths without a valid code, because ShortLinkRouter handles all others


def _answer_head(app: FastAPI) -> None:
    """Accept HEAD on every route that accepts GET. Call this after adding all routes.

    The handler is the same as for GET, and the HTTP server omits the body. The OpenAPI document does not list HEAD.
    """
    for route in app.routes:
        if isinstance(route, Route) and route.methods and "GET" in route.methods:
            route.methods = {*route.methods, "HEAD"}


def _add_documents(app: FastAPI, prefix: str = "") -> None:
    """Serve the OpenAPI document at /openapi.json, and as a page at /docs. Serve both below the prefix too.

    Generating them takes as long as creating all routes, so it is deferred until either one is first requested.
    """
    routes = [copy.copy(route) for route in app.routes]  # without HEAD, which `_answer_head` adds
    used = {tag for route in routes for tag in getattr(route, "tags", ())}
    app.openapi_tags = [tag for tag in _TAGS if tag["name"] in used]
    generating = asyncio.Lock()

    @functools.cache
    def generate() -> tuple[bytes, str]:
        generated = openapi.document(app, routes)
        return msgspec.json.encode(generated), docs_page.render(generated)

    async def generate_once() -> tuple[bytes, str]:
        async with generating:
            return await asyncio.to_thread(generate)  # in a thread, so that redirects do not wait

    async def document(_: Request) -> Response:
        as_json, _html = await generate_once()
        return Response(as_json, headers=problems.NO_SNIFFING, media_type="application/json")

    async def docs(request: Request) -> Response:
        _json, html = await generate_once()
        return await compress_page(request, html_page(html), fully=True)

    for path in {"", prefix}:  # first, because the route `{prefix}/{code}` also matches these paths
        app.router.routes.insert(0, Route(f"{path}/openapi.json", document, include_in_schema=False))
        app.router.routes.insert(0, Route(f"{path}/docs", docs, include_in_schema=False))


def _add_front_page(app: FastAPI, service_name: str) -> None:
    """Add `/robots.txt`, `/favicon.ico` and `/`, which redirects browsers to the dashboard."""

    async def front(request: Request) -> Response:
        vary = {"Vary": "Accept"}
        if wants_page(request.headers.getlist("accept")):
            return RedirectResponse(dashboard.HOME, 303, {**vary, **problems.NO_SNIFFING, "Cache-Control": "no-store"})
        links = {"service_name": service_name, "docs": "/docs", "openapi": "/openapi.json"}
        return problems.json_response(links, headers=vary)

    async def robots(_: Request) -> Response:
        return PlainTextResponse(_ROBOTS)

    async def favicon(_: Request) -> Response:
        return Response(status_code=204, headers={"Cache-Control": "public, max-age=86400"})

    for path, handler in (("/", front), ("/robots.txt", robots), ("/favicon.ico", favicon)):
        app.router.add_route(path, handler, include_in_schema=False)
