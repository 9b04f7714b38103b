"""The publisher with a real RabbitMQ: events stay in the spool until they are confirmed."""

import asyncio
import json
import socket

import pytest

from tests.events.broker_client import (
    TOPOLOGY,
    broker_of,
    channel_to,
    publishing,
    receive_all,
    sequence_numbers,
    wait_until,
)
from tests.events.memory_spool import EPOCH, MemorySpool
from tests.local_servers.rabbitmq import Rabbitmq
from urlshortener.events.amqp import AmqpPublisher, Broker, Topology
from urlshortener.events.amqp.publisher import _Window
from urlshortener.events.spool.spool import SpoolBatch
from urlshortener.telemetry import BROKER_BLOCKED


@pytest.fixture
def broker(rabbitmq: Rabbitmq, vhost: str) -> Broker:
    return broker_of(rabbitmq, vhost)


@pytest.mark.parametrize(
    ("events", "size", "seconds"), [(1, 400, 0.05), (64, 25_000, 0.01), (128, 50_000, 0), (20, 65_536, 0)]
)
def test_the_smaller_the_last_message_the_longer_the_delay_before_the_next(
    events: int, size: int, seconds: float
) -> None:
    publisher = AmqpPublisher(Broker([("127.0.0.1", 1)], "app", "", "/"), TOPOLOGY, MemorySpool())
    batch = SpoolBatch(EPOCH, 0, events, b"x" * size, last_of_epoch=False, highest_seq=events)
    assert publisher._batch_seconds(batch) == seconds


async def test_all_events_move_from_the_spool_to_the_queue(broker: Broker) -> None:
    spool = MemorySpool()
    spool.add(10_000)
    async with publishing(broker, spool) as publisher:
        assert await publisher.drain(20) == 0
        assert publisher.is_connected
    assert sequence_numbers(await receive_all(broker)) == list(range(10_000))


async def test_one_event_is_sent_as_a_json_object_and_several_as_an_array_with_sequence_numbers_in_headers(
    broker: Broker,
) -> None:
    spool = MemorySpool()
    async with publishing(broker, spool) as publisher:
        spool.add(1)
        assert await publisher.drain(10) == 0
        spool.add(3)
        assert await publisher.drain(10) == 0
    one, three = await receive_all(broker)
    assert isinstance(json.loads(one.body), dict)
    assert isinstance(json.loads(three.body), list)
    properties = three.header.properties
    assert (properties.message_id, properties.content_type, properties.delivery_mode) == (
        f"{EPOCH}:1",
        "application/json",
        2,
    )
    ours = {"epoch": EPOCH, "first_seq": 1, "count": 3, "last_of_epoch": False, "highest_seq": 3, "schema": 1}
    assert properties.headers and ours.items() <= properties.headers.items()


async def test_drain_returns_the_number_of_unsent_events_when_it_times_out() -> None:
    spool = MemorySpool()
    spool.add(7)
    async with publishing(Broker([("127.0.0.1", 9)], "u", "p", "/"), spool) as publisher:
        assert await publisher.drain(0.2) == 7
        assert not publisher.is_connected


async def test_hosts_that_refuse_or_hang_are_skipped(rabbitmq: Rabbitmq, vhost: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        broker = broker_of(rabbitmq, vhost, ("127.0.0.1", 9), ("127.0.0.1", silent.getsockname()[1]))
        spool = MemorySpool()
        spool.add(1)
        async with publishing(broker, spool) as publisher:
            assert await publisher.drain(10) == 0


async def test_events_stay_in_the_spool_while_no_queue_is_bound(broker: Broker) -> None:
    spool = MemorySpool()
    async with publishing(broker, spool) as publisher:
        spool.add(1)
        assert await publisher.drain(10) == 0
        async with channel_to(broker) as channel:
            await channel.queue_unbind(TOPOLOGY.queue, TOPOLOGY.exchange, TOPOLOGY.routing_key)
            spool.add(5)
            # The broker returns messages that it cannot route. The publisher then reconnects and declares the binding.
            assert await publisher.drain(10) == 0
    assert sorted(sequence_numbers(await receive_all(broker))) == list(range(6))


async def test_events_stay_in_the_spool_while_the_queue_is_full(broker: Broker) -> None:
    small = Topology(max_bytes=20_000)
    spool = MemorySpool()
    taken: list[int] = []
    async with publishing(broker, spool, small):
        for _ in range(40):
            spool.add(25)
            await asyncio.sleep(0.012)
        await wait_until(lambda: 0 < spool.unsent < 1000, "some events are confirmed, but not all")
        left = spool.unsent
        await asyncio.sleep(0.5)  # the full queue refuses events, so they must stay in the spool
        assert spool.unsent == left > 0
        async with asyncio.timeout(40):
            while spool.unsent:
                taken += sequence_numbers(await receive_all(broker))
                await asyncio.sleep(0.05)
    taken += sequence_numbers(await receive_all(broker))
    assert set(taken) == set(range(1000))


@pytest.mark.slow
async def test_no_event_is_lost_when_the_broker_is_killed_and_restarted(own_rabbitmq: Rabbitmq) -> None:
    broker = broker_of(own_rabbitmq, own_rabbitmq.fresh_vhost())
    spool = MemorySpool()
    async with publishing(broker, spool) as publisher:
        spool.add(500)
        assert await publisher.drain(10) == 0
        spool.add(20_000)
        await wait_until(lambda: spool.unsent < 20_000, "some events are sent")
        await asyncio.to_thread(own_rabbitmq.kill)
        await wait_until(lambda: not publisher.is_connected, "the publisher has noticed the lost connection")
        spool.add(500)
        await asyncio.to_thread(own_rabbitmq.start)
        assert await publisher.drain(15) == 0
    assert set(sequence_numbers(await receive_all(broker))) == set(range(21_000))


@pytest.mark.slow
async def test_nothing_is_sent_while_the_broker_blocks_publishers(own_rabbitmq: Rabbitmq) -> None:
    broker = broker_of(own_rabbitmq, own_rabbitmq.fresh_vhost())
    spool = MemorySpool()
    async with publishing(broker, spool) as publisher:
        spool.add(1)
        assert await publisher.drain(10) == 0
        await asyncio.to_thread(own_rabbitmq.raise_memory_alarm)
        async with asyncio.timeout(15):
            while BROKER_BLOCKED._value.get() == 0:
                spool.add(1)  # the broker reports the block only to connections that publish
                await asyncio.sleep(0.05)
        spool.add(300)
        assert await publisher.drain(0.5) > 300
        await asyncio.to_thread(own_rabbitmq.clear_memory_alarm)
        assert await publisher.drain(10) == 0
        await wait_until(
            lambda: BROKER_BLOCKED._value.get() == 0, "the metric shows that the broker accepts messages again"
        )


async def test_a_queue_with_unexpected_arguments_is_logged_and_publishing_resumes_after_it_is_deleted(
    broker: Broker, caplog: pytest.LogCaptureFixture
) -> None:
    async with channel_to(broker) as channel:
        other = {**TOPOLOGY.queue_arguments, "x-delivery-limit": 20}
        await channel.queue_declare(TOPOLOGY.queue, durable=True, arguments=other)
        spool = MemorySpool()
        spool.add(3)
        async with publishing(broker, spool) as publisher:
            await wait_until(lambda: "broker_topology_differs" in caplog.text, "the difference is in the log")
            record = next(record for record in caplog.records if record.message == "broker_topology_differs")
            assert vars(record)["what"] == "x-delivery-limit"
            assert TOPOLOGY.queue in vars(record)["of"]
            await channel.queue_delete(TOPOLOGY.queue)
            assert await publisher.drain(15) == 0


async def test_logs_contain_neither_the_password_nor_messages_of_the_driver(caplog: pytest.LogCaptureFixture) -> None:
    spool = MemorySpool()
    spool.add(1)
    with caplog.at_level("DEBUG"):
        async with publishing(Broker([("127.0.0.1", 9)], "u", "very-secret", "/"), spool) as publisher:
            assert await publisher.drain(0.3) == 1
    shown = [f"{record.message} {vars(record)}" for record in caplog.records if record.levelname != "DEBUG"]
    assert any("broker_unavailable" in line for line in shown)
    assert not [line for line in shown if "very-secret" in line or "aiormq" in line]


async def test_the_end_marker_of_an_epoch_and_a_late_event_with_the_same_number_are_confirmed_separately() -> None:
    window = _Window()
    end = SpoolBatch(EPOCH, 7, 0, b"", last_of_epoch=True, highest_seq=6)
    late = SpoolBatch(EPOCH, 7, 1, b"{}", last_of_epoch=True, highest_seq=7)
    for batch in (end, late):
        window.sent(batch)
    for batch in (end, late):
        assert window.confirmed(batch) >= 0
    assert window.oldest_seconds(0) == 0
