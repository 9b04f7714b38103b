"""Authenticates API requests."""

import secrets
from typing import Any

from fastapi.security import APIKeyHeader, HTTPBearer
from starlette.types import Scope

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.errors import Unauthorized
from urlshortener.principal import ADMIN, Principal
from urlshortener.web.trusted_proxies import first_header

SECURITY_SCHEMES: dict[str, Any] = {
    scheme.scheme_name: scheme.model.model_dump(mode="json", by_alias=True, exclude_none=True)
    for scheme in (
        HTTPBearer(scheme_name="BearerAuth", description="The API key as `Authorization: Bearer`."),
        APIKeyHeader(name="X-Api-Key", scheme_name="ApiKeyAuth", description="The API key in the header `X-Api-Key`."),
    )
}
"""The two ways to send the API key, as described in the OpenAPI documents."""

_MISSING_KEY = "The API key is missing. Send it as Authorization: Bearer or X-Api-Key."
_INVALID_KEY = "The API key is wrong, expired or revoked."
_KEY_HELP = (
    "Admins create keys at /ui/keys. The built-in admin key is the setting ADMIN_TOKEN, or else the content of"
    " DATA_DIR/admin-token."
)


class ApiKeyAuth:
    """Authenticates requests by API key: the setting ADMIN_TOKEN, or a key from `api_keys`."""

    def __init__(self, admin_token: str, api_keys: ApiKeys | None = None) -> None:
        if not admin_token:
            raise ValueError("An empty API key would admit everybody.")
        self._admin_token = admin_token.encode()
        self._api_keys = api_keys

    def is_admin_token(self, text: str) -> bool:
        return secrets.compare_digest(text.encode(), self._admin_token)

    async def authenticate(self, scope: Scope) -> Principal:
        """Return who makes the request. Raises Unauthorized if the API key is missing or wrong."""
        scheme, _, bearer = (first_header(scope, b"authorization") or "").partition(" ")
        keys = (bearer.strip() if scheme.lower() == "bearer" else "", first_header(scope, b"x-api-key") or "")
        if any(map(self.is_admin_token, keys)):
            return ADMIN
        if self._api_keys is not None:
            is_read = scope["method"] in ("GET", "HEAD")
            for key in filter(None, keys):
                if (principal := await self._api_keys.find(key, is_read=is_read)) is not None:
                    return principal
        raise Unauthorized(f"{_INVALID_KEY if any(keys) else _MISSING_KEY} {_KEY_HELP}")
