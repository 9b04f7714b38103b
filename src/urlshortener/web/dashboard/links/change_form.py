"""Reads the forms that change many links."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from urlshortener.analytics.time_series import parse_zone
from urlshortener.errors import InvalidBody
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.tags import split_tags
from urlshortener.messages import Message
from urlshortener.web.dashboard.link_form import read_end, with_scheme
from urlshortener.web.dashboard.links.list_view import ListView
from urlshortener.web.dashboard.links.schedule_form import read_scheduled_change
from urlshortener.web.dashboard.links.target_form import read_target_change

TAG_ACTIONS = {"rename_tag", "delete_tag"}
EXPIRY_ACTIONS = {"set_end", "set_expired_url", "set_expiry"}  # the date, the target after expiry, or both


@dataclass(frozen=True, slots=True)
class FailedChange:
    """The error of a form in the list, and what was typed. Without an error, all fields are empty."""

    message: str = ""  # for the form that changes the selected links
    codes: Sequence[str] = ()
    fields: Mapping[str, str] = field(default_factory=dict)
    tag_message: str = ""  # for the form that renames a tag
    tag: str = ""
    tag_page_query: str = ""  # the query of the page of the tag, if the change began there

    @classmethod
    def from_form(cls, message: str, form: Mapping[str, str], codes: Sequence[str]) -> "FailedChange":
        if form.get("action") in TAG_ACTIONS:
            return cls(tag_message=message, tag=form.get("tag", ""), tag_page_query=form.get("tag_page_query", ""))
        return cls(message, codes, form)


def read_change(form: Mapping[str, str], view: ListView) -> BulkChange:
    """Return the change that a form describes. Raises InvalidBody."""
    action = form.get("action", "")
    tags = tuple(split_tags(form.get("tag", "")))
    if action in ("add_tag", "remove_tag") and not tags:
        raise InvalidBody(Message("Type a tag first."), "tag")
    if action == "set_target":
        return read_target_change(form)
    if action == "schedule":
        return read_scheduled_change(form)
    if action in EXPIRY_ACTIONS:
        return _read_expiry(form)
    changes = {
        "add_tag": BulkChange(add_tags=tags),
        # An existing tag may contain a Japanese comma, and its parts may be other tags.
        "remove_tag": BulkChange(remove_tags=tuple(filter(str.strip, form.get("tag", "").split(",")))),
        "rename_tag": BulkChange(add_tags=(form.get("tag", ""),), remove_tags=(view.tag,)),
        "delete_tag": BulkChange(remove_tags=(view.tag,)),
        "remove_end": BulkChange(expires_at=None),
        "remove_expired_url": BulkChange(expired_url=None),
        "enable": BulkChange(enabled=True),
        "disable": BulkChange(enabled=False),
        "delete": BulkChange(delete=True),
        "restore": BulkChange(restore=True),
    }
    if action not in changes:
        raise InvalidBody(Message("Press the button for the change that you want."))
    return changes[action]


def expiry_action(form: Mapping[str, str]) -> str:
    """Return the action that saves only the expiry fields that are filled in. Raises InvalidBody if both are empty."""
    if not form.get("end") and not form.get("expired_url"):
        raise InvalidBody(Message("Enter a date or a URL first."))
    if not form.get("expired_url"):
        return "set_end"
    return "set_expiry" if form.get("end") else "set_expired_url"


def _read_expiry(form: Mapping[str, str]) -> BulkChange:
    """Return a change that sets the expiry date, the target after expiry, or both. Raises InvalidBody."""
    values: dict[str, Any] = {}
    if form["action"] != "set_expired_url":
        values["expires_at"] = read_end(form.get("end", ""), parse_zone(form.get("zone", "UTC")))
    if form["action"] != "set_end":
        values["expired_url"] = with_scheme(form.get("expired_url", ""))
        values["adds_utm_after_expiry"] = True
    return BulkChange(**values)
