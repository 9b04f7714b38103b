"""Add the table with the name, logo and color on the pages for visitors."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise

revision = "0038"
down_revision = "0037"


def upgrade() -> None:
    op.execute("DROP TABLE IF EXISTS brands")  # it remains if an older dump is restored with `--clean`
    op.create_table(
        "brands",
        sa.Column("space", Bytewise, nullable=False),
        sa.Column("name", sa.Text(), nullable=False),
        sa.Column("logo", sa.Text(), nullable=False),
        sa.Column("color", sa.Text(), nullable=False),
        sa.PrimaryKeyConstraint("space", name="brands_pkey"),
    )
