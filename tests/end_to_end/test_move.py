"""`urlshortener move` from one server to PostgreSQL and Redis, and back."""

import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import httpx

from tests.end_to_end.client import access_count, create_link, follow_links
from tests.end_to_end.systems import VISITOR_SECRET, WITH_KEY, Process, System, all_in_one
from tests.local_servers.postgresql import Postgresql
from tests.local_servers.redis import Redis


def _write(path: Path, settings: Mapping[str, str]) -> str:
    path.write_text("# the new service\n\n" + "".join(f"{name}={value}\n" for name, value in settings.items()))
    return str(path)


def _started(process: Process) -> System:
    process.start()
    return System(process, process, [process])


def test_a_service_moves_to_servers_and_back(
    postgresql: Postgresql, database: str, redis_server: Redis, redis_database: int, tmp_path: Path
) -> None:
    servers = {
        "LINKS_URL": f"postgresql://{postgresql.user}@{postgresql.host}:{postgresql.port}/{database}",
        "LINKS_PASSWORD": postgresql.password,
        "STATS_URL": f"redis://{redis_server.host}:{redis_server.port}/{redis_database}",
        "STATS_PASSWORD": redis_server.password,
        "VISITOR_SECRET": VISITOR_SECRET,
    }
    files = {"DATA_DIR": str(tmp_path / "files")}
    system = all_in_one(files)
    first = system.shortener_process
    try:
        system.start()
        kept, deleted = create_link(system, title="kept"), create_link(system)
        follow_links(system, [kept] * 3 + [deleted])
        httpx.delete(f"{system.shortener}/api/v1/urls/{deleted}", headers=WITH_KEY).raise_for_status()
        busy = first.ask("move", "--to", _write(tmp_path / "servers.env", servers))
        assert "in use by another `urlshortener run`" in busy.stderr
        first.kill()  # so that events may be left in the spool
    finally:
        first.close()

    second = Process("run", {**servers, **files})
    try:
        system = _started(second)
        assert "links_not_used" in second.log_tail()
        assert "has links that are not used" in second.ask("doctor").stdout
        second.stop()
        moved = first.ask("move", "--to", str(tmp_path / "servers.env"))
        assert moved.returncode == 0, moved.stderr
        assert "Set VISITOR_SECRET" in moved.stdout
        again = first.ask("move", "--to", str(tmp_path / "servers.env"))
        assert (again.returncode, "already in use" in again.stderr) == (1, True)
        second.start()
        assert "links_not_used" not in second.log_tail(5)
        assert "not used" not in second.ask("doctor").stdout
        assert access_count(system, kept) == 3
        follow_links(system, [kept] * 2)
        second.stop()
        back = second.ask("move", "--to", _write(tmp_path / "back.env", {"DATA_DIR": str(tmp_path / "back")}))
        assert back.returncode == 0, back.stderr
    finally:
        second.close()

    third = Process("run", {"DATA_DIR": str(tmp_path / "back")})
    try:
        system = _started(third)
        assert access_count(system, kept) == 5
        assert httpx.get(f"{system.shortener}/{deleted}").status_code == 410
        link = httpx.get(f"{system.shortener}/api/v1/urls/{kept}", headers=WITH_KEY).json()
        assert link["title"] == "kept"
    finally:
        third.close()


def test_a_file_with_an_unknown_setting_is_rejected(tmp_path: Path) -> None:
    path = _write(tmp_path / "new.env", {"LINK_URL": "sqlite:///links.db"})
    done = subprocess.run(
        [sys.executable, "-m", "urlshortener", "move", "--to", path], capture_output=True, text=True, check=False
    )
    assert (done.returncode, "Did you mean LINKS_URL?" in done.stderr) == (78, True)
