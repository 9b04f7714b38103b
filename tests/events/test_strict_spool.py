"""With SPOOL_MODE=strict, an append completes only when the broker has confirmed the event. Otherwise it fails."""

import asyncio
import time
from pathlib import Path

import pytest

from tests.events.broker_client import broker_of, publishing, receive_all, sequence_numbers, wait_until
from tests.events.spools import AT, append_event
from tests.local_servers.rabbitmq import Rabbitmq
from urlshortener.errors import ChannelUnavailable
from urlshortener.events.spool import strict_mode
from urlshortener.events.spool.spool import Spool


def open_spool(folder: Path, max_bytes: int = 1 << 30) -> Spool:
    return Spool(folder, max_bytes, AT.timestamp, strict=True)


async def test_a_strict_append_completes_when_its_event_is_confirmed(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    first, second = append_event(spool), append_event(spool)
    batch = await spool.take(1)
    assert (batch.first_seq, batch.count) == (0, 2), "events that were written together stay in one batch"
    assert not first.done(), "an event that is only on disk is not confirmed"
    spool.done(batch)
    assert first.done() and second.done()


async def test_appends_that_share_a_write_complete_when_all_its_batches_are_confirmed_in_any_order(
    tmp_path: Path,
) -> None:
    spool = open_spool(tmp_path)
    futures = {append_event(spool) for _ in range(300)}
    (written,) = futures
    first, second = await spool.take(), await spool.take()
    spool.done(second)
    spool.done(second)
    assert not written.done()
    spool.done(first)
    assert written.done() and written.exception() is None


async def test_an_append_fails_if_the_confirmation_is_late_but_its_event_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(strict_mode, "LIMIT_SECONDS", 0.05)
    spool = open_spool(tmp_path)
    with pytest.raises(ChannelUnavailable):
        await append_event(spool)
    spool.done(await spool.take())
    assert spool.unsent == 0


async def test_an_append_fails_at_once_if_its_event_cannot_be_stored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.events.spool.overflow_buffer.MAX_BYTES_IN_MEMORY", 0)
    spool = open_spool(tmp_path, max_bytes=1)
    began = time.monotonic()
    with pytest.raises(ChannelUnavailable):
        await append_event(spool)
    assert time.monotonic() - began < strict_mode.LIMIT_SECONDS / 2


async def test_an_append_to_a_full_disk_completes_when_the_broker_confirms_its_event(tmp_path: Path) -> None:
    spool = open_spool(tmp_path, max_bytes=1)
    written = append_event(spool)
    batch = await spool.take()
    assert not written.done()
    spool.done(batch)
    assert written.done()


@pytest.mark.slow
async def test_no_append_completes_without_confirmation_while_a_real_broker_is_killed(
    own_rabbitmq: Rabbitmq, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(strict_mode, "LIMIT_SECONDS", 1.0)
    broker = broker_of(own_rabbitmq, own_rabbitmq.fresh_vhost())
    spool = open_spool(tmp_path)
    answered: set[int] = set()
    refused: set[int] = set()
    stop = asyncio.Event()

    async def visitors() -> None:
        while not stop.is_set():
            number = spool._next_seq
            try:
                await append_event(spool)
                answered.add(number)
            except ChannelUnavailable:
                refused.add(number)

    async with publishing(broker, spool) as publisher:  # type: ignore[arg-type]
        visiting = [asyncio.create_task(visitors()) for _ in range(8)]
        await wait_until(lambda: len(answered) > 50, "some appends have completed")
        await asyncio.to_thread(own_rabbitmq.kill)
        answered_before_the_kill = len(answered)
        await wait_until(lambda: len(refused) >= 16, "later appends have failed")
        assert len(answered) <= answered_before_the_kill + 8
        await asyncio.to_thread(own_rabbitmq.start)
        count = len(answered)
        await wait_until(lambda: len(answered) > count + 50, "appends succeed again", 30)
        stop.set()
        await asyncio.wait(visiting)
        assert await publisher.drain(15) == 0
    arrived = set(sequence_numbers(await receive_all(broker)))
    assert answered <= arrived, "an event of a completed append was lost"
    assert refused <= arrived, "an event of a failed append was lost"
