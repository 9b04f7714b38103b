"""Explains the access count of a link: what is counted, and what may still be missing."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Protocol

from urlshortener.analytics.day_record import DayClicks
from urlshortener.analytics.repository import AnalyticsRepository, LinkStats
from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import NotFound, StoreUnavailable
from urlshortener.link_key import is_link_key
from urlshortener.messages import Message, plural

_UNAVAILABLE = "unavailable"
_NOT_COUNTED = Message("Not counted: pages that a browser loads in advance, and link checks (HEAD requests).")
_STORE_FAILURES = {
    "links": Message("The links database is unavailable."),
    "events": Message("The message broker is unavailable."),
    "broker": Message("The message broker is unavailable."),
    "stats": Message("The database of counts is unavailable."),
}


class LinkState(Protocol):
    """Whether a link redirects."""

    @property
    def is_gone(self) -> bool:
        """Whether the link is disabled or deleted."""
        ...

    @property
    def expires_at(self) -> datetime | None: ...

    def is_live(self, now: datetime) -> bool: ...


@dataclass(frozen=True, slots=True)
class Explanation:
    """The count of a link, and what may affect it. A number is None if its database is unavailable."""

    code: str
    answered: int | None  # recorded redirects of this link; None while clicks of any link are waiting or missing
    counted: int | None
    bots: int | None
    waiting: int | None  # uncounted clicks on any link
    missing: int | None  # clicks on any link that were recorded more than a minute ago, but have not arrived
    last_accessed_at: datetime | None
    stores: Mapping[str, str]  # the state of each database and of the broker, in one word
    notes: Sequence[str]  # sentences to show to people


@dataclass(slots=True)
class _Counts:
    """The numbers that could be read."""

    waiting: int | None = None
    link: LinkStats | None = None
    missing: int | None = None  # None if the database of counts is unavailable


class CountExplainer:
    """Compares what was recorded with what was counted.

    `waiting` returns how many clicks are not counted yet, or None if this is unknown. `stores` returns the state of
    each database and of the broker.
    """

    def __init__(
        self,
        analytics: AnalyticsService,
        repository: AnalyticsRepository,
        resolve: Callable[[str], Awaitable[LinkState | None]],
        *,
        waiting: Callable[[], Awaitable[int | None]],
        stores: Callable[[], Mapping[str, str]],
        now: Callable[[], datetime],
    ) -> None:
        self._analytics = analytics
        self._repository = repository
        self._resolve = resolve
        self._waiting = waiting
        self._stores = stores
        self._now = now

    def states(self) -> Mapping[str, str]:
        """Return the state of each database and of the broker, in one word."""
        return _with_unknown_broker(self._stores())

    async def count_today(self) -> tuple[DayClicks, int | None]:
        """Return how many clicks on all links are counted today, and how many clicks are waiting.

        Raises StoreUnavailable if the counts cannot be read.
        """
        today = self._analytics.calendar.period(self._analytics.calendar.today)
        counted = await self._analytics.count_all_spaces(today)
        return counted, await self._waiting()

    async def read_waiting(self) -> int | None:
        """Return how many clicks are waiting to be counted, or None if this is unknown. Raises StoreUnavailable."""
        return await self._waiting()

    async def explain(self, code: str) -> Explanation:
        """Explain the count of a link, using the stores that are available. Raises NotFound."""
        if not is_link_key(code):
            raise NotFound(Message("No link has this code."))
        counts = await self._read_counts(code)
        stats, stores = counts.link, self._states_after(counts)
        try:
            link = await self._resolve(code)
        except StoreUnavailable:
            link, stores["links"] = None, _UNAVAILABLE
        else:
            if link is None and not (stats and stats.access_count):
                raise NotFound(Message("No link has this code."))
        counted = stats.access_count if stats else None
        return Explanation(
            code=code,
            answered=counted if counts.waiting == 0 and counts.missing == 0 else None,
            counted=counted,
            bots=stats.bots if stats else None,
            waiting=counts.waiting,
            missing=counts.missing,
            last_accessed_at=stats.last_accessed_at if stats else None,
            stores=stores,
            notes=_notes(counts, stores, _describe_link(link, self._now())),
        )

    async def describe(self, code: str | None) -> Sequence[str]:
        """Return sentences that explain the count of an existing link or, without a code, of several links.

        Unlike the notes of `explain`, they have no all-time counts, so they apply to any period.
        """
        counts = await self._read_counts(None)
        stores = self._states_after(counts)
        try:
            link = None if code is None else await self._resolve(code)
        except StoreUnavailable:
            link, stores["links"] = None, _UNAVAILABLE
        return _notes(counts, stores, _describe_link(link, self._now()))

    async def _read_counts(self, code: str | None) -> _Counts:
        """Read until the first failure, because each further attempt could take seconds."""
        counts = _Counts()
        with suppress(StoreUnavailable):
            counts.waiting = await self._waiting()  # read first, so that a click counted in between is not missed
            if code is not None:
                counts.link = await self._repository.get(code) or LinkStats(code, 0, 0, 0, None)
            counts.missing = sum(gap.missing for gap in await self._repository.find_gaps())
        return counts

    def _states_after(self, counts: _Counts) -> dict[str, str]:
        """Return the state of each store. A failed read counts as an outage, even if the consumer is idle."""
        stores = dict(self._stores())
        if counts.missing is None:
            stores["stats"] = _UNAVAILABLE
        return _with_unknown_broker(stores)


def _with_unknown_broker(stores: Mapping[str, str]) -> dict[str, str]:
    """Report the broker as unknown while counting is paused, because the consumer then disconnects from it."""
    is_unknown = stores.get("stats") == stores.get("events") == _UNAVAILABLE
    return {**stores, "events": "unknown"} if is_unknown else dict(stores)


async def count_waiting(repository: AnalyticsRepository) -> int:
    """The number of clicks that shorteners reported within the last minute, but that are not counted yet."""
    known = sum(gap.missing for gap in await repository.find_gaps(timedelta()))
    return known - sum(gap.missing for gap in await repository.find_gaps())


def _notes(counts: _Counts, stores: Mapping[str, str], about_link: Sequence[str] = ()) -> Sequence[str]:
    return [
        *(_STORE_FAILURES.get(name, f"{name}: {state}") for name, state in stores.items() if state == _UNAVAILABLE),
        *_describe_delay(counts.waiting, counts.missing, stores),
        *_describe_bots(counts.link),
        *about_link,
        _NOT_COUNTED,
    ]


def _describe_delay(waiting: int | None, missing: int | None, stores: Mapping[str, str]) -> Sequence[str]:
    if missing is None or stores.get("events") == "unknown":
        return [Message("New clicks are stored, and will be counted when the database of counts is back.")]
    notes = []
    if waiting is None:
        notes.append(
            Message("The message broker cannot be reached. Clicks are stored, and will be counted when it is back.")
        )
    elif waiting:
        notes.append(
            plural(
                "Across all links, %(num)s click is waiting to be counted.",
                "Across all links, %(num)s clicks are waiting to be counted.",
                waiting,
            )
        )
    if missing:
        notes.append(
            plural(
                "Across all links, %(num)s recorded click has not reached the analytics service. It may be stored "
                "on a server that has stopped.",
                "Across all links, %(num)s recorded clicks have not reached the analytics service. They may be stored "
                "on a server that has stopped.",
                missing,
            )
        )
    return notes or [Message("Counting is up to date. New clicks appear within seconds.")]


def _describe_bots(stats: LinkStats | None) -> Sequence[str]:
    if stats is None or not stats.bots:
        return []
    if stats.access_count == 1:
        return [
            Message(
                "The only click since the link was created came from a bot, such as a search engine, a link preview, "
                "an automated browser or curl."
            )
        ]
    people = stats.clicks
    return [
        Message(
            "Of the %(total)s clicks since the link was created, %(people)s came from people and %(bots)s from bots, "
            "such as search engines, link previews, automated browsers and curl.",
            bots=stats.bots,
            total=stats.access_count,
            people=people,
        )
    ]


def _describe_link(link: LinkState | None, now: datetime) -> Sequence[str]:
    if link is None or link.is_live(now):
        return []
    if link.is_gone:
        return [Message("The link is disabled or deleted, so there are no new clicks.")]
    if link.expires_at is not None and link.expires_at <= now:
        return [Message("The link expired at %(time)s UTC.", time=link.expires_at)]
    return [Message("The link does not work yet.")]
