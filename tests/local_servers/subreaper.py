"""Runs a server and kills all of its processes afterwards. server.py starts it as `subreaper.py FOLDER COMMAND…`.

This process is a "subreaper": the kernel makes it the parent of orphaned descendants. So it can find every process that
the server started, including daemons in other process groups. It kills them

- when the server's main process ends;
- when standard input is closed, because the tests have ended or were killed. Then it also removes the folder.

It imports only the standard library, so that it starts within milliseconds.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import sys
import threading
import time
from pathlib import Path

_PR_SET_CHILD_SUBREAPER = 36
_FORWARDED_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT)


def descendants(ancestor: int) -> list[int]:
    """Return the ids of all descendants of a process, parents before their children."""
    children: dict[int, list[int]] = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            with contextlib.suppress(OSError):  # the process has ended
                state, parent = (entry / "stat").read_text().rpartition(")")[2].split()[:2]
                if state != "Z":
                    children.setdefault(int(parent), []).append(int(entry.name))
    found: list[int] = []
    generation = children.get(ancestor, [])
    while generation:
        found += generation
        generation = [pid for parent in generation for pid in children.get(parent, [])]
    return found


def signal_all(ancestor: int, number: signal.Signals) -> None:
    """Send a signal to every descendant, including those that start in the meantime."""
    reached: set[int] = set()
    while new := set(descendants(ancestor)) - reached:
        for pid in new:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        reached |= new


def _remove(folder: Path) -> None:
    for _ in range(100):  # processes that are still ending may write files
        shutil.rmtree(folder, ignore_errors=True)
        if not folder.exists():
            return
        time.sleep(0.1)


def _keep(folder: Path, command: list[str]) -> int:
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    abandoned = threading.Event()
    signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED_SIGNALS)  # until they can be forwarded
    server = os.posix_spawnp(command[0], command, os.environ, setsigmask=(), setsigdef=(signal.SIGINT, signal.SIGQUIT))
    for number in _FORWARDED_SIGNALS:
        signal.signal(number, lambda number, _: os.kill(server, number))

    def wait_for_the_end_of_the_tests() -> None:
        while os.read(0, 1):
            pass
        abandoned.set()
        signal_all(os.getpid(), signal.SIGKILL)

    threading.Thread(target=wait_for_the_end_of_the_tests, daemon=True).start()
    # Only in the main thread: a signal that another thread receives would not interrupt `os.wait`.
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _FORWARDED_SIGNALS)
    status = 0
    with contextlib.suppress(ChildProcessError):  # raised when there are no more children
        while True:
            pid, ended = os.wait()
            if pid == server:
                status = ended
                signal_all(os.getpid(), signal.SIGKILL)
    if abandoned.is_set():
        _remove(folder)
    return 0 if os.waitstatus_to_exitcode(status) == 0 else 1


if __name__ == "__main__":
    os._exit(_keep(Path(sys.argv[1]), sys.argv[2:]))
