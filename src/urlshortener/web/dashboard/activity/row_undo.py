"""Undoes only the changes in one combined row of the page "Activity"."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from urllib.parse import urlencode

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import InvalidBody, InvalidUrl
from urlshortener.link_key import is_link_key
from urlshortener.links.range_undo import ChangeRange, RangeStep, RangeUndo
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import ACTIVITY
from urlshortener.web.dashboard.activity.cursor import format_change_cursor, parse_change_cursor, parse_change_time
from urlshortener.web.dashboard.activity.target_summary import MAX_ORIGINS
from urlshortener.web.dashboard.forms import parse_count, read_fields
from urlshortener.web.dashboard.render import redirect, show_progress
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import translate

UNDO_ROW = f"{ACTIVITY}/undo-row"

_RANGE_FIELDS = "author", "field", "since", "until"
_MAX_LISTED_LINKS = 10
_MAX_LISTED_DOMAINS = 3


@dataclass(frozen=True, slots=True)
class Progress:
    """How many links were undone and skipped so far. The numbers are kept in the form, and finally in the URL."""

    undone: int
    skipped: int
    review: Sequence[str]  # the codes of the first skipped links
    blocked_domains: Sequence[str]  # some of the domains that caused links to be skipped

    @classmethod
    def read(cls, fields: Sequence[tuple[str, str]]) -> "Progress":
        """Read the fields of a form or a query. Raises InvalidBody."""
        undone, skipped = (parse_count(dict(fields).get(name, "0")) for name in ("undone", "skipped"))
        review, blocked = ([value for name, value in fields if name == key] for key in ("review", "blocked"))
        return cls(undone, skipped, review[:_MAX_LISTED_LINKS], blocked[:_MAX_LISTED_DOMAINS])

    def after(self, step: RangeStep) -> "Progress":
        review = [*self.review, *step.skipped][:_MAX_LISTED_LINKS]
        blocked = sorted({*self.blocked_domains, *step.blocked_domains})[:_MAX_LISTED_DOMAINS]
        return Progress(self.undone + len(step.undone), self.skipped + len(step.skipped), review, blocked)

    @property
    def fields(self) -> Sequence[tuple[str, object]]:
        return [
            ("undone", self.undone),
            ("skipped", self.skipped),
            *(("review", code) for code in self.review),
            *(("blocked", domain) for domain in self.blocked_domains),
        ]


class RowUndo:
    """Undoes the ChangeRange in a form. The query of the URL is the view of "Activity" to return to."""

    def __init__(self, links: LinkService, public_url: PublicUrl, now: Callable[[], datetime]) -> None:
        self._links = links
        self._public_url = public_url
        self._now = now

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Do the next step. With JavaScript, the page that shows the progress submits its form at once to continue."""
        fields = await read_fields(request)
        form, progress = dict(fields), Progress.read(fields)
        own_hosts = self._public_url.own_hosts(request.scope)
        origins = [value for name, value in fields if name == "origin"][:MAX_ORIGINS]
        undo = RangeUndo(self._links, principal, _read_range(form, origins), own_hosts, self._now())
        step = await undo.step(parse_change_cursor(form.get("cursor", "")))
        progress = progress.after(step)
        if step.next is None:
            return redirect(f"{ACTIVITY}?{urlencode([*request.query_params.multi_items(), *progress.fields])}")
        state = [*((name, form[name]) for name in _RANGE_FIELDS), ("cursor", format_change_cursor(step.next))]
        state += [("origin", origin) for origin in origins]
        action = f"{UNDO_ROW}?{request.query_params}"
        title = translate(Message("Undo recent activity"))
        return await show_progress(title, action, [*state, *progress.fields], progress.undone)


async def read_result(links: LinkService, principal: Principal, query: QueryParams) -> Progress | None:
    """Return the result that RowUndo has added to the URL of "Activity".

    Anybody can write such a URL, so the result only has existing codes and domains from the blocklist.
    """
    if "undone" not in query:
        return None
    result = Progress.read(query.multi_items())
    skipped = await links.get_many(principal, list(filter(is_link_key, result.review)))
    blocked = {_find_blocked_domain(links, text) for text in result.blocked_domains} - {""}
    return replace(result, review=sorted(skipped), blocked_domains=sorted(blocked))


def _find_blocked_domain(links: LinkService, text: str) -> str:
    with suppress(InvalidUrl):
        return links.find_blocked_domain(text)
    return ""


def _read_range(form: Mapping[str, str], origins: Sequence[str]) -> ChangeRange:
    """Raises InvalidBody."""
    since, until = (parse_change_time(form.get(name, "")) for name in ("since", "until"))
    if since and until:
        changes = ChangeRange(form.get("author", ""), form.get("field", ""), since, until, origins)
        if changes.can_be_undone:
            return changes
    raise InvalidBody(Message("The form is not complete."))
