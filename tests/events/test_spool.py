"""Every event that was appended to the spool is on disk, and can be taken again until it is marked as done."""

import asyncio
import errno
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from tests.events.long_spool import create_dead_spool, measure_drain
from tests.events.spools import (
    AT,
    append_event,
    fixed_clock,
    identities,
    open_spool,
    simulate_kill,
    take_all,
    take_identities,
)
from urlshortener.events.spool.spool import SpoolBatch
from urlshortener.telemetry import EVENTS_UNSPOOLED, SPOOL_TORN


async def test_an_event_is_in_the_file_when_its_future_is_done(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool, "hello-cat")
    written = b"".join(path.read_bytes() for path in tmp_path.glob("*/*.frames"))
    assert b'"code":"hello-cat"' in written


async def test_events_of_one_event_loop_iteration_are_written_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool = open_spool(tmp_path)
    writes: list[int] = []
    write = os.write

    def recorded_write(file: int, data: bytes) -> int:
        writes.append(len(data))
        return write(file, data)

    monkeypatch.setattr("urlshortener.events.spool.segment.os.write", recorded_write)
    futures = [append_event(spool) for _ in range(64)]
    assert not writes
    await asyncio.gather(*futures)
    assert len(writes) == 1
    (batch,) = await take_all(spool)
    assert batch.count == 64


@pytest.mark.parametrize("disk_is_full", [False, True])
async def test_events_with_long_headers_do_not_make_batches_too_large(tmp_path: Path, disk_is_full: bool) -> None:
    """A consumer may have a thousand batches in memory, so the size of each is limited."""
    spool = open_spool(tmp_path)
    if disk_is_full:
        spool._max_bytes = 0
    for at_once in (300, 20, 20):
        futures = [spool.append("cat", AT, "é" * 512, "192.0.2.0", "é" * 1024, "9f2c") for _ in range(at_once)]
        await asyncio.gather(*futures)
    batches = await take_all(spool)
    assert {identity for batch in batches for identity in identities(batch)} == {(spool.epoch, n) for n in range(340)}
    assert max(len(batch.body) for batch in batches) <= 256 * 1024
    assert len(batches) < 10


async def test_events_that_are_not_done_are_taken_again_after_a_rewind(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    for _ in range(3):
        await append_event(spool)
    first, second, third = [await spool.take(1) for _ in range(3)]
    spool.done(second)
    spool.done(first)
    spool.rewind()
    (again,) = await take_all(spool)
    assert identities(again) == identities(third)
    spool.done(again)
    assert spool.unsent == 0


async def test_the_events_of_a_killed_process_keep_their_epoch_and_numbers_in_the_next_process(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    for _ in range(5):
        await append_event(dead)
    epoch = dead.epoch
    simulate_kill(dead)
    spool = open_spool(tmp_path)
    assert spool.epoch != epoch
    await append_event(spool)
    assert await take_identities(spool) == {(epoch, seq) for seq in range(5)} | {(spool.epoch, 0)}


async def test_the_spool_of_a_running_process_is_not_adopted(tmp_path: Path) -> None:
    alive, other = open_spool(tmp_path), open_spool(tmp_path)
    await append_event(alive)
    assert await take_all(other) == []
    assert len(await take_all(alive)) == 1


async def test_closing_a_spool_whose_events_are_all_done_removes_its_folder(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    spool.end_epoch()
    for batch in await take_all(spool):
        spool.done(batch)
    assert spool.unsent == 0
    spool.close()
    assert list(tmp_path.iterdir()) == []


async def test_a_write_torn_at_any_byte_leaves_earlier_frames_readable(tmp_path: Path) -> None:
    """The test cuts the last write at every byte, as a killed process might leave it."""
    dead = open_spool(tmp_path / "made")
    await append_event(dead)
    await append_event(dead)
    whole = next((tmp_path / "made").glob("*/*.frames"))
    before = whole.stat().st_size
    await append_event(dead)
    content, epoch = whole.read_bytes(), dead.epoch
    simulate_kill(dead)
    for length in range(before, len(content) + 1):
        folder = tmp_path / str(length) / epoch
        folder.mkdir(parents=True)
        (folder / whole.name).write_bytes(content[:length])
        spool = open_spool(folder.parent)
        expected = {(epoch, 0), (epoch, 1)} | ({(epoch, 2)} if length == len(content) else set())
        assert await take_identities(spool) == expected, length
        spool.close()


async def test_a_damaged_frame_is_quarantined_and_the_others_are_read(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    for _ in range(3):
        await append_event(dead)
    path = next(tmp_path.glob("*/*.frames"))
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 0xFF
    path.write_bytes(content)
    epoch = dead.epoch
    simulate_kill(dead)
    torn = SPOOL_TORN._value.get()
    spool = open_spool(tmp_path)
    assert await take_identities(spool) == {(epoch, 0), (epoch, 2)}
    assert SPOOL_TORN._value.get() == torn + 1
    assert len(list((tmp_path / "quarantine").iterdir())) == 1


async def test_a_partial_write_is_completed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    spool = open_spool(tmp_path)
    write = os.write
    monkeypatch.setattr("urlshortener.events.spool.segment.os.write", lambda file, data: write(file, data[:7]))
    await append_event(spool)
    monkeypatch.undo()
    assert await take_identities(spool) == {(spool.epoch, 0)}


async def test_events_wait_in_memory_while_the_disk_is_full(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    write = os.write

    def fail_as_full(file: int, data: Any) -> int:
        """Write a part and then fail, as the kernel does when the disk becomes full."""
        if len(data) > 50:
            return write(file, data[:50])
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("urlshortener.events.spool.segment.os.write", fail_as_full)
    await asyncio.wait_for(append_event(spool), 1)
    monkeypatch.undo()
    await append_event(spool)
    assert await take_identities(spool) == {(spool.epoch, seq) for seq in range(3)}


async def test_events_wait_in_memory_when_the_file_has_reached_its_maximum_size(tmp_path: Path) -> None:
    """A child process sets RLIMIT_FSIZE. Its appends must still complete, and it must be able to take all events."""
    script = f"""
import asyncio, resource, signal
from pathlib import Path
from tests.events.test_spool import append_event, open_spool, take_all
from urlshortener.telemetry import EVENTS_UNSPOOLED
signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096))
async def main():
    spool = open_spool(Path({str(tmp_path)!r}))
    for _ in range(100):
        await asyncio.wait_for(append_event(spool), 5)
    batches = await take_all(spool)
    print(sum(batch.count for batch in batches), batches[0].first_seq > 0, EVENTS_UNSPOOLED._value.get())
asyncio.run(main())
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout == "100 True 0.0\n", done.stderr
    found = sorted(seq for _, seq in await take_identities(open_spool(tmp_path)))
    assert 0 < len(found) < 100, "only the events in the file remain after the process has ended"
    assert found == list(range(len(found)))


async def test_events_beyond_the_disk_and_memory_limits_are_counted_as_lost(tmp_path: Path) -> None:
    lost = EVENTS_UNSPOOLED._value.get()
    spool = open_spool(tmp_path, max_bytes=20_000)
    for _ in range(30_000):
        append_event(spool)
    await append_event(spool)
    taken = await take_identities(spool)
    missing = EVENTS_UNSPOOLED._value.get() - lost
    assert missing > 0
    assert len(taken) + missing == 30_001
    on_disk = sum(path.stat().st_size for path in tmp_path.glob("*/*.frames"))
    assert on_disk <= 20_000


async def test_draining_a_long_spool_needs_little_memory(tmp_path: Path) -> None:
    """The spool has 64 MiB. `python -m tests.events.long_spool 1024` tests 1 GiB, with a real RabbitMQ."""
    events = create_dead_spool(tmp_path, 64)
    done = await measure_drain(tmp_path, None, 60)
    assert done.events == events > 150_000
    assert done.memory_growth_mib < 16
    assert not list(tmp_path.glob("*-AAAA*"))


async def test_the_last_batch_of_an_adopted_epoch_is_marked_as_the_last(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    for _ in range(3):
        await append_event(dead)
    simulate_kill(dead)
    spool = open_spool(tmp_path)
    assert [(await spool.take(1)).last_of_epoch for _ in range(3)] == [False, False, True]


async def test_each_batch_contains_the_highest_sequence_number_of_its_epoch(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    for _ in range(3):
        await append_event(spool)
    first = await spool.take(1)
    await append_event(spool)
    assert [first.highest_seq, *[batch.highest_seq for batch in await take_all(spool, 1)]] == [2, 3, 3, 3]


@pytest.mark.parametrize("killed", [False, True])
async def test_an_empty_batch_marks_the_end_of_an_epoch_whose_events_are_all_done(tmp_path: Path, killed: bool) -> None:
    spool = open_spool(tmp_path)
    epoch = spool.epoch
    for _ in range(3):
        await append_event(spool)
        spool.done(await spool.take())
    if killed:
        spool._save_cursors()
        simulate_kill(spool)
        spool = open_spool(tmp_path)
    else:
        spool.end_epoch()
    assert spool.unsent == 1
    end = await spool.take()
    assert (end.epoch, end.first_seq, end.count, end.body) == (epoch, 3, 0, b"")
    assert (end.last_of_epoch, end.highest_seq) == (True, 2)
    spool.rewind()
    assert await take_all(spool) == [end], "the end marker must be sent again until it is done"
    spool.done(end)
    assert spool.unsent == 0
    assert await take_all(spool) == []


def _on_disk(folder: Path, code: str) -> bool:
    return any(code.encode() in path.read_bytes() for path in folder.rglob("*") if path.is_file())


async def _until_gone(folder: Path, code: str) -> None:
    async with asyncio.timeout(5):
        while _on_disk(folder, code):
            await asyncio.sleep(0.001)


@pytest.fixture
def _deletes_quickly(monkeypatch: pytest.MonkeyPatch) -> None:
    """Delete events some milliseconds after they are done, instead of within two minutes."""
    monkeypatch.setattr("urlshortener.events.spool.spool._SAVE_CURSOR_SECONDS", 0.001)
    monkeypatch.setattr("urlshortener.events.spool.spool._RETIRE_SECONDS", 0.01)


@pytest.mark.usefixtures("_deletes_quickly")
async def test_done_events_are_deleted_from_disk_even_if_no_more_events_arrive(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    for code in ("cat", "dog"):  # in the second iteration, the current segment is new and empty
        await append_event(spool, code)
        assert _on_disk(tmp_path, code)
        spool.done(await spool.take())
        await _until_gone(tmp_path, code)


@pytest.mark.usefixtures("_deletes_quickly")
async def test_done_events_are_deleted_from_disk_while_newer_events_are_not_done(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool, "cat")
    async with asyncio.timeout(5):
        while _on_disk(tmp_path, "cat"):
            await append_event(spool, "dog")
            spool.done(await spool.take(1))
            await asyncio.sleep(0.001)
    assert spool.unsent == 1


async def test_a_long_outage_does_not_leave_many_files(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    for _ in range(100):
        await append_event(spool)
        spool._own.retire_segment()
    assert len(list(tmp_path.glob("*/*.frames"))) == 2


async def test_events_are_written_to_the_current_segment_if_no_new_one_can_be_created(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    spool.done(await spool.take())

    def refused(*_: object) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    with monkeypatch.context() as patch:
        patch.setattr("urlshortener.events.spool.epoch_queue.Segment.create", refused)
        spool._own.retire_segment()
        await append_event(spool)
    assert not spool._overflow
    assert await take_identities(spool) == {(spool.epoch, 1)}


async def test_the_end_marker_of_a_killed_epoch_is_correct_although_all_its_events_were_deleted(
    tmp_path: Path,
) -> None:
    dead = open_spool(tmp_path)
    for _ in range(3):
        await append_event(dead)
        dead.done(await dead.take())
    dead._own.retire_segment()
    assert not _on_disk(tmp_path, "cat")
    simulate_kill(dead)
    end = await open_spool(tmp_path).take()
    assert (end.epoch, end.first_seq, end.count, end.last_of_epoch) == (dead.epoch, 3, 0, True)


async def test_an_event_appended_after_the_end_of_the_epoch_is_sent_as_its_last(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    spool.end_epoch()
    spool.done(await spool.take())
    await append_event(spool)
    last = await spool.take()
    assert (last.first_seq, last.count, last.last_of_epoch) == (1, 1, True)


async def test_the_end_marker_of_an_epoch_older_than_a_week_is_not_sent(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    await append_event(dead)
    dead.done(await dead.take())
    dead._save_cursors()
    simulate_kill(dead)
    spool = open_spool(tmp_path, clock=lambda: fixed_clock() + 8 * 86400)
    assert await take_all(spool) == []
    assert spool.unsent == 0


async def test_events_older_than_a_week_are_quarantined_instead_of_sent(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    await append_event(dead)
    simulate_kill(dead)
    spool = open_spool(tmp_path, clock=lambda: fixed_clock() + 8 * 86400)
    assert await take_all(spool) == []
    assert len(list((tmp_path / "quarantine").glob("*.old"))) == 1


async def test_a_spool_written_by_version_0_1_0_can_be_read(tmp_path: Path) -> None:
    """The test contains the exact bytes that version 0.1.0 wrote: three events, of which the first is done."""
    epoch = "01a207d9217b-sfCY48tKVGVTJa8j"
    frames = b""
    for seq, crc in enumerate((b"1{\x86\xe9", b"\x97@\x9c\xc6", b"\xf0\xe3\xadK")):
        frames += b"USF1" + crc + b"\xde\0\0\0\x01\0\0\0" + bytes([seq]) + bytes(7) + b"{!\xd9\x07\xa2\x01\0\0"
        frames += (
            b'{"event_id":"01a207d9-217b-7ef6-b74d-89150000000%d","code":"%b","accessed_at":"2026-11-23T10:00:00.123456Z",'
            b'"user_agent":null,"ip_address":null,"referer":null,"visitor":null,"epoch":"%b","seq":%d}'
        ) % (seq, (b"cat", b"dog", b"eel")[seq], epoch.encode(), seq)
    (tmp_path / epoch).mkdir()
    (tmp_path / epoch / "lock").touch()
    (tmp_path / epoch / f"{0:020d}.frames").write_bytes(frames)
    (tmp_path / epoch / "cursor").write_bytes(
        bytes(8) + b"\xfe" + bytes(7) + b"-MZ\x06" + b"\x03" + bytes(7) + b"{!\xd9\x07\xa2\x01\0\0\x07j2<"
    )
    (batch,) = await take_all(open_spool(tmp_path))
    assert identities(batch) == [(epoch, 1), (epoch, 2)]
    assert (batch.highest_seq, batch.last_of_epoch) == (2, True)


async def test_a_spool_in_an_unknown_format_is_not_changed(tmp_path: Path) -> None:
    folder = tmp_path / "019300000000-AAAAAAAAAAAAAAAA"
    folder.mkdir()
    (folder / f"{0:020d}.frames").write_bytes(b"USF9 and what comes after")
    spool = open_spool(tmp_path)
    await append_event(spool)
    assert await take_identities(spool) == {(spool.epoch, 0)}
    assert (folder / f"{0:020d}.frames").exists()


def test_all_events_reported_as_written_survive_sigkill(tmp_path: Path) -> None:
    """Kills a process several times while it appends."""
    script = f"""
import asyncio
from pathlib import Path
from tests.events.test_spool import append_event, open_spool
async def main():
    spool = open_spool(Path({str(tmp_path)!r}))
    seq = 0
    while True:
        futures = [append_event(spool) for _ in range(seq % 7 + 1)]
        await asyncio.gather(*futures)
        seq += len(futures)
        print(spool.epoch, seq, flush=True)
asyncio.run(main())
"""
    reported: dict[str, int] = {}
    for lines in range(1, 60, 12):
        with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True) as writer:
            assert writer.stdout is not None
            lines_read = [writer.stdout.readline() for _ in range(lines)]
            writer.send_signal(signal.SIGKILL)
            lines_read += writer.stdout.readlines()
            epoch, events = next(line for line in reversed(lines_read) if line.endswith("\n")).split()
            reported[epoch] = int(events)

    async def found() -> set[tuple[str, int]]:
        return await take_identities(open_spool(tmp_path))

    identities_found = asyncio.run(found())
    for epoch, count in reported.items():
        assert {(epoch, seq) for seq in range(count)} <= identities_found


class SpoolModel(RuleBasedStateMachine):
    """Appends and takes events and marks them as done, in any order, with rewinds, restarts and kills."""

    folder: Path

    def __init__(self) -> None:
        super().__init__()
        self.loop = asyncio.new_event_loop()
        self.root = type(self).folder / str(len(list(type(self).folder.iterdir())))
        self.root.mkdir()
        self.spool = open_spool(self.root)
        self.appended: set[tuple[str, int]] = set()
        self.done: set[tuple[str, int]] = set()
        self.out: list[SpoolBatch] = []
        self.next_seq = 0

    def teardown(self) -> None:
        self.rewind()
        while (batch := self._take(256)) is not None:
            self._finish(batch)
        self.spool.close()
        self.loop.close()
        assert self.done == self.appended

    def _take(self, max_events: int) -> SpoolBatch | None:
        return self.spool._take(max_events)

    def _finish(self, batch: SpoolBatch) -> None:
        async def done() -> None:
            self.spool.done(batch)

        self.loop.run_until_complete(done())
        self.done |= set(identities(batch))

    @rule(count=st.integers(1, 5))
    def append(self, count: int) -> None:
        async def append() -> None:
            await asyncio.gather(*(append_event(self.spool) for _ in range(count)))

        self.loop.run_until_complete(append())
        self.appended |= {(self.spool.epoch, self.next_seq + n) for n in range(count)}
        self.next_seq += count

    @rule(max_events=st.integers(1, 8))
    def take(self, max_events: int) -> None:
        batch = self._take(max_events)
        if batch is not None:
            assert set(identities(batch)) <= self.appended
            assert not set(identities(batch)) & {i for out in self.out for i in identities(out)}
            self.out.append(batch)

    @rule(position=st.integers(0, 24))
    def finish(self, position: int) -> None:
        # No precondition: the same steps do not always take the same batches, and Hypothesis would report that.
        if self.out:
            self._finish(self.out.pop(position % len(self.out)))

    @rule()
    def rewind(self) -> None:
        self.spool.rewind()
        self.out.clear()

    @rule()
    def retire(self) -> None:
        self.spool._own.retire_segment()

    @rule(cleanly=st.booleans())
    def restart(self, cleanly: bool) -> None:
        if cleanly:
            self.spool.close()
        else:
            simulate_kill(self.spool)
        self.spool = open_spool(self.root)
        self.out.clear()
        self.next_seq = 0

    @invariant()
    def unsent_includes_all_events_that_are_not_done(self) -> None:
        left = len(self.appended - self.done)
        # `unsent` counts all epochs that still wait for adoption as one event.
        assert self.spool.unsent >= (min(left, 1) if self.spool._adopted.has_more else left)


def test_no_sequence_of_operations_loses_or_invents_events(tmp_path: Path) -> None:
    from hypothesis.stateful import run_state_machine_as_test

    class Model(SpoolModel):
        folder = tmp_path

    run_state_machine_as_test(
        Model,
        settings=settings(
            max_examples=60, stateful_step_count=25, deadline=None, suppress_health_check=list(HealthCheck)
        ),
    )
