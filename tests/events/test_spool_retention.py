"""The spool deletes events that are done, and quarantines events that are too old."""

import asyncio
from pathlib import Path

import pytest

from tests.events.spools import (
    append_event,
    fixed_clock,
    open_spool,
    simulate_kill,
    take_all,
)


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


async def test_events_older_than_a_week_are_quarantined_instead_of_sent(tmp_path: Path) -> None:
    dead = open_spool(tmp_path)
    await append_event(dead)
    simulate_kill(dead)
    spool = open_spool(tmp_path, clock=lambda: fixed_clock() + 8 * 86400)
    assert await take_all(spool) == []
    assert len(list((tmp_path / "quarantine").glob("*.old"))) == 1
