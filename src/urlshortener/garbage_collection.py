"""Keeps the pauses of Python's garbage collector short, because they block the event loop."""

import asyncio
import gc

_THRESHOLD = 20_000  # new objects between two collections
# For each generation. A full collection can take 100 ms, so frequent small collections must not cause more of them.
_LOW_THRESHOLDS = 300, 10, 100
_MAX_LATER_FREEZES = 25

_remaining_freezes = 0


def collect_rarely() -> None:
    """Collect less often than by default. Imports and bulk creates allocate many objects, but leave little garbage."""
    gc.set_threshold(_THRESHOLD)


def freeze_startup_objects() -> None:
    """Stop scanning the objects that exist at startup. Scanning a hundred thousand takes tens of milliseconds."""
    global _remaining_freezes  # noqa: PLW0603 (the garbage collector is global too)
    _remaining_freezes = _MAX_LATER_FREEZES
    _freeze()


def freeze_soon() -> None:
    """Schedule a collection, and a freeze of all live objects. Call this after caching many long-lived objects.

    This includes the objects of running requests, which are never freed if they are in reference cycles. So only the
    first 25 calls after `freeze_startup_objects` have an effect.
    """
    global _remaining_freezes  # noqa: PLW0603
    if _remaining_freezes:
        _remaining_freezes -= 1
        asyncio.get_running_loop().call_soon(_freeze)


def _freeze() -> None:
    gc.collect()
    gc.freeze()


def collect_soon() -> None:
    """Collect new garbage in the next iteration of the event loop, so that it does not add up to one long pause.

    This lowers the threshold for a moment. With `gc.collect(0)`, older generations would never be collected.
    Nothing happens if there are only a few new objects.
    """
    asyncio.get_running_loop().call_soon(_lower_threshold_briefly)


def _lower_threshold_briefly() -> None:
    usual = gc.get_threshold()
    gc.set_threshold(*_LOW_THRESHOLDS)
    _ = set[int]()  # allocating an object makes Python check the threshold
    gc.set_threshold(*usual)
