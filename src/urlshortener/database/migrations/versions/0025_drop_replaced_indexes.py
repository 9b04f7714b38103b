"""Drop the indexes of PostgreSQL that migration 0024 replaces.

This is a migration of its own, because it is repeated if it does not get its lock at once.
"""

from alembic import op

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    if op.get_bind().dialect.name == "postgresql":
        op.execute("DROP INDEX links_search, links_tags")
