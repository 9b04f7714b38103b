"""Add a SQLite index of each link's searched text and state, for counting with filters that match many links.

Reading this index is faster than reading the links. Its condition `code != ''` is always true. It only keeps SQLite
from using the index for other queries.
"""

from alembic import op

revision = "0022"
down_revision = "0021"

_SQLITE = """
CREATE INDEX links_search_text ON links (
  created_at, owner, enabled, starts_at, expires_at,
  code || ' ' || coalesce(title, ' ') || ' ' || tags || ' ' || substr(target, 1, 256)
) WHERE deleted_at IS NULL AND code != ''
"""


def upgrade() -> None:
    if op.get_bind().dialect.name == "sqlite":
        op.get_bind().exec_driver_sql(_SQLITE)
