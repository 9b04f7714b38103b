"""Add an index to list the changes that a person or an API key has made."""

from alembic import op

revision = "0027"
down_revision = "0026"


def upgrade() -> None:
    op.create_index("link_changes_by_name", "link_changes", ["changed_by", "changed_at", "code", "version"])
