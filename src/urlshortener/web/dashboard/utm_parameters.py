"""Adds the parameters of a campaign (UTM) to the target of a new link, and finds those that were used recently."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

from urlshortener.errors import Unavailable
from urlshortener.links.history import LinkChange
from urlshortener.links.link import Link
from urlshortener.links.selection import LinkFilter
from urlshortener.links.service import LinkService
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

_SEARCHED_LINKS = 100
_MAX_CAMPAIGNS = 6
_MAX_AGE = timedelta(minutes=1)
_MAX_SECONDS = 0.5
_RESTORE_WINDOW = timedelta(days=1)  # after that, parameters were probably removed on purpose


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

    def add(self, url: str) -> None:
        """Put the parameters of a new link first."""
        if new := parameters_of(url):
            self._found = [new, *(each for each in self._found if each != new)][:_MAX_CAMPAIGNS]


def parameters_of(url: str) -> dict[str, str]:
    """Return the campaign parameters of a URL."""
    return {name: value for name, value in parse_qsl(urlsplit(url).query) if name in PARAMETERS}


def clicks_by_source(clicks: Mapping[str, int], links: Mapping[str, Link]) -> Counter[str | None]:
    """Add up the clicks of links by the `utm_source` of their current targets. Both arguments are by code.

    The key is empty for links without a source, and None for codes that are not in `links`.
    """
    sources = {code: parameters_of(link.target).get("utm_source", "").strip() for code, link in links.items()}
    totals = Counter[str | None]()
    for code, count in clicks.items():
        totals[sources.get(code)] += count
    return totals


def removed_parameters(changes: Sequence[LinkChange], now: datetime) -> Sequence[str]:
    """Return the `utm_*` parts of the previous target's query, if it was recently replaced by a target without any."""
    target_changes = [change for change in changes if "target" in change.fields]
    if not target_changes or now - target_changes[0].changed_at > _RESTORE_WINDOW:
        return []
    old, new = target_changes[0].fields["target"]
    is_reverted = any(change.fields["target"][0] == new for change in target_changes)
    return [] if is_reverted or utm_parts(new) else utm_parts(old)


def restore_parameters(url: str, parts: Sequence[str]) -> str:
    """Add the result of `utm_parts` to a URL, unless the URL has campaign parameters of its own."""
    return _replace_parameters(url, (), parts) if parts and not utm_parts(url) else url


def utm_parts(url: str) -> list[str]:
    """Return the `utm_*` parts of the query of a URL, without decoding them."""
    query = url.partition("#")[0].partition("?")[2]
    return [part for part in query.split("&") if part.startswith("utm_")]


def add_parameters(url: str, form: Mapping[str, str]) -> str:
    """Return the URL with the campaign parameters of a form. They replace parameters with the same name."""
    new = {name: form[name] for name in PARAMETERS if form.get(name)}
    if not new or not url:
        return url
    return _replace_parameters(url, new, [urlencode(new, quote_via=quote)])


def split_parameters(url: str) -> tuple[str, Mapping[str, str]]:
    """Return a URL without its campaign parameters, and these parameters.

    A parameter stays in the URL if it is repeated, or if a form would change it, for example its encoding.
    """
    query = urlsplit(url).query
    parts = query.replace("+", "%20").split("&")
    counts = Counter(name for name, _ in parse_qsl(query, keep_blank_values=True))
    found = {
        name: value
        for name, value in parameters_of(url).items()
        if counts[name] == 1 and urlencode({name: " ".join(value.split())}, quote_via=quote) in parts
    }
    return _replace_parameters(url, found, []) if found else url, found


def _replace_parameters(url: str, names: Collection[str], new_parts: Sequence[str]) -> str:
    url, has_fragment, fragment = url.partition("#")
    address, _, query = url.partition("?")
    parts = [*(part for part in query.split("&") if part and part.partition("=")[0] not in names), *new_parts]
    return f"{address}{'?' if parts else ''}{'&'.join(parts)}{has_fragment}{fragment}"
