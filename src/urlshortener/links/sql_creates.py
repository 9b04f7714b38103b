"""Creates links in PostgreSQL or SQLite, and stores their idempotency keys."""

import dataclasses
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import case, delete, select, tuple_, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, Insert, RowRefused, fetch_all
from urlshortener.database.schema import idempotency_keys, links
from urlshortener.errors import CodeTaken, ExpiryInPast, Gone, InvalidRequest, InvalidUrl, KeyReused, LinkRestorable
from urlshortener.link_key import fold_case
from urlshortener.links.link import Draft, Link
from urlshortener.links.sql_rows import LINK_COLUMNS, later_of, link_of, safe_links
from urlshortener.links.sql_selection import IS_RESTORABLE
from urlshortener.links.target_url import is_safe_location
from urlshortener.messages import Message
from urlshortener.telemetry import LOG

KEY_LIFETIME = timedelta(days=30)
MAX_RANDOM_CODES = 8  # how many random codes to try for a link, before an error is returned

_DRAFT_COLUMNS = [field.name for field in dataclasses.fields(Draft) if field.name in links.c]


class SqlLinkCreator:
    """Implements `LinkRepository.add_many`."""

    def __init__(self, database: Database, random_code: Callable[[], str], now: Callable[[], datetime]) -> None:
        self._database = database
        self._random_code = random_code
        self._now = now
        self._upsert_keys = _upsert_keys(database)
        self._insert_links = _insert_links(database)

    async def add_many(self, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        """Add links in one transaction, which consists of one or more rounds.

        A round stores the idempotency keys, inserts the links whose keys were not used before, and deletes the keys of
        drafts that failed. Drafts with the same key, code or id are added in different rounds, so that each finds the
        rows of the previous one.

        A retry updates the rows that an earlier attempt has written. If it only read them, its commit would not wait
        until the standby has them. Rows are sorted, so that simultaneous transactions rarely cause a deadlock.

        If the database rejects a row, each draft is added again in its own transaction.
        """
        if not drafts:
            return []
        try:
            return await self._database.write(lambda connection: self._add_in_rounds(connection, drafts))
        except RowRefused:
            if len(drafts) == 1:
                return [InvalidRequest(Message("The database rejected this link."))]
        LOG.warning("links_refused_together", extra={"links": len(drafts)})
        return [answer for draft in drafts for answer in await self.add_many([draft])]

    async def _add_in_rounds(self, connection: AsyncConnection, drafts: Sequence[Draft]) -> list[Link | InvalidRequest]:
        answers: dict[int, Link | InvalidRequest] = {}
        waiting = dict(enumerate(drafts))
        for position, draft in enumerate(drafts):
            if not is_safe_location(draft.target):
                answers[position] = InvalidUrl(Message("This is not a valid URL."))
                del waiting[position]
        draws: Counter[int] = Counter()
        while waiting:
            this_round = _without_duplicates(waiting)
            answered = await self._add_round(connection, list(this_round.values()))
            for position, draft in this_round.items():
                answer = answered[draft.id]
                draws[position] += 1
                if isinstance(answer, CodeTaken) and not draft.code_was_chosen and draws[position] < MAX_RANDOM_CODES:
                    waiting[position] = dataclasses.replace(draft, code=self._random_code())
                else:
                    answers[position] = answer
                    del waiting[position]
        return [answers[position] for position in range(len(drafts))]

    async def _add_round(
        self, connection: AsyncConnection, drafts: Sequence[Draft]
    ) -> dict[UUID, Link | InvalidRequest]:
        answers = await self._claim_keys(connection, drafts)
        new = [draft for draft in drafts if draft.id not in answers]
        inserted = await self._insert(connection, [draft for draft in new if not draft.has_expired])
        failed = [draft for draft in new if draft.id not in inserted]
        await self._release_keys(connection, failed)
        expired = {draft.id: ExpiryInPast() for draft in failed if draft.has_expired}
        taken = await self._code_errors(connection, [draft for draft in failed if not draft.has_expired])
        return answers | inserted | expired | taken

    async def _code_errors(self, connection: AsyncConnection, drafts: Sequence[Draft]) -> dict[UUID, CodeTaken]:
        """Return the error for each draft whose code is taken."""
        if not drafts:
            return {}
        has_code = self._database.any_of(links.c.code, {draft.code for draft in drafts})
        # With IS_RESTORABLE as a condition, the database might read the index of all deleted links.
        rows = await fetch_all(connection, select(links.c.space, links.c.code, IS_RESTORABLE).where(has_code))
        restorable = {(space, code) for space, code, is_restorable in rows if is_restorable}
        return {
            draft.id: (LinkRestorable if (draft.space, draft.code) in restorable else CodeTaken)(draft.code)
            for draft in drafts
        }

    async def _claim_keys(
        self, connection: AsyncConnection, drafts: Iterable[Draft]
    ) -> dict[UUID, Link | InvalidRequest]:
        """Store the idempotency keys. Return the answers for drafts whose key was already used for an earlier link."""
        by_key = {(draft.space, draft.key): draft for draft in drafts if draft.key is not None}
        if not by_key:
            return {}
        parameters = self._database.parameters([self._key_row(by_key[key]) for key in sorted(by_key)])
        claimed = (await connection.execute(self._upsert_keys, parameters)).all()
        reused = {by_key[row.owner, row.key]: row for row in claimed if row.link_id != by_key[row.owner, row.key].id}
        if not reused:
            return {}
        is_earlier = self._database.any_of(links.c.id, {row.link_id for row in reused.values()})
        earlier = map(link_of, await fetch_all(connection, select(*LINK_COLUMNS).where(is_earlier)))
        found = {link.id: link for link in safe_links(earlier)}
        answers: dict[UUID, Link | InvalidRequest] = {}
        for draft, row in reused.items():
            if row.body_digest != draft.body_digest:
                answers[draft.id] = KeyReused()
            else:
                answers[draft.id] = found.get(row.link_id) or Gone(
                    Message("The link of this Idempotency-Key no longer exists.")
                )
        return answers

    async def _insert(self, connection: AsyncConnection, drafts: Sequence[Draft]) -> dict[UUID, Link | InvalidRequest]:
        """Insert the drafts whose code is not in use. Return the links by id.

        The result also contains the links that an earlier attempt has inserted. These links are updated, so that the
        commit waits until the standby has them. They are found by id, because their random codes may have been
        replaced.
        """
        if not drafts:
            return {}
        touched_at = self._now()
        rows = [_link_row(draft, touched_at) for draft in sorted(drafts, key=lambda draft: draft.code)]
        result = await connection.execute(self._insert_links, self._database.parameters(rows))
        inserted = {row.id: link_of(row) for row in result.all()}
        missing = [draft.id for draft in drafts if draft.id not in inserted]
        if missing:
            touch = (
                update(links)
                .where(self._database.any_of(links.c.id, missing))
                .values(touched_at=later_of(links.c.touched_at, self._now()))
            )
            inserted |= {row.id: link_of(row) for row in await fetch_all(connection, touch.returning(*LINK_COLUMNS))}
        return dict(inserted)

    async def _release_keys(self, connection: AsyncConnection, drafts: Iterable[Draft]) -> None:
        keys = sorted((draft.space, draft.key) for draft in drafts if draft.key is not None)
        if keys:
            key = tuple_(idempotency_keys.c.owner, idempotency_keys.c.key)
            await connection.execute(delete(idempotency_keys).where(key.in_(keys)))

    def _key_row(self, draft: Draft) -> dict[str, Any]:
        return {
            "owner": draft.space,
            "key": draft.key,
            "link_id": draft.id,
            "body_digest": draft.body_digest,
            "created_at": draft.created_at,
            "expires_at": draft.created_at + KEY_LIFETIME,
            "touched_at": self._now(),
        }


def _link_row(draft: Draft, touched_at: datetime) -> dict[str, Any]:
    """Return the values of a new row. All other columns have defaults."""
    values = {name: getattr(draft, name) for name in _DRAFT_COLUMNS}
    return {**values, "updated_at": draft.created_at, "touched_at": touched_at}


def _without_duplicates(waiting: Mapping[int, Draft]) -> dict[int, Draft]:
    """Return the drafts, but leave out those with the same id, code or key as an earlier draft."""
    seen: set[object] = set()
    first = {}
    for position, draft in waiting.items():
        identities: set[object] = {draft.id, fold_case(draft.code)}
        if draft.key is not None:
            identities.add((draft.space, draft.key))
        if seen.isdisjoint(identities):
            first[position] = draft
        seen |= identities
    return first


def _upsert_keys(database: Database) -> Insert:
    """Return a statement that inserts new keys and updates existing ones.

    An existing key keeps its link, unless the key has expired.
    """
    statement = database.insert(idempotency_keys, idempotency_keys.c.keys())
    new = statement.excluded
    has_expired = idempotency_keys.c.expires_at <= new.created_at
    replaced_if_expired = {
        name: case((has_expired, new[name]), else_=idempotency_keys.c[name])
        for name in ("link_id", "body_digest", "created_at", "expires_at")
    }
    upsert = statement.on_conflict_do_update(
        index_elements=["owner", "key"], set_={"touched_at": new.touched_at, **replaced_if_expired}
    )
    keys = idempotency_keys.c
    return upsert.returning(keys.owner, keys.key, keys.link_id, keys.body_digest)  # type: ignore[return-value]


def _insert_links(database: Database) -> Insert:
    """Return a statement that inserts the links whose code is not in use, and returns the inserted links."""
    statement = database.insert(links, [*_DRAFT_COLUMNS, "updated_at", "touched_at"])
    return statement.on_conflict_do_nothing().returning(*LINK_COLUMNS)  # type: ignore[return-value]
