"""AmqpConsumer with a real RabbitMQ."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import aiormq
import pytest
from pamqp.commands import Basic

from tests.events.broker_client import TOPOLOGY, broker_of, channel_to, publish, receive_all, wait_until
from tests.events.memory_spool import event_body
from tests.local_servers.rabbitmq import Rabbitmq
from urlshortener.events.amqp import AmqpConsumer, Broker
from urlshortener.events.amqp.consumer import AmqpDelivery, _InvalidMessage
from urlshortener.events.amqp.topology import declare
from urlshortener.events.event import EventId


@pytest.fixture
async def broker(rabbitmq: Rabbitmq, vhost: str) -> Broker:
    broker = broker_of(rabbitmq, vhost)
    async with channel_to(broker) as channel:
        await declare(channel, TOPOLOGY)
    return broker


@pytest.fixture
async def source(broker: Broker) -> AsyncIterator[AmqpConsumer]:
    source = AmqpConsumer(broker, TOPOLOGY)
    yield source
    await source.close()


async def next_deliveries(deliveries: AsyncIterator[AmqpDelivery], count: int) -> list[AmqpDelivery]:
    async with asyncio.timeout(15):
        return [await anext(deliveries) for _ in range(count)]


def event_numbers(deliveries: list[AmqpDelivery]) -> list[int]:
    return [event.id.seq for each in deliveries for event in each.events if isinstance(event.id, EventId)]


async def count_ready(broker: Broker) -> int:
    async with channel_to(broker) as channel:
        return (await channel.queue_declare(TOPOLOGY.queue, passive=True)).message_count or 0


async def test_deliveries_arrive_in_order(broker: Broker, source: AmqpConsumer) -> None:
    await publish(broker, event_body(0), b"[" + event_body(1) + b"," + event_body(2) + b"]")
    async with source.deliveries() as deliveries:
        one, two = await next_deliveries(deliveries, 2)
        assert event_numbers([one, two]) == [0, 1, 2]
        assert len(two.events) == 2
        assert source.is_connected


async def test_all_deliveries_since_the_first_unacknowledged_one_are_redelivered(
    broker: Broker, source: AmqpConsumer
) -> None:
    await publish(broker, *map(event_body, range(6)))
    async with source.deliveries() as deliveries:
        received = await next_deliveries(deliveries, 6)
        for index in (1, 0, 4):
            received[index].acknowledge()
    async with source.deliveries() as deliveries:
        # The consumer acknowledges all deliveries up to a tag at once. So it could not acknowledge 4 before 2 and 3.
        again = await next_deliveries(deliveries, 4)
        assert event_numbers(again) == [2, 3, 4, 5]
        for delivery in again:
            delivery.acknowledge()
    assert await count_ready(broker) == 0


@pytest.mark.slow
async def test_late_acknowledgements_for_a_closed_connection_do_not_affect_the_next_connection(
    own_rabbitmq: Rabbitmq,
) -> None:
    broker = broker_of(own_rabbitmq, own_rabbitmq.fresh_vhost())
    async with channel_to(broker) as channel:
        await declare(channel, TOPOLOGY)
    await publish(broker, event_body(0), event_body(1))
    async with AmqpConsumer(broker, TOPOLOGY).deliveries() as deliveries:
        old = await next_deliveries(deliveries, 2)
        await asyncio.to_thread(own_rabbitmq.close_connections)
        again = await next_deliveries(deliveries, 2)
        for delivery in old:
            delivery.acknowledge()  # on the new connection, these delivery tags belong to other messages
        again[0].acknowledge()
    async with AmqpConsumer(broker, TOPOLOGY).deliveries() as deliveries:
        assert event_numbers(await next_deliveries(deliveries, 1)) == [1]


@pytest.mark.slow
async def test_unacknowledged_events_are_redelivered_after_the_broker_is_killed_and_restarted(
    own_rabbitmq: Rabbitmq,
) -> None:
    broker = broker_of(own_rabbitmq, own_rabbitmq.fresh_vhost())
    async with channel_to(broker) as channel:
        await declare(channel, TOPOLOGY)
    await publish(broker, *map(event_body, range(20)))
    async with AmqpConsumer(broker, TOPOLOGY).deliveries() as deliveries:
        for delivery in (await next_deliveries(deliveries, 20))[:5]:
            delivery.acknowledge()
        await asyncio.to_thread(own_rabbitmq.kill)
        await asyncio.to_thread(own_rabbitmq.start)
        seen: set[int] = set()
        async with asyncio.timeout(20):
            while not seen >= set(range(5, 20)):
                seen |= set(event_numbers([await anext(deliveries)]))


async def test_the_number_of_unacknowledged_deliveries_is_limited(broker: Broker) -> None:
    await publish(broker, *map(event_body, range(12)))
    async with AmqpConsumer(broker, TOPOLOGY, prefetch=5).deliveries() as deliveries:
        received = await next_deliveries(deliveries, 5)
        waiting = asyncio.ensure_future(anext(deliveries))
        assert await count_ready(broker) == 7
        assert not waiting.done()
        for delivery in received:
            delivery.acknowledge()
        async with asyncio.timeout(10):
            assert event_numbers([await waiting]) == [5]


async def test_a_consumer_whose_queue_is_deleted_declares_it_again_and_continues(
    broker: Broker, source: AmqpConsumer
) -> None:
    async with source.deliveries() as deliveries:
        await wait_until(lambda: source.is_connected, "the consumer is connected")
        await publish(broker, event_body(0))
        await next_deliveries(deliveries, 1)
        async with channel_to(broker) as channel:
            await channel.queue_delete(TOPOLOGY.queue)
        async with asyncio.timeout(15):
            while True:
                with contextlib.suppress(aiormq.exceptions.AMQPError):
                    await publish(broker, event_body(1))
                    break
                await asyncio.sleep(0.05)
        assert event_numbers(await next_deliveries(deliveries, 1)) == [1]


async def test_an_invalid_message_becomes_a_dead_letter_and_does_not_block_others(
    broker: Broker, source: AmqpConsumer
) -> None:
    invalid = b'{"this is": "no event \xff'
    await publish(broker, event_body(0), invalid, event_body(1), message_id="from-elsewhere")
    async with source.deliveries() as deliveries:
        received = await next_deliveries(deliveries, 2)
        assert event_numbers(received) == [0, 1]
        for delivery in received:
            delivery.acknowledge()
        dead: list[aiormq.abc.DeliveredMessage] = []
        async with asyncio.timeout(15):
            while not dead:
                dead = await receive_all(broker, TOPOLOGY.dead_queue)
    assert [message.body for message in dead] == [invalid]
    properties = dead[0].header.properties
    assert properties.headers and properties.headers["reason"]
    assert properties.message_id == "from-elsewhere"
    assert await count_ready(broker) == 0


@pytest.mark.slow
async def test_acknowledgements_reach_a_broker_that_blocks_publishers(own_rabbitmq: Rabbitmq) -> None:
    """When RabbitMQ runs out of memory, it stops reading from connections that publish.

    The consumer publishes dead letters, so it needs another connection for acknowledgements. Without these, the queue
    would not get shorter, and RabbitMQ would never free memory.
    """
    vhost = own_rabbitmq.fresh_vhost()
    broker = broker_of(own_rabbitmq, vhost)
    async with channel_to(broker) as channel:
        await declare(channel, TOPOLOGY)
    await publish(broker, event_body(0), b"no event", event_body(1), event_body(2))
    await asyncio.to_thread(own_rabbitmq.raise_memory_alarm)
    source = AmqpConsumer(broker, TOPOLOGY)
    async with source.deliveries() as deliveries:
        received = await next_deliveries(deliveries, 3)
        await wait_until(
            lambda: own_rabbitmq.blocked_connections(vhost) == 1, "the connection for dead letters is blocked"
        )
        for delivery in received:
            delivery.acknowledge()
        await wait_for_queue_size(own_rabbitmq, vhost, TOPOLOGY.queue, 1)
        assert own_rabbitmq.messages_in(vhost, TOPOLOGY.dead_queue) == 0
        await asyncio.to_thread(own_rabbitmq.clear_memory_alarm)
        await wait_for_queue_size(own_rabbitmq, vhost, TOPOLOGY.queue, 0)
        await wait_for_queue_size(own_rabbitmq, vhost, TOPOLOGY.dead_queue, 1)
        await publish(broker, event_body(3), event_body(4))
        for delivery in await next_deliveries(deliveries, 2):
            delivery.acknowledge()
        await wait_for_queue_size(own_rabbitmq, vhost, TOPOLOGY.queue, 0)
        assert source.is_connected


def test_a_dead_letter_keeps_the_headers_of_its_message_unless_the_driver_cannot_encode_them() -> None:
    invalid = _InvalidMessage(1, b"", Basic.Properties(message_id="m", headers={"epoch": "e"}), "why")
    assert invalid.dead_letter_properties().headers == {"epoch": "e", "reason": "why"}
    headers: Any = {"x": object()}
    strange = replace(invalid, properties=Basic.Properties(message_id="m", headers=headers))
    assert strange.dead_letter_properties().headers == {"reason": "why"}
    assert strange.dead_letter_properties().message_id == "m"


async def wait_for_queue_size(server: Rabbitmq, vhost: str, queue: str, messages: int) -> None:
    async with asyncio.timeout(20):
        while await asyncio.to_thread(server.messages_in, vhost, queue) != messages:
            await asyncio.sleep(0.1)


async def test_messages_that_exceed_their_ttl_become_dead_letters(broker: Broker) -> None:
    await publish(broker, event_body(0), expiration="1")
    dead: list[aiormq.abc.DeliveredMessage] = []
    async with asyncio.timeout(15):
        while not dead:
            dead = await receive_all(broker, TOPOLOGY.dead_queue)
    assert dead[0].body == event_body(0)


async def test_the_consumer_reconnects_after_the_broker_has_cancelled_its_subscription(
    broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    channels: list[aiormq.abc.AbstractChannel] = []
    consume = aiormq.Channel.basic_consume

    async def recorded_consume(self: aiormq.Channel, *arguments: object, **options: object) -> object:
        channels.append(self)
        return await consume(self, *arguments, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(aiormq.Channel, "basic_consume", recorded_consume)
    async with AmqpConsumer(broker, TOPOLOGY, idle_seconds=0.3).deliveries() as deliveries:
        await wait_until(lambda: bool(channels), "the consumer is registered")
        await publish(broker, event_body(0))
        (first,) = await next_deliveries(deliveries, 1)
        first.acknowledge()
        (tag,) = channels[0].consumers  # type: ignore[attr-defined]
        await channels[0].basic_cancel(tag)
        await publish(broker, event_body(1))
        assert event_numbers(await next_deliveries(deliveries, 1)) == [1]
    assert len(channels) == 2


async def test_closing_the_consumer_ends_its_deliveries(source: AmqpConsumer) -> None:
    async with source.deliveries() as deliveries:
        await wait_until(lambda: source.is_connected, "the consumer is connected")
        await source.close()
        with pytest.raises(StopAsyncIteration):
            await anext(deliveries)
        assert not source.is_connected
