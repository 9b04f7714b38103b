"""Translates between the HTML forms for links and the values that `LinkService` accepts."""

import re
import unicodedata
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, tzinfo
from typing import Any

from urlshortener.errors import InvalidBody, InvalidCode, InvalidRequest
from urlshortener.links.codes import MAX_CUSTOM_LENGTH, check_new_code
from urlshortener.links.link import Change, Link
from urlshortener.links.tags import MAX_TAG_LENGTH, normalise_tag, split_tags
from urlshortener.links.target_url import has_space, is_http
from urlshortener.links.url_parameters import copy_utm_parameters, raw_utm_parameters, without_copied_utm_parameters
from urlshortener.links.validation import NewLink
from urlshortener.messages import Message
from urlshortener.transfer.times import parse_time
from urlshortener.web.dashboard.date_fields import differs_from_prefilled, exact_time, read_time, time_fields
from urlshortener.web.dashboard.render import truncate
from urlshortener.web.dashboard.utm_parameters import (
    PARAMETERS,
    add_parameters,
    keep_campaign,
    set_parameters,
    split_parameters,
)
from urlshortener.web.translation import current_language, translate

_QUOTES = "<>\"'“”„‘’"
_BEGINS_WITH_HOST = re.compile(r"[\w-]+(\.[\w-]+)+(:\d+)?([/?#]|$)")
_MAX_ALTERNATIVES = 20  # to a code that is taken
_MAX_LENGTH_FOR_SUGGESTIONS = 256  # normalising a code with thousands of accents would take seconds
_GERMAN_UMLAUTS = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
_MAX_URL_LENGTH = 80  # in an error message
_LABELS = {
    "url": Message("The URL"),
    "code": Message("The code"),
    "name": Message("The name"),
    "title": Message("The title"),
    "note": Message("The note"),
    "tags": Message("The tags"),
    "starts_at": Message("The start date"),
    "expires_at": Message("The expiry date"),
    "switch_at": Message("The date"),
}
_TAG_CHECKBOXES = {"campaign_tag": "utm_campaign", "source_tag": "utm_source"}  # each turns a parameter into a tag

NEW_LINK_FIELDS = (
    "url",
    "code",
    "title",
    "tags",
    "note",
    "starts_at",
    "starts_at_time",
    "expires_at",
    "expires_at_time",
    "expired_url",
    "keeps_utm",
    "forward_query",
    "forward_path",
    "reuse",
    *_TAG_CHECKBOXES,
    *PARAMETERS,
)
EMPTY_FORM = {"campaign_tag": "on", "keeps_utm": "on"}


def with_typed_tag(form: Mapping[str, str]) -> dict[str, str]:
    """Append the field `typed_tag` to `tags`. script.js uses it for text that was not confirmed with Enter."""
    typed = split_tags(form.get("typed_tag", ""))
    return {**form, "tags": ", ".join([*_read_tags(form), *typed])} if typed else dict(form)


def _read_tags(form: Mapping[str, str]) -> list[str]:
    """Split the field `tags`.

    The API allows Japanese commas in a tag. So they separate only what was typed into this field without script.js.
    """
    saved = set(form.get("shown_tags", "").split(", "))
    parts = filter(None, map(str.strip, form.get("tags", "").split(",")))
    return [tag for part in parts for tag in ([part] if "typed_tag" in form or part in saved else split_tags(part))]


def read_new_link(form: Mapping[str, str], renamed: Mapping[str, str]) -> NewLink:
    """Return the link that a form describes. Raises InvalidRequest.

    `renamed` has the current names of those `parameter_tags` that have been renamed.
    """
    return NewLink(
        target_of(form),
        code=form.get("code") or None,
        title=form.get("title"),
        note=form.get("note"),
        tags=_tags_of(form, renamed),
        starts_at=read_time(form, "starts_at"),
        expires_at=read_time(form, "expires_at"),
        expired_url=with_campaign(with_scheme(form.get("expired_url", "")), target_of(form), form),
        forward_query=form.get("forward_query") or None,
        forward_path=bool(form.get("forward_path")),
        reuse=bool(form.get("reuse")),
    )


def suggest_code(typed: str) -> str | None:
    """Return a valid code for a text with characters that are not allowed: `spring-fair` for `Spring Fair`."""
    if len(typed) > _MAX_LENGTH_FOR_SUGGESTIONS or (typed.isascii() and re.fullmatch(r"[\w-]*", typed)):
        return None
    if current_language() == "de":
        typed = unicodedata.normalize("NFC", typed).lower().translate(_GERMAN_UMLAUTS)
    without_accents = re.sub("[\u0300-\u036f'’]", "", unicodedata.normalize("NFKD", typed).casefold())
    try:
        return check_new_code("-".join(re.findall(r"\w+", without_accents)))
    except InvalidCode:
        return None


def numbered_codes(taken: str) -> Sequence[str]:
    """Return alternatives to a code: `sale-2`, `sale-3` and so on for `sale`."""
    suffixes = (f"-{number}" for number in range(2, 2 + _MAX_ALTERNATIVES))
    return [taken[: MAX_CUSTOM_LENGTH - len(suffix)] + suffix for suffix in suffixes]


def parameter_tags(parameters: Mapping[str, str]) -> set[str]:
    """Return the tags that the campaign and its source can become."""
    return {tag for name in _TAG_CHECKBOXES.values() if (tag := as_tag(parameters.get(name, "")))}


def _tags_of(form: Mapping[str, str], renamed: Mapping[str, str]) -> list[str]:
    """Return the tags in the form, and the campaign parameters that are to become tags.

    If the previous name of a tag was typed, the user wants that name again, so the new one is not added.
    """
    typed = _read_tags(form)
    chosen = parameter_tags({name: form.get(name, "") for box, name in _TAG_CHECKBOXES.items() if form.get(box)})
    return [*typed, *(renamed.get(tag, tag) for tag in chosen.difference(map(as_tag, typed)))]


def as_tag(value: str) -> str:
    """Return the tag for the value of a parameter, or an empty string if that tag would be invalid."""
    try:
        return normalise_tag(" ".join(split_tags(value))[:MAX_TAG_LENGTH])
    except InvalidRequest:
        return ""


def target_of(form: Mapping[str, str]) -> str:
    """Return the URL in the form for a new link, with the parameters of its campaign."""
    return add_parameters(with_scheme(form.get("url", "")), form)


def similar_link_form(link: Link, renamed: Mapping[str, str], zone: tzinfo, now: datetime) -> dict[str, str]:
    """Return the form fields for a copy of a link. Its state and past dates are not copied.

    The tags for the campaign and its source are not in the field `tags`, so that they follow changed parameters. A
    title that names the source is left out, because the new link usually has a different source. For `renamed`, see
    `read_new_link`.
    """
    url, parameters = split_parameters(link.target)
    campaign, source = as_tag(parameters.get("utm_campaign", "")), as_tag(parameters.get("utm_source", ""))
    campaign_tag, source_tag = renamed.get(campaign, campaign), renamed.get(source, source)
    title = " ".join((link.title or "").splitlines())
    end = link.expires_at if link.expires_at and link.expires_at > now else None
    return {
        "url": url,
        **time_fields("starts_at", link.starts_at if link.starts_at and link.starts_at > now else None, zone),
        **time_fields("expires_at", end, zone),
        **expired_url_fields(link.target, link.expired_url if end else None),
        **_forwarding_fields(link),
        "title": "" if source and _has_word(title, source) else title,
        "note": " ".join((link.note or "").splitlines()),
        "tags": ", ".join(tag for tag in link.tags if tag not in (campaign_tag, source_tag)),
        "campaign_tag": "on" if not campaign or campaign_tag in link.tags else "",
        "source_tag": "on" if source_tag in link.tags else "",
        **parameters,
    }


def _has_word(text: str, word: str) -> bool:
    return bool(re.search(rf"(?<![a-z0-9]){re.escape(word)}(?![a-z0-9])", text, re.IGNORECASE))


def settings_form(link: Link, zone: tzinfo) -> dict[str, str]:
    """The fields of the form for a link, and the same values again in hidden fields.

    Only fields that differ from their hidden copy are updated. So saving an outdated page does not undo later changes.
    """
    fields = _settings_fields(link, zone, *split_parameters(link.target))
    fields |= expired_url_fields(link.target, link.expired_url)
    return _with_hidden_fields(fields, fields, zone)


def restoring_form(link: Link, earlier: Link, zone: tzinfo) -> dict[str, str]:
    """Like `settings_form`, but filled in with earlier values.

    The URLs are not split into fields, so that they are saved exactly as they were.
    """
    saved = _settings_fields(link, zone, link.target, {})
    return _with_hidden_fields(_settings_fields(earlier, zone, earlier.target, {}), saved, zone)


def _with_hidden_fields(fields: Mapping[str, str], saved: Mapping[str, str], zone: tzinfo) -> dict[str, str]:
    return {**fields, **{f"shown_{name}": value for name, value in saved.items()}, "zone": str(zone)}


def _settings_fields(link: Link, zone: tzinfo, url: str, parameters: Mapping[str, str]) -> dict[str, str]:
    return {
        "url": url,
        **{name: parameters.get(name, "") for name in PARAMETERS},
        "title": " ".join((link.title or "").splitlines()),
        "tags": ", ".join(link.tags),
        "note": link.note or "",
        "enabled": "on" if link.enabled else "",
        **time_fields("starts_at", link.starts_at, zone),
        **time_fields("expires_at", link.expires_at, zone),
        "expired_url": link.expired_url or "",
        "keeps_utm": "",
        **_forwarding_fields(link),
    }


def expired_url_fields(target: str, expired_url: str | None) -> dict[str, str]:
    """If the target after expiry has the UTM parameters of the target, a checkbox stands for them."""
    url = without_copied_utm_parameters(target, expired_url) if expired_url else ""
    if url is None:
        return {"expired_url": expired_url or "", "keeps_utm": ""}
    return {"expired_url": url, "keeps_utm": "on"}


def _forwarding_fields(link: Link) -> dict[str, str]:
    return {"forward_query": link.forward_query, "forward_path": "on" if link.forward_path else ""}


def read_changes(form: Mapping[str, str], link: Link) -> Change:
    """Return what was changed in the form for a link. Raises InvalidRequest."""
    readers: dict[str, Callable[[str], Any]] = {
        "title": str,
        "tags": lambda _: _merge_tags(form, link.tags),
        "note": lambda text: text.replace("\r\n", "\n"),
        "enabled": bool,
        "forward_query": str,
        "forward_path": bool,
    }
    values = {name: read(form.get(name, "")) for name, read in readers.items() if _is_edited(form, name)}
    for name in ("starts_at", "expires_at"):
        if form.get("remove_dates") and not differs_from_prefilled(form, name):
            values[name] = None
        elif any(_is_edited(form, field) for field in (name, f"{name}_time", f"{name}_exact")):
            values[name] = read_time(form, name)
    if any(_is_edited(form, name) for name in ("url", *PARAMETERS)):
        values["target"] = _read_target(form, link.target)
    if (expired_url := _read_expired_url(form, link, values.get("target", link.target))) != link.expired_url:
        values["expired_url"] = expired_url
    if _replaces_expired_url(form, link, values):
        values |= {"expires_at": None, "expired_url": None}
    return Change(**values)


def _replaces_expired_url(form: Mapping[str, str], link: Link, values: Mapping[str, Any]) -> bool:
    """Whether a new target should replace a target after expiry that is in use.

    The checkbox has the expiry date that the form was shown with. An outdated form must not remove newer values.
    """
    if link.expires_at is None or form.get("replaces_expired_url") != link.expires_at.isoformat():
        return False
    without_utm = expired_url_fields(link.target, link.expired_url)["expired_url"]
    is_current = form.get("shown_expired_url") in (link.expired_url, without_utm)  # `restoring_form` has the full URL
    has_new_expiry = values.get("expires_at") or (_is_edited(form, "expired_url") and values.get("expired_url"))
    return is_current and _is_edited(form, "url") and not has_new_expiry


def _read_expired_url(form: Mapping[str, str], link: Link, new_target: str) -> str | None:
    """Return the target after expiry. If it has the link's UTM parameters, it follows changes to them."""
    if _is_edited(form, "expired_url"):
        return with_campaign(with_scheme(form.get("expired_url", "")), new_target, form)
    saved = expired_url_fields(link.target, link.expired_url)  # the form may be outdated
    follows_target = saved["keeps_utm"] and form.get("keeps_utm")
    has_new_campaign = raw_utm_parameters(new_target) != raw_utm_parameters(link.target)
    if _is_edited(form, "keeps_utm") or (follows_target and has_new_campaign):
        return with_campaign(saved["expired_url"], new_target, form)
    return link.expired_url


def with_campaign(expired_url: str, target: str, form: Mapping[str, str]) -> str | None:
    """Add the UTM parameters of the target to an HTTP or HTTPS URL, if the form asks for it."""
    is_wanted = form.get("keeps_utm") and is_http(expired_url)
    return copy_utm_parameters(target, expired_url) if is_wanted else expired_url or None


def _merge_tags(form: Mapping[str, str], current: Collection[str]) -> list[str]:
    """Return the tags in the form, plus those added and minus those removed since the form was shown."""
    shown = set(form.get("shown_tags", "").split(", "))
    kept = [tag for tag in _read_tags(form) if tag in current or tag not in shown]
    return [*kept, *(tag for tag in current if tag not in shown and tag not in kept)]


def edited_settings(form: Mapping[str, str]) -> set[str]:
    """Return the names of the fields that differ from their saved values. A date and its time count as one field."""
    edited = (name for name in form if f"shown_{name}" in form and _is_edited(form, name))
    return {name.removesuffix("_time").removesuffix("_exact") for name in edited}


def has_past_end(form: Mapping[str, str], now: datetime) -> bool:
    """Whether the form was filled in with a new expiry date that has passed. Such a date cannot be saved."""
    end = exact_time(form, "expires_at")
    is_new = _is_edited(form, "expires_at_exact")
    return is_new and end is not None and end <= now and not differs_from_prefilled(form, "expires_at")


def _read_target(form: Mapping[str, str], target: str) -> str:
    """Apply the edited address and campaign parameters to the current target."""
    edited = {name: form.get(name, "") for name in PARAMETERS if _is_edited(form, name)}
    target = set_parameters(target, edited)
    if not _is_edited(form, "url"):
        return target
    url = _read_url(form)
    if any(form.get(f"shown_{name}") for name in PARAMETERS):  # otherwise, the address was the whole target
        url = keep_campaign(url, form.get("shown_url", ""), target)
    return add_parameters(url, edited)


def _read_url(form: Mapping[str, str]) -> str:
    return with_scheme(re.sub("[\r\n]", "", form.get("url", "")))  # a textarea keeps pasted line breaks


def space_warning_query(form: Mapping[str, str]) -> str:
    """Return the query parameter that makes the next page warn about a space in the URL, or an empty string.

    The saved target cannot be checked instead, because its `%20` may have been pasted, or belong to a campaign name.
    """
    return "&space=1" if _is_edited(form, "url") and has_space(_read_url(form)) else ""


def error_messages(error: InvalidRequest | None, fields: Collection[str]) -> dict[str, str]:
    """Return the message of an error, keyed by the invalid field. The key is empty if the form has no such field."""
    if error is None:
        return {}
    return {error.field if error.field and error.field in fields else "": error_message(error)}


def error_message(error: InvalidRequest, **values: str) -> str:
    """Return the translated message, with labels instead of the API's field names. `values` override placeholders."""
    field = error.field or ""
    text = translate(error.message, field=_LABELS.get(field, field), **values)
    name, _, rest = text.partition(" ")
    return f"{_LABELS[name]} {rest.replace('expires_at', 'the expiry date')}" if name in _LABELS else text


def taken_code_error(link: Link) -> InvalidRequest:
    """Return an error that says which link has the requested code."""
    if link.is_deleted:
        text = Message(
            "The short link /%(code)s was deleted, but is still reserved. Restore it or choose another.", code=link.code
        )
        return InvalidRequest(text, "code")
    url = truncate(link.target, _MAX_URL_LENGTH)
    return InvalidRequest(Message("The short link /%(code)s already leads to %(url)s", code=link.code, url=url), "code")


def read_end(text: str, zone: tzinfo) -> datetime:
    """Return the end of a day. Raises InvalidBody."""
    try:
        return parse_time(text, zone, is_end=True)
    except ValueError:
        raise InvalidBody(Message("Choose a date first."), "end") from None


def with_scheme(text: str) -> str:
    """Remove quotes around a URL, and add `https://` if it begins with a host: `example.com/page`."""
    url = text.strip()
    if url.startswith(tuple(_QUOTES)):  # otherwise, a quote at the end is a part of the URL: `/wiki/Breakin'`
        url = url.strip(_QUOTES + " ")
    return f"https://{url}" if _BEGINS_WITH_HOST.match(url) else url


def _is_edited(form: Mapping[str, str], name: str) -> bool:
    return form.get(name, "") != form.get(f"shown_{name}", "")
