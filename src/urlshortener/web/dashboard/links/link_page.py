"""The page of a link, with tabs for its clicks, settings, QR code and history."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import date, datetime, timedelta
from functools import partial
from typing import Any
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import InvalidParameter, InvalidRequest, NotFound
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.history import LinkHistory
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import values_to_restore
from urlshortener.links.service import LinkService
from urlshortener.links.target_url import domain_of, normalise_domain
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.change_descriptions import count_that_fit, describe, find_change, find_target_changes
from urlshortener.web.dashboard.clicks.downloads import download_clicks
from urlshortener.web.dashboard.clicks.part import refresh, render_clicks
from urlshortener.web.dashboard.clicks.reader import ClicksReader
from urlshortener.web.dashboard.clicks.view import ALL_TIME, PERIODS, View
from urlshortener.web.dashboard.forms import parse_count, read_form
from urlshortener.web.dashboard.link_form import (
    edited_settings,
    error_messages,
    has_past_end,
    read_changes,
    restoring_form,
    settings_form,
    space_warning_query,
    with_typed_tag,
)
from urlshortener.web.dashboard.links.forwarding_examples import forwarding_examples
from urlshortener.web.dashboard.links.history import UndoState, plan_direct_undo, shown_undo_state
from urlshortener.web.dashboard.links.list_view import ListView
from urlshortener.web.dashboard.links.qr_codes import read_style
from urlshortener.web.dashboard.render import (
    is_partial,
    link_url,
    page_start,
    reader_zone,
    redirect,
    render,
)
from urlshortener.web.dashboard.utm_parameters import PARAMETERS
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.qr_code import MEDIA_TYPES, qr_code

_MAX_CHANGES = 100  # for the history, and for the target changes that the graph marks
_CHANGES_ON_A_PAGE = 10  # fewer if they are long
_TABS = {
    "clicks": Message("Clicks"),
    "settings": Message("Settings"),
    "qr": Message("QR code"),
    "history": Message("History"),
}


class LinkPages:
    """Shows and changes one link. Only the tab "Clicks" waits for the analytics store."""

    def __init__(
        self,
        links: LinkService,
        analytics: AnalyticsService,
        clicks: ClicksReader,
        public_url: PublicUrl,
        now: Callable[[], datetime],
    ) -> None:
        self._links = links
        self._analytics = analytics
        self._clicks = clicks
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the tab in the query parameter `tab`, or send the clicks as a CSV file.

        If the query parameter `restore` has the version of a change, the settings contain the target before it.
        With `undo`, they contain the values that would undo this change instead.
        With the parameter `activity`, the settings link back to the activity of that person or key, or to all activity.
        """
        link = await self._links.get(principal, request.path_params["code"])
        tab = _chosen_tab(request, principal)
        if tab == "clicks":
            return await self._show_clicks(request, principal, link)
        if tab == "settings":
            return await self._show_settings(request, principal, link, await self._form(request, principal, link))
        history = await self._links.history(principal, link.code, _MAX_CHANGES)
        if tab == "qr":
            values = {"qr_style": read_style(request), "is_unreadable": "unreadable" in request.query_params}
        else:
            values = self._history_values(request, link, history)
        return await self._render(request, principal, link, history, tab, **values)

    async def update(self, request: Request, principal: Principal) -> Response:
        """Change the settings of a link, undo a change, or only enable, disable or delete the link."""
        form = with_typed_tag(await read_form(request))
        if "delete" in form:
            await self._links.delete(principal, request.path_params["code"])
            return redirect(f"{HOME}?{urlencode({'deleted': request.path_params['code']})}")
        link = await self._links.get(principal, request.path_params["code"])
        own_hosts, view = self._public_url.own_hosts(request.scope), self._view(request, link)
        if form.get("action") in ("enable", "disable"):
            await self._links.update(principal, link.code, Change(enabled=form["action"] == "enable"), own_hosts)
            return redirect(_tab_url(view, _chosen_tab(request, principal)))
        if "undo" in form:
            version = parse_count(form["undo"])
            await self._undo(principal, link, version, own_hosts)
            return redirect(f"{_tab_url(view, 'history')}&undone={version}")
        try:
            change = read_changes(form, link)
            if change != NO_CHANGE:
                await self._links.update(principal, link.code, change, own_hosts)
        except NotFound:
            raise
        except InvalidRequest as error:
            return await self._show_settings(request, principal, link, form, error)
        return redirect(f"{_settings_url(view, request)}&saved=1{space_warning_query(form)}")

    async def show_qr_code(self, request: Request, principal: Principal) -> Response:
        """Send the QR code of a link as an SVG or PNG file."""
        file_type = request.path_params["file_type"]
        if file_type not in MEDIA_TYPES:
            raise NotFound(Message("There is no such image."))
        link = await self._links.get(principal, request.path_params["code"])
        origin, style = self._public_url.of(request.scope), read_style(request)
        try:
            response = qr_code(origin, link.code, file_type, style)
        except InvalidParameter:
            return redirect(f"{link_url(link.code)}?tab=qr&unreadable=1&{request.url.query}")
        if request.query_params:  # sent by the form, which has no `download` attribute
            response.headers["Content-Disposition"] = response.headers["Content-Disposition"].replace(
                "inline", "attachment", 1
            )
        return response

    async def _undo(self, principal: Principal, link: Link, version: int, own_hosts: OwnHosts) -> None:
        """Undo the change that created a version, unless it is already undone. Raises InvalidRequest."""
        history = await self._links.history(principal, link.code, _MAX_CHANGES)
        if undo := plan_direct_undo(version, link, history, self._now()):
            await self._links.update(principal, link.code, undo, own_hosts, version=link.version)

    def _history_values(self, request: Request, link: Link, history: LinkHistory) -> dict[str, Any]:
        state_of = partial(shown_undo_state, self._links, link=link, history=history, now=self._now())
        undone = [change for change in history.changes if str(change.version) == request.query_params.get("undone")]
        first = page_start(request, "changes")
        candidates = history.changes[first : first + _CHANGES_ON_A_PAGE]
        return {
            "first_change": first,
            "end": first + count_that_fit(("", change.changed_by, change.fields) for change in candidates),
            "shows_confirmation": UndoState.UNDONE in map(state_of, undone),
            "describe": describe,
            "undo_state": state_of,
        }

    async def _form(self, request: Request, principal: Principal, link: Link) -> Mapping[str, str]:
        """Return the fields of the settings. For `restore` and `undo` in the query, see `show`."""
        zone, query = reader_zone(request), request.query_params
        change = await find_change(self._links, principal, link.code, query.get("restore", ""))
        if change is None:
            return settings_form(link, zone)
        earlier = link
        if "undo" in query:
            history = await self._links.history(principal, link.code, _MAX_CHANGES)
            earlier = replace(link, **values_to_restore(change, link, history))
        elif "target" in change.fields:
            earlier = replace(link, target=change.effective_fields["target"][0])
        return settings_form(link, zone) if earlier == link else restoring_form(link, earlier, zone)

    async def _show_clicks(self, request: Request, principal: Principal, link: Link) -> Response:
        zone, view = reader_zone(request), self._view(request, link)
        if content := request.query_params.get("csv"):
            return download_clicks(await self._clicks.read(view, link.code), view, link.code, content, zone)
        clicks, explanation, history = await asyncio.gather(
            self._clicks.read(view, link.code),
            self._clicks.explain(view, link.code),
            self._links.history(principal, link.code, _MAX_CHANGES),
        )
        short_url = f"{self._public_url.of(request.scope)}/{link.code}" if link.destination.is_live(self._now()) else ""
        part = await render_clicks(
            view,
            clicks,
            explanation,
            zone,
            other_view=self._clicks.in_other_zone(view, zone),
            target_changes=find_target_changes(history.changes, clicks, zone),
            links={link.code: link},
            short_url=short_url,
        )
        if is_partial(request):
            return refresh(request, part)
        days = self._clicks.available_days(is_group=False, zone=view.zone)
        periods = {**PERIODS, ALL_TIME: Message("All time")} if self._has_all_time(link) else PERIODS
        return await self._render(request, principal, link, history, "clicks", clicks=part, periods=periods, days=days)

    async def _show_settings(
        self,
        request: Request,
        principal: Principal,
        link: Link,
        form: Mapping[str, str],
        error: InvalidRequest | None = None,
    ) -> Response:
        history = await self._links.history(principal, link.code, _MAX_CHANGES)
        fields = settings_form(link, reader_zone(request))
        values = {
            "form": {**dict.fromkeys(fields, ""), **form},
            "errors": error_messages(error, fields),
            "form_url": _settings_url(self._view(request, link), request),
            "activity_name": request.query_params.get("activity"),
            "is_undo": "undo" in request.query_params,
            "restored_fields": () if error else edited_settings(form),
            "has_past_end": has_past_end(form, self._now()),
            "is_saved": "saved" in request.query_params,
            "were_settings_saved": request.query_params.get("saved") == "1",  # as opposed to a scheduled change
            "has_space": "space" in request.query_params,
            "parameters": PARAMETERS,
            "examples": forwarding_examples(link),
            "has_campaign": any(form.get(name) or form.get(f"shown_{name}") for name in PARAMETERS),
        }
        return await self._render(request, principal, link, history, "settings", **values)

    async def _render(
        self, request: Request, principal: Principal, link: Link, history: LinkHistory, tab: str, **values: Any
    ) -> Response:
        view = self._view(request, link)
        return await render(
            f"link_{tab}.html",
            link=link,
            history=history,
            view=view,
            tab=tab,
            tabs=_tabs_for(principal),
            tab_urls={name: _tab_url(view, name) for name in _TABS},
            all_links=ListView(),
            undo_name_prefix=UNDO_NAME_PREFIX,
            domain=_domain(link.target),
            blocked_domains=self._links.blocked_domains_of(link),
            origin=self._public_url.of(request.scope),
            zone=reader_zone(request),
            now=self._now(),
            **values,
        )

    def _view(self, request: Request, link: Link) -> View:
        first_day = self._first_day(link)
        age = self._analytics.calendar.today - first_day
        period = "today" if not age else "7d" if age < timedelta(days=7) else "30d"
        view = View.read(link_url(link.code), request.query_params, period, [*PERIODS, ALL_TIME])
        if view.period != ALL_TIME:
            return self._clicks.in_requested_zone(view, request.query_params)
        return replace(view, all_time_start=first_day) if self._has_all_time(link) else replace(view, period="12m")

    def _first_day(self, link: Link) -> date:
        calendar = self._analytics.calendar
        return min(link.created_at.astimezone(calendar.zone).date(), calendar.today)

    def _has_all_time(self, link: Link) -> bool:
        """Whether the counts of all days since the link was created are still stored."""
        return self._first_day(link) >= self._analytics.calendar.first_day


def _tabs_for(principal: Principal) -> Mapping[str, str]:
    return {name: label for name, label in _TABS.items() if name != "settings" or principal.has(Role.EDITOR)}


def _chosen_tab(request: Request, principal: Principal) -> str:
    tab = request.query_params.get("tab", "")
    return tab if tab in _tabs_for(principal) else "clicks"


def _tab_url(view: View, tab: str) -> str:
    """Return the URL of a tab. It keeps the period and the filter of the clicks."""
    return view.url() if tab == "clicks" else f"{view.url()}&tab={tab}"


def _settings_url(view: View, request: Request) -> str:
    """Return the URL of the settings. It keeps the parameter `activity`."""
    url, name = _tab_url(view, "settings"), request.query_params.get("activity")
    return url if name is None else f"{url}&{urlencode({'activity': name})}"


def _domain(target: str) -> str:
    """Return the domain of a target URL, or an empty text if links cannot be filtered by it."""
    try:
        return normalise_domain(domain_of(target))
    except InvalidRequest:
        return ""
