"""Add a search index to PostgreSQL that has the trigrams of each link and the time of its creation.

The index of migration 0010 ignores punctuation, and cannot search only the links of a period. postgresql_search.py
describes the keys of the new index.
"""

from alembic import op

revision = "0024"
down_revision = "0023"

# After an older dump was restored with `pg_restore --clean`, the functions still exist.
_POSTGRESQL = (
    # With this high cost, the planner prefers the index to calling the function for each row of the table.
    """
    CREATE OR REPLACE FUNCTION links_search_trigrams(searched text) RETURNS bigint[]
    LANGUAGE plpgsql IMMUTABLE STRICT COST 10000 AS $$
    DECLARE
      letter text;
      trigram bigint := 0;  -- the last three code points, with 21 bits each
      trigrams bigint[] := '{}';
    BEGIN
      FOREACH letter IN ARRAY string_to_array(lower(searched COLLATE "default"), NULL) LOOP
        trigram := ((trigram & ((1::bigint << 42) - 1)) << 21) | ascii(letter);
        trigrams := trigrams || trigram;
      END LOOP;
      RETURN trigrams[3:];
    END $$
    """,
    """
    CREATE OR REPLACE FUNCTION links_search_periods(created_at timestamptz) RETURNS bigint[]
    LANGUAGE plpgsql IMMUTABLE STRICT AS $$
    DECLARE
      seconds bigint := least(greatest(floor(date_part('epoch', created_at)), 0), (1::bigint << 32) - 1);
      periods bigint[] := '{}';
    BEGIN
      FOR level IN 0..7 LOOP
        periods := periods || ((seconds >> (4 * level)) * 8 + level);
      END LOOP;
      RETURN periods;
    END $$
    """,
    # Each search reads the whole list of pending entries, so it is kept shorter than the default of 4 MB.
    """
    CREATE INDEX links_search_by_period ON links USING gin (
      links_search_trigrams(code || ' ' || coalesce(title, ' ') || ' ' || tags || ' ' || substr(target, 1, 256)),
      links_search_periods(created_at)
    ) WITH (gin_pending_list_limit = 1024)
    """,
    # With statistics, the planner would not use the index for common texts.
    "ALTER INDEX links_search_by_period ALTER COLUMN 1 SET STATISTICS 0, ALTER COLUMN 2 SET STATISTICS 0",
    # The search index also finds tags. Counting the links of each tag only needs to know which links have any.
    "CREATE INDEX links_tagged ON links (owner) WHERE deleted_at IS NULL AND tags != '[]'",
)


def upgrade() -> None:
    if op.get_bind().dialect.name == "postgresql":
        for statement in _POSTGRESQL:
            op.get_bind().exec_driver_sql(statement)
