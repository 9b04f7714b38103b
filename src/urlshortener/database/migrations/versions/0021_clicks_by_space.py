"""Add the space to the total clicks of each link, so that the links of a space can be ranked without a join."""

import sqlalchemy as sa
from alembic import op

from urlshortener.database.schema import Bytewise

revision = "0021"
down_revision = "0020"


def upgrade() -> None:
    op.add_column("link_clicks", sa.Column("space", Bytewise, nullable=False, server_default=sa.text("''")))
    op.execute("UPDATE link_clicks SET space = owner FROM links WHERE links.code = link_clicks.code AND owner <> ''")
    op.create_index("link_clicks_space", "link_clicks", ["space", "clicks", "code"])
