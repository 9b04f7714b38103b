"""Add the table with the stored sums of the clicks on the links with a tag."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise

revision = "0026"
down_revision = "0025"


def upgrade() -> None:
    op.execute("DROP TABLE IF EXISTS tag_sums")  # it remains if an older dump is restored with `pg_restore --clean`
    op.create_table(
        "tag_sums",
        sa.Column("tag", Bytewise, nullable=False),
        sa.Column("sums", sa.Text(), nullable=False),
        sa.PrimaryKeyConstraint("tag", name="tag_sums_pkey"),
    )
