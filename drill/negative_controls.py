"""Negative controls test the drill itself: they disable a safeguard, and the checkers must detect the damage."""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field

from drill import faults
from drill.cluster import Cluster
from drill.faults import Fault
from drill.servers import PROGRAM, Service


@contextlib.contextmanager
def _unchanged(cluster: Cluster) -> Iterator[None]:
    yield


@contextlib.contextmanager
def _with_eviction(cluster: Cluster) -> Iterator[None]:
    usual = str(cluster.redis[0].ask("CONFIG", "GET", "maxmemory-policy")["maxmemory-policy"])
    _set_policy(cluster, "allkeys-lru")
    try:
        yield
    finally:
        _set_policy(cluster, usual)


def _set_policy(cluster: Cluster, policy: str) -> None:
    for member in cluster.redis:
        member.ask("CONFIG", "SET", "maxmemory-policy", policy)


@contextlib.contextmanager
def _with_asynchronous_replication(cluster: Cluster) -> Iterator[None]:
    cluster.replicate_synchronously(False)
    try:
        yield
    finally:
        cluster.replicate_synchronously(True)


@dataclass(frozen=True)
class Control:
    """A safeguard to disable, a fault that then causes damage, and the violations that the checkers must find."""

    safeguard: str
    fault: Fault
    violations: Sequence[str]
    program: str = ""  # a name in disabled_safeguards.SAFEGUARDS, if a service has this safeguard
    shorteners: bool = False  # whether to change the shorteners
    analytics: bool = False  # whether to change the analytics processes
    settings: Mapping[str, str] = field(default_factory=dict)
    backends: Callable[[Cluster], AbstractContextManager[None]] = _unchanged

    @property
    def name(self) -> str:
        return f"without {self.safeguard}"

    @contextlib.contextmanager
    def applied(self, cluster: Cluster) -> Iterator[None]:
        """Disable the safeguard. In the services, it is enabled again by the next `Cluster.change_services`."""
        shorteners = cluster.shorteners if self.shorteners else []
        analytics = cluster.analytics if self.analytics else []
        services: Sequence[Service] = [*shorteners, *analytics]
        program = ("drill.disabled_safeguards", self.program) if self.program else PROGRAM
        cluster.change_services(services, program, self.settings)
        try:
            with self.backends(cluster):
                yield
        finally:
            # All shorteners get new epochs, because the next scenario would find the lost events of the current ones.
            cluster.restart_with_next_change([*cluster.shorteners, *analytics])


_LOST, _DUPLICATED = ["lost", "lost value"], ["duplicated", "duplicated value"]
_NO_REQUEST_IDS: Mapping[str, str] = {"REQUEST_ID_WINDOW": "0s"}

CONTROLS = [
    Control("spool", faults.BLOCKED_AND_KILLED, _LOST, "no_spool", shorteners=True),
    Control("publisher confirms", faults.FROZEN_AND_KILLED, _LOST, "no_publisher_confirms", shorteners=True),
    Control("mandatory flag", faults.UNBOUND, _LOST, "no_mandatory_flag", shorteners=True),
    Control("late acknowledgement", faults.WAITING_KILLED, _LOST, "early_acknowledgement", analytics=True),
    Control(
        "deduplication",
        faults.COUNTING_KILLED,
        _DUPLICATED,
        "no_deduplication",
        analytics=True,
        settings=_NO_REQUEST_IDS,  # otherwise, request ids would prevent duplicates
    ),
    Control(
        "replication and grace period",
        faults.UNWRITTEN,
        _LOST,
        "no_replication_and_no_grace_period",
        analytics=True,
    ),
    Control("noeviction", faults.OUT_OF_MEMORY, ["lost"], backends=_with_eviction),
    Control("synchronous replication", faults.UNSENT, ["lost create"], backends=_with_asynchronous_replication),
    Control("write on retry", faults.CUT, ["lost create"], "no_write_on_retry", shorteners=True),
    Control("request ids", faults.DIES_BEFORE_RESPONSE, _DUPLICATED, analytics=True, settings=_NO_REQUEST_IDS),
]
