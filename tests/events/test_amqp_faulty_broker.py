"""The publisher with a fake RabbitMQ that combines, reorders, omits or refuses confirmations."""

import asyncio
from collections.abc import Callable, Iterable

import pytest
from pamqp.commands import Basic

from tests.events.broker_client import publishing, wait_until
from tests.events.faulty_broker import FaultyBroker, Reply
from tests.events.memory_spool import MemorySpool
from urlshortener.events.amqp import Broker
from urlshortener.events.amqp import publisher as amqp_publisher
from urlshortener.events.spool.spool import SpoolBatch


def _confirm_each(_: int, number: int) -> Iterable[Reply]:
    yield Basic.Ack(number)


def _confirm_together(_: int, number: int) -> Iterable[Reply]:
    if number % 4 == 0:
        yield Basic.Ack(number, multiple=True)


def _confirm_backwards(connection: int, number: int) -> Iterable[Reply]:
    if number % 4 == 0:
        yield from (Basic.Ack(number - back) for back in range(4))


def _omit_one(connection: int, number: int) -> Iterable[Reply]:
    """Never confirm the third message of the first connection, and close that connection at the eighth."""
    if connection == 1 and number == 8:
        yield None
    elif connection > 1 or number != 3:
        yield Basic.Ack(number)


def _nack_one(connection: int, number: int) -> Iterable[Reply]:
    yield Basic.Nack(number) if connection == 1 and number == 3 else Basic.Ack(number)


def _nack_together(connection: int, number: int) -> Iterable[Reply]:
    if connection > 1:
        yield Basic.Ack(number)
    elif number == 6:
        yield Basic.Nack(number, multiple=True)


def _close_connections(connection: int, number: int) -> Iterable[Reply]:
    yield None if connection <= 2 and number == connection + 1 else Basic.Ack(number)


@pytest.mark.parametrize(
    "reply",
    [_confirm_each, _confirm_together, _confirm_backwards, _omit_one, _nack_one, _nack_together, _close_connections],
)
async def test_events_leave_the_spool_only_when_confirmed_and_all_are_finally_confirmed(
    reply: Callable[[int, int], Iterable[Reply]],
) -> None:
    spool = MemorySpool()
    spool.add(256 * 16)
    async with FaultyBroker(reply) as server:
        async with publishing(Broker([(server.host, server.port)], "u", "p", "/"), spool) as publisher:
            assert await publisher.drain(20) == 0
        confirmed = b"".join(server.confirmed)
    assert sum(f'"event-{number}"'.encode() in confirmed for number in (0, 767, 768, 4095)) == 4
    assert len(server.confirmed) >= 16
    assert reply in (_confirm_each, _confirm_together, _confirm_backwards) or server.connections > 1


async def test_unconfirmed_messages_are_sent_again_to_the_next_host() -> None:
    spool = MemorySpool()
    spool.add(256 * 8)

    def never_confirm(_: int, number: int) -> Iterable[Reply]:
        if number == 5:
            yield None

    async with FaultyBroker(never_confirm) as first, FaultyBroker(_confirm_each) as second:
        hosts = [(first.host, first.port), (second.host, second.port)]
        async with publishing(Broker(hosts, "u", "p", "/"), spool) as publisher:
            assert await publisher.drain(20) == 0
        assert (first.connections, second.connections) == (1, 1)
        assert not first.confirmed
        assert sum(len(body.split(b'"event_id"')) - 1 for body in second.confirmed) == 256 * 8


async def test_low_traffic_is_sent_in_few_messages_without_long_delays() -> None:
    """RabbitMQ limits how many unacknowledged messages a consumer has, and the consumer acknowledges after about 3 s.

    If each event were a message, three shorteners could reach this limit.
    """
    spool = MemorySpool()
    loop = asyncio.get_running_loop()
    async with FaultyBroker(_confirm_each) as server:
        async with publishing(Broker([(server.host, server.port)], "u", "p", "/"), spool) as publisher:
            await wait_until(lambda: publisher.is_connected, "the publisher is connected")
            began = loop.time()
            while loop.time() - began < 1:
                spool.add(1)
                await asyncio.sleep(0.004)
            assert await publisher.drain(5) == 0
            seconds = loop.time() - began
        assert len(server.bodies) <= seconds / 0.05 + 2  # one message every 50 ms


class _SmallBatchSpool(MemorySpool):
    """Returns at most 250 events at once, so that every message has room for more (up to 256)."""

    async def take(self, max_events: int = 256) -> SpoolBatch:
        return await super().take(min(max_events, 250))


async def test_a_backlog_is_sent_without_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    batch_seconds = 0.0503, 0.0103  # unusual values, by which recorded_sleep recognises them
    monkeypatch.setattr(amqp_publisher, "_BATCH_SECONDS", batch_seconds[0])
    monkeypatch.setattr(amqp_publisher, "_SHORT_BATCH_SECONDS", batch_seconds[1])
    delays: list[float] = []
    sleep = asyncio.sleep

    async def recorded_sleep(seconds: float) -> None:
        if seconds in batch_seconds:
            delays.append(seconds)
        await sleep(seconds)

    monkeypatch.setattr(asyncio, "sleep", recorded_sleep)
    spool = _SmallBatchSpool()
    async with (
        FaultyBroker(_confirm_each) as server,
        publishing(Broker([(server.host, server.port)], "u", "p", "/"), spool) as publisher,
    ):
        spool.add(40 * 250)
        assert await publisher.drain(10) == 0
    assert len(server.bodies) == 40
    assert not delays
