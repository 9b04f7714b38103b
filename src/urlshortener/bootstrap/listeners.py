"""Opens the ports of a process. Each service has a main port for clients, and an ops port for probes and metrics."""

import functools
import os
import socket
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any

from fastapi import APIRouter
from starlette.routing import Route

from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.bootstrap import backup
from urlshortener.bootstrap.services import Services, Stores
from urlshortener.clock import utc_now
from urlshortener.events.visitor import Visitors
from urlshortener.findings import Finding
from urlshortener.messages import Message
from urlshortener.server.listener import Listener, listen
from urlshortener.server.readiness import Readiness
from urlshortener.server.worker_reports import InheritedSockets
from urlshortener.settings import Settings, find_variables
from urlshortener.telemetry import Sampler
from urlshortener.web.api.analytics import analytics_router
from urlshortener.web.app import analytics_app, shortener_app
from urlshortener.web.auth import ApiKeyAuth
from urlshortener.web.dashboard.accounts.proxy_auth import ProxyAuth
from urlshortener.web.dashboard.health_page import HealthPage
from urlshortener.web.dashboard.routes import dashboard_routes
from urlshortener.web.health import ops_app
from urlshortener.web.limited_protocol import ConnectionReaper, LimitedProtocol
from urlshortener.web.limits import RequestLimits
from urlshortener.web.middleware.access_log import AccessLogMiddleware
from urlshortener.web.middleware.tracing import Tracing, TracingMiddleware
from urlshortener.web.pages import use_brand
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.redirect.fast_path import FastRedirects
from urlshortener.web.trusted_proxies import TrustedProxies

# The number of file descriptors that client connections must leave free. It is lower for the ops ports, so that they
# still accept probes when the main ports accept no more connections.
_SPARE_DESCRIPTORS = 64
_SPARE_DESCRIPTORS_OPS = 16

Examine = Callable[[AnalyticsRepository], Awaitable[Sequence[Finding]]]
"""Checks everything that a running service needs."""

_PATH_VARIABLES = ("SPOOL_DIR", "BLOCKED_DOMAINS", "GEO_DATABASE", "BRAND_LOGO")

# The system that each URL scheme in the settings stands for.
_SYSTEMS = {
    "postgresql": "PostgreSQL",
    "sqlite": "SQLite",
    "amqp": "RabbitMQ",
    "in-process": Message("Built-in queue"),
    "redis": "Redis",
    "redis+sentinel": "Redis",
}


def open_listeners(
    stores: Stores,
    services: Services,
    settings: Settings,
    readiness: Readiness,
    *,
    inherited: InheritedSockets | None = None,
    examine: Examine | None = None,
) -> list[Listener]:
    """Open the ports of the services. A worker process opens none, but uses the main port that it has inherited.

    A process that serves the dashboard needs `examine`.
    """
    use_brand(lambda: stores.brands.current)
    ports = _Ports(settings, readiness, inherited)
    pages = _dashboard(stores, services, settings, examine)
    limits = RequestLimits(TrustedProxies(settings.trusted_proxies))
    if stores.spool is not None:
        _add_shortener(ports, services, stores, settings, pages, limits=limits)
    if (routes := _analytics_routes(services)) is not None:
        app = analytics_app(routes, readiness, auth=_auth(stores, settings), pages=pages, limits=limits)
        ports.add("analytics", app, Sampler(settings.access_log))
    return ports.listeners


def _analytics_routes(services: Services) -> APIRouter | None:
    """Return the analytics API, or None if this process cannot read counts."""
    if services.analytics is None or services.explainer is None:
        return None
    return analytics_router(services.analytics, services.explainer)


def _dashboard(stores: Stores, services: Services, settings: Settings, examine: Examine | None) -> list[Route]:
    """Return the routes of the dashboard, or an empty list if this process cannot read counts."""
    if stores.analytics is None or services.analytics is None or services.explainer is None or examine is None:
        return []
    auth, public_url = _auth(stores, settings), _public_url(settings)
    proxies = TrustedProxies(settings.trusted_proxies)
    return dashboard_routes(
        services.links,
        services.analytics,
        services.explainer,
        services.locations,
        people=stores.people,
        proxy_auth=ProxyAuth(
            stores.people,
            proxies,
            header=settings.auth_header,
            groups_header=settings.auth_groups_header,
            group_roles=settings.auth_group_roles,
        ),
        sessions=stores.sessions,
        api_keys=stores.api_keys,
        account_history=stores.account_history,
        brands=stores.brands,
        blocked_domains=stores.blocked_domains,
        auth=auth,
        public_url=public_url,
        health=HealthPage(
            functools.partial(examine, stores.analytics),
            services.explainer.read_waiting,
            proxies,
            public_url,
            _doctor_variables(settings),
            backup_command=backup.suggest_command(settings),
        ),
        systems={
            "links": _SYSTEMS[settings.links_url.scheme],
            "events": _SYSTEMS[settings.events_url.scheme],
            "stats": _SYSTEMS[settings.stats_url.scheme],
        },
        now=utc_now,
    )


def _doctor_variables(settings: Settings) -> dict[str, str | None]:
    """Return the environment variables that `doctor` needs to check this service, in any working directory."""
    not_needed = ("ADMIN_TOKEN", "VISITOR_SECRET")  # these prefixes also match the _FILE variants
    variables = {name: value for name, value in find_variables(os.environ).items() if not name.startswith(not_needed)}
    for name, value in variables.items():
        if value and (name in _PATH_VARIABLES or name.endswith("_FILE")):
            variables[name] = str(Path(value).absolute())
    for name, url in {"LINKS_URL": settings.links_url, "STATS_URL": settings.stats_url}.items():
        if url.scheme == "sqlite" and variables.keys() & {name, f"{name}_FILE"}:  # such a URL has no password
            variables.pop(f"{name}_FILE", None)
            variables[name] = backup.absolute_sqlite_url(url)
    return {**variables, "DATA_DIR": str(settings.data_dir.absolute())}


def _auth(stores: Stores, settings: Settings) -> ApiKeyAuth:
    return ApiKeyAuth(settings.admin_token, stores.api_keys)


def _public_url(settings: Settings) -> PublicUrl:
    own_ports = (settings.shortener_port, settings.analytics_port)
    return PublicUrl(TrustedProxies(settings.trusted_proxies), settings.public_url, own_ports)


def open_ops_listener(name: str, settings: Settings, app: Any) -> Listener:
    """Open the ops port of the service `shortener` or `analytics`."""
    port = getattr(settings, f"{name}_ops_port")
    ops_socket = listen(settings.ops_host, port, f"{name.upper()}_OPS_PORT", "OPS_HOST")
    protocol = functools.partial(LimitedProtocol, reaper=ConnectionReaper(_SPARE_DESCRIPTORS_OPS))
    return Listener(ops_socket, app, protocol, stays_open=True)


class _Ports:
    """Adds access log, tracing and connection limits to applications, and opens their ports."""

    def __init__(self, settings: Settings, readiness: Readiness, inherited: InheritedSockets | None) -> None:
        self._settings = settings
        self.readiness = readiness
        self._inherited = inherited
        self._reaper = ConnectionReaper(_SPARE_DESCRIPTORS)
        self.tracing = (
            Tracing(Sampler(settings.otel_traces_sampler_arg)) if settings.otel_exporter_otlp_endpoint else None
        )
        self.listeners: list[Listener] = []

    def add(
        self, name: str, app: Any, sampler: Sampler, protocol: Callable[..., LimitedProtocol] = LimitedProtocol
    ) -> None:
        settings, service_name = self._settings, f"{name}-service"
        if settings.access_log:
            app = AccessLogMiddleware(app, service_name, sampler)
        if self.tracing is not None:
            app = TracingMiddleware(app, TrustedProxies(settings.trusted_proxies), self.tracing)
        protocol = functools.partial(protocol, reaper=self._reaper)
        if self._inherited is not None:
            main_socket = socket.socket(fileno=self._inherited.main_port)
            # All workers accept connections from the same socket. Each accepts one per event-loop iteration. Busy
            # workers have longer iterations, so they get fewer connections than idle ones.
            self.listeners.append(Listener(main_socket, app, protocol, accepts_per_iteration=1))
            return
        main_socket = listen(settings.host, getattr(settings, f"{name}_port"), f"{name.upper()}_PORT")
        self.listeners.append(Listener(main_socket, app, protocol))
        self.listeners.append(open_ops_listener(name, settings, ops_app(service_name, self.readiness)))


def _add_shortener(
    ports: _Ports,
    services: Services,
    stores: Stores,
    settings: Settings,
    pages: Sequence[Route],
    *,
    limits: RequestLimits,
) -> None:
    assert stores.spool is not None
    visitors = Visitors(settings.visitor_secret, settings.keep_full_address, settings.timezone)
    app = shortener_app(
        services.links,
        services.resolver,
        stores.spool,
        visitors,
        ports.readiness,
        now=utc_now,
        public_url=_public_url(settings),
        auth=_auth(stores, settings),
        api_keys=stores.api_keys,
        people=stores.people,
        trusted_proxies=settings.trusted_proxies,
        referrer_policy=settings.referrer_policy,
        request_id_header=settings.request_id_header,
        zone=settings.timezone,
        analytics_routes=_analytics_routes(services),
        pages=pages,
        limits=limits,
        blocked_domains=stores.blocked_domains.current,
    )
    # The fast path and the access log share a sampler, so that each request is sampled only once.
    sampler = Sampler(settings.access_log)
    redirects = FastRedirects(
        services.resolver,
        stores.spool,
        visitors,
        TrustedProxies(settings.trusted_proxies),
        referrer_policy=settings.referrer_policy,
        request_id_header=settings.request_id_header,
        service_name="shortener-service",
        now=utc_now,
        is_logged=sampler.sample_early if settings.access_log else None,
        tracing=ports.tracing,
    )
    ports.add("shortener", app, sampler, redirects.connection)


def main_urls(listeners: Sequence[Listener]) -> list[str]:
    """Return the URLs of the main ports."""
    return [listener.url for listener in listeners if not listener.stays_open]
