"""The page on which admins undo everything that a person or an API key has done since some time."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.errors import InvalidBody
from urlshortener.links.bulk_undo import BulkUndo, UndoScope
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.transfer.times import parse_time
from urlshortener.web.dashboard import ACTIVITY, UNDO
from urlshortener.web.dashboard.activity import format_change_cursor, parse_change_cursor, read_name
from urlshortener.web.dashboard.change_descriptions import describe
from urlshortener.web.dashboard.forms import parse_count, read_fields
from urlshortener.web.dashboard.render import reader_zone, redirect, render
from urlshortener.web.page_cursor import format_cursor, parse_cursor
from urlshortener.web.public_url import PublicUrl

_DEFAULT_PERIOD = timedelta(days=1)
_MAX_COUNTED_LINKS = 1_000
_MAX_SHOWN_PLANS = 15
_MAX_SHOWN_NEW_LINKS = 10
_MAX_LISTED_FOR_REVIEW = 20
_FIRST_YEAR, _LAST_YEAR = 2000, 9000  # such times can be converted to every time zone


@dataclass(frozen=True, slots=True)
class _Progress:
    """What has been done so far, and where to continue. It is kept in the form, and finally in the URL."""

    disabled: int = 0
    undone: int = 0
    review: Sequence[str] = ()  # the codes of some links that could not be undone completely
    created_cursor: str = ""
    change_cursor: str = ""

    @classmethod
    def read(cls, fields: Sequence[tuple[str, str]]) -> "_Progress":
        """Raises InvalidBody."""
        values = dict(fields)
        return cls(
            parse_count(values.get("disabled", "0")),
            parse_count(values.get("undone", "0")),
            [code for name, code in fields if name == "review"][: _MAX_LISTED_FOR_REVIEW + 1],
            values.get("created_cursor", ""),
            values.get("change_cursor", ""),
        )

    @property
    def fields(self) -> Sequence[tuple[str, object]]:
        cursors = {"created_cursor": self.created_cursor, "change_cursor": self.change_cursor}
        return [
            ("disabled", self.disabled),
            ("undone", self.undone),
            *(("review", code) for code in self.review),
            *((name, cursor) for name, cursor in cursors.items() if cursor),
        ]


class UndoPage:
    """The query parameters `name` and `since` say whose actions are undone."""

    def __init__(
        self, links: LinkService, people: People, keys: ApiKeys, public_url: PublicUrl, now: Callable[[], datetime]
    ) -> None:
        self._links = links
        self._undo = BulkUndo(links, now)
        self._people = people
        self._keys = keys
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show what would be undone, by default for the last 24 hours. After the last step, show the result."""
        if not read_name(request):
            return redirect(ACTIVITY)
        if not request.query_params.get("since"):
            since = self._now().replace(second=0, microsecond=0) - _DEFAULT_PERIOD
            return redirect(_url(UndoScope(read_name(request), since)))
        scope = _read_scope(request)
        values: dict[str, Any] = {"scope": scope, "name": scope.author, "zone": reader_zone(request)}
        if "undone" in request.query_params:
            done = _Progress.read(request.query_params.multi_items())
            links = await self._links.get_many(principal, done.review[:_MAX_LISTED_FOR_REVIEW])
            has_more = len(done.review) > _MAX_LISTED_FOR_REVIEW
            return await render("undo_result.html", done=done, links=links.values(), has_more=has_more, **values)
        step = await self._undo.plan_step(principal, scope)
        return await render(
            "undo.html",
            action=_url(scope),
            people=[person for person in await self._people.list(principal) if person.email == scope.author],
            keys=[key for key in await self._keys.list(principal) if key.principal_name == scope.author],
            step=step,
            max_shown=_MAX_SHOWN_PLANS,
            new_links=(await self._links.list(principal, _MAX_SHOWN_NEW_LINKS, None, scope.created_links)).links,
            created=await self._links.count(principal, scope.created_links, _MAX_COUNTED_LINKS + 1),
            max_created=_MAX_COUNTED_LINKS,
            describe=describe,
            **values,
        )

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Do the next step. With JavaScript, the page that shows the progress submits its form at once to continue."""
        scope, own_hosts = _read_scope(request), self._public_url.own_hosts(request.scope)
        progress = _Progress.read(await read_fields(request))
        if not progress.change_cursor:
            progress = await self._disable_created(principal, scope, progress, own_hosts)
        if not progress.created_cursor:
            progress = await self._undo_changes(principal, scope, progress, own_hosts)
        if not (progress.created_cursor or progress.change_cursor):
            return redirect(f"{_url(scope)}&{urlencode(progress.fields)}")
        response = await render("undo_progress.html", action=_url(scope), progress=progress, name=scope.author)
        response.headers["HX-Push-Url"] = "false"
        return response

    async def _disable_created(
        self, principal: Principal, scope: UndoScope, progress: _Progress, own_hosts: OwnHosts
    ) -> _Progress:
        after = parse_cursor(progress.created_cursor) if progress.created_cursor else None
        changed = await self._undo.disable_created(principal, scope, own_hosts, after)
        cursor = format_cursor(changed.next) if changed.next else ""
        return replace(progress, disabled=progress.disabled + changed.count, created_cursor=cursor)

    async def _undo_changes(
        self, principal: Principal, scope: UndoScope, progress: _Progress, own_hosts: OwnHosts
    ) -> _Progress:
        step = await self._undo.plan_step(principal, scope, parse_change_cursor(progress.change_cursor))
        failed = [plan.link.code for plan in step.plans if not await self._undo.apply(principal, plan, own_hosts)]
        return replace(
            progress,
            undone=progress.undone + len(step.plans) - len(failed),
            review=list(dict.fromkeys([*progress.review, *failed]))[: _MAX_LISTED_FOR_REVIEW + 1],
            change_cursor=format_change_cursor(step.next) if step.next else "",
        )


def _read_scope(request: Request) -> UndoScope:
    """Raises InvalidBody. A time without a zone is in the reader's."""
    try:
        since = parse_time(request.query_params.get("since", ""), reader_zone(request), is_end=False)
    except ValueError:
        since = datetime.min.replace(tzinfo=UTC)
    if not read_name(request) or not _FIRST_YEAR <= since.year <= _LAST_YEAR:
        raise InvalidBody(Message("Choose a date first."), "since")
    return UndoScope(read_name(request), since.astimezone(UTC))


def _url(scope: UndoScope) -> str:
    return f"{UNDO}?{urlencode({'name': scope.author, 'since': scope.since.isoformat()})}"
