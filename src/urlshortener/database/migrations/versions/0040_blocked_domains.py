"""Add the table with the domains that admins have blocked on the pages."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise, UtcTime

revision = "0040"
down_revision = "0039"


def upgrade() -> None:
    op.execute("DROP TABLE IF EXISTS blocked_domains")  # it remains if an older dump is restored with `--clean`
    op.create_table(
        "blocked_domains",
        sa.Column("domain", Bytewise, nullable=False),
        sa.Column("blocked_at", UtcTime(), nullable=False),
        sa.Column("blocked_by", sa.Text(), nullable=False),
        sa.PrimaryKeyConstraint("domain", name="blocked_domains_pkey"),
    )
