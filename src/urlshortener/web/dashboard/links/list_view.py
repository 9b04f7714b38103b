"""Describes which links the list shows, and in which order."""

import dataclasses
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import lru_cache
from typing import Any
from urllib.parse import unquote, urlencode

from starlette.datastructures import QueryParams

from urlshortener.errors import InvalidRequest
from urlshortener.links.codes import code_in_path
from urlshortener.links.link import Link
from urlshortener.links.selection import (
    ACTIVE,
    CHANGED,
    CLICKS,
    CREATED,
    DELETED,
    DISABLED,
    EXPIRED,
    LAST_CLICK,
    SCHEDULED,
    UNCLICKED,
    LinkFilter,
    effective_sort,
    search_words,
)
from urlshortener.links.target_url import normalise_domain
from urlshortener.links.url_parameters import split_at_query
from urlshortener.messages import Message
from urlshortener.principal import KEY_NAME_PREFIX, is_principal_name
from urlshortener.web.dashboard import HOME

LINKS_ON_A_PAGE = 25  # also the most that can be selected
_OPTIONAL_PREFIX = re.compile(r"^(?:https?://)?(?:www\.(?=[\w-]+\.\w))?", re.IGNORECASE)
_URL = re.compile(r"(?:https?://|www\.)[\w-]+\.\w\S*", re.IGNORECASE)
_MAX_SEARCH_LENGTH = 200
_MAX_COMMON_TAGS = 15
_YEARS = range(1970, 3000)
_HOST = re.compile(r"(?:https?://)?(?:www\.)?([^\s/]+\.[^\W\d][\w-]+)/?", re.IGNORECASE)
_HOST_AND_PATH = re.compile(r"(?:https?://)?[^\s/]+\.[^\s/]+/\S", re.IGNORECASE)

WITH_SCHEDULED_TARGET = "scheduled_target"
"""A dashboard-only state. It includes changes that have taken effect, and a search also covers their URLs."""

STATES = {
    "": Message("All links"),
    ACTIVE: Message("Active"),
    SCHEDULED: Message("Not active yet"),
    EXPIRED: Message("Expired"),
    DISABLED: Message("Disabled"),
    WITH_SCHEDULED_TARGET: Message("With a scheduled target"),
    UNCLICKED: Message("Without clicks"),
    DELETED: Message("Deleted"),
}
PERIODS = {"": Message("30 days"), "7d": Message("7 days")}
SORTS = {
    CREATED: Message("Newest first"),
    CHANGED: Message("Last changed"),
    CLICKS: Message("Most clicks in total"),
    LAST_CLICK: Message("Last click"),
}


@dataclass(frozen=True, slots=True)
class TimeRange:
    """Two exact times, both inclusive. Its text is the value of a query parameter."""

    first: datetime
    last: datetime

    @classmethod
    def parse(cls, text: str) -> "TimeRange | None":
        """Return None if the text is invalid."""
        try:
            first, last = (datetime.fromisoformat(part).astimezone(UTC) for part in text.split("/"))
        except (ValueError, OverflowError):
            return None
        return cls(first, last) if first <= last and first.year in _YEARS and last.year in _YEARS else None

    def __str__(self) -> str:
        return f"{self.first.isoformat()}/{self.last.isoformat()}".replace("+00:00", "Z")


@dataclass(frozen=True, slots=True)
class ListView:
    """What the list shows. The fields are the parameters of its URL, so that a view can be shared."""

    q: str = ""
    tag: str = ""
    domain: str = ""
    target: str = ""  # an exact URL
    created_by: str = ""  # the name of a principal
    earlier_keys: str = ""  # if it equals `created_by`, the links of the keys that this key has replaced are added
    state: str = ""  # a key of STATES
    since: date | None = None  # only links created on or after this day
    until: date | None = None  # only links created on or before this day
    during: TimeRange | None = None  # only links created in this time, such as those of an import
    sort: str = CREATED  # a key of SORTS
    period: str = ""  # a key of PERIODS
    after: str = ""  # the cursor of the page
    zone: tzinfo = UTC  # of the reader; not a parameter

    @classmethod
    def read(cls, query: QueryParams, origin: str, zone: tzinfo) -> "ListView":
        """Read the query of a request. Invalid states, dates and orders are ignored.

        If the search text is a short URL at `origin`, it is replaced with its code.
        """
        state, sort, period = (query.get(name, "") for name in ("state", "sort", "period"))
        text = code_or_text(query.get("q", "").replace("\0", " ").strip(), origin)
        creator = _full_name(query.get("created_by", "").strip())
        return cls(
            text[:_MAX_SEARCH_LENGTH],
            query.get("tag", "").strip(),
            query.get("domain", "").strip(),
            query.get("target", "").strip(),
            creator,
            creator if query.get("earlier_keys") == creator else "",  # it must not apply to a name that is typed later
            state if state in STATES else "",
            _parse_day(query.get("since", "")),
            _parse_day(query.get("until", "")),
            TimeRange.parse(query.get("during", "")),
            sort if sort in SORTS else CREATED,
            period if period in PERIODS else "",
            query.get("after", ""),
            zone,
        )

    @property
    def searched_domain(self) -> str:
        """The domain in the search text, or an empty string if the text does not look like a host name."""
        host = _HOST.fullmatch(self.q)
        try:
            return normalise_domain(host[1]) if host else ""
        except InvalidRequest:
            return ""

    @property
    def searches_for_url(self) -> bool:
        """Whether the search text looks like a host name with a path."""
        return bool(_HOST_AND_PATH.match(self.q))

    @property
    def days(self) -> int:
        """How many days of clicks are shown, including today."""
        return 7 if self.period == "7d" else 30

    @property
    def is_filtered(self) -> bool:
        return bool(self.q or self.state or self.has_other_filters)

    @property
    def has_other_filters(self) -> bool:
        """Whether there are filters other than the text and the state."""
        return any((self.tag, self.domain, self.target, self.created_by, self.since, self.until, self.during))

    @property
    def has_ranking(self) -> bool:
        """Whether another page ranks the same links by recent clicks. Only a tag filter can be kept there."""
        return not dataclasses.replace(self, tag="").is_filtered

    @property
    def selection(self) -> LinkFilter:
        """The filter for this view."""
        text = self.q if any(search_words(self.q)) else ""
        start, end = self._midnight(self.since), self._midnight(self.until and self.until + timedelta(days=1))
        if self.during:
            first, after_last = self.during.first, self.during.last + timedelta.resolution
            start, end = max(start or first, first), min(end or after_last, after_last)
        selection = LinkFilter(
            text=text,
            by_words=bool(text),
            tag=self.tag or None,
            domain=self.domain or None,
            target=self.target or None,
            created_by=self.created_by or None,
            with_earlier_keys=bool(self.earlier_keys),
            state=self.state or None,
            created_after=start,
            created_before=end,
        )
        if self.state == WITH_SCHEDULED_TARGET:
            return dataclasses.replace(selection, state=None, text="", by_words=False, expired_url_search=text)
        return selection

    @property
    def effective_sort(self) -> str:
        return effective_sort(self.state, self.sort)

    @property
    def by_last_change(self) -> "ListView":
        """The view sorted by last change, without the filters that a change can affect."""
        return dataclasses.replace(self, q="", tag="", state="", domain="", target="", sort=CHANGED)

    def _midnight(self, day: date | None) -> datetime | None:
        return None if day is None else datetime.combine(day, time(), self.zone)

    def url(self, **changes: Any) -> str:
        """The URL of this view with some changes. It leads to the first page, unless `after` is given."""
        return _url(HOME, self._parameters({"after": "", **changes}))

    @lru_cache(64)  # noqa: B019 (a small frozen value)
    def url_with_tag(self, tag: str) -> str:
        """Like `url(tag=tag)`. It is cached, because a list shows the same tags in many rows."""
        return self.url(tag=tag)

    def ordered_tags(self, link: Link) -> Sequence[str]:
        """Return the tags of a link, beginning with those that match the filter or the search. Rows show only a few."""
        words = _lower_case_words(self.q)
        return sorted(link.tags, key=lambda tag: (tag != self.tag, not any(word in tag for word in words)))

    def search_url_for(self, target: str) -> str:
        """Return the URL of a search for similar targets, or an empty string if the search would be too long.

        The search ignores the scheme, `www.`, the query and the fragment, so it can also find other pages.
        """
        address = _OPTIONAL_PREFIX.sub("", split_at_query(target)[0]).rstrip("/")
        return self.url(q=address) if len(address) <= _MAX_SEARCH_LENGTH else ""

    @property
    def similar_search_url(self) -> str:
        """If the search text is a URL, the URL of a search for similar targets. Otherwise, an empty string."""
        return self.search_url_for(self.q) if _URL.fullmatch(self.q) else ""

    def url_of(self, path: str, **others: object) -> str:
        """Return `path` with a query string that contains the parameters of this view and those in `others`."""
        return _url(path, {**self._parameters({}), **others})

    def _parameters(self, changes: Mapping[str, object]) -> Mapping[str, object]:
        values = {name: getattr(self, name) for name in _DEFAULTS} | dict(changes)
        return {name: value for name, value in values.items() if value != _DEFAULTS[name]}


_DEFAULTS = {field.name: field.default for field in dataclasses.fields(ListView) if field.name != "zone"}


def common_tags(links: Iterable[Link]) -> Sequence[str]:
    """Return the most frequent tags of these links, sorted by name. The script loads others when they are needed."""
    counts = Counter(tag for link in links for tag in link.tags)
    return sorted(tag for tag, _ in counts.most_common(_MAX_COMMON_TAGS))


@lru_cache(8)  # each row of a list needs them
def _lower_case_words(text: str) -> Sequence[str]:
    return tuple(word.lower() for word in search_words(text) if word)


def code_or_text(text: str, origin: str) -> str:
    """Replace a short URL with its code. Its scheme, subpages and query do not matter.

    The list shows a code as `/code`, so the slash is removed from a text in this form.
    """
    host = re.escape(origin.partition("://")[2])
    short_url = re.match(rf"(?:https?://)?{host}(/+[^/?#]*)", text, re.IGNORECASE)
    code = code_in_path(unquote(short_url[1])) if short_url else None
    return code or re.sub(r"^/(?=[^/\s]+$)", "", text)


def _full_name(typed: str) -> str:
    """Return a typed name as the history stores it. A text that cannot be another name is the name of a key."""
    lower = typed.lower()
    if lower.startswith(KEY_NAME_PREFIX):
        return KEY_NAME_PREFIX + typed[len(KEY_NAME_PREFIX) :]
    return lower if not typed or is_principal_name(lower) else KEY_NAME_PREFIX + typed


def _url(path: str, query: Mapping[str, object]) -> str:
    return f"{path}?{urlencode(query, doseq=True)}" if query else path


def _parse_day(text: str) -> date | None:
    """Return the value of a date field. While a year is being typed, browsers send dates such as 0020-12-31."""
    try:
        day = date.fromisoformat(text)
    except ValueError:
        return None
    return day if day.year in _YEARS else None
