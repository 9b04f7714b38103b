"""Fills in the form fields for an existing scheduled change of target."""

from collections.abc import Mapping, Sequence
from datetime import datetime, tzinfo

from urlshortener.links.link import Link
from urlshortener.links.url_parameters import raw_utm_parameters
from urlshortener.web.dashboard.date_fields import time_fields
from urlshortener.web.dashboard.link_form import expired_url_fields, with_campaign

SWITCH_AT = "switch_at"


def schedule_fields(link: Link, zone: tzinfo, now: datetime) -> dict[str, str]:
    """Return the form fields for the scheduled change of a link. They are empty if it has none."""
    is_scheduled = link.has_scheduled_target(now)
    return {
        **expired_url_fields(link.target, link.expired_url if is_scheduled else None),
        **time_fields(SWITCH_AT, link.expires_at if is_scheduled else None, zone),
        "zone": str(zone),
    }


def shared_schedule_fields(links: Sequence[Link], total: int, zone: tzinfo, now: datetime) -> Mapping[str, str]:
    """Return the fields of the scheduled change that all selected links share. Otherwise, the result is empty.

    `total` is the number of selected links. If `links` has fewer, it is unknown whether they share a change.
    """
    if total > len(links):
        return {}
    if len({link.expires_at for link in links}) != 1 or not all(link.has_scheduled_target(now) for link in links):
        return {}
    # Prefer a link with UTM parameters, because only such a link reveals whether `keeps_utm` was set.
    fields = schedule_fields(max(links, key=lambda link: bool(raw_utm_parameters(link.target))), zone, now)
    is_shared = all(with_campaign(fields["expired_url"], link.target, fields) == link.expired_url for link in links)
    return fields if is_shared else {}
