"""The additional tables of the export for an audit: who has access, and who did what."""

from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass
from operator import attrgetter

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.blocklist.store import MAX_BLOCKED_DOMAINS, BlockedDomainStore
from urlshortener.principal import ADMIN, Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_cell
from urlshortener.web.csv_export import Rows
from urlshortener.web.dashboard.activity.page import ActivityPage
from urlshortener.web.zip_stream import Table

README = """\

For the audit, with times in UTC:

activity.csv         Who created or changed each link, person and API key, and when.
people.csv           The people with their roles and invitations, and the built-in admin.
api-keys.csv         All API keys without their secrets. Only the 1,000 most recently revoked ones are included.
blocked-domains.csv  The domains that were blocked on the pages.

- "admin" is the built-in admin, also in activity.csv. Anybody who knows ADMIN_TOKEN or can run commands on the server
  can act as this admin.
- "last_active_at" is only known for personal accounts that are signed in.
- Groups of a single sign-on and a file of blocked domains are configured on the server. They are not listed here.
"""

_PERSON_COLUMNS = "name", "role", "status", "invitation_expires_at", "last_active_at"
_DOMAIN_COLUMNS = "domain", "blocked_at", "blocked_by"
_KEY_COLUMNS = "name", "role", "created_at", "created_by", "expires_at", "last_used_at", "revoked_at"


@dataclass(frozen=True, slots=True)
class AuditTables:
    """Reads the tables. Only admins may do so."""

    activity: ActivityPage
    people: People
    api_keys: ApiKeys
    blocked_domains: BlockedDomainStore

    async def read(self, principal: Principal) -> Sequence[Table]:
        """Read the small tables now. The activity is read while it is sent. Raises Forbidden or Unavailable."""
        keys = [*await self.api_keys.list(principal), *await self.api_keys.list_revoked(principal)]
        domains = await self.blocked_domains.list(principal, 2 * MAX_BLOCKED_DOMAINS)  # the limit is not exact
        return (
            _table("people", _PERSON_COLUMNS, await self._people_rows(principal)),
            _table("api-keys", _KEY_COLUMNS, map(attrgetter(*_KEY_COLUMNS), keys)),
            _table("blocked-domains", _DOMAIN_COLUMNS, map(attrgetter(*_DOMAIN_COLUMNS), domains)),
            self.activity.as_table(principal),
        )

    async def _people_rows(self, principal: Principal) -> Sequence[Sequence[object]]:
        expiries = await self.people.invitation_expiries(principal)
        last_uses = await self.people.last_uses(principal)
        rows: list[Sequence[object]] = [(ADMIN.name, ADMIN.role, "built-in", None, None)]
        for person in await self.people.list(principal):
            status = "registered" if person.has_password else "invited" if person.id in expiries else "no password"
            rows.append((person.email, person.role, status, expiries.get(person.id), last_uses.get(person.id)))
        return rows


def _table(name: str, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> Table:
    async def batches() -> AsyncIterator[Rows]:
        yield [[escape_formula(format_cell(value)) for value in row] for row in rows]

    return Table(name, columns, batches())
