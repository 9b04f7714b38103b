"""Finds events that a shortener has recorded but the analytics store has not counted.

An epoch is one run of a shortener. Its events are numbered without gaps, and every message contains the highest number
so far. The store knows which numbers it has counted. An event is missing if it is still not counted a minute after its
number was announced. The time of a missing event is unknown, so its hour is estimated from the events numbered before
and after it.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import chain
from typing import Any, NamedTuple

import msgspec

from urlshortener.analytics.access_record import Access
from urlshortener.analytics.repository import Gap
from urlshortener.events.event import EventId, Progress

HOUR_SECONDS = 3600
SNAPSHOT_SECONDS = 60
PROGRESS_KEPT = timedelta(days=13)  # shorter than EPOCH_RETENTION, after which the store forgets what it has counted
_YEAR_1970 = datetime(1970, 1, 1, tzinfo=UTC)


class EpochUpdate(NamedTuple):
    """What a batch reports about one epoch. functions/progress.lua reads the fields in this order."""

    epoch: str
    host: str
    highest_seq: int
    is_last: int  # 0 or 1
    hour: int  # when the epoch's last event in the batch occurred, in hours since 1970; -1 if there is none
    seq: int  # the number of this last event, or -1


def epoch_updates(batch: Sequence[Access], progress: Sequence[Progress]) -> list[EpochUpdate]:
    """One update for each epoch whose publisher reports its progress."""
    if not progress:
        return []
    merged: dict[str, Progress] = {}
    for report in progress:
        earlier = merged.get(report.epoch, report)
        highest_seq, is_last = max(earlier.highest_seq, report.highest_seq), earlier.is_last or report.is_last
        merged[report.epoch] = replace(report, highest_seq=highest_seq, is_last=is_last)
    last = {access.id.epoch: access for access in batch if isinstance(access.id, EventId)}
    return [_epoch_update(report, last.get(report.epoch)) for report in merged.values()]


def _epoch_update(report: Progress, last: Access | None) -> EpochUpdate:
    if last is None or not isinstance(last.id, EventId):
        return EpochUpdate(report.epoch, report.host, report.highest_seq, int(report.is_last), -1, -1)
    hour = last.at_us // (HOUR_SECONDS * 1_000_000)
    highest_seq = max(report.highest_seq, last.id.seq)
    return EpochUpdate(report.epoch, report.host, highest_seq, int(report.is_last), hour, last.id.seq)


class SequenceRange(NamedTuple):
    """Consecutive event numbers of an epoch that belong to the same hour. `last` is included."""

    epoch: str
    hour: int
    first: int
    last: int

    @property
    def size(self) -> int:
        return self.last - self.first + 1


CountInRanges = Callable[[Sequence[SequenceRange]], Awaitable[Sequence[int]]]
"""Returns for each range how many of its numbers are counted."""


@dataclass(frozen=True, slots=True)
class EpochProgress:
    """The highest event number (`seq`) of an epoch, now and in two earlier snapshots.

    The snapshots are at least a minute apart, and show which numbers the store already knew a minute ago.
    functions/progress.lua stores the same fields in the same order, and updates them in the same way.
    """

    host: str
    highest_seq: int = -1
    is_last: bool = False  # the epoch has ended
    advanced_at: int = 0  # when highest_seq last grew; seconds since 1970 by the store's clock, like all times here
    snapshot_seq: int = -1
    snapshot_at: int = 0
    older_snapshot_seq: int = -1
    older_snapshot_at: int = 0
    counted_below: int = 0  # all numbers below this one are counted
    hours: tuple[tuple[int, int], ...] = ()  # pairs: an hour since 1970, and the highest number from this hour

    @classmethod
    def unpack(cls, packed: bytes) -> "EpochProgress":
        fields: list[Any] = msgspec.msgpack.decode(packed)
        hours = tuple(zip(fields[9::2], fields[10::2], strict=True))
        return cls(fields[0], fields[1], bool(fields[2]), *fields[3:9], hours)  # type: ignore[call-arg]

    def pack(self) -> bytes:
        snapshots = (self.snapshot_seq, self.snapshot_at, self.older_snapshot_seq, self.older_snapshot_at)
        return msgspec.msgpack.encode(
            [
                self.host,
                self.highest_seq,
                int(self.is_last),
                self.advanced_at,
                *snapshots,
                self.counted_below,
                *chain.from_iterable(self.hours),
            ]
        )

    def updated(self, update: EpochUpdate, now: int) -> "EpochProgress":
        """The progress after a batch with this update."""
        progress = replace(self, host=update.host, is_last=self.is_last or bool(update.is_last))
        if update.highest_seq > progress.highest_seq:
            progress = replace(progress, highest_seq=update.highest_seq, advanced_at=now)
        if now - progress.snapshot_at >= SNAPSHOT_SECONDS:
            progress = replace(
                progress,
                snapshot_seq=progress.highest_seq,
                snapshot_at=now,
                older_snapshot_seq=progress.snapshot_seq,
                older_snapshot_at=progress.snapshot_at,
            )
        if update.hour < 0:
            return progress
        hours = dict(progress.hours)
        hours[update.hour] = max(hours.get(update.hour, -1), update.seq)
        return replace(progress, hours=tuple(sorted(hours.items())))

    def highest_seq_at(self, at: int) -> int:
        """The highest number that the store certainly knew at that time, or -1."""
        if self.advanced_at <= at:
            return self.highest_seq
        if self.snapshot_at <= at:
            return self.snapshot_seq
        return self.older_snapshot_seq if self.older_snapshot_at <= at else -1

    def unchecked_ranges(self, epoch: str, until: int) -> list[SequenceRange]:
        """The numbers from `counted_below` to `until`, split by hour. Some of them may already be counted."""
        hours = sorted(self.hours) or [(self.advanced_at // HOUR_SECONDS, until)]
        ranges, first = [], self.counted_below
        for position, (hour, highest_seq) in enumerate(hours, 1):
            last = until if position == len(hours) else min(highest_seq, until)
            if last >= first:
                ranges.append(SequenceRange(epoch, hour, first, last))
                first = last + 1
        return ranges

    def with_counted_below(self, seq: int) -> "EpochProgress | None":
        """The progress after all events below `seq` were counted. None if the epoch is then complete."""
        if self.is_last and seq > self.highest_seq:
            return None
        hours = tuple(pair for pair in self.hours if pair[1] >= seq) or self.hours[-1:]
        return replace(self, counted_below=max(seq, self.counted_below), hours=hours)

    def is_expired(self, now: int) -> bool:
        return now - self.advanced_at >= PROGRESS_KEPT.total_seconds()


async def find_gaps(
    epochs: Mapping[str, EpochProgress], count_in_ranges: CountInRanges, now: int, older_than: timedelta
) -> list[Gap]:
    """Find events that were announced more than `older_than` ago, but are not counted."""
    known_since = now - int(older_than.total_seconds())
    ranges = [
        unchecked
        for epoch, progress in epochs.items()
        if not progress.is_expired(now)
        for unchecked in progress.unchecked_ranges(epoch, progress.highest_seq_at(known_since))
    ]
    return [
        Gap(epochs[each.epoch].host, each.epoch, _YEAR_1970 + timedelta(hours=each.hour), each.size - counted)
        for each, counted in zip(ranges, await count_in_ranges(ranges), strict=True)
        if counted < each.size
    ]


async def find_counted_prefixes(epochs: Mapping[str, EpochProgress], count_in_ranges: CountInRanges) -> dict[str, int]:
    """For each epoch, find the number below which all events are counted.

    An epoch is left out if its first unchecked range contains an uncounted event.
    """
    ranges = [
        unchecked
        for epoch, progress in epochs.items()
        for unchecked in progress.unchecked_ranges(epoch, progress.highest_seq)
    ]
    # If an earlier call found all numbers counted, no range is left to check. The epoch is still returned, because it
    # may have ended since, and can then be deleted.
    prefixes = {
        epoch: progress.counted_below
        for epoch, progress in epochs.items()
        if progress.counted_below > progress.highest_seq
    }
    incomplete: set[str] = set()
    for each, counted in zip(ranges, await count_in_ranges(ranges), strict=True):
        if each.epoch not in incomplete and counted == each.size:
            prefixes[each.epoch] = each.last + 1
        else:
            incomplete.add(each.epoch)
    return prefixes
