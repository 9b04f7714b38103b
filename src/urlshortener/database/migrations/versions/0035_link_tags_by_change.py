"""Add a table with the links of each tag in the order of their last change. Deleted links have no rows.

Triggers keep it up to date, even while an earlier version is running. It is separate from `link_tags`, whose rows are
locked while clicks are being saved: every change of a link would have to wait for them.
"""

from alembic import op

revision = "0035"
down_revision = "0034"

# The tag comes first, so that PostgreSQL always uses all columns of the key to find a row for each of several tags.
_KEY = "PRIMARY KEY (tag, space, updated_at, id)"
_UPDATE = "UPDATE OF tags, owner, updated_at, id, deleted_at"
_HAS_TAGS = "old.tags <> '[]' OR new.tags <> '[]'"
_HAS_OLD_VALUES = "space = old.owner AND updated_at = old.updated_at AND id = old.id"

_POSTGRESQL = (
    # After an older dump was restored with `pg_restore --clean`, the table and the function still exist.
    "DROP TABLE IF EXISTS link_tags_by_change",
    'CREATE TABLE link_tags_by_change (tag text COLLATE "C", space text COLLATE "C", updated_at timestamptz, id uuid)',
    # Sequential scans are disabled, because a plan that was cached for the empty table would later read all rows.
    f"""
    CREATE OR REPLACE FUNCTION link_tags_by_change_copy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF TG_OP <> 'INSERT' THEN
        DELETE FROM link_tags_by_change
          WHERE tag = ANY (ARRAY(SELECT json_array_elements_text(old.tags::json))) AND {_HAS_OLD_VALUES};
      END IF;
      IF TG_OP <> 'DELETE' AND new.deleted_at IS NULL THEN
        INSERT INTO link_tags_by_change
          SELECT json_array_elements_text(new.tags::json), new.owner, new.updated_at, new.id ON CONFLICT DO NOTHING;
      END IF;
      RETURN NULL;
    END $$ SET enable_seqscan = off SET search_path FROM CURRENT
    """,
    # The triggers come before the rows: creating one blocks writes to `links` until the end of the transaction.
    *(
        f"CREATE TRIGGER link_tags_by_change_{name} AFTER {event} ON links "
        f"FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION link_tags_by_change_copy()"
        for name, event, condition in (
            ("insert", "INSERT", "new.tags <> '[]'"),
            ("update", _UPDATE, _HAS_TAGS),
            ("delete", "DELETE", "old.tags <> '[]'"),
        )
    ),
    """
    INSERT INTO link_tags_by_change SELECT DISTINCT json_array_elements_text(tags::json), owner, updated_at, id
    FROM links WHERE tags <> '[]' AND deleted_at IS NULL
    """,
    f"ALTER TABLE link_tags_by_change ADD {_KEY}",
    "ANALYZE link_tags_by_change",
)

_ADD = """
INSERT INTO link_tags_by_change SELECT value, new.owner, new.updated_at, new.id
FROM {source} WHERE new.deleted_at IS NULL ON CONFLICT DO NOTHING;
"""
_ADD_NEW = _ADD.format(source="json_each(new.tags)")
_REMOVE = f"DELETE FROM link_tags_by_change WHERE tag IN (SELECT value FROM json_each(old.tags)) AND {_HAS_OLD_VALUES};"
_SQLITE = (
    f"CREATE TABLE link_tags_by_change (tag TEXT, space TEXT, updated_at DATETIME, id CHAR(32), {_KEY}) WITHOUT ROWID",
    _ADD.format(source="links new NOT INDEXED, json_each(new.tags)"),
    f"CREATE TRIGGER link_tags_by_change_insert AFTER INSERT ON links WHEN new.tags <> '[]' BEGIN {_ADD_NEW} END",
    f"""
    CREATE TRIGGER link_tags_by_change_update AFTER {_UPDATE} ON links WHEN {_HAS_TAGS}
    BEGIN {_REMOVE} {_ADD_NEW} END
    """,
    f"CREATE TRIGGER link_tags_by_change_delete AFTER DELETE ON links WHEN old.tags <> '[]' BEGIN {_REMOVE} END",
)


def upgrade() -> None:
    for statement in _POSTGRESQL if op.get_bind().dialect.name == "postgresql" else _SQLITE:
        op.get_bind().exec_driver_sql(statement)
