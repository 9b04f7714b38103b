"""Send requests at a fixed rate, however slow the server is, and measure how long each one waits.

The time is measured from when the request is due, so it includes waiting for a free connection. The load generator may
itself be late, so it also reports how late it sent the requests.
"""

import gc
import subprocess
import sys
import time
from array import array
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from bench.harness import cores
from bench.harness.http_client import HttpClient, Response

NUMBER = b"{number}"
"""In a request, this text is replaced with a number that no other request has."""

_REAL_TIME = ("chrt", "--fifo", "1")
_MAX_WAIT_SECONDS = 10.0  # for the last responses


@dataclass(frozen=True, slots=True)
class Waits:
    """How long visitors waited, from when their request was due until they had the response."""

    per_second: float  # the intended rate
    took_seconds: float  # until the last response
    redirected: int
    errors: int  # other responses, broken connections and missing responses
    p50_ms: float
    p99_ms: float
    p999_ms: float
    longest_ms: float
    late_p99_ms: float  # how late requests were sent


def run(
    url: str,
    requests: Path,
    *,
    per_second: float,
    seconds: float,
    connections: int = 64,
    on: Sequence[int] = (cores.LOAD,),
    spins: bool = True,
    has_priority: bool = False,
) -> Waits:
    """Send requests from a separate process.

    With `spins`, it polls without pause. Otherwise it uses less CPU time, but sends requests up to 1 ms late.
    With `has_priority`, other processes on its core cannot delay it. This is ignored without the necessary permission.
    """
    arguments = [url, str(requests), str(per_second), str(seconds), str(connections), str(0 if spins else 0.001)]
    command = ["taskset", "-c", ",".join(map(str, on)), sys.executable, "-m", "bench.harness.open_loop", *arguments]
    if has_priority and subprocess.run([*_REAL_TIME, "true"], capture_output=True, check=False).returncode == 0:
        command = [*_REAL_TIME, *command]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=seconds + _MAX_WAIT_SECONDS + 30)
    return msgspec.json.decode(done.stdout, type=Waits)


def read_requests(path: Path) -> list[bytes]:
    """Read a file that closed_loop.write_requests wrote."""
    requests = []
    with path.open("rb") as file:
        while length := file.readline():
            requests.append(file.read(int(length)))
    return requests


def measure(
    url: str, requests: Sequence[bytes], *, per_second: float, seconds: float, connections: int, sleep_seconds: float
) -> Waits:
    where = urlsplit(url)
    address = (where.hostname or "", where.port or 80)
    waits, lateness = array("d"), array("d")
    redirected = 0
    clock = time.perf_counter

    def done(due: float, response: Response | None, error: str) -> None:
        nonlocal redirected
        waits.append(clock() - due)
        redirected += response is not None and response.status == 307

    client = HttpClient(done)
    total, interval, count = round(per_second * seconds), 1 / per_second, len(requests)
    sent = 0
    next_due = started = clock()
    give_up_at = started + seconds + _MAX_WAIT_SECONDS
    while len(waits) < total and (now := clock()) < give_up_at:
        while next_due <= now and sent < total and client.pending < connections:
            client.send(address, requests[sent % count].replace(NUMBER, b"%032d" % sent), next_due)
            lateness.append(now - next_due)
            sent += 1
            next_due = started + sent * interval
        client.poll(sleep_seconds)
    took_seconds = clock() - started
    client.close()
    ordered, late = sorted(waits), sorted(lateness)
    return Waits(
        per_second,
        took_seconds,
        redirected,
        total - redirected,
        p50_ms=_percentile_ms(ordered, 0.5),
        p99_ms=_percentile_ms(ordered, 0.99),
        p999_ms=_percentile_ms(ordered, 0.999),
        longest_ms=_percentile_ms(ordered, 1),
        late_p99_ms=_percentile_ms(late, 0.99),
    )


def _percentile_ms(ordered: Sequence[float], share: float) -> float:
    return 1000 * ordered[min(len(ordered) - 1, int(len(ordered) * share))] if ordered else 0.0


if __name__ == "__main__":
    gc.disable()
    _, target, file, rate, duration, connection_count, sleep = sys.argv
    result = measure(
        target,
        read_requests(Path(file)),
        per_second=float(rate),
        seconds=float(duration),
        connections=int(connection_count),
        sleep_seconds=float(sleep),
    )
    sys.stdout.buffer.write(msgspec.json.encode(result))
