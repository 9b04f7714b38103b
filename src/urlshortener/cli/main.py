"""The command line: `urlshortener COMMAND`. Parses the arguments, runs the command and returns its exit code."""

import argparse
import asyncio
import importlib
import os
import sys
import textwrap
from collections.abc import Sequence
from pathlib import Path
from typing import Any
from uuid import UUID

import uvloop

from urlshortener import __version__
from urlshortener.errors import ConfigError, InvalidRequest, Unavailable
from urlshortener.garbage_collection import collect_rarely
from urlshortener.links.selection import STATES, UNCLICKED
from urlshortener.principal import PERSON_ROLES, Role
from urlshortener.settings import TABLE, Settings

_INTERRUPTED_EXIT_CODE = 130  # as shells report a process that SIGINT has ended
_USAGE_EXIT_CODE = 2  # as argparse
_CONFIG_EXIT_CODE = 78  # EX_CONFIG in sysexits.h
_UNAVAILABLE_EXIT_CODE = 69  # EX_UNAVAILABLE
_MAX_WORKERS = 256
# `run` and the separate services use different ops ports, because Prometheus on the same machine listens on 9090.
_RUN_DEFAULTS = {"SHORTENER_OPS_PORT": "8090", "ANALYTICS_OPS_PORT": "8091"}

COMMANDS = {
    "run": "Run everything in one process: create links, redirect, count clicks. Stores data in DATA_DIR.",
    "ui": "Print a link that signs you in to the dashboard. The link works once, within an hour.",
    "invite": "Print a link with which a person sets a password and signs in. It works once, within 24 hours.",
    "import": "Send a CSV file of any size to the running service, to create links. Exits with 1 if any row fails.",
    "change": "Change or delete any number of links through the running service, selected by codes or by filters.",
    "keys": "Create, list or revoke API keys. Run this with the settings of the service.",
    "systemd": "Print a systemd unit that runs the service. docs/one-server.md describes the installation.",
    "backup": "Back up all data of `run`: links, people, counts and secrets. The service can be running.",
    "restore": "Restore a backup to DATA_DIR. Stop the service first.",
    "move": "Copy all links, people, keys and counts to other databases: from SQLite to PostgreSQL and Redis, or back.",
    "shortener": "Run shortener-service: create links and redirect, on port 8080. Needs PostgreSQL and RabbitMQ.",
    "analytics": "Run analytics-service: count accesses, on port 8081. Needs PostgreSQL, RabbitMQ and Redis.",
    "migrate": "Migrate the links database to this version's schema. Several processes may run this at the same time.",
    "doctor": "Check everything that the services need, and explain how to fix errors. Exits with 1 if there are any.",
    "reconcile": "List accesses that were recorded but not counted. Exits with 1 if there are any.",
    "dead-letters": "Show messages that could not be decoded as events, or publish them again.",
}
# The module of each command in urlshortener.cli. It is imported when the command runs, so that --help is fast.
_MODULES = {
    "run": "serve",
    "ui": "ui",
    "invite": "invite",
    "import": "import_links",
    "change": "change_links",
    "keys": "keys",
    "systemd": "systemd_unit",
    "backup": "backup",
    "restore": "restore",
    "move": "move",
    "shortener": "serve",
    "analytics": "serve",
    "migrate": "migrate",
    "doctor": "doctor",
    "reconcile": "reconcile",
    "dead-letters": "dead_letters",
}


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command and exit.

    Exit codes: 0 for success, 1 if the command found a problem or the service failed, 2 for invalid arguments, 69 if a
    back end is unavailable, 78 for an invalid configuration, 130 after Ctrl-C.
    """
    parsed = _parser().parse_args(arguments)
    collect_rarely()
    os.umask(0o077)  # new files can contain links and visitors' data, so only their owner may read them
    try:
        sys.exit(_run(parsed, _read_settings(parsed.command)))
    except argparse.ArgumentError as error:
        sys.exit(_fail(_USAGE_EXIT_CODE, error))
    except InvalidRequest as error:
        sys.exit(_fail(1, error))
    except ConfigError as error:
        sys.exit(_fail(_CONFIG_EXIT_CODE, error))
    except Unavailable as error:
        sys.exit(_fail(_UNAVAILABLE_EXIT_CODE, error))
    except KeyboardInterrupt:
        sys.exit(_INTERRUPTED_EXIT_CODE)


def _read_settings(command: str) -> Settings:
    defaults = _RUN_DEFAULTS if command == "run" else {}
    return Settings.read({**os.environ, **{name: os.environ.get(name) or defaults[name] for name in defaults}})


def _run(arguments: argparse.Namespace, settings: Settings) -> int:
    module = importlib.import_module(f"urlshortener.cli.{_MODULES[arguments.command]}")
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        exit_code: int = runner.run(module.run(settings, arguments))
    return exit_code


def _fail(exit_code: int, error: Exception) -> int:
    print(f"urlshortener: {error}", file=sys.stderr)
    return exit_code


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="urlshortener",
        description="A URL shortener that counts every redirect exactly once.\n"
        "To start it, run `urlshortener run`. It opens the ports 8080, 8081, 8090 and 8091 (see the settings below).",
        epilog=_settings_help(),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"urlshortener {__version__}")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    for name, description in COMMANDS.items():
        command = commands.add_parser(
            name,
            help=description,
            description=description,
            epilog="`urlshortener --help` lists the settings.",
            formatter_class=argparse.RawDescriptionHelpFormatter,
        )
        if name == "doctor":
            command.add_argument("code", nargs="?", help="also explain the access count of this link")
        if name == "invite":
            command.add_argument("email", help="e-mail address of the person")
            text = "viewer: read. editor: also change links. admin: everything (default: keep the role, or editor)"
            command.add_argument("--role", choices=PERSON_ROLES, metavar="ROLE", help=text)
        if name == "import":
            command.add_argument("file", type=Path, metavar="FILE", help="CSV file with column names in the first row")
            _add_server(command)
        if name == "change":
            _add_change(command)
            _add_server(command)
        if name == "reconcile":
            text = "ignore accesses recorded within the last SECONDS (default: 60)"
            command.add_argument("--older-than", type=_seconds, default=60, metavar="SECONDS", help=text)
        if name == "shortener":
            text = "number of worker processes that share the port (default: 1)"
            command.add_argument("--workers", type=_workers, default=1, metavar="N", help=text)
            command.add_argument("--worker", help=argparse.SUPPRESS)  # the supervisor passes the inherited sockets
        if name == "keys":
            _add_keys(command)
        if name == "backup":
            text = "new file, or a folder, in which the name of the file is the current time"
            command.add_argument("path", type=Path, metavar="FILE", help=text)
            text = "FILE is a folder. Afterwards, delete all backups in it except the latest N"
            command.add_argument("--keep", type=_number, metavar="N", help=text)
        if name == "restore":
            command.add_argument("file", type=Path, metavar="FILE", help="a backup")
            text = "replace the current data, which is moved to a subfolder of DATA_DIR"
            command.add_argument("--replace", action="store_true", help=text)
        if name == "move":
            text = "file with the settings of the new service, one NAME=value in a line, as for Docker and systemd"
            command.add_argument("--to", type=Path, metavar="FILE", required=True, help=text)
        if name == "dead-letters":
            _add_dead_letters(command)
    return parser


def _add_server(parser: argparse.ArgumentParser) -> None:
    text = "URL of shortener-service (default: PUBLIC_URL, or else HOST and SHORTENER_PORT)"
    parser.add_argument("--server", metavar="URL", help=text)


class _StoreOnce(argparse.Action):
    """Stores a value, and rejects a second one, which would otherwise silently replace the first."""

    def __call__(
        self, _: argparse.ArgumentParser, arguments: argparse.Namespace, value: Any, __: str | None = None
    ) -> None:
        if getattr(arguments, self.dest) is not None:
            raise argparse.ArgumentError(self, "can only be given once")
        setattr(arguments, self.dest, value)


def _add_change(parser: argparse.ArgumentParser) -> None:
    links = parser.add_argument_group(
        "which links", "Either codes, or one or more filters. Links must match all of them."
    )
    links.add_argument("codes", nargs="*", metavar="CODE", help="code of a link")
    text = "links with this text in the code, the title, a tag or the URL (at least 3 characters)"
    links.add_argument("--search", action=_StoreOnce, metavar="TEXT", help=text)
    links.add_argument("--tag", action=_StoreOnce, help="links with this tag")
    links.add_argument("--url", action=_StoreOnce, help="links that lead to exactly this URL")
    links.add_argument("--domain", action=_StoreOnce, help="links to this domain or its subdomains")
    text = "links that this person or API key has created, such as ana@example.org or 'key newsletter'"
    links.add_argument("--created-by", action=_StoreOnce, metavar="NAME", help=text)
    text = "links in this state: %(choices)s (no clicks by people; may include links that were clicked recently)"
    links.add_argument("--state", action=_StoreOnce, choices=[*STATES, UNCLICKED], metavar="STATE", help=text)
    links.add_argument("--created-after", action=_StoreOnce, metavar="TIME", help="links created at TIME or later")
    links.add_argument("--created-before", action=_StoreOnce, metavar="TIME", help="links created before TIME")
    change = parser.add_argument_group("what to change")
    text = "set the target. Each link keeps its utm_* parameters, except those that this URL sets"
    change.add_argument("--new-url", action=_StoreOnce, metavar="URL", help=text)
    change.add_argument("--add-tag", action="extend", type=_tags, metavar="TAG[,TAG]", help="add tags")
    change.add_argument("--remove-tag", action="extend", type=_tags, metavar="TAG[,TAG]", help="remove tags")
    enabled = change.add_mutually_exclusive_group()
    enabled.add_argument("--enable", dest="enabled", action="store_const", const=True, help="let the links redirect")
    enabled.add_argument("--disable", dest="enabled", action="store_const", const=False, help="stop redirecting")
    text = "when the links stop working, such as 2030-12-31 (until the end of this day) or never"
    change.add_argument("--expires-at", metavar="TIME", help=text)
    change.add_argument("--expired-url", metavar="URL", help="where the links lead after they stop working, or none")
    change.add_argument("--delete", action="store_const", const=True, help="delete the links")
    parser.add_argument("--dry-run", action="store_true", help="only print how many links would be changed")
    parser.add_argument("--yes", "-y", action="store_true", help="delete without asking for confirmation")


def _tags(text: str) -> Sequence[str]:
    return text.split(",")


def _add_keys(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", required=True, metavar="create | list | revoke")
    create = actions.add_parser("create", help="Create a key and print it. It cannot be shown again.")
    create.add_argument("name", help="who or what uses the key")
    text = "viewer: only read. creator: only create links. editor (default): manage links. admin: also manage keys"
    create.add_argument("--role", choices=list(Role), default=Role.EDITOR, metavar="ROLE", help=text)
    create.add_argument("--expires-at", metavar="TIME", help="when the key stops working, such as 2030-12-31")
    text = "the space whose links the key can see and change, such as team-a (default: the one that the pages show)"
    create.add_argument("--space", default="", metavar="NAME", help=text)
    actions.add_parser("list", help="List the ids, roles, ends, last uses, names and spaces of all keys.")
    revoke = actions.add_parser("revoke", help="Revoke a key. It stops working within a second.")
    revoke.add_argument("id", type=UUID, help="the id that `list` shows")


def _add_dead_letters(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", required=True, metavar="show | replay")
    show = actions.add_parser("show", help="Print the oldest dead letters with reason and time, without removing them.")
    show.add_argument("--limit", type=_number, default=20, metavar="N", help="print at most N (default: 20)")
    replay = actions.add_parser("replay", help="Republish dead letters that this version can read as events.")
    replay.add_argument("--limit", type=_number, default=10_000, metavar="N", help="read at most N (default: 10000)")
    replay.add_argument(
        "--all", action="store_true", help="also republish invalid messages, which will be rejected again"
    )


def _seconds(text: str) -> int:
    return 0 if text == "0" else _number(text)


def _workers(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) <= _MAX_WORKERS:
        raise argparse.ArgumentTypeError(f"must be a whole number from 1 to {_MAX_WORKERS}")
    return int(text)


def _number(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) <= 1_000_000:
        raise argparse.ArgumentTypeError("must be a whole number from 1 to 1000000")
    return int(text)


def _settings_help() -> str:
    rows = ["settings (environment variables; set NAME_FILE to read a secret from a file):"]
    for setting in TABLE:
        text = f"{setting.description} Default: {setting.default or 'none'}."
        rows.append(textwrap.indent(f"{setting.name}{' (secret)' if setting.secret else ''}", "  "))
        rows.append(textwrap.fill(text, 100, initial_indent="      ", subsequent_indent="      "))
    return "\n".join(rows)
