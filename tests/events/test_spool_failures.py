"""The spool when the disk is full, unreadable or damaged. No event on disk may be skipped forever."""

import asyncio
import errno
import json
import os
import resource
import subprocess
import sys
from pathlib import Path
from typing import Any, NoReturn

import pytest

from tests.events.spools import append_event, fixed_clock, open_spool, simulate_kill, take_all, take_identities
from urlshortener.events.spool.adoption import MAX_ADOPTED
from urlshortener.events.spool.spool import Spool
from urlshortener.telemetry import EVENTS_UNSPOOLED, SPOOL_TORN

_DAY_SECONDS = 86_400


def fail_as_full(*_: object) -> NoReturn:
    raise OSError(errno.ENOSPC, "No space left on device")


async def spool_with_first_event_in_memory(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Spool:
    """Return a spool whose first event is only in memory, while later ones are on disk.

    The first event is taken but not done. The next write begins a new segment.
    """
    spool = open_spool(folder, max_bytes=4000)
    with monkeypatch.context() as patch:
        patch.setattr("urlshortener.events.spool.segment.os.write", fail_as_full)
        await append_event(spool)
    assert (await spool.take(1)).first_seq == 0
    while spool._own.bytes_on_disk < 1000:
        await append_event(spool)
    return spool


async def test_events_in_memory_are_written_as_soon_as_the_disk_accepts_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool = open_spool(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr("urlshortener.events.spool.segment.os.write", fail_as_full)
        for _ in range(100):
            await append_event(spool)
    await append_event(spool)
    epoch = spool.epoch
    simulate_kill(spool)
    after = open_spool(tmp_path)
    batches = await take_all(after, 1000)
    assert sorted(seq for batch in batches for seq in range(batch.first_seq, batch.first_seq + batch.count)) == [
        *range(101)
    ]
    assert {batch.highest_seq for batch in batches} == {100}, "the newest event is written before the others"
    assert {batch.epoch for batch in batches} == {epoch}


async def test_events_in_memory_are_taken_in_large_batches(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("urlshortener.events.spool.segment.os.write", fail_as_full)
    spool = open_spool(tmp_path)
    for _ in range(600):
        await append_event(spool)
    first, second = await spool.take(256), await spool.take(256)
    assert [(batch.first_seq, batch.count) for batch in (first, second)] == [(0, 256), (256, 256)]
    assert len(json.loads(b"[%b]" % second.body)) == 256
    spool.done(second)
    spool.rewind()
    assert [(batch.first_seq, batch.count) for batch in await take_all(spool, 256)] == [(0, 256), (512, 88)]
    assert spool.unsent == 344


async def test_events_in_memory_are_written_on_close_and_found_by_the_next_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An event with a higher sequence number is already done, but the event in memory is not."""
    spool = await spool_with_first_event_in_memory(tmp_path, monkeypatch)
    epoch, count = spool.epoch, spool.unsent
    from_disk = await spool.take(1)
    assert from_disk.first_seq == 1
    spool.done(from_disk)
    spool.close()
    after = open_spool(tmp_path)
    assert after.unsent > 0
    assert await take_identities(after) == {(epoch, 0)} | {(epoch, seq) for seq in range(2, count)}


async def test_unsent_is_zero_only_after_all_events_of_an_adopted_epoch_are_done(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool = await spool_with_first_event_in_memory(tmp_path, monkeypatch)
    spool.close()
    after = open_spool(tmp_path)
    batches = await take_all(after, 1)
    for batch in batches:
        assert after.unsent > 0
        after.done(batch)
    assert after.unsent == 0


async def test_an_incomplete_write_that_cannot_be_truncated_does_not_damage_other_events(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    write = os.write
    with monkeypatch.context() as patch:
        patch.setattr(
            "urlshortener.events.spool.segment.os.write",
            lambda file, data: write(file, data[:50]) if len(data) > 50 else fail_as_full(),
        )
        patch.setattr("urlshortener.events.spool.segment.os.ftruncate", fail_as_full)
        patch.setattr("urlshortener.events.spool.overflow_buffer.MAX_BYTES_IN_MEMORY", 0)
        await append_event(spool)
    await append_event(spool)
    epoch = spool.epoch
    assert await take_identities(spool) == {(epoch, 0), (epoch, 2)}
    simulate_kill(spool)
    assert await take_identities(open_spool(tmp_path)) == {(epoch, 0), (epoch, 2)}


async def _leave_dead_epoch(folder: Path) -> str:
    """Create the spool of a killed process with one event, and return its epoch."""
    dead = open_spool(folder)
    await append_event(dead)
    simulate_kill(dead)
    return dead.epoch


async def test_old_events_that_cannot_be_quarantined_stay_in_the_spool_and_do_not_block_others(tmp_path: Path) -> None:
    (tmp_path / "quarantine").write_text("no folder")
    old_epoch = await _leave_dead_epoch(tmp_path)
    spool = open_spool(tmp_path, clock=lambda: fixed_clock() + 8 * _DAY_SECONDS)
    assert await take_all(spool) == []
    spool.close()
    (tmp_path / "quarantine").unlink()
    assert await take_identities(open_spool(tmp_path)) == {(old_epoch, 0)}


async def test_an_epoch_that_cannot_be_read_is_tried_again_after_a_minute(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old_epoch = await _leave_dead_epoch(tmp_path)
    now = fixed_clock()
    with monkeypatch.context() as patch:
        patch.setattr("urlshortener.events.spool.adoption.Epoch.adopt", fail_as_full)
        spool = open_spool(tmp_path, clock=lambda: now)
        assert await take_all(spool) == []
    assert await take_all(spool) == []
    now += 61
    assert await take_identities(spool) == {(old_epoch, 0)}


async def test_cancelling_a_request_does_not_affect_others_that_share_its_write(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)

    async def request() -> str:
        await append_event(spool)
        return "answered"

    cancelled, remaining = asyncio.create_task(request()), asyncio.create_task(request())
    await asyncio.sleep(0)  # both have appended, but nothing is written yet
    cancelled.cancel()
    assert await asyncio.wait_for(remaining, 1) == "answered"
    with pytest.raises(asyncio.CancelledError):
        await cancelled
    assert await take_identities(spool) == {(spool.epoch, 0), (spool.epoch, 1)}


async def test_an_append_after_close_still_completes(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    spool.close()
    await asyncio.wait_for(append_event(spool), 1)


async def test_done_after_close_does_not_touch_files(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    batch = await spool.take()
    spool.close()
    spool.done(batch)
    assert await take_identities(open_spool(tmp_path)) == {(batch.epoch, 0)}


async def test_events_in_memory_are_written_later_without_another_append(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.events.spool.spool._RETRY_DISK_SECONDS", 0.001)
    spool = open_spool(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr("urlshortener.events.spool.segment.os.write", fail_as_full)
        await append_event(spool)
        await asyncio.sleep(0.01)
        assert spool._overflow
    async with asyncio.timeout(5):
        while spool._overflow:
            await asyncio.sleep(0.001)
    epoch = spool.epoch
    simulate_kill(spool)
    assert await take_identities(open_spool(tmp_path)) == {(epoch, 0)}


async def test_max_bytes_includes_the_spools_of_all_dead_processes_and_the_quarantine(tmp_path: Path) -> None:
    def bytes_on_disk() -> int:
        return sum(path.stat().st_size for path in tmp_path.rglob("*") if path.is_file())

    for _ in range(2 * MAX_ADOPTED):
        dead = open_spool(tmp_path)
        for _ in range(20):
            await append_event(dead)
        simulate_kill(dead)
    (tmp_path / "quarantine").mkdir()
    (tmp_path / "quarantine" / "something.damaged").write_bytes(bytes(10_000))
    existing = bytes_on_disk()
    bound = existing + 20_000
    spool = open_spool(tmp_path, max_bytes=bound)
    for _ in range(200):
        await append_event(spool)
    assert bound - 1_000 < bytes_on_disk() <= bound
    # `_unsent_bytes` includes neither the quarantine (10,000 bytes) nor the cursor files of adopted spools.
    assert existing - 11_000 < spool._unsent_bytes() - spool._own.bytes_on_disk <= existing - 10_000
    assert spool._overflow


async def test_max_bytes_excludes_the_spools_of_other_running_processes(tmp_path: Path) -> None:
    neighbour = open_spool(tmp_path)
    for _ in range(100):
        await append_event(neighbour)
    spool = open_spool(tmp_path, max_bytes=4_000)
    await append_event(spool)
    assert not spool._overflow
    assert spool._unsent_bytes() == spool._own.bytes_on_disk


async def test_the_age_of_the_oldest_event_is_reported_as_zero_when_the_disk_cannot_be_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool = open_spool(tmp_path)
    await append_event(spool)
    assert spool._own.oldest_ms is not None
    monkeypatch.setattr("urlshortener.events.spool.segment.os.pread", fail_as_full)
    assert spool._oldest_seconds() == 0


async def test_a_dead_letter_that_cannot_be_written_completely_is_removed(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    spool.add_dead_letter(b"x" * 99)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (150, limits[1]))
    try:
        for _ in range(2):
            with pytest.raises(OSError, match=r"."):
                spool.add_dead_letter(b"y" * 99)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    spool.add_dead_letter(b"z" * 99)
    assert (tmp_path / "dead-letters.jsonl").read_bytes() == b"x" * 99 + b"\n" + b"z" * 99 + b"\n"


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
from tests.events.spools import append_event, open_spool, take_all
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
