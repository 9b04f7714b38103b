"""The form that makes links lead to another target from a certain date.

The date is stored as their expiry date, and the URL as their target after expiry.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from starlette.responses import Response

from urlshortener.errors import ExpiryInPast, InvalidBody, InvalidRequest
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import Link
from urlshortener.links.reversal import DATE_FIELDS
from urlshortener.links.selection import EXPIRED
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.date_fields import read_time
from urlshortener.web.dashboard.link_form import error_messages, with_scheme
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE, STATES, ListView
from urlshortener.web.dashboard.links.schedule_fields import SWITCH_AT, shared_schedule_fields
from urlshortener.web.dashboard.links.target_form import has_other_pages, read_selected, shared_address
from urlshortener.web.dashboard.render import render

_NOT_IN_FUTURE = Message("Choose a future date or time.")


def is_submitted(form: Mapping[str, str]) -> bool:
    """False if the user has only opened the form for many links, or has extended its selection."""
    return SWITCH_AT in form and not ("all" in form and "code" in form)


def read_url_and_time(form: Mapping[str, str]) -> tuple[str, datetime]:
    """Return the new target, and when it takes effect. Raises InvalidBody."""
    at = read_time(form, SWITCH_AT)
    if at is None:
        raise InvalidBody(_NOT_IN_FUTURE, SWITCH_AT)
    url = with_scheme(form.get("expired_url", ""))
    if not url:
        raise InvalidBody(Message("Enter the new target."), "expired_url")
    return url, at


def read_scheduled_change(form: Mapping[str, str]) -> BulkChange:
    """Return the change for many links. Raises InvalidBody."""
    url, at = read_url_and_time(form)
    adds_utm = bool(form.get("keeps_utm"))
    return BulkChange(expires_at=at, expired_url=url, adds_utm_after_expiry=adds_utm, promotes_expired_url=True)


def schedule_errors(error: InvalidRequest | None) -> Mapping[str, str]:
    """Like `error_messages`, but without mentioning an expiry date, which this form does not show."""
    if isinstance(error, ExpiryInPast):
        error = InvalidBody(_NOT_IN_FUTURE, SWITCH_AT)
    elif error and error.field in DATE_FIELDS:
        error = InvalidBody(Message("The change must be later than the start date (“Valid from”)."), SWITCH_AT)
    return error_messages(error, [SWITCH_AT, "expired_url"])


async def show_schedule_form(
    service: LinkService,
    principal: Principal,
    view: ListView,
    form: Mapping[str, str],
    codes: Sequence[str],
    *,
    now: datetime,
    error: InvalidRequest | None = None,
) -> Response:
    """Show the form for these links, or without `codes`, for all that match the view. Raises InvalidRequest."""
    links, total = await read_selected(service, principal, view, codes)
    back_url = view.url_of(HOME, selected=codes)
    response = await render(
        "schedule_many.html",
        links=links[:LINKS_ON_A_PAGE],
        codes=codes,
        total=total,
        has_expired_links=await _includes_expired(service, principal, view, links, total=total, now=now),
        has_other_pages=await has_other_pages(service, principal, view, codes),
        form=_shown_fields(form, links, shared_schedule_fields(links, total, view.zone, now), now),
        errors=schedule_errors(error),
        view=view,
        states=STATES,
        back_url=back_url,
        zone=view.zone,
        now=now,
    )
    response.headers["HX-Push-Url"] = "false" if SWITCH_AT in form else back_url  # reloading shows the list
    return response


async def _includes_expired(
    service: LinkService, principal: Principal, view: ListView, links: Sequence[Link], *, total: int, now: datetime
) -> bool:
    """Whether a selected link may have stopped redirecting because it has expired. `links` are the first of them."""
    if any(link.has_expired(now) and not link.expired_url for link in links):
        return True
    return total > len(links) and await service.count(principal, replace(view.selection, state=EXPIRED), 1) > 0


def _shown_fields(
    form: Mapping[str, str], links: Sequence[Link], shared: Mapping[str, str], now: datetime
) -> Mapping[str, str]:
    """Return the submitted values. A new form has the change that all links share, and the URL from "Change target"."""
    empty = dict.fromkeys(("expired_url", "keeps_utm", SWITCH_AT, f"{SWITCH_AT}_time"), "")
    if SWITCH_AT in form:
        return {**empty, **form}
    fields, url = {**empty, "keeps_utm": "on", **shared}, form.get("new_target", "")
    # "Change target" starts with the current target, which must not replace scheduled URLs unnoticed.
    if url in ("", shared_address(links)) and any(link.has_scheduled_target(now) for link in links):
        return fields
    is_partial_url = form.get("only_host") or form.get("keep_parameters")
    return fields | {"expired_url": "" if is_partial_url else url}
