"""The pages on which links are created, found, viewed and changed."""

import asyncio
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from urllib.parse import parse_qsl, urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import InvalidParameter, InvalidRequest, NotFound, Unavailable
from urlshortener.links.link import Change, Link
from urlshortener.links.selection import ALL, LinkFilter, LinkPage
from urlshortener.links.service import LinkService
from urlshortener.links.target_url import domain_of, normalise_domain
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.csv_export import export_links
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.change_descriptions import describe, find_target_changes
from urlshortener.web.dashboard.changes import FailedChange, message_of
from urlshortener.web.dashboard.clicks import PERIODS, ClicksReader, View
from urlshortener.web.dashboard.clicks_part import refresh, render_clicks
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.link_counts import read_counts
from urlshortener.web.dashboard.link_form import (
    EMPTY_FORM,
    FORWARD_QUERY_LABELS,
    NEW_LINK_FIELDS,
    error_messages,
    read_changes,
    read_new_link,
    settings_form,
    similar_link_form,
    target_of,
)
from urlshortener.web.dashboard.list_view import PERIODS as LIST_PERIODS
from urlshortener.web.dashboard.list_view import SORTS, STATES, ListView, common_tags
from urlshortener.web.dashboard.qr_codes import (
    MAX_QR_CODES,
    QR_CODES_ON_A_PAGE,
    qr_codes_page,
    read_style,
    show_qr_codes,
)
from urlshortener.web.dashboard.render import (
    is_partial,
    is_scripted,
    link_url,
    page_start,
    reader_zone,
    redirect,
    render,
)
from urlshortener.web.dashboard.utm_parameters import (
    PARAMETERS,
    Campaigns,
    parameters_of,
    removed_parameters,
    restore_parameters,
)
from urlshortener.web.page_cursor import format_cursor, parse_cursor
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.qr_code import MEDIA_TYPES, qr_code

_MAX_TOTAL = 1_000  # counting more matches would delay the list
_LINKS_ON_A_PAGE = 25
_MAX_CHANGES = 100  # the page shows six at a time, and the graph marks target changes


class LinkPages:
    """Translates between HTML forms and `LinkService`. It has no rules for links of its own."""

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
        self._campaigns = Campaigns(links, now)

    async def show_all(self, request: Request, principal: Principal) -> Response:
        """Show a form to create a link, and the links that match the filters in the URL.

        The query parameter `like` has the code of a link with which to fill the form.
        """
        existing = await self._find_link(request, principal, "like")
        form = similar_link_form(existing, reader_zone(request), self._now()) if existing else EMPTY_FORM
        return await self._list_page(request, principal, form)

    async def create(self, request: Request, principal: Principal) -> Response:
        """Create a link. After an error, show the form again with everything that was typed.

        If the form has the field `fill`, create no link, but replace the form's campaign parameters with its value.
        """
        form = await read_form(request)
        if "fill" in form:
            campaign = dict.fromkeys(PARAMETERS, "") | dict(parse_qsl(form["fill"]))
            return await self._list_page(request, principal, form | campaign)
        try:
            request.app.state.limits.count_new_links(request.scope, principal)
            own_hosts = self._public_url.own_hosts(request.scope)
            link, _ = await self._links.create_or_reuse(principal, read_new_link(form), own_hosts)
        except InvalidRequest as error:
            return await self._list_page(request, principal, form, error)
        except Unavailable as error:
            if is_scripted(request):  # the browser shows the error, and keeps the page
                raise
            return await self._list_page(request, principal, form, InvalidRequest(error.message))
        self._campaigns.add(link.target)
        return redirect(f"{HOME}?{urlencode({'created': link.code})}")

    async def download(self, request: Request, principal: Principal) -> Response:
        """Send the links with the codes in the URL, or all links that match its filters, as a CSV file."""
        origin = self._public_url.of(request.scope)
        view = ListView.read(request.query_params, origin, reader_zone(request))
        selection = view.selection
        if codes := request.query_params.getlist("code"):
            selection = LinkFilter(codes=tuple(codes[:_LINKS_ON_A_PAGE]))
        return await export_links(self._links, principal, selection, view.sort, origin)

    async def show_failed_change(self, request: Request, principal: Principal, failed: FailedChange) -> Response:
        """Show the list again after an error, with the same links selected, and everything that was typed."""
        return await self._list_page(request, principal, EMPTY_FORM, failed=failed)

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the clicks and the settings of a link, or send its clicks as a CSV file.

        If the query parameter `restore` has the version of a change, the form contains the target before that change.
        """
        link = await self._links.get(principal, request.path_params["code"])
        if content := request.query_params.get("csv"):
            view = self._view(request, link)
            return await self._clicks.download(view, link.code, link.code, content, reader_zone(request))
        form = settings_form(link, reader_zone(request))
        if re.fullmatch("[0-9]{1,9}", version := request.query_params.get("restore", "")):
            form["url"] = await self._target_before(principal, link, int(version))
        return await self._link_page(request, principal, link, form)

    async def update(self, request: Request, principal: Principal) -> Response:
        """Change the settings of a link, or only enable, disable or delete it."""
        form = await read_form(request)
        if "delete" in form:
            await self._links.delete(principal, request.path_params["code"])
            return redirect(f"{HOME}?{urlencode({'deleted': request.path_params['code']})}")
        link = await self._links.get(principal, request.path_params["code"])
        own_hosts, url = self._public_url.own_hosts(request.scope), self._view(request, link).url()
        if form.get("action") in ("enable", "disable"):
            await self._links.update(principal, link.code, Change(enabled=form["action"] == "enable"), own_hosts)
            return redirect(url)
        try:
            change = read_changes(form)
            if "restore_parameters" in form:
                change = await self._with_restored_parameters(principal, link, change)
            if change != Change():
                await self._links.update(principal, link.code, change, own_hosts)
        except NotFound:
            raise
        except InvalidRequest as error:
            return await self._link_page(request, principal, link, form, error)
        return redirect(f"{url}&saved=1#saved")

    async def show_qr_codes(self, request: Request, principal: Principal) -> Response:
        """Show the QR codes of the links with the codes in the URL, or of the links that match its filters."""
        origin = self._public_url.of(request.scope)
        view = ListView.read(request.query_params, origin, reader_zone(request))
        back_url = view.url(after=view.after)
        if codes := request.query_params.getlist("code")[:_LINKS_ON_A_PAGE]:
            links = [await self._links.get(principal, code) for code in codes]
            return await show_qr_codes(request, links, origin, back_url, total=len(links))
        # Always newest first, because other orders may change between two pages.
        if "zip" in request.query_params:
            page = await self._links.list(principal, MAX_QR_CODES, None, view.selection)
            return await show_qr_codes(request, page.links, origin, back_url, total=len(page.links))
        after = parse_cursor(request.query_params["cursor"]) if request.query_params.get("cursor") else None
        page = await self._links.list(principal, QR_CODES_ON_A_PAGE, after, view.selection)
        total = await self._links.count(principal, view.selection, MAX_QR_CODES)
        cursor = format_cursor(page.next) if page.next else None
        return await qr_codes_page(request, page.links, origin, back_url, total=total, cursor=cursor)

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
            return redirect(f"{link_url(link.code)}?unreadable=1&{request.url.query}#qr-code")
        if request.query_params:  # sent by the form, which has no `download` attribute
            response.headers["Content-Disposition"] = response.headers["Content-Disposition"].replace(
                "inline", "attachment", 1
            )
        return response

    async def _target_before(self, principal: Principal, link: Link, version: int) -> str:
        """Return the target that a change replaced, or else the current one."""
        history = await self._links.history(principal, link.code, 1, before=version + 1)
        changes = (change for change in history.changes if change.version == version and "target" in change.fields)
        return next((change.fields["target"][0] for change in changes), link.target)

    async def _with_restored_parameters(self, principal: Principal, link: Link, change: Change) -> Change:
        history = await self._links.history(principal, link.code, _MAX_CHANGES)
        target = change.target if isinstance(change.target, str) else link.target
        removed = removed_parameters(history.changes, self._now())
        if not removed and not parameters_of(target):
            raise InvalidRequest(
                Message("Nothing was saved, because this page was out of date. The history shows the earlier targets.")
            )
        return replace(change, target=restore_parameters(target, removed))

    async def _list_page(
        self,
        request: Request,
        principal: Principal,
        form: Mapping[str, str],
        error: InvalidRequest | None = None,
        failed: FailedChange = FailedChange(),  # noqa: B008 (a frozen value)
    ) -> Response:
        origin = self._public_url.of(request.scope)
        view = ListView.read(request.query_params, origin, reader_zone(request))
        after = parse_cursor(view.after, view.sort) if view.after else None
        page = await self._links.list(principal, _LINKS_ON_A_PAGE, after, view.selection, view.sort)
        total, counts = await asyncio.gather(
            self._count(principal, view, page),
            read_counts(self._analytics, [link.code for link in page.links], view.days),
        )
        disabled = request.query_params.getlist("disabled")[:_LINKS_ON_A_PAGE]
        has_form = principal.has(Role.EDITOR) and not is_partial(request)
        response = await render(
            "links.html",
            form={**dict.fromkeys(NEW_LINK_FIELDS, ""), **form},
            errors=error_messages(error, NEW_LINK_FIELDS),
            target=target_of(form),
            has_campaign=any(form.get(name) for name in PARAMETERS),
            parameters=PARAMETERS,
            campaigns=await self._campaigns.recent(principal) if has_form else [],
            failed=failed,
            selected=failed.codes or request.query_params.getlist("selected") + disabled,
            created=await self._find_link(request, principal, "created"),
            deleted=await self._find_deleted(request, principal),
            message=message_of(request.query_params),
            disabled=disabled,
            can_restore=request.query_params.get("done") == "delete",
            links=page.links,
            suggested_tags=common_tags(page.links),
            total=total,
            max_total=_MAX_TOTAL,
            search_limit=view.selection.scan_limit if page.skips_older_links else None,
            counts=counts,
            view=view,
            states=STATES,
            sorts=SORTS,
            periods=LIST_PERIODS,
            next_url=page.next and view.url(after=format_cursor(page.next, view.sort)),
            origin=origin,
            zone=reader_zone(request),
            now=self._now(),
        )
        if is_partial(request) and request.method == "GET":
            response.headers["HX-Replace-Url"] = view.url()
        return response

    async def _count(self, principal: Principal, view: ListView, page: LinkPage) -> int | None:
        """How many links match the filters. None without filters, and while the links cannot be counted."""
        if view.selection == ALL:
            return None
        if not view.after and page.next is None:
            return len(page.links)
        try:
            return await self._links.count(principal, view.selection, _MAX_TOTAL + 1)
        except Unavailable:
            return None

    async def _find_link(self, request: Request, principal: Principal, parameter: str) -> Link | None:
        code = request.query_params.get(parameter)
        if code is None:
            return None
        try:
            return await self._links.get(principal, code)
        except NotFound:
            return None

    async def _find_deleted(self, request: Request, principal: Principal) -> Sequence[str]:
        """The codes of the links that were just deleted, unless they have been restored."""
        codes = request.query_params.getlist("deleted")
        try:
            if codes:
                await self._links.get(principal, codes[0])
        except NotFound:
            return codes
        return []

    async def _link_page(
        self,
        request: Request,
        principal: Principal,
        link: Link,
        form: Mapping[str, str],
        error: InvalidRequest | None = None,
    ) -> Response:
        zone, view = reader_zone(request), self._view(request, link)
        clicks, explanation, history = await asyncio.gather(
            self._clicks.read(view, link.code),
            self._clicks.explain(view, link.code),
            self._links.history(principal, link.code, _MAX_CHANGES),
        )
        part = await render_clicks(
            view, clicks, explanation, zone, target_changes=find_target_changes(history.changes, clicks, zone)
        )
        if is_partial(request):
            return refresh(request, part)
        fields = settings_form(link, zone)
        return await render(
            "link.html",
            link=link,
            form={**dict.fromkeys(fields, ""), **form},
            errors=error_messages(error, fields),
            is_saved="saved" in request.query_params,
            removed_parameters=removed_parameters(history.changes, self._now()),
            is_unreadable="unreadable" in request.query_params,
            qr_style=read_style(request),
            clicks=part,
            history=history,
            first_change=page_start(request, "changes"),
            describe=describe,
            view=view,
            periods=PERIODS,
            days=self._clicks.available_days(is_group=False),
            all_links=ListView(),
            domain=_domain(link.target),
            forward_query=FORWARD_QUERY_LABELS,
            origin=self._public_url.of(request.scope),
            zone=zone,
            now=self._now(),
        )

    def _view(self, request: Request, link: Link) -> View:
        age = self._analytics.today - link.created_at.astimezone(self._analytics.zone).date()
        period = "today" if not age else "7d" if age < timedelta(days=7) else "30d"
        return View.read(link_url(link.code), request.query_params, period)


def _domain(target: str) -> str:
    """Return the domain of a target URL, or an empty text if links cannot be filtered by it."""
    try:
        return normalise_domain(domain_of(target))
    except InvalidRequest:
        return ""
