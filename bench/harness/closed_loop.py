"""Measure throughput with wrk: each connection sends its next request when the last one is answered.

For latency at a fixed rate, see open_loop.py.
"""

import json
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from bench.harness import cores

_SCRIPT = Path(__file__).with_name("wrk.lua")


@dataclass(frozen=True, slots=True)
class Load:
    """The result of a run of wrk."""

    seconds: float
    completed: int  # requests with a response
    sent: int  # includes requests that had no response yet when the load ended
    errors: int  # statuses of 400 and above, and broken connections
    p50_ms: float
    p99_ms: float

    @property
    def per_second(self) -> float:
        return self.completed / self.seconds


def write_requests(path: Path, requests: Sequence[bytes]) -> Path:
    """Write a file of requests for `run`. Each is preceded by its length."""
    with path.open("wb") as file:
        for request in requests:
            file.write(b"%d\n%b" % (len(request), request))
    return path


def run(url: str, requests: Path, *, connections: int, seconds: float, on: Sequence[int] = (cores.LOAD,)) -> Load:
    """Send the requests again and again, with one thread of wrk on these cores."""
    where = urlsplit(url)
    command = [
        *("taskset", "-c", ",".join(map(str, on)), "wrk", "-t1", f"-c{connections}", f"-d{max(1, round(seconds))}s"),
        *("--timeout", "10s", "-s", str(_SCRIPT), f"{where.scheme}://{where.netloc}/", "--", str(requests)),
    ]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=seconds + 60)
    report = json.loads(done.stdout.rpartition("JSON ")[2])
    return Load(
        seconds=report["duration_us"] / 1e6,
        completed=report["requests"],
        sent=report["sent"],
        errors=report["errors"],
        p50_ms=report["p50_us"] / 1000,
        p99_ms=report["p99_us"] / 1000,
    )
