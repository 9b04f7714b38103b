"""Everything that a benchmark uses: servers on fixed cores, load, rounds, figures and checks."""

import contextlib
import functools
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from bench.harness import closed_loop, cores, services, traffic
from bench.harness.nginx import RedirectingNginx
from bench.harness.results import Answer, Curve, Figure, Goal
from tests.end_to_end.systems import VISITOR_SECRET, migrate
from tests.local_servers.ports import free_port
from tests.local_servers.postgresql import Postgresql
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis
from tests.local_servers.server import Server

T = TypeVar("T")
S = TypeVar("S", bound=Server)

# Goals are for a machine on which nginx serves this many redirects a second on one core.
REFERENCE_NGINX = 84_000


@dataclass(frozen=True, slots=True)
class Effort:
    """How long and how often to measure."""

    name: str
    seconds: float
    rounds: int
    warm_up_seconds: float
    share: float = 1.0  # how much of the data and requests of a benchmark to use


SMOKE = Effort("smoke", 1, 1, 0, share=0.01)  # only shows that the benchmarks run; the figures mean nothing
USUAL = Effort("usual", 3, 3, 1)
THOROUGH = Effort("thorough", 10, 5, 3)


class Run:
    """The run of one benchmark. `close` stops the servers that it has started, but not those in `shared`."""

    def __init__(self, effort: Effort, answer: Answer, shared: "Shared") -> None:
        self.effort = effort
        self.answer = answer
        self.shared = shared
        self._began = time.monotonic()
        self._stack = contextlib.ExitStack()

    def close(self) -> None:
        self._stack.close()

    # servers

    def start(self, server: S, *on: int, what: str = "") -> S:
        """Start a server on these cores, by default on the core of the measured process."""
        self._stack.callback(server.close)
        self.log(f"starting {what or server.name}")
        services.start(server, *on)
        self.ran(what or server.name, *(on or (cores.SERVICE,)))
        return server

    def ran(self, what: str, *on: int) -> None:
        """Add a process and its cores to the results."""
        line = f"core {' or '.join(map(str, on))}: {what}"
        if line not in self.answer.processes:
            self.answer.processes.append(line)

    def postgresql(self) -> Postgresql:
        self.ran("PostgreSQL", cores.LOAD)
        return self.shared.postgresql

    def rabbitmq(self) -> Rabbitmq:
        self.ran("RabbitMQ", cores.LOAD)
        return self.shared.rabbitmq

    def redis(self) -> Redis:
        self.ran("Redis", cores.LOAD)
        return self.shared.redis

    def settings(
        self, *, broker: bool = True, counts: bool = True, more: Mapping[str, str] | None = None
    ) -> "FreshBackends":
        """Settings for the services, with new databases and a new virtual host.

        Without `broker`, nothing listens at the address of RabbitMQ. Without `counts`, the same is true for Redis.
        """
        postgresql = self.postgresql()
        database = postgresql.fresh_database()
        settings = {
            "LINKS_URL": f"postgresql://{postgresql.user}@{postgresql.host}:{postgresql.port}/{database}",
            "LINKS_PASSWORD": postgresql.password,
            "EVENTS_URL": f"amqp://127.0.0.1:{free_port()}/",
            "STATS_URL": f"redis://127.0.0.1:{free_port()}/0",
            "VISITOR_SECRET": VISITOR_SECRET,
            **(more or {}),
        }
        vhost = ""
        if broker:
            rabbitmq = self.rabbitmq()
            vhost = rabbitmq.fresh_vhost()
            settings["EVENTS_URL"] = f"amqp://{rabbitmq.user}@{rabbitmq.host}:{rabbitmq.port}/{vhost}"
            settings["EVENTS_PASSWORD"] = rabbitmq.password
        if counts:
            redis = self.redis()
            settings["STATS_URL"] = f"redis://{redis.host}:{redis.port}/{redis.fresh_database()}"
            settings["STATS_PASSWORD"] = redis.password
        migrate(settings)
        return FreshBackends(settings, database, vhost)

    # measuring

    def requests(self, codes: int = traffic.CODES) -> Path:
        """Return a file with requests that follow this number of links."""
        return self.shared.requests(codes)

    def load(
        self,
        url: str,
        requests: Path,
        connections: int = 64,
        seconds: float | None = None,
        on: Sequence[int] = (cores.LOAD,),
    ) -> closed_loop.Load:
        """Send requests as fast as the server answers them, by default from core 1."""
        self.ran(f"wrk, {connections} connections", *on)
        seconds = seconds or self.effort.seconds
        return closed_loop.run(url, requests, connections=connections, seconds=seconds, on=on)

    def warm_up(self, url: str, requests: Path, connections: int = 64) -> closed_loop.Load | None:
        if not self.effort.warm_up_seconds:
            return None
        return self.load(url, requests, connections, self.effort.warm_up_seconds)

    def rounds(self) -> Iterator[int]:
        for number in range(1, self.effort.rounds + 1):
            self.log(f"round {number} of {self.effort.rounds}")
            yield number

    def alternate(self, one: T, other: T) -> Iterator[T]:
        """Yield each of them twice in every round, so that both are affected if the machine is slower for a while."""
        for _ in self.rounds():
            yield from (one, other, other, one)

    def scaled(self, count: int) -> int:
        """Return the number, or a fraction of it in a smoke test."""
        return max(1, int(count * self.effort.share))

    def selected(self, places: Sequence[T]) -> Sequence[T]:
        """Return all points of a chart, or only the first and the last in a smoke test."""
        return places if self.effort.share == 1 else (places[0], places[-1])

    # results

    def figure(
        self,
        name: str,
        unit: str,
        values: Sequence[float],
        *,
        baseline: Sequence[float] | None = None,
        baseline_name: str = "nginx",
        goal: Goal | None = None,
        scales: bool = True,
    ) -> None:
        """Add a figure with a value for each round. With a baseline, the goal applies to the ratio."""
        made = Figure(name, unit, list(values), list(baseline) if baseline else None, baseline_name, goal, scales)
        self.answer.figures.append(made)
        ratio = f", {made.ratio:.2f} × {baseline_name}" if made.ratio is not None else ""
        self.log(f"{name}: {made.median:,.4g} {unit}{ratio}", is_permanent=True)

    def curve(self, title: str, across: str, up: str, lines: dict[str, list[tuple[float, float]]]) -> None:
        self.answer.curves.append(Curve(title, across, up, lines))

    def check(self, words: str, *, holds: bool) -> None:
        """Add a correctness check to the results. If it does not hold, the benchmark fails."""
        if not holds:
            raise services.Lost(words)
        self.answer.checks.append(words)

    def check_answered(self, what: str, loads: Sequence[closed_loop.Load], answered: int) -> None:
        """Check that no request failed, and that the server's number of answers agrees with the load generator.

        wrk does not wait for the last responses, so it may have read fewer than the server has sent.
        """
        read, sent = sum(load.completed for load in loads), sum(load.sent for load in loads)
        errors = sum(load.errors for load in loads)
        words = f"{what}: {sent:,} requests sent, {answered:,} answered, {read:,} responses read, {errors} errors"
        self.check(words, holds=read <= answered <= sent and not errors)

    def log(self, words: str, *, is_permanent: bool = False) -> None:
        """Print progress to standard error. On a terminal, the next message replaces it unless it is permanent."""
        line = f"{self.answer.benchmark:>12} {time.monotonic() - self._began:5.0f} s  {words}"
        if sys.stderr.isatty():
            print(f"\r\x1b[K{line}", end="\n" if is_permanent else "", file=sys.stderr, flush=True)
        elif is_permanent:
            print(line, file=sys.stderr, flush=True)


@dataclass(frozen=True, slots=True)
class FreshBackends:
    """Settings for both services, and the names of their database and virtual host."""

    settings: dict[str, str]
    database: str
    vhost: str


class Shared:
    """Backends that all benchmarks share. Each is started on first use, on the core of the load generator."""

    def __init__(self, effort: Effort, postgresql: Postgresql | None = None) -> None:
        self._effort = effort
        self._stack = contextlib.ExitStack()
        if postgresql is not None:
            self.postgresql = postgresql

    def close(self) -> None:
        self._stack.close()

    def _started(self, make: Callable[[], S]) -> S:
        with cores.on(cores.LOAD):
            server = make()
            self._stack.callback(server.close)
            server.start()
        return server

    @functools.cached_property
    def postgresql(self) -> Postgresql:
        """Commits are durable (fsync is on), as in production."""

        def make() -> Postgresql:
            server = Postgresql("bench-postgresql")
            server.configuration |= {"shared_buffers": "256MB", "max_wal_size": "4GB"}
            return server

        return self._started(make)

    @functools.cached_property
    def rabbitmq(self) -> Rabbitmq:
        return self._started(lambda: Rabbitmq("bench-rabbitmq"))

    @functools.cached_property
    def redis(self) -> Redis:
        return self._started(lambda: Redis("bench-redis"))

    def requests(self, codes: int) -> Path:
        path = self._folder / f"{codes}.requests"
        if not path.exists():
            closed_loop.write_requests(path, traffic.requests(traffic.codes(codes)))
        return path

    @functools.cached_property
    def _folder(self) -> Path:
        folder = tempfile.TemporaryDirectory(prefix="urlshortener-bench-")
        self._stack.callback(folder.cleanup)
        return Path(folder.name)

    def measure_nginx(self) -> float:
        """Return the current speed of nginx on this machine, relative to REFERENCE_NGINX."""
        with RedirectingNginx(traffic.targets(traffic.CODES)) as nginx:
            services.start(nginx)
            requests = self.requests(traffic.CODES)
            rates = [
                closed_loop.run(nginx.url, requests, connections=64, seconds=self._effort.seconds).per_second
                for _ in range(self._effort.rounds)
            ]
        return statistics.median(rates) / REFERENCE_NGINX
