"""The page on which admins undo everything that a person or an API key has done after a time."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import Enum
from functools import partial
from urllib.parse import quote, urlencode, urlsplit

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.errors import InvalidBody, InvalidParameter
from urlshortener.link_key import is_link_key
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX, BulkUndo, UndoPlan, UndoScope, UndoStep
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.transfer.times import parse_time
from urlshortener.web.dashboard import UNDO
from urlshortener.web.dashboard.activity.cursor import YEARS, format_change_cursor, parse_change_cursor
from urlshortener.web.dashboard.activity.page import read_name
from urlshortener.web.dashboard.activity.still_disabled import enable_unchanged, find_still_disabled
from urlshortener.web.dashboard.change_descriptions import count_that_fit, describe
from urlshortener.web.dashboard.forms import COUNT, parse_count, read_fields, read_form
from urlshortener.web.dashboard.render import (
    reader_zone,
    redirect,
    render,
    show_progress,
    undo_url,
)
from urlshortener.web.dashboard.scheduled_changes import with_current_schedule
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import translate

SKIP = f"{UNDO}/skip"
ENABLE = f"{UNDO}/enable"

_MAX_SHOWN_PLANS = 20
_MAX_LISTED_FOR_REVIEW = 20
_MAX_LISTED_AS_UNDONE = 20
_MAX_DISABLED_EXAMPLES = 10
_MAX_SKIPPED = 20
_COUNTS = "disabled", "undone", "incomplete", "still_disabled"  # fields of _Progress
_CODE_SEPARATOR = "#"  # no code contains it
_MAX_PAUSE = timedelta(minutes=2)  # a longer one ends a burst of actions
_ENTRIES_PER_READ, _MAX_READS = 100, 10  # to find the start of a burst


class _Outcome(Enum):
    """What will happen to a link. The preview has these headings, in this order."""

    REVIEW = Message("Check these afterwards")
    REVERTED = Message("Will be reverted")
    RESTORED = Message("Deleted links that will be restored")
    ENABLED = Message("Will be enabled")
    DISABLED = Message("Will be disabled")
    DELETED = Message("Will be deleted again")


@dataclass(frozen=True, slots=True)
class _Progress:
    """The numbers of links so far, and where to continue. They are kept in the form, and finally in the URL."""

    disabled: int
    undone: int
    incomplete: int
    still_disabled: int  # how many of the undone links do not redirect yet
    review: Sequence[str]  # the codes of the first incomplete links
    examples: Sequence[str]  # the codes of some links whose changes were undone, beginning with disabled ones
    disabled_examples: Sequence[str]  # the codes of the first new links that were disabled
    cursor: ChangeCursor | None

    @classmethod
    def read(cls, fields: Sequence[tuple[str, str]]) -> "_Progress":
        """Raises InvalidBody."""
        values = dict(fields)
        disabled, undone, incomplete, still_disabled = (parse_count(values.get(name, "0")) for name in _COUNTS)
        review = [code for name, code in fields if name == "review"][:_MAX_LISTED_FOR_REVIEW]
        examples = [code for name, code in fields if name == "example"][:_MAX_LISTED_AS_UNDONE]
        disabled_examples = [code for name, code in fields if name == "disabled_example"][:_MAX_DISABLED_EXAMPLES]
        cursor = parse_change_cursor(values.get("cursor", ""))
        return cls(disabled, undone, incomplete, still_disabled, review, examples, disabled_examples, cursor)

    def after(self, step: UndoStep, review: Sequence[UndoPlan]) -> "_Progress":
        urgent = [plan.link.code for plan in review if plan.may_be_hijacked]
        others = [plan.link.code for plan in review if not plan.may_be_hijacked]
        incomplete = {*urgent, *others}
        disabled = [plan.link.code for plan in step.plans if plan.is_new and plan.link.code not in incomplete]
        undone = [plan for plan in step.plans if not plan.is_new and plan.link.code not in incomplete]
        still_disabled = [plan.link.code for plan in undone if _stays_disabled(plan)]
        other_undone = [plan.link.code for plan in undone if not _stays_disabled(plan)]
        return _Progress(
            self.disabled + len(disabled),
            self.undone + len(undone),
            self.incomplete + len(review),
            self.still_disabled + len(still_disabled),
            [*urgent, *self.review, *others][:_MAX_LISTED_FOR_REVIEW],
            [*still_disabled, *self.examples, *other_undone][:_MAX_LISTED_AS_UNDONE],
            [*self.disabled_examples, *disabled][:_MAX_DISABLED_EXAMPLES],
            step.next,
        )

    @property
    def fields(self) -> Sequence[tuple[str, object]]:
        counts = [(name, getattr(self, name)) for name in _COUNTS]
        cursor = [("cursor", format_change_cursor(self.cursor))] if self.cursor else []
        codes = {"review": self.review, "example": self.examples, "disabled_example": self.disabled_examples}
        return [*counts, *((name, code) for name in codes for code in codes[name]), *cursor]


class UndoPage:
    """The query parameters `name` and `since` say whose actions are undone.

    `skip` lists the codes of links to leave unchanged, separated by `#`.
    """

    def __init__(
        self,
        links: LinkService,
        credentials: CredentialFinder,
        public_url: PublicUrl,
        now: Callable[[], datetime],
    ) -> None:
        self._links = links
        self._undo = BulkUndo(links, now)
        self._credentials = credentials
        self._now = now
        self._public_url = public_url

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show what would be undone, in pages. After the last step, show the result.

        With the query parameter `burst`, first move `since` back to include the actions just before it.
        """
        scope = _read_scope(request, principal)
        if "burst" in request.query_params:
            return redirect(_url(replace(scope, since=await self._start_of_burst(scope))))
        if "undone" in request.query_params:
            return await self._show_result(request, scope)
        credentials, zone = await self._credentials.find(principal, scope.author), reader_zone(request)
        skipped_links = await self._links.get_many(principal, scope.skipped)
        cursor = parse_change_cursor(request.query_params.get("before", ""))
        step = await self._undo.plan_step(replace(scope, skipped=frozenset()), cursor)  # skipped links keep their rows
        step = self._undo.mark_refused(step, self._public_url.own_hosts(request.scope))
        shown = step.plans[: min(_count_that_fit(step, scope), _MAX_SHOWN_PLANS)]
        older = step.cursors[shown[-1].link.code] if len(shown) < len(step.plans) else step.next
        last_kept = await self._entries_before(scope.since, scope, 1)
        query = request.query_params
        return await render(
            "undo.html",
            name=scope.author,
            credentials=credentials,
            is_removed="removed" in query and not (credentials.people or credentials.keys),
            revoked_count=int(query["revoked"]) if COUNT.fullmatch(query.get("revoked", "")) else 0,
            since=scope.since,
            skip=_format_skipped(scope),
            skipped_codes=scope.skipped,
            skipped_elsewhere={
                code: skipped_links.get(code) for code in sorted(scope.skipped - {plan.link.code for plan in shown})
            },
            max_skipped=_MAX_SKIPPED,
            skip_action=f"{SKIP}?{urlsplit(_url(scope, cursor)).query}",
            action=_url(scope),
            step=step,
            last_kept=last_kept,
            splits_burst=any(scope.since - entry.change.changed_at <= _MAX_PAUSE for entry in last_kept),
            kept_links=await self._links.get_many(principal, [entry.code for entry in last_kept]),
            groups=_by_outcome(shown),
            counts=Counter(_outcome(plan) for plan in step.plans if plan.link.code not in scope.skipped),
            is_first_page=cursor is None,
            has_activity=bool(step.cursors or last_kept),
            older_url=older and _url(scope, older),
            describe=describe,
            with_current_schedule=partial(with_current_schedule, now=self._now()),
            stays_disabled=_stays_disabled,
            zone=zone,
        )

    async def toggle_skipped(self, request: Request, principal: Principal) -> Response:
        """Return to the preview, with the link in the field `code` added to the skipped ones, or removed from them."""
        scope, code = _read_scope(request, principal), (await read_form(request)).get("code", "")
        cursor = parse_change_cursor(request.query_params.get("before", ""))
        skipped = _parse_skipped(scope.skipped ^ {code})
        return redirect(f"{_url(replace(scope, skipped=skipped), cursor)}#skip-{quote(code)}")

    async def _show_result(self, request: Request, scope: UndoScope) -> Response:
        """Show what was undone. The parameter `enable` names the links that the admin has just tried to enable."""
        done = _Progress.read(request.query_params.multi_items())
        read_links = partial(self._links.get_many, scope.admin)
        undone_links = await read_links(done.examples)
        tried = [link for code, link in undone_links.items() if code in request.query_params.getlist("enable")]
        return await render(
            "undo_result.html",
            name=scope.author,
            credentials=await self._credentials.find(scope.admin, scope.author),
            done=done,
            links=(await read_links(done.review)).values(),
            undone_links=undone_links.values(),
            still_disabled=await find_still_disabled(self._links, scope.admin, undone_links.values()),
            blocked_codes={code for code, link in undone_links.items() if self._links.blocked_domains_of(link)},
            enabled_count=sum(link.enabled and not link.is_deleted for link in tried),
            tried_count=len(tried),
            enable_action=f"{ENABLE}?{urlsplit(_result_url(scope, done)).query}",
            disabled_links=(await read_links(done.disabled_examples)).values(),
            skipped_links=(await read_links(scope.skipped)).values(),
            preview_url=_url(scope),
            undo_author=UNDO_NAME_PREFIX + scope.admin.name,
            zone=reader_zone(request),
        )

    async def enable(self, request: Request, principal: Principal) -> Response:
        """Enable the links that were selected in the result, and return to it."""
        scope, done = _read_scope(request, principal), _Progress.read(request.query_params.multi_items())
        selected = [text for name, text in await read_fields(request) if name == "link"][:_MAX_LISTED_AS_UNDONE]
        if not selected:
            raise InvalidBody(Message("Select the links that you want to change."))
        codes = await enable_unchanged(self._links, principal, selected, self._public_url.own_hosts(request.scope))
        return redirect(f"{_result_url(scope, done)}&{urlencode({'enable': codes}, doseq=True)}")

    async def _start_of_burst(self, scope: UndoScope) -> datetime:
        """Go back from `since` to the first action after a pause, or as far as _MAX_READS allows."""
        start = scope.since
        for _ in range(_MAX_READS):
            entries = await self._entries_before(start, scope, _ENTRIES_PER_READ)
            for entry in entries:
                if start - entry.change.changed_at > _MAX_PAUSE:
                    return start
                start = entry.change.changed_at
            if len(entries) < _ENTRIES_PER_READ:
                break
        return start

    async def _entries_before(self, time: datetime, scope: UndoScope, limit: int) -> Sequence[ActivityEntry]:
        return await self._links.activity(scope.admin, ActivityFilter(scope.author), limit, ChangeCursor(time, "", 0))

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Do the next step. With JavaScript, the page that shows the progress submits its form at once to continue."""
        scope, progress = _read_scope(request, principal), _Progress.read(await read_fields(request))
        step = await self._undo.plan_step(scope, progress.cursor)
        progress = progress.after(step, await self._undo.apply(scope, step, self._public_url.own_hosts(request.scope)))
        if progress.cursor is None:
            return redirect(_result_url(scope, progress))
        count = progress.disabled + progress.undone + progress.incomplete
        title = translate(Message("Undo recent activity"))
        return await show_progress(title, _url(scope), progress.fields, count)


def _by_outcome(plans: Sequence[UndoPlan]) -> Mapping[_Outcome, Sequence[UndoPlan]]:
    groups = {outcome: [plan for plan in plans if _outcome(plan) is outcome] for outcome in _Outcome}
    return {outcome: group for outcome, group in groups.items() if group}


def _outcome(plan: UndoPlan) -> _Outcome:
    if plan.needs_review:
        return _Outcome.REVIEW
    if "deleted_at" in plan.fields:
        return _Outcome.RESTORED if plan.link.is_deleted else _Outcome.DELETED
    if plan.is_new or "enabled" in plan.values:
        return _Outcome.ENABLED if plan.values.get("enabled") else _Outcome.DISABLED
    return _Outcome.REVERTED


def _stays_disabled(plan: UndoPlan) -> bool:
    is_or_will_be_enabled = plan.link.enabled or plan.values.get("enabled")
    return not is_or_will_be_enabled and _outcome(plan) in (_Outcome.REVERTED, _Outcome.RESTORED)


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
    if since is None or since.year not in YEARS:
        raise InvalidParameter(Message("Enter a valid date and time."), "since")
    skipped = _parse_skipped(request.query_params.get("skip", "").split(_CODE_SEPARATOR))
    return UndoScope(read_name(request), since.astimezone(UTC), principal, skipped)


def _parse_skipped(codes: Iterable[str]) -> frozenset[str]:
    """Return the codes that a link can have. Raises InvalidParameter if there are too many."""
    skipped = frozenset(filter(is_link_key, codes))
    if len(skipped) > _MAX_SKIPPED:
        raise InvalidParameter(Message("At most %(max)s links can be skipped.", max=_MAX_SKIPPED), "skip")
    return skipped


def _format_skipped(scope: UndoScope) -> str:
    return _CODE_SEPARATOR.join(sorted(scope.skipped))


def _result_url(scope: UndoScope, progress: _Progress) -> str:
    return f"{_url(scope)}&{urlencode(progress.fields)}"


def _url(scope: UndoScope, before: ChangeCursor | None = None) -> str:
    url = undo_url(scope.author, scope.since.isoformat(), _format_skipped(scope))
    return f"{url}&{urlencode({'before': format_change_cursor(before)})}" if before else url
