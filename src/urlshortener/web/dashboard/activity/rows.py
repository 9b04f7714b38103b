"""Combines the entries of the page "Activity" into rows, so that an import or a bulk change does not fill the page."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta, tzinfo
from itertools import accumulate, groupby
from typing import Any

from urlshortener.accounts.history import AccountChange
from urlshortener.links.history import ActivityEntry, ChangeCursor, LinkChange
from urlshortener.links.range_undo import ChangeRange
from urlshortener.messages import Message
from urlshortener.web.dashboard.activity.target_summary import TARGET_CHANGED, TargetSummary, summarise_targets
from urlshortener.web.dashboard.change_descriptions import count_that_fit
from urlshortener.web.dashboard.scheduled_changes import SharedSchedule, new_schedule, shared_schedule

_ROWS_ON_A_PAGE = 20
_WEIGHT_OF_COMBINED_ROW = 2
_NAMED_LINKS = 3  # in a combined row; entries are only combined if there are more links than this
# Between two entries of a row. Changes are undone together, so a row should not combine unrelated ones.
_MAX_PAUSE_OF_CREATIONS, _MAX_PAUSE_OF_CHANGES = timedelta(minutes=2), timedelta(seconds=5)
_MAX_ENTRIES = 250  # on a page; this limits its time and its memory, because an entry can need 100 kB

_CREATED = Message("created %(link)s")
_SCHEDULED = Message("scheduled a change of target for %(link)s")
_ACTIONS = {
    ("target", True): TARGET_CHANGED,  # only if `summarise_targets` can describe the changes
    ("enabled", False): Message("disabled %(link)s"),
    ("enabled", True): Message("enabled %(link)s"),
    ("deleted_at", True): Message("deleted %(link)s"),
    ("deleted_at", False): Message("restored %(link)s"),
    ("expires_at", True): Message("set the expiry date of %(link)s"),
    ("expires_at", False): Message("removed the expiry date of %(link)s"),
    **dict.fromkeys([("tags", True), ("tags", False)], Message("changed the tags of %(link)s")),
    **dict.fromkeys([("title", True), ("title", False)], Message("changed the titles of %(link)s")),
}


@dataclass(frozen=True, slots=True)
class AccountEntry:
    """A change to a person, an API key, the brand or a blocked domain. It always has a row of its own."""

    change: AccountChange

    @property
    def cursor(self) -> ChangeCursor:
        """The position among the changes of links. The id takes the place of a code."""
        return ChangeCursor(self.change.changed_at, self.change.id, 0)


Entry = ActivityEntry | AccountEntry
ReadEntries = Callable[[int, ChangeCursor | None], Awaitable[Sequence[Entry]]]
"""Returns up to this many entries before a cursor, newest first."""


@dataclass(frozen=True, slots=True)
class LinkRow:
    """One entry, or consecutive entries of one day in which somebody did the same to several links."""

    entries: Sequence[ActivityEntry]  # newest first
    action: str = ""  # what was done, with the placeholder `link` for the number of links; empty for a single entry
    targets: TargetSummary | None = None  # if the row combines changes of targets
    schedule: SharedSchedule | None = None  # if the row combines scheduled changes
    may_continue: bool = False  # whether the next page may have more such entries

    @property
    def codes(self) -> Sequence[str]:
        return list(dict.fromkeys(entry.code for entry in self.entries))

    @property
    def examples(self) -> Sequence[ActivityEntry]:
        """The entries that the row names."""
        return self.entries[:_NAMED_LINKS]

    @property
    def change_range(self) -> ChangeRange:
        """The changes in a combined row. It also includes the rest of a request that continues on another page."""
        newest, oldest = self.entries[0].change, self.entries[-1].change
        field = next(iter(newest.fields)) if len(newest.fields) == 1 else ""
        origins = self.targets.before.origins if self.targets else ()
        return ChangeRange(newest.changed_by, field, oldest.changed_at, newest.changed_at, origins)

    @property
    def start(self) -> ChangeCursor:
        """The cursor of a page that begins with the first entry."""
        first = self.entries[0].cursor
        return first._replace(version=first.version + 1)

    @property
    def cursor(self) -> ChangeCursor:
        """The position of the last entry."""
        return self.entries[-1].cursor


Row = LinkRow | AccountEntry


@dataclass(frozen=True, slots=True)
class ActivityRows:
    """The rows of a page. `next` is the cursor of the next page, or None on the last one."""

    rows: Sequence[Row]
    next: ChangeCursor | None

    @property
    def link_rows(self) -> Sequence[LinkRow]:
        return [row for row in self.rows if isinstance(row, LinkRow)]

    @property
    def has_creations(self) -> bool:
        return any(not row.entries[0].change.fields for row in self.link_rows)

    def by_day(self, zone: tzinfo) -> Sequence[tuple[date, Sequence[Row]]]:
        return [(day, list(rows)) for day, rows in groupby(self.rows, lambda row: _day(row, zone))]


async def read_rows(read: ReadEntries, before: ChangeCursor | None, zone: tzinfo, *, shows_each: bool) -> ActivityRows:
    """Read the rows of one page. `zone` is the time zone in which days begin.

    With `shows_each`, every entry has its own row.
    """
    entries: list[Entry] = []
    for limit in (_ROWS_ON_A_PAGE, _MAX_ENTRIES - _ROWS_ON_A_PAGE):  # most pages need only the first read
        found = await read(limit + 1, entries[-1].cursor if entries else before)
        entries, has_more = [*entries, *found[:limit]], len(found) > limit
        rows = _rows_of(entries, zone, shows_each=shows_each)
        if not has_more or len(rows) == _ROWS_ON_A_PAGE:
            break
    if has_more and isinstance(rows[-1], LinkRow):
        rows[-1] = replace(rows[-1], may_continue=True)
    shown = rows[: _count_that_fit(rows)]
    is_last_page = len(shown) == len(rows) and not has_more
    return ActivityRows(shown, None if is_last_page else shown[-1].cursor)


def _rows_of(entries: Sequence[Entry], zone: tzinfo, *, shows_each: bool) -> list[Row]:
    rows: list[Row] = []
    run: list[ActivityEntry] = []  # the latest entries that belong together
    for entry in entries:
        if run and (shows_each or isinstance(entry, AccountEntry) or not _belong_together(run[-1], entry, zone)):
            rows += _combine(run)
            run = []
        if isinstance(entry, AccountEntry):
            rows.append(entry)
        else:
            run.append(entry)
    return [*rows, *_combine(run)]


def _combine(run: Sequence[ActivityEntry]) -> Sequence[LinkRow]:
    """Return one row for entries that belong together, or a row for each if there are only a few."""
    action = _action(run[0].change) if len({entry.code for entry in run}) > _NAMED_LINKS else ""
    if action == TARGET_CHANGED:
        if targets := summarise_targets([entry.change for entry in run]):
            return [LinkRow(run, targets.action, targets)]
    elif action == _SCHEDULED:
        if schedule := shared_schedule([entry.change for entry in run]):
            return [LinkRow(run, action, schedule=schedule)]
    elif action:
        return [LinkRow(run, _tag_action(run) or action)]
    return [LinkRow([entry]) for entry in run]


def _tag_action(run: Sequence[ActivityEntry]) -> str:
    """Describe the entries if all of them add or remove the same tag. Otherwise, return an empty string."""
    changes = {each for entry in run for each in entry.change.changed_tags.items()}
    if len(changes) != 1:
        return ""
    [(tag, is_added)] = changes
    if is_added:
        return Message("added the tag “%(tag)s” to %(link)s", tag=tag, link="")
    return Message("removed the tag “%(tag)s” from %(link)s", tag=tag, link="")


def _belong_together(later: ActivityEntry, earlier: ActivityEntry, zone: tzinfo) -> bool:
    pause = later.change.changed_at - earlier.change.changed_at  # zero within a request
    return (
        later.change.changed_by == earlier.change.changed_by
        and pause <= (_MAX_PAUSE_OF_CHANGES if later.change.fields else _MAX_PAUSE_OF_CREATIONS)
        and _action(later.change) == _action(earlier.change)
        and (not pause or later.change.changed_tags == earlier.change.changed_tags)
        and _day(later, zone) == _day(earlier, zone)
    )


def _action(change: LinkChange) -> str:
    """Describe a change as if it applied to several links. Return an empty string if it needs a row of its own."""
    if not change.fields:
        return _CREATED
    if new_schedule(change):
        return _SCHEDULED
    (name, (_, new)), *others = change.fields.items()
    return "" if others else _ACTIONS.get((name, bool(new)), "")


def _day(item: Entry | Row, zone: tzinfo) -> date:
    return item.cursor.changed_at.astimezone(zone).date()


def _count_that_fit(rows: Sequence[Row]) -> int:
    """Return how many rows fit on a page. A combined row has more texts and forms, so it counts as several."""
    weights = (_WEIGHT_OF_COMBINED_ROW if isinstance(row, LinkRow) and row.action else 1 for row in rows)
    by_weight = sum(total <= _ROWS_ON_A_PAGE for total in accumulate(weights))
    return min(by_weight, count_that_fit(map(_shown_values, rows)))


def _shown_values(row: Row) -> tuple[str, str, Mapping[str, tuple[Any, Any]]]:
    """Return the codes, the names and the fields in a row."""
    if isinstance(row, AccountEntry):
        return "", row.change.changed_by + row.change.account, {}
    change, codes = row.entries[0].change, "".join(entry.code for entry in row.examples)
    if row.targets is None:
        return codes, change.changed_by, change.fields
    origins = {origin: (origin, origin) for origin in row.targets.before.origins}  # the form repeats them
    return codes, change.changed_by, {**origins, "target": (row.targets.before.text, row.targets.after)}
