"""`urlshortener ui`: print a link that signs you in to the dashboard."""

import argparse
import asyncio
from pathlib import Path

from urlshortener.accounts.sessions import Sessions
from urlshortener.bootstrap import backends, local_secrets
from urlshortener.cli.public_url_check import http_get
from urlshortener.errors import ConfigError
from urlshortener.settings import Settings

_ANSWER_SECONDS = 3.0


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Print the link. Return the exit code. The service must be running."""
    url = await find_dashboard(settings)
    settings = local_secrets.with_secrets("ui", settings)
    database = backends.open_database(settings, is_shared=True)
    try:
        print(await sign_in_link(backends.open_sessions(settings, database), url))
    finally:
        await database.close()
    return 0


async def find_dashboard(settings: Settings) -> str:
    """Return the URL of the service with the dashboard. Raises ConfigError if it does not run with these settings."""
    url = settings.public_url or _dashboard_url(settings)
    if not settings.public_url and not await service_answers(url):
        raise ConfigError(
            f"No service answers at {url}. Start it, or set HOST and the ports to the same values as for the service."
        )
    if not backends.links_exist(settings):
        raise _no_database(settings)
    return url


async def sign_in_link(sessions: Sessions, url: str) -> str:
    """Create a sign-in link for the service at `url`. It can be used once, within an hour."""
    return f"{url}/ui/sign-in/{await sessions.create_sign_in_link()}"


def _no_database(settings: Settings) -> ConfigError:
    path = Path(settings.links_url.path).absolute()
    return ConfigError(
        f"There is no database at {path}. Set DATA_DIR or LINKS_URL to the same value as for the service."
    )


def reachable(url: str) -> str:
    """Replace 0.0.0.0 or [::], which browsers cannot open, with the loopback address."""
    return url.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:")


def local_url(settings: Settings, port: int) -> str:
    """Return the URL of a service on this machine."""
    host = f"[{settings.host}]" if ":" in settings.host else settings.host
    return reachable(f"http://{host}:{port}")


def _dashboard_url(settings: Settings) -> str:
    """Return the URL of the service that has the dashboard. If there is a broker, this is analytics-service."""
    is_one_process = settings.events_url.scheme == "in-process"
    return local_url(settings, settings.shortener_port if is_one_process else settings.analytics_port)


async def service_answers(url: str) -> bool:
    """Return whether `/health` at this URL identifies one of our services, within a few seconds."""
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            answer = await http_get(url, "/health")
    except (OSError, ValueError):
        return False
    return answer.status == 200 and '"service_name"' in answer.text
