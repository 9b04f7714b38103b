"""Add a table with the links that have no clicks by people, in the order of their creation. Deleted links have no rows.

Triggers keep it up to date, even while an earlier version is running. In PostgreSQL, they do not wait for a row that
is locked. So concurrent transactions can leave an extra row, and lists must check each link that they find.
"""

from alembic import op

revision = "0037"
down_revision = "0036"

_KEY = "PRIMARY KEY (space, created_at, id)"
_ADD = """
INSERT INTO unclicked_links SELECT {link}.owner, {link}.created_at, {link}.id {rows}
{link}.deleted_at IS NULL AND NOT EXISTS (SELECT 1 FROM link_clicks WHERE code = {link}.code AND clicks > 0)
ON CONFLICT DO NOTHING;
"""
_ADD_ALL = _ADD.format(link="links", rows="FROM links WHERE")
_ADD_NEW_LINK = _ADD.format(link="new", rows="WHERE")
_ADD_BY_CODE = _ADD.format(link="links", rows="FROM links WHERE links.code = old.code AND")
_IS_OLD_LINK = "(space, created_at, id) = (old.owner, old.created_at, old.id)"
_HAS_NEW_CODE = "(space, created_at, id) = (SELECT owner, created_at, id FROM links WHERE code = new.code)"
_HAS_CHANGED = """
(old.owner, old.created_at, old.id, old.code, old.deleted_at IS NULL)
<> (new.owner, new.created_at, new.id, new.code, new.deleted_at IS NULL)
"""


def _triggers(remove: str) -> list[tuple[str, str, str, str]]:
    """Return the name, event, condition and statements of each trigger. `remove` deletes the row with a condition."""
    remove_old_link, remove_by_code = remove.format(_IS_OLD_LINK), remove.format(_HAS_NEW_CODE)
    update = "UPDATE OF owner, created_at, id, code, deleted_at ON links"
    return [
        ("insert", "INSERT ON links", "true", _ADD_NEW_LINK),
        ("update", update, _HAS_CHANGED, remove_old_link + _ADD_NEW_LINK),
        ("delete", "DELETE ON links", "true", remove_old_link),
        ("first_click", "INSERT ON link_clicks", "new.clicks > 0", remove_by_code),
        ("first_click_after_bots", "UPDATE ON link_clicks", "old.clicks <= 0 AND new.clicks > 0", remove_by_code),
        ("clicks_reset", "UPDATE ON link_clicks", "old.clicks > 0 AND new.clicks <= 0", _ADD_BY_CODE),
        ("clicks_deleted", "DELETE ON link_clicks", "old.clicks > 0", _ADD_BY_CODE),
    ]


def _postgresql() -> list[str]:
    unlocked_row = "SELECT ctid FROM unclicked_links WHERE {} FOR UPDATE SKIP LOCKED"
    # After an older dump was restored with `pg_restore --clean`, the table and the functions still exist.
    statements = [
        "DROP TABLE IF EXISTS unclicked_links",
        f'CREATE TABLE unclicked_links (space text COLLATE "C", created_at timestamptz, id uuid, {_KEY})',
    ]
    for name, event, condition, body in _triggers(f"DELETE FROM unclicked_links WHERE ctid = ({unlocked_row});"):
        # Sequential scans are disabled, because a plan that was cached for an empty table would later read all rows.
        statements += [
            f"CREATE OR REPLACE FUNCTION unclicked_links_{name}() RETURNS trigger LANGUAGE plpgsql "
            f"AS $$ BEGIN {body} RETURN NULL; END $$ SET enable_seqscan = off SET search_path FROM CURRENT",
            f"CREATE TRIGGER unclicked_links_{name} AFTER {event} "
            f"FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION unclicked_links_{name}()",
        ]
    # The triggers come before the rows: creating one blocks writes to its table until the end of the transaction.
    return [*statements, _ADD_ALL, "ANALYZE unclicked_links"]


def _sqlite() -> list[str]:
    return [
        f"CREATE TABLE unclicked_links (space TEXT, created_at DATETIME, id CHAR(32), {_KEY}) WITHOUT ROWID",
        _ADD_ALL,
        *(
            f"CREATE TRIGGER unclicked_links_{name} AFTER {event} WHEN {condition} BEGIN {body} END"
            for name, event, condition, body in _triggers("DELETE FROM unclicked_links WHERE {};")
        ),
    ]


def upgrade() -> None:
    for statement in _postgresql() if op.get_bind().dialect.name == "postgresql" else _sqlite():
        op.get_bind().exec_driver_sql(statement)
