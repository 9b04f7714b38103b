"""`urlshortener change` with a running service."""

import json
import os
import pty
import signal
from typing import Any

import httpx
import pytest

from tests.cli.unsteady_service import start, unsteady_service
from tests.end_to_end.systems import WITH_KEY, System


def create(system: System, count: int, **fields: Any) -> list[str]:
    """Create links and return their codes."""
    codes = []
    for first in range(0, count, 1000):
        items = [{"url": "https://example.com/", **fields}] * min(1000, count - first)
        answer = httpx.post(f"{system.shortener}/api/v1/urls/bulk", json={"items": items}, headers=WITH_KEY, timeout=20)
        codes += [item["link"]["code"] for item in answer.json()["items"]]
    return codes


def link(system: System, code: str) -> Any:
    return httpx.get(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY).json()


def count(system: System, **parameters: str) -> int:
    parameters = {**parameters, "total": "true"}
    answer = httpx.get(f"{system.shortener}/api/v1/urls", params=parameters, headers=WITH_KEY)
    return int(answer.json()["total"])


def change(system: System, *arguments: str) -> tuple[int, str, str]:
    """Run the command. Return its exit code, output and errors."""
    done = system.shortener_process.ask("change", *arguments)
    return done.returncode, done.stdout, done.stderr


def test_all_links_that_match_the_filters_are_changed(running: System) -> None:
    create(running, 2001, tags=["spring"])
    create(running, 1, tags=["spring"], url="https://example.com/other")
    texts = ("--tag", "spring", "--search", "example", "--state", "active")
    filters = (*texts, "--url", "https://example.com/", "--domain", "example.com")
    assert change(running, *filters, "--disable", "--dry-run") == (0, "2,001 links would be changed.\n", "")
    assert count(running, tag="spring", state="disabled") == 0
    assert change(running, *filters, "--disable", "--add-tag", "old,2025") == (0, "2,001 links changed.\n", "")
    assert count(running, tag="spring", state="disabled") == count(running, tag="2025") == 2001


def test_more_than_a_thousand_codes_can_be_given(running: System) -> None:
    codes = create(running, 1001, tags=["codes"])
    changed = change(running, *codes, codes[0], "nobody", "--remove-tag", "codes")
    assert changed == (0, "1,001 links changed.\n", "Codes without a link: 1.\n")
    assert count(running, tag="codes") == 0


def test_a_date_as_the_end_includes_this_day(running: System) -> None:
    (code,) = create(running, 1)
    assert change(running, code, "--expires-at", "2030-12-31")[0] == 0
    assert link(running, code)["expires_at"] == "2031-01-01T00:00:00Z"
    assert change(running, code, "--expires-at", "never")[0] == 0
    assert link(running, code)["expires_at"] is None


def test_links_lead_elsewhere_after_their_end(running: System) -> None:
    (code,) = create(running, 1)
    assert change(running, code, "--expired-url", "https://example.com/next")[0] == 0
    assert link(running, code)["expired_url"] == "https://example.com/next"
    assert change(running, code, "--expired-url", "none")[0] == 0
    assert link(running, code)["expired_url"] is None


def test_links_get_a_new_target(running: System) -> None:
    (code,) = create(running, 1)
    assert change(running, code, "--new-url", "https://example.com/moved")[0] == 0
    assert link(running, code)["original_url"] == "https://example.com/moved"


def test_links_are_selected_by_their_creation(running: System) -> None:
    create(running, 2, tags=["dated"])
    for option, matching in (("--created-after", 0), ("--created-before", 2)):
        changed = change(running, "--tag", "dated", option, "2100-01-01", "--enable", "--dry-run")
        assert changed == (0, f"{matching} links would be changed.\n", "")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--disable"], "either by their codes or by filters"),
        (["cat", "--tag", "a", "--disable"], "either by their codes or by filters"),
        (["--tag", "a", "--tag", "b", "--disable"], "--tag: can only be given once"),
        (["cat"], "Say what to change"),
        (["cat", "--expires-at", "tomorrow"], "tomorrow is not a date"),
        (["cat", "--delete"], "--delete requires --yes"),
    ],
)
def test_invalid_arguments_are_explained(arguments: list[str], message: str) -> None:
    command = start("change", *arguments)
    _, errors = command.communicate(timeout=60)
    assert command.returncode == 2 and message in errors


def test_a_change_that_the_service_rejects_is_reported(running: System) -> None:
    (code,) = create(running, 1)
    rejected = change(running, code, "--expires-at", "2020-01-01")
    assert rejected == (1, "", "urlshortener: expires_at must be in the future.\n")


@pytest.mark.parametrize(("answer", "is_deleted"), [("y\n", True), ("\n", False), ("\x04", False)])
def test_a_deletion_must_be_confirmed_in_a_terminal(running: System, answer: str, *, is_deleted: bool) -> None:
    (code,) = create(running, 1)
    terminal, stdin = pty.openpty()
    command = start("change", code, "--delete", "--server", running.shortener, stdin=stdin)
    os.write(terminal, answer.encode())
    output, _ = command.communicate(timeout=60)
    os.close(terminal)
    os.close(stdin)
    assert output == "Delete 1 link? [y/N] " + ("1 link deleted.\n" if is_deleted else "")
    assert command.returncode == (0 if is_deleted else 1)
    assert (link(running, code).get("code") == code) is not is_deleted


def test_ctrl_c_ends_the_question() -> None:
    terminal, stdin = pty.openpty()
    with unsteady_service(lambda _: {"changed": 5, "next_cursor": None}) as service:
        command = start("change", "--tag", "a", "--delete", "--server", service.url, stdin=stdin)
        assert command.stdout is not None
        assert command.stdout.read(len("Delete 5 links?")) == "Delete 5 links?"
        command.send_signal(signal.SIGINT)
        command.communicate(timeout=60)
        assert command.returncode == 130
        assert len(service.requests) == 1
    os.close(terminal)
    os.close(stdin)


def test_requests_are_repeated_and_ctrl_c_says_how_to_continue() -> None:
    def answer(body: bytes) -> Any:
        return {"changed": 2500 if json.loads(body).get("dry_run") else 1000, "next_cursor": "next"}

    with unsteady_service(answer, slow=4) as service:
        command = start("change", "--tag", "a", "--enable", "--server", service.url)
        assert service.slow_has_arrived.wait(30)
        command.send_signal(signal.SIGINT)
        service.released.set()
        output, errors = command.communicate(timeout=60)
        assert (command.returncode, output) == (130, "")
        assert errors.startswith("Stopped after 1,000 of 2,500 links. Run the same command again")
        _, second, third, fourth = [json.loads(body) for _, body in service.requests]
        assert second == third == {"filter": {"tag": "a"}, "change": {"enabled": True}}
        assert fourth == {**third, "cursor": "next"}
