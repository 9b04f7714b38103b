"""The API routes for the people who may sign in to the dashboard."""

from dataclasses import dataclass
from typing import Annotated, Literal
from uuid import UUID

from fastapi import APIRouter
from pydantic import Field
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.people import People, Person
from urlshortener.principal import Role
from urlshortener.web.api.problem_schema import OMITTED, problems
from urlshortener.web.api.request_body import RequestBody
from urlshortener.web.api.route import api_router
from urlshortener.web.dashboard.accounts.sign_in import INVITATION

PATH = "/api/v1/people"

_Role = Annotated[
    Literal["viewer", "editor", "admin"],
    Field(description="viewer: read. editor: also change links and tags. admin: also manage people and keys."),
]


class InvitationCreate(RequestBody):
    """A person to invite. A new person gets `role`, by default editor. An existing person keeps their role."""

    email: Annotated[str, Field(description="The address to sign in with.", examples=["ana@example.org"])]
    role: _Role = OMITTED


class PersonUpdate(RequestBody):
    """A new role for a person."""

    role: _Role


@dataclass(frozen=True, slots=True)
class Invitation:
    """A page on which a person can choose a password once, within 24 hours."""

    path: Annotated[str, Field(description="The path of the page, on the host of the dashboard.")]


@dataclass(frozen=True, slots=True)
class PersonList:
    """All people, sorted by e-mail address."""

    items: list[Person]


def people_router(people: People) -> APIRouter:
    """Return the routes below /api/v1/people. All of them require an admin of the first space."""
    router = api_router(PATH, "people")

    @router.get("", responses=problems(401, 404, 422, 503))
    async def list_people(request: Request) -> PersonList:
        """List the people."""
        return PersonList(list(await people.list(request.state.principal)))

    @router.post("", status_code=201, responses=problems(400, 401, 404, 413, 415, 422, 503))
    async def invite_person(request: Request, body: InvitationCreate) -> Invitation:
        """Invite a new person, or one who has forgotten their password."""
        token = await people.invite(request.state.principal, body.email, Role(body.role) if body.role else None)
        return Invitation(f"{INVITATION}/{token}")

    @router.patch("/{id}", responses=problems(400, 401, 404, 413, 415, 422, 503))
    async def update_person(request: Request, id: UUID, body: PersonUpdate) -> Person:
        """Change the role of a person."""
        return await people.change_role(request.state.principal, id, Role(body.role))

    @router.delete("/{id}", status_code=204, response_class=Response, responses=problems(401, 404, 422, 503))
    async def remove_person(request: Request, id: UUID) -> None:
        """Remove a person, and end their sessions. The request can be repeated."""
        await people.remove(request.state.principal, id)

    return router
