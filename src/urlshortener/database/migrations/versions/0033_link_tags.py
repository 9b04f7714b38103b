"""Add a table with a row for each tag of each link that is not deleted, and that link's clicks.

Triggers keep it up to date, even while an earlier version is running. `LinkClicks` corrects the rows of a link that
gained a tag while its clicks were being saved.
"""

from alembic import op

revision = "0033"
down_revision = "0032"

_HAS_CHANGED = """
(old.tags <> '[]' OR new.tags <> '[]')
AND (old.tags, old.code, old.owner, old.deleted_at IS NULL) <> (new.tags, new.code, new.owner, new.deleted_at IS NULL)
"""
_IS_KEPT = "new.deleted_at IS NULL AND (new.code, new.owner) = (old.code, old.owner)"
_COPY_CLICKS = "UPDATE link_tags SET clicks = new.clicks, last_click_at = new.last_click_at WHERE code = new.code;"
_INDEXES = (
    "CREATE INDEX link_tags_most ON link_tags (space, tag, clicks, code)",
    "CREATE INDEX link_tags_latest ON link_tags (space, tag, last_click_at, code)",
)

# Sequential scans are disabled, because a plan that was cached for an empty table would later read all rows.
_FUNCTION_SETTINGS = "SET enable_seqscan = off SET search_path FROM CURRENT"
_POSTGRESQL = (
    # After an older dump was restored with `pg_restore --clean`, the table and the functions still exist.
    "DROP TABLE IF EXISTS link_tags",
    """
    CREATE TABLE link_tags (
      code text COLLATE "C", tag text COLLATE "C", space text COLLATE "C",
      clicks bigint NOT NULL, last_click_at timestamptz NOT NULL
    )
    """,
    f"""
    CREATE OR REPLACE FUNCTION link_tags_copy_tags() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF TG_OP <> 'INSERT' THEN
        DELETE FROM link_tags WHERE code = old.code AND ({_IS_KEPT} AND new.tags::jsonb ? tag) IS NOT TRUE;
      END IF;
      IF TG_OP <> 'DELETE' AND new.deleted_at IS NULL THEN
        INSERT INTO link_tags
          SELECT new.code, tag, new.owner, coalesce(clicks, 0), coalesce(last_click_at, 'epoch')
          FROM json_array_elements_text(new.tags::json) tag LEFT JOIN link_clicks ON code = new.code
          ON CONFLICT DO NOTHING;
      END IF;
      RETURN NULL;
    END $$ {_FUNCTION_SETTINGS}
    """,
    f"""
    CREATE OR REPLACE FUNCTION link_tags_copy_clicks() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF TG_OP = 'DELETE' THEN
        UPDATE link_tags SET clicks = 0, last_click_at = 'epoch' WHERE code = old.code;
      ELSE
        {_COPY_CLICKS}
      END IF;
      RETURN NULL;
    END $$ {_FUNCTION_SETTINGS}
    """,
    # The triggers come before the rows: creating one blocks writes to its table until the end of the transaction.
    *(
        f"CREATE TRIGGER link_tags_{name} AFTER {event} ON links "
        f"FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION link_tags_copy_tags()"
        for name, event, condition in (
            ("insert", "INSERT", "new.tags <> '[]'"),
            ("update", "UPDATE OF tags, code, owner, deleted_at", _HAS_CHANGED),
            ("delete", "DELETE", "old.tags <> '[]'"),
        )
    ),
    """
    CREATE TRIGGER link_tags_clicks AFTER INSERT OR UPDATE OR DELETE ON link_clicks
    FOR EACH ROW EXECUTE FUNCTION link_tags_copy_clicks()
    """,
    """
    INSERT INTO link_tags (tag, code, space, clicks, last_click_at)
    SELECT DISTINCT json_array_elements_text(tags::json), code, owner,
      coalesce(clicks, 0), coalesce(last_click_at, 'epoch')
    FROM links LEFT JOIN link_clicks USING (code) WHERE tags <> '[]' AND deleted_at IS NULL
    """,
    "ALTER TABLE link_tags ADD PRIMARY KEY (code, tag)",
    # The condition is always true. Without it, a plan for the empty table could scan these indexes for a code.
    *(f"{index} WHERE space IS NOT NULL" for index in _INDEXES),
    "ANALYZE link_tags",
)

_NEVER = "'1970-01-01 00:00:00.000000'"
_ADD = f"""
INSERT INTO link_tags SELECT new.code, value, new.owner, coalesce(clicks, 0), coalesce(last_click_at, {_NEVER})
FROM {{source}} LEFT JOIN link_clicks ON link_clicks.code = new.code WHERE new.deleted_at IS NULL
ON CONFLICT DO NOTHING;
"""
_ADD_NEW = _ADD.format(source="json_each(new.tags)")
_SQLITE = (
    """
    CREATE TABLE link_tags (
      code TEXT, tag TEXT, space TEXT NOT NULL, clicks BIGINT NOT NULL, last_click_at DATETIME NOT NULL,
      PRIMARY KEY (code, tag)
    ) WITHOUT ROWID
    """,
    _ADD.format(source="links new NOT INDEXED, json_each(new.tags)"),
    *_INDEXES,
    f"CREATE TRIGGER link_tags_insert AFTER INSERT ON links WHEN new.tags <> '[]' BEGIN {_ADD_NEW} END",
    f"""
    CREATE TRIGGER link_tags_update AFTER UPDATE OF tags, code, owner, deleted_at ON links WHEN {_HAS_CHANGED} BEGIN
      DELETE FROM link_tags WHERE code = old.code
        AND NOT ({_IS_KEPT} AND tag IN (SELECT value FROM json_each(new.tags)));
      {_ADD_NEW}
    END
    """,
    "CREATE TRIGGER link_tags_delete AFTER DELETE ON links BEGIN DELETE FROM link_tags WHERE code = old.code; END",
    f"CREATE TRIGGER link_tags_clicks_insert AFTER INSERT ON link_clicks BEGIN {_COPY_CLICKS} END",
    f"CREATE TRIGGER link_tags_clicks_update AFTER UPDATE ON link_clicks BEGIN {_COPY_CLICKS} END",
    f"""
    CREATE TRIGGER link_tags_clicks_delete AFTER DELETE ON link_clicks BEGIN
      UPDATE link_tags SET clicks = 0, last_click_at = {_NEVER} WHERE code = old.code;
    END
    """,
)


def upgrade() -> None:
    for statement in _POSTGRESQL if op.get_bind().dialect.name == "postgresql" else _SQLITE:
        op.get_bind().exec_driver_sql(statement)
