"""`urlshortener backup` and `restore` with a running service, and with processes that are killed."""

import random
import re
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from threading import Event

import httpx
import pytest

from tests.end_to_end.client import access_count, create_link, follow_links
from tests.end_to_end.systems import WITH_KEY, Process, System, all_in_one
from urlshortener.bootstrap import backends, backup_format
from urlshortener.settings import Settings


@pytest.fixture
def system() -> Iterator[System]:
    system = all_in_one()
    try:
        system.start()
        yield system
    finally:
        system.close()


def create_links(system: System, count: int) -> list[str]:
    urls = [{"url": f"https://example.com/{number}"} for number in range(count)]
    response = httpx.post(f"{system.shortener}/api/v1/urls/bulk", headers=WITH_KEY, json={"items": urls}, timeout=30)
    return [item["link"]["code"] for item in response.json()["items"]]


def follow_until(is_over: Event, system: System, codes: list[str]) -> int:
    """Follow each link once, some at a time. Return how many were followed."""
    for start in range(0, len(codes), 10):
        if is_over.is_set():
            return start
        follow_links(system, codes[start : start + 10])
        time.sleep(0.05)
    return len(codes)


async def test_a_backup_of_a_busy_service_has_each_click_once(system: System, tmp_path: Path) -> None:
    codes = create_links(system, 1000)
    earlier, later = codes[:200], codes[200:]
    follow_links(system, earlier)
    is_over = Event()
    with ThreadPoolExecutor(1) as threads:
        followed = threads.submit(follow_until, is_over, system, later)
        done = system.shortener_process.ask("backup", str(tmp_path / "backup"))
        is_over.set()
        assert done.returncode == 0, done.stderr
        last = followed.result()

    restored = Process("run", {"DATA_DIR": str(tmp_path / "data")})
    assert restored.ask("restore", str(tmp_path / "backup")).returncode == 0
    analytics = backends.open_analytics(Settings.read({"DATA_DIR": str(tmp_path / "data")}))
    counts = {link.code: link.access_count for link in await analytics.get_many(codes)}
    await analytics.close()
    assert set(counts.values()) == {1}
    assert set(earlier) <= counts.keys() <= {*earlier, *later[:last]}


def test_doctor_reports_only_a_backup_that_succeeded(system: System, tmp_path: Path) -> None:
    process = system.shortener_process
    (tmp_path / "existing").touch()
    assert process.ask("backup", str(tmp_path / "existing")).returncode != 0
    assert "backup: no backup has been made" in process.ask("doctor").stdout
    assert process.ask("backup", str(tmp_path / "new")).returncode == 0
    assert "backup: the last one was made" in process.ask("doctor").stdout


@pytest.mark.parametrize("has_other_file", [False, True])
def test_the_crontab_line_from_doctor_creates_a_backup(tmp_path: Path, has_other_file: bool) -> None:
    other_file = {"LINKS_URL": f"sqlite:///{tmp_path}/my%20links%3F.db"} if has_other_file else {}
    with closing(all_in_one({"TIMEZONE": "Asia/Tokyo", "HOME": str(tmp_path), **other_file})) as system:
        system.start()
        create_link(system)
        report = system.shortener_process.ask("doctor").stdout
        [command] = re.findall(r"^ +0 3 \* \* \* (.+)", report, re.MULTILINE)
        command = re.split(r"(?<!\\)%", command)[0].replace(r"\%", "%")  # as cron does
        assert command in map(str.strip, report.splitlines())
        subprocess.run(["/bin/sh", "-c", command], cwd=tmp_path, env={}, check=True, timeout=60)
        assert "backup: the last one was made" in system.shortener_process.ask("doctor").stdout
    assert "TIMEZONE=Asia/Tokyo" in command
    assert len(list(tmp_path.glob("urlshortener-backups/*.tar.gz"))) == 1


def test_killed_processes_leave_the_service_and_its_backups_usable(system: System, tmp_path: Path) -> None:
    process, folder = system.shortener_process, tmp_path / "backups"
    code = create_link(system)
    started_at = time.monotonic()
    assert process.ask("backup", "--keep", "2", str(folder)).returncode == 0
    seconds = time.monotonic() - started_at
    for _ in range(3):
        killed = process.begin("backup", "--keep", "2", str(folder))
        time.sleep(random.uniform(0.3, 1) * seconds)
        killed.kill()
        killed.wait()
        follow_links(system, [code])

    interrupted = process.begin("backup", "--keep", "2", str(folder))
    time.sleep(random.uniform(0, 0.8) * seconds)
    process.kill()
    assert interrupted.wait(60) == 0

    backups = sorted(folder.glob("*.tar.gz"))
    assert 1 <= len(backups) <= 3  # a process may have been killed before it deleted the oldest one
    for path in backups:
        backup_format.check(path)
    restored = process.ask("restore", "--replace", str(backups[-1]))
    assert restored.returncode == 0 and "API keys were restored too" in restored.stdout
    process.start()
    assert access_count(system, code) == 3
