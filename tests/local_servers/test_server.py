"""Signals reach a server at any time after `launch`, because the drill also kills servers while they start."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.local_servers.server import Server
from tests.local_servers.waiting import wait_until


class IdleServer(Server):
    stop_seconds = 5.0

    def _command(self) -> list[str]:
        return ["sleep", "infinity"]

    def _answers(self) -> bool:
        return True


@pytest.fixture
def server() -> Iterator[Server]:
    with IdleServer("idle") as idle:
        yield idle


@pytest.mark.parametrize("end", [Server.kill, Server.stop])
def test_a_server_can_be_ended_right_after_its_launch(server: Server, end: Callable[[Server], None]) -> None:
    server.launch()
    [pid] = server.pids
    end(server)
    assert not server.is_running
    assert not Path(f"/proc/{pid}").exists()


def test_a_server_can_be_paused_right_after_its_launch(server: Server) -> None:
    server.launch()
    server.pause()
    [pid] = server.pids
    wait_until(lambda: "(stopped)" in Path(f"/proc/{pid}/status").read_text(), "it is paused", within_seconds=5)
