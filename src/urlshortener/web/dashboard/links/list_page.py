"""The list of links, with the form that creates one."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import CodeTaken, InvalidRequest, NotFound, Unavailable
from urlshortener.link_key import domain_of, fold_case, is_link_key
from urlshortener.links import target_url
from urlshortener.links.codes import RESERVED
from urlshortener.links.history import LinkHistory
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES, URL_FIELDS
from urlshortener.links.selection import ALL, DELETED, LinkFilter, LinkPage
from urlshortener.links.service import LinkService
from urlshortener.links.tags import MAX_TAG_LENGTH
from urlshortener.links.validation import REUSE_FIELDS, NewLink
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.csv_export import export_links
from urlshortener.web.dashboard import COMPARE, HOME
from urlshortener.web.dashboard.clicks.comparison import MAX_LINKS_WITH_PREVIOUS
from urlshortener.web.dashboard.clicks.downloads import csv_headers
from urlshortener.web.dashboard.clicks.view import View
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.link_counts import ExportedClicks, read_counts, sorted_by_counts
from urlshortener.web.dashboard.link_form import (
    EMPTY_FORM,
    NEW_LINK_FIELDS,
    error_messages,
    numbered_codes,
    parameter_tags,
    read_new_link,
    similar_link_form,
    space_warning_query,
    suggest_code,
    taken_code_error,
    target_of,
    with_typed_tag,
)
from urlshortener.web.dashboard.links.change_form import FailedChange
from urlshortener.web.dashboard.links.change_messages import (
    is_large_change,
    message_of,
    with_block_note,
    with_restore_note,
)
from urlshortener.web.dashboard.links.large_undo import LargeChange
from urlshortener.web.dashboard.links.list_undo import Undo
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE, SORTS, STATES, ListView, common_tags
from urlshortener.web.dashboard.links.list_view import PERIODS as LIST_PERIODS
from urlshortener.web.dashboard.links.qr_codes import (
    MAX_QR_CODES,
    QR_CODES_ON_A_PAGE,
    qr_codes_page,
    show_qr_codes,
)
from urlshortener.web.dashboard.render import (
    is_partial,
    is_scripted,
    reader_zone,
    redirect,
    render,
)
from urlshortener.web.dashboard.utm_parameters import (
    CHANNEL,
    PARAMETERS,
    Campaigns,
    parameters_of,
)
from urlshortener.web.page_cursor import format_cursor, parse_cursor
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import local_end, local_time

_MAX_TOTAL = 1_000  # counting more matches would delay the list
_UNDO_PARAMETERS = "done", "count", "undo", "at", "in_steps"  # they keep "Undo" available in another view
_MAX_NAMED_LINKS = 3  # in a message
_NEW_LINK_AGE = timedelta(minutes=2)  # a younger link has probably not been shared yet


class _Authors(NamedTuple):
    """The names of people and keys, each with its number of links on a page. Most links first."""

    creators: Sequence[tuple[str, int]] = ()
    changers: Sequence[tuple[str, int]] = ()  # who changed a target to the domain of the filter


class ListPages:
    """Translates between HTML forms and `LinkService`. It has no rules for links of its own."""

    def __init__(
        self,
        links: LinkService,
        analytics: AnalyticsService,
        campaigns: Campaigns,
        public_url: PublicUrl,
        now: Callable[[], datetime],
        *,
        keys: ApiKeys,
    ) -> None:
        self._links = links
        self._analytics = analytics
        self._keys = keys
        self._public_url = public_url
        self._now = now
        self._campaigns = campaigns

    async def show_all(self, request: Request, principal: Principal) -> Response:
        """Show a form to create a link, and the links that match the filters in the URL.

        The query parameter `like` has the code of a link with which to fill the form. With `rename` instead, the
        form only asks for another name for that link. `new_tag` fills in a tag.
        """
        if replaced := await self._find_link(principal, request.query_params.get("rename")):
            delete_old = "on" if await self._is_new_and_unused(replaced) else ""
            form = {"replaces": replaced.code, "code": replaced.code, "delete_old": delete_old}
            return await self._list_page(request, principal, form)
        existing = await self._find_link(principal, request.query_params.get("like"))
        if existing is None:
            tag = request.query_params.get("new_tag", "")[:MAX_TAG_LENGTH]
            return await self._list_page(request, principal, {**EMPTY_FORM, "tags": tag})
        renamed = await self._find_renamed(principal, parameter_tags(parameters_of(existing.target)))
        form = similar_link_form(existing, renamed, reader_zone(request), self._now())
        form |= {"like": existing.code, "copied_tags": ", ".join(existing.tags)}
        if existing.title and not form["title"]:
            form["is_title_omitted"] = "yes"
        if form["starts_at"] and existing.starts_at:
            form["copied_start"] = local_time(existing.starts_at, reader_zone(request))
        if form["expires_at"] and existing.expires_at:
            form["copied_end"] = local_end(existing.expires_at, reader_zone(request))
        return await self._list_page(request, principal, form)

    async def create(self, request: Request, principal: Principal) -> Response:
        """Create a link. After an error, show the form again with everything that was typed.

        If the form has the field `fill`, create no link, but replace the form's campaign parameters with its value.
        `fill_channel` does the same, but keeps the campaign name.
        If the form has `replaces`, copy the settings of the link with this code. `delete_old` then deletes it.
        """
        form = with_typed_tag(await read_form(request))
        if "suggested_code" in form:  # the button beside an invalid or taken code
            form = form | {"code": form["suggested_code"]}
        for button, names in (("fill", PARAMETERS), ("fill_channel", CHANNEL)):
            if button in form:
                campaign = dict.fromkeys(names, "") | dict(parse_qsl(form[button]))
                return await self._list_page(request, principal, form | campaign)
        try:
            request.app.state.limits.count_new_links(request.scope, principal)
            own_hosts = self._public_url.own_hosts(request.scope)
            if "replaces" in form:
                link = await self._copy(principal, form["replaces"], form.get("code", ""), own_hosts)
            else:
                renamed = await self._find_renamed(principal, parameter_tags(form))
                link = (await self._links.create_or_reuse(principal, read_new_link(form, renamed), own_hosts)).link
        except CodeTaken as error:
            explained = await self._explain_taken(principal, error)
            free = await self._find_free_code(principal, error.taken)
            return await self._list_page(request, principal, form, explained, free_code=free)
        except InvalidRequest as error:
            code = form.get("code", "")
            free = await self._find_free_code(principal, code) if code.lower() in RESERVED else ""
            return await self._list_page(request, principal, form, error, free_code=free)
        except Unavailable as error:
            if is_scripted(request):  # the browser shows the error, and keeps the page
                raise
            return await self._list_page(request, principal, form, InvalidRequest(error.message))
        self._campaigns.add(link.target)
        old_link = await self._handle_old_link(principal, form) if "replaces" in form else {}
        return redirect(f"{HOME}?{urlencode({'created': link.code, **old_link})}{space_warning_query(form)}")

    async def _handle_old_link(self, principal: Principal, form: Mapping[str, str]) -> Mapping[str, str]:
        """Delete a replaced link on request. Return the query that offers to restore it, or else to delete it."""
        if form.get("delete_old"):
            with suppress(NotFound, Unavailable):  # the new link exists, so it must be shown
                await self._links.delete(principal, form["replaces"])
                return {"deleted": form["replaces"]}
        return {"replaces": form["replaces"]}

    async def _find_deleted_code(self, principal: Principal, view: ListView) -> str:
        """Return the code of a deleted link that is being searched for, or an empty string."""
        if view.state == DELETED or view.after or not is_link_key(view.q):
            return ""
        spellings = {view.q, fold_case(view.q)}  # phones capitalise the first letter
        try:
            found = await self._links.get_many(principal, spellings)
        except Unavailable:
            return ""
        return next((code for code, link in found.items() if link.is_deleted), "")

    async def _is_new_and_unused(self, link: Link) -> bool:
        """Whether a link was just created and has no clicks by people. False if the clicks cannot be read."""
        if self._now() - link.created_at >= _NEW_LINK_AGE:
            return False
        counts = await read_counts(self._analytics, [link.code], days=1)
        return counts is not None and not counts[link.code].total

    async def _find_renamed(self, principal: Principal, tags: Iterable[str]) -> Mapping[str, str]:
        """Map each renamed tag to its current name."""
        return {tag: name for tag in tags if (name := await self._links.tags.find_new_name(principal, tag))}

    async def _copy(self, principal: Principal, code: str, new_code: str, own_hosts: OwnHosts) -> Link:
        """Create a link with the same settings as an existing one. Raises InvalidRequest."""
        old = await self._links.get(principal, code)
        if old.has_expired(self._now()):
            raise InvalidRequest(Message("This link has expired. Change or remove its expiry date first."))
        if domain_of(old.code):
            raise InvalidRequest(Message("New links can only be created on the default domain."))
        settings = {name: getattr(old, name) for name in (*REUSE_FIELDS, "enabled")}
        return await self._links.create(principal, NewLink(old.target, new_code, **settings), own_hosts)

    async def _explain_taken(self, principal: Principal, error: CodeTaken) -> InvalidRequest:
        """Say which link has the code. If it is purged or belongs to another space, return the error unchanged."""
        with suppress(NotFound, Unavailable):
            return taken_code_error(await self._links.get(principal, error.taken))
        with suppress(Unavailable):
            if deleted := (await self._links.get_many(principal, [error.taken])).get(error.taken):
                return taken_code_error(deleted)
        return error

    async def _find_free_code(self, principal: Principal, code: str) -> str:
        """Return a free alternative to a taken or reserved code, or an empty string."""
        with suppress(Unavailable):
            return next(iter(await self._links.free_codes(principal, numbered_codes(code))), "")
        return ""

    async def download(self, request: Request, principal: Principal) -> Response:
        """Send the links with the codes in the URL, or all links that match its filters, as a CSV file."""
        origin = self._public_url.of(request.scope)
        view = ListView.read(request.query_params, origin, reader_zone(request))
        selection = view.selection
        if codes := request.query_params.getlist("code"):
            selection = LinkFilter(codes=tuple(codes[:LINKS_ON_A_PAGE]))
        clicks = ExportedClicks(self._links, self._analytics)
        response = await export_links(
            self._links, principal, selection, view.effective_sort, origin, read_clicks=clicks.read
        )
        if filters := [name for name in (view.tag, view.domain, view.q, view.state) if name]:
            response.headers.update(csv_headers(["links", *filters]))
        return response

    async def show_failed_change(self, request: Request, principal: Principal, failed: FailedChange) -> Response:
        """Show the list again after an error, with the same links selected, and everything that was typed."""
        return await self._list_page(request, principal, EMPTY_FORM, failed=failed)

    async def show_qr_codes(self, request: Request, principal: Principal) -> Response:
        """Show the QR codes of the links with the codes in the URL, or of the links that match its filters."""
        origin = self._public_url.of(request.scope)
        view = ListView.read(request.query_params, origin, reader_zone(request))
        back_url = view.url(after=view.after)
        if codes := request.query_params.getlist("code")[:LINKS_ON_A_PAGE]:
            links = [await self._links.get(principal, code) for code in codes]
            back_url = view.url_of(HOME, selected=codes)
            return await show_qr_codes(request, links, origin, back_url, total=len(links), now=self._now())
        # Always newest first, because other orders may change between two pages.
        if "zip" in request.query_params:
            page = await self._links.list(principal, MAX_QR_CODES, None, view.selection)
            return await show_qr_codes(request, page.links, origin, back_url, total=len(page.links), now=self._now())
        after = parse_cursor(request.query_params["cursor"]) if request.query_params.get("cursor") else None
        page = await self._links.list(principal, QR_CODES_ON_A_PAGE, after, view.selection)
        total = await self._links.count(principal, view.selection, MAX_QR_CODES)
        cursor = format_cursor(page.next) if page.next else None
        return await qr_codes_page(request, page.links, origin, back_url, total=total, cursor=cursor, now=self._now())

    async def _list_page(
        self,
        request: Request,
        principal: Principal,
        form: Mapping[str, str],
        error: InvalidRequest | None = None,
        failed: FailedChange = FailedChange(),  # noqa: B008 (a frozen value)
        *,
        free_code: str = "",
    ) -> Response:
        origin = self._public_url.of(request.scope)
        view = ListView.read(request.query_params, origin, reader_zone(request))
        after = parse_cursor(view.after, view.effective_sort) if view.after else None
        page = await self._links.list(principal, LINKS_ON_A_PAGE, after, view.selection, view.effective_sort)
        total, counts, deleted_code, authors = await asyncio.gather(
            self._count(principal, view, page),
            read_counts(self._analytics, [link.code for link in page.links], view.days),
            self._find_deleted_code(principal, view),
            self._find_authors(principal, view, page),
        )
        deleted = await self._find_just_deleted(request, principal)
        undo = Undo.from_url(request)
        changed = {*request.query_params.getlist("changed"), *undo.versions}
        has_form = principal.has(Role.EDITOR) and not is_partial(request)
        blocked_domain = view.domain and self._links.find_blocked_domain(view.domain)
        message = await self._message(request, principal, deleted, undo, page)
        response = await render(
            "links.html",
            form={**dict.fromkeys(NEW_LINK_FIELDS, ""), **form},
            errors=error_messages(error, ["code"] if "replaces" in form else NEW_LINK_FIELDS),
            suggested_code=error and suggest_code(form.get("code", "")),
            free_code=free_code,
            target=target_of(form),
            has_campaign=any(form.get(name) for name in PARAMETERS),
            parameters=PARAMETERS,
            campaigns=await self._campaigns.recent(principal) if has_form else [],
            failed=failed,
            selected=failed.codes or request.query_params.getlist("selected"),
            changed=[link.code for link in page.links if link.code in changed],
            created=await self._find_link(principal, request.query_params.get("created")),
            has_space="space" in request.query_params,
            replaced=await self._find_link(principal, form.get("replaces") or request.query_params.get("replaces")),
            restored=await self._find_link(principal, _restored_code(request)),
            message=with_block_note(message, request.query_params, blocked_domain),
            deleted=deleted,
            undo=undo,
            large_change=LargeChange.read(request.query_params),
            result={name: request.query_params.getlist(name) for name in _UNDO_PARAMETERS},
            has_undo_failed=request.query_params.get("done") in ("undo_failed", "undo_partly_failed"),
            is_large_change=is_large_change(request.query_params),
            can_restore=request.query_params.get("done") == "delete",
            links=sorted_by_counts(page.links, counts, view.effective_sort),
            new_tag_name=view.tag and not page.links and await self._links.tags.find_new_name(principal, view.tag),
            deleted_code=deleted_code,
            authors=authors,
            newest_key=await self._keys.find_newest_replacement(principal, view.created_by),
            is_domain_blocked=bool(blocked_domain),
            to_blocked_domains={link.code for link in page.links if self._links.blocked_domains_of(link)},
            suggested_tags=common_tags(page.links),
            total=total,
            max_total=_MAX_TOTAL,
            counts=counts,
            view=view,
            states=STATES,
            sorts=SORTS,
            periods=LIST_PERIODS,
            next_url=page.next and view.url(after=format_cursor(page.next, view.effective_sort)),
            comparison_url=_comparison_url(view, page.links),
            origin=origin,
            zone=reader_zone(request),
            now=self._now(),
        )
        if is_partial(request) and request.method == "GET":
            response.headers["HX-Replace-Url"] = view.url()
        return response

    async def _find_authors(self, principal: Principal, view: ListView, page: LinkPage) -> _Authors:
        """Find the authors of links that are filtered by domain. Admins need them after an abuse report."""
        if not (view.domain and principal.has(Role.ADMIN)):
            return _Authors()
        histories = await self._links.histories(principal, [link.code for link in page.links], SEARCHED_CHANGES)
        creators = Counter(history.created_by for history in histories.values() if history.created_by)
        domain = target_url.normalise_domain(view.domain)
        changers = Counter(name for history in histories.values() for name in _who_set_domain(history, domain))
        return _Authors(creators.most_common(), changers.most_common())

    async def _message(
        self, request: Request, principal: Principal, deleted: Sequence[str], undo: Undo, page: LinkPage
    ) -> str:
        """Return the message that confirms the preceding change, or an empty string."""
        query = request.query_params
        action = "delete" if deleted else query.get("done", "")
        undoable = deleted or list(undo.versions)
        count = str(len(undoable)) if undoable else query.get("count", "")
        codes = undoable or query.getlist("changed")
        existing: Mapping[str, Link] = {}  # anybody can send a URL with other text in the place of a code
        if 0 < len(codes) <= (LINKS_ON_A_PAGE if action == "restore" else _MAX_NAMED_LINKS):
            with suppress(Unavailable):
                existing = await self._links.get_many(principal, list(filter(is_link_key, codes)))
        tag = query.get("added", "")  # anybody can forge this too, so a listed link must have the tag
        is_listed = any(tag in link.tags for link in page.links if not codes or link.code in codes)
        named = existing if len(existing) == len(codes) <= _MAX_NAMED_LINKS else ()
        message = message_of(action, count, named, tag if is_listed else "")
        has_blocked = action == "restore" and any(map(self._links.blocked_domains_of, existing.values()))
        return with_restore_note(message, has_blocked_links=has_blocked or "restored_as_disabled" in query)

    async def _count(self, principal: Principal, view: ListView, page: LinkPage) -> int | None:
        """How many links match the filters. None without filters, and while the links cannot be counted."""
        if view.selection == ALL:
            return None
        if page.total is not None:
            return page.total
        if page.min_total > _MAX_TOTAL:
            return _MAX_TOTAL + 1
        try:
            return await self._links.count(principal, view.selection, _MAX_TOTAL + 1)
        except Unavailable:
            return None

    async def _find_link(self, principal: Principal, code: str | None) -> Link | None:
        if code is None:
            return None
        try:
            return await self._links.get(principal, code)
        except NotFound:
            return None

    async def _find_just_deleted(self, request: Request, principal: Principal) -> Sequence[str]:
        """The codes of the links that were just deleted, unless they have been restored."""
        codes = request.query_params.getlist("deleted")
        try:
            if codes:
                await self._links.get(principal, codes[0])
        except NotFound:
            return codes
        return []


def _who_set_domain(history: LinkHistory, domain: str) -> Sequence[str]:
    """Return who has changed the target, or the target after expiry, to a URL on this domain or a subdomain."""
    urls = ((each.changed_by, each.fields[name][1]) for each in history.changes for name in URL_FIELDS & {*each.fields})
    return sorted({by for by, url in urls if by and url and target_url.is_in_domain(target_url.domain_of(url), domain)})


def _restored_code(request: Request) -> str | None:
    """Return the code of the link that was just restored, if it was the only one."""
    query = request.query_params
    return query.get("changed") if (query.get("done"), query.get("count")) == ("restore", "1") else None


def _comparison_url(view: ListView, links: Sequence[Link]) -> str:
    """Return the URL for comparing the filtered links, or an empty string if there are too few or too many."""
    if not view.is_filtered or view.state == DELETED or view.after or not 1 < len(links) <= MAX_LINKS_WITH_PREVIOUS:
        return ""
    return View(COMPARE, view.period, codes=[link.code for link in links]).url()
