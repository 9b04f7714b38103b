"""Errors that only occur with InProcessSource. test_event_source.py tests its contract."""

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from urlshortener.events.in_process import InProcessSource, SpoolDelivery
from urlshortener.events.spool.spool import Spool

AT = datetime(2026, 11, 23, 10, 0, tzinfo=UTC)


@pytest.fixture
async def spool(tmp_path: Path) -> AsyncIterator[Spool]:
    spool = Spool(tmp_path, 1 << 26, AT.timestamp)
    yield spool
    spool.close()


async def sent(spool: Spool, *codes: str) -> None:
    """Append events in one event-loop iteration, so that they are in one frame."""
    written = [spool.append(code, AT, None, None, None, None) for code in codes]
    await asyncio.gather(*written)


async def next_delivery(deliveries: AsyncIterator[SpoolDelivery], limit_seconds: float = 5) -> SpoolDelivery:
    return await asyncio.wait_for(anext(deliveries), limit_seconds)


async def test_an_invalid_event_becomes_a_dead_letter_and_the_others_of_its_batch_are_delivered(
    spool: Spool, tmp_path: Path
) -> None:
    await sent(spool, "cat", "invalid?", "dog")
    async with InProcessSource(spool).deliveries() as deliveries:
        delivery = await next_delivery(deliveries)
        assert [event.code for event in delivery.events] == ["cat", "dog"]
        delivery.acknowledge()
    (letter,) = (tmp_path / "dead-letters.jsonl").read_text().splitlines()
    assert json.loads(json.loads(letter)["body"])["code"] == "invalid?"
    assert "code" in json.loads(letter)["reason"]
    assert spool.unsent == 0


async def test_a_batch_without_valid_events_does_not_block_the_next_one(spool: Spool) -> None:
    await sent(spool, "invalid?")
    async with InProcessSource(spool).deliveries() as deliveries:
        empty = await next_delivery(deliveries)
        assert empty.events == [] and empty.progress.highest_seq == 0, "the dead letter must be reported as a gap"
        await sent(spool, "cat")
        delivery = await next_delivery(deliveries)
        assert {event.code for event in delivery.events} == {"cat"}
        empty.acknowledge()
        delivery.acknowledge()
    assert spool.unsent == 0


async def test_events_stay_in_the_spool_if_the_dead_letter_cannot_be_written(spool: Spool, tmp_path: Path) -> None:
    (tmp_path / "dead-letters.jsonl").mkdir()
    await sent(spool, "invalid?")
    async with InProcessSource(spool).deliveries() as deliveries:
        with pytest.raises(TimeoutError):
            await next_delivery(deliveries, 0.1)
    assert spool.unsent == 1


async def test_a_batch_is_delivered_as_soon_as_its_dead_letter_can_be_written(
    spool: Spool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.events.in_process._RETRY_SECONDS", 0.05)
    (tmp_path / "dead-letters.jsonl").mkdir()
    await sent(spool, "cat", "invalid?")
    async with InProcessSource(spool).deliveries() as deliveries:
        waiting = asyncio.create_task(next_delivery(deliveries))
        await asyncio.wait([waiting], timeout=0.2)
        assert not waiting.done()
        (tmp_path / "dead-letters.jsonl").rmdir()
        delivery = await waiting
        assert [event.code for event in delivery.events] == ["cat"]
        delivery.acknowledge()
    assert spool.unsent == 0


async def test_the_number_of_unacknowledged_events_is_limited(spool: Spool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("urlshortener.events.in_process._MAX_UNACKNOWLEDGED_EVENTS", 512)
    await sent(spool, *["cat"] * 1000)
    async with InProcessSource(spool).deliveries() as deliveries:
        out = [await next_delivery(deliveries) for _ in range(2)]
        waiting = asyncio.ensure_future(anext(deliveries))
        done, _ = await asyncio.wait([waiting], timeout=0.1)
        assert not done
        out[1].acknowledge()
        assert len((await asyncio.wait_for(waiting, 5)).events) == 256


async def test_waiting_events_are_delivered_at_once_and_later_ones_after_a_pause(
    spool: Spool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.events.in_process._COLLECT_SECONDS", 3600)
    await sent(spool, *["cat"] * 600)
    async with InProcessSource(spool).deliveries() as deliveries:
        assert [len((await next_delivery(deliveries)).events) for _ in range(3)] == [256, 256, 88]
        await sent(spool, "dog")
        with pytest.raises(TimeoutError):
            await next_delivery(deliveries, 0.1)
