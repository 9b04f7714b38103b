"""A real server from the system's packages that tests can stop, kill, pause and restart."""

import contextlib
import functools
import os
import pwd
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from tests.local_servers import subreaper
from tests.local_servers.subreaper import descendants, signal_all
from tests.local_servers.waiting import wait_until

_REMOVAL_SECONDS = 120.0  # PostgreSQL has hundreds of files for each database


class ServerMissing(Exception):
    """The server is not installed on this machine. The message contains the command that installs it."""

    def __init__(self, package: str) -> None:
        super().__init__(
            f"apt-get install --no-install-recommends {package}   (or, with all other servers: scripts/setup servers)"
        )


@functools.cache
def _folder_of_this_run() -> Path:
    """Create the folder of this test process. It is removed when the process ends, even by SIGKILL."""
    # Not below pytest's temporary folder: other users cannot read that, and its path is too long for a Unix socket.
    is_shared = Path(tempfile.gettempdir()).stat().st_mode & stat.S_IWOTH
    folder = Path(tempfile.mkdtemp(prefix="urlshortener-", dir=None if is_shared else "/tmp"))
    folder.chmod(0o711)
    _keepers_of_folders.append(_keep(folder, ["sleep", "infinity"]))
    return folder


# A reference to each process keeps its standard input open. When that closes, the process removes its folder.
_keepers_of_folders: list[subprocess.Popen[bytes]] = []


def _keep(folder: Path, command: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    script = [sys.executable, "-I", "-S", subreaper.__file__, str(folder)]
    # In a new session, so that Ctrl-C in a terminal reaches only the tests.
    return subprocess.Popen([*script, *command], stdin=subprocess.PIPE, start_new_session=True, **options)


class Server(ABC):
    """A server on loopback with its own temporary folder and ports that survive restarts.

    All methods block. `start` and `stop` can take seconds, so in an event loop call them with `asyncio.to_thread`.
    The server is killed when the test process ends, even by SIGKILL (subreaper.py).

    If root runs the tests, the server runs as `system_user`, because PostgreSQL refuses to run as root.
    """

    host = "127.0.0.1"
    system_user: str | None = None
    start_seconds = 30.0
    stop_seconds = 20.0
    stop_signal = signal.SIGTERM

    def __init__(self, name: str) -> None:
        self.name = name
        self.folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=_folder_of_this_run()))
        self.folder.chmod(0o755)
        self.log = self.folder / "log"
        self.is_paused = False
        self._keeper: subprocess.Popen[bytes] | None = None

    @abstractmethod
    def _command(self) -> Sequence[str]:
        """Return the command that runs the server in the foreground."""

    @abstractmethod
    def _answers(self) -> bool:
        """Return whether the server is ready for requests."""

    def _environment(self) -> Mapping[str, str]:
        return {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        """Start or restart the server with the same ports and data, and wait until it is ready."""
        self.launch()
        self.wait_until_it_answers()

    def launch(self) -> None:
        """Start the server's process, without waiting until it is ready. It can then be stopped, killed or paused."""
        assert not self.is_running, f"{self.name} is already running"
        self.is_paused = False
        with self.log.open("ab") as log:
            command = [*self._as_user(), *self._command()]
            environment = self._whole_environment()
            self._keeper = _keep(self.folder, command, stdout=log, stderr=log, cwd=self.folder, env=environment)
        wait_until(lambda: bool(self.pids) or not self.is_running, f"{self.name} has a process", self.start_seconds)

    def wait_until_it_answers(self) -> None:
        def answers_or_ended() -> bool:
            return not self.is_running or self._answers()

        try:
            wait_until(answers_or_ended, f"{self.name} answers", within_seconds=self.start_seconds)
            assert self.is_running, f"{self.name} ended while it started"
        except AssertionError as error:
            raise AssertionError(f"{error}. The end of its log:\n{self.log_tail()}") from None

    @property
    def is_running(self) -> bool:
        """Whether the process exists. It may be paused."""
        return self._keeper is not None and self._keeper.poll() is None

    @property
    def pids(self) -> list[int]:
        """The ids of its processes, parents first."""
        return [] if self._keeper is None else descendants(self._keeper.pid)

    def stop(self) -> None:
        """Stop the server gracefully, as an operator would."""
        if self._keeper is None or not self.is_running:
            return
        self.resume()
        self._keeper.send_signal(self.stop_signal)
        try:
            self._keeper.wait(self.stop_seconds)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.name} does not stop. The end of its log:\n{self.log_tail()}") from None

    def kill(self) -> None:
        """Send SIGKILL to all of its processes. Data that it has written survives, even without fsync."""
        if self._keeper is not None and self.is_running:
            signal_all(self._keeper.pid, signal.SIGKILL)
            self._keeper.wait(self.stop_seconds)

    def pause(self) -> None:
        """Send SIGSTOP to all of its processes: the kernel still accepts connections, but nothing responds."""
        if self._keeper is not None:
            signal_all(self._keeper.pid, signal.SIGSTOP)
            self.is_paused = True

    def resume(self) -> None:
        if self._keeper is not None:
            signal_all(self._keeper.pid, signal.SIGCONT)
            self.is_paused = False

    def close(self) -> None:
        """Kill the server and remove its folder."""
        if self._keeper is not None and self._keeper.stdin is not None:
            with contextlib.suppress(BrokenPipeError):
                self._keeper.stdin.close()
            self._keeper.wait(_REMOVAL_SECONDS)
        shutil.rmtree(self.folder, ignore_errors=True)

    def log_tail(self, lines: int = 40) -> str:
        """Return the last lines of the server's log."""
        text = self.log.read_text(errors="replace") if self.log.exists() else ""
        return "\n".join(text.splitlines()[-lines:])

    def _run(self, *command: str | Path, stdin: str = "", limit_seconds: float = 60, **environment: str) -> str:
        """Run a command as the server's user, and return its output."""
        try:
            return subprocess.run(
                [*self._as_user(), *map(str, command)],
                input=stdin,
                capture_output=True,
                text=True,
                check=True,
                cwd=self.folder,
                env={**self._whole_environment(), **environment},
                timeout=limit_seconds,
            ).stdout.strip()
        except subprocess.CalledProcessError as error:
            raise AssertionError(f"{command[0]} failed: {error.stdout}{error.stderr}") from None

    def _own_folder(self, name: str) -> Path:
        """Create a folder that only the server's user may read."""
        folder = self.folder / name
        folder.mkdir(mode=0o700)
        if os.geteuid() == 0 and self.system_user:
            shutil.chown(folder, self.system_user, pwd.getpwnam(self.system_user).pw_gid)
        return folder

    def _as_user(self) -> list[str]:
        if os.geteuid() != 0 or self.system_user is None:
            return []
        return ["setpriv", f"--reuid={self.system_user}", f"--regid={self.system_user}", "--init-groups", "--"]

    def _whole_environment(self) -> dict[str, str]:
        path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        return {"PATH": path, "LANG": "C.UTF-8", "HOME": str(self.folder), **self._environment()}
