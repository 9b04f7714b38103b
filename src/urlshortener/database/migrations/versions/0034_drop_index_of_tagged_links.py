"""Drop the index for counting the links of each tag. The table of migration 0033 replaces it.

This is a migration of its own, because it is repeated if it does not get its lock at once.
"""

from alembic import op

revision = "0034"
down_revision = "0033"


def upgrade() -> None:
    op.drop_index("links_tagged" if op.get_bind().dialect.name == "postgresql" else "links_tags")
