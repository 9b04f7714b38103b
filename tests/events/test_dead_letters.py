"""Listing and replaying dead letters, which are in RabbitMQ or, without a broker, in the spool folder."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.events.broker_client import TOPOLOGY, broker_of, channel_to, publish, receive_all
from tests.events.memory_spool import event_body
from tests.local_servers.rabbitmq import Rabbitmq
from urlshortener.errors import Unavailable
from urlshortener.events.amqp import AmqpConsumer, AmqpDeadLetters, Broker, Topology
from urlshortener.events.amqp.topology import declare
from urlshortener.events.dead_letters import ReplayResult, SpoolDeadLetters
from urlshortener.events.event import EventId
from urlshortener.events.in_process import InProcessSource
from urlshortener.events.spool.spool import Spool

_INVALID = b'{"this is": "no event"}'
AT = datetime(2026, 11, 23, 10, 0, tzinfo=UTC)


@pytest.fixture
async def broker(rabbitmq: Rabbitmq, vhost: str) -> Broker:
    broker = broker_of(rabbitmq, vhost)
    async with channel_to(broker) as channel:
        await declare(channel, TOPOLOGY)
    return broker


async def _add_dead_letters(broker: Broker, *bodies: bytes) -> None:
    """Add dead letters, as a consumer does for invalid messages."""
    async with channel_to(broker) as channel:
        for body in bodies:
            await channel.basic_publish(body, routing_key=TOPOLOGY.dead_queue)


@contextlib.asynccontextmanager
async def consuming(broker: Broker) -> AsyncIterator[None]:
    """Run a consumer, which turns invalid messages into dead letters."""

    async def read() -> None:
        async with AmqpConsumer(broker, TOPOLOGY).deliveries() as deliveries:
            async for delivery in deliveries:
                delivery.acknowledge()

    reading = asyncio.create_task(read())
    try:
        yield
    finally:
        reading.cancel()
        await asyncio.wait([reading])


async def test_listing_dead_letters_shows_reason_and_time_and_removes_nothing(broker: Broker) -> None:
    await publish(broker, _INVALID)
    async with consuming(broker):
        letters = AmqpDeadLetters(broker, TOPOLOGY)
        async with asyncio.timeout(15):
            while not (found := await letters.first(10)):
                await asyncio.sleep(0.05)
    (letter,) = found
    assert (letter.body, letter.is_valid_event) == (_INVALID, False)
    assert "code" in letter.reason
    assert letter.at and datetime.now(UTC) - letter.at < timedelta(minutes=1)
    assert [each.body for each in await letters.first(10)] == [_INVALID]


async def test_a_dead_letter_that_was_created_by_the_broker_shows_its_reason(broker: Broker) -> None:
    await publish(broker, event_body(0), expiration="1")
    letters = AmqpDeadLetters(broker, TOPOLOGY)
    async with asyncio.timeout(15):
        while not (found := await letters.first(10)):
            await asyncio.sleep(0.05)
    assert found[0].reason == "set aside by the broker: expired"
    assert found[0].is_valid_event and found[0].at


async def test_replay_sends_valid_events_and_keeps_the_others(broker: Broker) -> None:
    events = [event_body(number) for number in range(150)]
    await _add_dead_letters(broker, _INVALID, *events)
    letters, reported = AmqpDeadLetters(broker, TOPOLOGY), list[int]()
    assert await letters.replay(1000, include_invalid=False, progress=reported.append) == ReplayResult(150, 1)
    assert reported[-1] == 150
    assert [message.body for message in await receive_all(broker)] == events
    assert [letter.body for letter in await letters.first(10)] == [_INVALID]


async def test_a_replay_with_invalid_messages_sends_each_only_once(broker: Broker) -> None:
    """The consumer makes them dead letters again while the replay is still running."""
    await _add_dead_letters(broker, _INVALID, _INVALID)
    async with consuming(broker):
        letters = AmqpDeadLetters(broker, TOPOLOGY)
        assert await letters.replay(1000, include_invalid=True, progress=lambda _: None) == ReplayResult(2, 0)
        async with asyncio.timeout(15):
            while len(await letters.first(10)) < 2:
                await asyncio.sleep(0.05)


async def test_a_dead_letter_remains_if_its_replay_is_not_confirmed(rabbitmq: Rabbitmq, vhost: str) -> None:
    broker, small = broker_of(rabbitmq, vhost), Topology(max_bytes=1)
    async with channel_to(broker) as channel:
        await declare(channel, small)
    await _add_dead_letters(broker, event_body(0))
    await publish(broker, event_body(1))  # fills the queue
    letters = AmqpDeadLetters(broker, small)
    with pytest.raises(Unavailable):
        await letters.replay(10, include_invalid=False, progress=lambda _: None)
    assert [letter.body for letter in await letters.first(10)] == [event_body(0)]


def _line(epoch: str, body: bytes) -> str:
    return json.dumps({"at": AT.isoformat(), "reason": "because", "epoch": epoch, "body": body.decode()}) + "\n"


async def test_dead_letters_replayed_from_a_spool_keep_their_epochs_and_sequence_numbers(tmp_path: Path) -> None:
    epoch = "019300000000-AAAAAAAAAAAAAAAA"
    body = event_body(7).replace(b"0123456789abcdef", epoch.encode())
    file = tmp_path / "dead-letters.jsonl"
    file.write_text(_line(epoch, body) + _line(epoch, _INVALID) + "torn")
    letters = SpoolDeadLetters(tmp_path, AT.timestamp)
    shown = await letters.first(10)
    assert [(letter.reason, letter.at, letter.is_valid_event) for letter in shown] == [
        ("because", AT, True),
        ("because", AT, False),
        ("the line itself cannot be read", None, False),
    ]
    assert await letters.replay(10, include_invalid=True, progress=lambda _: None) == ReplayResult(1, 2)
    assert [letter.reason for letter in await letters.first(10)] == ["because", "the line itself cannot be read"]
    spool = Spool(tmp_path, 1 << 26, AT.timestamp)
    async with InProcessSource(spool).deliveries() as deliveries:
        delivery = await asyncio.wait_for(anext(deliveries), 5)
        assert [event.id for event in delivery.events] == [EventId(epoch, 7)]
        delivery.acknowledge()
    assert list(tmp_path.glob("019300000000-*")) == []
    spool.close()


async def test_dead_letters_of_a_running_process_are_not_replayed_until_it_ends(tmp_path: Path) -> None:
    spool = Spool(tmp_path, 1 << 26, AT.timestamp)
    body = event_body(7).replace(b"0123456789abcdef", spool.epoch.encode())
    (tmp_path / "dead-letters.jsonl").write_text(_line(spool.epoch, body))
    letters = SpoolDeadLetters(tmp_path, AT.timestamp)
    assert await letters.replay(10, include_invalid=False, progress=lambda _: None) == ReplayResult(0, 1)
    assert len(await letters.first(10)) == 1
    spool.close()
    assert await letters.replay(10, include_invalid=False, progress=lambda _: None) == ReplayResult(1, 0)
