"""SQL statements that store and read the history of links."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from typing import Any

import msgspec
from sqlalchemy import Integer, Row, Select, and_, exists, func, literal_column, select, true, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, Rows, fetch_all
from urlshortener.database.schema import link_changes, links, without_index
from urlshortener.links.history import (
    ActivityEntry,
    ActivityFilter,
    ChangeCursor,
    LinkChange,
    LinkHistory,
    changed_fields,
)
from urlshortener.links.link import PURGED_TARGET, Link
from urlshortener.links.sql_selection import IS_NOT_DELETED, IS_RESTORABLE
from urlshortener.links.sql_tags import read_renames

_HISTORY_COLUMNS = links.c.created_at, links.c.created_by, *link_changes.c
_IS_NOT_PURGED = links.c.target != PURGED_TARGET
_CURSOR = attrgetter(*ChangeCursor._fields)
_OTHER = link_changes.alias("other")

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
    history = _history_of(rows, limit)
    return replace(history, renamed_tags=await read_renames(connection, space, _replaced_tags([history])))


async def read_histories(
    connection: AsyncConnection, database: Database, codes: Collection[str], limit: int, space: str
) -> Mapping[str, LinkHistory]:
    """Like `read_history`, for several links. The result is by code."""
    newest = select(_OTHER.c.version).where(_OTHER.c.code == links.c.code).order_by(_OTHER.c.version.desc())
    oldest_read = func.coalesce(newest.offset(limit).limit(1).correlate(links).scalar_subquery(), 0)
    is_recent = and_(link_changes.c.code == links.c.code, link_changes.c.version >= oldest_read)
    statement = (
        select(links.c.code.label("link"), *_HISTORY_COLUMNS)
        .select_from(links.outerjoin(link_changes, is_recent))
        .where(database.any_of(links.c.code, codes), without_index(links.c.space == space), _IS_NOT_PURGED)
        .order_by(links.c.code, link_changes.c.version.desc())
    )
    by_link = groupby(await connection.execute(statement), lambda row: row.link)
    histories = {code: _history_of(list(rows), limit) for code, rows in by_link}
    renamed = await read_renames(connection, space, _replaced_tags(histories.values()))
    return {code: replace(history, renamed_tags=renamed) for code, history in histories.items()}


def _replaced_tags(histories: Iterable[LinkHistory]) -> set[str]:
    return {tags[0] for history in histories for change in history.changes if (tags := change.replaced_tag)}


async def read_activity(
    connection: AsyncConnection, selection: ActivityFilter, limit: int, before: ChangeCursor | None, space: str
) -> Sequence[ActivityEntry]:
    """Return the newest changes and creations in a space."""
    changes = select(link_changes).join(links, link_changes.c.code == links.c.code)
    creations = select(
        links.c.code,
        literal_column("1", Integer).label("version"),
        links.c.created_at.label("changed_at"),
        links.c.created_by.label("changed_by"),
        literal_column("'{}'").label("changes"),
    )
    # The index of creators has all links. Otherwise, deleted links are in an index of their own.
    states = [IS_NOT_DELETED, IS_RESTORABLE] if selection.name is None else [_IS_NOT_PURGED]
    rows: Rows = []
    for statement in (changes, *map(creations.where, states)):
        selected = _select_entries(statement, selection, before).where(without_index(links.c.space == space))
        rows = sorted([*rows, *await fetch_all(connection, selected.limit(limit))], key=_CURSOR, reverse=True)[:limit]
        if len(rows) == limit:  # the remaining statements need not read older entries
            selection = replace(selection, since=rows[-1].changed_at)
    return [ActivityEntry(row.code, _change_of(row)) for row in rows]


def _select_entries(
    statement: Select[*tuple[Any, ...]], selection: ActivityFilter, before: ChangeCursor | None
) -> Select[*tuple[Any, ...]]:
    """Filter and sort a statement that has the columns of `link_changes`."""
    entry = statement.selected_columns
    if selection.name is not None:
        statement = statement.where(entry.changed_by == selection.name)
    if selection.code is not None:
        statement = statement.where(entry.code == selection.code)
    if selection.since is not None:
        statement = statement.where(entry.changed_at >= selection.since)
    if selection.only_latest:
        is_later = _OTHER.c.code == entry.code, _OTHER.c.version > entry.version
        statement = statement.where(~exists().where(*is_later, without_index(_OTHER.c.changed_by == entry.changed_by)))
    if before is not None:  # the first condition is for the indexes of `links`, which do not contain the code
        is_before = tuple_(entry.changed_at, entry.code, entry.version) < tuple(before)
        statement = statement.where(entry.changed_at <= before.changed_at, is_before)
    return statement.order_by(entry.changed_at.desc(), entry.code.desc(), entry.version.desc())


def _history_of(rows: Sequence[Row[*tuple[Any, ...]]], limit: int) -> LinkHistory:
    """`rows` has one more row than `limit` if there is a next page."""
    changes = [_change_of(row) for row in rows[:limit] if row.version is not None]
    return LinkHistory(
        rows[0].created_at, rows[0].created_by, changes, changes[-1].version if len(rows) > limit else None
    )


def _change_of(row: Row[*tuple[Any, ...]]) -> LinkChange:
    return LinkChange(row.version, row.changed_at, row.changed_by or "", _decode(row.changes))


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
