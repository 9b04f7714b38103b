"""Garbage is collected in small steps."""

import asyncio
import gc
import weakref
from collections.abc import Iterator

import pytest

from urlshortener import garbage_collection
from urlshortener.garbage_collection import collect_rarely, collect_soon, freeze_soon, freeze_startup_objects


class Cycle:
    def __init__(self) -> None:
        self.itself = self


@pytest.fixture(autouse=True)
def _restore_thresholds() -> Iterator[None]:
    before = gc.get_threshold()
    yield
    gc.set_threshold(*before)


async def test_new_garbage_is_collected_in_the_next_iteration_without_changing_the_thresholds() -> None:
    collect_rarely()
    gc.collect(0)
    thresholds, garbage = gc.get_threshold(), weakref.WeakSet(Cycle() for _ in range(1_000))
    collect_soon()
    assert len(garbage) == 1_000
    await asyncio.sleep(0)
    assert not garbage
    assert gc.get_threshold() == thresholds


async def _is_frozen_on_request() -> bool:
    cached = list[int]()
    freeze_soon()
    await asyncio.sleep(0)
    return all(tracked is not cached for tracked in gc.get_objects())


async def test_only_a_limited_number_of_freezes_follow_the_start(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(garbage_collection, "_MAX_LATER_FREEZES", 2)
    freeze_startup_objects()
    assert [await _is_frozen_on_request() for _ in range(3)] == [True, True, False]


async def test_garbage_is_collected_instead_of_frozen() -> None:
    freeze_startup_objects()
    garbage = weakref.ref(Cycle())
    freeze_soon()
    await asyncio.sleep(0)
    assert garbage() is None
