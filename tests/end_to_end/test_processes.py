"""The commands of `urlshortener` as operators see them: settings, signals, ports, logs and exit codes."""

import contextlib
import json
import os
import re
import signal
import socket
import sqlite3
import stat
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest

import urlshortener
from tests.end_to_end.client import open_idle_connections, status_or_error
from tests.end_to_end.systems import Process
from tests.local_servers.ports import free_port
from tests.local_servers.waiting import wait_until

_TOKEN = "a-token-of-the-tests-0123"


@pytest.fixture
def process() -> Iterator[Process]:
    with Process("run", {"DRAIN_DELAY": "2s"}) as process:
        process.start()
        yield process


@pytest.fixture(scope="module")
def running() -> Iterator[Process]:
    """A process that creates its own secrets, shared by tests that do not stop it."""
    with Process("run", {"ADMIN_TOKEN": ""}) as process:
        process.start()
        yield process


def _pid(process: Process) -> int:
    """Return the process id of the service itself. It is a child of the process that the test has started."""
    assert process._keeper is not None
    children = Path(f"/proc/{process._keeper.pid}/task/{process._keeper.pid}/children").read_text().split()
    return int(children[0])


def _exit_code(command: str, environment: Mapping[str, str], folder: Path) -> tuple[int, str]:
    plain = {name: value for name, value in os.environ.items() if name in ("PATH", "HOME", "LANG")}
    done = subprocess.run(
        [sys.executable, "-m", "urlshortener", command],
        env={**plain, "DATA_DIR": str(folder), **environment},
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr


def _free_ports() -> dict[str, str]:
    names = ("SHORTENER_PORT", "ANALYTICS_PORT", "SHORTENER_OPS_PORT", "ANALYTICS_OPS_PORT")
    return {name: str(free_port()) for name in names}


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_the_process_after_the_drain_delay(process: Process, number: signal.Signals) -> None:
    (shortener, _), (ops, _) = process.urls, process.ops_urls
    os.kill(_pid(process), number)
    wait_until(lambda: status_or_error(f"{ops}/ready") == 503, "it is not ready", within_seconds=1.9)
    assert status_or_error(f"{shortener}/health") == 200  # it still serves requests
    wait_until(lambda: not process.is_running, "it ends", within_seconds=10)
    assert process._keeper is not None
    assert process._keeper.returncode == 0
    assert '"exit_code":0' in process.log_tail()


def test_a_second_signal_skips_the_drain_delay() -> None:
    with Process("run", {"DRAIN_DELAY": "60s"}) as process:
        process.start()
        pid = _pid(process)
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: '"draining"' in process.log_tail(), "it drains", within_seconds=5)
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not process.is_running, "it ends", within_seconds=10)


def test_a_process_that_waits_for_the_database_exits_with_0_after_a_signal() -> None:
    settings = {
        "LINKS_URL": f"postgresql://app@127.0.0.1:{free_port()}/links",
        "EVENTS_URL": f"amqp://127.0.0.1:{free_port()}/",
        "VISITOR_SECRET": "the-same-on-every-replica",
    }
    with Process("shortener", settings) as process:
        process.launch()
        wait_until(
            lambda: status_or_error(f"{process.ops_urls[0]}/ready") == 503, "its ports are open", within_seconds=15
        )
        assert status_or_error(f"{process.urls[0]}/health") == 200
        assert status_or_error(f"{process.urls[0]}/somecode") == 503
        os.kill(_pid(process), signal.SIGTERM)
        wait_until(lambda: not process.is_running, "it ends", within_seconds=10)
        assert process._keeper is not None
        assert process._keeper.returncode == 0


@pytest.mark.parametrize(
    ("environment", "setting"),
    [
        ({"HOST": "nosuch.invalid"}, "HOST"),
        ({"OPS_HOST": "nosuch.invalid"}, "OPS_HOST"),
        ({"LINKS_URL": "mysql://db/links"}, "LINKS_URL"),
        ({"STATS_URL": "sqlite://host/stats.db"}, "STATS_URL"),
        ({"LINKS_READ_URL": "postgresql://db/links"}, "LINKS_READ_URL"),
    ],
)
def test_an_invalid_setting_prevents_the_start_and_is_named(
    environment: dict[str, str], setting: str, tmp_path: Path
) -> None:
    code, output = _exit_code("run", {**_free_ports(), **environment}, tmp_path)
    assert code == 78
    assert output.startswith(f"urlshortener: {setting}: ")
    assert "Traceback" not in output


@pytest.mark.parametrize("command", ["shortener", "analytics"])
def test_separate_services_do_not_accept_sqlite(command: str, tmp_path: Path) -> None:
    code, output = _exit_code(command, {}, tmp_path)
    assert (code, "LINKS_URL" in output, "postgresql://" in output) == (78, True, True)


def test_a_port_in_use_prevents_the_start_and_is_named(tmp_path: Path) -> None:
    ports = _free_ports()
    with socket.create_server(("127.0.0.1", int(ports["ANALYTICS_PORT"]))):
        code, output = _exit_code("run", ports, tmp_path)
    assert code == 78
    assert "ANALYTICS_PORT" in output


def test_migrate_reports_what_it_did(tmp_path: Path) -> None:
    first, second = (_exit_code("migrate", {}, tmp_path) for _ in range(2))
    assert (first[0], second[0]) == (0, 0)
    assert first[1].strip()
    assert first[1] != second[1]


def test_a_database_with_a_newer_schema_can_be_used_after_a_rollback_to_this_version(tmp_path: Path) -> None:
    assert _exit_code("migrate", {}, tmp_path)[0] == 0
    with contextlib.closing(sqlite3.connect(tmp_path / "links.db")) as database, database:
        database.execute("UPDATE alembic_version SET version_num = '9999'")
    code, output = _exit_code("migrate", {}, tmp_path)
    assert (code, "newer than this version" in output) == (0, True)
    with Process("run", {"DATA_DIR": str(tmp_path)}) as process:
        process.start()


def test_version_is_printed() -> None:
    assert _exit_code("--version", {}, Path()) == (0, f"urlshortener {urlshortener.__version__}\n")


def test_migrate_exits_with_69_if_the_database_is_unavailable(tmp_path: Path) -> None:
    url = f"postgresql://app@127.0.0.1:{free_port()}/links"
    code, output = _exit_code("migrate", {"LINKS_URL": url}, tmp_path)
    assert code == 69
    assert "Traceback" not in output


def test_run_creates_an_api_key_and_reuses_it(running: Process, tmp_path: Path) -> None:
    key = (running.folder / "data" / "admin-token").read_text()
    assert re.fullmatch("us_[A-Za-z0-9]{37}", key)
    assert httpx.get(f"{running.urls[0]}/api/v1/urls", headers={"X-Api-Key": key}).status_code == 200
    copy = tmp_path / "admin-token"
    copy.write_text(key)
    copy.chmod(0o644)
    with Process("run", {"ADMIN_TOKEN": "", "DATA_DIR": str(tmp_path)}) as process:
        process.start()
        assert stat.S_IMODE(copy.stat().st_mode) == 0o600
        assert httpx.get(f"{process.urls[0]}/api/v1/urls", headers={"X-Api-Key": key}).status_code == 200


@pytest.mark.parametrize("command", ["shortener", "analytics"])
def test_separate_services_need_an_admin_token(command: str, tmp_path: Path) -> None:
    settings = {"LINKS_URL": "postgresql://db/links", "EVENTS_URL": "amqp://mq/", "STATS_URL": "redis://counts/0"}
    code, output = _exit_code(command, settings, tmp_path)
    assert (code, output.startswith("urlshortener: ADMIN_TOKEN: ")) == (78, True)


def test_data_files_are_only_readable_by_their_owner(tmp_path: Path) -> None:
    for name in ("links.db", "stats.db"):  # as versions before 0.1.0 left them
        (tmp_path / name).touch(0o644)
    with Process("run", {"DATA_DIR": str(tmp_path), "ADMIN_TOKEN": ""}) as process:
        process.start()
        httpx.get(f"{process.urls[0]}/nobody12")
        files = [path for path in tmp_path.rglob("*") if path.is_file()]
        assert {"links.db", "stats.db", "admin-token", "visitor-secret"} <= {path.name for path in files}
        assert [path for path in files if stat.S_IMODE(path.stat().st_mode) & 0o077] == []


def test_the_ops_port_listens_on_loopback_by_default() -> None:
    with Process("run", {"HOST": "0.0.0.0"}) as process:
        process.start()
        main_ports, ops_ports = ([urlsplit(url).port for url in urls] for urls in (process.urls, process.ops_urls))
        assert _listening_addresses(main_ports) == {"0.0.0.0"}
        assert _listening_addresses(ops_ports) == {"127.0.0.1"}


def _listening_addresses(ports: Sequence[int | None]) -> set[str]:
    """Return the IPv4 addresses on which these ports listen."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    local = [row[1].split(":") for row in rows if row[3] == "0A"]
    return {socket.inet_ntoa(bytes.fromhex(address)[::-1]) for address, port in local if int(port, 16) in ports}


def test_logs_are_json_lines_without_secrets() -> None:
    settings = {"LOG_LEVEL": "debug", "ADMIN_TOKEN": _TOKEN, "VISITOR_SECRET": "secret-of-all-replicas"}
    with Process("run", settings) as process:
        process.start()
        httpx.post(f"{process.urls[0]}/api/v1/urls", json={"url": "https://e.example/"}, headers={"X-Api-Key": _TOKEN})
        process.stop()
        log = process.log.read_text()
    lines = [line for line in log.splitlines() if line.startswith("{")]
    assert {"ready", "draining", "stopped"} <= {json.loads(line)["event"] for line in lines}
    assert _TOKEN not in log
    assert "secret-of-all-replicas" not in log


@pytest.mark.parametrize("command", ["shortener", "analytics"])
def test_logs_about_unavailable_servers_contain_no_passwords(command: str) -> None:
    settings = {
        "LOG_LEVEL": "debug",
        "LINKS_URL": f"postgresql://app:password-one@127.0.0.1:{free_port()}/links",
        "EVENTS_URL": f"amqp://app:password-two@127.0.0.1:{free_port()}/",
        "STATS_URL": f"redis+sentinel://:password-three@127.0.0.1:{free_port()}/mymaster/0",
        "VISITOR_SECRET": "secret-of-all-replicas",
    }
    with Process(command, settings) as process:
        process.launch()
        wait_until(lambda: '"waiting"' in process.log_tail(), "it logs a warning", within_seconds=15)
        assert status_or_error(f"{process.urls[0]}/somecode") in (404, 503)
        process.stop()
        log = process.log.read_text()
    assert {json.loads(line)["level"] for line in log.splitlines()} >= {"warning"}
    assert not re.search("password-|secret-of", log)


def test_the_commands_that_run_prints_at_startup_work(running: Process) -> None:
    create, follow = re.findall(r"^  (curl .*)$", running.log.read_text(), re.M)
    assert '"code":"cat"' in subprocess.run(["bash", "-c", create], capture_output=True, text=True, check=True).stdout
    pasted = subprocess.run(["bash", "-c", follow], capture_output=True, text=True, check=True).stdout
    assert "307 Temporary Redirect" in pasted
    assert '"access_count":' in pasted


class FewDescriptors(Process):
    """`urlshortener run`, which may open at most 256 files and connections."""

    def _command(self) -> Sequence[str]:
        return ["sh", "-c", 'ulimit -n 256; exec "$@"', "sh", *super()._command()]


def test_idle_connections_cannot_exhaust_the_file_descriptors() -> None:
    with FewDescriptors("run", {}) as process, contextlib.ExitStack() as stack:
        process.start()
        for url in process.urls:
            open_idle_connections(stack, url)
            assert [status_or_error(f"{ops}/health") for ops in process.ops_urls] == [200, 200]
            assert [status_or_error(f"{main}/health") for main in process.urls] == [200, 200]
        assert '"level":"error"' not in process.log_tail()


_PATHS = (
    "/",
    "/docs",
    "/openapi.json",
    "/robots.txt",
    "/favicon.ico",
    "/health",
    "/ready",
    "/metrics",
    "/cat",
    "/no/page",
    "/api/v1/urls",
    "/api/v1/analytics",
    "/api/v1/urls/cat",
    "/api/v1/analytics/cat",
    "/api/v1/analytics/cat/series?interval=day",
    "/api/v1/analytics/docs",
)


@pytest.mark.parametrize("accept", ["application/json", "text/html"])
def test_head_returns_the_same_headers_as_get(running: Process, accept: str) -> None:
    key = {"X-Api-Key": (running.folder / "data" / "admin-token").read_text().strip()}
    httpx.post(f"{running.urls[0]}/api/v1/urls", json={"url": "https://example.com/", "code": "cat"}, headers=key)
    # All requests use one connection, so a body after HEAD would be read as the next response.
    with httpx.Client(headers={"Accept": accept, **key}) as client:
        for url in (*running.urls, *running.ops_urls):
            for path in _PATHS:
                get, head = (client.request(method, url + path) for method in ("GET", "HEAD"))
                assert (head.status_code, head.content) == (get.status_code, b""), (url, path)
                assert _stable_headers(head) == _stable_headers(get), (url, path)


def _stable_headers(answer: httpx.Response) -> dict[str, str]:
    """Return the headers, without those that differ between two requests."""
    changing = {"date"} | ({"content-length"} if answer.url.path == "/metrics" else set())
    return {name: value for name, value in answer.headers.items() if name not in changing}


def test_responses_have_nosniff_and_those_that_depend_on_accept_have_vary(running: Process) -> None:
    for url in (*running.urls, *running.ops_urls):
        for path in ("/", "/unknown", "/api/v1/urls/unknown", "/api/v1/analytics/unknown", "/openapi.json", "/health"):
            for accept in ("application/json", "text/html"):
                answer = httpx.get(url + path, headers={"Accept": accept})
                assert answer.headers["x-content-type-options"] == "nosniff", (url, path)
                is_negotiated = path == "/" or (answer.status_code == 404 and not path.startswith("/api/"))
                assert ("vary" in answer.headers) == is_negotiated, (url, path)
