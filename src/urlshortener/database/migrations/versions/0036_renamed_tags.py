"""Add the table with the previous names of tags."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise

revision = "0036"
down_revision = "0035"


def upgrade() -> None:
    op.execute("DROP TABLE IF EXISTS renamed_tags")  # it remains if an older dump is restored with `--clean`
    op.create_table(
        "renamed_tags",
        sa.Column("space", Bytewise, nullable=False),
        sa.Column("old_name", Bytewise, nullable=False),
        sa.Column("new_name", Bytewise, nullable=False),
        sa.PrimaryKeyConstraint("space", "old_name", name="renamed_tags_pkey"),
    )
