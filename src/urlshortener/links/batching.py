"""Combines the requests of one event-loop iteration into one database call."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from itertools import islice
from typing import Any, Generic, TypeVar

from opentelemetry.trace import SpanContext

from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.messages import Message
from urlshortener.telemetry import batch_span, current_context

Item = TypeVar("Item")
Answer = TypeVar("Answer")


class PendingItem(Generic[Item, Answer]):
    """An item of a batch, and the future for its answer."""

    __slots__ = ("answered", "item", "trace_context")

    def __init__(self, item: Item) -> None:
        self.item = item
        self.answered: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()
        self.trace_context: SpanContext | None = current_context()
        self.answered.add_done_callback(_mark_retrieved)

    def answer(self, answer: Answer) -> None:
        if not self.answered.done():
            self.answered.set_result(answer)

    def fail(self, error: Exception) -> None:
        if not self.answered.done():
            self.answered.set_exception(error)


def _mark_retrieved(answered: asyncio.Future[Any]) -> None:
    """Prevent asyncio from logging the exception if no caller is waiting for it any more."""
    if not answered.cancelled():
        answered.exception()


class DeadlineQueue(Generic[Item, Answer]):
    """Calls `give_up` for every item that is not answered in time. All items share one timer."""

    def __init__(self, seconds: float, give_up: Callable[[PendingItem[Item, Answer]], None]) -> None:
        self._seconds = seconds
        self._give_up = give_up
        self._waiting: deque[tuple[float, PendingItem[Item, Answer]]] = deque()  # with deadlines, the earliest first
        self._timer: asyncio.TimerHandle | None = None

    async def wait_for_answer(self, item: PendingItem[Item, Answer]) -> Answer:
        """Wait for the answer of an item, or raise its error."""
        loop = asyncio.get_running_loop()
        self._remove_answered()
        self._waiting.append((loop.time() + self._seconds, item))
        if self._timer is None:
            self._timer = loop.call_at(self._waiting[0][0], self._expire)
        return await item.answered

    def _remove_answered(self) -> None:
        while self._waiting and self._waiting[0][1].answered.done():
            self._waiting.popleft()

    def _expire(self) -> None:
        self._timer = None
        loop = asyncio.get_running_loop()
        self._remove_answered()
        while self._waiting and self._waiting[0][0] <= loop.time():
            self._give_up(self._waiting.popleft()[1])
            self._remove_answered()
        if self._waiting:
            self._timer = loop.call_at(self._waiting[0][0], self._expire)


class Batcher(Generic[Item, Answer]):
    """Collects the items of one event-loop iteration and passes them to one call of `answer_all`.

    Each batch runs in a task that callers cannot cancel. `answer_all` answers each item, or moves it to another batcher
    with `requeue`. If it raises an exception, all unanswered items fail with this exception. At most `max_in_flight`
    batches run at the same time. In the meantime, up to `max_waiting` items wait for the next batch.
    """

    def __init__(
        self,
        answer_all: Callable[[Sequence[PendingItem[Item, Answer]]], Awaitable[None]],
        *,
        max_batch_size: int,
        max_in_flight: int,
        max_waiting: int,
    ) -> None:
        self._answer_all = answer_all
        self._max_batch_size = max_batch_size
        self._max_in_flight = max_in_flight
        self._max_waiting = max_waiting
        self._waiting: dict[PendingItem[Item, Answer], None] = {}  # used as an ordered set
        self._under_way: set[asyncio.Task[None]] = set()
        self._is_scheduled = False

    def submit(self, item: Item) -> PendingItem[Item, Answer]:
        """Add an item to the next batch. Raises StoreUnavailable if too many items are waiting."""
        if len(self._waiting) >= self._max_waiting:
            raise StoreUnavailable(Message("Too many requests are waiting for the links database."))
        pending: PendingItem[Item, Answer] = PendingItem(item)
        self.requeue(pending)
        return pending

    def requeue(self, item: PendingItem[Item, Answer]) -> None:
        """Add an item of an earlier batch to the next batch, even if too many items are waiting."""
        self._waiting[item] = None
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._start_batches)

    def withdraw(self, item: PendingItem[Item, Answer]) -> bool:
        """Remove a waiting item. Return False if its batch has already started."""
        return item in self._waiting and self._waiting.pop(item) is None

    async def finish(self, within_seconds: float) -> None:
        """Wait for running batches. After `within_seconds`, cancel them: their items fail with OutcomeUnknown."""
        deadline = asyncio.get_running_loop().time() + within_seconds
        while self._under_way and (left := deadline - asyncio.get_running_loop().time()) > 0:
            await asyncio.wait(self._under_way, timeout=left)
        for item in self._waiting:
            item.fail(StoreUnavailable(Message("The service is stopping.")))
        self._waiting.clear()
        for batch in self._under_way:
            batch.cancel()
        await asyncio.gather(*self._under_way, return_exceptions=True)

    def _start_batches(self) -> None:
        self._is_scheduled = False
        while self._waiting and len(self._under_way) < self._max_in_flight:
            items = list(islice(self._waiting, self._max_batch_size))
            for item in items:
                del self._waiting[item]
            batch = asyncio.create_task(self._run(items))
            self._under_way.add(batch)
            batch.add_done_callback(self._finished)

    async def _run(self, items: Sequence[PendingItem[Item, Answer]]) -> None:
        try:
            with batch_span((item.trace_context for item in items), len(items)):
                await self._answer_all(items)
        except asyncio.CancelledError:
            for item in items:
                item.fail(OutcomeUnknown(Message("The service stopped before the database answered.")))
            raise
        except Exception as error:  # the exception is passed on to the callers
            for item in items:
                item.fail(error)

    def _finished(self, batch: asyncio.Task[None]) -> None:
        self._under_way.discard(batch)
        self._start_batches()
