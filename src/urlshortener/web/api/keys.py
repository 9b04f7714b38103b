"""The API routes for API keys."""

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Literal
from uuid import UUID

from fastapi import APIRouter
from pydantic import Field
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.accounts.api_keys import ApiKey, ApiKeys
from urlshortener.errors import NotFound
from urlshortener.principal import Role
from urlshortener.web.api.problem_schema import problems
from urlshortener.web.api.request_body import RequestBody
from urlshortener.web.api.route import api_router
from urlshortener.web.api.schemas import Time

PATH = "/api/v1/keys"

_RoleName = Annotated[
    Literal["viewer", "creator", "editor", "admin"],
    Field(
        description="viewer: only read. creator: only create links. editor: read, create and change links and tags."
        " admin: also manage people and keys."
    ),
]


class KeyCreate(RequestBody):
    """A new API key."""

    name: Annotated[str, Field(description="Who or what uses the key. 1 to 64 characters.", examples=["newsletter"])]
    role: _RoleName = "editor"
    expires_at: Annotated[Time | None, Field(description="When the key stops working. null: never.")] = None


class KeyUpdate(RequestBody):
    """A new role for an API key."""

    role: _RoleName


@dataclass(frozen=True, slots=True)
class Key:
    """An API key, without its secret."""

    id: UUID
    name: str
    role: str
    created_at: datetime
    created_by: str
    expires_at: datetime | None
    last_used_at: Annotated[datetime | None, Field(description="Up to a minute old.")]
    ends_with: Annotated[
        str | None, Field(description="The last four characters of the secret. null for keys that predate this field.")
    ]

    @classmethod
    def of(cls, key: ApiKey) -> "Key":
        return cls(
            key.id, key.name, key.role, key.created_at, key.created_by, key.expires_at, key.last_used_at, key.ends_with
        )


@dataclass(frozen=True, slots=True)
class NewKey:
    """A new API key with its secret."""

    key: Annotated[str, Field(description="The secret to send with requests. It cannot be read again.")]
    details: Key


@dataclass(frozen=True, slots=True)
class KeyList:
    """All API keys that are not revoked, the newest first."""

    items: list[Key]


def keys_router(keys: ApiKeys) -> APIRouter:
    """Return the routes below /api/v1/keys. All of them require the role admin."""
    router = api_router(PATH, "keys")

    @router.get("", responses=problems(401, 422, 503))
    async def list_keys(request: Request) -> KeyList:
        """List the API keys."""
        return KeyList([Key.of(key) for key in await keys.list(request.state.principal)])

    @router.post("", status_code=201, responses=problems(400, 401, 413, 415, 422, 503))
    async def create_key(request: Request, body: KeyCreate) -> NewKey:
        """Create an API key."""
        key, secret = await keys.create(request.state.principal, body.name, Role(body.role), body.expires_at)
        return NewKey(secret, Key.of(key))

    @router.patch("/{id}", responses=problems(400, 401, 404, 413, 415, 422, 503))
    async def update_key(request: Request, id: UUID, body: KeyUpdate) -> Key:
        """Change the role of an API key. The change takes effect within a second.

        Creators have their own idempotency keys. So after a change to or from `creator`, repeating an earlier request
        may create a second link.
        """
        key = await keys.change_role(request.state.principal, id, Role(body.role))
        if key is None:
            raise NotFound("There is no such API key.")
        return Key.of(key)

    @router.delete("/{id}", status_code=204, response_class=Response, responses=problems(401, 404, 422, 503))
    async def revoke_key(request: Request, id: UUID) -> None:
        """Revoke an API key. It stops working within a second."""
        if not await keys.revoke(request.state.principal, id):
            raise NotFound("There is no such API key.")

    return router
