"""`urlshortener import` with a running service."""

import csv
import signal
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.cli.unsteady_service import start, unsteady_service
from tests.end_to_end.systems import API_KEY, WITH_KEY, System

URL = "https://example.com/"


def codes(system: System, tag: str) -> list[str]:
    """Return the codes of all links with a tag."""
    answer = httpx.get(f"{system.shortener}/api/v1/urls.csv", params={"tag": tag}, headers=WITH_KEY, timeout=20)
    return [row["code"] for row in csv.DictReader(answer.content.decode("utf-8-sig").splitlines())]


@pytest.mark.slow
def test_a_large_file_is_imported_once(running: System, tmp_path: Path) -> None:
    file = tmp_path / "links.csv"
    file.write_text("url;tags\n" + "".join(f"{URL}{number % 2000};large\n" for number in range(2500)))
    for result in (tmp_path / "links.imported.csv", tmp_path / "links.imported-2.csv"):
        done = running.shortener_process.ask("import", str(file))
        assert (done.returncode, done.stderr) == (0, "")
        assert done.stdout == f"2,500 of 2,500 links imported.\nTheir short URLs are in {result}.\n"
        names, *rows = csv.reader(result.read_text("utf-8-sig").splitlines(), delimiter=";")
        assert names == ["short_url", "url", "tags"]
        assert [row[1:] for row in rows] == [[f"{URL}{number % 2000}", "large"] for number in range(2500)]
        assert {row[0].rpartition("/")[2] for row in rows} == set(codes(running, "large"))
        assert httpx.get(rows[7][0]).headers["location"] == f"{URL}7"
    assert len(set(codes(running, "large"))) == 2500


def test_failed_rows_can_be_corrected_and_imported(running: System, tmp_path: Path) -> None:
    file = tmp_path / "links.csv"
    file.write_bytes(f"url;slug;tags\r\n{URL};käse;few\r\n{URL};good;few\r\n;dog;few\r\n".encode("cp1252"))
    done = running.shortener_process.ask("import", str(file))
    errors = tmp_path / "links.errors.csv"
    assert done.returncode == 1
    assert done.stdout.startswith("1 of 3 links imported.\n")
    assert f"2 rows failed. They are in {errors}" in done.stdout
    names, first, second = csv.reader(errors.read_text("utf-8-sig").splitlines(), delimiter=";")
    assert names == ["error", "url", "slug", "tags"]
    assert first[1:] == [URL, "käse", "few"]
    assert second == ["url is missing.", "", "dog", "few"]
    errors.write_text(errors.read_text("utf-8-sig").replace("käse", "kaese").replace(";;dog", f";{URL};dog"))
    assert running.shortener_process.ask("import", str(errors)).returncode == 0
    assert (tmp_path / "links.errors.imported.csv").read_text("utf-8-sig").startswith("short_url;url;slug;tags\n")
    assert sorted(codes(running, "few")) == ["dog", "good", "kaese"]


def test_a_file_that_cannot_be_read_creates_nothing(running: System, tmp_path: Path) -> None:
    file = tmp_path / "links.csv"
    file.write_text("url,tags\n" + f"{URL},none\n" * 1500 + f'{URL},"none\n')
    done = running.shortener_process.ask("import", str(file))
    assert done.returncode == 1 and "Row 1,502 cannot be read." in done.stderr
    assert codes(running, "none") == []
    missing = running.shortener_process.ask("import", str(tmp_path / "missing.csv"))
    assert missing.returncode == 1 and "No such file" in missing.stderr


def created(body: bytes) -> Any:
    """Return the response to a bulk create."""
    return {"items": [{"status": 201, "link": {"short_url": "https://s.example/cat"}}] * (body.count(b"\n") - 1)}


def test_requests_are_repeated_while_the_service_is_unavailable(tmp_path: Path) -> None:
    file = tmp_path / "links.csv"
    file.write_text("url\n" + f"{URL}\n" * 1500)
    with unsteady_service(created) as service:
        service.released.set()
        output, errors = start("import", str(file), "--server", service.url).communicate(timeout=60)
        assert output.startswith("1,500 of 1,500 links imported.\n") and not errors
        (key, _), second, third = service.requests
        assert key == f"Bearer {API_KEY}"
        assert second == third


def test_ctrl_c_stops_after_the_current_request(tmp_path: Path) -> None:
    file = tmp_path / "links.csv"
    file.write_text("url\n" + f"{URL}\n" * 5000)
    with unsteady_service(created) as service:
        command = start("import", str(file), "--server", service.url)
        assert service.slow_has_arrived.wait(30)
        command.send_signal(signal.SIGINT)
        service.released.set()
        output, errors = command.communicate(timeout=60)
        assert (command.returncode, output) == (130, "")
        assert errors.startswith("Stopped after 1,000 of 5,000 rows. Run the same command again")
        assert len(service.requests) == 3


def test_a_service_that_does_not_answer_is_reported(tmp_path: Path) -> None:
    file = tmp_path / "links.csv"
    file.write_text(f"url\n{URL}\n")
    command = start("import", str(file), "--server", "http://127.0.0.1:9")
    _, errors = command.communicate(timeout=60)
    assert command.returncode == 69
    assert "No service answers at http://127.0.0.1:9." in errors
