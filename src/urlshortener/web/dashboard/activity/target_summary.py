"""Describes new targets of many links in one row of the page "Activity".

Any new target may be a hijack. So the row must show every new part of each URL, or the changes are not combined.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.history import LinkChange
from urlshortener.links.target_url import is_http
from urlshortener.links.url_parameters import replace_parameters, split_at_query, split_origin
from urlshortener.messages import Message

MAX_ORIGINS = 5
TARGET_CHANGED = Message("changed the target of %(link)s")

_MAX_ORIGIN_LENGTH = 80
_MAX_URL_LENGTH = 200

_Pairs = Sequence[tuple[str, str]]  # the old and the new target of each change


@dataclass(frozen=True, slots=True)
class UrlSummary:
    """A text that describes some URLs, and the origins that it names."""

    text: str
    origins: Sequence[str]
    has_all_origins: bool


@dataclass(frozen=True, slots=True)
class TargetSummary:
    action: Message  # with the placeholder `link` for the number of links
    before: UrlSummary
    after: str
    keeps_parameters: bool = False  # whether some links also have parameters or a fragment from their old target


def summarise_targets(changes: Sequence[LinkChange]) -> TargetSummary | None:
    """Summarise changes of targets by one author. Return None if each of them needs its own row."""
    pairs: _Pairs = [change.fields["target"] for change in changes]
    if not all(is_http(old) and is_http(new) for old, new in pairs):
        return None
    before, after = _summarise_urls([old for old, _ in pairs]), _summarise_urls([new for _, new in pairs])
    if changes[0].changed_by.startswith(UNDO_NAME_PREFIX) and after.has_all_origins:  # an undo sets no new URLs
        return TargetSummary(Message("restored the earlier targets of %(link)s"), before, after.text)
    if url := _shared_new_url(pairs):
        return TargetSummary(TARGET_CHANGED, before, url, any(new != url for _, new in pairs))
    if after.has_all_origins and all(split_origin(old)[1] == split_origin(new)[1] for old, new in pairs):
        return TargetSummary(Message("changed the host in the targets of %(link)s"), before, after.text)
    return None


def _summarise_urls(urls: Sequence[str]) -> UrlSummary:
    """Describe URLs by their common page, or else by their most frequent origins. Long origins are left out."""
    counts = Counter(split_origin(url)[0] for url in urls)
    origins = [origin for origin, _ in counts.most_common() if len(origin) <= _MAX_ORIGIN_LENGTH][:MAX_ORIGINS]
    has_all_origins = len(origins) == len(counts)
    page, *others = {split_at_query(url)[0] for url in urls}
    if has_all_origins and not others:
        if len(page) > _MAX_URL_LENGTH:
            return UrlSummary(f"{origins[0]}/…", origins, has_all_origins)
        return UrlSummary(page if {*urls} == {page} else f"{page}…", origins, has_all_origins)
    hosts = ", ".join(origins if has_all_origins else [*origins, "…"])
    return UrlSummary(Message("various pages on %(hosts)s", hosts=hosts), origins, has_all_origins)


def _shared_new_url(pairs: _Pairs) -> str | None:
    """Return what all new URLs share, if it is short and they differ only in parts that they kept from the old ones."""
    address, query, fragment = split_at_query(pairs[0][1])
    shared = set.intersection(*(_parts_after_path(new) for _, new in pairs))
    for old, new in pairs:
        if split_at_query(new)[0] != address or _parts_after_path(new) - shared - _parts_after_path(old):
            return None
    url = replace_parameters(address, (), [part for part in query.split("&") if part in shared])
    url += fragment if fragment in shared else ""
    return url if len(url) <= _MAX_URL_LENGTH else None


def _parts_after_path(url: str) -> set[str]:
    _, query, fragment = split_at_query(url)
    return {*query.split("&"), fragment} - {""}
