"""Add a table for tags that exist without links, and an index of the codes that migration 0009 has marked."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise

revision = "0019"
down_revision = "0018"


def upgrade() -> None:
    op.create_table(
        "created_tags",
        sa.Column("space", Bytewise, nullable=False),
        sa.Column("name", Bytewise, nullable=False),
        sa.PrimaryKeyConstraint("space", "name", name="created_tags_pkey"),
    )
    where = sa.column("is_case_variant", sa.Boolean()).is_(True)
    op.create_index("links_case_variants", "links", ["code"], postgresql_where=where, sqlite_where=where)
    # Earlier versions could store an empty URL, and then treated the link as missing.
    op.execute("UPDATE links SET expired_url = NULL WHERE expired_url = ''")
