"""The check of `urlshortener doctor` that opens PUBLIC_URL, as a visitor would."""

import asyncio
import html
import re
import socket
import ssl
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from urllib.parse import quote, urlsplit

from urlshortener.bootstrap import backends
from urlshortener.cli.proxy_examples import proxy_examples
from urlshortener.clock import utc_now
from urlshortener.errors import Unavailable
from urlshortener.findings import PUBLIC_URL, Finding, Level, error, note, ok
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import is_loopback
from urlshortener.links.selection import ACTIVE, LinkFilter
from urlshortener.messages import Message
from urlshortener.settings import Settings

_MAX_SECONDS = 3.0  # shorter than the time limit for a check on the "Health" page
_MAX_BYTES = 64 * 1024
_MIN_CERTIFICATE_DAYS = 14  # Caddy and certbot renew 30 days before expiry
_MAX_CLOCK_SECONDS = 60


@dataclass(frozen=True, slots=True)
class Answer:
    status: int
    text: str
    date: datetime | None
    certificate_end: datetime | None  # None without TLS


async def check_public_url(settings: Settings) -> list[Finding]:
    """Check that PUBLIC_URL leads to this service, and that its certificate remains valid."""
    url = settings.public_url
    if not url:
        description = Message("this setting is empty, so short links may not work for other people")
        advice = Message(
            "Before you share links, set this environment variable to the public address of the service, "
            "such as `https://go.example.com`. Then restart the service."
        )
        if settings.host in ("127.0.0.1", "::1", "localhost"):
            advice = Message(
                "%(advice)s The service listens only on %(host)s, so it also needs a reverse proxy. %(proxy)s "
                "On a trusted network, `HOST=0.0.0.0` can replace the proxy.",
                advice=advice,
                host=settings.host,
                proxy=_proxy_advice(settings),
            )
            return [Finding(PUBLIC_URL, Level.NOTE, description, advice, proxy_examples(settings))]
        return [note(PUBLIC_URL, description, advice)]
    subject = f"{PUBLIC_URL} {url}"
    return [*await _check_answer(subject, settings), *_check_address(subject, settings)]


def _proxy_advice(settings: Settings) -> Message:
    return Message(
        "Configure Caddy or nginx to forward HTTPS requests to port %(port)s, and set `TRUSTED_PROXIES` to the proxy’s "
        "IP address. nginx must also set the headers `Host`, `X-Forwarded-For` and `X-Forwarded-Proto`. "
        "The file docs/one-server.md in the source code has complete examples, including a systemd service.",
        port=str(settings.shortener_port),  # a number would get a thousands separator
    )


def _check_address(subject: str, settings: Settings) -> list[Finding]:
    """Report an address that is not suitable for visitors, even if it works here."""
    if is_loopback(settings.public_url):
        advice = Message("Before you share links, set PUBLIC_URL to the public address of the service.")
        return [note(subject, Message("short links work only on this machine"), advice)]
    if urlsplit(settings.public_url).scheme == "http":
        description = Message("does not use HTTPS, so passwords and API keys are sent unencrypted")
        advice = Message("%(proxy)s Then set `PUBLIC_URL` to the `https://` address.", proxy=_proxy_advice(settings))
        return [Finding(subject, Level.NOTE, description, advice, proxy_examples(settings))]
    return []


async def _check_answer(subject: str, settings: Settings) -> list[Finding]:
    link = await _newest_link(settings)
    try:
        async with asyncio.timeout(_MAX_SECONDS):
            # The preview of a link is not counted.
            answer = await http_get(settings.public_url, f"/{quote(link.code)}+" if link else "/")
    except (OSError, ValueError) as problem:
        return [_explain_failure(subject, problem, in_cluster=settings.links_url.scheme != "sqlite")]
    return [_compare(subject, answer, link), *_check_certificate(subject, answer), *_check_date(subject, answer)]


async def _newest_link(settings: Settings) -> Link | None:
    """Return the newest link that redirects, or None if there is none or the database does not answer."""
    if not backends.links_exist(settings):
        return None
    links = backends.open_links(settings, backends.open_database(settings, is_shared=True))
    try:
        return next(iter((await links.page(1, selection=LinkFilter(state=ACTIVE))).links), None)
    except Unavailable:
        return None
    finally:
        await links.close()


async def http_get(url: str, path: str) -> Answer:
    """Send a GET request, without a proxy or a time limit. Raises OSError, or ValueError if the answer is not HTTP."""
    parts = urlsplit(url)
    context = ssl.create_default_context() if parts.scheme == "https" else None
    port = parts.port or (443 if context else 80)
    reader, writer = await asyncio.open_connection(parts.hostname, port, ssl=context)
    try:
        certificate = writer.get_extra_info("peercert")
        writer.write(f"GET {path} HTTP/1.1\r\nHost: {parts.netloc}\r\nConnection: close\r\n\r\n".encode())
        data = b""
        while len(data) < _MAX_BYTES and (more := await reader.read(_MAX_BYTES)):
            data += more
    finally:
        writer.close()
    head, _, body = data.decode(errors="replace").partition("\r\n\r\n")
    status = re.match(r"HTTP/1\.\d (\d{3})\b", head)
    if status is None:
        raise ValueError(Message("the answer is not HTTP"))
    date = re.search(r"^date: *(.+?)\s*$", head, re.I | re.M)
    end = datetime.fromtimestamp(ssl.cert_time_to_seconds(certificate["notAfter"]), UTC) if certificate else None
    return Answer(int(status[1]), html.unescape(body), _parse_date(date[1]) if date else None, end)


def _parse_date(text: str) -> datetime | None:
    with suppress(ValueError, OverflowError):
        return parsedate_to_datetime(text).astimezone(UTC)
    return None


def _explain_failure(subject: str, problem: Exception, *, in_cluster: bool) -> Finding:
    reason: str
    match problem:
        case socket.gaierror():
            description = Message("this server cannot resolve its host name, so short links may not work for visitors")
            advice = Message(
                "Create a DNS record that leads to this machine. "
                "If the name works in your browser, test it from another network too."
            )
            return error(subject, description, advice)
        case ssl.SSLCertVerificationError():
            advice = Message(
                "Get a new certificate from a trusted authority, such as Let’s Encrypt. "
                "If that fails, the log of the proxy or of certbot has the reason."
            )
            description = Message("its certificate is not valid: %(reason)s", reason=problem.verify_message)
            return error(subject, description, advice)
        case TimeoutError():
            reason = Message("no answer within %(seconds)s s", seconds=round(_MAX_SECONDS))
        case ValueError(args=[Message() as message]):
            reason = message
        case _:
            reason = str(problem)
    if in_cluster:  # where network policies usually forbid this connection
        return note(subject, Message("cannot be checked from here: %(reason)s", reason=reason))
    advice = Message(
        "Start the service and its proxy, if it has one. Open the port in the firewall. "
        "Some machines cannot reach their own public address."
    )
    return error(subject, Message("does not answer: %(reason)s", reason=reason), advice)


def _compare(subject: str, answer: Answer, link: Link | None) -> Finding:
    if answer.status in (502, 504):
        advice = Message("Start the service, or correct its address in the configuration of the proxy.")
        description = Message("the proxy does not reach the service (status %(status)s)", status=answer.status)
        return error(subject, description, advice)
    if link is None:
        description = Message("answers with status %(status)s", status=answer.status)
        return note(subject, description, Message("Create a link, and try again."))
    if answer.status != 200 or link.target not in answer.text:
        description = Message(
            "does not lead to this service: the link %(code)s is unknown there (status %(status)s)",
            code=link.code,
            status=answer.status,
        )
        advice = Message("Correct PUBLIC_URL, its DNS record, or the configuration of the proxy.")
        return error(subject, description, advice)
    return ok(subject, Message("leads to this service"))


def _check_certificate(subject: str, answer: Answer) -> list[Finding]:
    if answer.certificate_end is None:
        return []
    days = (answer.certificate_end - utc_now()).days
    description = Message("its certificate expires in %(days)s days", days=days)
    if days < _MIN_CERTIFICATE_DAYS:
        advice = Message("Renew it. The log of the proxy or of certbot says why that has failed.")
        return [error(subject, description, advice)]
    return [ok(subject, description)]


def _check_date(subject: str, answer: Answer) -> list[Finding]:
    """Compare the clocks. This finds nothing if the proxy runs on this machine, because it has the same clock."""
    if answer.date is None or (seconds := abs((answer.date - utc_now()).total_seconds())) < _MAX_CLOCK_SECONDS:
        return []
    description = Message(
        "the clock there differs from the clock of this machine by %(seconds)s s", seconds=round(seconds)
    )
    return [error(subject, description, Message("Correct the clock that is wrong."))]
