"""Add an index of tags to SQLite, which cannot index the items of a list. Triggers keep a table up to date instead."""

from alembic import op

revision = "0020"
down_revision = "0019"

_ADD = "INSERT OR IGNORE INTO links_search_tags SELECT value, new.rowid FROM json_each(new.tags);"
_REMOVE = "DELETE FROM links_search_tags WHERE tag IN (SELECT value FROM json_each(old.tags)) AND link = old.rowid;"
_SQLITE = (
    "CREATE TABLE links_search_tags (tag TEXT, link INTEGER, PRIMARY KEY (tag, link)) WITHOUT ROWID",
    "INSERT OR IGNORE INTO links_search_tags SELECT value, links.rowid FROM links, json_each(tags) WHERE tags != '[]'",
    f"CREATE TRIGGER links_search_tags_insert AFTER INSERT ON links WHEN new.tags != '[]' BEGIN {_ADD} END",
    f"CREATE TRIGGER links_search_tags_update AFTER UPDATE OF tags ON links BEGIN {_REMOVE} {_ADD} END",
    f"CREATE TRIGGER links_search_tags_delete AFTER DELETE ON links BEGIN {_REMOVE} END",
)


def upgrade() -> None:
    if op.get_bind().dialect.name == "sqlite":
        for statement in _SQLITE:
            op.get_bind().exec_driver_sql(statement)
