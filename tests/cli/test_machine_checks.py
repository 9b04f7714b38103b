"""`urlshortener doctor` checks the disk, the clock, and whether PUBLIC_URL leads to the service."""

import asyncio
import contextlib
import ssl
import subprocess
from collections.abc import AsyncIterator
from datetime import datetime, timedelta
from email.utils import format_datetime
from pathlib import Path

import httpx
import pytest

from tests.end_to_end.systems import WITH_KEY, System
from urlshortener.bootstrap.backup import record_backup
from urlshortener.cli import doctor, machine_checks, public_url_check, ui
from urlshortener.clock import utc_now
from urlshortener.findings import Finding, Level, format_size
from urlshortener.settings import Settings


def _has(findings: list[Finding], level: Level, text: str) -> bool:
    return any(finding.level is level and text in str(finding) for finding in findings)


async def test_a_folder_with_data_must_be_writable_and_have_free_space(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = Settings.read({"DATA_DIR": str(tmp_path)})
    assert _has(await machine_checks.check_disk(settings), Level.OK, "writable")
    monkeypatch.setattr(machine_checks, "_MIN_FREE_BYTES", 1 << 60)
    findings = await machine_checks.check_disk(settings)
    assert _has(findings, Level.ERROR, "only ") and _has(findings, Level.ERROR, "iB free")

    full = Settings.read({"DATA_DIR": "/proc/self"})  # where nobody can create files
    assert _has(await machine_checks.check_disk(full), Level.ERROR, "/proc/self")
    assert list(tmp_path.iterdir()) == []


async def test_a_missing_or_old_backup_is_reported(tmp_path: Path) -> None:
    settings = Settings.read({"DATA_DIR": str(tmp_path)})
    assert await machine_checks.check_backup(settings) == []  # there is no data yet
    (tmp_path / "links.db").touch()
    assert _has(await machine_checks.check_backup(settings), Level.NOTE, "no backup has been made")
    record_backup(settings, utc_now() - timedelta(days=9))
    assert _has(await machine_checks.check_backup(settings), Level.NOTE, "9 days old")
    record_backup(settings, time := utc_now() - timedelta(days=7))
    assert _has(await machine_checks.check_backup(settings), Level.OK, f"made on {time.date()}")


async def test_the_last_backup_is_reported_with_its_time_of_day(tmp_path: Path) -> None:
    settings = Settings.read({"DATA_DIR": str(tmp_path), "TIMEZONE": "Asia/Tokyo"})
    (tmp_path / "links.db").touch()
    record_backup(settings, time := utc_now())
    assert _has(await machine_checks.check_backup(settings), Level.OK, f"{time:%Y-%m-%d %H:%M} UTC")


@pytest.mark.parametrize("has_home", [True, False])
async def test_the_suggested_folder_for_backups_is_writable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_home: bool
) -> None:
    (tmp_path / "links.db").touch()
    monkeypatch.setenv("HOME", str(tmp_path if has_home else tmp_path / "missing"))
    findings = await machine_checks.check_backup(Settings.read({"DATA_DIR": str(tmp_path)}))
    assert _has(findings, Level.NOTE, f"--keep 14 {tmp_path / ('urlshortener-backups' if has_home else 'backups')}")


async def test_a_damaged_links_database_is_named(tmp_path: Path) -> None:
    (tmp_path / "links.db").write_text("not a database")
    assert _has(await doctor.examine(Settings.read({"DATA_DIR": str(tmp_path)})), Level.ERROR, "links.db is damaged")


@pytest.mark.parametrize(
    ("state", "level", "text"),
    [
        (0, Level.OK, "synchronised"),
        (5, Level.NOTE, "not synchronised"),
        (-1, Level.NOTE, "does not tell"),
        (None, Level.NOTE, "does not tell"),
    ],
)
async def test_a_clock_that_is_not_synchronised_is_reported(
    monkeypatch: pytest.MonkeyPatch, state: int | None, level: Level, text: str
) -> None:
    assert machine_checks._clock_state() in {*range(6), -1}
    monkeypatch.setattr(machine_checks, "_clock_state", lambda: state)
    assert _has(await machine_checks.check_clock(Settings.read({})), level, text)


async def _check(url: str, folder: Path) -> list[Finding]:
    return await public_url_check.check_public_url(Settings.read({"PUBLIC_URL": url, "DATA_DIR": str(folder)}))


@pytest.fixture(scope="module")
def data(running: System) -> Path:
    """The data of a running service that has a link."""
    link = {"url": "https://example.com/?a=1&b=2"}
    assert httpx.post(f"{running.shortener}/api/v1/urls", headers=WITH_KEY, json=link).status_code == 201
    return running.shortener_process.folder / "data"


@contextlib.asynccontextmanager
async def _server(
    status: int, date: datetime | None = None, context: ssl.SSLContext | None = None
) -> AsyncIterator[str]:
    """Start a server that gives the same answer to all requests. Yield its URL."""

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(f"HTTP/1.1 {status} X\r\nDate: {format_datetime(date or utc_now())}\r\n\r\n".encode())
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", 0, ssl=context) as server:
        yield f"{'https' if context else 'http'}://localhost:{server.sockets[0].getsockname()[1]}"


async def test_public_url_must_lead_to_the_service(running: System, data: Path, tmp_path: Path) -> None:
    assert _has(await _check(running.shortener, data), Level.OK, "leads to this service")
    assert _has(await _check(running.shortener, tmp_path), Level.NOTE, "Create a link")
    async with _server(404) as other:
        assert _has(await _check(other, data), Level.ERROR, "does not lead to this service")
    async with _server(502) as proxy:
        assert _has(await _check(proxy, data), Level.ERROR, "the proxy does not reach the service")
    assert _has(await _check(other, data), Level.ERROR, "does not answer")
    assert _has(await _check("https://s.invalid", data), Level.ERROR, "cannot resolve its host name")


@pytest.mark.parametrize(
    ("url", "notes"),
    [
        ("http://127.0.0.1:9", ["short links work only on this machine"]),
        ("https://localhost:9", ["short links work only on this machine"]),
        ("http://s.invalid", ["does not use HTTPS, so passwords and API keys are sent unencrypted"]),
        ("https://s.invalid", []),
    ],
)
async def test_a_local_or_unencrypted_public_url_is_reported(tmp_path: Path, url: str, notes: list[str]) -> None:
    assert [finding.description for finding in await _check(url, tmp_path) if finding.level is Level.NOTE] == notes


@pytest.mark.parametrize(
    ("host", "needs_proxy"),
    [("127.0.0.1", True), ("::1", True), ("localhost", True), ("192.0.2.1", False), ("0.0.0.0", False), ("::", False)],
)
async def test_without_public_url_the_advice_says_if_a_proxy_is_needed(host: str, *, needs_proxy: bool) -> None:
    [finding] = await public_url_check.check_public_url(Settings.read({"HOST": host}))
    assert finding.advice.startswith("Before you share links")
    assert (f"listens only on {host}" in finding.advice) == needs_proxy
    assert ("forward HTTPS requests to port 8080" in finding.advice) == needs_proxy


async def test_doctor_reports_whether_the_service_answers(running: System, tmp_path: Path) -> None:
    assert f"ok     service: is responding at {running.shortener}" in running.shortener_process.ask("doctor").stdout
    findings = await doctor.examine(Settings.read({"DATA_DIR": str(tmp_path), "SHORTENER_PORT": "9"}))
    assert _has(findings, Level.NOTE, "service: is not responding at http://127.0.0.1:9")


@pytest.mark.parametrize(
    "response",
    [
        b"HTTP/1.1 200 OK\r\n\r\nhello",
        b"HTTP/1.1 200 OK\r\nDate: Mon, 01 Jan 99999999999999999999 00:00:00 GMT\r\n\r\n",
        b"SSH-2.0-OpenSSH_9\r\n",
        None,
    ],
)
async def test_another_server_is_not_taken_for_the_service(
    monkeypatch: pytest.MonkeyPatch, response: bytes | None
) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await (reader.readuntil(b"\r\n\r\n") if response else reader.read())
        writer.write(response or b"")
        writer.close()

    monkeypatch.setattr(ui, "_ANSWER_SECONDS", 0.2)
    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        assert not await ui.service_answers(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")


async def test_the_service_is_checked_without_a_proxy(running: System, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    monkeypatch.setenv("no_proxy", "")
    assert await ui.service_answers(running.shortener)
    assert not await ui.service_answers("http://a..b:9")


async def test_a_server_that_does_not_answer_is_reported_in_time(data: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(public_url_check, "_MAX_SECONDS", 0.2)
    async with await asyncio.start_server(lambda *_: None, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        assert _has(await _check(url, data), Level.ERROR, "no answer within")


async def test_a_cluster_may_forbid_the_connection_to_public_url() -> None:
    settings = {"PUBLIC_URL": "http://127.0.0.1:9", "LINKS_URL": "postgresql://app@127.0.0.1:9/links"}
    findings = await public_url_check.check_public_url(Settings.read(settings))
    assert _has(findings, Level.NOTE, "cannot be checked from here")


async def test_different_clocks_are_reported(data: Path) -> None:
    async with _server(404, utc_now() - timedelta(minutes=5)) as url:
        assert _has(await _check(url, data), Level.ERROR, "differs from the clock of this machine by 30")


def _certificate(folder: Path, days: int) -> ssl.SSLContext:
    """Create a certificate for localhost, and return the context of a server that uses it."""
    key, certificate = folder / "key.pem", folder / "certificate.pem"
    names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"]
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-days", str(days), *names]
    subprocess.run([*command, "-keyout", key, "-out", certificate], check=True, capture_output=True, timeout=30)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(certificate, key)
    return context


@pytest.mark.parametrize(("days", "level"), [(90, Level.OK), (13, Level.ERROR)])
async def test_the_end_of_the_certificate_is_checked(
    data: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, days: int, level: Level
) -> None:
    async with _server(200, context=_certificate(tmp_path, days)) as url:
        assert _has(await _check(url, data), Level.ERROR, "its certificate is not valid: self-signed certificate")
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "certificate.pem"))
        assert _has(await _check(url, data), level, f"its certificate expires in {days - 1} days")


@pytest.mark.parametrize(
    ("size", "text"), [(0, "0 bytes"), (335_872, "328 KiB"), (5 * 2**30, "5,120 MiB"), (71 * 2**30 + 1, "71 GiB")]
)
def test_a_size_is_shown_in_a_suitable_unit(size: int, text: str) -> None:
    assert format_size(size) == text
