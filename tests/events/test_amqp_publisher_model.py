"""Tests the publisher with random sequences of events, broker replies, connection failures and killed processes.

No event may leave the spool before the broker has stored it, and all events must be stored in the end.
"""

import asyncio
import contextlib
import heapq
import json
import random
import shutil
import tempfile
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any, Never, cast
from unittest import mock

import pytest
from aiormq.abc import DeliveredMessage
from aiormq.exceptions import ChannelInvalidStateError, DeliveryError, PublishError
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from pamqp.commands import Basic
from pamqp.header import ContentHeader

from tests.events.spools import append_event, identities, simulate_kill
from urlshortener.events.amqp import AmqpPublisher, Broker, Topology
from urlshortener.events.amqp.connection import Connection, ConnectionLost
from urlshortener.events.spool.spool import Spool, SpoolBatch

pytestmark = pytest.mark.slow

Identity = tuple[str, int]

_RETURN = Basic.Return(312, "NO_ROUTE", "events", "access.event")
_ANSWERS: dict[str, Basic.Ack | Basic.Nack | BaseException] = {
    "ack": Basic.Ack(1),
    "nack": DeliveryError(None, Basic.Nack(1)),
    "nack that is returned instead of raised": Basic.Nack(1),
    "return": PublishError(DeliveredMessage(_RETURN, ContentHeader(), b"", cast(Any, None)), _RETURN),
    "closed": ChannelInvalidStateError("closed"),
    "cancelled by the driver": asyncio.CancelledError(),
    "reset": ConnectionResetError(),
}


class _ManualClockLoop(asyncio.SelectorEventLoop):
    """An event loop with a manual clock."""

    seconds = 0.0

    def time(self) -> float:
        return self.seconds

    def settle(self) -> None:
        """Run everything that is due at the current time."""

        async def yield_repeatedly() -> None:
            for _ in range(180):
                await asyncio.sleep(0)

        self.run_until_complete(yield_repeatedly())

    def advance(self, seconds: float) -> None:
        end = self.seconds + seconds
        self.settle()
        while due := [handle for handle in cast(Any, self)._scheduled if handle.when() <= end]:
            self.seconds = max(self.seconds, heapq.nsmallest(1, due)[0].when())
            self.settle()
        self.seconds = end


class _FakeConnection:
    """One connection to a fake broker, which records the events that it has stored."""

    def __init__(self, stored: set[Identity]) -> None:
        self.channel = self
        self.pending: list[tuple[set[Identity], asyncio.Future[Basic.Ack | Basic.Nack]]] = []
        self.lost = asyncio.get_running_loop().create_future()
        self.accepts = asyncio.Event()
        self.accepts.set()
        self.received_while_blocked = False
        self._stored = stored

    async def basic_publish(
        self, body: bytes, *, properties: Basic.Properties, mandatory: bool, **_: object
    ) -> Basic.Ack | Basic.Nack:
        assert mandatory
        headers = cast(Any, properties.headers)
        assert body.startswith(b"[") == (headers["count"] != 1)
        self.received_while_blocked |= not self.accepts.is_set()
        events = json.loads(body) if headers["count"] != 1 else [json.loads(body)]
        numbers = {(event["epoch"], event["seq"]) for event in events}
        assert numbers == {(headers["epoch"], headers["first_seq"] + place) for place in range(headers["count"])}
        assert all(seq <= headers["highest_seq"] for _, seq in numbers)
        answer: asyncio.Future[Basic.Ack | Basic.Nack] = asyncio.get_running_loop().create_future()
        self.pending.append((numbers, answer))
        return await answer

    def answer(self, which: int, how: str) -> None:
        numbers, answer = self.pending.pop(which % len(self.pending))
        if answer.done():
            return
        reply = _ANSWERS[how]
        if isinstance(reply, Basic.Ack):
            self._stored.update(numbers)
        if isinstance(reply, BaseException):
            answer.set_exception(reply)
        else:
            answer.set_result(reply)

    async def fail_when_lost(self) -> Never:
        await asyncio.wait([self.lost])
        raise ConnectionLost("gone")

    async def unblocked(self) -> None:
        await self.accepts.wait()

    async def is_blocked(self) -> bool:
        return not self.accepts.is_set()


class _TestPublisher(AmqpPublisher):
    """The publisher, with fake connections."""

    def __init__(self, spool: Spool, stored: set[Identity]) -> None:
        super().__init__(Broker((), "", "", ""), Topology(), spool)
        self.connection: _FakeConnection | None = None
        self.refusals = 0
        self._stored = stored

    @contextlib.asynccontextmanager
    async def _connection(self) -> AsyncIterator[Connection]:
        if self.refusals:
            self.refusals -= 1
            raise ConnectionLost("refused")
        self.connection = _FakeConnection(self._stored)
        try:
            yield cast(Connection, self.connection)
        finally:
            self.connection = None


class _RecordingSpool(Spool):
    """Records which events were marked as done."""

    def __init__(self, folder: Path, clock: Callable[[], float], done_events: set[Identity]) -> None:
        super().__init__(folder, 1 << 30, clock)
        self._done_events = done_events

    def done(self, batch: SpoolBatch) -> None:
        self._done_events.update(identities(batch))
        super().done(batch)


class PublisherModel(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        random.seed(0)  # retry delays are random, but Hypothesis needs the same steps to have the same result
        self.loop = _ManualClockLoop()
        self.folder = Path(tempfile.mkdtemp(prefix="publisher-model-"))
        self.appended: set[Identity] = set()
        self.done_events: set[Identity] = set()
        self.stored: set[Identity] = set()
        self._start()

    def _start(self) -> None:
        # Epochs that begin in the same millisecond are sorted by a random suffix, so it must be seeded too.
        with mock.patch("secrets.token_urlsafe", lambda size: random.randbytes(size).hex()[:16]):
            self.spool = _RecordingSpool(self.folder, lambda: 1.79e9 + self.loop.seconds, self.done_events)
        self.publisher = _TestPublisher(self.spool, self.stored)
        self.running = self.loop.create_task(self.publisher.run())
        self.loop.settle()

    @rule(count=st.integers(1, 600))
    def append_events(self, count: int) -> None:
        async def append() -> None:
            first = self.spool._next_seq
            await [append_event(self.spool) for _ in range(count)][-1]
            self.appended.update((self.spool.epoch, first + place) for place in range(count))

        self.loop.run_until_complete(append())
        self.loop.settle()

    @rule(cleanly=st.booleans())
    def restart_process(self, cleanly: bool) -> None:
        if cleanly:
            self.spool.end_epoch()
            self.loop.settle()
        self.running.cancel()
        self.loop.settle()
        if cleanly:
            self.spool.close()
        else:
            simulate_kill(self.spool)
        self._start()

    @precondition(lambda self: self.publisher.connection and self.publisher.connection.pending)
    @rule(which=st.integers(0, 63), how=st.sampled_from(sorted(_ANSWERS)))
    def answer_message(self, which: int, how: str) -> None:
        connection = self.publisher.connection
        assert connection
        connection.answer(which, how)
        self.loop.settle()
        if how != "ack":
            assert self.publisher.connection is not connection, "the publisher must reconnect after a failure"

    @precondition(lambda self: self.publisher.connection)
    @rule()
    def close_connection(self) -> None:
        assert self.publisher.connection
        self.publisher.connection.lost.set_result(None)
        self.loop.settle()

    @precondition(lambda self: self.publisher.connection)
    @rule(blocked=st.booleans())
    def block_publishers(self, blocked: bool) -> None:
        assert self.publisher.connection
        if blocked:
            self.publisher.connection.accepts.clear()
        else:
            self.publisher.connection.accepts.set()
        self.loop.settle()

    @rule(times=st.integers(1, 3))
    def refuse_connections(self, times: int) -> None:
        self.publisher.refusals = times

    @rule(seconds=st.sampled_from([0.01, 0.3, 6.0, 16.0]))
    def advance_time(self, seconds: float) -> None:
        connection = self.publisher.connection
        has_pending = connection and connection.accepts.is_set() and bool(connection.pending)
        self.loop.advance(seconds)
        if seconds > 15.5 and has_pending:
            assert self.publisher.connection is not connection, (
                "the publisher must stop waiting for a missing confirmation"
            )

    @invariant()
    def only_stored_events_are_done(self) -> None:
        assert self.done_events <= self.stored <= self.appended

    @invariant()
    def unconfirmed_messages_are_limited(self) -> None:
        if self.publisher.connection:
            assert len(self.publisher.connection.pending) <= 64
            assert not self.publisher.connection.received_while_blocked

    def teardown(self) -> None:
        """Once the broker works correctly, all events must be confirmed."""
        for _ in range(400):
            if not self.spool.unsent:
                break
            self.publisher.refusals = 0
            if self.publisher.connection:
                self.publisher.connection.accepts.set()
                while self.publisher.connection and self.publisher.connection.pending:
                    self.publisher.connection.answer(0, "ack")
            self.loop.advance(0.1)
        assert not self.running.done(), "the publisher has stopped by itself"
        assert self.spool.unsent == 0
        assert self.stored == self.appended
        self.running.cancel()
        self.loop.settle()
        self.spool.close()
        self.loop.close()
        shutil.rmtree(self.folder)


TestPublisherModel = PublisherModel.TestCase
TestPublisherModel.settings = settings(max_examples=60, stateful_step_count=25, deadline=None)


def test_an_event_survives_two_kills_in_a_row() -> None:
    model = PublisherModel()
    model.append_events(count=1)
    model.answer_message(which=0, how="ack")
    model.restart_process(cleanly=False)
    model.append_events(count=1)
    model.advance_time(seconds=0.3)
    model.restart_process(cleanly=False)
    model.teardown()
    assert len(model.stored) == 2
