"""The rows of the table `links`."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, case

from urlshortener.database.base import columns_of
from urlshortener.database.schema import links
from urlshortener.links.link import Link
from urlshortener.links.target_url import is_safe_location
from urlshortener.telemetry import LOG

LINK_COLUMNS = columns_of(Link, links)


def later_of(before: ColumnElement[datetime], now: Any) -> ColumnElement[datetime]:
    """Return the later of two times, so that a time never decreases if the clocks of two replicas differ."""
    return case((before > now, before), else_=now)


def link_of(row: Sequence[Any]) -> Link:
    """Convert a row with LINK_COLUMNS to a link."""
    return Link(*row)


def safe_links(found: Iterable[Link]) -> list[Link]:
    """Return the links whose targets are safe in a redirect. Log the others, which another program may have written."""
    safe = []
    for link in found:
        if is_safe_location(link.target) and (link.expired_url is None or is_safe_location(link.expired_url)):
            safe.append(link)
        else:
            LOG.error("link_not_safe", extra={"link": link.id})
    return safe
