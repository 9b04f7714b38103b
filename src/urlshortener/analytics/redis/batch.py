"""Encodes a batch for the Redis function in functions/batch.lua.

Event numbers are encoded as runs. Requests are grouped by the Redis set that stores them. Accesses are summed by code.
"""

from binascii import b2a_base64
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, groupby
from typing import Any

import msgspec

from urlshortener.analytics.access_record import Access, RetryDetection
from urlshortener.analytics.gaps import EpochUpdate
from urlshortener.events.event import EventId

# The same values as in functions/layout.lua.
_BLOCK_SIZE = 65_536
_VISITOR_LENGTH = 8

# Requests are stored, so that they are not counted again if a proxy retries them. Each request belongs to the time slot
# in which its event occurred. A request and its retry occur only seconds apart, even if their events are delivered much
# later. But the request may be at the end of a slot, and the retry at the start of the next slot. So a slot has several
# parts, and requests in the first or last part are also looked up in the neighbouring slot.
_PART_US = 30 * 1_000_000  # longer than the time between a request and its retry, including clock differences
_PARTS_PER_SLOT = 4
_SHARDS = 64  # the requests of a slot are stored in this many sets, so that each set can be deleted quickly


class RedisBatch:
    """The events of a batch that the store may not have counted yet.

    The store counts a batch only if all its events are new. Otherwise, it returns the events that were already counted.
    `remove_known` removes these events, and the caller sends the rest again.

    Without `has_values`, the clicks of each link are not broken down by source, country and so on.
    """

    def __init__(self, batch: Iterable[Access], retry_detection: RetryDetection, *, has_values: bool = True) -> None:
        self._retry_detection = retry_detection
        self._has_values = has_values
        self._numbered: dict[str, dict[int, Access]] = {}  # by epoch and number
        self._foreign: dict[str, Access] = {}  # events of other programs, by event id
        self._known_requests: set[str] = set()
        self.retries = 0  # number of events that the last `encode` omitted as retries by a proxy
        for access in batch:
            identity = access.id
            if isinstance(identity, EventId):
                self._numbered.setdefault(identity.epoch, {}).setdefault(identity.seq, access)
            else:
                self._foreign.setdefault(identity, access)

    def __len__(self) -> int:
        return sum(map(len, self._numbered.values())) + len(self._foreign)

    def remove_known(self, known: Sequence[Any]) -> None:
        """Remove the events that the store has already counted, according to its reply."""
        numbers, foreign, requests = known
        for epoch, first, last, bitmap in zip(*[iter(numbers)] * 4, strict=True):
            numbered = self._numbered[epoch.decode()]
            for number in _numbers_in(bitmap, first, last):
                numbered.pop(number, None)
        for identity in foreign:
            self._foreign.pop(identity.decode(), None)
        self._known_requests.update(request.decode() for request in requests)

    def encode(self, epoch_updates: Sequence[EpochUpdate]) -> bytes:
        """Return the argument of the Redis function. Its format is described in functions/batch.lua."""
        seen = set(self._known_requests)
        requests: defaultdict[int, list[str]] = defaultdict(list)
        sections: defaultdict[tuple[int, int, str], defaultdict[str, list[Access]]]
        sections = defaultdict(lambda: defaultdict(list))
        self.retries, detects_retries = 0, self._retry_detection.window_seconds > 0
        for access in self._accesses():
            if detects_retries and access.request:
                request = access.request.decode("latin-1")  # Redis' msgpack library cannot read the binary type
                if request in seen:
                    self.retries += 1
                    continue
                seen.add(request)
                requests[access.at_us // _PART_US * _SHARDS + access.request[-1] % _SHARDS].append(request)
            sections[access.quarter_hour, access.day, access.space][access.code].append(access)
        return msgspec.msgpack.encode(
            [
                [block for epoch, numbers in self._numbered.items() for block in _blocks(epoch, sorted(numbers))],
                list(self._foreign),
                [_request_group(position, group) for position, group in requests.items()],
                [self._section(*key, sections[key]) for key in sorted(sections)],
                epoch_updates,
                [self._retry_detection.window_seconds, self._retry_detection.max_requests],
            ]
        )

    def _accesses(self) -> Iterator[Access]:
        return chain(chain.from_iterable(batch.values() for batch in self._numbered.values()), self._foreign.values())

    def _section(self, quarter_hour: int, day: int, space: str, by_code: Mapping[str, Sequence[Access]]) -> list[Any]:
        """The sums of the accesses in one quarter-hour and space, for all links together and for each link."""
        section: list[Any] = [quarter_hour, day, space, _count_values(chain.from_iterable(by_code.values()))]
        for code, accesses in by_code.items():
            section += (
                code,
                len(accesses),
                sum(access.is_bot for access in accesses),
                max(access.at_us for access in accesses),
                "".join(visitor_text(access.visitor) for access in accesses if access.visitor),
                _count_values(accesses) if self._has_values else {},
            )
        return section


def _count_values(accesses: Iterable[Access]) -> Counter[str]:
    return Counter(chain.from_iterable(access.values for access in accesses))


def visitor_text(visitor: bytes) -> str:
    """A comma and the first characters of the hash, _VISITOR_LENGTH in total."""
    return f",{b2a_base64(visitor)[: _VISITOR_LENGTH - 1].decode()}"


def _request_group(position: int, requests: list[str]) -> tuple[str, str, list[str]]:
    """Return the name of the set that stores these requests, the name of the neighbouring set, and the requests."""
    part, shard = divmod(position, _SHARDS)
    slot, part_of_slot = divmod(part, _PARTS_PER_SLOT)
    neighbour = slot - 1 if part_of_slot == 0 else slot + 1 if part_of_slot == _PARTS_PER_SLOT - 1 else slot
    return f"{slot}:{shard}", f"{neighbour}:{shard}", requests


def _blocks(epoch: str, numbers: Sequence[int]) -> Iterator[list[str | int]]:
    for block, runs in groupby(_runs(numbers), key=lambda run: run[0] // _BLOCK_SIZE):
        yield [epoch, block, *(number % _BLOCK_SIZE for number in chain.from_iterable(runs))]


def _runs(numbers: Sequence[int]) -> Iterator[tuple[int, int]]:
    """The first and last number of each run of consecutive numbers. A run ends at the end of its block."""
    if not numbers:
        return
    first = previous = numbers[0]
    for number in numbers[1:]:
        if number != previous + 1 or number % _BLOCK_SIZE == 0:
            yield first, previous
            first = number
        previous = number
    yield first, previous


def _numbers_in(bitmap: bytes, first: int, last: int) -> Iterator[int]:
    """The numbers from first to last whose bit is set. An empty bitmap means all of them."""
    if not bitmap:
        yield from range(first, last + 1)
        return
    bitmap_start = first - first % 8
    for number in range(first, last + 1):
        byte, bit = divmod(number - bitmap_start, 8)
        if byte < len(bitmap) and bitmap[byte] & 0x80 >> bit:
            yield number
