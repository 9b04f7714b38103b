"""Add a table to PostgreSQL with the links of each tag, in the order of their creation. Triggers keep it up to date.

The GIN index of migration 0018 has no order, so a list had to read and sort all links of a tag.
"""

from alembic import op

revision = "0023"
down_revision = "0022"

_POSTGRESQL = (
    # After an older dump was restored with `pg_restore --clean`, the table and the function still exist.
    "DROP TABLE IF EXISTS links_search_tags",
    'CREATE TABLE links_search_tags (tag text COLLATE "C", created_at timestamptz, link uuid)',
    # Sequential scans are disabled, because a plan that was cached for the empty table would later read all rows.
    """
    CREATE OR REPLACE FUNCTION links_search_tags_update() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF TG_OP <> 'INSERT' THEN
        DELETE FROM links_search_tags WHERE tag = ANY (ARRAY(SELECT json_array_elements_text(old.tags::json)))
          AND created_at = old.created_at AND link = old.id;
      END IF;
      IF TG_OP <> 'DELETE' THEN
        INSERT INTO links_search_tags SELECT json_array_elements_text(new.tags::json), new.created_at, new.id
          ON CONFLICT DO NOTHING;
      END IF;
      RETURN NULL;
    END $$ SET enable_seqscan = off SET search_path FROM CURRENT
    """,
    # The triggers come before the rows: creating one blocks writes to `links` until the end of the transaction.
    """
    CREATE TRIGGER links_search_tags_insert AFTER INSERT ON links
    FOR EACH ROW WHEN (new.tags <> '[]') EXECUTE FUNCTION links_search_tags_update()
    """,
    """
    CREATE TRIGGER links_search_tags_change AFTER UPDATE OF tags, created_at OR DELETE ON links
    FOR EACH ROW EXECUTE FUNCTION links_search_tags_update()
    """,
    """
    INSERT INTO links_search_tags
    SELECT DISTINCT json_array_elements_text(tags::json), created_at, id FROM links WHERE tags <> '[]'
    """,
    "ALTER TABLE links_search_tags ADD PRIMARY KEY (tag, created_at, link)",
    "ANALYZE links_search_tags",
)


def upgrade() -> None:
    if op.get_bind().dialect.name == "postgresql":
        for statement in _POSTGRESQL:
            op.get_bind().exec_driver_sql(statement)
