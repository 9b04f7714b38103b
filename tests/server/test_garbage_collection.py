"""Garbage is collected in small steps."""

import asyncio
import gc
import weakref
from collections.abc import Iterator

import pytest

from urlshortener.server.garbage_collection import collect_rarely, collect_soon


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
