"""Add an index to list the latest changes by everybody."""

from alembic import op

revision = "0031"
down_revision = "0030"


def upgrade() -> None:
    op.create_index("link_changes_by_time", "link_changes", ["changed_at", "code", "version"])
