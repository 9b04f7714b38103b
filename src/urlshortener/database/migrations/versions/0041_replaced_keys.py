"""Store which API key a new key replaces, so that the pages can show unfinished rotations."""

import sqlalchemy as sa
from alembic import op

revision = "0041"
down_revision = "0040"


def upgrade() -> None:
    op.add_column("api_keys", sa.Column("replaces", sa.Uuid(), nullable=True))
