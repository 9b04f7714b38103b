"""The command line of the drill. See README.md."""

import argparse
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from drill.cluster import Cluster
from drill.load_generator import API_KEY
from drill.report import write_page, write_report
from drill.servers import PROXIES
from drill.steady_clicks import MAX_RATE, SteadyClicks
from drill.suites import SUITES, Drill, describe_failure, has_passed

FOLDER = Path("drill-results")
_EXAMPLES = """
watch    open {page}?next=/ui/live
         The page "Live" shows how many clicks are answered, counted and waiting. The link works once.
create   curl http://{proxy}:8080/api/v1/urls -H 'X-Api-Key: {key}' -H 'Content-Type: application/json' \\
              -d '{{"url":"https://example.com/","code":"hello"}}'
follow   curl -i http://{proxy}:8080/hello
count    curl http://{proxy}:8081/api/v1/analytics/hello -H 'X-Api-Key: {key}'
inspect  (set -a; . {settings}; {bin}/urlshortener doctor hello)
kill     kill -9 PIDS, with the process ids of a server from the list above; it is restarted automatically
         The other two nodes take over. To see clicks wait, kill all RabbitMQ nodes: kill -9 {brokers}

Ctrl-C stops the cluster.
"""


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m drill", description="Inject faults into a local cluster under load."
    )
    parser.add_argument(
        "command",
        choices=["cluster", *SUITES, "report", "page"],
        help="run only the cluster, run a suite, or write the report or docs/drill.md from its results",
    )
    parser.add_argument("--minutes", type=float, default=60, help="how long `cluster` runs")
    parser.add_argument(
        "--clicks", type=int, default=10, help=f"clicks a second that `cluster` sends to itself, at most {MAX_RATE}"
    )
    parser.add_argument("--seed", type=int, default=4, help="selects the affected servers and the order of the faults")
    parser.add_argument("--restart", action="store_true", help="delete the results of an interrupted drill")
    parser.add_argument("--only", default="", metavar="TEXT", help="run only steps whose description contains TEXT")
    parser.add_argument("--rate", type=float, default=500, help="redirects a second")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # an exception, so that context managers stop all servers
    match arguments.command:
        case "cluster":
            return _cluster(arguments.minutes, min(arguments.clicks, MAX_RATE))
        case "report" | "page" as command:
            folders = [folder for name in SUITES if (folder := FOLDER / f"{name}-{arguments.seed}").is_dir()]
            return _write(folders[0], page=command == "page") if folders else 1
        case suite:
            return _drill(suite, arguments.seed, arguments.rate, arguments.only, restart=arguments.restart)


def _cluster(minutes: float, rate: int) -> int:
    with Cluster() as cluster:
        cluster.start()
        print(f"links      http://{PROXIES[0]}:8080  http://{PROXIES[1]}:8080")
        print(f"analytics  http://{PROXIES[0]}:8081  http://{PROXIES[1]}:8081")
        for member in cluster.members:
            pids = " ".join(map(str, member.pids))
            print(f"{member.role:<12} {member.address}:{member.port:<6} {member.folder}  {pids}")
        settings = cluster.shorteners[0].folder / "settings"
        settings.touch(mode=0o600)
        settings.write_text("".join(f"{name}='{value}'\n" for name, value in cluster.settings.items()))
        places = {"proxy": PROXIES[0], "settings": settings, "bin": Path(sys.executable).parent}
        brokers = " ".join(str(pid) for broker in cluster.rabbitmq for pid in broker.pids)
        print(_EXAMPLES.format(key=API_KEY, page=_sign_in_link(cluster), brokers=brokers, **places), flush=True)
        clicks = SteadyClicks(rate, PROXIES)
        if rate > 0:
            clicks.start()
        with contextlib.suppress(KeyboardInterrupt):
            time.sleep(minutes * 60)
        if rate > 0:
            clicks.stop()
            print(f"{clicks.answered:,} clicks were answered, {clicks.failed:,} failed", flush=True)
    return 0


def _sign_in_link(cluster: Cluster) -> str:
    environment = {**os.environ, **cluster.settings, "PUBLIC_URL": f"http://{PROXIES[0]}:8081"}
    command = [sys.executable, "-m", "urlshortener", "ui"]
    return subprocess.run(
        command, env=environment, check=True, capture_output=True, text=True, timeout=60
    ).stdout.strip()


def _drill(suite: str, seed: int, rate: float, only: str, *, restart: bool) -> int:
    folder = FOLDER / f"{suite}-{seed}"
    if restart:
        shutil.rmtree(folder, ignore_errors=True)
    steps = SUITES[suite](seed)
    if not any(only in step.description for step in steps):
        print(f"no step of {suite} contains {only!r}")
        return 2
    drill = Drill(folder, steps, seed, _Progress(), rate)
    try:
        drill.run(only)
    except KeyboardInterrupt:
        print(f"\ninterrupted; run the same command again to continue. Results so far: {folder}")
        return 130
    _write(folder, page=False)
    failed = [result for result in drill.results if not has_passed(result)]
    for result in failed:
        print(describe_failure(result))
    return 1 if failed else 0


def _write(folder: Path, *, page: bool) -> int:
    print(f"report: {write_page(folder) if page else write_report(folder)}")
    return 0


class _Progress:
    """Prints all steps and warnings. Other lines overwrite each other on a terminal, or else appear every 10 s."""

    def __init__(self) -> None:
        self._started = self._last = time.monotonic()

    def __call__(self, message: str) -> None:
        now = time.monotonic()
        line = f"{(now - self._started) / 60:6.1f} min  {message}"
        if message.startswith(("step", "warning")):
            print(f"\r\x1b[K{line}" if sys.stdout.isatty() else line, flush=True)
        elif sys.stdout.isatty():
            print(f"\r\x1b[K{line[: shutil.get_terminal_size().columns - 1]}", end="", flush=True)
        elif now - self._last > 10:
            self._last = now
            print(line, flush=True)


if __name__ == "__main__":
    sys.exit(main())
