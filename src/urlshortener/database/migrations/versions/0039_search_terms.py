"""Add a virtual table that lists each trigram of SQLite's search index once. It stores nothing."""

from alembic import op

revision = "0039"
down_revision = "0038"


def upgrade() -> None:
    if op.get_bind().dialect.name == "sqlite":
        op.execute("CREATE VIRTUAL TABLE links_search_terms USING fts5vocab(links_search, row)")
