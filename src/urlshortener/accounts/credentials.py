"""Finds the accounts that somebody may still control, for example after their API key was stolen."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from operator import itemgetter

from urlshortener.accounts.api_keys import ApiKey, ApiKeys
from urlshortener.accounts.history import AccountHistory
from urlshortener.accounts.people import People, Person
from urlshortener.principal import Principal


@dataclass(frozen=True, slots=True)
class Credentials:
    """The accounts and valid keys with which somebody can still make changes."""

    people: Sequence[Person]
    keys: Sequence[ApiKey]  # with this name
    granted: Sequence[tuple[str, datetime]]  # other people and keys that they created or changed, latest first


class CredentialFinder:
    """Finds out how somebody can still get access. Only admins may use it."""

    def __init__(self, people: People, keys: ApiKeys, history: AccountHistory, now: Callable[[], datetime]) -> None:
        self._people = people
        self._keys = keys
        self._history = history
        self._now = now

    async def find(self, principal: Principal, name: str) -> Credentials:
        """Return the credentials of a person or key."""
        people, keys = await self._read(principal)
        others = {*_names(people, keys)} - {name}
        # The history lacks the keys that earlier versions have created.
        granted = {key.principal_name: key.created_at for key in keys if key.created_by == name}
        granted |= await self._history.last_changed_by(principal, name, others)
        return Credentials(
            [person for person in people if person.email == name],
            [key for key in keys if key.principal_name == name],
            sorted(granted.items(), key=itemgetter(1), reverse=True),
        )

    async def names(self, principal: Principal) -> Sequence[str]:
        """Return the names of all people and valid keys."""
        return _names(*await self._read(principal))

    async def _read(self, principal: Principal) -> tuple[Sequence[Person], Sequence[ApiKey]]:
        people, keys = await self._people.list(principal), await self._keys.list(principal)
        return people, [key for key in keys if key.is_valid(self._now())]


def _names(people: Sequence[Person], keys: Sequence[ApiKey]) -> Sequence[str]:
    return [*(person.email for person in people), *(key.principal_name for key in keys)]
