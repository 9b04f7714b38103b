"""The spool marks the last batch of an epoch, or sends an empty batch as the end marker."""

from pathlib import Path

import pytest

from tests.events.spools import (
    append_event,
    fixed_clock,
    open_spool,
    simulate_kill,
    take_all,
)


async def test_the_last_batch_of_an_adopted_epoch_is_marked_as_the_last(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    for _ in range(3):
        await append_event(dead)
    simulate_kill(dead)
    spool = open_spool(tmp_path)
    assert [(await spool.take(1)).last_of_epoch for _ in range(3)] == [False, False, True]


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
