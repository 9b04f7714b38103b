"""Publishes messages to a real RabbitMQ, and reads its queues."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Callable

import aiormq

from tests.events.memory_spool import MemorySpool
from tests.local_servers.rabbitmq import Rabbitmq
from urlshortener.events.amqp import AmqpPublisher, Broker, Topology

TOPOLOGY = Topology()


def broker_of(server: Rabbitmq, vhost: str, *before: tuple[str, int]) -> Broker:
    return Broker([*before, (server.host, server.port)], server.user, server.password, vhost)


async def wait_until(condition: Callable[[], bool], what: str, within_seconds: float = 15) -> None:
    try:
        async with asyncio.timeout(within_seconds):
            while not condition():
                await asyncio.sleep(0.01)
    except TimeoutError:
        raise AssertionError(f"timed out after {within_seconds} s, waiting until {what}") from None


@contextlib.asynccontextmanager
async def publishing(broker: Broker, spool: MemorySpool, topology: Topology = TOPOLOGY) -> AsyncIterator[AmqpPublisher]:
    publisher = AmqpPublisher(broker, topology, spool)
    running = asyncio.create_task(publisher.run())
    try:
        yield publisher
        assert not running.done(), "the publisher has stopped by itself"
    finally:
        running.cancel()
        await asyncio.wait([running])


@contextlib.asynccontextmanager
async def channel_to(broker: Broker) -> AsyncIterator[aiormq.abc.AbstractChannel]:
    async with aiormq.connect(broker.url(*broker.hosts[-1], "test")) as connection:
        yield await connection.channel()


async def receive_all(broker: Broker, queue: str = TOPOLOGY.queue) -> list[aiormq.abc.DeliveredMessage]:
    """Take all messages of a queue."""
    messages = []
    async with channel_to(broker) as channel:
        while isinstance((message := await channel.basic_get(queue, no_ack=True)).delivery, aiormq.spec.Basic.GetOk):
            messages.append(message)
    return messages


def sequence_numbers(messages: list[aiormq.abc.DeliveredMessage]) -> list[int]:
    bodies = (json.loads(message.body) for message in messages)
    return [event["seq"] for body in bodies for event in (body if isinstance(body, list) else [body])]


async def publish(broker: Broker, *bodies: bytes, **properties: str) -> None:
    async with channel_to(broker) as channel:
        for body in bodies:
            await channel.basic_publish(
                body,
                exchange=TOPOLOGY.exchange,
                routing_key=TOPOLOGY.routing_key,
                properties=aiormq.spec.Basic.Properties(delivery_mode=2, **properties),  # type: ignore[arg-type]
                mandatory=True,
            )
