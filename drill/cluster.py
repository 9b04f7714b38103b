"""A cluster of three nodes on loopback, with the same servers as in production and two proxies."""

import contextlib
import os
import secrets
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Self, TypeVar

from drill.servers import (
    NODES,
    PASSWORD,
    PROGRAM,
    PROXIES,
    RECOVERY_SECONDS,
    Epmd,
    Etcd,
    Member,
    Nginx,
    Postgresql,
    Rabbitmq,
    Redis,
    Sentinel,
    Service,
    service_settings,
    wait_for,
)

QUEUE = "access_logs"
T = TypeVar("T")


class Cluster:
    """Starts all servers, and restarts those that exit.

    All processes and data are removed when it is closed, and also if the drill itself is killed.
    """

    def __init__(self, log: Callable[[str], None] = print) -> None:
        self._log = log
        cookie = secrets.token_hex(12)
        self.settings = service_settings()
        self.etcd = [Etcd(node) for node in NODES]
        self.postgresql = [Postgresql(node) for node in NODES]
        self.epmd = Epmd()
        self.rabbitmq = [Rabbitmq(node, cookie) for node in NODES]
        self.redis = [Redis(node) for node in NODES]
        self.sentinels = [Sentinel(node) for node in NODES]
        self.shorteners = [Service("shortener", node, self.settings) for node in NODES]
        self.analytics = [Service("analytics", node, self.settings) for node in NODES]
        self.proxies = [Nginx(address) for address in PROXIES]
        self.published: dict[str, set[int]] = {}  # epoch → numbers of the published events, from audit_queue.py
        self.restarted: list[str] = []  # the servers that did not recover by themselves
        self._is_synchronous = True
        self._to_restart: Sequence[Service] = []
        self._supervised: list[Member] = []
        self._closing = threading.Event()
        self._supervisor = threading.Thread(target=self._supervise, daemon=True)

    @property
    def members(self) -> Sequence[Member]:
        return [
            *self.etcd,
            *self.postgresql,
            self.epmd,
            *self.rabbitmq,
            *self.redis,
            *self.sentinels,
            *self.shorteners,
            *self.analytics,
            *self.proxies,
        ]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        """Start all servers. When this returns, the cluster can tolerate the failure of any single process or node."""
        started = time.monotonic()
        self._supervisor.start()
        self._launch(self.epmd, *self.etcd, *self.redis, self.rabbitmq[0])
        self._wait(*self.etcd)
        self._launch(*self.postgresql)
        wait_for(lambda: all(r.replication_role in ("master 2", "slave connected") for r in self.redis), "Redis", 30)
        self._launch(*self.sentinels)
        wait_for(self._postgresql_is_complete, "PostgreSQL with two replicas", 180)
        primary = self.primary()
        primary.run_sql(f"CREATE ROLE app LOGIN IN ROLE pg_signal_backend PASSWORD '{PASSWORD}'")
        primary.run_sql("CREATE DATABASE links OWNER app")
        self._migrate()
        self._wait(self.rabbitmq[0])  # if all nodes started together, they would wait for each other
        self._launch(*self.rabbitmq[1:])
        self._wait(*self.rabbitmq)
        self._wait_for_rabbitmq()
        # The services create the queue, which gets a replica only on RabbitMQ nodes that are already running.
        self._launch(*self.shorteners, *self.analytics)
        self._wait(*self.shorteners, *self.analytics)
        self._launch(*self.proxies)
        self._wait(*self.proxies)
        self.wait_until_healthy()
        self._log(f"three nodes started in {time.monotonic() - started:.0f} s")

    def wait_until_healthy(self) -> None:
        """Wait until every server answers and every replica is connected."""
        wait_for(self._postgresql_is_complete, "PostgreSQL with two replicas", RECOVERY_SECONDS)
        wait_for(self._redis_is_complete, "Redis with two replicas", RECOVERY_SECONDS)
        self._wait_for_rabbitmq()
        self._wait(*self.members)

    def _wait_for_rabbitmq(self) -> None:
        """Wait until all nodes are in one cluster. If a node does not rejoin, restart it once, as an operator would."""
        with contextlib.suppress(AssertionError):
            wait_for(self._rabbitmq_is_complete, "RabbitMQ with three nodes", RECOVERY_SECONDS, every_seconds=1)
            return
        seen = {member: member.running_nodes for member in self.rabbitmq}
        for member in sorted(seen, key=seen.__getitem__)[:-1]:  # one node keeps running in any case
            if seen[member] <= 1:
                self.restarted.append(str(member))
                self._log(f"warning: restarting {member}, which has not rejoined. Its log:\n{member.log_tail(10)}")
                member.kill()
        wait_for(self._rabbitmq_is_complete, "RabbitMQ with three nodes", RECOVERY_SECONDS, every_seconds=1)

    def _rabbitmq_is_complete(self) -> bool:
        return all(member.running_nodes == len(NODES) for member in self.rabbitmq)

    def replicate_synchronously(self, synchronously: bool) -> None:
        """Set whether commits of PostgreSQL wait for a standby."""
        self.postgresql[0].change_cluster({"synchronous_mode": "quorum" if synchronously else "off"})
        self._is_synchronous = synchronously
        wait_for(self._postgresql_is_complete, "the new replication mode of PostgreSQL", 30)

    def _postgresql_is_complete(self) -> bool:
        mode = "quorum" if self._is_synchronous else "async"
        streaming = f"SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = '{mode}'"
        return self.primary().run_sql(streaming) == "2"

    def _redis_is_complete(self) -> bool:
        roles = sorted(member.replication_role for member in self.redis)
        return roles == ["master 2", "slave connected", "slave connected"] and all(
            s.is_complete for s in self.sentinels
        )

    def primary(self) -> Postgresql:
        return _only(lambda: [member for member in self.postgresql if member.is_primary], "primary")

    def promoted_at(self) -> float:
        """The Unix time of the last promotion. 0 if there was none."""
        return max(member.promoted_at for member in self.postgresql)

    def redis_master(self) -> Redis:
        return _only(lambda: [one for one in self.redis if one.replication_role.startswith("master")], "Redis master")

    def queue_leader(self) -> Rabbitmq:
        address = self._any_rabbitmq(lambda member: member.leader_of(QUEUE))
        return next(member for member in self.rabbitmq if member.address == address)

    def etcd_leader(self) -> Etcd:
        return _only(lambda: [member for member in self.etcd if member.is_leader], "etcd leader")

    def messages_in(self, queue: str) -> int:
        return self._any_rabbitmq(lambda member: member.messages_in(queue))

    def _any_rabbitmq(self, ask: Callable[[Rabbitmq], T]) -> T:
        """Return the result of `ask` for the first node that responds."""
        for member in self.rabbitmq:
            with contextlib.suppress(AssertionError, subprocess.SubprocessError):
                if member.is_running and not member.is_paused:
                    return ask(member)
        raise AssertionError("no RabbitMQ node answers")

    def restart(self, member: Member) -> None:
        """Stop a server gracefully, start it again at once, and wait until the cluster is healthy."""
        member.stays_down = True
        try:
            member.stop_or_kill(self._log)
            member.launch()
        finally:
            member.stays_down = False
        self.wait_until_healthy()

    def node(self, address: str) -> Sequence[Member]:
        """All servers of a node."""
        return [member for member in self.members if member.address == address and member is not self.epmd]

    def change_services(
        self, services: Sequence[Service], program: Sequence[str] = PROGRAM, settings: Mapping[str, str] | None = None
    ) -> None:
        """Restart services with another program or with additional settings.

        Services from `restart_with_next_change` are restarted too, with their usual program and settings.
        """
        changed = list(dict.fromkeys([*services, *self._to_restart]))
        for service in changed:
            service.stays_down = True
            service.kill()
            service.program, service.extra_settings = (
                (program, settings or {}) if service in services else (PROGRAM, {})
            )
            service.launch()
            service.stays_down = False
        self._to_restart = []
        self._wait(*changed)

    def restart_with_next_change(self, services: Sequence[Service]) -> None:
        """Let the next call of `change_services` also restart these services, with their usual program and settings."""
        self._to_restart = [*self._to_restart, *services]

    def keep_logs(self, folder: Path) -> None:
        """Save the last lines of all logs."""
        folder.mkdir(exist_ok=True)
        for member in self.members:
            (folder / f"{member.name}.log").write_text(member.log_tail(2000))

    def close(self) -> None:
        self._closing.set()
        if self._supervisor.is_alive():
            self._supervisor.join()
        for member in reversed(self.members):
            with contextlib.suppress(Exception):  # close the others in any case
                member.close()

    def _launch(self, *members: Member) -> None:
        for member in members:
            member.launch()
            self._supervised.append(member)

    def _wait(self, *members: Member) -> None:
        for member in members:
            wait_for(member._answers, f"{member} answers", member.start_seconds)

    def _migrate(self) -> None:
        command = [sys.executable, "-m", "urlshortener", "migrate"]
        subprocess.run(command, env={**os.environ, **self.settings}, check=True, timeout=60, capture_output=True)

    def _supervise(self) -> None:
        while not self._closing.wait(0.05):
            for member in list(self._supervised):
                member.supervise(time.monotonic())


def _only(find: Callable[[], Sequence[T]], what: str) -> T:
    """Return the only result of `find`. Wait if there is none or more than one, as during a failover."""
    found: list[T] = []

    def is_one() -> bool:
        found[:] = find()
        return len(found) == 1

    wait_for(is_one, f"one {what}", within_seconds=15)
    return found[0]
