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

_SNIPPETS: Mapping[str, str] = {
    Message(
        "With Caddy, add this to `/etc/caddy/Caddyfile`, and reload Caddy. It obtains the certificate automatically."
    ): _CADDY,
    Message(
        "With nginx, add this to the `server` block that has your certificate, and reload nginx. "
        "Remove any other `location /` from that block."
    ): _NGINX,
    Message("With either proxy, set these environment variables, and restart this service."): _SETTINGS,
}


def proxy_examples(settings: Settings) -> Mapping[str, str]:
    """Return configuration snippets by their label, for a single process that listens on 127.0.0.1.

    There are none for other setups, such as a container, or if a proxy is already trusted.
    """
    if settings.events_url.scheme != "in-process" or settings.host != "127.0.0.1" or settings.trusted_proxies:
        return {}
    values = {"host": _public_host(settings.public_url), "port": settings.shortener_port}
    return {label: snippet % values for label, snippet in _SNIPPETS.items()}


def _public_host(url: str) -> str:
    """Return the host of a URL if it can be a public domain name, otherwise an example."""
    host = urlsplit(url).hostname or ""
    try:
        ip_address(host)
    except ValueError:
        return host if "." in host else _EXAMPLE_HOST
    return _EXAMPLE_HOST
