"""Batcher, which combines items that are submitted in the same event-loop iteration."""

import asyncio
from collections.abc import Sequence
from itertools import chain

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.links.fake_repository import until
from urlshortener.errors import OutcomeUnknown, StoreUnavailable
from urlshortener.links.batching import Batcher, PendingItem

Doubling = PendingItem[int, int]


class Doubler:
    """Handles batches of numbers. It answers each with its double when `may_answer` is set."""

    def __init__(self) -> None:
        self.batches: list[list[int]] = []
        self.most_at_once = 0
        self._at_once = 0
        self.may_answer = asyncio.Event()
        self.may_answer.set()

    async def __call__(self, items: Sequence[Doubling]) -> None:
        self.batches.append([item.item for item in items])
        self._at_once += 1
        self.most_at_once = max(self.most_at_once, self._at_once)
        try:
            await self.may_answer.wait()
        finally:
            self._at_once -= 1
        for item in items:
            if item.item < 0:
                raise ValueError("negative")
            item.answer(2 * item.item)

    def batcher(self, max_batch_size: int = 10, max_in_flight: int = 2, max_waiting: int = 100) -> Batcher[int, int]:
        return Batcher(self, max_batch_size=max_batch_size, max_in_flight=max_in_flight, max_waiting=max_waiting)


async def test_items_of_one_event_loop_iteration_form_one_batch() -> None:
    doubler = Doubler()
    batcher = doubler.batcher()

    async def ask(number: int) -> int:
        return await batcher.submit(number).answered

    assert await asyncio.gather(*map(ask, range(5))) == [0, 2, 4, 6, 8]
    assert doubler.batches == [[0, 1, 2, 3, 4]]


async def test_while_the_maximum_number_of_batches_is_running_new_items_form_one_larger_batch() -> None:
    doubler = Doubler()
    batcher = doubler.batcher(max_in_flight=2)
    doubler.may_answer.clear()
    items = []
    for number in range(6):
        items.append(batcher.submit(number))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    await until(lambda: len(doubler.batches) == 2)
    doubler.may_answer.set()
    assert [await item.answered for item in items] == [0, 2, 4, 6, 8, 10]
    assert doubler.batches == [[0], [1], [2, 3, 4, 5]]


async def test_a_cancelled_caller_does_not_cancel_the_batch() -> None:
    doubler = Doubler()
    batcher = doubler.batcher()
    doubler.may_answer.clear()
    cancelled, waiting = batcher.submit(1), batcher.submit(2)
    await until(lambda: bool(doubler.batches))
    cancelled.answered.cancel()
    doubler.may_answer.set()
    assert await waiting.answered == 4


async def test_an_error_in_a_batch_fails_only_the_items_that_have_no_answer_yet() -> None:
    batcher = Doubler().batcher()
    answered, failed = batcher.submit(1), batcher.submit(-1)
    assert await answered.answered == 2
    with pytest.raises(ValueError, match="negative"):
        await failed.answered


async def test_an_item_is_rejected_at_once_if_too_many_are_waiting() -> None:
    doubler = Doubler()
    batcher = doubler.batcher(max_waiting=3)
    waiting = [batcher.submit(number) for number in range(3)]
    with pytest.raises(StoreUnavailable):
        batcher.submit(4)
    assert [await item.answered for item in waiting] == [0, 2, 4]


async def test_an_item_can_be_withdrawn_until_its_batch_starts() -> None:
    doubler = Doubler()
    batcher = doubler.batcher(max_in_flight=1)
    doubler.may_answer.clear()
    running = batcher.submit(1)
    await until(lambda: bool(doubler.batches))
    waits = batcher.submit(2)
    assert not batcher.withdraw(running)
    assert batcher.withdraw(waits)
    doubler.may_answer.set()
    assert await running.answered == 2
    assert doubler.batches == [[1]]


async def test_finish_waits_for_running_batches_and_cancels_those_that_hang() -> None:
    doubler = Doubler()
    batcher = doubler.batcher(max_in_flight=1)
    ends = batcher.submit(1)
    await until(lambda: bool(doubler.batches))
    await batcher.finish(within_seconds=1)
    assert ends.answered.result() == 2

    doubler.may_answer.clear()
    hangs = batcher.submit(2)
    await until(lambda: len(doubler.batches) == 2)
    waits = batcher.submit(3)
    await batcher.finish(within_seconds=0.01)
    with pytest.raises(OutcomeUnknown):
        hangs.answered.result()
    with pytest.raises(StoreUnavailable):
        waits.answered.result()


@settings(max_examples=50, deadline=None)
@given(
    iterations=st.lists(st.lists(st.integers(0, 1000), max_size=8), max_size=8),
    max_batch_size=st.integers(1, 5),
    max_in_flight=st.integers(1, 3),
)
def test_every_caller_gets_the_answer_for_its_item(
    iterations: list[list[int]], max_batch_size: int, max_in_flight: int
) -> None:
    async def submit_all() -> None:
        doubler = Doubler()
        batcher = doubler.batcher(max_batch_size, max_in_flight, max_waiting=1000)
        items = []
        for iteration in iterations:
            items += [batcher.submit(number) for number in iteration]
            await asyncio.sleep(0)
        for item in items:
            assert await item.answered == 2 * item.item
        assert sorted(number for batch in doubler.batches for number in batch) == sorted(chain(*iterations))
        assert all(len(batch) <= max_batch_size for batch in doubler.batches)
        assert doubler.most_at_once <= max_in_flight

    asyncio.run(submit_all())
