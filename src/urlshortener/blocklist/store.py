"""Stores blocked domains in the links database, and keeps a copy in each process."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import partial

from sqlalchemy import delete, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.accounts.history import AccountChange, AccountHistory, Action, record
from urlshortener.clock import utc_now
from urlshortener.database.base import Database, columns_of, fetch_all
from urlshortener.database.schema import blocked_domains
from urlshortener.errors import Forbidden, InvalidBody, Unavailable
from urlshortener.links.blocked_domains import RELOAD_SECONDS, BlockedDomains
from urlshortener.links.target_url import normalise_domain
from urlshortener.messages import Message
from urlshortener.principal import FIRST_SPACE, Principal, Role

MAX_BLOCKED_DOMAINS = 1_000  # every process reads all of them regularly; concurrent requests may exceed it slightly

_COLUMNS = blocked_domains.c


@dataclass(frozen=True, slots=True)
class BlockedDomain:
    """A domain that an admin has blocked."""

    domain: str
    blocked_at: datetime
    blocked_by: str  # the name of a principal


class BlockedDomainStore:
    """Blocks and unblocks domains, for all spaces. A change applies after the next `reload`.

    Changes are stored in the AccountHistory. Methods with a principal raise Forbidden unless it is an admin of the
    first space. They raise StoreUnavailable or OutcomeUnknown if the database does not answer.
    """

    def __init__(self, database: Database, current: BlockedDomains, now: Callable[[], datetime] = utc_now) -> None:
        self._database = database
        self._now = now
        self._reloading = asyncio.Lock()  # so that an older result cannot replace a newer one
        self.current = current

    async def reload(self) -> None:
        """Update `current` from the database."""
        async with self._reloading:
            rows = await self._database.read(partial(fetch_all, statement=select(_COLUMNS.domain)))
            self.current.in_database = frozenset(domain for (domain,) in rows)

    async def reload_regularly(self) -> None:
        """Call `reload` every RELOAD_SECONDS, until cancelled."""
        while True:
            await asyncio.sleep(RELOAD_SECONDS)
            with suppress(Unavailable):
                await self.reload()

    async def list(self, principal: Principal, limit: int, offset: int = 0) -> Sequence[BlockedDomain]:
        """Return the blocked domains, the newest first."""
        _require_admin(principal)
        statement = select(*columns_of(BlockedDomain, blocked_domains))
        statement = statement.order_by(_COLUMNS.blocked_at.desc(), _COLUMNS.domain).limit(limit).offset(offset)
        return [BlockedDomain(*row) for row in await self._database.read(partial(fetch_all, statement=statement))]

    async def block(self, principal: Principal, domain: str) -> None:
        """Reject new links to a domain and its subdomains. Does nothing if it is already blocked.

        Raises InvalidUrl if it is not a domain, and InvalidBody if too many domains are blocked.
        """
        _require_admin(principal)
        domain, now = normalise_domain(domain), self._now()
        row = asdict(BlockedDomain(domain, now, principal.name))
        insert = self._database.insert(blocked_domains, list(row)).on_conflict_do_nothing().returning(_COLUMNS.domain)
        change = AccountChange(now, principal.name, Action.DOMAIN_BLOCKED, domain)

        async def work(connection: AsyncConnection) -> bool:
            others = await connection.execute(select(func.count()).where(_COLUMNS.domain != domain))
            has_room = others.scalar_one() < MAX_BLOCKED_DOMAINS
            if has_room and await connection.scalar(insert, self._database.parameters([row])):
                await record(connection, self._database, change)
            return has_room

        if not await self._database.write(work):
            detail = Message("At most %(max)s domains can be blocked here. Unblock one first.", max=MAX_BLOCKED_DOMAINS)
            raise InvalidBody(detail, "domain")

    async def unblock(self, principal: Principal, domain: str) -> None:
        """Undo `block`. Does nothing if the domain is not blocked. Raises InvalidUrl if it is not a domain."""
        _require_admin(principal)
        domain = normalise_domain(domain)
        statement = delete(blocked_domains).where(_COLUMNS.domain == domain).returning(_COLUMNS.domain)
        change = AccountChange(self._now(), principal.name, Action.DOMAIN_UNBLOCKED, domain)

        async def work(connection: AsyncConnection) -> None:
            if await connection.scalar(statement):
                await record(connection, self._database, change)

        await self._database.write(work)

    async def find_last_block(self, principal: Principal, domain: str) -> tuple[datetime, datetime] | None:
        """Return when a domain was last blocked and unblocked, or None if it is still blocked or never was."""
        _require_admin(principal)
        changes = await AccountHistory(self._database).list(principal, domain, 2)
        times = {change.action: change.changed_at for change in changes}
        start, end = times.get(Action.DOMAIN_BLOCKED), times.get(Action.DOMAIN_UNBLOCKED)
        return (start, end) if start and end and start <= end else None


def _require_admin(principal: Principal) -> None:
    principal.require(Role.ADMIN)
    if principal.space != FIRST_SPACE:
        raise Forbidden("Only admins of the first space can manage blocked domains.")
