"""Finds the accounts that somebody may still control, for example after their API key was stolen."""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from heapq import heappop, heappush

from urlshortener.accounts.api_keys import ApiKey, ApiKeys
from urlshortener.accounts.history import AccountHistory, Action, Grant
from urlshortener.accounts.people import People, Person
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import Principal

_MAX_FORMER_ACCOUNTS = 1_000


@dataclass(frozen=True, slots=True)
class Credentials:
    """The accounts and valid keys with which somebody can still make changes."""

    name: str
    people: Sequence[Person]
    keys: Sequence[ApiKey]  # with this name
    changed_accounts: Sequence[tuple[str, datetime]] | None
    """Other people and keys that they have created or changed, with the time. None if this cannot be read.

    The latest come first, but accounts of which only the role was changed come last.
    """


class CredentialFinder:
    """Finds out how somebody can still get access. Only admins may use it."""

    def __init__(self, people: People, keys: ApiKeys, history: AccountHistory, now: Callable[[], datetime]) -> None:
        self._people = people
        self._keys = keys
        self._history = history
        self._now = now

    async def find(self, principal: Principal, name: str) -> Credentials:
        """Return the credentials of a person or key."""
        people, keys = await self._people.list(principal), await self._keys.list(principal)
        try:
            grants = await self._grants(principal, keys)
            changed = _changed_accounts(name, grants, {*self._valid_names(people, keys)} - {name})
        except StoreUnavailable:  # an intruder must not be able to prevent an undo by making many changes
            changed = None
        return Credentials(
            name,
            [person for person in people if person.email == name],
            [key for key in keys if key.principal_name == name and key.is_valid(self._now())],
            changed,
        )

    async def names(self, principal: Principal) -> Sequence[str]:
        """Return the names of all people and valid keys."""
        return self._valid_names(await self._people.list(principal), await self._keys.list(principal))

    async def similar_names(self, principal: Principal, text: str) -> Sequence[str]:
        """Return other names that contain a text, in any case. Removed people and revoked keys come last."""
        people, keys = await self._people.list(principal), await self._keys.list(principal)
        names = [*(person.email for person in people), *(key.principal_name for key in keys)]
        with suppress(StoreUnavailable):
            names += await self._history.former_accounts(principal, _MAX_FORMER_ACCOUNTS)
        return [name for name in dict.fromkeys(names) if name != text and text.casefold() in name.casefold()]

    async def _grants(self, principal: Principal, keys: Sequence[ApiKey]) -> Sequence[Grant]:
        """Return the recorded grants and the creation of each key, which earlier versions did not record."""
        revoked = await self._keys.list_revoked(principal)
        created = (
            Grant(key.created_by, key.principal_name, Action.KEY_CREATED, key.created_at, key.created_at)
            for key in (*keys, *revoked)
        )
        return [*created, *await self._history.grants(principal)]

    def _valid_names(self, people: Sequence[Person], keys: Sequence[ApiKey]) -> Sequence[str]:
        now = self._now()
        return [*(person.email for person in people), *(key.principal_name for key in keys if key.is_valid(now))]


def _changed_accounts(name: str, grants: Iterable[Grant], valid: Container[str]) -> Sequence[tuple[str, datetime]]:
    ranked = sorted(_follow(name, grants), key=lambda grant: (grant.action != Action.ROLE_CHANGED, grant.last_at))
    by_account: dict[str, datetime] = {}
    for grant in reversed(ranked):
        by_account.setdefault(grant.account, grant.last_at)
    return [(account, at) for account, at in by_account.items() if account in valid]


def _follow(name: str, grants: Iterable[Grant]) -> Iterator[Grant]:
    """Yield the grants by a name, and those that the affected accounts have made afterwards, and so on.

    An intruder may use one key to create another, and then revoke the first.
    """
    by_author = defaultdict(list)
    for grant in grants:
        by_author[grant.changed_by].append(grant)
    affected = [(datetime.min.replace(tzinfo=UTC), name)]  # a heap, so that each is visited with its earliest time
    while affected:
        since, author = heappop(affected)
        for grant in by_author.pop(author, ()):
            if grant.last_at >= since:
                heappush(affected, (max(since, grant.first_at), grant.account))
                yield grant
