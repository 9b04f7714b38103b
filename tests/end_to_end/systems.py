"""Starts the whole system, either in a single process or as two services."""

import os
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.local_servers.ports import free_port
from tests.local_servers.postgresql import Postgresql
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis
from tests.local_servers.server import Server

VISITOR_SECRET = "the-same-on-every-replica"
API_KEY = "the-key-of-the-journeys"
WITH_KEY = {"X-Api-Key": API_KEY}
THIS_VERSION = {"PYTHONPATH": str(Path(__file__).parents[2] / "src")}  # the environment may belong to another checkout


class Process(Server):
    """A process that runs `urlshortener COMMAND`. It has started when /ready returns 200."""

    def __init__(self, command: str, settings: Mapping[str, str]) -> None:
        super().__init__(command)
        self._what = command
        services = {"run": ("SHORTENER", "ANALYTICS")}.get(command, (command.upper(),))
        ports = {f"{service}_{suffix}": free_port() for service in services for suffix in ("PORT", "OPS_PORT")}
        self._settings = {**settings, **{name: str(port) for name, port in ports.items()}}
        self.urls = [f"http://127.0.0.1:{ports[f'{service}_PORT']}" for service in services]
        self.ops_urls = [f"http://127.0.0.1:{ports[f'{service}_OPS_PORT']}" for service in services]

    def change_settings(self, **settings: str) -> None:
        """Use these settings after the next start."""
        self._settings |= settings

    def _command(self) -> Sequence[str]:
        return [sys.executable, "-m", "urlshortener", self._what]

    def _environment(self) -> Mapping[str, str]:
        defaults = {"DATA_DIR": str(self.folder / "data"), "STOP_TIMEOUT": "15s", "ADMIN_TOKEN": API_KEY}
        return {**THIS_VERSION, **defaults, **self._settings}

    def ask(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run another `urlshortener` command with the settings of this process."""
        return subprocess.run(
            [sys.executable, "-m", "urlshortener", *arguments],
            env={**os.environ, **self._environment()},
            check=False,
            capture_output=True,
            text=True,
            timeout=60,
        )

    def begin(self, *arguments: str) -> subprocess.Popen[bytes]:
        """Start another `urlshortener` command with the settings of this process. The caller must wait for its end."""
        command = [sys.executable, "-m", "urlshortener", *arguments]
        return subprocess.Popen(command, env={**os.environ, **self._environment()})

    def _answers(self) -> bool:
        return all(_answers(f"{url}/ready") for url in self.ops_urls)


class System:
    """The processes that create, redirect and count links."""

    def __init__(self, shortener: Process, analytics: Process, processes: Sequence[Process]) -> None:
        self.shortener_process = shortener
        self.analytics_process = analytics
        self.processes = processes
        self.shortener = shortener.urls[0]
        self.analytics = analytics.urls[-1]

    def start(self) -> None:
        for process in self.processes:
            process.launch()
        for process in self.processes:
            process.wait_until_it_answers()

    def close(self) -> None:
        for process in self.processes:
            process.close()


def all_in_one(settings: Mapping[str, str] | None = None) -> System:
    """Return a system with both services in one process (`urlshortener run`). It needs no other servers."""
    process = Process("run", settings or {})
    return System(process, process, [process])


def two_services(
    postgresql: Postgresql,
    database: str,
    rabbitmq: Rabbitmq,
    vhost: str,
    redis: Redis,
    redis_database: int,
    more: Mapping[str, str] | None = None,
) -> System:
    """Migrate the database, and return a system with separate services, which use these servers."""
    settings = {**settings_of(postgresql, database, rabbitmq, vhost, redis, redis_database), **(more or {})}
    migrate(settings)
    shortener, analytics = Process("shortener", settings), Process("analytics", settings)
    return System(shortener, analytics, [shortener, analytics])


def settings_of(
    postgresql: Postgresql, database: str, rabbitmq: Rabbitmq, vhost: str, redis: Redis, redis_database: int
) -> dict[str, str]:
    return {
        "LINKS_URL": f"postgresql://{postgresql.user}@{postgresql.host}:{postgresql.port}/{database}",
        "LINKS_PASSWORD": postgresql.password,
        "EVENTS_URL": f"amqp://{rabbitmq.user}@{rabbitmq.host}:{rabbitmq.port}/{vhost}",
        "EVENTS_PASSWORD": rabbitmq.password,
        "STATS_URL": f"redis://{redis.host}:{redis.port}/{redis_database}",
        "STATS_PASSWORD": redis.password,
        "VISITOR_SECRET": VISITOR_SECRET,
    }


def migrate(settings: Mapping[str, str]) -> None:
    environment = {**os.environ, **settings}
    done = subprocess.run(
        [sys.executable, "-m", "urlshortener", "migrate"],
        env=environment,
        check=False,
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.returncode == 0, done.stderr


def _answers(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=2) as answer:
            return bool(answer.status == 200)
    except (urllib.error.URLError, OSError):
        return False
