"""The interface that every store of access counts implements."""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Protocol

from urlshortener.analytics.access_record import Access
from urlshortener.analytics.day_record import DayClicks, DayRecord
from urlshortener.events.event import Progress

# An event is reported as missing if it is still not counted this long after the store learned that it exists.
# analytics/gaps.py explains how the store learns of it.
MISSING_AFTER = timedelta(seconds=60)


@dataclass(frozen=True, slots=True)
class BatchLimits:
    """The batch size and frequency at which a store is fastest. Batches are smaller if few events are waiting."""

    events: int  # in one batch
    concurrent_batches: int
    interval_seconds: float = 0.0  # the minimum time between the starts of two batches, unless the second one is full


@dataclass(frozen=True, slots=True)
class RecordResult:
    """How many events of a batch were counted, and how many were skipped as duplicates or retries.

    An event is a duplicate if the same event was already counted. It is a retry if another event with the same request
    id was counted. This happens when a proxy sends a request to two shorteners.
    """

    counted: int
    duplicates: int
    retries: int = 0
    unstored_requests: int = 0  # request ids that the store had no room for; a retry of such a request is counted too
    replicated: bool = True  # False: a failover may lose this batch, so it must be recorded again
    generation: int = 0  # AnalyticsRepository.generation when the batch was recorded


@dataclass(frozen=True, slots=True)
class Gap:
    """Events that a shortener recorded during one hour, but that the store has not counted."""

    host: str  # host name of the shortener
    epoch: str  # the run of the shortener that recorded the events
    hour: datetime  # start of the hour in UTC, estimated from the neighbouring events
    missing: int


@dataclass(frozen=True, slots=True)
class LinkStats:
    """The totals of one link."""

    code: str
    access_count: int  # bots included
    bots: int
    visitors: int  # distinct visitors of each day, summed over all days; accurate to 2 %
    last_accessed_at: datetime | None

    @property
    def clicks(self) -> int:
        """The clicks by people."""
        return self.access_count - self.bots


@dataclass(frozen=True, slots=True)
class StatsPage:
    items: Sequence[LinkStats]
    total: int  # number of links on all pages


@dataclass(frozen=True, slots=True)
class LinkCounts:
    """All counts of one link in a store, to move them to another store."""

    code: str  # can also be ALL_LINKS or TOP_LINKS, which have no totals
    totals: LinkStats | None
    days: Mapping[int, DayRecord]
    visitors_day: int = field(default=0, compare=False)  # the latest day with known visitors
    visitors: Sequence[bytes] = field(default=(), compare=False)  # hashes of its visitors, see Access.visitor


class AnalyticsRepository(Protocol):
    """Stores access counts. tests/analytics/test_repository*.py run against every back end.

    Each `code` is the text of a link key: `cat` on the default domain, or `cat@s.example` on another domain.
    Every call ends within a few seconds and raises StoreUnavailable if the store cannot be reached.
    """

    @property
    def batch_limits(self) -> BatchLimits:
        """How many events to pass to `record`, and how many calls to make at the same time."""
        ...

    @property
    def grace_seconds(self) -> float:
        """How long after `record` a failover may still lose the batch. 0 if a failover never loses a batch."""
        ...

    @property
    def generation(self) -> int:
        """A number that increases when the store's server is restarted or replaced.

        Then batches that were recorded less than `grace_seconds` ago may be lost, and must be recorded again.
        """
        ...

    async def record(self, batch: Sequence[Access], progress: Sequence[Progress] = ()) -> RecordResult:
        """Count each event once, even if it is delivered repeatedly. Atomic: the whole batch is counted, or none of it.

        If this raises StoreUnavailable, the batch may or may not have been counted. Then the caller must record it
        again.

        A duplicate is recognised for 14 days after the last event of its epoch. Duplicates of an event without an
        epoch are recognised for 24 hours. If several events with the same code and request id occur within seconds,
        exactly one is counted.

        `progress` is stored in the same transaction, so that `find_gaps` can detect missing events.
        """
        ...

    async def get(self, code: str) -> LinkStats | None:
        """The totals of a link, or None if it was never followed. The cost does not depend on the age of the link."""
        ...

    async def get_many(self, codes: Collection[str]) -> Sequence[LinkStats]:
        """The totals of the links that were followed, in any order."""
        ...

    async def clicks_by_day(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Mapping[int, DayClicks]]:
        """Like `days`, but for several links, and with only the fields of DayClicks: code -> day -> DayClicks.

        Links without clicks are left out.
        """
        ...

    async def top(self, limit: int, offset: int) -> StatsPage:
        """A page of links, most accesses first, then by code."""
        ...

    async def days(self, code: str, first: int, last: int) -> Mapping[int, DayRecord]:
        """The records of a link by day, from `first` to `last` inclusive. Days are numbered since 1970.

        `code` can also be ALL_LINKS or TOP_LINKS. Records and totals are updated in one atomic step. An event that
        arrives more than 8 days late is counted in the totals, but not in the records. Days that `move_closed_days` has
        moved are not returned.
        """
        ...

    async def records_by_day(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Mapping[int, DayRecord]]:
        """Like `days`, for many links, by code. Links without records are left out."""
        ...

    async def earlier_quarter_hours(self, code: str, quarter_hours: range) -> Mapping[int, int]:
        """Clicks counted by earlier versions, which did not have DayRecords. `days` does not include these clicks.

        Returns the number of clicks in each quarter-hour. Quarter-hours are numbered since 1970.
        """
        ...

    async def move_closed_days(
        self, save: Callable[[int, Mapping[str, DayRecord]], Awaitable[None]], may_keep_from: int | None = None
    ) -> None:
        """Pass the records of each closed day to `save`, and then delete them from this store.

        A day is closed when it can no longer receive events. `save` is called several times for a day with many links.
        A store may keep the day `may_keep_from` and all later ones. SQLite does so; Redis moves them to save memory.
        """
        ...

    async def delete(self, codes: Collection[str]) -> None:
        """Delete the totals and records of these links. The records ALL_LINKS and TOP_LINKS keep their clicks.

        If another event of a deleted link arrives later, its totals start again from zero.
        """
        ...

    async def export(self, codes: Collection[str]) -> Sequence[LinkCounts]:
        """Return the totals and records of these links, in any order. Links without counts are left out.

        The visitors of today are included if the store knows them. After `load`, the other store then recognises
        returning visitors.
        """
        ...

    async def begin_load(self) -> None:
        """Prepare an empty store for `load`, and delete what an interrupted load has left.

        Raises InvalidRequest if the store has other counts.
        """
        ...

    async def load(self, links: Sequence[LinkCounts]) -> None:
        """Store exported counts. Loading the same links again changes nothing."""
        ...

    async def end_load(self) -> None:
        """Mark the load as complete. From now on, `begin_load` rejects the store."""
        ...

    async def find_gaps(self, older_than: timedelta = MISSING_AFTER) -> Sequence[Gap]:
        """Find events that were announced more than `older_than` ago, but are not counted.

        Such events are delayed or lost. The gaps of an epoch are reported for 13 days after its last event.
        """
        ...

    async def clean_up(self, now: datetime) -> None:
        """Delete data that is no longer needed. Every replica calls this every few minutes."""
        ...

    async def ping(self) -> None:
        """Check that the store accepts writes, and update `generation`. Raises StoreUnavailable."""
        ...

    async def close(self) -> None: ...
