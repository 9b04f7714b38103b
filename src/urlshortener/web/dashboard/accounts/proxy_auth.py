"""Signs in people who have already signed in at a reverse proxy, such as oauth2-proxy or Authelia."""

import re
from collections.abc import Mapping

from starlette.requests import Request

from urlshortener.accounts.people import People
from urlshortener.principal import PERSON_ROLES, USER_NAME_PREFIX, Principal, Role
from urlshortener.web.trusted_proxies import TrustedProxies


class ProxyAuth:
    """Reads the person and their groups from headers that only trusted proxies may send.

    Without a `header`, nobody is signed in.
    """

    def __init__(
        self,
        people: People,
        proxies: TrustedProxies,
        *,
        header: str = "",
        groups_header: str = "",
        group_roles: Mapping[str, Role] | None = None,
    ) -> None:
        self._people = people
        self._proxies = proxies
        self._header = header
        self._groups_header = groups_header
        self._group_roles = group_roles or {}

    @property
    def admits_groups(self) -> bool:
        """Whether members of some groups may sign in without an invitation."""
        return bool(self._header and self._group_roles)

    async def find(self, request: Request) -> Principal | None:
        """Return the person whom the proxy has signed in.

        Invited people keep their own role. Others get the highest role of their groups. Return None if the person has
        no role.
        """
        if not self._header or not self._proxies.is_from_proxy(request.scope):
            return None
        name = _only_value(request, self._header).lower()
        if not name:
            return None
        return await self._people.find(name) or self._by_groups(request, name)

    def _by_groups(self, request: Request, name: str) -> Principal | None:
        groups = re.split(r"\s*[,|]\s*", _only_value(request, self._groups_header))
        roles = {self._group_roles[group] for group in groups if group in self._group_roles}
        if "@" not in name:  # add a prefix, so that the name differs from those of API keys
            name = USER_NAME_PREFIX + name
        return next((Principal(name, role) for role in reversed(PERSON_ROLES) if role in roles), None)


def _only_value(request: Request, header: str) -> str:
    """Return the value of a header, or an empty string if it is repeated, because one value may be forged."""
    values = request.headers.getlist(header)
    return values[0].strip() if len(values) == 1 else ""
