"""The faults that the drill injects into the cluster.

Most affect a role, such as the PostgreSQL primary. The server that has this role is determined when the fault begins.
"""

import contextlib
import os
import random
import resource
import shutil
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

import redis

from drill.cluster import QUEUE, Cluster
from drill.servers import NODES, PRIMARY_LEASE, RECOVERY_SECONDS, Member, Postgresql, Rabbitmq, Service, wait_for
from urlshortener.analytics.redis.repository import GRACE_SECONDS

DOWN_SECONDS = 30.0
_CRASHES = 3  # each can duplicate about one click, and a negative control needs more than one to be reliable
Pick = Callable[[Cluster, random.Random], Member]
Inject = Callable[[Cluster, random.Random], str]


@dataclass(frozen=True)
class Fault:
    """`inject` returns the name of its target when the fault is over. Then the cluster recovers by itself."""

    role: str
    how: str
    inject: Inject
    seconds: float = 20.0  # approximate duration, with recovery
    strict: bool = False  # requires SPOOL_MODE=strict
    audited: bool = True  # whether the audit queue (audit_queue.py) can be used

    @property
    def name(self) -> str:
        return f"{self.role}, {self.how}"


def _one_of(members: Callable[[Cluster], Sequence[Member]]) -> Pick:
    return lambda cluster, rng: rng.choice(members(cluster))


def _others(members: Callable[[Cluster], Sequence[Member]], one: Callable[[Cluster], Member]) -> Pick:
    def pick(cluster: Cluster, rng: random.Random) -> Member:
        leader = one(cluster)
        return rng.choice([member for member in members(cluster) if member is not leader])

    return pick


ROLES: dict[str, Pick] = {
    "PostgreSQL primary": lambda cluster, _: cluster.primary(),
    "PostgreSQL replica": _others(lambda c: c.postgresql, lambda c: c.primary()),
    "RabbitMQ leader": lambda cluster, _: cluster.queue_leader(),
    "RabbitMQ follower": _others(lambda c: c.rabbitmq, lambda c: c.queue_leader()),
    "Redis master": lambda cluster, _: cluster.redis_master(),
    "Redis replica": _others(lambda c: c.redis, lambda c: c.redis_master()),
    "Sentinel": _one_of(lambda c: c.sentinels),
    "etcd leader": lambda cluster, _: cluster.etcd_leader(),
    "shortener": _one_of(lambda c: c.shorteners),
    "analytics": _one_of(lambda c: c.analytics),
    "nginx": _one_of(lambda c: c.proxies),
}


def killed(role: str) -> Fault:
    """Kill a server with SIGKILL. The supervisor restarts it."""

    def inject(cluster: Cluster, rng: random.Random) -> str:
        member = ROLES[role](cluster, rng)
        member.kill()
        return str(member)

    return Fault(role, "killed", inject)


def killed_and_restarted_at_once(role: str) -> Fault:
    """Kill a server with SIGKILL, and restart it without a delay. Sentinel may or may not promote a replica."""

    def inject(cluster: Cluster, rng: random.Random) -> str:
        member = ROLES[role](cluster, rng)
        _kill_and_restart(member)
        return str(member)

    return Fault(role, "killed, restarted at once", inject)


def _kill_and_restart(member: Member) -> None:
    usual, member.restart_seconds = member.restart_seconds, 0.0
    member.kill()
    wait_for(lambda: member.is_running, f"{member} has restarted", 5, every_seconds=0.02)
    member.restart_seconds = usual


def frozen(role: str, seconds: float) -> Fault:
    """Freeze a server with SIGSTOP: the kernel still accepts connections for it, but it does not respond."""

    def inject(cluster: Cluster, rng: random.Random) -> str:
        member = ROLES[role](cluster, rng)
        _freeze([member], seconds)
        return str(member)

    return Fault(role, f"frozen {seconds:g} s", inject, seconds + 10)


def _freeze(members: Sequence[Member], seconds: float) -> None:
    with paused(members):
        time.sleep(seconds)


@contextlib.contextmanager
def paused(members: Sequence[Member]) -> Iterator[None]:
    for member in members:
        member.pause()
    try:
        yield
    finally:
        for member in members:
            member.resume()


@contextlib.contextmanager
def kept_down(members: Sequence[Member]) -> Iterator[None]:
    """Kill the servers, and do not restart them until the context ends."""
    for member in members:
        member.stays_down = True
    try:
        for member in members:
            member.kill()
        yield
    finally:
        for member in members:
            member.stays_down = False


def _node_killed(cluster: Cluster, rng: random.Random) -> str:
    node = rng.choice(NODES)
    for member in cluster.node(node):
        member.kill()
    return node


def _node_frozen(seconds: float) -> Fault:
    def inject(cluster: Cluster, rng: random.Random) -> str:
        node = rng.choice(NODES)
        _freeze(cluster.node(node), seconds)
        return node

    return Fault("node", f"frozen {seconds:g} s", inject, seconds + 30)


def _node_down(cluster: Cluster, rng: random.Random) -> str:
    """Kill the node of the PostgreSQL primary, which therefore cannot release its lease."""
    node = cluster.primary().address
    with kept_down(cluster.node(node)):
        time.sleep(DOWN_SECONDS)
    return node


def _node_lost(cluster: Cluster, rng: random.Random) -> str:
    """Kill a node and delete its spool. The backends keep their data, because it is replicated."""
    node = rng.choice(NODES)
    shortener = next(service for service in cluster.shorteners if service.address == node)
    with kept_down(cluster.node(node)):
        shutil.rmtree(shortener.spool)
        time.sleep(3)
    return node


def _all_down(what: str, members: Callable[[Cluster], Sequence[Member]]) -> Fault:
    def inject(cluster: Cluster, rng: random.Random) -> str:
        with kept_down(members(cluster)):
            time.sleep(DOWN_SECONDS)
        return f"all {what}"

    return Fault(f"all {what}", f"down {DOWN_SECONDS:g} s", inject, DOWN_SECONDS + 30)


def _all_postgresql_down(cluster: Cluster, rng: random.Random) -> str:
    """Kill all instances, and restart the primary before the standbys.

    Otherwise, Patroni may promote a standby that lacks the last commits (docs/high-availability.md).
    """
    primary = cluster.primary()
    with kept_down([member for member in cluster.postgresql if member is not primary]):
        with kept_down([primary]):
            time.sleep(DOWN_SECONDS)
        wait_for(lambda: primary.is_primary, f"{primary} is the primary again", RECOVERY_SECONDS)
    return "all PostgreSQL"


def _spool_disk_full(cluster: Cluster, rng: random.Random) -> str:
    """Set a file size limit of 0, so that all writes of a shortener fail, as on a full disk."""
    shortener = rng.choice(cluster.shorteners)
    limits = [(pid, resource.prlimit(pid, resource.RLIMIT_FSIZE)) for pid in shortener.pids]
    for pid, (_, hard) in limits:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (0, hard))
    time.sleep(5)
    for pid, usual in limits:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, usual)
    return str(shortener)


@contextlib.contextmanager
def memory_alarm(member: Rabbitmq) -> Iterator[None]:
    """Cause a memory alarm on one node. It blocks publishers on all nodes."""
    usual = member.evaluate("vm_memory_monitor:get_vm_memory_high_watermark()")
    member.evaluate("vm_memory_monitor:set_vm_memory_high_watermark({absolute, 1000000})")
    try:
        yield
    finally:
        member.evaluate(f"vm_memory_monitor:set_vm_memory_high_watermark({usual})")


def _memory_alarm(cluster: Cluster, rng: random.Random) -> str:
    member = rng.choice(cluster.rabbitmq)
    with memory_alarm(member):
        time.sleep(8)
    return str(member)


def _shortener_killed_while_broker_blocks(cluster: Cluster, rng: random.Random) -> str:
    """Kill a shortener while it cannot publish, so that its latest events are only in its spool."""
    shortener: Service = rng.choice(cluster.shorteners)
    with memory_alarm(cluster.rabbitmq[0]):
        time.sleep(2)
        shortener.kill()
        time.sleep(1)
    return str(shortener)


def _rabbitmq_frozen_and_killed(cluster: Cluster, rng: random.Random) -> str:
    """Freeze and kill all RabbitMQ nodes, so that messages are lost that were sent but not confirmed."""
    for member in cluster.rabbitmq:
        member.pause()
    time.sleep(1.5)
    for member in cluster.rabbitmq:
        member.kill()
    return "all RabbitMQ"


def _queue_unbound(cluster: Cluster, rng: random.Random) -> str:
    """Unbind the queue for 2 s, so that RabbitMQ routes events to no queue."""
    member = cluster.rabbitmq[0]
    member.evaluate(
        'rabbit_binding:remove({binding, rabbit_misc:r(<<"/">>, exchange, <<"events">>), <<"access.event">>,'
        f' rabbit_misc:r(<<"/">>, queue, <<"{QUEUE}">>), []}}, <<"drill">>)'
    )
    time.sleep(2)
    member.evaluate(
        'rabbit_binding:add({binding, rabbit_misc:r(<<"/">>, exchange, <<"events">>), <<"access.event">>,'
        f' rabbit_misc:r(<<"/">>, queue, <<"{QUEUE}">>), []}}, <<"drill">>)'
    )
    return f"{QUEUE} unbound 2 s"


def _analytics_killed_while_redis_is_frozen(cluster: Cluster, rng: random.Random) -> str:
    """Kill all analytics processes while they have events that they cannot count yet."""
    with paused([cluster.redis_master()]):
        time.sleep(0.7)  # shorter than a failover takes
        for service in cluster.analytics:
            service.kill()
    return "all analytics"


def _analytics_killed(cluster: Cluster, rng: random.Random) -> str:
    """Kill all analytics processes, so that counted but unacknowledged events are delivered again."""
    for service in cluster.analytics:
        service.kill()
    return "all analytics"


@contextlib.contextmanager
def _without_redis_failover(cluster: Cluster) -> Iterator[None]:
    """Keep the Sentinels from replacing the master, until the context has ended and they all reach it again."""
    setting = "down-after-milliseconds"
    usual = cluster.sentinels[0].ask("MASTER")[setting]
    for sentinel in cluster.sentinels:
        sentinel.ask("SET", setting, str(int(RECOVERY_SECONDS * 1000)))
    try:
        yield
        wait_for(lambda: all(each.reaches_master for each in cluster.sentinels), "Sentinel reaches the master", 60)
    finally:
        for sentinel in cluster.sentinels:
            sentinel.ask("SET", setting, str(usual))


def _redis_loses_its_last_second(cluster: Cluster, rng: random.Random) -> str:
    """Stop writing the append-only file of the Redis master for a second, then kill and restart the master.

    The last second is lost on the replicas too, because they copy the data of the restarted master. Failover is
    disabled until they have done so. After a slow restart, Sentinel would otherwise promote a replica with all data.
    """
    master = cluster.redis_master()
    with _without_redis_failover(cluster):
        master.ask("CONFIG", "SET", "appendonly", "no")
        time.sleep(1)
        _kill_and_restart(master)
        wait_for(lambda: master.replication_role == "master 2", f"{master} has both replicas again", RECOVERY_SECONDS)
    return str(master)


def _replica_misses_a_failover(cluster: Cluster, rng: random.Random) -> str:
    """Promote a replica while the other rejects Sentinel's command, as it does while it loads data.

    The former master still has a replica then, so it accepts writes until Sentinel demotes it.
    """
    master, sentinel = cluster.redis_master(), cluster.sentinels[0]
    replica = rng.choice([member for member in cluster.redis if member is not master])

    def knows_priority() -> bool:
        return [each["ip"] for each in sentinel.ask("REPLICAS") if each["slave-priority"] == "200"] == [replica.address]

    def try_failover() -> bool:
        with contextlib.suppress(redis.RedisError):  # no replica is ready, or another failover has not ended
            return bool(sentinel.ask("FAILOVER"))
        return False

    replica.ask("CONFIG", "SET", "replica-priority", "200")  # so that the other replica is preferred
    wait_for(knows_priority, "Sentinel knows the priority", 60)
    replica.ask("ACL", "SETUSER", "default", "-slaveof")
    wait_for(try_failover, "a failover has started", 60)
    wait_for(lambda: sentinel.ask("MASTER")["ip"] != master.address, "the failover has ended", 60)
    replica.ask("CONFIG", "SET", "replica-priority", "100")
    replica.ask("ACL", "SETUSER", "default", "+slaveof")
    return str(master)


def _wait_for_end_of_evictions(cluster: Cluster) -> None:
    """Wait until no key has been evicted for a second. The keys of earlier scenarios are evicted first."""
    totals: list[int] = []

    def has_ended() -> bool:
        totals.append(sum(member.ask("INFO", "stats")["evicted_keys"] for member in cluster.redis))
        return len(totals) > 1 and totals[-1] == totals[-2]

    wait_for(has_ended, "the end of evictions", 60, every_seconds=1)


def _redis_out_of_memory(cluster: Cluster, rng: random.Random) -> str:
    """Set a memory limit on all nodes that even an empty Redis exceeds."""
    time.sleep(GRACE_SECONDS)  # so that the first events of the scenario are acknowledged, and exist only in Redis
    usual = {member: member.ask("CONFIG", "GET", "maxmemory")["maxmemory"] for member in cluster.redis}
    for member in cluster.redis:
        member.ask("CONFIG", "SET", "maxmemory", "1mb")
    time.sleep(2)
    _wait_for_end_of_evictions(cluster)
    for service in cluster.analytics:
        if service.metric("breakdowns_paused"):  # has seen the low limit, and would count only totals for 5 min
            service.kill()
    for member in cluster.redis:
        member.ask("CONFIG", "SET", "maxmemory", usual[member])
    return "all Redis"


@contextlib.contextmanager
def _nothing_sent(primary: Postgresql) -> Iterator[None]:
    """Freeze the processes that send the write-ahead log to the standbys.

    If the standbys were frozen instead, the kernel would keep the data for them, and it would not be lost.
    """
    senders = [int(pid) for pid in primary.run_sql("SELECT pid FROM pg_stat_replication").split()]
    assert len(senders) >= len(NODES) - 1, f"{primary} sends to {len(senders)} replicas"
    for pid in senders:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in senders:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


def _replaced(cluster: Cluster, primary: Postgresql) -> None:
    """Kill the primary, and restart it when a standby is promoted. Deleting its lease makes this 20 s faster."""
    with kept_down([primary]):
        cluster.etcd[0].delete(PRIMARY_LEASE)
        wait_for(lambda: any(member.is_primary for member in cluster.postgresql), "another primary", 60)


def _primary_killed_while_nothing_is_sent(cluster: Cluster, rng: random.Random) -> str:
    """Kill the primary when it has creates that no standby has received. Then a standby is promoted."""
    primary = cluster.primary()
    with _nothing_sent(primary):
        time.sleep(2)
        _replaced(cluster, primary)
    return str(primary)


def _reply_of_a_commit_cut(cluster: Cluster, rng: random.Random) -> str:
    """Kill the primary as above, but first terminate commits that wait for a standby. Their outcome is unknown."""
    primary = cluster.primary()
    with _nothing_sent(primary):
        for _ in range(3):
            time.sleep(0.7)
            _end_waiting_commits(primary)
        time.sleep(0.7)
        _replaced(cluster, primary)
    return str(primary)


def _end_waiting_commits(primary: Postgresql) -> None:
    primary.run_sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")


def _dies_before_it_responds(cluster: Cluster, rng: random.Random) -> str:
    """Kill a shortener repeatedly, each time after it has written an access to its spool and before it responds."""
    shortener = rng.choice(cluster.shorteners)
    cluster.change_services([shortener], ("drill.disabled_safeguards", "crash_before_response"))
    processes: set[int] = set()

    def has_crashed_often_enough() -> bool:
        processes.update(shortener.pids[:1])
        return len(processes) > _CRASHES

    wait_for(has_crashed_often_enough, f"{shortener} has crashed {_CRASHES} times", RECOVERY_SECONDS)
    cluster.change_services([shortener])
    return str(shortener)


def _rolling(members: Callable[[Cluster], Sequence[Member]], what: str) -> Fault:
    def inject(cluster: Cluster, rng: random.Random) -> str:
        for member in members(cluster):
            cluster.restart(member)
        return what

    return Fault(what, "restarted one by one", inject, 240)


KILLS = [
    *(killed(role) for role in ROLES),
    killed_and_restarted_at_once("Redis master"),
    killed_and_restarted_at_once("Redis replica"),
    Fault("node", "killed", _node_killed),
]
FREEZES = [
    fault for seconds in (2.0, 15.0) for fault in (*(frozen(role, seconds) for role in ROLES), _node_frozen(seconds))
]
SERVICES_RESTARTED = _rolling(lambda cluster: [*cluster.shorteners, *cluster.analytics], "both services")
LONG = [
    Fault("node of the primary", f"down {DOWN_SECONDS:g} s", _node_down, DOWN_SECONDS + 30),
    _all_down("Redis", lambda cluster: cluster.redis),
    _all_down("RabbitMQ", lambda cluster: cluster.rabbitmq),
    Fault("all PostgreSQL", f"down {DOWN_SECONDS:g} s", _all_postgresql_down, DOWN_SECONDS + 30),
    SERVICES_RESTARTED,
    _rolling(
        lambda c: [
            *c.etcd,
            *c.postgresql,
            *c.rabbitmq,
            *c.redis,
            *c.sentinels,
            *c.shorteners,
            *c.analytics,
            *c.proxies,
        ],
        "everything",
    ),
]
# The negative controls repeat these faults with a safeguard disabled.
# RabbitMQ returns a message only if no queue receives it, so UNBOUND requires that there is no audit queue.
UNBOUND = Fault("queue", "unbound for a moment", _queue_unbound, audited=False)
BLOCKED_AND_KILLED = Fault("shortener", "killed while RabbitMQ blocks", _shortener_killed_while_broker_blocks)
FROZEN_AND_KILLED = Fault("all RabbitMQ", "frozen and killed", _rabbitmq_frozen_and_killed)
COUNTING_KILLED = Fault("all analytics", "killed", _analytics_killed)
WAITING_KILLED = Fault("all analytics", "killed while Redis is frozen", _analytics_killed_while_redis_is_frozen)
UNWRITTEN = Fault("Redis master", "killed before it writes its file, restarted at once", _redis_loses_its_last_second)
OUT_OF_MEMORY = Fault("all Redis", "out of memory", _redis_out_of_memory)
UNSENT = Fault("PostgreSQL primary", "killed while the standbys receive nothing", _primary_killed_while_nothing_is_sent)
CUT = Fault("PostgreSQL primary", "killed after commits with an unknown outcome", _reply_of_a_commit_cut)
DIES_BEFORE_RESPONSE = Fault(
    "shortener", "killed after writing an access, before responding", _dies_before_it_responds, seconds=40
)
OTHERS = [
    Fault("spool disk", "full 5 s", _spool_disk_full),
    Fault("RabbitMQ", "memory alarm 8 s", _memory_alarm),
    Fault("Redis replica", "misses a failover", _replica_misses_a_failover, 40),
    BLOCKED_AND_KILLED,
    FROZEN_AND_KILLED,
    COUNTING_KILLED,
    WAITING_KILLED,
    UNWRITTEN,
    OUT_OF_MEMORY,
    UNSENT,
    CUT,
    DIES_BEFORE_RESPONSE,
]
# Not audited, because an unconfirmed message may have reached only one of the two queues. Usually it is then sent again
# from the spool, but this fault deletes the spool.
LOST = Fault("node", "lost with its spool", _node_lost, strict=True, audited=False)
ALL = [*KILLS, *FREEZES, *OTHERS, *LONG, UNBOUND, LOST]
