"""The page "Activity": shows admins who has created or changed links."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, tzinfo
from functools import partial
from itertools import groupby
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import KEY_NAME_PREFIX, ApiKey, ApiKeys
from urlshortener.accounts.people import People, Person
from urlshortener.errors import InvalidRequest
from urlshortener.link_key import is_link_key
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import find_earlier_urls, plan_reversal
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import ACTIVITY
from urlshortener.web.dashboard.change_descriptions import count_that_fit, describe, find_change
from urlshortener.web.dashboard.forms import read_form
from urlshortener.web.dashboard.render import reader_zone, redirect, render
from urlshortener.web.public_url import PublicUrl

_ENTRIES_ON_A_PAGE = 20
_SEARCHED_CHANGES = 30  # of each link, to find out who has set a URL
_MAX_NAME_LENGTH = 320
_MAX_SUGGESTED_NAMES = 100
_CURSOR = re.compile(r"([^,]+),([0-9]{1,9}),(.+)")


@dataclass(frozen=True, slots=True)
class Credentials:
    """The accounts and valid keys with which somebody can still make changes."""

    people: Sequence[Person]
    keys: Sequence[ApiKey]  # with this name
    created_keys: Sequence[ApiKey]

    @classmethod
    def of(cls, name: str, people: Sequence[Person], keys: Sequence[ApiKey], now: datetime) -> "Credentials":
        valid = [key for key in keys if key.is_valid(now)]
        return cls(
            [person for person in people if person.email == name],
            [key for key in valid if key.principal_name == name],
            [key for key in valid if key.created_by == name],
        )


class ActivityPage:
    """Finds changes by name, so it also works for people who were removed and keys that were revoked."""

    def __init__(
        self, links: LinkService, people: People, keys: ApiKeys, public_url: PublicUrl, now: Callable[[], datetime]
    ) -> None:
        self._links = links
        self._people = people
        self._keys = keys
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the latest activity of everybody, or of the person or key in the query parameter `name`."""
        people, keys = await self._people.list(principal), await self._keys.list(principal)
        before = parse_change_cursor(request.query_params.get("before", ""))
        name, found = await self._find(principal, read_name(request), before)
        count = count_that_fit((entry.code, entry.change.changed_by, entry.change.fields) for entry in found)
        entries = found[: min(count, _ENTRIES_ON_A_PAGE)]
        codes = {entry.code for entry in entries}
        return await render(
            "activity.html",
            name=name,
            names=[*(person.email for person in people), *(key.principal_name for key in keys)][:_MAX_SUGGESTED_NAMES],
            page_url=_page_url(request),
            credentials=Credentials.of(name, people, keys, self._now()),
            entries=entries,
            by_day=_by_day(entries, reader_zone(request)),
            links=await self._links.get_many(principal, codes),
            histories=await self._links.histories(principal, codes, _SEARCHED_CHANGES),
            plan_reversal=partial(plan_reversal, now=self._now()),
            find_earlier_urls=find_earlier_urls,
            is_key=name.startswith(KEY_NAME_PREFIX),
            is_first_page=before is None,
            next_cursor=format_change_cursor(entries[-1].cursor) if len(found) > len(entries) else None,
            describe=describe,
            zone=reader_zone(request),
        )

    async def _find(
        self, principal: Principal, typed: str, before: ChangeCursor | None
    ) -> tuple[str, Sequence[ActivityEntry]]:
        """Return the full name and its entries. The name of a key may be typed without its prefix."""
        for name in (typed, KEY_NAME_PREFIX + typed) if typed else ("",):
            selection = ActivityFilter(name or None)
            if found := await self._links.activity(principal, selection, _ENTRIES_ON_A_PAGE + 1, before):
                return name, found
        return typed, []

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Restore or disable a link, or undo a change, and show the same page again."""
        form, own_hosts = await read_form(request), self._public_url.own_hosts(request.scope)
        if "restore" in form:
            await self._restore(principal, form, own_hosts)
        elif "disable" in form:
            await self._links.update(principal, form["disable"], Change(enabled=False), own_hosts)
        else:
            await self._undo(principal, form, own_hosts)
        return redirect(_page_url(request))

    async def _restore(self, principal: Principal, form: Mapping[str, str], own_hosts: OwnHosts) -> None:
        """Restore the version of a link that the page has shown. With `author`, also undo their changes of its URLs."""
        link = (await self._links.get_many(principal, [form["restore"]])).get(form["restore"])
        if link is None or str(link.version) != form.get("version"):
            raise InvalidRequest(Message("The link has changed since you loaded this page. Reload it."))
        urls = None
        if "author" in form:
            history = await self._links.history(principal, link.code, _SEARCHED_CHANGES)
            urls = find_earlier_urls(link, history, form["author"])
        await self._links.restore(principal, link.code, Change(**(urls or {})), own_hosts)

    async def _undo(self, principal: Principal, form: Mapping[str, str], own_hosts: OwnHosts) -> None:
        link = await self._links.get(principal, form.get("undo", ""))
        if change := await find_change(self._links, principal, link.code, form.get("version", "")):
            history = await self._links.history(principal, link.code, _SEARCHED_CHANGES)
            reversal = plan_reversal(change, link, history, self._now())
            if reversal.is_possible:
                await self._links.update(principal, link.code, reversal.change, own_hosts)


def _by_day(entries: Sequence[ActivityEntry], zone: tzinfo) -> Sequence[tuple[date, Sequence[ActivityEntry]]]:
    days = groupby(entries, lambda entry: entry.change.changed_at.astimezone(zone).date())
    return [(day, list(of_day)) for day, of_day in days]


def read_name(request: Request) -> str:
    """Return the name of a person or an API key in the query parameter `name`."""
    return request.query_params.get("name", "").replace("\0", "").strip()[:_MAX_NAME_LENGTH]


def _page_url(request: Request) -> str:
    query = {"name": read_name(request)}
    if cursor := parse_change_cursor(request.query_params.get("before", "")):
        query["before"] = format_change_cursor(cursor)
    return f"{ACTIVITY}?{urlencode(query)}"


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
