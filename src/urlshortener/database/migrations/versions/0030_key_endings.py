"""Store the last characters of new API keys, so that a leaked key can be recognised."""

import sqlalchemy as sa
from alembic import op

revision = "0030"
down_revision = "0029"


def upgrade() -> None:
    op.add_column("api_keys", sa.Column("ends_with", sa.Text(), nullable=True))
