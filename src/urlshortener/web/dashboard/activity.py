"""The page "Activity": shows admins the changes to links, people and API keys, and who made them."""

import asyncio
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from heapq import nlargest
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import KEY_NAME_PREFIX
from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.accounts.history import AccountHistory
from urlshortener.errors import LinkChanged
from urlshortener.link_key import is_link_key
from urlshortener.links.history import ActivityFilter, ChangeCursor
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import find_earlier_urls, plan_reversal
from urlshortener.links.service import LinkService
from urlshortener.principal import Principal
from urlshortener.web.dashboard import ACTIVITY
from urlshortener.web.dashboard.activity_rows import AccountEntry, ActivityRows, Entry, read_rows
from urlshortener.web.dashboard.change_descriptions import describe, describe_account_change, find_change
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.render import page_start, reader_zone, redirect, render
from urlshortener.web.public_url import PublicUrl

_SEARCHED_CHANGES = 30  # of each link, to find out who has set a URL
_MAX_NAME_LENGTH = 320
_MAX_SUGGESTED_NAMES = 100
_MAX_SUGGESTED_BYTES = 80  # of a name, to keep the page small
_CURSOR = re.compile(r"([^,]+),([0-9]{1,9}),(.+)")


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
        """Show the latest activity of everybody, or of the person or key in the query parameter `name`.

        With the query parameter `each`, similar entries are not combined.
        """
        before = parse_change_cursor(request.query_params.get("before", ""))
        name, page = await self._find(request, principal, before)
        examples = [(row, entry) for row in page.link_rows for entry in row.examples]
        # Combined rows need a history only to follow renamed tags.
        history_codes = {entry.code for row, entry in examples if not row.action or "tags" in entry.change.fields}
        return await render(
            "activity.html",
            name=name,
            names=[] if name and page.rows else _suggested(await self._credentials.names(principal)),
            page_url=_current_url(request),
            credentials=name and await self._credentials.find(principal, name),
            first_account=page_start(request, "accounts"),
            page=page,
            links=await self._links.get_many(principal, {entry.code for _, entry in examples}),
            histories=await self._links.histories(principal, history_codes, _SEARCHED_CHANGES),
            plan_reversal=partial(plan_reversal, now=self._now()),
            find_earlier_urls=find_earlier_urls,
            is_revoked="revoked" in request.query_params,
            is_first_page=before is None,
            shows_each="each" in request.query_params,
            activity_page_url=_url,
            describe=describe,
            describe_account_change=describe_account_change,
            zone=reader_zone(request),
        )

    async def _find(
        self, request: Request, principal: Principal, before: ChangeCursor | None
    ) -> tuple[str, ActivityRows]:
        """Return the full name and its rows. The name of a key may be typed without its prefix."""
        typed, shows_each = read_name(request), "each" in request.query_params
        for name in (typed, KEY_NAME_PREFIX + typed) if typed else ("",):
            read = partial(self._read_entries, principal, name or None)
            page = await read_rows(read, before, reader_zone(request), shows_each=shows_each)
            if page.rows:
                return name, page
        return typed, page

    async def _read_entries(
        self, principal: Principal, name: str | None, limit: int, before: ChangeCursor | None
    ) -> Sequence[Entry]:
        of_links, of_accounts = await asyncio.gather(
            self._links.activity(principal, ActivityFilter(name), limit, before),
            self._account_history.list(principal, name, limit, before and (before.changed_at, before.code)),
        )
        entries: list[Entry] = [*of_links, *map(AccountEntry, of_accounts)]
        return nlargest(limit, entries, key=lambda entry: entry.cursor)

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Restore or disable a link, or undo a change, and show the same page again."""
        form, own_hosts = await read_form(request), self._public_url.own_hosts(request.scope)
        if "restore" in form:
            await self._restore(principal, form, own_hosts)
        elif "disable" in form:
            await self._links.update(principal, form["disable"], Change(enabled=False), own_hosts)
        else:
            await self._undo(principal, form, own_hosts)
        return redirect(_current_url(request))

    async def _restore(self, principal: Principal, form: Mapping[str, str], own_hosts: OwnHosts) -> None:
        """Restore the version of a link that the page has shown. With `author`, also undo their changes of its URLs."""
        link = (await self._links.get_many(principal, [form["restore"]])).get(form["restore"])
        if link is None or str(link.version) != form.get("version"):
            raise LinkChanged
        urls = None
        if "author" in form:
            history = await self._links.history(principal, link.code, _SEARCHED_CHANGES)
            urls = find_earlier_urls(link, history, form["author"])
        await self._links.restore(principal, link.code, Change(**(urls or {})), own_hosts, version=link.version)

    async def _undo(self, principal: Principal, form: Mapping[str, str], own_hosts: OwnHosts) -> None:
        link = await self._links.get(principal, form.get("undo", ""))
        if change := await find_change(self._links, principal, link.code, form.get("version", "")):
            history = await self._links.history(principal, link.code, _SEARCHED_CHANGES)
            reversal = plan_reversal(change, link, history, self._now())
            if reversal.is_possible:
                await self._links.update(principal, link.code, reversal.change, own_hosts, version=link.version)


def _suggested(names: Sequence[str]) -> Sequence[str]:
    return [name for name in names if len(name.encode()) <= _MAX_SUGGESTED_BYTES][:_MAX_SUGGESTED_NAMES]


def read_name(request: Request) -> str:
    """Return the name of a person or an API key in the query parameter `name`."""
    return request.query_params.get("name", "").replace("\0", "").strip()[:_MAX_NAME_LENGTH]


def _current_url(request: Request) -> str:
    before = parse_change_cursor(request.query_params.get("before", ""))
    return _url(read_name(request), before, shows_each="each" in request.query_params)


def _url(name: str, before: ChangeCursor | None, *, shows_each: bool) -> str:
    query = {"name": name, "before": before and format_change_cursor(before), "each": "1" if shows_each else ""}
    return f"{ACTIVITY}?{urlencode({parameter: value for parameter, value in query.items() if value})}"


def format_change_cursor(cursor: ChangeCursor) -> str:
    return f"{cursor.changed_at.isoformat()},{cursor.version},{cursor.code}"


def parse_change_cursor(text: str) -> ChangeCursor | None:
    """Return None if the text is invalid, so that the first page is shown."""
    parts = _CURSOR.fullmatch(text)
    if not parts or not is_link_key(parts[3]):
        return None
    try:
        return ChangeCursor(datetime.fromisoformat(parts[1]).astimezone(UTC), parts[3], int(parts[2]))
    except (ValueError, OverflowError):
        return None
