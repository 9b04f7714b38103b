"""SQL statements that store and read the history of links."""

from collections.abc import Collection, Mapping, Sequence
from itertools import groupby
from typing import Any

import msgspec
from sqlalchemy import Row, Select, and_, select, true, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.database.schema import link_changes, links, without_index
from urlshortener.links.history import ActivityEntry, ChangeCursor, LinkChange, LinkHistory, changed_fields
from urlshortener.links.link import PURGED_TARGET, Link

_HISTORY_COLUMNS = links.c.created_at, links.c.created_by, *link_changes.c
_IS_NOT_PURGED = links.c.target != PURGED_TARGET
_FIRST_CHANGED_VERSION = 2

_decode = msgspec.json.Decoder(dict[str, tuple[Any, Any]]).decode


async def record_changes(
    connection: AsyncConnection, database: Database, before: Sequence[Link], after: Sequence[Link], changed_by: str
) -> None:
    """Store how links have changed, with one statement. Links whose fields have not changed are left out."""
    rows = [
        {
            "code": new.code,
            "version": new.version,
            "changed_at": new.updated_at,
            "changed_by": changed_by,
            "changes": msgspec.json.encode(fields).decode(),
        }
        for old, new in zip(before, after, strict=True)
        if (fields := changed_fields(old, new))
    ]
    if rows:
        await connection.execute(database.insert(link_changes, list(rows[0])), database.parameters(rows))


async def read_history(
    connection: AsyncConnection, code: str, limit: int, before: int | None, space: str
) -> LinkHistory | None:
    """Return the newest changes of a link, or None if the space never had this link, or it was purged."""
    rows = (await connection.execute(_history_statement(code, limit + 1, before, space))).all()
    if not rows:
        return None
    changes = [_change_of(row) for row in rows[:limit] if row.version is not None]
    return LinkHistory(
        rows[0].created_at, rows[0].created_by, changes, changes[-1].version if len(rows) > limit else None
    )


async def read_histories(
    connection: AsyncConnection, database: Database, codes: Collection[str], versions: int, space: str
) -> Mapping[str, LinkHistory]:
    """Return the changes in the latest versions of several links, by code."""
    is_recent = and_(link_changes.c.code == links.c.code, link_changes.c.version > links.c.version - versions)
    statement = (
        select(links.c.code.label("link"), links.c.version.label("latest"), *_HISTORY_COLUMNS)
        .select_from(links.outerjoin(link_changes, is_recent))
        .where(database.any_of(links.c.code, codes), without_index(links.c.space == space), _IS_NOT_PURGED)
        .order_by(links.c.code, link_changes.c.version.desc())
    )
    histories = {}
    for code, group in groupby(await connection.execute(statement), lambda row: row.link):
        link, *_ = rows = list(group)
        changes = [_change_of(row) for row in rows if row.version is not None]
        oldest = link.latest - versions + 1
        histories[code] = LinkHistory(
            link.created_at, link.created_by, changes, oldest if oldest > _FIRST_CHANGED_VERSION else None
        )
    return histories


async def read_activity(
    connection: AsyncConnection, name: str, limit: int, before: ChangeCursor | None, space: str
) -> Sequence[ActivityEntry]:
    """Return the newest changes that a principal has made to the links of a space."""
    changes = link_changes.c
    key = changes.changed_at, changes.code, changes.version
    statement = (
        select(links.c.deleted_at, *changes)
        .join_from(link_changes, links, changes.code == links.c.code)
        .where(changes.changed_by == name, without_index(links.c.space == space))
        .where(true() if before is None else tuple_(*key) < tuple(before))
        .order_by(*(column.desc() for column in key))
        .limit(limit)
    )
    rows = await connection.execute(statement)
    return [ActivityEntry(row.code, row.deleted_at is not None, _change_of(row)) for row in rows]


def _change_of(row: Row[*tuple[Any, ...]]) -> LinkChange:
    return LinkChange(row.version, row.changed_at, row.changed_by, _decode(row.changes))


def _history_statement(code: str, limit: int, before: int | None, space: str) -> Select[*tuple[Any, ...]]:
    """Select a row for each change, or a single row without a version if there are no changes."""
    changes = link_changes.c
    is_selected = and_(changes.code == links.c.code, true() if before is None else changes.version < before)
    return (
        select(*_HISTORY_COLUMNS)
        .select_from(links.outerjoin(link_changes, is_selected))
        .where(links.c.code == code, links.c.space == space, _IS_NOT_PURGED)
        .order_by(changes.version.desc())
        .limit(limit)
    )
