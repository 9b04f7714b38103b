"""Waiting for a condition instead of sleeping for a fixed time."""

import time
from collections.abc import Callable


def wait_until(condition: Callable[[], bool], what: str, within_seconds: float, every_seconds: float = 0.02) -> None:
    """Wait until the condition is true. `what` describes it in the AssertionError that is raised after a timeout.

    Blocks. In an event loop: `await asyncio.to_thread(wait_until, …)`.
    """
    end = time.monotonic() + within_seconds
    while not condition():
        if time.monotonic() > end:
            raise AssertionError(f"timed out after {within_seconds} s, waiting until {what}")
        time.sleep(every_seconds)
