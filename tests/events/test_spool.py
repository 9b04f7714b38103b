"""Every event that was appended to the spool is on disk, and can be taken again until it is marked as done."""

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.events.long_spool import create_dead_spool, measure_drain
from tests.events.spools import (
    AT,
    append_event,
    identities,
    open_spool,
    simulate_kill,
    take_all,
    take_identities,
)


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


async def test_draining_a_long_spool_needs_little_memory(tmp_path: Path) -> None:
    """The spool has 64 MiB. `python -m tests.events.long_spool 1024` tests 1 GiB, with a real RabbitMQ."""
    events = create_dead_spool(tmp_path, 64)
    done = await measure_drain(tmp_path, None, 60)
    assert done.events == events > 150_000
    assert done.memory_growth_mib < 16
    assert not list(tmp_path.glob("*-AAAA*"))


async def test_each_batch_contains_the_highest_sequence_number_of_its_epoch(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    for _ in range(3):
        await append_event(spool)
    first = await spool.take(1)
    await append_event(spool)
    assert [first.highest_seq, *[batch.highest_seq for batch in await take_all(spool, 1)]] == [2, 3, 3, 3]


def test_all_events_reported_as_written_survive_sigkill(tmp_path: Path) -> None:
    """Kills a process several times while it appends."""
    script = f"""
import asyncio
from pathlib import Path
from tests.events.spools import append_event, open_spool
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
