"""Stores access counts in Redis. The counting is done by the Redis functions in the folder `functions`."""

from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from importlib.resources import files
from typing import Any, TypeVar

import msgspec

from urlshortener.analytics.access_record import (
    DAYS_OPEN,
    Access,
    RetryDetection,
    date_of,
    day_number,
    from_microseconds,
)
from urlshortener.analytics.day_record import QUARTER_HOURS_PER_DAY, DayClicks, DayRecord
from urlshortener.analytics.gaps import EpochProgress, SequenceRange, epoch_updates, find_counted_prefixes, find_gaps
from urlshortener.analytics.redis.batch import RedisBatch
from urlshortener.analytics.redis.connection import (
    Command,
    FunctionMissing,
    RedisClient,
    Reply,
    Sentinels,
    ServerConnection,
    parse_info,
)
from urlshortener.analytics.redis.load_counts import load_commands
from urlshortener.analytics.repository import (
    MISSING_AFTER,
    BatchLimits,
    Gap,
    LinkCounts,
    LinkStats,
    RecordResult,
    StatsPage,
)
from urlshortener.clock import utc_now
from urlshortener.errors import InvalidRequest
from urlshortener.events.event import Progress
from urlshortener.telemetry import BREAKDOWNS_PAUSED, LOG, database_span

Decoded = TypeVar("Decoded")

_PARTS = ("layout", "deduplication", "counts", "progress", "batch", "queries", "register")
_FOLDER = files("urlshortener.analytics.redis") / "functions"
LIBRARY = "\n".join((_FOLDER / f"{part}.lua").read_text("utf-8") for part in _PARTS)
_VERSION = LIBRARY.partition("\n")[0].rpartition("_")[2]
_WAIT_MILLISECONDS = 300  # time limit for replicas to receive a batch
GRACE_SECONDS = 3.0  # see AnalyticsRepository.grace_seconds
_RETRY_DETECTION = RetryDetection()
_SPAN_DAYS = 32  # the same as in functions/layout.lua
_CODES_PER_SWEEP = 500  # one sweep blocks Redis for a few milliseconds
_SWEEPS = 20  # in one call of clean_up
_DAYS_KEPT = 31  # the same as in functions/layout.lua
_CODES_PER_MOVE = 500
_MAX_MEMORY_SHARE = 0.85  # see _check_memory
_CRITICAL_MEMORY_SHARE = 0.92
_DAY_SECONDS = 86_400
_LOADING = "us:loading"  # this key exists during a load
_KEYS_PER_SCAN = 1_000

_decode_record = msgspec.msgpack.Decoder(dict[str, int]).decode
_decode_clicks = msgspec.msgpack.Decoder(DayClicks).decode
_decode_days = msgspec.msgpack.Decoder(list[tuple[int, str, msgspec.Raw]]).decode


class RedisAnalytics:
    """Stores access counts in Redis. A batch takes one call if none of its events was counted before.

    Redis may lose the batches of the last few seconds. Either the master is killed and restarted, and its append-only
    file lacks the writes of the last 2 s. Or Sentinel promotes a replica that has not yet received the latest writes.
    In both cases, `generation` increases.

    `RecordResult.replicated` is True if all online replicas have the batch. With Sentinel, at least one replica must
    have it.
    """

    # Batches are small, because each blocks Redis. Several run at once, because each may wait for a slow replica.
    batch_limits = BatchLimits(events=2048, concurrent_batches=4)

    def __init__(
        self,
        client: RedisClient,
        *,
        retention: timedelta,
        retry_detection: RetryDetection = _RETRY_DETECTION,
    ) -> None:
        self._client = client
        self._retention_seconds = int(retention.total_seconds())
        self._retry_detection = retry_detection
        self._has_warned_about_replicas = False
        self._has_memory_for_values = True

    @property
    def grace_seconds(self) -> float:
        return GRACE_SECONDS

    @property
    def generation(self) -> int:
        return self._client.generation

    async def record(self, batch: Sequence[Access], progress: Sequence[Progress] = ()) -> RecordResult:
        """See AnalyticsRepository.

        If some events of the batch were already counted, the server counts nothing and returns these events. This
        method then removes them from the batch and sends it again.
        """
        updates = epoch_updates(batch, progress)
        remaining = RedisBatch(batch, self._retry_detection, has_values=self._has_memory_for_values)
        reply, replicated, generation = await self._count(remaining.encode(updates))
        while len(reply) > 1:
            remaining.remove_known(reply)
            # Keep the generation of the first reply. If another Redis process sends the next reply, it may not have
            # counted the removed events. The caller will then notice that the generation has changed, and record the
            # whole batch again.
            reply, replicated, _ = await self._count(remaining.encode(updates))
        return RecordResult(
            counted=len(remaining) - remaining.retries,
            duplicates=len(batch) - len(remaining),
            retries=remaining.retries,
            unstored_requests=reply[0],
            replicated=replicated,
            generation=generation,
        )

    async def _count(self, encoded_batch: bytes) -> tuple[list[Reply], bool, int]:
        """Return the reply, whether the batch is replicated, and the generation of the server that replied."""
        try:
            return await self._call_count(encoded_batch)
        except FunctionMissing:
            await self._client.load_library(LIBRARY)
            return await self._call_count(encoded_batch)

    async def _call_count(self, encoded_batch: bytes) -> tuple[list[Reply], bool, int]:
        async with self._client.write_connection() as connection:
            await connection.refresh_replicas()
            wanted = self._replicas_wanted(connection)
            function = f"shortener_count_{_VERSION}"
            with database_span("redis", "FCALL", {"db.stored_procedure.name": function}):
                reply, acknowledged = await connection.execute(
                    ("FCALL", function, 0, encoded_batch), ("WAIT", wanted, _WAIT_MILLISECONDS)
                )
            return reply, acknowledged >= wanted, connection.generation

    def _replicas_wanted(self, connection: ServerConnection) -> int:
        """How many replicas must have received a batch for `RecordResult.replicated` to be True."""
        online = connection.replicas
        if isinstance(self._client.address, Sentinels):
            return max(online, 1)  # without any replica, a failover would lose the batch
        if online == 0 and not self._has_warned_about_replicas:
            self._has_warned_about_replicas = True
            LOG.warning("counts_on_one_disk")
        return online

    async def get(self, code: str) -> LinkStats | None:
        (record,) = await self._client.read(("GET", f"us:r:{code}"))
        return None if record is None else _link_stats(code, record)

    async def get_many(self, codes: Collection[str]) -> Sequence[LinkStats]:
        if not codes:
            return []
        (records,) = await self._client.read(("MGET", *(f"us:r:{code}" for code in codes)))
        return [_link_stats(code, record) for code, record in zip(codes, records, strict=True) if record is not None]

    async def clicks_by_day(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Mapping[int, DayClicks]]:
        return await self._read_days(codes, first, last, _decode_clicks)

    async def _read_days(
        self, codes: Collection[str], first: int, last: int, decode: Callable[[msgspec.Raw], Decoded]
    ) -> Mapping[str, Mapping[int, Decoded]]:
        found: defaultdict[str, dict[int, Decoded]] = defaultdict(dict)
        if codes and (days := _kept_days(first, last)):
            for day, code, packed in _decode_days(await self._call_reading("days", days[0], days[-1], *codes)):
                found[code][day] = decode(packed)
        return found

    async def top(self, limit: int, offset: int) -> StatsPage:
        total, *page = await self._call_reading("top", offset, limit)
        rows = zip(page[::2], page[1::2], strict=True)
        # A record is missing if Redis has evicted it, because of a wrong `maxmemory-policy`.
        return StatsPage([_link_stats(code.decode(), record) for code, record in rows if record], total)

    async def days(self, code: str, first: int, last: int) -> Mapping[int, DayRecord]:
        return (await self.records_by_day([code], first, last)).get(code, {})

    async def records_by_day(
        self, codes: Collection[str], first: int, last: int
    ) -> Mapping[str, Mapping[int, DayRecord]]:
        return await self._read_days(codes, first, last, _decode_record)

    async def earlier_quarter_hours(self, code: str, quarter_hours: range) -> Mapping[int, int]:
        spans = _span(quarter_hours.start), _span(quarter_hours.stop - 1)
        reply = await self._call_reading("quarters", code, *spans, self._retention_seconds)
        if not reply:
            return {}
        latest, latest_count, *hashes = reply
        counts: dict[int, int] = {latest: latest_count} if latest_count else {}
        for span, days in zip(hashes[::2], hashes[1::2], strict=True):
            for day, packed in zip(days[::2], days[1::2], strict=True):
                counts |= _quarter_hours_of_day(span * _SPAN_DAYS + int(day), packed)
        return {quarter_hour: count for quarter_hour, count in counts.items() if quarter_hour in quarter_hours}

    async def move_closed_days(
        self, save: Callable[[int, Mapping[str, DayRecord]], Awaitable[None]], may_keep_from: int | None = None
    ) -> None:
        ((seconds, _),) = await self._client.read(("TIME",))
        today = int(seconds) // _DAY_SECONDS
        # Wait one more day before moving a closed day. Otherwise, a batch counted around midnight might still change
        # it.
        for day in range(today - _DAYS_KEPT, today - DAYS_OPEN.days - 1):
            generation = self._client.generation
            async for records in self._records_of(day):
                await save(day, records)
            async with self._client.write_connection() as connection:
                # The cursor of HSCAN is valid only for the server process that returned it. If another process has
                # answered since, some links may have been skipped. So keep the day, and the next call saves it again.
                if connection.generation == generation:
                    await connection.execute(("UNLINK", f"us:d:{day}"))

    async def _records_of(self, day: int) -> AsyncIterator[Mapping[str, DayRecord]]:
        """Yield all records of a day by code, in several parts."""
        cursor = None
        while cursor != b"0":
            scan = ("HSCAN", f"us:d:{day}", cursor or "0", "COUNT", _CODES_PER_MOVE)
            ((cursor, found),) = await self._client.read(scan)
            if found:
                pairs = zip(found[::2], found[1::2], strict=True)
                yield {code.decode(): _decode_record(packed) for code, packed in pairs}

    async def delete(self, codes: Collection[str]) -> None:
        codes = [link.code for link in await self.get_many(codes)]
        if not codes:
            return
        today = day_number(utc_now())
        days = range(today - _DAYS_KEPT, today + 2)  # the clock of a shortener may be ahead
        spans = range((today - self._retention_seconds // _DAY_SECONDS) // _SPAN_DAYS, today // _SPAN_DAYS + 1)
        keys = [f"us:r:{code}" for code in codes]
        keys += [f"us:v:{code}:{day}" for code in codes for day in days]
        keys += [f"us:q:{code}:{span}" for code in codes for span in spans]
        async with self._client.write_connection() as connection:
            # This must be atomic, because the functions expect that each code in us:top has a record.
            await connection.execute(
                ("MULTI",),
                ("ZREM", "us:top", *codes),
                ("UNLINK", *keys),
                *(("HDEL", f"us:d:{day}", *codes) for day in days),
                ("EXEC",),
            )

    async def export(self, codes: Collection[str]) -> Sequence[LinkCounts]:
        """See AnalyticsRepository. Visitors are not included, because Redis stores only estimates of their number."""
        totals = {link.code: link for link in await self.get_many(codes)}
        today = day_number(utc_now())
        days = range(today - _DAYS_KEPT, today + 2)
        by_day = await self._client.read(*(("HMGET", f"us:d:{day}", *codes) for day in days)) if codes else []
        links = []
        for code, *packed in zip(codes, *by_day, strict=True):
            records = {day: _decode_record(record) for day, record in zip(days, packed, strict=True) if record}
            if records or code in totals:
                links.append(LinkCounts(code, totals.get(code), records))
        return links

    async def begin_load(self) -> None:
        is_loading, links = await self._client.read(("EXISTS", _LOADING), ("ZCARD", "us:top"))
        if links and not is_loading:
            raise InvalidRequest(f"The analytics store already has the counts of {links} links.")
        async with self._client.write_connection() as connection:
            await connection.execute(("SET", _LOADING, ""))
        cursor = b"0"
        while True:
            ((cursor, keys),) = await self._client.read(("SCAN", cursor, "MATCH", "us:*", "COUNT", _KEYS_PER_SCAN))
            if old := [key for key in keys if key != _LOADING.encode()]:
                async with self._client.write_connection() as connection:
                    await connection.execute(("UNLINK", *old))
            if cursor == b"0":
                return

    async def load(self, links: Sequence[LinkCounts]) -> None:
        async with self._client.write_connection() as connection:
            await connection.execute(*load_commands(links))

    async def end_load(self) -> None:
        async with self._client.write_connection() as connection:
            await connection.execute(("UNLINK", _LOADING))

    async def _call_reading(self, name: str, *arguments: str | int) -> Reply:
        """Call a read-only function. This also works on a master that currently accepts no writes."""
        command = ("FCALL_RO", f"shortener_{name}_{_VERSION}", 0, *arguments)
        try:
            (reply,) = await self._client.read(command)
        except FunctionMissing:
            await self._client.load_library(LIBRARY)
            (reply,) = await self._client.read(command)
        return reply

    async def find_gaps(self, older_than: timedelta = MISSING_AFTER) -> Sequence[Gap]:
        epochs, now = await self._epochs()
        return await find_gaps(epochs, self._count_in_ranges, now, older_than)

    async def _epochs(self) -> tuple[dict[str, EpochProgress], int]:
        """The progress of all epochs, and the server's time."""
        fields, (seconds, _) = await self._client.read(("HGETALL", "us:progress"), ("TIME",))
        epochs = {
            epoch.decode(): EpochProgress.unpack(packed)
            for epoch, packed in zip(fields[::2], fields[1::2], strict=True)
        }
        return epochs, int(seconds)

    async def _count_in_ranges(self, ranges: Sequence[SequenceRange]) -> list[int]:
        arguments = [argument for each in ranges for argument in (each.epoch, each.first, each.last)]
        return list(await self._call_reading("counted", *arguments))

    async def clean_up(self, now: datetime) -> None:
        """Delete the progress of complete and expired epochs, and lists of visitors from closed days.

        Each call checks the lists of some links, and the next call continues with the following links. All other data
        expires by itself, or is deleted when the link is followed again.
        """
        epochs, server_time = await self._epochs()
        expired = [epoch for epoch, progress in epochs.items() if progress.is_expired(server_time)]
        prefixes = await find_counted_prefixes(epochs, self._count_in_ranges)
        commands: list[Command] = [("HDEL", "us:progress", epoch) for epoch in expired]
        commands += [("FCALL", f"shortener_done_{_VERSION}", 0, epoch, seq) for epoch, seq in prefixes.items()]
        commands += [("FCALL", f"shortener_sweep_{_VERSION}", 0, _CODES_PER_SWEEP)] * _SWEEPS
        try:
            await self._check_memory()
            async with self._client.write_connection() as connection:
                await connection.execute(*commands)
        except FunctionMissing:  # another server has become master; the next clean-up does the rest
            await self._client.load_library(LIBRARY)

    async def _check_memory(self) -> None:
        """Save memory when Redis is nearly full, because a full Redis would refuse to count.

        A breakdown is the clicks of a link by source, country and so on. If Redis uses more than 85 % of its memory
        limit, new clicks are not added to breakdowns. Above 92 %, the breakdowns of the oldest days are deleted.
        """
        share = await self._memory_share()
        has_memory = share < _MAX_MEMORY_SHARE
        if has_memory and not self._has_memory_for_values:
            LOG.info("breakdowns_resumed")
        elif not has_memory and self._has_memory_for_values:
            LOG.warning("breakdowns_paused")
        self._has_memory_for_values = has_memory
        BREAKDOWNS_PAUSED.set(not has_memory)
        today = day_number(utc_now())
        for day in range(today - _DAYS_KEPT, today + 1):  # the oldest first
            if share < _CRITICAL_MEMORY_SHARE:
                return
            if await self._delete_breakdowns(day):
                LOG.error("breakdown_deleted", extra={"day": str(date_of(day))})
                share = await self._memory_share()

    async def _delete_breakdowns(self, day: int) -> bool:
        """Delete the breakdowns of each link on one day, but keep the totals. Return whether there were any."""
        cursor, stripped, deleted = b"0", 0, False
        while True:
            async with self._client.write_connection() as connection:
                ((cursor, stripped),) = await connection.execute(
                    ("FCALL", f"shortener_strip_{_VERSION}", 0, day, cursor, _CODES_PER_MOVE)
                )
            deleted = deleted or stripped > 0
            if cursor == b"0":
                return deleted

    async def _memory_share(self) -> float:
        """Return how much of its memory limit Redis uses, from 0 to 1. Return 0 if there is no limit."""
        (reply,) = await self._client.read(("INFO", "memory"))
        memory = parse_info(reply)
        limit = int(memory["maxmemory"])
        return int(memory["used_memory"]) / limit if limit else 0.0

    async def ping(self) -> None:
        async with self._client.write_connection() as connection:
            # Unlike PING, this fails on a server that currently accepts no writes.
            await connection.execute(("INCR", "us:beat"))
        await self._client.follow_sentinels()

    async def close(self) -> None:
        await self._client.close()


def _kept_days(first: int, last: int) -> range:
    """The days from `first` to `last` inclusive that may have records."""
    today = day_number(utc_now())
    return range(max(first, today - _DAYS_KEPT), min(last, today + 1) + 1)


def _span(quarter_hour: int) -> int:
    return quarter_hour // QUARTER_HOURS_PER_DAY // _SPAN_DAYS


def _link_stats(code: str, record: bytes) -> LinkStats:
    """Read a Record; functions/layout.lua describes its fields."""
    count, last_us, bots, closed_visitors, _, _, _, visitors, _, *earlier_days = msgspec.msgpack.decode(record)
    return LinkStats(
        code, count, bots, closed_visitors + visitors + sum(earlier_days[1::2]), from_microseconds(last_us)
    )


def _quarter_hours_of_day(day: int, packed: bytes) -> dict[int, int]:
    # The server packs a Lua table with the keys 1, 2, 3, … as an array, and any other table as a map.
    counts: Any = msgspec.msgpack.decode(packed, type=dict[int, int] | list[int])
    pairs = counts.items() if isinstance(counts, dict) else enumerate(counts, 1)
    return {day * QUARTER_HOURS_PER_DAY + position - 1: count for position, count in pairs}
