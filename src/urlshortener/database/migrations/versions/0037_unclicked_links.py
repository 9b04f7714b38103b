"""Add a table with the links that have no clicks by people, in the order of their creation. Deleted links have no rows.

Triggers keep it up to date, even while an earlier version is running. In PostgreSQL, a row can be stale, for example
if a link is restored while its first click is being saved. So lists must check each link that they find.
"""

from alembic import op

revision = "0037"
down_revision = "0036"

_KEY = "PRIMARY KEY (space, created_at, id)"
# With NOT EXISTS, PostgreSQL might read the clicks of all links in order to check a few.
_ADD = """
INSERT INTO unclicked_links SELECT owner, created_at, id FROM {links} link
WHERE deleted_at IS NULL AND coalesce((SELECT clicks FROM link_clicks WHERE code = link.code), 0) <= 0
ON CONFLICT DO NOTHING;
"""
_ADD_ALL = _ADD.format(links="links")
_ADD_BY_NEW_ID = _ADD.format(links="(SELECT * FROM links WHERE id = new.id)")
_ADD_BY_OLD_CODE = _ADD.format(links="(SELECT * FROM links WHERE code = old.code)")
_IS_OLD_LINK = "(space, created_at, id) = (old.owner, old.created_at, old.id)"
_IS_CLICKED_LINK = "(space, created_at, id) = (SELECT owner, created_at, id FROM links WHERE code = new.code)"
_HAS_CHANGED = """
(old.owner, old.created_at, old.id, old.code, old.deleted_at IS NULL)
<> (new.owner, new.created_at, new.id, new.code, new.deleted_at IS NULL)
"""


def _row_triggers(delete_template: str) -> list[tuple[str, str, str]]:
    """Return the name, the definition and the body of each trigger. The template has `{}` for a condition."""
    delete_old_link, delete_by_code = delete_template.format(_IS_OLD_LINK), delete_template.format(_IS_CLICKED_LINK)
    update = "UPDATE OF owner, created_at, id, code, deleted_at ON links"
    triggers = (
        ("update", update, _HAS_CHANGED, delete_old_link + _ADD_BY_NEW_ID),
        ("delete", "DELETE ON links", "true", delete_old_link),
        ("first_click", "INSERT ON link_clicks", "new.clicks > 0", delete_by_code),
        ("first_click_after_bots", "UPDATE ON link_clicks", "old.clicks <= 0 AND new.clicks > 0", delete_by_code),
        ("clicks_reset", "UPDATE ON link_clicks", "old.clicks > 0 AND new.clicks <= 0", _ADD_BY_OLD_CODE),
        ("clicks_deleted", "DELETE ON link_clicks", "old.clicks > 0", _ADD_BY_OLD_CODE),
    )
    return [(name, f"{event} FOR EACH ROW WHEN ({condition})", body) for name, event, condition, body in triggers]


def _postgresql() -> list[str]:
    # Skip a row that another transaction is deleting, instead of waiting. If it rolls back, the row is stale.
    unlocked_row = "SELECT ctid FROM unclicked_links WHERE {} FOR UPDATE SKIP LOCKED"
    triggers = (
        # A statement-level trigger is faster for bulk inserts.
        ("insert", "INSERT ON links REFERENCING NEW TABLE new_links", _ADD.format(links="new_links")),
        *_row_triggers(f"DELETE FROM unclicked_links WHERE ctid = ({unlocked_row});"),
    )
    # After an older dump was restored with `pg_restore --clean`, the table and the functions still exist.
    statements = [
        "DROP TABLE IF EXISTS unclicked_links",
        f'CREATE TABLE unclicked_links (space text COLLATE "C", created_at timestamptz, id uuid, {_KEY})',
    ]
    for name, definition, body in triggers:
        # Sequential scans are disabled, because a plan that was cached for an empty table would later read all rows.
        statements += [
            f"CREATE OR REPLACE FUNCTION unclicked_links_{name}() RETURNS trigger LANGUAGE plpgsql "
            f"AS $$ BEGIN {body} RETURN NULL; END $$ SET enable_seqscan = off SET search_path FROM CURRENT",
            f"CREATE TRIGGER unclicked_links_{name} AFTER {definition} EXECUTE FUNCTION unclicked_links_{name}()",
        ]
    # The triggers come before the rows: creating one blocks writes to its table until the end of the transaction.
    return [*statements, _ADD_ALL, "ANALYZE unclicked_links"]


def _sqlite() -> list[str]:
    triggers = ("insert", "INSERT ON links", _ADD_BY_NEW_ID), *_row_triggers("DELETE FROM unclicked_links WHERE {};")
    return [
        f"CREATE TABLE unclicked_links (space TEXT, created_at DATETIME, id CHAR(32), {_KEY}) WITHOUT ROWID",
        _ADD_ALL,
        *(f"CREATE TRIGGER unclicked_links_{name} AFTER {event} BEGIN {body} END" for name, event, body in triggers),
    ]


def upgrade() -> None:
    for statement in _postgresql() if op.get_bind().dialect.name == "postgresql" else _sqlite():
        op.get_bind().exec_driver_sql(statement)
