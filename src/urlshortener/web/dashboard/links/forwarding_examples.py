"""Examples that show where a link leads if a visitor adds a path or parameters to it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from urlshortener.links.forwarding import forwarded_target
from urlshortener.links.link import Link
from urlshortener.links.url_parameters import split_at_query
from urlshortener.web.dashboard.labels import FORWARD_QUERY_LABELS

_PATH = "/prices"
_NEW_PARAMETER = "via=ad"
_MAX_TARGET_LENGTH = 300  # a longer target is replaced with a short one, because the result would be hard to find
_SHORT_TARGET = "https://example.com/page"


@dataclass(frozen=True, slots=True)
class ForwardingExamples:
    """What a visitor adds to the short link, and the resulting URLs."""

    path: str
    url_with_path: str
    query: str
    urls_with_query: Mapping[str, str]  # by the value of `forward_query`


def forwarding_examples(link: Link) -> ForwardingExamples:
    """Return an example for subpages, and one for each way of forwarding parameters.

    If the target has parameters, the query repeats the first one, to show that the target's value is kept.
    """
    if len(link.target) > _MAX_TARGET_LENGTH:
        link = replace(link, target=_SHORT_TARGET + ("?id=1" if split_at_query(link.target)[1] else ""))
    first_name = split_at_query(link.target)[1].partition("&")[0].partition("=")[0]
    query = f"{first_name}=other&{_NEW_PARAMETER}" if first_name else _NEW_PARAMETER
    by_choice = {each: _follow(replace(link, forward_query=each), query=query) for each in FORWARD_QUERY_LABELS}
    return ForwardingExamples(_PATH, _follow(link, path=_PATH), query, by_choice)


def _follow(link: Link, *, path: str = "", query: str = "") -> str:
    return forwarded_target(link.destination, path.encode(), query.encode()).decode()
