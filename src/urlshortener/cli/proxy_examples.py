"""Configurations for a reverse proxy on the same machine. They are excerpts from docs/one-server.md."""

from collections.abc import Mapping
from ipaddress import ip_address
from urllib.parse import urlsplit

from urlshortener.messages import Message
from urlshortener.settings import Settings

_EXAMPLE_HOST = "go.example.com"

_CADDY = """\
%(host)s {
	reverse_proxy 127.0.0.1:%(port)s {
		header_up X-Edge-Request-Id {http.request.uuid}
		lb_try_duration 10s
	}
}"""

_NGINX = """\
access_log off;
client_max_body_size 5m;
proxy_buffer_size 16k;
proxy_buffers 4 16k;
proxy_http_version 1.1;
proxy_set_header Connection "";
proxy_set_header Host $http_host;
proxy_set_header X-Forwarded-For $remote_addr;
proxy_set_header X-Forwarded-Host $http_host;
proxy_set_header X-Forwarded-Proto $scheme;
proxy_set_header X-Edge-Request-Id $request_id;
location / { proxy_pass http://127.0.0.1:%(port)s; }"""

_SETTINGS = """\
PUBLIC_URL=https://%(host)s
TRUSTED_PROXIES=127.0.0.1/32"""


def proxy_examples(settings: Settings) -> Mapping[str, str]:
    """Return texts to copy, by their label. There are none unless one process serves everything on 127.0.0.1."""
    if settings.events_url.scheme != "in-process" or settings.host not in ("127.0.0.1", "localhost", "0.0.0.0"):  # noqa: S104
        return {}
    values = {"host": _public_host(settings.public_url), "port": settings.shortener_port}
    return {
        Message("With Caddy, add this to `/etc/caddy/Caddyfile`. Caddy also gets the certificate."): _CADDY % values,
        Message("With nginx, add this to the `server` block that has your certificate."): _NGINX % values,
        Message("In both cases, restart this service with these environment variables."): _SETTINGS % values,
    }


def _public_host(url: str) -> str:
    """Return the host of a URL if it can be a public domain name, otherwise an example."""
    host = urlsplit(url).hostname or ""
    try:
        ip_address(host)
    except ValueError:
        return host if "." in host else _EXAMPLE_HOST
    return _EXAMPLE_HOST
