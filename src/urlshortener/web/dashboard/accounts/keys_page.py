"""The page on which admins create, change, replace and revoke API keys."""

import re
import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta, tzinfo
from urllib.parse import urlencode
from uuid import UUID

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import MAX_NAME_LENGTH, ApiKey, ApiKeys
from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.errors import InvalidBody, InvalidRequest, NotFound
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.dashboard import KEYS
from urlshortener.web.dashboard.forms import parse_id, read_form
from urlshortener.web.dashboard.labels import KEY_ROLE_DESCRIPTIONS
from urlshortener.web.dashboard.link_form import error_messages, read_end
from urlshortener.web.dashboard.render import (
    ask_to_confirm,
    reader_zone,
    redirect,
    render,
    return_fields,
    return_url,
)
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import local_time, translate

_MAX_SHOWN_REVOKED_KEYS = 20
_SUGGESTED_LIFETIME_DAYS = (30, 90, 365)
_NUMBERED_NAME = re.compile(r"(.+) \(([0-9]{1,6})\)")


class KeyPages:
    """Lists the keys. The secret of a new key is shown only once."""

    def __init__(
        self, keys: ApiKeys, credentials: CredentialFinder, public_url: PublicUrl, now: Callable[[], datetime]
    ) -> None:
        self._keys = keys
        self._credentials = credentials
        self._public_url = public_url
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show all keys, and a form to create one. With the id of a key in `replaces`, copy that key's settings."""
        replaced = await self._find(principal, request.query_params.get("replaces"))
        return await self._page(request, principal, {}, replaced=replaced)

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Create or revoke a key, or change its role."""
        form = await read_form(request)
        if "revoke" in form:
            return await self._revoke(principal, form, reader_zone(request))
        if "change" in form:
            return await self._change_role(principal, form)
        name, replaced = form.get("name", ""), await self._find(principal, form.get("replaces"))
        try:
            role = Role(form["role"]) if form.get("role") in KEY_ROLE_DESCRIPTIONS else Role.VIEWER
            end = read_end(form["end"], reader_zone(request)) if form.get("end") else None
            created, secret = await self._keys.create(
                principal, name, role, end, replaces=replaced.id if replaced else None
            )
        except InvalidRequest as error:
            return await self._page(request, principal, form, replaced=replaced, error=error)
        return await self._page(request, principal, {}, created=created, secret=secret)

    async def _find(self, principal: Principal, key_id: str | None) -> ApiKey | None:
        """Return the key with this id, unless it is revoked or belongs to another space."""
        keys = await self._keys.list(principal) if key_id else ()
        return next((key for key in keys if str(key.id) == key_id), None)

    async def _change_role(self, principal: Principal, form: Mapping[str, str]) -> Response:
        key_id = parse_id(form["change"])
        if form.get("role") not in KEY_ROLE_DESCRIPTIONS:
            raise InvalidBody(Message("The form is not complete."))
        role = Role(form["role"])
        was_creator = any(key.id == key_id and key.role == Role.CREATOR for key in await self._keys.list(principal))
        if not await self._keys.change_role(principal, key_id, role):
            raise NotFound(Message("This key does not exist, or has been revoked."))
        affects_retries = was_creator != (role is Role.CREATOR)  # creators have their own idempotency keys
        return redirect(f"{KEYS}?saved={key_id}" + ("&retries" if affects_retries else ""))

    async def _revoke(self, principal: Principal, form: Mapping[str, str], zone: tzinfo) -> Response:
        """Revoke a key after a confirmation. Then return to the page that sent the form."""
        key_id = parse_id(form["revoke"])
        keys = await self._keys.list(principal)
        key = next((key for key in keys if key.id == key_id), None)
        back_url = return_url(key.principal_name, form) if key else ""
        if key and "confirmed" not in form:
            name = f"{key.name} …{key.ends_with}" if key.ends_with else key.name
            question = Message("Revoke the key “%(name)s”?", name=name)
            replacement = _replacements(keys, await self._keys.list_revoked(principal), self._now()).get(key.id)
            consequence = _consequence_of_revoking(key, zone)
            fields = {"revoke": key_id, **return_fields(form)}
            credentials = await self._credentials.find(principal, key.principal_name)
            return await ask_to_confirm(
                KEYS,
                fields,
                question,
                consequence,
                Message("Revoke"),
                warning=_warning_if_unused(replacement),
                cancel_url=back_url or f"{KEYS}?cancelled",
                credentials=credentials,
                preserved_id="new-key",
            )
        await self._keys.revoke(principal, key_id)
        return redirect(back_url or (f"{KEYS}?{urlencode({'revoked': key.principal_name})}" if key else KEYS))

    async def _page(
        self,
        request: Request,
        principal: Principal,
        form: Mapping[str, str],
        *,
        replaced: ApiKey | None = None,  # the key for which the form creates a replacement
        created: ApiKey | None = None,
        secret: str = "",  # of the created key
        error: InvalidRequest | None = None,
    ) -> Response:
        origin, today = self._public_url.of(request.scope), self._now().astimezone(reader_zone(request)).date()
        key, role = secret or "KEY", Role(created.role) if created else Role.EDITOR
        revoked = request.query_params.get("revoked", "")
        keys = await self._keys.list(principal)
        revoked_keys = await self._keys.list_revoked(principal)
        if replaced and not form:
            form = _replacement_form(replaced, {old.name for old in (*keys, *revoked_keys)}, today)
        return await render(
            "keys.html",
            form={"name": "", "end": "", "role": Role.CREATOR, **form},
            errors=error_messages(error, ("name", "role", "end")),
            created=created,
            secret=secret,
            saved=request.query_params.get("saved", ""),
            cancelled="cancelled" in request.query_params,
            affects_retries="retries" in request.query_params,
            revoked=revoked,
            credentials=revoked and await self._credentials.find(principal, revoked),
            keys=keys,
            revoked_keys=revoked_keys[:_MAX_SHOWN_REVOKED_KEYS],
            replaced=replaced,
            replacements=_replacements(keys, revoked_keys, self._now()),
            roles=KEY_ROLE_DESCRIPTIONS,
            today=today,
            suggested_dates={days: today + timedelta(days=days) for days in _SUGGESTED_LIFETIME_DAYS},
            origin=origin,
            is_read_only=role is Role.VIEWER,
            is_create_only=role is Role.CREATOR,
            example=_example(origin, key, role),
            general_example=_example(origin, "KEY", Role.EDITOR),
            change_example=_curl(f"{origin}/api/v1/urls/CODE", key, '{"url": "https://example.com/new"}', "PATCH"),
            list_example=_curl(f"{origin}/api/v1/urls?tag=TAG", key),
            clicks_example=_curl(f"{origin}/api/v1/analytics/CODE", key),
            zone=reader_zone(request),
            now=self._now(),
        )


def _replacements(keys: Sequence[ApiKey], revoked_keys: Sequence[ApiKey], now: datetime) -> Mapping[UUID, ApiKey]:
    """Return the newest valid replacement of each key, by the id of the old key. `keys` begins with the newest."""
    by_id = {key.id: key for key in (*keys, *revoked_keys)}

    def predecessors(key: ApiKey) -> Iterator[ApiKey]:
        while key.replaces in by_id:  # a key can only replace an existing one, so there are no cycles
            key = by_id[key.replaces]
            yield key

    return {old.id: key for key in reversed(keys) if key.is_valid(now) for old in predecessors(key)}


def _consequence_of_revoking(key: ApiKey, zone: tzinfo) -> str:
    """Return a translated warning. It includes the last use, which shows whether a program still needs the key."""
    warning = Message(
        "Programs that use this key will stop working, and it cannot be enabled again. "
        "Its links keep working. Afterwards, you can review what it has changed."
    )
    sentences = [translate(warning)]
    if key.last_used_at:
        sentences.append(translate(Message("Last used: %(time)s."), time=local_time(key.last_used_at, zone)))
    return " ".join(sentences)


def _warning_if_unused(replacement: ApiKey | None) -> str:
    if replacement is None or replacement.last_used_at:
        return ""
    unused = Message("The new key “%(name)s” does not seem to be in use yet. A request can take a minute to show up.")
    return translate(unused, name=replacement.name)


def _replacement_form(key: ApiKey, used_names: Collection[str], today: date) -> dict[str, str]:
    """Return the form fields for a key with the same role and lifetime."""
    max_lifetime = date.max - today  # a later date would overflow
    end = str(today + min(key.expires_at - key.created_at, max_lifetime)) if key.expires_at else ""
    return {"name": _next_name(key.name, {key.name, *used_names}), "role": key.role, "end": end}


def _next_name(name: str, used_names: Collection[str]) -> str:
    """Number a name until it is unused: `ci` becomes `ci (2)`, and `ci (2)` becomes `ci (3)`."""
    match = _NUMBERED_NAME.fullmatch(name)
    stem, number = (match[1], int(match[2])) if match else (name, 1)
    while name in used_names:
        number += 1
        suffix = f" ({number})"
        name = stem[: MAX_NAME_LENGTH - len(suffix)].rstrip() + suffix
    return name


def _example(origin: str, secret: str, role: Role) -> str:
    """Return a command that creates a link with the key, or lists the links if the key may only read."""
    body = "" if role is Role.VIEWER else '{"url": "https://example.com/", "title": "Example", "tags": ["api"]}'
    return _curl(f"{origin}/api/v1/urls", secret, body)


def _curl(url: str, secret: str, body: str = "", method: str = "") -> str:
    lines = [["curl", *(["-X", method] if method else []), url], ["-H", f"X-Api-Key: {secret}"]]
    if body:
        lines += [["-H", "Content-Type: application/json"], ["-d", body]]
    return " \\\n  ".join(map(shlex.join, lines))
