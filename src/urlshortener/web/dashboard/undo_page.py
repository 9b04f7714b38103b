"""The page on which admins undo everything that a person or an API key has done after a time."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.history import AccountHistory
from urlshortener.accounts.people import People
from urlshortener.errors import InvalidParameter
from urlshortener.links.bulk_undo import BulkUndo, UndoPlan, UndoScope, UndoStep
from urlshortener.links.history import ActivityFilter, ChangeCursor
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.transfer.times import parse_time
from urlshortener.web.dashboard.activity import Credentials, format_change_cursor, parse_change_cursor, read_name
from urlshortener.web.dashboard.change_descriptions import count_that_fit, describe, describe_account_change
from urlshortener.web.dashboard.forms import parse_count, read_fields
from urlshortener.web.dashboard.render import reader_zone, redirect, render, undo_url
from urlshortener.web.public_url import PublicUrl

_MAX_SHOWN_PLANS = 20
_MAX_LISTED_FOR_REVIEW = 20
_MAX_ACCOUNT_CHANGES = 5
_YEARS = range(1970, 9000)  # other years may overflow when they are converted to a time zone


@dataclass(frozen=True, slots=True)
class _Progress:
    """The numbers of links so far, and where to continue. They are kept in the form, and finally in the URL."""

    disabled: int
    undone: int
    incomplete: int
    review: Sequence[str]  # the codes of the first incomplete links
    cursor: ChangeCursor | None

    @classmethod
    def read(cls, fields: Sequence[tuple[str, str]]) -> "_Progress":
        """Raises InvalidBody."""
        values = dict(fields)
        disabled, undone, incomplete = (parse_count(values.get(n, "0")) for n in ("disabled", "undone", "incomplete"))
        review = [code for name, code in fields if name == "review"][:_MAX_LISTED_FOR_REVIEW]
        return cls(disabled, undone, incomplete, review, parse_change_cursor(values.get("cursor", "")))

    def after(self, step: UndoStep, review: Sequence[UndoPlan]) -> "_Progress":
        urgent = [plan.link.code for plan in review if plan.may_be_hijacked]
        others = [plan.link.code for plan in review if not plan.may_be_hijacked]
        disabled = sum(plan.is_new for plan in step.plans) - sum(plan.is_new for plan in review)
        return _Progress(
            self.disabled + disabled,
            self.undone + len(step.plans) - disabled - len(review),
            self.incomplete + len(review),
            [*urgent, *self.review, *others][:_MAX_LISTED_FOR_REVIEW],
            step.next,
        )

    @property
    def fields(self) -> Sequence[tuple[str, object]]:
        counts = [("disabled", self.disabled), ("undone", self.undone), ("incomplete", self.incomplete)]
        cursor = [("cursor", format_change_cursor(self.cursor))] if self.cursor else []
        return [*counts, *(("review", code) for code in self.review), *cursor]


class UndoPage:
    """The query parameters `name` and `since` say whose actions are undone."""

    def __init__(
        self,
        links: LinkService,
        people: People,
        keys: ApiKeys,
        account_history: AccountHistory,
        public_url: PublicUrl,
        *,
        now: Callable[[], datetime],
    ) -> None:
        self._links = links
        self._undo = BulkUndo(links, now)
        self._people = people
        self._keys = keys
        self._account_history = account_history
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show what would be undone, in pages. After the last step, show the result."""
        scope = _read_scope(request, principal)
        about_author = await self._describe_author(scope) | {"zone": reader_zone(request)}
        if "undone" in request.query_params:
            done = _Progress.read(request.query_params.multi_items())
            links = await self._links.get_many(principal, done.review)
            return await render(
                "undo_result.html", done=done, links=links.values(), preview_url=_url(scope), **about_author
            )
        cursor = parse_change_cursor(request.query_params.get("before", ""))
        own_hosts = self._public_url.own_hosts(request.scope)
        step = self._undo.mark_refused(await self._undo.plan_step(scope, cursor), own_hosts)
        shown = step.plans[: min(_count_that_fit(step, scope), _MAX_SHOWN_PLANS)]
        older = step.cursors[shown[-1].link.code] if len(shown) < len(step.plans) else step.next
        before = ChangeCursor(scope.since, "", 0)
        last_kept = await self._links.activity(principal, ActivityFilter(scope.author), 1, before)
        return await render(
            "undo.html",
            since=scope.since,
            action=_url(scope),
            step=step,
            last_kept=last_kept,
            kept_links=await self._links.get_many(principal, [entry.code for entry in last_kept]),
            shown=shown,
            is_first_page=cursor is None,
            has_activity=bool(step.cursors or last_kept),
            older_url=older and f"{_url(scope)}&{urlencode({'before': format_change_cursor(older)})}",
            describe=describe,
            **about_author,
        )

    async def _describe_author(self, scope: UndoScope) -> dict[str, Any]:
        """Return the template values that say how the author could still have access."""
        people, keys = await self._people.list(scope.admin), await self._keys.list(scope.admin)
        changes = await self._account_history.made_by(scope.admin, scope.author, scope.since, _MAX_ACCOUNT_CHANGES + 1)
        return {
            "name": scope.author,
            "credentials": Credentials.of(scope.author, people, keys, self._now()),
            "account_changes": changes,
            "max_account_changes": _MAX_ACCOUNT_CHANGES,
            "describe_account_change": describe_account_change,
        }

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Do the next step. With JavaScript, the page that shows the progress submits its form at once to continue."""
        scope, progress = _read_scope(request, principal), _Progress.read(await read_fields(request))
        step = await self._undo.plan_step(scope, progress.cursor)
        progress = progress.after(step, await self._undo.apply(scope, step, self._public_url.own_hosts(request.scope)))
        if progress.cursor is None:
            return redirect(f"{_url(scope)}&{urlencode(progress.fields)}")
        response = await render("undo_progress.html", action=_url(scope), progress=progress)
        response.headers["HX-Push-Url"] = "false"
        return response


def _count_that_fit(step: UndoStep, scope: UndoScope) -> int:
    return count_that_fit((plan.link.code, scope.author, plan.fields) for plan in step.plans)


def _read_scope(request: Request, principal: Principal) -> UndoScope:
    """Raises InvalidParameter. A time without a zone is in the reader's."""
    if not read_name(request):
        raise InvalidParameter(Message("The form is not complete."), "name")
    try:
        since = parse_time(request.query_params.get("since", ""), reader_zone(request), is_end=False)
    except ValueError:
        since = None
    if since is None or since.year not in _YEARS:
        raise InvalidParameter(Message("Enter a valid date and time."), "since")
    return UndoScope(read_name(request), since.astimezone(UTC), principal)


def _url(scope: UndoScope) -> str:
    return undo_url(scope.author, scope.since.isoformat())
