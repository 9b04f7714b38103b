"""Rebuild the search indexes, so that they also find texts of one or two characters.

postgresql_search.py and sqlite_search.py describe these lookups. Earlier versions can use the new indexes too.
"""

from alembic import op

revision = "0028"
down_revision = "0027"

_USUAL = 'abcdefghijklmnopqrstuvwxyz0123456789 "%&,-./:=?[]_'
_TEXT = "{row}code || ' ' || coalesce({row}title, ' ') || ' ' || {row}tags || ' ' || substr({row}target, 1, 256)"

# After an older dump was restored with `pg_restore --clean`, the functions still exist.
_POSTGRESQL = (
    f"""
    CREATE OR REPLACE FUNCTION links_search_usual_trigrams(ending text) RETURNS bigint[]
    LANGUAGE sql IMMUTABLE STRICT AS $$
      SELECT ARRAY(
        SELECT (ascii(a)::bigint << 42) | (ascii(b)::bigint << 21) | ascii(c)
        FROM string_to_array('{_USUAL}', NULL) usual, unnest(usual) a, unnest(usual) b, unnest(usual) c
        WHERE c = right(ending, 1) AND (length(ending) = 1 OR b = left(ending, 1))
      )
    $$
    """,
    f"""
    CREATE OR REPLACE FUNCTION links_search_other_endings(searched text) RETURNS text[]
    LANGUAGE plpgsql IMMUTABLE STRICT COST 10000 AS $$
    DECLARE
      lowered text := lower(searched COLLATE "default");
      letter text;
      previous text := '';
      usual_in_a_row integer := 0;
      endings text[] := '{{}}';
    BEGIN
      -- Most of the text usually comes after the last unusual character, and has no such endings.
      lowered := left(lowered, length(rtrim(lowered, '{_USUAL}')) + 2);
      FOREACH letter IN ARRAY string_to_array(lowered, NULL) LOOP
        usual_in_a_row := CASE WHEN strpos('{_USUAL}', letter) > 0 THEN usual_in_a_row + 1 ELSE 0 END;
        IF usual_in_a_row < 3 THEN
          endings := endings || ARRAY[letter, previous || letter];
        END IF;
        previous := letter;
      END LOOP;
      RETURN endings;
    END $$
    """,
    # Except for the third column, this is the index of migration 0024.
    f"""
    CREATE INDEX links_search ON links USING gin (
      links_search_trigrams({_TEXT.format(row="")}),
      links_search_periods(created_at),
      links_search_other_endings({_TEXT.format(row="")})
    ) WITH (gin_pending_list_limit = 1024)
    """,
    *(f"ALTER INDEX links_search ALTER COLUMN {number} SET STATISTICS 0" for number in (1, 2, 3)),
)

_OLD, _NEW, _ALL = (_TEXT.format(row=row) + " || '  '" for row in ("old.", "new.", ""))
_ADD = f"INSERT INTO links_search(rowid, text) VALUES (new.rowid, {_NEW});"
_REMOVE = f"INSERT INTO links_search(links_search, rowid, text) VALUES ('delete', old.rowid, {_OLD});"
_SQLITE = (
    "INSERT INTO links_search(links_search) VALUES ('delete-all')",
    f"INSERT INTO links_search(rowid, text) SELECT rowid, {_ALL} FROM links",
    *(f"DROP TRIGGER links_search_{event}" for event in ("insert", "update", "delete")),
    f"CREATE TRIGGER links_search_insert AFTER INSERT ON links BEGIN {_ADD} END",
    f"CREATE TRIGGER links_search_update AFTER UPDATE OF code, title, tags, target ON links BEGIN {_REMOVE} {_ADD} END",
    f"CREATE TRIGGER links_search_delete AFTER DELETE ON links BEGIN {_REMOVE} END",
    "CREATE VIRTUAL TABLE links_search_trigrams USING fts5vocab(links_search, instance)",
)


def upgrade() -> None:
    for statement in _POSTGRESQL if op.get_bind().dialect.name == "postgresql" else _SQLITE:
        op.get_bind().exec_driver_sql(statement)
