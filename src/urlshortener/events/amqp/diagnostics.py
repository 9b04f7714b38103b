"""Inspects each host of the broker for `urlshortener doctor`."""

import asyncio
import secrets
from dataclasses import dataclass, replace

from urlshortener.events.amqp.connection import (
    Broker,
    Connection,
    ConnectionLost,
    Connector,
    TopologyMismatch,
    translated_errors,
)
from urlshortener.events.amqp.topology import Topology
from urlshortener.messages import Message, without_full_stop

_LIMIT_SECONDS = 6.0
_ANSWER_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class BrokerHost:
    """The state of one RabbitMQ node."""

    host: str
    away: str = ""  # why the host did not answer, or empty
    difference: str = ""  # the argument of an exchange or queue that differs from ours, or empty
    is_blocked: bool = False
    messages: int = 0  # messages in the queue that were not delivered yet
    consumers: int = 0
    dead_letters: int = 0


async def inspect(broker: Broker, topology: Topology) -> list[BrokerHost]:
    """Inspect all hosts at the same time. This takes at most a few seconds."""
    single_hosts = [replace(broker, hosts=(host,)) for host in broker.hosts]
    return list(await asyncio.gather(*(_inspect(host, topology) for host in single_hosts)))


async def _is_blocked(connection: Connection) -> bool:
    """Return whether the broker blocks publishers.

    The broker reports this only to connections that publish, so this function publishes to a queue that does not exist.
    """
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            with translated_errors():
                await connection.channel.basic_publish(b"", routing_key=f"none.{secrets.token_hex(8)}")
    except TimeoutError:
        return True
    return await connection.is_blocked()


async def _inspect(broker: Broker, topology: Topology) -> BrokerHost:
    host, port = broker.hosts[0]
    name = f"{host}:{port}"
    try:
        async with asyncio.timeout(_LIMIT_SECONDS), Connector(broker, topology, "doctor").connection() as connection:
            with translated_errors():
                queue = await connection.channel.queue_declare(topology.queue, passive=True, timeout=_ANSWER_SECONDS)
                dead = await connection.channel.queue_declare(
                    topology.dead_queue, passive=True, timeout=_ANSWER_SECONDS
                )
            return BrokerHost(
                name,
                is_blocked=await _is_blocked(connection),
                messages=queue.message_count or 0,
                consumers=queue.consumer_count or 0,
                dead_letters=dead.message_count or 0,
            )
    except TopologyMismatch as error:
        what = error.difference
        return BrokerHost(
            name,
            difference=Message(
                "%(argument)s of %(of)s: %(values)s",
                argument=what.get("what"),
                of=what.get("of"),
                values=what.get("ours_and_theirs"),
            ),
        )
    except ConnectionLost as error:
        return BrokerHost(name, away=without_full_stop(error.message))
    except TimeoutError:
        return BrokerHost(name, away=Message("it did not answer in time"))
