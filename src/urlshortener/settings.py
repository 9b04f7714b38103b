"""All settings, each with its default, description and example.

The output of `urlshortener --help` and docs/configuration.md are generated from this file. Settings are read once, at
startup, from environment variables. Only the packages `bootstrap` and `cli` use this module. Other packages receive
plain values.
"""

import contextlib
import dataclasses
import difflib
import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote
from zoneinfo import ZoneInfo

import ada_url

from urlshortener.branding import brand
from urlshortener.clock import find_zone
from urlshortener.errors import ConfigError
from urlshortener.principal import PERSON_ROLES, Role

Network = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True)
class BackendUrl:
    """The URL of a back end: `scheme://user:password@host1:port,host2:port/path`. `str` and `repr` hide the password."""

    scheme: str
    hosts: tuple[tuple[str, int], ...]
    user: str
    password: str = field(repr=False)
    path: str  # percent-decoded, without the leading slash

    def __str__(self) -> str:
        hosts = ",".join(f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in self.hosts)
        password = ":***" if self.password else ""
        credentials = f"{self.user}{password}@" if self.user or password else ""
        return f"{self.scheme}://{credentials}{hosts}/{self.path}" if hosts or self.path else f"{self.scheme}://"


_DEFAULT_PORTS = {"postgresql": 5432, "amqp": 5672, "redis": 6379, "redis+sentinel": 26379}
_BACKEND_URL = re.compile(r"(?P<scheme>[a-z+-]+)://((?P<credentials>[^/]*)@)?(?P<hosts>[^/]*)(/(?P<path>[^?#]*))?")
_HOST = re.compile(r"(\[(?P<v6>[0-9A-Fa-f:.]+)\]|(?P<name>[^:\[\]\s]+))(:(?P<port>\d{1,5}))?")


def _backend_url(*schemes: str) -> Callable[[str], BackendUrl]:
    def parse(text: str) -> BackendUrl:
        match = _BACKEND_URL.fullmatch(text)
        if not match or match["scheme"] not in schemes:
            raise ValueError(f"a URL that begins with {' or '.join(f'{s}://' for s in schemes)}")
        if match["scheme"] in _DEFAULT_PORTS and not match["hosts"]:
            raise ValueError(f"a URL with a host, such as {match['scheme']}://host/…")
        user, _, password = (match["credentials"] or "").partition(":")
        return BackendUrl(
            match["scheme"],
            tuple(_host(part, match["scheme"]) for part in match["hosts"].split(",") if part),
            unquote(user),
            unquote(password),
            unquote(match["path"] or ""),
        )

    return parse


def _host(text: str, scheme: str) -> tuple[str, int]:
    match = _HOST.fullmatch(text)
    port = int(match["port"] or _DEFAULT_PORTS.get(scheme, 0)) if match else 0
    if not match or not 0 < port < 65536:
        raise ValueError("a URL with hosts such as name, name:port or [::1]:port, separated by commas")
    return match["v6"] or match["name"], port


_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}


_MAX_SECONDS = 36_500 * 86_400  # a hundred years: subtracting much more from a date would cause an error


def _duration(text: str) -> timedelta:
    match = re.fullmatch(r"(\d+(?:\.\d+)?)(ms|s|m|h|d)", text)
    if not match:
        raise ValueError("a number with a unit, such as 250ms, 5s, 10m, 24h or 7d")
    seconds = float(match[1]) * _UNITS[match[2]]
    if seconds > _MAX_SECONDS:
        raise ValueError("at most 36500d")
    return timedelta(seconds=seconds)


def _at_least_ten_days(text: str) -> timedelta:
    """Parse a duration of at least ten days. Events can be 8 days late, and only complete days can be merged."""
    duration = _duration(text)
    if duration < timedelta(days=10):
        raise ValueError("at least 10d")
    return duration


def _bytes(text: str) -> int:
    match = re.fullmatch(r"(\d+)(|Ki|Mi|Gi)", text)
    if not match:
        raise ValueError("a whole number of bytes, optionally with the unit Ki, Mi or Gi")
    return int(match[1]) * int(1024 ** ["", "Ki", "Mi", "Gi"].index(match[2]))


def _integer(low: int, high: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not re.fullmatch(r"\d{1,18}", text) or not low <= int(text) <= high:
            raise ValueError(f"a whole number from {low} to {high}")
        return int(text)

    return parse


def _ratio(text: str) -> float:
    if not re.fullmatch(r"[01](\.\d+)?", text) or float(text) > 1:
        raise ValueError("a number from 0 to 1")
    return float(text)


def _yes_or_no(text: str) -> bool:
    if text not in ("yes", "no"):
        raise ValueError("yes or no")
    return text == "yes"


def _one_of(*words: str) -> Callable[[str], str]:
    def parse(text: str) -> str:
        if text not in words:
            raise ValueError(" or ".join(word or "empty" for word in words))
        return text

    return parse


def _schemes(text: str) -> frozenset[str]:
    schemes = frozenset(part.strip().lower() for part in text.split(",") if part.strip())
    if not schemes or not all(re.fullmatch(r"[a-z][a-z0-9+.-]*", scheme) for scheme in schemes):
        raise ValueError("a comma-separated list of URL schemes, such as https,mailto")
    return schemes


def _networks(text: str) -> tuple[Network, ...]:
    try:
        return tuple(ip_network(part.strip()) for part in text.split(",") if part.strip())
    except ValueError:
        raise ValueError("a comma-separated list of networks, such as 10.0.0.0/8,fd00::/8") from None


def _web_url(text: str) -> str:
    if text and not re.fullmatch(r"https?://[A-Za-z0-9.\-\[\]:]+(/[A-Za-z0-9._~/-]*)?", text):
        raise ValueError("an http:// or https:// URL, such as https://s.example")
    return text.rstrip("/")


def _origin(text: str) -> str:
    """Return scheme, host and port, normalised as in browsers."""
    if not text:
        return ""
    with contextlib.suppress(ValueError):
        url = ada_url.URL(text)
        if url.protocol in ("http:", "https:") and url.href == f"{url.origin}/":
            return url.origin
    raise ValueError("an http:// or https:// URL without a path, such as https://s.example")


def _path_or_none(text: str) -> Path | None:
    return Path(text) if text else None


def _token(text: str) -> str:
    if text and not re.fullmatch(r"[\x21-\x7e]{16,256}", text):
        raise ValueError("16 to 256 printable ASCII characters without spaces")
    return text


def _word(text: str) -> str:
    if not re.fullmatch(r"[\x21-\x7e]{1,200}", text):
        raise ValueError("1 to 200 printable ASCII characters without spaces")
    return text


def _timezone(text: str) -> ZoneInfo:
    zone = find_zone(text)
    if zone is None:
        raise ValueError("an IANA time zone, such as Europe/Berlin")
    return zone


def _header_name(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9-]{1,64}", text):
        raise ValueError("a header name of 1 to 64 letters, digits and hyphens")
    return text


def _header_name_or_empty(text: str) -> str:
    return _header_name(text) if text else ""


def _brand_name(text: str) -> str:
    if not brand.is_name(text):
        raise ValueError(f"a text of at most {brand.MAX_NAME_LENGTH} printable characters")
    return text.strip()


def _color(text: str) -> str:
    if text and not brand.is_color(text):
        raise ValueError("a color with six hexadecimal digits, such as #0a7d5a")
    return text.lower()


def _logo(text: str) -> str:
    """Read an image, and return it as a `data:` URL."""
    if not text:
        return ""
    try:
        with Path(text).open("rb") as file:
            content = file.read(_MAX_LOGO_BYTES + 1)
    except OSError as error:
        raise ValueError(f"a readable file ({type(error).__name__})") from None
    url = brand.logo_url(content)
    if url is None or len(content) > _MAX_LOGO_BYTES:
        raise ValueError(f"an SVG, PNG, JPEG or WebP image of at most {_MAX_LOGO_BYTES // 1024} KiB")
    return url


_MAX_LOGO_BYTES = 16 * 1024  # every page contains the logo


def _group_roles(text: str) -> Mapping[str, Role]:
    """Parse `group=role,group=role`."""
    pairs = [part.strip().rpartition("=") for part in text.split(",") if part.strip()]
    if not all(group and role in PERSON_ROLES for group, _, role in pairs):
        raise ValueError(f"a comma-separated list such as staff=editor, with the roles {', '.join(PERSON_ROLES)}")
    return {group: Role(role) for group, _, role in pairs}


def _setting(
    default: str, description: str, example: str, parse: Callable[[str], Any] = str, *, secret: bool = False
) -> Any:
    return field(
        metadata={"default": default, "description": description, "example": example, "parse": parse, "secret": secret}
    )


_LINKS = _backend_url("sqlite", "postgresql")


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """The settings of one process, read from environment variables by `Settings.read`.

    An empty variable counts as not set. `{DATA_DIR}` in a default is replaced by the value of DATA_DIR. A secret can
    also be read from a file, whose path is in the variable NAME_FILE.
    """

    # fmt: off
    host: str = _setting("127.0.0.1", "Address that the main ports listen on.", "0.0.0.0", _word)
    ops_host: str = _setting("127.0.0.1", "Address that the ops ports (probes and metrics) listen on. Keep these ports private.", "0.0.0.0", _word)
    shortener_port: int = _setting("8080", "Main port of shortener-service. 0 selects a free port.", "80", _integer(0, 65535))
    analytics_port: int = _setting("8081", "Main port of analytics-service. 0 selects a free port.", "81", _integer(0, 65535))
    shortener_ops_port: int = _setting("9090", "Port of shortener-service for probes and metrics. With `run`, the default is 8090, because Prometheus on the same machine uses 9090.", "9090", _integer(0, 65535))
    analytics_ops_port: int = _setting("9091", "Port of analytics-service for probes and metrics. With `run`, the default is 8091.", "9091", _integer(0, 65535))
    public_url: str = _setting("", "Scheme and host of short links. If empty, those of the request are used.", "https://s.example", _origin)
    trusted_proxies: tuple[Network, ...] = _setting("", "Networks of trusted reverse proxies. Their X-Forwarded-For, X-Forwarded-Proto, X-Forwarded-Host and traceparent headers are used.", "10.0.0.0/8", _networks)
    request_id_header: str = _setting("X-Edge-Request-Id", "Header in which a trusted proxy sends a unique ID for each request, such as $request_id in nginx. With this ID, a click is counted once even if the proxy retries the request at another replica. The proxy must overwrite values sent by clients.", "X-Edge-Request-Id", _header_name)
    admin_token: str = _setting("", "The first API key, with the role admin, sent as Authorization: Bearer or X-Api-Key. If empty, `run` creates one in DATA_DIR/admin-token.", "a long random word", _token, secret=True)
    auth_header: str = _setting("", "Header in which a trusted proxy sends the e-mail address of a person who has signed in there. This person is then signed in to the pages too. The proxy must remove this header from clients' requests. If empty, no header is used.", "Remote-User", _header_name_or_empty)
    auth_groups_header: str = _setting("", "Header in which the same proxy sends the groups of the person, separated by commas. The proxy must remove this header from clients' requests too.", "Remote-Groups", _header_name_or_empty)
    auth_group_roles: Mapping[str, Role] = _setting("", "Roles of groups in AUTH_GROUPS_HEADER: viewer, editor or admin. They apply to people who were not invited.", "staff=editor,ops=admin", _group_roles)
    brand_name: str = _setting("", "The name of your organisation on the pages that visitors of short links see, for example if a link has expired, and on the sign-in page. Values that an admin saves on the page \"Branding\" override all three BRAND_ settings.", "Example Ltd", _brand_name)
    brand_logo: str = _setting("", "File with your logo for these pages: SVG, PNG, JPEG or WebP, at most 16 KiB.", "/etc/urlshortener/logo.svg", _logo)
    brand_color: str = _setting("", "Color of links and buttons on the pages for visitors and on the sign-in page. It is made darker or lighter where it would be hard to read.", "#0a7d5a", _color)
    data_dir: Path = _setting("", "Directory for local data. If empty, a checkout uses its own directory `data`. An installed program uses `/var/lib/urlshortener` if it runs as root or may write there. Otherwise, it uses `urlshortener` in XDG_DATA_HOME, by default `~/.local/share`.", "/srv/urlshortener", Path)

    links_url: BackendUrl = _setting("sqlite:///{DATA_DIR}/links.db", "Links database. If several hosts are given, the primary is found automatically.", "postgresql://app@db1,db2:5432/links", _LINKS, secret=True)
    links_read_url: BackendUrl | None = _setting("", "Read replicas of the links database. If empty, all reads use LINKS_URL.", "postgresql://app@db-ro:5432/links", _backend_url("postgresql"), secret=True)
    links_password: str = _setting("", "Password for LINKS_URL and LINKS_READ_URL, if the URLs do not contain it.", "…", secret=True)
    events_url: BackendUrl = _setting("in-process://", "Message broker that carries access events from shortener-service to analytics-service.", "amqp://app:secret@mq1,mq2,mq3:5672/%2F", _backend_url("in-process", "amqp"), secret=True)
    events_password: str = _setting("", "Password for EVENTS_URL, if the URL does not contain it.", "…", secret=True)
    events_exchange: str = _setting("events", "Topic exchange that access events are published to.", "events", _word)
    events_queue: str = _setting("access_logs", "Quorum queue of access events. Messages that are not valid events are moved to a second queue with the suffix .dead.", "access_logs", _word)
    events_routing_key: str = _setting("access.event", "Routing key of access events.", "access.event", _word)
    stats_url: BackendUrl = _setting("sqlite:///{DATA_DIR}/stats.db", "Database of access counts.", "redis+sentinel://:secret@s1:26379,s2:26379/mymaster/0", _backend_url("sqlite", "redis", "redis+sentinel"), secret=True)
    stats_password: str = _setting("", "Password for STATS_URL, if the URL does not contain it.", "…", secret=True)

    spool_dir: Path = _setting("{DATA_DIR}/spool", "Directory where events are stored until the broker has confirmed them. Several processes on one machine may share it.", "/var/spool/urlshortener", Path)
    spool_mode: str = _setting("local", "When a redirect is sent. `local`: after its event was written to the spool. `strict`: after the event was also confirmed by RabbitMQ or, without RabbitMQ, counted. If a redirect would have to wait for more than 5 s, the response is 503.", "strict", _one_of("local", "strict"))
    spool_max_bytes: int = _setting("4Gi", "Maximum size of the spool. When the spool is full, redirects continue, but new events may be lost. A metric counts lost events. Must be less than the size of the volume.", "800Mi", _bytes)
    visitor_secret: str = _setting("", "Key for hashing visitors' addresses. Must be the same on every replica. If empty, `run` creates one in DATA_DIR/visitor-secret.", "a long random word", _token, secret=True)
    keep_full_address: bool = _setting("no", "Store full IP addresses in events. By default, they are truncated to /24 (IPv4) or /48 (IPv6).", "yes", _yes_or_no)
    referrer_policy: str = _setting(
        "", "Referrer-Policy header of redirects. If empty, the header is not sent, so that target sites can see where their visitors come from.", "no-referrer", _one_of("", "no-referrer", "origin", "strict-origin", "same-origin", "unsafe-url", "no-referrer-when-downgrade", "origin-when-cross-origin", "strict-origin-when-cross-origin")
    )
    stale_max: timedelta = _setting("24h", "How long cached links keep redirecting while no database is reachable.", "1h", _duration)
    code_length: int = _setting("8", "Length of random codes. Shorter codes are easier to guess.", "6", _integer(4, 12))
    allowed_schemes: frozenset[str] = _setting("http,https", "URL schemes that links may lead to. javascript, vbscript, data, blob and file are never allowed.", "http,https,mailto,tel", _schemes)
    blocked_domains: Path | None = _setting("", "File with domains that new links must not lead to, one per line, or a blocklist in the format of /etc/hosts. Subdomains are included. Read again when it changes.", "/etc/urlshortener/blocked-domains.txt", _path_or_none)
    cache_max_bytes: int = _setting("256Mi", "Maximum memory for cached links.", "64Mi", _bytes)
    cache_warm_links: int = _setting("10000", "Number of links to load into the cache at startup, newest first.", "0", _integer(0, 10_000_000))
    request_id_window: timedelta = _setting("10m", "How long request IDs are stored. If a proxy retries a request within this time, the click is counted once. With 0s, no request IDs are stored.", "30m", _duration)
    request_ids_max: int = _setting("2000000", "Maximum number of stored request IDs. If there are more, retried requests may be counted twice.", "500000", _integer(0, 1_000_000_000))

    timezone: ZoneInfo = _setting("UTC", "Time zone in which a day begins. It applies to visitors, to breakdowns (clicks by source, country and so on), and to dates in CSV files. Must be the same on every replica. A change does not affect clicks that are already counted.", "Europe/Berlin", _timezone)
    geo_database: Path | None = _setting("", "MaxMind DB file (.mmdb) with countries and cities, such as GeoLite2, GeoIP2 or DB-IP. Reloaded when it changes. If empty, countries are found with built-in data, and cities are unknown.", "/var/lib/GeoIP/GeoLite2-City.mmdb", _path_or_none)
    series_retention: timedelta = _setting("400d", "How long hourly and daily counts are kept. Totals are kept forever.", "90d", _duration)
    daily_breakdown_retention: timedelta = _setting("60d", "How long the breakdowns of each day (clicks by source, country and so on) are kept before they are merged into months. Must be at least 10d.", "90d", _at_least_ten_days)
    monthly_breakdown_retention: timedelta = _setting("1825d", "How long the breakdowns of each month are kept.", "365d", _duration)

    drain_delay: timedelta = _setting("0s", "How long a stopping service continues to serve requests. During this time, /ready returns 503, so that proxies stop sending requests.", "5s", _duration)
    stop_timeout: timedelta = _setting("20s", "Maximum time after DRAIN_DELAY for finishing requests and sending events.", "30s", _duration)
    log_level: str = _setting("info", "Minimum severity of log messages: debug, info, warning or error.", "debug", _one_of("debug", "info", "warning", "error"))
    access_log: float = _setting("0", "Fraction of requests that are logged.", "0.01", _ratio)
    otel_exporter_otlp_endpoint: str = _setting("", "OTLP/gRPC endpoint that receives traces. If empty, no traces are sent.", "http://otel-collector:4317", _web_url)
    otel_traces_sampler_arg: float = _setting("0.01", "Fraction of requests that are sampled for tracing. The traceparent header of a trusted proxy takes precedence.", "1", _ratio)

    # fmt: on

    @classmethod
    def read(cls, environ: Mapping[str, str]) -> "Settings":
        """Read the settings. Raises ConfigError if a setting is invalid."""
        data_dir = environ.get("DATA_DIR") or str(_default_data_dir(environ))
        environ = {**environ, "DATA_DIR": data_dir}
        values: dict[str, Any] = {}
        for setting in TABLE:
            text = _text(setting, environ) or _default(setting, data_dir)
            try:
                values[setting.field] = setting.parse(text) if text or setting.parse is not _READ_URL else None
            except ValueError as error:
                shown = "its value" if setting.secret else repr(text)
                raise ConfigError(f"{setting.name}: {shown} is not {error}.") from None
        for url, password in (
            ("links_url", "links_password"),
            ("links_read_url", "links_password"),
            ("events_url", "events_password"),
            ("stats_url", "stats_password"),
        ):
            if values[password] and values[url]:
                values[url] = dataclasses.replace(values[url], password=values[password])
        return cls(**values)


@dataclass(frozen=True, slots=True)
class Setting:
    """The description of a setting."""

    name: str  # name of the environment variable
    field: str  # name of the field in Settings
    default: str
    description: str
    example: str
    parse: Callable[[str], Any]
    secret: bool  # may be read from NAME_FILE, and is never logged


def find_misspelled(environ: Mapping[str, str]) -> dict[str, str]:
    """Return environment variables that look like misspelled settings, with the settings that were probably meant.

    Common variables of other programs are not reported. Examples are HOSTNAME, REDIS_PORT, and the variables that
    Kubernetes sets for each Service.
    """
    known = {setting.name for setting in TABLE} | {f"{setting.name}_FILE" for setting in TABLE if setting.secret}
    long = [name for name in known if len(name) > 4]  # without HOST, because too many names are similar to it
    others = [name for name in environ if name not in known and not name.startswith("OTEL_")]
    near = {name: difflib.get_close_matches(name.upper(), long, n=1, cutoff=0.85) for name in others}
    return {name: meant[0] for name, meant in near.items() if meant}


def find_variables(environ: Mapping[str, str]) -> dict[str, str | None]:
    """Return the environment variables that are used as settings. The values of secrets are replaced by None."""
    found: dict[str, str | None] = {}
    for setting in TABLE:
        if value := environ.get(setting.name):
            found[setting.name] = None if setting.secret else value
        elif setting.secret and (path := environ.get(f"{setting.name}_FILE")):
            found[f"{setting.name}_FILE"] = path
    return found


TABLE = tuple(Setting(name=f.name.upper(), field=f.name, **f.metadata) for f in dataclasses.fields(Settings))
_READ_URL = next(s.parse for s in TABLE if s.name == "LINKS_READ_URL")
_MAX_SECRET_FILE_BYTES = 64 * 1024
_CHECKOUT = Path(__file__).parents[2]
_SYSTEM_DATA_DIR = Path("/var/lib/urlshortener")


def _default_data_dir(environ: Mapping[str, str]) -> Path:
    """Return the directory for local data if DATA_DIR is not set. It does not depend on the current directory."""
    if (_CHECKOUT / "pyproject.toml").exists():
        return _CHECKOUT / "data"
    if os.geteuid() == 0 or os.access(_SYSTEM_DATA_DIR, os.W_OK):
        return _SYSTEM_DATA_DIR
    parent = Path(environ.get("XDG_DATA_HOME", ""))
    try:
        return (parent if parent.is_absolute() else Path.home() / ".local" / "share") / "urlshortener"
    except RuntimeError:
        raise ConfigError("DATA_DIR: this setting is required, because the user has no home directory.") from None


def _default(setting: Setting, data_dir: str) -> str:
    is_url = "://" in setting.default
    return setting.default.replace("{DATA_DIR}", quote(data_dir) if is_url else data_dir)


def _text(setting: Setting, environ: Mapping[str, str]) -> str:
    text = environ.get(setting.name, "")
    path = environ.get(f"{setting.name}_FILE", "") if setting.secret else ""
    if not path:
        return text
    if text:
        raise ConfigError(f"{setting.name} and {setting.name}_FILE are both set. Remove one of them.")
    try:
        with Path(path).open("rb") as file:
            return file.read(_MAX_SECRET_FILE_BYTES).decode().strip()
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(f"{setting.name}_FILE: {path} cannot be read ({type(error).__name__}).") from None
