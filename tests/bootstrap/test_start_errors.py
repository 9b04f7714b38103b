"""If `urlshortener run` cannot start, one line names the cause and says what to do."""

import asyncio
import contextlib
import os
import pwd
import shlex
import socket
import sqlite3
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from tests.end_to_end.systems import Process
from tests.local_servers.ports import free_port
from urlshortener.bootstrap import backends, folder_checks, local_secrets
from urlshortener.cli import doctor
from urlshortener.errors import ConfigError
from urlshortener.findings import Level
from urlshortener.settings import Settings

_RUN = (sys.executable, "-m", "urlshortener", "run")


def _ports() -> dict[str, str]:
    names = ("SHORTENER_PORT", "ANALYTICS_PORT", "SHORTENER_OPS_PORT", "ANALYTICS_OPS_PORT")
    return {name: str(free_port()) for name in names}


def _error(folder: Path, settings: Mapping[str, str] = {}, command: Sequence[str] = _RUN) -> str:
    """Start the service, which must fail, and return its error message."""
    environment = {**os.environ, **_ports(), "DATA_DIR": str(folder), **settings}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100, check=False)
    messages = [line for line in done.stderr.splitlines() if not line.startswith("{")]  # without the log
    assert (done.returncode, len(messages)) == (78, 1), done.stderr
    return messages[0]


def _with_private_mounts(script: str) -> list[str]:
    """Return a command that runs a script in its own mount namespace. If that is forbidden, skip, except in CI."""
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c"]
    probe = subprocess.run([*command, "true"], capture_output=True, text=True, check=False, timeout=30)
    if probe.returncode and os.environ.get("CI") != "true":
        pytest.skip(f"user namespaces are not available, as in most containers: {probe.stderr.strip()}")
    return [*command, script]


@pytest.mark.parametrize(
    ("options", "expected"), [("size=64k", "is full (64 KiB free)"), ("ro", "is on a read-only file system")]
)
def test_a_full_or_read_only_disk_is_named(tmp_path: Path, options: str, expected: str) -> None:
    mount = f"mount -t tmpfs -o {options} tmpfs {shlex.quote(str(tmp_path))} && exec {shlex.join(_RUN)}"
    error = _error(tmp_path, command=_with_private_mounts(mount))
    assert str(tmp_path) in error
    assert expected in error


def test_a_disk_with_data_that_has_become_read_only_is_named(tmp_path: Path) -> None:
    folder = shlex.quote(str(tmp_path))
    mount = f"mount -t tmpfs tmpfs {folder} && touch {folder}/links.db && mount -o remount,bind,ro {folder}"
    command = _with_private_mounts(f"{mount} && exec {shlex.join(_RUN)}")
    assert "is on a read-only file system" in _error(tmp_path, command=command)


@contextlib.contextmanager
def _without_root() -> Iterator[str]:
    """Become another user if root runs the tests. Yield the name of the user."""
    if os.getuid() != 0:
        yield pwd.getpwuid(os.getuid()).pw_name
        return
    nobody = pwd.getpwnam("nobody")
    os.setresuid(nobody.pw_uid, nobody.pw_uid, 0)
    try:
        yield "nobody"
    finally:
        os.setresuid(0, 0, 0)


def test_the_owner_of_a_folder_that_is_not_writable_is_named() -> None:
    with _without_root() as user, pytest.raises(ConfigError) as error:
        folder_checks.try_to_write(Path("/urlshortener-tests"))
    assert str(error.value) == (
        f"/ belongs to root, but this process runs as {user}. Run `install -d -o {user} /urlshortener-tests` as root, "
        "or set DATA_DIR to another folder."
    )
    with _without_root() as user, pytest.raises(ConfigError, match=f"`chown -R {user} /usr/share`"):
        folder_checks.try_to_write(Path("/usr/share"))


def test_the_owner_of_a_folder_without_a_secret_is_named() -> None:
    settings = Settings.read({"DATA_DIR": "/usr/share", "ADMIN_TOKEN": "x" * 16})
    with _without_root() as user, pytest.raises(ConfigError, match=f"`chown -R {user} /usr/share`"):
        local_secrets.with_secrets("run", settings)


def test_the_owner_of_a_spool_that_is_not_writable_is_named() -> None:
    settings = Settings.read({"SPOOL_DIR": "/urlshortener-tests"})
    with _without_root() as user, pytest.raises(ConfigError, match=f"/ belongs to root, but .* as {user}"):
        backends.open_spool(settings)


def test_the_owner_of_a_database_that_is_not_readable_is_named() -> None:
    with _without_root() as user, pytest.raises(ConfigError, match=f"/etc/shadow belongs to root, but .* as {user}"):
        folder_checks.check_files(Path("/etc/shadow"))


def test_the_advice_for_a_private_folder_is_about_the_folder_and_not_the_database() -> None:
    with _without_root() as user, pytest.raises(ConfigError, match=f"`install -d -o {user} /root/data`"):
        folder_checks.check_files(Path("/root/data/links.db"))


async def test_doctor_names_the_owner_of_a_private_folder(tmp_path: Path) -> None:
    await doctor.examine(Settings.read({"DATA_DIR": str(tmp_path)}))  # imports modules that the user may not read
    with _without_root() as user:
        findings = await doctor.examine(Settings.read({"DATA_DIR": "/root"}))
    errors = [finding.description for finding in findings if finding.level is Level.ERROR]
    assert errors
    assert all(f"/root belongs to root, but this process runs as {user}" in error for error in errors), errors


def test_a_file_in_place_of_the_folder_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert f"{tmp_path}/file is not a folder" in _error(tmp_path / "file")


@pytest.mark.parametrize("address", ["127.0.0.1", "0.0.0.0"])
def test_the_process_that_uses_the_port_is_named(tmp_path: Path, address: str) -> None:
    ports = _ports()
    with socket.create_server((address, int(ports["ANALYTICS_PORT"]))):
        error = _error(tmp_path, ports)
    assert error.startswith(f"urlshortener: ANALYTICS_PORT: port {ports['ANALYTICS_PORT']} on 127.0.0.1 is in use by ")
    assert f"(process {os.getpid()})" in error


def test_another_process_with_the_same_data_is_named(tmp_path: Path) -> None:
    with Process("run", {"DATA_DIR": str(tmp_path)}) as process:
        process.start()
        error = _error(tmp_path)
        assert f"{tmp_path}/links.db is in use by another `urlshortener run`" in error
        assert any(f"(process {pid})" in error for pid in process.pids)


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE links DROP COLUMN note",
        "DROP TABLE link_clicks",
        "CREATE TABLE new (code TEXT, clicks INT, last_click_at TEXT, colour TEXT NOT NULL);"
        "DROP TABLE link_clicks; ALTER TABLE new RENAME TO link_clicks",
    ],
)
@pytest.mark.slow
def test_a_database_that_needs_a_newer_version_is_named(tmp_path: Path, change: str) -> None:
    subprocess.run([*_RUN[:-1], "migrate"], env={**os.environ, "DATA_DIR": str(tmp_path)}, check=True, timeout=60)
    with contextlib.closing(sqlite3.connect(tmp_path / "links.db")) as database:
        database.executescript(f"PRAGMA legacy_alter_table=ON; {change}; UPDATE alembic_version SET version_num='9999'")
    assert "schema 9999 of a newer version" in _error(tmp_path)
    assert "schema 9999 of a newer version" in str(
        asyncio.run(doctor.examine(Settings.read({"DATA_DIR": str(tmp_path)})))
    )
