"""`urlshortener run`, `shortener` and `analytics`: start services and run them until a signal arrives."""

import argparse
import os
import shlex
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from urlshortener import __version__
from urlshortener.accounts.sessions import Sessions
from urlshortener.bootstrap import backends, local_secrets, processes
from urlshortener.bootstrap.listeners import main_urls
from urlshortener.cli.doctor import examine_running
from urlshortener.cli.ui import reachable, sign_in_link
from urlshortener.server.allocator import use_one_heap
from urlshortener.server.listener import Listener
from urlshortener.server.worker_reports import InheritedSockets
from urlshortener.settings import Settings


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Run the services until a signal arrives. Return the exit code."""
    command: str = arguments.command
    if command == "run":
        use_one_heap()
        greet = partial(_greet, settings, not backends.links_exist(settings))
        examine = partial(examine_running, settings, command)
        return await processes.run(command, settings, on_listening=greet, examine=examine)
    if command == "shortener" and arguments.worker:
        return await processes.run(command, settings, inherited=InheritedSockets.parse(arguments.worker))
    if command == "shortener" and arguments.workers > 1:
        return await processes.supervise(settings, arguments.workers)
    return await processes.run(command, settings, examine=partial(examine_running, settings, command))


async def _greet(settings: Settings, is_new: bool, listeners: Sequence[Listener], sessions: Sessions) -> None:
    """Print the URL of the dashboard, and example commands for the API. In a terminal, the URL is a sign-in link."""
    shortener = reachable(main_urls(listeners)[0])
    key_file = shlex.quote(str(local_secrets.admin_token_file(settings)))
    key = "$ADMIN_TOKEN" if settings.admin_token else f"$(cat {key_file})"
    curl = f'curl -s -H "X-Api-Key: {key}"'
    new_link = " ".join([*_variables_for_ui(settings), _program(), "ui"])
    if sys.stdout.isatty():
        page = await sign_in_link(sessions, settings.public_url or shortener)
        hint = f"The link works once. For another one, run: {new_link}"
    else:  # the output may be a log file, which must not contain a sign-in link
        page = f"{settings.public_url or shortener}/ui"
        hint = f"For a link that signs you in, run: {new_link}"
    print(
        f"url-shortener {__version__}\n"
        f"\n"
        f"  Open  {page}\n"
        f"\n"
        f"{hint}\n"
        f"Data is stored in {settings.data_dir.resolve()}{' (new, empty)' if is_new else ''}. Ctrl-C stops.\n"
        f"\n"
        f"For programs, there is an API: {shortener}/docs\n"
        f"""  {curl} {shortener}/api/v1/urls --json '{{"url":"https://example.com/","code":"cat"}}'; echo\n"""
        f"  curl -i {shortener}/cat; {curl} {shortener}/api/v1/analytics/cat; echo",
        flush=True,
    )


def _variables_for_ui(settings: Settings) -> list[str]:
    """Return the environment variables that `urlshortener ui` needs in another shell. Secrets are left out."""
    values = {
        "DATA_DIR": settings.data_dir.resolve(),
        "HOST": settings.host,
        "SHORTENER_PORT": settings.shortener_port,
        "PUBLIC_URL": settings.public_url,
    }
    return [f"{name}={shlex.quote(str(value))}" for name, value in values.items() if os.environ.get(name)]


def _program() -> str:
    """Return the shell command that starts this program in any folder."""
    path = Path(sys.argv[0]).absolute()
    return shlex.join([sys.executable, "-m", "urlshortener"] if path.name == "__main__.py" else [str(path)])
