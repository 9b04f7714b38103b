"""The pages on which people change or delete many links, and restore or erase deleted ones."""

import dataclasses
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, date, datetime, timedelta
from functools import partial

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import InvalidBody, InvalidRequest
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.selection import ALL, DELETED, DISABLED, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.tags import normalise_tag, normalise_tags, split_tags
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import COMPARE, DOWNLOAD, HOME, QR_CODES, TAGS
from urlshortener.web.dashboard.clicks.comparison_page import MAX_COMPARED_LINKS, TOO_MANY_LINKS
from urlshortener.web.dashboard.clicks.view import ALL_TIME, PERIODS, View
from urlshortener.web.dashboard.forms import parse_count, read_fields
from urlshortener.web.dashboard.link_form import error_message
from urlshortener.web.dashboard.links.change_form import (
    EXPIRY_ACTIONS,
    TAG_ACTIONS,
    FailedChange,
    expiry_action,
    read_change,
)
from urlshortener.web.dashboard.links.change_messages import ACTIONS, undo_result
from urlshortener.web.dashboard.links.large_undo import LargeChange, UndoProgress, find_undo_time, undo_step
from urlshortener.web.dashboard.links.list_undo import Undo, apply_undo, find_undo
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE, STATES, ListView
from urlshortener.web.dashboard.links.schedule_form import is_submitted, show_schedule_form
from urlshortener.web.dashboard.links.target_form import is_confirmed, show_target_form
from urlshortener.web.dashboard.render import (
    count_links,
    is_scripted,
    reader_zone,
    redirect,
    render,
    show_progress,
    tag_url,
)
from urlshortener.web.page_cursor import format_cursor, parse_cursor
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import format_date, translate

_MAX_EXAMPLES = 5  # the links that a confirmation names
_FIELDS_OF_A_STEP = (
    "action",
    "tag",
    "new_target",
    "previewed_target",
    "keep_parameters",
    "previewed_keep_parameters",
    "only_host",
    "previewed_only_host",
    "end",
    "expired_url",
    "switch_at",
    "switch_at_time",
    "keeps_utm",
    "zone",
    "asked_at",
    "tag_page_query",
)

_PAGES = {"print": QR_CODES, "download": DOWNLOAD}
"""Actions that open another page for the selected links."""


class ChangePages:
    """Changes links that were selected in the list, or all links that match its filters.

    The URLs contain the view of the list, to return to it.
    """

    def __init__(
        self,
        links: LinkService,
        public_url: PublicUrl,
        show_failed: Callable[[Request, Principal, FailedChange], Awaitable[Response]],
        now: Callable[[], datetime],
    ) -> None:
        self._links = links
        self._public_url = public_url
        self._show_failed = show_failed  # shows the list again
        self._now = now

    async def show_list(self, request: Request, principal: Principal) -> Response:
        """Return to the list, for example when the page of a change is reloaded."""
        return redirect(self._view(request).url())

    async def change(self, request: Request, principal: Principal) -> Response:
        """Change the selected links, or begin to change all links that match the filters."""
        fields = await read_fields(request)
        codes = [text for name, text in fields if name == "code"]
        undo = Undo.parse(dict(fields).get("undo_action", ""), [text for name, text in fields if name == "undo"])
        if undo.versions:
            return await self._undo(request, principal, undo)
        if large_change := LargeChange.read(dict(fields)):
            return await self._undo_large_change(request, principal, large_change, UndoProgress.read(fields))
        try:
            return await self._change(request, principal, dict(fields), codes)
        except InvalidRequest as error:
            message = error_message(error)
            if is_scripted(request):  # the browser shows the error, and keeps the page
                raise InvalidBody(message) from None
            return await self._show_failed(request, principal, FailedChange.from_form(message, dict(fields), codes))

    async def disable_domain(self, request: Request, principal: Principal, domain: str, total: str) -> Response:
        """Disable all links to a domain. Ask for confirmation if `total` is empty, or if more links match."""
        form = {"action": "disable", **({"total": total} if total else {})}
        return await self._apply(
            principal, ListView(domain=domain), form, (), self._public_url.own_hosts(request.scope)
        )

    async def enable_links(self, request: Request, principal: Principal, domain: str, codes: Sequence[str]) -> Response:
        """Enable these links, and show the list of the links to a domain."""
        view, form = ListView(domain=domain), {"action": "enable"}
        if not codes:
            return _finished(view, form, 0)
        return await self._apply(principal, view, form, codes, self._public_url.own_hosts(request.scope))

    async def _change(
        self, request: Request, principal: Principal, form: Mapping[str, str], codes: Sequence[str]
    ) -> Response:
        view, own_hosts = self._view(request), self._public_url.own_hosts(request.scope)
        codes = [] if "all" in form else codes
        if not codes and "all" not in form:
            raise InvalidBody(Message("Select the links that you want to change."))
        if form.get("action") == "rename_tag":
            form = {**form, "tag": normalise_tag(form.get("tag", ""))}
            if form["tag"] == normalise_tag(view.tag):
                return redirect(_back_url(view, form))
        if form.get("action") in EXPIRY_ACTIONS:
            form = {**form, "action": expiry_action(form)}
        if form.get("action") in _PAGES:
            return redirect(view.url_of(_PAGES[form["action"]], **({"code": codes} if codes else {})))
        if form.get("action") == "compare":
            return redirect(await self._comparison_url(principal, view, codes))
        if form.get("action") == "erase":
            return _finished(view, form, await self._erase(principal, codes))
        if form.get("action") in ("set_target", "schedule"):
            return await self._change_target(principal, view, form, codes, own_hosts)
        return await self._apply(principal, view, form, codes, own_hosts)

    async def _comparison_url(self, principal: Principal, view: ListView, codes: Sequence[str]) -> str:
        """Without codes, all links that match are compared. Raises InvalidBody if there are too many."""
        if not codes:
            page = await self._links.list(principal, MAX_COMPARED_LINKS + 1, None, view.selection)
            codes = [link.code for link in page.links]
        if len(codes) > MAX_COMPARED_LINKS:
            raise InvalidBody(TOO_MANY_LINKS)
        return View(COMPARE, view.period, codes=codes).url()

    async def _change_target(
        self, principal: Principal, view: ListView, form: Mapping[str, str], codes: Sequence[str], own_hosts: OwnHosts
    ) -> Response:
        """Apply a new target, now or from a date, if its form was confirmed. Otherwise, show that form."""
        arguments = self._links, principal, view, form, codes
        if form["action"] == "schedule":
            show_form, is_ready = partial(show_schedule_form, *arguments, now=self._now()), is_submitted(form)
        else:
            show_form = partial(show_target_form, *arguments, own_hosts=own_hosts, now=self._now())
            is_ready = is_confirmed(form)
        if not is_ready:
            return await show_form()
        try:
            return await self._apply(principal, view, form, codes, own_hosts)
        except InvalidRequest as error:
            if "cursor" in form:  # some links have been changed already, which the form would not show
                raise
            return await show_form(error=error)

    async def _apply(
        self, principal: Principal, view: ListView, form: Mapping[str, str], codes: Sequence[str], own_hosts: OwnHosts
    ) -> Response:
        change = read_change(form, view)
        if not codes:
            return await self._change_all(principal, view, form, change, own_hosts)
        changed = await self._links.change_many(principal, codes, change, own_hosts)
        return await self._return_to_list(principal, view, form, changed.modified, own_hosts, codes=codes)

    async def _return_to_list(
        self,
        principal: Principal,
        view: ListView,
        form: Mapping[str, str],
        changed: Sequence[Link],
        own_hosts: OwnHosts,
        *,
        codes: Sequence[str],
    ) -> Response:
        """Redirect after a change that was made in one request. The list offers "Undo" if that is possible."""
        if len(codes) > LINKS_ON_A_PAGE:
            at = await find_undo_time(self._links, principal, form["action"], changed, own_hosts)
            return _finished(view, form, len(changed), at=at)
        if form["action"] == "delete":  # the list offers to restore them
            return redirect(view.url_of(HOME, deleted=codes))
        undo = await find_undo(self._links, principal, form["action"], changed, own_hosts)
        if undo is None:
            modified = {link.code for link in changed}
            return _finished(view, form, len(modified), [code for code in codes if code in modified])
        return _finished(view, form, len(undo.versions), codes, undo)

    async def _undo(self, request: Request, principal: Principal, undo: Undo) -> Response:
        """Undo the preceding action. If that fails for some links, the list names them, and offers to select them."""
        failed = await apply_undo(self._links, principal, undo, self._public_url.own_hosts(request.scope))
        result = undo_result(undo.action, undone=len(undo.versions) - len(failed), failed=len(failed))
        codes = failed or list(undo.versions)
        return redirect(self._view(request).url_of(HOME, done=result, count=len(codes), changed=codes))

    async def _undo_large_change(
        self, request: Request, principal: Principal, change: LargeChange, progress: UndoProgress
    ) -> Response:
        """Do the next step of the undo. Then show the progress, or return to the list."""
        view, own_hosts = self._view(request), self._public_url.own_hosts(request.scope)
        progress = await undo_step(self._links, principal, change, progress, own_hosts)
        if progress.cursor:
            title, fields = translate(Message("Undo the change")), [*change.fields.items(), *progress.fields]
            processed = progress.undone + progress.failed
            return await show_progress(title, view.url_of("/ui/change"), fields, processed, change.count)
        result = undo_result(change.action, undone=progress.undone, failed=progress.failed)
        codes = progress.failed_codes if len(progress.failed_codes) == progress.failed else ()
        notes = {"undone": 1, **({"restored_as_disabled": 1} if progress.restored_as_disabled else {})}
        return redirect(
            view.url_of(HOME, done=result, count=progress.failed or progress.undone, changed=codes, **notes)
        )

    async def _erase(self, principal: Principal, codes: Sequence[str]) -> int:
        """Erase deleted links permanently, and return their number. Links that have been restored are kept."""
        if not codes:
            raise InvalidBody(Message("Links can only be erased one page at a time. Select them in the list."))
        deleted = await self._links.list(principal, len(codes), None, LinkFilter(state=DELETED, codes=tuple(codes)))
        for link in deleted.links:
            await self._links.purge(principal, link.code)
        return len(deleted.links)

    async def _change_all(
        self, principal: Principal, view: ListView, form: Mapping[str, str], change: BulkChange, own_hosts: OwnHosts
    ) -> Response:
        """Ask for confirmation. Then change up to 1,000 links with each request, and show the progress in between."""
        view = dataclasses.replace(view, after="")
        if form["action"] in TAG_ACTIONS:  # these change the tag on all its links, not only on those that are shown
            view = ListView(tag=view.tag)
        if form["action"] == "delete_tag":  # the form may contain a new name for the tag
            form = {**form, "tag": view.tag}
        form = {"asked_at": self._now().isoformat(), **form}
        selection = _without_new_links(view, form)
        after = parse_cursor(form["cursor"]) if "cursor" in form else None
        if after is None or "total" not in form:
            count = await self._links.count_changes(principal, selection, change, own_hosts)
            if "total" not in form or count > parse_count(form["total"]):  # ask again if more links match by now
                return await self._confirm(principal, view, form, count)
        count = parse_count(form.get("count", "0"))  # of modified links
        processed = parse_count(form.get("processed", str(count)))
        with _reporting_earlier_changes(count):
            changed = await self._links.change_many(principal, selection, change, own_hosts, after)
        modified = changed.modified
        processed, count = processed + changed.count, count + len(modified)
        if changed.next is None and form["action"] in TAG_ACTIONS:
            return await self._finish_tag(principal, view, form, count)
        if changed.next is None and 0 < count == len(modified):
            codes = [link.code for link in modified]
            return await self._return_to_list(principal, view, form, modified, own_hosts, codes=codes)
        if changed.next is None:
            return _finished(view, form, count)
        total = max(parse_count(form["total"]), processed)
        progress = {"processed": processed, "count": count, "cursor": format_cursor(changed.next)}
        fields = [*_next_step_fields(form, total).items(), *progress.items()]
        return await show_progress(_title(view, form, total), view.url_of("/ui/change"), fields, processed, total)

    async def _finish_tag(self, principal: Principal, view: ListView, form: Mapping[str, str], count: int) -> Response:
        """Redirect after the last step. If any links have lost the tag, rename or delete the tag itself first."""
        if count and form["action"] == "rename_tag":
            await self._links.tags.finish_rename(principal, view.tag, form["tag"])
        elif count:
            await self._links.tags.delete(principal, view.tag)
        return _finished_tag(form, count)

    async def _confirm(self, principal: Principal, view: ListView, form: Mapping[str, str], total: int) -> Response:
        """Ask whether to change all these links."""
        is_rename, back_url = form["action"] == "rename_tag", _back_url(view, form)
        merges_tags = is_rename and await self._links.count(principal, LinkFilter(tag=form["tag"]), 1) > 0
        already_disabled = 0
        if form["action"] == "disable" and not view.state:
            already_disabled = await self._links.count(principal, dataclasses.replace(view.selection, state=DISABLED))
        examples = await self._links.list(principal, _MAX_EXAMPLES, None, _without_new_links(view, form))
        response = await render(
            "confirm_change.html",
            title=_title(view, form, total),
            fields=_next_step_fields(form, total),
            total=total,
            view=view,
            states=STATES,
            examples=examples.links,
            back_url=back_url,
            merges_tags=merges_tags,
            already_disabled=already_disabled,
            is_domain_blocked=view.domain and self._links.find_blocked_domain(view.domain),
        )
        response.headers["HX-Push-Url"] = back_url  # so that going back and reloading both show the previous page
        return response

    def _view(self, request: Request) -> ListView:
        return ListView.read(request.query_params, self._public_url.of(request.scope), reader_zone(request))


@contextmanager
def _reporting_earlier_changes(count: int) -> Iterator[None]:
    """If a step fails, mention in the error that earlier steps have already changed `count` links."""
    try:
        yield
    except InvalidRequest as error:
        if not count:
            raise
        detail = Message(
            "Changed %(links)s, but the next batch failed: %(reason)s",
            links=count_links(count),
            reason=error_message(error),
        )
        raise InvalidBody(detail) from None


def _without_new_links(view: ListView, form: Mapping[str, str]) -> LinkFilter:
    """Return the filter of a view, without the links that were created after the user was asked to confirm."""
    if form["action"] in TAG_ACTIONS:  # no link may keep the old tag
        return view.selection
    if view.selection == ALL:  # LinkService must still refuse to change all links
        return ALL
    try:
        end = datetime.fromisoformat(form["asked_at"]).astimezone(UTC) + timedelta.resolution
    except (ValueError, OverflowError):
        raise InvalidBody(Message("The form is not complete.")) from None
    return dataclasses.replace(view.selection, created_before=min(end, view.selection.created_before or end))


def _title(view: ListView, form: Mapping[str, str], total: int) -> str:
    """Describe the change in the reader's language."""
    names = {"end": _day(form.get("end", "")), "old_tag": view.tag, "links": count_links(total)}
    return translate(ACTIONS[form["action"]][0], **_next_step_fields(form, total) | names)


def _next_step_fields(form: Mapping[str, str], total: int) -> dict[str, str]:
    return {name: form.get(name, "") for name in _FIELDS_OF_A_STEP} | {"all": "yes", "total": str(total)}


def _finished(
    view: ListView,
    form: Mapping[str, str],
    count: int,
    codes: Sequence[str] = (),
    undo: Undo | None = None,
    *,
    at: datetime | None = None,
) -> Response:
    """Return to the list. It offers to undo the action, and to select the links in `codes` again.

    If they stayed selected, the next action could include them unnoticed. `at` is the time of a LargeChange.
    """
    undo = undo or Undo()
    changed = [code for code in codes if code not in undo.versions]  # keeps the URL short
    tags = normalise_tags(split_tags(form["tag"])) if form["action"] == "add_tag" else ()
    added = tags if len(tags) == 1 else ()  # the message names only a single tag
    result = {"done": form["action"], "count": count, "changed": changed, "undo": undo.items, "added": added}
    if at:
        result["at"] = at.isoformat()
    elif 0 < count <= LINKS_ON_A_PAGE and "cursor" in form and not codes:  # the codes of earlier steps are not known
        result["in_steps"] = 1
    return redirect(view.url_of(HOME, **result))


def _finished_tag(form: Mapping[str, str], count: int) -> Response:
    """Redirect to the page of the renamed tag, or to all tags. A change that began in the list returns to it."""
    new_name = form["tag"] if form["action"] == "rename_tag" else ""
    if not form.get("tag_page_query"):
        return _finished(ListView(tag=new_name), form, count)
    path = tag_url(new_name) if new_name and count else TAGS  # a tag without links has no page
    period = _view_of_tag_page(path, form).period_parameters
    return redirect(ListView().url_of(path, **period, done=form["action"], count=count))


def _back_url(view: ListView, form: Mapping[str, str]) -> str:
    """Return the URL of the page on which the change began."""
    return _view_of_tag_page(tag_url(view.tag), form).url() if form.get("tag_page_query") else view.url()


def _view_of_tag_page(path: str, form: Mapping[str, str]) -> View:
    """Return the period and filter that were chosen when the change began, as a view of `path`."""
    return View.read(path, QueryParams(form["tag_page_query"]), "", [*PERIODS, ALL_TIME])


def _day(text: str) -> str:
    """Format the value of a date field in the reader's language."""
    try:
        return format_date(date.fromisoformat(text))
    except ValueError:
        return text
