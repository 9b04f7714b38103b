"""Adds up the clicks on the links with a tag (docs/decisions/0018-breakdowns.md)."""

import asyncio
import math
from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, compress, repeat, zip_longest
from typing import Protocol

from urlshortener.analytics.access_record import DAYS_OPEN, day_number
from urlshortener.analytics.calendar import Calendar
from urlshortener.analytics.day_archive import DayArchive, may_be_archived, read_daily_clicks
from urlshortener.analytics.day_record import (
    ALL_LINKS,
    BOTS,
    CLICKS,
    NO_CLICKS,
    DayClicks,
    DayRecord,
    add_numbers,
    clicks_by_people,
    merge,
    only_quarter_hours,
    subtract_numbers,
)
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.analytics.tag_sums import DaySum, Detail, Sums, TagSums

MAX_LINKS = 1_000
"""How many links a group may have."""

_MIN_LINKS_TO_STORE = 30  # fewer links can be added up while the page is built
_MAX_STORED_TAGS = 1_000
_STORED_DAYS = 60  # the page of a tag shows up to 30 days, and compares them with the previous 30
_STORED_DAYS_IN_DETAIL = 31  # the comparison needs only totals, except around its last day
_MAX_IN_MEMORY = 8  # the sums of a tag may need a few megabytes
_MAX_ADJUSTED_LINKS = 25  # if more links have gained or lost a tag, its days are added up again
_RECORDS_PER_READ = 1_000
_MIN_DAYS_PER_READ = 4
_RECORDS_PER_STEP = 100
_CHECK_SECONDS = 2.0  # how often sums are checked for new clicks; in between, all parts of a page use the same sums


class TagIndex(Protocol):
    """Finds the links of the first space by their tags. Deleted links are left out. Raises StoreUnavailable."""

    async def count_by_tag(self, limit: int) -> Mapping[str, int]:
        """Return the number of links for each of the most used tags. Counting may stop at a few hundred."""
        ...

    async def find_among(self, tag: str, codes: Sequence[str]) -> Sequence[str]:
        """Return the given codes whose links have this tag, in any order."""
        ...

    async def is_any_purged(self, codes: Collection[str]) -> bool:
        """Return whether one of these links has been purged. The records of a purged link may be gone."""
        ...

    async def find_most_clicked(self, tag: str, limit: int) -> Sequence[str]:
        """Return the codes of the links with a tag, most clicks first."""
        ...


@dataclass(frozen=True, slots=True)
class LinkGroup:
    """The links with a tag whose clicks are added up."""

    tag: str
    codes: frozenset[str]
    is_capped: bool = False  # more than MAX_LINKS links have the tag, and these have the most clicks

    def can_read_quarter_hours_quickly(self, age_days: int) -> bool:
        """Whether the group is small, or its stored sums have the quarter-hours of a day that is this old."""
        return len(self.codes) < _MIN_LINKS_TO_STORE or age_days <= _STORED_DAYS_IN_DETAIL


@dataclass(slots=True)
class _Entry:
    """The sums of a tag in memory."""

    sums: Sums
    selection: Sequence[str] = ()  # the links that were last chosen, if the tag has more than MAX_LINKS
    merged_months: Sums = field(default_factory=Sums)  # cached, because their clicks no longer change
    next_check: float = -math.inf
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)  # so that requests at the same time read a day only once


class _LinkChanges:
    """The links that have gained or lost a tag."""

    def __init__(self, before: Sequence[str], after: frozenset[str]) -> None:
        self.added = sorted(after.difference(before))
        self.removed = [code for code in before if code not in after]
        self._is_kept = [code in after for code in before]
        self.codes = (*compress(before, self._is_kept), *self.added)  # after the change

    def apply(self, total: DaySum, records: Mapping[str, DayRecord]) -> DaySum:
        """Return the sum of a day after the change. `records` has the records of the changed links, by code."""
        if total.detail is Detail.TOTALS:
            records = {code: _only_totals(record).record for code, record in records.items()}
        added = [records.get(code, {}) for code in self.added]
        numbers = dict(total.record)
        for code in self.removed:
            subtract_numbers(numbers, records.get(code, {}))
        for record in added:
            # Keys of one character count distinct values, so they cannot be added.
            add_numbers(numbers, {key: number for key, number in record.items() if len(key) > 1})
        if total.detail is Detail.TOTALS:
            return _only_totals(numbers)
        kept = compress(chain(total.by_link, repeat(0)), self._is_kept)  # `by_link` may lack zeros at its end
        return DaySum(numbers, total.detail, (*kept, *map(clicks_by_people, added)))


class LinkGroups:
    """Adds up the records of the links in a group, separately for each day.

    The sum of a day is reused until another click is counted for this day. If a few links gain or lose the tag, their
    records are added or subtracted. `store` computes the sums of past days in advance, so a page usually reads only the
    records of the current day. `clock` returns seconds. Every method raises Unavailable if a database does not answer.
    """

    def __init__(
        self,
        repository: AnalyticsRepository,
        archive: DayArchive,
        index: TagIndex,
        stored: TagSums,
        clock: Callable[[], float],
        *,
        calendar: Calendar,
    ) -> None:
        self._repository = repository
        self._archive = archive
        self._index = index
        self._stored = stored
        self._clock = clock
        self._calendar = calendar
        self._entries: OrderedDict[str, _Entry] = OrderedDict()

    async def find(self, tag: str) -> LinkGroup:
        """Return the links with a tag. If there are too many, return those of the last selection that still have it."""
        if tag not in self._entries and not await self._index.find_most_clicked(tag, 1):
            return LinkGroup(tag, frozenset())  # an unknown tag must not evict the sums of another one
        entry = await self._entry(tag)
        group = await self._choose_links(tag, entry.selection)
        if not group.is_capped:
            entry.selection = ()
        elif not group.codes.issubset(entry.selection):
            entry.selection = tuple(group.codes)
        return group

    async def days(self, group: LinkGroup, days: range, today: int, detail: Detail) -> Mapping[int, DayRecord]:
        """Return the sums by day. A merged month is listed as its first day, and has no quarter-hours."""
        sums = await self._sums(group, days, today, detail)
        return {day: total.record for day, total in sums.by_day.items()}

    async def clicks_by_link(self, group: LinkGroup, days: range, today: int) -> Mapping[str, int]:
        """Return the clicks by people on these days by code, most clicks first. Links without clicks are left out."""
        sums = await self._sums(group, days, today, Detail.VALUES)
        clicks = map(sum, zip_longest(*(total.by_link for total in sums.by_day.values()), fillvalue=0))
        counts = Counter(dict(zip(sums.codes, clicks, strict=False)))
        return {code: count for code, count in counts.most_common() if count}

    async def choose_stored_tags(self) -> Sequence[str]:
        """Return the tags that have enough links to need `store`. Delete the stored sums of all other tags.

        All sums in memory are discarded.
        """
        counts = await self._index.count_by_tag(_MAX_STORED_TAGS)
        tags = [tag for tag, links in counts.items() if links >= _MIN_LINKS_TO_STORE]
        await self._stored.keep_only(tags)
        self._entries.clear()  # nothing else corrects the adjusted sums of tags that are not stored
        return tags

    async def store(self, tag: str, first_day: int, today: int) -> None:
        """Update the stored sums of a tag for the past days, from `first_day` at the earliest.

        Several replicas may do this at the same time.
        """
        sums = await self._stored.load(tag)
        before = replace(sums, by_day=dict(sums.by_day))
        days = range(max(first_day, today - _STORED_DAYS), today)
        in_detail = days[-_STORED_DAYS_IN_DETAIL:]
        await self._forget_changed_days(sums, today)
        await self._set_links(sums, await self._choose_links(tag), today)
        await self._fill(sums, in_detail, today, Detail.QUARTER_HOURS)
        await self._fill(sums, days, today, Detail.TOTALS)
        sums.by_day = {
            day: sums.by_day[day] if day in in_detail else _only_totals(sums.by_day[day].record) for day in days
        }
        sums.all_clicks = {day: clicks for day, clicks in sums.all_clicks.items() if day < today}
        if sums != before:
            await self._stored.save(tag, sums)
        self._entries.pop(tag, None)

    async def _sums(self, group: LinkGroup, days: range, today: int, detail: Detail) -> Sums:
        """Return the current sums of these days."""
        entry = await self._entry(group.tag)
        async with entry.lock:
            if self._clock() >= entry.next_check:
                await self._forget_changed_days(entry.sums, today)
                entry.next_check = self._clock() + _CHECK_SECONDS
            # Tomorrow can have clicks only if the clock of a shortener is ahead.
            last = today + 1 if entry.sums.all_clicks.get(today + 1, NO_CLICKS).clicks else today
            days = range(days.start, min(days.stop, last + 1))
            if len(group.codes) != len(entry.sums.codes) or not group.codes.issuperset(entry.sums.codes):
                await self._adjust(entry.sums, group, today)
                await self._set_links(entry.sums, group, today)
            first_single_day = day_number(self._calendar.first_single_day)
            single_days = range(max(days.start, first_single_day), days.stop)
            await self._fill(entry.sums, single_days, today, detail)
            months = await self._merged_months(entry, range(days.start, min(days.stop, first_single_day)), today)
            return Sums(entry.sums.codes, by_day={**months, **{day: entry.sums.by_day[day] for day in single_days}})

    async def _merged_months(self, entry: _Entry, days: range, today: int) -> Mapping[int, DaySum]:
        """Return a sum for each of these days. They are read together, because a month may be merged meanwhile."""
        if not days:
            return {}
        codes = entry.sums.codes
        if entry.merged_months.codes != codes or list(entry.merged_months.by_day) != list(days):
            by_day = dict.fromkeys(days, DaySum({}, Detail.VALUES))
            for day, records in (await self._read(codes, days, today, with_quarter_hours=False)).items():
                if records:
                    by_day[day] = await _add_up([records.get(code, {}) for code in codes], Detail.VALUES)
            entry.merged_months = Sums(codes, by_day=by_day)
        return entry.merged_months.by_day

    async def _entry(self, tag: str) -> _Entry:
        if tag not in self._entries:
            sums = await self._stored.load(tag)
            selection = sums.codes if sums.is_capped else ()
            self._entries.setdefault(tag, _Entry(sums, selection))  # another request may have been faster
        self._entries.move_to_end(tag)
        if len(self._entries) > _MAX_IN_MEMORY:
            self._entries.popitem(last=False)
        return self._entries[tag]

    async def _choose_links(self, tag: str, selection: Sequence[str] = ()) -> LinkGroup:
        """Return all links with a tag, or a selection. A previous selection is kept if most of it still has the tag."""
        codes = await self._index.find_most_clicked(tag, MAX_LINKS + 1)
        if len(codes) <= MAX_LINKS:
            return LinkGroup(tag, frozenset(codes))
        kept = frozenset(selection).intersection(codes)
        if others := [code for code in selection if code not in kept]:
            kept = kept.union(await self._index.find_among(tag, others))
        if kept and MAX_LINKS - len(kept) <= _MAX_ADJUSTED_LINKS:
            return LinkGroup(tag, kept, is_capped=True)
        return LinkGroup(tag, frozenset(codes[:MAX_LINKS]), is_capped=True)

    async def _forget_changed_days(self, sums: Sums, today: int) -> None:
        """Forget the sums of the days on which the clicks on all links have changed since the last check."""
        open_days = range(today - DAYS_OPEN.days - 1, today + 2)
        found = (await self._repository.clicks_by_day([ALL_LINKS], open_days[0], open_days[-1])).get(ALL_LINKS, {})
        before, now = sums.all_clicks, {day: found.get(day, NO_CLICKS) for day in open_days}
        # A day that has been closed since then is only in `before`, so it is read once more.
        sums.by_day = {day: total for day, total in sums.by_day.items() if before.get(day) == now.get(day)}
        sums.all_clicks = now

    async def _adjust(self, sums: Sums, group: LinkGroup, today: int) -> None:
        """If a tag has gained or lost only a few of its links, add or subtract their records.

        Totals stay exact. Breakdowns can be wrong if rare values were counted as OTHER, so the result is never stored.
        """
        changed = sorted(group.codes.symmetric_difference(sums.codes))
        if not sums.by_day or len(sums.codes) < _MIN_LINKS_TO_STORE or not 0 < len(changed) <= _MAX_ADJUSTED_LINKS:
            return
        change, days = _LinkChanges(sums.codes, group.codes), range(min(sums.by_day), max(sums.by_day) + 1)
        records = await self._read(changed, days, today, with_quarter_hours=True)
        # Check after reading that no record has been deleted or changed since it was added up.
        if change.removed and await self._index.is_any_purged(change.removed):
            return
        await self._forget_changed_days(sums, today)
        adjusted = {}
        for day, total in sums.by_day.items():
            adjusted[day] = change.apply(total, records[day])
            await asyncio.sleep(0)  # so that other tasks can run in between
        sums.codes, sums.by_day = change.codes, adjusted

    async def _set_links(self, sums: Sums, group: LinkGroup, today: int) -> None:
        """Update the links of the sums. If links are only added, keep the days on which these have no clicks."""
        if not group.codes.issuperset(sums.codes):
            sums.codes, sums.by_day = (), {}
        added = sorted(group.codes.difference(sums.codes))
        if added and sums.by_day:
            days = range(min(sums.by_day), max(sums.by_day) + 1)
            found = await read_daily_clicks(self._repository, self._archive, added, days, today)
            changed = {day for by_day in found.values() for day in by_day}
            sums.by_day = {day: total for day, total in sums.by_day.items() if day not in changed}
        sums.codes, sums.is_capped = (*sums.codes, *added), group.is_capped

    async def _fill(self, sums: Sums, days: range, today: int, detail: Detail) -> None:
        """Add up the days that are missing, or that have too little detail."""
        missing = [day for day in days if day not in sums.by_day or sums.by_day[day].detail < detail]
        for step in _steps(missing, max(_MIN_DAYS_PER_READ, _RECORDS_PER_READ // (len(sums.codes) or 1))):
            if detail is Detail.TOTALS:
                sums.by_day.update(await self._add_up_totals(sums.codes, step, today))
            else:
                sums.by_day.update(await self._add_up_records(sums.codes, step, today, detail))

    async def _add_up_totals(self, codes: Sequence[str], days: range, today: int) -> Mapping[int, DaySum]:
        links = (await read_daily_clicks(self._repository, self._archive, codes, days, today)).values()
        return {day: _totals([link[day] for link in links if day in link]) for day in days}

    async def _add_up_records(
        self, codes: Sequence[str], days: range, today: int, detail: Detail
    ) -> Mapping[int, DaySum]:
        if not may_be_archived(days.start, today):  # only the archive stores quarter-hours separately
            detail = Detail.QUARTER_HOURS
        sums = {}
        for day, records in (await self._read(codes, days, today, detail is Detail.QUARTER_HOURS)).items():
            sums[day] = await _add_up([records.get(code, {}) for code in codes], detail)
        return sums

    async def _read(
        self, codes: Sequence[str], days: range, today: int, with_quarter_hours: bool
    ) -> Mapping[int, Mapping[str, DayRecord]]:
        """Return the records by day and code."""
        records: dict[int, dict[str, DayRecord]] = {day: {} for day in days}
        for code, by_day in (await self._repository.records_by_day(codes, days[0], days[-1])).items():
            for day, record in by_day.items():
                records[day][code] = record
        if not may_be_archived(days.start, today):
            return records
        # Read the archive last, because days are moved from the repository to it.
        for code, of_code in (await self._archive.find(codes, days[0], days[-1])).items():
            for day, record in of_code:
                records[day][code] = record
        if with_quarter_hours:
            for code, of_code in (await self._archive.find_quarter_hours(codes, days[0], days[-1])).items():
                for day, record in of_code:
                    records[day][code] = {**records[day].get(code, {}), **record}
        return records


def _steps(days: Sequence[int], max_length: int) -> Sequence[range]:
    """Split sorted days into ranges of consecutive days."""
    steps: list[range] = []
    for day in days:
        if steps and steps[-1].stop == day and len(steps[-1]) < max_length:
            steps[-1] = range(steps[-1].start, day + 1)
        else:
            steps.append(range(day, day + 1))
    return steps


def _only_totals(record: DayRecord) -> DaySum:
    return DaySum({key: record.get(key, 0) for key in (CLICKS, BOTS)}, Detail.TOTALS)


def _totals(clicks: Collection[DayClicks]) -> DaySum:
    record = {CLICKS: sum(each.clicks for each in clicks), BOTS: sum(each.bots for each in clicks)}
    return DaySum(record, Detail.TOTALS)


async def _add_up(records: Sequence[DayRecord], detail: Detail) -> DaySum:
    total: dict[str, int] = {}
    for position, record in enumerate(records):
        if position % _RECORDS_PER_STEP == 0:
            await asyncio.sleep(0)  # so that other tasks can run in between
        add_numbers(total, record)
    return DaySum({**merge([total]), **only_quarter_hours(total)}, detail, tuple(map(clicks_by_people, records)))
