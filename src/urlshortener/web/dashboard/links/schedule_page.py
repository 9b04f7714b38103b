"""The page that schedules a change of target for one link."""

from collections.abc import Callable, Mapping
from datetime import datetime

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import InvalidBody, InvalidRequest, NotFound
from urlshortener.links.link import Change, Link
from urlshortener.links.service import LinkService
from urlshortener.links.url_parameters import raw_utm_parameters
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.link_form import with_campaign
from urlshortener.web.dashboard.links.schedule_fields import schedule_fields
from urlshortener.web.dashboard.links.schedule_form import read_url_and_time, schedule_errors
from urlshortener.web.dashboard.render import link_url, reader_zone, redirect, render
from urlshortener.web.public_url import PublicUrl


class SchedulePage:
    """Adds, changes or removes the scheduled change of a link."""

    def __init__(self, links: LinkService, public_url: PublicUrl, now: Callable[[], datetime]) -> None:
        self._links = links
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the form. If a change is already scheduled, it is filled in."""
        link = await self._links.get(principal, request.path_params["code"])
        return await self._render(request, link, schedule_fields(link, reader_zone(request), self._now()))

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Schedule the change, or remove it if the form has the field `remove`."""
        form, link = await read_form(request), await self._links.get(principal, request.path_params["code"])
        try:
            change, own_hosts = _read_change(form, link, self._now()), self._public_url.own_hosts(request.scope)
            await self._links.update(principal, link.code, change, own_hosts, version=link.version)
        except NotFound:
            raise
        except InvalidRequest as error:
            return await self._render(request, link, form, error)
        return redirect(f"{link_url(link.code)}?tab=settings&saved=schedule")

    async def _render(
        self, request: Request, link: Link, form: Mapping[str, str], error: InvalidRequest | None = None
    ) -> Response:
        now, zone = self._now(), reader_zone(request)
        return await render(
            "schedule.html",
            link=link,
            shown_state=_state_of(link, now),
            has_campaign=bool(raw_utm_parameters(link.target_at(now))),
            blocked_domains=self._links.blocked_domains_of(link),
            form={**dict.fromkeys(schedule_fields(link, zone, now), ""), **form},
            errors=schedule_errors(error),
            zone=zone,
            now=now,
        )


def _state_of(link: Link, now: datetime) -> str:
    """Return a text that changes whenever the link is edited, and when it expires."""
    return f"{link.version},{link.has_expired(now):d}"


def _read_change(form: Mapping[str, str], link: Link, now: datetime) -> Change:
    """Raises InvalidBody."""
    if form.get("shown_state") != _state_of(link, now):
        raise InvalidBody(Message("Nothing was saved, because the link has changed. Check this page and try again."))
    if "remove" in form:
        return Change(expires_at=None, expired_url=None)
    (url, at), target = read_url_and_time(form), link.target_at(now)
    # If an earlier change has taken effect, a new date alone would make the link lead to its first target again.
    return Change(target=target, expires_at=at, expired_url=with_campaign(url, target, form))
