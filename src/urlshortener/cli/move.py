"""`urlshortener move`: copy all data to other databases, for example from one server to a cluster."""

import argparse
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from urlshortener.bootstrap import backends
from urlshortener.bootstrap.move import find_different_secrets, move
from urlshortener.errors import ConfigError, StoreUnavailable
from urlshortener.settings import Settings, find_misspelled


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Copy the data, and print what was copied and what is left to do."""
    target = Settings.read(_read_settings(arguments.to))
    try:
        copied = await move(settings, target, _show_progress)
    except StoreUnavailable as error:
        reasons = [*await _find_unreachable(settings), *await _find_unreachable(target)]
        raise StoreUnavailable(" ".join([str(error), *reasons])) from error
    if sys.stderr.isatty():
        print(file=sys.stderr)
    print("Everything was copied, and the copy was compared:")
    for name, count in copied.items():
        print(f"  {count:>11,}  {name.replace('_', ' ')}")
    for name, effect in find_different_secrets(settings, target).items():
        print(f"Set {name} of the new service to the previous value. Otherwise, {effect}.")
    print("You can start the new service now. The previous databases are unchanged: do not start a service on them.")
    return 0


async def _find_unreachable(settings: Settings) -> Sequence[str]:
    """Return a sentence for each database server that does not answer, with the reason."""
    reasons: dict[str, str] = {}
    if settings.links_url.scheme != "sqlite":
        databases, _, _ = await backends.inspect_databases(settings)
        reasons |= {f"PostgreSQL {host.host}": host.away for host in databases}
    if settings.stats_url.scheme != "sqlite":
        servers, _ = await backends.inspect_redis(settings)
        reasons |= {f"Redis {host.host}": host.away for host in servers}
    return [f"{server} does not answer: {reason}." for server, reason in reasons.items() if reason]


def _read_settings(path: Path) -> Mapping[str, str]:
    """Read lines such as NAME=value. Empty lines and comments are ignored. Raises ConfigError."""
    try:
        lines = [line.strip() for line in path.read_text().splitlines()]
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(f"{path} cannot be read ({type(error).__name__}).") from None
    values = {}
    for number, line in enumerate(lines, 1):
        name, separator, value = line.partition("=")
        if line and not line.startswith("#"):
            if not separator or not name.strip().isidentifier():
                raise ConfigError(f"{path}: line {number} must have the form NAME=value.")
            is_quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "\"'"
            values[name.strip()] = value[1:-1] if is_quoted else value
    for name, meant in find_misspelled(values).items():
        raise ConfigError(f"{path}: {name} is not a setting. Did you mean {meant}?")
    return values


def _show_progress(what: str, count: int) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{count:,} {what.replace('_', ' ')}")
        sys.stderr.flush()
