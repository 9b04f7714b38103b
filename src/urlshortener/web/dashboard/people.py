"""The page on which admins invite people, change their roles and remove them."""

from collections.abc import Mapping

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.people import People
from urlshortener.errors import InvalidBody, InvalidRequest
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role
from urlshortener.web.dashboard import HOME, PEOPLE
from urlshortener.web.dashboard.forms import parse_id, read_form
from urlshortener.web.dashboard.labels import ROLE_NAMES
from urlshortener.web.dashboard.link_form import error_messages
from urlshortener.web.dashboard.render import redirect, render
from urlshortener.web.dashboard.sign_in import INVITATION
from urlshortener.web.public_url import PublicUrl

_ROLES = {
    Role.EDITOR: Message("Editor: create and change links"),
    Role.VIEWER: Message("Viewer: only read"),
    Role.ADMIN: Message("Admin: everything, also people and keys"),
}


class PeoplePages:
    """Lists the people. The link of a new invitation is shown only once."""

    def __init__(self, people: People, public_url: PublicUrl) -> None:
        self._people = people
        self._public_url = public_url

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show all people, and a form to invite one."""
        return await self._page(principal, {}, saved=request.query_params.get("saved", ""))

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Invite or remove a person, or change their role."""
        form = await read_form(request)
        role = Role(form["role"]) if form.get("role") in _ROLES else None
        if "remove" in form:
            await self._people.remove(principal, parse_id(form["remove"]))
            return redirect(PEOPLE)
        if "change" in form and role:
            person_id = parse_id(form["change"])
            await self._people.change_role(principal, person_id, role)
            me = await self._people.find(principal.name) or principal
            return redirect(f"{PEOPLE}?saved={person_id}" if me.has(Role.ADMIN) else HOME)
        try:
            email = form.get("reset") or form.get("email", "")
            known = await self._people.find(email)  # a password reset does not change the role
            if "reset" in form and not known:
                raise InvalidBody(Message("%(name)s has been removed.", name=email))
            token = await self._people.invite(principal, email, role)
        except InvalidRequest as error:
            return await self._page(principal, form, error=error)
        link = f"{self._public_url.of_page(request.scope)}{INVITATION}/{token}"
        invited = (
            Message("%(name)s, who keeps the role %(role)s", name=known.name, role=ROLE_NAMES[known.role])
            if known
            else email
        )
        return await self._page(principal, {}, link, invited)

    async def _page(
        self,
        principal: Principal,
        form: Mapping[str, str],
        link: str = "",
        invited: str = "",
        *,
        error: InvalidRequest | None = None,
        saved: str = "",  # the id of a person whose role has been changed
    ) -> Response:
        return await render(
            "people.html",
            form={"email": "", "role": Role.EDITOR, **form},
            errors=error_messages(error, ("email", "role")),
            link=link,
            invited=invited,
            saved=saved,
            people=await self._people.list(principal),
            roles=_ROLES,
        )
