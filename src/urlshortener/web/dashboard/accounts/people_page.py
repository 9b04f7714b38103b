"""The page on which admins invite people, change their roles and remove them."""

from collections.abc import Collection, Mapping
from typing import NamedTuple
from urllib.parse import urlencode
from uuid import UUID

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.accounts.people import People, Person, normalise_email
from urlshortener.errors import InvalidBody, InvalidRequest, NotFound
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.dashboard import HOME, PEOPLE
from urlshortener.web.dashboard.accounts.sign_in import INVITATION
from urlshortener.web.dashboard.forms import COUNT, parse_id, read_fields
from urlshortener.web.dashboard.labels import PERSON_ROLE_DESCRIPTIONS, ROLE_NAMES
from urlshortener.web.dashboard.link_form import error_messages
from urlshortener.web.dashboard.render import (
    ask_to_confirm,
    reader_zone,
    redirect,
    render,
    return_fields,
    return_url,
)
from urlshortener.web.public_url import PublicUrl

_MAX_OFFERED_KEYS = 20  # in the confirmation of a removal


class _Invitation(NamedTuple):
    link: str
    email: str
    role_note: Message
    is_repeated: bool  # whether the person was invited before


class PeoplePages:
    """Lists the people. The link of a new invitation is shown only once."""

    def __init__(
        self,
        people: People,
        keys: ApiKeys,
        credentials: CredentialFinder,
        public_url: PublicUrl,
        *,
        admits_groups: bool,
    ) -> None:
        self._people = people
        self._keys = keys
        self._credentials = credentials
        self._admits_groups = admits_groups
        self._public_url = public_url

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show all people, and a form to invite one. The query parameter `role` preselects a role."""
        query = request.query_params
        form = {"role": query["role"]} if query.get("role") in PERSON_ROLE_DESCRIPTIONS else {}
        return await self._page(
            request, principal, form, saved=query.get("saved", ""), removed=query.get("removed", "")
        )

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Invite or remove a person, or change their role. With the field `own`, open the invitation at once."""
        fields = await read_fields(request)
        form = dict(fields)
        role = Role(form["role"]) if form.get("role") in PERSON_ROLE_DESCRIPTIONS else None
        if "remove" in form:
            key_ids = {parse_id(text) for name, text in fields if name == "revoke"}
            return await self._remove(request, principal, form, key_ids)
        if "change" in form and role:
            return await self._change_role(principal, parse_id(form["change"]), role, is_confirmed="confirmed" in form)
        try:
            email = form.get("reset") or form.get("email", "")
            known = await self._people.find(email)  # a password reset does not change the role
            if "reset" in form and not known:
                raise InvalidBody(Message("%(name)s has been removed.", name=email))
            token = await self._people.invite(principal, email, role)
        except InvalidRequest as error:
            return await self._page(request, principal, form, error=error)
        if "own" in form and not known:
            return redirect(f"{INVITATION}/{token}")
        link = f"{self._public_url.of_page(request.scope)}{INVITATION}/{token}"
        role_note = (
            Message("This person keeps the role %(role)s.", role=ROLE_NAMES[known.role])
            if known
            else Message("This person gets the role %(role)s.", role=ROLE_NAMES[role or Role.EDITOR])
        )
        invitation = _Invitation(link, normalise_email(email), role_note, is_repeated=bool(known))
        return await self._page(request, principal, {"role": role} if role is Role.VIEWER else {}, invitation)

    async def _remove(
        self, request: Request, principal: Principal, form: Mapping[str, str], key_ids: Collection[UUID]
    ) -> Response:
        """Remove a person after a confirmation, and revoke the chosen keys. Return to the page that sent the form."""
        person = await self._find(principal, parse_id(form["remove"]))
        if person is None and key_ids:
            raise NotFound(Message("This person has already been removed. Check their keys on the page “API keys”."))
        if person is None:
            return redirect(PEOPLE)
        if "confirmed" not in form:
            return await self._ask_to_remove(request, principal, person, form)
        # The keys come first, so that the form can be sent again after an error.
        count = await self._keys.revoke_created_by(principal, person.email, key_ids)
        await self._people.remove(principal, person.id)
        if form.get("since"):
            return redirect(f"{return_url(person.email, form)}&removed=1&revoked={count}")
        result = {"removed": person.email, **({"revoked": count} if count else {})}
        return redirect(return_url(person.email, form) or f"{PEOPLE}?{urlencode(result)}")

    async def _ask_to_remove(
        self, request: Request, principal: Principal, person: Person, form: Mapping[str, str]
    ) -> Response:
        is_me = person.email == principal.name
        keys = await self._keys.list_created_by(principal, person.email)
        return await render(
            "remove_person.html",
            person=person,
            is_me=is_me,
            keys=keys[:_MAX_OFFERED_KEYS],
            credentials=None if is_me else await self._credentials.find(principal, person.email),
            fields=return_fields(form),
            cancel_url=return_url(person.email, form) or PEOPLE,
            zone=reader_zone(request),
        )

    async def _change_role(self, principal: Principal, person_id: UUID, role: Role, *, is_confirmed: bool) -> Response:
        person = await self._find(principal, person_id)
        gives_up_admin = person is not None and person.email == principal.name and role is not Role.ADMIN
        if gives_up_admin and not is_confirmed:
            question, consequence = (
                Message("Change your own role?"),
                Message("You will no longer be able to manage people or keys."),
            )
            return await ask_to_confirm(
                PEOPLE, {"change": person_id, "role": role}, question, consequence, Message("Save")
            )
        await self._people.change_role(principal, person_id, role)
        return redirect(HOME if gives_up_admin else f"{PEOPLE}?saved={person_id}")

    async def _find(self, principal: Principal, person_id: UUID) -> Person | None:
        return next((person for person in await self._people.list(principal) if person.id == person_id), None)

    async def _page(
        self,
        request: Request,
        principal: Principal,
        form: Mapping[str, str],
        invitation: _Invitation | None = None,
        *,
        error: InvalidRequest | None = None,
        saved: str = "",  # the id of a person whose role has been changed
        removed: str = "",  # the e-mail address of a person who has just been removed
    ) -> Response:
        people, revoked = await self._people.list(principal), request.query_params.get("revoked", "")
        return await render(
            "people.html",
            form={"email": "", "role": Role.EDITOR, **form},
            errors=error_messages(error, ("email", "role")),
            invitation=invitation,
            saved=saved,
            removed=removed,
            revoked_count=int(revoked) if COUNT.fullmatch(revoked) else 0,
            credentials=removed and await self._credentials.find(principal, removed),
            has_old_password=invitation and any(each.has_password for each in people if each.email == invitation.email),
            people=people,
            invitation_expiries=await self._people.invitation_expiries(principal),
            last_uses=await self._people.last_uses(principal),
            origin=self._public_url.of_page(request.scope),
            public_origin=self._public_url.of(request.scope),
            zone=reader_zone(request),
            roles=PERSON_ROLE_DESCRIPTIONS,
            admits_groups=self._admits_groups,
        )
