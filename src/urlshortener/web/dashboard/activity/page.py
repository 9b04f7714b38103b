"""The page "Activity": shows admins the changes to links, people and API keys, and who made them."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from heapq import nlargest
from typing import Any
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.accounts.history import AccountHistory
from urlshortener.errors import LinkChanged
from urlshortener.link_key import is_link_key
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkHistory
from urlshortener.links.link import Change, Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES, find_earlier_urls, is_undone, plan_reversal
from urlshortener.links.service import LinkService
from urlshortener.principal import KEY_NAME_PREFIX, Principal
from urlshortener.web.dashboard import ACTIVITY
from urlshortener.web.dashboard.activity.cursor import format_change_cursor, parse_change_cursor
from urlshortener.web.dashboard.activity.download import activity_table, download_activity
from urlshortener.web.dashboard.activity.row_undo import UNDO_ROW, read_result
from urlshortener.web.dashboard.activity.rows import AccountEntry, ActivityRows, Entry, LinkRow, read_rows
from urlshortener.web.dashboard.change_descriptions import describe, describe_account_change, find_change
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.links.change_messages import message_of, with_restore_note
from urlshortener.web.dashboard.links.list_view import ListView, code_or_text
from urlshortener.web.dashboard.render import page_start, reader_zone, redirect, render
from urlshortener.web.dashboard.same_origin import is_same_origin
from urlshortener.web.dashboard.scheduled_changes import was_removed_after_use
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.zip_stream import Table

_MAX_NAME_LENGTH = 320
_MAX_SUGGESTED_NAMES = 100
_MAX_SUGGESTED_BYTES = 80  # of a name, to keep the page small


@dataclass(frozen=True, slots=True)
class _View:
    """What the page shows. The URL contains all of it."""

    name: str = ""  # only the activity of this person or key
    code: str = ""  # only the activity of this link
    before: ChangeCursor | None = None
    shows_each: bool = False  # whether similar entries are listed separately

    @classmethod
    def read(cls, request: Request) -> "_View":
        query, name = request.query_params, read_name(request)
        code = query.get("link", "")
        before = parse_change_cursor(query.get("before", ""))
        return cls(name, code if is_link_key(code) and not name else "", before, "each" in query)

    def url(self, path: str = ACTIVITY, **changes: Any) -> str:
        """Return a URL with the query of this view, with some fields replaced."""
        view = replace(self, **changes)
        before, each = view.before and format_change_cursor(view.before), "1" if view.shows_each else ""
        query = {"name": view.name, "link": view.code, "before": before, "each": each}
        return f"{path}?{urlencode({parameter: value for parameter, value in query.items() if value})}"


class ActivityPage:
    """Finds changes by name, so it also works for people who were removed and keys that were revoked."""

    def __init__(
        self,
        links: LinkService,
        credentials: CredentialFinder,
        account_history: AccountHistory,
        public_url: PublicUrl,
        now: Callable[[], datetime],
    ) -> None:
        self._links = links
        self._credentials = credentials
        self._account_history = account_history
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the latest activity of everybody, of a person or key (query parameter `name`), or of a link (`link`).

        The page has one field for all of them. If `name` is a code or a short URL, redirect to that link's activity.
        With the parameter `names`, send only a JSON array with the names of current and former people and keys.
        """
        if "names" in request.query_params:
            names = await self._credentials.similar_names(principal, "")
            return JSONResponse(_suggested(names), headers={"Cache-Control": "no-store"})
        view, page = await self._find(request, principal, _View.read(request))
        name = view.name
        if name and (code := await self._find_typed_code(request, principal, name, is_known_name=bool(page.rows))):
            return redirect(_View(code=code).url())
        query = request.query_params
        examples = [(row, entry) for row in page.link_rows for entry in row.examples]
        links = await self._links.get_many(principal, {entry.code for _, entry in examples})
        history_codes = {entry.code for row, entry in examples if not row.action or _needs_history(entry, links)}
        histories = await self._links.histories(principal, history_codes, SEARCHED_CHANGES)
        domain = ListView(q=name).searched_domain
        # The response size could let another site guess a name letter by letter.
        should_suggest = bool(name) and not page.rows and is_same_origin(request, self._public_url)
        return await render(
            "activity.html",
            view=view,
            name=name,
            message=await self._message(principal, query.get("done", ""), query.get("code", "")),
            has_failed=query.get("done") in ("undo_incomplete", "undo_failed"),
            row_undo=await read_result(self._links, principal, query),
            row_undo_path=UNDO_ROW,
            names=[] if (name or view.code) and page.rows else _suggested(await self._credentials.names(principal)),
            similar_names=await self._credentials.similar_names(principal, name) if should_suggest else (),
            domain=domain if domain and (not page.rows or self._links.find_blocked_domain(domain)) else "",
            credentials=name and await self._credentials.find(principal, name),
            first_account=page_start(request, "accounts"),
            page=page,
            links=links,
            histories=histories,
            is_entry_undone=partial(_is_undone, links=links, histories=histories),
            undone_rows=await self._undone_rows(principal, page, links, histories),
            plan_reversal=partial(plan_reversal, now=self._now()),
            find_earlier_urls=find_earlier_urls,
            is_revoked="revoked" in query,
            describe=describe,
            describe_account_change=describe_account_change,
            zone=reader_zone(request),
        )

    async def _undone_rows(
        self, principal: Principal, page: ActivityRows, links: Mapping[str, Link], histories: Mapping[str, LinkHistory]
    ) -> Sequence[LinkRow]:
        """Return the combined rows that are completely undone. Their other links are read only if the examples are."""
        combined = [row for row in page.link_rows if row.action and not row.may_continue]
        rows = [row for row in combined if all(_is_undone(entry, links, histories) for entry in row.examples)]
        if not rows:
            return []
        links = await self._links.get_many(principal, {code for row in rows for code in row.codes})
        return [row for row in rows if all(_is_undone(entry, links, histories) for entry in row.entries)]

    async def _message(self, principal: Principal, action: str, code: str) -> str:
        """Return the message that confirms the preceding change of a link, or an empty string."""
        message = message_of(action, "1", [code]) if is_link_key(code) else ""
        if message and action == "restore":
            restored = (await self._links.get_many(principal, [code])).values()
            return with_restore_note(message, has_blocked_links=any(map(self._links.blocked_domains_of, restored)))
        return message

    async def download(self, request: Request, principal: Principal) -> Response:
        """Send all activity as a CSV file, or that of the exact `name` or the `link` in the query."""
        view = _View.read(request)
        read = partial(self._read_entries, principal, ActivityFilter(view.name or None, code=view.code or None))
        return await download_activity(self._links, principal, read, view.name or view.code)

    def as_table(self, principal: Principal) -> Table:
        """Return all activity, for a ZIP file."""
        return activity_table(self._links, principal, partial(self._read_entries, principal, ActivityFilter(None)))

    async def _find(self, request: Request, principal: Principal, view: _View) -> tuple[_View, ActivityRows]:
        """Return the view with the full name, and its rows. The name of a key may be typed without its prefix."""
        for name in (view.name, KEY_NAME_PREFIX + view.name) if view.name else ("",):
            read = partial(self._read_entries, principal, ActivityFilter(name or None, code=view.code or None))
            page = await read_rows(read, view.before, reader_zone(request), shows_each=view.shows_each)
            if page.rows:
                return replace(view, name=name), page
        return view, page

    async def _find_typed_code(self, request: Request, principal: Principal, text: str, *, is_known_name: bool) -> str:
        """Return the code of the link that a text refers to, or an empty string.

        If the text is also the name of a person or a key, it must be a short URL or begin with a slash.
        """
        code = code_or_text(text, self._public_url.of(request.scope))
        if (is_known_name and code == text) or not is_link_key(code):
            return ""
        return code if await self._links.get_many(principal, [code]) else ""

    async def _read_entries(
        self, principal: Principal, selection: ActivityFilter, limit: int, before: ChangeCursor | None
    ) -> Sequence[Entry]:
        if selection.code:
            return await self._links.activity(principal, selection, limit, before)
        of_links, of_accounts = await asyncio.gather(
            self._links.activity(principal, selection, limit, before),
            self._account_history.list(principal, selection.name, limit, before and (before.changed_at, before.code)),
        )
        entries: list[Entry] = [*of_links, *map(AccountEntry, of_accounts)]
        return nlargest(limit, entries, key=lambda entry: entry.cursor)

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Restore or disable a link, or undo a change, and show the same page with the result."""
        form, own_hosts = await read_form(request), self._public_url.own_hosts(request.scope)
        if "restore" in form:
            await self._restore(principal, form, own_hosts)
            result = {"done": "restore", "code": form["restore"]}
        elif "disable" in form:
            await self._links.update(principal, form["disable"], Change(enabled=False), own_hosts)
            result = {"done": "disable", "code": form["disable"]}
        else:
            result = {"done": await self._undo(principal, form, own_hosts), "code": form["undo"]}
        return redirect(f"{_View.read(request).url()}&{urlencode(result)}")

    async def _restore(self, principal: Principal, form: Mapping[str, str], own_hosts: OwnHosts) -> None:
        """Restore the version of a link that the page has shown. With `author`, also undo their changes of its URLs."""
        link = (await self._links.get_many(principal, [form["restore"]])).get(form["restore"])
        if link is None or str(link.version) != form.get("version"):
            raise LinkChanged
        urls = None
        if "author" in form:
            history = await self._links.history(principal, link.code, SEARCHED_CHANGES)
            urls = find_earlier_urls(link, history, form["author"])
        await self._links.restore(principal, link.code, Change(**(urls or {})), own_hosts, version=link.version)

    async def _undo(self, principal: Principal, form: Mapping[str, str], own_hosts: OwnHosts) -> str:
        """Undo a change as far as possible, and return the result for `message_of`. It is safe to repeat."""
        link = await self._links.get(principal, form.get("undo", ""))
        change = await find_change(self._links, principal, link.code, form.get("version", ""))
        if change is None:
            return "undo_failed"
        history = await self._links.history(principal, link.code, SEARCHED_CHANGES)
        reversal = plan_reversal(change, link, history, self._now())
        if reversal.is_possible:
            await self._links.update(principal, link.code, reversal.change, own_hosts, version=link.version)
            return "undo_incomplete" if reversal.manual_fields else "undo"
        return "undo" if reversal.is_undone else "undo_failed"


def _is_undone(entry: ActivityEntry, links: Mapping[str, Link], histories: Mapping[str, LinkHistory]) -> bool:
    """Return whether the link has the values from before the change. False for a creation."""
    link, fields = links.get(entry.code), entry.change.fields
    if link is None or not fields:
        return False
    if "deleted_at" in fields:
        return link.is_deleted != (fields["deleted_at"][1] is not None)
    history = histories.get(link.code)
    if link.is_deleted or was_removed_after_use(entry.change, link, history):
        return False
    return is_undone(entry.change, link, history)


def _needs_history(entry: ActivityEntry, links: Mapping[str, Link]) -> bool:
    """Return whether a combined row needs the history for renamed tags, a scheduled change or the original target."""
    if entry.change.fields:
        return not entry.change.fields.keys().isdisjoint({"tags", "expired_url"})
    return entry.code in links and links[entry.code].version > 1


def _suggested(names: Sequence[str]) -> Sequence[str]:
    return [name for name in names if len(name.encode()) <= _MAX_SUGGESTED_BYTES][:_MAX_SUGGESTED_NAMES]


def read_name(request: Request) -> str:
    """Return the name of a person or an API key in the query parameter `name`."""
    return request.query_params.get("name", "").replace("\0", "").strip()[:_MAX_NAME_LENGTH]
