"""How a batch of events is encoded for the Redis function, and how its reply is used to remove known events.

A run is a range of consecutive event numbers. A block contains 65,536 numbers.
"""

from datetime import UTC, datetime

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.analytics.accesses import access
from urlshortener.analytics.access_record import RetryDetection
from urlshortener.analytics.redis.batch import RedisBatch
from urlshortener.events.event import EventId

NOON = datetime(2026, 11, 23, 12, tzinfo=UTC)
BLOCK = 65_536


def batch_of(*numbers: int) -> RedisBatch:
    return RedisBatch([access(EventId("epoch", number), "cat", NOON) for number in numbers], RetryDetection())


def encoded_runs(batch: RedisBatch) -> list[list[int]]:
    """Return for each block its number, and the first and last number of each run, relative to the block."""
    blocks = msgspec.msgpack.decode(batch.encode([]))[0]
    return [runs for _, *runs in blocks]


def test_consecutive_numbers_are_encoded_as_one_run() -> None:
    assert encoded_runs(batch_of(*range(5, 2000))) == [[0, 5, 1999]]
    assert encoded_runs(batch_of(9, 3, 4, 8, 3, 6)) == [[0, 3, 4, 6, 6, 8, 9]]


def test_a_run_ends_at_the_end_of_its_block() -> None:
    assert encoded_runs(batch_of(*range(BLOCK - 2, BLOCK + 3))) == [[0, BLOCK - 2, BLOCK - 1], [1, 0, 2]]
    assert encoded_runs(batch_of(3 * BLOCK - 1, 4 * BLOCK)) == [[2, BLOCK - 1, BLOCK - 1], [4, 0, 0]]


@given(
    numbers=st.sets(st.integers(0, 80) | st.integers(BLOCK - 20, BLOCK + 20), min_size=1),
    known=st.sets(st.integers(0, 80) | st.integers(BLOCK - 20, BLOCK + 20)),
)
def test_known_numbers_are_removed(numbers: set[int], known: set[int]) -> None:
    batch = batch_of(*numbers)
    reply: list[object] = []
    for block, *runs in encoded_runs(batch):
        for first, last in zip(runs[::2], runs[1::2], strict=True):
            if known & {block * BLOCK + position for position in range(first, last + 1)}:
                bitmap = bytearray(last // 8 - first // 8 + 1)
                for number in known:
                    byte = number % BLOCK // 8 - first // 8
                    if number // BLOCK == block and 0 <= byte < len(bitmap):
                        bitmap[byte] |= 0x80 >> number % 8
                reply += b"epoch", block * BLOCK + first, block * BLOCK + last, bytes(bitmap)
    batch.remove_known([reply, [], []])
    assert len(batch) == len(numbers - known)
    remaining = {number for block, *runs in encoded_runs(batch) for number in _numbers(block, runs)}
    assert remaining == numbers - known


def _numbers(block: int, runs: list[int]) -> list[int]:
    return [
        block * BLOCK + position
        for first, last in zip(runs[::2], runs[1::2], strict=True)
        for position in range(first, last + 1)
    ]


def test_all_numbers_of_a_run_are_removed_if_the_bitmap_in_the_reply_is_empty() -> None:
    batch = batch_of(*range(10))
    batch.remove_known([[b"epoch", 2, 9, b""], [], []])
    assert encoded_runs(batch) == [[0, 0, 1]]


@pytest.mark.parametrize("code", ["cat@go.example", "a:1", "a b", "é" * 255, "🐈" * 255 + "@" + "d" * 253])
def test_the_text_of_any_link_key_is_encoded_unchanged(code: str) -> None:
    batch = RedisBatch([access(EventId("epoch", number), code, NOON) for number in range(3)], RetryDetection())
    ((_, _, _, _, encoded_code, count, *_),) = msgspec.msgpack.decode(batch.encode([]))[3]
    assert (encoded_code, count) == (code, 3)
