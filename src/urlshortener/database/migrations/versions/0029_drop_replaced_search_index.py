"""Drop the search index of PostgreSQL that migration 0028 replaces.

This is a migration of its own, because it is repeated if it does not get its lock at once.
"""

from alembic import op

revision = "0029"
down_revision = "0028"


def upgrade() -> None:
    if op.get_bind().dialect.name == "postgresql":
        op.execute("DROP INDEX links_search_by_period")
