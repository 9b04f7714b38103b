"""Stores links in PostgreSQL or SQLite. `Database` (database/base.py) hides their differences."""

import dataclasses
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any, TypeVar

from sqlalchemy import ColumnElement, and_, delete, func, select, tuple_, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.clock import utc_now
from urlshortener.database.base import ChangeListener, Database, RowRefused, fetch_all
from urlshortener.database.schema import (
    IS_CASE_VARIANT,
    LOOKUP_CODE,
    idempotency_keys,
    link_changes,
    link_clicks,
    links,
    purged_links,
)
from urlshortener.errors import InvalidRequest, InvalidUrl, LinkChanged
from urlshortener.link_key import fold_case, is_link_key
from urlshortener.links import codes
from urlshortener.links.bulk_change import BulkChange, ChangedLinks, TagCount
from urlshortener.links.history import ActivityEntry, ActivityFilter, ChangeCursor, LinkHistory, changed_fields
from urlshortener.links.link import NO_CHANGE, PURGED_TARGET, Change, ClickTotal, Draft, Link
from urlshortener.links.repository import StoredLink
from urlshortener.links.selection import ALL, CREATED, LinkFilter, LinkPage, PageCursor
from urlshortener.links.sql_changes import lock_links, write_links
from urlshortener.links.sql_creates import KEY_LIFETIME, SqlLinkCreator
from urlshortener.links.sql_history import read_activity, read_histories, read_history, record_changes
from urlshortener.links.sql_lists import SqlLinkLists
from urlshortener.links.sql_rows import LINK_COLUMNS, later_of, link_of, safe_links
from urlshortener.links.sql_selection import IS_NOT_DELETED, IS_RESTORABLE
from urlshortener.links.sql_tags import (
    delete_tag,
    forget_tag,
    insert_tag,
    read_counts,
    read_new_name,
    read_sizes,
    read_summaries,
    read_tags,
    record_rename,
)
from urlshortener.links.tags import TagSummary
from urlshortener.links.target_url import is_safe_location
from urlshortener.messages import Message

Result = TypeVar("Result")


_MAX_READ_BY_TARGET = 3_000
_PURGED_VALUES = {column.key: None for column in links.c if column.nullable} | {"target": PURGED_TARGET, "tags": ()}


class SqlLinkRepository:
    """Implements LinkRepository with a Database."""

    def __init__(
        self,
        database: Database,
        *,
        random_code: Callable[[], str] = codes.random_code,
        now: Callable[[], datetime] = utc_now,
    ) -> None:
        self._database = database
        self._lists = SqlLinkLists(database, now)
        self._creator = SqlLinkCreator(database, random_code, now)

    async def add_many(self, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        return await self._creator.add_many(drafts)

    @property
    def has_replica(self) -> bool:
        return self._database.has_replica

    async def find_many(self, codes: Collection[str]) -> Mapping[str, Link]:
        valid_codes = [code for code in codes if is_link_key(code)]
        if not valid_codes:
            return {}
        found = await self._database.read(lambda connection: self._find(connection, valid_codes))
        return _by_code(valid_codes, safe_links(found))

    async def find_many_on_replica(self, codes: Collection[str]) -> Mapping[str, StoredLink]:
        valid_codes = [code for code in codes if is_link_key(code)]
        if not valid_codes:
            return {}

        async def work(connection: AsyncConnection) -> tuple[bool, Iterable[Link]]:
            return await self._database.is_current(connection), await self._find(connection, valid_codes)

        is_current, found = await self._database.read_replica(work)
        return {code: StoredLink(link, is_current) for code, link in _by_code(valid_codes, safe_links(found)).items()}

    async def _find(self, connection: AsyncConnection, valid_codes: Collection[str]) -> Iterable[Link]:
        keys = {*valid_codes, *map(fold_case, valid_codes)}
        return await self._database.find(connection, Link, links, LOOKUP_CODE, keys)

    async def find_by_targets(self, targets: Collection[str]) -> Sequence[Link]:
        has_target = self._database.any_of(links.c.target, targets), IS_NOT_DELETED
        statement = select(*LINK_COLUMNS).where(*has_target).limit(_MAX_READ_BY_TARGET)
        rows = await self._database.read_replica(partial(fetch_all, statement=statement))
        return safe_links(map(link_of, rows))

    async def find_case_variants(self) -> Collection[str]:
        statement = select(links.c.code).where(IS_CASE_VARIANT)
        return {row[0] for row in await self._database.read(partial(fetch_all, statement=statement))}

    async def change(
        self, code: str, change: Change, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> Link | None:
        values = _values_of(change)
        changed = await self._change(code, values, now, by, _is_live_in(space), version=version)
        return next(iter(safe_links(changed)), None)

    async def delete(
        self, code: str, now: datetime, *, space: str = "", by: str = "", version: int | None = None
    ) -> bool:
        return bool(await self._change(code, {"deleted_at": now}, now, by, _is_live_in(space), version=version))

    async def purge(self, code: str, now: datetime, *, space: str = "") -> bool:
        if not is_link_key(code):
            return False
        keys = idempotency_keys.c
        insert = self._database.insert(purged_links, ["code", "purged_at"])
        mark = insert.on_conflict_do_update(index_elements=["code"], set_={"purged_at": insert.excluded.purged_at})
        values = {**_PURGED_VALUES, "deleted_at": func.coalesce(links.c.deleted_at, now)}

        async def work(connection: AsyncConnection) -> bool:
            purged = await self._update(connection, and_(links.c.code == code, links.c.space == space), values, now)
            for link in purged:
                # This condition uses an index: a link and its key are created at the same time.
                has_expiry = keys.expires_at == link.created_at + KEY_LIFETIME
                await connection.execute(delete(idempotency_keys).where(has_expiry, keys.link_id == link.id))
                await connection.execute(delete(link_changes).where(link_changes.c.code == code))
                await connection.execute(mark, self._database.parameters([{"code": code, "purged_at": now}]))
            return bool(purged)

        return await self._database.write(work)

    async def find_purged(self, since: datetime) -> Sequence[str]:
        statement = select(purged_links.c.code).where(purged_links.c.purged_at >= since)
        return [row[0] for row in await self._database.read(partial(fetch_all, statement=statement))]

    async def restore(
        self,
        code: str,
        now: datetime,
        change: Change = NO_CHANGE,
        *,
        space: str = "",
        by: str = "",
        version: int | None = None,
    ) -> Link | None:
        values = {**_values_of(change), "deleted_at": None}
        restored = await self._change(
            code, values, now, by, and_(IS_RESTORABLE, links.c.space == space), version=version
        )
        link = next(iter(safe_links(restored)), None) or (await self.find_many([code])).get(code)
        is_found = link is not None and (link.code, link.space) == (code, space) and not link.is_deleted
        return link if is_found else None

    async def _change(
        self,
        code: str,
        values: dict[str, Any],
        now: datetime,
        by: str,
        condition: ColumnElement[bool],
        *,
        version: int | None,
    ) -> list[Link]:
        """Update a link if it meets the condition. Return a list that contains the changed link, or is empty."""
        if not is_link_key(code):
            return []
        # Without the lock, another transaction could change the link after its old values have been read.
        old = select(*LINK_COLUMNS).where(links.c.code == code, condition).with_for_update()

        async def work(connection: AsyncConnection) -> list[Link]:
            found = map(link_of, await fetch_all(connection, old))
            before = [link for link in found if version in (None, link.version)]
            after = await self._update(connection, links.c.code == code, values, now) if before else []
            await record_changes(connection, self._database, before, after, by)
            return after

        try:
            changed = await self._database.write(work)
        except RowRefused:
            raise InvalidRequest(Message("The database rejected this change.")) from None
        if version is not None and not changed:
            raise LinkChanged
        return changed

    async def _update(
        self, connection: AsyncConnection, condition: ColumnElement[bool], values: dict[str, Any], now: datetime
    ) -> list[Link]:
        """Update a link in the caller's transaction, whether it is deleted or not. Return it in a list."""
        statement = (
            update(links)
            .where(condition)
            .values(
                **values,
                version=links.c.version + 1,
                updated_at=later_of(links.c.updated_at, now),
                touched_at=func.now(),  # the time of the database, by which listeners find changes that they missed
            )
            .returning(*LINK_COLUMNS)
        )
        rows = await fetch_all(connection, statement)
        if rows:
            await self._database.notify(connection, [row.code for row in rows])
        return [link_of(row) for row in rows]

    async def change_many(
        self, codes: Collection[str], change: BulkChange, now: datetime, *, space: str = "", by: str = ""
    ) -> ChangedLinks:
        valid_codes = {code for code in codes if is_link_key(code)}

        async def lock(connection: AsyncConnection) -> Sequence[Link]:
            locked = await lock_links(connection, self._database, valid_codes, restorable=change.restore)
            return [link for link in locked if link.space == space]

        return await self._change_locked(lock, change, now, by) if valid_codes else ChangedLinks([])

    async def change_page(
        self,
        limit: int,
        after: PageCursor | None,
        selection: LinkFilter,
        change: BulkChange,
        now: datetime,
        *,
        by: str = "",
    ) -> ChangedLinks:
        page = await self.page(limit, after, selection)
        versions = {link.code: link.version for link in page.links}
        conditions = await self._lists.conditions(selection)

        async def lock(connection: AsyncConnection) -> Sequence[Link]:
            locked = await lock_links(connection, self._database, versions, restorable=change.restore)
            changed = [link.code for link in locked if link.version != versions[link.code]]
            if not changed:
                return locked
            # These links have changed since the page was read, so they may no longer match.
            matches = conditions.without_indexes()
            statement = select(links.c.code).where(self._database.any_of(links.c.code, changed), matches)
            matching = {code for (code,) in await fetch_all(connection, statement)}
            return [link for link in locked if link.code in matching or link.code not in changed]

        result = await self._change_locked(lock, change, now, by) if versions else ChangedLinks([])
        return dataclasses.replace(result, next=page.next)

    async def _change_locked(
        self, lock: Callable[[AsyncConnection], Awaitable[Sequence[Link]]], change: BulkChange, now: datetime, by: str
    ) -> ChangedLinks:
        """Change the links that `lock` returns, in one transaction."""

        async def work(connection: AsyncConnection) -> ChangedLinks:
            before = [link for link in await lock(connection) if change.affects(link)]
            after = [change.apply(link, now) for link in before]
            await write_links(connection, self._database, before, after)
            await record_changes(connection, self._database, before, after, by)
            return ChangedLinks(safe_links(after), unmodified=_unmodified_codes(before, after, now))

        try:
            return await self._database.write(work)
        except RowRefused:
            raise InvalidRequest(Message("The database rejected this change.")) from None

    async def history(self, code: str, limit: int, before: int | None = None, *, space: str = "") -> LinkHistory | None:
        return await self._database.read(lambda connection: read_history(connection, code, limit, before, space))

    async def histories(self, codes: Collection[str], limit: int, *, space: str = "") -> Mapping[str, LinkHistory]:
        return await self._database.read_slowly(
            lambda connection: read_histories(connection, self._database, codes, limit, space)
        )

    async def activity(
        self, selection: ActivityFilter, limit: int, before: ChangeCursor | None = None, *, space: str = ""
    ) -> Sequence[ActivityEntry]:
        return await self._database.read_slowly(
            lambda connection: read_activity(connection, selection, limit, before, space)
        )

    async def created_tags(self, *, space: str = "") -> Sequence[str]:
        return await self._database.read(lambda connection: read_tags(connection, space))

    async def create_tag(self, name: str, *, space: str = "") -> None:
        await self._database.write(lambda connection: insert_tag(connection, self._database, space, name))

    async def rename_created_tag(self, old: str, new: str, *, space: str = "") -> None:
        async def work(connection: AsyncConnection) -> None:
            if await delete_tag(connection, space, old):
                await insert_tag(connection, self._database, space, new)

        await self._database.write(work)

    async def record_tag_rename(self, old: str, new: str, *, space: str = "") -> None:
        await self._database.write(lambda connection: record_rename(connection, self._database, space, old, new))

    async def find_new_tag_name(self, old: str, *, space: str = "") -> str | None:
        return await self._database.read(lambda connection: read_new_name(connection, space, old))

    async def forget_tag(self, name: str, *, space: str = "") -> None:
        await self._database.write(lambda connection: forget_tag(connection, space, name))

    async def find_created(
        self, first_key: str, last_key: str, limit: int | None = None, *, space: str = ""
    ) -> Mapping[str, Link]:
        keys = idempotency_keys.c
        joined = links.join(idempotency_keys, keys.link_id == links.c.id)
        conditions = _has_key(first_key, last_key, space), IS_NOT_DELETED
        created = select(keys.key, *LINK_COLUMNS).select_from(joined).where(*conditions)
        rows = await self._database.read(partial(fetch_all, statement=created.order_by(keys.key).limit(limit)))
        return {key: link for key, *values in rows for link in safe_links([link_of(values)])}

    async def count_created(self, first_key: str, last_key: str, *, space: str = "") -> int:
        # Subtracting the deleted links is much faster than looking up the link of each key.
        created = select(func.count()).where(_has_key(first_key, last_key, space))
        deleted = created.where(idempotency_keys.c.link_id.in_(select(links.c.id).where(~IS_NOT_DELETED)))
        statement = select(created.scalar_subquery() - deleted.scalar_subquery())
        ((count,),) = await self._database.read_slowly(partial(fetch_all, statement=statement))
        return int(count)

    async def find_used_keys(self, keys: Collection[str], *, space: str = "") -> Collection[str]:
        stored = idempotency_keys.c
        statement = select(stored.key).where(stored.owner == space, self._database.any_of(stored.key, keys))
        return {row[0] for row in await self._database.read(partial(fetch_all, statement=statement))}

    async def tags(self, limit: int, *, space: str = "") -> Sequence[TagCount]:
        return await read_counts(self._database, limit, space)

    async def tag_summaries(self, first: str, limit: int, *, space: str = "") -> Sequence[TagSummary]:
        return await read_summaries(self._database, first, limit, space)

    async def tag_sizes(self, first: str, limit: int, *, space: str = "") -> Mapping[str, int]:
        return await read_sizes(self._database, first, limit, space)

    async def page(
        self, limit: int, after: PageCursor | None = None, selection: LinkFilter = ALL, sort: str = CREATED
    ) -> LinkPage:
        page = await self._lists.page(limit, after, selection, sort)
        return dataclasses.replace(page, links=safe_links(page.links))

    async def find_codes(self, selection: LinkFilter, limit: int, sort: str | None = None) -> Sequence[str]:
        return await self._lists.find_codes(selection, limit, sort)

    async def count(self, selection: LinkFilter = ALL, limit: int | None = None) -> int:
        return await self._lists.count(selection, limit)

    async def clicks(self, codes: Collection[str]) -> Mapping[str, ClickTotal]:
        columns = link_clicks.c.code, link_clicks.c.clicks, link_clicks.c.last_click_at
        statement = select(*columns).where(self._database.any_of(link_clicks.c.code, codes))
        rows = await self._database.read(partial(fetch_all, statement=statement))
        return {code: ClickTotal(clicks, last_click_at) for code, clicks, last_click_at in rows}

    async def delete_old_keys(self, expired_before: datetime, limit: int) -> int:
        keys = idempotency_keys.c
        expired = select(keys.owner, keys.key).where(keys.expires_at <= expired_before)
        oldest = expired.order_by(keys.expires_at).limit(limit)
        # If a request is using a key again, the key is locked. Such keys are skipped.
        chosen = oldest.with_for_update(skip_locked=True).cte("old")
        is_chosen = tuple_(keys.owner, keys.key).in_(select(chosen.c.owner, chosen.c.key))
        # RETURNING is needed, because SQLite's driver does not count the deleted rows of a statement with a CTE.
        statement = delete(idempotency_keys).where(is_chosen).returning(keys.owner, keys.key)
        return len(await self._database.write(lambda connection: fetch_all(connection, statement)))

    async def listen(self, listener: ChangeListener) -> None:
        await self._database.listen(listener)

    async def close(self) -> None:
        await self._database.close()


def _by_code(codes: Iterable[str], found: Sequence[Link]) -> dict[str, Link]:
    """Return the link for each code. If no link has exactly this code, return one whose code differs only in case."""
    exact = {link.code: link for link in found}
    if all(code in exact for code in codes):
        return exact
    # If the codes of several links differ only in case, choose the link that migration 0009 leaves unmarked.
    ranked = sorted(found, key=lambda link: (link.code != fold_case(link.code), link.created_at, link.id), reverse=True)
    in_any_case = {fold_case(link.code): link for link in ranked}
    return {code: link for code in codes if (link := exact.get(code) or in_any_case.get(fold_case(code)))}


def _has_key(first: str, last: str, space: str) -> ColumnElement[bool]:
    keys = idempotency_keys.c
    return and_(keys.owner == space, keys.key >= first, keys.key <= last)


def _values_of(change: Change) -> dict[str, Any]:
    """Return the new values by column. Raises InvalidUrl."""
    values = change.values
    if "target" in values and not is_safe_location(values["target"]):
        raise InvalidUrl(Message("This is not a valid URL."))
    return values


def _is_live_in(space: str) -> ColumnElement[bool]:
    """Return the condition that a link belongs to a space and is not deleted."""
    return and_(IS_NOT_DELETED, links.c.space == space)


def _unmodified_codes(before: Sequence[Link], after: Sequence[Link], now: datetime) -> frozenset[str]:
    """Return the codes of the links that already had their new values.

    Links that were last written at `now` are left out, because this may be a retry of a committed write.
    """
    pairs = zip(before, after, strict=True)
    return frozenset(old.code for old, new in pairs if old.updated_at != now and not changed_fields(old, new))
