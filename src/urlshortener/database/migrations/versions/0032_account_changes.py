"""Add the table with the history of people and API keys."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise, UtcTime

revision = "0032"
down_revision = "0031"


def upgrade() -> None:
    op.execute("DROP TABLE IF EXISTS account_changes")  # it remains if an older dump is restored with `--clean`
    op.create_table(
        "account_changes",
        sa.Column("space", Bytewise, nullable=False),
        sa.Column("changed_at", UtcTime(), nullable=False),
        sa.Column("id", Bytewise, nullable=False),
        sa.Column("changed_by", sa.Text(), nullable=False),
        sa.Column("action", sa.Text(), nullable=False),
        sa.Column("account", sa.Text(), nullable=False),
        sa.Column("role", sa.Text(), nullable=True),
        sa.PrimaryKeyConstraint("space", "changed_at", "id", name="account_changes_pkey"),
    )
    op.create_index("account_changes_by_name", "account_changes", ["changed_by", "changed_at", "id"])
    op.create_index("account_changes_by_account", "account_changes", ["account", "changed_at", "id"])
