"""Kills a process at every system call of the spool, to check that no event is lost.

A child process does everything that a spool can do: it adopts the spool of a dead process, appends events, starts and
deletes segments, takes batches, marks them as done, and closes the spool. The test runs it again and again, and kills
it at its first system call, then at its second, and so on. Each time, the next process must find every event whose
append had completed, unless the event was done.

The test has two variants: the child is killed after the system call, or before it. In the second variant, half of the
data is written if the call is a write.
"""

import asyncio
import fcntl
import json
import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.events.spools import append_event, identities, open_spool, simulate_kill, take_identities
from urlshortener.events.spool import epoch_queue
from urlshortener.events.spool.spool import Spool

_CALLS = ("open", "write", "pwrite", "ftruncate", "close", "unlink", "rmdir", "mkdir", "rename")
_MAX_CALLS = 1000  # more than the child makes


class _CrashPoint:
    """Ends this process at its n-th system call.

    If `moment` is "after", the call is made first. If it is "before", only the first half of a write is made.
    """

    def __init__(self, at: int, moment: str) -> None:
        self.left = at
        self.moment = moment

    def wrap(self, call: Callable[..., Any]) -> Callable[..., Any]:
        def call_or_exit(*arguments: Any, **options: Any) -> Any:
            self.left -= 1
            if self.left:
                return call(*arguments, **options)
            if self.moment == "after":
                call(*arguments, **options)
            elif call is _write:
                call(arguments[0], arguments[1][: len(arguments[1]) // 2])
            os._exit(9)

        return call_or_exit


_write = os.write


def _use_spool(folder: Path, report_fd: int, crash_point: _CrashPoint) -> None:
    """Do everything that a spool can do, and report to the parent which events were requested, answered and done."""

    def report(what: str, events: list[tuple[str, int]]) -> None:
        _write(report_fd, (json.dumps([what, events]) + "\n").encode())

    async def run() -> None:
        spool = open_spool(folder, max_bytes=8_000)

        async def append(round_: int) -> None:
            events = [(spool.epoch, 3 * round_ + n) for n in range(3)]
            report("requested", events)
            await asyncio.gather(*[append_event(spool) for _ in events])
            report("answered", events)

        for round_ in range(8):
            await append(round_)
            if round_ % 3 == 1:
                _take_and_mark_done(spool, report, 2)
        _take_and_mark_done(spool, report, 100)
        spool._retire_segment()  # all events are done, so the segment is deleted at once
        await append(8)
        await append(9)
        _take_and_mark_done(spool, report, 1)
        spool._retire_segment()  # some events are not done, so the segment is deleted later
        await append(10)
        spool.rewind()
        _take_and_mark_done(spool, report, 100)
        spool._save_cursors()
        spool.end_epoch()
        _take_and_mark_done(spool, report, 100)
        spool.close()

    for name in _CALLS:
        setattr(os, name, crash_point.wrap(getattr(os, name)))
    fcntl.flock = crash_point.wrap(fcntl.flock)
    asyncio.run(run())


def _take_and_mark_done(spool: Spool, report: Callable[[str, list[tuple[str, int]]], None], max_batches: int) -> None:
    for _ in range(max_batches):
        batch = spool._take(4)
        if batch is None:
            return
        report("done", identities(batch))
        spool.done(batch)


def _run_child(folder: Path, crash_point: _CrashPoint) -> tuple[int, dict[str, set[tuple[str, int]]]]:
    """Run `_use_spool` in a child process. Returns its exit code and its reports."""
    reading, report_fd = os.pipe()
    child = os.fork()
    if not child:
        code = 1
        try:
            os.close(reading)
            _use_spool(folder, report_fd, crash_point)
            code = 0
        finally:
            os._exit(code)
    os.close(report_fd)
    with os.fdopen(reading) as pipe:
        reported: dict[str, set[tuple[str, int]]] = {"requested": set(), "answered": set(), "done": set()}
        for line in pipe:
            what, events = json.loads(line)
            reported[what].update((epoch, seq) for epoch, seq in events)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), reported


async def _leave_dead_epoch(folder: Path) -> set[tuple[str, int]]:
    """Create the spool of a killed process whose last write is incomplete, and return its events."""
    dead = open_spool(folder, max_bytes=8_000)
    for _ in range(5):
        await append_event(dead)
    events = {(dead.epoch, seq) for seq in range(5)}
    simulate_kill(dead)
    (*_, last) = sorted(folder.glob("*/*.frames"))
    with last.open("ab") as file:
        file.write(b"USF1 torn")
    return events


@pytest.mark.parametrize("moment", ["before", "after"])
def test_a_kill_at_any_system_call_neither_loses_nor_invents_events(tmp_path: Path, moment: str) -> None:
    template = tmp_path / "template"
    adopted_events = asyncio.run(_leave_dead_epoch(template))
    for point in range(1, _MAX_CALLS):
        folder = tmp_path / str(point)
        shutil.copytree(template, folder)
        code, reported = _run_child(folder, _CrashPoint(point, moment))
        found = asyncio.run(_find_events(folder))
        where = f"killed {moment} call {point}"
        assert code in (0, 9), where
        assert reported["answered"] | adopted_events <= found | reported["done"], f"lost: {where}"
        assert found <= reported["requested"] | adopted_events, f"invented: {where}"
        if code == 0:
            assert point > 40, "too few calls"
            assert reported["done"] == reported["answered"] | adopted_events
            assert not found
            return
        shutil.rmtree(folder)
    raise AssertionError("the child never finished")


async def _find_events(folder: Path) -> set[tuple[str, int]]:
    """Return the events that the next process takes, and check that the process after it takes the same ones."""
    spool = open_spool(folder)
    found = await take_identities(spool)
    simulate_kill(spool)
    again = open_spool(folder)
    assert await take_identities(again) == found
    simulate_kill(again)
    return found


def test_the_child_can_be_killed_at_every_kind_of_system_call_that_the_spool_uses() -> None:
    """If this fails, add the new system call to _CALLS."""
    only_reading = ("diagnostics", "spool_copy")  # these modules do not change the spool
    sources = [
        path.read_text() for path in Path(epoch_queue.__file__).parent.glob("*.py") if path.stem not in only_reading
    ]
    used = {word.split("(")[0] for source in sources for word in source.split("os.")[1:] if "(" in word[:12]}
    assert used - {"pread", "fstat", "strerror"} <= set(_CALLS)
