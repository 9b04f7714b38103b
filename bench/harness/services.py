"""Start our services on fixed cores, read their metrics, and count the events in their spool and queue."""

import asyncio
import shutil
import time
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from bench.harness import cores
from tests.end_to_end.systems import Process
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.server import Server
from urlshortener.events.amqp import AmqpConsumer, Broker, Topology
from urlshortener.events.event import EventId
from urlshortener.events.spool.spool import Spool
from urlshortener.server.worker_reports import REPORT_SECONDS

_ESTABLISHED = "01"  # the state of an open connection in /proc/net/tcp
TRUSTED = {"TRUSTED_PROXIES": "127.0.0.0/8"}


class Lost(AssertionError):
    """Something was lost, counted twice or refused, so the measurement is invalid."""


def start(server: Server, *on: int) -> None:
    """Start a server on these cores, by default on the core of the measured process."""
    with cores.on(*(on or (cores.SERVICE,))):
        server.launch()
    server.wait_until_it_answers()


class Service(Process):
    """One of our services. It trusts X-Forwarded-For from loopback, so that the load can simulate many visitors."""

    def __init__(self, command: str, settings: Mapping[str, str], workers: int = 1) -> None:
        super().__init__(command, {**TRUSTED, **settings})
        self.workers = workers

    def _command(self) -> Sequence[str]:
        return [*super()._command(), *(("--workers", str(self.workers)) if self.workers > 1 else ())]

    @property
    def spool(self) -> Path:
        return self.folder / "data" / "spool"

    def metrics(self) -> dict[str, float]:
        """All samples of /metrics, by name and labels."""
        with urllib.request.urlopen(f"{self.ops_urls[0]}/metrics", timeout=10) as answer:
            lines = answer.read().decode().splitlines()
        return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines) if name[:1] != "#"}

    @property
    def redirected(self) -> int:
        """The number of redirects so far. Waits until it no longer changes."""
        before, now = -1, self._redirected()
        while before != now:
            time.sleep(0.2 if self.workers == 1 else 2 * REPORT_SECONDS)
            before, now = now, self._redirected()
        return now

    def _redirected(self) -> int:
        return int(self.metrics().get('redirects_total{outcome="found"}', 0))

    @property
    def is_all_confirmed(self) -> bool:
        """Whether the broker has confirmed every event that was spooled."""
        metrics = self.metrics()
        return metrics.get("events_confirmed_total", 0) == metrics.get("events_spooled_total", 0)

    @property
    def memory_bytes(self) -> int:
        """Resident memory, including shared libraries."""
        return sum(_resident(pid) for pid in self.pids)

    @property
    def pid(self) -> int:
        """The process id, if there is only one process."""
        [pid] = self.pids
        return pid


def _resident(pid: int) -> int:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(next(line for line in status.splitlines() if line.startswith("VmRSS:")).split()[1]) * 1024


def processor_seconds(pid: int) -> float:
    """The CPU time of a process, including its threads."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / 100


def connections(pid: int, url: str) -> int:
    """The number of open connections of a process to this address."""
    port = f":{urlsplit(url).port:04X}"
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(port) and row[3] == _ESTABLISHED}
    return len(sockets & {str(link.readlink()) for link in Path(f"/proc/{pid}/fd").iterdir()})


def events_in_spool(folder: Path) -> int:
    """Count and delete the events in the spool of a stopped process. Raises Lost if an event is there twice."""
    return asyncio.run(_drain_spool(folder))


async def _drain_spool(folder: Path) -> int:
    spool = Spool(folder, max_bytes=1 << 40)
    seen: dict[str, set[int]] = {}
    count = 0
    while spool.unsent:
        batch = await spool.take(256)
        numbers = seen.setdefault(batch.epoch, set())
        numbers.update(range(batch.first_seq, batch.first_seq + batch.count))
        count += batch.count
        spool.done(batch)
    spool.close()
    if count != sum(map(len, seen.values())):
        raise Lost(f"{count} events in the spool, and some of them twice")
    shutil.rmtree(folder, ignore_errors=True)
    return count


def broker_of(rabbitmq: Rabbitmq, vhost: str) -> Broker:
    return Broker(((rabbitmq.host, rabbitmq.port),), rabbitmq.user, rabbitmq.password, vhost)


def events_in_queue(broker: Broker, expected: int, within_seconds: float = 60) -> int:
    """Count and remove the events in the queue. Raises Lost if an event is there twice."""
    return asyncio.run(_drain_queue(broker, expected, within_seconds))


async def _drain_queue(broker: Broker, expected: int, within_seconds: float) -> int:
    """Read until the expected number has arrived, and half a second longer, to find surplus events."""
    seen: set[tuple[str, int] | str] = set()
    count = 0
    source = AmqpConsumer(broker, Topology())
    give_up_at = time.monotonic() + within_seconds
    async with source.deliveries() as deliveries:
        while True:
            timeout = 0.5 if len(seen) >= expected else max(0.1, give_up_at - time.monotonic())
            try:
                async with asyncio.timeout(timeout):
                    delivery = await anext(deliveries)
            except TimeoutError:
                break
            count += len(delivery.events)
            for event in delivery.events:
                seen.add((event.id.epoch, event.id.seq) if isinstance(event.id, EventId) else event.id)
            delivery.acknowledge()
    await source.close()
    if count != len(seen):
        raise Lost(f"{count} events in the queue, and some of them twice")
    return count
