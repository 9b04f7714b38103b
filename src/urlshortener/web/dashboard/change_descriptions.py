"""Finds the changes to a link, and describes changes to links and accounts in words."""

import re
from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, tzinfo
from itertools import accumulate, chain, groupby, starmap, takewhile
from operator import eq
from typing import Any

from markupsafe import Markup, escape

from urlshortener.accounts.history import AccountChange, Action
from urlshortener.links.history import LinkChange
from urlshortener.links.reversal import URL_FIELDS
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard.clicks.reader import Clicks
from urlshortener.web.dashboard.labels import FORWARD_QUERY_LABELS, ROLE_NAMES
from urlshortener.web.dashboard.render import truncate
from urlshortener.web.dashboard.scheduled_changes import Schedule
from urlshortener.web.translation import local_end, local_time, translate, translate_to_html

_MAX_LENGTH = 200  # of a value
_MAX_LENGTH_OF_PAGE = 3_000  # of all values
_MAX_COMMON_LENGTH = 120  # if two long URLs have a longer common prefix, it is shortened to about this length
_CONTEXT_LENGTH = 20  # the part of this prefix that is shown before the difference
_URL = Markup('<span class="changed-url">{}</span>')  # on a line of its own
_TWO_VALUES = Markup('<span class="changed-url urls">{} <span>{}</span> {} <span>{}</span></span>')
_URL_PART = re.compile("^[^/]*//[^/?#]*|.[^?&#]*", re.DOTALL)  # the origin, the path, or a parameter
_BREAK = Markup("<wbr>")  # lets a URL wrap between its parts
_NAMES = {
    # Translators: this and the following names are the object in "changed %(field)s from ..."
    "target": Message("the target"),
    "title": Message("the title"),
    "note": Message("the note"),
    "tags": Message("the tags"),
    "starts_at": Message("the start date"),
    "expires_at": Message("the expiry date"),
    "expired_url": Message("the target after expiry"),
    "scheduled_at": Message("the time of the scheduled change"),
    "scheduled_url": Message("the scheduled target"),
    "forward_query": Message("the forwarding of parameters"),
}
_URL_FIELDS = {*URL_FIELDS, "scheduled_url"}
# Translators: the object in "disabled %(link)s" and similar texts
_THE_LINK = Message("the link")
_FORWARDING = Message("forwarding to subpages")
_ACCOUNT_ACTIONS: Mapping[str, Message] = {
    Action.KEY_CREATED: Message("created %(account)s with the role %(role)s"),
    Action.KEY_REVOKED: Message("revoked %(account)s"),
    Action.INVITED: Message("invited %(account)s with the role %(role)s"),
    Action.INVITED_AGAIN: Message("created a new invitation or reset link for %(account)s"),
    Action.INVITATION_ACCEPTED: Message("accepted an invitation and set a password"),
    Action.RESET_LINK_USED: Message("used a reset link to set a new password"),
    Action.INVITATION_USED: Message("used an invitation or reset link to set a password"),
    Action.PASSWORD_CHANGED: Message("changed their password"),
    Action.ROLE_CHANGED: Message("changed the role of %(account)s to %(role)s"),
    Action.REMOVED: Message("removed %(account)s"),
    Action.BRAND_CHANGED: Message("changed the branding"),
    Action.BRAND_REMOVED: Message("reset the branding"),
    Action.DOMAIN_BLOCKED: Message("blocked the domain %(account)s"),
    Action.DOMAIN_UNBLOCKED: Message("unblocked the domain %(account)s"),
}


def describe(
    fields: Mapping[str, tuple[Any, Any]],
    zone: tzinfo,
    max_text_length: int = _MAX_LENGTH,
    *,
    for_undo: bool = False,
    link: str = "",
) -> Markup:
    """Return what somebody did as HTML, for example `changed the title from “Shoes” to “Boots”`.

    `fields` comes from a LinkChange or from `with_schedule`. `max_text_length` limits each value, except URLs. With
    `for_undo`, the current value comes first, followed by the one that will be restored. If `link` is given, the first
    change names it: `changed the title of /shoes from …`.
    """
    parts: list[Message] = []
    for name, (before, after) in fields.items():
        named_link = "" if parts else link
        if name in ("deleted_at", "enabled", "forward_path"):
            parts.append(_describe_switch(name, named_link, is_set=bool(after)))
            continue
        if name == "schedule":
            parts.append(_describe_schedule(after or before, named_link, zone, is_added=bool(after)))
            continue
        label = _label(_NAMES.get(name, name), named_link)
        old, new = (_format(name, value, zone, max_text_length) for value in (before, after))
        if name in _URL_FIELDS and before and after:
            parts.append(_compare_urls(label, before, after, for_undo=for_undo))
        else:
            parts.append(_preview_undo(label, old, new) if for_undo else _describe_field(label, old, new))
    *others, last = [translate_to_html(part) for part in parts] or [Markup()]
    # Translators: separates the changes that somebody made at the same time
    separator = translate_to_html(Message("; "))
    # A URL has its own line, so it needs no separator.
    return Markup().join([*(part + (" " if part.endswith("</span>") else separator) for part in others), last])


def describe_account_change(change: AccountChange, account: Markup) -> Markup:
    """Return what somebody did to an account, the brand or a domain as HTML, for example `revoked key Newsletter`."""
    if change.action not in _ACCOUNT_ACTIONS:
        return Markup("{} {}").format(change.action, account)
    role = ROLE_NAMES.get(change.role, change.role) if change.role else ""  # a later version may have more roles
    return translate_to_html(_ACCOUNT_ACTIONS[change.action], account=account, role=role)


def count_that_fit(changes: Iterable[tuple[str, str, Mapping[str, tuple[Any, Any]]]]) -> int:
    """Return how many changes can be described on one page without making it too large.

    Each change consists of the code of its link, the name of its author, and its fields.
    """
    return sum(total <= _MAX_LENGTH_OF_PAGE for total in accumulate(starmap(_length_on_page, changes)))


def _length_on_page(code: str, author: str, fields: Mapping[str, tuple[Any, Any]]) -> int:
    values = sum(map(_length_of_value, chain(*fields.values())))
    # The code and the name are repeated in URLs and forms.
    return min(values + 2 * (len(code) + len(author.encode())), _MAX_LENGTH_OF_PAGE)


def _length_of_value(value: object) -> int:
    return len(escape(value[:_MAX_LENGTH])) if isinstance(value, str) else min(len(str(value)), _MAX_LENGTH)


def _label(field: str, link: str) -> str:
    # Translators: for example "the title of /shoes"
    return translate_to_html(Message("%(field)s of %(link)s", field=field, link=link)) if link else field


def _describe_switch(name: str, link: str, *, is_set: bool) -> Message:
    if name == "forward_path":
        label = translate_to_html(Message("forwarding to subpages for %(link)s", link=link)) if link else _FORWARDING
        return Message("turned on %(field)s", field=label) if is_set else Message("turned off %(field)s", field=label)
    link = link or _THE_LINK
    if name == "enabled":
        # Translators: %(link)s is a code, a number of links, or "the link"
        return Message("enabled %(link)s", link=link) if is_set else Message("disabled %(link)s", link=link)
    return Message("deleted %(link)s", link=link) if is_set else Message("restored %(link)s", link=link)


def _describe_schedule(schedule: Schedule, link: str, zone: tzinfo, *, is_added: bool) -> Message:
    time, url = local_time(schedule.at, zone), truncate(schedule.url, _MAX_LENGTH)
    details = _URL.format(translate(Message("Target from %(time)s: %(url)s", time=time, url=url)))
    link = link or _THE_LINK
    if is_added:
        return Message("scheduled a change of target for %(link)s %(details)s", link=link, details=details)
    return Message("cancelled the scheduled change for %(link)s %(details)s", link=link, details=details)


def _describe_field(label: str, old: str, new: str) -> Message:
    if not old:
        return Message("set %(field)s to %(new)s", field=label, new=new)
    if not new:
        return Message("removed %(field)s (was %(old)s)", field=label, old=old)
    return Message("changed %(field)s from %(old)s to %(new)s", field=label, old=old, new=new)


def _preview_undo(label: str, old: str, new: str) -> Message:
    return Message("changed %(field)s %(urls)s", field=label, urls=describe_text_change(new, old))


def _compare_urls(label: str, before: str, after: str, *, for_undo: bool) -> Message:
    urls = (
        describe_url_change(after, before)
        if for_undo
        else _two_urls(Message("Before:"), before, Message("After:"), after)
    )
    return Message("changed %(field)s %(urls)s", field=label, urls=urls)


def describe_text_change(current: str, new: str) -> Markup:
    """Return a value and its planned replacement as HTML."""
    current, new = (translate(value or Message("empty")) for value in (current, new))
    return _TWO_VALUES.format(translate(Message("Now:")), current, translate(Message("Will be:")), new)


def describe_url_change(current: str, new: str) -> Markup:
    """Return a URL and its planned replacement as HTML, with their differences marked."""
    if new == current:
        return _URL.format(translate(Message("No change: %(url)s", url=truncate(new, _MAX_LENGTH))))
    return _two_urls(Message("Now:"), current, Message("Will be:"), new)


def _two_urls(old_label: Message, old: str, new_label: Message, new: str) -> Markup:
    old, new = _shorten_common_start(old, new)
    removed, added = _mark_differences(old, new, "del"), _mark_differences(new, old, "ins")
    return _TWO_VALUES.format(translate(old_label), removed, translate(new_label), added)


def _shorten_common_start(old: str, new: str) -> tuple[str, str]:
    """Omit the middle of a long common prefix, so that the first difference is not cut off."""
    common = _count_equal(old, new)
    if common <= _MAX_COMMON_LENGTH or max(len(old), len(new)) <= _MAX_LENGTH:
        return old, new
    start, end = _MAX_COMMON_LENGTH - _CONTEXT_LENGTH, common - _CONTEXT_LENGTH
    separators = re.findall("[?&#]", old[start:end])[-1:]  # without the last one, two parts would be marked as one
    prefix = "…".join([old[:start], *separators, ""])
    return prefix + old[end:], prefix + new[end:]


def _mark_differences(url: str, other: str, element: str) -> Markup:
    """Return a shortened URL as HTML. The element wraps the parts that differ."""
    shown = _URL_PART.findall(truncate(url, _MAX_LENGTH))
    # If a difference is cut off, mark the part with the ellipsis.
    marked = {min(position, len(shown) - 1) for position in _find_differences(url, other)}
    groups = []
    for is_marked, positions in groupby(range(len(shown)), marked.__contains__):
        text = _BREAK.join(shown[position] for position in positions)
        groups.append(Markup("<{0}>{1}</{0}>").format(element, text) if is_marked else text)
    return _BREAK.join(groups)


def _find_differences(url: str, other: str) -> Sequence[int]:
    """Return the positions of the parts that `other` lacks. If it lacks none, return the positions of moved parts."""
    parts, others = _URL_PART.findall(url), _URL_PART.findall(other)
    start = _count_equal(parts, others)
    end = len(parts) - _count_equal(reversed(parts[start:]), reversed(others[start:]))
    known = {part.lstrip("?&") for part in others}
    changed = range(start, end)
    return [position for position in changed if parts[position].lstrip("?&") not in known] or changed


def _count_equal(parts: Iterable[str], others: Iterable[str]) -> int:
    """Return the number of items before the first difference."""
    return sum(takewhile(bool, map(eq, parts, others)))


def _format(name: str, value: Any, zone: tzinfo, max_text_length: int) -> str:
    if not value:
        return ""
    if name == "expires_at":
        return local_end(datetime.fromisoformat(value), zone)
    if name in ("starts_at", "scheduled_at"):
        return local_time(datetime.fromisoformat(value), zone)
    if name == "forward_query":
        value = translate(FORWARD_QUERY_LABELS[value])
    text = ", ".join(value) if name == "tags" else str(value)
    if name in _URL_FIELDS:
        return _URL.format(truncate(text, _MAX_LENGTH))
    return Message("“%(text)s”", text=truncate(text, max_text_length))


async def find_change(links: LinkService, principal: Principal, code: str, version: str) -> LinkChange | None:
    """Return the change that created a version of a link, if there is one. `version` is text from a request."""
    if not re.fullmatch("[0-9]{1,9}", version):
        return None
    history = await links.history(principal, code, 1, before=int(version) + 1)
    return history.find(int(version))


def find_target_changes(changes: Sequence[LinkChange], clicks: Clicks | None, zone: tzinfo) -> Mapping[str, int]:
    """Return the target changes in the period of a graph. Each formatted time maps to the index of its point."""
    if clicks is None or not clicks.graph.buckets:
        return {}
    starts = clicks.graph.starts
    return {
        clicks.axis.label(change.changed_at, zone): bisect_right(starts, change.changed_at) - 1
        for change in reversed(changes)
        if "target" in change.fields
        and starts[0] <= change.changed_at
        and change.changed_at.astimezone(clicks.zone).date() <= clicks.last_day
    }
