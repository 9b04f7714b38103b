"""The tables that an export for an audit has in addition to links and clicks: who has access, and who did what."""

from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.blocklist.store import MAX_BLOCKED_DOMAINS, BlockedDomainStore
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_cell
from urlshortener.web.csv_export import Rows
from urlshortener.web.dashboard.activity.page import ActivityPage
from urlshortener.web.zip_stream import Table

README = """\

For the audit, with times in UTC:

activity.csv         Who created or changed each link, person and API key, and when.
people.csv           The people who may sign in, with their roles.
api-keys.csv         All API keys without their secrets. Only the 1,000 most recently revoked ones are included.
blocked-domains.csv  The domains that were blocked on the pages.

Access through ADMIN_TOKEN or the groups of a single sign-on is configured on the server, and so are the domains in
a file of blocked domains. They are not listed here.
"""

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
            _table("people", ("email", "role", "has_password"), await self.people.list(principal)),
            _table("api-keys", _KEY_COLUMNS, keys),
            _table("blocked-domains", ("domain", "blocked_at", "blocked_by"), domains),
            self.activity.as_table(principal),
        )


def _table(name: str, attributes: Sequence[str], items: Iterable[object]) -> Table:
    async def batches() -> AsyncIterator[Rows]:
        yield [[escape_formula(format_cell(getattr(item, each))) for each in attributes] for item in items]

    return Table(name, attributes, batches())
