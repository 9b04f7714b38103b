"""Waiting for a condition instead of sleeping for a fixed time."""

import asyncio
import inspect
import time
from collections.abc import Callable


def wait_until(condition: Callable[[], bool], what: str, within_seconds: float, every_seconds: float = 0.02) -> None:
    """Wait until the condition is true. `what` describes it in the AssertionError that is raised after a timeout.

    Blocks. In an event loop, use `until`.
    """
    end = time.monotonic() + within_seconds
    while not condition():
        if time.monotonic() > end:
            raise AssertionError(f"timed out after {within_seconds} s, waiting until {what}")
        time.sleep(every_seconds)


async def until(condition: Callable[[], object], within_seconds: float = 10) -> None:
    """Wait until the condition is true. Raises TimeoutError. The condition may be async, but must not block."""
    async with asyncio.timeout(within_seconds):
        while True:
            result = condition()
            if inspect.isawaitable(result):
                result = await result
            if result:
                return
            await asyncio.sleep(0.001)
