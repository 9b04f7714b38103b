"""Reads and changes the parameters of a campaign (UTM) in a URL, and finds those that were used recently."""

import asyncio
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from urllib.parse import parse_qsl, quote, urlencode

from urlshortener.errors import Unavailable
from urlshortener.links.link import Link
from urlshortener.links.selection import LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.url_parameters import (
    exported_utm_values,
    raw_utm_parameters,
    replace_parameters,
    split_at_query,
)
from urlshortener.messages import Message
from urlshortener.principal import Principal

PARAMETERS = {
    "utm_source": (Message("Campaign source"), "newsletter"),
    "utm_medium": (Message("Campaign medium"), "email"),
    "utm_campaign": (Message("Campaign name"), Message("spring-sale")),
    "utm_term": (Message("Campaign term"), ""),
    "utm_content": (Message("Campaign content"), ""),
}
"""The label and an example for each parameter."""
CHANNEL = tuple(name for name in PARAMETERS if name != "utm_campaign")
"""The parameters that differ between the links of one campaign."""

_PLAIN = re.compile(r"[^{};]+")  # escaping these characters could change the meaning of a query
_SEARCHED_LINKS = 100
_MAX_CAMPAIGNS = 30
_MAX_AGE = timedelta(minutes=1)
_MAX_SECONDS = 0.5


class Campaigns:
    """Finds the parameters of recent links, so that people can use them again."""

    def __init__(self, links: LinkService, now: Callable[[], datetime]) -> None:
        self._links = links
        self._now = now
        self._found: Sequence[Mapping[str, str]] = ()
        self._expires_at: datetime | None = None

    async def recent(self, principal: Principal) -> Sequence[Mapping[str, str]]:
        """Return the parameters of different campaigns, the latest first. The result is up to a minute old."""
        if self._expires_at is None or self._expires_at <= self._now():
            try:
                async with asyncio.timeout(_MAX_SECONDS):
                    selection = LinkFilter(text="utm_source=")
                    page = await self._links.list(principal, _SEARCHED_LINKS, selection=selection)
            except (TimeoutError, Unavailable):
                return self._found
            found = dict.fromkeys(urlencode(parameters_of(link.target)) for link in page.links)
            self._found = [dict(parse_qsl(query)) for query in found if query][:_MAX_CAMPAIGNS]
            self._expires_at = self._now() + _MAX_AGE
        return self._found

    def clear_cache(self) -> None:
        """Make the next call of `recent` read the links again."""
        self._expires_at = None

    def add(self, url: str) -> None:
        """Put the parameters of a new link first."""
        if new := parameters_of(url):
            self._found = [new, *(each for each in self._found if each != new)][:_MAX_CAMPAIGNS]


def channels_of(campaigns: Iterable[Mapping[str, str]]) -> Sequence[Mapping[str, str]]:
    """Return the parameters without the campaign names. Duplicates are left out."""
    channels = (tuple((name, each[name]) for name in CHANNEL if name in each) for each in campaigns)
    return [dict(channel) for channel in dict.fromkeys(channels) if channel]


def find_campaign_link(links: Iterable[Link], tag: str) -> Link | None:
    """Return the first link whose UTM campaign has the same name as the tag."""
    return next((link for link in links if parameters_of(link.target).get("utm_campaign", "").lower() == tag), None)


def parameters_of(url: str) -> dict[str, str]:
    """Return the campaign parameters of a URL, in the order of PARAMETERS."""
    _, query, _ = split_at_query(url)
    values = dict(parse_qsl(query))
    return {name: values[name] for name in PARAMETERS if name in values}


class SourceNames:
    """Names the sources in one report. Spellings that differ only in case get the name that was seen first."""

    def __init__(self) -> None:
        self._names: dict[str, str] = {}

    def of(self, link: Link) -> str:
        """Return the `utm_source` of a link's target, or an empty string."""
        source = exported_utm_values(link.target)["utm_source"]
        return self._names.setdefault(source.casefold(), source)


def clicks_by_source(clicks: Mapping[str, int], links: Mapping[str, Link]) -> Counter[str | None]:
    """Add up the clicks of links by the `utm_source` of their current targets. Both arguments are by code.

    The key is empty for links without a source, and None for codes that are not in `links`.
    """
    totals, names = Counter[str | None](), SourceNames()
    for code, count in clicks.items():
        totals[names.of(links[code]) if code in links else None] += count
    return totals


def is_campaign(by_source: Counter[str | None]) -> bool:
    """Return whether most clicks have a source. The argument is the result of `clicks_by_source`."""
    return 2 * by_source[""] < by_source.total()


def add_parameters(url: str, form: Mapping[str, str]) -> str:
    """Return the URL with the campaign parameters of a form. They replace parameters with the same name."""
    return set_parameters(url, {name: form[name] for name in PARAMETERS if form.get(name)})


def set_parameters(url: str, values: Mapping[str, str]) -> str:
    """Replace these parameters of a URL, or remove them if their value is empty. Other parts keep their encoding."""
    parts = [urlencode({name: value}, quote_via=quote) for name, value in values.items() if value]
    return replace_parameters(url, values, parts)


def keep_campaign(url: str, shown_url: str, target: str) -> str:
    """Add the campaign parameters of a link's target to its new URL, unless that URL has a campaign of its own.

    `shown_url` is the address that the form showed before the edit. Its parameters are not added, because the user has
    kept, changed or deleted them.
    """
    shown = raw_utm_parameters(shown_url).keys()
    if parameters_of(url).keys() - shown:
        return url
    kept = {name: parts for name, parts in raw_utm_parameters(target).items() if name not in shown}
    return replace_parameters(url, kept, [part for parts in kept.values() for part in parts])


def split_parameters(url: str) -> tuple[str, Mapping[str, str]]:
    """Return a URL without its campaign parameters, and these parameters.

    A parameter stays in the URL if it is repeated, or if a form could change its meaning, as with `{placeholders}`.
    """
    plain = {name for name, parts in raw_utm_parameters(url).items() if len(parts) == 1 and _PLAIN.fullmatch(parts[0])}
    found = {name: value for name, value in parameters_of(url).items() if name in plain and _fits_field(value)}
    return replace_parameters(url, found, []), found


def _fits_field(value: str) -> bool:
    is_utf8 = "\N{REPLACEMENT CHARACTER}" not in value
    return is_utf8 and value.isprintable() and value == value.strip()
