"""How the drill stops a server in a rolling restart."""

from collections.abc import Sequence

import pytest

from drill.servers import Member, Service

_IGNORES_SIGTERM = ["sh", "-c", "trap '' TERM; echo ready; exec sleep infinity"]


class FakeBackend(Member):
    def __init__(self, command: Sequence[str], stop_seconds: float) -> None:
        super().__init__("backend", "127.0.0.1", 0)
        self._fixed_command, self.stop_seconds = command, stop_seconds

    def _command(self) -> Sequence[str]:
        return self._fixed_command

    def _answers(self) -> bool:
        return "ready" in self.log_tail()


class HangingService(Service):
    stop_seconds = 0.2

    def _command(self) -> Sequence[str]:
        return _IGNORES_SIGTERM

    def _answers(self) -> bool:
        return "ready" in self.log_tail()


def test_a_backend_that_stops_in_time_causes_no_warning() -> None:
    warnings: list[str] = []
    with FakeBackend(["sh", "-c", "echo ready; exec sleep infinity"], stop_seconds=20) as backend:
        backend.start()
        backend.stop_or_kill(warnings.append)
        assert (backend.is_running, warnings) == (False, [])


def test_a_backend_that_does_not_stop_is_killed_with_a_warning() -> None:
    warnings: list[str] = []
    with FakeBackend(_IGNORES_SIGTERM, stop_seconds=2) as backend:
        backend.start()
        backend.stop_or_kill(warnings.append)
        assert not backend.is_running
    [warning] = warnings
    assert warning.startswith("warning: killing backend on 127.0.0.1")


def test_a_service_that_does_not_stop_is_an_error() -> None:
    with HangingService("shortener", "127.0.0.1", {}) as service:
        service.start()
        with pytest.raises(AssertionError, match="does not stop"):
            service.stop_or_kill(print)
