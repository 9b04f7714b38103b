"""Drop the index for counting the links of each tag. The table of migration 0033 replaces it.

This is a separate migration, so that a retry after a lock timeout does not repeat 0033.
"""

from alembic import op

revision = "0034"
down_revision = "0033"


def upgrade() -> None:
    op.drop_index("links_tagged" if op.get_bind().dialect.name == "postgresql" else "links_tags")
